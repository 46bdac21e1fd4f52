//! Moves a group between two log directories, with a crash injected at every operation on either.

use super::harness::{Harness, group};
use crate::Error;
use crate::column_families::ColumnFamilies as _;
use crate::erase::Eraser;
use crate::keys;
use crate::moving::{
    self, CopyStep, DuplicatePolicy, OfflineReplica, TakeOverError, resolve_moves,
};
use crate::retention;
use crate::rows::MoveId;
use crate::runs::rewrite;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

/// The group that moves. The other groups stay put, and share its log and column families.
const MOVED: u64 = 1;

const DUPLICATE_POLICY: DuplicatePolicy = DuplicatePolicy::DropOlder {
    except: RaftGroupId(0),
};

struct DirPair {
    a: Harness,
    b: Harness,
}

/// The acknowledged state, which must survive a crash.
#[derive(Clone, Default)]
struct Acknowledged {
    log_end: BTreeMap<u64, Offset>,
    log_start: Offset,
}

#[derive(Clone, Copy, Debug)]
enum Device {
    DiskA,
    FamiliesA,
    DiskB,
    FamiliesB,
}

impl DirPair {
    fn new() -> DirPair {
        let pair = DirPair {
            a: Harness::new(),
            b: Harness::new(),
        };
        pair.a.create(&[MOVED, 2]);
        pair.b.create(&[3]);
        pair
    }

    fn fail_after(&self, device: Device, ops: u64) {
        match device {
            Device::DiskA => self.a.disk.fail_after_ops(self.a.disk.ops() + ops),
            Device::DiskB => self.b.disk.fail_after_ops(self.b.disk.ops() + ops),
            Device::FamiliesA => self
                .a
                .column_families
                .fail_after_ops(self.a.column_families.ops() + ops),
            Device::FamiliesB => self
                .b
                .column_families
                .fail_after_ops(self.b.column_families.ops() + ops),
        }
    }

    fn crash(self, seed: u64) -> DirPair {
        let open = |harness: Harness, seed| {
            harness
                .crash(seed)
                .unwrap_or_else(|error| panic!("seed {seed}: {error}"))
        };
        DirPair {
            a: open(self.a, seed),
            b: open(self.b, seed ^ 0xb),
        }
    }

    fn resolve_moves(&self) -> Vec<OfflineReplica> {
        resolve_moves(&[&self.a.log_dir, &self.b.log_dir], true, DUPLICATE_POLICY)
            .expect("the directories can be read")
    }

    /// Returns the directory that owns the group, and the other one.
    fn owner_and_other(&self) -> (&Harness, &Harness) {
        let in_a = self.a.log_dir.groups.get(group(MOVED)).is_ok();
        let in_b = self.b.log_dir.groups.get(group(MOVED)).is_ok();
        match (in_a, in_b) {
            (true, false) => (&self.a, &self.b),
            (false, true) => (&self.b, &self.a),
            both => {
                panic!("the group must be in exactly one directory, but its presence is {both:?}")
            }
        }
    }

    fn set_log_start(&mut self, offset: i64) {
        for harness in [&mut self.a, &mut self.b] {
            harness.log_start.insert(group(MOVED), Offset(offset));
        }
    }
}

fn append(harness: &Harness, id: u64, bytes: usize, acked: &mut Acknowledged) -> Result<(), Error> {
    let base = harness.append(id, 2, bytes)?;
    acked.log_end.insert(id, base + 2);
    Ok(())
}

fn copy_all(from: &Harness, to: &Harness) -> Result<(), Error> {
    while moving::copy_runs(&to.log_dir, &from.log_dir, group(MOVED), &mut |_| ())?
        != CopyStep::Complete
    {}
    Ok(())
}

