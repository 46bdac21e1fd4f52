//! The in-memory index of a log directory's groups, and queries about a group by its ID.
//!
//! Nothing here reads or writes the disk. Callers change the table once the matching rows are
//! durable.

use super::labels::ReplicaOrigin;
use super::{GroupStartState, GroupStorage, ReplicaLabel};
use crate::error::Error;
use crate::moving::{CopyProgress, IncomingCopy};
use crate::rows::SealedRun;
use crate::seal::Checkpoint;
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupWrite, RaftGroupId};
use parking_lot::{Mutex, RwLock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The groups that a log directory stores or is receiving.
pub struct GroupTable {
    online: RwLock<BTreeMap<RaftGroupId, Arc<GroupStorage>>>,
    /// Groups whose rows or entries are corrupt, with the error.
    corrupt: Mutex<BTreeMap<RaftGroupId, Error>>,
    /// Groups being copied from other directories.
    incoming: Mutex<BTreeMap<RaftGroupId, IncomingCopy>>,
    labels: RwLock<BTreeMap<RaftGroupId, Arc<ReplicaLabel>>>,
}

impl GroupTable {
    pub(super) fn new(
        online: BTreeMap<RaftGroupId, Arc<GroupStorage>>,
        corrupt: BTreeMap<RaftGroupId, Error>,
        labels: BTreeMap<RaftGroupId, Arc<ReplicaLabel>>,
    ) -> Self {
        GroupTable {
            online: RwLock::new(online),
            corrupt: Mutex::new(corrupt),
            incoming: Mutex::default(),
            labels: RwLock::new(labels),
        }
    }

    pub(crate) fn extend(
        &self,
        groups: impl IntoIterator<Item = (RaftGroupId, Arc<GroupStorage>)>,
    ) {
        self.online.write().extend(groups);
    }

    pub(super) fn remove_all(&self, ids: &BTreeSet<RaftGroupId>) {
        let mut online = self.online.write();
        for id in ids {
            online.remove(id);
        }
    }

    pub(super) fn remove_corrupt(&self, id: RaftGroupId) {
        self.corrupt.lock().remove(&id);
    }

    pub(crate) fn insert_incoming(&self, id: RaftGroupId, copy: IncomingCopy) {
        self.incoming.lock().insert(id, copy);
    }

    pub(crate) fn remove_incoming(&self, id: RaftGroupId) {
        self.incoming.lock().remove(&id);
    }

    /// Returns true if the directory stores the group, even if the group is corrupt.
    pub(crate) fn exists(&self, id: RaftGroupId) -> bool {
        self.online.read().contains_key(&id) || self.is_corrupt(id)
    }

    pub fn get(&self, id: RaftGroupId) -> Result<Arc<GroupStorage>, Error> {
        self.online
            .read()
            .get(&id)
            .cloned()
            .ok_or(Error::UnknownGroup(id))
    }

    /// Looks up those of `ids` that have not been deleted.
    pub fn existing(&self, ids: &[RaftGroupId]) -> Vec<Arc<GroupStorage>> {
        ids.iter().filter_map(|id| self.get(*id).ok()).collect()
    }

    /// Returns the number of groups that are not corrupt.
    pub fn count(&self) -> usize {
        self.online.read().len()
    }

    pub fn ids(&self) -> Vec<RaftGroupId> {
        self.online.read().keys().copied().collect()
    }

    pub(crate) fn all(&self) -> Vec<Arc<GroupStorage>> {
        self.online.read().values().cloned().collect()
    }

    /// Returns the first `count` groups whose IDs are at least `from`.
    pub(crate) fn first_from(&self, from: RaftGroupId, count: usize) -> Vec<Arc<GroupStorage>> {
        let online = self.online.read();
        online
            .range(from..)
            .take(count)
            .map(|(_, group)| group.clone())
            .collect()
    }

    /// Looks up the group of each write. A deleted group gives `None`.
    pub(crate) fn of_writes(
        &self,
        batch: &[(RaftGroupId, GroupWrite)],
    ) -> Vec<Option<Arc<GroupStorage>>> {
        let groups = self.online.read();
        batch
            .iter()
            .map(|(id, _)| groups.get(id).cloned())
            .collect()
    }

    /// Returns the groups that were found corrupt at startup and must stay offline, with the error.
    pub fn corrupt(&self) -> BTreeMap<RaftGroupId, Error> {
        self.corrupt.lock().clone()
    }

    pub(crate) fn is_corrupt(&self, id: RaftGroupId) -> bool {
        self.corrupt.lock().contains_key(&id)
    }

    /// Returns a group's label. Never waits for the disk.
    pub fn label(&self, id: RaftGroupId) -> Option<Arc<ReplicaLabel>> {
        self.labels.read().get(&id).cloned()
    }

    /// Returns [`ReplicaLabel::origin`], which is zero for a group without a label.
    pub fn origin(&self, id: RaftGroupId) -> ReplicaOrigin {
        self.label(id).unwrap_or_default().origin()
    }

    /// Updates the in-memory copy of a label whose row has changed.
    pub(crate) fn cache_label(&self, id: RaftGroupId, label: Option<Arc<ReplicaLabel>>) {
        let mut labels = self.labels.write();
        match label {
            Some(label) => labels.insert(id, label),
            None => labels.remove(&id),
        };
    }

    pub(crate) fn with_incoming<T>(
        &self,
        id: RaftGroupId,
        access: impl FnOnce(&mut IncomingCopy) -> T,
    ) -> Result<T, Error> {
        let mut incoming = self.incoming.lock();
        let arrival = incoming.get_mut(&id).ok_or(Error::UnknownGroup(id))?;
        Ok(access(arrival))
    }

    /// Returns the progress of a group's incoming copy, or `None` if there is none.
    pub fn copy_progress(&self, id: RaftGroupId) -> Option<CopyProgress> {
        let incoming = self.incoming.lock();
        incoming.get(&id).map(IncomingCopy::progress)
    }

    pub(crate) fn incoming_groups(&self) -> Vec<Arc<GroupStorage>> {
        let incoming = self.incoming.lock();
        incoming
            .values()
            .filter_map(|arrival| arrival.group.clone())
            .collect()
    }

    pub fn start_state(&self, id: RaftGroupId) -> Result<GroupStartState, Error> {
        let group = self.get(id)?;
        let sealed = group.sealed.lock();
        Ok(GroupStartState {
            log: group.log.clone(),
            applied: sealed.row.applied.index(),
            state_machine: sealed.row.state_machine.clone(),
            base_end: sealed.row.base_end,
        })
    }

    /// Returns the end of the base that the group's stored checkpoint refers to.
    pub fn base_end(&self, id: RaftGroupId) -> Option<Offset> {
        self.get(id).ok()?.sealed.lock().row.base_end
    }

    /// Returns the checkpoint in a group's row. It stands in for a replica that is not running.
    /// Before sealing records with it, the caller must fill in [`Checkpoint::aborted`].
    pub fn stored_checkpoint(&self, id: RaftGroupId) -> Option<Checkpoint> {
        Some(self.get(id).ok()?.stored_checkpoint())
    }

    /// Returns a group's sealed runs, oldest first, and the offset up to which they are compacted.
    pub fn sealed_runs(&self, group: RaftGroupId) -> Result<(Vec<SealedRun>, Offset), Error> {
        let group = self.get(group)?;
        let sealed = group.sealed.lock();
        Ok((sealed.runs.to_vec(), sealed.row.cleanup.cleaned_to))
    }

    /// Returns the offset up to which a group's runs are compacted.
    pub fn cleaned_to(&self, id: RaftGroupId) -> Result<Offset, Error> {
        Ok(self.get(id)?.sealed.lock().row.cleanup.cleaned_to)
    }

    /// Returns the offset after the group's last sealed run.
    pub fn sealed_end_offset(&self, id: RaftGroupId) -> Result<Offset, Error> {
        let group = self.get(id)?;
        let sealed = group.sealed.lock();
        Ok(sealed.runs.end_offset())
    }

    /// Returns the size of a group's runs that end above `from`, or 0 if the group does not exist.
    pub fn sealed_bytes_from(&self, id: RaftGroupId, from: Offset) -> u64 {
        let runs = self.get(id).map(|group| group.runs()).unwrap_or_default();
        runs.from(from).iter().map(|run| run.bytes).sum()
    }

    /// Returns the size of a group's runs that are not indexed, or 0 if the group does not exist.
    pub fn run_file_bytes(&self, id: RaftGroupId) -> u64 {
        let runs = self.get(id).map(|group| group.runs()).unwrap_or_default();
        runs.bytes() - runs.indexed_totals().bytes
    }

    /// Returns the approximate size of a group's unsealed records.
    pub fn tail_bytes(&self, id: RaftGroupId) -> Result<u64, Error> {
        self.tail_bytes_from(id, Offset(0))
    }

    /// Like [`GroupTable::tail_bytes`], without the entries below `from`.
    pub fn tail_bytes_from(&self, id: RaftGroupId, from: Offset) -> Result<u64, Error> {
        let group = self.get(id)?;
        Ok(group.log.bytes_between(from, Offset(i64::MAX), u64::MAX))
    }

    /// Returns the number of entries in a group's raft log, or 0 if the group does not exist.
    pub fn tail_entries(&self, id: RaftGroupId) -> u64 {
        self.get(id).map_or(0, |group| {
            (group.log.last_index() + 1).saturating_sub(group.log.first_index())
        })
    }

    /// Returns true if `checkpoint` covers no entry that is still in the log.
    pub fn has_nothing_to_seal(&self, checkpoint: &Checkpoint) -> bool {
        let group = self.get(checkpoint.group);
        group.is_ok_and(|group| group.log.first_index() > checkpoint.applied)
    }

    /// Returns true if an entry of this group was unreadable when it had to be copied. A replica
    /// that has since been deleted or rebuilt has none.
    pub fn has_unreadable_tail(&self, id: RaftGroupId) -> bool {
        let group = self.get(id);
        group.is_ok_and(|group| group.sealed.lock().unreadable.is_some())
    }

    pub fn has_indexed_runs(&self, id: RaftGroupId) -> bool {
        self.get(id)
            .is_ok_and(|group| group.oldest_indexed_segment().is_some())
    }

    /// Returns true if the group has a run entirely below `log_start`, or one that it has dropped
    /// early.
    pub fn has_expired_runs(&self, group: RaftGroupId, log_start: Offset) -> bool {
        self.get(group).is_ok_and(|group| {
            let needed_from = log_start.max(group.dropped_to());
            !group.runs().below(needed_from).is_empty()
        })
    }
}
