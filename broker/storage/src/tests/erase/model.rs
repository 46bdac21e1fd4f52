//! A log directory with an eraser, a controlled clock, and a model of which record values must be
//! readable and which must be in no file.

use crate::Error;
use crate::column_families::ColumnFamilies as _;
use crate::disk::Disk as _;
use crate::erase::{Eraser, ErasureHost, VacatePace};
use crate::log_dir::relocate;
use crate::read::{self, ReadRange};
use crate::runs::rewrite;
use crate::seal::{self, Checkpoint, SealScope};
use crate::tests::harness::{Harness, group, options};
use bytes::Bytes;
use millrace_common::entry::{EntryHeader, EntryKind, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite, RaftGroupId};
use millrace_wire::batch::split;
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::{Entry, HardState};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub const DELAY_SECONDS: u64 = 60;
const DELAY: Duration = Duration::from_secs(DELAY_SECONDS);

/// Each record's value starts with this text and a unique number of six digits.
const VALUE_PREFIX: &str = "value#";

/// The timestamp at offset 0. It decreases by one with each offset.
pub const FIRST_TIMESTAMP_MS: i64 = 1_000_000;

pub struct FakeHost {
    pub harness: Harness,
    pub stopped: BTreeSet<RaftGroupId>,
    pub deleted_to: BTreeMap<RaftGroupId, Offset>,
    /// How often the eraser has asked about a replica.
    pub lookups: Cell<usize>,
    /// The pace of each call to vacate a segment.
    pub requested_paces: RefCell<Vec<VacatePace>>,
    reported_starts: RefCell<BTreeSet<(RaftGroupId, Offset)>>,
}

impl FakeHost {
    fn try_vacate(&self) -> Result<bool, Error> {
        let log_dir = &self.harness.log_dir;
        if log_dir.log.has_indexed_segments() {
            return self.harness.copy_out(SealScope::All).map(|()| true);
        }
        let checkpoints = self.checkpoints(seal::groups_pinning_oldest_segment(log_dir));
        let sealed = seal::throttled(log_dir, &checkpoints, SealScope::OlderHalf, &mut |_| ())?;
        let stuck: Vec<RaftGroupId> = checkpoints
            .iter()
            .filter(|checkpoint| log_dir.groups.has_nothing_to_seal(checkpoint))
            .map(|checkpoint| checkpoint.group)
            .collect();
        let relocated = relocate::tails(log_dir, &stuck, &mut |_| ())?;
        while log_dir.release_oldest_segment()? {}
        Ok(sealed.truncated + relocated.groups > 0)
    }
}

impl ErasureHost for FakeHost {
    fn is_running(&self, id: RaftGroupId) -> bool {
        self.lookups.set(self.lookups.get() + 1);
        self.harness.log_dir.groups.get(id).is_ok() && !self.stopped.contains(&id)
    }

    fn take_log_start_moved(&self) -> bool {
        let starts: BTreeSet<_> = self
            .harness
            .log_dir
            .groups
            .ids()
            .into_iter()
            .filter(|id| !self.stopped.contains(id))
            .map(|id| (id, self.harness.checkpoint(id.0).log_start()))
            .chain(self.deleted_to.clone())
            .filter(|(_, start)| *start > Offset(0))
            .collect();
        let before = self.reported_starts.replace(starts.clone());
        !starts.is_subset(&before)
    }

    fn checkpoints(&self, ids: Vec<RaftGroupId>) -> Vec<Checkpoint> {
        let checkpoint = |id: RaftGroupId| {
            if self.stopped.contains(&id) {
                self.harness
                    .log_dir
                    .groups
                    .stored_checkpoint(id)
                    .expect("row")
            } else {
                self.harness.checkpoint(id.0)
            }
        };
        ids.into_iter().map(checkpoint).collect()
    }

    fn vacate_oldest_segment(&self, pace: VacatePace) -> bool {
        self.requested_paces.borrow_mut().push(pace);
        self.try_vacate().unwrap_or(false)
    }

    fn deleted_to(&self, id: RaftGroupId) -> Offset {
        self.deleted_to.get(&id).copied().unwrap_or_default()
    }

    fn throttle(&self, _bytes: u64) {}

    fn empty_trash(&self, _is_urgent: bool) -> Result<bool, Error> {
        Ok(true)
    }
}

pub struct ErasureModel {
    pub host: FakeHost,
    eraser: Eraser,
    now_ms: i64,
    next_value: u64,
    /// The value at each group and offset.
    kept: BTreeMap<(u64, i64), u64>,
    /// The time at which each value was removed.
    removed: BTreeMap<u64, i64>,
}

