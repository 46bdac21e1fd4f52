//! Determines the owner of a group that has data in several log directories. Runs at startup,
//! before any group is started.

use crate::error::Error;
use crate::log_dir::LogDir;
use crate::rows::MoveId;
use crate::{keys, moving};
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term, all_members};
use std::collections::{BTreeMap, BTreeSet};

const MOVED_REASON: &str = "the replica has moved to another log directory";

/// A replica that must not run in the log directory at index `log_dir`, with the reason. Its data
/// is left untouched.
#[derive(Clone, Debug)]
pub struct OfflineReplica {
    pub log_dir: usize,
    pub group: RaftGroupId,
    pub reason: String,
}

/// The move ID that a log directory stores for a replica that is moving into or out of it. `None`
/// if it cannot be decoded, in which case it matches no move.
type Marker = Option<MoveId>;

/// What the log directories hold of one group, keyed by directory index.
#[derive(Default)]
struct GroupPresence {
    /// The directories that have a group row, each with its *leaving* marker, if any.
    with_group_row: BTreeMap<usize, Option<Marker>>,
    arriving: BTreeMap<usize, Marker>,
}

const DUPLICATE_REASON: &str = "several log directories hold the replica: keep only one of them";

/// How to handle duplicates of a group that no move explains. They occur when a directory returns
/// after its replicas were recreated elsewhere.
#[derive(Clone, Copy, Debug)]
pub enum DuplicatePolicy {
    /// Keep all copies, and run none of them.
    Keep,
    /// Run the newest copy and drop the others. This does not apply to the group `except`, whose
    /// peer IDs are random and so do not show which copy is newer.
    DropOlder { except: RaftGroupId },
}

/// Completes or rolls back the moves that the last shutdown or crash interrupted, and returns the
/// replicas that must stay offline. `all_open` is true if no directory is missing. Otherwise some
/// partial copies are kept, because their owner may be in a missing directory.
pub fn resolve_moves(
    log_dirs: &[&LogDir],
    all_open: bool,
    policy: DuplicatePolicy,
) -> Result<Vec<OfflineReplica>, (usize, Error)> {
    let mut offline = Vec::new();
    for (group, presence) in presence(log_dirs)? {
        offline.extend(resolve_group(log_dirs, group, &presence, all_open, policy));
    }
    Ok(offline)
}

/// Sorts the copies of a replica from oldest to newest, by the fields in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CopyRank {
    newest_member: PeerId,
    term: Term,
    last_index: Index,
    dir_index: usize,
}

impl DuplicatePolicy {
    /// Returns the directory whose copy has the highest peer ID in its membership, provided that
    /// its term and log are also at least as recent as all others. Returns `None` if that does not
    /// hold or a copy cannot be inspected.
    fn newest(
        self,
        log_dirs: &[&LogDir],
        group: RaftGroupId,
        dir_indexes: &[usize],
    ) -> Option<usize> {
        if !matches!(self, DuplicatePolicy::DropOlder { except } if group != except) {
            return None;
        }
        let rank = |at: &usize| {
            let log = log_dirs[*at].groups.start_state(group).ok()?.log;
            let newest_member = all_members(&log.conf_state()).max()?;
            Some(CopyRank {
                newest_member,
                term: Term(log.hard_state().term),
                last_index: log.last_index(),
                dir_index: *at,
            })
        };
        let mut found: Vec<_> = dir_indexes.iter().map(rank).collect::<Option<_>>()?;
        found.sort_unstable();
        let (newest, others) = found.split_last()?;
        // The newest copy was not rebuilt from a stray, so it may lack the stray's records.
        let may_be_stray = |at: usize| {
            let label = log_dirs[at].groups.label(group);
            label.is_some_and(|label| label.assigned_at.is_none())
        };
        let is_older = |other: &CopyRank| {
            other.newest_member < newest.newest_member
                && (other.term, other.last_index) <= (newest.term, newest.last_index)
                && !may_be_stray(other.dir_index)
        };
        others.iter().all(is_older).then_some(newest.dir_index)
    }
}

