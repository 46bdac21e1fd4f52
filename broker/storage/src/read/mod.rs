//! Reads from a partition by offset or timestamp, from the log or from sealed runs.
//!
//! Reads return only whole record batches, byte for byte as they were written.

mod by_time;

pub use by_time::{by_timestamp, max_timestamp, max_timestamp_from};

use super::error::Error;
use super::group_log::{EntryData, EntryRef};
use super::log;
use super::log_dir::{GroupStorage, LogDir};
use super::rows::SealedRun;
use super::runs::RunStore;
use super::seal::MAX_SEAL_BATCH_BYTES;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::headers;
use millrace_wire::buffer::PooledBuffer;

/// Bounds the retries when an entry is sealed, or its run is replaced, between lookup and read.
const MAX_ATTEMPTS: usize = 16;

/// Readahead for cold reads. The kernel's own readahead continues from there. Bytes that one fetch
/// does not use are read again by the next.
const READAHEAD_BYTES: usize = 128 << 10;

/// Copying this many bytes is faster than waking another thread.
const MAX_INLINE_READ_BYTES: u64 = 128 << 10;

/// The offset range and size limit of a read.
#[derive(Clone, Copy, Debug)]
pub struct ReadRange {
    pub from: Offset,
    /// Only batches that end at or below this offset are returned. It is the high watermark or the
    /// last stable offset.
    pub upto: Offset,
    /// The first batch is returned even if it exceeds this limit (KIP-74).
    pub max_bytes: u64,
}

/// Reads batches into one buffer, starting with the batch that contains `range.from` or the
/// first one after it. Returns an empty buffer at the end of the range.
pub fn records(log_dir: &LogDir, group: RaftGroupId, range: ReadRange) -> Result<Bytes, Error> {
    let group = log_dir.groups.get(group)?;
    for _ in 0..MAX_ATTEMPTS {
        if range.from >= range.upto {
            return Ok(Bytes::new());
        }
        let attempt = match group.log.pieces(range.from, range.upto, range.max_bytes) {
            Some(entries) => read_tail(&group, &entries.entries, range)?,
            None => read_sealed(log_dir, &group, range)?,
        };
        if let Some(read) = attempt {
            return Ok(read);
        }
    }
    let reason = format!("offset {} is neither in the log nor in a run", range.from);
    Err(Error::Group {
        group: group.id(),
        reason,
    })
}

/// Like [`records`], but never touches the disk. Returns `None` unless the result is small
/// and entirely cached.
pub fn cached(
    log_dir: &LogDir,
    group: RaftGroupId,
    range: ReadRange,
) -> Result<Option<Bytes>, Error> {
    let group = log_dir.groups.get(group)?;
    let entries = group.log.pieces(range.from, range.upto, range.max_bytes);
    let Some(entries) = entries.map(|found| found.entries) else {
        return Ok(None);
    };
    let is_cached = |(_, entry): &(Offset, EntryRef)| matches!(entry, EntryRef::Cached(_));
    let bytes: u64 = entries.iter().map(|(_, entry)| entry.len()).sum();
    if bytes <= MAX_INLINE_READ_BYTES && !entries.is_empty() && entries.iter().all(is_cached) {
        read_tail(&group, &entries, range)
    } else {
        Ok(None)
    }
}

/// Fails if there is a hole at or after `from`. The index of aborted transactions lacks the markers
/// in it, and is thus incomplete even for the records before it.
pub fn check_no_hole(log_dir: &LogDir, id: RaftGroupId, from: Offset) -> Result<(), Error> {
    let group = log_dir.groups.get(id)?;
    group.run_from(from)?;

    let sealed = group.sealed.lock();
    let mut covered_to = from;
    for run in sealed.runs.from(from) {
        if run.base_offset > covered_to {
            let end = run.base_offset;
            return Err(Error::Hole { group: id, end });
        }
        covered_to = run.next_offset;
    }
    Ok(())
}

/// Returns whether the record at `offset` has left the raft log. Never waits for the disk.
pub fn is_sealed(log_dir: &LogDir, group: RaftGroupId, offset: Offset) -> bool {
    log_dir
        .groups
        .get(group)
        .is_ok_and(|group| group.log.pieces(offset, offset, 0).is_none())
}

/// Estimates the bytes between two offsets by counting whole runs and entries, and may stop
/// once it reaches `enough`. Never waits for the disk: while the sealed state is locked, a range
/// that starts in the runs is assumed to cover one run of the usual size.
pub fn bytes_between(
    log_dir: &LogDir,
    group: RaftGroupId,
    from: Offset,
    upto: Offset,
    enough: u64,
) -> Result<u64, Error> {
    let group = log_dir.groups.get(group)?;
    let in_log = group.log.bytes_between(from, upto, enough);
    if in_log >= enough {
        return Ok(in_log);
    }
    let Some(sealed) = group.sealed.try_lock() else {
        let is_sealed = from < upto && group.log.pieces(from, from, 0).is_none();
        return Ok(in_log + if is_sealed { MAX_SEAL_BATCH_BYTES } else { 0 });
    };

    let mut bytes = in_log;
    for run in sealed.runs.between(from, upto) {
        bytes += run.bytes;
        if bytes >= enough {
            break;
        }
    }
    Ok(bytes)
}

