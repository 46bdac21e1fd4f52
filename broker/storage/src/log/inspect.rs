//! Read-only access to one segment file, for tools. It works while a broker writes the file, and
//! continues past corruption.

use super::blocks::{BlockRead, BlockReader};
use super::format::{
    self, SEGMENT_HEADER_LEN, SEGMENT_HEADER_USED, SegmentHeader, SegmentHeaderError,
};
use super::recovery::{read, scan_block_headers};
use super::segment::{self, FileName, LiveSegments, Segment};
use super::{Error, LogReader, Position, Record, RecordLocation, end_marker};
use crate::disk::DiskFile;
use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A segment file opened read-only.
pub struct SegmentFile {
    pub path: PathBuf,
    segment: Segment,
    /// The offset at which the blocks end, if the next segment's header records it.
    closed_at: Option<u64>,
    /// The offset that the end marker records for this segment, or 0.
    synced_end: u64,
    has_header: bool,
}

/// The problems found while scanning a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SegmentFindings {
    /// The position and cause of each corruption.
    pub corruptions: Vec<Corruption>,
    pub torn_tail: Option<TornTail>,
}

/// Partly written bytes at the end of a segment. The broker truncates them at its next start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The position in the file at which the valid blocks end.
    pub position: u64,
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corruption {
    pub position: u64,
    pub reason: String,
}

/// The reason why a file could not be opened as a segment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    #[error("not a segment of a shared log")]
    NotASegment,
    #[error("it is a spare segment and holds no records")]
    Spare,
    #[error(transparent)]
    Log(#[from] Error),
}

impl SegmentFile {
    /// Opens a segment file. A corrupt header is tolerated if the file has a segment's name and
    /// contains blocks with that segment number.
    pub fn open(path: &Path) -> Result<SegmentFile, OpenError> {
        let name = path.file_name().and_then(|name| name.to_str());
        let number_from_name = match name.and_then(segment::parse_name) {
            Some(FileName::Segment(number)) => Some(number),
            Some(FileName::Spare(_)) => return Err(OpenError::Spare),
            None => None,
        };

        let display_path = path.display().to_string();
        let io = |action| {
            let display_path = display_path.clone();
            move |error: io::Error| Error::io(action, &display_path, &error)
        };
        let file = File::open(path).map_err(io("open"))?;
        let len = file.metadata().map_err(io("stat"))?.len();

        let mut bytes = [0; SEGMENT_HEADER_USED];
        if len >= SEGMENT_HEADER_LEN {
            file.read_exact_at(&mut bytes, 0).map_err(io("read"))?;
        }
        let decoded = match SegmentHeader::decode(&bytes) {
            Ok(header) => Some(header),
            Err(SegmentHeaderError::Invalid) => None,
            Err(SegmentHeaderError::UnknownVersion(version)) => {
                let file = display_path.clone();
                return Err(Error::UnknownVersion { file, version }.into());
            }
        };
        let guessed = || {
            Some(SegmentHeader {
                number: number_from_name?,
                salt: 0,
                previous_end: 0,
            })
        };
        let header = decoded.or_else(guessed).ok_or(OpenError::NotASegment)?;

        let len = len.min(u64::from(u32::MAX));
        let mut segment = Segment::new(
            display_path.clone(),
            header,
            len,
            Arc::new(ReadOnlyFile(file)),
        );
        if decoded.is_none() {
            let mut salt = None;
            scan_block_headers(&segment, SEGMENT_HEADER_LEN, None, &mut |block| {
                salt.get_or_insert(block.salt);
            })?;
            segment.header.salt = salt.ok_or(OpenError::NotASegment)?;
        }

        // Find where the records should end, from the next segment's header and the end marker.
        let number = segment.header.number;
        let closed_at = number.checked_add(1).and_then(|next| {
            let successor = path.with_file_name(segment::name(next));
            let header = header_of(&File::open(successor).ok()?)?;
            (header.number == next).then_some(u64::from(header.previous_end))
        });
        let marker = end_marker_next_to(path).filter(|marker| marker.segment == number);
        Ok(SegmentFile {
            path: path.to_owned(),
            segment,
            closed_at,
            synced_end: marker.map_or(0, |marker| u64::from(marker.offset)),
            has_header: decoded.is_some(),
        })
    }

    pub fn number(&self) -> u64 {
        self.segment.header.number
    }