/// Performs a complete move, as the replica engine does.
fn move_over(
    from: &Harness,
    to: &Harness,
    move_id: u64,
    acked: &mut Acknowledged,
) -> Result<(), Error> {
    let id = group(MOVED);
    moving::begin_incoming(&to.log_dir, id, MoveId(move_id))?;
    copy_all(from, to)?;
    for _ in 0..3 {
        append(from, MOVED, 1000, acked)?;
        append(to, 3, 100, acked).or_else(|error| match error {
            // On the move back, group 3 is in the source directory.
            Error::UnknownGroup(_) => append(from, 3, 100, acked),
            error => Err(error),
        })?;
    }
    from.seal(&[MOVED])?;
    retention::expire(&from.log_dir, &from.checkpoint(MOVED))?;
    append(from, MOVED, 100, acked)?;
    copy_all(from, to)?;
    match moving::take_over(&to.log_dir, &from.log_dir, &from.checkpoint(MOVED)) {
        Ok(_) => from.log_dir.delete(id),
        Err(TakeOverError::CopyOutdated) => {
            panic!("the copy is out of date although the source did not change")
        }
        Err(TakeOverError::Aborted(error) | TakeOverError::OutcomeUnknown(error)) => Err(error),
    }
}

/// Appends and seals, moves the group to `b`, continues there, and moves it back. Stops at the
/// first failure.
fn script(pair: &mut DirPair, acked: &mut Acknowledged) -> Result<(), Error> {
    for _ in 0..12 {
        append(&pair.a, MOVED, 1000, acked)?;
        append(&pair.a, 2, 100, acked)?;
    }
    pair.a.seal(&[MOVED, 2])?;
    append(&pair.a, MOVED, 100, acked)?;
    pair.a.seal(&[MOVED])?;
    append(&pair.a, MOVED, 0, acked)?;
    // Start a move and abandon it.
    moving::begin_incoming(&pair.b.log_dir, group(MOVED), MoveId(6))?;
    moving::copy_runs(&pair.b.log_dir, &pair.a.log_dir, group(MOVED), &mut |_| ())?;
    moving::cancel_leaving(&pair.a.log_dir, group(MOVED))?;
    pair.b.log_dir.discard(group(MOVED))?;
    pair.set_log_start(14);
    acked.log_start = Offset(14);
    move_over(&pair.a, &pair.b, 7, acked)?;
    for _ in 0..12 {
        append(&pair.b, MOVED, 1000, acked)?;
        append(&pair.a, 2, 1000, acked)?;
    }
    pair.a.seal(&[2])?;
    pair.b.seal(&[MOVED, 3])?;
    move_over(&pair.b, &pair.a, 8, acked)?;
    append(&pair.a, MOVED, 1000, acked)?;
    pair.a.seal(&[MOVED])
}

fn check(pair: &DirPair, acked: &Acknowledged) {
    for harness in [&pair.a, &pair.b] {
        assert!(
            harness.log_dir.groups.corrupt().is_empty(),
            "{:?}",
            harness.log_dir.groups.corrupt()
        );
    }
    let (owner, other) = pair.owner_and_other();
    check_log(owner, MOVED, acked);
    check_nothing_is_left(other);
    for (harness, id) in [(&pair.a, 2), (&pair.b, 3)] {
        check_log(harness, id, acked);
    }
}

fn check_log(harness: &Harness, id: u64, acked: &Acknowledged) {
    let end = acked.log_end.get(&id).copied().unwrap_or_default();
    let found = harness.log_end(id);
    assert!(
        found >= end && found <= end + 2,
        "group {id}: the log ends at {found}; expected the acknowledged end {end}, or one entry \
         more"
    );
    let from = match id {
        MOVED => acked.log_start,
        _ => Offset(0),
    };
    harness.check_contiguous(id, from.min(found), 3000);
}

/// Checks that no data of the moved group remains.
fn check_nothing_is_left(harness: &Harness) {
    let id = group(MOVED);
    let rows = &harness.log_dir.rows;
    assert_eq!(rows.run_removals(id).expect("scan"), []);
    for key in [keys::group(id), keys::arriving(id), keys::leaving(id)] {
        assert_eq!(rows.get(&key).expect("get"), None);
    }

    let files = harness.column_families.list_runs();
    assert!(files.iter().all(|file| file.group != id), "{files:?}");
}

/// Opens one directory without the other. The group must not resume there unless all acknowledged
/// records are present.
fn open_one_first(pair: &DirPair, seed: u64, acked: &mut Acknowledged) {
    let (harness, name) = match seed % 4 {
        0 => (&pair.a, "a"),
        1 => (&pair.b, "b"),
        _ => return,
    };
    let offline = resolve_moves(&[&harness.log_dir], false, DUPLICATE_POLICY)
        .expect("the directory can be read");
    if harness.log_dir.groups.get(group(MOVED)).is_err() || !offline.is_empty() {
        return;
    }
    let end = acked.log_end.get(&MOVED).copied().unwrap_or_default();
    assert!(
        harness.log_end(MOVED) >= end,
        "the group resumed in directory {name} alone, although it lacks acknowledged records"
    );
    append(harness, MOVED, 100, acked).expect("the group resumes");
}

