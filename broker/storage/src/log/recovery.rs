//! Log recovery: finds the valid part of the log. A torn tail is truncated, and corruption is an
//! error.
//!
//! Every segment but the last must be valid up to the end recorded in the next segment's header.
//! The last segment is valid up to its first invalid block. That block is corrupt if the end marker
//! or a later block shows that it was durable, and torn otherwise. A corrupt last segment is
//! truncated only if an administrator has created [`ACCEPT_LOSS_FILE`].

use super::blocks::{Block, BlockRead, BlockReader};
use super::format::{ALIGNMENT, BLOCK_HEADER_LEN, BlockHeader, SegmentHeader, SegmentHeaderError};
use super::format::{SEGMENT_HEADER_LEN, SEGMENT_HEADER_USED};
use super::segment::{self, FileName, LiveSegments, Segment, SpareSegments};
use super::{Error, LogOptions, Position, Record, RecordLocation, end_marker};
use crate::disk::Disk;
use crate::parallel;
use bytes::Bytes;
use std::fmt::Display;
use std::sync::Arc;
use tracing::warn;

/// The read size for scans that do not follow block boundaries.
const CHUNK_BYTES: u64 = 1 << 20;

const MIN_HEADERS_PER_THREAD: usize = 256;
const MAX_HEADER_THREADS: usize = 16;

/// An administrator creates this file to have the next open discard the corrupt end of the log.
pub const ACCEPT_LOSS_FILE: &str = "accept-data-loss";

pub(super) type Replay<'a, E> = &'a mut dyn FnMut(RecordLocation, Record) -> Result<(), E>;

/// A log whose valid part has been replayed and made durable.
pub(super) struct RecoveredLog {
    pub live: LiveSegments,
    pub spares: SpareSegments,
    /// The number of the next segment to create, and the valid end of the previous one.
    pub next_number: u64,
    pub previous_end: u32,
    /// Whether [`ACCEPT_LOSS_FILE`] exists.
    pub accepts_loss: bool,
}

/// The position that the log must reach, according to evidence outside its segments.
struct RequiredEnd {
    position: Position,
    accepts_loss: bool,
}

impl RequiredEnd {
    fn read(disk: &dyn Disk, referenced: Position) -> Result<RequiredEnd, Error> {
        let mut position = end_marker::read(disk)?.unwrap_or_default();
        // A reference into a segment shows that its header was synced, but not its blocks. Offset 0
        // refers to a segment that had not been created yet.
        if referenced.offset > 0 {
            position = position.max(Position {
                segment: referenced.segment,
                offset: SEGMENT_HEADER_LEN as u32,
            });
        }
        let accepts_loss = file_names(disk)?
            .iter()
            .any(|name| name == ACCEPT_LOSS_FILE);
        Ok(RequiredEnd {
            position,
            accepts_loss,
        })
    }

    /// Reports that durable data at the end of the log is lost. Fails unless the loss is accepted.
    fn report_loss(&self, file: &str, position: u64, reason: &str) -> Result<(), Error> {
        if !self.accepts_loss {
            let reason = format!(
                "{reason}; this part of the log had been synced (see \"Corrupt shared log\" in \
                 docs/operations/cluster.md)"
            );
            return Err(Error::corrupt(file, position, reason));
        }
        warn!(
            file,
            position,
            reason,
            "discarding the corrupt end of the log; acknowledged records may be lost"
        );
        Ok(())
    }
}

