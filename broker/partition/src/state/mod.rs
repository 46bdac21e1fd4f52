//! A partition's replicated state machine.
//!
//! All replicas agree on the [`CommittedState`]. The leader also keeps an [`UncommittedTail`] with
//! the entries it has proposed since. `prepare` validates a command against both and changes
//! neither: its result is held in `pending` until raft reports the index of the new entry.
//!
//! `prepare.rs`, `mirror.rs`, `share.rs` and `tiered.rs` turn commands into entries, and
//! `coalesce.rs` merges several appends into one entry. `checkpoint.rs` decides how much of the
//! state a checkpoint writes, and `import.rs` continues after an interrupted snapshot transfer.

mod checkpoint;
mod coalesce;
mod import;
mod mirror;
mod prepare;
mod share;
mod tiered;

use super::aborted::AbortedTransaction;
use super::batch_effect::BatchEffect;
use super::cleaner::LastProducerBatch;
use super::command::{AppendOrigin, Command, Output, PartitionRejection};
use super::committed::{CommittedState, PartitionFault};
use super::config::TopicConfig;
use super::epochs::{LeaderEpochs, leader_epoch_of, term_of};
use super::producer::{OpenTransaction, Producer, ProducerRejection};
use super::producers::active::{ACTIVE_PERIOD, PartitionProducers};
use super::producers::idle::IdleProducers;
use super::tail::{PendingEntry, UncommittedTail};
use super::view::{PartitionView, Positions, Role};
use bytes::Bytes;
use millrace_common::append_times::AppendTimes;
use millrace_common::entry::EntryKind;
use millrace_common::ids::Offset;
use millrace_common::invariant::Violation;
use millrace_common::ports::{
    BOOTSTRAP_TERM, Index, MergeResult, PeerId, PreparedCommand, StateMachine, Term,
};
use raft::eraftpb::{Entry, Snapshot};
use std::sync::Arc;

/// The state of one replica of a Kafka partition: its offsets, producers, transactions and leader
/// epochs. It does no I/O and holds no records, which are in the storage layer.
///
/// # Example
///
/// An idempotent producer sends a batch of three records to the leader, and retries it twice. The
/// raft worker makes these calls:
///
/// ```text
/// Call                 | Result                            | Log end | High watermark
/// ---------------------|-----------------------------------|---------|---------------
///                      |                                   |   100   |      100
/// prepare(term, batch) | Entry, offsets 100..=102          |   100   |      100
/// proposed(term, 11)   | entry 11 joins the tail           |   103   |      100
/// prepare(term, retry) | After entry 11, offsets 100..=102 |   103   |      100
/// apply(entry 11)      | entry 11 leaves the tail          |   103   |      103
/// prepare(term, retry) | Done, offsets 100..=102           |   103   |      103
/// ```
///
/// `Entry`, `After` and `Done` are the variants of [`PreparedCommand`]. Neither retry adds an
/// entry: the first waits for the original, and the second is answered at once. A follower sees
/// only the call to `apply`, and reaches the same committed state.
#[derive(Debug)]
pub struct Partition {
    config: Arc<TopicConfig>,
    /// The maximum entry size of this replica's log.
    max_entry_bytes: usize,
    committed: CommittedState,
    /// Present while this replica is the leader.
    tail: Option<Box<UncommittedTail>>,
    pending: Option<PendingEntry>,
    /// The producers whose transactions `pending` ends, each with the last epoch that it ends.
    pending_ends: Vec<(i64, i16)>,
    idle: IdleProducers,
    /// The producer states that checkpoints have written since the last one with a new base.
    producers_since_base: usize,
    view: PartitionView,
}

impl Partition {
    /// Creates an empty partition. Merging appends never grows an entry beyond `max_entry_bytes`.
    /// The caller must reject a single append that exceeds it.
    pub fn new(config: impl Into<Arc<TopicConfig>>, max_entry_bytes: usize) -> Partition {
        Partition::with_state(config.into(), max_entry_bytes, CommittedState::empty())
    }

