//! Reading a partition by offset or timestamp: from the log's tail, or from the family that its run was sealed into.
//!
//! Only whole batches come out, with the bytes that went in.

use super::error::Error;
use super::families::Family;
use super::group_log::{Found, Piece};
use millrace_common::ids::Offset;
use super::keys;
use super::log;
use super::rows::Run;
use super::shard::{Group, LOCK, Shard};
use millrace_common::ports::GroupId;
use bytes::{Bytes, BytesMut};
use millrace_wire::batch::BatchHeader;
use std::sync::TryLockError;

/// How often a look-up is repeated because the entry was sealed, or its run replaced, between look-up and read.
const TRIES: usize = 16;

/// Cold reads fetch this much ahead, and the kernel goes on from there. What a fetch does not take of it is read again for the next.
const READAHEAD_BYTES: usize = 128 << 10;

/// So much is copied in less time than it takes to wake a thread up.
const AT_ONCE_BYTES: u64 = 128 << 10;

/// What a reader may see.
#[derive(Clone, Copy, Debug)]
pub struct Range {
    pub from: Offset,
    /// Only batches that end at or below: the high watermark, or the last stable offset.
    pub upto: Offset,
    /// At least one batch comes even if it is larger (KIP-74).
    pub max_bytes: u64,
}

impl Shard {
    /// Batches from the one that holds `range.from`, or the first behind it, in one piece. Empty at the end.
    pub fn read(&self, group: GroupId, range: Range) -> Result<Bytes, Error> {
        let group = self.group(group)?;
        for _ in 0..TRIES {
            if range.from >= range.upto {
                return Ok(Bytes::new());
            }
            let attempt = match group.log.pieces(range.from, range.upto, range.max_bytes) {
                Some(pieces) => read_tail(&group, &pieces.pieces, range)?,
                None => self.read_sealed(&group, range)?,
            };
            if let Some(read) = attempt {
                return Ok(read);
            }
        }
        let reason = format!("offset {} is neither in the log nor in a run", range.from);
        Err(Error::Group {
            group: group.log.id(),
            reason,
        })
    }

    /// The same of what is in memory, if it is little. `None` when that does not answer it.
    pub fn read_at_once(&self, group: GroupId, range: Range) -> Result<Option<Bytes>, Error> {
        let group = self.group(group)?;
        let pieces = group.log.pieces(range.from, range.upto, range.max_bytes);
        let Some(pieces) = pieces.map(|found| found.pieces) else {
            return Ok(None);
        };
        let is_cached = |(_, piece): &(Offset, Piece)| matches!(piece, Piece::Cached(_));
        let bytes: u64 = pieces.iter().map(|(_, piece)| piece.len()).sum();
        match bytes <= AT_ONCE_BYTES && !pieces.is_empty() && pieces.iter().all(is_cached) {
            true => read_tail(&group, &pieces, range),
            false => Ok(None),
        }
    }

    /// The first batch with a timestamp of at least `timestamp_ms`, or an earlier one of the same entry.
    pub fn read_by_timestamp(
        &self,
        group: GroupId,
        timestamp_ms: i64,
        range: Range,
    ) -> Result<Bytes, Error> {
        let found = self.group(group)?;
        for attempt in 1.. {
            let runs = found.sealed.lock().expect(LOCK).runs.clone();
            let mut base = None;
            // The record that a run's timestamp is of may be deleted: the next run may have one all the same.
            let may_hold =
                |run: &&Run| run.max_timestamp_ms >= timestamp_ms && run.next > range.from;
            for run in runs.iter().filter(may_hold) {
                base = self.first_reaching(group, run, timestamp_ms, range.from)?;
                if base.is_some() {
                    break;
                }
            }
            let of_log = || {
                let (from, upto) = (range.from, range.upto);
                let piece = found.log.piece_by_timestamp(timestamp_ms, from, upto);
                piece.map(|(base, _)| base)
            };
            let base = base.or_else(of_log);
            // What was sealed, replaced or dropped meanwhile was in neither place.
            if attempt < TRIES && found.sealed.lock().expect(LOCK).runs != runs {
                continue;
            }
            let Some(base) = base else {
                return Ok(Bytes::new());
            };
            let range = Range {
                from: base.max(range.from),
                max_bytes: 1,
                ..range
            };
            return self.read(group, range);
        }
        Ok(Bytes::new())
    }

