//! The shared log as the threads of a log directory use it: behind a lock that syncs do not hold,
//! and measured against a budget from which relocated entries are exempt.
//!
//! The *replay start* divides the log. Raft logs need the segments from there on, which make up the
//! *replayed log*. The earlier, *indexed* segments are kept only for indexed runs. Without such
//! runs, the replay start is the oldest segment.
//!
//! The log has a *backlog* while it is above its limit, or further ahead of a sealing round than
//! that allows. A backlog slows the busiest producers down, and a large one stalls all writes.

use super::positions::PeerPositions;
use super::{GroupStorage, LogDirOptions};
use crate::error::Error;
use crate::log::{self, LogReader, Position, RecordLocation, RecordRef, SharedLog};
use crate::stats::Counters;
use millrace_common::ports::GroupWrite;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// An upper bound on the combined size of the segment, block, record and entry headers.
const ENTRY_OVERHEAD_BYTES: usize = 8 << 10;

/// Writes stall once the backlog is the distance between budget and limit, divided by this.
const MAX_BACKLOG_DIVISOR: u64 = 4;

/// The shared log of one directory, with the accounting of its size.
pub struct DirectoryLog {
    log: Mutex<SharedLog>,
    reader: Arc<OnceLock<LogReader>>,
    /// The bytes that relocated entries occupy in each segment. Lock order: after all others.
    relocated: Mutex<BTreeMap<u64, u64>>,
    /// The value of the metadata row. The replay start is never below the oldest segment.
    stored_replay_start: AtomicU64,
    /// Set once the replayed log has fit its own limit. It may be far larger after a restart with
    /// other bounds, and writes must not stall until all of it is indexed.
    is_limit_lowered: AtomicBool,
    /// Set once the whole log has fit a fixed limit. It may be far larger after a restart with a
    /// lower limit, and writes must not stall until the excess has been copied out.
    has_fit_limit: AtomicBool,
    /// The bytes by which the load has raised the replayed log's budget.
    replay_growth_bytes: AtomicU64,
    /// The value of `written_bytes` that the current sealing round allows, or `u64::MAX`.
    write_allowance: AtomicU64,
    /// The result of the last [`DirectoryLog::check_limit`].
    bytes_over_limit: AtomicU64,
    /// Readable while a write holds the log's lock, which may be for long.
    last_synced_block_end: Mutex<Option<Position>>,
    pub(super) peer_positions: PeerPositions,
    options: LogDirOptions,
    counters: Arc<Counters>,
}

/// The size above which the replayed log is sealed, and the size above which it has a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    pub budget_bytes: u64,
    pub limit_bytes: u64,
}

