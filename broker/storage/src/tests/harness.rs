//! A test harness: a log directory with one writer and no raft. Entries are written as a leader in
//! term 1 would write them.

use crate::Error;
use crate::column_families::ColumnFamilies as _;
use crate::column_families::fake::FakeColumnFamilies;
use crate::disk::{Disk as _, FakeDisk, UnsyncedWrites};
use crate::import::{self, GroupImport, ImportBatch};
use crate::indexed;
use crate::log::LogOptions;
use crate::log_dir::{LogDir, LogDirOptions};
use crate::read::{self, ReadRange};
use crate::rows::SealedRun;
use crate::runs::close;
use crate::seal::{self, Checkpoint, SealReport, SealScope};
use bytes::Bytes;
use millrace_common::entry::{EntryHeader, EntryKind, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite, PeerId, RaftGroupId};
use millrace_wire::batch::BatchHeader;
use millrace_wire::builder::{BatchBuilder, BatchSettings};
use raft::eraftpb::{Entry, HardState};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) struct Harness {
    pub disk: FakeDisk,
    pub column_families: FakeColumnFamilies,
    pub log_dir: Arc<LogDir>,
    pub log_start: BTreeMap<RaftGroupId, Offset>,
    open_count: u64,
}

pub(super) fn options() -> LogDirOptions {
    LogDirOptions {
        log: LogOptions {
            segment_bytes: 16 << 10,
            spare_segments: 1,
            max_retained_bytes: 0,
        },
        log_budget_bytes: 48 << 10,
        log_limit_bytes: 96 << 10,
        cache_bytes: 8 << 10,
        base_run_bytes: 16 << 10,
        min_free_bytes: 0,
        ..LogDirOptions::default()
    }
}

pub(super) fn group(id: u64) -> RaftGroupId {
    RaftGroupId(id)
}

/// Builds a batch of `records` records. Each value starts with the record's offset, and each
/// timestamp equals the offset.
pub(super) fn batch(base: Offset, records: i64, bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: base.0,
        ..BatchSettings::default()
    });
    for i in 0..records {
        let mut value = format!("{}:", base.0 + i).into_bytes();
        value.resize(value.len().max(bytes), b'.');
        builder.push(base.0 + i, Some(b"key"), Some(&value));
    }
    builder.build().expect("the batch is valid")
}

impl Harness {
    pub fn new() -> Harness {
        Harness::with(options())
    }

    pub fn with(options: LogDirOptions) -> Harness {
        Harness::open(
            FakeDisk::new(),
            FakeColumnFamilies::new(),
            options,
            1,
            BTreeMap::new(),
        )
        .expect("a new directory opens")
    }

    fn open(
        disk: FakeDisk,
        column_families: FakeColumnFamilies,
        options: LogDirOptions,
        open_count: u64,
        log_start: BTreeMap<RaftGroupId, Offset>,
    ) -> Result<Harness, Error> {
        let log_dir = LogDir::open(
            Arc::new(disk.clone()),
            Arc::new(column_families.clone()),
            options,
            open_count,
        )?;
        Ok(Harness {
            disk,
            column_families,
            log_dir: Arc::new(log_dir),
            log_start,
            open_count,
        })
    }

    pub fn create(&self, ids: &[u64]) {
        let new: Vec<_> = ids.iter().map(|id| (group(*id), vec![PeerId(1)])).collect();
        self.log_dir.create(&new).expect("groups can be created");
    }

    /// Changes the disk's capacity so that it has `free_bytes` left.
    pub fn set_free_bytes(&self, free_bytes: u64) {
        self.disk.set_capacity(Some(1 << 30));
        let used = (1 << 30) - self.disk.free_bytes().expect("free space");
        self.disk.set_capacity(Some(used + free_bytes));
    }

    /// Appends one entry, syncs, and returns the entry's base offset.
    pub fn append(&self, id: u64, records: i64, bytes: usize) -> Result<Offset, Error> {
        self.append_unsynced(id, records, bytes)
            .and_then(|base| self.log_dir.log.sync().map(|()| base))
    }

