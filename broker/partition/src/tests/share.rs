//! The state of share groups follows the raft log through leader changes and snapshots.

use super::*;
use millrace_share::{ShareChange, ShareCommand, ShareRejection};

fn initialize(state_epoch: i64, start: i64) -> Command {
    Command::Share(ShareCommand {
        group: "workers".into(),
        state_epoch,
        change: ShareChange::Initialize {
            start: Some(Offset(start)),
            tenant: None,
        },
    })
}

fn start(partition: &Partition) -> Option<Offset> {
    partition.view().share_state("workers")?.start()
}

#[test]
fn state_is_visible_once_committed_and_takes_no_offsets() {
    let mut replica = Replica::leader();
    replica.submit(append(plain(3))).unwrap();
    replica.submit(initialize(1, 2)).unwrap();
    assert_eq!(start(&replica.partition), None);

    replica.apply_all();
    assert_eq!(start(&replica.partition), Some(Offset(2)));
    assert_eq!(replica.positions(), (0, 3, 3, 3));
}

#[test]
fn snapshot_carries_the_state() {
    let mut replica = Replica::leader();
    replica.submit(initialize(1, 2)).unwrap();
    replica.apply_all();

    let row = replica.snapshot();
    let reopened = Partition::from_snapshot_row(TopicConfig::default(), MAX_ENTRY_BYTES, &row);
    assert_eq!(start(&reopened.unwrap()), Some(Offset(2)));
    assert_eq!(start(&restored(&row)), Some(Offset(2)));
}

#[test]
fn uncommitted_command_fences_until_it_is_truncated() {
    let fenced = Err(PartitionRejection::Share(ShareRejection::Fenced));
    let mut replica = Replica::leader();
    replica.submit(initialize(2, 0)).unwrap();
    assert_eq!(replica.submit(initialize(1, 0)), fenced);

    replica.lead(2);
    assert_eq!(replica.submit(initialize(1, 0)), fenced);

    replica.follow();
    replica.truncate();
    replica.lead(3);
    assert!(replica.submit(initialize(1, 0)).is_ok());
}
