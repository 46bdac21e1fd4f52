//! An in-memory fake of the column families that loses unflushed changes in a crash.
//!
//! It is deterministic: it has no clock or randomness, and the caller decides what survives a
//! crash. It is stricter than RocksDB in one respect: ingesting an existing key is rejected in
//! every column family.

mod state;
#[cfg(test)]
mod tests;

use super::{
    ColumnFamilies, ColumnFamily, Error, PACKED_FAMILIES, RECORD_FAMILIES, RowChange, RowSource,
    RowWriter,
};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use state::{Change, DroppedRange, State, io_error, remove_range, size};
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

/// A handle to fake column families. Clones share the same state. After
/// [`FakeColumnFamilies::crash`], only the returned handle works.
#[derive(Clone)]
pub struct FakeColumnFamilies {
    state: Arc<Mutex<State>>,
    boot_id: u64,
}

impl Default for FakeColumnFamilies {
    fn default() -> Self {
        FakeColumnFamilies::new()
    }
}

impl FakeColumnFamilies {
    pub fn new() -> FakeColumnFamilies {
        FakeColumnFamilies {
            state: Arc::default(),
            boot_id: 0,
        }
    }

    /// Simulates a process crash or power failure. A prefix of the unflushed metadata row changes
    /// survives, and so does a prefix of each packed column family's unflushed drops. `pick`
    /// chooses the lengths by returning a number below its argument.
    ///
    /// Existing handles fail from now on. Injected faults are cleared, but corruption remains.
    pub fn crash(&self, pick: &mut dyn FnMut(usize) -> usize) -> FakeColumnFamilies {
        let mut state = self.state.lock();
        let kept = pick(state.unflushed.len() + 1);
        let mut rows = std::mem::take(&mut state.flushed);
        for change in state.unflushed.drain(..).take(kept) {
            change.apply(&mut rows);
        }
        state.flushed = rows.clone();
        state.tables.insert(ColumnFamily::Rows, rows);
        for family in (0..PACKED_FAMILIES).map(ColumnFamily::Packed) {
            state.undo_unflushed_drops(family, pick);
        }
        state.dropped.clear();
        state.quarantined.clear();
        state.ops = 0;
        state.fail_after_ops = None;
        state.capacity = None;
        state.fails_flush = false;
        state.boot_id += 1;
        FakeColumnFamilies {
            state: Arc::clone(&self.state),
            boot_id: state.boot_id,
        }
    }

