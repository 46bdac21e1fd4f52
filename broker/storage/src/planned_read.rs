//! Reads whose size is known before any record is read.
//!
//! A fetch response starts with the size of its records. The log's index and the file of a sealed
//! run have the *extent* of each entry, which is its position and exact size. The records can
//! therefore be read piece by piece while the response is sent, and each piece is still in the CPU
//! cache when it is written to the socket. See docs/design/fetch-path.md.

use super::error::Error;
use super::group_log::EntryRef;
use super::log::LogReader;
use super::log_dir::LogDir;
use super::read::{self, ReadRange};
use super::rows::SealedRun;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::collections::VecDeque;

/// Reads and verifies a fixed sequence of entries. A read that returns `None` does not advance.
pub trait ExtentReader: Send + Sync {
    /// Returns the next entry's data if it is in memory and intact.
    fn read_cached(&mut self) -> Option<Bytes>;
    /// Like [`ExtentReader::read_cached`], but waits for the disk. Only a reader that keeps its
    /// file from being reused supports this.
    fn read_blocking(&mut self) -> Option<Bytes> {
        None
    }
}

/// Consecutive whole entries of a group's log or of one sealed run.
pub struct PlannedRead {
    reader: Box<dyn ExtentReader>,
    /// The base offset of each entry that has not been read.
    bases: VecDeque<Offset>,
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
            bases: entries.iter().map(|(base, _)| *base).collect(),
            reader: Box::new(LogExtents {
                reader: log.reader().clone(),
                group: id,
                entries: entries.into(),
            }),
            end_offset,
            remaining_bytes: bytes,
        }))
}

/// Like [`plan`], for large entries in a run that has a file of its own. Waits until they are in
/// the page cache. The read ends with the run at the latest.
pub fn plan_sealed(
    log_dir: &LogDir,
    id: RaftGroupId,
    range: ReadRange,
) -> Result<Option<PlannedRead>, Error> {
    if !read::is_sealed(log_dir, id, range.from) {
        return Ok(None);
    }
    let group = log_dir.groups.get(id)?;
    let run = group.sealed.lock().first_run_from(range.from);
    let is_in_range =
        |run: &SealedRun| run.base_offset <= range.from && run.next_offset <= range.upto;
    let Some(run) = run.filter(is_in_range) else {
        return Ok(None);
    };

    let mut bases = VecDeque::new();
    let mut end_offset = run.next_offset;
    let mut bytes = 0;
    let mut select = |base: Offset, entry_bytes: u64| {
        let skips_records = bases.is_empty() && base != range.from;
        if skips_records || bytes + entry_bytes > range.max_bytes {
            end_offset = base;
            return false;
        }
        bases.push_back(base);
        bytes += entry_bytes;
        true
    };
    let opened = log_dir.runs.open_extents(id, &run, range.from, &mut select);

    let reader = group.if_still_listed(&run, Ok(opened))?.flatten();
    Ok(reader.map(|reader| PlannedRead {
        reader,
        bases,
        end_offset,
        remaining_bytes: bytes,
    }))
}

impl PlannedRead {
    /// Returns the offset of the first record that has not been read.
    pub fn position(&self) -> Offset {
        self.bases.front().copied().unwrap_or(self.end_offset)
    }

    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    pub fn remaining_bytes(&self) -> u64 {
        self.remaining_bytes
    }

    /// Reads and verifies the next entry without waiting for the disk. Returns `None` at the end,
    /// or if the entry is not in memory, has left the log or is corrupt. `read::records` at
    /// [`PlannedRead::position`] then finds the records or reports the error.
    pub fn read_cached(&mut self) -> Option<Bytes> {
        self.reader.read_cached().inspect(|data| self.advance(data))
    }

    /// Like [`PlannedRead::read_cached`], but waits for the disk. Reads only from a sealed run.
    pub fn read_blocking(&mut self) -> Option<Bytes> {
        self.reader
            .read_blocking()
            .inspect(|data| self.advance(data))
    }

    fn advance(&mut self, data: &[u8]) {
        self.remaining_bytes -= data.len() as u64;
        self.bases.pop_front();
    }
}

/// Entries of a group's log. They may be sealed before they are read.
struct LogExtents {
    reader: LogReader,
    group: RaftGroupId,
    entries: VecDeque<(Offset, EntryRef)>,
}

impl ExtentReader for LogExtents {
    fn read_cached(&mut self) -> Option<Bytes> {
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
        self.entries.pop_front();
        Some(data)
    }
}
