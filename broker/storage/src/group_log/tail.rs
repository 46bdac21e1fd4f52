//! Access to the whole of a group's log, for relocating it or salvaging it.

use super::slots::StoredEntry;
use super::{GroupLog, Inner};
use crate::log::{self, RecordLocation};
use crate::rows::GroupRow;
use millrace_common::ports::Index;
use raft::eraftpb::Entry;
use std::sync::atomic::Ordering;

/// Changes when entries are replaced or committed, but not when entries are appended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct TailVersion {
    rewinds: u64,
    commit: Index,
}

impl Inner {
    fn tail_version(&self) -> TailVersion {
        TailVersion {
            rewinds: self.rewinds,
            commit: Index(self.hard_state.commit),
        }
    }
}

impl GroupLog {
    pub(crate) fn tail_version(&self) -> TailVersion {
        self.shared.inner.lock().tail_version()
    }

    /// Returns whether entries were overwritten or replaced by a snapshot since the last call.
    pub(crate) fn take_rewound(&self) -> bool {
        self.shared.has_rewound.swap(false, Ordering::SeqCst)
    }

    /// Returns the version and size of the log. Returns `None` if it has staged writes, because
    /// those may replace entries that a crash would still need.
    pub(crate) fn settled_tail(&self, row: &GroupRow) -> Option<(TailVersion, u64)> {
        let inner = self.shared.inner.lock();
        let bytes = inner
            .slots
            .iter_from(0)
            .map(|(_, slot)| Some(u64::from(slot.location()?.len)))
            .sum::<Option<u64>>()?;
        (inner.slots.truncated_index == row.truncated_index).then(|| (inner.tail_version(), bytes))
    }

    pub(crate) fn location_of(&self, index: Index) -> Option<RecordLocation> {
        self.shared.inner.lock().slots.get(index)?.location()
    }

    /// Returns the index and location of every written entry.
    pub(crate) fn locations(&self) -> Vec<(Index, RecordLocation)> {
        let inner = self.shared.inner.lock();
        let slots = inner.slots.iter_from(0);
        slots
            .filter_map(|(index, slot)| Some((index, slot.location()?)))
            .collect()
    }

    /// Reads written entries from index `from` onward, until they total `min_bytes`.
    pub(crate) fn read_written(
        &self,
        from: Index,
        min_bytes: u64,
    ) -> Result<Vec<Entry>, log::Error> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        while bytes < min_bytes {
            let index = from + entries.len() as u64;
            let Some(location) = self.location_of(index) else {
                break;
            };
            let stored = self.shared.inner.lock().slots.stored_entry(index);
            entries.push(match stored {
                Some(StoredEntry::InMemory(entry)) => entry,
                _ => self.read_entry(index, location)?,
            });
            bytes += u64::from(location.len);
        }
        Ok(entries)
    }

    /// Switches the first entries of the log to their durable copies, all at once so that slots
    /// stay in log order. Returns false and changes nothing if the log is no longer at `version`.
    pub(crate) fn switch_to_copies(&self, version: TailVersion, copies: &[RecordLocation]) -> bool {
        let mut inner = self.shared.inner.lock();
        if inner.tail_version() != version {
            return false;
        }
        let slots = &mut inner.slots;
        for (index, copy) in slots.truncated_index.next().through(Index::MAX).zip(copies) {
            let term = slots.term_of(index).unwrap_or_default();
            slots.set_location(index, term, *copy);
        }
        true
    }
}
