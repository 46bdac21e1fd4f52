//! Tracks corrupt replicas in otherwise healthy log directories. A replica is corrupt if its data
//! is invalid or its log contradicts what it acknowledged. It stops participating in its raft
//! group, and is rebuilt if the partition has other replicas.

use super::Engine;
use super::log_dir_host::LogDirHost;
use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The corrupt replicas of one directory, each with the first error found. Clones share the same
/// set.
#[derive(Clone, Default)]
pub(super) struct CorruptReplicas(Arc<Mutex<BTreeMap<RaftGroupId, Arc<str>>>>);

impl CorruptReplicas {
    pub fn insert(&self, group: RaftGroupId, reason: &str) {
        let mut replicas = self.0.lock();
        replicas.entry(group).or_insert_with(|| reason.into());
    }

    pub fn remove(&self, group: RaftGroupId) {
        self.0.lock().remove(&group);
    }

    pub fn contains(&self, group: RaftGroupId) -> bool {
        self.0.lock().contains_key(&group)
    }

    pub fn list(&self) -> Vec<(RaftGroupId, Arc<str>)> {
        let replicas = self.0.lock();
        replicas
            .iter()
            .map(|(group, reason)| (*group, reason.clone()))
            .collect()
    }
}

impl Engine {
    /// Returns the corrupt replicas and their errors. Replicas in a failed directory are left out,
    /// because the directory may come back.
    pub fn corrupt_replicas(&self) -> Vec<(RaftGroupId, Arc<str>)> {
        self.healthy_log_dirs()
            .flat_map(|host| host.corrupt.list())
            .collect()
    }

    pub fn is_corrupt(&self, group: RaftGroupId) -> bool {
        self.log_dirs
            .iter()
            .any(|dir| dir.host.corrupt.contains(group))
    }

    /// Returns the directories that have not failed.
    pub(super) fn healthy_log_dirs(&self) -> impl Iterator<Item = &Arc<LogDirHost>> {
        self.log_dirs
            .iter()
            .map(|dir| &dir.host)
            .filter(|host| !host.log_thread.has_failed())
    }
}
