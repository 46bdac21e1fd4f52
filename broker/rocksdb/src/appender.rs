//! Appends to the file of an open run, while the disk has space for that.

use crate::RocksColumnFamilies;
use crate::database::{self, file_error};
use crate::direct::DirectFile;
use crate::file_table::FileName;
use crate::reader::run_file_error;
use millrace_storage::column_families::{Error, MIN_FREE_BYTES_FOR_RUNS, RunAppender};
use millrace_storage::keys::RunId;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

/// The free space is checked each time this many bytes are appended.
const FREE_SPACE_CHECK_INTERVAL_BYTES: usize = 1 << 20;

/// Thousands of files grow side by side, so each allocates space ahead to keep its extents long.
/// The amount is at most half of the file's size, and within this range.
const MIN_PREALLOCATED_BYTES: u64 = 128 << 10;
const MAX_PREALLOCATED_BYTES: u64 = 8 << 20;

/// All files together allocate at most the free space divided by this.
const PREALLOCATED_SPACE_DIVISOR: u64 = 100;

/// The unit of `st_blocks`.
const STAT_BLOCK_BYTES: u64 = 512;

pub(super) struct FileAppender<'a> {
    families: &'a RocksColumnFamilies,
    id: RunId,
    file: DirectFile,
    unchecked_bytes: usize,
}

impl RocksColumnFamilies {
    pub(super) fn open_appender(
        &self,
        id: RunId,
        committed_len: u64,
        position: u64,
    ) -> Result<FileAppender<'_>, Error> {
        self.database.check_free_space(MIN_FREE_BYTES_FOR_RUNS)?;
        let file = if committed_len == 0 {
            let created = File::create_new(self.own_path(id));
            let file = created.map_err(|error| self.write_error(id, &error))?;
            self.files.lock().insert(id, FileName::Own, 0);
            file
        } else {
            self.open_truncated(id, committed_len)?
        };

        self.preallocate(&file, position);
        Ok(FileAppender {
            families: self,
            id,
            file: DirectFile::new(file, position),
            unchecked_bytes: 0,
        })
    }

    /// Opens the file of an open run, and cuts off anything beyond `committed_len`. If the disk is
    /// low on space, that includes the space that was allocated ahead.
    pub(super) fn open_truncated(&self, id: RunId, committed_len: u64) -> Result<File, Error> {
        let path = self.own_path(id);
        let open_error = |error| run_file_error(&path, "open", &error);
        let file = File::options()
            .write(true)
            .open(&path)
            .map_err(open_error)?;
        let metadata = file.metadata().map_err(open_error)?;

        let len = metadata.len();
        if len < committed_len {
            return Err(Error::Corrupt {
                path: path.display().to_string(),
                reason: format!("the file has {len} bytes, but {committed_len} were written"),
            });
        }

        if len > committed_len || (has_preallocated_space(&metadata) && self.spare_bytes() == 0) {
            file.set_len(committed_len)
                .map_err(|error| self.write_error(id, &error))?;
            self.files.lock().resize(id, committed_len);
        }
        Ok(file)
    }

    /// Frees the space that a complete file has allocated ahead. A failure only wastes that space.
    pub(super) fn release_preallocated(&self, id: RunId) {
        if let Ok(file) = File::options().write(true).open(self.own_path(id))
            && let Ok(metadata) = file.metadata()
        {
            let _ = file.set_len(metadata.len());
        }
    }

    /// Allocates space beyond `position` without changing the file's length, once little is left.
    fn preallocate(&self, file: &File, position: u64) {
        let files = self.files.lock().own_count().max(1) as u64;
        let share = self.spare_bytes() / PREALLOCATED_SPACE_DIVISOR / files;
        let bytes = share.min(position / 2).min(MAX_PREALLOCATED_BYTES);

        let allocated = file
            .metadata()
            .map_or(0, |metadata| metadata.blocks() * STAT_BLOCK_BYTES);
        if bytes >= MIN_PREALLOCATED_BYTES && allocated < position + bytes / 4 {
            // Without support or space, the file system allocates with each write.
            #[cfg(target_os = "linux")]
            let _ =
                rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, position, bytes);
        }
    }

    /// Returns the free space above the level at which the disk counts as low on space.
    fn spare_bytes(&self) -> u64 {
        let free_bytes = database::free_bytes(self.database.db.path()).unwrap_or(0);
        free_bytes.saturating_sub(self.low_space_bytes)
    }

    fn own_path(&self, id: RunId) -> PathBuf {
        self.database.db.path().join(FileName::Own.path(id))
    }

    fn write_error(&self, id: RunId, error: &io::Error) -> Error {
        file_error(self.database.db.path(), "write", &self.own_path(id), error)
    }
}

fn has_preallocated_space(metadata: &std::fs::Metadata) -> bool {
    metadata.blocks() * STAT_BLOCK_BYTES >= metadata.len() + MIN_PREALLOCATED_BYTES
}

impl FileAppender<'_> {
    /// Runs a write, and reports a failure of the disk.
    fn write(
        &mut self,
        write: impl FnOnce(&mut DirectFile) -> io::Result<()>,
    ) -> Result<(), Error> {
        let families = self.families;
        families
            .write(|| write(&mut self.file).map_err(|error| families.write_error(self.id, &error)))
    }
}

impl RunAppender for FileAppender<'_> {
    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        // Fail before the disk is full, which would fail a concurrent flush of the rows.
        self.unchecked_bytes += bytes.len();
        if self.unchecked_bytes >= FREE_SPACE_CHECK_INTERVAL_BYTES {
            self.unchecked_bytes = 0;
            self.families
                .database
                .check_free_space(MIN_FREE_BYTES_FOR_RUNS)?;
        }

        self.write(|file| file.append(bytes))
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.write(DirectFile::flush)?;
        self.families.files.lock().resize(self.id, self.file.len());
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Error> {
        self.write(|file| file.sync())
    }
}
