//! The oracle checks the safety invariants. It observes every applied entry, leader, vote, client
//! response and batch read, and never inspects the internal state of the code under test.

pub mod history;
mod mirror;
mod reading;

use crate::state_machine::Observation;
use bytes::Bytes;
use history::History;
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use millrace_metadata as metadata;
use millrace_tiered::Manifest;
use millrace_wire::{Batch as WireBatch, BatchHeader};
use raft::eraftpb::{Entry, Message, MessageType};
use std::collections::BTreeMap;

pub use reading::ReadResult;

/// A violated invariant.
#[derive(Debug)]
pub struct Violation(pub String);

pub type CheckResult<T = ()> = Result<T, Violation>;

pub fn violation<T>(message: impl Into<String>) -> CheckResult<T> {
    Err(Violation(message.into()))
}

/// A committed batch, which must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedBatch {
    pub header: BatchHeader,
    /// The batch's CRC, which does not cover the base offset or the leader epoch.
    pub crc: u32,
}

/// The expected state of one raft group, built from the observed events.
#[derive(Default)]
pub struct GroupModel {
    /// Term and checksum of each committed entry that the state machines saw, by index.
    entries: BTreeMap<Index, (Term, u32)>,
    pub batches: BTreeMap<i64, CommittedBatch>,
    pub next_offset: i64,
    pub log_start: i64,
    /// The records from `log_start` to here are only in the bucket.
    pub local_start: i64,
    pub manifest: Manifest,
    /// Objects below this sequence number may be deleted, because tiered storage was disabled.
    pub disabled_at_sequence: u64,
    leaders: BTreeMap<Term, PeerId>,
    votes: BTreeMap<(PeerId, Term), PeerId>,
    /// Each producer's epoch and next expected sequence number.
    sequences: BTreeMap<i64, (i16, i32)>,
    pub history: History,
    /// Acknowledged with acks=1 by the latest leader: base offset and checksum.
    acked_by_leader: BTreeMap<i64, u32>,
    /// The batches of the source, while the partition is a mirror.
    source: Option<Vec<BatchHeader>>,
}

impl GroupModel {
    /// Applies an entry that has no records.
    fn move_offsets(&mut self, header: &EntryHeader, entry: &Entry) -> CheckResult {
        let offset = header.base_offset;
        match header.kind {
            EntryKind::LogStart | EntryKind::DeleteRecords => {
                self.log_start = self.log_start.max(offset.0)
            }
            EntryKind::LocalStart => {
                let uploaded = offset.min(self.manifest.end_offset());
                self.local_start = self.local_start.max(uploaded.0);
            }
            EntryKind::Manifest => {
                let manifest = Manifest::from_bytes(&entry.data)
                    .map_err(|error| Violation(error.to_string()))?;
                if manifest.term != entry.term {
                    return violation(format!("{manifest:?} was proposed in term {}", entry.term));
                }
                if manifest.next_sequence == self.manifest.next_sequence + 1 {
                    if !manifest.has_objects() {
                        self.log_start = self.local_start;
                        self.disabled_at_sequence = manifest.next_sequence;
                    }
                    self.manifest = manifest;
                }
            }
            EntryKind::Share | EntryKind::MirrorState => {}
            EntryKind::Batches
            | EntryKind::Restore
            | EntryKind::EndRestore
            | EntryKind::Mirrored(_)
            | EntryKind::Promote { .. } => unreachable!("{header:?} moves the log end"),
        }
        self.local_start = self.local_start.max(self.log_start);
        Ok(())
    }

    /// Returns whether `from..to` is committed and has no batch, as only a mirror's log can be.
    fn is_gap(&self, from: i64, to: i64) -> bool {
        let last = self.batches.range(..to).next_back();
        to <= self.next_offset && last.is_none_or(|(_, batch)| batch.header.next_offset() <= from)
    }

    pub fn last_applied(&self) -> Index {
        self.entries
            .last_key_value()
            .map_or(Index::ZERO, |(index, _)| *index)
    }
}

pub struct Oracle {
    groups: BTreeMap<RaftGroupId, GroupModel>,
    /// The compacted partitions and their `delete.retention.ms`.
    pub compacted: BTreeMap<RaftGroupId, i64>,
}

