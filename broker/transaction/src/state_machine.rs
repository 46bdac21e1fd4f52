//! All transactional IDs of one `__transaction_state` partition.

use crate::{
    Marker, Name, Partitions, ProducerEpoch, TopicIds, Transaction, TransactionState, Usage,
};
use millrace_wire::ErrorCode;
use millrace_wire::messages::StrBytes;
use millrace_wire::transaction_records::{TransactionLogKey, TransactionRecord};
use std::collections::{BTreeMap, BTreeSet};

/// The inputs and outputs of one step.
#[derive(Debug, Default)]
pub struct Step {
    pub now_ms: i64,
    /// An unused producer ID, for a step that was rejected with [`Rejection::NeedsProducerId`].
    pub new_producer_id: Option<i64>,
    /// Producer IDs below this predate a disaster recovery, which may have lost their latest
    /// epochs.
    pub first_reusable_producer_id: i64,
    /// The principal that sent the request, if it becomes the owner of the transactional ID.
    pub new_owner: Option<Name>,
    /// The IDs of the topics that the request names, as its sender knows them.
    pub topic_ids: TopicIds,
    /// Whether a decision to commit must wait, because a restore point is being taken.
    pub are_commits_paused: bool,
    pub records: Vec<TransactionRecord>,
    /// The transactions that this step prepared, with the partitions that need their markers.
    pub prepared: Vec<(Name, Marker, Partitions)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    Error(ErrorCode),
    /// Nothing changed. Repeat the step once the previous transaction has completed.
    Completing,
    /// Nothing changed. Repeat the step with [`Step::new_producer_id`].
    NeedsProducerId,
    /// Nothing changed. Repeat the step without [`Step::are_commits_paused`].
    CommitsPaused,
}

impl Rejection {
    /// Returns the error for a client, if the step is not repeated.
    pub fn code(self) -> ErrorCode {
        match self {
            Rejection::Error(code) => code,
            Rejection::Completing | Rejection::CommitsPaused => ErrorCode::ConcurrentTransactions,
            Rejection::NeedsProducerId => ErrorCode::CoordinatorLoadInProgress,
        }
    }
}

impl From<ErrorCode> for Rejection {
    fn from(code: ErrorCode) -> Rejection {
        Rejection::Error(code)
    }
}

#[derive(Debug, Default)]
pub struct TransactionStateMachine {
    transactions: BTreeMap<Name, Transaction>,
    /// The IDs whose transactions are ongoing or prepared.
    unfinished: BTreeSet<Name>,
    /// The position of the next record. It exceeds that of every committed record.
    log_end: i64,
    /// The position after the last replayed record.
    replayed_end: i64,
    usage: Usage,
    pub(crate) metadata_version: u64,
    /// The metadata version of the latest unclean election in this log, or 0.
    pub(crate) log_elected_at: u64,
}