    pub fn append_unsynced(&self, id: u64, records: i64, bytes: usize) -> Result<Offset, Error> {
        let (base, batch) = self.stage(id, records, bytes)?;
        self.log_dir.append(&batch)?;
        self.log_dir.cache_entries(&batch);
        // A single voter commits its entries immediately. Update the hard state in memory.
        let mut log = self.log_dir.groups.start_state(group(id))?.log;
        log.note_commit(&HardState {
            term: 1,
            vote: 1,
            commit: log.last_index().0,
            ..HardState::default()
        });
        Ok(base)
    }

    /// Stages one entry. Returns its base offset and the batch to append.
    pub fn stage(
        &self,
        id: u64,
        records: i64,
        bytes: usize,
    ) -> Result<(Offset, Vec<(RaftGroupId, GroupWrite)>), Error> {
        let mut log = self.log_dir.groups.start_state(group(id))?.log;
        let base = log.log_end();
        let header = EntryHeader {
            kind: EntryKind::Batches,
            base_offset: base,
            offset_count: records,
            max_timestamp_ms: base.0 + records - 1,
            append_time_ms: None,
        };
        let index = log.last_index() + 1;
        let data = batch(base, records, bytes);
        let entry = Entry {
            index: index.0,
            term: 1,
            context: header.encode(),
            data,
            ..Entry::default()
        };
        let write = GroupWrite {
            entries: vec![entry],
            ..GroupWrite::default()
        };
        log.stage(&write).expect("stage");
        Ok((base, vec![(group(id), write)]))
    }

    pub fn checkpoint(&self, id: u64) -> Checkpoint {
        let log = self
            .log_dir
            .groups
            .start_state(group(id))
            .expect("the group exists")
            .log;
        let applied = log.last_index();
        let log_start = self.log_start.get(&group(id)).copied().unwrap_or_default();
        let header = SnapshotHeader {
            next_offset: log.log_end(),
            log_start,
        };
        let machine = Bytes::copy_from_slice(&header.encode());
        Checkpoint {
            aborted: Vec::new(),
            group: group(id),
            applied,
            conf_state: log.conf_state(),
            state_machine: machine,
            base: Default::default(),
        }
    }

    pub fn seal(&self, ids: &[u64]) -> Result<(), Error> {
        let checkpoints: Vec<_> = ids.iter().map(|id| self.checkpoint(*id)).collect();
        self.finish(seal::committed(&self.log_dir, &checkpoints)?)
    }

    /// Like [`Harness::seal`], and then closes the runs.
    pub fn seal_and_close(&self, ids: &[u64]) -> Result<(), Error> {
        self.seal(ids)?;
        ids.iter()
            .try_for_each(|id| close::below(&self.log_dir, group(*id), Offset(i64::MAX)))
    }

    pub fn import(&self, id: u64, batch: ImportBatch) -> Result<(), Error> {
        let import = GroupImport {
            group: self.log_dir.groups.get(group(id))?,
            batch,
            purged_to: None,
        };
        import::store(&self.log_dir, &[import]).remove(0)
    }

    /// Like [`Harness::seal`], but creates indexed runs.
    pub fn index(&self, ids: &[u64]) -> Result<(), Error> {
        let checkpoints: Vec<_> = ids.iter().map(|id| self.checkpoint(*id)).collect();
        self.finish(seal::in_place(&self.log_dir, &checkpoints, SealScope::All)?)
    }

    pub fn copy_out(&self, scope: SealScope) -> Result<(), Error> {
        self.finish(indexed::copy_out_oldest(&self.log_dir, scope, &mut |_| ())?)
    }

    /// Fails if a round has found corruption, and otherwise releases the unneeded segments.
    fn finish(&self, mut report: SealReport) -> Result<(), Error> {
        if let Some((_, error)) = report.corrupt.pop() {
            return Err(error);
        }
        while self.log_dir.release_oldest_segment()? {}
        Ok(())
    }