    /// Restores a partition from `row`, the output of [`StateMachine::snapshot`]. Entries after the
    /// snapshot's index are applied afterwards.
    pub fn from_snapshot_row(
        config: impl Into<Arc<TopicConfig>>,
        max_entry_bytes: usize,
        row: &[u8],
    ) -> Result<Partition, PartitionFault> {
        Partition::from_checkpoint(config, max_entry_bytes, row, &[])
    }

    /// Restores a partition from the output of [`Partition::checkpoint`] and its stored `base`.
    pub fn from_checkpoint(
        config: impl Into<Arc<TopicConfig>>,
        max_entry_bytes: usize,
        row: &[u8],
        base: &[u8],
    ) -> Result<Partition, PartitionFault> {
        let committed = CommittedState::decode(row, base)?;
        Ok(Partition::with_state(
            config.into(),
            max_entry_bytes,
            committed,
        ))
    }

    fn with_state(
        config: Arc<TopicConfig>,
        max_entry_bytes: usize,
        committed: CommittedState,
    ) -> Partition {
        let view = PartitionView::new(
            Positions {
                log_start: committed.log_start,
                local_start: committed.local_start,
                deleted_to: committed.deleted_to,
                tiered_end: committed.tiered_end(),
                last_stable: committed.last_stable(),
                high_watermark: committed.high_watermark,
                log_end: committed.high_watermark,
                role: Role::Leaderless,
                term: Term::ZERO,
                has_committed_in_term: false,
            },
            committed.epochs.clone(),
            committed.aborted.clone(),
        );
        view.publish_manifest(&committed.manifest);
        view.reset_shares(&committed.shares);
        view.publish_mirror(&committed);
        view.publish_producer_count(committed.producers.len());
        Partition {
            config,
            max_entry_bytes,
            committed,
            tail: None,
            pending: None,
            pending_ends: Vec::new(),
            idle: IdleProducers::default(),
            producers_since_base: 0,
            view,
        }
    }

    /// Returns a handle for other threads.
    pub fn view(&self) -> PartitionView {
        self.view.clone()
    }

    pub fn config(&self) -> &Arc<TopicConfig> {
        &self.config
    }

    /// Replaces the configuration, starting with the next command. `apply` does not read it, so
    /// replicas may change it at different times.
    pub fn set_config(&mut self, config: impl Into<Arc<TopicConfig>>) {
        self.config = config.into();
    }

    /// Returns the append times of the committed batches that have no timestamp.
    pub fn append_times(&self) -> &AppendTimes {
        &self.committed.append_times
    }

    /// Returns the committed state of each producer (DescribeProducers).
    pub fn producers(&self) -> impl Iterator<Item = (i64, &Producer)> {
        self.committed.producers.iter()
    }

    /// Returns the aborted transactions that are still in memory.
    pub fn recent_aborted(&self) -> &[AbortedTransaction] {
        self.committed.aborted.entries()
    }

    /// Returns the [`Partition::recent_aborted`] of the partition that wrote the snapshot `row`.
    pub fn aborted_in_snapshot_row(row: &[u8]) -> Result<Vec<AbortedTransaction>, PartitionFault> {
        let (committed, _) = CommittedState::decode_without_base(row)?;
        Ok(committed.aborted.entries().to_vec())
    }

    /// Drops the aborted transactions with markers below `sealed_end` from memory, once the storage
    /// layer has them. Replicas do this at different times.
    pub fn release_aborted(&mut self, sealed_end: Offset) {
        if self.committed.aborted.truncate_from_start(sealed_end) {
            self.view.trim_aborted(sealed_end);
        }
    }

    /// Returns the last batch of each producer. Log compaction keeps the headers of these batches.
    pub fn last_producer_batches(&self) -> Vec<(i64, LastProducerBatch)> {
        let last = |producer: &Producer| match producer.recent.last() {
            Some(batch) => LastProducerBatch::Data {
                last_offset: batch.last_offset().0,
            },
            None => LastProducerBatch::Marker {
                producer_epoch: producer.epoch,
            },
        };
        self.producers()
            .map(|(id, producer)| (id, last(producer)))
            .collect()
    }

