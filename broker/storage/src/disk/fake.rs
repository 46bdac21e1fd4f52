//! An in-memory fake disk that tracks unsynced writes and loses them as a power failure would.
//!
//! It is deterministic: it has no clock or randomness, and the caller decides which sectors survive
//! a crash.

use super::{Disk, DiskFile};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

const SECTOR_BYTES: usize = 512;

/// What a crash does to sectors that were written but not synced.
pub enum UnsyncedWrites<'a> {
    Kept,
    Lost,
    /// Each sector keeps one of the versions it has had since its last sync. The function chooses
    /// one by returning a number below its argument.
    Torn(&'a mut dyn FnMut(usize) -> usize),
}

/// A handle to a fake disk. Clones share the same disk. After [`FakeDisk::crash`] or
/// [`FakeDisk::kill`], only the returned handle works.
#[derive(Clone)]
pub struct FakeDisk {
    state: Arc<Mutex<State>>,
    boot_id: u64,
}

struct State {
    boot_id: u64,
    files: BTreeMap<String, Arc<Mutex<Contents>>>,
    /// The number of mutating operations since the last crash.
    ops: u64,
    fail_after_ops: Option<u64>,
    fail_writes: bool,
    fail_syncs: bool,
    capacity: Option<u64>,
}

#[derive(Default)]
struct Contents {
    /// The contents that reads return.
    data: Vec<u8>,
    /// Earlier versions of each sector written since its last sync, starting with the durable one.
    unsynced: BTreeMap<usize, Sector>,
}

struct Sector {
    versions: Vec<Vec<u8>>,
    /// Set when a sync fails. As on Linux, the page then counts as clean, and later syncs do not
    /// write it.
    sync_failed: bool,
}

impl Default for FakeDisk {
    fn default() -> Self {
        FakeDisk::new()
    }
}

impl FakeDisk {
    pub fn new() -> FakeDisk {
        let state = State {
            boot_id: 0,
            files: BTreeMap::new(),
            ops: 0,
            fail_after_ops: None,
            fail_writes: false,
            fail_syncs: false,
            capacity: None,
        };
        FakeDisk {
            state: Arc::new(Mutex::new(state)),
            boot_id: 0,
        }
    }

    /// Simulates a power failure and reboot. Existing handles and open files fail from now on, and
    /// injected faults are cleared.
    pub fn crash(&self, mut unsynced: UnsyncedWrites<'_>) -> FakeDisk {
        let mut state = self.state.lock();
        for file in state.files.values_mut() {
            let mut contents = std::mem::take(&mut *file.lock());
            contents.apply_crash(&mut unsynced);
            *file = Arc::new(Mutex::new(contents));
        }
        state.ops = 0;
        state.fail_after_ops = None;
        state.fail_writes = false;
        state.fail_syncs = false;
        self.reboot(&mut state)
    }

    /// Simulates killing the process. Unsynced writes remain readable but are still not durable.
    /// Existing handles and open files fail from now on, and injected faults remain.
    pub fn kill(&self) -> FakeDisk {
        let mut state = self.state.lock();
        for file in state.files.values_mut() {
            let contents = std::mem::take(&mut *file.lock());
            *file = Arc::new(Mutex::new(contents));
        }
        self.reboot(&mut state)
    }

    fn reboot(&self, state: &mut State) -> FakeDisk {
        state.boot_id += 1;
        FakeDisk {
            state: Arc::clone(&self.state),
            boot_id: state.boot_id,
        }
    }

    /// Returns an independent copy in which all contents are durable and no faults are injected.
    pub fn fork(&self) -> FakeDisk {
        let fork = FakeDisk::new();
        let state = self.state.lock();
        for (name, file) in &state.files {
            let contents = Contents {
                data: file.lock().data.clone(),
                unsynced: BTreeMap::new(),
            };
            let contents = Arc::new(Mutex::new(contents));
            fork.state.lock().files.insert(name.clone(), contents);
        }
        drop(state);
        fork
    }

    /// Returns the number of mutating operations since the last crash, including failed ones.
    pub fn ops(&self) -> u64 {
        self.state.lock().ops
    }

