//! Tracks faulty replicas in otherwise healthy log directories. They stop participating in their
//! raft groups.
//!
//! A replica is *corrupt* if its data is invalid or its log contradicts what it acknowledged. It is
//! rebuilt if the partition has other replicas. A replica that has violated an
//! [invariant](mod@millrace_common::invariant) is faulty too, but is never rebuilt.

use super::Engine;
use super::log_dir_host::LogDirHost;
use millrace_common::ports::RaftGroupId;
use millrace_raft::ReplicaFault;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The faulty replicas of one directory, each with the first fault found. Clones share the same
/// set.
#[derive(Clone, Default)]
pub(super) struct FaultyReplicas(Arc<Mutex<BTreeMap<RaftGroupId, ReplicaFault>>>);

impl FaultyReplicas {
    pub fn insert(&self, group: RaftGroupId, fault: ReplicaFault) {
        self.0.lock().entry(group).or_insert(fault);
    }

    pub fn insert_corrupt(&self, group: RaftGroupId, reason: &str) {
        self.insert(group, ReplicaFault::data(reason));
    }

    pub fn remove(&self, group: RaftGroupId) {
        self.0.lock().remove(&group);
    }

    pub fn contains(&self, group: RaftGroupId) -> bool {
        self.0.lock().contains_key(&group)
    }

    pub fn list(&self) -> Vec<(RaftGroupId, ReplicaFault)> {
        let replicas = self.0.lock();
        replicas
            .iter()
            .map(|(group, fault)| (*group, fault.clone()))
            .collect()
    }
}

impl Engine {
    /// Returns the faulty replicas and their faults. Replicas in a failed directory are left out,
    /// because the directory may come back.
    pub fn faulty_replicas(&self) -> Vec<(RaftGroupId, ReplicaFault)> {
        self.healthy_log_dirs()
            .flat_map(|host| host.faulty.list())
            .collect()
    }

    /// Returns the number of replicas that are offline because they violated an invariant.
    pub fn invariant_violations(&self) -> usize {
        let replicas = self.faulty_replicas();
        replicas
            .iter()
            .filter(|(_, fault)| matches!(fault, ReplicaFault::Invariant(_)))
            .count()
    }

    pub fn has_violated_invariant(&self, group: RaftGroupId) -> bool {
        self.log_dirs.iter().any(|dir| {
            let faults = dir.host.faulty.0.lock();
            matches!(faults.get(&group), Some(ReplicaFault::Invariant(_)))
        })
    }

    pub fn is_faulty(&self, group: RaftGroupId) -> bool {
        self.log_dirs
            .iter()
            .any(|dir| dir.host.faulty.contains(group))
    }

    /// Returns the directories that have not failed.
    pub(super) fn healthy_log_dirs(&self) -> impl Iterator<Item = &Arc<LogDirHost>> {
        self.log_dirs
            .iter()
            .map(|dir| &dir.host)
            .filter(|host| !host.log_thread.has_failed())
    }
}
