//! The seeded simulation: 1, 3 and 5 replicas on the real worker, shard and partition, above a disk and families that lose what
//! was not made durable, and a network that loses what it likes. One thread, one generator, no clock.
//!
//! A failure prints its seed. `MILLRACE_SEED=n cargo test -p millrace-broker --test simulation replay` runs that one again, with
//! `MILLRACE_WHOLE=1 MILLRACE_BROKERS=n` where it was a whole cluster. `MILLRACE_SEEDS=k` says how many seeds each test runs,
//! `MILLRACE_TEST_FULL=1` makes that 10,000.
//!
//! - `world.rs`: the cluster and what can happen to it; `plan.rs`: what one seed lets happen, and the planted bugs.
//! - `broker.rs`, `families.rs`, `network.rs`, `clients.rs`, `machine.rs`: its parts.
//! - What happens: `produce.rs`, `reads.rs`, `delivery.rs`, `housekeeping.rs` (log, sealing, compaction), `control.rs`
//!   (memberships), `metadata.rs` (topics and producer ids), `catch_up.rs` (records in bulk), `faults.rs` and `damage.rs`.
//! - `cluster/`: whole clusters, in which the metadata says where replicas are.
//! - `oracle/`: what must hold; its `history.rs` knows every record, key and transaction. `finish.rs`: that all comes right in
//!   the end. `trace.rs`: the last events of a run.

#![allow(clippy::unwrap_used)]

mod broker;
mod catch_up;
mod clients;
mod cluster;
mod control;
mod damage;
mod delivery;
mod families;
mod faults;
mod finish;
mod housekeeping;
mod machine;
mod metadata;
mod network;
mod oracle;
mod plan;
mod produce;
mod reads;
mod trace;
mod world;

use oracle::Violation;
use plan::{Planted, Scene};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;
use trace::Trace;
use world::World;

/// How many seeds each test runs in `make test`.
const SEEDS: u64 = 500;
const SEEDS_FULL: u64 = 10_000;
/// A whole cluster does much more in each.
const SEEDS_WHOLE: u64 = 10;
/// A planted bug is found within so many seeds, or the simulation is blind.
const SEEDS_PLANTED: u64 = 400;

const THREADS: usize = 2;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn seeds(scene: Scene) -> u64 {
    let is_full = std::env::var_os("MILLRACE_TEST_FULL").is_some();
    number("MILLRACE_SEEDS").unwrap_or(match (is_full, scene.is_whole) {
        (true, _) => SEEDS_FULL,
        (false, true) => SEEDS_WHOLE,
        (false, false) => SEEDS,
    })
}

/// What went wrong with one seed, if anything.
fn run(seed: u64, scene: Scene) -> Result<(), (String, Trace)> {
    let trace = Trace::default();
    let ran = catch_unwind(AssertUnwindSafe(|| {
        let mut world = World::new(seed, scene, trace.clone())?;
        world.run()?;
        world.finish()
    }));
    match ran {
        Ok(Ok(())) => Ok(()),
        Ok(Err(Violation(what))) => Err((what, trace)),
        Err(panic) => {
            let text = panic
                .downcast_ref::<String>()
                .cloned()
                .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
                .unwrap_or_default();
            Err((format!("panic: {text}"), trace))
        }
    }
}

/// Runs seeds on all threads until one fails; the smallest that failed.
fn first_failure(from: u64, count: u64, scene: Scene) -> Option<(u64, String, Trace)> {
    let next = AtomicU64::new(from);
    let failure: Mutex<Option<(u64, String, Trace)>> = Mutex::new(None);
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while failure.lock().unwrap().is_none() {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= from + count {
                        return;
                    }
                    if let Err((what, trace)) = run(seed, scene) {
                        let mut failure = failure.lock().unwrap();
                        if failure.as_ref().is_none_or(|(other, ..)| seed < *other) {
                            *failure = Some((seed, what, trace));
                        }
                    }
                }
            });
        }
    });
    failure.into_inner().unwrap()
}

fn check(scene: Scene) {
    let from = number("MILLRACE_FROM").unwrap_or(0);
    let started = Instant::now();
    let count = seeds(scene);
    if let Some((seed, what, trace)) = first_failure(from, count, scene) {
        panic!(
            "seed {seed} ({scene:?}): {what}\nits last events:\n{}",
            trace.text()
        );
    }
    println!("{count} seeds in {:?}", started.elapsed());
}

/// Replicas are where the simulation says.
fn given(brokers: Option<usize>) -> Scene {
    Scene {
        brokers,
        ..Scene::default()
    }
}

