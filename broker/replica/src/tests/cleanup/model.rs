//! A model of which records must be kept and which must be gone, checked over random histories. The
//! model knows only the settings and what was produced, and nothing about entries or runs.

use super::config;
use super::replica::FakeReplica;
use millrace_common::append_times::RESOLUTION_MS;
use millrace_common::ids::Offset;
use millrace_partition::TopicConfig;
use millrace_partition::config::CleanupPolicy::{Compact, CompactAndDelete, Delete};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::HashMap;

const SEEDS: u64 = 150;
const STEPS: usize = 120;

#[derive(Debug)]
struct ProducedRecord {
    key: u8,
    is_tombstone: bool,
    appended_ms: i64,
    /// The timestamp, or the append time if there is none. Protection counts from here.
    time_ms: i64,
    /// Deadlines count from here: a log is cleaned in order, so a record waits for earlier records.
    waits_from_ms: i64,
    /// The time of the first compaction that had to include this record.
    cleaned_ms: Option<i64>,
}

struct CleanupModel {
    replica: FakeReplica,
    /// Indexed by offset.
    records: Vec<ProducedRecord>,
}

impl CleanupModel {
    fn append(&mut self, timestamp_ms: i64, records: &[(u8, Option<usize>)]) {
        self.replica.append(timestamp_ms, records);
        let appended_ms = self.replica.now_ms;
        let (time_ms, error_ms) = match timestamp_ms {
            -1 => (appended_ms, RESOLUTION_MS),
            _ => (timestamp_ms, 0),
        };
        let earlier_ms = self.records.last().map_or(0, |record| record.waits_from_ms);
        for &(key, value_bytes) in records {
            self.records.push(ProducedRecord {
                key,
                is_tombstone: value_bytes.is_none(),
                appended_ms,
                time_ms,
                waits_from_ms: earlier_ms.max(time_ms + error_ms),
                cleaned_ms: None,
            });
        }
    }

    fn check_retention(&mut self) {
        let before = self.replica.batches();
        self.replica.run_retention();
        let kept = self.replica.offsets();
        let config = &self.replica.config;
        let now_ms = self.replica.now_ms;
        let deletes = config.cleanup_policy.is_delete();
        let max_age_ms = config.retention_ms.filter(|_| deletes);
        let max_bytes = config.retention_bytes.filter(|_| deletes);
        let mut later_bytes: u64 = before.iter().map(|batch| batch.bytes).sum();
        for batch in before {
            later_bytes -= batch.bytes;
            let exceeds_limits = |since_ms: i64, slack_bytes: u64| {
                max_age_ms.is_some_and(|max| now_ms - since_ms > max)
                    || max_bytes.is_some_and(|max| later_bytes >= max + slack_bytes)
            };
            for offset in batch.offsets {
                let record = &self.records[offset as usize];
                if kept.binary_search(&offset).is_ok() {
                    let since_ms = record.waits_from_ms + config.segment_ms.min(60_000);
                    let must_go = exceeds_limits(since_ms, config.segment_bytes);
                    assert!(!must_go, "retention at {now_ms} kept {offset}: {record:?}");
                } else {
                    let may_go = exceeds_limits(record.time_ms, 0);
                    assert!(may_go, "retention at {now_ms} lost {offset}: {record:?}");
                }
            }
        }
    }

    fn check_compaction(&mut self) {
        let before = self.replica.offsets();
        self.replica.run_compaction();
        let kept = self.replica.offsets();
        let config = &self.replica.config;
        let now_ms = self.replica.now_ms;
        let min_lag_ms = config.min_compaction_lag_ms;
        let max_lag_ms = config.max_compaction_lag_ms;
        let is_cleanable = |time_ms: i64| min_lag_ms == 0 || now_ms - time_ms >= min_lag_ms;
        // For each key, the offset below which its records may be gone, and must be gone.
        let mut may_go_below: HashMap<u8, i64> = HashMap::new();
        let mut must_go_below: HashMap<u8, i64> = HashMap::new();
        for (offset, record) in (0i64..).zip(&mut self.records) {
            let is_tombstone = record.is_tombstone;
            if is_cleanable(record.time_ms) {
                let has_expired = now_ms - record.appended_ms >= config.delete_retention_ms;
                may_go_below.insert(record.key, offset + i64::from(is_tombstone && has_expired));
            }
            if now_ms - record.waits_from_ms >= max_lag_ms {
                let cleaned_ms = *record.cleaned_ms.get_or_insert(now_ms);
                let has_expired = now_ms - cleaned_ms - config.delete_retention_ms >= max_lag_ms;
                must_go_below.insert(record.key, offset + i64::from(is_tombstone && has_expired));
            }
        }
        let mut kept_keys = Vec::new();
        for offset in before {
            let record = &self.records[offset as usize];
            let is_below =
                |ends: &HashMap<u8, i64>| ends.get(&record.key).is_some_and(|end| offset < *end);
            if kept.binary_search(&offset).is_ok() {
                let must_go = is_below(&must_go_below);
                assert!(!must_go, "compaction at {now_ms} kept {offset}: {record:?}");
                kept_keys.push(record.key);
            } else {
                let may_go = is_below(&may_go_below) && is_cleanable(record.time_ms);
                assert!(may_go, "compaction at {now_ms} lost {offset}: {record:?}");
                assert!(
                    !kept_keys.contains(&record.key),
                    "an older value outlived {offset}"
                );
            }
        }
    }

