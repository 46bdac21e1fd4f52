//! The committed state of a partition and its snapshot format. Every replica derives the same state
//! from the same committed entries, except that it may forget other idle producers.
//!
//! **Invariant:** this code never reads a clock, rejects a client request, or depends on which
//! replica is the leader.

use super::aborted::{AbortedIndex, AbortedTransaction};
use super::append_times;
use super::batch_effect::{BatchEffect, ControlBatchError, effect_of};
use super::codec::{DecodeError, Reader};
use super::epochs::{LeaderEpochs, leader_epoch_of};
use super::producers::ProducerStates;
use bytes::{BufMut, Bytes, BytesMut};
use crc32c::{crc32c, crc32c_append};
use millrace_common::append_times::AppendTimes;
use millrace_common::entry::{EntryHeader, EntryKind, HeaderError, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::injected::{self, InjectedBug};
use millrace_wire::batch::{self, split};
use raft::eraftpb::{Entry, EntryType};

/// An inconsistency in this replica's state or log. The replica goes offline.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartitionFault {
    #[error("entry {index}: {error}")]
    UnknownEntry { index: u64, error: HeaderError },
    #[error("entry {index} has term {term}, which cannot be represented as a leader epoch")]
    NoLeaderEpoch { index: u64, term: u64 },
    #[error("entry {index} begins at offset {found}, expected {expected}")]
    OffsetGap {
        index: u64,
        expected: Offset,
        found: Offset,
    },
    #[error("the header of entry {index} ends at offset {claimed}, but its batches end at {found}")]
    LengthMismatch {
        index: u64,
        claimed: Offset,
        found: Offset,
    },
    #[error(
        "entry {index} moves the log start to {found}, above the high watermark {high_watermark}"
    )]
    LogStart {
        index: u64,
        found: Offset,
        high_watermark: Offset,
    },
    #[error("entry {index} at byte {position}: {error}")]
    Batch {
        index: u64,
        position: usize,
        error: batch::Error,
    },
    #[error("entry {index}, batch at offset {offset}: {error}")]
    Control {
        index: u64,
        offset: Offset,
        error: ControlBatchError,
    },
    #[error("invalid partition snapshot: {0}")]
    Snapshot(#[from] DecodeError),
}

/// The decoded payload of a raft entry.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum EntryContent {
    /// An entry without partition data: a new leader's empty entry or a membership change.
    Empty,
    Batches {
        header: EntryHeader,
        batches: Vec<BatchEffect>,
    },
    LogStart(Offset),
}

impl EntryContent {
    pub(super) fn read(entry: &Entry) -> Result<EntryContent, PartitionFault> {
        let index = entry.index;
        if entry.entry_type != EntryType::EntryNormal {
            return Ok(EntryContent::Empty);
        }
        let header = EntryHeader::decode(&entry.context);
        let Some(header) = header.map_err(|error| PartitionFault::UnknownEntry { index, error })?
        else {
            return Ok(EntryContent::Empty);
        };
        match header.kind {
            EntryKind::LogStart => Ok(EntryContent::LogStart(header.base_offset)),
            EntryKind::Batches => Ok(EntryContent::Batches {
                header,
                batches: read_batches(index, &header, &entry.data)?,
            }),
        }
    }
}

fn read_batches(
    index: u64,
    header: &EntryHeader,
    data: &Bytes,
) -> Result<Vec<BatchEffect>, PartitionFault> {
    let mut next = header.base_offset;
    let mut batches = Vec::with_capacity(1);
    for batch in split(data.clone()) {
        let batch = batch.map_err(|at| PartitionFault::Batch {
            index,
            position: at.position,
            error: at.error,
        })?;
        let found = Offset(batch.header().base_offset);
        if found != next {
            return Err(PartitionFault::OffsetGap {
                index,
                expected: next,
                found,
            });
        }
        let effect = effect_of(&batch, found, batch.header().max_timestamp_ms);
        batches.push(effect.map_err(|error| PartitionFault::Control {
            index,
            offset: found,
            error,
        })?);
        next = Offset(batch.header().next_offset());
    }
    if next != header.next_offset() {
        return Err(PartitionFault::LengthMismatch {
            index,
            claimed: header.next_offset(),
            found: next,
        });
    }
    Ok(batches)
}

pub(super) fn leader_epoch(entry: &Entry) -> Result<i32, PartitionFault> {
    leader_epoch_of(entry.term).ok_or(PartitionFault::NoLeaderEpoch {
        index: entry.index,
        term: entry.term,
    })
}

/// The changes made by `apply`, other than advancing the high watermark.
#[derive(Debug, Default)]
pub(super) struct AppliedChanges {
    /// The producers that have batches in the entry.
    pub producer_ids: Vec<i64>,
    pub aborted: Vec<AbortedTransaction>,
    pub is_new_epoch: bool,
    pub is_new_log_start: bool,
}

/// The state derived from committed entries. Invariant: `log_start <= last_stable <=
/// high_watermark`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CommittedState {
    /// The offset after the last committed record.
    pub high_watermark: Offset,
    pub log_start: Offset,
    /// The largest timestamp that was ever appended, or -1.
    pub max_timestamp_ms: i64,
    pub producers: ProducerStates,
    pub epochs: LeaderEpochs,
    pub aborted: AbortedIndex,
    pub append_times: AppendTimes,
}

const VERSION: u8 = 1;

impl CommittedState {
    pub(super) fn empty() -> CommittedState {
        CommittedState {
            max_timestamp_ms: -1,
            ..CommittedState::default()
        }
    }