/// Reads from sealed runs. Returns `None` if sealing, retention or compaction changed them
/// concurrently.
fn read_sealed(
    log_dir: &LogDir,
    group: &GroupStorage,
    range: ReadRange,
) -> Result<Option<Bytes>, Error> {
    let id = group.id();
    let mut collector = BatchCollector::new(range);
    let mut from = range.from;
    loop {
        let run = group.run_from(from)?;
        if let Some(run) = run.as_ref().filter(|run| run.base_offset > from) {
            // Compaction never leaves a gap between runs, so the records in it still exist.
            if !collector.is_empty() {
                return Ok(Some(collector.into_bytes()));
            }
            let end = run.base_offset;
            return Err(Error::Hole { group: id, end });
        }
        let Some(run) = run.filter(|run| run.base_offset < range.upto) else {
            // The records after the last run are in the log.
            let rest = ReadRange { from, ..range };
            return read_after_runs(group, collector, rest);
        };
        let scanned = read_run(&log_dir.runs, id, &run, from, &mut collector);
        let more = match group.if_still_listed(&run, scanned) {
            Ok(Some(more)) => more,
            Ok(None) => return Ok(None),
            // A bad block fails only the read that needs it first.
            Err(Error::Damaged(damage))
                if !collector.is_empty() || damage.offsets.start >= range.upto =>
            {
                false
            }
            Err(error) => return Err(error),
        };
        from = run.next_offset;
        if !more {
            return Ok(Some(collector.into_bytes()));
        }
    }
}

/// Reads from one run. Returns false if the collector is done. The caller must then stop, or it
/// would skip records.
fn read_run(
    runs: &RunStore,
    id: RaftGroupId,
    run: &SealedRun,
    from: Offset,
    collector: &mut BatchCollector,
) -> Result<bool, Error> {
    collector.set_size_hint(run.bytes);
    let readahead_bytes = READAHEAD_BYTES.min(collector.range.max_bytes as usize);
    let mut more = true;
    runs.scan_from(id, run, from, readahead_bytes, &mut |_, value| {
        more = collector.push_entry(EntryData::Read(value));
        more
    })?;
    Ok(more)
}

fn read_after_runs(
    group: &GroupStorage,
    collector: BatchCollector,
    range: ReadRange,
) -> Result<Option<Bytes>, Error> {
    // If compaction removed the whole range and later runs exist, the log no longer covers these
    // offsets.
    if !collector.is_empty() || range.from >= range.upto {
        return Ok(Some(collector.into_bytes()));
    }
    match group.log.pieces(range.from, range.upto, range.max_bytes) {
        Some(entries) => read_tail(group, &entries.entries, range),
        None => Ok(None),
    }
}

fn read_tail(
    group: &GroupStorage,
    entries: &[(Offset, EntryRef)],
    range: ReadRange,
) -> Result<Option<Bytes>, Error> {
    let mut collector = BatchCollector::new(range);
    collector.set_size_hint(entries.iter().map(|(_, entry)| entry.len()).sum());
    match group
        .log
        .read_all(entries, &mut |data| collector.push_entry(data))
    {
        Ok(()) => {}
        // The segment was sealed and recycled after the lookup. The batches read so far are still
        // valid.
        Err(log::Error::SegmentReleased { .. }) if collector.is_empty() => return Ok(None),
        Err(log::Error::SegmentReleased { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(Some(collector.into_bytes()))
}

/// Collects the batches of a read into one buffer.
struct BatchCollector {
    range: ReadRange,
    /// Data from a single cached entry is shared instead of copied.
    shared: Bytes,
    copied: PooledBuffer,
    expected: usize,
}

impl BatchCollector {
    fn new(range: ReadRange) -> BatchCollector {
        BatchCollector {
            range,
            shared: Bytes::new(),
            copied: PooledBuffer::default(),
            expected: 0,
        }
    }

    /// Records that at most `bytes` more will be added, to size the buffer.
    fn set_size_hint(&mut self, bytes: u64) {
        let more = bytes.min(self.range.max_bytes) as usize;
        self.expected = self.len() + more;
    }

    fn len(&self) -> usize {
        self.shared.len() + self.copied.len()
    }

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds those batches of an entry that are within the range. Returns false once the read is
    /// complete.
    fn push_entry(&mut self, entry: EntryData<'_>) -> bool {
        let data = entry.data();
        let range = self.range;
        let so_far = self.len() as u64;
        let mut start = None;
        let mut end = 0;
        let mut at = 0;
        let mut more = true;
        for batch in headers(data) {
            let size = batch.size_bytes;
            if batch.last_offset() >= range.upto.0 {
                more = false;
                break;
            }
            if batch.last_offset() >= range.from.0 {
                let first = start.is_none() && so_far == 0;
                let taken = (end - start.unwrap_or(end)) as u64;
                if !first && so_far + taken + size as u64 > range.max_bytes {
                    more = false;
                    break;
                }
                start.get_or_insert(at);
                end = at + size;
            }
            at += size;
        }
        if let Some(start) = start {
            self.add(&entry, start..end);
        }
        more && (self.len() as u64) < range.max_bytes
    }

    fn add(&mut self, entry: &EntryData<'_>, range: std::ops::Range<usize>) {
        if let EntryData::InMemory(data) = entry
            && self.is_empty()
        {
            self.shared = data.slice(range);
            return;
        }
        if self.copied.is_empty() {
            let shared = std::mem::take(&mut self.shared);
            let needed = shared.len() + range.len();
            self.copied = PooledBuffer::with_capacity(self.expected.max(needed));
            self.copied.extend_from_slice(&shared);
        }
        self.copied.extend_from_slice(&entry.data()[range]);
    }

    fn into_bytes(self) -> Bytes {
        let copied = self.copied;
        match copied.is_empty() {
            true => self.shared,
            // Shrink a mostly empty buffer. It may be held for a long time, and memory accounting
            // counts its length, not its capacity.
            false if copied.len() < copied.capacity() / 2 => {
                PooledBuffer::from(&copied[..]).freeze()
            }
            false => copied.freeze(),
        }
    }
}
