//! One batch of a sealing round: selects the entries of its groups, stores them as runs, and writes
//! all rows in one update.

use super::{
    Checkpoint, MAX_SEAL_BATCH_GROUPS, PlannedRun, RowUpdate, SealReport, Throttle, copy_runs,
    max_batch_bytes, write_rows,
};
use crate::error::Error;
use crate::group_log::{EntryRefs, SealBounds};
use crate::indexed;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::{Placement, SealedRun};
use millrace_common::ports::Index;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A batch takes no further group once it has this many entries. It bounds the batch's memory.
const MAX_BATCH_ENTRIES: usize = 128 << 10;

/// The most indexed runs that a group gets in one batch.
const MAX_INDEXED_RUNS_PER_GROUP: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SealMethod {
    /// Copies the records into the column families.
    Copy,
    /// Leaves the records in the shared log, and stores their locations.
    Index,
}

/// The groups that share one row update. Its owner holds the update lock and the placement lock.
pub(super) struct SealBatch<'a> {
    log_dir: &'a LogDir,
    method: SealMethod,
    last_segment: u64,
    updates: Vec<RowUpdate<'a>>,
    runs: Vec<PlannedRun>,
    bytes: u64,
    entries: usize,
}

impl<'a> SealBatch<'a> {
    pub fn new(log_dir: &'a LogDir, method: SealMethod, last_segment: u64) -> SealBatch<'a> {
        SealBatch {
            log_dir,
            method,
            last_segment,
            updates: Vec::new(),
            runs: Vec::new(),
            bytes: 0,
            entries: 0,
        }
    }

    pub fn is_full(&self) -> bool {
        self.updates.len() >= MAX_SEAL_BATCH_GROUPS
            || self.entries >= MAX_BATCH_ENTRIES
            || (self.method == SealMethod::Copy && self.bytes >= max_batch_bytes(self.log_dir))
    }

    /// Adds a group. Its checkpoint is stored even if it has nothing to seal, because its hard
    /// state may be pinning a segment.
    pub fn add(
        &mut self,
        checkpoint: &'a Checkpoint,
        report: &mut SealReport,
    ) -> Result<(), Error> {
        let Ok(group) = self.log_dir.groups.get(checkpoint.group) else {
            return Ok(());
        };
        if group.is_quarantined() {
            return Ok(());
        }
        // Retention may have stored a newer checkpoint, so the row update would be rejected.
        if group.sealed.lock().row.applied.index() > checkpoint.applied {
            report.busy += 1;
            return Ok(());
        }
        let mut update = RowUpdate::new(group.clone(), checkpoint);
        match self.plan_runs(&group, checkpoint) {
            Ok((through_index, runs)) => {
                update.through_index = through_index;
                for planned in runs {
                    self.bytes += planned.run.bytes;
                    self.entries += planned.entries.len();
                    self.runs.push(planned);
                }
            }
            Err(error) if error.is_corruption() => report.corrupt.push((checkpoint.group, error)),
            Err(error) => return Err(error),
        }
        self.updates.push(update);
        Ok(())
    }

    /// Divides a group's oldest entries into runs. Also returns the index of the last entry.
    fn plan_runs(
        &self,
        group: &Arc<GroupStorage>,
        checkpoint: &Checkpoint,
    ) -> Result<(Index, Vec<PlannedRun>), Error> {
        self.log_dir.sweep_orphans(group)?;
        let options = &self.log_dir.options;
        let (max_runs, max_entries) = match self.method {
            SealMethod::Copy => (options.seal_threads, u64::MAX),
            SealMethod::Index => (MAX_INDEXED_RUNS_PER_GROUP, indexed::max_entries(options)),
        };
        let bounds = SealBounds {
            applied: checkpoint.applied,
            log_start: checkpoint.log_start(),
            last_segment: self.last_segment,
            max_bytes: options.max_run_bytes,
            max_entries,
            needs_locations: self.method == SealMethod::Index,
        };
        let mut through_index = group.log.first_index() - 1;
        let mut runs = Vec::new();
        for _ in 0..max_runs {
            let Some(sealable) = group.log.sealable(through_index, bounds) else {
                break;
            };
            through_index = sealable.through_index;
            runs.extend(self.plan_run(group, sealable.refs)?);
        }
        Ok((through_index, runs))
    }

    fn plan_run(
        &self,
        group: &Arc<GroupStorage>,
        mut refs: EntryRefs,
    ) -> Result<Option<PlannedRun>, Error> {
        let sealed = group.sealed.lock();
        // Skip entries that an import has already stored in a run.
        let sealed_to = sealed.sealed_end_offset();
        refs.entries.retain(|(base, _)| *base >= sealed_to);
        let Some((base_offset, _)) = refs.entries.first() else {
            return Ok(None);
        };
        let bytes = refs.entries.iter().map(|(_, entry)| entry.data_len()).sum();
        let runs = &self.log_dir.runs;
        let id = group.log.id();
        let run = SealedRun {
            generation: 0,
            base_offset: *base_offset,
            next_offset: refs.next_offset,
            bytes,
            max_timestamp_ms: refs.max_timestamp_ms,
            placement: match self.method {
                SealMethod::Copy => runs.choose_placement(id, bytes, &sealed.excluded)?,
                // `indexed::write_indexes` replaces this once the index has a location.
                SealMethod::Index => Placement::Dedicated,
            },
        };
        Ok(Some(PlannedRun {
            group: group.clone(),
            run,
            entries: refs.entries,
        }))
    }

    /// Draws on the space reserve if the disk has no room for the runs.
    pub fn ensure_space(&self) {
        if self.bytes > 0 {
            self.log_dir.space.ensure_for_runs(self.bytes);
        }
    }

    pub fn write(mut self, throttle: Throttle<'_>, report: &mut SealReport) -> Result<(), Error> {
        let corrupt = match self.method {
            SealMethod::Copy => copy_runs(self.log_dir, &self.runs, throttle)?,
            SealMethod::Index => {
                indexed::write_indexes(self.log_dir, &mut self.runs)?;
                BTreeMap::new()
            }
        };
        let mut runs = self.runs.into_iter().peekable();
        for update in &mut self.updates {
            // The runs are in the order of the updates.
            while let Some(planned) = runs.next_if(|next| Arc::ptr_eq(&next.group, &update.group)) {
                update.added.push(planned.run);
            }
            if corrupt.contains_key(&update.checkpoint.group) {
                update.added.clear();
                update.through_index = 0;
            }
            report.bytes += update.added.iter().map(|run| run.bytes).sum::<u64>();
        }
        report.corrupt.extend(corrupt);
        write_rows(self.log_dir, self.updates, report)
    }
}
