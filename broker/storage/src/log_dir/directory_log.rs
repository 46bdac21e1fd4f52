//! The shared log as the threads of a log directory use it: behind a lock that syncs do not hold,
//! and measured against a budget from which relocated entries are exempt.

use super::{GroupStorage, LogDirOptions};
use crate::error::Error;
use crate::log::{LogReader, RecordLocation, RecordRef, SharedLog};
use crate::stats::Counters;
use millrace_common::ports::GroupWrite;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// An upper bound on the combined size of the segment, block, record and entry headers.
const ENTRY_OVERHEAD_BYTES: usize = 8 << 10;

/// The shared log of one directory, with the accounting of its size.
pub struct DirectoryLog {
    log: Mutex<SharedLog>,
    reader: Arc<OnceLock<LogReader>>,
    /// The bytes that relocated entries occupy in each segment. Lock order: after all others.
    relocated: Mutex<BTreeMap<u64, u64>>,
    options: LogDirOptions,
    counters: Arc<Counters>,
}

impl DirectoryLog {
    pub(super) fn new(
        log: SharedLog,
        reader: Arc<OnceLock<LogReader>>,
        options: &LogDirOptions,
        counters: Arc<Counters>,
    ) -> Self {
        DirectoryLog {
            log: Mutex::new(log),
            reader,
            relocated: Mutex::default(),
            options: options.clone(),
            counters,
        }
    }

    /// Blocks appends. While the log is locked, every written entry has a known location.
    pub(crate) fn lock(&self) -> MutexGuard<'_, SharedLog> {
        self.log.lock()
    }

    pub(crate) fn reader(&self) -> Arc<OnceLock<LogReader>> {
        self.reader.clone()
    }

    pub(crate) fn append_writes(
        &self,
        log: &mut SharedLog,
        writes: &[(&GroupStorage, &GroupWrite)],
    ) -> Result<(), Error> {
        let mut records = Vec::with_capacity(writes.len());
        for (group, write) in writes {
            let group = group.log.id();
            let entries = write.entries.iter();
            records.extend(entries.map(|entry| RecordRef::Entry { group, entry }));
            // Write the hard state after the entries, because it may mark them committed. If a
            // crash kept it but only some of the entries, it would commit the stale entries that
            // the rest were to replace.
            let state = write.hard_state.iter();
            records.extend(state.map(|state| RecordRef::HardState { group, state }));
        }
        let locations = log.append_borrowed(&records)?;
        self.counters.appended(
            locations
                .iter()
                .map(|locations| u64::from(locations.len))
                .sum(),
        );
        // Record the locations under the log's lock, so that any holder of that lock sees a
        // location for every written entry.
        let mut locations = &locations[..];
        for (group, write) in writes {
            let has_state = write.hard_state.is_some();
            let (own, rest) = locations.split_at(write.entries.len() + usize::from(has_state));
            group.log.set_locations(&write.entries, own);
            locations = rest;
        }
        Ok(())
    }

    /// Makes all earlier appends durable. Other threads can append concurrently.
    pub fn sync(&self) -> Result<(), Error> {
        let pending_sync = self.lock().pending_sync()?;
        if let Some(pending_sync) = pending_sync {
            let result = pending_sync.sync();
            self.lock().complete_sync(&pending_sync, result)?;
        }
        self.counters.synced();
        Ok(())
    }

    /// Makes the log's end marker durable. Appends and syncs can continue concurrently.
    pub(crate) fn sync_end_marker(&self) -> Result<(), Error> {
        let marker = self.lock().end_marker();
        if let Some(marker) = marker {
            marker.sync()?;
        }
        Ok(())
    }

    /// Returns the bytes written to the log since the directory was opened.
    pub fn written_bytes(&self) -> u64 {
        self.counters.log_bytes()
    }

    /// Returns the size of the log's segment files. Does not lock the log, because sealing calls
    /// this while the log may be waiting for the column families.
    pub fn bytes(&self) -> u64 {
        self.reader.get().map_or(0, LogReader::bytes_in_use)
    }

    /// Returns the size of the log without relocated entries. The budget and limit apply to this.
    pub fn budgeted_bytes(&self) -> u64 {
        self.bytes().saturating_sub(self.relocated_bytes())
    }

    /// Like `DirectoryLog::budgeted_bytes`, but excludes the unused part of the active segment.
    pub fn filled_bytes(&self) -> u64 {
        let log = self.lock();
        let with_newest = log.bytes_in_use() + u64::from(log.position().offset);
        with_newest.saturating_sub(self.options.log.segment_bytes + self.relocated_bytes())
    }

    fn relocated_bytes(&self) -> u64 {
        self.relocated.lock().values().sum()
    }

    pub fn over_budget(&self) -> bool {
        self.budgeted_bytes() > self.options.log_budget_bytes
    }

    /// Returns true if the log has segments other than the one being written.
    pub fn has_closed_segments(&self) -> bool {
        let log = self.lock();
        log.oldest_segment() < log.active_segment()
    }

    /// Returns the maximum data size of one entry, which must fit in a log segment along with its
    /// headers.
    pub fn max_entry_bytes(&self) -> usize {
        (self.options.log.segment_bytes as usize).saturating_sub(ENTRY_OVERHEAD_BYTES)
    }

    /// Returns the oldest segment, unless relocating its entries is useless or premature.
    pub(crate) fn segment_to_vacate(&self) -> Option<u64> {
        // At startup no replica is running or knows its commit index, so every tail looks stuck.
        // Waiting is harmless until new writes need the space.
        let is_needed = self.written_bytes() >= self.options.log.segment_bytes / 4
            || self.budgeted_bytes() > self.options.log_limit_bytes;
        let log = self.lock();
        let oldest = log.oldest_segment();
        let is_needed = is_needed || log.is_being_erased(oldest);
        (is_needed && oldest < log.active_segment()).then_some(oldest)
    }

    /// Appends relocated entries and unlocks the log. Returns their locations and the space used.
    pub(super) fn append_copies(
        &self,
        mut log: MutexGuard<'_, SharedLog>,
        records: &[RecordRef<'_>],
    ) -> Result<(Vec<RecordLocation>, u64), Error> {
        let segment_bytes = self.options.log.segment_bytes;
        let start = log.position();
        let locations = log.append_borrowed(records)?;
        let end = log.position();
        // This includes the unused end of a segment that the chunk did not fit in.
        let used = (end.segment - start.segment) * segment_bytes + u64::from(end.offset)
            - u64::from(start.offset);
        let mut relocated = self.relocated.lock();
        *relocated.entry(end.segment).or_default() += used;
        drop((relocated, log));
        self.counters.relocated(used);
        Ok((locations, used))
    }

    /// Recycles the oldest segment if it precedes `needed`, which must be a result of
    /// [`super::LogDir::first_needed_segment`]. Returns whether it did. Blocks appends while it
    /// runs, which can take a while on a busy disk.
    pub fn release_before(&self, needed: u64) -> Result<bool, Error> {
        let mut log = self.lock();
        // This syncs first, so the writes that made the segment unneeded are durable.
        let released = log.release_next(needed)?;
        let oldest = log.oldest_segment();
        let mut relocated = self.relocated.lock();
        relocated.retain(|segment, _| *segment >= oldest);
        Ok(released.is_some())
    }
}
