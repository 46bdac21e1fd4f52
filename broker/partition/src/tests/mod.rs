//! Tests of the partition state machine. A fake replica with a log and an applied index drives it
//! in place of raft.

#![allow(clippy::unwrap_used)]

mod appends;
mod eviction;
mod histories;
mod mirrors;
mod rejections;
mod replicas;
mod scripts;
mod share;
mod signals;
mod tiered;
use super::view::RETRY_WINDOW;
use super::*;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{
    BOOTSTRAP_TERM, Index, MergeResult, PeerId, PreparedCommand, StateMachine, Term,
};
use millrace_wire::control::{ControlType, EndMarker};
use millrace_wire::{BatchBuilder, BatchSettings};
use raft::eraftpb::{Entry, Snapshot};
use std::time::Instant;

const NOW_MS: i64 = 1_000_000;

/// The entry size limit of a log with production-sized segments.
const MAX_ENTRY_BYTES: usize = 64 << 20;

fn batch_of(records: usize, settings: BatchSettings) -> Bytes {
    let mut builder = BatchBuilder::new(settings);
    for _ in 0..records {
        builder.push(NOW_MS, Some(b"key"), Some(b"value"));
    }
    builder.build().unwrap()
}

fn plain(records: usize) -> Bytes {
    batch_of(records, BatchSettings::default())
}

fn idempotent(producer_id: i64, epoch: i16, sequence: i32, records: usize) -> Bytes {
    batch_of(
        records,
        BatchSettings {
            producer_id,
            producer_epoch: epoch,
            base_sequence: sequence,
            ..BatchSettings::default()
        },
    )
}

fn transactional(producer_id: i64, epoch: i16, sequence: i32, records: usize) -> Bytes {
    batch_of(
        records,
        BatchSettings {
            producer_id,
            producer_epoch: epoch,
            base_sequence: sequence,
            is_transactional: true,
            ..BatchSettings::default()
        },
    )
}

fn marker(producer_id: i64, epoch: i16, kind: ControlType) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings {
        producer_id,
        producer_epoch: epoch,
        is_transactional: true,
        is_control: true,
        ..BatchSettings::default()
    });
    let value = EndMarker {
        coordinator_epoch: 0,
    };
    builder.push(NOW_MS, Some(&kind.encode_key()), Some(&value.encode()));
    builder.build().unwrap()
}

fn append(batches: Bytes) -> Command {
    append_of(AppendOrigin::Client, batches, NOW_MS)
}

fn append_marker(batches: Bytes) -> Command {
    let origin = AppendOrigin::TransactionMarkers {
        transaction_version: 1,
    };
    append_of(origin, batches, NOW_MS)
}

fn append_of(origin: AppendOrigin, batches: Bytes, now_ms: i64) -> Command {
    let append = Append::new(batches, now_ms, origin, &TopicConfig::default());
    Command::Append(append.unwrap())
}

fn delete_to(offset: i64) -> Command {
    Command::SetLogStart(SetLogStart {
        offset: Some(Offset(offset)),
    })
}

/// A replica and its log. `log[i]` has raft index `i + 1`.
struct Replica {
    partition: Partition,
    log: Vec<Entry>,
    applied: usize,
    term: Term,
    /// Whether commands are merged into the open entry, as they are when queued together.
    coalesce: bool,
    open_entry: Option<(Bytes, Vec<Bytes>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    At(Index, Output),
    After(Index, Output),
    Done(Output),
}

impl Replica {
    fn new(config: TopicConfig) -> Replica {
        Replica::with_max_entry_bytes(config, MAX_ENTRY_BYTES)
    }

    fn with_max_entry_bytes(config: TopicConfig, max_entry_bytes: usize) -> Replica {
        Replica {
            partition: Partition::new(config, max_entry_bytes),
            log: Vec::new(),
            applied: 0,
            term: Term::ZERO,
            coalesce: false,
            open_entry: None,
        }
    }