    fn check_keeps_all(&mut self, action: fn(&mut FakeReplica)) {
        let before = self.replica.offsets();
        action(&mut self.replica);
        assert_eq!(self.replica.offsets(), before);
    }
}

fn pick<T: Copy>(rng: &mut SmallRng, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}

fn random_config(rng: &mut SmallRng) -> TopicConfig {
    let min_lag_ms: i64 = pick(rng, &[0, 5_000, 20_000]);
    let age_ms = rng.random_range(0..90_000i64);
    let bytes = rng.random_range(0..12_000u64);
    TopicConfig {
        retention_ms: pick(rng, &[None, Some(age_ms), Some(age_ms)]),
        retention_bytes: pick(rng, &[None, Some(bytes)]),
        min_compaction_lag_ms: min_lag_ms,
        max_compaction_lag_ms: pick(rng, &[min_lag_ms + 1, 30_000, i64::MAX]),
        delete_retention_ms: pick(rng, &[0, 10_000, 60_000]),
        min_cleanable_dirty_ratio: pick(rng, &[0.0, 0.5, 1.0]),
        segment_ms: pick(rng, &[1, 10_000, i64::MAX]),
        segment_bytes: pick(rng, &[500, 1 << 30]),
        ..config(pick(rng, &[Delete, Compact, CompactAndDelete]))
    }
}

fn run_history(seed: u64) {
    let rng = &mut SmallRng::seed_from_u64(seed);
    let config = random_config(rng);
    // The last line of a failed test's output names the seed.
    println!("seed {seed}: {config:?}");
    let policy = config.cleanup_policy;
    let mut replica = FakeReplica::new(config, pick(rng, &[600, 4 << 10, 1 << 20]));
    replica.buffer_bytes = pick(rng, &[0, 1 << 20]);
    let mut model = CleanupModel {
        replica,
        records: Vec::new(),
    };
    // Records stay in the shared log, are in both places, or are sealed at once.
    let seal_chance: f64 = pick(rng, &[0.0, 0.1, 1.0]);
    let no_timestamp_chance: f64 = pick(rng, &[0.0, 0.3, 1.0]);
    let max_skew_ms: i64 = pick(rng, &[0, 0, 20_000]);
    let max_records: usize = pick(rng, &[1, 8]);
    for step in 0..STEPS {
        // Each history ends without writes, while the remaining deadlines pass.
        let is_quiet = step >= STEPS * 3 / 4;
        let max_pause_ms: i64 = if is_quiet { 15_000 } else { 2_500 };
        model.replica.now_ms += rng.random_range(0..max_pause_ms);
        match rng.random_range(0..30u32) {
            0..=17 if !is_quiet => {
                let mut records = Vec::new();
                for _ in 0..rng.random_range(1..=max_records) {
                    let value_bytes: Option<usize> =
                        pick(rng, &[None, Some(0), Some(10), Some(300)]);
                    records.push((rng.random_range(0..20u8), value_bytes));
                }
                let skew_ms: i64 = rng.random_range(-max_skew_ms..=max_skew_ms);
                let timestamp_ms = if rng.random_bool(no_timestamp_chance) {
                    -1
                } else {
                    model.replica.now_ms + skew_ms
                };
                model.append(timestamp_ms, &records);
                if rng.random_bool(seal_chance) {
                    model.check_keeps_all(FakeReplica::seal);
                }
            }
            18 => model.check_keeps_all(FakeReplica::restart),
            19 if policy.is_delete() => {
                let end = model.replica.positions().high_watermark;
                model
                    .replica
                    .delete_records(Offset(rng.random_range(0..=end.0 / 2)));
            }
            _ => {
                if policy.is_compact() && rng.random_bool(0.6) {
                    model.check_compaction();
                } else {
                    model.check_retention();
                }
            }
        }
    }
}

#[test]
fn retention_and_compaction_match_the_model() {
    (0..SEEDS).for_each(run_history);
}
