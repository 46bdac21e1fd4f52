//! A sole replica on in-memory storage, with a clock that the test sets. It runs the broker's state
//! machine, storage layer and cleanup decisions, without raft or threads.

use crate::cleanup_plan;
use crate::compaction::{self, CompactionParams};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{
    BOOTSTRAP_TERM, GroupLog as _, GroupWrite, PeerId, PreparedCommand, RaftGroupId,
    StateMachine as _, Term,
};
use millrace_partition::{
    Append, AppendOrigin, Command, Partition, Positions, SetLogStart, TopicConfig,
};
use millrace_storage::column_families::fake::FakeColumnFamilies;
use millrace_storage::disk::{FakeDisk, UnsyncedWrites};
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use millrace_storage::read::{self, ReadRange};
use millrace_storage::retention;
use millrace_storage::seal::{self, Checkpoint};
use millrace_wire::batch::split;
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::{Entry, HardState};
use std::collections::HashMap;
use std::sync::Arc;

pub const GROUP: RaftGroupId = RaftGroupId(1);
const MAX_ENTRY_BYTES: usize = 32 << 10;

/// A batch as a consumer finds it.
pub struct ReadBatch {
    pub bytes: u64,
    /// The offsets of its records at or above the log start offset.
    pub offsets: Vec<i64>,
}

pub struct FakeReplica {
    pub now_ms: i64,
    pub config: TopicConfig,
    /// The memory for the cleaner's key map.
    pub buffer_bytes: usize,
    disk: FakeDisk,
    families: FakeColumnFamilies,
    pub log_dir: LogDir,
    partition: Partition,
    term: Term,
    /// All committed entries, for replay after a restart.
    entries: Vec<Entry>,
    delete_horizon_ms: i64,
}

impl FakeReplica {
    pub fn new(config: TopicConfig, base_run_bytes: u64) -> FakeReplica {
        let mut options = LogDirOptions {
            base_run_bytes,
            min_free_bytes: 0,
            ..LogDirOptions::default()
        };
        options.log.segment_bytes = 64 << 10;
        options.log.max_retained_bytes = 0;
        let disk = FakeDisk::new();
        let families = FakeColumnFamilies::new();
        let log_dir = LogDir::open(
            Arc::new(disk.clone()),
            Arc::new(families.clone()),
            options,
            BOOTSTRAP_TERM.0,
        )
        .expect("open");
        log_dir.create(&[(GROUP, vec![PeerId(1)])]).expect("create");
        let mut replica = FakeReplica {
            now_ms: 1_700_000_000_000,
            partition: Partition::new(config.clone(), MAX_ENTRY_BYTES),
            config,
            buffer_bytes: 1 << 20,
            disk,
            families,
            log_dir,
            term: BOOTSTRAP_TERM,
            entries: Vec::new(),
            delete_horizon_ms: 0,
        };
        replica.lead();
        replica
    }

    /// Loses power. Like a follower, the new state machine knows only a snapshot and later entries.
    pub fn restart(&mut self) {
        self.disk = self.disk.crash(UnsyncedWrites::Lost);
        self.families = self.families.crash(&mut |_| 0);
        let options = self.log_dir.options().clone();
        self.log_dir = LogDir::open(
            Arc::new(self.disk.clone()),
            Arc::new(self.families.clone()),
            options,
            self.term.0,
        )
        .expect("reopen");
        let state = self
            .log_dir
            .groups
            .start_state(GROUP)
            .expect("the group exists");
        let config = self.config.clone();
        self.partition = if state.state_machine.is_empty() {
            Partition::new(config, MAX_ENTRY_BYTES)
        } else {
            Partition::from_snapshot_row(config, MAX_ENTRY_BYTES, &state.state_machine)
                .expect("restore")
        };
        for entry in self
            .entries
            .iter()
            .filter(|entry| entry.index > state.applied)
        {
            self.partition.apply(entry).expect("replay");
        }
        self.delete_horizon_ms = 0;
        self.lead();
    }

    /// Appends one batch. Each record is a key and its value size, or `None` for a tombstone.
    pub fn append(&mut self, timestamp_ms: i64, records: &[(u8, Option<usize>)]) {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        for &(key, value_bytes) in records {
            let value = value_bytes.map(|bytes| vec![0u8; bytes]);
            builder.push(timestamp_ms, Some([key].as_slice()), value.as_deref());
        }
        let batch = builder.build().expect("a valid batch");
        let append = Append::new(batch, self.now_ms, AppendOrigin::Client, &self.config);
        self.submit(Command::Append(append.expect("a valid append")));
    }

    pub fn delete_records(&mut self, offset: Offset) {
        self.submit(Command::SetLogStart(SetLogStart {
            offset: Some(offset),
        }));
    }

    /// Seals one run, as the log's budget would.
    pub fn seal(&mut self) {
        let checkpoint = self.checkpoint();
        seal::committed(&self.log_dir, &[checkpoint]).expect("seal");
    }

    pub fn run_retention(&mut self) {
        let positions = self.positions();
        let start = retention::start_offset(
            &self.log_dir,
            GROUP,
            cleanup_plan::retention(&self.config),
            self.now_ms,
            positions.log_start,
            positions.high_watermark,
            self.partition.append_times(),
        );
        if let Some(start) = start.expect("retention") {
            self.delete_records(start);
        }
        let checkpoint = self.checkpoint();
        retention::expire(&self.log_dir, &checkpoint).expect("expire");
    }

