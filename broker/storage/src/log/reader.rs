//! Reads entries by location, concurrently with the writer.

use super::blocks::{BlockRead, BlockReader, record_error};
use super::format::{self, RecordError};
use super::recovery::scan_block_headers;
use super::segment::{LiveSegments, Segment};
use super::{Error, Position, Record, RecordLocation};
use bytes::Bytes;
use millrace_common::ports::{Index, RaftGroupId};
use millrace_wire::buffer::PooledBuffer;
use raft::eraftpb::Entry;
use rustix::io::Errno;
use std::ops::Range;
use std::sync::Arc;

/// Entries at most this far apart are fetched in one read. The gaps hold other groups' entries.
const MAX_GAP_BYTES: u64 = 16 * 1024;
/// Limits one read, unless a single entry is larger, so that the data is still in the CPU cache
/// when it is verified and copied.
const MAX_READ_BYTES: u64 = 128 << 10;

/// A read handle that threads can share. It holds no lock during I/O.
#[derive(Clone)]
pub struct LogReader {
    live: LiveSegments,
}

impl LogReader {
    pub(super) fn new(live: LiveSegments) -> LogReader {
        LogReader { live }
    }

    /// Returns the total size of the segment files from `segment` on, without waiting for the
    /// writer.
    pub fn bytes_from(&self, segment: u64) -> u64 {
        self.live.bytes_from(segment)
    }

    /// Returns the number of the oldest segment, without waiting for the writer.
    pub fn oldest_segment(&self) -> Option<u64> {
        self.live.numbers().map(|numbers| *numbers.start())
    }

    pub(crate) fn segment_len(&self, segment: u64) -> Option<u64> {
        self.live.len_of(segment)
    }

    /// Frees the space of `holes` in a segment that is not replayed.
    pub(crate) fn punch_holes(&self, segment: u64, holes: &[Range<u64>]) -> Result<(), Error> {
        let segment = self.live.open(segment)?;
        let punched = holes
            .iter()
            .try_for_each(|hole| segment.file.punch_hole(hole.clone()));
        punched.map_err(|error| Error::io("punch a hole into", &segment.name, &error))
    }

    /// Returns whether `location` is before the valid end of its segment, without reading it.
    pub fn contains(&self, location: RecordLocation) -> bool {
        let Position { segment, offset } = location.position;
        let Some(len) = self.live.len_of(segment) else {
            return false;
        };
        let valid_end = self.live.valid_end(segment).map_or(len, u64::from);
        u64::from(offset) + u64::from(location.len) <= valid_end
    }

    /// Returns the newest segment from `first` on in which a read has found corruption, and the
    /// error.
    pub fn newest_corrupt_segment(&self, first: u64) -> Option<(u64, Error)> {
        self.live.newest_corrupt(first)
    }

    /// Verifies the block at `at` as a replay would, and returns the position of the next block.
    /// Returns `None` at `synced`, which is the end of the log's durable blocks.
    pub fn verify_block(&self, at: Position, synced: Position) -> Result<Option<Position>, Error> {
        let at = Position {
            offset: at.offset.max(format::SEGMENT_HEADER_LEN as u32),
            ..at
        };
        if at >= synced {
            return Ok(None);
        }
        let number = at.segment;
        let segment = self.live.open(number)?;

        let end = self.live.valid_end(number).unwrap_or(synced.offset);
        if at.offset >= end {
            return Ok(Some(Position {
                segment: number + 1,
                offset: 0,
            }));
        }

        let blocks = BlockReader {
            file: &segment.name,
            header: segment.header,
            limit: end.into(),
            read: &|offset, len| self.bytes(&segment, offset, len as u32),
        };
        match blocks.at(at.offset.into())? {
            BlockRead::Block(block) => Ok(Some(Position {
                offset: block.next as u32,
                ..at
            })),
            BlockRead::Invalid { at, reason } => {
                Err(self.classify_error(&segment, Error::corrupt(&segment.name, at, reason)))
            }
        }
    }

    /// Visits the records of a segment's intact blocks.
    pub fn scan_segment(&self, number: u64, visit: &mut dyn FnMut(RecordLocation, Record)) {
        let Ok(segment) = self.live.open(number) else {
            return;
        };
        let blocks = BlockReader {
            file: &segment.name,
            header: segment.header,
            limit: segment.len,
            read: &|offset, len| self.bytes(&segment, offset, len as u32),
        };
        let from = format::SEGMENT_HEADER_LEN;
        let salt = Some(segment.header.salt);
        let scanned = scan_block_headers(&segment, from, salt, &mut |header| {
            if let Ok(BlockRead::Block(block)) = blocks.at(u64::from(header.offset)) {
                for (offset, len, record) in block.records {
                    let position = Position {
                        segment: number,
                        offset,
                    };
                    visit(RecordLocation { position, len }, record);
                }
            }
        });
        if let Err(error) = scanned {
            tracing::warn!(%error, "skipping the unreadable rest of a log segment");
        }
    }

