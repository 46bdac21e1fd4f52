//! The simulation of replicas. It runs the real raft worker, log directory and partition code of 1,
//! 3 and 5 replicas on top of a fake disk and fake column families, which lose data that is not
//! durable, and an unreliable network. The simulation itself places the replicas. Each run is
//! deterministic: it uses one thread, one seeded random number generator and no real clock.
//!
//! Whole brokers run in a separate simulation, in `brokers/`.
//!
//! `MILLRACE_SEED=n` makes a scenario's test run only that seed. A failure prints the command that
//! replays it, such as:
//!
//! ```text
//! MILLRACE_SEED=42 cargo test -p millrace-simulation three_replicas_keep_acknowledged_writes
//! ```
//!
//! `MILLRACE_SEEDS=k` sets the number of seeds per test, and `MILLRACE_TEST_FULL=1` raises it to
//! 10,000. `make test` sets `MILLRACE_TEST_QUICK=1`, which runs only a few seeds, because its build
//! is not optimized.
//!
//! - `world.rs` holds the cluster and the event loop. `plan.rs` derives the parameters of a run
//!   from its seed and lists the injected bugs.
//! - `broker.rs`, `network.rs`, `clients.rs` and `state_machine.rs` are the
//!   simulated components.
//! - The events are in `produce.rs`, `reads.rs`, `delivery.rs`, `maintenance.rs` (log writes,
//!   sealing, compaction), `control.rs` (membership), `metadata.rs` (topics and producer IDs),
//!   `snapshot_transfer.rs`, `faults.rs` and `corruption.rs`.
//! - `oracle/` checks the safety invariants. Its `history.rs` tracks every record, key and
//!   transaction.
//! - `uncommitted_tail.rs` checks that a group without a quorum does not make the log grow.
//! - `transactions/` runs exactly-once copiers against the real transaction coordinator.
//! - `tiered.rs` uploads to, reads from and deletes in an unreliable bucket.
//! - `share/` consumes with a share group, whose members fail, retry and reject records.
//! - `mirror.rs` copies a source with gaps into one partition, and promotes it.
//! - `finish.rs` checks that the cluster converges once faults stop.
//! - `idle_faults.rs` then checks that idle replicas notice a new leader behind a broken link.
//! - `trace.rs` keeps the most recent events of a run.

#![cfg(test)]
#![allow(clippy::unwrap_used)]

mod broker;
mod clients;
mod control;
mod corruption;
mod delivery;
mod faults;
mod faulty_cleaner;
mod finish;
mod idle_faults;
mod maintenance;
mod metadata;
mod mirror;
mod network;
mod oracle;
mod plan;
mod produce;
mod reads;
mod share;
mod snapshot_transfer;
mod state_machine;
mod tiered;
mod trace;
mod transactions;
mod uncommitted_tail;
mod world;

use oracle::Violation;
use parking_lot::Mutex;
use plan::{InjectedBug, Scenario};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;
use trace::Trace;
use world::World;

/// Number of seeds per test in `make verify`.
const SEEDS: u64 = 500;
const SEEDS_EXHAUSTIVE: u64 = 10_000;
const SEEDS_UNCOMMITTED_TAIL: u64 = 40;
const SEEDS_TRANSACTIONS: u64 = 150;
const SEEDS_TIERED_STORAGE: u64 = 200;
const SEEDS_SHARE_GROUP: u64 = 200;
const SEEDS_MIRROR: u64 = 200;
/// The simulation must detect each injected bug within this many seeds.
const SEEDS_INJECTED_BUG: u64 = 400;
/// `make test` divides the numbers of seeds by this.
const QUICK_DIVISOR: u64 = 25;

const THREADS: usize = 2;

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn seed_count(scenario: Scenario) -> u64 {
    if let Some(count) = env_number("MILLRACE_SEEDS") {
        count
    } else if std::env::var_os("MILLRACE_TEST_FULL").is_some() {
        SEEDS_EXHAUSTIVE
    } else if std::env::var_os("MILLRACE_TEST_QUICK").is_some() {
        default_seed_count(scenario).div_ceil(QUICK_DIVISOR)
    } else {
        default_seed_count(scenario)
    }
}

fn default_seed_count(scenario: Scenario) -> u64 {
    if scenario.has_uncommitted_tail {
        SEEDS_UNCOMMITTED_TAIL
    } else if scenario.has_transactions {
        SEEDS_TRANSACTIONS
    } else if scenario.has_tiered_storage {
        SEEDS_TIERED_STORAGE
    } else if scenario.has_share_group {
        SEEDS_SHARE_GROUP
    } else if scenario.has_mirror {
        SEEDS_MIRROR
    } else {
        SEEDS
    }
}

