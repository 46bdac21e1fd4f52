//! InitProducerId: assigns a unique ID to each idempotent producer (KIP-98). IDs come from blocks
//! allocated through the metadata quorum.

use super::api_error::ApiError;
use super::broker::Broker;
use super::{Reply, RequestContext, code};
use millrace_metadata::{MetadataCommand, MetadataOutput, PRODUCER_ID_BLOCK};
use millrace_wire::ErrorCode;
use millrace_wire::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use std::ops::Range;
use std::time::Duration;
use tokio::sync::Mutex;

/// Maximum wait for a new ID block. After that, the client gets a retriable error.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(5);

const NO_PRODUCER_ID: i64 = -1;
const NO_EPOCH: i16 = -1;

/// The unused IDs of this broker's current block.
///
/// The lock is held while the next block is being allocated, so that concurrent requests share that
/// block instead of each allocating one.
#[derive(Debug)]
pub struct ProducerIds(Mutex<Range<i64>>);

impl Default for ProducerIds {
    fn default() -> ProducerIds {
        ProducerIds(Mutex::new(0..0))
    }
}

impl ProducerIds {
    /// Returns a producer ID that is unique in the cluster's lifetime.
    async fn next(&self, broker: &Broker) -> Result<i64, ApiError> {
        let mut block = self.0.lock().await;
        if let Some(id) = block.next() {
            return Ok(id);
        }
        let first = match broker
            .metadata
            .submit(MetadataCommand::AllocateProducerIds)
            .await?
        {
            MetadataOutput::ProducerIds(first) => first,
            MetadataOutput::Done | MetadataOutput::Topic(_) => {
                return Err(ErrorCode::UnknownServerError.into());
            }
        };
        *block = first + 1..first + PRODUCER_ID_BLOCK;
        Ok(first)
    }
}

pub async fn handle(
    ctx: &RequestContext,
    request: InitProducerIdRequest,
) -> Reply<InitProducerIdResponse> {
    let mut response = InitProducerIdResponse::default();
    let id = match validate(&request, ctx.broker.config().transaction_max_timeout_ms) {
        Ok(()) => {
            let next = ctx.broker.producer_ids.next(&ctx.broker);
            let next = tokio::time::timeout(ALLOCATION_TIMEOUT, next).await;
            next.unwrap_or(Err(ErrorCode::CoordinatorLoadInProgress.into()))
        }
        Err(error) => Err(error.into()),
    };
    match id {
        Ok(id) => {
            response.producer_id = ProducerId(id);
            response.producer_epoch = 0;
        }
        Err(api_error) => {
            tracing::debug!(
                code = %api_error.code,
                message = api_error.message,
                "failed to assign a producer ID"
            );
            response.error_code = code(api_error.code);
            response.producer_id = ProducerId(NO_PRODUCER_ID);
            response.producer_epoch = NO_EPOCH;
        }
    }
    Reply::Response(response)
}

/// Checks that the request comes from an idempotent, non-transactional producer. As in Kafka, a
/// producer that requests an epoch bump gets a new ID, because no state is kept without a
/// transactional ID.
fn validate(request: &InitProducerIdRequest, max_timeout_ms: i32) -> Result<(), ErrorCode> {
    let has_id = request.producer_id.0 != NO_PRODUCER_ID;
    let has_epoch = request.producer_epoch != NO_EPOCH;
    if has_id != has_epoch {
        return Err(ErrorCode::InvalidRequest);
    }
    match &request.transactional_id {
        None => Ok(()),
        Some(id) if id.is_empty() => Err(ErrorCode::InvalidRequest),
        Some(_) if !(1..=max_timeout_ms).contains(&request.transaction_timeout_ms) => {
            Err(ErrorCode::InvalidTransactionTimeout)
        }
        // Transactions are not supported yet. Clients that skip FindCoordinator get the error here.
        Some(_) => Err(ErrorCode::UnsupportedVersion),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text;
    use millrace_wire::messages::TransactionalId;

    fn request(id: i64, epoch: i16) -> InitProducerIdRequest {
        InitProducerIdRequest::default()
            .with_transactional_id(None)
            .with_producer_id(ProducerId(id))
            .with_producer_epoch(epoch)
    }

    #[test]
    fn producer_id_and_epoch_must_be_set_together() {
        assert_eq!(validate(&request(-1, -1), 1), Ok(()));
        assert_eq!(validate(&request(5, 3), 1), Ok(()));
        assert_eq!(validate(&request(5, -1), 1), Err(ErrorCode::InvalidRequest));
        assert_eq!(validate(&request(-1, 3), 1), Err(ErrorCode::InvalidRequest));
    }

    #[test]
    fn transactional_producer_is_rejected() {
        let named = |id: &'static str, timeout_ms| {
            let named = request(-1, -1)
                .with_transactional_id(Some(TransactionalId(text(id))))
                .with_transaction_timeout_ms(timeout_ms);
            validate(&named, 900)
        };
        assert_eq!(named("t", 900), Err(ErrorCode::UnsupportedVersion));
        assert_eq!(named("", 900), Err(ErrorCode::InvalidRequest));
        assert_eq!(named("t", 901), Err(ErrorCode::InvalidTransactionTimeout));
        assert_eq!(named("t", 0), Err(ErrorCode::InvalidTransactionTimeout));
    }
}
