//! The leader's uncommitted state: an overlay of proposed entries on top of the committed state. It
//! is discarded when the leader steps down.

use super::batch_effect::BatchEffect;
use super::committed::{CommittedState, EntryContent, PartitionFault, leader_epoch};
use super::epochs::LeaderEpochs;
use super::mirror::MirrorState;
use super::producer::Producer;
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, Term};
use millrace_share::{ShareCommand, ShareStates};
use raft::eraftpb::Entry;
use std::collections::{BTreeSet, HashMap, VecDeque};

/// An entry in the log that is not applied yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct InFlightEntry {
    index: Index,
    next_offset: Offset,
    log_start: Offset,
}

/// The effect of the last `prepare`, applied to the tail if raft accepts the entry.
#[derive(Debug)]
pub(super) enum PendingEntry {
    Batches {
        header: EntryHeader,
        /// The state of each producer in the entry after it is appended.
        producers: Vec<(i64, Producer)>,
        bytes: usize,
        /// Whether further appends may be merged into the entry.
        may_grow: bool,
    },
    /// Batches whose producers this leader has not checked: those of a mirror or an earlier leader.
    Effects {
        header: EntryHeader,
        batches: Vec<BatchEffect>,
    },
    MirrorState(Box<MirrorState>),
    LogStart(Offset),
    LocalStart(Offset),
    /// Any other entry of tiered storage. Only a restore moves the log end.
    Tiered {
        log_end: Offset,
    },
    Share(ShareCommand),
}

#[derive(Debug)]
pub(super) struct UncommittedTail {
    pub term: Term,
    pub leader_epoch: i32,
    pub log_end: Offset,
    /// The log start offset once all in-flight entries are applied.
    pub log_start: Offset,
    /// The highest local start offset that an in-flight entry sets by itself, or 0.
    pub local_start: Offset,
    /// Includes the epochs of in-flight entries and this leader's own epoch.
    pub epochs: LeaderEpochs,
    /// The state of the share groups once all in-flight entries are applied.
    pub shares: ShareStates,
    /// The mirror state once all in-flight entries are applied.
    pub mirror: Option<Box<MirrorState>>,
    /// The index of the last in-flight entry that discards the state of all producers.
    producers_cleared_at: Option<Index>,
    /// The state of each producer with in-flight batches, including those batches.
    producers: HashMap<i64, Producer>,
    /// Ascending in every field. Bounded by raft's limit on uncommitted entries.
    in_flight: VecDeque<InFlightEntry>,
}

impl UncommittedTail {
    /// Builds the tail for the new leader of `term` from the `unapplied` entries in its log.
    pub(super) fn new(
        term: Term,
        leader_epoch: i32,
        committed: &CommittedState,
        unapplied: impl IntoIterator<Item = Entry>,
    ) -> Result<UncommittedTail, PartitionFault> {
        let mut tail = UncommittedTail {
            term,
            leader_epoch,
            log_end: committed.high_watermark,
            log_start: committed.log_start,
            local_start: Offset(0),
            epochs: committed.epochs.clone(),
            shares: committed.shares.clone(),
            mirror: committed.mirror.clone(),
            producers_cleared_at: None,
            producers: HashMap::new(),
            in_flight: VecDeque::new(),
        };
        for entry in unapplied {
            tail.inherit_entry(committed, &entry)?;
        }
        tail.epochs.assign(leader_epoch, tail.log_end);
        Ok(tail)
    }

    fn inherit_entry(
        &mut self,
        committed: &CommittedState,
        entry: &Entry,
    ) -> Result<(), PartitionFault> {
        self.epochs.assign(leader_epoch(entry)?, self.log_end);
        let pending = match EntryContent::read(entry)? {
            EntryContent::Empty | EntryContent::Manifest(_) => return Ok(()),
            EntryContent::LocalStart(offset) => PendingEntry::LocalStart(offset),
            EntryContent::Restore(restored) => PendingEntry::Tiered {
                log_end: restored.manifest.end_offset(),
            },
            EntryContent::LogStart(offset) | EntryContent::DeleteRecords(offset) => {
                PendingEntry::LogStart(offset)
            }
            EntryContent::Share(command) => PendingEntry::Share(command),
            EntryContent::MirrorState(state) => PendingEntry::MirrorState(state),
            EntryContent::Batches { header, batches } => {
                if header.base_offset != self.log_end {
                    return Err(PartitionFault::OffsetGap {
                        index: Index(entry.index),
                        expected: self.log_end,
                        found: header.base_offset,
                    });
                }
                PendingEntry::Effects { header, batches }
            }
        };
        self.push(Index(entry.index), pending, committed);
        Ok(())
    }

    /// Does to the tail what `CommittedState::apply_batches` will do to the committed state.
    fn apply_batches(
        &mut self,
        committed: &CommittedState,
        index: Index,
        header: &EntryHeader,
        batches: &[BatchEffect],
    ) {
        if let EntryKind::Mirrored(progress) = header.kind {
            self.log_start = self.log_start.max(progress.log_start);
            if progress.log_start > header.base_offset {
                self.clear_producers(index);
            }
        }

        for batch in batches {
            self.apply_effect(committed, batch);
        }
        self.log_end = header.next_offset();

        MirrorState::apply(&mut self.mirror, header);
        if matches!(
            header.kind,
            EntryKind::Promote { .. } | EntryKind::EndRestore
        ) {
            self.clear_producers(index);
        }
    }