    /// Fails every operation, including reads, once more than `ops` mutations have been attempted
    /// since the last crash. The first failing operation may be partly applied: a write may reach
    /// some sectors, and a created file exists but is empty.
    pub fn fail_after_ops(&self, ops: u64) {
        self.state.lock().fail_after_ops = Some(ops);
    }

    /// Makes writes fail. Part of a failed write may still reach the disk.
    pub fn fail_writes(&self, fail: bool) {
        self.state.lock().fail_writes = fail;
    }

    /// Makes syncs fail. As on Linux, a later successful sync does not persist the data of a failed
    /// one.
    pub fn fail_syncs(&self, fail: bool) {
        self.state.lock().fail_syncs = fail;
    }

    /// Limits the total size of all files. Exceeding it fails with `StorageFull`.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state.lock().capacity = bytes;
    }

    /// Corrupts one bit of a file in place. Panics if the byte does not exist, which is a bug in
    /// the test.
    pub fn flip_bit(&self, name: &str, offset: u64, bit: u8) {
        let state = self.state.lock();
        let file = state.files.get(name).expect("the file to corrupt exists");
        let mut contents = file.lock();
        let offset = offset as usize;
        contents.data[offset] ^= 1 << bit;
        if let Some(sector) = contents.unsynced.get_mut(&(offset / SECTOR_BYTES)) {
            for version in &mut sector.versions {
                version[offset % SECTOR_BYTES] ^= 1 << bit;
            }
        }
    }

    /// Returns the contents of a file as a read would see them.
    pub fn contents(&self, name: &str) -> Option<Vec<u8>> {
        let state = self.state.lock();
        state.files.get(name).map(|file| file.lock().data.clone())
    }

    fn lock_if_running(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state.lock();
        if state.boot_id != self.boot_id {
            return Err(io::Error::other(
                "stale handle: the disk has been restarted",
            ));
        }
        if state.fail_after_ops.is_some_and(|n| state.ops > n) {
            return Err(power_failure());
        }
        Ok(state)
    }

    /// Counts a mutating operation. The flag is true if the power fails during this operation.
    fn begin_mutation(&self) -> io::Result<(MutexGuard<'_, State>, bool)> {
        let mut state = self.lock_if_running()?;
        state.ops += 1;
        let power_fails = state.fail_after_ops.is_some_and(|n| state.ops > n);
        Ok((state, power_fails))
    }

    fn file(&self, contents: &Arc<Mutex<Contents>>) -> Arc<dyn DiskFile> {
        Arc::new(FakeFile {
            disk: self.clone(),
            contents: Arc::clone(contents),
        })
    }
}

impl Disk for FakeDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.lock_if_running()?.files.keys().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.lock_if_running()?;
        let contents = state.files.get(name).ok_or_else(|| not_found(name))?;
        Ok(self.file(contents))
    }

    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>> {
        let (mut state, power_fails) = self.begin_mutation()?;
        if state.files.contains_key(name) {
            let message = format!("{name} exists");
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
        }
        if len > state.free_bytes() {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "no space left"));
        }
        let contents = Contents {
            data: vec![0; if power_fails { 0 } else { len as usize }],
            unsynced: BTreeMap::new(),
        };
        let contents = Arc::new(Mutex::new(contents));
        state.files.insert(name.to_owned(), Arc::clone(&contents));
        if power_fails {
            return Err(power_failure());
        }
        Ok(self.file(&contents))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (mut state, power_fails) = self.begin_mutation()?;
        if power_fails {
            return Err(power_failure());
        }
        let contents = state.files.remove(from).ok_or_else(|| not_found(from))?;
        state.files.insert(to.to_owned(), contents);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let (mut state, power_fails) = self.begin_mutation()?;
        if power_fails {
            return Err(power_failure());
        }
        state.files.remove(name).ok_or_else(|| not_found(name))?;
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.lock_if_running()?.free_bytes())
    }
}

impl State {
    fn free_bytes(&self) -> u64 {
        let used: u64 = self
            .files
            .values()
            .map(|f| f.lock().data.len() as u64)
            .sum();
        self.capacity
            .map_or(u64::MAX, |all| all.saturating_sub(used))
    }
}

struct FakeFile {
    disk: FakeDisk,
    contents: Arc<Mutex<Contents>>,
}

