//! Creating, labeling, quarantining and deleting groups, and sweeping their orphaned records.
//!
//! Each change is one durable row update, after which the state in memory follows. A deletion
//! leaves a marker row until the group's records are dropped, so that the next start can finish it.

use super::group::initial_row;
use super::{GroupStorage, LogDir, ReplicaLabel};
use crate::column_families::RowChange;
use crate::error::Error;
use crate::group_log::GroupLog;
use crate::keys;
use crate::rows::{Applied, GroupRow};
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
            // Remove leftover run rows, which the new group would treat as its own, and any
            // deletion marker, which the next open would act on.
            changes.extend(self.rows.run_removals(*id)?);
            changes.push((keys::deleting(*id), None));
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
        self.salvage.keep_runs(id, sealed.runs.clone());
        sealed.row = row;
        Ok(())
    }

    /// Deletes a group, which may be corrupt. Its column family files are freed immediately, and
    /// its log space when the segments are recycled. If a crash interrupts the deletion, the next
    /// `open` finishes it.
    pub fn delete(&self, id: RaftGroupId) -> Result<(), Error> {
        if self.groups.is_corrupt(id) {
            self.salvage.remove(id)?;
            self.discard(id)?;
            self.groups.remove_corrupt(id);
            return Ok(());
        }
        if self.groups.get(id).is_err() && self.is_partly_deleted(id)? {
            self.space.ensure_for_rows();
            return self.runs.finish_deletion(id);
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
            self.salvage.remove(group.log.id())?;
        }
        let mut sealed: Vec<_> = groups.iter().map(|group| group.sealed.lock()).collect();
        let mut changes = Vec::new();
        for (id, sealed) in ids.iter().zip(&sealed) {
            changes.push((keys::group(*id), None));
            changes.push((keys::deleting(*id), Some(Vec::new())));
            changes.push((keys::leaving(*id), None));
            changes.push((keys::label(*id), None));
            changes.extend(self.rows.removals(keys::aborted_of(*id))?);
            changes.extend(sealed.runs.iter().map(|run| (keys::run(*id, run), None)));
        }
        rows.commit(&changes)?;
        sealed.iter_mut().for_each(|sealed| sealed.deleted = true);
        // Remove the groups before their records. Otherwise a reader would report the missing
        // records as corruption.
        self.groups.remove_all(ids);
        ids.iter().for_each(|id| self.groups.cache_label(*id, None));
        drop((rows, sealed));
        // If one fails, it and the remaining groups stay partly deleted, and a retry detects that.
        for id in ids {
            // Lock separately for each group, so that sealing and snapshot installation, which
            // blocks the log, can run in between.
            let _rows = self.rows.lock()?;
            if !self.groups.has_group_or_copy(*id) {
                self.runs.finish_deletion(*id)?;
            }
        }
        Ok(())
    }

    /// Drops all data of a group that another directory owns: a partial copy, or leftovers after a
    /// move. Discard a partial copy only once the source is known to have no *leaving* marker.
    pub fn discard(&self, id: RaftGroupId) -> Result<(), Error> {
        let mut rows = self.rows.lock()?;
        let mut changes = self.rows.run_removals(id)?;
        changes.extend([
            (keys::group(id), None),
            (keys::leaving(id), None),
            (keys::label(id), None),
            (keys::arriving(id), None),
            (keys::deleting(id), Some(Vec::new())),
        ]);
        // Hold the group's lock from before its rows disappear until it is marked as deleted.
        // Otherwise a reader would take the missing rows for a lack of aborted transactions.
        let group = self.groups.get(id).ok();
        let sealed = group.as_ref().map(|group| group.sealed.lock());
        rows.commit(&changes)?;
        if let Some(mut sealed) = sealed {
            sealed.deleted = true;
        }
        self.groups.cache_label(id, None);
        self.groups.remove_all(&BTreeSet::from([id]));
        self.groups.remove_incoming(id);
        self.runs.finish_deletion(id)
    }

    /// Returns true if the group exists or is partly deleted.
    pub fn has_data_of(&self, id: RaftGroupId) -> bool {
        self.groups.get(id).is_ok() || self.is_partly_deleted(id).unwrap_or(true)
    }

    /// Returns true if the group's rows were deleted but a failure left its records behind.
    fn is_partly_deleted(&self, id: RaftGroupId) -> Result<bool, Error> {
        let marker = self.rows.get(&keys::deleting(id))?;
        Ok(marker.is_some() && !self.groups.has_group_or_copy(id))
    }

    /// Removes a group's orphaned records. Does the work only once after the directory was opened
    /// or an operation failed.
    pub(crate) fn sweep_orphans(&self, group: &GroupStorage) -> Result<(), Error> {
        if group.sealed.lock().swept {
            return Ok(());
        }
        // Locking the rows completes any pending rollback, so that no row still refers to the
        // orphans.
        drop(self.rows.lock()?);
        let mut sealed = group.sealed.lock();
        // The records under a deleted group's ID may belong to its successor.
        if !sealed.deleted {
            sealed.excluded = self.runs.drop_orphans(group.log.id(), &sealed.runs)?;
            sealed.swept = true;
        }
        Ok(())
    }

    /// Drops the records that were ingested for a group while it was being deleted. If the group
    /// has been created again, its next sweep drops them instead. The rows must be locked.
    pub(crate) fn drop_late_ingest(&self, id: RaftGroupId) -> Result<(), Error> {
        if !self.groups.has_group_or_copy(id) {
            self.runs.finish_deletion(id)?;
        } else if let Ok(recreated) = self.groups.get(id) {
            recreated.sealed.lock().swept = false;
        }
        Ok(())
    }
}
