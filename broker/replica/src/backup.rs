//! Lets a backup read a partition as it was at one moment, while the partition carries on.
//!
//! DeleteRecords and log compaction remove records that such a backup may still need. Both give way
//! to a [`BackupHold`], but only briefly, because the bucket may be slow or down. The backup
//! therefore checks afterward what has been removed, with the log start and [`CompactionProgress`].

use super::handle::{PartitionHandle, ReadError};
use super::shared::SharedPartition;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::injected::{self, InjectedBug};
use millrace_storage::read::ReadRange;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The longest time for which a hold delays DeleteRecords or a round of compaction.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// Since when a removal has been waiting for a hold, if any has.
type AwaitedSince = watch::Sender<Option<Instant>>;

/// Asks the replica not to remove records until the last clone of this value is dropped.
#[derive(Clone)]
pub struct BackupHold(Arc<AwaitedSince>);

/// The rounds of log compaction on one replica since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionProgress {
    /// The number of rounds that have begun.
    pub rounds: u64,
    /// No round has looked at the records from this offset on.
    pub reach: Offset,
}

#[derive(Default)]
pub(super) struct BackupState {
    hold: Weak<AwaitedSince>,
    /// When the cleaner first gave way to a hold since its last round.
    compaction_deferred_at: Option<Instant>,
    compaction: CompactionProgress,
}

impl BackupHold {
    /// Completes when a removal is waiting, so that the partition should be uploaded before others.
    pub async fn awaited(&self) {
        let _ = self.0.subscribe().wait_for(Option::is_some).await;
    }

    /// Records that a removal is waiting, and returns when the first one began to wait.
    fn note_waiter(&self) -> Instant {
        let since = self.0.borrow().unwrap_or_else(Instant::now);
        self.0.send_replace(Some(since));
        since
    }
}

impl SharedPartition {
    /// Returns the hold that a removal should give way to. Nothing may delay freeing a full disk.
    fn active_hold(&self) -> Option<BackupHold> {
        let hold = self.backup.lock().hold.upgrade()?;
        let has_free_space = self.with_log_dir(|log_dir| log_dir.space.has_free_space());
        has_free_space.then_some(BackupHold(hold))
    }

    /// Begins a round that may compact the records below `reach`, or returns false if it must give way.
    pub fn begin_compaction(&self, reach: Offset) -> bool {
        let ignores_backup = injected::is_active(InjectedBug::CompactionBeforeBackup);
        let hold = self.active_hold().filter(|_| !ignores_backup);

        // The delay counts across holds, so that one backup after another cannot starve the cleaner.
        let mut state = self.backup.lock();
        if let Some(hold) = hold {
            hold.note_waiter();
            let deferred_at = *state
                .compaction_deferred_at
                .get_or_insert_with(Instant::now);
            if deferred_at.elapsed() < MAX_DELAY {
                return false;
            }
        }

        state.compaction_deferred_at = None;
        state.compaction.rounds += 1;
        if !ignores_backup {
            state.compaction.reach = state.compaction.reach.max(reach);
        }
        true
    }

    /// Waits until a backup has uploaded the records that it needs, or has had its time to do so.
    pub async fn give_way_to_backup(&self) {
        let Some(hold) = self.active_hold() else {
            return;
        };
        if injected::is_active(InjectedBug::TrimBeforeBackup) {
            return;
        }

        let deadline = hold.note_waiter() + MAX_DELAY;
        let mut changes = hold.0.subscribe();
        drop(hold);
        let released = async { while changes.changed().await.is_ok() {} };
        let _ = tokio::time::timeout_at(deadline.into(), released).await;
    }
}

impl PartitionHandle {
    pub fn hold_for_backup(&self) -> BackupHold {
        let hold = Arc::new(AwaitedSince::new(None));
        self.shared.backup.lock().hold = Arc::downgrade(&hold);
        BackupHold(hold)
    }

    pub fn compaction_progress(&self) -> CompactionProgress {
        self.shared.backup.lock().compaction
    }

    /// Reads whole batches below `upto`, which must not exceed the high watermark. They may belong
    /// to open transactions. Blocks on disk I/O.
    pub fn read_below(
        &self,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> Result<Bytes, ReadError> {
        self.check_local(from, upto)?;
        self.read_range(ReadRange {
            from,
            upto,
            max_bytes,
        })
    }
}