/// Runs the script with a failure after `ops` operations on `device`. Then crashes, verifies, and
/// continues working. Returns true if the script completed.
fn crash_after(device: Device, ops: u64, seed: u64) -> bool {
    let mut pair = DirPair::new();
    let mut acked = Acknowledged::default();
    pair.fail_after(device, ops);
    let completed = script(&mut pair, &mut acked).is_ok();
    let pair = pair.crash(seed);
    open_one_first(&pair, seed, &mut acked);
    let pair = pair.crash(seed + 1);
    let offline = pair.resolve_moves();
    assert!(offline.is_empty(), "{device:?} after {ops}: {offline:?}");
    check(&pair, &acked);
    // Leftovers of the crash must not block further work.
    let (owner, other) = pair.owner_and_other();
    append(owner, MOVED, 1000, &mut acked).expect("append");
    owner.seal(&[MOVED]).expect("seal");
    owner.check_files(MOVED);
    let id = group(MOVED);
    moving::begin_incoming(&other.log_dir, id, MoveId(9)).expect("begin the incoming copy");
    copy_all(owner, other).expect("copy");
    moving::take_over(&other.log_dir, &owner.log_dir, &owner.checkpoint(MOVED))
        .expect("the group can be moved again");
    owner.log_dir.delete(id).expect("delete");
    other.check_files(MOVED);
    check(&pair, &acked);
    let pair = pair.crash(seed + 2);
    assert!(pair.resolve_moves().is_empty());
    check(&pair, &acked);
    completed
}

fn crash_everywhere(device: Device, at_least: u64) {
    for seeds in 0..4 {
        let completed = (0..)
            .find(|ops| crash_after(device, *ops, ops * 5 + seeds))
            .expect("the script completes");
        assert!(
            completed > at_least,
            "the script has only {completed} operations"
        );
    }
}

#[test]
fn source_log_crash_never_loses_acknowledged_records() {
    crash_everywhere(Device::DiskA, 80);
}

#[test]
fn target_log_crash_never_loses_acknowledged_records() {
    crash_everywhere(Device::DiskB, 50);
}

#[test]
fn source_column_family_crash_never_loses_or_duplicates_records() {
    crash_everywhere(Device::FamiliesA, 40);
}

#[test]
fn target_column_family_crash_never_loses_or_duplicates_records() {
    crash_everywhere(Device::FamiliesB, 40);
}

/// Performs a move, except for deleting the group in the source.
fn taken_over(acked: &mut Acknowledged) -> DirPair {
    let pair = DirPair::new();
    for _ in 0..12 {
        append(&pair.a, MOVED, 1000, acked).expect("append");
    }
    pair.a.seal(&[MOVED]).expect("seal");
    append(&pair.a, MOVED, 100, acked).expect("append");
    let id = group(MOVED);
    moving::begin_incoming(&pair.b.log_dir, id, MoveId(7)).expect("begin the incoming copy");
    copy_all(&pair.a, &pair.b).expect("copy");
    moving::take_over(&pair.b.log_dir, &pair.a.log_dir, &pair.a.checkpoint(MOVED))
        .expect("the takeover succeeds");
    pair
}

#[test]
fn move_does_not_restart_the_erase_delay() {
    let DirPair { a, b } = DirPair::new();
    let delay = Duration::from_secs(60);
    a.log_dir.erasure.note_removal();
    Eraser::new(&a.log_dir, delay, 1_000);
    moving::begin_incoming(&b.log_dir, group(MOVED), MoveId(7)).expect("begin the incoming copy");
    copy_all(&a, &b).expect("copy");
    moving::take_over(&b.log_dir, &a.log_dir, &a.checkpoint(MOVED)).expect("the takeover succeeds");
    Eraser::new(&b.log_dir, delay, 16_000);
    let age = b.log_dir.erasure.status().pending_age(16_000);
    assert_eq!(age, Duration::from_secs(15));
}

