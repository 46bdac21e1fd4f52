//! Access to what is stored about a replica that need not be running: its label, and its log.

use super::log_dir_host::LogDirHost;
use super::{Engine, Error};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ports::{GroupLog as _, RaftGroupId, Term};
use millrace_storage::log_dir::{LogDir, ReplicaLabel};
use millrace_storage::retention;
use raft::eraftpb::HardState;
use std::sync::Arc;

/// The extent of a stored log.
#[derive(Clone, Copy, Debug)]
pub struct StoredLog {
    pub last_term: Term,
    /// The log start offset as of the last checkpoint.
    pub start_offset: i64,
    pub end_offset: i64,
    pub bytes: u64,
}

impl Engine {
    /// Returns the directory of a running, dormant or corrupt replica.
    pub(super) fn host_of(&self, group: RaftGroupId) -> Option<Arc<LogDirHost>> {
        let running = self.partition(group).and_then(|h| h.shared.host().ok());
        let dormant = || self.dormant.read().get(&group).cloned();
        let mut hosts = self.healthy_log_dirs();
        let corrupt = || hosts.find(|host| host.faulty.contains(group)).cloned();
        running.or_else(dormant).or_else(corrupt)
    }

    /// Returns the storage of a running, dormant or corrupt replica.
    pub fn log_dir_of(&self, group: RaftGroupId) -> Option<Arc<LogDir>> {
        Some(self.host_of(group)?.log_dir.clone())
    }

    /// Returns a replica's label. Never waits for a disk.
    pub fn label(&self, group: RaftGroupId) -> Option<Arc<ReplicaLabel>> {
        match self.partition(group) {
            Some(handle) => handle
                .shared
                .with_log_dir(|log_dir| log_dir.groups.label(group)),
            None => self.host_of(group)?.log_dir.groups.label(group),
        }
    }

    /// Durably labels replicas that are all in one directory, and cancels their directory moves.
    pub fn set_labels(&self, labels: Vec<(RaftGroupId, ReplicaLabel)>) -> Result<(), Error> {
        let _blocked: Vec<_> = labels
            .iter()
            .map(|(group, _)| *group)
            .map(|group| self.mover.block(group))
            .collect();
        let host = labels.first().and_then(|(group, _)| self.host_of(*group));
        // The replicas of a failed directory cannot change before the broker restarts.
        let Some(host) = host.filter(|host| !host.log_thread.has_failed()) else {
            return Ok(());
        };
        let written = host.log_dir.set_labels(labels);
        written.map_err(|error| host.storage_error(error))
    }

    /// Describes a replica's log, unless it is corrupt. May block on the directory's locks.
    pub fn stored_log(&self, group: RaftGroupId) -> Option<StoredLog> {
        let host = self.host_of(group).filter(|_| !self.is_faulty(group))?;
        let start = host.log_dir.groups.start_state(group).ok()?;
        let log = &start.log;
        let last_index = start.log.last_index();
        let header = SnapshotHeader::decode(&start.state_machine);
        Some(StoredLog {
            last_term: log.term_of(last_index).ok()?,
            start_offset: header.map_or(0, |header| header.log_start.0),
            end_offset: log.log_end().0,
            bytes: retention::group_bytes(&host.log_dir, group).ok()?,
        })
    }

    /// Raises the term of a dormant replica to at least `term`, as a message from that term would.
    /// This is not durable, so it must precede each start.
    pub fn raise_term(&self, group: RaftGroupId, term: Term) {
        let host = self.dormant.read().get(&group).cloned();
        let Some(mut start) = host.and_then(|host| host.log_dir.groups.start_state(group).ok())
        else {
            return;
        };
        let state = start.log.hard_state();
        // A replica in term 0 is empty, and learns the term from its leader.
        if (1..term.0).contains(&state.term) {
            start.log.note_commit(&HardState {
                term: term.0,
                vote: 0,
                ..state
            });
        }
    }
}