    /// Returns a leader whose log contains only its own empty entry.
    fn leader() -> Replica {
        let mut replica = Replica::new(TopicConfig::default());
        replica.lead(1);
        replica
    }

    fn lead(&mut self, epoch: u64) {
        self.propose();
        self.term = BOOTSTRAP_TERM + 1 + epoch;
        self.partition
            .become_leader(self.term, self.log[self.applied..].iter().cloned());
        // Expire the retry window that a leader change opens.
        if let Some(long_ago) = Instant::now().checked_sub(RETRY_WINDOW) {
            self.partition
                .view()
                .record_retriable_rejection_at(long_ago);
        }
        self.push(Bytes::new(), Bytes::new());
    }

    fn push(&mut self, context: Bytes, data: Bytes) -> Index {
        let index = self.log.len() as u64 + 1;
        self.log.push(Entry {
            term: self.term.0,
            index,
            context,
            data,
            ..Entry::default()
        });
        Index(index)
    }

    fn submit(&mut self, command: Command) -> Result<Outcome, PartitionRejection> {
        let mut command = command;
        if let Some((header, parts)) = &mut self.open_entry {
            match self.partition.merge(self.term, command) {
                MergeResult::Merged {
                    context,
                    data,
                    output,
                } => {
                    *header = context;
                    parts.push(data);
                    return Ok(Outcome::At(Index(self.log.len() as u64 + 1), output));
                }
                MergeResult::Rejected(rejection) => return Err(rejection),
                MergeResult::Separate(apart) => command = apart,
            }
        }
        self.propose();
        Ok(match self.partition.prepare(self.term, command)? {
            PreparedCommand::Entry {
                context,
                data,
                output,
            } => {
                let index = self.log.len() as u64 + 1;
                self.open_entry = Some((context, vec![data]));
                if !(self.coalesce && self.partition.can_merge()) {
                    self.propose();
                }
                Outcome::At(Index(index), output)
            }
            PreparedCommand::After { index, output } => Outcome::After(index, output),
            PreparedCommand::Done(output) => Outcome::Done(output),
        })
    }

    /// Proposes the open entry, if any. Must be called before any operation other than `submit`.
    fn propose(&mut self) {
        if let Some((context, mut parts)) = self.open_entry.take() {
            let data = match parts.len() {
                1 => parts.remove(0),
                _ => parts.concat().into(),
            };
            let index = self.push(context, data);
            self.partition.proposed(self.term, index);
        }
    }

    fn apply_to(&mut self, applied: usize) {
        for entry in &self.log[self.applied..applied] {
            self.partition.apply(entry).unwrap();
        }
        self.applied = applied;
    }

    fn apply_all(&mut self) {
        self.propose();
        self.apply_to(self.log.len());
    }

    fn follow(&mut self) {
        self.propose();
        self.partition.become_follower(self.term, PeerId(2));
    }

    /// Drops all unapplied entries.
    fn truncate(&mut self) {
        self.log.truncate(self.applied);
    }

    fn positions(&self) -> (i64, i64, i64, i64) {
        let p = self.partition.view().positions();
        (
            p.log_start.0,
            p.last_stable.0,
            p.high_watermark.0,
            p.log_end.0,
        )
    }

    fn snapshot(&mut self) -> Bytes {
        self.partition.snapshot().unwrap()
    }
}

fn restored(bytes: &[u8]) -> Partition {
    let mut partition = Partition::new(TopicConfig::default(), MAX_ENTRY_BYTES);
    partition
        .restore(&Snapshot {
            data: Bytes::copy_from_slice(bytes),
            ..Snapshot::default()
        })
        .unwrap();
    partition
}

fn offsets(outcome: &Outcome) -> (i64, i64) {
    let (Outcome::At(_, output) | Outcome::After(_, output) | Outcome::Done(output)) = outcome;
    let Output::Appended(appended) = output else {
        panic!("not an append: {outcome:?}");
    };
    (appended.base_offset.0, appended.last_offset.0)
}
