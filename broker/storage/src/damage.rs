//! Tracks the sealed runs that have an unreadable part: a bad block or index page, or a file that
//! is missing or too short. See docs/design/damaged-files.md.
//!
//! Such *damage* fails only the reads that need the bad part, and the replica keeps running. Every
//! failed read adds its run to the directory's [`DamagedRuns`]. The run leaves that list when it is
//! replaced by a [repair](crate::runs::repair), or removed.
//!
//! **Invariant:** the list only says where to look. Reads always try the disk, and a repair keeps
//! every block that it can read, so a wrong entry costs one rewrite and no records.

use crate::keys::{RunId, RunNumber};
use crate::log_dir::LogDir;
use crate::rows::SealedRun;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;

/// A range of a sealed run that a read has found to be unreadable.
#[derive(Clone, Debug, thiserror::Error)]
#[error("offsets {} to {} are unreadable: {reason}", offsets.start, offsets.end + -1)]
pub struct Damage {
    pub offsets: Range<Offset>,
    /// Names the file and the position.
    pub reason: String,
}

/// A run that needs a repair.
#[derive(Clone, Debug)]
pub struct DamagedRun {
    pub id: RunId,
    /// The first error that a read of the run has returned.
    pub reason: String,
}

/// The runs of one log directory whose reads have failed. There is at most one entry for each run.
#[derive(Default)]
pub struct DamagedRuns {
    runs: Mutex<BTreeMap<RunId, Suspicion>>,
}

struct Suspicion {
    reason: String,
    /// Whether the run still existed after the read had failed. A read also fails if retention has
    /// just removed the run's file.
    is_confirmed: bool,
}

impl DamagedRuns {
    pub(crate) fn insert(&self, id: RunId, reason: &dyn std::fmt::Display) {
        self.runs.lock().entry(id).or_insert_with(|| Suspicion {
            reason: reason.to_string(),
            is_confirmed: false,
        });
    }

    pub(crate) fn contains(&self, id: RunId) -> bool {
        self.runs.lock().contains_key(&id)
    }

    fn of_group(&self, group: RaftGroupId) -> Vec<RunId> {
        let id = |number| RunId {
            group,
            number: RunNumber(number),
        };
        let runs = self.runs.lock();
        runs.range(id(0)..=id(u64::MAX))
            .map(|(id, _)| *id)
            .collect()
    }
}

/// Returns the current state of a run, unless it has been removed or replaced.
pub fn find_run(log_dir: &LogDir, id: RunId) -> Option<SealedRun> {
    let runs = log_dir.groups.get(id.group).ok()?.runs();
    runs.iter().find(|run| run.number == id.number).cloned()
}

/// Returns whether any run of `group` is known to be damaged. Never waits for the disk.
pub fn affects(log_dir: &LogDir, group: RaftGroupId) -> bool {
    let suspects = log_dir.runs.damaged.of_group(group);
    suspects.iter().any(|id| find_run(log_dir, *id).is_some())
}

/// Returns the damaged runs, and forgets those that no longer exist. Each run is logged and counted
/// the first time that it is returned.
pub fn current(log_dir: &LogDir) -> Vec<DamagedRun> {
    let damaged = &log_dir.runs.damaged;
    let suspects = Vec::from_iter(damaged.runs.lock().keys().copied());

    let mut found = Vec::new();
    for id in suspects {
        if find_run(log_dir, id).is_none() {
            damaged.runs.lock().remove(&id);
            continue;
        }
        let mut runs = damaged.runs.lock();
        let Some(suspicion) = runs.get_mut(&id) else {
            continue;
        };

        let reason = suspicion.reason.clone();
        if !suspicion.is_confirmed {
            suspicion.is_confirmed = true;
            log_dir.counters.found_damaged_run();
            tracing::warn!(group = %id.group, reason, "found damaged records");
        }
        found.push(DamagedRun { id, reason });
    }
    found
}
