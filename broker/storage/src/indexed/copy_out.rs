//! Copies the indexed runs that pin the oldest segment into the column families.
//!
//! As in sealing, the files are ingested first, and one durable update then changes the runs' rows.
//! A crash in between leaves orphans and an intact indexed run. Offsets and the index of aborted
//! transactions do not change.

use super::{entries, first_segment};
use crate::column_families::RowChange;
use crate::error::Error;
use crate::keys;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::{IndexLocation, Placement, SealedRun};
use crate::seal::{self, MAX_SEAL_BATCH_GROUPS, PlannedRun, SealReport, SealScope, Throttle};
use millrace_common::ports::RaftGroupId;
use std::sync::Arc;

/// The change from an indexed run to its copy.
struct RunSwitch {
    old: SealedRun,
    /// The part of the run that stays in the shared log, if only its first entries are copied.
    rest: Option<SealedRun>,
}

/// Returns the groups whose indexed runs need the oldest segment, and the size of those runs.
pub fn pinning_oldest_segment(log_dir: &LogDir) -> (Vec<RaftGroupId>, u64) {
    let runs = runs_starting_by(log_dir, log_dir.log.lock().oldest_segment());
    let mut ids = Vec::from_iter(runs.iter().map(|(group, _)| group.log.id()));
    ids.dedup();
    (ids, runs.iter().map(|(_, run)| run.bytes).sum())
}

fn runs_starting_by(log_dir: &LogDir, segment: u64) -> Vec<(Arc<GroupStorage>, SealedRun)> {
    let is_in_scope = |run: &&SealedRun| {
        run.index_location()
            .is_some_and(|index| index.first_segment <= segment)
    };
    let mut runs = Vec::new();
    for group in log_dir.groups.all() {
        let sealed = group.sealed.lock();
        if !sealed.row.is_quarantined() {
            runs.extend(
                sealed
                    .runs
                    .iter()
                    .filter(is_in_scope)
                    .map(|run| (group.clone(), *run)),
            );
        }
    }
    runs
}

/// Copies the indexed runs that need the oldest segment. With [`SealScope::OldestSegment`], or if
/// whole runs would not leave the minimum free space, it copies only their entries in that segment.
/// Such a partial copy may use the space reserve.
///
/// A group with an unreadable entry is listed in the report. After [`LogDir::quarantine`], this
/// function salvages its runs instead, like those of a group that was corrupt at startup.
pub fn copy_out_oldest(
    log_dir: &LogDir,
    scope: SealScope,
    throttle: Throttle<'_>,
) -> Result<SealReport, Error> {
    copy_out_until(log_dir, scope, throttle, &|| false)
}

/// Like [`copy_out_oldest`], but leaves the remaining runs for a later call once it has copied a
/// batch and `should_yield` returns true.
pub fn copy_out_until(
    log_dir: &LogDir,
    scope: SealScope,
    throttle: Throttle<'_>,
    should_yield: &dyn Fn() -> bool,
) -> Result<SealReport, Error> {
    let oldest = log_dir.log.lock().oldest_segment();
    let runs = runs_starting_by(log_dir, oldest);
    let whole_bytes: u64 = runs.iter().map(|(_, run)| run.bytes).sum();
    let needed = whole_bytes.saturating_add(log_dir.options.min_free_bytes);
    let lacks_space = log_dir.space.free_bytes() < Some(needed);
    let last_segment = if scope == SealScope::OldestSegment || lacks_space {
        oldest
    } else {
        u64::MAX
    };

    let mut report = SealReport::default();
    let mut remaining = runs.into_iter().peekable();
    while remaining.peek().is_some() && (report.runs == 0 || !should_yield()) {
        let _updates = log_dir.runs.lock_updates();
        let _placement = log_dir.runs.lock_placement();

        let mut copies = Vec::new();
        let mut switches = Vec::new();
        let mut bytes = 0;
        while bytes < seal::max_batch_bytes(log_dir)
            && copies.len() < MAX_SEAL_BATCH_GROUPS
            && let Some((group, old)) = remaining.next()
        {
            match plan(log_dir, &group, old, last_segment) {
                Ok(Some((copy, switch))) => {
                    bytes += copy.run.bytes;
                    copies.push(copy);
                    switches.push(switch);
                }
                Ok(None) => {}
                Err(error) if error.is_corruption() => {
                    report_unreadable(&group, error, &mut report)
                }
                Err(error) => return Err(error),
            }
        }

        if last_segment == oldest {
            log_dir.space.ensure_for_runs(bytes);
        }
        let corrupt = seal::copy_runs(log_dir, &copies, throttle)?;
        let mut copied = Vec::new();
        for (copy, switch) in copies.into_iter().zip(switches) {
            match corrupt.get(&copy.group.log.id()) {
                Some(error) => report_unreadable(&copy.group, error.clone(), &mut report),
                None => copied.push((copy, switch)),
            }
        }
        switch_runs(log_dir, copied, &mut report)?;
    }
    log_dir.counters.sealed(report.runs, report.bytes);

    while let Some(bytes) = log_dir.salvage.write_next_run(oldest)? {
        report.runs += 1;
        throttle(bytes);
        if should_yield() {
            break;
        }
    }
    Ok(report)
}

