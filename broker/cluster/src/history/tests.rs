//! Tests of how brokers start, adopt and compare histories.

#![allow(clippy::unwrap_used)]

use super::local::ReplicaContents::{self, Empty, Restored, Used};
use super::{History, HistoryClaim, HistoryError, LocalHistory, must_stop};
use millrace_common::ports::PeerId;
use std::assert_matches;
use tempfile::{TempDir, tempdir};

fn start(directory: &TempDir, contents: ReplicaContents) -> LocalHistory {
    let local = LocalHistory::new(directory.path().to_owned());
    local.load(contents).unwrap();
    local
}

fn claim(history: History) -> HistoryClaim {
    HistoryClaim {
        history,
        is_established: true,
        replica: PeerId(7),
        brokers: 3,
        fenced_replicas: Vec::new(),
    }
}

#[test]
fn other_histories_are_rejected_after_a_restart() {
    let directory = tempdir().unwrap();
    assert!(start(&directory, Empty).bootstrap(20).unwrap());
    for (other, is_older) in [
        (History::new(Some(10)), true),
        (History::new(Some(30)), false),
        (History::new(None), true),
        (History::UNRECORDED, true),
    ] {
        let local = start(&directory, Used);
        assert_matches!(local.accept(&claim(other)), Err(HistoryError::Conflict));
        assert_eq!(local.take_older_claim().is_some(), is_older);
    }
}

#[test]
fn broker_that_has_met_a_cluster_does_not_bootstrap() {
    let directory = tempdir().unwrap();
    let existing = claim(History::new(Some(10)));
    let local = start(&directory, Empty);
    assert!(local.accept(&existing).unwrap());
    assert!(!local.bootstrap(20).unwrap());
    assert_eq!(start(&directory, Used).current(), Some(existing.history));
    assert_eq!(start(&directory, Empty).current(), None);
}

#[test]
fn interrupted_bootstrap_is_repeated_with_its_history() {
    let directory = tempdir().unwrap();
    let mut interrupted = claim(History::new(Some(10)));
    interrupted.is_established = false;
    let local = start(&directory, Empty);
    local.accept(&interrupted).unwrap();
    assert!(local.bootstrap(20).unwrap());
    assert_eq!(local.current(), Some(interrupted.history));
}

#[test]
fn brokers_without_the_file_share_a_history_but_two_restores_do_not() {
    let (first, second) = (tempdir().unwrap(), tempdir().unwrap());
    assert_eq!(start(&first, Used).current(), Some(History::UNRECORDED));
    let restored = start(&first, Restored).current();
    assert_eq!(start(&first, Restored).current(), restored);
    assert_ne!(start(&second, Restored).current(), restored);
}

#[test]
fn forgotten_broker_does_not_stop_a_recreated_cluster() {
    assert!(!must_stop(3, 3));
    assert!(must_stop(3, 5));
    assert!(
        must_stop(1, 0),
        "the older broker has not replayed its metadata"
    );
}
