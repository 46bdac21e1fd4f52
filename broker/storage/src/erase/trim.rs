//! Removes the records below the log start offset from a group's sealed runs.
//!
//! The run that contains the log start offset is rewritten, and so is the batch that contains it.
//! As in log compaction, both keep their offset ranges. Transaction markers hold no user data and
//! are kept, because the index of aborted transactions refers to them.
//!
//! Rewriting each partition's oldest run in every pass would take a large part of the disk's
//! bandwidth. So records that retention has removed get a deadline, by which their whole run has
//! normally expired. Records that DeleteRecords has removed get none.

use super::pass::PassTimes;
use super::{ErasureHost, earlier};
use crate::error::Error;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::{ErasureDeadline, SealedRun};
use crate::runs::rewrite::{RewritePlan, Rewriter};
use crate::runs::{close, sweep};
use crate::seal::{Checkpoint, MAX_SEAL_BATCH_BYTES, RowUpdate};
use crate::{aborted, retention};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, split};
use std::sync::Arc;

/// A batch cannot be split or verified.
type BatchError = Box<dyn std::error::Error>;

/// The groups that are trimmed with one row update.
pub(super) struct TrimBatch<'a> {
    log_dir: &'a LogDir,
    host: &'a dyn ErasureHost,
    times: PassTimes,
    rewriter: Rewriter<'a>,
    updates: Vec<RowUpdate<'static>>,
    busy: Vec<RaftGroupId>,
    rewritten_bytes: u64,
    /// The earliest deadline of the expired records that stay in their runs.
    pub deadline_ms: Option<i64>,
}

impl<'a> TrimBatch<'a> {
    pub fn begin(
        log_dir: &'a LogDir,
        host: &'a dyn ErasureHost,
        times: PassTimes,
    ) -> Result<TrimBatch<'a>, Error> {
        Ok(TrimBatch {
            log_dir,
            host,
            times,
            rewriter: Rewriter::begin(log_dir)?,
            updates: Vec::new(),
            busy: Vec::new(),
            rewritten_bytes: 0,
            deadline_ms: None,
        })
    }

    pub fn is_full(&self) -> bool {
        self.rewritten_bytes >= MAX_SEAL_BATCH_BYTES
    }

    /// Trims a group to the log start offset of its stored checkpoint, which no crash moves back.
    pub fn add(&mut self, group: &Arc<GroupStorage>) -> Result<(), Error> {
        let id = group.id();
        let log_start = group.needed_from(&group.stored_checkpoint());
        let runs = group.runs();

        let mut update = RowUpdate::new(group.clone());
        update.removed = runs.below(log_start).to_vec();
        update.aborted = aborted::removals(self.log_dir, id, &update.removed)?;

        // The expired runs are dropped even if the next one cannot be rewritten.
        let trimmed = match runs.from(log_start).first() {
            Some(run) => self.trim_or_postpone(run, log_start, &mut update),
            None => Ok(()),
        };
        if !update.removed.is_empty() || update.cleanup != Default::default() {
            self.updates.push(update);
        }

        match trimmed {
            Err(Error::RunsChanged(_)) => self.busy.push(id),
            Err(Error::UnknownGroup(_)) => {}
            result => result?,
        }
        sweep::open_runs(self.log_dir, group)
    }

    /// Returns the groups whose runs have changed meanwhile.
    pub fn commit(mut self) -> Result<Vec<RaftGroupId>, Error> {
        self.busy.extend(self.rewriter.commit_all(self.updates)?);
        Ok(self.busy)
    }

    fn trim_or_postpone(
        &mut self,
        run: &SealedRun,
        log_start: Offset,
        update: &mut RowUpdate<'_>,
    ) -> Result<(), Error> {
        let group = &update.group;
        let cleanup = group.sealed.lock().row.cleanup;
        let stored_from = run.base_offset.max(cleanup.trimmed_to);
        if stored_from >= log_start {
            return Ok(());
        }

        // An earlier deadline stays in force for as long as any of its records is stored.
        let wait_ms = group.limits.lock().max_span_ms.unwrap_or(0);
        let mut due_ms = self.times.since_ms.saturating_add(wait_ms);
        if stored_from < cleanup.deadline.below {
            due_ms = due_ms.min(cleanup.deadline.due_ms);
        }

        let has_deleted_records = stored_from < self.host.deleted_to(group.id());
        if has_deleted_records || due_ms <= self.times.overdue_ms {
            return self.trim(run, log_start, update);
        }

        let deadline = ErasureDeadline {
            below: log_start,
            due_ms,
        };
        update.cleanup.deadline = (deadline != cleanup.deadline).then_some(deadline);
        self.deadline_ms = earlier(self.deadline_ms, Some(due_ms));
        Ok(())
    }

    fn trim(
        &mut self,
        run: &SealedRun,
        log_start: Offset,
        update: &mut RowUpdate<'_>,
    ) -> Result<(), Error> {
        // A small run stays open, because it is cheap to rewrite again if an append interferes.
        let group = update.group.id();
        if !close::is_small(&self.log_dir.options, run) {
            close::below(self.log_dir, group, log_start)?;
        }
        let runs = update.group.runs();
        let run = runs.current(run).ok_or(Error::RunsChanged(group))?;
        self.rewritten_bytes += run.bytes;

        let mut plan = RewritePlan::new(group, std::slice::from_ref(run), log_start);
        plan.max_bytes =
            retention::estimate_bytes(self.log_dir, group, log_start..run.next_offset)?;
        let mut throttle = |bytes| {
            if self.times.max_wait_ms > 0 {
                self.host.throttle(bytes);
            }
            Ok(())
        };
        rewrite_without_prefix(&self.rewriter, plan, &mut throttle, update)
    }
}