    /// Returns an independent copy in which all contents are durable and no faults are injected.
    pub fn fork(&self) -> FakeColumnFamilies {
        let state = self.state.lock();
        let fork = State {
            tables: state.tables.clone(),
            flushed: state.table(ColumnFamily::Rows).cloned().unwrap_or_default(),
            corrupt: state.corrupt.clone(),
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

    /// Fails every operation, including reads, once more than `ops` mutations have been attempted
    /// since the last crash. The first failing operation has no effect.
    pub fn fail_after_ops(&self, ops: u64) {
        self.state.lock().fail_after_ops = Some(ops);
    }

    /// Makes only the next flush fail.
    pub fn fail_next_flush(&self) {
        self.state.lock().fails_flush = true;
    }

    /// Calls `hook` at the start of the next flush, to observe an operation halfway.
    pub fn before_next_flush(&self, hook: impl FnOnce() + Send + 'static) {
        self.state.lock().before_flush = Some(Box::new(hook));
    }

    /// Calls `hook` at the end of the next ingest, before a row refers to the ingested records.
    pub fn after_next_ingest(&self, hook: impl FnOnce() + Send + 'static) {
        self.state.lock().after_ingest = Some(Box::new(hook));
    }

    /// Limits the total size of all column families.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state.lock().capacity = bytes;
    }

    /// Returns the column family and key of every record, excluding metadata rows.
    pub fn records(&self) -> Vec<(ColumnFamily, Vec<u8>)> {
        let state = self.state.lock();
        state
            .tables
            .iter()
            .filter(|(family, _)| **family != ColumnFamily::Rows)
            .flat_map(|(family, table)| table.keys().map(|key| (*family, key.clone())))
            .collect()
    }

    pub fn has_corruption(&self) -> bool {
        !self.state.lock().corrupt.is_empty()
    }

    /// Corrupts a row in place, so that reading it fails. Panics if the row does not exist, which
    /// is a bug in the test.
    pub fn corrupt(&self, family: ColumnFamily, key: &[u8]) {
        let mut state = self.state.lock();
        let table = state.tables.get(&family);
        assert!(
            table.is_some_and(|table| table.contains_key(key)),
            "the row to corrupt exists"
        );
        state.corrupt.insert((family, key.to_vec()));
    }

    /// Quarantines a packed column family, as if compaction had found corruption in it.
    pub fn quarantine(&self, family: ColumnFamily) {
        self.state.lock().quarantined.insert(family);
    }

    /// Flips a bit in a flushed metadata row without failing reads, as if RocksDB had computed its
    /// checksum over already corrupt bytes.
    pub fn flip_bit(&self, key: &[u8]) {
        let mut state = self.state.lock();
        let State {
            tables, flushed, ..
        } = &mut *state;
        for table in [tables.entry(ColumnFamily::Rows).or_default(), flushed] {
            let value = table.get_mut(key).expect("the row to corrupt exists");
            let mut bytes = value.to_vec();
            bytes[0] ^= 4;
            *value = bytes.into();
        }
    }

    fn lock_if_running(&self, family: ColumnFamily) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.state.lock();
        let exists = match family {
            ColumnFamily::Records(n) => n < RECORD_FAMILIES,
            ColumnFamily::Packed(n) => n < PACKED_FAMILIES,
            ColumnFamily::Rows => true,
        };
        if !exists {
            return Err(io_error(format!("unknown column family {family:?}")));
        }
        if state.boot_id != self.boot_id {
            return Err(io_error(
                "stale handle: the column families have been restarted",
            ));
        }
        if state.fail_after_ops.is_some_and(|n| state.ops > n) {
            return Err(power_failure());
        }
        Ok(state)
    }

    fn begin_mutation(&self, family: ColumnFamily) -> Result<MutexGuard<'_, State>, Error> {
        let mut state = self.lock_if_running(family)?;
        state.ops += 1;
        if state.fail_after_ops.is_some_and(|n| state.ops > n) {
            Err(power_failure())
        } else {
            Ok(state)
        }
    }
}

impl ColumnFamilies for FakeColumnFamilies {
    fn ingest_from(&self, family: ColumnFamily, rows: RowSource<'_>) -> Result<u64, Error> {
        if family == ColumnFamily::Rows {
            return Err(io_error(
                "metadata rows must be written with put, not ingested",
            ));
        }
        // Collect before locking, because the source may read from these column families.
        let rows = collect_rows(rows)?;
        if let Some(i) = rows.windows(2).position(|pair| pair[0].0 >= pair[1].0) {
            return Err(io_error(format!(
                "cannot ingest row {}: keys must be strictly ascending",
                i + 1
            )));
        }
        let mut state = self.begin_mutation(family)?;
        let (Some((first, _)), Some((last, _))) = (rows.first(), rows.last()) else {
            return Ok(0);
        };
        let bytes: u64 = rows.iter().map(|(k, v)| size(k, v)).sum();
        state.check_no_overlap(family, &rows)?;
        state.check_capacity(bytes)?;
        // RocksDB flushes the tombstones that overlap an ingested file.
        let overlaps = |dropped: &DroppedRange| {
            dropped.family == family && dropped.from <= *last && *first < dropped.to
        };
        if state.dropped.iter().any(overlaps) {
            state.dropped.retain(|dropped| dropped.family != family);
        }
        state.tables.entry(family).or_default().extend(rows);
        if let Some(hook) = state.after_ingest.take() {
            drop(state);
            hook();
        }
        Ok(bytes)
    }

    fn put(&self, changes: &[RowChange]) -> Result<(), Error> {
        let mut state = self.begin_mutation(ColumnFamily::Rows)?;
        let change = Change::Put(changes.to_vec());
        change.apply(state.tables.entry(ColumnFamily::Rows).or_default());
        for (key, _) in changes {
            state.corrupt.remove(&(ColumnFamily::Rows, key.clone()));
        }
        state.unflushed.push(change);
        Ok(())
    }

