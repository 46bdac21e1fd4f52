//! Keeps a replica that cannot be sealed from pinning the oldest segment of the shared log.

use super::log_dir_host::LogDirHost;
use super::throttle::IoThrottle;
use millrace_common::ports::RaftGroupId;
use millrace_metadata as metadata;
use millrace_partition::Partition;
use millrace_storage as storage;
use millrace_storage::log_dir::relocate;
use millrace_storage::seal::Checkpoint;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

impl LogDirHost {
    pub(super) fn is_stopped(&self, group: RaftGroupId) -> bool {
        group != metadata::GROUP && (self.faulty.contains(group) || self.find(group).is_none())
    }

    /// Returns the newest trustworthy checkpoint of a replica that is offline or was never started.
    pub(super) fn checkpoint_if_stopped(&self, group: RaftGroupId) -> Option<Checkpoint> {
        if !self.is_stopped(group) || self.log_thread.has_failed() {
            return None;
        }
        let mut stored = self.log_dir.groups.stored_checkpoint(group)?;
        // Sealing must index the abort markers that it moves into runs. A replica whose state
        // cannot be decoded has either applied nothing or cannot start again.
        stored.aborted =
            Partition::aborted_in_snapshot_row(&stored.state_machine).unwrap_or_default();
        let shared = self.find(group);
        let last = shared
            .and_then(|shared| shared.last_checkpoint.get().cloned())
            .map(|last| *last);
        let newer = last.filter(|last| last.applied >= stored.applied);
        Some(newer.unwrap_or(stored))
    }

    /// Relocates the tails of `stuck`, and quarantines the replicas whose tails are unreadable.
    /// Returns the number of replicas that no longer pin the oldest segment.
    pub(super) fn unpin(
        &self,
        stuck: &[RaftGroupId],
        urgent: &AtomicBool,
    ) -> Result<u64, storage::Error> {
        let tails = stuck
            .iter()
            .map(|group| self.log_dir.groups.tail_bytes(*group));
        let mut throttle = IoThrottle::new(&self.log_dir, urgent, tails.flatten().sum());
        let report = relocate::tails(&self.log_dir, stuck, &mut |bytes| throttle.pause(bytes))?;
        let replicas = report.groups;
        let bytes = report.bytes;
        if replicas > 0 {
            tracing::info!(
                path = self.path,
                replicas,
                bytes,
                "relocated entries that cannot be sealed: their replicas have no quorum or are \
                 offline"
            );
        }
        Ok(replicas + self.quarantine_unreadable(report.corrupt)?)
    }

    /// Takes replicas with an unreadable entry offline, and salvages their records once they have
    /// stopped. Returns the number of replicas that no longer pin any segment.
    pub(super) fn quarantine_unreadable(
        &self,
        corrupt: Vec<(RaftGroupId, storage::Error)>,
    ) -> Result<u64, storage::Error> {
        let mut quarantined = 0;
        for (group, error) in BTreeMap::from_iter(corrupt) {
            // The replica may have been deleted or rebuilt while other tails were copied.
            if !self.log_dir.groups.has_unreadable_tail(group) {
                continue;
            }
            if let (metadata::GROUP, Some(metadata)) = (group, &self.metadata) {
                metadata.failure().signal(&error.to_string());
                continue;
            }
            // A running replica goes offline first, and is quarantined in a later round.
            self.check_corruption(group, &error);
            if self.is_stopped(group) {
                self.faulty.insert_corrupt(group, &error.to_string());
                self.log_dir.quarantine(group)?;
                quarantined += 1;
            }
        }
        Ok(quarantined)
    }
}
