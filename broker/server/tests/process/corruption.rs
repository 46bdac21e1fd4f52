//! Flips bits in the files of a closed engine. Only the smallest unit that can no longer be trusted
//! must stop, and the error must name the file and cause.

use crate::support::contents;
use crate::support::corruption;
use crate::support::wait;

use bytes::Bytes;
use contents::contents;
use corruption::{files, find, flip_bit};
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::{Role, TopicConfig};
use millrace_replica::{AppendError, Engine, EngineOptions, PartitionHandle, ReadError};
use millrace_storage::log::LogOptions;
use millrace_wire::{BatchBuilder, BatchSettings};
use parking_lot::Mutex;
use std::assert_matches;
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use tempfile::TempDir;
use wait::wait_until;

const ACKS_ALL: Ack = Ack::Committed { voters: 1 };

fn options(dirs: &[&Path]) -> EngineOptions {
    let mut options = EngineOptions::new(dirs.iter().map(|dir| dir.to_path_buf()).collect());
    options.log_dir.log = LogOptions {
        segment_bytes: 256 << 10,
        spare_segments: 1,
        max_retained_bytes: 0,
    };
    options.log_dir.base_run_bytes = 64 << 10;
    options.log_dir.min_free_bytes = 1 << 20;
    // Delay retention, because the records written here have old timestamps.
    options.maintenance.initial_delay = options.maintenance.retention_check_interval;
    options
}

fn open(dirs: &[&Path]) -> Result<Engine, millrace_replica::Error> {
    Engine::open(&options(dirs), &|_| TopicConfig::default())
}

fn temp_dir() -> TempDir {
    log();
    tempfile::tempdir().expect("create a temp directory")
}

/// Returns the captured log output of this process. All tests share it, so each filters by its own
/// directory or group.
fn log() -> &'static Log {
    static LOG: OnceLock<Log> = OnceLock::new();
    LOG.get_or_init(|| {
        let log = Log::default();
        let writer = log.clone();
        tracing_subscriber::fmt()
            .with_ansi(false)
            .with_max_level(tracing::Level::WARN)
            .with_writer(move || writer.clone())
            .init();
        log
    })
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Log {
    fn lines_with(&self, needle: &str) -> Vec<String> {
        let text = self.0.lock().clone();
        let text = String::from_utf8(text).expect("valid UTF-8");
        text.lines()
            .filter(|line| line.contains(needle))
            .map(str::to_owned)
            .collect()
    }
}

fn append(handle: &PartitionHandle, n: usize) -> Result<Offset, AppendError> {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    let mut value = format!("{}:{n}:", handle.group()).into_bytes();
    value.resize(1_000, b'.');
    builder.push(1_000, None, Some(&value));
    let batch: Bytes = builder.build().expect("a valid batch");
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let appended = runtime
        .expect("a runtime")
        .block_on(handle.append(batch, 1_000, ACKS_ALL))?;
    Ok(appended.base_offset)
}

fn wait_until_ready(handle: &PartitionHandle, records: usize) {
    wait_until("a leader", || {
        let positions = handle.positions();
        positions.role == Role::Leader && positions.high_watermark == Offset(records as i64)
    });
}

/// Creates partitions with `records` records each.
fn create_filled(engine: &Engine, ids: &[u64], records: usize) -> Vec<PartitionHandle> {
    let new: Vec<_> = ids
        .iter()
        .map(|id| (RaftGroupId(*id), TopicConfig::default()))
        .collect();
    let handles = engine.create(&new).expect("created");
    for handle in &handles {
        wait_until_ready(handle, 0);
        for n in 0..records {
            append(handle, n).expect("appended");
        }
    }
    handles
}

#[track_caller]
fn check_all_records(handle: &PartitionHandle, records: usize) {
    wait_until_ready(handle, records);
    let found = contents(handle).unwrap_or_else(|error| panic!("{}: {error}", handle.group()));
    assert_eq!(found.len(), records);
    for (n, record) in found.iter().enumerate() {
        let expected = format!("{}:{n}:", handle.group());
        assert!(record.offset == n as i64 && record.key.is_none());
        assert!(record.value.starts_with(expected.as_bytes()));
    }
}