/// Runs one seed. On failure, returns the error message and the trace.
fn run(seed: u64, scenario: Scenario) -> Result<(), (String, Trace)> {
    let trace = Trace::default();
    let result = catch_unwind(AssertUnwindSafe(|| {
        let mut world = World::new(seed, scenario, trace.clone())?;
        if scenario.has_transactions {
            transactions::run(&mut world)?;
        } else {
            world.run()?;
        }
        if scenario.has_uncommitted_tail {
            world.run_with_uncommitted_tail()?;
        }
        world.finish()?;
        if scenario.brokers == Some(3) {
            world.run_idle_fault()?;
        }
        Ok(())
    }));
    match result {
        Ok(Ok(())) => Ok(()),
        Ok(Err(Violation(message))) => Err((message, trace)),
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

/// Runs seeds on all threads until one fails, and returns the lowest failing seed.
fn first_failure(from: u64, count: u64, scenario: Scenario) -> Option<(u64, String, Trace)> {
    let next = AtomicU64::new(from);
    let failure: Mutex<Option<(u64, String, Trace)>> = Mutex::new(None);
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while failure.lock().is_none() {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= from + count {
                        return;
                    }
                    if let Err((message, trace)) = run(seed, scenario) {
                        let mut failure = failure.lock();
                        if failure.as_ref().is_none_or(|(other, ..)| seed < *other) {
                            *failure = Some((seed, message, trace));
                        }
                    }
                }
            });
        }
    });
    failure.into_inner()
}

/// Runs the scenario's seeds, or only `MILLRACE_SEED` if it is set, and panics if a seed fails.
fn check(scenario: Scenario) {
    let (from, count) = match env_number("MILLRACE_SEED") {
        Some(seed) => (seed, 1),
        None => (
            env_number("MILLRACE_FROM").unwrap_or(0),
            seed_count(scenario),
        ),
    };

    let started = Instant::now();
    if let Some((seed, message, trace)) = first_failure(from, count, scenario) {
        // libtest names each test's thread after the test.
        let thread = std::thread::current();
        let test = thread.name().unwrap_or_default();
        panic!(
            "seed {seed}: {message}\nmost recent events:\n{}\nTo replay this failure:\n\
             MILLRACE_SEED={seed} cargo test -p millrace-simulation {test}",
            trace.text()
        );
    }
    println!("{count} seeds in {:?}", started.elapsed());
}

/// Returns the basic scenario with this number of brokers, or with a random number for `None`.
fn cluster_of(brokers: Option<usize>) -> Scenario {
    Scenario {
        brokers,
        ..Scenario::default()
    }
}

fn uncommitted_tail() -> Scenario {
    Scenario {
        has_uncommitted_tail: true,
        ..cluster_of(Some(3))
    }
}

fn transactions() -> Scenario {
    Scenario {
        has_transactions: true,
        ..cluster_of(None)
    }
}

fn tiered_storage() -> Scenario {
    Scenario {
        has_tiered_storage: true,
        ..cluster_of(None)
    }
}

fn share_group() -> Scenario {
    Scenario {
        has_share_group: true,
        ..cluster_of(None)
    }
}

fn mirror() -> Scenario {
    Scenario {
        has_mirror: true,
        ..cluster_of(None)
    }
}

#[test]
fn mirror_keeps_the_offsets_of_its_source_and_stays_promoted() {
    check(mirror());
}

#[test]
fn share_group_skips_no_record_and_repeats_no_confirmed_one() {
    check(share_group());
}

#[test]
fn tiered_storage_keeps_records_and_leaves_no_orphans() {
    check(tiered_storage());
}

#[test]
fn transactions_copy_each_value_exactly_once() {
    check(transactions());
}

#[test]
fn log_stays_within_its_limit_despite_an_uncommitted_tail() {
    check(uncommitted_tail());
}

#[test]
fn single_replica_keeps_acknowledged_writes() {
    check(cluster_of(Some(1)));
}

#[test]
fn three_replicas_keep_acknowledged_writes() {
    check(cluster_of(Some(3)));
}

#[test]
fn random_cluster_sizes_with_reassignment_keep_acknowledged_writes() {
    check(cluster_of(None));
}

#[test]
fn same_seed_produces_the_same_trace() {
    for seed in 0..10 {
        let trace = || {
            let trace = Trace::default();
            let mut world = World::new(seed, cluster_of(None), trace.clone())
                .unwrap_or_else(|Violation(message)| panic!("seed {seed}: {message}"));
            let _ = world.run();
            trace.text()
        };
        assert_eq!(trace(), trace(), "seed {seed} is not deterministic");
    }
}

