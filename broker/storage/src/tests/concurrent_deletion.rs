//! A read that overlaps the deletion of its group returns the complete answer, or fails.

use super::aborted::{END, sealed};
use super::harness::group;
use crate::error::Error;
use crate::log_dir::LogDir;
use crate::read::{self, ReadRange};
use crate::{aborted, export};
use millrace_common::ids::Offset;
use std::assert_matches;
use std::time::Duration;

/// The threads' order is not controlled, so a single round can miss a bug.
const ROUNDS: usize = 200;

const ALL: ReadRange = ReadRange {
    from: Offset(0),
    upto: END,
    max_bytes: 1 << 20,
};

/// `read` returns the size of its answer.
fn assert_complete_until_deleted(read: impl Fn(&LogDir) -> Result<usize, Error>) {
    for _ in 0..ROUNDS {
        let (harness, _) = sealed();
        let log_dir = &harness.log_dir;
        let complete = read(log_dir).expect("the group exists");
        assert!(complete > 0);
        std::thread::scope(|scope| {
            let deletion = scope.spawn(|| log_dir.delete(group(1)).expect("delete"));
            while !deletion.is_finished() {
                match read(log_dir) {
                    Ok(size) => assert_eq!(size, complete),
                    Err(error) => assert_matches!(error, Error::UnknownGroup(_)),
                }
            }
        });
    }
}

#[test]
fn aborted_transactions_are_not_omitted() {
    assert_complete_until_deleted(|log_dir| {
        Ok(aborted::in_range(log_dir, group(1), Offset(0), END, Vec::new())?.len())
    });
}

#[test]
fn aborted_transactions_are_not_omitted_while_a_group_is_discarded() {
    let (harness, complete) = sealed();
    let log_dir = harness.log_dir.clone();
    let storage = log_dir.groups.get(group(1)).expect("the group exists");
    let (sender, answer) = std::sync::mpsc::channel();
    // At this flush, the rows are already gone.
    harness.column_families.before_next_flush(move || {
        let is_blocked = storage.sealed.is_locked();
        let reader = std::thread::spawn(move || {
            let found = aborted::in_range(&log_dir, group(1), Offset(0), END, Vec::new());
            sender.send(found).expect("the test is waiting");
        });
        if !is_blocked {
            reader.join().expect("read");
        }
    });
    harness.log_dir.discard(group(1)).expect("discard");
    let answer = answer.recv_timeout(Duration::from_secs(60));
    match answer.expect("the read finishes") {
        Ok(found) => assert_eq!(found.len(), complete.len()),
        Err(error) => assert_matches!(error, Error::UnknownGroup(_)),
    }
}

#[test]
fn records_are_not_skipped() {
    assert_complete_until_deleted(|log_dir| Ok(read::records(log_dir, group(1), ALL)?.len()));
}

#[test]
fn timestamp_is_not_missed() {
    assert_complete_until_deleted(|log_dir| {
        Ok(read::by_timestamp(log_dir, group(1), 0, ALL)?.len())
    });
}

#[test]
fn export_has_no_gap() {
    assert_complete_until_deleted(|log_dir| {
        let batch = export::entries(log_dir, group(1), Offset(0), END, ALL.max_bytes)?;
        Ok(batch.map_or(0, |batch| batch.entries.len()))
    });
}