    /// Compacts until the cleaner would back off.
    pub fn run_compaction(&mut self) {
        self.run_compaction_beside(&mut |_| {});
    }

    /// Calls `other_work` each time the cleaner has read or written an entry.
    pub fn run_compaction_beside(&mut self, other_work: &mut dyn FnMut(&LogDir)) {
        let checkpoints = [self.checkpoint()];
        let positions = self.positions();
        let log_dir = &self.log_dir;
        let config = &self.config;
        loop {
            let mut params = CompactionParams {
                now_ms: self.now_ms,
                log_start: positions.log_start,
                last_stable: positions.last_stable,
                append_times: self.partition.append_times().clone(),
                delete_horizon_ms: self.delete_horizon_ms,
                buffer_bytes: self.buffer_bytes,
                load_factor: 0.8,
                step_bytes: 8 << 10,
                hash_key: [1, 2],
                is_overdue: false,
            };
            let mut seal_run = || {
                seal::committed(log_dir, &checkpoints)
                    .expect("seal")
                    .truncated
                    > 0
            };
            params.is_overdue =
                cleanup_plan::seal_tail_if_due(log_dir, GROUP, config, &params, &mut seal_run)
                    .expect("seal the tail");
            let report = compaction::compact(
                log_dir,
                GROUP,
                config,
                &params,
                &HashMap::new(),
                &|_, _| Ok(Vec::new()),
                &mut |_| {
                    other_work(log_dir);
                    true
                },
            );
            if report
                .as_ref()
                .is_err_and(compaction::Error::is_interruption)
            {
                continue;
            }
            let Some(report) = report.expect("compact") else {
                return;
            };
            assert!(report.is_complete);
            self.delete_horizon_ms = report.delete_horizon_ms;
            if !report.is_map_full {
                return;
            }
        }
    }

    pub fn positions(&self) -> Positions {
        self.partition.view().positions()
    }

    /// Returns the size that DescribeLogDirs reports.
    pub fn retained_bytes(&self) -> u64 {
        let log_start = self.positions().log_start;
        retention::group_bytes_from(&self.log_dir, GROUP, log_start).expect("size")
    }

    pub fn batches(&self) -> Vec<ReadBatch> {
        let positions = self.positions();
        let mut range = ReadRange {
            from: positions.log_start,
            upto: positions.high_watermark,
            max_bytes: 1 << 20,
        };
        let mut found = Vec::new();
        while range.from < range.upto {
            let read = read::records(&self.log_dir, GROUP, range).expect("read");
            assert!(!read.is_empty(), "a consumer cannot get past {range:?}");
            for batch in split(read).map(|batch| batch.expect("whole batches")) {
                let header = batch.header();
                let offsets = batch
                    .records(1 << 20)
                    .expect("records")
                    .map(|record| i64::from(record.expect("a record").offset_delta))
                    .map(|delta| header.base_offset + delta)
                    .filter(|offset| *offset >= positions.log_start.0)
                    .collect();
                found.push(ReadBatch {
                    bytes: header.size_bytes as u64,
                    offsets,
                });
                range.from = Offset(header.next_offset());
            }
        }
        found
    }

    /// Returns the offsets of the readable records, in order.
    pub fn offsets(&self) -> Vec<i64> {
        self.batches()
            .into_iter()
            .flat_map(|batch| batch.offsets)
            .collect()
    }

    fn lead(&mut self) {
        self.term += 1;
        self.partition.become_leader(self.term, []);
        self.commit(Bytes::new(), Bytes::new());
    }

    fn submit(&mut self, command: Command) {
        let prepared = self.partition.prepare(self.term, command).expect("prepare");
        if let PreparedCommand::Entry { context, data, .. } = prepared {
            let index = self.log().last_index() + 1;
            self.partition.proposed(self.term, index);
            self.commit(context, data);
        }
    }

    fn commit(&mut self, context: Bytes, data: Bytes) {
        let mut log = self.log();
        let term = self.term;
        let index = log.last_index() + 1;
        let entry = Entry {
            term: term.0,
            index: index.0,
            context,
            data,
            ..Entry::default()
        };
        let write = GroupWrite {
            entries: vec![entry.clone()],
            ..GroupWrite::default()
        };
        log.stage(&write).expect("stage");
        self.log_dir.append(&[(GROUP, write)]).expect("append");
        self.log_dir.log.sync().expect("sync");
        log.note_commit(&HardState {
            term: term.0,
            vote: 1,
            commit: index.0,
            ..HardState::default()
        });
        self.partition.apply(&entry).expect("apply");
        self.entries.push(entry);
    }

    fn log(&self) -> millrace_storage::GroupLog {
        self.log_dir
            .groups
            .start_state(GROUP)
            .expect("the group exists")
            .log
    }

    pub fn checkpoint(&mut self) -> Checkpoint {
        let log = self.log();
        Checkpoint {
            group: GROUP,
            applied: log.last_index(),
            conf_state: log.conf_state(),
            state_machine: self.partition.snapshot().expect("snapshot"),
            base: Default::default(),
            aborted: Vec::new(),
        }
    }
}
