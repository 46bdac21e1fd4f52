//! A test harness: a real log directory with one writer and no raft. Entries are written as a
//! leader in term 1 would write them.

use super::ports::{CrashInjector, CrashingColumnFamilies, CrashingDisk};
use bytes::Bytes;
use millrace_common::entry::{EntryHeader, EntryKind, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite, PeerId, RaftGroupId};
use millrace_rocksdb::RocksColumnFamilies;
use millrace_storage::Error;
use millrace_storage::disk::OsDisk;
use millrace_storage::log::LogOptions;
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use millrace_storage::read::{self, ReadRange};
use millrace_storage::runs::rewrite;
use millrace_storage::seal::{self, Checkpoint};
use millrace_wire::batch::split;
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::{Entry, HardState};
use std::path::Path;
use std::sync::Arc;

pub const RECORDS_PER_ENTRY: i64 = 2;

pub struct Harness {
    pub log_dir: LogDir,
}

fn options() -> LogDirOptions {
    LogDirOptions {
        log: LogOptions {
            segment_bytes: 16 << 10,
            spare_segments: 1,
            max_retained_bytes: 0,
        },
        log_budget_bytes: 48 << 10,
        log_limit_bytes: 96 << 10,
        cache_bytes: 4 << 10,
        base_run_bytes: 12 << 10,
        min_free_bytes: 0,
        ..LogDirOptions::default()
    }
}

/// Builds a batch in which each value starts with the record's offset.
fn batch(base: Offset, value_bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: base.0,
        ..BatchSettings::default()
    });
    for offset in base.0..base.0 + RECORDS_PER_ENTRY {
        let mut value = format!("{offset}:").into_bytes();
        value.resize(value_bytes, b'a' + (offset % 26) as u8);
        builder.push(offset, Some(b"key"), Some(&value));
    }
    builder.build().expect("a valid batch")
}

impl Harness {
    pub fn open(dir: &Path, injector: &CrashInjector, salt: u64) -> Result<Harness, Error> {
        let disk = OsDisk::open(dir.join("log")).expect("the directory is accessible");
        let families = RocksColumnFamilies::open(dir.join("families"))?;
        let log_dir = LogDir::open(
            Arc::new(CrashingDisk(disk, injector.clone())),
            Arc::new(CrashingColumnFamilies(families, injector.clone())),
            options(),
            salt,
        )?;
        Ok(Harness { log_dir })
    }

    pub fn create(&self, id: u64) -> Result<(), Error> {
        self.log_dir.create(&[(RaftGroupId(id), vec![PeerId(1)])])
    }

    /// Appends one entry to each group, given as ID and value size, in a single batch. Durable on
    /// return.
    pub fn append(&self, groups: &[(u64, usize)]) -> Result<Vec<(u64, Offset)>, Error> {
        let mut writes = Vec::new();
        let mut staged = Vec::new();
        for (id, value_bytes) in groups {
            let mut log = self.log_dir.groups.start_state(RaftGroupId(*id))?.log;
            let base = log.log_end();
            let header = EntryHeader {
                kind: EntryKind::Batches,
                base_offset: base,
                offset_count: RECORDS_PER_ENTRY,
                max_timestamp_ms: base.0 + RECORDS_PER_ENTRY - 1,
                append_time_ms: None,
            };
            let entry = Entry {
                index: log.last_index().0 + 1,
                term: 1,
                context: header.encode(),
                data: batch(base, *value_bytes),
                ..Entry::default()
            };
            staged.push((*id, base, entry.index));
            let write = GroupWrite {
                entries: vec![entry],
                ..GroupWrite::default()
            };
            log.stage(&write).expect("stage");
            writes.push((RaftGroupId(*id), write));
        }
        self.log_dir.append(&writes)?;
        self.log_dir.log.sync()?;
        self.log_dir.cache_entries(&writes);
        for (id, _, commit) in &staged {
            // A single voter commits its entries immediately. Update the hard state in memory.
            self.log_dir
                .groups
                .start_state(RaftGroupId(*id))?
                .log
                .note_commit(&HardState {
                    term: 1,
                    vote: 1,
                    commit: *commit,
                    ..HardState::default()
                });
        }
        Ok(staged.into_iter().map(|(id, base, _)| (id, base)).collect())
    }

    pub fn checkpoint(&self, id: u64, log_start: Offset) -> Result<Checkpoint, Error> {
        let log = self.log_dir.groups.start_state(RaftGroupId(id))?.log;
        let header = SnapshotHeader {
            next_offset: log.log_end(),
            log_start,
        };
        Ok(Checkpoint {
            base: Default::default(),
            aborted: Vec::new(),
            group: RaftGroupId(id),
            applied: log.last_index(),
            conf_state: log.conf_state(),
            state_machine: Bytes::copy_from_slice(&header.encode()),
        })
    }

    /// Seals the groups, given as ID and log start offset.
    pub fn seal(&self, groups: &[(u64, Offset)]) -> Result<(), Error> {
        let checkpoints: Result<Vec<_>, Error> = groups
            .iter()
            .map(|(id, start)| self.checkpoint(*id, *start))
            .collect();
        let report = seal::committed(&self.log_dir, &checkpoints?)?;
        assert!(report.corrupt.is_empty(), "{:?}", report.corrupt);
        while self.log_dir.release_oldest_segment()? {}
        Ok(())
    }

    /// Compacts all sealed runs of a group, keeping every other entry.
    pub fn halve(&self, id: u64) -> Result<(), Error> {
        let (runs, _) = self.log_dir.groups.sealed_runs(RaftGroupId(id))?;
        rewrite::retain_entries(&self.log_dir, RaftGroupId(id), &runs, is_kept)
    }

    pub fn log_end(&self, id: u64) -> Result<Offset, Error> {
        Ok(self
            .log_dir
            .groups
            .start_state(RaftGroupId(id))?
            .log
            .log_end())
    }

    /// Returns the offsets of all records from `from` onward, and verifies each record's value.
    pub fn offsets(&self, id: u64, from: Offset) -> Result<Vec<i64>, Error> {
        let upto = self.log_end(id)?;
        let mut found = Vec::new();
        let mut at = from;
        while at < upto {
            let range = ReadRange {
                from: at,
                upto,
                max_bytes: 3_000,
            };
            let read = read::records(&self.log_dir, RaftGroupId(id), range)?;
            if read.is_empty() {
                // The caller checks whether records are missing.
                break;
            }
            for batch in split(read) {
                let batch = batch.expect("reads return only whole batches");
                batch
                    .verify_crc()
                    .expect("a read returns the bytes that were written");
                let base = batch.header().base_offset;
                for record in batch.records(1 << 20).expect("records") {
                    let record = record.expect("a whole record");
                    let offset = base + i64::from(record.offset_delta);
                    let value = record.value.unwrap_or_default();
                    assert!(
                        value.starts_with(format!("{offset}:").as_bytes()),
                        "group {id}: wrong record at offset {offset}"
                    );
                    found.push(offset);
                }
                at = Offset(batch.header().next_offset());
            }
        }
        Ok(found)
    }
}

/// Returns true if [`Harness::halve`] keeps the entry at `base`.
pub fn is_kept(base: Offset) -> bool {
    base.0 % (2 * RECORDS_PER_ENTRY) == 0
}
