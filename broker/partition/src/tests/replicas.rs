//! Tests of a replica's epoch and abort history, and of the faults that take it offline.

#![allow(clippy::unwrap_used)]
use super::*;
use millrace_common::entry::{EntryHeader, EntryKind};
use std::assert_matches;

#[test]
fn aborted_transactions_are_found_by_fetches_that_overlap_them() {
    let mut replica = Replica::leader();
    replica.submit(append(transactional(1, 0, 0, 3))).unwrap();
    replica.submit(append(transactional(2, 0, 0, 3))).unwrap();
    replica
        .submit(append_marker(marker(1, 0, ControlType::Abort)))
        .unwrap();
    replica
        .submit(append_marker(marker(2, 0, ControlType::Commit)))
        .unwrap();
    replica.apply_all();
    let view = replica.partition.view();
    let found = view.aborted_in(Offset(0), Offset(8));
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].producer_id, 1);
    assert_eq!(found[0].first_offset, Offset(0));
    assert_eq!(found[0].last_offset, Offset(6));
    assert_eq!(found[0].last_stable, Offset(3));
    assert!(view.aborted_in(Offset(7), Offset(8)).is_empty());
    replica.submit(delete_to(7)).unwrap();
    replica.apply_all();
    assert!(view.aborted_in(Offset(0), Offset(8)).is_empty());
}

#[test]
fn only_the_leader_of_the_term_accepts_commands() {
    let mut replica = Replica::leader();
    replica.follow();
    assert_eq!(
        replica.submit(append(plain(1))),
        Err(PartitionRejection::NotLeader { term: replica.term })
    );
    let term = replica.term;
    replica.lead(2);
    assert!(matches!(
        replica.partition.prepare(term, append(plain(1))),
        Err(PartitionRejection::NotLeader { .. })
    ));
    replica.lead(1 << 31);
    assert_eq!(
        replica.submit(append(plain(1))),
        Err(PartitionRejection::TermTooLarge { term: replica.term })
    );
}

#[test]
fn leader_epochs_end_where_the_next_leader_began() {
    let mut replica = Replica::leader();
    replica.submit(append(plain(4))).unwrap();
    replica.lead(3);
    replica.submit(append(plain(2))).unwrap();
    let view = replica.partition.view();
    assert_eq!(view.end_offset_for(1), Some((1, Offset(4))));
    assert_eq!(view.end_offset_for(3), Some((3, Offset(6))));
    replica.apply_all();
    assert_eq!(view.end_offset_for(2), Some((1, Offset(4))));
    assert_eq!(view.epoch_at(Offset(4)), Some(3));
    replica.submit(delete_to(5)).unwrap();
    replica.apply_all();
    assert_eq!(view.end_offset_for(1), Some((1, Offset(5))));
    assert_eq!(view.epoch_at(Offset(5)), Some(3));
    let as_leader = (view.end_offset_for(3), view.end_offset_for(1));
    replica.follow();
    assert_eq!((view.end_offset_for(3), view.end_offset_for(1)), as_leader);
}

#[test]
fn inconsistent_entry_is_a_fault() {
    let mut replica = Replica::leader();
    replica.submit(append(plain(4))).unwrap();
    let header = EntryHeader {
        kind: EntryKind::Batches,
        base_offset: Offset(0),
        offset_count: 5,
        max_timestamp_ms: 0,
        append_time_ms: None,
    };
    let mut entry = replica.log[1].clone();
    entry.context = header.encode();
    assert_matches!(
        replica.partition.apply(&entry),
        Err(PartitionFault::LengthMismatch { .. })
    );
    let mut entry = replica.log[1].clone();
    entry.context = Bytes::from_static(b"later");
    assert_matches!(
        replica.partition.apply(&entry),
        Err(PartitionFault::UnknownEntry {
            index: Index(2),
            ..
        })
    );
    let mut entry = replica.log[1].clone();
    entry.data = entry.data.slice(..20);
    assert_matches!(
        replica.partition.apply(&entry),
        Err(PartitionFault::Batch { .. })
    );
    let entry = replica.log[1].clone();
    replica.partition.apply(&entry).unwrap();
    assert_matches!(
        replica.partition.apply(&entry),
        Err(PartitionFault::OffsetGap { .. })
    );
}

#[test]
fn corrupt_snapshot_is_rejected() {
    let mut replica = Replica::leader();
    replica.submit(append(idempotent(1, 0, 0, 5))).unwrap();
    replica.apply_all();
    let good = replica.snapshot();
    for at in 0..good.len() {
        let mut bad = good.to_vec();
        bad[at] ^= 0x10;
        assert!(
            Partition::from_snapshot_row(TopicConfig::default(), MAX_ENTRY_BYTES, &bad).is_err(),
            "byte {at}"
        );
        assert!(
            Partition::from_snapshot_row(TopicConfig::default(), MAX_ENTRY_BYTES, &good[..at])
                .is_err()
        );
    }
    assert!(Partition::from_snapshot_row(TopicConfig::default(), MAX_ENTRY_BYTES, &good).is_ok());
}

#[test]
fn expired_producer_may_restart_at_any_sequence() {
    let day_ms = 24 * 60 * 60 * 1000;
    let mut replica = Replica::leader();
    replica.submit(append(idempotent(1, 0, 0, 5))).unwrap();
    replica.apply_all();
    assert_eq!(replica.partition.expire_producers(0), 0);
    assert_eq!(replica.partition.expire_producers(day_ms - 1), 0);
    assert!(replica.submit(append(idempotent(1, 0, 40, 1))).is_err());
    assert_eq!(replica.partition.expire_producers(day_ms), 1);
    replica.submit(append(idempotent(1, 0, 40, 1))).unwrap();
}