    /// The entry of a run with the first batch, of those that reach `from`, that has such a timestamp.
    fn first_reaching(
        &self,
        group: GroupId,
        run: &Run,
        timestamp_ms: i64,
        from: Offset,
    ) -> Result<Option<Offset>, Error> {
        let mut found = None;
        let is_hit = |batch: BatchHeader| {
            batch.max_timestamp_ms >= timestamp_ms && batch.last_offset() >= from.0
        };
        let (first, end) = keys::records_of(group, run);
        self.families.scan(
            keys::family(group, run),
            &first,
            &end,
            READAHEAD_BYTES,
            &mut |key, value| {
                if batches(value).any(is_hit) {
                    found = keys::parse_record(key).map(|(_, _, base)| base);
                }
                found.is_none()
            },
        )?;
        Ok(found)
    }

    /// The largest timestamp in runs and entries that reach into `from..upto`.
    pub fn max_timestamp(
        &self,
        group: GroupId,
        from: Offset,
        upto: Offset,
    ) -> Result<Option<i64>, Error> {
        let group = self.group(group)?;
        // First: what is sealed meanwhile is in a run before it leaves the log.
        let of_log = group.log.max_timestamp(from, upto);
        let sealed = group.sealed.lock().expect(LOCK);
        let runs = sealed
            .runs
            .iter()
            .filter(|run| run.next > from && run.base < upto);
        let of_runs = runs.map(|run| run.max_timestamp_ms).max();
        Ok(of_runs.max(of_log).filter(|timestamp| *timestamp >= 0))
    }

    /// About how many bytes of batches there are between the two: whole runs count, and whole entries, until there are `enough`. Never waits for a disk; while
    /// what is sealed changes, its runs count for one byte.
    pub fn bytes_between(
        &self,
        group: GroupId,
        from: Offset,
        upto: Offset,
        enough: u64,
    ) -> Result<u64, Error> {
        let group = self.group(group)?;
        let of_log = group.log.bytes_between(from, upto, enough);
        if of_log >= enough {
            return Ok(of_log);
        }
        let sealed = match group.sealed.try_lock() {
            Err(TryLockError::WouldBlock) => return Ok(of_log.max(1)),
            sealed => sealed.expect(LOCK),
        };
        let runs = sealed
            .runs
            .iter()
            .filter(|run| run.next > from && run.base < upto);
        Ok(of_log + runs.map(|run| run.bytes).sum::<u64>())
    }

    /// `None` when the run is not there any more: sealing, retention or compaction moved on.
    fn read_sealed(&self, group: &Group, range: Range) -> Result<Option<Bytes>, Error> {
        let id = group.log.id();
        let mut gathered = Gathered::new(range);
        let mut from = range.from;
        loop {
            let run = {
                let sealed = group.sealed.lock().expect(LOCK);
                let at = sealed.runs.partition_point(|run| run.next <= from);
                sealed.runs.get(at).copied()
            };
            let Some(run) = run.filter(|run| run.base < range.upto) else {
                // Behind the last run the log goes on.
                let rest = Range { from, ..range };
                return read_behind_runs(group, gathered, rest);
            };
            let more = self.read_run(id, &run, from, &mut gathered)?;
            // Memory lets go of a run before its rows are dropped, so one that is still there was read whole.
            if !group.sealed.lock().expect(LOCK).runs.contains(&run) {
                return Ok(None);
            }
            from = run.next;
            if !more {
                return Ok(Some(gathered.into_bytes()));
            }
        }
    }

