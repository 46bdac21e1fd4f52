//! ElectLeaders. A preferred election transfers a partition's leadership to its first replica, if
//! that replica is alive and in sync. An unclean election continues a partition that has lost its
//! majority from a surviving replica. The error codes match Kafka's.

use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_cluster::{PreferredElectionError, UncleanElectionError};
use millrace_metadata::Topic;
use millrace_metadata::acls::ResourceType;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::elect_leaders_request::TopicPartitions;
use millrace_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use millrace_wire::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};
use std::sync::Arc;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ElectionType {
    Preferred,
    Unclean,
}

pub async fn handle(
    ctx: &RequestContext,
    request: ElectLeadersRequest,
) -> Reply<ElectLeadersResponse> {
    let mut response = ElectLeadersResponse::default();
    let election = parse_election_type(request.election_type);
    // As in Kafka, the election type is not checked if the topic list is empty.
    let requested_topics = request.topic_partitions.as_ref();
    if let Err(api_error) = &election
        && requested_topics.is_none_or(|topics| !topics.is_empty())
    {
        response.error_code = code(api_error.code);
    }

    let deadline = ctx.deadline(request.timeout_ms);
    response.replica_election_results = match (request.topic_partitions, election) {
        (Some(topics), election) => {
            let elect_topic = async |requested: TopicPartitions| {
                let results = requested.partitions.into_iter().map(async |index| {
                    let elected = match election.clone() {
                        Ok(election) => {
                            elect(ctx, &requested.topic, index, election, deadline).await
                        }
                        Err(api_error) => Err(api_error),
                    };
                    result(index, elected)
                });
                topic_result(requested.topic.clone(), join_all(results).await)
            };
            join_all(topics.into_iter().map(elect_topic)).await
        }
        (None, Ok(election)) => elect_all(ctx, election, deadline).await,
        (None, Err(_)) => Vec::new(),
    };
    Reply::Response(response)
}

fn parse_election_type(kind: i8) -> Result<ElectionType, ApiError> {
    match kind {
        0 => Ok(ElectionType::Preferred),
        1 => Ok(ElectionType::Unclean),
        other => {
            let reason =
                format!("Election type {other} is not valid; use 0 (preferred) or 1 (unclean).");
            Err(ApiError::new(ErrorCode::InvalidRequest, reason))
        }
    }
}

async fn elect(
    ctx: &RequestContext,
    topic: &str,
    index: i32,
    election: ElectionType,
    deadline: Instant,
) -> Result<(), ApiError> {
    let unknown = |reason: String| Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, reason));
    let image = ctx.broker.metadata.image();
    let Some(known) = image.topic(topic) else {
        return unknown(format!("Topic '{topic}' does not exist."));
    };
    let partition = usize::try_from(index).ok();
    let Some(partition) = partition.and_then(|index| known.partitions.get(index)) else {
        return unknown(format!("Topic '{topic}' has no partition {index}."));
    };

    let cluster = ctx.broker.replicas.cluster();
    let kind = match election {
        ElectionType::Preferred => "preferred",
        ElectionType::Unclean => "unclean",
    };
    let change = format!("{kind} leader election for partition {index}");
    let mut started = None;
    let start = || started = Some(ctx.start_change(ResourceType::Topic, topic, &change));

    let elected = match election {
        ElectionType::Unclean => cluster
            .leadership()
            .elect_unclean_leader(known, index.unsigned_abs(), partition, deadline, start)
            .await
            .map_err(unclean_error),
        ElectionType::Preferred => cluster
            .leadership()
            .elect_preferred_leader(partition, deadline, start)
            .await
            .map_err(|error| {
                let code = match error {
                    PreferredElectionError::NotNeeded => ErrorCode::ElectionNotNeeded,
                    PreferredElectionError::NotAvailable => ErrorCode::PreferredLeaderNotAvailable,
                    PreferredElectionError::TimedOut => ErrorCode::RequestTimedOut,
                };
                code.into()
            }),
    };

    match (started, elected.as_ref().err().map(|error| error.code)) {
        (Some(started), error) => started.finish(error),
        (None, None | Some(ErrorCode::ElectionNotNeeded)) => {}
        (None, Some(error)) => ctx.audit_rejection(ResourceType::Topic, topic, &change, error),
    }
    elected
}

fn unclean_error(error: UncleanElectionError) -> ApiError {
    let code = match error {
        UncleanElectionError::Metadata(error) => return error.into(),
        UncleanElectionError::NotNeeded => return ErrorCode::ElectionNotNeeded.into(),
        UncleanElectionError::TimedOut => ErrorCode::RequestTimedOut,
        UncleanElectionError::NoSurvivor
        | UncleanElectionError::NoReport(_)
        | UncleanElectionError::InvariantViolated(_)
        | UncleanElectionError::EpochsExhausted => ErrorCode::EligibleLeadersNotAvailable,
    };
    ApiError::new(code, format!("The unclean election failed: {error}."))
}

/// Runs the election for all partitions. As in Kafka, partitions that need no election are omitted
/// from the result.
async fn elect_all(
    ctx: &RequestContext,
    election: ElectionType,
    deadline: Instant,
) -> Vec<ReplicaElectionResult> {
    let image = ctx.broker.metadata.image();
    let elect_topic = async |topic: &Arc<Topic>| {
        let name = &topic.name;
        let results = (0..).take(topic.partitions.len()).map(async |index| {
            let elected = elect(ctx, name, index, election, deadline).await;
            let is_needed =
                !matches!(&elected, Err(api_error) if api_error.code == ErrorCode::ElectionNotNeeded);
            is_needed.then(|| result(index, elected))
        });
        let results = join_all(results).await;
        topic_result(
            TopicName(text(name)),
            results.into_iter().flatten().collect(),
        )
    };
    join_all(image.topics.values().map(elect_topic)).await
}

fn result(index: i32, elected: Result<(), ApiError>) -> PartitionResult {
    let mut result = PartitionResult::default();
    result.partition_id = index;
    if let Err(api_error) = elected {
        result.error_code = code(api_error.code);
        result.error_message = Some(text(api_error.message));
    }
    result
}

fn topic_result(topic: TopicName, results: Vec<PartitionResult>) -> ReplicaElectionResult {
    let mut entry = ReplicaElectionResult::default();
    entry.topic = topic;
    entry.partition_result = results;
    entry
}
