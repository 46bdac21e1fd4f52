//! The positions by which brokers recognize an old copy of a log directory.

#![allow(clippy::unwrap_used)]

use super::harness::Harness;
use crate::log_dir::SyncedPosition;

const PEER: i32 = 7;

fn with_group() -> Harness {
    let harness = Harness::new();
    harness.create(&[1]);
    harness
}

/// Appends an entry, and returns the position that peers would learn.
fn write(harness: &Harness) -> SyncedPosition {
    harness.append(1, 1, 100).unwrap();
    harness.log_dir.synced_position().unwrap()
}

#[test]
fn directory_is_never_older_than_what_it_reported_before_a_power_failure() {
    let mut harness = with_group();
    let mut reported = Vec::new();
    for seed in 0..20 {
        write(&harness);
        harness.append_unsynced(1, 1, 5_000).unwrap();
        reported.extend(harness.log_dir.synced_position());

        harness = harness.crash(seed).unwrap();
        let is_refused = |synced| harness.log_dir.is_older_than(synced);
        assert!(!reported.iter().any(is_refused), "seed {seed}");
    }
}

/// Returns a directory, and the positions that its original reported before and after it was
/// copied. Two new harnesses have the same IDs, so the same writes make one a copy of the other.
fn old_copy() -> (Harness, SyncedPosition, SyncedPosition) {
    let original = with_group();
    let before = write(&original);
    let after = write(&original);

    let copy = with_group();
    assert_eq!(write(&copy), before);
    (copy.crash(0).unwrap(), before, after)
}

#[test]
fn copy_stays_old_after_it_has_written_past_the_original() {
    let (mut copy, before, after) = old_copy();
    for seed in 0..3 {
        assert!(!copy.log_dir.is_older_than(&before));
        assert!(copy.log_dir.is_older_than(&after));

        while write(&copy).position <= after.position {}
        copy = copy.crash(seed).unwrap();
    }
}

#[test]
fn copy_is_accepted_after_its_position_was_reset() {
    let (copy, _, after) = old_copy();
    copy.log_dir.reset_position().unwrap();
    assert!(!copy.crash(0).unwrap().log_dir.is_older_than(&after));
}

#[test]
fn peer_position_outlives_the_segment_that_stored_it() {
    let remote = write(&with_group());
    let harness = with_group();
    harness.log_dir.remember_positions(PEER, &[remote]);
    let first_segment = write(&harness).position.segment;

    let harness = harness.crash(0).unwrap();
    assert_eq!(harness.log_dir.remembered_positions(PEER), [remote]);

    while write(&harness).position.segment < first_segment + 3 {}
    harness.seal(&[1]).unwrap();
    let harness = harness.crash(1).unwrap();
    assert_eq!(harness.log_dir.remembered_positions(PEER), [remote]);
}