#[test]
fn duplicate_with_the_newest_member_is_kept() {
    let pair = DirPair::new();
    let copies = [
        (&pair.a, vec![PeerId(4), PeerId(2)]),
        (&pair.b, vec![PeerId(1), PeerId(2)]),
    ];
    for (harness, voters) in copies {
        let new = [
            (group(7), voters.clone()),
            (group(8), vec![PeerId(1), PeerId(2)]),
        ];
        harness.log_dir.create(&new).expect("create groups");
    }
    let offline: Vec<_> = pair.resolve_moves().iter().map(|one| one.group).collect();
    assert_eq!(
        offline,
        [group(8); 2],
        "identical copies cannot be told apart"
    );
    assert!(pair.a.log_dir.groups.get(group(7)).is_ok());
    assert!(pair.b.log_dir.groups.get(group(7)).is_err());
}

#[test]
fn duplicate_from_before_a_rewind_is_not_dropped() {
    let pair = DirPair::new();
    for (harness, voter, rewind_index) in [(&pair.a, 4, 100), (&pair.b, 1, 0)] {
        let label = crate::log_dir::ReplicaLabel {
            assigned_at: Some(Index(rewind_index + 1)),
            rewind_index: Index(rewind_index),
            ..Default::default()
        };
        harness
            .log_dir
            .create(&[(group(7), vec![PeerId(voter)])])
            .expect("create the group");
        harness
            .log_dir
            .set_labels(vec![(group(7), label)])
            .expect("label the group");
    }
    assert_eq!(pair.resolve_moves().len(), 2, "both copies stay offline");
    assert!(pair.b.log_dir.groups.get(group(7)).is_ok());
}

#[test]
fn leaving_copy_is_not_dropped_for_a_replica_of_another_bootstrap() {
    let pair = taken_over(&mut Acknowledged::default());
    let label = crate::log_dir::ReplicaLabel {
        history_id: 9,
        ..Default::default()
    };
    let labeled = pair.b.log_dir.set_labels(vec![(group(MOVED), label)]);
    labeled.expect("label the group");
    let pair = pair.crash(1);
    assert_eq!(pair.resolve_moves().len(), 2, "both copies stay offline");
    assert!(pair.a.log_dir.groups.get(group(MOVED)).is_ok());
}

#[test]
fn source_does_not_resume_a_moved_group_without_the_target() {
    let mut acked = Acknowledged::default();
    let pair = taken_over(&mut acked);
    append(&pair.b, MOVED, 100, &mut acked).expect("append");
    let pair = pair.crash(1);
    let offline = resolve_moves(&[&pair.a.log_dir], false, DUPLICATE_POLICY)
        .expect("the directory is readable");
    let ids: Vec<_> = offline.iter().map(|offline| offline.group).collect();
    assert_eq!(ids, [group(MOVED)]);
    assert!(
        resolve_moves(&[&pair.b.log_dir], false, DUPLICATE_POLICY)
            .expect("the directory is readable")
            .is_empty()
    );
    assert!(pair.resolve_moves().is_empty());
    assert!(pair.b.log_dir.groups.get(group(MOVED)).is_ok());
    check_log(&pair.b, MOVED, &acked);
    check_nothing_is_left(&pair.a);
}

#[test]
fn partial_copy_is_kept_while_a_directory_is_missing() {
    let mut acked = Acknowledged::default();
    let pair = DirPair::new();
    append(&pair.a, MOVED, 1000, &mut acked).expect("append");
    let id = group(MOVED);
    moving::begin_incoming(&pair.b.log_dir, id, MoveId(7)).expect("begin the incoming copy");
    let has_marker = |pair: &DirPair| {
        let key = keys::arriving(id);
        let row = pair.b.column_families.get(&key);
        row.expect("the directory is readable").is_some()
    };
    let pair = pair.crash(1);
    let alone = resolve_moves(&[&pair.b.log_dir], false, DUPLICATE_POLICY)
        .expect("the directory is readable");
    assert!(alone.is_empty() && has_marker(&pair));
    assert!(pair.resolve_moves().is_empty());
    assert!(
        !has_marker(&pair),
        "the marker is removed once the owner is open and not leaving"
    );
    check(&pair, &acked);
}