pub(super) fn recover<E: Display>(
    disk: &Arc<dyn Disk>,
    options: &LogOptions,
    referenced: Position,
    replay_start: u64,
    replay: Replay<'_, E>,
) -> Result<RecoveredLog, Error> {
    let (numbers, spares) = list(disk, options)?;
    let required = RequiredEnd::read(&**disk, referenced)?;
    let live = LiveSegments::default();
    if let Some([before, _]) = numbers.array_windows().find(|[a, b]| a + 1 != *b) {
        let missing = segment::name(before + 1);
        return Err(Error::corrupt(&missing, 0, "the segment is missing"));
    }

    // The newest segment is always replayed.
    let older = &numbers[..numbers.len().saturating_sub(1)];
    let (indexed, replayed) = numbers.split_at(older.partition_point(|n| *n < replay_start));
    for (header, len) in read_headers(&**disk, indexed, &required)? {
        live.push_closed(header, len, disk.clone());
    }
    for number in replayed {
        let is_last = Some(number) == numbers.last();
        if let Some(opened) = open_segment(&**disk, *number, is_last, &required)? {
            live.push(Arc::new(opened));
        }
    }
    if numbers.last().copied().unwrap_or(0) < required.position.segment {
        let missing = segment::name(required.position.segment);
        required.report_loss(&missing, 0, "the segment is missing")?;
    }

    let first_number = numbers.first().copied().unwrap_or(1);
    let mut next_number = first_number.max(referenced.segment + 1);
    let mut previous_end = 0;
    if let Some(newest) = live.numbers().map(|numbers| *numbers.end()) {
        for number in first_number.max(replay_start)..newest {
            let end = live.valid_end(number).unwrap_or(0);
            replay_closed(&*live.open(number)?, end, replay)?;
        }

        // The segment's number is not reused even if it has no valid blocks, because a group row
        // may record a position in it as the lower bound for later records.
        let last = live.open(newest)?;
        let tail = replay_last(&last, &required, replay)?;
        live.push(Arc::new(persist_tail(&last, &tail)?));
        next_number = newest + 1;
        previous_end = tail.end as u32;
    }
    Ok(RecoveredLog {
        live,
        spares,
        next_number,
        previous_end,
        accepts_loss: required.accepts_loss,
    })
}

fn file_names(disk: &dyn Disk) -> Result<Vec<String>, Error> {
    disk.list()
        .map_err(|error| Error::io("list", "the shared log's directory", &error))
}

/// Returns the segment numbers in ascending order, and the spare files.
fn list(disk: &Arc<dyn Disk>, options: &LogOptions) -> Result<(Vec<u64>, SpareSegments), Error> {
    let names = file_names(&**disk)?;
    let mut numbers = Vec::new();
    let mut spare_numbers = Vec::new();
    for name in names {
        match segment::parse_name(&name) {
            Some(FileName::Segment(number)) => numbers.push(number),
            Some(FileName::Spare(number)) => spare_numbers.push(number),
            None => {}
        }
    }
    numbers.sort_unstable();
    spare_numbers.sort_unstable();
    let mut spares = SpareSegments::new(Arc::clone(disk), options.segment_bytes);
    for number in spare_numbers {
        let max_spares = options.max_retained_bytes / options.segment_bytes;
        spares.register(
            number,
            options.spare_segments.max(max_spares as usize).max(1),
        )?;
    }
    Ok((numbers, spares))
}

/// Returns the header and the size of each of the segments `numbers`, none of which is the last.
/// Each takes a random read, so those of a long log are read by several threads.
fn read_headers(
    disk: &dyn Disk,
    numbers: &[u64],
    required: &RequiredEnd,
) -> Result<Vec<(SegmentHeader, u64)>, Error> {
    let threads = numbers.len().div_ceil(MIN_HEADERS_PER_THREAD);
    let headers = parallel::map("open", threads.min(MAX_HEADER_THREADS), numbers, |number| {
        let segment = open_segment(disk, *number, false, required)?;
        Ok(segment.map(|segment| (segment.header, segment.len)))
    })?;
    Ok(headers.into_iter().flatten().collect())
}

