//! The command line. Each seed runs in a child process of its own, because a run leaves threads and
//! static variables behind. The child's arguments and environment depend only on the seed and on
//! the options that change a run, so that it behaves the same alone and in a range.

use crate::faults::FaultKind;
use crate::plan::Plan;
use crate::{os, run};
use clap::ValueEnum as _;
use parking_lot::Mutex;
use std::num::NonZero;
use std::ops::RangeInclusive;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

/// Seeds that are multiples of this run twice, and both runs must have the same hash.
const REPEAT_INTERVAL: u64 = 20;

/// The directory for the few real files of a run, if it exists. Syncs cost nothing there.
const MEMORY_FILE_SYSTEM: &str = "/dev/shm";

/// Runs whole brokers under seeded faults
#[derive(clap::Parser)]
pub struct Options {
    /// One seed, whose plan and logs are printed, or a range such as 1-1000
    #[arg(value_parser = parse_seeds)]
    seeds: RangeInclusive<u64>,
    /// Also inject these faults, which are off by default
    #[arg(long, value_delimiter = ',')]
    faults: Vec<FaultKind>,
    /// Inject this bug; a range then succeeds at the first seed that detects it
    #[arg(long)]
    bug: Option<String>,
    /// Run every seed twice and compare the hashes, instead of every twentieth
    #[arg(long)]
    twice: bool,
    /// How many seeds run at once [default: the number of cores]
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Run the seed in this process
    #[arg(long, hide = true)]
    child: bool,
}

fn parse_seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last => Ok(first..=last),
        _ => Err("expected a number, or a range such as 1-1000".to_owned()),
    }
}

/// The last line of a run, which is its fingerprint or the reason for its failure.
type Verdict = Result<String, String>;

/// The state that the threads of a range share.
struct Progress {
    remaining: RangeInclusive<u64>,
    failed: Vec<u64>,
}

pub fn run(options: &Options) -> Result<(), String> {
    let seed = *options.seeds.start();
    if options.child {
        #[cfg(feature = "runnable")]
        millrace_common::injected::init_from_env()?;
        run::run(Plan::new(seed, &options.faults));
    }
    if seed < *options.seeds.end() {
        return run_range(options);
    }

    prepare_thread(0);
    // The child has printed its verdict itself, unless it has crashed.
    let verdict = run_child(options, seed, options.bug.as_deref(), Stdio::inherit());
    verdict
        .map(drop)
        .map_err(|crash| format!("seed {seed} failed. {crash}"))
}

fn run_range(options: &Options) -> Result<(), String> {
    let started = Instant::now();
    let progress = Mutex::new(Progress {
        remaining: options.seeds.clone(),
        failed: Vec::new(),
    });

    let cores = std::thread::available_parallelism().ok();
    std::thread::scope(|scope| {
        for slot in 0..options.jobs.or(cores).map_or(1, NonZero::get) {
            let progress = &progress;
            scope.spawn(move || run_remaining_seeds(options, slot, progress));
        }
    });

    let seconds = started.elapsed().as_secs();
    let count = options.seeds.clone().count();
    match (&options.bug, progress.into_inner().failed.iter().min()) {
        (None, None) => println!("{count} seeds passed in {seconds} s"),
        (None, Some(seed)) => {
            return Err(format!("seeds failed; run `{}`", replay(options, *seed)));
        }
        (Some(bug), None) => return Err(format!("none of {count} seeds detected {bug}")),
        (Some(bug), Some(seed)) => println!("seed {seed} detected {bug} after {seconds} s"),
    }
    Ok(())
}

fn run_remaining_seeds(options: &Options, slot: usize, progress: &Mutex<Progress>) {
    prepare_thread(slot);
    loop {
        let mut state = progress.lock();
        let is_bug_detected = options.bug.is_some() && !state.failed.is_empty();
        let Some(seed) = state.remaining.next().filter(|_| !is_bug_detected) else {
            return;
        };
        drop(state);

        let verdict = run_and_repeat(options, seed);
        // Every seed gets a line, so that an interrupted range can be resumed.
        let (Ok(line) | Err(line)) = &verdict;
        println!("seed {seed}: {line}");

        let is_result = match verdict {
            Ok(_) => false,
            Err(_) if options.bug.is_none() => true,
            Err(line) => detects_bug(options, seed, &line),
        };
        if is_result {
            progress.lock().failed.push(seed);
        }
    }
}

/// A seed detects the bug if a check or a panic has ended its run, and if it passes without the
/// bug.
fn detects_bug(options: &Options, seed: u64, last_line: &str) -> bool {
    let is_from_run = ["FAILED at ", "FAILED: a thread"]
        .iter()
        .any(|start| last_line.starts_with(start));
    is_from_run && run_child(options, seed, None, Stdio::piped()).is_ok()
}

fn run_and_repeat(options: &Options, seed: u64) -> Verdict {
    let run = || run_child(options, seed, options.bug.as_deref(), Stdio::piped());
    let first = run()?;

    if options.twice || seed.is_multiple_of(REPEAT_INTERVAL) {
        let (Ok(second) | Err(second)) = run();
        if second != first {
            return Err(format!("FAILED to repeat: first {first}, then {second}"));
        }
    }
    Ok(first)
}

fn prepare_thread(slot: usize) {
    if let Err(error) = os::prepare_parent_thread(slot) {
        eprintln!("warning: cannot fix a run's CPU and addresses, so it may not repeat: {error}");
    }
}

fn run_child(options: &Options, seed: u64, bug: Option<&str>, stdout: Stdio) -> Verdict {
    let failed = |error: std::io::Error| format!("FAILED to start: {error}");
    let directory = if Path::new(MEMORY_FILE_SYSTEM).is_dir() {
        tempfile::tempdir_in(MEMORY_FILE_SYSTEM)
    } else {
        tempfile::tempdir()
    };
    let directory = directory.map_err(failed)?;

    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("millrace-simulate")
        .args([&seed.to_string(), "--child"])
        .args(fault_names(options).map(|name| format!("--faults={name}")))
        .env_clear()
        .envs(crate::bucket::CLIENT_ENVIRONMENT)
        .envs(bug.map(|bug| ("MILLRACE_INJECTED_BUG", bug)))
        .envs(std::env::var_os("LLVM_PROFILE_FILE").map(|path| ("LLVM_PROFILE_FILE", path)))
        .current_dir(directory.path())
        .stdout(stdout)
        .stderr(Stdio::inherit());
    let output = command.output().map_err(failed)?;

    let text = String::from_utf8_lossy(&output.stdout);
    let last_line = text.lines().last().unwrap_or_default().to_owned();
    match output.status.code() {
        Some(0) => Ok(last_line),
        Some(_) => Err(last_line),
        None => Err(format!("FAILED with {} after: {last_line}", output.status)),
    }
}

fn fault_names(options: &Options) -> impl Iterator<Item = String> {
    let values = options.faults.iter().flat_map(FaultKind::to_possible_value);
    values.map(|value| value.get_name().to_owned())
}

/// Returns the command that replays a seed.
fn replay(options: &Options, seed: u64) -> String {
    let mut command = format!("make simulate SEED={seed}");
    if !options.faults.is_empty() {
        command += &format!(" FAULTS={}", Vec::from_iter(fault_names(options)).join(","));
    }
    command
}