impl DiskFile for FakeFile {
    fn punch_hole(&self, range: std::ops::Range<u64>) -> io::Result<()> {
        self.write_at(&vec![0; (range.end - range.start) as usize], range.start)
    }

    fn len(&self) -> io::Result<u64> {
        let _state = self.disk.lock_if_running()?;
        Ok(self.contents.lock().data.len() as u64)
    }

    /// Unlike a real file, a fake file does not grow when written, so that tests catch writes
    /// outside the preallocated space.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let (state, power_fails) = self.disk.begin_mutation()?;
        let mut contents = self.contents.lock();
        let range = contents.range(bytes.len(), offset, io::ErrorKind::InvalidInput)?;
        contents.write(bytes, range.start);
        match power_fails {
            true => Err(power_failure()),
            false if state.fail_writes => Err(io::Error::other("injected write failure")),
            false => Ok(()),
        }
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let _state = self.disk.lock_if_running()?;
        let contents = self.contents.lock();
        let range = contents.range(buffer.len(), offset, io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(&contents.data[range]);
        Ok(())
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.read_at(buffer, offset).is_ok()
    }

    fn sync(&self) -> io::Result<()> {
        let (state, power_fails) = self.disk.begin_mutation()?;
        if power_fails {
            return Err(power_failure());
        }
        let mut contents = self.contents.lock();
        if state.fail_syncs {
            contents
                .unsynced
                .values_mut()
                .for_each(|s| s.sync_failed = true);
            return Err(io::Error::other("injected sync failure"));
        }
        contents.unsynced.retain(|_, sector| sector.sync_failed);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let (state, power_fails) = self.disk.begin_mutation()?;
        if power_fails {
            return Err(power_failure());
        }
        let free = state.free_bytes();
        let mut contents = self.contents.lock();
        if len > (contents.data.len() as u64).saturating_add(free) {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "no space left"));
        }
        contents.set_len(len as usize);
        Ok(())
    }
}

impl Contents {
    fn range(
        &self,
        len: usize,
        offset: u64,
        kind: io::ErrorKind,
    ) -> io::Result<std::ops::Range<usize>> {
        let end = offset.checked_add(len as u64);
        match end.filter(|end| *end <= self.data.len() as u64) {
            Some(end) => Ok(offset as usize..end as usize),
            None => Err(io::Error::new(kind, "access past the end of the file")),
        }
    }

    fn write(&mut self, bytes: &[u8], offset: usize) {
        if bytes.is_empty() {
            return;
        }
        for number in offset / SECTOR_BYTES..=(offset + bytes.len() - 1) / SECTOR_BYTES {
            let now = sector(&self.data, number).to_vec();
            let sector = self.unsynced.entry(number).or_insert_with(|| Sector {
                versions: Vec::new(),
                sync_failed: false,
            });
            sector.versions.push(now);
            sector.sync_failed = false;
        }
        self.data[offset..offset + bytes.len()].copy_from_slice(bytes);
    }

    fn set_len(&mut self, len: usize) {
        self.data.resize(len, 0);
        self.unsynced
            .retain(|number, _| number * SECTOR_BYTES < len);
        for (number, sector) in &mut self.unsynced {
            let size = (len - number * SECTOR_BYTES).min(SECTOR_BYTES);
            sector.versions.iter_mut().for_each(|v| v.resize(size, 0));
        }
    }

    fn apply_crash(&mut self, unsynced: &mut UnsyncedWrites<'_>) {
        for (number, mut sector) in std::mem::take(&mut self.unsynced) {
            let kept = sector.versions.len();
            let chosen = match unsynced {
                UnsyncedWrites::Kept if sector.sync_failed => 0,
                UnsyncedWrites::Kept => kept,
                UnsyncedWrites::Lost => 0,
                UnsyncedWrites::Torn(pick) => pick(kept + 1),
            };
            if chosen < kept {
                let version = sector.versions.swap_remove(chosen);
                let start = number * SECTOR_BYTES;
                self.data[start..start + version.len()].copy_from_slice(&version);
            }
        }
    }
}

fn sector(data: &[u8], number: usize) -> &[u8] {
    let start = number * SECTOR_BYTES;
    &data[start..data.len().min(start + SECTOR_BYTES)]
}