#[test]
fn outdated_copy_is_rejected_and_the_source_resumes() {
    let mut acked = Acknowledged::default();
    let pair = DirPair::new();
    for _ in 0..12 {
        append(&pair.a, MOVED, 1000, &mut acked).expect("append");
    }
    let id = group(MOVED);
    moving::begin_incoming(&pair.b.log_dir, id, MoveId(7)).expect("begin the incoming copy");
    copy_all(&pair.a, &pair.b).expect("copy");
    pair.a.seal(&[MOVED]).expect("seal");
    let take_over = |pair: &DirPair| {
        let checkpoint = pair.a.checkpoint(MOVED);
        moving::take_over(&pair.b.log_dir, &pair.a.log_dir, &checkpoint).map(drop)
    };
    assert_matches!(take_over(&pair), Err(TakeOverError::CopyOutdated));
    append(&pair.a, MOVED, 1000, &mut acked).expect("the group resumes");
    pair.a.seal(&[MOVED]).expect("sealing still works");
    copy_all(&pair.a, &pair.b).expect("copy");
    assert!(take_over(&pair).is_ok());
    check_log(&pair.b, MOVED, &acked);
}

#[test]
fn a_group_that_two_directories_claim_runs_in_neither() {
    let pair = DirPair::new();
    pair.b.create(&[MOVED]);
    let offline = pair.resolve_moves();
    let found: Vec<_> = offline
        .iter()
        .map(|offline| (offline.log_dir, offline.group))
        .collect();
    assert_eq!(found, [(0, group(MOVED)), (1, group(MOVED))]);
    assert!(pair.a.log_dir.groups.get(group(MOVED)).is_ok());
    assert!(pair.b.log_dir.groups.get(group(MOVED)).is_ok());
}

#[test]
fn runs_compacted_during_a_move_reach_the_target() {
    let mut acked = Acknowledged::default();
    let pair = DirPair::new();
    for _ in 0..10 {
        append(&pair.a, MOVED, 1000, &mut acked).expect("append");
    }
    pair.a.seal(&[MOVED]).expect("seal");
    pair.a.seal(&[MOVED]).expect("seal the rest");
    let id = group(MOVED);
    moving::begin_incoming(&pair.b.log_dir, id, MoveId(7)).expect("begin the incoming copy");
    copy_all(&pair.a, &pair.b).expect("copy");
    let (runs, _) = pair.a.log_dir.groups.sealed_runs(id).expect("runs");
    let upto = runs.last().expect("a run").next_offset;
    rewrite::retain_entries(&pair.a.log_dir, id, &runs, |base| base.0 % 4 == 0).expect("compact");
    copy_all(&pair.a, &pair.b).expect("copy");
    moving::take_over(&pair.b.log_dir, &pair.a.log_dir, &pair.a.checkpoint(MOVED))
        .expect("the takeover succeeds");
    pair.a.log_dir.delete(id).expect("delete");
    let pair = pair.crash(1);
    assert!(pair.resolve_moves().is_empty());
    let (_, cleaned_to) = pair.b.log_dir.groups.sealed_runs(id).expect("runs");
    assert_eq!(cleaned_to, upto);
    let read = pair.b.read(MOVED, Offset(0), upto, 1 << 20).expect("read");
    let found: Vec<i64> = read.iter().map(|batch| batch.base_offset).collect();
    assert_eq!(found, [0, 4, 8, 12, 16]);
    pair.b.check_files(MOVED);
}

#[test]
fn large_growing_run_is_copied_once_and_in_steps() {
    let mut acked = Acknowledged::default();
    let pair = DirPair::new();
    let id = group(MOVED);
    moving::begin_incoming(&pair.b.log_dir, id, MoveId(7)).expect("begin the incoming copy");

    let mut copied = 0;
    for round in 0..150 {
        append(&pair.a, MOVED, 1000, &mut acked).expect("append");
        pair.a.seal(&[MOVED]).expect("seal");
        let step = || moving::copy_runs(&pair.b.log_dir, &pair.a.log_dir, id, &mut |_| ());
        while round > 120
            && let CopyStep::Partial(bytes) = step().expect("copy")
        {
            assert!(bytes < 20_000);
            copied += bytes;
        }
    }

    assert_eq!(copied, pair.a.log_dir.stats().sealed_bytes);
    moving::take_over(&pair.b.log_dir, &pair.a.log_dir, &pair.a.checkpoint(MOVED))
        .expect("the takeover succeeds");
    check_log(&pair.b, MOVED, &acked);
    pair.b.check_files(MOVED);
}
