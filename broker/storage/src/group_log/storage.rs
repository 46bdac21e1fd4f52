//! The interfaces through which the `raft` crate and the raft worker use a group's log.

use super::GroupLog;
use super::invariants::check_write;
use super::slots::StoredEntry;
use crate::log::{self, LogReader, RecordLocation};
use millrace_common::invariant::Violation;
use millrace_common::ports::{self, GroupWrite, Index, Term};
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, StorageError};
use std::sync::atomic::Ordering;

impl GroupLog {
    /// Looks up the entries in `low..high` that fit in `max_bytes`, and at least one. Does not read
    /// from disk.
    fn lookup(
        &self,
        low: Index,
        high: Index,
        max_bytes: u64,
    ) -> raft::Result<Vec<(Index, StoredEntry)>> {
        let slots = &self.shared.inner.lock().slots;
        if low <= slots.truncated_index {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        if high > slots.last_index() + 1 {
            return Err(raft::Error::Store(StorageError::Unavailable));
        }

        let mut size = 0;
        let mut found = Vec::with_capacity((high - low) as usize);
        for index in low.through(high - 1) {
            size += slots.bytes(index);
            if !found.is_empty() && size > max_bytes {
                break;
            }
            let stored = slots
                .stored_entry(index)
                .expect("an entry stays in memory until it is written");
            found.push((index, stored));
        }
        Ok(found)
    }

    fn load_entry(
        &self,
        index: Index,
        stored: StoredEntry,
        can_retry: bool,
    ) -> raft::Result<Entry> {
        let location = match stored {
            StoredEntry::InMemory(entry) => return Ok(entry),
            StoredEntry::OnDisk(location) => location,
        };
        self.read_entry(index, location).map_err(|error| {
            tracing::error!(group = %self.id(), index = index.0, %error, "cannot read an entry");
            // If the segment was sealed and recycled after the lookup, raft retries or sends a
            // snapshot. Any other error takes this replica offline, because a leader that cannot
            // read its log would starve its followers forever.
            let is_released = matches!(error, log::Error::SegmentReleased { .. });
            raft::Error::Store(if is_released && can_retry {
                StorageError::LogTemporarilyUnavailable
            } else {
                StorageError::Other(Box::new(error))
            })
        })
    }

    /// Returns the term of entry `index`, which must be in the log or immediately precede it.
    pub fn term_of(&self, index: Index) -> raft::Result<Term> {
        let slots = &self.shared.inner.lock().slots;
        if index < slots.truncated_index {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        slots
            .term_of(index)
            .ok_or(raft::Error::Store(StorageError::Unavailable))
    }

    /// Returns all entries after the truncation point, in order.
    pub(crate) fn tail_entries(&self) -> Result<Vec<Entry>, log::Error> {
        let stored: Vec<(Index, StoredEntry)> = {
            let slots = &self.shared.inner.lock().slots;
            let indexes = slots.truncated_index.next().through(slots.last_index());
            let look_up = |index| {
                let stored = slots.stored_entry(index);
                (
                    index,
                    stored.expect("an entry stays in memory until it is written"),
                )
            };
            indexes.map(look_up).collect()
        };
        let read = |(index, stored)| match stored {
            StoredEntry::InMemory(entry) => Ok(entry),
            StoredEntry::OnDisk(location) => self.read_entry(index, location),
        };
        stored.into_iter().map(read).collect()
    }

    pub(super) fn read_entry(
        &self,
        index: Index,
        location: RecordLocation,
    ) -> Result<Entry, log::Error> {
        let result = self.reader().read(location, self.id(), index);
        // The entry may have been relocated after the lookup.
        if let Err(log::Error::SegmentReleased { .. }) = result
            && let Some(copy) = self.location_of(index)
        {
            return self.reader().read(copy, self.id(), index);
        }
        result
    }

    pub(crate) fn reader(&self) -> &LogReader {
        let reader = self.shared.reader.get();
        reader.expect("the shared log is opened before any read")
    }
}

impl raft::Storage for GroupLog {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let inner = self.shared.inner.lock();
        Ok(RaftState {
            hard_state: inner.hard_state.clone(),
            conf_state: inner.conf_state.clone(),
        })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let found = self.lookup(Index(low), Index(high), max_size.into().unwrap_or(u64::MAX))?;
        found
            .into_iter()
            .map(|(index, stored)| self.load_entry(index, stored, context.can_async()))
            .collect()
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        Ok(self.term_of(Index(index))?.0)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(GroupLog::first_index(self).0)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(GroupLog::last_index(self).0)
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        let mut inner = self.shared.inner.lock();
        let needed = Index(request_index).max(inner.slots.truncated_index);
        match inner.snapshot.take() {
            Some(snapshot) if snapshot.get_metadata().index >= needed => Ok(snapshot),
            _ => {
                inner.snapshot_requested = Some(needed);
                Err(raft::Error::Store(
                    StorageError::SnapshotTemporarilyUnavailable,
                ))
            }
        }
    }
}

impl ports::GroupLog for GroupLog {
    fn stage(&mut self, write: &GroupWrite) -> Result<(), Violation> {
        let mut inner = self.shared.inner.lock();
        check_write(&inner.slots, Index(inner.hard_state.commit), write)?;

        let rewinds = inner.rewinds;
        if let Some(hard_state) = &write.hard_state {
            inner.hard_state = hard_state.clone();
        }
        if let Some(snapshot) = &write.snapshot {
            inner.rewinds += 1;
            inner.slots.reset(snapshot);
            inner.conf_state = snapshot.get_metadata().get_conf_state().clone();
        }
        if let Some(first) = write.entries.first() {
            inner.rewinds += u64::from(first.index <= inner.slots.last_index());
            inner.slots.truncate_from(Index(first.index));
        }
        if inner.rewinds > rewinds {
            self.shared.has_rewound.store(true, Ordering::SeqCst);
        }

        for entry in &write.entries {
            inner.slots.push(entry).map_err(Violation::new)?;
        }
        self.publish(&inner.slots);
        Ok(())
    }

    fn check_invariants(&self) -> Result<(), Violation> {
        self.violation().cloned().map_or(Ok(()), Err)
    }

    fn note_commit(&mut self, hard_state: &HardState) {
        self.shared.inner.lock().hard_state = hard_state.clone();
    }

    fn set_conf_state(&mut self, _index: Index, conf_state: &ConfState) {
        // This becomes durable with the next checkpoint, together with the applied index from which
        // the log is reopened.
        self.shared.inner.lock().conf_state = conf_state.clone();
    }

    fn take_snapshot_request(&mut self) -> Option<Index> {
        self.shared.inner.lock().snapshot_requested.take()
    }

    fn offer_snapshot(&mut self, snapshot: Snapshot) {
        self.shared.inner.lock().snapshot = Some(snapshot);
    }

    fn shrink(&mut self) {
        self.shared.inner.lock().slots.shrink_if_short();
    }
}