    /// Returns the last stable offset, below which every transaction has ended. It is never below
    /// the log start, even if an open transaction began there.
    pub(super) fn last_stable(&self) -> Offset {
        let error = i64::from(injected::is_active(InjectedBug::LastStableOffByOne));
        self.producers
            .first_unstable()
            .map_or(self.high_watermark, |first| {
                (first + error).max(self.log_start)
            })
    }

    pub(super) fn apply(&mut self, entry: &Entry) -> Result<AppliedChanges, PartitionFault> {
        let epoch = leader_epoch(entry)?;
        let content = EntryContent::read(entry)?;
        self.check(entry.index, &content)?;
        let mut changes = AppliedChanges {
            is_new_epoch: self.epochs.assign(epoch, self.high_watermark),
            ..AppliedChanges::default()
        };
        match content {
            EntryContent::Empty => {}
            EntryContent::LogStart(offset) => {
                if offset > self.log_start {
                    self.log_start = offset;
                    self.epochs.truncate_from_start(offset);
                    self.aborted.truncate_from_start(offset);
                    self.append_times.truncate_from_start(offset);
                    changes.is_new_log_start = true;
                }
            }
            EntryContent::Batches { header, batches } => {
                for batch in &batches {
                    self.apply_effect(batch, &mut changes);
                }
                self.high_watermark = header.next_offset();
                self.max_timestamp_ms = self.max_timestamp_ms.max(header.max_timestamp_ms);
                if let Some(time_ms) = header.append_time_ms {
                    self.append_times
                        .record(header.base_offset, header.next_offset(), time_ms);
                }
            }
        }
        Ok(changes)
    }

    fn check(&self, index: u64, content: &EntryContent) -> Result<(), PartitionFault> {
        let high_watermark = self.high_watermark;
        match content {
            EntryContent::Batches { header, .. } if header.base_offset != high_watermark => {
                Err(PartitionFault::OffsetGap {
                    index,
                    expected: high_watermark,
                    found: header.base_offset,
                })
            }
            EntryContent::LogStart(found) if *found > high_watermark => {
                Err(PartitionFault::LogStart {
                    index,
                    found: *found,
                    high_watermark,
                })
            }
            _ => Ok(()),
        }
    }

    fn apply_effect(&mut self, batch: &BatchEffect, changes: &mut AppliedChanges) {
        match batch {
            BatchEffect::Plain => {}
            BatchEffect::Records(batch) => {
                self.producers.record(batch);
                changes.producer_ids.push(batch.producer_id);
            }
            BatchEffect::Marker(marker) => {
                let started = self.producers.end_transaction(marker);
                changes.producer_ids.push(marker.producer_id);
                if let Some(first_offset) = started
                    && !marker.is_commit
                {
                    let aborted = AbortedTransaction {
                        producer_id: marker.producer_id,
                        first_offset,
                        last_offset: marker.offset,
                        last_stable: self.producers.first_unstable().unwrap_or(marker.offset + 1),
                    };
                    self.aborted.push(aborted);
                    changes.aborted.push(aborted);
                }
            }
        }
    }

    /// Encodes a snapshot: the snapshot header, a version byte, a CRC-32C of header and body, and
    /// the body.
    pub(super) fn encode(&self) -> Bytes {
        let header = SnapshotHeader {
            next_offset: self.high_watermark,
            log_start: self.log_start,
        }
        .encode();
        let mut body = BytesMut::new();
        body.put_i64(self.max_timestamp_ms);
        self.producers.encode(&mut body);
        self.epochs.encode(&mut body);
        self.aborted.encode(&mut body);
        append_times::encode(&self.append_times, &mut body);
        let mut out = BytesMut::with_capacity(header.len() + 1 + 4 + body.len());
        out.put_slice(&header);
        out.put_u8(VERSION);
        out.put_u32(crc32c_append(crc32c(&header), &body));
        out.put_slice(&body);
        out.freeze()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<CommittedState, DecodeError> {
        let mut reader = Reader::new(bytes);
        let high_watermark = Offset(reader.i64("high watermark")?);
        let log_start = Offset(reader.i64("log start")?);
        reader.version("partition state", VERSION)?;
        let stored = reader.u32("checksum")?;
        let computed = crc32c_append(crc32c(&bytes[..SnapshotHeader::LEN]), reader.rest());
        if stored != computed {
            return Err(DecodeError::Checksum { stored, computed });
        }
        if log_start < Offset(0) || log_start > high_watermark {
            return Err(reader.invalid(
                "log start",
                log_start.0,
                "must be between 0 and the high watermark",
            ));
        }
        let committed = CommittedState {
            high_watermark,
            log_start,
            max_timestamp_ms: reader.i64("max timestamp")?,
            producers: ProducerStates::decode(&mut reader)?,
            epochs: LeaderEpochs::decode(&mut reader)?,
            aborted: AbortedIndex::decode(&mut reader)?,
            append_times: append_times::decode(&mut reader)?,
        };
        reader.expect_end()?;
        let producer_offsets = [
            committed.producers.first_unstable(),
            committed.producers.last_offset(),
            committed.aborted.entries().last().map(|t| t.last_offset),
        ];
        if let Some(offset) = producer_offsets
            .into_iter()
            .flatten()
            .find(|o| *o >= high_watermark)
        {
            return Err(reader.invalid(
                "producer offset",
                offset.0,
                "must be below the high watermark",
            ));
        }
        Ok(committed)
    }
}