impl TransactionStateMachine {
    pub fn get(&self, id: &str) -> Option<&Transaction> {
        self.transactions.get(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Name, &Transaction)> {
        self.transactions.iter()
    }

    /// Returns the transactions that are ongoing or prepared.
    pub fn unfinished(&self) -> impl Iterator<Item = (&Name, &Transaction)> {
        self.unfinished
            .iter()
            .map(|id| (id, &self.transactions[id]))
    }

    /// Returns the estimated memory of all transactional IDs.
    pub fn usage(&self) -> &Usage {
        &self.usage
    }

    /// Returns the log position that a partition leader records with a verification.
    pub fn log_end(&self) -> i64 {
        self.log_end
    }

    /// Applies the record at `offset` of the log.
    pub fn replay(&mut self, offset: i64, record: &TransactionRecord) {
        let value = record.value.as_ref();
        let transaction = value.and_then(|value| Transaction::from_record(value, offset));
        self.set(&record.key.transactional_id, transaction);
        (self.log_end, self.replayed_end) = (offset + 1, offset + 1);
    }

    /// Lists the transactions that an earlier coordinator left prepared. Call this once, after
    /// replaying the last record.
    pub fn resume(&self, step: &mut Step) {
        let prepared = self.unfinished.iter().filter(|id| {
            let transaction = &self.transactions[*id];
            transaction.state.is_prepared() && transaction.position < self.replayed_end
        });
        step.prepared.extend(prepared.map(|id| self.markers_of(id)));
    }

    /// Adds partitions to the producer's transaction, and begins one if none is ongoing.
    pub fn add_partitions(
        &mut self,
        step: &mut Step,
        id: &str,
        producer: ProducerEpoch,
        partitions: &Partitions,
    ) -> Result<(), Rejection> {
        let current = self.writable(id, producer)?;
        let mut next = current.clone();
        if next.state != TransactionState::Ongoing {
            next.state = TransactionState::Ongoing;
            next.start_ms = step.now_ms;
            next.metadata_version = self.metadata_version;
        }
        for (topic, added) in partitions.iter().filter(|(_, added)| !added.is_empty()) {
            next.partitions
                .entry(topic.clone())
                .or_default()
                .extend(added);
        }
        next.add_topic_ids(&step.topic_ids);
        if next != *current {
            self.write(step, id, Some(next));
        }
        Ok(())
    }

    /// Records the step's topic IDs in an ongoing transaction. That changes it only if a topic has
    /// been replaced since the producer added it.
    pub fn add_topic_ids(&mut self, step: &mut Step, id: &str) {
        let Some(current) = self.current(id) else {
            return;
        };
        let is_known = |(topic, ids)| {
            let known = current.topic_ids.get(topic);
            known.is_some_and(|known| known.is_superset(ids))
        };
        if step.topic_ids.iter().all(is_known) {
            return;
        }

        let mut next = current.clone();
        next.add_topic_ids(&step.topic_ids);
        if next != *current {
            self.write(step, id, Some(next));
        }
    }

    /// Returns those of `partitions` that are not part of the producer's ongoing transaction.
    pub fn verify(
        &self,
        id: &str,
        producer: ProducerEpoch,
        partitions: &Partitions,
    ) -> Result<Partitions, Rejection> {
        let transaction = self.writable(id, producer)?;
        let mut missing = partitions.clone();
        missing.retain(|topic, partitions| {
            partitions.retain(|partition| !transaction.contains(topic, *partition));
            !partitions.is_empty()
        });
        Ok(missing)
    }

    /// Returns the transaction if the producer may write now.
    fn writable(&self, id: &str, producer: ProducerEpoch) -> Result<&Transaction, Rejection> {
        let transaction = self
            .current(id)
            .ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if transaction.next_id == Some(producer.id) {
            Err(Rejection::Completing)
        } else if producer.id != transaction.producer.id {
            Err(ErrorCode::InvalidProducerIdMapping.into())
        } else if producer != transaction.producer || producer.epoch > ProducerEpoch::LAST {
            Err(ErrorCode::ProducerFenced.into())
        } else if transaction.state.is_prepared() {
            Err(Rejection::Completing)
        } else {
            Ok(transaction)
        }
    }

    /// Aborts the transactions that have been open for longer than their timeouts, and returns
    /// their IDs. Their producers may continue with the new epoch (KIP-588).
    pub fn abort_timed_out(&mut self, step: &mut Step) -> Vec<Name> {
        // A start in the future is from a wrong clock, and would block readers until then.
        for id in self.ongoing(|transaction| transaction.start_ms > step.now_ms) {
            if let Some(transaction) = self.transactions.get_mut(&id) {
                transaction.start_ms = step.now_ms;
            }
        }

        let due = self.ongoing(|transaction| {
            step.now_ms - transaction.start_ms > i64::from(transaction.timeout_ms)
        });
        for id in &due {
            self.abort_and_bump(step, id, true);
        }
        due
    }

    /// Returns the IDs of the ongoing transactions that `is_selected` accepts.
    pub(crate) fn ongoing(&self, is_selected: impl Fn(&Transaction) -> bool) -> Vec<Name> {
        let is_listed = |id: &&Name| {
            let transaction = &self.transactions[*id];
            transaction.state == TransactionState::Ongoing && is_selected(transaction)
        };
        self.unfinished.iter().filter(is_listed).cloned().collect()
    }

    /// Removes the IDs that have had no transaction for `expiration_ms`.
    pub fn expire(&mut self, step: &mut Step, expiration_ms: i64) {
        let expired = self.iter().filter(|(_, transaction)| {
            !transaction.state.is_unfinished()
                && step.now_ms - transaction.update_ms >= expiration_ms
        });
        for id in expired.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.write(step, &id, None);
        }
    }

    /// Replaces or deletes the state of an ID, and adds its record to the step.
    pub(crate) fn write(&mut self, step: &mut Step, id: &str, mut next: Option<Transaction>) {
        if let Some(next) = &mut next {
            (next.update_ms, next.position) = (step.now_ms, self.log_end);
            if let Some(owner) = &step.new_owner {
                next.owner = owner.clone();
            }
        }
        let key = StrBytes::from_string(id.to_owned());
        step.records.push(TransactionRecord {
            key: TransactionLogKey::default().with_transactional_id(key),
            value: next.as_ref().map(Transaction::to_record),
        });
        self.log_end += 1;
        let is_prepared = next.as_ref().is_some_and(|next| next.state.is_prepared());
        self.set(id, next);
        if is_prepared {
            step.prepared.push(self.markers_of(id));
        }
    }

    fn set(&mut self, id: &str, next: Option<Transaction>) {
        let id = Name::from(id);
        self.unfinished.remove(&id);
        if let Some(previous) = self.transactions.remove(&id) {
            self.usage.subtract(&id, &previous);
        }
        if let Some(next) = next {
            self.usage.add(&id, &next);
            if next.state.is_unfinished() {
                self.unfinished.insert(id.clone());
            }
            self.transactions.insert(id, next);
        }
    }

    fn markers_of(&self, id: &str) -> (Name, Marker, Partitions) {
        let transaction = &self.transactions[id];
        let marker = Marker {
            producer: transaction.producer,
            is_commit: transaction.state.is_commit(),
            protocol: transaction.protocol,
            prepared_at: Some(transaction.position),
            decided_ms: Some(transaction.update_ms),
        };
        (id.into(), marker, transaction.partitions.clone())
    }
}
