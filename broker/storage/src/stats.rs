//! Monotonic counters of a log directory's activity since it was opened, for metrics and
//! benchmarks.

use millrace_common::metrics::{Histogram, HistogramSnapshot};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Counters {
    log_bytes: AtomicU64,
    log_syncs: AtomicU64,
    sync_times: Histogram,
    stall_times: Histogram,
    sealed_bytes: AtomicU64,
    sealed_runs: AtomicU64,
    indexed_bytes: AtomicU64,
    copied_out_bytes: AtomicU64,
    column_family_bytes: AtomicU64,
    expired_bytes: AtomicU64,
    relocated_bytes: AtomicU64,
    scrubbed_bytes: AtomicU64,
    found_damaged_runs: AtomicU64,
    repaired_runs: AtomicU64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogDirStats {
    /// Bytes written to the shared log, including record headers.
    pub log_bytes: u64,
    /// The number of fdatasync calls on the shared log.
    pub log_syncs: u64,
    /// Durations of the syncs issued by the log thread.
    pub sync_times: HistogramSnapshot,
    /// Durations of write stalls, in which a write waited for sealing.
    pub stall_times: HistogramSnapshot,
    /// Bytes of records copied from the shared log to runs, and the number of those appends.
    pub sealed_bytes: u64,
    pub sealed_runs: u64,
    /// Bytes of records that became indexed runs.
    pub indexed_bytes: u64,
    /// The part of `sealed_bytes` that was copied from indexed runs.
    pub copied_out_bytes: u64,
    /// Bytes written to the files of sealed, compacted, imported and moved runs, including their
    /// indexes.
    pub column_family_bytes: u64,
    /// Bytes of records that retention dropped from sealed runs.
    pub expired_bytes: u64,
    /// Bytes written to the shared log by relocation. They are not included in `log_bytes`.
    pub relocated_bytes: u64,
    /// Bytes that the scrub has verified.
    pub scrubbed_bytes: u64,
    /// The number of runs that were found damaged, and of those that a repair has replaced.
    pub found_damaged_runs: u64,
    pub repaired_runs: u64,
}

impl Counters {
    pub fn appended(&self, bytes: u64) {
        self.log_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn log_bytes(&self) -> u64 {
        self.log_bytes.load(Ordering::Relaxed)
    }

    pub fn synced(&self) {
        self.log_syncs.fetch_add(1, Ordering::Relaxed);
    }

    pub fn record_sync_time(&self, elapsed: Duration) {
        self.sync_times.record(elapsed);
    }

    pub fn stalled(&self, elapsed: Duration) {
        self.stall_times.record(elapsed);
    }

    pub fn sealed(&self, runs: u64, bytes: u64) {
        self.sealed_runs.fetch_add(runs, Ordering::Relaxed);
        self.sealed_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn indexed(&self, bytes: u64) {
        self.indexed_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn copied_out(&self, bytes: u64) {
        self.copied_out_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn wrote_to_run(&self, bytes: u64) {
        self.column_family_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn expired(&self, bytes: u64) {
        self.expired_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn relocated(&self, bytes: u64) {
        self.relocated_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn scrubbed(&self, bytes: u64) {
        self.scrubbed_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn found_damaged_run(&self) {
        self.found_damaged_runs.fetch_add(1, Ordering::Relaxed);
    }

    pub fn repaired(&self, runs: u64) {
        self.repaired_runs.fetch_add(runs, Ordering::Relaxed);
    }

    pub fn read(&self) -> LogDirStats {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        LogDirStats {
            log_bytes: get(&self.log_bytes),
            log_syncs: get(&self.log_syncs),
            sync_times: self.sync_times.read(),
            stall_times: self.stall_times.read(),
            sealed_bytes: get(&self.sealed_bytes),
            sealed_runs: get(&self.sealed_runs),
            indexed_bytes: get(&self.indexed_bytes),
            copied_out_bytes: get(&self.copied_out_bytes),
            column_family_bytes: get(&self.column_family_bytes),
            expired_bytes: get(&self.expired_bytes),
            relocated_bytes: get(&self.relocated_bytes),
            scrubbed_bytes: get(&self.scrubbed_bytes),
            found_damaged_runs: get(&self.found_damaged_runs),
            repaired_runs: get(&self.repaired_runs),
        }
    }
}
