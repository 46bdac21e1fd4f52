//! Idle partitions take little memory, and no time from maintenance or from the raft workers.

use super::{open, open_with_leader};
use crate::maintenance_queries::MAX_GROUPS_PER_VISIT;
use crate::test_util::{append, batch, options, runtime, wait_until};
use millrace_common::ports::RaftGroupId;
use millrace_partition::TopicConfig;
use millrace_partition::config::CleanupPolicy;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

#[test]
fn partitions_of_a_topic_share_their_configuration() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = open(&[dir.path()]);
    let config = TopicConfig {
        retention_ms: None,
        ..TopicConfig::default()
    };
    let new = [1, 2].map(|id| (RaftGroupId(id), config.clone()));
    let handles = engine.create(&new).expect("create");
    assert_eq!(*handles[0].config(), config);
    assert!(Arc::ptr_eq(&handles[0].config(), &handles[1].config()));
}

#[test]
fn long_query_lets_the_worker_handle_other_events() {
    let dir = tempfile::tempdir().expect("dir");
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &TopicConfig::default());
    let ids = vec![handle.group(); MAX_GROUPS_PER_VISIT + 1];
    let is_handled = Arc::new(AtomicBool::new(false));
    let results = engine.log_dirs[0].host.query(&ids, move |_, _| {
        let flag = is_handled.clone();
        handle
            .shared
            .force_call(move |_| flag.store(true, Ordering::SeqCst));
        is_handled.load(Ordering::SeqCst)
    });
    assert_eq!(
        results.iter().position(|is_handled| *is_handled),
        Some(MAX_GROUPS_PER_VISIT)
    );
}

#[test]
fn cleaner_lists_only_compacted_partitions() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = open(&[dir.path()]);
    let compacted = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    };
    let new = [
        (RaftGroupId(1), TopicConfig::default()),
        (RaftGroupId(2), compacted.clone()),
    ];
    engine.create(&new).expect("create");
    let listed = || {
        let partitions = engine.log_dirs[0].host.compacted_partitions();
        Vec::from_iter(partitions.iter().map(|shared| shared.group.0))
    };
    assert_eq!(listed(), [2]);
    engine.set_config(RaftGroupId(1), compacted);
    engine.set_config(RaftGroupId(2), TopicConfig::default());
    assert_eq!(listed(), [1]);
    engine.delete(RaftGroupId(1)).expect("delete");
    assert!(listed().is_empty());
}

#[test]
fn eraser_learns_of_a_moved_log_start() {
    let dir = tempfile::tempdir().expect("dir");
    let mut options = options(&[dir.path()]);
    options.maintenance.erase_delay = Duration::from_secs(3_600);
    let (engine, handle) = open_with_leader(&options, &TopicConfig::default());
    append(&handle, batch("k", &["a"])).expect("append");
    assert_eq!(engine.directories()[0].erasure_exempt_replicas, 0);
    runtime()
        .block_on(handle.delete_records(None))
        .expect("delete");
    wait_until("a pending erasure", || {
        !engine.directories()[0].erasure_pending_age.is_zero()
    });
}
