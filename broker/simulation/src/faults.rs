//! Injects faults (crashes, failing disk and column family operations, full disks, lost volumes)
//! and checks how brokers react.

use crate::broker::OpenError;
use crate::oracle::{CheckResult, violation};
use crate::plan::InjectedBug;
use crate::world::World;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_storage::Error;
use millrace_storage::column_families;
use millrace_storage::disk::Disk as _;
use rand::RngExt;
use std::collections::BTreeMap;

impl World {
    /// Handles one or more replicas going offline. This is a violation unless an injected fault
    /// explains it.
    pub fn fault(&mut self, broker: usize, fault: &str) -> CheckResult {
        if fault.contains("invariant violated") {
            // Neither a failed disk nor corrupt data may cause a violation.
            violation(format!("broker {broker} went offline: {fault}"))
        } else if self.has_failed(broker) {
            self.trace_event(format!("broker {broker} crashes: {fault}"));
            self.crash(broker)
        } else if self.brokers[broker].is_corrupted {
            self.trace_event(format!("broker {broker} has corrupt data: {fault}"));
            self.replace_volume(broker)
        } else {
            violation(format!("broker {broker} went offline: {fault}"))
        }
    }

    /// Handles a failed operation. Unless the failure was injected, it is a bug.
    pub fn handle_error(&mut self, broker: usize, operation: &str, error: &Error) -> CheckResult {
        if self.is_disk_full_error(broker, error) {
            self.trace_event(format!("broker {broker} cannot {operation}: {error}"));
            return Ok(());
        }
        self.fault(broker, &format!("{operation}: {error}"))
    }

    pub fn has_pending_failure(&self, broker: usize) -> bool {
        let broker = &self.brokers[broker];
        broker.fail_after_ops.is_some() || broker.fails_syncs
    }

    pub fn has_failed(&self, broker: usize) -> bool {
        let broker = &self.brokers[broker];
        broker.fails_syncs
            || broker.fail_after_ops.is_some_and(|(disk, families)| {
                broker.disk.ops() > disk || broker.column_families.ops() > families
            })
    }

    /// Makes the broker's disk or column families fail after a random number of further operations.
    pub fn schedule_failure(&mut self, broker: usize) {
        if self.brokers[broker].fail_after_ops.is_some() {
            return;
        }
        let ops = self.rng.random_range(0..12);
        let in_disk = self.rng.random_bool(0.5);
        let broker = &mut self.brokers[broker];
        let disk = broker.disk.ops() + ops;
        let families = broker.column_families.ops() + ops;
        if in_disk {
            broker.disk.fail_after_ops(disk)
        } else {
            broker.column_families.fail_after_ops(families)
        }
        broker.fail_after_ops = Some(if in_disk {
            (disk, u64::MAX)
        } else {
            (u64::MAX, families)
        });
    }

    /// Returns whether the column families rejected a write, or the log a run index, because the
    /// disk is full. Nothing was changed, so the caller may retry.
    fn is_disk_full_error(&self, broker: usize, error: &Error) -> bool {
        self.brokers[broker].is_full
            && matches!(
                error,
                Error::ColumnFamilies(column_families::Error::Full { .. })
                    | Error::Log(millrace_storage::log::Error::Full { .. })
                    | Error::NoRoomForRewrite { .. }
            )
    }

    /// Simulates another process filling the disk, leaving space for at most a few log segments.
    pub fn fill_disk(&mut self, broker: usize) {
        let segment_bytes = self.plan.log_dir.log.segment_bytes;
        let free_bytes = self.rng.random_range(0..=3) * segment_bytes;
        let column_families_full = self.rng.random_bool(0.5);
        self.trace_event(format!(
            "broker {broker}: disk filled, {free_bytes} bytes free"
        ));
        let broker = &mut self.brokers[broker];
        broker.is_full = true;
        broker.disk.set_capacity(Some(u64::MAX));
        let used = u64::MAX - broker.disk.free_bytes().unwrap_or(u64::MAX);
        broker.disk.set_capacity(Some(used + free_bytes));
        broker.column_families.set_full(column_families_full);
    }

    pub fn free_disk(&mut self, broker: usize) {
        if self.brokers[broker].is_full {
            self.trace_event(format!("broker {broker}: disk has free space again"));
        }
        let broker = &mut self.brokers[broker];
        broker.is_full = false;
        broker.disk.set_capacity(None);
        broker.column_families.set_full(false);
    }

    /// Handles a log failure. Unsynced data must not be acknowledged, and no further writes may
    /// succeed.
    pub fn handle_log_failure(&mut self, broker: usize, error: &Error) -> CheckResult {
        self.trace_event(format!("broker {broker} stops: {error}"));
        let running = self.running(broker);
        running.fail_all(error);
        let is_log = matches!(error, Error::Log(_));
        let keeps_running =
            running.worker.fault().is_none() || (is_log && running.log_dir.append(&[]).is_ok());
        if keeps_running && !self.plan.has_bug(InjectedBug::IgnoredSyncFailure) {
            return violation(format!("broker {broker} kept running after its log failed"));
        }
        self.drive_worker(broker)?;
        if self.brokers[broker].is_up() {
            self.fault(broker, &error.to_string())
        } else {
            Ok(())
        }
    }

    pub fn crash(&mut self, broker: usize) -> CheckResult {
        self.stale_checkpoints.remove(&broker);
        self.record_applied(broker);
        self.brokers[broker].crash(&mut self.rng);
        self.process_responses()
    }

    pub fn open(&mut self, broker: usize) -> CheckResult {
        // A real broker sees a peer go down before it accepts the peer's next process.
        for other in self.running_brokers() {
            self.refresh_liveness(other)?;
        }

        let seed = self.seed ^ self.rng.random::<u64>();
        let opened = self.brokers[broker].open(&self.plan, &self.configs, seed);
        let fault = match opened {
            Ok(()) => {
                self.trace_event(format!("broker {broker} starts"));
                return self.drive_worker(broker);
            }
            // The broker stays down until the disk has free space.
            Err(OpenError::LogDir(error)) if self.is_disk_full_error(broker, &error) => {
                return self.crash(broker);
            }
            Err(OpenError::LogDir(error)) => error.to_string(),
            Err(OpenError::Group(error)) => error,
        };
        self.fault(broker, &format!("cannot start: {fault}"))
    }

    /// Permanently discards the broker's data. The broker restarts empty, and its old peer IDs
    /// never vote again.
    pub fn replace_volume(&mut self, broker: usize) -> CheckResult {
        self.stale_checkpoints.remove(&broker);
        self.record_applied(broker);
        let replicas = self.brokers[broker].local_replicas.clone();
        let voters: BTreeMap<RaftGroupId, Vec<PeerId>> = replicas
            .keys()
            .map(|group| (*group, self.members(*group).unwrap_or_default().voters))
            .collect();

        // If this broker led a group, a heartbeat that is still in flight could arrive after the
        // restart. The followers would trust the lost leader again, stop their election timers
        // because the group is idle, and never elect another. In a real cluster that heartbeat
        // cannot arrive, because brokers accept messages from only one process of each broker ID.
        self.network.drop_heartbeats_from(broker);

        self.brokers[broker].lose_volume();
        self.process_responses()?;
        self.open(broker)?;
        if self.plan.has_bug(InjectedBug::EmptyVoter) {
            for (group, peer) in replicas {
                self.create_replica(broker, group, peer, voters[&group].clone())?;
            }
        }
        Ok(())
    }
}