impl DirectoryLog {
    pub(super) fn new(
        log: SharedLog,
        reader: Arc<OnceLock<LogReader>>,
        stored_replay_start: u64,
        peer_positions: PeerPositions,
        options: &LogDirOptions,
        counters: Arc<Counters>,
    ) -> Self {
        // The load before a restart may have made the log larger than its budget is at first.
        let replayed_bytes = log.reader().bytes_from(stored_replay_start);
        let excess_bytes = replayed_bytes.saturating_sub(options.log_limit_bytes);

        DirectoryLog {
            replay_growth_bytes: excess_bytes.min(options.max_replay_growth_bytes).into(),
            write_allowance: u64::MAX.into(),
            bytes_over_limit: 0.into(),
            has_fit_limit: (log.bytes_in_use() <= options.log_limit_bytes).into(),
            log: Mutex::new(log),
            reader,
            relocated: Mutex::default(),
            stored_replay_start: stored_replay_start.into(),
            is_limit_lowered: false.into(),
            last_synced_block_end: Mutex::default(),
            peer_positions,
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
        // The writes may depend on what the peers had synced, so those positions go first.
        let peer_positions = self.peer_positions.take_changes(log.active_segment());
        let mut records = Vec::with_capacity(writes.len() + 1);
        records.extend(
            peer_positions
                .iter()
                .map(|data| RecordRef::PeerPositions { data }),
        );
        let first_write = records.len();

        for (group, write) in writes {
            let group = group.id();
            let entries = write.entries.iter();
            records.extend(entries.map(|entry| RecordRef::Entry { group, entry }));
            // Write the hard state after the entries, because it may mark them committed. If a
            // crash kept it but only some of the entries, it would commit the stale entries that
            // the rest were to replace.
            let state = write.hard_state.iter();
            records.extend(state.map(|state| RecordRef::HardState { group, state }));
        }
        let locations = self
            .append_records(log, &records)
            .inspect_err(|_| self.peer_positions.repeat_all())?;

        // Record the locations under the log's lock, so that any holder of that lock sees a
        // location for every written entry.
        let mut locations = &locations[first_write..];
        for (group, write) in writes {
            let has_state = write.hard_state.is_some();
            let (own, rest) = locations.split_at(write.entries.len() + usize::from(has_state));
            group.log.set_locations(&write.entries, own);
            locations = rest;
        }
        Ok(())
    }

    pub(crate) fn append_records(
        &self,
        log: &mut SharedLog,
        records: &[RecordRef<'_>],
    ) -> Result<Vec<RecordLocation>, Error> {
        let locations = log.append_borrowed(records)?;
        let bytes = locations.iter().map(|location| u64::from(location.len));
        self.counters.appended(bytes.sum());
        Ok(locations)
    }

    /// Makes all earlier appends durable. Other threads can append concurrently.
    pub fn sync(&self) -> Result<(), Error> {
        let pending_sync = self.lock().pending_sync()?;
        if let Some(pending_sync) = pending_sync {
            let result = pending_sync.sync();
            self.lock().complete_sync(&pending_sync, result)?;
            let mut block_end = self.last_synced_block_end.lock();
            *block_end = block_end.max(Some(pending_sync.end()));
        }
        self.counters.synced();
        Ok(())
    }

    pub(super) fn last_synced_block_end(&self) -> Option<Position> {
        *self.last_synced_block_end.lock()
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
        self.reader.get().map_or(0, |reader| reader.bytes_from(0))
    }

    /// Returns the first segment that a restart would replay.
    pub fn replay_start(&self) -> u64 {
        let stored = self.stored_replay_start.load(Ordering::Relaxed);
        stored.max(self.oldest_segment().unwrap_or(0))
    }

    pub fn oldest_segment(&self) -> Option<u64> {
        self.reader.get()?.oldest_segment()
    }

    pub fn has_indexed_segments(&self) -> bool {
        self.oldest_segment()
            .is_some_and(|oldest| oldest < self.replay_start())
    }

    /// Moves the replay start, once its row is durable.
    pub(super) fn set_replay_start(&self, segment: u64) {
        self.stored_replay_start
            .fetch_max(segment, Ordering::Relaxed);
        self.lock().close_below(segment);
        self.forget_relocated();
        self.check_limit();
    }

    fn forget_relocated(&self) {
        let replay_start = self.replay_start();
        self.relocated
            .lock()
            .retain(|segment, _| *segment >= replay_start);
    }

    /// Returns the size of the replayed log.
    pub fn replayed_bytes(&self) -> u64 {
        let stored = self.stored_replay_start.load(Ordering::Relaxed);
        self.reader
            .get()
            .map_or(0, |reader| reader.bytes_from(stored))
    }

    /// Returns the bounds of the replayed log. They are the configured ones, unless those leave
    /// room for indexed segments.
    pub fn bounds(&self) -> LogBounds {
        let budget = self.options.log_budget_bytes;
        let limit = self.options.log_limit_bytes;
        let replayed = self.options.max_replayed_bytes;
        if budget.max(self.options.max_log_budget_bytes) / 2 < replayed {
            return LogBounds {
                budget_bytes: budget,
                limit_bytes: limit,
            };
        }

        let growth = self.replay_growth_bytes();
        let headroom = limit.saturating_sub(budget).min(replayed / 2) + growth / 2;
        let lower_limit = replayed + growth + headroom;
        let is_lowered =
            self.is_limit_lowered.load(Ordering::Relaxed) || self.budgeted_bytes() <= lower_limit;
        self.is_limit_lowered.store(is_lowered, Ordering::Relaxed);
        LogBounds {
            budget_bytes: replayed + growth,
            limit_bytes: if is_lowered {
                lower_limit
            } else {
                limit.max(lower_limit)
            },
        }
    }

    pub fn replay_growth_bytes(&self) -> u64 {
        self.replay_growth_bytes.load(Ordering::Relaxed)
    }

    /// Raises the replayed log's budget above its minimum by `bytes`, and its limit accordingly.
    pub fn set_replay_growth_bytes(&self, bytes: u64) {
        self.replay_growth_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Returns the size of the replayed log without relocated entries. The bounds apply to this.
    pub fn budgeted_bytes(&self) -> u64 {
        self.replayed_bytes().saturating_sub(self.relocated_bytes())
    }

    /// Like `DirectoryLog::budgeted_bytes`, but excludes the unused part of the active segment.
    pub fn filled_bytes(&self) -> u64 {
        let log = self.lock();
        let with_newest = self.replayed_bytes() + u64::from(log.position().offset);
        with_newest.saturating_sub(self.options.log.segment_bytes + self.relocated_bytes())
    }

    fn relocated_bytes(&self) -> u64 {
        self.relocated.lock().values().sum()
    }

    pub fn over_budget(&self) -> bool {
        self.budgeted_bytes() > self.bounds().budget_bytes
    }

    /// Returns how far the replayed log is above its limit, or the whole log above a fixed limit. A
    /// budget that follows the free space has no such limit, because it can shrink suddenly.
    pub(crate) fn check_limit(&self) -> u64 {
        let filled_bytes = self.filled_bytes();
        let mut excess = filled_bytes.saturating_sub(self.bounds().limit_bytes);

        let is_fixed = self.options.max_log_budget_bytes <= self.options.log_budget_bytes;
        if is_fixed {
            let indexed_bytes = self.indexed_segment_bytes();
            let whole_excess =
                (indexed_bytes + filled_bytes).saturating_sub(self.options.log_limit_bytes);
            if indexed_bytes == 0 || whole_excess == 0 {
                self.has_fit_limit.store(true, Ordering::Relaxed);
            } else if self.has_fit_limit.load(Ordering::Relaxed) {
                excess = excess.max(whole_excess);
            }
        }

        self.bytes_over_limit.store(excess, Ordering::Relaxed);
        excess
    }

    /// Sets the value of [`DirectoryLog::written_bytes`] above which the log has a backlog.
    pub fn set_write_allowance(&self, written_bytes: Option<u64>) {
        let allowance = written_bytes.unwrap_or(u64::MAX);
        self.write_allowance.store(allowance, Ordering::Relaxed);
    }

    /// Returns the size of the backlog. Takes no lock.
    pub fn backlog_bytes(&self) -> u64 {
        let allowance = self.write_allowance.load(Ordering::Relaxed);
        let over_allowance = self.written_bytes().saturating_sub(allowance);
        over_allowance.max(self.bytes_over_limit.load(Ordering::Relaxed))
    }

    /// Returns the backlog above which writes stall.
    pub fn max_backlog_bytes(&self) -> u64 {
        let bounds = self.bounds();
        let headroom = bounds.limit_bytes.saturating_sub(bounds.budget_bytes);
        let headroom = headroom.min(bounds.budget_bytes / 2);
        (headroom / MAX_BACKLOG_DIVISOR).max(self.options.log.segment_bytes / 2)
    }

    /// Returns the size of the segments that a restart does not replay.
    pub fn indexed_segment_bytes(&self) -> u64 {
        self.bytes().saturating_sub(self.replayed_bytes())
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

    /// Returns the newest segment that a restart would replay although a read has found it corrupt,
    /// and the error. Such a restart would fail.
    pub fn corrupt_replayed_segment(&self) -> Option<(u64, log::Error)> {
        let reader = self.reader.get()?;
        reader.newest_corrupt_segment(self.replay_start())
    }

    /// Continues the log in a new file, unless that has been done since `segment` was written. The
    /// entries in the earlier segments can then be moved, and their files are not reused.
    pub fn retire(&self, segment: u64) -> Result<(), Error> {
        let is_retired =
            |log: &SharedLog| log.is_being_erased(segment) && log.active_segment() > segment;
        while !is_retired(&self.lock()) {
            self.lock().roll_to_new_file()?;
        }
        Ok(())
    }

    /// Verifies the first block of the replayed log at or after `at`, and returns the position of
    /// the next one, or `None` at the end. A corrupt segment is recorded, and then skipped.
    pub fn verify_block(&self, at: Position) -> Result<Option<Position>, Error> {
        let Some(reader) = self.reader.get() else {
            return Ok(None);
        };
        let start_of = |segment| Position { segment, offset: 0 };
        let at = at.max(start_of(self.replay_start()));

        let synced = self.lock().synced_position();
        match reader.verify_block(at, synced) {
            Err(log::Error::Corrupt { .. } | log::Error::SegmentReleased { .. }) => {
                Ok(Some(start_of(at.segment + 1)))
            }
            result => Ok(result?),
        }
    }

    /// Returns the replay start, unless relocating its entries is useless or premature.
    pub(crate) fn segment_to_vacate(&self) -> Option<u64> {
        // At startup no replica is running or knows its commit index, so every tail looks stuck.
        // Waiting is harmless until new writes need the space.
        let is_needed =
            self.written_bytes() >= self.options.log.segment_bytes / 4 || self.check_limit() > 0;
        let log = self.lock();
        let oldest = self.replay_start();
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

    /// Recycles the oldest segment if it precedes `needed`, and returns whether it did.
    /// Blocks appends while it runs, which can take a while on a busy disk.
    pub(super) fn release_before(&self, needed: u64) -> Result<bool, Error> {
        // `release_next` syncs the log first, so the writes that replace the segment's records are
        // durable. Closing the segment's file is slow, so `released` outlives the log's lock.
        let released = self.lock().release_next(needed)?;
        self.forget_relocated();
        self.check_limit();
        Ok(released.is_some())
    }
}
