//! The files of the shared log: their names, the live segments that readers share with the writer,
//! and spare files.

use super::Error;
use super::format::SegmentHeader;
use crate::disk::{Disk, DiskFile};
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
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
/// them up.
#[derive(Clone, Default)]
pub(super) struct LiveSegments(Arc<RwLock<BTreeMap<u64, Arc<Segment>>>>);

impl LiveSegments {
    pub(super) fn read(&self) -> RwLockReadGuard<'_, BTreeMap<u64, Arc<Segment>>> {
        self.0.read()
    }

    pub(super) fn write(&self) -> RwLockWriteGuard<'_, BTreeMap<u64, Arc<Segment>>> {
        self.0.write()
    }

    pub(super) fn get(&self, number: u64) -> Option<Arc<Segment>> {
        self.read().get(&number).cloned()
    }

    /// Returns the total size of the segment files whose number is at least `first`.
    pub(super) fn bytes_from(&self, first: u64) -> u64 {
        let segments = self.read();
        segments
            .range(first..)
            .map(|(_, segment)| segment.len)
            .sum()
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

    /// Turns a released segment into a spare. Removes it instead if there are already `keep` spares
    /// or its size is wrong.
    pub(super) fn recycle(&mut self, segment: &Segment, keep: usize) -> Result<(), Error> {
        if segment.len != self.segment_bytes || self.count() >= keep {
            return remove(&*self.disk, &segment.name);
        }
        let number = self.unused_number();
        self.disk
            .rename(&segment.name, &spare_name(number))
            .map_err(|error| Error::io("rename", &segment.name, &error))?;
        self.numbers.insert(number);
        Ok(())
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
