//! The simulated volume of a log directory. It adds two things to the fakes of `millrace-storage`:
//! operations take time, and the log, the reserve and the runs share one capacity.

mod runs;

pub use runs::StoredRun;

use bytes::Bytes;
use millrace_replica::StorageBackend;
use millrace_rocksdb::RocksSettings;
use millrace_storage::column_families::fake::FakeColumnFamilies;
use millrace_storage::column_families::{
    ColumnFamilies, Error, MIN_FREE_BYTES_FOR_ROWS, MIN_FREE_BYTES_FOR_RUNS, RowChange,
    RunAppender, RunReader,
};
use millrace_storage::disk::{Disk, DiskFile, FakeDisk, UnsyncedWrites};
use millrace_storage::keys::RunId;
use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

const DEFAULT_CAPACITY_BYTES: u64 = 4 << 30;

/// The share of reads that miss the page cache, and so take time.
const CACHE_MISS_RATE: f64 = 0.05;

const HANG_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The operations that do not return while a device hangs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hang {
    Everything,
    Reads,
}

/// The state of the device, which outlives the broker's processes.
struct Device {
    capacity_bytes: u64,
    max_sync_time: Duration,
    /// The time that a slow disk adds to every operation that reaches it.
    extra_delay: Duration,
    hang: Option<Hang>,
    /// The space that the files of runs take in addition to their contents.
    ballast: BTreeMap<RunId, u64>,
    /// Every run that a fault has damaged, including those that were replaced since.
    damaged_runs: BTreeSet<RunId>,
}

/// A handle to a volume. After [`Volume::reopen`], its older clones fail.
#[derive(Clone)]
pub struct Volume {
    disk: FakeDisk,
    families: FakeColumnFamilies,
    device: Arc<Mutex<Device>>,
}

impl Volume {
    pub fn new(max_sync_time: Duration) -> Volume {
        let device = Device {
            capacity_bytes: DEFAULT_CAPACITY_BYTES,
            max_sync_time,
            extra_delay: Duration::ZERO,
            hang: None,
            ballast: BTreeMap::new(),
            damaged_runs: BTreeSet::new(),
        };
        let disk = FakeDisk::new();
        disk.set_capacity(Some(u64::MAX));

        Volume {
            disk,
            families: FakeColumnFamilies::new(),
            device: Arc::new(Mutex::new(device)),
        }
    }

    /// Prepares the volume for a new process. The rows that were not flushed are lost.
    pub fn reopen(&mut self) {
        self.disk = self.disk.kill();
        self.families = self.families.crash(&mut pick);
    }

    /// Loses a random part of the unsynced writes, and ends a failure of the disk.
    pub fn cut_power(&mut self) {
        self.disk = self.disk.crash(UnsyncedWrites::Torn(&mut pick));
    }

    pub fn fail_syncs(&self) {
        self.disk.fail_syncs(true);
    }

    pub fn set_extra_delay(&self, delay: Duration) {
        tracing::info!(?delay, "volume changes its speed");
        self.device.lock().extra_delay = delay;
    }

    pub fn set_hang(&self, hang: Option<Hang>) {
        tracing::info!(?hang, "volume hangs or continues");
        self.device.lock().hang = hang;
    }

    /// Lets other files take all but `free_bytes`. `None` removes those files.
    pub fn fill(&self, free_bytes: Option<u64>) {
        tracing::info!(free_bytes, "volume changes its free space");
        let capacity = free_bytes.map(|free_bytes| self.used_bytes() + free_bytes);
        self.device.lock().capacity_bytes = capacity.unwrap_or(DEFAULT_CAPACITY_BYTES);
    }

    /// Flips one bit of the shared log.
    pub fn damage_log(&self) {
        let mut names = self.disk.list().unwrap_or_default();
        names.retain(|name| name != "reserve" && name != "probe");
        if let Some(name) = names.choose(&mut rand::rng())
            && let Some(contents) = self.disk.contents(name)
            && let Some(end) = contents.iter().rposition(|byte| *byte != 0)
        {
            let position = pick(end + 1) as u64;
            tracing::info!(name, position, "damaging the shared log");
            self.disk.flip_bit(name, position, 0);
        }
    }

    fn used_bytes(&self) -> u64 {
        let log_bytes = u64::MAX - self.disk.free_bytes().unwrap_or(u64::MAX);
        log_bytes + self.families.disk_bytes().unwrap_or(0) + self.ballast_bytes()
    }

    fn ballast_bytes(&self) -> u64 {
        let mut ballast = self.device.lock().ballast.clone();
        ballast.retain(|id, _| self.families.list_runs().contains(id));
        ballast.values().sum()
    }

    pub fn available_bytes(&self) -> u64 {
        let used_bytes = self.used_bytes();
        self.device.lock().capacity_bytes.saturating_sub(used_bytes)
    }

