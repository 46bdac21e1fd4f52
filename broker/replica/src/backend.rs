//! The choice of what a log directory is stored on: real files in the broker, and fakes in the
//! simulation.

use millrace_rocksdb::{RocksColumnFamilies, RocksSettings};
use millrace_storage::column_families::{self, ColumnFamilies};
use millrace_storage::disk::{Disk, OsDisk};
use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Opens the two parts of the log directory `path`, and creates them if they are missing.
pub trait StorageBackend: Debug + Send + Sync {
    /// Opens the files of the shared log and of the space reserve.
    fn open_disk(&self, path: &Path) -> io::Result<Arc<dyn Disk>>;

    fn open_column_families(
        &self,
        path: &Path,
        settings: &RocksSettings,
    ) -> Result<Arc<dyn ColumnFamilies>, column_families::Error>;
}

/// The file system, with RocksDB for the column families.
#[derive(Debug)]
pub(super) struct FileSystemBackend;

impl StorageBackend for FileSystemBackend {
    fn open_disk(&self, path: &Path) -> io::Result<Arc<dyn Disk>> {
        std::fs::create_dir_all(path)?;
        let disk = OsDisk::open(path.join("log"))?;
        #[cfg(feature = "fault-injection")]
        let disk = millrace_storage::disk::VolatileCacheDisk(disk);
        Ok(Arc::new(disk))
    }

    fn open_column_families(
        &self,
        path: &Path,
        settings: &RocksSettings,
    ) -> Result<Arc<dyn ColumnFamilies>, column_families::Error> {
        let families = RocksColumnFamilies::open_with(path.join("families"), settings)?;
        Ok(Arc::new(families))
    }
}
