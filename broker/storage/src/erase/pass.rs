//! One erasure pass, in steps between which the eraser checks for further removals.
//!
//! Kept records move only through sealing, relocation and run replacement, so a crash is safe at
//! any point. After a failure the pass continues, so that one bad replica or file does not keep the
//! records of the others on disk.

use super::trim::TrimBatch;
use super::{ASSUMED_COPY_BYTES_PER_SECOND, ErasureHost, VacatePace, earlier};
use crate::error::Error;
use crate::log_dir::LogDir;
use crate::runs::sweep;
use millrace_common::ports::RaftGroupId;

/// A pass abandons a segment or a group after this many consecutive steps without progress.
const MAX_STALLED_STEPS: u32 = 16;

/// The number of groups that one step sweeps and trims, unless their runs are large.
const MAX_GROUPS_PER_STEP: usize = 64;

#[derive(Debug, thiserror::Error)]
pub(super) enum ErasureError {
    #[error(transparent)]
    Storage(#[from] Error),
    #[error("the disk is too full to copy the records that are kept")]
    DiskFull,
    #[error("log segment {0} has entries that can be neither sealed nor relocated")]
    SegmentPinned(u64),
    #[error("the sealed runs of group {0} cannot be changed because it is busy or moving")]
    GroupBusy(RaftGroupId),
    #[error("cannot trim the sealed runs of group {0}: {1}")]
    Trim(RaftGroupId, Error),
}

#[derive(Clone, Copy, Default)]
enum PassStage {
    /// Deletes the spare segment files, and continues the log in a new file.
    #[default]
    Roll,
    /// Empties and deletes the segments below this one.
    Vacate(u64),
    /// Sweeps and trims the sealed records of this group and all later ones.
    Runs(RaftGroupId),
    /// Empties the trash.
    Purge,
}

/// The times by which one step of a pass decides.
#[derive(Clone, Copy)]
pub(super) struct PassTimes {
    /// The time of the oldest removal that the pass covers.
    pub since_ms: i64,
    /// The pass erases the expired records whose deadline is not later than this.
    pub overdue_ms: i64,
    /// How much longer the pass may wait for records to go away by themselves.
    pub max_wait_ms: i64,
    /// The pass is late if it would still be copying this long after that wait.
    pub max_overrun_ms: i64,
}

pub(super) enum PassProgress {
    Advanced,
    Waiting,
    Finished,
    /// The pass has ended, and removed records may remain.
    Failed(ErasureError),
}

#[derive(Default)]
pub(super) struct ErasurePass {
    stage: PassStage,
    /// The segment with which the pass has continued the log, once it has.
    pub first_new_segment: Option<u64>,
    stalled_steps: u32,
    first_failure: Option<ErasureError>,
    /// The earliest deadline of the expired records that the pass has left in runs.
    pub deadline_ms: Option<i64>,
}

impl ErasurePass {
    /// Returns a pass that had continued the log with `first_new_segment` before a restart.
    pub fn resumed(first_new_segment: u64) -> ErasurePass {
        ErasurePass {
            stage: PassStage::Vacate(first_new_segment),
            first_new_segment: Some(first_new_segment),
            ..ErasurePass::default()
        }
    }

    pub fn step(
        &mut self,
        log_dir: &LogDir,
        host: &dyn ErasureHost,
        times: PassTimes,
    ) -> PassProgress {
        if !log_dir.space.has_free_space() {
            return PassProgress::Failed(ErasureError::DiskFull);
        }
        let progress = match self.stage {
            PassStage::Roll => self.roll(log_dir),
            PassStage::Vacate(below) => self.vacate(log_dir, host, below, times),
            PassStage::Runs(from) => self.clean_runs(log_dir, host, from, times),
            PassStage::Purge => self.purge(host, times.max_wait_ms <= 0),
        };
        progress.unwrap_or_else(|error| PassProgress::Failed(error.into()))
    }

    fn roll(&mut self, log_dir: &LogDir) -> Result<PassProgress, Error> {
        let rolled = log_dir.log.lock().roll_to_new_file()?;
        let Some(segment) = rolled else {
            return Ok(PassProgress::Advanced);
        };
        self.first_new_segment = Some(segment);
        self.enter(PassStage::Vacate(segment));
        // The pause lets followers receive the newest entries before they are sealed.
        Ok(PassProgress::Waiting)
    }

