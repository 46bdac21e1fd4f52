//! Appending raft writes to the shared log, and installing snapshots.

use super::{GroupStorage, LogDir};
use crate::error::Error;
use crate::keys;
use crate::log::{Position, SharedLog};
use crate::reserve::ReserveUse;
use crate::rows::{Applied, GroupRow};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ports::{EntryId, GroupWrite, RaftGroupId};
use raft::eraftpb::{HardState, Snapshot};

type PendingWrite<'a> = (&'a GroupStorage, &'a GroupWrite);

impl LogDir {
    /// Writes a batch, which is durable after the next `DirectoryLog::sync`. Its entries must
    /// have been staged earlier, in the same order.
    pub fn append(&self, batch: &[(RaftGroupId, GroupWrite)]) -> Result<(), Error> {
        let mut log = self.log.lock();
        let groups = self.groups.of_writes(batch);
        let mut pending: Vec<PendingWrite<'_>> = Vec::with_capacity(batch.len());
        for ((_, write), group) in batch.iter().zip(&groups) {
            // The group was deleted while this write was queued. The rest of the batch must still
            // be written.
            let Some(group) = group else {
                continue;
            };
            if group.log.take_rewound() {
                self.erasure.note_removal();
            }

            // A group's earlier writes must precede the position at which its log restarts.
            let is_same_group = |(other, _): &PendingWrite<'_>| other.log.id() == group.id();
            if write.snapshot.is_some() && pending.iter().any(is_same_group) {
                self.write_pending(&mut log, &std::mem::take(&mut pending))?;
            }
            pending.push((group, write));
        }
        self.write_pending(&mut log, &pending)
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

    fn write_pending(&self, log: &mut SharedLog, writes: &[PendingWrite<'_>]) -> Result<(), Error> {
        if writes.iter().any(|(_, write)| write.snapshot.is_some()) {
            self.install_snapshots(writes, log.position())?;
        }
        self.log.append_writes(log, writes)
    }

    /// Installs the snapshots among `writes` with one durable row update, leaving the logs of their
    /// groups empty. Their runs must already be imported.
    fn install_snapshots(
        &self,
        writes: &[PendingWrite<'_>],
        position: Position,
    ) -> Result<(), Error> {
        let mut rows = self.rows.lock()?;
        let mut changes = Vec::new();
        let mut installed = Vec::new();
        for (group, write) in writes {
            // The group may have been deleted while this call waited for the lock.
            if let Some(snapshot) = &write.snapshot
                && !group.sealed.lock().deleted
            {
                let row = row_of_snapshot(group, snapshot, write.hard_state.as_ref(), position)?;
                changes.push((keys::group(group.id()), Some(row.encode())));
                installed.push((group, row));
            }
        }

        rows.commit_for(ReserveUse::LastResort, &changes)?;
        for (group, row) in installed {
            group.sealed.lock().row = row;
        }
        Ok(())
    }
}

fn row_of_snapshot(
    group: &GroupStorage,
    snapshot: &Snapshot,
    hard_state: Option<&HardState>,
    position: Position,
) -> Result<GroupRow, Error> {
    let header = SnapshotHeader::decode(&snapshot.data).ok_or_else(|| Error::Group {
        group: group.id(),
        reason: "snapshot has no header".to_owned(),
    })?;

    // Later entries may be committed too, but they have not been written yet.
    let metadata = snapshot.get_metadata();
    let mut hard_state = hard_state
        .cloned()
        .unwrap_or_else(|| group.log.hard_state());
    hard_state.commit = metadata.index;

    let last = EntryId::of_snapshot(snapshot);
    Ok(GroupRow {
        hard_state,
        hard_state_from: position,
        truncated_index: last.index,
        truncated_term: last.term,
        next_offset: header.next_offset,
        entries_from: position,
        conf_state: metadata.get_conf_state().clone(),
        applied: Applied::from_index(last.index),
        state_machine: snapshot.data.clone(),
        base_end: None,
        cleanup: group.sealed.lock().row.cleanup,
    })
}
