//! Leader epochs as clients see them: 0 for a new partition, incremented on every leader election.

use super::harness::{Broker, Client, list_offsets};
use millrace_wire::Batch;
use millrace_wire::batch::split;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// Returns the partition's leader epoch and the epoch in each batch header. Also checks that
/// ListOffsets reports matching epochs for the latest and earliest offsets.
async fn epochs(client: &mut Client) -> (i32, Vec<i32>) {
    let leader_epoch = client.wait_for_leaders("t").await.partitions[0].leader_epoch;
    let fetched = client.fetch("t", 0, 0).await;
    let batches = split(fetched.records.unwrap_or_default());
    let in_headers: Vec<i32> = batches
        .map(|batch: Result<Batch, _>| {
            batch
                .expect("fetch returns complete batches")
                .header()
                .leader_epoch
        })
        .collect();
    let found = client.call(9, &list_offsets("t", 0, LATEST)).await;
    assert_eq!(found.topics[0].partitions[0].leader_epoch, leader_epoch);
    let found = client.call(9, &list_offsets("t", 0, EARLIEST)).await;
    let first_epoch = in_headers.first().copied().unwrap_or(leader_epoch);
    assert_eq!(found.topics[0].partitions[0].leader_epoch, first_epoch);
    (leader_epoch, in_headers)
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_epoch_starts_at_0_and_increments_on_each_election() {
    let mut broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let mut written = Vec::new();
    assert_eq!(epochs(&mut client).await, (0, written.clone()));
    for epoch in 0..3 {
        client.produce_records("t", 0, 2).await;
        written.extend([epoch, epoch]);
        assert_eq!(epochs(&mut client).await, (epoch, written.clone()));
        broker = broker.restart().await;
        client = broker.connect().await;
    }
    client.create_topic("new", 1, &[]).await;
    let topic = client.wait_for_leaders("new").await;
    assert_eq!(
        topic.partitions[0].leader_epoch, 0,
        "each partition has its own epoch"
    );
}
