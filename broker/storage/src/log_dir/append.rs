//! Appending raft writes to the shared log, and installing snapshots.

use super::{GroupStorage, LogDir};
use crate::error::Error;
use crate::keys;
use crate::log::{Position, RecordRef, SharedLog};
use crate::rows::GroupRow;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ports::{GroupId, GroupWrite};
use raft::eraftpb::{HardState, Snapshot};
use std::sync::Arc;
use std::time::Duration;

impl LogDir {
    /// Writes a batch, which is durable after the next [`LogDir::sync`]. Its entries must have been
    /// staged earlier, in the same order.
    pub fn append(&self, batch: &[(GroupId, GroupWrite)]) -> Result<(), Error> {
        let mut log = self.log.lock();
        let groups = self.find_groups(batch);
        let mut pending: Vec<(&GroupStorage, &GroupWrite)> = Vec::with_capacity(batch.len());
        for ((_, write), group) in batch.iter().zip(&groups) {
            // The group was deleted while this write was queued. The rest of the batch must still
            // be written.
            let Some(group) = group else {
                continue;
            };
            if let Some(snapshot) = &write.snapshot {
                // Append the earlier writes first, so that they precede the position at which the
                // group's log restarts.
                self.append_writes(&mut log, &std::mem::take(&mut pending))?;
                self.install_snapshot(group, snapshot, write.hard_state.as_ref(), log.position())?;
            }
            pending.push((group, write));
        }
        self.append_writes(&mut log, &pending)
    }

    /// Looks up the group of each write. A deleted group gives `None`.
    fn find_groups(&self, batch: &[(GroupId, GroupWrite)]) -> Vec<Option<Arc<GroupStorage>>> {
        let groups = self.groups.read();
        batch
            .iter()
            .map(|(id, _)| groups.get(id).cloned())
            .collect()
    }

    pub(crate) fn append_writes(
        &self,
        log: &mut SharedLog,
        writes: &[(&GroupStorage, &GroupWrite)],
    ) -> Result<(), Error> {
        let mut records = Vec::with_capacity(writes.len());
        for (group, write) in writes {
            let group = group.log.id();
            let entries = write.entries.iter();
            records.extend(entries.map(|entry| RecordRef::Entry { group, entry }));
            // Write the hard state after the entries, because it may mark them committed. If a
            // crash kept it but only some of the entries, it would commit the stale entries that
            // the rest were to replace.
            let state = write.hard_state.iter();
            records.extend(state.map(|state| RecordRef::HardState { group, state }));
        }
        let locations = log.append_borrowed(&records)?;
        self.counters.appended(
            locations
                .iter()
                .map(|locations| u64::from(locations.len))
                .sum(),
        );
        // Record the locations under the log's lock, so that any holder of that lock sees a
        // location for every written entry.
        let mut locations = &locations[..];
        for (group, write) in writes {
            let has_state = write.hard_state.is_some();
            let (own, rest) = locations.split_at(write.entries.len() + usize::from(has_state));
            group.log.set_locations(&write.entries, own);
            locations = rest;
        }
        Ok(())
    }

    /// Makes all earlier appends durable. Other threads can append concurrently.
    pub fn sync(&self) -> Result<(), Error> {
        let pending_sync = self.log.lock().pending_sync()?;
        if let Some(pending_sync) = pending_sync {
            let result = pending_sync.sync();
            self.log.lock().complete_sync(&pending_sync, result)?;
        }
        self.counters.synced();
        Ok(())
    }

    /// Makes the log's end marker durable. Appends and syncs can continue concurrently.
    pub(crate) fn sync_end_marker(&self) -> Result<(), Error> {
        let marker = self.log.lock().end_marker();
        if let Some(marker) = marker {
            marker.sync()?;
        }
        Ok(())
    }

    /// Records the duration of a [`LogDir::sync`], as measured by the caller.
    pub fn record_sync_time(&self, elapsed: Duration) {
        self.counters.record_sync_time(elapsed);
    }

    /// Adds the entries of a synced batch to the tail cache.
    pub fn cache_entries(&self, batch: &[(GroupId, GroupWrite)]) {
        let groups = self.find_groups(batch);
        let written = batch.iter().zip(&groups);
        self.cache
            .admit(written.filter_map(|((_, write), group)| {
                Some((&group.as_ref()?.log, &write.entries[..]))
            }));
    }

    /// Installs a snapshot with one durable row update, leaving the group's log empty. The
    /// snapshot's runs must already be imported.
    fn install_snapshot(
        &self,
        group: &GroupStorage,
        snapshot: &Snapshot,
        hard_state: Option<&HardState>,
        position: Position,
    ) -> Result<(), Error> {
        let id = group.log.id();
        let mut rows = self.lock_rows()?;
        let mut sealed = group.sealed.lock();
        // The group was deleted while this call waited for the lock.
        if sealed.deleted {
            return Ok(());
        }
        let metadata = snapshot.get_metadata();
        let mut hard_state = hard_state
            .cloned()
            .unwrap_or_else(|| group.log.hard_state());
        // Later entries may be committed too, but they have not been written yet.
        hard_state.commit = metadata.index;
        let SnapshotHeader { next_offset, .. } = SnapshotHeader::decode(&snapshot.data)
            .ok_or_else(|| Error::Group {
                group: id,
                reason: "snapshot has no header".to_owned(),
            })?;
        let row = GroupRow {
            hard_state,
            hard_state_from: position,
            truncated_index: metadata.index,
            truncated_term: metadata.term,
            next_offset,
            entries_from: position,
            conf_state: metadata.get_conf_state().clone(),
            applied: metadata.index,
            state_machine: snapshot.data.clone(),
            ..sealed.row.clone()
        };
        self.commit_rows(&mut rows, &[(keys::group(id), Some(row.encode()))])?;
        sealed.row = row;
        Ok(())
    }
}
