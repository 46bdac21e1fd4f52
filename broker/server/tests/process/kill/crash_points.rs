//! Aborts the process at every disk operation of appending, sealing, retention, compaction,
//! creation and deletion. The storage layer's own crash tests do the same with in-memory fakes.
//! Here the disk, RocksDB and the process are real.

use super::harness::{Harness, RECORDS_PER_ENTRY, is_kept};
use super::ports::CrashInjector;
use super::{is_full_test, seed};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_storage::Error;
use millrace_storage::retention;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Instant;

/// Environment variables that make this process the child that aborts.
const DIR_ENV: &str = "MILLRACE_TEST_CRASH_POINTS_DIR";
const CRASH_AT_ENV: &str = "MILLRACE_TEST_CRASH_POINTS_CRASH_AT";
const TORN_ENV: &str = "MILLRACE_TEST_CRASH_POINTS_TORN";

const THIS_TEST: &str = "kill::crash_points::crash_at_any_operation_loses_nothing_acknowledged";

/// The groups that exist, with one entry each, before the script starts.
const PREPARED: [u64; 3] = [1, 2, 3];

/// Without `MILLRACE_TEST_FULL`, only one in this many operations is tested. The seed determines
/// which.
const STRIDE: usize = 6;

/// Group 1 has large runs and an advancing log start offset. Group 2 has small runs and is
/// compacted. Group 3 is deleted, and group 4 is created.
fn script(harness: &Harness) -> Result<(), Error> {
    let start = |round| Offset(if round >= 2 { 8 } else { 0 });
    for round in 0..6 {
        for _ in 0..3 {
            let groups: &[_] = match round {
                0..4 => &[(1, 1000), (2, 100), (3, 100)],
                _ => &[(1, 1000), (2, 100), (4, 100)],
            };
            for (id, base) in harness.append(groups)? {
                println!("\n!end {id} {}", base.0 + RECORDS_PER_ENTRY);
            }
        }
        match round {
            1 => harness.seal(&[(1, start(1)), (2, Offset(0))])?,
            2 => {
                harness.seal(&[(1, start(2))])?;
                println!("\n!start 1 {}", start(2).0);
                retention::expire(&harness.log_dir, &harness.checkpoint(1, start(2))?)?;
            }
            3 => {
                println!("\n!deleting 3 0");
                harness.log_dir.delete(RaftGroupId(3))?;
                println!("\n!deleted 3 0");
                harness.create(4)?;
                println!("\n!end 4 0");
            }
            4 => {
                harness.seal(&[(1, start(4)), (2, Offset(0)), (4, Offset(0))])?;
                println!("\n!halving 2 0");
                harness.halve(2)?;
                println!("\n!halved 2 0");
            }
            5 => harness.seal(&[(2, Offset(0)), (1, start(5)), (4, Offset(0))])?,
            _ => {}
        }
    }
    Ok(())
}

#[derive(Default)]
struct Acknowledged {
    end: BTreeMap<u64, i64>,
    start: BTreeMap<u64, i64>,
    events: Vec<String>,
    operations: Vec<String>,
}

impl Acknowledged {
    fn parse(output: &Output) -> Acknowledged {
        let mut acked = Acknowledged {
            end: PREPARED.map(|id| (id, RECORDS_PER_ENTRY)).into(),
            ..Acknowledged::default()
        };
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            if let Some(operation) = line.strip_prefix("~") {
                acked.operations.push(operation.to_owned());
            }
            let Some(line) = line.strip_prefix('!') else {
                continue;
            };
            let mut parts = line.split(' ');
            let event = parts.next().expect("an event name").to_owned();
            let mut number =
                || -> i64 { parts.next().and_then(|n| n.parse().ok()).expect("a number") };
            let id = number() as u64;
            let offset = number();
            match event.as_str() {
                "end" => drop(acked.end.insert(id, offset)),
                "start" => drop(acked.start.insert(id, offset)),
                _ => acked.events.push(event),
            }
        }
        acked
    }

    fn reported(&self, event: &str) -> bool {
        self.events.iter().any(|reported| reported == event)
    }

    fn check(&self, harness: &Harness) -> Result<(), Error> {
        assert!(
            harness.log_dir.groups.corrupt().is_empty(),
            "{:?}",
            harness.log_dir.groups.corrupt()
        );
        for (id, end) in &self.end {
            if *id == 3 && self.reported("deleting") {
                if harness.log_dir.groups.get(RaftGroupId(3)).is_err() {
                    continue;
                }
                assert!(!self.reported("deleted"), "deleted group 3 reappeared");
            }
            let found = harness.log_end(*id)?.0;
            assert!(
                (*end..=*end + RECORDS_PER_ENTRY).contains(&found),
                "group {id} ends at {found}; expected the acknowledged end {end}, or one entry more"
            );
            let start = self.start.get(id).copied().unwrap_or(0);
            let offsets = harness.offsets(*id, Offset(start))?;
            match *id {
                2 if self.reported("halving") => self.check_halved(&offsets, found, harness)?,
                _ => assert_eq!(offsets, Vec::from_iter(start..found), "group {id}"),
            }
        }
        Ok(())
    }

    /// Checks that compaction was atomic: either the old run or the new one is present in full.
    fn check_halved(&self, offsets: &[i64], end: i64, harness: &Harness) -> Result<(), Error> {
        let (_, cleaned_to) = harness.log_dir.groups.sealed_runs(RaftGroupId(2))?;
        assert!(
            cleaned_to > Offset(0) || !self.reported("halved"),
            "the uncompacted run reappeared"
        );
        let is_retained = |offset: &i64| {
            let base = Offset(offset - offset % RECORDS_PER_ENTRY);
            base >= cleaned_to || is_kept(base)
        };
        assert_eq!(offsets, Vec::from_iter((0..end).filter(is_retained)));
        Ok(())
    }
}