    /// Reads the data of the run index at `location`, which must belong to `group`.
    pub fn read_run_index(
        &self,
        location: RecordLocation,
        group: RaftGroupId,
    ) -> Result<Bytes, Error> {
        let segment = self.segment(location)?;
        let bytes = self.bytes(&segment, u64::from(location.position.offset), location.len)?;
        self.record(&segment, location, &bytes, 0, |record| match record {
            Record::RunIndex { group: owner, data } if owner == group => Some(data),
            _ => None,
        })
    }

    /// Reads the entry at `location`, which must be entry `index` of `group`.
    pub fn read(
        &self,
        location: RecordLocation,
        group: RaftGroupId,
        index: Index,
    ) -> Result<Entry, Error> {
        let segment = self.segment(location)?;
        let offset = location.position.offset;
        let bytes = self.bytes(&segment, u64::from(offset), location.len)?;
        self.entry(&segment, location, &bytes, 0, group, index)
    }

    /// Like [`LogReader::read`], but never waits for the disk. Returns `None` if the entry is not
    /// in the page cache, or if `read` would fail.
    pub fn read_cached(
        &self,
        location: RecordLocation,
        group: RaftGroupId,
        index: Index,
    ) -> Option<Entry> {
        let segment = self.live.get(location.position.segment)?;
        let mut bytes = PooledBuffer::for_overwrite(location.len as usize);
        let offset = u64::from(location.position.offset);
        segment
            .file
            .read_cached_at(&mut bytes, offset)
            .then_some(())?;
        self.entry(&segment, location, &bytes.freeze(), 0, group, index)
            .ok()
    }

    /// Returns whether the first byte at `location` is in the page cache.
    pub fn is_cached(&self, location: RecordLocation) -> bool {
        let offset = u64::from(location.position.offset);
        self.live
            .get(location.position.segment)
            .is_some_and(|segment| segment.file.read_cached_at(&mut [0], offset))
    }

    /// Asks the disk for all of `entries` at once, so that reading them need not wait for each in
    /// turn.
    pub fn prefetch(&self, entries: &[(Index, RecordLocation)]) {
        let by_segment =
            entries.chunk_by(|(_, a), (_, b)| a.position.segment == b.position.segment);
        for mut rest in by_segment {
            let Ok(segment) = self.segment(rest[0].1) else {
                return;
            };
            while let Some((_, first)) = rest.first() {
                let (count, end) = adjacent(rest);
                segment.file.prefetch(first.position.offset.into()..end);
                rest = &rest[count..];
            }
        }
    }

    /// Calls `visit` with the data of each of `entries` (index and location) until it returns
    /// false. Entries that are close together are fetched in one read.
    pub fn read_entries(
        &self,
        entries: &[(Index, RecordLocation)],
        group: RaftGroupId,
        visit: &mut dyn FnMut(Bytes) -> bool,
    ) -> Result<(), Error> {
        let mut rest = entries;
        let mut opened: Option<Arc<Segment>> = None;
        while let Some((_, first)) = rest.first() {
            let segment = match opened {
                Some(ref segment) if segment.header.number == first.position.segment => segment,
                _ => opened.insert(self.segment(*first)?),
            };
            let start = u64::from(first.position.offset);
            let (count, end) = adjacent(rest);
            let mut buffer = PooledBuffer::for_overwrite((end - start) as usize);

            let (together, remaining) = rest.split_at(count);
            if let Err(error) = self.fill(segment, start, &mut buffer) {
                if count == 1 {
                    return Err(error);
                }
                // The unreadable bytes may belong to another group, so read the entries one by one.
                for (index, location) in together {
                    if !visit(self.read(*location, group, *index)?.data) {
                        return Ok(());
                    }
                }
                rest = remaining;
                continue;
            }

            let bytes = buffer.freeze();
            for (index, location) in together {
                let at = (u64::from(location.position.offset) - start) as usize;
                let entry = self.entry(segment, *location, &bytes, at, group, *index)?;
                if !visit(entry.data) {
                    return Ok(());
                }
            }
            rest = remaining;
        }
        Ok(())
    }

    fn segment(&self, location: RecordLocation) -> Result<Arc<Segment>, Error> {
        self.live.open(location.position.segment)
    }

    fn bytes(&self, segment: &Segment, offset: u64, len: u32) -> Result<Bytes, Error> {
        let mut bytes = PooledBuffer::for_overwrite(len as usize);
        self.fill(segment, offset, &mut bytes)?;
        Ok(bytes.freeze())
    }

