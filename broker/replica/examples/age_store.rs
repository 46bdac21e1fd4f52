//! Gives the empty partitions of a stopped broker a long history, for the benchmark `aged_store`.
//!
//! ```text
//! age_store LOG_DIRECTORY TOTAL_BYTES [indexed]
//! ```
//!
//! The rows, the number of files and their lengths are those of a real store of that size. The data
//! is sparse: each file has a few small batches and a hole, like a heavily compacted topic.
//!
//! With `indexed`, the history is a long shared log instead. Its runs cannot be read.

use bytes::Bytes;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite, RaftGroupId, StateMachine as _};
use millrace_partition::{Partition, TopicConfig};
use millrace_process::clock::now_ms;
use millrace_rocksdb::{RocksColumnFamilies, RocksSettings};
use millrace_storage::column_families::ColumnFamilies as _;
use millrace_storage::disk::{Disk, DiskFile, OsDisk};
use millrace_storage::keys::{RunId, RunNumber};
use millrace_storage::log::{Position, RecordLocation};
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use millrace_storage::rows::{IndexLocation, Placement, SealedRun};
use millrace_storage::run_file::{RunFile, RunFileBuilder};
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::Snapshot;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Runs grow as they do with the default settings: to a quarter of their partition, within limits.
const MIN_RUN_BYTES: u64 = 32 << 20;
const MAX_RUN_BYTES: u64 = 1 << 30;

const OFFSETS_PER_RUN: i64 = 1 << 20;

/// The number of blocks in a file. An open run's row then has about as many index entries as that
/// of a real run.
const CLOSED_RUN_BLOCKS: i64 = 2;
const OPEN_RUN_BLOCKS: i64 = 63;

fn main() -> Result<()> {
    let mut args = std::env::args().skip(1);
    let (Some(path), Some(total_bytes)) = (args.next().map(PathBuf::from), args.next()) else {
        return Err("usage: age_store LOG_DIRECTORY TOTAL_BYTES [indexed]".into());
    };
    let total_bytes: f64 = total_bytes.parse()?;
    let is_indexed = args.next().is_some();

    // Sparse files must allocate no space ahead.
    let settings = RocksSettings {
        low_space_bytes: u64::MAX,
        ..RocksSettings::default()
    };
    let families = Arc::new(RocksColumnFamilies::open_with(
        path.join("families"),
        &settings,
    )?);
    let disk = Arc::new(SparseDisk(OsDisk::open(path.join("log"))?));
    let log_dir = LogDir::open(
        disk,
        families.clone(),
        LogDirOptions::default(),
        rand::random(),
    )?;
    if !families.list_runs().is_empty() {
        return Err("the log directory already has sealed records".into());
    }

    let mut groups = log_dir.groups.ids();
    groups.retain(|group| *group != millrace_metadata::GROUP);
    if is_indexed {
        return write_long_log(&log_dir, &families, &groups, total_bytes as u64);
    }

    // The rates are uneven: of 4,000 partitions, the first has 63 times the size of the last.
    let weights = Vec::from_iter((1..=groups.len()).map(|rank| (rank as f64).sqrt().recip()));
    let bytes_per_weight = total_bytes / weights.iter().sum::<f64>();

    let mut history = HistoryWriter {
        families: &families,
        last_number: 0,
        closed: Vec::new(),
    };
    let mut snapshots = Vec::new();
    for (group, weight) in groups.into_iter().zip(weights) {
        let log_end = history.write_partition(group, (weight * bytes_per_weight) as u64)?;
        snapshots.push((group, stage_snapshot(&log_dir, group, log_end)?));
    }

    for closed in history.closed.chunks(4096) {
        families.ingest_runs(closed)?;
    }
    log_dir.append(&snapshots)?;
    Ok(log_dir.log.sync()?)
}

/// Adds empty segments to the log, and gives each partition an indexed run for each round.
fn write_long_log(
    log_dir: &LogDir,
    families: &RocksColumnFamilies,
    groups: &[RaftGroupId],
    total_bytes: u64,
) -> Result<()> {
    let options = log_dir.options();
    let round_bytes = options.max_replayed_bytes / 2;
    let segments_per_round = round_bytes / options.log.segment_bytes;
    let rounds = total_bytes / round_bytes;

    let oldest = log_dir.log.oldest_segment().unwrap_or(1);
    log_dir.log.retire(oldest + rounds * segments_per_round)?;

    for (number, round) in (0..).step_by(groups.len()).zip(0..rounds) {
        let segment = oldest + round * segments_per_round;
        let position = Position { segment, offset: 0 };
        let base_offset = Offset(round.cast_signed() * OFFSETS_PER_RUN);
        let rows = (number + 1..).zip(groups).map(|(number, group)| {
            let run = SealedRun {
                number: RunNumber(number),
                base_offset,
                next_offset: base_offset + OFFSETS_PER_RUN,
                bytes: round_bytes / groups.len() as u64,
                max_timestamp_ms: now_ms(),
                placement: Placement::Indexed(IndexLocation {
                    first_segment: segment,
                    record: RecordLocation { position, len: 1 },
                }),
            };
            run.row(*group)
        });
        families.put(&Vec::from_iter(rows))?;
    }

    let log_end = Offset(rounds.cast_signed() * OFFSETS_PER_RUN);
    let mut snapshots = Vec::new();
    for group in groups {
        snapshots.push((*group, stage_snapshot(log_dir, *group, log_end)?));
    }
    log_dir.append(&snapshots)?;
    Ok(log_dir.log.sync()?)
}

