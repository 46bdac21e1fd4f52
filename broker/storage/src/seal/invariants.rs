//! Checks an update of a group's metadata rows, before it becomes durable.

use crate::rows::{Applied, GroupRow, SealedRun};
use crate::runs::RunList;
use millrace_common::invariant;
use millrace_common::invariant::Violation;
use std::collections::BTreeSet;

/// Checks that a replica can start from the group row `new`, and that it forgets nothing of `old`.
pub(super) fn check_row(old: &GroupRow, new: &GroupRow) -> Result<(), Violation> {
    if let Applied::Through(applied) = new.applied {
        invariant!(
            new.truncated_index <= applied && applied <= new.hard_state.commit,
            "a group row is truncated at index {}, applied up to {applied} and committed up to {}",
            new.truncated_index,
            new.hard_state.commit
        );
    }
    invariant!(
        new.truncated_index >= old.truncated_index && new.next_offset >= old.next_offset,
        "the start of the raft log went back from index {} (offset {}) to {} (offset {})",
        old.truncated_index,
        old.next_offset,
        new.truncated_index,
        new.next_offset
    );
    invariant!(
        new.hard_state.term >= old.hard_state.term,
        "the stored term went back from {} to {}",
        old.hard_state.term,
        new.hard_state.term
    );
    Ok(())
}

/// Checks that runs only grow, and that no offset is in two runs once `removed` are gone and
/// `written` are added to `current`.
pub(super) fn check_runs(
    current: &RunList,
    removed: &[SealedRun],
    written: &[SealedRun],
) -> Result<(), Violation> {
    let offsets = |run: &SealedRun| run.base_offset.0..run.next_offset.0;
    let replaced = BTreeSet::from_iter(removed.iter().chain(written).map(|run| run.number));

    let mut in_order = Vec::from_iter(written);
    in_order.sort_by_key(|run| run.base_offset);

    for (position, run) in in_order.iter().enumerate() {
        if let Some(before) = current.current(run) {
            invariant!(
                run.next_offset >= before.next_offset,
                "the run with offsets {:?} shrank to {:?}",
                offsets(before),
                offsets(run)
            );
        }

        let kept = current
            .between(run.base_offset, run.next_offset)
            .iter()
            .filter(|other| !replaced.contains(&other.number));
        let next_written = in_order.get(position + 1).copied();
        for other in kept.chain(next_written) {
            invariant!(
                other.base_offset >= run.next_offset,
                "the runs with offsets {:?} and {:?} overlap",
                offsets(run),
                offsets(other)
            );
        }
    }
    Ok(())
}