impl ErasureModel {
    /// Creates the groups 1 to 3, in a log that recycles its segments.
    pub fn new() -> ErasureModel {
        let mut options = options();
        options.log.spare_segments = 4;
        let harness = Harness::with(options);
        harness.create(&[1, 2, 3]);
        ErasureModel {
            eraser: Eraser::new(&harness.log_dir, DELAY, 0),
            host: FakeHost {
                harness,
                stopped: BTreeSet::new(),
                deleted_to: BTreeMap::new(),
                lookups: Cell::new(0),
                requested_paces: RefCell::default(),
                reported_starts: RefCell::default(),
            },
            now_ms: 0,
            next_value: 0,
            kept: BTreeMap::new(),
            removed: BTreeMap::new(),
        }
    }

    fn log(&self, id: u64) -> crate::GroupLog {
        let start = self.host.harness.log_dir.groups.start_state(group(id));
        start.expect("the group exists").log
    }

    fn write(&self, id: u64, write: GroupWrite) {
        self.log(id).stage(&write).expect("stage");
        let log_dir = &self.host.harness.log_dir;
        log_dir.append(&[(group(id), write)]).expect("append");
        log_dir.log.sync().expect("sync");
    }

    /// Writes `entry` after the last committed one, in a new term.
    fn write_entry(&self, id: u64, entry: Entry, commits: bool) {
        let state = self.log(id).hard_state();
        let index = state.commit + 1;
        let term = state.term + 1;
        let commit = state.commit + u64::from(commits);
        let write = GroupWrite {
            entries: vec![Entry {
                index,
                term,
                ..entry
            }],
            hard_state: Some(HardState {
                term,
                commit,
                ..state
            }),
            ..GroupWrite::default()
        };
        self.write(id, write);
    }

    /// Builds an entry of two batches with `records` records each.
    fn new_entry(&mut self, id: u64, records: i64, padding: usize) -> Entry {
        let base = self.log(id).log_end();
        let mut data = Vec::new();
        for base_offset in [base.0, base.0 + records] {
            let mut builder = BatchBuilder::new(BatchSettings {
                base_offset,
                ..BatchSettings::default()
            });
            for offset in base_offset..base_offset + records {
                self.next_value += 1;
                self.kept.insert((id, offset), self.next_value);
                let value = format!("{VALUE_PREFIX}{:06}", self.next_value) + &".".repeat(padding);
                builder.push(FIRST_TIMESTAMP_MS - offset, None, Some(value.as_bytes()));
            }
            data.extend_from_slice(&builder.build().expect("the batch is valid"));
        }
        let header = EntryHeader {
            append_time_ms: None,
            kind: EntryKind::Batches,
            base_offset: base,
            offset_count: 2 * records,
            max_timestamp_ms: FIRST_TIMESTAMP_MS - base.0,
        };
        Entry {
            context: header.encode(),
            data: data.into(),
            ..Entry::default()
        }
    }

    fn remove(&mut self, id: u64, from: i64, to: i64) {
        for (_, value) in self.kept.extract_if((id, from)..(id, to), |_, _| true) {
            self.removed.insert(value, self.now_ms);
        }
    }

    pub fn append(&mut self, id: u64, records: i64, padding: usize) {
        let entry = self.new_entry(id, records, padding);
        self.write_entry(id, entry, true);
    }

    /// Appends records that a new leader then overwrites.
    pub fn append_and_truncate(&mut self, id: u64) {
        let end = self.log(id).log_end();
        let entry = self.new_entry(id, 1, 10);
        self.write_entry(id, entry, false);
        self.write_entry(id, Entry::default(), true);
        self.remove(id, end.0, i64::MAX);
    }

    pub fn advance_log_start(&mut self, id: u64, records: i64) {
        let end = self.log(id).log_end();
        let start = self.host.harness.log_start.entry(group(id)).or_default();
        *start = (*start + records).min(end);
        let start = start.0;
        self.write_entry(id, Entry::default(), true);
        self.remove(id, 0, start);
    }

