//! [`Sealer`] runs the rounds that free segments of the shared log, one at a time.

use crate::log_dir_host::LogDirHost;
use crate::throttle::IoThrottle;
use millrace_common::ports::RaftGroupId;
use millrace_storage as storage;
use millrace_storage::seal::{self, SealReport, SealScope, Throttle};
use millrace_storage::{indexed, retention};
use parking_lot::MutexGuard;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The pause between releasing two log segments, since each release takes the log's lock.
const SEGMENT_RELEASE_PAUSE: Duration = Duration::from_millis(2);

/// Sealing failed, which has been logged, or it freed nothing.
pub struct NoProgress;

/// The result of a sealing round. Both counts are zero if nothing could be sealed.
pub struct SealRound {
    pub groups: u64,
    pub shortened: u64,
    /// The groups whose remaining entries, if any, cannot be sealed.
    pub stuck: Vec<RaftGroupId>,
}

/// The exclusive right to run rounds in one log directory, and to release its segments.
pub struct Sealer<'a> {
    host: &'a LogDirHost,
    /// Disables throttling while it is set.
    urgent: &'a AtomicBool,
    min_bytes_per_second: u64,
    /// `None` for [`Sealer::seal_early`], which runs beside the rounds.
    round: Option<MutexGuard<'a, ()>>,
}

