//! CreatePartitions: adds partitions to existing topics.

use super::creation::MAX_PARTITIONS_PER_REQUEST;
use crate::request::duplicates::duplicates;
use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::{BrokerId, MetadataCommand, MetadataImage, MetadataRejection, Placement};
use millrace_quota::QuotaKind;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::create_partitions_request::CreatePartitionsTopic;
use millrace_wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use millrace_wire::messages::{CreatePartitionsRequest, CreatePartitionsResponse, TopicName};
use millrace_wire::uuid;
use std::collections::BTreeSet;
use tokio::time::Instant;

/// The first version that can return THROTTLING_QUOTA_EXCEEDED (KIP-599).
const FIRST_STRICT_QUOTA_VERSION: i16 = 3;

pub async fn handle(
    ctx: &RequestContext,
    request: CreatePartitionsRequest,
) -> Reply<CreatePartitionsResponse> {
    let deadline = ctx.deadline(request.timeout_ms);
    let mut response = CreatePartitionsResponse::default();

    let duplicated: BTreeSet<TopicName> =
        duplicates(request.topics.iter().map(|topic| topic.name.clone()));
    let (requested, denied): (Vec<&CreatePartitionsTopic>, Vec<_>) = request
        .topics
        .iter()
        .filter(|topic| !duplicated.contains(&topic.name))
        .partition(|topic| {
            ctx.authorize(Operation::Alter, ResourceType::Topic, &topic.name)
                .is_ok()
        });

    let image = ctx.broker.metadata.image();
    if count_new_partitions(&image, &requested) > MAX_PARTITIONS_PER_REQUEST {
        let reason = "The request adds too many partitions; split it into smaller requests.";
        let api_error = ApiError::new(ErrorCode::PolicyViolation, reason);
        response.results = request
            .topics
            .into_iter()
            .map(|topic| result(topic.name, Err(api_error.clone())))
            .collect();
        return Reply::Response(response);
    }

    let duplicates = duplicated.into_iter().map(|name| {
        let reason = "The request lists this topic more than once; list it only once.";
        result(name, Err(ApiError::new(ErrorCode::InvalidRequest, reason)))
    });
    response.results = duplicates.collect();
    let deny = |topic: &CreatePartitionsTopic| {
        result(
            topic.name.clone(),
            Err(ErrorCode::TopicAuthorizationFailed.into()),
        )
    };
    response.results.extend(denied.into_iter().map(deny));

    let work = requested.iter().map(|topic| async {
        let added = add(ctx, &image, topic, request.validate_only, deadline).await;
        result(topic.name.clone(), added)
    });
    response.results.extend(join_all(work).await);

    if !request.validate_only {
        let names: Vec<&str> = requested.iter().map(|topic| topic.name.as_str()).collect();
        ctx.broker.await_created(names, deadline).await;
    }
    Reply::Response(response)
}

/// Returns the total number of partitions that the request would add.
fn count_new_partitions(image: &MetadataImage, topics: &[&CreatePartitionsTopic]) -> u64 {
    let count_for_topic = |topic: &&CreatePartitionsTopic| {
        let current = image.topic(&topic.name)?.partitions.len() as u64;
        u64::try_from(topic.count).ok()?.checked_sub(current)
    };
    topics.iter().filter_map(count_for_topic).sum()
}

async fn add(
    ctx: &RequestContext,
    image: &MetadataImage,
    topic: &CreatePartitionsTopic,
    validate_only: bool,
    deadline: Instant,
) -> Result<(), ApiError> {
    let Some(known) = image.topic(&topic.name) else {
        // Kafka sends no error message in this case.
        return Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, ""));
    };
    let current = known.partitions.len();
    let Ok(total) = u32::try_from(topic.count) else {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "Topic '{}' currently has {current} partition(s); the new count must be higher, and {} \
             would not be an increase.",
            known.name, topic.count
        ))
        .into());
    };

    let placement = match &topic.assignments {
        Some(assignments) => {
            let ids = assignments
                .iter()
                .map(|partition| &partition.broker_ids)
                .map(|ids| ids.iter().map(|id| id.0).collect::<Vec<BrokerId>>());
            Placement::Manual(ids.collect())
        }
        None => {
            let first = known.partitions.first();
            let replicas = first.map_or(1, |first| first.target_members().count());
            Placement::automatic(replicas as u16, uuid::random().as_u128() as u64)
        }
    };
    let command = MetadataCommand::AddPartitions {
        id: known.id,
        total,
        placement,
    };

    if ctx.has_quota(QuotaKind::ControllerMutation) {
        // Validate first, so that only valid changes count against the quota.
        ctx.preview_metadata(image, command.clone())?;
        ctx.charge_mutations(
            (total as usize).saturating_sub(current),
            FIRST_STRICT_QUOTA_VERSION,
        )?;
    }

    if validate_only {
        ctx.preview_metadata(image, command).map(drop)
    } else {
        ctx.change_metadata(command, deadline).await.map(drop)
    }
}

fn result(name: TopicName, added: Result<(), ApiError>) -> CreatePartitionsTopicResult {
    let mut result = CreatePartitionsTopicResult::default();
    result.name = name;
    result.error_message = None;
    if let Err(api_error) = added {
        result.error_code = code(api_error.code);
        result.error_message = Some(api_error.message)
            .filter(|message| !message.is_empty())
            .map(text);
    }
    result
}
