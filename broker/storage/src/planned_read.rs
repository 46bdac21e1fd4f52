//! Reads whose size is known before any record is read.
//!
//! A fetch response starts with the size of its records. The log's index has the exact size of each
//! entry, so the records can be read piece by piece while the response is sent. Each piece is then
//! still in the CPU cache when it is written to the socket. See docs/design/fetch-path.md.

use super::error::Error;
use super::group_log::EntryRef;
use super::log::LogReader;
use super::log_dir::LogDir;
use super::read::ReadRange;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::collections::VecDeque;

/// Consecutive whole entries of a group's log. They may be sealed before they are read.
pub struct PlannedRead {
    reader: LogReader,
    group: RaftGroupId,
    entries: VecDeque<(Offset, EntryRef)>,
    end_offset: Offset,
    remaining_bytes: u64,
}

/// Plans a read of whole entries that start at `range.from` and fit in `range.max_bytes`. Never
/// waits for the disk. Returns `None` if there are no such entries, or if they are small,
/// sealed or probably not in memory. `read::records` handles those cases.
pub fn plan(
    log_dir: &LogDir,
    id: RaftGroupId,
    range: ReadRange,
) -> Result<Option<PlannedRead>, Error> {
    let log = &log_dir.groups.get(id)?.log;
    let Some(found) = log.pieces(range.from, range.upto, range.max_bytes) else {
        return Ok(None);
    };
    let mut entries = found.entries;
    let mut end_offset = found.next_offset;
    if end_offset > range.upto
        && let Some((base, _)) = entries.pop()
    {
        end_offset = base;
    }
    let bytes: u64 = entries.iter().map(|(_, entry)| entry.data_len()).sum();
    let is_in_memory = |entry: &EntryRef| match entry {
        EntryRef::Cached(_) => true,
        EntryRef::OnDisk { location, .. } => log.reader().is_cached(*location),
    };
    let is_suitable = |(base, entry): &(Offset, EntryRef)| {
        *base == range.from
            && bytes <= range.max_bytes
            && EntryRef::are_large(&entries)
            && is_in_memory(entry)
    };
    Ok(entries
        .first()
        .is_some_and(is_suitable)
        .then(|| PlannedRead {
            reader: log.reader().clone(),
            group: id,
            entries: entries.into(),
            end_offset,
            remaining_bytes: bytes,
        }))
}

impl PlannedRead {
    /// Returns the offset of the first record that has not been read.
    pub fn position(&self) -> Offset {
        self.entries
            .front()
            .map_or(self.end_offset, |(base, _)| *base)
    }

    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    pub fn remaining_bytes(&self) -> u64 {
        self.remaining_bytes
    }

    /// Reads and verifies the next entry without waiting for the disk. Returns `None` at the end,
    /// or if the entry is not in memory, has been sealed or is corrupt. `read::records` at
    /// [`PlannedRead::position`] then finds the records or reports the error.
    pub fn read_cached(&mut self) -> Option<Bytes> {
        let (_, entry) = self.entries.front()?;
        let data = match entry {
            EntryRef::Cached(data) => data.clone(),
            EntryRef::OnDisk {
                index, location, ..
            } => self.reader.read_cached(*location, self.group, *index)?.data,
        };
        if data.len() as u64 != entry.data_len() {
            return None;
        }
        self.remaining_bytes -= entry.data_len();
        self.entries.pop_front();
        Some(data)
    }
}
