//! Tracks *purges*: removals of tombstones and transaction markers by log compaction.
//!
//! A follower that copies a range after a purge never sees the tombstone, so it must remove the
//! deleted values from its older records in another way. It *prunes* them: it compares its records
//! with the leader's, and keeps only those that both replicas have.
//!
//! The progress of pruning is in memory only, so it starts over after a restart.
//!
//! **Invariant:** the [`PurgeMark`] is stored in the same row update as the runs that lack the
//! purged records.

use crate::error::Error;
use crate::import;
use crate::log_dir::LogDir;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use std::collections::BTreeMap;

/// The extent of one replica's purges. It changes with every purge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PurgeMark {
    /// No record at or above this offset was purged.
    pub purged_to: Offset,
    /// The number of purges so far.
    pub generation: u32,
}

/// The replica that exports records, and its purges at that time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ImportSource {
    pub peer: PeerId,
    pub mark: PurgeMark,
}

#[derive(Default)]
pub(crate) struct PurgeState {
    /// Below the offset, the runs hold no record that the source lacks.
    pruned: Option<(ImportSource, Offset)>,
    /// The hold of each follower that is being sent records.
    holds: BTreeMap<PeerId, PurgeHold>,
}

/// A temporary limit on purging, for a follower that is being sent records.
#[derive(Debug)]
struct PurgeHold {
    /// The next offset that the follower needs.
    from: Offset,
    until_ms: i64,
}

impl PurgeMark {
    /// Returns the mark after records below `purged_to` were purged.
    pub(crate) fn after_purge(self, purged_to: Offset) -> PurgeMark {
        PurgeMark {
            purged_to: purged_to.max(self.purged_to),
            generation: self.generation.wrapping_add(1),
        }
    }
}

fn with_purges<T>(
    log_dir: &LogDir,
    id: RaftGroupId,
    access: impl FnOnce(&mut PurgeState) -> T,
) -> Result<T, Error> {
    let group = log_dir.groups.get(id)?;
    let mut sealed = group.sealed.lock();
    Ok(access(&mut sealed.purges))
}

pub fn mark(log_dir: &LogDir, id: RaftGroupId) -> Result<PurgeMark, Error> {
    Ok(log_dir.groups.get(id)?.sealed.lock().row.cleanup.purges)
}

/// Returns the offset from which `source` must send records. It is below
/// `import::start_offset` while existing runs remain to be pruned.
pub fn transfer_start_offset(
    log_dir: &LogDir,
    id: RaftGroupId,
    header: &SnapshotHeader,
    source: ImportSource,
) -> Result<Option<Offset>, Error> {
    let missing = import::start_offset(log_dir, id, header)?;
    if missing.is_none_or(|missing| missing >= source.mark.purged_to) {
        return Ok(missing);
    }
    let pruned_to = match with_purges(log_dir, id, |purges| purges.pruned)? {
        Some((pruned_with, offset)) if pruned_with == source => offset,
        _ => Offset(0),
    };
    Ok(Some(pruned_to.max(header.log_start)))
}

/// Records that the runs below `offset` need no further pruning against `source`.
pub fn set_pruned(
    log_dir: &LogDir,
    id: RaftGroupId,
    source: ImportSource,
    offset: Offset,
) -> Result<(), Error> {
    with_purges(log_dir, id, |purges| purges.pruned = Some((source, offset)))
}

/// Makes pruning start over, because the runs have got records from another replica.
pub(crate) fn forget_pruning(log_dir: &LogDir, id: RaftGroupId) -> Result<(), Error> {
    with_purges(log_dir, id, |purges| purges.pruned = None)
}

/// Postpones, until `until_ms`, the purges that would restart the transfer to `follower`, which
/// has reached offset `from`. Replaces the follower's earlier hold.
pub fn hold(
    log_dir: &LogDir,
    id: RaftGroupId,
    follower: PeerId,
    from: Offset,
    until_ms: i64,
) -> Result<(), Error> {
    with_purges(log_dir, id, |purges| {
        purges.holds.insert(follower, PurgeHold { from, until_ms });
    })
}

/// Returns the offset from which log compaction should purge nothing, if there is a hold.
pub fn limit(log_dir: &LogDir, id: RaftGroupId, now_ms: i64) -> Result<Option<Offset>, Error> {
    let purged_to = mark(log_dir, id)?.purged_to;
    with_purges(log_dir, id, |purges| {
        purges.holds.retain(|_, hold| hold.until_ms > now_ms);
        let from = purges.holds.values().map(|hold| hold.from).min()?;
        // A transfer that is still below the mark starts over whenever the mark changes.
        Some(if from < purged_to { Offset(0) } else { from })
    })
}
