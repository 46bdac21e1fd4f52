//! InitProducerId: assigns a unique ID to each idempotent producer (KIP-98). IDs come from blocks
//! allocated through the metadata quorum. A transactional producer gets its ID and epoch from its
//! coordinator.

use super::helpers;
use crate::request::work::Executor;
use crate::{Broker, Reply, RequestContext, code};
use millrace_common::clock_ids::FIRST_UNIQUE_PRODUCER_ID;
use millrace_config::name_limits;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::{
    MetadataCommand, MetadataOutput, PRODUCER_ID_BLOCK, first_producer_id_after,
};
use millrace_process::clock;
use millrace_serving::ApiError;
use millrace_transaction::ProducerEpoch;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use std::ops::Range;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

/// Maximum wait for a new ID block. After that, the client gets a retriable error.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(5);

const FIRST_VERSION_WITH_PRODUCER_FENCED: i16 = 4;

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
    pub(super) async fn allocate(&self, broker: &Broker) -> Result<i64, ApiError> {
        let next = tokio::time::timeout(ALLOCATION_TIMEOUT, self.next(broker)).await;
        next.unwrap_or(Err(ErrorCode::CoordinatorLoadInProgress.into()))
    }

    async fn next(&self, broker: &Broker) -> Result<i64, ApiError> {
        let mut block = self.0.lock().await;

        // A block from before `skip_to_unique_ids` is abandoned.
        let has_skipped = broker.metadata.image().next_producer_id >= FIRST_UNIQUE_PRODUCER_ID;
        let is_usable = |id: &i64| !has_skipped || *id >= FIRST_UNIQUE_PRODUCER_ID;
        if let Some(id) = block.next().filter(is_usable) {
            return Ok(id);
        }

        let first = match broker
            .metadata
            .submit(MetadataCommand::AllocateProducerIds)
            .await?
        {
            MetadataOutput::ProducerIds(first) => first,
            _ => {
                return Err(ErrorCode::UnknownServerError.into());
            }
        };
        *block = first + 1..first + PRODUCER_ID_BLOCK;
        Ok(first)
    }
}

/// Makes the cluster continue with producer IDs that no other cluster assigns, unless it already
/// does. The producers of a mirror's source can then keep their IDs when they come to this cluster.
pub(crate) async fn skip_to_unique_ids(broker: &Broker, deadline: Instant) -> Result<(), ApiError> {
    let used = broker.metadata.image().next_producer_id;
    if used >= FIRST_UNIQUE_PRODUCER_ID {
        return Ok(());
    }

    let next = first_producer_id_after(FIRST_UNIQUE_PRODUCER_ID, clock::now_ms().unsigned_abs());
    let skip = broker
        .metadata
        .submit(MetadataCommand::SkipProducerIds(next));
    timeout_at(deadline, skip).await??;
    Ok(())
}

pub async fn handle(
    ctx: &RequestContext,
    request: InitProducerIdRequest,
) -> Reply<InitProducerIdResponse> {
    let mut response = InitProducerIdResponse::default();
    match init(ctx, &request).await {
        Ok(producer) => {
            response.producer_id = ProducerId(producer.id);
            response.producer_epoch = producer.epoch;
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

async fn init(
    ctx: &RequestContext,
    request: &InitProducerIdRequest,
) -> Result<ProducerEpoch, ApiError> {
    let broker = &ctx.broker;
    authorize(ctx, request)?;
    // All principals share the lock under which producer IDs are allocated.
    ctx.move_to(Executor::Runtime).await;
    validate(request, broker.config().transaction_max_timeout_ms)?;
    // As in Kafka, an idempotent producer that requests an epoch bump gets a new ID, because no
    // state is kept for it.
    let Some(id) = request.transactional_id.as_ref().map(|id| id.as_str()) else {
        let id = broker.producer_ids.allocate(broker).await?;
        return Ok(ProducerEpoch { id, epoch: 0 });
    };
    let expected = helpers::producer(request.producer_id, request.producer_epoch);
    let expected = (expected.id != NO_PRODUCER_ID).then_some(expected);
    let first_reusable_producer_id = broker.metadata.image().last_rewind.producer_id;
    name_limits::TRANSACTIONAL_ID
        .check(id)
        .map_err(|error| ctx.reject_name(error).code)?;

    let owner = ctx.state_owner();
    broker.transactions.admit_id(&owner, id).await?;
    let result = broker.transaction_step(id, |transactions, step| {
        step.new_owner = Some(owner.name().clone());
        step.first_reusable_producer_id = first_reusable_producer_id;
        transactions.init_producer(step, id, request.transaction_timeout_ms, expected)
    });
    let knows_producer_fenced = ctx.version >= FIRST_VERSION_WITH_PRODUCER_FENCED;
    result
        .await
        .map_err(|rejection| helpers::error(rejection, knows_producer_fenced).into())
}

fn authorize(ctx: &RequestContext, request: &InitProducerIdRequest) -> Result<(), ErrorCode> {
    if let Some(id) = &request.transactional_id {
        return ctx.authorize(Operation::Write, ResourceType::TransactionalId, id);
    }
    // The right to write to some topic is enough for an idempotent producer (KIP-679).
    let acls = ctx.broker.metadata.acls();
    if ctx
        .caller
        .access
        .allows_any(&acls, Operation::Write, ResourceType::Topic)
    {
        Ok(())
    } else {
        ctx.authorize_cluster(Operation::IdempotentWrite)
    }
}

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
        Some(_) => Ok(()),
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
    fn transactional_producer_needs_an_id_and_a_valid_timeout() {
        let named = |id: &'static str, timeout_ms| {
            let named = request(-1, -1)
                .with_transactional_id(Some(TransactionalId(text(id))))
                .with_transaction_timeout_ms(timeout_ms);
            validate(&named, 900)
        };
        assert_eq!(named("t", 900), Ok(()));
        assert_eq!(named("", 900), Err(ErrorCode::InvalidRequest));
        assert_eq!(named("t", 901), Err(ErrorCode::InvalidTransactionTimeout));
        assert_eq!(named("t", 0), Err(ErrorCode::InvalidTransactionTimeout));
    }
}
