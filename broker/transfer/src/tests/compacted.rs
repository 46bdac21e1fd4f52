//! Transfers from a leader that has purged tombstones which the follower never saw.

use super::harness::{BROKERS, ChunkFault, GROUP, Harness, peer_of};
use super::{CHUNK_AFTER_AN_IMPORT, from_chunk};
use millrace_metadata::BrokerId;
use millrace_partition::TopicConfig;
use millrace_partition::config::CleanupPolicy;
use millrace_replica::test_util::{append, contents, wait_until};
use millrace_wire::{BatchBuilder, BatchSettings};

/// Appends one batch, and waits until all running replicas have applied it.
fn write(harness: &Harness, records: &[(&str, Option<&str>)]) {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    for &(key, value) in records {
        builder.push(1000, Some(key.as_bytes()), value.map(str::as_bytes));
    }
    let batch = builder.build().expect("a valid batch");
    let mut base = None;
    wait_until("an acknowledgement", || {
        base = append(&harness.handle(harness.leader()), batch.clone()).ok();
        base.is_some()
    });
    for broker in harness.engines.keys() {
        wait_until("the commit index", || {
            Some(harness.handle(*broker).positions().high_watermark) > base
        });
    }
}

/// Writes enough distinct keys for several transfer batches.
fn write_keys(harness: &Harness, prefix: &str) {
    let value = "x".repeat(20_000);
    for n in 0..12 {
        write(
            harness,
            &[(format!("{prefix}{n}").as_str(), Some(value.as_str()))],
        );
    }
}

fn has_value(harness: &Harness, broker: BrokerId, value: &str) -> bool {
    let suffix = format!(":{value}");
    contents(&harness.handle(broker))
        .iter()
        .any(|record| record.ends_with(&suffix))
}

/// Returns a stopped follower that has sealed a value and missed its tombstone.
fn miss_tombstone(harness: &mut Harness) -> BrokerId {
    write(harness, &[("a", Some("deleted")), ("b", Some("kept"))]);
    write_keys(harness, "old");
    harness.seal();
    let leader = harness.leader();
    let follower = BROKERS
        .into_iter()
        .find(|broker| *broker != leader)
        .expect("there are three");
    harness.stop(follower);
    write_keys(harness, "new");
    write(harness, &[("a", None)]);
    harness.seal();
    follower
}

/// Compacts a replica until it has no tombstone.
fn purge(harness: &Harness, broker: BrokerId) {
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        min_cleanable_dirty_ratio: 0.0,
        delete_retention_ms: 0,
        ..TopicConfig::default()
    };
    harness.engines[&broker].set_config(GROUP, config);
    wait_until("the tombstone to be purged", || {
        harness.fill(1);
        harness.engines[&broker].seal_all();
        harness.engines[&broker].run_compaction();
        !has_value(harness, broker, "")
    });
}

fn assert_value_is_deleted(harness: &Harness, follower: BrokerId) {
    write(harness, &[("c", Some("last"))]);
    assert!(!has_value(harness, follower, "deleted"));
    assert!(has_value(harness, follower, "kept"));
    let found = contents(&harness.handle(follower));
    let large = format!(":{}", "x".repeat(20_000));
    assert!(
        found
            .iter()
            .filter(|record| record.ends_with(&large))
            .count()
            >= 24
    );
}

#[test]
fn long_absent_follower_drops_values_whose_tombstones_it_missed() {
    for restarts_leaders in [false, true] {
        let mut harness = Harness::new(&BROKERS);
        let follower = miss_tombstone(&mut harness);
        for broker in BROKERS.into_iter().filter(|broker| *broker != follower) {
            purge(&harness, broker);
            if restarts_leaders {
                harness.stop(broker);
                harness.restart(broker);
            }
        }
        harness
            .net
            .inject(from_chunk(CHUNK_AFTER_AN_IMPORT, 1, ChunkFault::Lost));
        harness.restart(follower);
        assert_value_is_deleted(&harness, follower);
        harness.stop(follower);
        harness.restart(follower);
        assert_value_is_deleted(&harness, follower);
        // As a leader, it would have to report the purge that it has inherited.
        let mark = harness.handle(follower).purge_mark().expect("a mark");
        assert!(mark.purged_to.0 > 26);
    }
}

#[test]
fn transfer_that_resumes_under_a_leader_with_purges_drops_deleted_values() {
    let mut harness = Harness::new(&BROKERS);
    let follower = miss_tombstone(&mut harness);
    harness
        .net
        .inject(from_chunk(CHUNK_AFTER_AN_IMPORT, 1_000, ChunkFault::Held));
    harness.restart(follower);
    wait_until("a held chunk", || harness.net.held() >= 1);
    let first = harness.net.held_sender();
    let second = 3 - first - follower;
    purge(&harness, second);
    wait_until("another leader", || {
        harness.engines[&first].transfer_leadership(GROUP, peer_of(second));
        harness.leader() == second
    });
    harness.stop(first);
    harness.net.release();
    // The remaining two replicas can commit only if the follower has kept its vote.
    assert_value_is_deleted(&harness, follower);
}