fn report_unreadable(group: &GroupStorage, error: Error, report: &mut SealReport) {
    group.sealed.lock().unreadable = Some(Box::new(error.clone()));
    report.corrupt.push((group.log.id(), error));
}

/// Plans the copy of a run's entries up to `last_segment`. Returns `None` if it cannot change.
fn plan(
    log_dir: &LogDir,
    group: &Arc<GroupStorage>,
    old: SealedRun,
    last_segment: u64,
) -> Result<Option<(PlannedRun, RunSwitch)>, Error> {
    log_dir.sweep_orphans(group)?;
    let sealed = group.sealed.lock();
    if sealed.deleted || sealed.frozen || !sealed.runs.contains(&old) {
        return Ok(None);
    }
    let excluded = sealed.excluded.clone();
    drop(sealed);

    let id = group.log.id();
    let mut entries = entries(log_dir.runs.log_reader(), id, &old)?;
    let copied = entries.iter().rposition(|(_, entry)| {
        entry
            .on_disk()
            .is_some_and(|(_, at)| at.position.segment <= last_segment)
    });
    let kept = entries.split_off(copied.map_or(entries.len(), |last| last + 1));
    let bytes = entries.iter().map(|(_, entry)| entry.data_len()).sum();

    let rest = first_segment(&kept).zip(old.index_location());
    // Both parts keep the timestamp of the whole run, which is an upper bound for each.
    let rest = rest.map(|(first_segment, index)| SealedRun {
        base_offset: kept[0].0,
        bytes: old.bytes - bytes,
        placement: Placement::Indexed(IndexLocation {
            first_segment,
            ..index
        }),
        ..old
    });
    let run = SealedRun {
        next_offset: rest.map_or(old.next_offset, |rest| rest.base_offset),
        bytes,
        placement: log_dir.runs.choose_placement(id, bytes, &excluded)?,
        ..old
    };
    Ok(Some((
        PlannedRun {
            group: group.clone(),
            run,
            entries,
        },
        RunSwitch { old, rest },
    )))
}

/// Replaces the indexed runs with their copies, in one row update.
fn switch_runs(
    log_dir: &LogDir,
    copied: Vec<(PlannedRun, RunSwitch)>,
    report: &mut SealReport,
) -> Result<(), Error> {
    // No group is deleted or frozen while the rows are locked.
    let mut rows = log_dir.rows.lock()?;
    let (ready, stale): (Vec<_>, Vec<_>) = copied.into_iter().partition(|(copy, _)| {
        let sealed = copy.group.sealed.lock();
        !sealed.deleted && !sealed.frozen
    });
    let mut changes: Vec<RowChange> = Vec::new();
    for (copy, switch) in &ready {
        // The copy has the key of the indexed run, so its row replaces that one.
        let row = |run: SealedRun| (keys::run(copy.group.log.id(), &run), Some(run.encode()));
        changes.extend([copy.run].into_iter().chain(switch.rest).map(row));
    }
    if !changes.is_empty() {
        rows.commit(&changes)?;
    }
    for (copy, switch) in ready {
        let mut sealed = copy.group.sealed.lock();
        sealed.swept = true;
        sealed.runs.retain(|run| *run != switch.old);
        sealed
            .runs
            .extend([copy.run].into_iter().chain(switch.rest));
        sealed.runs.sort_by_key(|run| run.base_offset);
        report.runs += 1;
        report.bytes += copy.run.bytes;
    }
    for (copy, _) in stale {
        let is_deleted = copy.group.sealed.lock().deleted;
        if is_deleted {
            log_dir.drop_late_ingest(copy.group.log.id())?;
        }
    }
    Ok(())
}
