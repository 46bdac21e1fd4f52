//! One batch of a sealing round: selects the entries of its groups, stores them in runs, and writes
//! all rows in one update.

use super::{
    Checkpoint, MAX_SEAL_BATCH_GROUPS, RowUpdate, SealReport, SelectedEntries, Throttle,
    copy_to_runs, max_batch_bytes, write_rows,
};
use crate::error::Error;
use crate::group_log::SealBounds;
use crate::log_dir::{GroupStorage, LogDir};
use crate::runs::FileBatch;
use crate::{aborted, indexed};
use millrace_common::ports::Index;
use std::sync::Arc;

/// A batch takes no further group once it has this many entries. It bounds the batch's memory.
const MAX_BATCH_ENTRIES: usize = 128 << 10;

/// The most indexed runs that a group gets in one batch.
const MAX_INDEXED_RUNS_PER_GROUP: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SealMethod {
    /// Copies the records to the open runs.
    Copy,
    /// Leaves the records in the shared log, and stores their locations.
    Index,
}

/// The groups that share one row update. Its owner holds their run locks.
pub(super) struct SealBatch<'a> {
    log_dir: &'a LogDir,
    method: SealMethod,
    last_segment: u64,
    updates: Vec<RowUpdate<'a>>,
    /// The entries to store, in the order of `updates`.
    selections: Vec<SelectedEntries>,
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
            selections: Vec::new(),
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
        group: &Arc<GroupStorage>,
        checkpoint: &'a Checkpoint,
        report: &mut SealReport,
    ) {
        if group.is_quarantined() || group.log.violation().is_some() {
            return;
        }
        // Retention may have stored a newer checkpoint, so the row update would be rejected.
        if checkpoint.is_outdated_by(&group.sealed.lock().row) {
            report.busy += 1;
            return;
        }

        let mut update = RowUpdate::with_checkpoint(group.clone(), checkpoint);
        let (through_index, selections) = self.select(group, checkpoint);
        update.through_index = through_index;
        for selected in selections {
            let aborted = aborted::rows(checkpoint.group, &selected.offsets, &checkpoint.aborted);
            update.aborted.extend(aborted);
            self.bytes += selected.bytes();
            self.entries += selected.entries.len();
            self.selections.push(selected);
        }
        self.updates.push(update);
    }

    /// Selects a group's oldest entries, for one append or for several indexed runs. Also returns
    /// the index of the last entry.
    fn select(
        &self,
        group: &Arc<GroupStorage>,
        checkpoint: &Checkpoint,
    ) -> (Index, Vec<SelectedEntries>) {
        let options = &self.log_dir.options;
        let (max_selections, max_entries) = match self.method {
            SealMethod::Copy => (1, u64::MAX),
            SealMethod::Index => (MAX_INDEXED_RUNS_PER_GROUP, indexed::max_entries(options)),
        };
        let bounds = SealBounds {
            applied: checkpoint.applied,
            log_start: group.needed_from(checkpoint),
            last_segment: self.last_segment,
            max_bytes: options.base_run_bytes,
            max_entries,
            needs_locations: self.method == SealMethod::Index,
        };

        let sealed_to = group.sealed.lock().runs.end_offset();
        let mut through_index = group.log.first_index() - 1;
        let mut selections = Vec::new();
        for _ in 0..max_selections {
            let Some(sealable) = group.log.sealable(through_index, bounds) else {
                break;
            };
            through_index = sealable.through_index;

            // Skip entries that an import has already stored in a run.
            let mut entries = sealable.refs.entries;
            entries.retain(|(base, _)| *base >= sealed_to);
            if let Some((base, _)) = entries.first() {
                selections.push(SelectedEntries {
                    group: group.clone(),
                    offsets: *base..sealable.refs.next_offset,
                    entries,
                });
            }
        }
        (through_index, selections)
    }

    /// Draws on the space reserve if the disk has no room for the runs.
    pub fn ensure_space(&self) {
        if self.bytes > 0 {
            let files = self.selections.len();
            self.log_dir.space.ensure_for_runs(self.bytes, files);
        }
    }

    pub fn write(mut self, throttle: Throttle<'_>, report: &mut SealReport) -> Result<(), Error> {
        let files = FileBatch::begin(self.log_dir)?;
        let results = match self.method {
            SealMethod::Copy => copy_to_runs(self.log_dir, &files, &self.selections, throttle)?,
            SealMethod::Index => {
                let runs = indexed::write_indexes(self.log_dir, &self.selections)?;
                runs.into_iter().map(|run| Ok(vec![run])).collect()
            }
        };

        let mut results = self.selections.iter().zip(results).peekable();
        for update in &mut self.updates {
            while let Some((selected, result)) =
                results.next_if(|(next, _)| Arc::ptr_eq(&next.group, &update.group))
            {
                if let Some(runs) = report.isolate_corruption(&update.group, result)? {
                    update.written.extend(runs);
                    report.bytes += selected.bytes();
                } else {
                    // The entries stay in the raft log.
                    update.through_index = Index::ZERO;
                    update.aborted.clear();
                }
            }
        }

        write_rows(self.log_dir, self.updates, report)?;
        Ok(())
    }
}
