//! Relocation: copies the entries that a group cannot seal to the head of the shared log, so that
//! they no longer pin its oldest segment. Such a *tail* is uncommitted, or belongs to a replica
//! that is not running.
//!
//! A crash is safe after any of these steps:
//!
//! 1. Append a copy of each entry, in chunks. Replay ignores an entry that it already has, so a
//!    partial copy has no effect.
//! 2. Sync the log.
//! 3. Switch to the copies in memory. The old segments can now be recycled. If only some are,
//!    replay finds a gap, which the complete copy then closes.
//! 4. Write the group row, so that replay starts at the copy.
//!
//! The group may append meanwhile. If it replaces or commits entries, the copy is abandoned.
//!
//! **Invariant:** copies do not count against the log's budget. A tail is therefore copied at most
//! once for each budget of new writes, however large it is.

use super::{GroupStorage, LogDir};
use crate::error::Error;
use crate::group_log::TailVersion;
use crate::log::{self, RecordLocation, RecordRef};
use crate::runs;
use crate::seal::{self, RowUpdate, SealReport};
use millrace_common::ports::RaftGroupId;

/// The approximate size of one append. It bounds the memory used and the delay of other writes.
const MAX_CHUNK_BYTES: u64 = 1 << 20;

/// The result of one call to [`tails`].
#[derive(Clone, Debug, Default)]
pub struct RelocationReport {
    pub groups: u64,
    pub bytes: u64,
    /// The groups with an unreadable entry. Only [`LogDir::quarantine`] frees their segments.
    pub corrupt: Vec<(RaftGroupId, Error)>,
}

/// Relocates the tails of those of `ids` that start at the replay start. A busy group is left
/// for a later call. Calls `throttle`, which may block, with the size of each chunk.
pub fn tails(
    log_dir: &LogDir,
    ids: &[RaftGroupId],
    throttle: &mut dyn FnMut(u64),
) -> Result<RelocationReport, Error> {
    let mut report = RelocationReport::default();
    let Some(oldest) = log_dir.log.segment_to_vacate() else {
        return Ok(report);
    };
    let mut groups = log_dir.groups.existing(ids);
    groups.retain(|group| {
        let first = group.log.location_of(group.log.first_index());
        first.is_some_and(|first| first.position.segment <= oldest)
    });

    let _run_locks = runs::lock_all(&groups);

    // The segment is freed only after all of its tails have moved. Copying small tails frees
    // more space than it uses. Large tails are copied only if `min_free_bytes` stay free.
    let bytes: u64 = groups
        .iter()
        .filter_map(|group| log_dir.groups.tail_bytes(group.id()).ok())
        .sum();
    let needed = bytes.saturating_add(log_dir.options.min_free_bytes);
    let has_space = bytes <= log_dir.options.log.segment_bytes / 4
        || log_dir
            .space
            .free_bytes()
            .is_some_and(|free| free >= needed);

    let mut copied = Vec::new();
    for group in &groups {
        match copy_tail(log_dir, group, has_space, throttle) {
            Ok(Some((version, copies))) => copied.push((group.clone(), version, copies)),
            Ok(None) | Err(Error::Log(log::Error::Full { .. })) => {}
            Err(error) if error.is_corruption() => {
                group.sealed.lock().unreadable = Some(Box::new(error.clone()));
                report.corrupt.push((group.id(), error));
            }
            Err(error) => return Err(error),
        }
    }
    if copied.is_empty() {
        return Ok(report);
    }

    // The copies must be durable before a group relies on them.
    log_dir.log.sync()?;
    let mut switched = Vec::new();
    for (group, version, copies) in copied {
        if group.log.switch_to_copies(version, &copies) {
            report.groups += 1;
            report.bytes += copies.iter().map(|copy| u64::from(copy.len)).sum::<u64>();
            switched.push((group.stored_checkpoint(), group));
        }
    }
    let updates = switched
        .iter()
        .map(|(checkpoint, group)| RowUpdate::with_checkpoint(group.clone(), checkpoint));
    seal::write_rows(log_dir, updates.collect(), &mut SealReport::default())?;
    Ok(report)
}

/// Appends a copy of the group's log and returns its locations, or `None` if it was abandoned.
fn copy_tail(
    log_dir: &LogDir,
    group: &GroupStorage,
    has_space: bool,
    throttle: &mut dyn FnMut(u64),
) -> Result<Option<(TailVersion, Vec<RecordLocation>)>, Error> {
    let sealed = group.sealed.lock();
    if sealed.row.is_quarantined() {
        return Ok(None);
    }
    if let Some(error) = sealed.unreadable.as_deref() {
        return Err(error.clone());
    }
    let Some((version, _)) = group.log.settled_tail(&sealed.row).filter(|_| has_space) else {
        return Ok(None);
    };
    let first = sealed.row.truncated_index + 1;
    drop(sealed);

    let segment_bytes = log_dir.options.log.segment_bytes;
    let id = group.id();
    let mut copies = Vec::new();
    loop {
        let next = first + copies.len() as u64;
        let chunk_bytes = MAX_CHUNK_BYTES.min(segment_bytes / 4);
        let entries = group.log.read_written(next, chunk_bytes)?;

        // Check under the log's lock, so that any write that replaces these entries, and any
        // later group with this ID, comes after the copies.
        let log = log_dir.log.lock();
        let sealed = group.sealed.lock();
        if sealed.deleted || sealed.frozen || group.log.tail_version() != version {
            return Ok(None);
        }
        drop(sealed);
        if group.log.location_of(next).is_none() {
            return Ok(Some((version, copies)));
        }

        let records = entries
            .iter()
            .map(|entry| RecordRef::Entry { group: id, entry });
        let (locations, used) = log_dir
            .log
            .append_copies(log, &records.collect::<Vec<_>>())?;
        copies.extend(locations);
        throttle(used);
    }
}
