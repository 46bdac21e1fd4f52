//! Tests a really full file system: a small tmpfs, mounted for the lifetime of a child process. If
//! mounting is not permitted, the same rules are checked on the fake disk, and the output reports
//! that.

use crate::support::contents;
use crate::support::small_disk::{self, fill_with_a_file};
use crate::support::wait;

use bytes::Bytes;
use contents::contents;
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::{Role, TopicConfig};
use millrace_raft::RaftError;
use millrace_replica::{AppendError, Engine, EngineOptions, PartitionHandle};
use millrace_storage::log::LogOptions;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::assert_matches;
use std::path::Path;
use std::time::{Duration, Instant};
use wait::wait_until;

pub const DISK_BYTES: u64 = 80 << 20;
const MIN_FREE_BYTES: u64 = 16 << 20;

const ACKS_ALL: Ack = Ack::Committed { voters: 1 };

pub fn options(dir: &Path) -> EngineOptions {
    let mut options = EngineOptions::new(vec![dir.to_path_buf()]);
    options.log_dir.log = LogOptions {
        segment_bytes: 1 << 20,
        spare_segments: 1,
        max_retained_bytes: 0,
    };
    options.log_dir.log_budget_bytes = 4 << 20;
    options.log_dir.log_limit_bytes = 6 << 20;
    options.log_dir.cache_bytes = 1 << 20;
    options.log_dir.base_run_bytes = 1 << 20;
    options.log_dir.min_free_bytes = MIN_FREE_BYTES;
    options
}

pub fn config() -> TopicConfig {
    TopicConfig {
        retention_ms: None,
        ..TopicConfig::default()
    }
}

fn open(dir: &Path) -> Engine {
    Engine::open(&options(dir), &|_| config()).expect("the engine opens")
}

fn batch(n: u64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    let mut value = format!("{n}:").into_bytes();
    value.resize(100_000, b'.');
    builder.push(1_000, None, Some(&value));
    builder.build().expect("a valid batch")
}

pub fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .build()
        .expect("a runtime")
}

pub fn append(handle: &PartitionHandle, n: u64) -> Result<Offset, AppendError> {
    let appended = runtime().block_on(handle.append(batch(n), 1_000, ACKS_ALL))?;
    Ok(appended.base_offset)
}

/// Appends until the disk is full, and returns the number of appends before the rejection.
fn fill(handle: &PartitionHandle) -> u64 {
    let deadline = Instant::now() + Duration::from_secs(60);
    for n in 0.. {
        assert!(
            Instant::now() < deadline,
            "timed out waiting for the disk to fill up"
        );
        match append(handle, n) {
            Ok(_) => {}
            Err(AppendError::DiskFull { min_free_bytes }) => {
                assert_eq!(min_free_bytes, MIN_FREE_BYTES);
                return n;
            }
            Err(AppendError::Failed(RaftError::Overloaded)) => {
                std::thread::sleep(Duration::from_millis(1));
            }
            Err(error) => panic!("append {n}: {error}"),
        }
    }
    unreachable!("the loop has no end")
}

pub fn wait_until_appends_succeed(handle: &PartitionHandle) {
    wait_until("free space for appends", || append(handle, 0).is_ok());
}

pub fn check_contents(handle: &PartitionHandle, accepted: u64) {
    let found = contents(handle).expect("reads still work");
    assert_eq!(found.len() as u64, accepted);
    for (n, record) in found.iter().enumerate() {
        let expected = format!("{n}:");
        assert!(record.offset == n as i64 && record.key.is_none());
        assert!(record.value.starts_with(expected.as_bytes()));
    }
}

pub fn wait_until_ready(handle: &PartitionHandle, records: i64) {
    wait_until("a leader", || {
        let positions = handle.positions();
        positions.role == Role::Leader && positions.high_watermark >= Offset(records)
    });
}

#[test]
fn full_disk_rejects_only_appends() {
    let test = "full_disk::full_disk_rejects_only_appends";
    small_disk::run(
        test,
        DISK_BYTES,
        on_a_small_disk,
        fake::check_rejects_and_recovers,
    );
}