    fn vacate(
        &mut self,
        log_dir: &LogDir,
        host: &dyn ErasureHost,
        below: u64,
        times: PassTimes,
    ) -> Result<PassProgress, Error> {
        let oldest_segment = || log_dir.log.lock().oldest_segment();
        let oldest = oldest_segment();
        if oldest < below {
            // Indexed runs are expected to expire soon, which saves copying them. Segments that
            // expire shorten the copy, so the wait goes on for as long as they do.
            let remaining_bytes = (below - oldest) * log_dir.options.log.segment_bytes;
            let copy_ms = (remaining_bytes * 1000 / ASSUMED_COPY_BYTES_PER_SECOND).cast_signed();
            let has_indexed_segments = log_dir.log.has_indexed_segments();
            if has_indexed_segments && copy_ms < times.max_wait_ms {
                return Ok(PassProgress::Waiting);
            }

            let overrun_ms = copy_ms.saturating_sub(times.max_wait_ms);
            let pace = VacatePace {
                bytes_per_second: remaining_bytes * 1000 / times.max_wait_ms.max(1).cast_unsigned(),
                is_late: has_indexed_segments && overrun_ms > times.max_overrun_ms,
            };
            if host.vacate_oldest_segment(pace) || oldest_segment() > oldest {
                self.stalled_steps = 0;
                return Ok(PassProgress::Advanced);
            }
            if self.may_retry(ErasureError::SegmentPinned(oldest)) {
                return Ok(PassProgress::Waiting);
            }
        }
        // This fails if a released segment could not be deleted, which poisons the log.
        log_dir.log.sync()?;
        self.enter(PassStage::Runs(RaftGroupId(0)));
        Ok(PassProgress::Advanced)
    }

    fn clean_runs(
        &mut self,
        log_dir: &LogDir,
        host: &dyn ErasureHost,
        from: RaftGroupId,
        times: PassTimes,
    ) -> Result<PassProgress, Error> {
        let groups = log_dir.groups.first_from(from, MAX_GROUPS_PER_STEP);
        if groups.is_empty() {
            if let Err(error) = sweep::files(log_dir) {
                self.fail(error.into());
            }
            log_dir.runs.files.sync_run_names()?;
            self.enter(PassStage::Purge);
            return Ok(PassProgress::Advanced);
        }

        let mut batch = TrimBatch::begin(log_dir, host, times)?;
        let mut next = from;
        for group in &groups {
            if batch.is_full() {
                break;
            }
            let id = group.id();
            next = RaftGroupId(id.0 + 1);

            // A replica that is not running is exempt.
            if host.is_running(id)
                && let Err(error) = batch.add(group)
            {
                self.fail(ErasureError::Trim(id, error));
            }
        }
        self.deadline_ms = earlier(self.deadline_ms, batch.deadline_ms);

        if let Some(busy) = batch.commit()?.into_iter().min() {
            if busy != from {
                self.enter(PassStage::Runs(busy));
            }
            if self.may_retry(ErasureError::GroupBusy(busy)) {
                return Ok(PassProgress::Waiting);
            }
            next = RaftGroupId(busy.0 + 1);
        }
        self.enter(PassStage::Runs(next));
        Ok(PassProgress::Advanced)
    }

    fn purge(&mut self, host: &dyn ErasureHost, is_urgent: bool) -> Result<PassProgress, Error> {
        if !host.empty_trash(is_urgent)? {
            return Ok(PassProgress::Waiting);
        }
        let failure = self.first_failure.take();
        Ok(failure.map_or(PassProgress::Finished, PassProgress::Failed))
    }

    fn enter(&mut self, stage: PassStage) {
        self.stage = stage;
        self.stalled_steps = 0;
    }

    /// Counts a step without progress. After too many, records `error` and returns false.
    fn may_retry(&mut self, error: ErasureError) -> bool {
        self.stalled_steps += 1;
        if self.stalled_steps < MAX_STALLED_STEPS {
            return true;
        }
        self.fail(error);
        false
    }

    fn fail(&mut self, error: ErasureError) {
        self.first_failure.get_or_insert(error);
    }
}