    fn flush(&self) -> Result<(), Error> {
        let hook = self.state.lock().before_flush.take();
        if let Some(hook) = hook {
            hook();
        }
        let mut state = self.begin_mutation(ColumnFamily::Rows)?;
        state.check_capacity(0)?;
        if std::mem::take(&mut state.fails_flush) {
            return Err(io_error("injected flush failure"));
        }
        state.unflushed.clear();
        state.dropped.clear();
        state.flushed = state.table(ColumnFamily::Rows).cloned().unwrap_or_default();
        Ok(())
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let state = self.lock_if_running(family)?;
        let Some(value) = state.table(family).and_then(|table| table.get(key)) else {
            return Ok(None);
        };
        state.check_not_corrupt(family, key)?;
        Ok(Some(value.clone()))
    }

    fn scan(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
        _readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        let state = self.lock_if_running(family)?;
        if from >= to {
            return Ok(());
        }
        let range = (Included(from), Excluded(to));
        let rows = state.table(family).map(|t| t.range::<[u8], _>(range));
        // Visit without holding the lock, so that the visitor can use the column families, as it
        // can with RocksDB.
        let rows: Vec<(Vec<u8>, Result<Bytes, Error>)> = rows
            .into_iter()
            .flatten()
            .map(|(key, value)| {
                let intact = state.check_not_corrupt(family, key);
                (key.clone(), intact.map(|()| value.clone()))
            })
            .collect();
        drop(state);
        for (key, value) in rows {
            if !visit(&key, &value?) {
                break;
            }
        }
        Ok(())
    }

    fn last_at_or_before(
        &self,
        family: ColumnFamily,
        from: &[u8],
        at: &[u8],
    ) -> Result<Option<(Vec<u8>, Bytes)>, Error> {
        let state = self.lock_if_running(family)?;
        if from > at {
            return Ok(None);
        }
        let range = (Included(from), Included(at));
        let table = state.table(family);
        let Some((key, value)) = table.and_then(|t| t.range::<[u8], _>(range).next_back()) else {
            return Ok(None);
        };
        state.check_not_corrupt(family, key)?;
        Ok(Some((key.clone(), value.clone())))
    }

    fn drop_range(&self, family: ColumnFamily, from: &[u8], to: &[u8]) -> Result<(), Error> {
        let mut state = self.begin_mutation(family)?;
        if from >= to {
            return Ok(());
        }
        let rows = remove_range(state.tables.entry(family).or_default(), from, to);
        state
            .corrupt
            .retain(|(f, key)| *f != family || !rows.contains_key(key));
        let (from, to) = (from.to_vec(), to.to_vec());
        match family {
            ColumnFamily::Records(_) => {}
            ColumnFamily::Packed(_) => state.dropped.push(DroppedRange {
                family,
                from,
                to,
                rows,
            }),
            ColumnFamily::Rows => state.unflushed.push(Change::Drop { from, to }),
        }
        Ok(())
    }

    fn disk_bytes(&self) -> Result<u64, Error> {
        Ok(self.lock_if_running(ColumnFamily::Rows)?.bytes())
    }

    fn accepts_runs(&self, family: ColumnFamily) -> bool {
        family != ColumnFamily::Rows && !self.state.lock().quarantined.contains(&family)
    }

    fn reset(&self, family: ColumnFamily) -> Result<(), Error> {
        let mut state = self.begin_mutation(family)?;
        if !matches!(family, ColumnFamily::Packed(_)) {
            return Err(io_error(format!(
                "cannot reset column family {family:?}: only packed column families can be reset"
            )));
        }
        state.tables.remove(&family);
        state.dropped.retain(|dropped| dropped.family != family);
        state.corrupt.retain(|(f, _)| *f != family);
        state.quarantined.remove(&family);
        Ok(())
    }
}

/// Returns copies of the rows that `source` writes.
pub fn collect_rows(source: RowSource<'_>) -> Result<Vec<(Vec<u8>, Bytes)>, Error> {
    let mut rows = CollectedRows(Vec::new());
    source(&mut rows)?;
    Ok(rows.0)
}

struct CollectedRows(Vec<(Vec<u8>, Bytes)>);

impl RowWriter for CollectedRows {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.0.push((key.to_vec(), Bytes::copy_from_slice(value)));
        Ok(())
    }
}

fn power_failure() -> Error {
    io_error("simulated power failure")
}
