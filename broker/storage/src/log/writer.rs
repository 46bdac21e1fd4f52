//! The writing side of the shared log: append, sync, roll to a new segment, and release old
//! segments.

use super::end_marker::EndMarker;
use super::format::{self, BLOCK_HEADER_LEN, BlockHeader, SEGMENT_HEADER_LEN, SegmentHeader};
use super::recovery::{ACCEPT_LOSS_FILE, RecoveredLog, recover};
use super::segment::{self, LiveSegments, Segment, SpareSegments};
use super::{Error, LogOptions, LogReader, Position, Record, RecordLocation, RecordRef};
use crate::disk::{Disk, DiskFile};
use std::fmt::Display;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use tracing::warn;

/// The write buffer is reused for the next block, unless a huge block has grown it beyond this
/// size.
const MAX_REUSED_BUFFER_BYTES: usize = 4 << 20;

/// Writes are padded to a page boundary, on which segments also end. Otherwise, for a recycled file
/// that is no longer cached, the kernel would first read the rest of the page from disk.
pub(crate) const PAGE_BYTES: u64 = 4096;

/// The writer of a log directory's shared log.
pub struct SharedLog {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    salt_seed: u64,
    live: LiveSegments,
    spares: SpareSegments,
    /// Released segments below this number are deleted instead of recycled.
    erase_below: u64,
    /// The segment being written. `None` if there was no space to create one when the log was
    /// opened.
    active: Option<ActiveSegment>,
    /// The number of the next segment, and the valid end of its predecessor if there is no active
    /// segment.
    next_number: u64,
    previous_end: u32,
    /// `None` if there was no space to create it when the log was opened.
    end_marker: Option<Arc<EndMarker>>,
    buffer: Vec<u8>,
    poisoned: bool,
    recovered_end: Position,
}

struct ActiveSegment {
    segment: Arc<Segment>,
    // SEGMENT_HEADER_LEN <= synced <= end <= segment.len
    synced: u64,
    end: u64,
}

/// The unsynced end of the log. It can be synced without holding the log's lock.
pub struct PendingSync {
    segment: Arc<Segment>,
    end: u64,
}

impl PendingSync {
    /// Returns the end of the last block that the sync makes durable.
    pub fn end(&self) -> Position {
        Position {
            segment: self.segment.header.number,
            offset: self.end as u32,
        }
    }

    /// Syncs the segment. The result must be passed to [`SharedLog::complete_sync`], even on
    /// failure.
    pub fn sync(&self) -> Result<(), Error> {
        self.segment.sync()
    }
}

/// Keeps the file of a released segment open. Closing the last handle to a removed file frees its
/// space, which takes tens of milliseconds, so drop this outside the log's lock.
pub struct ReleasedSegment {
    _file: Option<Arc<dyn DiskFile>>,
}

/// A block to write: its records, their total length, and whether it starts a new segment.
struct PlannedBlock {
    records: Range<usize>,
    body_len: u64,
    roll: bool,
}

impl SharedLog {
    /// Replays the records on `disk` in append order, makes them durable, and starts a new segment.
    /// `salt_seed` should be random. A replayed entry's bytes are slices of a whole block, so copy
    /// any that you keep.
    ///
    /// `referenced` is the highest position that the owner has stored outside the log. No future
    /// record precedes it, even if segments were lost.
    pub fn open<E: Display>(
        disk: Arc<dyn Disk>,
        options: LogOptions,
        salt_seed: u64,
        referenced: Position,
        replay: &mut dyn FnMut(RecordLocation, Record) -> Result<(), E>,
    ) -> Result<SharedLog, Error> {
        SharedLog::open_from(disk, options, salt_seed, referenced, 0, replay)
    }

    /// Like [`SharedLog::open`], but reads only the headers of the segments before `replay_start`.
    /// The newest segment is always replayed.
    pub fn open_from<E: Display>(
        disk: Arc<dyn Disk>,
        options: LogOptions,
        salt_seed: u64,
        referenced: Position,
        replay_start: u64,
        replay: &mut dyn FnMut(RecordLocation, Record) -> Result<(), E>,
    ) -> Result<SharedLog, Error> {
        let segment_bytes = options.segment_bytes;
        if !segment_bytes.is_multiple_of(SEGMENT_HEADER_LEN)
            || segment_bytes < 2 * SEGMENT_HEADER_LEN
            || segment_bytes > u64::from(u32::MAX)
        {
            return Err(Error::InvalidSegmentSize { segment_bytes });
        }

        let RecoveredLog {
            live,
            spares,
            next_number,
            previous_end,
            accepts_loss,
        } = recover(&disk, &options, referenced, replay_start, replay)?;
        let recovered_end = Position {
            segment: next_number.saturating_sub(1),
            offset: previous_end,
        };
        let mut log = SharedLog {
            disk: disk.clone(),
            recovered_end,
            options,
            salt_seed,
            live,
            spares,
            erase_below: 0,
            active: None,
            next_number,
            previous_end,
            end_marker: EndMarker::open(&*disk)?.map(Arc::new),
            buffer: Vec::new(),
            poisoned: false,
        };

        match log.roll() {
            Ok(()) => {}
            // Open anyway, so that the owner can release segments. Until then, appends fail with
            // `Full`. After a loss, only a new segment corrects the end marker.
            Err(error @ Error::Full { .. }) if !accepts_loss => {
                warn!(%error, "opening the log without an active segment");
            }
            Err(error) => return Err(error),
        }
        while log.position() < referenced {
            log.roll()?;
        }

        if let Some(marker) = &log.end_marker {
            marker.sync()?;
        }
        if accepts_loss {
            segment::remove(&*disk, ACCEPT_LOSS_FILE)?;
        }
        Ok(log)
    }