    fn check_file_space(&self, bytes: u64) -> io::Result<()> {
        if bytes > self.available_bytes() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Rejects a change to the column families as RocksDB's implementation does.
    fn check_family_space(&self, min_free_bytes: u64) -> Result<(), Error> {
        let free_bytes = self.available_bytes();
        if free_bytes < min_free_bytes {
            let path = "(simulated volume)".to_owned();
            return Err(Error::Full { path, free_bytes });
        }
        Ok(())
    }

    /// Blocks the thread for the time of one operation. A crash meanwhile loses the operation.
    fn wait_for_device(&self) {
        while self.device.lock().hang == Some(Hang::Everything) {
            std::thread::sleep(HANG_POLL_INTERVAL);
        }
        let device = self.device.lock();
        let delay = device.extra_delay + device.max_sync_time.mul_f64(rand::random());
        drop(device);
        std::thread::sleep(delay);
    }

    fn wait_for_read(&self) {
        while self.device.lock().hang.is_some() {
            std::thread::sleep(HANG_POLL_INTERVAL);
        }
        if !self.is_cached() {
            self.wait_for_device();
        }
    }

    /// Decides whether a read finds its bytes in the page cache. On a slow disk none does.
    fn is_cached(&self) -> bool {
        let device = self.device.lock();
        let is_healthy = device.extra_delay.is_zero() && device.hang.is_none();
        drop(device);
        is_healthy && !rand::random_bool(CACHE_MISS_RATE)
    }

    fn wrap<T>(&self, file: T) -> VolumeFile<T> {
        let volume = self.clone();
        VolumeFile { volume, file }
    }
}

fn pick(choices: usize) -> usize {
    rand::random_range(..choices)
}

/// The volumes of one broker process, by the path of their log directory.
pub struct MountedVolumes(pub BTreeMap<PathBuf, Volume>);

impl fmt::Debug for MountedVolumes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.0.keys()).finish()
    }
}

impl StorageBackend for MountedVolumes {
    fn open_disk(&self, path: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(Arc::new(self.0[path].clone()))
    }

    fn open_column_families(
        &self,
        path: &Path,
        _: &RocksSettings,
    ) -> Result<Arc<dyn ColumnFamilies>, Error> {
        Ok(Arc::new(self.0[path].clone()))
    }
}

/// An open file of the log or of a run.
struct VolumeFile<T> {
    volume: Volume,
    file: T,
}

impl Disk for Volume {
    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(self.wrap(self.disk.open(name)?)))
    }

    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.wait_for_device();
        self.check_file_space(len)?;
        Ok(Arc::new(self.wrap(self.disk.create(name, len)?)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.wait_for_device();
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.wait_for_device();
        self.disk.remove(name)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.available_bytes())
    }
}

impl DiskFile for VolumeFile<Arc<dyn DiskFile>> {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_at(bytes, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.volume.wait_for_read();
        self.file.read_at(buffer, offset)
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.volume.is_cached() && self.file.read_cached_at(buffer, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.volume.wait_for_device();
        self.file.sync()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.volume.wait_for_device();
        let growth = len.saturating_sub(self.file.len()?);
        self.volume.check_file_space(growth)?;
        self.file.set_len(len)
    }
}

impl ColumnFamilies for Volume {
    fn put(&self, changes: &[RowChange]) -> Result<(), Error> {
        self.check_family_space(MIN_FREE_BYTES_FOR_ROWS)?;
        self.families.put(changes)
    }

    fn flush(&self) -> Result<(), Error> {
        self.wait_for_device();
        self.families.flush()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.families.get(key)
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.families.scan(from, to, readahead_bytes, visit)
    }

    fn append_to_run(
        &self,
        id: RunId,
        committed_len: u64,
        position: u64,
    ) -> Result<Box<dyn RunAppender + '_>, Error> {
        self.check_family_space(MIN_FREE_BYTES_FOR_RUNS)?;
        let appender = self.families.append_to_run(id, committed_len, position)?;
        Ok(Box::new(self.wrap(appender)))
    }

    fn truncate_run(&self, id: RunId, committed_len: u64) -> Result<(), Error> {
        self.families.truncate_run(id, committed_len)
    }

    fn sync_run_names(&self) -> Result<(), Error> {
        self.wait_for_device();
        self.families.sync_run_names()
    }

    fn ingest_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        self.wait_for_device();
        self.families.ingest_runs(ids)
    }

    fn remove_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        self.families.remove_runs(ids)
    }

    fn list_runs(&self) -> Vec<RunId> {
        self.families.list_runs()
    }

    fn read_run(&self, id: RunId) -> Result<Box<dyn RunReader>, Error> {
        Ok(Box::new(self.wrap(self.families.read_run(id)?)))
    }

    fn lease_run(&self, id: RunId, range: Range<u64>) -> Option<Box<dyn RunReader>> {
        self.wait_for_read();
        self.families.lease_run(id, range)
    }

    fn disk_bytes(&self) -> Result<u64, Error> {
        self.families.disk_bytes()
    }
}

impl RunReader for VolumeFile<Box<dyn RunReader>> {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<(), Error> {
        self.volume.wait_for_read();
        self.file.read_at(buffer, position)
    }

    fn read_cached_at(&self, buffer: &mut [u8], position: u64) -> bool {
        self.volume.is_cached() && self.file.read_cached_at(buffer, position)
    }

    fn path(&self) -> String {
        self.file.path()
    }
}

impl RunAppender for VolumeFile<Box<dyn RunAppender + '_>> {
    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.file.append(bytes)
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.volume.check_family_space(MIN_FREE_BYTES_FOR_RUNS)?;
        self.file.flush()
    }

    fn sync(&mut self) -> Result<(), Error> {
        self.volume.wait_for_device();
        self.file.sync()
    }
}