/// Opens a segment. If it is the last one and its creation was interrupted or its loss is accepted,
/// removes it and returns `None`.
fn open_segment(
    disk: &dyn Disk,
    number: u64,
    is_last: bool,
    required: &RequiredEnd,
) -> Result<Option<Segment>, Error> {
    let name = segment::name(number);
    let file = disk
        .open(&name)
        .map_err(|error| Error::io("open", &name, &error))?;
    let len = file
        .len()
        .map_err(|error| Error::io("stat", &name, &error))?;

    let mut bytes = [0; SEGMENT_HEADER_USED];
    if len >= SEGMENT_HEADER_LEN {
        file.read_at(&mut bytes, 0)
            .map_err(|error| Error::io("read", &name, &error))?;
    }
    let header = match SegmentHeader::decode(&bytes) {
        Ok(header) if header.number == number => Some(header),
        Ok(_) | Err(SegmentHeaderError::Invalid) => None,
        Err(SegmentHeaderError::UnknownVersion(version)) => {
            return Err(Error::UnknownVersion {
                file: name,
                version,
            });
        }
    };
    if let Some(header) = header {
        let len = len.min(u64::from(u32::MAX));
        return Ok(Some(Segment::new(name, header, len, file)));
    }

    // The header is synced before the first block is written. If a block with this number exists,
    // the header was once valid and is now corrupt.
    let header = SegmentHeader {
        number,
        salt: 0,
        previous_end: 0,
    };
    let blocks = Segment::new(name, header, len, file);
    let reason = "the segment's header is invalid";
    if !is_last {
        return Err(Error::corrupt(&blocks.name, 0, reason));
    }
    if number <= required.position.segment
        || later_blocks(&blocks, SEGMENT_HEADER_LEN, None)?.is_some()
    {
        required.report_loss(&blocks.name, 0, reason)?;
    }
    segment::remove(disk, &blocks.name)?;
    Ok(None)
}

fn replay_closed<E: Display>(
    segment: &Segment,
    end: u32,
    replay: Replay<'_, E>,
) -> Result<(), Error> {
    let end = u64::from(end);
    if !(SEGMENT_HEADER_LEN..=segment.len).contains(&end) {
        let reason = format!(
            "the file ends here, but the next segment's header says that its records end at {end}"
        );
        return Err(Error::corrupt(&segment.name, segment.len, reason));
    }
    let read = |offset, len| read(segment, offset, len);
    let blocks = BlockReader {
        file: &segment.name,
        header: segment.header,
        limit: end,
        read: &read,
    };
    let mut at = SEGMENT_HEADER_LEN;
    while at < end {
        match blocks.at(at)? {
            BlockRead::Block(block) => at = replay_block(segment, block, replay)?,
            BlockRead::Invalid { at, reason } => {
                return Err(Error::corrupt(&segment.name, at, reason));
            }
        }
    }
    Ok(())
}

/// The end of the last segment's valid blocks, and the highest `synced` offset that they record.
struct Tail {
    end: u64,
    synced: u64,
}

fn replay_last<E: Display>(
    segment: &Segment,
    required: &RequiredEnd,
    replay: Replay<'_, E>,
) -> Result<Tail, Error> {
    let read = |offset, len| read(segment, offset, len);
    let blocks = BlockReader {
        file: &segment.name,
        header: segment.header,
        // A block is incomplete without its padding.
        limit: segment.len - segment.len % ALIGNMENT,
        read: &read,
    };

    let mut tail = Tail {
        end: SEGMENT_HEADER_LEN,
        synced: SEGMENT_HEADER_LEN,
    };
    let (fault, reason) = loop {
        match blocks.at(tail.end)? {
            BlockRead::Block(block) => {
                tail.synced = tail.synced.max(block.synced);
                tail.end = replay_block(segment, block, replay)?;
            }
            BlockRead::Invalid { at, reason } => break (at, reason),
        }
    };

    // The invalid block's own header cannot show corruption, because it was written before that
    // position could be durable.
    let later = later_blocks(segment, tail.end, Some(segment.header.salt))?;
    let is_before_marker = required.position.segment == segment.header.number
        && u64::from(required.position.offset) > tail.end;
    if is_before_marker || later.as_ref().is_some_and(|later| later.synced > tail.end) {
        required.report_loss(&segment.name, fault, reason)?;
    } else if let Some(later) = later {
        let file = &segment.name;
        let position = tail.end;
        let bytes = later.end - tail.end;
        warn!(file, position, bytes, "truncating the torn tail of the log");
    }
    Ok(tail)
}

