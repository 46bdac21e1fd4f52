//! Ensures that a transactional batch is appended only inside its transaction (KIP-890).
//!
//! A batch that arrived after its marker would open a transaction that never ends. So before a
//! producer's first batch, the leader asks the coordinator whether the transaction includes this
//! partition. A marker cancels the producer's verifications, including those still in progress, and
//! the append checks that its verification is still in place.
//!
//! A verification also records the coordinator's log position. That identifies a delayed marker of
//! an earlier transaction, even if both transactions have the same producer epoch.
//!
//! This state belongs to one leader in one term, and is not replicated.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An additional condition on an append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TransactionGuard {
    #[default]
    None,
    /// The producer must be verified. With protocol V2, a producer that is new to the partition
    /// must also start at sequence 0.
    Verified { is_v2: bool },
    /// A coordinator's marker. The leader must still have `leader_epoch`, and must not have
    /// verified a transaction that began after the coordinator's log position `prepared_at`.
    Marker { leader_epoch: i32, prepared_at: i64 },
    /// The marker for one open transaction after a recovery. The producer's open transaction must
    /// still be the one that begins at `first_offset`.
    OpenTransaction { first_offset: i64 },
}

#[derive(Debug, Default)]
struct State {
    /// Producer ID, epoch and a unique number for each verification in progress.
    pending: BTreeSet<(i64, i16, u64)>,
    /// The coordinator's log position by producer ID and epoch. The transaction's marker removes
    /// the entry.
    verified: BTreeMap<(i64, i16), i64>,
    started: u64,
}

/// The verifications of one partition.
#[derive(Clone, Debug, Default)]
pub struct Verifications(Arc<Mutex<State>>);

/// A verification in progress. Dropping it cancels it.
#[derive(Debug)]
pub struct PendingVerification {
    verifications: Verifications,
    key: (i64, i16, u64),
}

impl Verifications {
    pub fn is_verified(&self, producer_id: i64, epoch: i16) -> bool {
        self.0.lock().verified.contains_key(&(producer_id, epoch))
    }

    /// Starts a verification. Call this before sending the request to the coordinator.
    pub fn begin(&self, producer_id: i64, epoch: i16) -> PendingVerification {
        let mut state = self.0.lock();
        state.started += 1;
        let key = (producer_id, epoch, state.started);
        state.pending.insert(key);
        PendingVerification {
            verifications: self.clone(),
            key,
        }
    }

    /// Returns true if a transaction of the producer was verified after this log position.
    pub(super) fn has_later_transaction(&self, producer_id: i64, prepared_at: i64) -> bool {
        let epochs = (producer_id, i16::MIN)..=(producer_id, i16::MAX);
        let state = self.0.lock();
        state
            .verified
            .range(epochs)
            .any(|(_, at)| *at > prepared_at)
    }

    /// Cancels the producer's verifications with epochs up to `last_epoch`.
    pub(super) fn cancel(&self, producer_id: i64, last_epoch: i16) {
        let mut state = self.0.lock();
        let verified = (producer_id, i16::MIN)..=(producer_id, last_epoch);
        state
            .verified
            .extract_if(verified, |_, _| true)
            .for_each(drop);
        let pending = (producer_id, i16::MIN, 0)..=(producer_id, last_epoch, u64::MAX);
        state.pending.extract_if(pending, |_| true).for_each(drop);
    }

    pub(super) fn cancel_all(&self) {
        let mut state = self.0.lock();
        state.pending.clear();
        state.verified.clear();
    }
}

impl PendingVerification {
    /// Records that the coordinator, at this position of its log, confirmed the transaction.
    /// Returns false if a marker or a leader change has made that response obsolete.
    pub fn confirm(self, position: i64) -> bool {
        let mut state = self.verifications.0.lock();
        let is_current = state.pending.remove(&self.key);
        if is_current {
            let (producer_id, epoch, _) = self.key;
            state.verified.insert((producer_id, epoch), position);
        }
        is_current
    }
}

impl Drop for PendingVerification {
    fn drop(&mut self) {
        self.verifications.0.lock().pending.remove(&self.key);
    }
}
