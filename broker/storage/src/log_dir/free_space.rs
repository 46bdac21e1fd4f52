//! Tracks whether the disk has enough free space to accept new records, and draws on the space
//! reserve for the writes that must succeed on a full disk.

use super::LogDirOptions;
use crate::column_families::{MIN_FREE_BYTES_FOR_ROWS, MIN_FREE_BYTES_FOR_RUNS};
use crate::disk::Disk;
use crate::reserve::{ReserveUse, SpaceReserve};
use crate::run_file::PAGE_BYTES;
use crate::stats::Counters;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// Extra space released for a write, which covers file system overhead.
const MARGIN_BYTES: u64 = 2 << 20;

/// While the reserve is in use, records may fill 1/N of a log segment. The rest is kept for
/// elections and deletions.
const ESSENTIAL_RECORDS_DIVISOR: u64 = 2;

/// A follower takes at most 1/N of a log segment between two checks of a nearly full disk. That is
/// also all that it takes of producers' records once half of the minimum free space is gone, so
/// they leave room for essential records.
const TAIL_DIVISOR: u64 = 4;

/// The bytes that a follower can still take, as of one check of the free space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FollowerRoom {
    /// The free space above the minimum, or `None` if the directory rejects new records.
    pub spare_bytes: Option<u64>,
    /// The limit for records that cannot be committed without this follower.
    pub tail_bytes: u64,
}

/// The free space and the space reserve of a log directory's disk.
pub struct DiskSpace {
    disk: Arc<dyn Disk>,
    reserve: OnceLock<SpaceReserve>,
    accepts_records: AtomicBool,
    /// The bytes that had been written to the log when the reserve was last seen intact.
    written_with_reserve_intact: AtomicU64,
    /// The replicated bytes admitted to a nearly full disk since its free space was last checked.
    admitted_since_refresh: AtomicU64,
    /// The bytes of producers' records admitted since half of the minimum was last seen free.
    admitted_tail_bytes: AtomicU64,
    options: LogDirOptions,
    counters: Arc<Counters>,
}

