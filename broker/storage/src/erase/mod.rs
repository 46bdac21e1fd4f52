//! Erasure: removes the bytes of removed records from all files of a log directory, within
//! `millrace.erase.delay.ms`. See docs/design/erasure.md.
//!
//! The [`Eraser`] does not track where removed records are, only when the oldest removal happened.
//! After a third of the delay it runs a *pass*, which erases everything removed before its start.
//! Only expired records in a run may stay until a deadline, which then counts as their removal.
//!
//! - `pass.rs`: the stages of a pass.
//! - `stored_pass.rs`: the row with which a pass continues after a restart.
//! - `trim.rs`: removing the records below the log start offset from sealed runs.
//!
//! **Invariant:** the time of the oldest removal is kept, in memory and in a metadata row, until a
//! pass that started after the removal has finished without any failure.

mod pass;
mod stored_pass;
mod trim;

pub(crate) use stored_pass::StoredPass;
pub use trim::trim_for_space;

use crate::column_families::RowChange;
use crate::error::Error;
use crate::log_dir::LogDir;
use crate::rows::{decode_number, encode_number};
use crate::seal::Checkpoint;
use crate::{import, keys};
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, RaftGroupId};
use parking_lot::Mutex;
use pass::{ErasurePass, PassProgress, PassTimes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The longest time after startup that a pass waits for replicas to start and apply their logs.
const MAX_STARTUP_WAIT_MS: i64 = 60_000;

/// If the eraser has not checked for removals for this long, the status assumes that there was one.
const MAX_CHECK_AGE_MS: i64 = 10_000;

/// The rate at which a disk is assumed to copy the records of the shared log.
pub const ASSUMED_COPY_BYTES_PER_SECOND: u64 = 64 << 20;

/// Returns how long records may stay in indexed runs, and a copy of the whole log may take. It is
/// the time for which a pass waits for such runs to expire, but never more than by default.
pub fn max_indexed_lifetime(delay: Duration) -> Duration {
    (delay / 3).min(Duration::from_hours(2))
}

/// How fast a pass has to empty the old segments.
#[derive(Clone, Copy, Debug)]
pub struct VacatePace {
    /// Throttling must allow at least this rate.
    pub bytes_per_second: u64,
    /// The copy has fallen so far behind that producers must leave it the disk.
    pub is_late: bool,
}

/// The operations of a pass that need the running replicas or the real RocksDB.
pub trait ErasureHost {
    /// Returns whether the group is a partition replica that is running.
    fn is_running(&self, id: RaftGroupId) -> bool;
    /// Returns whether, since the last call, a running replica has moved its log start offset or
    /// applied DeleteRecords, or a replica has started with a log start offset above zero.
    fn take_log_start_moved(&self) -> bool;
    /// Returns the offset below which DeleteRecords has removed a running replica's records.
    fn deleted_to(&self, id: RaftGroupId) -> Offset;
    fn checkpoints(&self, ids: Vec<RaftGroupId>) -> Vec<Checkpoint>;
    /// Copies the oldest segment's entries to the column families or relocates them, and releases
    /// unneeded segments. Returns whether any entries left the segment.
    fn vacate_oldest_segment(&self, pace: VacatePace) -> bool;
    /// Receives the bytes that the rewrite of a run reads and writes, and may block.
    fn throttle(&self, bytes: u64);
    /// Deletes what is left of removed files. Unless `is_urgent` is set, it may return false
    /// instead, to wait for files that are being deleted gradually.
    fn empty_trash(&self, is_urgent: bool) -> Result<bool, Error>;
}

/// The state of erasure in one log directory, as of the eraser's last step.
#[derive(Clone, Copy, Debug, Default)]
pub struct ErasureStatus {
    oldest_removal_ms: Option<i64>,
    checked_ms: Option<i64>,
    /// The number of salvage files, which are exempt. `None` if the files cannot be listed.
    pub salvage_files: Option<u64>,
    /// The number of running replicas that learn of no removal until their snapshot transfer ends.
    pub importing_replicas: usize,
}

impl ErasureStatus {
    /// Returns the time since the oldest removal that may not be erased yet, or zero.
    pub fn pending_age(&self, now_ms: i64) -> Duration {
        let unchecked = self.checked_ms.filter(|at| now_ms - at > MAX_CHECK_AGE_MS);
        let since = self.oldest_removal_ms.or(unchecked);
        Duration::from_millis(since.map_or(0, |at| (now_ms - at).max(1).unsigned_abs()))
    }
}

/// The state that a log directory's other threads share with its eraser.
#[derive(Default)]
pub struct ErasureSignals {
    /// Set by any thread that removes records.
    removed: AtomicBool,
    /// The time of the oldest removal that a replica may have brought from another directory.
    inherited_ms: Mutex<Option<i64>>,
    /// The groups that may have an unfinished import.
    importing: Mutex<BTreeSet<RaftGroupId>>,
    status: Mutex<ErasureStatus>,
}

impl ErasureSignals {
    /// Never waits for the disk.
    pub fn status(&self) -> ErasureStatus {
        *self.status.lock()
    }

    /// Makes a pass due a third of the delay from now, unless one is due sooner.
    pub fn note_removal(&self) {
        self.removed.store(true, Ordering::SeqCst);
    }

    pub(crate) fn note_import(&self, id: RaftGroupId) {
        self.importing.lock().insert(id);
    }

    /// Takes on the deadline of the directory from which a replica has moved here. Otherwise, each
    /// move would restart the delay for the removed records that were copied with the replica.
    pub(crate) fn inherit(&self, source: &ErasureSignals) {
        let unpublished = *source.inherited_ms.lock();
        let published = source.status.lock().oldest_removal_ms;
        let mut inherited = self.inherited_ms.lock();
        *inherited = earlier(*inherited, earlier(unpublished, published));
    }

    /// Notes the groups that `changes` delete.
    pub(crate) fn note_row_changes(&self, changes: &[RowChange]) {
        for (key, _) in changes.iter().filter(|(_, value)| value.is_none()) {
            if keys::parse_group(key).is_some_and(|id| *key == keys::group(id)) {
                self.note_removal();
            }
        }
    }
}

fn earlier(a_ms: Option<i64>, b_ms: Option<i64>) -> Option<i64> {
    a_ms.into_iter().chain(b_ms).min()
}

fn is_importing(log_dir: &LogDir, id: RaftGroupId) -> bool {
    log_dir
        .groups
        .get(id)
        .is_ok_and(|group| import::is_ahead_of_commit(&group))
}

/// Counts the running replicas with an unfinished import, and forgets the finished imports.
fn count_importing(log_dir: &LogDir, host: &dyn ErasureHost) -> usize {
    let mut ids = std::mem::take(&mut *log_dir.erasure.importing.lock());
    ids.retain(|id| is_importing(log_dir, *id));
    let running = ids.iter().filter(|id| host.is_running(**id)).count();
    log_dir.erasure.importing.lock().append(&mut ids);
    running
}

/// Notices removals in one log directory and schedules passes.
pub struct Eraser {
    delay_ms: i64,
    started_ms: i64,
    checked_ms: i64,
    /// The last index of each partition replica at startup. A replica's log start offset may be
    /// outdated until it has applied that entry again.
    replaying: BTreeMap<RaftGroupId, Index>,
    /// The time of the oldest removal that the running pass does not cover.
    pending_ms: Option<i64>,
    /// The running pass, and the time of the oldest removal that it covers.
    pass: Option<(ErasurePass, i64)>,
    /// The earliest deadline of the expired records that passes have left in runs.
    deadline_ms: Option<i64>,
    /// When the last pass began. It covers no later removal.
    pass_began_ms: i64,
    /// The values of the metadata rows.
    stored_ms: Option<i64>,
    stored_pass: Option<StoredPass>,
    /// The time at which the last pass failed.
    failed_ms: Option<i64>,
}

impl Eraser {
    pub fn new(log_dir: &LogDir, delay: Duration, now_ms: i64) -> Eraser {
        let delay_ms = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
        // An unreadable row makes a pass due at once, and the pass replaces the row.
        let overdue_ms = (now_ms - delay_ms).max(0);
        let stored_ms = match log_dir.rows.get(keys::ERASURE_KEY) {
            Ok(row) => row.map(|row| decode_number(&row).unwrap_or(overdue_ms)),
            Err(_) => Some(overdue_ms),
        };
        let importing = Vec::from_iter(
            log_dir
                .groups
                .ids()
                .into_iter()
                .filter(|id| is_importing(log_dir, *id)),
        );
        log_dir.erasure.importing.lock().extend(importing);
        let with_records = log_dir
            .groups
            .all()
            .into_iter()
            .filter(|group| group.log.log_end() > Offset(0));
        let mut eraser = Eraser {
            delay_ms,
            started_ms: now_ms,
            checked_ms: now_ms,
            replaying: with_records
                .map(|group| (group.id(), group.log.last_index()))
                .collect(),
            pending_ms: stored_ms,
            pass: None,
            deadline_ms: trim::earliest_deadline_ms(log_dir),
            pass_began_ms: now_ms,
            stored_ms,
            stored_pass: StoredPass::load(log_dir),
            failed_ms: None,
        };
        if let (Some(pass), Some(since_ms)) = (eraser.stored_pass, stored_ms) {
            eraser.pass = Some((ErasurePass::resumed(pass.first_new_segment), since_ms));
            eraser.pending_ms = Some(pass.uncovered_since_ms);
        }

        eraser.check_for_removals(log_dir, now_ms);
        eraser.publish(log_dir, 0);
        eraser
    }

    /// Checks for removals, and does one step of a pass if one is due. Returns true if the next
    /// step should follow without a pause.
    pub fn step(&mut self, log_dir: &LogDir, host: &dyn ErasureHost, now_ms: i64) -> bool {
        if (now_ms - self.started_ms).abs() >= MAX_STARTUP_WAIT_MS.min(self.delay_ms / 3) {
            self.replaying.clear();
        }
        let is_due = self.is_pass_due(now_ms);
        let awaits_replicas = (is_due || self.pass.is_some()) && self.awaits_replicas(host);
        if is_due && !awaits_replicas {
            self.pass_began_ms = now_ms;
            self.pass = self
                .pending_ms
                .take()
                .map(|at| (ErasurePass::default(), at));
        }

        // A removal that is noticed only now is left to the next pass, because truncated entries
        // may still be queued for the log.
        if host.take_log_start_moved() {
            log_dir.erasure.note_removal();
        }
        self.check_for_removals(log_dir, now_ms);
        let importing_replicas = count_importing(log_dir, host);
        self.publish(log_dir, importing_replicas);
        self.store(log_dir);

        let Some((pass, since_ms)) = &mut self.pass else {
            return false;
        };
        if awaits_replicas {
            return false;
        }

        let since_ms = *since_ms;
        let times = PassTimes {
            since_ms,
            overdue_ms: since_ms.max(now_ms.saturating_sub(self.delay_ms / 3)),
            max_wait_ms: (self.delay_ms / 3 * 2).saturating_sub(now_ms - since_ms),
            max_overrun_ms: self.delay_ms / 10,
        };
        match pass.step(log_dir, host, times) {
            PassProgress::Advanced => return true,
            PassProgress::Waiting => return false,
            PassProgress::Finished => {
                tracing::info!(age_ms = now_ms - since_ms, "erased removed records");
                self.failed_ms = None;
            }
            PassProgress::Failed(error) => {
                tracing::warn!(%error, "cannot erase all removed records; will retry");
                self.pending_ms = earlier(self.pending_ms, Some(since_ms));
                self.failed_ms = Some(now_ms);
            }
        }

        self.deadline_ms = pass.deadline_ms;
        self.pass = None;
        self.store(log_dir);
        self.publish(log_dir, importing_replicas);
        false
    }

    fn is_pass_due(&self, now_ms: i64) -> bool {
        // The absolute value keeps a clock that was set back from postponing the pass.
        let has_elapsed = |at: i64, wait_ms: i64| (now_ms - at).abs() >= wait_ms;
        self.pass.is_none()
            && self
                .pending_ms
                .is_some_and(|at| has_elapsed(at, self.delay_ms / 3))
            && self
                .failed_ms
                .is_none_or(|at| has_elapsed(at, self.delay_ms / 10))
    }

    /// Returns true while replicas are still starting. A pass would take them for exempt.
    fn awaits_replicas(&mut self, host: &dyn ErasureHost) -> bool {
        if self.replaying.is_empty() {
            return false;
        }

        let started = self
            .replaying
            .keys()
            .copied()
            .filter(|id| host.is_running(*id));
        let checkpoints = host.checkpoints(started.collect());
        for Checkpoint { group, applied, .. } in checkpoints {
            if self
                .replaying
                .get(&group)
                .is_some_and(|last| applied >= *last)
            {
                self.replaying.remove(&group);
            }
        }
        !self.replaying.is_empty()
    }

    fn check_for_removals(&mut self, log_dir: &LogDir, now_ms: i64) {
        let removed = log_dir.erasure.removed.swap(false, Ordering::SeqCst);
        if removed && self.pending_ms.is_none() {
            // The removal may have happened right after the previous check.
            self.pending_ms = Some(self.checked_ms);
        }

        let overdue_ms = self.deadline_ms.take_if(|due_ms| *due_ms <= now_ms);
        self.pending_ms = earlier(self.pending_ms, overdue_ms);

        let mut inherited = log_dir.erasure.inherited_ms.lock();
        self.pending_ms = earlier(self.pending_ms, inherited.take());
        self.checked_ms = now_ms;
    }

    fn oldest_removal_ms(&self) -> Option<i64> {
        earlier(self.pass.as_ref().map(|(_, at)| *at), self.pending_ms)
    }

    fn publish(&self, log_dir: &LogDir, importing_replicas: usize) {
        let status = ErasureStatus {
            importing_replicas,
            oldest_removal_ms: self.oldest_removal_ms(),
            checked_ms: Some(self.checked_ms),
            salvage_files: log_dir.salvage.count(),
        };
        *log_dir.erasure.status.lock() = status;
    }

    /// Brings the metadata rows up to date.
    fn store(&mut self, log_dir: &LogDir) {
        let oldest_ms = self.oldest_removal_ms();
        let pass = self.pass.as_ref().and_then(|(pass, _)| {
            Some(StoredPass {
                first_new_segment: pass.first_new_segment?,
                uncovered_since_ms: self.pending_ms.unwrap_or(self.pass_began_ms),
            })
        });
        if oldest_ms == self.stored_ms && pass == self.stored_pass {
            return;
        }

        let changes = [
            (keys::ERASURE_KEY.to_vec(), oldest_ms.map(encode_number)),
            (
                keys::ERASURE_PASS_KEY.to_vec(),
                pass.map(StoredPass::encode),
            ),
        ];
        let rows = log_dir.rows.lock();
        match rows.and_then(|mut rows| rows.commit(&changes)) {
            Ok(()) => {
                self.stored_ms = oldest_ms;
                self.stored_pass = pass;
            }
            // The next step retries. A full or failed disk has its own log message.
            Err(error) => tracing::debug!(%error, "cannot store the time of the oldest removal"),
        }
    }
}
