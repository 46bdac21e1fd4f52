//! A change that would violate an invariant is refused, and the group keeps its records.

use super::harness::{Harness, group};
use super::replicas::{entry, hard_state, snapshot};
use crate::group_log::GroupLog;
use crate::import;
use crate::keys::RunNumber;
use crate::rows::SealedRun;
use crate::seal::{self, RowUpdate, SealReport};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite};
use raft::eraftpb::Entry;

/// Returns a log directory whose group 1 has three committed entries of one record each.
fn three_records() -> (Harness, GroupLog) {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..3 {
        harness.append(1, 1, 5000).expect("append");
    }

    let start = harness.log_dir.groups.start_state(group(1));
    let mut log = start.expect("start").log;
    log.note_commit(&hard_state(log.last_index().0));
    (harness, log)
}

#[test]
fn write_that_does_not_continue_the_log_has_no_effect() {
    let (harness, mut log) = three_records();
    let last = log.last_index().0;
    let append = |entries| GroupWrite {
        entries,
        ..GroupWrite::default()
    };
    let valid = entry(last + 1, Offset(3), 10);
    let older_term = Entry {
        term: 0,
        ..valid.clone()
    };

    let writes = [
        (append(vec![entry(last + 2, Offset(3), 10)]), "follows"),
        (append(vec![older_term]), "of term 0 follows"),
        (
            append(vec![valid.clone(), entry(last + 2, Offset(5), 10)]),
            "starts at offset 5",
        ),
        (append(vec![entry(last, Offset(2), 10)]), "be replaced"),
        (
            GroupWrite {
                hard_state: Some(hard_state(last + 1)),
                ..GroupWrite::default()
            },
            "beyond the last entry",
        ),
        (
            GroupWrite {
                snapshot: Some(snapshot(last - 1, Offset(2), Offset(0))),
                ..GroupWrite::default()
            },
            "would discard entries",
        ),
        (
            GroupWrite {
                snapshot: Some(snapshot(last + 40, Offset(2), Offset(0))),
                ..GroupWrite::default()
            },
            "would discard records",
        ),
    ];
    for (write, expected) in writes {
        let violation = log.stage(&write).expect_err(expected).to_string();
        assert!(violation.contains(expected), "{violation}");
        assert_eq!(log.last_index(), last);
        assert_eq!(log.hard_state().commit, last);
        assert_eq!(log.log_end(), Offset(3));
    }

    harness.check_contiguous(1, Offset(0), 1000);
    log.stage(&append(vec![valid])).expect("stage");
}

#[test]
fn nothing_is_imported_for_a_snapshot_that_ends_below_the_committed_records() {
    let (harness, _) = three_records();
    let start = |end| {
        let header = SnapshotHeader {
            next_offset: Offset(end),
            log_start: Offset(0),
        };
        import::start_offset(&harness.log_dir, group(1), &header).expect("the group exists")
    };

    assert_eq!(start(2), None);
    assert_eq!(start(4), Some(Offset(0)));
}

#[test]
fn run_that_overlaps_another_or_shrinks_is_not_stored() {
    let overlap = |run: &mut SealedRun| {
        run.number = RunNumber(run.number.0 + 1);
        run.base_offset = Offset(2);
    };
    let shrink = |run: &mut SealedRun| run.next_offset = Offset(2);
    let changes: [(fn(&mut SealedRun), &str); 2] = [(overlap, "overlap"), (shrink, "shrank")];

    for (change, expected) in changes {
        let (harness, log) = three_records();
        harness.seal(&[1]).expect("seal");
        let runs = harness.runs(1);

        let mut update = RowUpdate::new(harness.log_dir.groups.get(group(1)).expect("group"));
        update.written = runs.clone();
        change(&mut update.written[0]);
        let rejected = seal::write_rows(&harness.log_dir, vec![update], &mut SealReport::default());

        assert_eq!(rejected.expect("write rows"), [group(1)]);
        let violation = log.check_invariants().expect_err(expected).to_string();
        assert!(violation.contains(expected), "{violation}");
        assert_eq!(harness.crash(1).expect("reopen").runs(1), runs);
    }
}
