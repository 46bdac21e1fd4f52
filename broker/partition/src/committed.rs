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
use super::mirror::MirrorState;
use super::producers::{MAX_PRODUCERS, ProducerStates};
use super::restored::{RestoredLog, decode_tiered, encode_tiered};
use bytes::{BufMut, Bytes, BytesMut};
use crc32c::{crc32c, crc32c_append};
use millrace_common::append_times::AppendTimes;
use millrace_common::entry::{EntryHeader, EntryKind, HeaderError, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::{EntryId, Index, Term};
use millrace_share::{MalformedState, ShareCommand, ShareStates};
use millrace_tiered::Manifest;
use millrace_wire::Batch;
use millrace_wire::batch::{self, split};
use raft::eraftpb::{Entry, EntryType};
use std::sync::Arc;

/// An inconsistency in this replica's state or log. The replica goes offline.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartitionFault {
    #[error("entry {index}: {error}")]
    UnknownEntry { index: Index, error: HeaderError },
    #[error("entry {index} has term {term}, which cannot be represented as a leader epoch")]
    NoLeaderEpoch { index: Index, term: Term },
    #[error("entry {index} begins at offset {found}, expected {expected}")]
    OffsetGap {
        index: Index,
        expected: Offset,
        found: Offset,
    },
    #[error("the header of entry {index} ends at offset {claimed}, but its batches end at {found}")]
    LengthMismatch {
        index: Index,
        claimed: Offset,
        found: Offset,
    },
    #[error(
        "entry {index} moves the log start to {found}, above the high watermark {high_watermark}"
    )]
    LogStart {
        index: Index,
        found: Offset,
        high_watermark: Offset,
    },
    #[error("entry {index} at byte {position}: {error}")]
    Batch {
        index: Index,
        position: usize,
        error: batch::Error,
    },
    #[error("entry {index}, batch at offset {offset}: {error}")]
    Control {
        index: Index,
        offset: Offset,
        error: ControlBatchError,
    },
    #[error("entry {index}: {error}")]
    Data { index: Index, error: DecodeError },
    #[error("entry {index}: {error}")]
    Share { index: Index, error: MalformedState },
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
    DeleteRecords(Offset),
    LocalStart(Offset),
    Manifest(Box<Manifest>),
    Restore(Box<RestoredLog>),
    Share(ShareCommand),
    MirrorState(Box<MirrorState>),
}

impl EntryContent {
    pub(super) fn read(entry: &Entry) -> Result<EntryContent, PartitionFault> {
        let index = Index(entry.index);
        if entry.entry_type != EntryType::EntryNormal {
            return Ok(EntryContent::Empty);
        }
        let header = EntryHeader::decode(&entry.context);
        let Some(header) = header.map_err(|error| PartitionFault::UnknownEntry { index, error })?
        else {
            return Ok(EntryContent::Empty);
        };
        let invalid = |error| PartitionFault::Data { index, error };
        match header.kind {
            EntryKind::LocalStart => Ok(EntryContent::LocalStart(header.base_offset)),
            EntryKind::Manifest => Manifest::from_bytes(&entry.data)
                .map(|manifest| EntryContent::Manifest(manifest.into()))
                .map_err(|error| invalid(error.into())),
            EntryKind::Restore => RestoredLog::decode(&entry.data)
                .map(|restored| EntryContent::Restore(restored.into()))
                .map_err(invalid),
            EntryKind::Share => ShareCommand::decode(&entry.data)
                .map(EntryContent::Share)
                .map_err(|error| PartitionFault::Share { index, error }),
            EntryKind::LogStart => Ok(EntryContent::LogStart(header.base_offset)),
            EntryKind::DeleteRecords => Ok(EntryContent::DeleteRecords(header.base_offset)),
            EntryKind::MirrorState => MirrorState::decode(&mut Reader::new(&entry.data))
                .map(|state| EntryContent::MirrorState(state.into()))
                .map_err(invalid),
            EntryKind::Batches
            | EntryKind::Mirrored(_)
            | EntryKind::Promote { .. }
            | EntryKind::EndRestore => Ok(EntryContent::Batches {
                header,
                batches: read_batches(index, &header, &entry.data)?,
            }),
        }
    }
}