/// Replays the records of one block and returns the offset of the next block.
fn replay_block<E: Display>(
    segment: &Segment,
    block: Block,
    replay: Replay<'_, E>,
) -> Result<u64, Error> {
    for (offset, len, record) in block.records {
        let position = Position {
            segment: segment.header.number,
            offset,
        };
        replay(RecordLocation { position, len }, record).map_err(|error| {
            Error::ReplayRejected {
                file: segment.name.clone(),
                offset: u64::from(offset),
                reason: error.to_string(),
            }
        })?;
    }
    Ok(block.next)
}

/// The highest `synced` offset and end offset among a set of intact block headers.
struct LaterBlocks {
    synced: u64,
    end: u64,
}

/// Searches for this segment's block headers at or after `from`, matching `salt` if it is known.
fn later_blocks(
    segment: &Segment,
    from: u64,
    salt: Option<u64>,
) -> Result<Option<LaterBlocks>, Error> {
    let mut later: Option<LaterBlocks> = None;
    scan_block_headers(segment, from, salt, &mut |block| {
        let (synced, end) = later.as_ref().map_or((0, 0), |l| (l.synced, l.end));
        later = Some(LaterBlocks {
            synced: synced.max(u64::from(block.synced)),
            end: end.max(block.end()),
        });
    })?;
    Ok(later)
}

/// Visits every intact block header at or after `from`, in order, matching `salt` if it is known.
pub(super) fn scan_block_headers(
    segment: &Segment,
    from: u64,
    salt: Option<u64>,
    visit: &mut dyn FnMut(BlockHeader),
) -> Result<(), Error> {
    let mut chunk_start = from;
    while chunk_start + BLOCK_HEADER_LEN as u64 <= segment.len {
        // Chunks overlap, so that a header that crosses a chunk boundary is found.
        let chunk_end = segment.len.min(chunk_start + CHUNK_BYTES);
        let chunk = read(segment, chunk_start, (chunk_end - chunk_start) as usize)?;
        let mut at = 0;
        while at + BLOCK_HEADER_LEN <= chunk.len() {
            let offset = chunk_start + at as u64;
            let block = BlockHeader::decode(&chunk[at..], segment.header.number, offset);
            if let Some(block) = block.filter(|b| salt.is_none_or(|salt| b.salt == salt)) {
                visit(block);
            }
            at += ALIGNMENT as usize;
        }
        chunk_start += at as u64;
    }
    Ok(())
}

/// Makes the valid part of the last segment durable and truncates the rest.
///
/// After a process crash, reads return the page cache, which may not be on disk. After a failed
/// sync, the cache can hold pages that no later sync would write. So everything not known to be
/// durable is rewritten first.
fn persist_tail(last: &Segment, tail: &Tail) -> Result<Segment, Error> {
    // A valid block proves that the header was synced. Without one, rewrite the header too.
    let mut at = match tail.end {
        SEGMENT_HEADER_LEN => 0,
        end => tail.synced.min(end),
    };
    while at < tail.end {
        let bytes = read(last, at, (tail.end - at).min(CHUNK_BYTES) as usize)?;
        last.file
            .write_at(&bytes, at)
            .map_err(|error| Error::io("write", &last.name, &error))?;
        at += bytes.len() as u64;
    }
    last.sync()?;
    if tail.end < last.len {
        last.file
            .set_len(tail.end)
            .map_err(|error| Error::io("truncate", &last.name, &error))?;
    }
    let name = last.name.clone();
    let file = Arc::clone(&last.file);
    Ok(Segment::new(name, last.header, tail.end, file))
}

/// Reads `len` bytes at `offset`. The caller has checked the range against the file length.
pub(super) fn read(segment: &Segment, offset: u64, len: usize) -> Result<Bytes, Error> {
    let mut bytes = vec![0; len];
    segment
        .file
        .read_at(&mut bytes, offset)
        .map_err(|error| Error::io("read", &segment.name, &error))?;
    Ok(Bytes::from(bytes))
}