    fn fill(&self, segment: &Segment, offset: u64, bytes: &mut [u8]) -> Result<(), Error> {
        let len = bytes.len() as u64;
        if offset.saturating_add(len) > segment.len {
            let reason = format!("a read of {len} bytes extends past the end of the segment");
            return Err(self.classify_error(segment, Error::corrupt(&segment.name, offset, reason)));
        }
        match segment.file.read_at(bytes, offset) {
            Ok(()) => Ok(()),
            // EIO indicates a bad sector, which counts as corruption.
            Err(error) if error.raw_os_error() == Some(Errno::IO.raw_os_error()) => {
                let reason = format!("unreadable sector: {error}");
                Err(self.classify_error(segment, Error::corrupt(&segment.name, offset, reason)))
            }
            Err(error) => {
                Err(self.classify_error(segment, Error::io("read", &segment.name, &error)))
            }
        }
    }

    /// Verifies and decodes the entry at offset `at` in `bytes`.
    fn entry(
        &self,
        segment: &Segment,
        location: RecordLocation,
        bytes: &Bytes,
        at: usize,
        group: RaftGroupId,
        index: Index,
    ) -> Result<Entry, Error> {
        self.record(segment, location, bytes, at, |record| match record {
            Record::Entry { group: g, entry } if g == group && entry.index == index => Some(entry),
            _ => None,
        })
    }

    /// Verifies and decodes the record at offset `at` in `bytes`. `expect` returns `None` if it is
    /// not the requested record.
    fn record<T>(
        &self,
        segment: &Segment,
        location: RecordLocation,
        bytes: &Bytes,
        at: usize,
        expect: impl FnOnce(Record) -> Option<T>,
    ) -> Result<T, Error> {
        let record = format::check_record(bytes, at, segment.header.record_seed())
            .and_then(|range| {
                if range.len() == location.len as usize {
                    format::decode_checked(&bytes.slice(range))
                } else {
                    Err(RecordError::Invalid("the record has an unexpected length"))
                }
            })
            .and_then(|record| {
                expect(record).ok_or(RecordError::Invalid(
                    "the record is not the requested entry",
                ))
            });
        let offset = u64::from(location.position.offset);
        record.map_err(|fault| {
            self.classify_error(segment, record_error(&segment.name, offset, fault))
        })
    }

    /// Replaces `error` with `SegmentReleased` if the segment was released concurrently. Its file
    /// may have been recycled, so the data is not really corrupt. Real corruption is remembered.
    fn classify_error(&self, segment: &Segment, error: Error) -> Error {
        let number = segment.header.number;
        if self.live.len_of(number).is_none() {
            return Error::SegmentReleased { segment: number };
        }

        if let Error::Corrupt { .. } = error {
            segment.corruption.get_or_init(|| error.clone());
        }
        error
    }
}

/// Returns how many leading entries can be fetched in one read, and the offset at which the last of
/// them ends.
fn adjacent(entries: &[(Index, RecordLocation)]) -> (usize, u64) {
    let span = |l: &RecordLocation| {
        let start = u64::from(l.position.offset);
        (l.position.segment, start, start + u64::from(l.len))
    };
    let mut count = 0;
    let mut read = None;
    for (_, location) in entries {
        let (segment, start, end) = span(location);
        match read {
            None => read = Some((segment, start, end)),
            Some((s, from, to))
                if s == segment
                    && start >= to
                    && start - to <= MAX_GAP_BYTES
                    && end - from <= MAX_READ_BYTES =>
            {
                read = Some((s, from, end));
            }
            Some(_) => break,
        }
        count += 1;
    }
    (count, read.map_or(0, |(_, _, end)| end))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::disk::FakeDisk;
    use crate::log::{LogOptions, SharedLog};

    fn entry(index: u64) -> Record {
        let entry = Entry {
            index,
            data: Bytes::from(vec![index as u8; 3000]),
            ..Entry::default()
        };
        let group = RaftGroupId(1);
        Record::Entry { group, entry }
    }

    #[test]
    fn file_recycled_during_a_read_is_not_reported_as_corrupt() {
        let options = LogOptions {
            segment_bytes: 8192,
            spare_segments: 2,
            max_retained_bytes: 0,
        };
        let disk = Arc::new(FakeDisk::new());
        let opened = SharedLog::open(disk, options, 1, Default::default(), &mut |_, _| {
            Ok::<(), !>(())
        });
        let mut log = opened.unwrap();
        let location = log.append(&[entry(1)]).unwrap()[0];
        let reader = log.reader();
        let segment = reader.segment(location).unwrap();
        for index in 2..6 {
            log.append(&[entry(index)]).unwrap();
        }
        log.release_below(log.active_segment()).unwrap();
        log.append(&[entry(6)]).unwrap();
        log.append(&[entry(7)]).unwrap();
        let offset = u64::from(location.position.offset);
        let bytes = reader.bytes(&segment, offset, location.len).unwrap();
        assert!(bytes.ends_with(&[7]), "the file was not recycled");
        let read = reader.entry(&segment, location, &bytes, 0, RaftGroupId(1), Index(1));
        assert_eq!(read, Err(Error::SegmentReleased { segment: 1 }));
    }
}