/// Opens `corrupt` alone, which must fail with an error containing all of `expected`. Then opens it
/// together with `healthy`, which must keep working.
#[track_caller]
fn check_stays_offline(corrupt: &Path, healthy: &Path, online: u64, expected: &[&str]) {
    let error = open(&[corrupt])
        .err()
        .expect("the corrupt directory fails to open");
    let text = error.to_string();
    for expected in expected {
        assert!(text.contains(expected), "expected {expected} in: {text}");
    }
    let engine = open(&[corrupt, healthy]).expect("one directory is left");
    let handles = engine.partitions();
    let ids: Vec<u64> = handles.iter().map(|handle| handle.group().0).collect();
    assert_eq!(ids, [online]);
    check_all_records(&handles[0], 20);
    append(&handles[0], 20).expect("the partition accepts appends");
    let path = corrupt.display().to_string();
    let reported = log().lines_with(&path);
    assert_eq!(
        reported.len(),
        2,
        "expected one log line per open: {reported:?}"
    );
    assert!(reported[0].contains("cannot open log directory; it stays offline"));
}

/// Creates two log directories, each with one partition of 20 records.
fn two_directories(ids: [u64; 2]) -> [TempDir; 2] {
    ids.map(|id| {
        let dir = temp_dir();
        create_filled(&open(&[dir.path()]).expect("open"), &[id], 20);
        dir
    })
}

#[test]
fn log_corruption_takes_its_directory_offline() {
    let [corrupt, healthy] = two_directories([101, 102]);
    let (file, at) = find(&corrupt.path().join("log"), "101:3:");
    flip_bit(&file, at);
    let name = file
        .file_name()
        .and_then(|name| name.to_str())
        .expect("a name");
    let expected = [
        name,
        "is corrupt at position",
        corrupt.path().to_str().expect("valid UTF-8"),
    ];
    check_stays_offline(corrupt.path(), healthy.path(), 102, &expected);
}

#[test]
fn corrupt_last_block_keeps_its_directory_offline_until_the_loss_is_accepted() {
    let [corrupt, healthy] = two_directories([111, 112]);
    let log_dir = corrupt.path().join("log");
    let (file, at) = find(&log_dir, "111:19:");
    flip_bit(&file, at);
    let expected = ["is corrupt at position", "docs/operations/cluster.md"];
    check_stays_offline(corrupt.path(), healthy.path(), 112, &expected);
    std::fs::write(log_dir.join("accept-data-loss"), "").expect("written");
    let engine = open(&[corrupt.path()]).expect("the loss is accepted");
    let handle = engine
        .partition(RaftGroupId(111))
        .expect("the partition exists");
    check_all_records(&handle, 19);
    append(&handle, 19).expect("appended");
}

#[test]
fn manifest_corruption_takes_its_directory_offline() {
    for (n, file) in ["MANIFEST", "CURRENT"].into_iter().enumerate() {
        let ids = [201 + 2 * n as u64, 202 + 2 * n as u64];
        let [corrupt, healthy] = two_directories(ids);
        let families = corrupt.path().join("families");
        let path = files(&families, |name| name.starts_with(file)).pop();
        flip_bit(&path.expect("the file exists"), 9);
        let expected = [
            "column families",
            corrupt.path().to_str().expect("valid UTF-8"),
        ];
        check_stays_offline(corrupt.path(), healthy.path(), ids[1], &expected);
    }
}