impl<'a> Sealer<'a> {
    pub fn lock(host: &'a LogDirHost, urgent: &'a AtomicBool) -> Sealer<'a> {
        Sealer {
            host,
            urgent,
            min_bytes_per_second: 0,
            round: Some(host.sealing.lock()),
        }
    }

    /// Seals the oldest records of a few groups before the log needs their space. It does not wait
    /// for a round in progress, and does not limit producers.
    pub fn seal_early(
        host: &LogDirHost,
        ids: Vec<RaftGroupId>,
        urgent: &AtomicBool,
    ) -> Result<SealRound, NoProgress> {
        let sealer = Sealer {
            host,
            urgent,
            min_bytes_per_second: 0,
            round: None,
        };
        sealer.seal(ids, SealScope::All)
    }

    /// Lets copies run at least at this rate, for work that has a deadline.
    pub fn with_min_rate(mut self, bytes_per_second: u64) -> Sealer<'a> {
        self.min_bytes_per_second = bytes_per_second;
        self
    }

    /// Copies the oldest records of each group to its open run.
    pub fn seal(&self, ids: Vec<RaftGroupId>, scope: SealScope) -> Result<SealRound, NoProgress> {
        self.seal_or_index(ids, Vec::new(), scope)
    }

    /// Like [`Sealer::seal`] for the groups `copied`. The groups `indexed` get indexed runs.
    pub fn seal_or_index(
        &self,
        copied: Vec<RaftGroupId>,
        indexed: Vec<RaftGroupId>,
        scope: SealScope,
    ) -> Result<SealRound, NoProgress> {
        let host = self.host;
        let log_dir = &self.host.log_dir;
        let copied = host.checkpoints(copied);
        let indexed = host.checkpoints(indexed);
        let bytes = seal::max_bytes(log_dir, copied.len(), scope);
        let sealed = seal::in_place(log_dir, &indexed, scope).and_then(|in_place| {
            let throttle = IoThrottle::new(log_dir, self.urgent, bytes);
            let copy = |throttle: Throttle<'_>| seal::throttled(log_dir, &copied, scope, throttle);
            Ok([in_place, self.paced(throttle, copy)?])
        });

        let checkpoints = || copied.iter().chain(&indexed);
        for checkpoint in checkpoints().filter(|checkpoint| !checkpoint.aborted.is_empty()) {
            if let Ok(sealed_end) = log_dir.groups.sealed_end_offset(checkpoint.group) {
                host.visit(vec![checkpoint.group], move |_, visit| {
                    visit.machine.release_aborted(sealed_end);
                });
            }
        }

        let reports = self.logged("cannot seal records", sealed)?;
        self.release_segments()?;

        let stuck =
            checkpoints().filter(|checkpoint| log_dir.groups.has_nothing_to_seal(checkpoint));
        let mut round = SealRound {
            groups: 0,
            shortened: 0,
            stuck: stuck.map(|checkpoint| checkpoint.group).collect(),
        };
        for SealReport {
            groups,
            truncated,
            runs,
            bytes,
            busy,
            corrupt,
        } in reports
        {
            round.groups += groups;
            round.shortened += truncated;
            for (group, error) in corrupt {
                if !round.stuck.contains(&group) {
                    round.stuck.push(group);
                }
                host.check_corruption(group, &error);
            }
            tracing::debug!(groups, runs, bytes, busy, "sealed");
        }
        Ok(round)
    }

    /// Seals all committed records, even if a run is smaller than a segment and frees none.
    pub fn seal_all(&self) -> Result<(), NoProgress> {
        let log = &self.host.log_dir.log;
        let options = self.host.log_dir.options();
        // Two rounds seal more than `base_run_bytes` of a group. The rounds are bounded because
        // concurrent appends could otherwise keep this running forever.
        let rounds = 1 + 2 * log.replayed_bytes() / options.base_run_bytes.max(1);
        for _ in 0..rounds {
            let before = log.replay_start();
            let round = self.seal(self.host.log_dir.groups.ids(), SealScope::All)?;
            if round.groups == 0 || (round.shortened == 0 && log.replay_start() == before) {
                break;
            }
        }
        Ok(())
    }

    /// Works toward releasing the oldest segment, whichever kind it is. Returns whether any of its
    /// entries were copied or dropped, and the groups whose entries could not be.
    pub fn vacate_oldest_segment(
        &self,
        scope: SealScope,
    ) -> Result<(bool, Vec<RaftGroupId>), NoProgress> {
        let log_dir = &self.host.log_dir;
        if log_dir.log.has_indexed_segments() {
            return self.copy_out(scope).map(|()| (true, Vec::new()));
        }
        let before = log_dir.log.replay_start();
        let round = self.seal(seal::groups_pinning_oldest_segment(log_dir), scope)?;
        Ok((
            round.shortened > 0 || log_dir.log.replay_start() > before,
            round.stuck,
        ))
    }

    /// Works toward a log in which a restart no longer replays `segment`. A replica whose own entry
    /// is unreadable goes offline, and is quarantined by a later call.
    pub fn vacate_corrupt_segment(&self, segment: u64) -> Result<(), NoProgress> {
        let log_dir = &self.host.log_dir;
        let retired = log_dir.log.retire(segment);
        self.logged("cannot start a new log segment", retired)?;

        let before = log_dir.log.replay_start();
        let round = self.seal(seal::groups_pinning_oldest_segment(log_dir), SealScope::All)?;
        let unpinned = self.unpin(&round.stuck)?;
        let has_progressed = round.shortened + unpinned > 0 || log_dir.log.replay_start() > before;
        has_progressed.ok_or(NoProgress)
    }

    /// Drops the expired indexed runs that pin the oldest segment, or else copies those runs to the
    /// column families.
    pub fn copy_out(&self, scope: SealScope) -> Result<(), NoProgress> {
        let host = self.host;
        let log_dir = &self.host.log_dir;
        let (ids, bytes) = indexed::pinning_oldest_segment(log_dir);
        let before = log_dir.log.oldest_segment();
        let expired = retention::expire_groups(log_dir, &host.checkpoints(ids), u64::MAX);
        let mut changes = self.logged("cannot drop expired records", expired)?;
        if changes == 0 {
            let throttle = IoThrottle::for_copy_out(log_dir, self.urgent, bytes);
            let copy = |throttle: Throttle<'_>| indexed::copy_out_oldest(log_dir, scope, throttle);
            let report = self.logged("cannot seal records", self.paced(throttle, copy))?;
            let quarantined = host.quarantine_unreadable(report.corrupt);
            changes = report.runs + self.logged("cannot salvage records", quarantined)?;
        }
        self.release_segments()?;
        if changes > 0 || log_dir.log.oldest_segment() > before {
            Ok(())
        } else {
            Err(NoProgress)
        }
    }

    /// Relocates the entries of groups that cannot be sealed. Returns how many of those groups no
    /// longer pin the oldest replayed segment.
    pub fn unpin(&self, stuck: &[RaftGroupId]) -> Result<u64, NoProgress> {
        if stuck.is_empty() {
            return Ok(0);
        }
        let unpinned = self.host.unpin(stuck, self.urgent);
        // This also detects a log that failed during the relocation.
        self.release_segments()?;
        self.logged("cannot relocate entries", unpinned)
    }

    /// Releases unneeded log segments, letting the log thread run after each.
    pub fn release_segments(&self) -> Result<(), NoProgress> {
        // A round in progress releases them when it ends.
        let round = self.host.sealing.round.try_lock();
        if self.round.is_none() && round.is_none() {
            return Ok(());
        }

        let needed = self.host.log_dir.needed_segments();
        while self.released(self.host.log_dir.release_next(needed))? {
            std::thread::sleep(SEGMENT_RELEASE_PAUSE);
        }
        Ok(())
    }

    /// Removes one spare segment file that the log need not keep, and returns whether it did.
    pub fn remove_excess_spare(&self) -> Result<bool, NoProgress> {
        self.released(self.host.log_dir.remove_excess_spare())
    }

    fn released(&self, result: Result<bool, storage::Error>) -> Result<bool, NoProgress> {
        // Nothing can be written after the log itself has failed.
        if let Err(error @ storage::Error::Log(_)) = &result {
            self.host.log_thread.mark_failed(error);
        }
        self.logged("cannot release log segments", result)
    }

    /// Runs `copy` at the pace of `throttle`, which also limits the producers meanwhile.
    fn paced<T>(&self, mut throttle: IoThrottle<'_>, copy: impl FnOnce(Throttle<'_>) -> T) -> T {
        throttle.raise_min_rate(self.min_bytes_per_second);
        if self.round.is_none() {
            return copy(&mut |bytes| throttle.pause(bytes));
        }

        let log = &self.host.log_dir.log;
        let sealing = &self.host.sealing;
        if sealing.is_erasure_late.load(Ordering::Relaxed) {
            throttle.hurry();
        }

        // If each round forgave the backlog, short rounds would not limit the producers at all.
        let carried_bytes = sealing.carried_backlog_bytes.load(Ordering::Relaxed);
        let allowance =
            |throttle: &IoThrottle<'_>| throttle.allowance().saturating_sub(carried_bytes);
        let result = copy(&mut |bytes| {
            throttle.pause(bytes);
            log.set_write_allowance(Some(allowance(&throttle)));
        });

        let backlog_bytes = log.written_bytes().saturating_sub(allowance(&throttle));
        let carried_bytes = backlog_bytes.min(log.max_backlog_bytes());
        sealing
            .carried_backlog_bytes
            .store(carried_bytes, Ordering::Relaxed);
        log.set_write_allowance(None);
        result
    }

    fn logged<T>(&self, message: &str, result: Result<T, storage::Error>) -> Result<T, NoProgress> {
        result.map_err(|error| {
            self.host.report_fault(message, &error);
            NoProgress
        })
    }
}
