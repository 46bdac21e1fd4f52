//! AddPartitionsToTxn: adds partitions to a transaction (protocol V1). From version 4, which Kafka
//! uses between brokers, a request has several transactions and may only verify them.

use super::helpers::{self, FIRST_VERSION_WITH_PRODUCER_FENCED};
use crate::{Reply, RequestContext, code};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::is_internal;
use millrace_transaction::{Partitions, ProducerEpoch, TopicIds};
use millrace_wire::ErrorCode;
use millrace_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use millrace_wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use millrace_wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use std::collections::HashSet;

const FIRST_BATCHED_VERSION: i16 = 4;

pub async fn handle(
    ctx: &RequestContext,
    request: AddPartitionsToTxnRequest,
) -> Reply<AddPartitionsToTxnResponse> {
    let mut response = AddPartitionsToTxnResponse::default();
    if ctx.version < FIRST_BATCHED_VERSION {
        let id = &request.v3_and_below_transactional_id;
        let producer = helpers::producer(
            request.v3_and_below_producer_id,
            request.v3_and_below_producer_epoch,
        );
        let topics = &request.v3_and_below_topics;
        response.results_by_topic_v3_and_below =
            match ctx.authorize(Operation::Write, ResourceType::TransactionalId, id) {
                Ok(()) => add(ctx, id, producer, topics, false).await,
                Err(error) => results(topics, |_, _| error),
            };
    } else if let Err(error) = ctx.authorize_cluster(Operation::ClusterAction) {
        return Reply::Response(response.with_error_code(code(error)));
    }

    for it in request.transactions {
        let producer = helpers::producer(it.producer_id, it.producer_epoch);
        let topics = add(
            ctx,
            &it.transactional_id,
            producer,
            &it.topics,
            it.verify_only,
        )
        .await;
        let result = AddPartitionsToTxnResult::default()
            .with_transactional_id(it.transactional_id)
            .with_topic_results(topics);
        response.results_by_transaction.push(result);
    }

    Reply::Response(response)
}

async fn add(
    ctx: &RequestContext,
    id: &str,
    producer: ProducerEpoch,
    topics: &[AddPartitionsToTxnTopic],
    verify_only: bool,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let image = ctx.broker.metadata.image();
    let is_denied = |topic: &&str| {
        ctx.version < FIRST_BATCHED_VERSION
            && (is_internal(topic)
                || ctx
                    .authorize(Operation::Write, ResourceType::Topic, topic)
                    .is_err())
    };
    let denied: HashSet<&str> = topics
        .iter()
        .map(|topic| topic.name.as_str())
        .filter(is_denied)
        .collect();

    // If one partition is denied or unknown, no partition is added.
    let check = |topic: &str, index: i32| {
        let count = image.topic(topic).map_or(0, |topic| topic.partitions.len());
        if denied.contains(topic) {
            Some(ErrorCode::TopicAuthorizationFailed)
        } else if usize::try_from(index).is_ok_and(|index| index < count) {
            None
        } else {
            Some(ErrorCode::UnknownTopicOrPartition)
        }
    };
    let is_invalid = |topic: &AddPartitionsToTxnTopic| {
        topic
            .partitions
            .iter()
            .any(|index| check(&topic.name, *index).is_some())
    };
    if topics.iter().any(is_invalid) {
        return results(topics, |topic, index| {
            check(topic, index).unwrap_or(ErrorCode::OperationNotAttempted)
        });
    }

    let mut partitions = Partitions::new();
    for topic in topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        partitions
            .entry(topic.name.as_str().into())
            .or_default()
            .extend(&topic.partitions);
    }

    let topic_ids = TopicIds::from_iter(
        partitions
            .keys()
            .filter_map(|name| Some((name.clone(), [image.topic(name)?.id].into()))),
    );

    let coordinators = &ctx.broker.transactions;
    let missing = if verify_only {
        coordinators
            .request(id, |it, _| it.verify(id, producer, &partitions))
            .await
    } else {
        coordinators
            .add_partitions(&ctx.state_owner(), id, producer, &partitions, &topic_ids)
            .await
            .map(|_| Partitions::new())
    };

    let knows_producer_fenced = ctx.version >= FIRST_VERSION_WITH_PRODUCER_FENCED;
    results(topics, |topic, index| match &missing {
        Err(rejection) => helpers::error(*rejection, knows_producer_fenced),
        Ok(missing) if missing.get(topic).is_some_and(|it| it.contains(&index)) => {
            ErrorCode::TransactionAbortable
        }
        Ok(_) => ErrorCode::None,
    })
}

fn results(
    topics: &[AddPartitionsToTxnTopic],
    error: impl Fn(&str, i32) -> ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let result = |topic: &AddPartitionsToTxnTopic| {
        let partitions = topic.partitions.iter().map(|index| {
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*index)
                .with_partition_error_code(code(error(&topic.name, *index)))
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions.collect())
    };
    topics.iter().map(result).collect()
}
