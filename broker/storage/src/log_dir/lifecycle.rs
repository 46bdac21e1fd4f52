//! Creating, labeling, quarantining and deleting groups.
//!
//! Each change is one durable row update, after which the state in memory follows. A deletion
//! removes the files last, and a [sweep](crate::runs::sweep) finds any that a crash has left.

use super::group::initial_row;
use super::{GroupStartState, GroupStorage, LogDir, ReplicaLabel};
use crate::column_families::RowChange;
use crate::error::Error;
use crate::group_log::GroupLog;
use crate::keys;
use crate::reserve::ReserveUse;
use crate::rows::{Applied, GroupRow};
use bytes::Bytes;
use millrace_common::ports::{PeerId, RaftGroupId};
use std::collections::BTreeSet;
use std::sync::Arc;

impl LogDir {
    /// Creates groups, durable on return. A group starts either with its initial voters, or with
    /// none if it is a replica that waits for a snapshot from the leader.
    pub fn create(&self, new: &[(RaftGroupId, Vec<PeerId>)]) -> Result<(), Error> {
        let position = self.log.lock().position();
        let mut changes: Vec<RowChange> = Vec::with_capacity(new.len());
        let mut created = Vec::with_capacity(new.len());
        for (id, voters) in new {
            if self.groups.exists(*id) {
                return Err(Error::GroupExists(*id));
            }
            let row = initial_row(voters, position);
            // Remove leftover run rows, which the new group would treat as its own.
            changes.extend(self.rows.run_removals(*id)?);
            changes.push((keys::group(*id), Some(row.encode())));
            let log = GroupLog::from_row(*id, &row, self.log.reader());
            created.push((*id, Arc::new(GroupStorage::new(log, row, Vec::new()))));
        }
        let mut rows = self.rows.lock()?;
        rows.commit(&changes)?;
        self.groups.extend(created);
        Ok(())
    }

    /// Stores labels in one durable update. The groups must not be moving between directories.
    pub fn set_labels(&self, labels: Vec<(RaftGroupId, ReplicaLabel)>) -> Result<(), Error> {
        let mut rows = self.rows.lock()?;
        let mut changes: Vec<RowChange> = Vec::with_capacity(labels.len());
        for (id, label) in &labels {
            if !self.groups.exists(*id) {
                return Err(Error::UnknownGroup(*id));
            }
            changes.push((keys::label(*id), Some(label.encode())));
        }
        rows.commit(&changes)?;
        for (id, label) in labels {
            self.groups.cache_label(id, Some(Arc::new(label)));
        }
        Ok(())
    }

    /// Returns the state from which a group starts, and the base of its state machine, which is
    /// empty if it has none.
    pub fn start_state_and_base(&self, id: RaftGroupId) -> Result<(GroupStartState, Bytes), Error> {
        let start = self.groups.start_state(id)?;
        if start.base_end.is_none() {
            return Ok((start, Bytes::new()));
        }

        // A checkpoint could otherwise replace the base between the two reads.
        let _rows = self.rows.lock()?;
        let start = self.groups.start_state(id)?;
        let base = self.rows.get(&keys::state_base(id))?;
        Ok((start, base.unwrap_or_default()))
    }

    /// Salvages the records of a group with an unreadable entry, durably marks the group as
    /// corrupt, and discards its entries in the log. The group must not be running.
    pub fn quarantine(&self, id: RaftGroupId) -> Result<(), Error> {
        let group = self.groups.get(id)?;
        self.salvage.write(id, &group.log.locations())?;
        let mut rows = self.rows.lock()?;
        let mut sealed = group.sealed.lock();
        if sealed.deleted {
            return self.salvage.remove(id);
        }
        let row = GroupRow {
            applied: Applied::Quarantined,
            ..sealed.row.clone()
        };
        rows.commit(&[(keys::group(id), Some(row.encode()))])?;
        self.salvage.keep_runs(id, sealed.runs.to_vec());
        sealed.row = row;
        Ok(())
    }

    /// Deletes a group, which may be corrupt. The files of its runs are freed immediately, and
    /// its log space when the segments are recycled. If a crash interrupts the deletion, the next
    /// `open` finishes it.
    pub fn delete(&self, id: RaftGroupId) -> Result<(), Error> {
        if self.groups.is_corrupt(id) {
            self.salvage.remove(id)?;
            self.discard(id)?;
            self.groups.remove_corrupt(id);
            return Ok(());
        }
        self.delete_all(&BTreeSet::from([id]))
    }

    /// Deletes existing groups with a single durable row update.
    pub fn delete_all(&self, ids: &BTreeSet<RaftGroupId>) -> Result<(), Error> {
        let groups: Vec<Arc<GroupStorage>> = ids
            .iter()
            .map(|id| self.groups.get(*id))
            .collect::<Result<_, _>>()?;
        let mut rows = self.rows.lock()?;
        for group in groups.iter().filter(|group| group.is_quarantined()) {
            self.salvage.remove(group.id())?;
        }
        let mut sealed: Vec<_> = groups.iter().map(|group| group.sealed.lock()).collect();
        let mut changes = Vec::new();
        for (id, sealed) in ids.iter().zip(&sealed) {
            changes.push((keys::group(*id), None));
            changes.push((keys::state_base(*id), None));
            changes.push((keys::leaving(*id), None));
            changes.push((keys::label(*id), None));
            changes.extend(self.rows.removals(keys::aborted_of(*id))?);
            changes.extend(sealed.runs.iter().map(|run| (keys::run(run.id(*id)), None)));
        }
        rows.commit_for(ReserveUse::LastResort, &changes)?;
        sealed.iter_mut().for_each(|sealed| sealed.deleted = true);
        // Remove the groups before their records. Otherwise a reader would report the missing
        // records as corruption.
        self.groups.remove_all(ids);
        ids.iter().for_each(|id| self.groups.cache_label(*id, None));
        drop((rows, sealed));

        self.remove_files_of(&changes);
        Ok(())
    }

    /// Drops all data of a group that another directory owns: a partial copy, or leftovers after a
    /// move. Discard a partial copy only once the source is known to have no *leaving* marker.
    pub fn discard(&self, id: RaftGroupId) -> Result<(), Error> {
        let mut rows = self.rows.lock()?;
        let mut changes = self.rows.run_removals(id)?;
        changes.extend([
            (keys::group(id), None),
            (keys::state_base(id), None),
            (keys::leaving(id), None),
            (keys::label(id), None),
            (keys::arriving(id), None),
        ]);
        // Hold the group's lock from before its rows disappear until it is marked as deleted.
        // Otherwise a reader would take the missing rows for a lack of aborted transactions.
        let group = self.groups.get(id).ok();
        let sealed = group.as_ref().map(|group| group.sealed.lock());
        rows.commit_for(ReserveUse::LastResort, &changes)?;
        if let Some(mut sealed) = sealed {
            sealed.deleted = true;
        }
        self.groups.cache_label(id, None);
        self.groups.remove_all(&BTreeSet::from([id]));
        self.groups.remove_incoming(id);
        drop(rows);

        self.remove_files_of(&changes);
        Ok(())
    }

    /// Removes the files of the runs whose rows `deletions` has deleted.
    pub(crate) fn remove_files_of(&self, deletions: &[RowChange]) {
        let runs = deletions.iter().filter_map(|(key, _)| keys::parse_run(key));
        self.runs.remove(&Vec::from_iter(runs));
    }
}