#[test]
fn damaged_run_fails_only_its_own_reads() {
    // These IDs are equal modulo 16, so all groups share one column family. The corrupt record is
    // in a closed run of the big partition, and in the open run of the small one.
    let (big, small, neighbors) = (316, 332, [348, 364]);
    let dir = temp_dir();
    {
        let engine = open(&[dir.path()]).expect("open");
        create_filled(&engine, &[big, neighbors[0]], 100);
        create_filled(&engine, &[small, neighbors[1]], 10);
        engine.seal_all();
    }
    let families = dir.path().join("families");
    let mut written = [100, 10];
    for (id, records) in [(big, 100), (small, 10)] {
        let (file, at) = find(&families, &format!("{id}:4:"));
        flip_bit(&file, at);
        let engine = open(&[dir.path()]).expect("the directory opens");
        let handle = engine
            .partition(RaftGroupId(id))
            .expect("the corruption is not detected yet");
        wait_until_ready(&handle, records);
        append(&handle, records).expect("the corruption is not detected yet");
        let error = contents(&handle).expect_err("the range is corrupt");
        let name = file
            .file_name()
            .and_then(|name| name.to_str())
            .expect("a name");
        assert_matches!(error, ReadError::Storage(_));
        assert!(
            error.to_string().contains(name),
            "expected {name} in: {error}"
        );
        assert!(handle.is_damaged() && !handle.is_offline());
        append(&handle, records + 1).expect("the replica keeps accepting appends");
        contents(&handle).expect_err("the range is still corrupt");

        for (neighbor, written) in neighbors.iter().zip(&mut written) {
            let handle = engine
                .partition(RaftGroupId(*neighbor))
                .expect("the partition exists");
            wait_until_ready(&handle, *written);
            check_all_records(&handle, *written);
            append(&handle, *written).expect("the partition accepts appends");
            *written += 1;
        }
        // Undo the flip, and check that the corruption did not spread.
        drop((handle, engine));
        flip_bit(&file, at);
        let engine = open(&[dir.path()]).expect("the directory opens");
        check_all_records(
            &engine
                .partition(RaftGroupId(id))
                .expect("the partition exists"),
            records + 2,
        );
    }
}

#[test]
fn torn_tail_is_truncated_with_one_warning() {
    let dir = temp_dir();
    let log_dir = dir.path().join("log");
    let segment = || {
        files(&log_dir, |name| name.ends_with(".log"))
            .pop()
            .expect("a segment")
    };
    let marker = log_dir.join("synced-end");
    let (before, marker_before) = {
        let engine = open(&[dir.path()]).expect("open");
        let handle = create_filled(&engine, &[401], 20).remove(0);
        let marker_before = std::fs::read(&marker).expect("a marker");
        let before = std::fs::read(segment()).expect("a segment");
        // This append represents the write in progress during a power failure.
        append(&handle, 20).expect("appended");
        (before, marker_before)
    };
    std::fs::write(&marker, marker_before).expect("written");
    let after = std::fs::read(segment()).expect("a segment");
    let is_new = |at: &usize| before[*at] != after[*at];
    let first = (0..after.len()).find(is_new).expect("a block was written");
    let last = (0..after.len()).rfind(is_new).expect("a block was written");
    let mut torn = after.clone();
    torn[first + (last - first) / 2..].fill(0);
    std::fs::write(segment(), &torn).expect("written");
    let name = segment();
    let name = name
        .file_name()
        .and_then(|name| name.to_str())
        .expect("a name");
    let warnings = || {
        log()
            .lines_with("torn tail")
            .into_iter()
            .filter(|line| line.contains(name))
            .count()
    };
    {
        let engine = open(&[dir.path()]).expect("a torn tail is not corruption");
        assert_eq!(warnings(), 1);
        let handle = engine
            .partition(RaftGroupId(401))
            .expect("the partition exists");
        check_all_records(&handle, 20);
        append(&handle, 20).expect("appended");
    }
    // Garbage after the last block, or a file shorter than its preallocated size, loses nothing and
    // causes no warning.
    for garbage in [vec![0x5a; 3_000], Vec::new()] {
        let mut bytes = std::fs::read(segment()).expect("a segment");
        let end = bytes.iter().rposition(|byte| *byte != 0).expect("a block") + 1;
        // The last byte of a Kafka record is 0, its header count, so keep one more byte.
        bytes.truncate((end + 1).next_multiple_of(8));
        bytes.extend(&garbage);
        std::fs::write(segment(), bytes).expect("written");
        let engine = open(&[dir.path()]).expect("a torn tail is not corruption");
        check_all_records(
            &engine
                .partition(RaftGroupId(401))
                .expect("the partition exists"),
            21,
        );
    }
    assert_eq!(warnings(), 1);
}
