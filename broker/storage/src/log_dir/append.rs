//! Appending raft writes to the shared log, and installing snapshots.

use super::{GroupStorage, LogDir};
use crate::error::Error;
use crate::keys;
use crate::log::Position;
use crate::rows::{Applied, GroupRow};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ports::{GroupWrite, RaftGroupId};
use raft::eraftpb::{HardState, Snapshot};

impl LogDir {
    /// Writes a batch, which is durable after the next `DirectoryLog::sync`. Its entries must
    /// have been staged earlier, in the same order.
    pub fn append(&self, batch: &[(RaftGroupId, GroupWrite)]) -> Result<(), Error> {
        let mut log = self.log.lock();
        let groups = self.groups.of_writes(batch);
        let mut pending: Vec<(&GroupStorage, &GroupWrite)> = Vec::with_capacity(batch.len());
        for ((_, write), group) in batch.iter().zip(&groups) {
            // The group was deleted while this write was queued. The rest of the batch must still
            // be written.
            let Some(group) = group else {
                continue;
            };
            if group.log.take_rewound() {
                self.erasure.note_removal();
            }
            if let Some(snapshot) = &write.snapshot {
                // Append the earlier writes first, so that they precede the position at which the
                // group's log restarts.
                self.log
                    .append_writes(&mut log, &std::mem::take(&mut pending))?;
                self.install_snapshot(group, snapshot, write.hard_state.as_ref(), log.position())?;
            }
            pending.push((group, write));
        }
        self.log.append_writes(&mut log, &pending)
    }

    /// Adds the entries of a synced batch to the tail cache.
    pub fn cache_entries(&self, batch: &[(RaftGroupId, GroupWrite)]) {
        let groups = self.groups.of_writes(batch);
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
        let mut rows = self.rows.lock()?;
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
            applied: Applied::from_index(metadata.index),
            state_machine: snapshot.data.clone(),
            ..sealed.row.clone()
        };

        rows.commit(&[(keys::group(id), Some(row.encode()))])?;
        sealed.row = row;
        Ok(())
    }
}
