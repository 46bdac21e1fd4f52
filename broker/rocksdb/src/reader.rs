//! Reads from a run's file. A descriptor is opened for each read of a partition, which costs far
//! less than the read, so the number of descriptors does not depend on the number of files.

use crate::direct;
use crate::file_table::{FileName, FileTable};
use millrace_storage::column_families::{Error, RunReader};
use millrace_storage::disk::{DiskFile as _, OsFile};
use millrace_storage::keys::RunId;
use parking_lot::Mutex;
use rustix::io::Errno;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};

pub(super) struct FileReader {
    pub file: OsFile,
    path: PathBuf,
}

impl FileReader {
    pub fn open(database: &Path, files: &Mutex<FileTable>, id: RunId) -> Result<FileReader, Error> {
        let open = || {
            let name = files.lock().get(id).map_or(FileName::Own, |file| file.name);
            FileReader::open_path(database.join(name.path(id)))
        };

        // A file is renamed once, which may have happened right after the lookup.
        open().or_else(|_: Error| open())
    }

    pub fn open_path(path: PathBuf) -> Result<FileReader, Error> {
        let file = File::open(&path).map_err(|error| run_file_error(&path, "open", &error))?;
        Ok(FileReader {
            file: OsFile(file),
            path,
        })
    }

    /// Waits until a range of the file is in the page cache. Sending it to `/dev/null` does that
    /// without a copy, whereas `fadvise` and `readahead` return before the disk has finished.
    #[cfg(target_os = "linux")]
    pub fn load_into_page_cache(&self, range: Range<u64>) -> Option<()> {
        let null = File::options().write(true).open("/dev/null").ok()?;
        let mut offset = range.start;
        let len = (range.end - range.start) as usize;
        let sent = rustix::fs::sendfile(&null, &self.file.0, Some(&mut offset), len).ok()?;
        (sent == len).then_some(())
    }

    #[cfg(not(target_os = "linux"))]
    pub fn load_into_page_cache(&self, _: Range<u64>) -> Option<()> {
        Some(())
    }
}

impl RunReader for FileReader {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<(), Error> {
        self.file.read_at(buffer, position).map_err(|error| {
            run_file_error(&self.path, &format!("read offset {position} of"), &error)
        })
    }

    fn read_cached_at(&self, buffer: &mut [u8], position: u64) -> bool {
        self.file.read_cached_at(buffer, position)
    }

    fn read_uncached_at(&self, buffer: &mut [u8], position: u64) -> Result<(), Error> {
        match direct::read_at(&self.file.0, buffer, position) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => {
                let action = format!("read offset {position} of");
                Err(run_file_error(&self.path, &action, &error))
            }
            // The file is too short, or the file system has no direct I/O.
            Err(_) => self.read_at(buffer, position),
            Ok(()) => Ok(()),
        }
    }

    fn path(&self) -> String {
        self.path.display().to_string()
    }
}

/// Converts an error from opening or reading a run's file. A missing or short file and a bad sector
/// are corruption, which affects only that run.
pub(super) fn run_file_error(path: &Path, action: &str, error: &io::Error) -> Error {
    let is_missing = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof);
    let path = path.display().to_string();
    let reason = format!("cannot {action} the file: {error}");

    if is_missing || Errno::from_io_error(error) == Some(Errno::IO) {
        Error::Corrupt { path, reason }
    } else {
        Error::Io { path, reason }
    }
}