impl DiskSpace {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        options: &LogDirOptions,
        counters: Arc<Counters>,
    ) -> Self {
        DiskSpace {
            disk,
            reserve: OnceLock::new(),
            accepts_records: AtomicBool::new(true),
            written_with_reserve_intact: AtomicU64::new(0),
            admitted_since_refresh: AtomicU64::new(0),
            admitted_tail_bytes: AtomicU64::new(0),
            options: options.clone(),
            counters,
        }
    }

    pub(super) fn set_reserve(&self, reserve: SpaceReserve) {
        assert!(self.reserve.set(reserve).is_ok(), "the reserve is set once");
    }

    /// Refills the space reserve if the disk has the space, and then rechecks the free space.
    pub fn restore_reserve(&self) {
        if let Some(Err(error)) = self.reserve.get().map(SpaceReserve::restore) {
            tracing::warn!(%error, "cannot restore the reserved space");
        }
        self.refresh();
    }

    pub fn reserve_bytes(&self) -> u64 {
        self.reserve.get().map_or(0, SpaceReserve::bytes)
    }

    fn is_reserve_intact(&self) -> bool {
        self.reserve.get().is_none_or(SpaceReserve::is_intact)
    }

    pub(crate) fn ensure_for_rows(&self, purpose: ReserveUse) {
        if let Some(reserve) = self.reserve.get() {
            reserve.ensure_free(MIN_FREE_BYTES_FOR_ROWS + MARGIN_BYTES, purpose);
        }
    }

    pub(crate) fn ensure_for_segment(&self) {
        if let Some(reserve) = self.reserve.get() {
            let bytes = self.options.log.segment_bytes + MARGIN_BYTES;
            reserve.ensure_free(bytes, ReserveUse::LastResort);
        }
    }

    /// Makes room for appending `bytes` to this many files, each of which may start another page.
    pub(crate) fn ensure_for_runs(&self, bytes: u64, files: usize) {
        if let Some(reserve) = self.reserve.get() {
            let bytes = bytes + (files * PAGE_BYTES) as u64;
            reserve.ensure_free(
                bytes + MIN_FREE_BYTES_FOR_RUNS + MARGIN_BYTES,
                ReserveUse::Reclaiming,
            );
        }
    }

    /// Returns true if there is space for essential records: those of consumer groups, without
    /// which consumers cannot read, and those that end transactions.
    pub fn has_space_for_essential_records(&self) -> bool {
        let since = self.written_with_reserve_intact.load(Ordering::Relaxed);

        // The last append of producers' records may exceed their allowance by any amount.
        let admitted = self.admitted_tail_bytes.load(Ordering::Relaxed);
        let excess = admitted.saturating_sub(self.tail_allowance());

        let allowed = self.options.log.segment_bytes / ESSENTIAL_RECORDS_DIVISOR + excess;
        self.is_reserve_intact() || self.counters.log_bytes().saturating_sub(since) < allowed
    }

    /// Decides whether a follower accepts `bytes` of essential records from its leader. On a nearly
    /// full disk it accepts only a little per write, because a burst could use up the reserve
    /// before `DiskSpace::has_space_for_essential_records` notices.
    pub fn admit_essential_records(&self, bytes: u64) -> bool {
        self.has_space_for_essential_records()
            && (self.has_free_space() || self.charge(&self.admitted_since_refresh, bytes))
    }

    /// Like [`DiskSpace::admit_essential_records`], for records that a leader has accepted from
    /// producers.
    pub fn admit_produced_records(&self, bytes: u64) -> bool {
        self.has_free_space()
            || (self.admit_essential_records(bytes)
                && self.charge(&self.admitted_tail_bytes, bytes))
    }

    /// Adds `bytes` to `admitted` if that is still below its limit, and returns whether it was.
    fn charge(&self, admitted: &AtomicU64, bytes: u64) -> bool {
        let add = |before: u64| (before < self.tail_allowance()).then_some(before + bytes);
        admitted
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .is_ok()
    }

    fn tail_allowance(&self) -> u64 {
        self.options.log.segment_bytes / TAIL_DIVISOR
    }

    /// Returns how much more the directory's followers can take.
    pub fn follower_room(&self) -> FollowerRoom {
        let free_bytes = self.free_bytes().unwrap_or(0);
        let min_free_bytes = self.options.min_free_bytes;
        let admitted = self.admitted_tail_bytes.load(Ordering::Relaxed);
        let allowance = self.tail_allowance().saturating_sub(admitted);

        let spare_bytes = free_bytes.saturating_sub(min_free_bytes);
        FollowerRoom {
            spare_bytes: self.has_free_space().then_some(spare_bytes),
            tail_bytes: free_bytes.saturating_sub(min_free_bytes / 2) + allowance,
        }
    }

    /// Returns true if there is enough free space for new records. Deletions, reads, votes and
    /// transaction markers continue without it.
    pub fn has_free_space(&self) -> bool {
        self.accepts_records.load(Ordering::Relaxed)
    }

    /// Rechecks the free space. The log thread calls this after each write, and periodically when
    /// idle.
    ///
    /// To avoid flapping, records are accepted again only when the free space exceeds the minimum
    /// by one sixteenth. They are never accepted while the reserve is in use.
    pub fn refresh(&self) {
        self.admitted_since_refresh.store(0, Ordering::Relaxed);
        let is_reserve_intact = self.is_reserve_intact();
        if is_reserve_intact {
            self.written_with_reserve_intact
                .store(self.counters.log_bytes(), Ordering::Relaxed);
        }
        let min_free_bytes = self.options.min_free_bytes;
        let needed = if self.has_free_space() {
            min_free_bytes
        } else {
            min_free_bytes.saturating_add(min_free_bytes / 16)
        };
        let free_bytes = self
            .disk
            .free_bytes()
            .inspect_err(|error| tracing::warn!(%error, "cannot read the disk's free space"));
        let is_free =
            |bytes| is_reserve_intact && free_bytes.as_ref().is_ok_and(|free| *free >= bytes);
        if is_free(min_free_bytes / 2) {
            self.admitted_tail_bytes.store(0, Ordering::Relaxed);
        }

        let has_space = is_free(needed);
        if self.accepts_records.swap(has_space, Ordering::Relaxed) != has_space {
            if has_space {
                tracing::info!(
                    min_free_bytes,
                    "disk has free space again, accepting new records"
                );
            } else {
                tracing::warn!(min_free_bytes, "disk is nearly full, rejecting new records");
            }
        }
    }

    /// Returns the free space of the directory's disk, or `None` if it cannot be determined.
    pub fn free_bytes(&self) -> Option<u64> {
        self.disk.free_bytes().ok()
    }
}
