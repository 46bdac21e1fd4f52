//! Kills the replica engine at random times on a real disk. Acknowledged writes must survive, and
//! unacknowledged ones must be either complete or absent. With `MILLRACE_TEST_FULL=1`, the engine
//! is killed 200 times.

mod child;
mod crash_points;
use crate::support::contents;
mod harness;
mod model;
mod plan;
mod ports;
use crate::support::wait;

use child::Event;
use millrace_replica::Engine;
use model::Model;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Environment variables that make this process the child of
/// [`killed_engine_keeps_acknowledged_writes`].
const DIR_ENV: &str = "MILLRACE_TEST_KILL_DIR";
const ROUND_ENV: &str = "MILLRACE_TEST_KILL_ROUND";
const NEXT_ENV: &str = "MILLRACE_TEST_KILL_NEXT";
const SEED_ENV: &str = "MILLRACE_TEST_KILL_SEED";

const CHILD_TEST: &str = "kill::cleanly_stopped_engine_keeps_acknowledged_writes";

const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

fn is_full_test() -> bool {
    std::env::var_os("MILLRACE_TEST_FULL").is_some()
}

/// This test is also the entry point of the child process, in which case it runs until it is
/// killed.
#[test]
fn cleanly_stopped_engine_keeps_acknowledged_writes() {
    let never = AtomicBool::new(false);
    if let Some(dir) = std::env::var_os(DIR_ENV) {
        let round = std::env::var(ROUND_ENV).expect("the round is set");
        let next = std::env::var(NEXT_ENV).expect("the producers' next batches are set");
        let next: Vec<u64> = next
            .split(',')
            .map(|n| n.parse().expect("a number"))
            .collect();
        let round = round.parse().expect("a number");
        // The test runner may have printed a partial line.
        println!();
        return child::run(
            Path::new(&dir),
            round,
            &next,
            &never,
            &child::report_on_stdout,
        );
    }
    let dir = tempfile::tempdir().expect("create a temp directory");
    let model = Mutex::new(Model::new());
    let stop = AtomicBool::new(false);
    let events = AtomicU64::new(0);
    let next = model.lock().next.clone();
    child::run(dir.path(), 0, &next, &stop, &|event| {
        model.lock().apply(event);
        if events.fetch_add(1, Ordering::Relaxed) > 2_000 {
            stop.store(true, Ordering::Relaxed);
        }
    });
    let engine = open(dir.path());
    model.into_inner().check(&engine);
}

#[test]
fn killed_engine_keeps_acknowledged_writes() {
    let seed = seed();
    println!("{SEED_ENV}={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().expect("create a temp directory");
    let mut model = Model::new();
    let start = Instant::now();
    let mut checks = 0;
    let mut kills = 0;
    let enough = |kills| {
        if is_full_test() {
            kills >= 200
        } else {
            start.elapsed() > Duration::from_secs(20)
        }
    };
    while !enough(kills) {
        model.start_round(kills);
        let child = ChildProcess::start(dir.path(), kills, &model.next);
        // Sometimes kill the child without waiting, so that it dies while recovering from the
        // previous kill. Otherwise wait for some appends, because a log over its limit delays the
        // first ones, and a slow disk delays all of them.
        let appends = if rng.random_ratio(1, 8) {
            0
        } else {
            rng.random_range(1..60)
        };
        let first = child.events_until(appends);
        std::thread::sleep(Duration::from_millis(rng.random_range(0..200)));
        for event in first.into_iter().chain(child.kill()) {
            model.apply(event);
        }
        kills += 1;
        // Sometimes skip the check, so that the next child faces the state of a kill without a
        // clean open in between.
        if rng.random_ratio(2, 3) || enough(kills) {
            model.check(&open(&dir.path().join("engine")));
            checks += 1;
        }
    }
    model.check(&open(&dir.path().join("engine")));
    println!(
        "{kills} kills, {checks} checks, {} appends and {} deletions of topics acknowledged, {} \
         records read back, in {:.0?}",
        model.appends,
        model.deletions,
        model.checked_records,
        start.elapsed()
    );
    assert!(
        model.appends > kills,
        "the child processes made too little progress"
    );
}

fn seed() -> u64 {
    let fresh = || RandomState::new().build_hasher().finish();
    std::env::var(SEED_ENV).map_or_else(|_| fresh(), |seed| seed.parse().expect("a number"))
}

fn open(dir: &Path) -> Engine {
    Engine::open(&plan::options(dir), &plan::config_of).expect("the engine opens")
}

struct ChildProcess {
    process: Child,
    events: Receiver<Event>,
    errors: PathBuf,
}

impl ChildProcess {
    fn start(dir: &Path, round: u64, next: &[u64]) -> ChildProcess {
        let errors = dir.join("stderr");
        let stderr = std::fs::File::create(&errors).expect("a file for the child's errors");
        let next: Vec<String> = next.iter().map(u64::to_string).collect();
        let mut process =
            Command::new(std::env::current_exe().expect("the path of the test binary"))
                .args([CHILD_TEST, "--exact", "--nocapture"])
                .env(DIR_ENV, dir.join("engine"))
                .env(ROUND_ENV, round.to_string())
                .env(NEXT_ENV, next.join(","))
                .stdout(Stdio::piped())
                .stderr(stderr)
                .spawn()
                .expect("the child starts");
        let stdout = process.stdout.take().expect("stdout is piped");
        let (sender, events) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if let Some(event) = Event::parse(&line) {
                    let _ = sender.send(event);
                }
            }
        });
        ChildProcess {
            process,
            events,
            errors,
        }
    }

    /// Collects the child's events until it has acknowledged `appends` appends.
    fn events_until(&self, mut appends: u32) -> Vec<Event> {
        let started = Instant::now();
        let mut events = Vec::new();
        while appends > 0 {
            let left = PROGRESS_TIMEOUT.saturating_sub(started.elapsed());
            let event = self.events.recv_timeout(left).unwrap_or_else(|error| {
                panic!(
                    "the child made too little progress ({error}): {}",
                    self.errors()
                )
            });
            appends -= u32::from(matches!(event, Event::Appended { .. }));
            events.push(event);
        }
        events
    }

    /// Kills the child and returns all its remaining events.
    fn kill(mut self) -> Vec<Event> {
        let exit_status = self.process.try_wait().expect("wait for the child");
        assert!(
            exit_status.is_none(),
            "the child exited unexpectedly: {}",
            self.errors()
        );
        self.process.kill().expect("kill the child");
        self.process.wait().expect("wait for the child");
        self.events.iter().collect()
    }

    fn errors(&self) -> String {
        std::fs::read_to_string(&self.errors).unwrap_or_default()
    }
}