    /// Removes producers that have been idle for `producer.id.expiration.ms` and returns their
    /// number. Every replica must call this every few minutes.
    pub fn expire_producers(&mut self, now_ms: i64) -> usize {
        // Counting frees the counts of a partition that is no longer written to.
        self.view.active_producer_count();
        self.forget_idle_producers(now_ms, self.config.producer_id_expiration_ms, 0)
    }

    /// Frees memory by forgetting the oldest producers beyond `keep`, as far as they can no longer
    /// be retrying a batch. That takes two calls which are at least [`ACTIVE_PERIOD`] apart.
    pub fn evict_producers(&mut self, now_ms: i64, keep: usize) {
        let idle_ms = ACTIVE_PERIOD.as_millis() as i64;
        let evicted = self.forget_idle_producers(now_ms, idle_ms, keep);
        self.view.note_evicted_producers(evicted);
    }

    fn forget_idle_producers(&mut self, now_ms: i64, idle_ms: i64, keep: usize) -> usize {
        let producers = &mut self.committed.producers;
        let idle_below = self.idle.idle_below(producers, now_ms, idle_ms);
        let forgotten = producers.forget(idle_below, keep);
        self.view.publish_producer_count(producers.len());
        forgotten
    }

    /// Returns the committed leader epochs.
    pub fn epochs(&self) -> &LeaderEpochs {
        &self.committed.epochs
    }

    /// Returns the transactions that are open in the committed records. Those of a mirror belong to
    /// its source, and are left out.
    pub fn open_transactions(&self) -> Vec<OpenTransaction> {
        let mirror = self.committed.mirror.as_ref();
        if self.committed.producers.first_unstable().is_none()
            || mirror.is_some_and(|mirror| !mirror.is_promoted())
        {
            return Vec::new();
        }
        self.producers()
            .filter_map(|(id, producer)| producer.open_transaction(id))
            .collect()
    }

    /// Rejects a command that a replica on an older release might be unable to apply.
    fn check_version(&self, command: &Command) -> Result<(), PartitionRejection> {
        let required = command.required_level();
        let finalized = self.config.millrace_version;
        if required <= finalized {
            Ok(())
        } else {
            Err(PartitionRejection::FeatureNotFinalized {
                required,
                finalized,
            })
        }
    }

    fn cancel_ended_verifications(&mut self) {
        for (producer_id, last_epoch) in self.pending_ends.drain(..) {
            self.view.verifications().cancel(producer_id, last_epoch);
        }
    }

    /// Discards the uncommitted state and publishes the new role and term to the view.
    fn set_role(&mut self, term: Term, role: Role, tail: Option<UncommittedTail>) {
        self.pending = None;
        self.tail = tail.map(Box::new);
        self.view.verifications().cancel_all();
        *self.view.active_producers() = PartitionProducers::default();
        self.view.publish_source_report(None);
        let epochs = match &self.tail {
            Some(tail) => &tail.epochs,
            None => &self.committed.epochs,
        };
        self.view.publish_epochs(epochs);
        let proposed_start = self.tail.as_ref().map(|tail| tail.proposed_start());
        self.view
            .publish_proposed_start(proposed_start.unwrap_or_default());
        let log_end = self.tail.as_ref().map(|tail| tail.log_end);
        self.view.publish(|positions| {
            positions.role = role;
            positions.term = term;
            positions.has_committed_in_term = false;
            positions.log_end = log_end.unwrap_or(positions.high_watermark);
        });
    }

    /// Publishes the committed offsets after applying an entry from `term`.
    fn publish_committed(&self, term: Term) {
        let log_end = self.tail.as_ref().map(|tail| tail.log_end);
        // Once an entry from the leader's own term is committed, all earlier entries are too.
        let is_own_term = self.tail.as_ref().is_some_and(|tail| tail.term == term);
        self.view.publish(|positions| {
            positions.has_committed_in_term |= is_own_term;
            positions.set_committed(&self.committed);
            positions.log_end = log_end
                .unwrap_or(positions.log_end)
                .max(self.committed.high_watermark);
        });
    }
}

