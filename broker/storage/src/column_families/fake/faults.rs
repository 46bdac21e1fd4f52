//! The controls with which tests crash, corrupt and inspect the fake column families.

use super::{FakeColumnFamilies, State, apply};
use crate::column_families::ColumnFamilies as _;
use crate::keys::{self, RECORD_KEY_BYTES, RecordKey, RunId};
use parking_lot::Mutex;
use std::sync::Arc;

impl FakeColumnFamilies {
    /// Simulates a process crash or power failure. A prefix of the unflushed row updates survives,
    /// and any part of the unsynced changes to files and their names. `pick` chooses by returning a
    /// number below its argument.
    ///
    /// Existing handles fail from now on. Injected faults are cleared, but corruption and a full
    /// disk remain.
    pub fn crash(&self, pick: &mut dyn FnMut(usize) -> usize) -> FakeColumnFamilies {
        let mut state = self.state.lock();
        let mut old = std::mem::take(&mut *state);

        let kept = pick(old.unflushed.len() + 1);
        for changes in &old.unflushed[..kept] {
            apply(changes, &mut old.flushed);
        }

        old.files
            .retain(|_, file| file.lock().has_durable_name || pick(2) == 1);
        old.removed_files
            .retain(|id, _| !old.files.contains_key(id) && pick(2) == 1);
        old.files.append(&mut old.removed_files);
        old.files.values().for_each(|file| file.lock().crash(pick));

        *state = State {
            boot_id: old.boot_id + 1,
            rows: old.flushed.clone(),
            flushed: old.flushed,
            corrupt_rows: old.corrupt_rows,
            files: old.files,
            is_full: old.is_full,
            ..State::default()
        };
        FakeColumnFamilies {
            state: self.state.clone(),
            boot_id: state.boot_id,
        }
    }

    /// Returns an independent copy in which all contents are durable and no faults are injected.
    pub fn fork(&self) -> FakeColumnFamilies {
        let state = self.state.lock();
        let files = state.files.iter().map(|(id, file)| {
            let mut copy = file.lock().clone();
            copy.make_durable();
            (*id, Arc::new(Mutex::new(copy)))
        });

        let fork = State {
            rows: state.rows.clone(),
            flushed: state.rows.clone(),
            corrupt_rows: state.corrupt_rows.clone(),
            files: files.collect(),
            ..State::default()
        };
        FakeColumnFamilies {
            state: Arc::new(Mutex::new(fork)),
            boot_id: 0,
        }
    }

    /// Returns the number of mutating operations since the last crash, including failed ones.
    pub fn ops(&self) -> u64 {
        self.state.lock().ops
    }

    /// Returns how often the rows were flushed since the last crash.
    pub fn flushes(&self) -> u64 {
        self.state.lock().flushes
    }

    /// Returns the bytes read from the files of runs since the last crash.
    pub fn read_bytes(&self) -> u64 {
        self.state.lock().read_bytes
    }

    /// Fails every operation, including reads, once more than `ops` mutations have been attempted
    /// since the last crash. The first failing operation has no effect.
    pub fn fail_after_ops(&self, ops: u64) {
        self.state.lock().fail_after_ops = Some(ops);
    }

    /// Returns whether the failure that [`FakeColumnFamilies::fail_after_ops`] set has happened.
    pub fn has_failed(&self) -> bool {
        self.lock_if_running().is_err()
    }

    /// Makes only the next flush fail.
    pub fn fail_next_flush(&self) {
        self.state.lock().fails_flush = true;
    }

    /// Rejects writes before they change anything, as RocksDB's implementation does on a full disk.
    pub fn set_full(&self, is_full: bool) {
        self.state.lock().is_full = is_full;
    }

    /// Calls `hook` at the start of the next flush, to observe an operation halfway.
    pub fn before_next_flush(&self, hook: impl FnOnce() + Send + 'static) {
        self.state.lock().before_flush = Some(Box::new(hook));
    }

    /// Calls `hook` after the next sync of a run's file, before a row refers to the new bytes.
    pub fn after_next_file_sync(&self, hook: impl FnOnce() + Send + 'static) {
        self.state.lock().after_file_sync = Some(Box::new(hook));
    }

    /// Returns all bytes of a run's file. Like the functions below, it panics if its subject does
    /// not exist, which is a bug in the test.
    pub fn contents(&self, id: RunId) -> Vec<u8> {
        self.state.lock().files[&id].lock().data.clone()
    }

    pub fn is_ingested(&self, id: RunId) -> bool {
        self.state.lock().files[&id].lock().is_ingested
    }

    /// Returns the key of every entry in any file, committed or not.
    pub fn records(&self) -> Vec<RecordKey> {
        let entries = self
            .list_runs()
            .into_iter()
            .flat_map(|id| self.find_keys(id));
        entries.map(|(_, key)| key).collect()
    }

    /// Returns the key of every entry in one run's file, committed or not.
    pub fn records_in_run(&self, id: RunId) -> Vec<RecordKey> {
        self.find_keys(id).into_iter().map(|(_, key)| key).collect()
    }

    /// Cuts a run's file to `len` bytes, even if it is ingested.
    pub fn shorten_run_file(&self, id: RunId, len: usize) {
        let state = self.state.lock();
        let mut file = state.files[&id].lock();
        file.data.truncate(len);
        file.synced_len = file.synced_len.min(len);
        file.is_corrupt = true;
    }

    /// Changes a byte of an entry, so that reading its block fails.
    pub fn corrupt_record(&self, key: RecordKey) {
        let found = self
            .find_keys(key.run)
            .into_iter()
            .find(|(_, other)| *other == key);
        let (value_position, _) = found.expect("the entry to corrupt exists");

        let state = self.state.lock();
        let mut file = state.files[&key.run].lock();
        file.data[value_position] = file.data[value_position].wrapping_add(1);
        file.is_corrupt = true;
    }

    /// Searches a file for the keys of its data blocks. Returns each with the position after it.
    fn find_keys(&self, id: RunId) -> Vec<(usize, RecordKey)> {
        let suffix = crate::run_file::KEY_SUFFIX;
        let len = RECORD_KEY_BYTES + suffix.len();
        let parse = |window: &[u8]| keys::parse_record(window.strip_suffix(&suffix)?);

        self.contents(id)
            .windows(len)
            .enumerate()
            .filter_map(|(at, window)| Some((at + len, parse(window)?)))
            .filter(|(_, key)| key.run == id)
            .collect()
    }

    /// Corrupts a metadata row, so that reading it fails.
    pub fn corrupt_row(&self, key: &[u8]) {
        let mut state = self.state.lock();
        assert!(state.rows.contains_key(key), "the row to corrupt exists");
        state.corrupt_rows.insert(key.to_vec());
    }

    pub fn has_corruption(&self) -> bool {
        let state = self.state.lock();
        !state.corrupt_rows.is_empty() || state.files.values().any(|file| file.lock().is_corrupt)
    }

    /// Flips a bit in a flushed metadata row without failing reads, as if RocksDB had computed its
    /// checksum over already corrupt bytes.
    pub fn flip_bit(&self, key: &[u8]) {
        let state = &mut *self.state.lock();
        for rows in [&mut state.rows, &mut state.flushed] {
            let value = rows.get_mut(key).expect("the row to corrupt exists");
            let mut bytes = value.to_vec();
            bytes[0] ^= 4;
            *value = bytes.into();
        }
    }
}