#[test]
fn crash_at_any_operation_loses_nothing_acknowledged() {
    if let Some(dir) = std::env::var_os(DIR_ENV) {
        let crash_at = std::env::var(CRASH_AT_ENV)
            .ok()
            .map(|n| n.parse().expect("a number"));
        let injector = CrashInjector::new(crash_at, std::env::var_os(TORN_ENV).is_some());
        let harness = Harness::open(Path::new(&dir), &injector, 2).expect("the directory opens");
        script(&harness).expect("the script succeeds");
        for operation in injector.operations() {
            println!("\n~{operation}");
        }
        return;
    }
    let started = Instant::now();
    let prepared = tempfile::tempdir().expect("create a temp directory");
    {
        let harness =
            Harness::open(prepared.path(), &CrashInjector::default(), 1).expect("a new directory");
        for id in PREPARED {
            harness.create(id).expect("a group");
        }
        // Give the next open a log to truncate.
        harness
            .append(&PREPARED.map(|id| (id, 100)))
            .expect("appended");
    }
    let full_run = Acknowledged::parse(&run_child(prepared.path(), None, false).1);
    let operations = full_run.operations;
    assert!(full_run.events.len() == 4, "{:?}", full_run.events);
    for needed in [
        "ingest",
        "put",
        "flush",
        "remove_runs",
        "rename",
        "remove",
        "set_len",
    ] {
        assert!(
            operations.iter().any(|o| o == needed),
            "no {needed} in {operations:?}"
        );
    }
    let mut crashes = 0;
    for (at, operation) in operations.iter().enumerate() {
        if !is_full_test() && !(at + seed() as usize).is_multiple_of(STRIDE) {
            continue;
        }
        let can_tear = operation == "write" || operation == "create";
        for torn in [false, true].into_iter().filter(|torn| can_tear || !torn) {
            check_crash(prepared.path(), at, torn).unwrap_or_else(|e| {
                panic!("crash at {operation}, operation {at}, torn: {torn}: {e}")
            });
            crashes += 1;
        }
    }
    let kinds: BTreeMap<&String, usize> =
        operations.iter().fold(BTreeMap::new(), |mut kinds, o| {
            *kinds.entry(o).or_default() += 1;
            kinds
        });
    println!(
        "{crashes} crashes at {} operations ({kinds:?}) in {:.0?}",
        operations.len(),
        started.elapsed()
    );
}

fn check_crash(prepared: &Path, at: usize, torn: bool) -> Result<(), Error> {
    println!("crashing at operation {at}, torn: {torn}");
    let (dir, output) = run_child(prepared, Some(at), torn);
    assert!(!output.status.success(), "the child did not crash");
    let mut acked = Acknowledged::parse(&output);
    let harness = Harness::open(dir.path(), &CrashInjector::default(), 3)?;
    acked.check(&harness)?;
    if acked.reported("deleting") && harness.log_dir.groups.get(RaftGroupId(3)).is_ok() {
        harness.log_dir.delete(RaftGroupId(3))?;
    }
    if acked.reported("deleting") {
        acked.events.push("deleted".to_owned());
    }
    // Leftovers of the crash must not block further work.
    for (id, end) in &mut acked.end {
        if harness.log_dir.groups.get(RaftGroupId(*id)).is_ok() {
            let appended = harness.append(&[(*id, 100)])?;
            *end = appended[0].1.0 + RECORDS_PER_ENTRY;
        }
    }
    let start = Offset(acked.start.get(&1).copied().unwrap_or(0));
    for _ in 0..3 {
        harness.seal(&[(1, start), (2, Offset(0))])?;
    }
    retention::expire(&harness.log_dir, &harness.checkpoint(1, start)?)?;
    acked.check(&harness)?;
    drop(harness);
    acked.check(&Harness::open(dir.path(), &CrashInjector::default(), 4)?)
}

/// Runs the script in a child process, on a copy of `prepared`.
fn run_child(prepared: &Path, crash_at: Option<usize>, torn: bool) -> (tempfile::TempDir, Output) {
    let dir = tempfile::tempdir().expect("create a temp directory");
    for part in ["log", "families"] {
        copy(&prepared.join(part), &dir.path().join(part));
    }
    let mut command = Command::new(std::env::current_exe().expect("the path of the test binary"));
    command
        .args([THIS_TEST, "--exact", "--nocapture"])
        .env(DIR_ENV, dir.path());
    if let Some(at) = crash_at {
        command.env(CRASH_AT_ENV, at.to_string());
    }
    if torn {
        command.env(TORN_ENV, "1");
    }
    let output = command.output().expect("the child runs");
    assert!(
        output.status.success() == crash_at.is_none(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    (dir, output)
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("the directory is accessible");
    for entry in std::fs::read_dir(from).expect("the directory is accessible") {
        let entry = entry.expect("a name");
        let to = to.join(entry.file_name());
        if entry.file_type().expect("a type").is_dir() {
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).expect("a copy");
        }
    }
}
