//! Replicas that are not running must not keep the shared log from shrinking.

use super::{open, open_with_leader};
use crate::test_util::{append, batch, contents, is_leader, options, wait_until};
use crate::{Engine, PartitionHandle};
use millrace_common::ports::GroupId;
use millrace_partition::TopicConfig;
use millrace_storage as storage;

/// Writes three times the log's limit to `healthy`, and waits until the log is within its budget.
pub(super) fn assert_log_shrinks(engine: &Engine, healthy: impl Fn() -> PartitionHandle) {
    let value = "x".repeat(60_000);
    for _ in 0..100 {
        wait_until("an acknowledgement", || {
            append(&healthy(), batch("k", &[&value])).is_ok()
        });
    }
    wait_until("the log to shrink to its budget", || {
        engine.disk_bytes().expect("size").0 <= 1 << 20
    });
}

fn produce_to_another_partition(engine: &Engine) {
    let created = engine.create(&[(GroupId(2), TopicConfig::default())]);
    let healthy = created.expect("create").remove(0);
    assert_log_shrinks(engine, || healthy.clone());
}

fn assert_record_survives(dir: &tempfile::TempDir) {
    let engine = open(&[dir.path()]);
    let handle = engine.partition(GroupId(1)).expect("the replica starts");
    wait_until("a leader", || is_leader(&handle));
    wait_until("the record", || contents(&handle) == ["0:only copy"]);
}

#[test]
fn replica_that_is_offline_for_corruption_is_sealed() {
    let dir = tempfile::tempdir().expect("dir");
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &TopicConfig::default());
    append(&handle, batch("k", &["only copy"])).expect("append");
    handle.shared.check_corruption(&storage::Error::Group {
        group: handle.group(),
        reason: "injected".to_owned(),
    });
    produce_to_another_partition(&engine);
    assert_eq!(engine.stats()[0].relocated_bytes, 0);
    drop((handle, engine));
    assert_record_survives(&dir);
}

#[test]
fn replica_that_is_never_started_is_relocated() {
    let dir = tempfile::tempdir().expect("dir");
    let options = options(&[dir.path()]);
    let (engine, handle) = open_with_leader(&options, &TopicConfig::default());
    append(&handle, batch("k", &["only copy"])).expect("append");
    drop((handle, engine));
    let engine = Engine::open_dormant(&options).expect("open");
    produce_to_another_partition(&engine);
    assert!(engine.stats()[0].relocated_bytes > 0);
    drop(engine);
    assert_record_survives(&dir);
}