/// Returns the producers whose transactions the command ends, each with the last epoch that it
/// ends. A V2 marker already has the epoch of the producer's next transaction.
fn ended_transactions(command: &Command) -> Vec<(i64, i16)> {
    let Command::Append(append) = command else {
        return Vec::new();
    };
    let AppendOrigin::TransactionMarkers {
        transaction_version,
    } = append.origin
    else {
        return Vec::new();
    };
    let bump = i16::from(transaction_version >= 2);
    append
        .effects
        .iter()
        .filter_map(|effect| match effect {
            BatchEffect::Marker(marker) => Some((marker.producer_id, marker.epoch - bump)),
            BatchEffect::Plain | BatchEffect::Records(_) => None,
        })
        .collect()
}

impl StateMachine for Partition {
    type Command = Command;
    type Output = Output;
    type Rejection = PartitionRejection;
    type Fault = PartitionFault;

    fn prepare(
        &mut self,
        term: Term,
        command: Command,
    ) -> Result<PreparedCommand<Output>, PartitionRejection> {
        self.pending = None;
        if leader_epoch_of(term).is_none() {
            return Err(PartitionRejection::TermTooLarge { term });
        }
        let tail = self
            .tail
            .as_ref()
            .filter(|tail| tail.term == term)
            .ok_or(PartitionRejection::NotLeader { term })?;
        self.check_version(&command)?;

        self.pending_ends = ended_transactions(&command);
        let result = match command {
            Command::Append(append) => self.prepare_append(tail, append),
            Command::SetLogStart(command) => {
                self.prepare_log_start(tail, command, EntryKind::LogStart)
            }
            Command::DeleteRecords(command) => {
                self.prepare_log_start(tail, command, EntryKind::DeleteRecords)
            }
            Command::Tiered(command) => self.prepare_tiered(tail, command),
            Command::Share(command) => share::prepare_share(tail, command),
            Command::Mirror(command) => self.prepare_mirror(tail, command),
        };

        // The coordinator does not repeat a marker that is rejected for its epoch. The verification
        // must end now, or it would admit a batch once the partition has forgotten that epoch.
        if let Err(PartitionRejection::Producer(ProducerRejection::InvalidProducerEpoch {
            ..
        })) = result
        {
            self.cancel_ended_verifications();
        }

        let (prepared, pending) = result?;
        self.pending = pending;
        Ok(prepared)
    }

    fn bypasses_backpressure(command: &Command) -> bool {
        match command {
            Command::Append(append) => matches!(append.origin, AppendOrigin::Coordinator { .. }),
            // Consumers must be able to work off a backlog while producers are held back.
            Command::Share(_) => true,
            Command::SetLogStart(_)
            | Command::DeleteRecords(_)
            | Command::Tiered(_)
            | Command::Mirror(_) => false,
        }
    }

    fn can_merge(&self) -> bool {
        matches!(
            self.pending,
            Some(PendingEntry::Batches { may_grow: true, .. })
        )
    }

    fn merge(
        &mut self,
        term: Term,
        command: Command,
    ) -> MergeResult<Command, Output, PartitionRejection> {
        let Some(tail) = self.tail.as_ref().filter(|tail| tail.term == term) else {
            return MergeResult::Separate(command);
        };
        if let Err(rejection) = self.check_version(&command) {
            return MergeResult::Rejected(rejection);
        }
        let mut append = match command {
            Command::Append(append) => append,
            command => return MergeResult::Separate(command),
        };
        match self.merge_append(tail, &mut append) {
            None => MergeResult::Separate(Command::Append(append)),
            Some(Err(rejection)) => MergeResult::Rejected(rejection),
            Some(Ok((part, changed))) => {
                self.extend_pending(&part, changed);
                MergeResult::Merged {
                    context: part.header.encode(),
                    data: part.data,
                    output: part.output,
                }
            }
        }
    }

    fn proposed(&mut self, term: Term, index: Index) {
        let tail = self.tail.as_mut().filter(|tail| tail.term == term);
        let (Some(tail), Some(pending)) = (tail, self.pending.take()) else {
            let description =
                format!("entry {index} was proposed, but not prepared in term {term}");
            return self.view.record_violation(Violation::new(description));
        };

        tail.push(index, pending, &self.committed);
        let log_end = tail.log_end;
        self.view.publish_proposed_start(tail.proposed_start());
        self.cancel_ended_verifications();
        self.view.publish(|positions| positions.log_end = log_end);
    }

