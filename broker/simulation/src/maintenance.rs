//! Storage activity of a broker: log writes and syncs, sealing, and log compaction.

use crate::faulty_cleaner;
use crate::oracle::CheckResult;
use crate::plan::InjectedBug;
use crate::world::World;
use millrace_common::ports::RaftGroupId;
use millrace_partition::cleaner::LastProducerBatch;
use millrace_replica::compaction::{self, CompactionParams};
use millrace_storage::Error;
use millrace_storage::log_dir::relocate;
use millrace_storage::runs::close;
use millrace_storage::seal::{self, Checkpoint, SealReport, SealScope};
use millrace_storage::{indexed, retention};
use rand::RngExt;
use std::collections::HashMap;

impl World {
    pub fn write(&mut self, broker: usize, batches: usize) -> CheckResult {
        let has_injected_bug = self.plan.has_bug(InjectedBug::AckBeforeSync);
        let running = self.running(broker);
        match running.write(batches) {
            Err(error) => self.handle_log_failure(broker, &error),
            Ok(tokens) => {
                if has_injected_bug {
                    for token in tokens {
                        running.worker.persisted(token, Ok::<(), Error>(()));
                    }
                    return self.drive_worker(broker);
                }
                Ok(())
            }
        }
    }

    pub fn sync(&mut self, broker: usize) -> CheckResult {
        let has_injected_bug = self.plan.has_bug(InjectedBug::AckBeforeSync);
        let ignore_failure = self.plan.has_bug(InjectedBug::IgnoredSyncFailure);
        match self.running(broker).sync(has_injected_bug, ignore_failure) {
            Err(error) => self.handle_log_failure(broker, &error),
            Ok(()) => self.drive_worker(broker),
        }
    }

    /// Writes and syncs all queued batches.
    pub fn flush(&mut self, broker: usize) -> CheckResult {
        self.write(broker, usize::MAX)?;
        if self.brokers[broker].is_up() {
            self.sync(broker)?;
        }
        Ok(())
    }

    pub fn seal(&mut self, broker: usize) -> CheckResult {
        let has_injected_bug = self.plan.has_bug(InjectedBug::RowAheadOfLog);
        let all = self.rng.random_bool(0.4);
        let delays = self.rng.random_bool(0.2);
        let releases = self.rng.random_bool(0.8);

        let mut groups: Vec<RaftGroupId> = if all {
            self.brokers[broker]
                .local_replicas
                .keys()
                .copied()
                .collect()
        } else {
            seal::groups_pinning_oldest_segment(&self.running(broker).log_dir)
        };
        if self.rng.random_bool(0.2) {
            groups.truncate(1);
        }
        let running = self.running(broker);
        let mut checkpoints: Vec<Checkpoint> = groups
            .iter()
            .filter_map(|group| running.checkpoint(*group, has_injected_bug))
            .collect();
        if delays {
            // Seal older checkpoints, to simulate a delay between taking a checkpoint and sealing
            // it.
            let earlier = self.stale_checkpoints.insert(broker, checkpoints);
            checkpoints = earlier.unwrap_or_default();
        }

        self.trace_event(format!(
            "broker {broker} seals {} checkpoints",
            checkpoints.len()
        ));
        let log_dir = self.running(broker).log_dir.clone();
        let reach = if all {
            SealScope::All
        } else {
            SealScope::OlderHalf
        };
        let sealed = if self.rng.random_bool(self.plan.indexing_probability) {
            seal::in_place(&log_dir, &checkpoints, reach)
        } else {
            seal::throttled(&log_dir, &checkpoints, reach, &mut |_| ())
        };
        let first_corruption = |report: SealReport| match report.corrupt.into_iter().next() {
            Some((_, error)) => Err(error),
            None => Ok(()),
        };
        let mut result = sealed.and_then(first_corruption);

        if result.is_ok() && self.rng.random_bool(0.4) {
            let scope = [SealScope::All, SealScope::OldestSegment][self.rng.random_range(0..2)];
            result =
                indexed::copy_out_oldest(&log_dir, scope, &mut |_| ()).and_then(first_corruption);
        }

        for checkpoint in &checkpoints {
            if let Ok(sealed_end) = log_dir.groups.sealed_end_offset(checkpoint.group) {
                self.running(broker)
                    .release_aborted(checkpoint.group, sealed_end);
            }
            if result.is_ok()
                && log_dir
                    .groups
                    .has_expired_runs(checkpoint.group, checkpoint.log_start())
            {
                result = retention::expire(&log_dir, checkpoint).map(|_| ());
            }
        }

        if result.is_ok() && self.rng.random_bool(0.1) {
            result = close::overdue(&log_dir, &groups, i64::MAX).and_then(first_corruption);
        }

        // Relocation must be safe for any group at any time, not only for one that is stuck.
        if result.is_ok() && self.rng.random_bool(0.3) {
            self.trace_event(format!("broker {broker} relocates {groups:?}"));
            let relocated = relocate::tails(&log_dir, &groups, &mut |_| ());
            result = relocated.and_then(|report| match report.corrupt.into_iter().next() {
                Some((_, error)) => Err(error),
                None => Ok(()),
            });
        }

        while releases && result.is_ok() {
            match log_dir.release_oldest_segment() {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => result = Err(error),
            }
        }
        match result {
            Ok(()) => Ok(()),
            Err(error) => self.handle_error(broker, "seal", &error),
        }
    }