fn read_batches(
    index: Index,
    header: &EntryHeader,
    data: &Bytes,
) -> Result<Vec<BatchEffect>, PartitionFault> {
    let allows_gaps = matches!(header.kind, EntryKind::Mirrored(_));
    let mut next = header.base_offset;
    let mut batches = Vec::with_capacity(1);
    for batch in split(data.clone()) {
        let batch = batch.map_err(|at| PartitionFault::Batch {
            index,
            position: at.position,
            error: at.error,
        })?;
        let found = Offset(batch.header().base_offset);
        if found < next || (found > next && !allows_gaps) {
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
    let EntryId { term, index } = EntryId::of(entry);
    leader_epoch_of(term).ok_or(PartitionFault::NoLeaderEpoch { index, term })
}

/// The changes made by `apply`, other than advancing the high watermark.
#[derive(Debug, Default)]
pub(super) struct AppliedChanges {
    /// The producers that have batches in the entry.
    pub producer_ids: Vec<i64>,
    /// The number of producers that were forgotten to make room.
    pub evicted_producers: usize,
    pub aborted: Vec<AbortedTransaction>,
    pub is_new_epoch: bool,
    pub is_new_log_start: bool,
    pub is_new_local_start: bool,
    pub is_new_manifest: bool,
    pub is_restore: bool,
    pub share: Option<ShareCommand>,
}

/// The state derived from committed entries. Invariant: `log_start <= local_start <= last_stable
/// <= high_watermark`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CommittedState {
    /// The offset after the last committed record.
    pub high_watermark: Offset,
    pub log_start: Offset,
    /// The highest offset that DeleteRecords was given, which is at most the log start.
    pub deleted_to: Offset,
    /// The first offset that replicas store. `aborted` and `append_times` begin here.
    pub local_start: Offset,
    /// `None` if the partition has never used tiered storage.
    pub manifest: Option<Arc<Manifest>>,
    /// The largest timestamp that was ever appended, or -1.
    pub max_timestamp_ms: i64,
    pub producers: ProducerStates,
    pub epochs: LeaderEpochs,
    pub aborted: AbortedIndex,
    pub append_times: AppendTimes,
    pub shares: ShareStates,
    /// `None` if the partition has never been a mirror.
    pub mirror: Option<Box<MirrorState>>,
}

const VERSION: u8 = 1;

/// Replaces [`VERSION`] to mark a snapshot that has a manifest.
const TIERED_VERSION: u8 = 2;

/// A bit of the version that marks a snapshot with a mirror state.
const MIRROR_FLAG: u8 = 0x80;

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
                (first + error).max(self.local_start)
            })
    }

    /// Returns the offset after the last record in the bucket, or 0.
    pub(super) fn tiered_end(&self) -> Offset {
        let manifest = self.manifest.as_ref();
        manifest.map_or(Offset(0), |manifest| manifest.end_offset())
    }

    /// Returns true if `manifest` may replace the current one.
    pub(super) fn accepts(&self, manifest: &Manifest) -> bool {
        let current = self.manifest.clone().unwrap_or_default();
        manifest.follows(&current, self.log_start) && manifest.end_offset() <= self.last_stable()
    }

    fn advance_log_start(&mut self, offset: Offset, changes: &mut AppliedChanges) {
        if offset > self.log_start {
            self.log_start = offset;
            self.epochs.truncate_from_start(offset);
            changes.is_new_log_start = true;
        }
        self.advance_local_start(offset, changes);
    }

    fn advance_local_start(&mut self, offset: Offset, changes: &mut AppliedChanges) {
        if offset > self.local_start {
            self.local_start = offset;
            self.aborted.truncate_from_start(offset);
            self.append_times.truncate_from_start(offset);
            changes.is_new_local_start = true;
        }
    }

    pub(super) fn apply(&mut self, entry: &Entry) -> Result<AppliedChanges, PartitionFault> {
        let epoch = leader_epoch(entry)?;
        let content = EntryContent::read(entry)?;
        self.check(Index(entry.index), &content)?;

        let mut changes = AppliedChanges {
            is_new_epoch: self.epochs.assign(epoch, self.high_watermark),
            ..AppliedChanges::default()
        };
        match content {
            EntryContent::Empty => {}
            EntryContent::LogStart(offset) => self.advance_log_start(offset, &mut changes),
            EntryContent::DeleteRecords(offset) => {
                self.deleted_to = self.deleted_to.max(offset);
                self.advance_log_start(offset, &mut changes);
            }
            EntryContent::LocalStart(offset) => {
                self.advance_local_start(offset.min(self.tiered_end()), &mut changes);
            }
            // Another manifest was in flight when this one was proposed.
            EntryContent::Manifest(manifest) if !self.accepts(&manifest) => {}
            EntryContent::Manifest(manifest) => {
                if !manifest.has_objects() {
                    self.advance_log_start(self.local_start, &mut changes);
                }
                self.manifest = Some(manifest.into());
                changes.is_new_manifest = true;
            }
            EntryContent::Restore(restored) => {
                self.high_watermark = restored.manifest.end_offset();
                self.manifest = Some(restored.manifest.into());
                self.epochs = restored.epochs;
                self.epochs.assign(epoch, self.high_watermark);
                self.advance_log_start(restored.log_start, &mut changes);
                self.advance_local_start(self.high_watermark, &mut changes);
                (changes.is_new_manifest, changes.is_restore) = (true, true);
            }
            EntryContent::MirrorState(state) => self.mirror = Some(state),
            EntryContent::Share(command) => {
                self.shares.apply(&command);
                changes.share = Some(command);
            }
            EntryContent::Batches { header, batches } => {
                self.apply_batches(&header, &batches, &mut changes);
            }
        }
        Ok(changes)
    }

    fn check(&self, index: Index, content: &EntryContent) -> Result<(), PartitionFault> {
        let high_watermark = self.high_watermark;
        match content {
            EntryContent::Batches { header, .. } if header.base_offset != high_watermark => {
                Err(PartitionFault::OffsetGap {
                    index,
                    expected: high_watermark,
                    found: header.base_offset,
                })
            }
            EntryContent::Restore(_) if high_watermark > Offset(0) => {
                Err(PartitionFault::OffsetGap {
                    index,
                    expected: high_watermark,
                    found: Offset(0),
                })
            }
            EntryContent::LogStart(found) | EntryContent::DeleteRecords(found)
                if *found > high_watermark =>
            {
                Err(PartitionFault::LogStart {
                    index,
                    found: *found,
                    high_watermark,
                })
            }
            _ => Ok(()),
        }
    }

    fn apply_batches(
        &mut self,
        header: &EntryHeader,
        batches: &[BatchEffect],
        changes: &mut AppliedChanges,
    ) {
        // If the source has deleted offsets before they were copied, the markers of the open
        // transactions may be among them. The records of those transactions are deleted below.
        if let EntryKind::Mirrored(progress) = header.kind
            && progress.log_start > header.base_offset
        {
            self.producers.clear();
        }

        for batch in batches {
            self.apply_effect(batch, changes);
        }
        self.high_watermark = header.next_offset();
        changes.evicted_producers = self.producers.forget(self.high_watermark, MAX_PRODUCERS);
        self.max_timestamp_ms = self.max_timestamp_ms.max(header.max_timestamp_ms);
        if let Some(time_ms) = header.append_time_ms {
            self.append_times
                .record(header.base_offset, header.next_offset(), time_ms);
        }

        MirrorState::apply(&mut self.mirror, header);
        match header.kind {
            EntryKind::Mirrored(progress) => {
                self.advance_log_start(progress.log_start.min(self.high_watermark), changes);
            }
            // Both clusters may have assigned the same producer IDs. A local producer's first batch
            // could otherwise be dropped as a duplicate of a mirrored or restored one.
            EntryKind::Promote { .. } | EntryKind::EndRestore => self.producers.clear(),
            _ => {}
        }
    }

    /// Prepares for imported records that begin at `start`, because the leader had no earlier ones.
    /// Returns false if that would drop records which are, or may be, in the bucket.
    pub(super) fn start_import_at(&mut self, start: Offset) -> bool {
        let changes = &mut AppliedChanges::default();
        if start <= self.local_start.max(self.tiered_end()) {
            self.advance_local_start(start, changes);
            return true;
        }
        if self
            .manifest
            .as_ref()
            .is_some_and(|manifest| manifest.has_objects())
        {
            return false;
        }

        // The markers of the open transactions may be among the missing records.
        if start > self.high_watermark {
            self.producers.clear();
            self.high_watermark = start;
        }
        self.advance_log_start(start, changes);
        true
    }

    /// Applies a committed batch that was imported into a run, without its raft entry.
    pub(super) fn apply_imported(
        &mut self,
        batch: &Batch,
        now_ms: i64,
    ) -> Result<(), ControlBatchError> {
        let header = batch.header();
        let base_offset = Offset(header.base_offset);
        if base_offset < self.high_watermark {
            return Ok(());
        }

        // A mirror's batches have the epochs of its source.
        if self.mirror.is_none() {
            self.epochs.assign(header.leader_epoch.max(0), base_offset);
        }
        let effect = effect_of(batch, base_offset, header.max_timestamp_ms)?;
        self.apply_effect(&effect, &mut AppliedChanges::default());

        self.high_watermark = Offset(header.next_offset());
        self.producers.forget(self.high_watermark, MAX_PRODUCERS);
        self.max_timestamp_ms = self.max_timestamp_ms.max(header.max_timestamp_ms);
        if header.max_timestamp_ms < 0 {
            self.append_times
                .record(base_offset, self.high_watermark, now_ms);
        }
        // The import has stored the aborted transactions along with their markers.
        self.aborted.truncate_from_start(self.high_watermark);
        Ok(())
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
    /// the body. The share groups take the end of the body.
    ///
    /// With `base_end`, it omits the producers in the base that ends at that offset.
    pub(super) fn encode(&self, base_end: Option<Offset>) -> Bytes {
        let header = SnapshotHeader {
            next_offset: self.high_watermark,
            log_start: self.local_start,
        }
        .encode();
        let mut version = VERSION;
        let mut body = BytesMut::new();
        if let Some(manifest) = &self.manifest {
            version = TIERED_VERSION;
            encode_tiered(self.log_start, manifest, &mut body);
        }
        if let Some(mirror) = &self.mirror {
            version |= MIRROR_FLAG;
            body.put_slice(&mirror.encode());
        }
        body.put_i64(self.deleted_to.0);
        body.put_i64(self.max_timestamp_ms);
        self.producers.encode(base_end, &mut body);
        self.epochs.encode(&mut body);
        self.aborted.encode(&mut body);

        let shares = self.shares.encode();
        if !shares.is_empty() || !self.append_times.ranges().is_empty() {
            append_times::encode(&self.append_times, &mut body);
            body.put_slice(&shares);
        }

        let mut out = BytesMut::with_capacity(header.len() + 1 + 4 + body.len());
        out.put_slice(&header);
        out.put_u8(version);
        out.put_u32(crc32c_append(crc32c(&header), &body));
        out.put_slice(&body);
        out.freeze()
    }

    /// Decodes a snapshot, or a checkpoint together with its `base`.
    pub(super) fn decode(bytes: &[u8], base: &[u8]) -> Result<CommittedState, DecodeError> {
        let (mut committed, base_end) = CommittedState::decode_without_base(bytes)?;
        if let Some(end) = base_end {
            committed.producers.add_base(base, end)?;
        }

        // The producers' offsets must agree with the high watermark.
        let producer_offsets = [
            committed.producers.first_unstable(),
            committed.producers.last_offset(),
            committed
                .aborted
                .entries()
                .last()
                .map(|last| last.last_offset),
        ];
        let mut producer_offsets = producer_offsets.into_iter().flatten();
        if let Some(offset) = producer_offsets.find(|offset| *offset >= committed.high_watermark) {
            let reason = "must be below the high watermark";
            return Err(Reader::new(bytes).invalid("producer offset", offset.0, reason));
        }
        Ok(committed)
    }

    /// Also returns the end of the base whose producers are missing from the state, if any.
    pub(super) fn decode_without_base(
        bytes: &[u8],
    ) -> Result<(CommittedState, Option<Offset>), DecodeError> {
        let mut reader = Reader::new(bytes);
        let high_watermark = Offset(reader.i64("high watermark")?);
        let local_start = Offset(reader.i64("log start")?);

        let mirror_flag = reader.rest().first().map_or(0, |byte| byte & MIRROR_FLAG);
        let is_tiered = reader.rest().first() == Some(&(TIERED_VERSION | mirror_flag));
        let version = if is_tiered { TIERED_VERSION } else { VERSION };
        reader.version("partition state", version | mirror_flag)?;
        let stored = reader.u32("checksum")?;
        let computed = crc32c_append(crc32c(&bytes[..SnapshotHeader::LEN]), reader.rest());
        if stored != computed {
            return Err(DecodeError::Checksum { stored, computed });
        }

        let (log_start, manifest) = if is_tiered {
            let (log_start, manifest) = decode_tiered(&mut reader)?;
            (log_start, Some(Arc::new(manifest)))
        } else {
            (local_start, None)
        };
        if ![Offset(0), log_start, local_start, high_watermark].is_sorted() {
            return Err(reader.invalid(
                "log start",
                log_start.0,
                "must be between 0 and the high watermark",
            ));
        }
        let mirror = match mirror_flag {
            0 => None,
            _ => Some(Box::new(MirrorState::decode(&mut reader)?)),
        };

        let deleted_to = Offset(reader.i64("deleted offset")?);
        let max_timestamp_ms = reader.i64("max timestamp")?;
        let (producers, base_end) = ProducerStates::decode(&mut reader)?;
        let committed = CommittedState {
            high_watermark,
            log_start,
            local_start,
            manifest,
            mirror,
            deleted_to,
            max_timestamp_ms,
            producers,
            epochs: LeaderEpochs::decode(&mut reader)?,
            aborted: AbortedIndex::decode(&mut reader)?,
            append_times: append_times::decode(&mut reader)?,
            shares: ShareStates::decode(reader.rest())?,
        };
        Ok((committed, base_end))
    }
}
