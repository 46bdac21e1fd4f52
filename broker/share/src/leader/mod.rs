//! [`SharePartition`], the leader's state machine for one share group in one partition.
//!
//! ```text
//!     +---- Delayed <----+ release, lock expiry, end of session
//!     v                  |
//! Available -------> Acquired ---- accept, gap ------------------------> Finished
//!                        |                                                  ^
//!                        +---- reject, delivery limit ----> Archiving ------+
//! ```
//!
//! A record skips Delayed without a retry backoff, and Archiving without a dead-letter topic.
//!
//! A change takes effect in memory at once, and raises the *version* if it has to be replicated.
//! One write is in flight at a time, and holds the whole [`Progress`]. Changes that arrive
//! meanwhile therefore share the next raft entry, and a failed write needs no rollback.

mod acknowledge;
mod acquire;
mod dead_letters;
mod keys;
mod record;
mod window;

pub use acknowledge::{AcknowledgeError, AcknowledgeType, Acknowledgement};
pub use acquire::{AcquireLimits, AcquiredRange, BatchRecords, FetchedBatch, MAX_WINDOW_OFFSETS};
pub use dead_letters::DeadLetter;
pub use keys::{KeyScan, KeyedRecord, RecordKey};
pub use record::DeliveryConfig;
pub use window::RANGE_BYTES;

use crate::command::{ShareChange, ShareCommand};
use crate::progress::{Progress, length};
use crate::states::ShareState;
use keys::KeyOrder;
use millrace_common::ids::Offset;
use record::{Record, RecordState};
use std::ops::Range;
use std::sync::Arc;
use window::Window;

/// Numbers of records, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeliveryCounts {
    /// All deliveries, including the redeliveries.
    pub delivered: u64,
    pub redelivered: u64,
    pub accepted: u64,
    pub released: u64,
    pub rejected: u64,
    pub renewed: u64,
    /// Records whose lock expired.
    pub expired: u64,
    /// Records that reached the delivery limit.
    pub exhausted: u64,
    pub dead_lettered: u64,
    /// Unfinished offsets that retention or DeleteRecords removed.
    pub deleted: u64,
}

/// A write whose outcome is not known yet.
#[derive(Debug)]
struct PendingWrite {
    version: u64,
    progress: Progress,
}

/// The locks, delays and unwritten changes of one group. The leader creates it once it has
/// committed an entry in its term, and drops it when the term or the state epoch changes.
#[derive(Debug)]
pub struct SharePartition {
    group: Arc<str>,
    config: DeliveryConfig,
    window: Window,
    /// `None` unless the group is ordered by key.
    keys: Option<KeyOrder>,
    version: u64,
    /// The replicated state, which includes the changes up to `committed_version`.
    committed: ShareState,
    committed_version: u64,
    pending: Option<PendingWrite>,
    counts: DeliveryCounts,
}

impl SharePartition {
    /// Continues from the committed `state`. If that has no start offset, the group starts at
    /// `default_start`, and gets no records until this choice is committed.
    pub fn new(
        group: Arc<str>,
        state: &ShareState,
        default_start: Offset,
        config: DeliveryConfig,
    ) -> SharePartition {
        let initial = Progress::new(default_start.max(Offset(0)), []);
        let progress = state.progress.as_ref().unwrap_or(&initial);
        SharePartition {
            group,
            config,
            window: Window::new(progress),
            keys: config
                .is_ordered_by_key
                .then(|| KeyOrder::new(progress.start())),
            version: u64::from(state.progress.is_none()),
            committed: state.clone(),
            committed_version: 0,
            pending: None,
            counts: DeliveryCounts::default(),
        }
    }

    /// Returns the start offset, which may not be committed yet.
    pub fn start(&self) -> Offset {
        self.window.start()
    }

    pub fn set_config(&mut self, config: DeliveryConfig) {
        if config.is_ordered_by_key != self.config.is_ordered_by_key {
            let start = self.committed.start().unwrap_or(self.start());
            self.keys = config.is_ordered_by_key.then(|| KeyOrder::new(start));
        }
        self.config = config;
    }

    pub fn memory_bytes(&self) -> usize {
        let key_bytes = self.keys.as_ref().map_or(0, KeyOrder::memory_bytes);
        size_of::<SharePartition>() + self.group.len() + self.window.memory_bytes() + key_bytes
    }

    pub fn locked_records(&self) -> i64 {
        let locked = self.window.select(|record| record.holder().is_some());
        locked.iter().map(length).sum()
    }

