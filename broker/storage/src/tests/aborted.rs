//! The index of aborted transactions follows its runs.

use super::harness::{Harness, group};
use crate::keys;
use crate::moving::{self, CopyStep};
use crate::rows::MoveId;
use crate::{aborted, retention, seal};
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;

pub(super) const END: Offset = Offset(600);

/// Returns a directory with two sealed runs of 150 aborted transactions each, and those
/// transactions.
pub(super) fn sealed() -> (Harness, Vec<AbortedTransaction>) {
    let harness = Harness::new();
    let mut aborted = Vec::new();
    harness.create(&[1]);
    for _ in 0..2 {
        for _ in 0..150 {
            let base = harness.append(1, 2, 1).expect("append");
            aborted.push(AbortedTransaction {
                producer_id: 7,
                first_offset: base,
                last_offset: base + 1,
                last_stable: base + 2,
            });
        }
        let mut checkpoint = harness.checkpoint(1);
        checkpoint.aborted.clone_from(&aborted);
        while seal::committed(&harness.log_dir, std::slice::from_ref(&checkpoint))
            .expect("seal")
            .runs
            > 0
        {}
        harness.seal_and_close(&[1]).expect("close");
    }
    (harness, aborted)
}

fn stored(harness: &Harness, from: Offset, to: Offset) -> Vec<AbortedTransaction> {
    aborted::in_range(&harness.log_dir, group(1), from, to, Vec::new()).expect("read the index")
}

fn row_count(harness: &Harness) -> usize {
    harness
        .log_dir
        .rows
        .removals(keys::aborted_of(group(1)))
        .expect("scan")
        .len()
}

#[test]
fn sealed_transactions_survive_a_crash() {
    let (harness, aborted) = sealed();
    let harness = harness.crash(1).expect("reopen");
    assert_eq!(stored(&harness, Offset(0), END), aborted);
    assert_eq!(
        stored(&harness, Offset(255), Offset(303)),
        aborted[127..152]
    );
}

#[test]
fn retention_and_deletion_remove_the_index() {
    let (mut harness, aborted) = sealed();
    harness.log_start.insert(group(1), Offset(300));
    retention::expire(&harness.log_dir, &harness.checkpoint(1)).expect("expire");
    assert_eq!(stored(&harness, Offset(0), END), aborted[150..]);
    harness.log_dir.delete(group(1)).expect("delete");
    assert_eq!(row_count(&harness), 0);
}

#[test]
fn index_moves_to_another_directory() {
    let (source, aborted) = sealed();
    let target = Harness::new();
    let (from, to) = (&source.log_dir, &target.log_dir);
    moving::begin_incoming(to, group(1), MoveId(1)).expect("begin");
    while moving::copy_runs(to, from, group(1), &mut |_| ()).expect("copy") != CopyStep::Complete {}
    assert!(moving::take_over(to, from, &source.checkpoint(1)).is_ok());
    assert_eq!(stored(&target, Offset(0), END), aborted);
}