fn presence(log_dirs: &[&LogDir]) -> Result<BTreeMap<RaftGroupId, GroupPresence>, (usize, Error)> {
    let mut found: BTreeMap<RaftGroupId, GroupPresence> = BTreeMap::new();
    for (at, log_dir) in log_dirs.iter().enumerate() {
        let read_markers = |range| read_markers(log_dir, range).map_err(|error| (at, error));
        let leaving = read_markers(keys::all_leaving())?;
        for (id, marker) in read_markers(keys::all_arriving())? {
            found.entry(id).or_default().arriving.insert(at, marker);
        }
        let corrupt = log_dir.groups.corrupt().into_keys();
        for id in log_dir.groups.ids().into_iter().chain(corrupt) {
            let marker = leaving.get(&id).copied();
            found
                .entry(id)
                .or_default()
                .with_group_row
                .insert(at, marker);
        }
    }
    found.retain(|_, presence| {
        let is_leaving = presence.with_group_row.values().any(Option::is_some);
        is_leaving || presence.with_group_row.len() > 1 || !presence.arriving.is_empty()
    });
    Ok(found)
}

fn read_markers(
    log_dir: &LogDir,
    (from, to): (Vec<u8>, Vec<u8>),
) -> Result<BTreeMap<RaftGroupId, Marker>, Error> {
    let mut found = BTreeMap::new();
    log_dir.rows.scan(&from, &to, &mut |key, row| {
        if let Some(id) = keys::parse_group(key) {
            found.insert(id, MoveId::decode(row).ok());
        }
        true
    })?;
    Ok(found)
}

fn resolve_group(
    log_dirs: &[&LogDir],
    group: RaftGroupId,
    presence: &GroupPresence,
    all_open: bool,
    policy: DuplicatePolicy,
) -> Vec<OfflineReplica> {
    let GroupPresence {
        with_group_row,
        arriving,
    } = presence;
    let offline = |log_dir: usize, reason: &str| OfflineReplica {
        log_dir,
        group,
        reason: reason.to_owned(),
    };
    let all_offline = |reason: &str| {
        with_group_row
            .keys()
            .map(|at| offline(*at, reason))
            .collect()
    };

    // A copy whose directory was absent during a rewind or a bootstrap may be a stray without
    // having been marked. Neither markers nor peer IDs can be compared across that event.
    let origins = with_group_row
        .keys()
        .map(|at| log_dirs[*at].groups.origin(group));
    if BTreeSet::from_iter(origins).len() > 1 {
        return all_offline(DUPLICATE_REASON);
    }

    // Determine which directory owns the replica.
    let not_leaving: Vec<usize> = dir_indexes(with_group_row, Option::is_none);
    let owner = match not_leaving[..] {
        [owner] => Some(owner),
        [] => {
            let is_uncommitted = |marker: &Option<Marker>| {
                let marker = marker.flatten();
                marker.is_some() && arriving.values().any(|arriving| *arriving == marker)
            };
            match dir_indexes(with_group_row, is_uncommitted)[..] {
                [owner] => Some(owner),
                [] if with_group_row.is_empty() => None,
                _ => {
                    return all_offline(
                        "the replica has moved to another log directory, which is not open",
                    );
                }
            }
        }
        _ => match policy.newest(log_dirs, group, &not_leaving) {
            Some(newest) => Some(newest),
            None => return all_offline(DUPLICATE_REASON),
        },
    };
    if owner.is_none() && !all_open {
        return Vec::new();
    }

    if let Some(owner) = owner
        && with_group_row[&owner].is_some()
    {
        // The move did not commit. Remove the leaving marker durably before the arriving marker is
        // discarded.
        if let Err(error) = moving::cancel_leaving(log_dirs[owner], group) {
            tracing::error!(%group, %error, "cannot roll back an interrupted replica move");
            let others = with_group_row.keys().filter(|at| **at != owner);
            return others.map(|at| offline(*at, MOVED_REASON)).collect();
        }
    }

    let all_dirs: BTreeSet<usize> = with_group_row
        .keys()
        .chain(arriving.keys())
        .copied()
        .collect();
    let mut kept = Vec::new();
    for at in all_dirs.into_iter().filter(|at| Some(*at) != owner) {
        match log_dirs[at].discard(group) {
            Ok(()) => {
                tracing::info!(
                    %group,
                    "removed a stale copy of a replica that another log directory owns"
                )
            }
            Err(error) => {
                tracing::error!(
                    %group,
                    %error,
                    "cannot remove a stale copy of a replica that another log directory owns"
                );
                kept.push(offline(at, MOVED_REASON));
            }
        }
    }
    kept
}

fn dir_indexes(
    with_group_row: &BTreeMap<usize, Option<Marker>>,
    predicate: impl Fn(&Option<Marker>) -> bool,
) -> Vec<usize> {
    with_group_row
        .iter()
        .filter(|(_, marker)| predicate(marker))
        .map(|(at, _)| *at)
        .collect()
}
