//! Helpers shared by the transaction API handlers.

use crate::Broker;
use millrace_transaction::{ProducerEpoch, Rejection, Step, TransactionStateMachine};
use millrace_wire::ErrorCode;
use millrace_wire::messages::ProducerId;

/// The first version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn with `PRODUCER_FENCED`.
pub const FIRST_VERSION_WITH_PRODUCER_FENCED: i16 = 2;

pub fn producer(id: ProducerId, epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id: id.0, epoch }
}

/// Returns the coordinator's error, translated for a client that predates `PRODUCER_FENCED`.
pub fn error(rejection: Rejection, knows_producer_fenced: bool) -> ErrorCode {
    match rejection.code() {
        ErrorCode::ProducerFenced if !knows_producer_fenced => ErrorCode::InvalidProducerEpoch,
        code => code,
    }
}

impl Broker {
    /// Runs a coordinator step that may need a new producer ID.
    pub(super) async fn transaction_step<T>(
        &self,
        id: &str,
        run: impl Fn(&mut TransactionStateMachine, &mut Step) -> Result<T, Rejection>,
    ) -> Result<T, Rejection> {
        let result = self.transactions.request(id, &run).await;
        if !matches!(result, Err(Rejection::NeedsProducerId)) {
            return result;
        }
        drop(result);
        let producer_id = self
            .producer_ids
            .allocate(self)
            .await
            .map_err(|_| Rejection::NeedsProducerId)?;
        self.transactions
            .request(id, |transactions, step| {
                step.new_producer_id = Some(producer_id);
                run(transactions, step)
            })
            .await
    }
}