fn not_found(name: &str) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("{name} does not exist"))
}

fn power_failure() -> io::Error {
    io::Error::other("simulated power failure")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(disk: &FakeDisk, offset: u64, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        disk.open("a").unwrap().read_at(&mut bytes, offset).unwrap();
        bytes
    }

    fn disk() -> (FakeDisk, Arc<dyn DiskFile>) {
        let disk = FakeDisk::new();
        let file = disk.create("a", 2048).unwrap();
        (disk, file)
    }

    #[test]
    fn only_synced_writes_survive_a_crash() {
        let (disk, file) = disk();
        file.write_at(&[1; 600], 0).unwrap();
        file.sync().unwrap();
        file.write_at(&[2; 600], 0).unwrap();
        assert_eq!(read(&disk, 0, 600), [2; 600]);
        let disk = disk.crash(UnsyncedWrites::Lost);
        assert_eq!(read(&disk, 0, 600), [1; 600]);
        assert!(file.write_at(&[1], 0).is_err());
    }

    #[test]
    fn a_torn_write_keeps_any_of_its_sectors() {
        let (disk, file) = disk();
        file.write_at(&[1; 2048], 0).unwrap();
        file.write_at(&[2; 512], 0).unwrap();
        let mut picks = [1, 0, 1, 0].into_iter();
        let disk = disk.crash(UnsyncedWrites::Torn(&mut |n| picks.next().unwrap() % n));
        let sectors: Vec<u8> = (0..4).map(|i| read(&disk, i * 512, 1)[0]).collect();
        assert_eq!(sectors, [1, 0, 1, 0]);
    }

    #[test]
    fn a_killed_process_leaves_its_writes_readable_and_volatile() {
        let (disk, file) = disk();
        file.write_at(&[1; 8], 0).unwrap();
        let disk = disk.kill();
        assert_eq!(read(&disk, 0, 8), [1; 8]);
        let disk = disk.crash(UnsyncedWrites::Lost);
        assert_eq!(read(&disk, 0, 8), [0; 8]);
    }

    #[test]
    fn later_sync_does_not_repair_a_failed_sync() {
        let (disk, file) = disk();
        file.write_at(&[1; 8], 0).unwrap();
        disk.fail_syncs(true);
        assert!(file.sync().is_err());
        disk.fail_syncs(false);
        file.sync().unwrap();
        assert_eq!(read(&disk.crash(UnsyncedWrites::Lost), 0, 8), [0; 8]);
    }

    #[test]
    fn power_fails_after_the_given_operation() {
        let (disk, file) = disk();
        disk.fail_after_ops(2);
        file.write_at(&[1; 8], 0).unwrap();
        assert!(disk.create("b", 512).is_err());
        assert!(disk.list().is_err());
        let disk = disk.crash(UnsyncedWrites::Kept);
        assert_eq!(disk.list().unwrap(), ["a", "b"]);
        assert_eq!(disk.contents("b").unwrap(), [0u8; 0]);
        assert_eq!(read(&disk, 0, 8), [1; 8]);
    }

    #[test]
    fn full_disk_rejects_new_files_but_not_writes() {
        let (disk, file) = disk();
        disk.set_capacity(Some(2048));
        assert_eq!(disk.free_bytes().unwrap(), 0);
        let error = disk.create("b", 1).err().map(|e| e.kind());
        assert_eq!(error, Some(io::ErrorKind::StorageFull));
        file.write_at(&[1; 8], 2040).unwrap();
        assert!(file.write_at(&[1; 8], 2041).is_err());
        file.set_len(1024).unwrap();
        disk.create("b", 1).unwrap();
    }

    #[test]
    fn truncation_is_durable_but_does_not_sync_a_partial_sector() {
        let (disk, file) = disk();
        file.write_at(&[1; 1024], 0).unwrap();
        file.set_len(700).unwrap();
        let disk = disk.crash(UnsyncedWrites::Lost);
        assert_eq!(disk.contents("a").unwrap(), [0; 700]);
    }

    #[test]
    fn removed_file_stays_readable_through_open_handles() {
        let (disk, file) = disk();
        disk.remove("a").unwrap();
        file.read_at(&mut [0; 8], 0).unwrap();
        assert!(disk.open("a").is_err());
    }
}