    /// Returns the counts since the previous call.
    pub fn take_counts(&mut self) -> DeliveryCounts {
        std::mem::take(&mut self.counts)
    }

    /// Returns true if there is no lock, delay, dead letter or uncommitted change.
    pub fn is_idle(&self) -> bool {
        self.version == self.committed_version
            && self
                .window
                .iter()
                .all(|(_, record)| record.is_available() || record.is_finished())
    }

    /// Returns the time at which the next lock or delay ends.
    pub fn next_deadline_ms(&self) -> Option<i64> {
        self.window
            .iter()
            .filter_map(|(_, record)| record.deadline_ms())
            .min()
    }

    /// Follows the log start offset, and ends the locks and delays that are due.
    pub fn tick(&mut self, log_start: Offset, now_ms: i64) {
        self.finish_deleted(log_start);

        let is_due = |record: &Record| record.deadline_ms().is_some_and(|end_ms| end_ms <= now_ms);
        for offsets in self
            .window
            .select(|record| is_due(record) && record.holder().is_some())
        {
            self.counts.expired += self.release(offsets, now_ms);
        }
        for offsets in self.window.select(is_due) {
            self.window
                .update(offsets, |record, _| record.state = RecordState::Available);
        }

        // Removing the dead-letter topic from the group's settings ends the wait for that topic.
        if !self.config.has_dead_letter_topic {
            for offsets in self.window.select(Record::is_archiving) {
                self.finish(offsets, Record::is_archiving);
            }
        }
    }

    /// Finishes the records below the log start. In an ordered group, a record that a member is
    /// working on has to hold its key, so it stays until its lock ends.
    fn finish_deleted(&mut self, log_start: Offset) {
        let is_ordered = self.config.is_ordered_by_key;
        let must_stay = |record: &Record| is_ordered && record.holder().is_some();
        self.counts.deleted += self.finish(self.start()..log_start, |record| {
            !record.is_finished() && !must_stay(record)
        });

        if self.add_removed_records(log_start) {
            self.update_keys();
        }
    }

    /// Releases the records of a member whose session has ended.
    pub fn release_member(&mut self, member: &str, now_ms: i64) {
        for offsets in self.window.select(|record| record.holder() == Some(member)) {
            self.release(offsets, now_ms);
        }
    }

    /// Ends the delivery of acquired records as failed, and returns their number.
    fn release(&mut self, offsets: Range<Offset>, now_ms: i64) -> u64 {
        let mut released = 0;
        self.window.update(offsets, |record, records| {
            released += records;
            if record.release(&self.config, now_ms) {
                self.counts.exhausted += records;
            }
        });
        self.version += u64::from(released > 0);
        released
    }

    /// Finishes the records in `offsets` that satisfy `predicate`, and returns their number.
    fn finish(&mut self, offsets: Range<Offset>, predicate: impl Fn(&Record) -> bool) -> u64 {
        let mut finished = 0;
        self.window.update(offsets, |record, records| {
            if predicate(record) {
                *record = Record::FINISHED;
                finished += records;
            }
        });
        self.version += u64::from(finished > 0);
        finished
    }

    /// Returns the version that includes every change so far.
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn committed_version(&self) -> u64 {
        self.committed_version
    }

    /// Returns the command that stores the uncommitted changes, unless a write is in flight. The
    /// caller reports its outcome with [`Self::write_committed`] or [`Self::write_failed`].
    pub fn take_write(&mut self) -> Option<ShareCommand> {
        if self.pending.is_some() || self.version == self.committed_version {
            return None;
        }

        let progress = self.window.to_progress();
        self.pending = Some(PendingWrite {
            version: self.version,
            progress: progress.clone(),
        });
        Some(ShareCommand {
            group: self.group.clone(),
            state_epoch: self.committed.state_epoch,
            change: ShareChange::Update {
                revision: self.committed.revision.wrapping_add(1),
                progress,
            },
        })
    }

    pub fn write_committed(&mut self) {
        if let Some(write) = self.pending.take() {
            self.committed_version = write.version;
            self.committed.revision = self.committed.revision.wrapping_add(1);
            self.committed.progress = Some(write.progress);
            self.update_keys();
        }
    }

    /// Leaves the changes to the next write. If the failed write is committed after all, the next
    /// one is fenced, and the caller must start again from the replicated state.
    pub fn write_failed(&mut self) {
        self.pending = None;
    }
}
