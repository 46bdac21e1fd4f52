//! Transactions after an unclean election, which may have removed records and markers from one of
//! their partitions, or decisions from the coordinator's own log.
//!
//! - An ongoing transaction that includes such a partition is aborted.
//! - An ID whose record predates a loss in the coordinator's log is *stale*. Its producer must
//!   initialize again, and gets a new producer ID, because later epochs may have been used.
//! - A transaction that is open in a partition is committed only if the coordinator's state proves
//!   that outcome ([`TransactionSummary::outcome`]).
//!
//! Metadata versions order the transactions and the elections. See
//! `docs/design/unclean-election.md`.

use crate::TransactionState::{Empty, Ongoing, PrepareAbort, PrepareCommit};
use crate::{
    Name, Partitions, ProducerEpoch, Protocol, Step, TopicIds, Transaction, TransactionState,
    TransactionStateMachine,
};
use bytes::Buf as _;
use millrace_wire::messages::Uuid;
use serde::{Deserialize, Serialize};

/// The part of a transactional ID's state that says how its producer's transactions have ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionSummary {
    pub id: Name,
    pub producer: ProducerEpoch,
    pub state: TransactionState,
    pub partitions: Partitions,
    topic_ids: TopicIds,
    /// Whether the coordinator's log may have lost later records of this ID.
    pub is_stale: bool,
    protocol: Protocol,
    update_ms: i64,
    last_abort: Option<CompletedTransaction>,
    last_commit: Option<CompletedTransaction>,
    metadata_version: u64,
}

/// A transaction whose markers have all been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CompletedTransaction {
    decided_ms: i64,
    /// The producer epoch of its records.
    epoch: i16,
}

impl CompletedTransaction {
    pub(crate) fn new(prepared: &Transaction) -> CompletedTransaction {
        // If the clock went back, an abort must still count as later than the previous commit.
        let previous_commit = prepared
            .last_commit
            .filter(|_| prepared.state == PrepareAbort);
        let earliest_ms = previous_commit.map_or(i64::MIN, |commit| commit.decided_ms + 1);

        CompletedTransaction {
            decided_ms: prepared.update_ms.max(earliest_ms),
            epoch: prepared.producer.epoch - i16::from(prepared.protocol == Protocol::V2),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        [
            &self.decided_ms.to_be_bytes()[..],
            &self.epoch.to_be_bytes(),
        ]
        .concat()
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Option<CompletedTransaction> {
        Some(CompletedTransaction {
            decided_ms: bytes.try_get_i64().ok()?,
            epoch: bytes.try_get_i16().ok()?,
        })
    }

    /// Returns true if `open` may be this transaction, or one that preceded it.
    fn may_cover(&self, open: &UnmarkedTransaction<'_>) -> bool {
        self.decided_ms > open.last_marker_ms && self.epoch >= open.epoch
    }
}

/// A transaction that has records in one partition, but no marker.
#[derive(Clone, Copy, Debug)]
pub struct UnmarkedTransaction<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub epoch: i16,
    /// The timestamp of the producer's previous marker in the partition, or -1. A coordinator's
    /// marker has the time of its decision.
    pub last_marker_ms: i64,
    /// The metadata version of the partition's election, if the records are from before it.
    pub elected_at: Option<u64>,
    /// Whether the transaction may list the partition under another name, after an adoption.
    pub may_be_renamed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Commit,
    Abort,
    /// It is aborted for lack of proof, and may have committed in its other partitions.
    AbortWithoutProof,
    /// Nothing was lost, and the coordinator will write the marker.
    Pending,
    /// The answer depends on how the producer's current transaction ends.
    Undecided,
}

impl TransactionSummary {
    /// Returns the name under which the transaction lists a topic, which may have another by now.
    pub fn name_of(&self, topic: &Uuid) -> Option<&str> {
        let mut names = self.topic_ids.iter();
        names.find_map(|(name, ids)| ids.contains(topic).then_some(&**name))
    }