    pub fn compact(&mut self, broker: usize) -> CheckResult {
        let group = self.random_partition_group();
        let hash_key = [self.rng.random(), self.rng.random()];
        let should_continue = self.rng.random_bool(0.9);
        let mut config = self.configs[&group].clone();
        let running = self.brokers[broker].running();
        let Some(positions) = running.positions(group) else {
            return Ok(());
        };
        if !config.cleanup_policy.is_compact() {
            return Ok(());
        }

        let now_ms = self.now_ms();
        if self.plan.has_bug(InjectedBug::EarlyTombstoneRemoval) {
            config.delete_retention_ms = 0;
        }
        let limits = CompactionParams {
            now_ms,
            log_start: positions.log_start,
            last_stable: positions.last_stable,
            // All simulated records have timestamps.
            append_times: Default::default(),
            delete_horizon_ms: 0,
            buffer_bytes: 64 << 10,
            load_factor: 0.9,
            step_bytes: self.rng.random_range(1..=16 << 10),
            hash_key,
            is_overdue: false,
        };

        let machine = running.worker.machine(group);
        let Some(partition) = machine.and_then(|machine| machine.partition()) else {
            return Ok(());
        };
        let producers: HashMap<i64, LastProducerBatch> =
            partition.last_producer_batches().into_iter().collect();
        let ignores_aborts = self.plan.has_bug(InjectedBug::ForgottenAborts);
        let aborted = |from, to| {
            if ignores_aborts {
                Ok(Vec::new())
            } else {
                running.aborted_in(group, from, to)
            }
        };

        let mut result = compaction::compact(
            &running.log_dir,
            group,
            &config,
            &limits,
            &producers,
            &aborted,
            &mut |bytes| bytes > 0 || should_continue,
        );
        if self.plan.has_bug(InjectedBug::LostValue) {
            result = faulty_cleaner::lose_values(&running.log_dir, group).and(result);
        }

        match result {
            Ok(report) => {
                if let Some(report) = report {
                    let to = report.cleaned_to.0;
                    self.oracle.record_compaction(group, to, now_ms);
                }
                self.trace_event(format!(
                    "broker {broker} compacts group {group}: {report:?}"
                ));
                Ok(())
            }
            Err(error) => {
                // The compaction may have become durable despite the error.
                self.oracle.record_compaction(group, i64::MAX, now_ms);
                match &error {
                    compaction::Error::Storage(error) => {
                        self.handle_error(broker, "compact", error)
                    }
                    error => self.fault(broker, &format!("compact: {error}")),
                }
            }
        }
    }
}