/// Returns the earliest stored deadline of the expired records that are still in their runs.
pub(super) fn earliest_deadline_ms(log_dir: &LogDir) -> Option<i64> {
    let deadline_ms = |group: Arc<GroupStorage>| {
        let deadline = group.sealed.lock().row.cleanup.deadline;
        let has_records = !group.runs().is_empty() && group.stored_from() < deadline.below;
        has_records.then_some(deadline.due_ms)
    };
    log_dir
        .groups
        .all()
        .into_iter()
        .filter_map(deadline_ms)
        .min()
}

/// Frees space on a full disk by trimming the run that contains the log start offset of
/// `checkpoint`. Returns the bytes copied, or `None` if the copy is not worthwhile or does not fit.
pub fn trim_for_space(log_dir: &LogDir, checkpoint: &Checkpoint) -> Result<Option<u64>, Error> {
    let id = checkpoint.group;
    let group = log_dir.groups.get(id)?;
    let log_start = group.needed_from(checkpoint);
    let runs = group.runs();
    let Some(run) = runs.from(log_start).first() else {
        return Ok(None);
    };
    if run.file().is_none() || run.base_offset.max(group.stored_from()) >= log_start {
        return Ok(None);
    }

    let kept_bytes = retention::estimate_bytes(log_dir, id, log_start..run.next_offset)?;
    let frees_a_quarter = kept_bytes <= run.bytes / 4 * 3;
    let fits_twice = kept_bytes <= log_dir.space.free_bytes().unwrap_or(0) / 2;
    if !frees_a_quarter || !fits_twice {
        return Ok(None);
    }

    // The rewrite need not leave room for new records, which are already rejected.
    let mut plan = RewritePlan::new(id, std::slice::from_ref(run), log_start);
    plan.max_bytes = 0;
    let mut update = RowUpdate::with_checkpoint(group, checkpoint);
    update.removed = runs.below(log_start).to_vec();
    update.aborted = aborted::removals(log_dir, id, &update.removed)?;

    let rewriter = Rewriter::begin(log_dir)?;
    rewrite_without_prefix(&rewriter, plan, &mut |_| Ok(()), &mut update)?;
    rewriter.commit_all(vec![update])?;
    Ok(Some(kept_bytes))
}

/// Copies a run without the records below `plan.filter_below`, and adds the change to `update`.
fn rewrite_without_prefix(
    rewriter: &Rewriter<'_>,
    plan: RewritePlan<'_>,
    throttle: &mut dyn FnMut(u64) -> Result<(), Error>,
    update: &mut RowUpdate<'_>,
) -> Result<(), Error> {
    let log_start = plan.filter_below;
    let rewritten = rewriter.rewrite(plan, throttle, &mut |base, batches| {
        trim_entry(batches, log_start).map_err(|error| Error::Group {
            group: plan.group,
            reason: format!("cannot trim offset {base}: {error}"),
        })
    })?;

    update.written = rewritten.0.written;
    update.removed.extend(rewritten.0.removed);
    update.cleanup.trimmed_to = Some(log_start);
    Ok(())
}

/// Returns an entry's batches without the records below `log_start`.
fn trim_entry(entry: &Bytes, log_start: Offset) -> Result<Bytes, BatchError> {
    let mut kept = Vec::new();
    for batch in split(entry.clone()) {
        let batch = batch?;
        let header = batch.header();
        if header.base_offset >= log_start.0 || header.attributes.is_control() {
            kept.extend_from_slice(batch.bytes());
        } else if header.next_offset() > log_start.0 {
            batch.verify_crc()?;
            let trimmed = batch.retain_records(MAX_DECOMPRESSED_BATCH_BYTES, |record| {
                header.base_offset + i64::from(record.offset_delta) >= log_start.0
            });
            // The records of a mirror were never decoded. An intact batch of malformed records is
            // kept whole, so that it cannot fail the erasure of the whole directory.
            let trimmed = trimmed.unwrap_or_default();
            kept.extend_from_slice(trimmed.as_ref().unwrap_or(batch.bytes()));
        }
    }
    Ok(kept.into())
}