    /// Writes `records` as one block, or as several if they do not fit in the active segment. They
    /// are immediately readable at the returned locations, and durable after the next
    /// [`SharedLog::sync`]. Nothing is written if the error is `Full` or `TooLarge`.
    pub fn append(&mut self, records: &[Record]) -> Result<Vec<RecordLocation>, Error> {
        let records: Vec<RecordRef<'_>> = records.iter().map(Record::borrow).collect();
        self.append_borrowed(&records)
    }

    /// Like [`SharedLog::append`], for borrowed records.
    pub fn append_borrowed(
        &mut self,
        records: &[RecordRef<'_>],
    ) -> Result<Vec<RecordLocation>, Error> {
        self.check_poison()?;
        let (planned, lens) = self.plan(records)?;
        let rolls = planned.iter().filter(|block| block.roll).count();
        let written = self.spares.ensure(rolls).and_then(|()| {
            let mut locations = Vec::with_capacity(records.len());
            for block in planned {
                if block.roll {
                    self.roll()?;
                }
                let records = &records[block.records.clone()];
                let lens = &lens[block.records.clone()];
                self.write_block(records, lens, block.body_len, &mut locations)?;
            }
            Ok(locations)
        });
        self.poison_on_failure(written)
    }

    /// Makes everything appended so far durable.
    pub fn sync(&mut self) -> Result<(), Error> {
        match self.pending_sync()? {
            Some(pending_sync) => self.complete_sync(&pending_sync, pending_sync.sync()),
            None => Ok(()),
        }
    }

    /// Returns a handle for syncing the records appended so far while appends continue, or `None`
    /// if all are durable.
    pub fn pending_sync(&self) -> Result<Option<PendingSync>, Error> {
        self.check_poison()?;
        let active = self.active.as_ref();
        let pending_sync = active.filter(|active| active.synced < active.end);
        Ok(pending_sync.map(|active| PendingSync {
            segment: Arc::clone(&active.segment),
            end: active.end,
        }))
    }

    /// Records the result of [`PendingSync::sync`].
    pub fn complete_sync(
        &mut self,
        pending_sync: &PendingSync,
        result: Result<(), Error>,
    ) -> Result<(), Error> {
        self.poison_on_failure(result)?;
        // If the log has rolled since, the roll has already synced the whole segment.
        if let Some(active) = &mut self.active
            && active.segment.header.number == pending_sync.segment.header.number
        {
            active.synced = active.synced.max(pending_sync.end);
        }
        self.write_end_marker()
    }

    /// Returns the end marker, which the owner should sync periodically and at shutdown.
    pub fn end_marker(&self) -> Option<Arc<EndMarker>> {
        self.end_marker.clone().filter(|_| !self.poisoned)
    }

    fn write_end_marker(&mut self) -> Result<(), Error> {
        // Without an active segment, the position is in a segment that does not exist yet.
        let Some(marker) = self.end_marker().filter(|_| self.active.is_some()) else {
            return Ok(());
        };
        let written = marker.write(self.synced_position());
        self.poison_on_failure(written)
    }

    pub fn reader(&self) -> LogReader {
        LogReader::new(self.live.clone())
    }

    pub fn oldest_segment(&self) -> u64 {
        let numbers = self.live.numbers();
        numbers.map_or(self.next_number, |numbers| *numbers.start())
    }

    /// Closes the files of the segments below `segment`. A read then has to open its file first.
    pub fn close_below(&self, segment: u64) {
        self.live.close_below(segment, &self.disk);
    }

    /// Returns the number of the segment that receives the next record, if that record fits.
    pub fn active_segment(&self) -> u64 {
        let active = self.active.as_ref();
        active.map_or(self.next_number, |active| active.segment.header.number)
    }

    /// Returns a lower bound on the position of all future records.
    pub fn position(&self) -> Position {
        let offset = self.active.as_ref().map_or(0, |active| active.end as u32);
        Position {
            segment: self.active_segment(),
            offset,
        }
    }

    /// Returns the end of the valid blocks that the log had when it was opened.
    pub fn recovered_end(&self) -> Position {
        self.recovered_end
    }

    /// Returns the position before which every record is durable.
    pub fn synced_position(&self) -> Position {
        let offset = self
            .active
            .as_ref()
            .map_or(0, |active| active.synced as u32);
        Position {
            segment: self.active_segment(),
            offset,
        }
    }

    /// Returns the total size of the segment files, excluding spares.
    pub fn bytes_in_use(&self) -> u64 {
        self.live.bytes_from(0)
    }

    /// Changes [`LogOptions::max_retained_bytes`].
    pub fn set_max_retained_bytes(&mut self, bytes: u64) {
        self.options.max_retained_bytes = bytes;
    }

    /// Starts a segment in a file that has never held records, and returns its number. Once the
    /// earlier segments are released, no file holds anything that was written before.
    ///
    /// Deletes one spare file per call, so that appends can proceed in between, and returns `None`
    /// while more remain.
    pub fn roll_to_new_file(&mut self) -> Result<Option<u64>, Error> {
        self.check_poison()?;
        self.erase_below = self.next_number;
        let remaining = self.spares.count().saturating_sub(1);
        let rolled = self
            .spares
            .remove_excess(remaining)
            .and_then(|_| match remaining {
                0 => self.roll().map(|()| Some(self.erase_below)),
                _ => Ok(None),
            });
        self.poison_on_failure(rolled)
    }

    /// Restores the effect of a [`SharedLog::roll_to_new_file`] from before a restart, which
    /// returned `segment`. No segment may have been released since the log was opened.
    pub fn resume_erasure(&mut self, segment: u64) {
        self.erase_below = segment;
    }

    /// Returns true if `segment` precedes the last [`SharedLog::roll_to_new_file`].
    pub fn is_being_erased(&self, segment: u64) -> bool {
        segment < self.erase_below
    }

    /// Releases all segments below `segment`, except the newest one.
    #[cfg(test)]
    pub fn release_below(&mut self, segment: u64) -> Result<(), Error> {
        while self.release_next(segment)?.is_some() {}
        while self.remove_excess_spare()?.is_some() {}
        Ok(())
    }

    /// Releases the oldest segment if it is below `segment` and is not the newest. Syncs first,
    /// because the unsynced records may be the ones that replace the released ones.
    pub fn release_next(&mut self, segment: u64) -> Result<Option<ReleasedSegment>, Error> {
        let released = self.sync().and_then(|()| self.release(segment));
        self.poison_on_failure(released)
    }

    fn release(&mut self, segment: u64) -> Result<Option<ReleasedSegment>, Error> {
        let Some((oldest, newest)) = self.live.numbers().map(RangeInclusive::into_inner) else {
            return Ok(None);
        };
        if oldest >= segment.min(newest) {
            return Ok(None);
        }

        // Hide the segment from readers first, because a spare file can become another segment.
        let len = self.live.remove(oldest).unwrap_or(0);
        let keep = if self.is_being_erased(oldest) {
            0
        } else {
            self.spares_to_keep()
        };
        let file = self.spares.recycle(&segment::name(oldest), len, keep)?;
        Ok(Some(ReleasedSegment { _file: file }))
    }

    /// Removes one spare if there are more than the options and the free space allow.
    pub fn remove_excess_spare(&mut self) -> Result<Option<ReleasedSegment>, Error> {
        if self.poisoned || self.spares.count() <= 1 {
            return Ok(None);
        }
        let removed = self.spares.remove_excess(self.spares_to_keep());
        let file = self.poison_on_failure(removed)?;
        Ok(file.map(|file| ReleasedSegment { _file: Some(file) }))
    }

    fn spares_to_keep(&self) -> usize {
        let options = &self.options;
        let free_bytes = self.spares.free_bytes();
        // On a full disk, sealing needs the space of a released segment to release the next one.
        if free_bytes < 2 * options.segment_bytes {
            return 1;
        }
        let more = if free_bytes > options.max_retained_bytes {
            options
                .max_retained_bytes
                .saturating_sub(self.bytes_in_use())
                / options.segment_bytes
        } else {
            0
        };
        options.spare_segments.max(more as usize).max(1)
    }

    /// Divides records into blocks. Also returns the encoded length of each record.
    fn plan(&self, records: &[RecordRef<'_>]) -> Result<(Vec<PlannedBlock>, Vec<u32>), Error> {
        let limit_bytes = self.options.segment_bytes - SEGMENT_HEADER_LEN - BLOCK_HEADER_LEN as u64;
        let mut planned: Vec<PlannedBlock> = Vec::new();
        let mut lens = Vec::with_capacity(records.len());
        // The space left for the current block, or 0 if there is no block yet.
        let mut remaining_bytes = 0;

        for (i, record) in records.iter().enumerate() {
            let record_bytes = format::record_len(*record);
            if record_bytes > limit_bytes {
                return Err(Error::TooLarge {
                    record_bytes,
                    limit_bytes,
                });
            }
            // The cast is safe, because the segment size fits in 32 bits.
            lens.push(record_bytes as u32);

            match planned.last_mut() {
                Some(block) if record_bytes <= remaining_bytes => {
                    block.records.end = i + 1;
                    block.body_len += record_bytes;
                }
                last => {
                    remaining_bytes = match (last, &self.active) {
                        (None, Some(active)) => active.remaining_bytes(),
                        _ => 0,
                    };
                    let roll = record_bytes > remaining_bytes;
                    if roll {
                        remaining_bytes = limit_bytes;
                    }
                    planned.push(PlannedBlock {
                        records: i..i + 1,
                        body_len: record_bytes,
                        roll,
                    });
                }
            }
            remaining_bytes -= record_bytes;
        }
        Ok((planned, lens))
    }

    fn write_block(
        &mut self,
        records: &[RecordRef<'_>],
        lens: &[u32],
        body_len: u64,
        locations: &mut Vec<RecordLocation>,
    ) -> Result<(), Error> {
        let Some(active) = &mut self.active else {
            return Err(Error::Poisoned);
        };
        let segment = &active.segment;
        let header = BlockHeader {
            salt: segment.header.salt,
            number: segment.header.number,
            offset: active.end as u32,
            synced: active.synced as u32,
            records: records.len() as u32,
            body_len: body_len as u32,
        };

        let seed = segment.header.record_seed();
        let buffer = &mut self.buffer;
        buffer.clear();
        buffer.reserve(BLOCK_HEADER_LEN + body_len as usize + PAGE_BYTES as usize);
        buffer.extend_from_slice(&header.encode());
        for (record, len) in records.iter().zip(lens) {
            let start = buffer.len();
            format::encode_record(*record, *len, seed, buffer);
            locations.push(RecordLocation {
                position: Position {
                    segment: segment.header.number,
                    offset: active.end as u32 + start as u32,
                },
                len: *len,
            });
        }

        let end = active.end + format::align(buffer.len() as u64);
        // The next block overwrites this padding.
        buffer.resize((end.next_multiple_of(PAGE_BYTES) - active.end) as usize, 0);
        segment
            .file
            .write_at(buffer, active.end)
            .map_err(|error| Error::io("write", &segment.name, &error))?;
        active.end = end;

        if buffer.capacity() > MAX_REUSED_BUFFER_BYTES {
            *buffer = Vec::new();
        }
        Ok(())
    }

    /// Closes the active segment and starts the next one.
    fn roll(&mut self) -> Result<(), Error> {
        self.sync()?;
        if let Some(active) = &self.active {
            self.previous_end = active.end as u32;
        }
        let number = self.next_number;
        let name = segment::name(number);
        let file = self.spares.take(&name)?;
        let header = SegmentHeader {
            number,
            salt: mix(self.salt_seed ^ mix(number)),
            previous_end: self.previous_end,
        };
        file.write_at(&header.encode(), 0)
            .map_err(|error| Error::io("write", &name, &error))?;
        let len = self.options.segment_bytes;
        let segment = Arc::new(Segment::new(name, header, len, file));
        segment.sync()?;
        self.live.push(Arc::clone(&segment));
        self.active = Some(ActiveSegment {
            segment,
            synced: SEGMENT_HEADER_LEN,
            end: SEGMENT_HEADER_LEN,
        });
        self.next_number += 1;
        self.write_end_marker()?;
        match self.spares.ensure(1) {
            Err(error @ Error::Full { .. }) => {
                warn!(%error, "cannot preallocate the next log segment");
                Ok(())
            }
            reserved => reserved,
        }
    }

    fn check_poison(&self) -> Result<(), Error> {
        if self.poisoned {
            Err(Error::Poisoned)
        } else {
            Ok(())
        }
    }

    /// Poisons the log after an I/O error. A failed sync must not be retried, because the kernel
    /// may have dropped the pages, and nothing may be written after a possibly torn block.
    fn poison_on_failure<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        if matches!(result, Err(Error::Io { .. })) {
            self.poisoned = true;
        }
        result
    }
}

impl ActiveSegment {
    /// Returns the space available for the records of one more block.
    fn remaining_bytes(&self) -> u64 {
        let used = self.end + BLOCK_HEADER_LEN as u64;
        self.segment.len.saturating_sub(used)
    }
}

/// SplitMix64's finalizer: different numbers give different salts under any seed.
fn mix(x: u64) -> u64 {
    let x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}
