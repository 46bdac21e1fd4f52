//! Replaces runs with copies that lack some records, for log compaction, pruning and erasure.
//!
//! The caller decides which records to keep. The runs are streamed into new files without holding
//! any lock, and one row update then switches to those files, unless the runs have changed
//! meanwhile. Offsets are preserved, and the new runs cover the same range.

use super::{FileBatch, RunEnd, RunEntries, RunWriter, close};
use crate::error::Error;
use crate::log_dir::LogDir;
use crate::rows::{CleanupUpdate, SealedRun};
use crate::seal::{self, RowUpdate, SealReport};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;

/// A rewrite of up to this many runs of the base size is tried even on a nearly full disk, where
/// log compaction may be the only way to free space.
const MAX_RUNS_WITHOUT_ROOM: u64 = 2;

/// The runs of one group that are rewritten together.
#[derive(Clone, Copy)]
pub struct RewritePlan<'a> {
    pub group: RaftGroupId,
    /// Adjacent runs. If the last one is open, so is its replacement.
    pub runs: &'a [SealedRun],
    /// The entries that start at or above this offset are kept as they are.
    pub filter_below: Offset,
    /// Rewrites the runs even if every record is kept, which merges small runs.
    pub is_forced: bool,
    /// The space that the new runs may need.
    pub max_bytes: u64,
}

impl<'a> RewritePlan<'a> {
    pub fn new(group: RaftGroupId, runs: &'a [SealedRun], filter_below: Offset) -> RewritePlan<'a> {
        RewritePlan {
            group,
            runs,
            filter_below,
            is_forced: false,
            max_bytes: runs.iter().map(|run| run.bytes).sum(),
        }
    }
}

/// The uncommitted result of one [`RewritePlan`].
pub struct RewrittenRuns(pub(crate) RowUpdate<'static>);

impl RewrittenRuns {
    /// Returns the size of the new runs, or `None` if the old ones needed no change.
    pub fn new_bytes(&self) -> Option<u64> {
        self.0
            .written
            .iter()
            .map(|run| run.bytes)
            .reduce(u64::saturating_add)
    }
}

/// The new files of one or more rewrites.
pub struct Rewriter<'a> {
    pub(super) log_dir: &'a LogDir,
    pub(super) files: FileBatch<'a>,
}

impl<'a> Rewriter<'a> {
    pub fn begin(log_dir: &'a LogDir) -> Result<Rewriter<'a>, Error> {
        let files = FileBatch::begin(log_dir)?;
        Ok(Rewriter { log_dir, files })
    }

    /// Writes the replacement of `plan.runs`. `filter` receives each entry once, in order, and
    /// returns the batches to keep. `throttle` receives the bytes read and written, and may block.
    pub fn rewrite<E: From<Error>>(
        &self,
        plan: RewritePlan<'_>,
        throttle: &mut dyn FnMut(u64) -> Result<(), E>,
        filter: &mut dyn FnMut(Offset, &Bytes) -> Result<Bytes, E>,
    ) -> Result<RewrittenRuns, E> {
        let mut update = RowUpdate::new(self.log_dir.groups.get(plan.group)?);
        let (Some(first), Some(last)) = (plan.runs.first(), plan.runs.last()) else {
            return Ok(RewrittenRuns(update));
        };
        let read_entries = || RunEntries::new(self.log_dir, plan.group, plan.runs, Offset(0));

        // Nothing is written unless the filter changes an entry.
        let mut first_change = None;
        for entry in read_entries() {
            let (base, batches) = entry?;
            if base >= plan.filter_below {
                break;
            }
            throttle(batches.len() as u64)?;
            let kept = filter(base, &batches)?;
            if kept != batches {
                first_change = Some((base, kept));
                break;
            }
        }
        if first_change.is_none() && !plan.is_forced {
            return Ok(RewrittenRuns(update));
        }

        // Start over, and continue to filter after that entry.
        self.check_room(plan.max_bytes)?;
        let max_bytes = close::max_run_bytes(&self.log_dir.options, &update.group);
        let mut writer = RunWriter::new(&self.files, plan.group, first.base_offset, max_bytes);
        for entry in read_entries() {
            let (base, batches) = entry?;
            throttle(batches.len() as u64)?;
            let kept = match &first_change {
                Some((changed, kept)) if base == *changed => kept.clone(),
                Some((changed, _)) if base > *changed && base < plan.filter_below => {
                    filter(base, &batches)?
                }
                _ => batches,
            };
            throttle(kept.len() as u64)?;
            writer.push(base, &kept)?;
        }

        let end = if last.is_open() {
            RunEnd::Open
        } else {
            RunEnd::Closed
        };
        update.written = writer.finish(last.next_offset, end)?;
        update.removed = plan.runs.to_vec();
        Ok(RewrittenRuns(update))
    }

    /// Switches to the new runs and stores `cleanup` in the same step. Fails with
    /// [`Error::RunsChanged`] if one of the old runs has grown or gone, or the group is moving.
    pub fn commit(self, runs: RewrittenRuns, cleanup: CleanupUpdate) -> Result<(), Error> {
        let RewrittenRuns(mut update) = runs;
        update.cleanup = cleanup;
        let removes_records = !update.removed.is_empty();

        let erasure = &self.log_dir.erasure;
        let rejected = self.commit_all(vec![update]);
        if removes_records {
            erasure.note_removal();
        }
        rejected?
            .pop()
            .map_or(Ok(()), |group| Err(Error::RunsChanged(group)))
    }

    /// Commits the updates of distinct groups together. Returns the groups that have changed.
    pub(crate) fn commit_all(self, updates: Vec<RowUpdate<'_>>) -> Result<Vec<RaftGroupId>, Error> {
        self.files.sync()?;
        seal::write_rows(self.log_dir, updates, &mut SealReport::default())
    }

    /// Fails if a large rewrite would make the directory reject new records.
    pub(super) fn check_room(&self, bytes: u64) -> Result<(), Error> {
        let options = &self.log_dir.options;
        let free_bytes = self.log_dir.space.free_bytes().unwrap_or(0);
        let needed_bytes = bytes.saturating_add(options.min_free_bytes);
        if bytes > MAX_RUNS_WITHOUT_ROOM * options.base_run_bytes && free_bytes < needed_bytes {
            return Err(Error::NoRoomForRewrite {
                needed_bytes,
                free_bytes,
            });
        }
        Ok(())
    }
}

/// Compacts `runs` for a test: keeps only the entries whose base offsets satisfy `keep`, and marks
/// the runs as cleaned.
#[cfg(any(test, feature = "test-util"))]
pub fn retain_entries(
    log_dir: &LogDir,
    group: RaftGroupId,
    runs: &[SealedRun],
    keep: impl Fn(Offset) -> bool,
) -> Result<(), Error> {
    let mut plan = RewritePlan::new(group, runs, Offset(i64::MAX));
    plan.is_forced = true;
    let rewriter = Rewriter::begin(log_dir)?;
    let rewritten = rewriter.rewrite::<Error>(plan, &mut |_| Ok(()), &mut |base, batches| {
        Ok(if keep(base) {
            batches.clone()
        } else {
            Bytes::new()
        })
    })?;

    let cleanup = CleanupUpdate {
        cleaned_to: runs.last().map(|run| run.next_offset),
        ..CleanupUpdate::default()
    };
    rewriter.commit(rewritten, cleanup)
}