    /// Installs a snapshot whose log starts beyond all local records.
    pub fn install_snapshot(&mut self, id: u64) {
        let log = self.log(id);
        let start = log.log_end() + 5;
        let index = log.last_index() + 5;
        let header = SnapshotHeader {
            next_offset: start,
            log_start: start,
        };
        let mut snapshot = raft::eraftpb::Snapshot::default();
        snapshot.data = Bytes::copy_from_slice(&header.encode());
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (index.0, log.hard_state().term);
        metadata.set_conf_state(log.conf_state());
        let write = GroupWrite {
            snapshot: Some(snapshot),
            hard_state: Some(HardState {
                commit: index.0,
                ..log.hard_state()
            }),
            ..GroupWrite::default()
        };
        self.write(id, write);
        self.host.harness.log_start.insert(group(id), start);
        self.remove(id, 0, i64::MAX);
    }

    /// Compacts all records out of the newest run.
    pub fn compact(&mut self, id: u64) {
        let log_dir = self.host.harness.log_dir.clone();
        let (runs, _) = log_dir.groups.sealed_runs(group(id)).expect("runs");
        if let Some(run) = runs.last() {
            rewrite::retain_entries(&log_dir, group(id), std::slice::from_ref(run), |_| false)
                .expect("replace");
            self.remove(id, run.base_offset.0, run.next_offset.0);
        }
    }

    pub fn delete(&mut self, id: u64) {
        self.host.harness.log_dir.delete(group(id)).expect("delete");
        self.host.harness.log_start.remove(&group(id));
        self.remove(id, 0, i64::MAX);
    }

    pub fn crash(mut self, seed: u64) -> ErasureModel {
        self.host.harness = self.host.harness.crash(seed).expect("reopen");
        assert!(self.host.harness.log_dir.groups.corrupt().is_empty());
        self.host.reported_starts.take();
        self.eraser = Eraser::new(&self.host.harness.log_dir, DELAY, self.now_ms);
        self
    }

    /// Lets time pass without running the eraser.
    pub fn skip_seconds(&mut self, seconds: u64) {
        self.now_ms += seconds.cast_signed() * 1000;
    }

    pub fn run_seconds(&mut self, seconds: u64) {
        let log_dir = &self.host.harness.log_dir;
        for _ in 0..seconds {
            self.now_ms += 1000;
            let pauses = (0..1000).any(|_| !self.eraser.step(log_dir, &self.host, self.now_ms));
            assert!(pauses, "the pass does not end");
        }
    }

    pub fn pending_seconds(&self) -> u64 {
        let status = self.host.harness.log_dir.erasure.status();
        status.pending_age(self.now_ms).as_secs()
    }

    /// Returns the time since the oldest removal of a value that is still in a file.
    pub fn unerased_seconds(&self) -> Option<u64> {
        let Harness {
            disk,
            column_families,
            ..
        } = &self.host.harness;
        let mut found = Vec::new();
        for name in disk.list().expect("list") {
            found.extend(values_in(&disk.contents(&name).expect("the file exists")));
        }
        for id in column_families.list_runs() {
            found.extend(values_in(&column_families.contents(id)));
        }
        let oldest_ms = found
            .iter()
            .filter_map(|value| self.removed.get(value))
            .min()?;
        Some((self.now_ms - oldest_ms) as u64 / 1000)
    }

    /// Checks that exactly the kept values can be read, each at its offset.
    pub fn check_kept(&self) {
        let harness = &self.host.harness;
        let mut found = BTreeMap::new();
        for id in harness.log_dir.groups.ids() {
            let mut range = ReadRange {
                from: harness.checkpoint(id.0).log_start(),
                upto: harness.log_end(id.0),
                max_bytes: 1 << 20,
            };
            loop {
                let read = read::records(&harness.log_dir, id, range).expect("read");
                if read.is_empty() {
                    break;
                }
                for batch in split(read) {
                    let batch = batch.expect("a whole batch");
                    batch.verify_crc().expect("a valid checksum");
                    for record in batch.records(1 << 20).expect("records") {
                        let record = record.expect("a valid record");
                        let offset = batch.header().base_offset + i64::from(record.offset_delta);
                        if offset >= range.from.0 {
                            let value = record.value.expect("a value");
                            found.insert((id.0, offset), values_in(&value)[0]);
                        }
                    }
                    range.from = Offset(batch.header().next_offset());
                }
            }
        }
        assert_eq!(found, self.kept);
    }
}

fn values_in(bytes: &[u8]) -> Vec<u64> {
    let windows = bytes.windows(VALUE_PREFIX.len() + 6);
    windows
        .filter_map(|window| window.strip_prefix(VALUE_PREFIX.as_bytes()))
        .filter_map(|number| std::str::from_utf8(number).ok()?.parse().ok())
        .collect()
}
