//! The memory that each principal's transactional IDs take, and their release.

use crate::{Name, Partitions, Step, Transaction, TransactionState, TransactionStateMachine};
use millrace_limits::{Holder, Holdings};

/// The estimated memory of a transactional ID, a topic in its transaction, and a partition.
const ID_BYTES: usize = 256;
const TOPIC_BYTES: usize = 256;
const PARTITION_BYTES: usize = 8;

/// Estimated bytes by owner. The two kinds are limited separately, so that a principal that cannot
/// create more IDs can still use those that it has.
#[derive(Debug, Default)]
pub struct Usage {
    pub ids: Holdings,
    /// The partitions of unfinished transactions.
    pub partitions: Holdings,
}

impl Usage {
    pub(crate) fn add(&mut self, id: &str, transaction: &Transaction) {
        let Transaction {
            owner, partitions, ..
        } = transaction;
        self.ids.add(owner, id_bytes(id, owner));
        self.partitions.add(owner, added_bytes(partitions, None));
    }

    pub(crate) fn subtract(&mut self, id: &str, transaction: &Transaction) {
        let Transaction {
            owner, partitions, ..
        } = transaction;
        self.ids.subtract(owner, id_bytes(id, owner));
        self.partitions
            .subtract(owner, added_bytes(partitions, None));
    }
}

fn id_bytes(id: &str, owner: &str) -> usize {
    ID_BYTES + id.len() + owner.len()
}

/// Returns the memory of those `partitions` that are not `present`.
fn added_bytes(partitions: &Partitions, present: Option<&Partitions>) -> usize {
    partitions
        .iter()
        .map(
            |(topic, indexes)| match present.and_then(|present| present.get(topic)) {
                Some(present) => indexes.difference(present).count() * PARTITION_BYTES,
                None => TOPIC_BYTES + topic.len() + indexes.len() * PARTITION_BYTES,
            },
        )
        .sum()
}

impl TransactionStateMachine {
    /// Returns what `holder` adds to its [`Usage::ids`] by creating the ID or taking it over.
    pub fn id_growth(&self, holder: &Holder, id: &str) -> usize {
        match self.get(id) {
            Some(current) if !holder.pays_to_take_from(&current.owner) => 0,
            _ => id_bytes(id, holder.name()),
        }
    }

    /// Returns what `holder` adds to its [`Usage::partitions`] by adding these partitions.
    pub fn partition_growth(&self, holder: &Holder, id: &str, partitions: &Partitions) -> usize {
        let ongoing = self
            .get(id)
            .filter(|current| current.state == TransactionState::Ongoing);
        let taken = ongoing.filter(|current| holder.pays_to_take_from(&current.owner));
        added_bytes(partitions, ongoing.map(|current| &current.partitions))
            + taken.map_or(0, |current| added_bytes(&current.partitions, None))
    }

    /// Estimates the size of the record that adding these partitions would write. It lists all of
    /// the transaction's partitions, so it can be far larger than the request.
    pub fn rewritten_bytes(&self, id: &str, partitions: &Partitions) -> usize {
        let present = self.get(id).map(|current| &current.partitions);
        match added_bytes(partitions, present) {
            0 => 0,
            added => added + present.map_or(0, |present| added_bytes(present, None)),
        }
    }

    pub fn owned_by(&self, owner: &str) -> impl Iterator<Item = (&Name, &Transaction)> {
        self.iter()
            .filter(move |(_, transaction)| *transaction.owner == *owner)
    }

    /// Aborts the owner's ongoing transactions and deletes its idle IDs. Returns true if it has no
    /// ID left. Otherwise, repeat the step after the markers are written: deleting an ID before
    /// that would leave its transaction open in the partitions.
    pub fn release(&mut self, step: &mut Step, owner: &str) -> bool {
        let owned = self
            .owned_by(owner)
            .map(|(id, transaction)| (id.clone(), transaction.state));
        for (id, state) in Vec::from_iter(owned) {
            if state == TransactionState::Ongoing {
                self.abort_and_bump(step, &id, false);
            } else if !state.is_prepared() {
                self.write(step, &id, None);
            }
        }
        self.usage().ids.held_by(owner) == 0
    }
}