/// Splits an entry into its batches, each with its stored CRC.
fn batches(data: &Bytes) -> CheckResult<Vec<(WireBatch, u32)>> {
    let mut rest = data.clone();
    let mut found = Vec::new();
    while !rest.is_empty() {
        let Ok(header) = BatchHeader::decode(&rest) else {
            return violation("entry data is not a sequence of record batches");
        };
        let batch = rest.split_to(header.size_bytes);
        let crc = checksum(&batch)?;
        let Ok(batch) = WireBatch::decode(batch) else {
            return violation("entry data is not a sequence of record batches");
        };
        found.push((batch, crc));
    }
    Ok(found)
}

/// Verifies and returns the CRC stored in a batch.
pub fn checksum(batch: &[u8]) -> CheckResult<u32> {
    let stored = u32::from_be_bytes([batch[17], batch[18], batch[19], batch[20]]);
    if crc32c::crc32c(&batch[21..]) != stored {
        return violation("a corrupt batch went undetected");
    }
    Ok(stored)
}

impl Oracle {
    pub fn new(
        groups: impl Iterator<Item = RaftGroupId>,
        compacted: BTreeMap<RaftGroupId, i64>,
    ) -> Oracle {
        Oracle {
            groups: groups.map(|group| (group, GroupModel::default())).collect(),
            compacted,
        }
    }

    pub fn model(&self, group: RaftGroupId) -> &GroupModel {
        &self.groups[&group]
    }

    fn model_mut(&mut self, group: RaftGroupId) -> &mut GroupModel {
        self.groups.get_mut(&group).expect("the group was created")
    }

    pub fn observe(&mut self, observation: Observation) -> CheckResult {
        match observation {
            Observation::Applied { group, peer, entry } => self.on_applied(group, peer, &entry),
            Observation::BecameLeader {
                group,
                peer,
                term,
                unapplied,
            } => self.on_became_leader(group, peer, term, &unapplied),
        }
    }

    fn on_applied(&mut self, group: RaftGroupId, peer: PeerId, entry: &Entry) -> CheckResult {
        let model = self.model_mut(group);
        let crc = crc32c::crc32c_append(crc32c::crc32c(&entry.context), &entry.data);
        if let Some(known) = model.entries.get(&Index(entry.index)) {
            if *known != (Term(entry.term), crc) {
                return violation(format!(
                    "peer {peer} of group {group} applied a conflicting entry {} (term {}, \
                     previously {})",
                    entry.index, entry.term, known.0
                ));
            }
            return Ok(());
        }
        if entry.index < model.last_applied() {
            return violation(format!(
                "peer {peer} of group {group} applied entry {}, which other replicas skipped",
                entry.index
            ));
        }
        model
            .entries
            .insert(Index(entry.index), (Term(entry.term), crc));
        if group == metadata::GROUP {
            return Ok(());
        }
        let header = EntryHeader::decode(&entry.context);
        let Some(header) = header.map_err(|error| Violation(error.to_string()))? else {
            return Ok(());
        };

        model.check_writer(group, header.kind)?;
        match header.kind {
            EntryKind::Batches => model.commit(group, entry),
            EntryKind::Mirrored(progress) => {
                model.commit_mirrored(group, entry, progress.log_start.0)
            }
            EntryKind::Promote { .. } => model.commit_promotion(group, entry),
            _ => model.move_offsets(&header, entry),
        }
    }

    fn on_became_leader(
        &mut self,
        group: RaftGroupId,
        peer: PeerId,
        term: Term,
        unapplied: &[Entry],
    ) -> CheckResult {
        let model = self.model_mut(group);
        let before = model.leaders.last_key_value().map(|(_, peer)| *peer);
        if let Some(other) = model.leaders.insert(term, peer)
            && other != peer
        {
            return violation(format!(
                "peers {other} and {peer} both lead group {group} in term {term}"
            ));
        }
        if before != Some(peer) {
            model.acked_by_leader.clear();
        }
        if group == metadata::GROUP {
            return Ok(());
        }

        let mut tail = BTreeMap::new();
        let has_records = |entry: &&Entry| {
            let header = EntryHeader::decode(&entry.context);
            matches!(header, Ok(Some(header)) if header.kind == EntryKind::Batches)
        };
        for entry in unapplied.iter().filter(has_records) {
            for (batch, crc) in batches(&entry.data)? {
                tail.insert(batch.header().base_offset, crc);
            }
        }

        // A reelected leader must still have every batch that it acknowledged.
        for (base, crc) in &model.acked_by_leader {
            let committed_crc = model.batches.get(base).map(|batch| batch.crc);
            if committed_crc.or(tail.get(base).copied()) != Some(*crc) {
                return violation(format!(
                    "peer {peer} was reelected leader of group {group} but lost offset {base}, \
                     which it had acknowledged"
                ));
            }
        }
        Ok(())
    }