/// Replicas are where the cluster itself says.
fn whole(brokers: usize) -> Scene {
    Scene {
        brokers: Some(brokers),
        is_whole: true,
        planted: None,
    }
}

#[test]
fn a_single_replica_keeps_what_it_acknowledged() {
    check(given(Some(1)));
}

#[test]
fn three_replicas_keep_what_they_acknowledged() {
    check(given(Some(3)));
}

#[test]
fn replicas_that_move_and_any_number_of_them_keep_what_they_acknowledged() {
    check(given(None));
}

#[test]
fn a_whole_cluster_of_three_brokers_keeps_what_it_acknowledged() {
    check(whole(3));
}

#[test]
fn a_whole_cluster_of_five_brokers_keeps_what_it_acknowledged() {
    check(whole(5));
}

/// `MILLRACE_SEED`, with `MILLRACE_BROKERS` if the failure named them, and `MILLRACE_WHOLE` if it was a whole cluster; without it, some seeds
/// twice with the same end.
#[test]
fn replay() {
    let mut scene = given(number("MILLRACE_BROKERS").map(|brokers| brokers as usize));
    scene.is_whole = number("MILLRACE_WHOLE").is_some();
    match number("MILLRACE_SEED") {
        Some(seed) => {
            if let Err((what, trace)) = run(seed, scene) {
                panic!("seed {seed}: {what}\nits last events:\n{}", trace.text());
            }
        }
        None => {
            let scenes = (0..10).map(|seed| (seed, given(None)));
            for (seed, scene) in scenes.chain([(0, whole(3)), (1, whole(5))]) {
                let trace = || {
                    let trace = Trace::default();
                    let mut world = World::new(seed, scene, trace.clone())
                        .unwrap_or_else(|Violation(what)| panic!("seed {seed}: {what}"));
                    let _ = world.run();
                    trace.text()
                };
                assert_eq!(trace(), trace(), "seed {seed} is not repeatable");
            }
        }
    }
}

fn is_caught(planted: Planted) {
    let count = number("MILLRACE_SEEDS")
        .unwrap_or(SEEDS_PLANTED)
        .max(SEEDS_PLANTED);
    let mut scene = match planted {
        Planted::AckBeforeSync
        | Planted::RowAheadOfLog
        | Planted::BelievedSync
        | Planted::LostValue
        | Planted::ForgottenAborts
        | Planted::HastyTombstones
        | Planted::ReadAboveStable => given(None),
        Planted::ReadAboveCommit | Planted::ForgottenVote | Planted::EmptyVoter => given(Some(3)),
        Planted::KeptNumber | Planted::SecondCluster | Planted::HastyDeletion => whole(3),
    };
    scene.planted = Some(planted);
    match first_failure(0, count, scene) {
        Some((seed, what, _)) => {
            println!(
                "{planted:?} is caught after {} of {count} seeds: {what}",
                seed + 1
            );
        }
        None => panic!("{planted:?} is not caught by {count} seeds"),
    }
}

#[test]
fn an_acknowledgement_before_the_sync_is_caught() {
    is_caught(Planted::AckBeforeSync);
}

#[test]
fn a_read_above_the_commit_index_is_caught() {
    is_caught(Planted::ReadAboveCommit);
}

#[test]
fn a_forgotten_vote_is_caught() {
    is_caught(Planted::ForgottenVote);
}

#[test]
fn a_row_ahead_of_its_log_is_caught() {
    is_caught(Planted::RowAheadOfLog);
}

#[test]
fn a_voter_that_comes_back_empty_is_caught() {
    is_caught(Planted::EmptyVoter);
}

#[test]
fn a_failed_sync_that_is_believed_is_caught() {
    is_caught(Planted::BelievedSync);
}

#[test]
fn a_newest_value_lost_by_log_compaction_is_caught() {
    is_caught(Planted::LostValue);
}

#[test]
fn log_compaction_that_forgets_aborted_transactions_is_caught() {
    is_caught(Planted::ForgottenAborts);
}

#[test]
fn a_tombstone_removed_too_early_is_caught() {
    is_caught(Planted::HastyTombstones);
}

#[test]
fn a_read_above_the_last_stable_offset_is_caught() {
    is_caught(Planted::ReadAboveStable);
}

#[test]
fn a_lost_replica_that_keeps_its_number_is_caught() {
    is_caught(Planted::KeptNumber);
}

#[test]
fn a_second_cluster_beside_the_first_is_caught() {
    is_caught(Planted::SecondCluster);
}

#[test]
fn a_broker_that_deletes_what_its_metadata_does_not_know_yet_is_caught() {
    is_caught(Planted::HastyDeletion);
}