    /// False when no more is wanted: what comes behind must not be read either, or records would be passed over.
    fn read_run(
        &self,
        id: GroupId,
        run: &Run,
        from: Offset,
        gathered: &mut Gathered,
    ) -> Result<bool, Error> {
        let family: Family = keys::family(id, run);
        let (first, end) = keys::records_of(id, run);
        let at = keys::record(id, run.generation, from.max(run.base));
        let start = self
            .families
            .last_at_or_before(family, &first, &at)?
            .map_or(at, |(key, _)| key);
        gathered.expect(run.bytes);
        let readahead_bytes = READAHEAD_BYTES.min(gathered.range.max_bytes as usize);
        let mut more = true;
        self.families
            .scan(family, &start, &end, readahead_bytes, &mut |_, value| {
                more = gathered.take(Found::Read(value));
                more
            })?;
        Ok(more)
    }
}

fn read_behind_runs(
    group: &Group,
    gathered: Gathered,
    range: Range,
) -> Result<Option<Bytes>, Error> {
    // What was wanted may all have been compacted away, and runs go on above it: the log does not know this place.
    if !gathered.is_empty() || range.from >= range.upto {
        return Ok(Some(gathered.into_bytes()));
    }
    match group.log.pieces(range.from, range.upto, range.max_bytes) {
        Some(pieces) => read_tail(group, &pieces.pieces, range),
        None => Ok(None),
    }
}

fn read_tail(
    group: &Group,
    pieces: &[(Offset, Piece)],
    range: Range,
) -> Result<Option<Bytes>, Error> {
    let mut gathered = Gathered::new(range);
    gathered.expect(pieces.iter().map(|(_, piece)| piece.len()).sum());
    match group.log.read_all(pieces, &mut |data| gathered.take(data)) {
        Ok(()) => {}
        // Sealed and recycled since it was looked up. What was read before it stands.
        Err(log::Error::Gone { .. }) if gathered.is_empty() => return Ok(None),
        Err(log::Error::Gone { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(Some(gathered.into_bytes()))
}

/// The batches that were read so far, in one piece.
struct Gathered {
    range: Range,
    /// What is in memory is not copied while it is alone.
    shared: Bytes,
    copied: BytesMut,
    expected: usize,
}

impl Gathered {
    fn new(range: Range) -> Gathered {
        Gathered {
            range,
            shared: Bytes::new(),
            copied: BytesMut::new(),
            expected: 0,
        }
    }

    /// At most so many more will come.
    fn expect(&mut self, bytes: u64) {
        let more = bytes.min(self.range.max_bytes) as usize;
        self.expected = self.len() + more;
    }

    fn len(&self) -> usize {
        self.shared.len() + self.copied.len()
    }

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds the batches of one entry that lie in the range. False when no more are wanted.
    fn take(&mut self, found: Found<'_>) -> bool {
        let data = found.data();
        let (range, so_far) = (self.range, self.len() as u64);
        let (mut start, mut end) = (None, 0);
        let mut at = 0;
        let mut more = true;
        for batch in batches(data) {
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
            self.add(&found, start..end);
        }
        more && (self.len() as u64) < range.max_bytes
    }

    fn add(&mut self, found: &Found<'_>, range: std::ops::Range<usize>) {
        if let Found::InMemory(data) = found
            && self.is_empty()
        {
            self.shared = data.slice(range);
            return;
        }
        if self.copied.is_empty() {
            let shared = std::mem::take(&mut self.shared);
            let needed = shared.len() + range.len();
            self.copied = BytesMut::with_capacity(self.expected.max(needed));
            self.copied.extend_from_slice(&shared);
        }
        self.copied.extend_from_slice(&found.data()[range]);
    }

    fn into_bytes(self) -> Bytes {
        let copied = self.copied;
        match copied.is_empty() {
            true => self.shared,
            // It may be held for long, and whoever counts what is held counts what it has.
            false if copied.len() < copied.capacity() / 2 => Bytes::copy_from_slice(&copied),
            false => copied.freeze(),
        }
    }
}

/// The headers of an entry's batches. They were checked when they came in.
fn batches(data: &[u8]) -> impl Iterator<Item = BatchHeader> + '_ {
    let mut rest = data;
    std::iter::from_fn(move || {
        let header = BatchHeader::decode(rest).ok()?;
        rest = rest.get(header.size_bytes..)?;
        Some(header)
    })
}
