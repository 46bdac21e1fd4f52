//! A release reports only the partitions that its broker certainly coordinates.

use super::raw::{Connection, text};
use crate::support::multi_broker::{Brokers, TIMEOUT};
use millrace_wire::messages as m;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// Returns true if the broker reports that it has released the only coordinator partition.
async fn confirms_release(connection: &mut Connection) -> bool {
    let request = m::ReleasePrincipalRequest::default().with_principal(text("User:mallory"));
    let response = connection.call(0, &request).await;
    response.skipped_group_partitions.is_empty()
        && response.skipped_transaction_partitions.is_empty()
}

/// The coordinator has nothing to write, and cannot tell whether the others have replaced it.
#[tokio::test]
async fn coordinator_without_a_quorum_confirms_no_release() {
    for key_type in [0, 1] {
        let mut brokers = Brokers::new(3);
        for node in 0..3 {
            let settings =
                "offsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1\n";
            brokers.add_settings(node, settings);
        }
        let running = Vec::from_iter(brokers.start_all(&[0, 1, 2]).into_iter().flatten());
        let find = m::FindCoordinatorRequest::default()
            .with_key(text("key"))
            .with_key_type(key_type);
        let deadline = Instant::now() + TIMEOUT;
        let (coordinator, mut connection) = loop {
            let found = Connection::open(running[0].address)
                .await
                .call(3, &find)
                .await;
            if let (0, Ok(node)) = (found.error_code, usize::try_from(found.node_id.0)) {
                let mut connection = Connection::open(running[node].address).await;
                if confirms_release(&mut connection).await {
                    break (node, connection);
                }
            }
            assert!(
                Instant::now() < deadline,
                "no coordinator confirms a release"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        for follower in (0..3).filter(|node| *node != coordinator) {
            running[follower].signal(Signal::STOP);
        }
        // A signal takes effect asynchronously.
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(
            !confirms_release(&mut connection).await,
            "key type {key_type}"
        );
    }
}