    /// Simulates a power failure and reopens. Unsynced sectors and unflushed rows survive at
    /// random.
    pub fn crash(self, seed: u64) -> Result<Harness, Error> {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut pick = |below: usize| rng.random_range(0..below);
        let disk = self.disk.crash(UnsyncedWrites::Torn(&mut pick));
        let column_families = self.column_families.crash(&mut pick);
        Harness::open(
            disk,
            column_families,
            self.log_dir.options().clone(),
            self.open_count + 1,
            self.log_start,
        )
    }

    pub fn log_end(&self, id: u64) -> Offset {
        self.log_dir
            .groups
            .start_state(group(id))
            .expect("the group exists")
            .log
            .log_end()
    }

    pub fn read(
        &self,
        id: u64,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> Result<Vec<BatchHeader>, Error> {
        let read = read::records(
            &self.log_dir,
            group(id),
            ReadRange {
                from,
                upto,
                max_bytes,
            },
        )?;
        let mut headers = Vec::new();
        let mut rest = &read[..];
        while !rest.is_empty() {
            let header = BatchHeader::decode(rest).expect("reads return only whole batches");
            assert_eq!(
                &rest[..header.size_bytes],
                &batch(
                    Offset(header.base_offset),
                    i64::from(header.record_count),
                    value_bytes(&header)
                )[..],
                "a read returns the bytes that were written"
            );
            rest = &rest[header.size_bytes..];
            headers.push(header);
        }
        Ok(headers)
    }

    pub fn runs(&self, id: u64) -> Vec<SealedRun> {
        self.log_dir
            .groups
            .sealed_runs(group(id))
            .expect("the group exists")
            .0
    }

    /// Checks that a group's files are exactly those of its runs, with their committed lengths, and
    /// that the closed ones are ingested.
    pub fn check_files(&self, id: u64) {
        let families = &self.column_families;
        let mut files = BTreeSet::from_iter(families.list_runs());
        files.retain(|file| file.group == group(id));

        for run in self.runs(id) {
            if let Some(file) = run.file() {
                let id = run.id(group(id));
                assert!(files.remove(&id), "{run:?} has no file");
                assert_eq!(families.contents(id).len() as u64, file.len, "{run:?}");
                assert_eq!(families.is_ingested(id), !run.is_open(), "{run:?}");
            }
        }
        assert!(files.is_empty(), "{files:?} belong to no run");
    }

    /// Corrupts the sealed entry that starts at `base`.
    pub fn corrupt_entry(&self, id: u64, base: Offset) {
        let mut keys = self.column_families.records().into_iter();
        let key = keys.find(|key| key.run.group == group(id) && key.base == base);
        self.column_families
            .corrupt_record(key.expect("the entry is in a file"));
    }

    /// Reads everything from `from` in steps of `step_bytes`, and checks that the offsets have no
    /// gaps.
    pub fn check_contiguous(&self, id: u64, from: Offset, step_bytes: u64) {
        let end = self.log_end(id);
        let mut at = from;
        while at < end {
            let batches = self
                .read(id, at, end, step_bytes)
                .expect("every offset can be read");
            assert!(
                !batches.is_empty(),
                "group {id}: nothing at {at}, the log ends at {end}"
            );
            for batch in batches {
                let runs = || self.log_dir.groups.sealed_runs(group(id)).expect("runs").0;
                let contains = batch.base_offset <= at.0 && batch.last_offset() >= at.0;
                assert!(
                    contains,
                    "group {id}: {batch:?} at {at}, step {step_bytes}, runs {:?}",
                    runs()
                );
                at = Offset(batch.next_offset());
            }
        }
        assert_eq!(at, end);
    }
}

/// Returns the value size with which [`batch`] built this batch. All its values have the same size.
fn value_bytes(header: &BatchHeader) -> usize {
    for bytes in [0, 100, 1000, 3000, 5000] {
        let candidate = batch(
            Offset(header.base_offset),
            i64::from(header.record_count),
            bytes,
        );
        if candidate.len() == header.size_bytes {
            return bytes;
        }
    }
    panic!("no test writes a batch of this size: {header:?}")
}
