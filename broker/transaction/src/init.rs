//! InitProducerId: gives a transactional ID's producer its epoch, and fences earlier producers.

use crate::{
    ProducerEpoch, Rejection, Step, Transaction, TransactionState, TransactionStateMachine,
};
use millrace_wire::ErrorCode;

impl TransactionStateMachine {
    /// `expected` is the epoch of a running producer that recovers from an error (KIP-360). A new
    /// producer sends none, and fences all others.
    pub fn init_producer(
        &mut self,
        step: &mut Step,
        id: &str,
        timeout_ms: i32,
        expected: Option<ProducerEpoch>,
    ) -> Result<ProducerEpoch, Rejection> {
        let new_id = step.new_producer_id.ok_or(Rejection::NeedsProducerId);
        if self
            .get(id)
            .is_some_and(|current| current.state.is_prepared())
        {
            return Err(Rejection::Completing);
        }
        let metadata_version = self.metadata_version;
        let Some(current) = self.current(id) else {
            let producer = ProducerEpoch::first(new_id?);
            let transaction = Transaction::new(producer, timeout_ms, metadata_version);
            self.write(step, id, Some(transaction));
            return Ok(producer);
        };

        let is_ongoing = current.state == TransactionState::Ongoing;
        // A producer that missed the last epoch bump gets the current epoch, without another bump.
        let missed_bump = expected.is_some_and(|expected| {
            !is_ongoing
                && current.recoverable_epoch == Some(expected.epoch)
                && current.directly_follows(expected)
        });
        if !missed_bump && expected.is_some_and(|expected| expected != current.producer) {
            return Err(ErrorCode::ProducerFenced.into());
        }

        if is_ongoing {
            self.abort_and_bump(step, id, expected.is_some());
            return Err(ErrorCode::ConcurrentTransactions.into());
        }

        let mut next = Transaction {
            owner: current.owner.clone(),
            previous_id: current.previous_id,
            recoverable_epoch: expected.map(|expected| expected.epoch),
            last_abort: current.last_abort,
            last_commit: current.last_commit,
            ..Transaction::new(current.producer, timeout_ms, metadata_version)
        };
        // With an epoch that was used before, a new producer's batches would pass for duplicates.
        let is_reusable = expected.is_some() || next.producer.id >= step.first_reusable_producer_id;
        match next.producer.epoch.checked_add(i16::from(!missed_bump)) {
            Some(epoch @ ..=ProducerEpoch::LAST) if is_reusable => next.producer.epoch = epoch,
            _ => next.replace_producer_id(new_id?),
        }

        let producer = next.producer;
        self.write(step, id, Some(next));
        Ok(producer)
    }
}