    fn become_leader(&mut self, term: Term, unapplied: impl IntoIterator<Item = Entry>) {
        // Batches sent to the previous leader may have been lost, and producers will retry them.
        if term > BOOTSTRAP_TERM + 1 {
            self.view.record_retriable_rejection();
        }
        // An unreadable entry causes a fault when it is applied. Until then, this leader rejects
        // all commands.
        let tail = leader_epoch_of(term)
            .and_then(|epoch| UncommittedTail::new(term, epoch, &self.committed, unapplied).ok());
        self.set_role(term, Role::Leader, tail);
    }

    fn become_follower(&mut self, term: Term, leader: PeerId) {
        let role = match leader {
            PeerId::NONE => Role::Leaderless,
            leader => Role::Follower { leader },
        };
        self.set_role(term, role, None);
    }

    fn awaits_commits(&self) -> bool {
        self.view.has_had_reader()
    }

    fn min_leader_term(&self) -> Term {
        let mirror = self.committed.mirror.as_ref();
        mirror.map_or(Term::ZERO, |state| term_of(state.first_epoch))
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), PartitionFault> {
        let changes = self.committed.apply(entry)?;
        if let Some(tail) = &mut self.tail {
            tail.on_applied(Index(entry.index), &changes.producer_ids, &self.committed);
            if changes.is_restore {
                tail.on_restored(&self.committed);
            }
            if changes.is_new_log_start || changes.is_restore {
                tail.epochs.truncate_from_start(self.committed.log_start);
                self.view.publish_epochs(&tail.epochs);
            }
        } else if changes.is_new_epoch || changes.is_new_log_start || changes.is_restore {
            self.view.publish_epochs(&self.committed.epochs);
        }

        // Publish the manifest first, so that a reader finds every offset below the local start.
        if changes.is_new_manifest {
            self.view.publish_manifest(&self.committed.manifest);
        }
        // Publish aborts before the last stable offset advances, so that a reader sees every abort
        // below it.
        for aborted in changes.aborted {
            self.view.publish_abort(aborted);
        }
        if let Some(command) = &changes.share {
            self.view.publish_share(command);
        }
        self.publish_committed(Term(entry.term));
        self.view
            .publish_producer_count(self.committed.producers.len());
        self.view.note_evicted_producers(changes.evicted_producers);
        if self.committed.mirror.is_some() {
            self.view.publish_mirror(&self.committed);
        }

        // Trim after the local start has advanced, so that a reader can tell what may be missing.
        if changes.is_new_local_start {
            self.view.trim_aborted(self.committed.local_start);
        }
        Ok(())
    }

    fn check_invariants(&self) -> Result<(), Violation> {
        self.view.check_invariants()
    }

    /// Does nothing, because readers need only the committed records of a follower.
    fn persisted(&mut self, _index: Index) {}

    fn snapshot(&mut self) -> Result<Bytes, PartitionFault> {
        Ok(self.committed.encode(None))
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), PartitionFault> {
        self.committed = CommittedState::decode(&snapshot.data, &[])?;
        self.tail = None;
        self.pending = None;
        self.idle = IdleProducers::default();
        self.view
            .publish_producer_count(self.committed.producers.len());
        self.view.reset_shares(&self.committed.shares);
        self.view.publish_mirror(&self.committed);
        self.view.publish_manifest(&self.committed.manifest);
        self.view.publish_epochs(&self.committed.epochs);
        self.view
            .reset_aborted(&self.committed.aborted, self.committed.high_watermark);
        // The log restarts after the snapshot.
        let high_watermark = self.committed.high_watermark;
        self.view.publish(|positions| {
            positions.set_committed(&self.committed);
            positions.log_end = high_watermark;
        });
        Ok(())
    }

    fn shrink(&mut self) {
        self.pending_ends.shrink_to_fit();
        if let Some(tail) = &mut self.tail {
            tail.shrink();
        }
    }
}
