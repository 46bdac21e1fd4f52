//! EndTxn and the other ways in which a transaction ends.

use crate::TransactionState::{
    CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit,
};
use crate::recovery::CompletedTransaction;
use crate::{
    Marker, ProducerEpoch, Protocol, Rejection, Step, Transaction, TransactionStateMachine,
};
use millrace_wire::ErrorCode;

impl TransactionStateMachine {
    /// Commits or aborts the producer's transaction. Returns the epoch for its next transaction.
    pub fn end(
        &mut self,
        step: &mut Step,
        id: &str,
        producer: ProducerEpoch,
        is_commit: bool,
        protocol: Protocol,
    ) -> Result<ProducerEpoch, Rejection> {
        let current = self
            .current(id)
            .ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if current.next_id == Some(producer.id) {
            return Err(Rejection::Completing);
        }
        if is_retry(current, producer, protocol) {
            return self.retry_end(step, id, is_commit, protocol);
        }
        if producer.id != current.producer.id {
            return Err(ErrorCode::InvalidProducerIdMapping.into());
        }
        if producer != current.producer || producer.epoch > ProducerEpoch::LAST {
            return Err(ErrorCode::ProducerFenced.into());
        }

        let mut next = current.clone();
        match current.state {
            Ongoing if is_commit && step.are_commits_paused => {
                return Err(Rejection::CommitsPaused);
            }
            Ongoing => {}
            PrepareCommit | PrepareAbort => return Err(Rejection::Completing),
            // A V2 producer cannot know whether its first write began a transaction.
            _ if protocol == Protocol::V2 && !is_commit => next.start_ms = step.now_ms,
            _ => return Err(ErrorCode::InvalidTxnState.into()),
        }

        next.state = if is_commit {
            PrepareCommit
        } else {
            PrepareAbort
        };
        next.protocol = protocol;
        if protocol == Protocol::V2 {
            if producer.is_exhausted() {
                next.next_id = Some(step.new_producer_id.ok_or(Rejection::NeedsProducerId)?);
            }
            next.recoverable_epoch = Some(producer.epoch);
            next.producer.epoch += 1;
        }

        let producer = next.next_id.map_or(next.producer, ProducerEpoch::first);
        self.write(step, id, Some(next));
        Ok(producer)
    }

    /// Responds to an EndTxn for a transaction whose outcome is already decided.
    fn retry_end(
        &mut self,
        step: &mut Step,
        id: &str,
        is_commit: bool,
        protocol: Protocol,
    ) -> Result<ProducerEpoch, Rejection> {
        let current = self.get(id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if current.state.is_commit() != is_commit {
            return Err(ErrorCode::InvalidTxnState.into());
        }
        if current.state.is_prepared() {
            return Err(Rejection::Completing);
        }
        if protocol == Protocol::V1 || current.producer.epoch <= ProducerEpoch::LAST {
            return Ok(current.producer);
        }
        // The coordinator used the reserved epoch for its own abort (KAFKA-20090).
        let mut next = current.clone();
        next.replace_producer_id(step.new_producer_id.ok_or(Rejection::NeedsProducerId)?);
        let producer = next.producer;
        self.write(step, id, Some(next));
        Ok(producer)
    }

    /// Aborts an ongoing transaction with a higher epoch, so that its producer cannot write more.
    pub(crate) fn abort_and_bump(&mut self, step: &mut Step, id: &str, may_recover: bool) {
        let Some(mut next) = self.get(id).cloned() else {
            return;
        };
        next.recoverable_epoch = may_recover.then_some(next.producer.epoch);
        next.producer.epoch += 1;
        next.state = PrepareAbort;
        // The marker has a bumped epoch, whichever protocol the producer uses.
        next.protocol = Protocol::V2;
        self.write(step, id, Some(next));
    }

    /// Completes a prepared transaction once all its partitions have `marker`.
    pub fn complete(&mut self, step: &mut Step, id: &str, marker: &Marker) {
        let is_prepared = |current: &&Transaction| {
            current.state.is_prepared() && marker.prepared_at == Some(current.position)
        };
        let Some(mut next) = self.get(id).filter(is_prepared).cloned() else {
            return;
        };

        let completed = Some(CompletedTransaction::new(&next));
        if marker.is_commit {
            next.state = CompleteCommit;
            next.last_commit = completed;
        } else {
            next.state = CompleteAbort;
            next.last_abort = completed;
        }
        next.partitions.clear();
        next.topic_ids.clear();
        if let Some(next_id) = next.next_id.take() {
            next.replace_producer_id(next_id);
        }
        self.write(step, id, Some(next));
    }
}

/// Returns true if the request refers to the transaction that ended last.
fn is_retry(current: &Transaction, producer: ProducerEpoch, protocol: Protocol) -> bool {
    match (current.state, protocol) {
        (Empty | Ongoing, _) => false,
        (_, Protocol::V1) => producer == current.producer,
        (_, Protocol::V2) => current.protocol == Protocol::V2 && current.directly_follows(producer),
    }
}