    /// Returns the marker that a transaction of this producer must get. A partition that was behind
    /// may hold an earlier transaction than the one that the coordinator knows.
    pub fn outcome(&self, open: &UnmarkedTransaction<'_>) -> Outcome {
        // If no transaction was aborted after the partition's last marker, it does not matter which
        // of the ended transactions is the open one.
        let may_be =
            |last: Option<CompletedTransaction>| last.is_some_and(|last| last.may_cover(open));
        let are_all_committed = !may_be(self.last_abort);
        let abort = if self.is_stale || self.state == PrepareCommit || may_be(self.last_commit) {
            Outcome::AbortWithoutProof
        } else {
            Outcome::Abort
        };
        let commit_if = |is_proven| if is_proven { Outcome::Commit } else { abort };

        // With protocol V2, ending a transaction bumps the epoch.
        let has_bumped = self.protocol == Protocol::V2 && !matches!(self.state, Empty | Ongoing);
        let latest_epoch = self.producer.epoch - i16::from(has_bumped);
        if open.epoch != latest_epoch {
            return commit_if(open.epoch < latest_epoch && are_all_committed);
        }
        if has_bumped && self.state.is_commit() {
            return Outcome::Commit;
        }

        let partitions = self.partitions.get(open.topic);
        let is_included = partitions.is_some_and(|indexes| indexes.contains(&open.partition));
        if self.is_stale {
            // The lost records may have begun further transactions in the same epoch. The open one
            // is none of those only if the partition still awaits the marker of the latest
            // decision.
            let awaits_marker = is_included && open.last_marker_ms < self.update_ms;
            return commit_if(self.state == PrepareCommit && awaits_marker && are_all_committed);
        }

        let began_before_election = open.elected_at.is_some_and(|at| self.metadata_version < at);
        match self.state {
            _ if is_included && open.elected_at.is_none() => Outcome::Pending,
            Ongoing | PrepareAbort if began_before_election && is_included => abort,
            Ongoing | PrepareAbort if began_before_election && open.may_be_renamed => {
                Outcome::Undecided
            }
            Empty => abort,
            _ => commit_if(are_all_committed),
        }
    }
}

impl TransactionStateMachine {
    /// Returns the version that was last passed to [`Self::observe_metadata`].
    pub fn metadata_version(&self) -> u64 {
        self.metadata_version
    }

    /// Aborts the ongoing transactions that may have lost records, and returns their IDs. It must
    /// precede any other step that is taken with a new `version` of the metadata.
    ///
    /// `log_elected_at` is the version of the latest election in the coordinator's own partition,
    /// or 0. `has_loss_after` tells whether a partition has had one after a given version.
    pub fn observe_metadata(
        &mut self,
        step: &mut Step,
        version: u64,
        log_elected_at: u64,
        has_loss_after: impl Fn(&str, i32, u64) -> bool,
    ) -> Vec<Name> {
        self.metadata_version = version;
        self.log_elected_at = log_elected_at;

        let has_loss = |transaction: &Transaction| {
            let since = transaction.metadata_version;
            transaction.partitions.iter().any(|(topic, indexes)| {
                indexes
                    .iter()
                    .any(|index| has_loss_after(topic, *index, since))
            })
        };
        let affected =
            self.ongoing(|transaction| self.is_stale(transaction) || has_loss(transaction));
        for id in &affected {
            self.abort_and_bump(step, id, true);
        }
        affected
    }

    /// Returns the state of the IDs that `is_selected` accepts.
    pub fn summaries(&self, is_selected: impl Fn(&Transaction) -> bool) -> Vec<TransactionSummary> {
        self.iter()
            .filter(|(_, transaction)| is_selected(transaction))
            .map(|(id, transaction)| TransactionSummary {
                id: id.clone(),
                producer: transaction.producer,
                state: transaction.state,
                partitions: transaction.partitions.clone(),
                topic_ids: transaction.topic_ids.clone(),
                is_stale: self.is_stale(transaction),
                protocol: transaction.protocol,
                update_ms: transaction.update_ms,
                last_abort: transaction.last_abort,
                last_commit: transaction.last_commit,
                metadata_version: transaction.metadata_version,
            })
            .collect()
    }

    pub(crate) fn is_stale(&self, transaction: &Transaction) -> bool {
        transaction.metadata_version < self.log_elected_at
    }

    /// Returns the state of an ID, unless it is stale, which its producer must take for expired.
    pub(crate) fn current(&self, id: &str) -> Option<&Transaction> {
        self.get(id)
            .filter(|transaction| !self.is_stale(transaction))
    }
}
