//! Reads entries by their place, beside the writer.

use super::blocks::refuse;
use super::format::{self, NoRecord};
use super::segment::{Live, Segment};
use super::{Error, Located, Record};
use millrace_common::ports::GroupId;
use bytes::{Bytes, BytesMut};
use raft::eraftpb::Entry;
use rustix::io::Errno;
use std::sync::Arc;

/// Neighbours with at most so much between them are read in one go: what is there then is other groups' entries.
const GAP_BYTES: u64 = 16 * 1024;
/// One read is at most so long, unless a single entry is longer: what was read is still in the processor's cache when it is checked and copied.
const READ_BYTES: u64 = 128 << 10;

/// A handle for many threads; it holds no lock while it reads.
#[derive(Clone)]
pub struct LogReader {
    live: Live,
}

impl LogReader {
    pub(super) fn new(live: Live) -> LogReader {
        LogReader { live }
    }

    /// The sizes of all segments' files, as the writer counts them: whoever asks need not wait for it.
    pub fn bytes_in_use(&self) -> u64 {
        self.live.bytes()
    }

    /// The entry at `located`, which must be entry `index` of `group`.
    pub fn read(&self, located: Located, group: GroupId, index: u64) -> Result<Entry, Error> {
        let segment = self.segment(located)?;
        let offset = located.position.offset;
        let bytes = self.bytes(&segment, u64::from(offset), located.len)?;
        self.entry(&segment, located, &bytes, 0, group, index)
    }

    /// Calls `see` with the data of entries of `group`, each of which has its index and its place, until it wants no more. Those that
    /// lie close together are read in one go.
    pub fn read_run(
        &self,
        run: &[(u64, Located)],
        group: GroupId,
        see: &mut dyn FnMut(Bytes) -> bool,
    ) -> Result<(), Error> {
        let mut buffer = BytesMut::new();
        let mut rest = run;
        while let Some((_, first)) = rest.first() {
            let segment = self.segment(*first)?;
            let start = u64::from(first.position.offset);
            let (count, end) = adjacent(rest);
            let len = (end - start) as usize;
            if buffer.len() < len {
                buffer.resize(len, 0);
            }
            let (together, behind) = rest.split_at(count);
            if let Err(error) = self.fill(&segment, start, &mut buffer[..len]) {
                if count == 1 {
                    return Err(error);
                }
                // What cannot be read may be another group's.
                for (index, located) in together {
                    if !see(self.read(*located, group, *index)?.data) {
                        return Ok(());
                    }
                }
                rest = behind;
                continue;
            }
            let bytes = buffer.freeze();
            for (index, located) in together {
                let at = (u64::from(located.position.offset) - start) as usize;
                let entry = self.entry(&segment, *located, &bytes, at, group, *index)?;
                if !see(entry.data) {
                    return Ok(());
                }
            }
            // Unless somebody kept an entry.
            buffer = bytes.try_into_mut().unwrap_or_default();
            rest = behind;
        }
        Ok(())
    }

    fn segment(&self, located: Located) -> Result<Arc<Segment>, Error> {
        let segment = located.position.segment;
        self.live.get(segment).ok_or(Error::Gone { segment })
    }

    fn bytes(&self, segment: &Segment, offset: u64, len: u32) -> Result<Bytes, Error> {
        let mut bytes = vec![0; len as usize];
        self.fill(segment, offset, &mut bytes)?;
        Ok(Bytes::from(bytes))
    }

    fn fill(&self, segment: &Segment, offset: u64, bytes: &mut [u8]) -> Result<(), Error> {
        let len = bytes.len() as u64;
        if offset.saturating_add(len) > segment.len {
            let reason = format!("{len} bytes reach beyond the end of the segment");
            return Err(self.blame(segment, Error::corrupt(&segment.name, offset, reason)));
        }
        match segment.file.read_at(bytes, offset) {
            Ok(()) => Ok(()),
            // A sector that the disk has lost.
            Err(error) if error.raw_os_error() == Some(Errno::IO.raw_os_error()) => {
                let reason = format!("it cannot be read: {error}");
                Err(self.blame(segment, Error::corrupt(&segment.name, offset, reason)))
            }
            Err(error) => Err(self.blame(segment, Error::io("read", &segment.name, &error))),
        }
    }

    /// Checks and decodes the entry that begins at `at` in `bytes`.
    fn entry(
        &self,
        segment: &Segment,
        located: Located,
        bytes: &Bytes,
        at: usize,
        group: GroupId,
        index: u64,
    ) -> Result<Entry, Error> {
        let record = format::check_record(bytes, at, segment.header.record_seed())
            .and_then(|range| match range.len() == located.len as usize {
                true => format::decode_checked(&bytes.slice(range)),
                false => Err(NoRecord::Invalid("the record has another length")),
            })
            .and_then(|record| match record {
                Record::Entry { group: g, entry } if g == group && entry.index == index => {
                    Ok(entry)
                }
                _ => Err(NoRecord::Invalid("the record is not the entry asked for")),
            });
        let offset = u64::from(located.position.offset);
        record.map_err(|fault| self.blame(segment, refuse(&segment.name, offset, fault)))
    }

    /// The file of a segment that was released meanwhile may be another segment's by now: then nothing is wrong with it.
    fn blame(&self, segment: &Segment, error: Error) -> Error {
        let segment = segment.header.number;
        match self.live.get(segment) {
            Some(_) => error,
            None => Error::Gone { segment },
        }
    }
}

/// How many of the leading places are read in one go, and where the last of them ends.
fn adjacent(run: &[(u64, Located)]) -> (usize, u64) {
    let place = |l: &Located| {
        let start = u64::from(l.position.offset);
        (l.position.segment, start, start + u64::from(l.len))
    };
    let mut count = 0;
    let mut read = None;
    for (_, located) in run {
        let (segment, start, end) = place(located);
        match read {
            None => read = Some((segment, start, end)),
            Some((s, from, to))
                if s == segment
                    && start >= to
                    && start - to <= GAP_BYTES
                    && end - from <= READ_BYTES =>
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
    use crate::disk::TwinDisk;
    use crate::log::{LogOptions, SharedLog};
    use std::convert::Infallible;

    fn entry(index: u64) -> Record {
        let entry = Entry {
            index,
            data: Bytes::from(vec![index as u8; 3000]),
            ..Entry::default()
        };
        let group = GroupId(1);
        Record::Entry { group, entry }
    }

    #[test]
    fn a_file_that_is_recycled_during_a_read_is_not_called_damaged() {
        let options = LogOptions {
            segment_bytes: 8192,
            spare_segments: 2,
            kept_bytes: 0,
        };
        let disk = Arc::new(TwinDisk::new());
        let opened = SharedLog::open(disk, options, 1, &mut |_, _| Ok::<(), Infallible>(()));
        let mut log = opened.unwrap();
        let located = log.append(&[entry(1)]).unwrap()[0];
        let reader = log.reader();
        let segment = reader.segment(located).unwrap();
        for index in 2..6 {
            log.append(&[entry(index)]).unwrap();
        }
        log.release_below(log.active_segment()).unwrap();
        log.append(&[entry(6)]).unwrap();
        log.append(&[entry(7)]).unwrap();
        let offset = u64::from(located.position.offset);
        let bytes = reader.bytes(&segment, offset, located.len).unwrap();
        assert!(bytes.ends_with(&[7]), "the file was not recycled");
        let read = reader.entry(&segment, located, &bytes, 0, GroupId(1), 1);
        assert_eq!(read, Err(Error::Gone { segment: 1 }));
    }
}