    /// Observes an outgoing message and checks that each replica votes at most once per term.
    pub fn on_message_sent(&mut self, group: RaftGroupId, message: &Message) -> CheckResult {
        let candidate = match message.get_msg_type() {
            MessageType::MsgRequestVoteResponse if !message.reject => message.to,
            MessageType::MsgRequestVote => message.from,
            _ => return Ok(()),
        };
        let voter = message.from;
        let term = message.term;
        let votes = &mut self.model_mut(group).votes;
        match votes.insert((PeerId(voter), Term(term)), PeerId(candidate)) {
            Some(other) if other != candidate => violation(format!(
                "peer {voter} of group {group} voted for {other} and for {candidate} in term {term}"
            )),
            _ => Ok(()),
        }
    }

    /// Checks that a batch acknowledged with acks=all is committed at the reported offset.
    pub fn check_acknowledged(&mut self, group: RaftGroupId, base: i64, crc: u32) -> CheckResult {
        match self.model(group).batches.get(&base) {
            Some(batch) if batch.crc == crc => Ok(()),
            other => violation(format!(
                "group {group} acknowledged offset {base}, but the committed batch there is \
                 {other:?}"
            )),
        }
    }

    /// Records that a replica compacted, or may have compacted, its log up to `to`.
    pub fn record_compaction(&mut self, group: RaftGroupId, to: i64, now_ms: i64) {
        self.model_mut(group).history.record_compaction(to, now_ms);
    }

    /// Records a batch acknowledged with acks=1, if `peer` is the latest leader.
    pub fn record_leader_ack(&mut self, group: RaftGroupId, peer: PeerId, base: i64, crc: u32) {
        let model = self.model_mut(group);
        if model.leaders.last_key_value().map(|(_, peer)| *peer) == Some(peer) {
            model.acked_by_leader.insert(base, crc);
        }
    }
}

impl GroupModel {
    fn commit(&mut self, group: RaftGroupId, entry: &Entry) -> CheckResult {
        for (batch, crc) in batches(&entry.data)? {
            let header = *batch.header();
            let (base, next) = (header.base_offset, header.next_offset());
            if base < self.next_offset || (base > self.next_offset && !self.is_mirror()) {
                return violation(format!(
                    "group {group}: batch starts at offset {base}, expected {}",
                    self.next_offset
                ));
            }
            self.next_offset = next;
            // A group's first leader has raft term 2 and leader epoch 0.
            if header.leader_epoch < 0 || header.leader_epoch as u64 + 2 != entry.term {
                return violation(format!(
                    "group {group}: batch at {base} has leader epoch {}, but its entry has term {}",
                    header.leader_epoch, entry.term
                ));
            }
            if header.has_producer_id() && !self.is_mirror() {
                self.check_producer_sequence(group, &header)?;
            }
            self.history.commit(&batch)?;
            self.batches.insert(base, CommittedBatch { header, crc });
        }
        Ok(())
    }

    /// Checks that each producer's batches are committed exactly once and in order.
    fn check_producer_sequence(&mut self, group: RaftGroupId, header: &BatchHeader) -> CheckResult {
        let id = header.producer_id;
        let base = header.base_offset;
        let (epoch, sequence) = self
            .sequences
            .entry(id)
            .or_insert((header.producer_epoch, 0));
        if header.producer_epoch < *epoch {
            return violation(format!(
                "group {group}: producer {id} has epoch {} at offset {base}, after epoch {epoch}",
                header.producer_epoch
            ));
        }
        if header.producer_epoch > *epoch {
            (*epoch, *sequence) = (header.producer_epoch, 0);
        }
        if header.attributes.is_control() {
            return Ok(());
        }
        if *sequence != header.base_sequence {
            return violation(format!(
                "group {group}: producer {id} has sequence {} at offset {base}, expected \
                 {sequence}",
                header.base_sequence
            ));
        }
        *sequence += header.record_count as i32;
        Ok(())
    }
}
