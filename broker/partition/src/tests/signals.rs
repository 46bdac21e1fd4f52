//! A partition signals the events that its log directory's maintenance must act on, and no others.

use super::*;
use crate::signals::{MAX_RECENT_ABORTED, MaintenanceSignals};
use millrace_common::ports::RaftGroupId;
use std::sync::Arc;

const GROUP: RaftGroupId = RaftGroupId(7);

fn subscribe(partition: &Partition) -> Arc<MaintenanceSignals> {
    let signals = Arc::default();
    partition.view().subscribe_maintenance(GROUP, &signals);
    signals
}

#[test]
fn moved_log_start_is_signaled_once_to_each_directory() {
    let mut replica = Replica::leader();
    let signals = subscribe(&replica.partition);
    replica.submit(append(plain(2))).unwrap();
    replica.apply_all();
    assert!(!signals.take_log_start_moved());
    replica.submit(delete_to(1)).unwrap();
    replica.apply_all();
    assert!(signals.take_log_start_moved());
    assert!(!signals.take_log_start_moved());
    assert!(subscribe(&replica.partition).take_log_start_moved());
}

#[test]
fn many_aborted_transactions_are_signaled() {
    let mut replica = Replica::leader();
    let signals = subscribe(&replica.partition);
    for sequence in 0..MAX_RECENT_ABORTED as i32 {
        assert!(signals.take_many_aborted().is_empty());
        replica
            .submit(append(transactional(1, 0, sequence, 1)))
            .unwrap();
        replica
            .submit(append_marker(marker(1, 0, ControlType::Abort)))
            .unwrap();
        replica.apply_all();
    }
    assert_eq!(signals.take_many_aborted(), [GROUP].into());
    let restarted = restored(&replica.snapshot());
    assert_eq!(subscribe(&restarted).take_many_aborted(), [GROUP].into());
}
