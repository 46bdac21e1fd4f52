//! Many producers cost a round of sealing only as much as has changed, and never stall a worker.

use super::{open, open_with_leader};
use crate::maintenance_queries::MAX_PRODUCERS_PER_VISIT;
use crate::test_util::{append, options, wait_until};
use crate::{PartitionHandle, ProducerLimit, producer_eviction};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_partition::TopicConfig;
use millrace_partition::producers::active::ACTIVE_PERIOD;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::ops::Range;

/// Appends the first batch of each producer, and returns the offset of the first.
fn write_as(handle: &PartitionHandle, producer_ids: Range<i64>) -> Offset {
    let batch_of = |producer_id: &i64| {
        let mut builder = BatchBuilder::new(BatchSettings {
            producer_id: *producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            ..BatchSettings::default()
        });
        builder.push(1000, None, None);
        builder.build().expect("a valid batch")
    };
    let append_all = |ids: &[i64]| {
        let batches = Bytes::from_iter(ids.iter().flat_map(batch_of));
        append(handle, batches).expect("append")
    };
    Vec::from_iter(Vec::from_iter(producer_ids).chunks(250).map(append_all))[0]
}

#[test]
fn sealing_rewrites_only_changed_producers_and_a_restart_finds_all() {
    let dir = tempfile::tempdir().expect("dir");
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &TopicConfig::default());
    let group = handle.group();
    write_as(&handle, 0..2_000);
    engine.seal_all();
    write_as(&handle, 2_000..2_010);
    engine.seal_all();

    let groups = &engine.log_dirs[0].host.log_dir.groups;
    let stored = groups.start_state(group).expect("the group exists");
    assert!(stored.state_machine.len() < 1_000);
    drop((engine, handle, stored));

    let engine = open(&[dir.path()]);
    let handle = engine.partition(group).expect("the partition exists");
    wait_until("a leader", || handle.positions().is_serving_leader());
    assert_eq!(handle.view().producer_count(), 2_010);
    assert_eq!(write_as(&handle, 7..8), Offset(7), "a duplicate");
    assert_eq!(
        write_as(&handle, 2_007..2_008),
        Offset(2_007),
        "a duplicate"
    );
}

#[test]
fn visit_of_a_worker_is_limited_by_the_producers_of_its_partitions() {
    let dir = tempfile::tempdir().expect("dir");
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &TopicConfig::default());
    write_as(&handle, 0..MAX_PRODUCERS_PER_VISIT as i64 / 4);

    let host = &engine.log_dirs[0].host;
    assert_eq!(host.visit_length(&[handle.group(); 500]), 4);
}

#[test]
fn directory_with_too_many_producers_evicts_idle_ones() {
    let dir = tempfile::tempdir().expect("dir");
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &TopicConfig::default());
    let host = &engine.log_dirs[0].host;
    write_as(&handle, 0..500);
    let limit = ProducerLimit::new(200);

    producer_eviction::evict_beyond(host, &limit, 0);
    assert_eq!(handle.view().producer_count(), 500);
    producer_eviction::evict_beyond(host, &limit, ACTIVE_PERIOD.as_millis() as i64);
    assert_eq!(handle.view().producer_count(), 200);
    assert_eq!(engine.evicted_producers(), 300);
}