/// A disk whose new files take no space.
struct SparseDisk(OsDisk);

impl Disk for SparseDisk {
    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.0.create(name, 0)?;
        file.set_len(len).map(|()| file)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.0.free_bytes()
    }
}

struct HistoryWriter<'a> {
    families: &'a RocksColumnFamilies,
    last_number: u64,
    closed: Vec<RunId>,
}

impl HistoryWriter<'_> {
    /// Writes the runs of one partition, and returns the offset after them.
    fn write_partition(&mut self, group: RaftGroupId, total_bytes: u64) -> Result<Offset> {
        let mut end = Offset(0);
        let mut written = 0;
        while written < total_bytes {
            let bytes = (written / 4)
                .clamp(MIN_RUN_BYTES, MAX_RUN_BYTES)
                .min(total_bytes - written);
            written += bytes;

            self.last_number += 1;
            let mut run = SealedRun {
                number: RunNumber(self.last_number),
                base_offset: end,
                next_offset: end + OFFSETS_PER_RUN,
                bytes,
                max_timestamp_ms: now_ms(),
                placement: Placement::Empty,
            };
            let id = run.id(group);
            run.placement = if written == total_bytes {
                Placement::Open(self.write_file(id, &run, OPEN_RUN_BLOCKS)?)
            } else {
                let file = self.write_file(id, &run, CLOSED_RUN_BLOCKS)?;
                self.closed.push(id);
                Placement::Closed(
                    RunFileBuilder::open(self.families, id, file, 0)?
                        .close()?
                        .file,
                )
            };

            self.families.put(&[run.row(group)])?;
            end = run.next_offset;
        }
        Ok(end)
    }

    /// Writes blocks of one record each, and a hole with the size of the run.
    fn write_file(&self, id: RunId, run: &SealedRun, blocks: i64) -> Result<RunFile> {
        let mut file = RunFile::default();
        for block in 0..blocks {
            let base_offset = run.base_offset.0 + block * (OFFSETS_PER_RUN - 1) / (blocks - 1);
            let mut batch = BatchBuilder::new(BatchSettings {
                base_offset,
                ..BatchSettings::default()
            });
            batch.push(run.max_timestamp_ms, None, Some(b"aged"));

            let mut builder = RunFileBuilder::open(self.families, id, file, 0)?;
            builder.push(Offset(base_offset), &batch.build()?)?;
            file = builder.finish()?.file;
        }

        file.len += run.bytes;
        let path = self.families.read_run(id)?.path();
        File::options().write(true).open(path)?.set_len(file.len)?;
        Ok(file)
    }
}

/// Returns a write that makes a group's raft log continue at `log_end`.
fn stage_snapshot(log_dir: &LogDir, group: RaftGroupId, log_end: Offset) -> Result<GroupWrite> {
    let mut log = log_dir.groups.start_state(group)?.log;
    let mut snapshot = Snapshot::default();
    snapshot.data = partition_state(log_end)?;

    let metadata = snapshot.mut_metadata();
    metadata.index = log.last_index().0 + 1;
    metadata.term = log.hard_state().term;
    metadata.set_conf_state(log.conf_state());

    let write = GroupWrite {
        snapshot: Some(snapshot),
        ..GroupWrite::default()
    };
    log.stage(&write)?;
    Ok(write)
}

/// Returns the state of an empty partition, with another header and a matching checksum.
fn partition_state(next_offset: Offset) -> Result<Bytes> {
    let empty = Partition::new(TopicConfig::default(), 1 << 20).snapshot()?;
    let (version, rest) = empty[SnapshotHeader::LEN..].split_at(1);
    let (_checksum, body) = rest.split_at(4);

    let header = SnapshotHeader {
        next_offset,
        log_start: Offset(0),
    }
    .encode();
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&header), body).to_be_bytes();
    Ok([&header, version, &checksum, body].concat().into())
}
