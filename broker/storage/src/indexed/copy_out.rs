//! Copies the indexed runs that pin the oldest segment to the files of their groups.
//!
//! As in sealing, the entries are appended to an open run first, and one durable update then
//! changes the rows. A crash in between leaves the indexed run intact. Offsets and the index of
//! aborted transactions do not change.

use super::{entries, new_run};
use crate::error::Error;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::SealedRun;
use crate::runs::{FileBatch, LockQueue};
use crate::seal::{
    self, MAX_SEAL_BATCH_GROUPS, RowUpdate, SealReport, SealScope, SelectedEntries, Throttle,
};
use millrace_common::ports::RaftGroupId;
use std::sync::Arc;

/// Returns the groups whose indexed runs need the oldest segment, and the size of those runs.
pub fn pinning_oldest_segment(log_dir: &LogDir) -> (Vec<RaftGroupId>, u64) {
    let oldest = log_dir.log.lock().oldest_segment();
    let mut ids = Vec::new();
    let mut bytes = 0;
    for group in log_dir.groups.all() {
        let runs = runs_starting_by(&group, oldest);
        if !runs.is_empty() {
            ids.push(group.id());
            bytes += runs.iter().map(|run| run.bytes).sum::<u64>();
        }
    }
    (ids, bytes)
}

fn runs_starting_by(group: &GroupStorage, segment: u64) -> Vec<SealedRun> {
    let sealed = group.sealed.lock();
    let oldest = sealed.runs.oldest_indexed_segment();
    if sealed.row.is_quarantined() || oldest.is_none_or(|oldest| oldest > segment) {
        return Vec::new();
    }

    let is_in_scope = |run: &&SealedRun| {
        run.index_location()
            .is_some_and(|index| index.first_segment <= segment)
    };
    sealed.runs.indexed().filter(is_in_scope).cloned().collect()
}

/// Copies the indexed runs that need the oldest segment. With [`SealScope::OldestSegment`], or if
/// whole runs would not leave the minimum free space, it copies only their entries in that segment.
/// Such a partial copy may use the space reserve.
///
/// A corrupt group is listed in the report. After [`LogDir::quarantine`], this function salvages
/// its runs instead, like those of a group that was corrupt at startup.
pub fn copy_out_oldest(
    log_dir: &LogDir,
    scope: SealScope,
    throttle: Throttle<'_>,
) -> Result<SealReport, Error> {
    let oldest = log_dir.log.lock().oldest_segment();
    let (ids, whole_bytes) = pinning_oldest_segment(log_dir);
    let needed = whole_bytes.saturating_add(log_dir.options.min_free_bytes);
    let is_partial = scope == SealScope::OldestSegment || log_dir.space.free_bytes() < Some(needed);
    let last_segment = if is_partial { oldest } else { u64::MAX };

    let groups = log_dir.groups.existing(&ids);
    let mut queue = LockQueue::new(groups.iter().map(|group| (&**group, group)));
    let mut report = SealReport::default();
    while queue.start_batch() {
        let mut copies = Vec::new();
        let mut bytes = 0;
        while bytes < seal::max_batch_bytes(log_dir)
            && copies.len() < MAX_SEAL_BATCH_GROUPS
            && let Some(group) = queue.lock_next()
        {
            let planned = plan(log_dir, group, oldest, last_segment);
            if let Some(copy) = isolate_unreadable(group, planned, &mut report)?.flatten() {
                bytes += copy.selected.bytes();
                copies.push(copy);
            }
        }

        if is_partial {
            log_dir.space.ensure_for_runs(bytes, copies.len());
        }
        copy_batch(log_dir, copies, throttle, &mut report)?;
    }
    log_dir.counters.sealed(report.runs, report.bytes);
    log_dir.counters.copied_out(report.bytes);

    while let Some(bytes) = log_dir.salvage.write_next_run(oldest)? {
        report.runs += 1;
        throttle(bytes);
    }
    Ok(report)
}

/// The entries that are copied for one group, and the update that removes their indexed runs.
struct PlannedCopy {
    selected: SelectedEntries,
    update: RowUpdate<'static>,
}

/// Selects the entries up to `last_segment` of a group's first adjacent runs that need the segment
/// `oldest`. Returns `None` if it no longer has such a run.
fn plan(
    log_dir: &LogDir,
    group: &Arc<GroupStorage>,
    oldest: u64,
    last_segment: u64,
) -> Result<Option<PlannedCopy>, Error> {
    let runs = runs_starting_by(group, oldest);
    let Some(start) = runs.first().map(|run| run.base_offset) else {
        return Ok(None);
    };
    let mut update = RowUpdate::new(group.clone());
    let mut selected = SelectedEntries {
        group: group.clone(),
        offsets: start..start,
        entries: Vec::new(),
    };

    for run in runs {
        if run.base_offset != selected.offsets.end {
            break;
        }
        let mut entries = entries(log_dir.runs.log_reader(), group.id(), &run)?;
        let last_copied = entries.iter().rposition(|(_, entry)| {
            entry
                .on_disk()
                .is_some_and(|(_, at)| at.position.segment <= last_segment)
        });
        let kept = entries.split_off(last_copied.map_or(entries.len(), |last| last + 1));
        selected.entries.extend(entries);
        selected.offsets.end = run.next_offset;

        // The entries that stay in the shared log become a new run, with the same run index.
        if let (Some((base, _)), Some(index)) = (kept.first(), run.index_location()) {
            selected.offsets.end = *base;
            update
                .written
                .push(new_run(log_dir, &kept, run.next_offset, index.record));
        }
        update.removed.push(run);
    }
    Ok(Some(PlannedCopy { selected, update }))
}

fn copy_batch(
    log_dir: &LogDir,
    copies: Vec<PlannedCopy>,
    throttle: Throttle<'_>,
    report: &mut SealReport,
) -> Result<(), Error> {
    let (selections, updates): (Vec<_>, Vec<_>) = copies
        .into_iter()
        .map(|copy| (copy.selected, copy.update))
        .unzip();
    let files = FileBatch::begin(log_dir)?;
    let results = seal::copy_to_runs(log_dir, &files, &selections, throttle)?;

    let mut copied = Vec::new();
    for ((selected, mut update), result) in selections.iter().zip(updates).zip(results) {
        if let Some(runs) = isolate_unreadable(&selected.group, result, report)? {
            report.bytes += selected.bytes();
            update.written.extend(runs);
            copied.push(update);
        }
    }

    seal::write_rows(log_dir, copied, report)?;
    Ok(())
}

/// Like [`SealReport::isolate_corruption`], and also marks the group for quarantine.
fn isolate_unreadable<T>(
    group: &GroupStorage,
    result: Result<T, Error>,
    report: &mut SealReport,
) -> Result<Option<T>, Error> {
    if let Err(error) = &result
        && error.is_corruption()
    {
        group.sealed.lock().unreadable = Some(Box::new(error.clone()));
    }
    report.isolate_corruption(group, result)
}
