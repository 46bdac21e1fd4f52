//! How partitions tell their log directory's maintenance thread that it has work, so that the
//! thread need not poll idle partitions.

use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// A partition is sealed early once it has this many aborted transactions in memory.
pub const MAX_RECENT_ABORTED: usize = 1024;

/// The events in the partitions of one log directory that the maintenance thread has not taken yet.
#[derive(Debug, Default)]
pub struct MaintenanceSignals {
    has_log_start_moved: AtomicBool,
    many_aborted: Mutex<BTreeSet<RaftGroupId>>,
    share_writers: Mutex<BTreeSet<RaftGroupId>>,
    evicted_producers: AtomicU64,
}

impl MaintenanceSignals {
    pub(super) fn note_log_start_moved(&self) {
        self.has_log_start_moved.store(true, Ordering::SeqCst);
    }

    /// Returns whether any partition has removed records by moving its log start offset.
    pub fn take_log_start_moved(&self) -> bool {
        self.has_log_start_moved.swap(false, Ordering::SeqCst)
    }

    /// Reports `group` if it has [`MAX_RECENT_ABORTED`] aborted transactions in memory.
    pub fn note_aborted(&self, group: RaftGroupId, count: usize) {
        if count >= MAX_RECENT_ABORTED {
            self.many_aborted.lock().insert(group);
        }
    }

    pub fn take_many_aborted(&self) -> BTreeSet<RaftGroupId> {
        std::mem::take(&mut *self.many_aborted.lock())
    }

    /// Reports that the raft log of `group` may have entries of share groups.
    pub fn note_share_writer(&self, group: RaftGroupId) {
        self.share_writers.lock().insert(group);
    }

    pub fn take_share_writers(&self) -> BTreeSet<RaftGroupId> {
        std::mem::take(&mut *self.share_writers.lock())
    }

    pub(super) fn note_evicted_producers(&self, count: usize) {
        self.evicted_producers
            .fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Returns how many producers the partitions have ever forgotten before they expired.
    pub fn evicted_producers(&self) -> u64 {
        self.evicted_producers.load(Ordering::Relaxed)
    }
}
