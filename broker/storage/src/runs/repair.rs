//! Replaces [damaged](crate::damage) runs with copies in which the caller supplies the records that
//! cannot be read. Like any [rewrite](super::rewrite), a repair takes effect in one row update.
//!
//! **Invariant:** the old runs stay until all of their replacement is durable, so a repair that is
//! abandoned or interrupted loses nothing.

use super::rewrite::{Rewriter, RewrittenRuns};
use super::{RunEnd, RunEntries, RunWriter, close};
use crate::error::Error;
use crate::export::end_offset_of;
use crate::import::ImportBatch;
use crate::log_dir::LogDir;
use crate::purge::{self, PurgeMark};
use crate::rows::{CleanupUpdate, SealedRun};
use crate::seal::RowUpdate;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::ops::Range;

/// The records that a repair takes from its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairScope {
    /// Only those that the old runs cannot provide.
    UnreadableBlocks,
    /// All of them. The old runs are not read.
    WholeRuns,
}

/// Provides the records for a repair.
pub trait RecordSupply {
    type Error: From<Error>;

    /// Returns the entries of a non-empty prefix of `offsets`. A part of that prefix without
    /// entries is left as a gap, like one that log compaction has made.
    fn supply(&mut self, offsets: Range<Offset>) -> Result<ImportBatch, Self::Error>;

    /// Is called with the size of each entry before it is written, and may block.
    fn pace(&mut self, bytes: u64) -> Result<(), Self::Error>;
}

/// The new files of a repair, until they are committed.
pub struct Repair<'a> {
    rewriter: Rewriter<'a>,
    update: RowUpdate<'static>,
    /// The group's purges when the repair began. The caller has judged the supply by them.
    purges: PurgeMark,
    /// The first offset whose entry did not come from the old runs.
    first_supplied: Option<Offset>,
}

/// Writes each entry once, although the old runs and the supply may both have those at their seams.
struct SeamlessWriter<'a, 'b> {
    runs: RunWriter<'a, 'b>,
    /// The offset after the last batch that was written.
    end: Offset,
}

impl SeamlessWriter<'_, '_> {
    fn push<S: RecordSupply>(
        &mut self,
        (base, batches): &(Offset, Bytes),
        supply: &mut S,
    ) -> Result<(), S::Error> {
        if *base >= self.end {
            supply.pace(batches.len() as u64)?;
            self.runs.push(*base, batches)?;
            self.end = end_offset_of(batches).unwrap_or(self.end);
        }
        Ok(())
    }
}

impl<'a> Repair<'a> {
    /// Writes the replacement of `runs`, which must be adjacent. `purges` is the group's current
    /// mark.
    pub fn write<S: RecordSupply>(
        log_dir: &'a LogDir,
        group: RaftGroupId,
        runs: &[SealedRun],
        scope: RepairScope,
        purges: PurgeMark,
        supply: &mut S,
    ) -> Result<Repair<'a>, S::Error> {
        let are_adjacent = runs.is_sorted_by(|run, next| run.next_offset == next.base_offset);
        let (Some(first), Some(last), true) = (runs.first(), runs.last(), are_adjacent) else {
            return Err(Error::RunsChanged(group).into());
        };
        let rewriter = Rewriter::begin(log_dir)?;
        rewriter.check_room(runs.iter().map(|run| run.bytes).sum())?;

        let mut update = RowUpdate::new(log_dir.groups.get(group)?);
        let max_bytes = close::max_run_bytes(&log_dir.options, &update.group);
        let mut writer = SeamlessWriter {
            runs: RunWriter::new(&rewriter.files, group, first.base_offset, max_bytes),
            end: first.base_offset,
        };

        // Alternate between the old runs and the supply.
        let mut first_supplied = None;
        let mut from = first.base_offset;
        while from < last.next_offset {
            let missing = match scope {
                RepairScope::WholeRuns => Some(from..last.next_offset),
                RepairScope::UnreadableBlocks => {
                    let entries = RunEntries::new(log_dir, group, runs, from);
                    copy_until_damage(entries, &mut writer, supply)?
                }
            };
            let Some(missing) = missing else { break };

            from = missing.start.max(from);
            while from < missing.end {
                let supplied = supply.supply(from..missing.end)?;
                for entry in &supplied.entries {
                    first_supplied.get_or_insert(entry.0);
                    writer.push(entry, supply)?;
                }
                from = supplied.next_offset;
            }
        }

        let end = if last.is_open() {
            RunEnd::Open
        } else {
            RunEnd::Closed
        };
        update.written = writer.runs.finish(last.next_offset, end)?;
        update.removed = runs.to_vec();
        Ok(Repair {
            rewriter,
            update,
            purges,
            first_supplied,
        })
    }

    /// Switches to the new runs. `purged_to` is the offset below which the supplied records may
    /// lack tombstones. Fails with [`Error::RunsChanged`] if the old runs have changed, or the
    /// group has purged meanwhile.
    pub fn commit(self, purged_to: Option<Offset>) -> Result<(), Error> {
        let log_dir = self.rewriter.log_dir;
        let group = self.update.group.clone();
        let id = group.id();
        let _run_lock = group.lock_runs();
        let cleanup = group.sealed.lock().row.cleanup;
        if cleanup.purges != self.purges {
            return Err(Error::RunsChanged(id));
        }

        // The other replica may not have compacted or erased its copy yet, so both start over at
        // the supplied records. Compaction would otherwise purge a tombstone and keep its value.
        let back_to = |done: Offset| Some(done.min(self.first_supplied?));
        let update = CleanupUpdate {
            cleaned_to: back_to(cleanup.cleaned_to),
            trimmed_to: back_to(cleanup.trimmed_to),
            purged_to,
            ..CleanupUpdate::default()
        };
        let is_damaged = |run: &&SealedRun| log_dir.runs.damaged.contains(run.id(id));
        let repaired_runs = self.update.removed.iter().filter(is_damaged).count();

        self.rewriter.commit(RewrittenRuns(self.update), update)?;
        log_dir.counters.repaired(repaired_runs as u64);
        purge::forget_pruning(log_dir, id)
    }
}

/// Copies `entries` up to the first damage, and returns its offsets.
fn copy_until_damage<S: RecordSupply>(
    entries: RunEntries<'_>,
    writer: &mut SeamlessWriter<'_, '_>,
    supply: &mut S,
) -> Result<Option<Range<Offset>>, S::Error> {
    for entry in entries {
        match entry {
            Ok(entry) => writer.push(&entry, supply)?,
            Err(Error::Damaged(damage)) => return Ok(Some(damage.offsets)),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(None)
}