    /// Visits all intact records in order, including those after corruption.
    pub fn visit(
        &self,
        visit: &mut dyn FnMut(RecordLocation, Record),
    ) -> Result<SegmentFindings, Error> {
        let mut findings = SegmentFindings::default();
        if !self.has_header {
            findings.add_corruption(0, "the segment's header is invalid");
        }

        let segment = &self.segment;
        let mut limit = segment.len;
        if let Some(end) = self.closed_at {
            if end > segment.len {
                let reason = format!(
                    "the file ends here, but the next segment's header says that its records end \
                     at {end}"
                );
                findings.add_corruption(segment.len, &reason);
            }
            limit = limit.min(end);
        } else if self.synced_end > segment.len {
            let reason = format!(
                "the file ends here, but was synced up to {}",
                self.synced_end
            );
            findings.add_corruption(segment.len, &reason);
        }

        let blocks = BlockReader {
            file: &segment.name,
            header: segment.header,
            limit,
            read: &|offset, len| read(segment, offset, len),
        };
        let mut at = SEGMENT_HEADER_LEN;
        while at < limit {
            let (fault, reason) = match blocks.at(at) {
                Ok(BlockRead::Block(block)) => {
                    for (offset, len, record) in block.records {
                        let segment = segment.header.number;
                        let position = Position { segment, offset };
                        visit(RecordLocation { position, len }, record);
                    }
                    at = block.next;
                    continue;
                }
                Ok(BlockRead::Invalid { at, reason }) => (at, reason.to_owned()),
                Err(Error::Corrupt { offset, reason, .. }) => (offset, reason),
                Err(Error::UnknownKind { offset, kind, .. }) => {
                    (offset, format!("a record of unknown kind {kind}"))
                }
                Err(error) => return Err(error),
            };
            let Some(next) = self.skip_invalid_block(at, fault, reason, &mut findings)? else {
                break;
            };
            at = next;
        }

        if !findings.corruptions.is_empty() {
            self.check_not_recycled()?;
        }
        Ok(findings)
    }

    /// Classifies the unreadable block at `at` as corruption or a torn tail, and adds it to
    /// `findings`. Returns the offset of the next intact block header, if scanning can continue.
    fn skip_invalid_block(
        &self,
        at: u64,
        fault: u64,
        reason: String,
        findings: &mut SegmentFindings,
    ) -> Result<Option<u64>, Error> {
        let mut next = None;
        let mut synced = self.synced_end;
        let mut end = 0;
        let salt = self.segment.header.salt;
        scan_block_headers(&self.segment, at, Some(salt), &mut |block| {
            let offset = u64::from(block.offset);
            if offset > at {
                next.get_or_insert(offset);
            }
            synced = synced.max(u64::from(block.synced));
            end = end.max(block.end());
        })?;
        // Same rule as in recovery: data that is known to have been durable cannot be torn.
        if self.closed_at.is_some() || synced > at {
            findings.add_corruption(fault, &reason);
            return Ok(next);
        }
        if end > at {
            findings.torn_tail = Some(TornTail {
                position: at,
                bytes: end.min(self.segment.len) - at,
            });
        }
        Ok(None)
    }

    /// Fails with `SegmentReleased` if a running broker has recycled the file, because the findings
    /// are then not real corruption.
    fn check_not_recycled(&self) -> Result<(), Error> {
        let mut bytes = [0; SEGMENT_HEADER_USED];
        let file = &self.segment.file;
        file.read_at(&mut bytes, 0)
            .map_err(|error| Error::io("read", &self.segment.name, &error))?;
        match SegmentHeader::decode(&bytes) {
            Ok(header) if header != self.segment.header => Err(Error::SegmentReleased {
                segment: self.number(),
            }),
            _ => Ok(()),
        }
    }

    /// Reads the record at a location reported by [`SegmentFile::visit`].
    pub fn record(&self, location: RecordLocation) -> Result<Record, Error> {
        let offset = u64::from(location.position.offset);
        let bytes = read(&self.segment, offset, location.len as usize)?;
        format::check_record(&bytes, 0, self.segment.header.record_seed())
            .and_then(|range| format::decode_checked(&bytes.slice(range)))
            .map_err(|fault| super::blocks::record_error(&self.segment.name, offset, fault))
    }
}

/// Returns a reader for the segments `numbers` of the log in `directory`. It omits the segments
/// that cannot be opened, and also returns the error of the first of those.
pub fn open_reader(directory: &Path, numbers: RangeInclusive<u64>) -> (LogReader, Option<Error>) {
    let live = LiveSegments::default();
    let mut first_error = None;
    for number in numbers {
        let name = segment::name(number);
        match SegmentFile::open(&directory.join(&name)) {
            Ok(file) => live.push(Arc::new(file.segment)),
            Err(error) => {
                first_error.get_or_insert(match error {
                    OpenError::Log(error) => error,
                    error => Error::corrupt(&name, 0, error.to_string()),
                });
            }
        }
    }
    (LogReader::new(live), first_error)
}

impl SegmentFindings {
    fn add_corruption(&mut self, position: u64, reason: &str) {
        let reason = reason.to_owned();
        self.corruptions.push(Corruption { position, reason });
    }
}

fn end_marker_next_to(segment: &Path) -> Option<Position> {
    let file = File::open(segment.with_file_name(end_marker::FILE)).ok()?;
    let mut bytes = [0; end_marker::LEN];
    file.read_exact_at(&mut bytes, 0).ok()?;
    end_marker::decode(&bytes)
}

fn header_of(file: &File) -> Option<SegmentHeader> {
    let mut bytes = [0; SEGMENT_HEADER_USED];
    file.read_exact_at(&mut bytes, 0).ok()?;
    SegmentHeader::decode(&bytes).ok()
}

/// A `DiskFile` that rejects all writes.
struct ReadOnlyFile(File);

impl DiskFile for ReadOnlyFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn write_at(&self, _bytes: &[u8], _offset: u64) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    fn sync(&self) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }
}
