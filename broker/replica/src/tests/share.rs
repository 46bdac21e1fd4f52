//! The state of share groups on a real replica.

use super::{open, open_with_leader};
use crate::share::seal_long_logs;
use crate::test_util::{append, batch, contents, options, runtime, wait_until};
use millrace_common::ids::Offset;
use millrace_partition::TopicConfig;
use millrace_share::{ShareChange, ShareCommand};
use std::sync::atomic::AtomicBool;

#[test]
fn share_entries_are_sealed_by_their_number_and_their_state_survives_a_restart() {
    let dir = tempfile::tempdir().expect("dir");
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &TopicConfig::default());
    let group = handle.group();
    append(&handle, batch("k", &["a"])).expect("append");

    // The second round has no records to seal.
    let host = &engine.log_dirs[0].host;
    let urgent = AtomicBool::new(true);
    for epochs in [1..=10, 11..=20] {
        for state_epoch in epochs {
            let command = ShareCommand {
                group: "workers".into(),
                state_epoch,
                change: ShareChange::Initialize {
                    start: Some(Offset(state_epoch)),
                    tenant: None,
                },
            };
            runtime()
                .block_on(handle.submit_share(command))
                .expect("commit");
        }

        seal_long_logs(host, 100, &urgent);
        assert!(host.log_dir.groups.tail_entries(group) >= 10);
        wait_until("a short log", || {
            seal_long_logs(host, 5, &urgent);
            host.log_dir.groups.tail_entries(group) <= 5
        });
    }
    drop((engine, handle));

    let engine = open(&[dir.path()]);
    let handle = engine.partition(group).expect("the partition exists");
    wait_until("a leader", || handle.positions().is_serving_leader());
    let state = handle.view().share_state("workers").expect("the state");
    assert_eq!(state.start(), Some(Offset(20)));
    assert_eq!(contents(&handle), ["0:a"]);
}