    fn clear_producers(&mut self, index: Index) {
        self.producers.clear();
        self.producers_cleared_at = Some(index);
    }

    fn apply_effect(&mut self, committed: &CommittedState, batch: &BatchEffect) {
        let producer_id = match batch {
            BatchEffect::Plain => return,
            BatchEffect::Records(batch) => batch.producer_id,
            BatchEffect::Marker(marker) => marker.producer_id,
        };
        let mut producer = self
            .producers
            .remove(&producer_id)
            .unwrap_or_else(|| self.committed_producer(committed, producer_id));
        match batch {
            BatchEffect::Plain => {}
            BatchEffect::Records(batch) => producer.record(batch),
            BatchEffect::Marker(marker) => {
                producer.end_transaction(marker);
            }
        }
        self.producers.insert(producer_id, producer);
    }

    /// Returns the producer's state, including its in-flight batches.
    pub(super) fn producer(&self, committed: &CommittedState, producer_id: i64) -> Producer {
        self.producers
            .get(&producer_id)
            .cloned()
            .unwrap_or_else(|| self.committed_producer(committed, producer_id))
    }

    fn committed_producer(&self, committed: &CommittedState, producer_id: i64) -> Producer {
        committed
            .producers
            .get(producer_id)
            .filter(|_| self.producers_cleared_at.is_none())
            .cloned()
            .unwrap_or_else(Producer::unknown)
    }

    /// Returns the producers that have an open transaction once all in-flight entries are applied.
    pub(super) fn in_transaction(&self, committed: &CommittedState) -> BTreeSet<i64> {
        let unchanged = committed
            .producers
            .in_transaction()
            .filter(|id| self.producers_cleared_at.is_none() && !self.producers.contains_key(id));
        self.producers
            .iter()
            .filter(|(_, producer)| producer.transaction_start().is_some())
            .map(|(id, _)| *id)
            .chain(unchanged)
            .collect()
    }

    /// Adds the entry that raft accepted at `index`.
    pub(super) fn push(&mut self, index: Index, pending: PendingEntry, committed: &CommittedState) {
        match pending {
            PendingEntry::Batches {
                header, producers, ..
            } => {
                self.log_end = header.next_offset();
                self.producers.extend(producers);
            }
            PendingEntry::LogStart(offset) => self.log_start = self.log_start.max(offset),
            PendingEntry::LocalStart(offset) => self.local_start = self.local_start.max(offset),
            PendingEntry::Effects { header, batches } => {
                self.apply_batches(committed, index, &header, &batches);
            }
            PendingEntry::MirrorState(state) => self.mirror = Some(state),
            PendingEntry::Tiered { log_end } => self.log_end = log_end,
            PendingEntry::Share(command) => self.shares.apply(&command),
        }
        self.in_flight.push_back(InFlightEntry {
            index,
            next_offset: self.log_end,
            log_start: self.log_start,
        });
    }

    /// Returns the offset below which replicas need no records once all in-flight entries are
    /// applied, as far as those entries determine it.
    pub(super) fn proposed_start(&self) -> Offset {
        self.log_start.max(self.local_start)
    }

    /// Returns the index of the in-flight entry that contains `offset`.
    pub(super) fn index_of(&self, offset: Offset) -> Option<Index> {
        let at = self.in_flight.partition_point(|e| e.next_offset <= offset);
        self.in_flight.get(at).map(|entry| entry.index)
    }

    /// Returns the index and new log start of the first in-flight entry that advances the log start
    /// to at least `offset`.
    pub(super) fn in_flight_log_start(&self, offset: Offset) -> Option<(Index, Offset)> {
        let at = self.in_flight.partition_point(|e| e.log_start < offset);
        let entry = self.in_flight.get(at)?;
        Some((entry.index, entry.log_start))
    }

    /// Puts the epochs of a restored log before this leader's.
    pub(super) fn on_restored(&mut self, committed: &CommittedState) {
        let own = std::mem::replace(&mut self.epochs, committed.epochs.clone());
        for entry in own.entries() {
            let start = entry.start.max(committed.high_watermark);
            self.epochs.assign(entry.epoch, start);
        }
    }

    pub(super) fn shrink(&mut self) {
        self.producers.shrink_to_fit();
        self.in_flight.shrink_to_fit();
    }

    /// Drops the state that `committed` covers now that the entry at `index` is applied.
    /// `producer_ids` are the producers with batches in that entry.
    pub(super) fn on_applied(
        &mut self,
        index: Index,
        producer_ids: &[i64],
        committed: &CommittedState,
    ) {
        while self.in_flight.front().is_some_and(|e| e.index <= index) {
            self.in_flight.pop_front();
        }
        self.producers_cleared_at.take_if(|at| *at <= index);
        for producer_id in producer_ids {
            let is_committed = self
                .producers
                .get(producer_id)
                .is_some_and(|p| p.last_offset() < committed.high_watermark);
            if is_committed {
                self.producers.remove(producer_id);
            }
        }
        // While this replica is the leader, only its own entries and entries it inherited from
        // earlier terms can be committed.
        self.log_end = self.log_end.max(committed.high_watermark);
    }
}
