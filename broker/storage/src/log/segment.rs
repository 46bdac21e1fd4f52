//! The files of the shared log: their names, the live segments that readers share with the writer,
//! and spare files.

use super::Error;
use super::format::SegmentHeader;
use crate::disk::{Disk, DiskFile};
use parking_lot::{Mutex, RwLock};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

pub(super) fn name(number: u64) -> String {
    format!("{number:020}.log")
}

/// Parses a file name. Returns `None` if the file does not belong to the log.
pub(super) fn parse_name(name: &str) -> Option<FileName> {
    let (number, kind) = name.split_once('.')?;
    if number.len() != 20 || !number.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let number = number.parse().ok()?;
    match kind {
        "log" => Some(FileName::Segment(number)),
        "spare" => Some(FileName::Spare(number)),
        _ => None,
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum FileName {
    Segment(u64),
    Spare(u64),
}

/// A segment with a valid header.
pub(super) struct Segment {
    pub name: String,
    pub header: SegmentHeader,
    pub len: u64,
    pub file: Arc<dyn DiskFile>,
    /// The error of the first failed sync, if any. Locked during each sync.
    failure: Mutex<Option<Error>>,
    /// The first corruption that a read has found in the segment.
    pub corruption: OnceLock<Error>,
}

impl Segment {
    pub(super) fn new(
        name: String,
        header: SegmentHeader,
        len: u64,
        file: Arc<dyn DiskFile>,
    ) -> Segment {
        Segment {
            name,
            header,
            len,
            file,
            failure: Mutex::default(),
            corruption: OnceLock::new(),
        }
    }

    /// Makes all earlier writes durable. Syncs are serialized and a failure is remembered, because
    /// the kernel reports a lost page only once and the next sync would appear to succeed.
    pub(super) fn sync(&self) -> Result<(), Error> {
        let mut failure = self.failure.lock();
        if let Some(error) = &*failure {
            return Err(error.clone());
        }
        let synced = self
            .file
            .sync()
            .map_err(|error| Error::io("sync", &self.name, &error));
        *failure = synced.clone().err();
        synced
    }
}

/// The segments that hold records, by number. The writer adds and removes them, and readers look
/// them up. A long log has thousands, so the files of old ones are opened only for each read.
#[derive(Clone, Default)]
pub(super) struct LiveSegments(Arc<RwLock<BTreeMap<u64, LiveSegment>>>);

struct LiveSegment {
    header: SegmentHeader,
    len: u64,
    /// The total size of the segments that were added before this one, including released ones.
    bytes_before: u64,
    access: SegmentAccess,
}

#[derive(Clone)]
enum SegmentAccess {
    Open(Arc<Segment>),
    Closed(Arc<dyn Disk>),
}

impl LiveSegments {
    /// Adds the newest segment, or replaces it.
    pub(super) fn push(&self, segment: Arc<Segment>) {
        self.insert(segment.header, segment.len, SegmentAccess::Open(segment));
    }

    pub(super) fn push_closed(&self, header: SegmentHeader, len: u64, disk: Arc<dyn Disk>) {
        self.insert(header, len, SegmentAccess::Closed(disk));
    }

    fn insert(&self, header: SegmentHeader, len: u64, access: SegmentAccess) {
        let mut segments = self.0.write();
        let previous = segments.range(..header.number).next_back();
        let bytes_before = previous.map_or(0, |(_, previous)| previous.bytes_before + previous.len);
        let segment = LiveSegment {
            header,
            len,
            bytes_before,
            access,
        };
        segments.insert(header.number, segment);
    }

    /// Removes a segment, and returns its size.
    pub(super) fn remove(&self, number: u64) -> Option<u64> {
        self.0.write().remove(&number).map(|segment| segment.len)
    }

    /// Closes the files of the segments below `number`.
    pub(super) fn close_below(&self, number: u64, disk: &Arc<dyn Disk>) {
        let mut segments = self.0.write();
        for (_, segment) in segments.range_mut(..number).rev() {
            if let SegmentAccess::Closed(_) = segment.access {
                break;
            }
            segment.access = SegmentAccess::Closed(disk.clone());
        }
    }

    /// Returns the numbers of the oldest and the newest segment.
    pub(super) fn numbers(&self) -> Option<RangeInclusive<u64>> {
        let segments = self.0.read();
        Some(*segments.first_key_value()?.0..=*segments.last_key_value()?.0)
    }

    pub(super) fn len_of(&self, number: u64) -> Option<u64> {
        self.0.read().get(&number).map(|segment| segment.len)
    }

    /// Returns where the valid blocks of a segment end, which the next segment's header says.
    pub(super) fn valid_end(&self, number: u64) -> Option<u32> {
        let segments = self.0.read();
        let next = segments.get(&(number + 1))?;
        Some(next.header.previous_end)
    }

    /// Returns a segment whose file is open. Never waits for the disk.
    pub(super) fn get(&self, number: u64) -> Option<Arc<Segment>> {
        match &self.0.read().get(&number)?.access {
            SegmentAccess::Open(segment) => Some(segment.clone()),
            SegmentAccess::Closed(_) => None,
        }
    }

    /// Returns a segment, and opens its file if necessary.
    pub(super) fn open(&self, number: u64) -> Result<Arc<Segment>, Error> {
        let released = Error::SegmentReleased { segment: number };
        let (header, len, access) = match self.0.read().get(&number) {
            Some(segment) => (segment.header, segment.len, segment.access.clone()),
            None => return Err(released),
        };
        let disk = match access {
            SegmentAccess::Open(segment) => return Ok(segment),
            SegmentAccess::Closed(disk) => disk,
        };

        let name = name(number);
        match disk.open(&name) {
            Ok(file) => Ok(Arc::new(Segment::new(name, header, len, file))),
            Err(_) if self.len_of(number).is_none() => Err(released),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Err(Error::corrupt(&name, 0, "the segment is missing"))
            }
            Err(error) => Err(Error::io("open", &name, &error)),
        }
    }

    /// Returns the newest open segment from `first` on in which a read has found corruption, and
    /// the error.
    pub(super) fn newest_corrupt(&self, first: u64) -> Option<(u64, Error)> {
        let segments = self.0.read();
        let mut newest_first = segments.range(first..).rev();
        newest_first.find_map(|(number, segment)| match &segment.access {
            SegmentAccess::Open(open) => Some((*number, open.corruption.get()?.clone())),
            SegmentAccess::Closed(_) => None,
        })
    }

    /// Returns the total size of the segment files whose number is at least `first`.
    pub(super) fn bytes_from(&self, first: u64) -> u64 {
        let segments = self.0.read();
        match (segments.range(first..).next(), segments.last_key_value()) {
            (Some((_, first)), Some((_, last))) => {
                last.bytes_before + last.len - first.bytes_before
            }
            _ => 0,
        }
    }
}

/// Preallocated files that are ready to become segments. Their contents are irrelevant.
pub(super) struct SpareSegments {
    disk: Arc<dyn Disk>,
    segment_bytes: u64,
    /// The numbers in the file names. They are unique but otherwise meaningless.
    numbers: BTreeSet<u64>,
}

impl SpareSegments {
    pub(super) fn new(disk: Arc<dyn Disk>, segment_bytes: u64) -> SpareSegments {
        SpareSegments {
            disk,
            segment_bytes,
            numbers: BTreeSet::new(),
        }
    }

    pub(super) fn count(&self) -> usize {
        self.numbers.len()
    }

    /// Registers an existing spare file. Removes it instead if there are already `keep` spares, or
    /// if its size is wrong because of a crash or a changed segment size.
    pub(super) fn register(&mut self, number: u64, keep: usize) -> Result<(), Error> {
        let name = spare_name(number);
        let len = self
            .disk
            .open(&name)
            .and_then(|file| file.len())
            .map_err(|error| Error::io("open", &name, &error))?;
        if len == self.segment_bytes && self.count() < keep {
            self.numbers.insert(number);
            Ok(())
        } else {
            remove(&*self.disk, &name)
        }
    }

    /// Creates spare files until there are `count`.
    pub(super) fn ensure(&mut self, count: usize) -> Result<(), Error> {
        while self.count() < count {
            let number = self.unused_number();
            let name = spare_name(number);
            match self.disk.create(&name, self.segment_bytes) {
                Ok(_) => self.numbers.insert(number),
                Err(error) => match error.kind() {
                    ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                        return Err(Error::Full {
                            needed_bytes: self.segment_bytes,
                        });
                    }
                    _ => return Err(Error::io("create", &name, &error)),
                },
            };
        }
        Ok(())
    }

    /// Renames a spare to `name` and opens it.
    pub(super) fn take(&mut self, name: &str) -> Result<Arc<dyn DiskFile>, Error> {
        self.ensure(1)?;
        let number = self.numbers.pop_first().unwrap_or_default();
        let spare = spare_name(number);
        self.disk
            .rename(&spare, name)
            .map_err(|error| Error::io("rename", &spare, &error))?;
        self.disk
            .open(name)
            .map_err(|error| Error::io("open", name, &error))
    }

    /// Turns a released segment into a spare. Removes it instead if there are already `keep` spares,
    /// or if it is not preallocated in full. Its space is then freed when the returned file is closed.
    pub(super) fn recycle(
        &mut self,
        name: &str,
        len: u64,
        keep: usize,
    ) -> Result<Option<Arc<dyn DiskFile>>, Error> {
        let file = self.disk.open(name).ok();
        let is_whole =
            len == self.segment_bytes && file.as_ref().is_some_and(|file| !file.has_holes());
        if !is_whole || self.count() >= keep {
            return remove(&*self.disk, name).map(|()| file);
        }

        let number = self.unused_number();
        self.disk
            .rename(name, &spare_name(number))
            .map_err(|error| Error::io("rename", name, &error))?;
        self.numbers.insert(number);
        Ok(None)
    }

    /// Removes one spare if there are more than `keep`. Its space is freed when the returned file
    /// is closed.
    pub(super) fn remove_excess(
        &mut self,
        keep: usize,
    ) -> Result<Option<Arc<dyn DiskFile>>, Error> {
        if self.count() <= keep {
            return Ok(None);
        }
        let name = spare_name(self.numbers.pop_last().unwrap_or_default());
        let file = self
            .disk
            .open(&name)
            .map_err(|error| Error::io("open", &name, &error))?;
        remove(&*self.disk, &name)?;
        Ok(Some(file))
    }

    /// Returns the disk's free space, or 0 if it is unknown.
    pub(super) fn free_bytes(&self) -> u64 {
        self.disk.free_bytes().unwrap_or(0)
    }

    fn unused_number(&self) -> u64 {
        (0..)
            .find(|number| !self.numbers.contains(number))
            .unwrap_or_default()
    }
}

pub(super) fn remove(disk: &dyn Disk, name: &str) -> Result<(), Error> {
    disk.remove(name)
        .map_err(|error| Error::io("remove", name, &error))
}

fn spare_name(number: u64) -> String {
    format!("{number:020}.spare")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_log_file_names_are_recognized() {
        let log = "00000000000000000007.log";
        assert_eq!(name(7), log);
        assert_eq!(parse_name(log), Some(FileName::Segment(7)));
        assert_eq!(parse_name(&spare_name(8)), Some(FileName::Spare(8)));
        let largest = "18446744073709551615.log";
        assert_eq!(parse_name(largest), Some(FileName::Segment(u64::MAX)));
        for foreign in [
            "7.log",
            "00000000000000000007.logs",
            "00000000000000000007",
            "+0000000000000000007.log",
            "99999999999999999999.log",
        ] {
            assert_eq!(parse_name(foreign), None, "{foreign}");
        }
    }
}