fn assert_detected(bug: InjectedBug) {
    let count = env_number("MILLRACE_SEEDS")
        .unwrap_or(SEEDS_INJECTED_BUG)
        .max(SEEDS_INJECTED_BUG);
    let mut scenario = match bug {
        InjectedBug::AckBeforeSync
        | InjectedBug::RowAheadOfLog
        | InjectedBug::IgnoredSyncFailure
        | InjectedBug::LostValue
        | InjectedBug::ForgottenAborts
        | InjectedBug::EarlyTombstoneRemoval
        | InjectedBug::ReadAboveStable => cluster_of(None),
        InjectedBug::ReadAboveCommit | InjectedBug::ForgottenVote | InjectedBug::EmptyVoter => {
            cluster_of(Some(3))
        }
        InjectedBug::DropBeforeCommit | InjectedBug::DeletedLiveObject => tiered_storage(),
        InjectedBug::ConfirmBeforeCommit
        | InjectedBug::ArchiveBeforeDeadLetter
        | InjectedBug::ResumeAfterDelivered
        | InjectedBug::ForgottenKeys => share_group(),
        InjectedBug::SkippedSourceBatch
        | InjectedBug::UndonePromotion
        | InjectedBug::WritableNewMirror => mirror(),
        InjectedBug::PinnedSegment => uncommitted_tail(),
        InjectedBug::SkipTransactionVerification
        | InjectedBug::SkipEpochBump
        | InjectedBug::LastStableOffByOne
        | InjectedBug::UnguardedMarker => transactions(),
    };
    scenario.injected_bug = Some(bug);
    match first_failure(0, count, scenario) {
        Some((seed, message, _)) => {
            println!(
                "{bug:?} was detected after {} of {count} seeds: {message}",
                seed + 1
            );
        }
        None => panic!("{bug:?} was not detected in {count} seeds"),
    }
}

#[test]
fn detects_ack_before_sync() {
    assert_detected(InjectedBug::AckBeforeSync);
}

#[test]
fn detects_read_above_commit_index() {
    assert_detected(InjectedBug::ReadAboveCommit);
}

#[test]
fn detects_forgotten_vote() {
    assert_detected(InjectedBug::ForgottenVote);
}

#[test]
fn detects_group_row_ahead_of_log() {
    assert_detected(InjectedBug::RowAheadOfLog);
}

#[test]
fn detects_voter_restarting_with_empty_disk() {
    assert_detected(InjectedBug::EmptyVoter);
}

#[test]
fn detects_ignored_sync_failure() {
    assert_detected(InjectedBug::IgnoredSyncFailure);
}

#[test]
fn detects_latest_value_lost_by_compaction() {
    assert_detected(InjectedBug::LostValue);
}

#[test]
fn detects_compaction_ignoring_aborted_transactions() {
    assert_detected(InjectedBug::ForgottenAborts);
}

#[test]
fn detects_early_tombstone_removal() {
    assert_detected(InjectedBug::EarlyTombstoneRemoval);
}

#[test]
fn detects_read_above_last_stable_offset() {
    assert_detected(InjectedBug::ReadAboveStable);
}

#[test]
fn detects_log_growth_behind_an_uncommitted_tail() {
    assert_detected(InjectedBug::PinnedSegment);
}

#[test]
fn detects_missing_transaction_verification() {
    assert_detected(InjectedBug::SkipTransactionVerification);
}

#[test]
fn detects_missing_epoch_bump() {
    assert_detected(InjectedBug::SkipEpochBump);
}

#[test]
fn detects_last_stable_offset_off_by_one() {
    assert_detected(InjectedBug::LastStableOffByOne);
}

#[test]
fn detects_delayed_marker_ending_the_next_transaction() {
    assert_detected(InjectedBug::UnguardedMarker);
}

#[test]
fn detects_records_dropped_before_their_object_is_committed() {
    assert_detected(InjectedBug::DropBeforeCommit);
}

#[test]
fn detects_deletion_of_a_live_object() {
    assert_detected(InjectedBug::DeletedLiveObject);
}

#[test]
fn detects_share_acknowledgement_confirmed_before_its_commit() {
    assert_detected(InjectedBug::ConfirmBeforeCommit);
}

#[test]
fn detects_share_record_archived_without_its_dead_letter() {
    assert_detected(InjectedBug::ArchiveBeforeDeadLetter);
}

#[test]
fn detects_share_records_skipped_by_a_new_leader() {
    assert_detected(InjectedBug::ResumeAfterDelivered);
}

#[test]
fn detects_share_records_delivered_out_of_their_keys_order() {
    assert_detected(InjectedBug::ForgottenKeys);
}

#[test]
fn detects_batch_missing_from_a_mirror() {
    assert_detected(InjectedBug::SkippedSourceBatch);
}

#[test]
fn detects_undone_promotion() {
    assert_detected(InjectedBug::UndonePromotion);
}

#[test]
fn detects_producer_in_a_new_mirror() {
    assert_detected(InjectedBug::WritableNewMirror);
}