fn on_a_small_disk(mounted: &Path) {
    let dir = mounted.join("data");
    let engine = open(&dir);
    let created = engine.create(&[1, 2, 3].map(|id| (RaftGroupId(id), config())));
    let mut handles = created.expect("partitions are created");
    handles
        .iter()
        .for_each(|handle| wait_until_ready(handle, 0));
    append(&handles[1], 0).expect("the disk has free space");

    // Appends are rejected before the disk is completely full, which leaves space for other
    // operations.
    let accepted = fill(&handles[0]);
    let free = free_bytes(mounted);
    assert!(
        accepted > 100,
        "only {accepted} appends of 100 kB were accepted"
    );
    assert!(free > MIN_FREE_BYTES / 4, "{free} bytes are left");
    assert_matches!(append(&handles[1], 1), Err(AppendError::DiskFull { .. }));

    // Reads still work.
    check_contents(&handles[0], accepted);
    // Creating partitions, sealing and restarting also work.
    let new_partition = engine
        .create(&[(RaftGroupId(4), config())])
        .expect("created");
    wait_until_ready(&new_partition[0], 0);
    engine.seal_all();
    drop((new_partition, handles, engine));
    let engine = open(&dir);
    handles = [1, 2, 3, 4]
        .map(|id| {
            engine
                .partition(RaftGroupId(id))
                .expect("the partition exists")
        })
        .into();
    wait_until_ready(&handles[0], accepted as i64);
    check_contents(&handles[0], accepted);
    // Use up the space that sealing freed.
    let accepted = accepted + fill(&handles[0]);

    // DeleteRecords frees space, so appends are accepted again.
    let keep = accepted as i64 - 50;
    let moved = runtime().block_on(handles[0].delete_records(Some(Offset(keep))));
    assert_eq!(moved.expect("records can be deleted"), Offset(keep));
    engine.run_retention();
    wait_until_appends_succeed(&handles[0]);
    assert!(contents(&handles[0]).expect("read").len() >= 51);

    // Retention by size also frees space.
    fill(&handles[1]);
    engine.set_config(
        RaftGroupId(2),
        TopicConfig {
            retention_bytes: Some(1 << 20),
            ..config()
        },
    );
    wait_until("retention", || {
        engine.run_retention();
        append(&handles[1], 0).is_ok()
    });

    // Deleting a topic also frees space.
    engine.set_config(RaftGroupId(2), config());
    fill(&handles[1]);
    engine.delete(RaftGroupId(2)).expect("deleted");
    wait_until_appends_succeed(&handles[0]);

    // If another process uses up all remaining space, nothing fails permanently.
    for n in 0..10 {
        append(&handles[0], n).expect("the disk has free space");
    }
    let end = handles[0].positions().high_watermark;
    let filler = mounted.join("others");
    fill_with_a_file(&filler);
    wait_until("appends to be rejected", || {
        matches!(append(&handles[2], 0), Err(AppendError::DiskFull { .. }))
    });
    engine.seal_all();
    assert!(contents(&handles[0]).is_ok(), "reads need no free space");
    let start = Offset(end.0 - 2);
    let moved = runtime().block_on(handles[0].delete_records(Some(start)));
    assert_eq!(moved.expect("DeleteRecords needs no free space"), start);
    engine.run_retention();
    std::fs::remove_file(&filler).expect("remove the filler file");
    wait_until_appends_succeed(&handles[0]);
    wait_until_appends_succeed(&handles[2]);
    let sealed_bytes = || engine.stats()[0].sealed_bytes;
    let before = sealed_bytes();
    engine.seal_all();
    assert!(sealed_bytes() > before, "sealing resumes");
    let end = handles[0].positions().high_watermark;
    drop((handles, engine));
    let engine = open(&dir);
    let handle = engine
        .partition(RaftGroupId(1))
        .expect("the partition exists");
    wait_until_ready(&handle, end.0);
    wait_until_appends_succeed(&handle);
}

fn free_bytes(path: &Path) -> u64 {
    use millrace_storage::disk::{Disk as _, OsDisk};
    let disk = OsDisk::open(path.join("data/log")).expect("open the log's directory");
    disk.free_bytes().expect("read the free space")
}

/// Checks the same rules without a real file system, on a fake disk with limited capacity.
mod fake {
    use super::MIN_FREE_BYTES;
    use bytes::Bytes;
    use millrace_common::entry::{EntryHeader, EntryKind};
    use millrace_common::ports::{GroupLog as _, GroupWrite, RaftGroupId};
    use millrace_storage::column_families::fake::FakeColumnFamilies;
    use millrace_storage::disk::FakeDisk;
    use millrace_storage::log::LogOptions;
    use millrace_storage::log_dir::{LogDir, LogDirOptions};
    use millrace_storage::{Error, log};
    use raft::eraftpb::Entry;
    use std::assert_matches;
    use std::sync::Arc;

    fn append(log_dir: &LogDir) -> Result<(), Error> {
        let mut log = log_dir.groups.start_state(RaftGroupId(1))?.log;
        let header = EntryHeader {
            kind: EntryKind::Batches,
            base_offset: log.log_end(),
            offset_count: 1,
            max_timestamp_ms: 0,
            append_time_ms: None,
        };
        let entry = Entry {
            index: log.last_index().0 + 1,
            term: 1,
            context: header.encode(),
            data: Bytes::from(vec![0; 100_000]),
            ..Entry::default()
        };
        let write = GroupWrite {
            entries: vec![entry],
            ..GroupWrite::default()
        };
        log.stage(&write).expect("stage");
        log_dir.append(&[(RaftGroupId(1), write)])?;
        log_dir.log.sync()
    }

    pub fn check_rejects_and_recovers() {
        let disk = FakeDisk::new();
        disk.set_capacity(Some(super::DISK_BYTES));
        let options = LogDirOptions {
            log: LogOptions {
                segment_bytes: 1 << 20,
                spare_segments: 1,
                max_retained_bytes: 0,
            },
            min_free_bytes: MIN_FREE_BYTES,
            ..LogDirOptions::default()
        };
        let families = Arc::new(FakeColumnFamilies::new());
        let log_dir = LogDir::open(Arc::new(disk.clone()), families, options, 1).expect("open");
        log_dir
            .create(&[(RaftGroupId(1), vec![millrace_replica::SOLE_PEER])])
            .expect("a group");
        let mut accepted = 0;
        while log_dir.space.has_free_space() {
            append(&log_dir).expect("the disk has free space");
            log_dir.space.refresh();
            accepted += 1;
        }
        assert!(
            accepted > 100,
            "only {accepted} appends of 100 kB were accepted"
        );
        // Writes that cannot be rejected still succeed until the disk is completely full, and even
        // that does not fail the directory.
        let rejected = loop {
            if let Err(error) = append(&log_dir) {
                break error;
            }
        };
        assert_matches!(rejected, Error::Log(log::Error::Full { .. }));
        disk.set_capacity(None);
        log_dir.space.refresh();
        assert!(log_dir.space.has_free_space());
        append(&log_dir).expect("the disk has free space again");
    }
}

#[test]
fn full_fake_disk_rejects_appends_and_recovers() {
    fake::check_rejects_and_recovers();
}
