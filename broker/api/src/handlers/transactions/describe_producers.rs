//! DescribeProducers: reports a partition's active producers and open transactions (KIP-664). Any
//! replica can serve it.

use crate::request::audit::Uncancellable;
use crate::{Reply, RequestContext, code, text};
use millrace_cluster::reconcile::HostedTopic;
use millrace_config::topic_name;
use millrace_metadata::acls::Operation;
use millrace_partition::producer::Producer;
use millrace_serving::{ApiError, RAFT_SLOT_TIMEOUT, topics};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use millrace_wire::messages::{DescribeProducersRequest, DescribeProducersResponse, ProducerId};
use std::sync::Arc;
use tokio::time::Instant;

const NO_TRANSACTION: i64 = -1;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeProducersRequest,
) -> Reply<DescribeProducersResponse> {
    let hosting = ctx.broker.replicas.hosted();
    let deadline = Instant::now() + RAFT_SLOT_TIMEOUT;
    let mut response = DescribeProducersResponse::default();
    for topic in request.topics {
        let found = topic_name::check(&topic.name)
            .map_err(|error| ApiError::new(ErrorCode::InvalidTopicException, error.to_string()))
            .and_then(|()| {
                ctx.find_topic(Operation::Read, &hosting, &topic.name)
                    .map_err(ApiError::from)
            });
        let mut topic_response = TopicResponse::default();
        for index in topic.partition_indexes {
            let active = active_producers(ctx, &found, index, deadline).await;
            let entry = partition(index, active);
            if let Err(error) = ctx.count_entry(&entry).await {
                return error.into();
            }
            topic_response.partitions.push(entry);
        }
        topic_response.name = topic.name;
        response.topics.push(topic_response);
    }
    Reply::Response(response)
}

async fn active_producers(
    ctx: &RequestContext,
    topic: &Result<&Arc<HostedTopic>, ApiError>,
    index: i32,
    deadline: Instant,
) -> Result<Vec<(i64, Producer)>, ApiError> {
    let topic = topic.clone()?;
    // Kafka sends no error message for an unknown partition.
    let replica = topics::local_replica(topic, index, -1).map_err(|code| match code {
        ErrorCode::UnknownTopicOrPartition => ApiError::new(code, ""),
        code => code.into(),
    })?;
    let slot = ctx
        .broker
        .replica_access
        .reserve_raft_command(&ctx.memory_holder, deadline)
        .await?;
    let producers = Uncancellable::new(async move {
        let _slot = slot;
        replica.handle.producers().await
    });
    Ok(producers.await?)
}

fn partition(index: i32, active: Result<Vec<(i64, Producer)>, ApiError>) -> PartitionResponse {
    let mut response = PartitionResponse::default();
    response.partition_index = index;
    response.error_message = None;
    match active {
        Ok(active) => {
            response.active_producers = active
                .iter()
                .map(|(id, producer)| state(*id, producer))
                .collect();
        }
        Err(api_error) => {
            response.error_code = code(api_error.code);
            response.error_message =
                Some(text(api_error.message)).filter(|message| !message.is_empty());
        }
    }
    response
}

fn state(id: i64, producer: &Producer) -> ProducerState {
    let mut state = ProducerState::default();
    state.producer_id = ProducerId(id);
    state.producer_epoch = producer.epoch().into();
    state.last_sequence = producer.last_sequence();
    state.last_timestamp = producer.last_timestamp_ms();
    state.coordinator_epoch = producer.coordinator_epoch();
    state.current_txn_start_offset = producer
        .transaction_start()
        .map_or(NO_TRANSACTION, |offset| offset.0);
    state
}
