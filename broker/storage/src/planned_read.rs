//! Reads whose size is known before any record is read.
//!
//! A fetch response starts with the size of its records. The indexes of the log and of a run have
//! the *extent* of each entry or block, which is its position and exact size. The records can
//! therefore be read piece by piece while the response is sent, and each piece is still in the CPU
//! cache when it is written to the socket. See docs/design/fetch-path.md.

use super::damage;
use super::error::Error;
use super::group_log::EntryRef;
use super::log::LogReader;
use super::log_dir::LogDir;
use super::read::{self, ReadRange};
use super::rows::SealedRun;
use super::run_file::{BlockHandle, RunFileReader};
use super::runs::RunStore;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::headers;
use std::collections::VecDeque;

/// Blocks below this average size are not worth a system call each.
const MIN_AVERAGE_BLOCK_BYTES: u64 = 8 << 10;

/// Reads and verifies a fixed sequence of extents. A read that returns `None` does not advance.
trait ExtentReader: Send + Sync {
    /// Returns the next extent's batches if it is in memory and intact.
    fn read_cached(&mut self) -> Option<Bytes>;
    /// Like [`ExtentReader::read_cached`], but waits for the disk. Only a reader that keeps its
    /// file from being reused supports this.
    fn read_blocking(&mut self) -> Option<Bytes> {
        None
    }
}

/// Consecutive entries of a group's log, or blocks of one sealed run.
pub struct PlannedRead {
    reader: Box<dyn ExtentReader>,
    /// The first offset of each extent that has not been read.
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

/// Like [`plan`], for the blocks of a run's file. Waits until they are in the page cache. The read
/// ends with the run at the latest.
pub fn plan_sealed(
    log_dir: &LogDir,
    id: RaftGroupId,
    range: ReadRange,
) -> Result<Option<PlannedRead>, Error> {
    // A planned read finds a bad block only after its response has promised the records.
    if !read::is_sealed(log_dir, id, range.from) || damage::affects(log_dir, id) {
        return Ok(None);
    }
    let group = log_dir.groups.get(id)?;
    let run = group.run_from(range.from)?;
    let Some(run) = run.filter(|run| run.base_offset <= range.from) else {
        return Ok(None);
    };

    let planned = plan_blocks(&log_dir.runs, id, &run, range);
    Ok(group.if_still_listed(&run, Ok(planned))?.flatten())
}

/// Returns `None` after any failure, which `read::records` then reports.
fn plan_blocks(
    store: &RunStore,
    group: RaftGroupId,
    run: &SealedRun,
    range: ReadRange,
) -> Option<PlannedRead> {
    let id = run.id(group);
    let file = run.file()?;
    let index = store.open(id).ok()?;
    let mut blocks = index
        .blocks_from(file, range.from)
        .ok()?
        .map_while(Result::ok)
        .peekable();

    // A consumer's first read can start inside a block. Its later reads start on a boundary.
    let first = *blocks.peek()?;
    let mut skipped_bytes = 0;
    if first.base_offset < range.from {
        let batches = index.read_batches(first.handle).ok()?;
        let skipped = headers(&batches).take_while(|batch| batch.next_offset() <= range.from.0);
        skipped_bytes = skipped.map(|batch| batch.size_bytes).sum();
    }

    let mut handles = VecDeque::new();
    let mut bases = VecDeque::new();
    let mut end_offset = range.from;
    let mut bytes = 0;
    for block in blocks {
        let skipped = if handles.is_empty() { skipped_bytes } else { 0 };
        let with_block = bytes + block.bytes - skipped as u64;
        if with_block > range.max_bytes || block.next_offset > range.upto {
            break;
        }
        handles.push_back(block.handle);
        bases.push_back(end_offset);
        end_offset = block.next_offset;
        bytes = with_block;
    }

    // A batch keeps its whole block in memory, although a response is charged only for the batch.
    let extent = first.handle.position..handles.back()?.end();
    let is_dense = bytes >= (extent.end - extent.start) / 2;
    if !is_dense || bytes < MIN_AVERAGE_BLOCK_BYTES * handles.len() as u64 {
        return None;
    }

    let file = RunFileReader::new(store.files.lease_run(id, extent)?, id);
    Some(PlannedRead {
        reader: Box::new(RunExtents {
            file,
            handles,
            skipped_bytes,
        }),
        bases,
        end_offset,
        remaining_bytes: bytes,
    })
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

/// Blocks of a run's file.
struct RunExtents {
    file: RunFileReader,
    handles: VecDeque<BlockHandle>,
    /// The size of the next block's batches that precede the read.
    skipped_bytes: usize,
}

impl RunExtents {
    fn advance(&mut self, batches: &Bytes) -> Bytes {
        self.handles.pop_front();
        batches.slice(std::mem::take(&mut self.skipped_bytes)..)
    }
}

impl ExtentReader for RunExtents {
    fn read_cached(&mut self) -> Option<Bytes> {
        let batches = self.file.read_cached_batches(*self.handles.front()?)?;
        Some(self.advance(&batches))
    }

    fn read_blocking(&mut self) -> Option<Bytes> {
        let batches = self.file.read_batches(*self.handles.front()?).ok()?;
        Some(self.advance(&batches))
    }
}
