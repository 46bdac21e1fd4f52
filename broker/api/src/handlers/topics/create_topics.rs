//! CreateTopics: creates topics, or only validates the request.

use super::creation::{MAX_PARTITIONS_PER_REQUEST, creation_wait_deadline};
use crate::handlers::configs::config_rules::{
    check_required_config, required_config, warn_about_ignored,
};
use crate::request::duplicates::duplicates;
use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_config::{BrokerConfig, TopicSettings, table, topic_name};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::{
    self as metadata, BrokerId, ControllerSettings, MetadataCommand, MetadataImage, MetadataOutput,
    MetadataRejection, NewTopic, Placement, Topic,
};
use millrace_quota::QuotaKind;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use millrace_wire::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult,
};
use millrace_wire::messages::{CreateTopicsRequest, CreateTopicsResponse, TopicName};
use millrace_wire::uuid;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

/// The first version that can return THROTTLING_QUOTA_EXCEEDED (KIP-599).
const FIRST_STRICT_QUOTA_VERSION: i16 = 6;

/// The memory for the result of one created topic, which lists all of its configs.
const RESULT_BYTES: usize = 8 << 10;

pub async fn handle(
    ctx: &RequestContext,
    mut request: CreateTopicsRequest,
) -> Reply<CreateTopicsResponse> {
    let deadline = ctx.deadline(request.timeout_ms);
    let config = ctx.broker.config();
    let mut response = CreateTopicsResponse::default();

    // The read barrier before this handler may have timed out. A new topic must not get its
    // partition count or replication factor from an outdated copy of the controller's settings.
    // Denied topics are skipped, because the wait would reveal whether they exist.
    let needs_defaults = request.topics.iter().any(|topic| {
        uses_defaults(topic)
            && (ctx.may_on_cluster(Operation::Create)
                || ctx.may(Operation::Create, ResourceType::Topic, &topic.name))
            && ctx.broker.metadata.image().topic(&topic.name).is_none()
    });
    if needs_defaults && let Err(error) = ctx.require_metadata_barrier(deadline).await {
        return reject_all(&request, &error);
    }
    let controller = ctx.broker.metadata.controller_settings();
    for topic in &mut request.topics {
        fill_in_defaults(topic, &controller);
    }

    let duplicated = duplicates(request.topics.iter().map(|topic| topic.name.as_str()));
    let is_unique = |topic: &&CreatableTopic| !duplicated.contains(topic.name.as_str());
    let (reserved, requested): (Vec<&CreatableTopic>, Vec<&CreatableTopic>) = request
        .topics
        .iter()
        .filter(is_unique)
        .partition(|topic| &**topic.name == metadata::TOPIC);
    let (requested, denied): (Vec<_>, Vec<_>) = requested
        .into_iter()
        .partition(|topic| ctx.authorize_creation(&topic.name).is_ok());

    if count_partitions(&requested) > MAX_PARTITIONS_PER_REQUEST {
        let reason = "The request creates too many partitions; split it into smaller requests.";
        let error = ApiError::new(ErrorCode::PolicyViolation, reason);
        return reject_all(&request, &error);
    }

    let results = requested.len().min(MAX_PARTITIONS_PER_REQUEST as usize);
    if let Err(error) = ctx.reserve_response(results * RESULT_BYTES).await {
        return error.into();
    }

    let image = ctx.broker.metadata.image();
    let work = requested.iter().map(|topic| async {
        let created = create(ctx, &image, &config, topic, request.validate_only, deadline);
        match created.await {
            Ok((topic, settings))
                if ctx.may(Operation::DescribeConfigs, ResourceType::Topic, &topic.name) =>
            {
                success_result(&config, &topic, &settings)
            }
            Ok((topic, _)) => CreatableTopicResult::default()
                .with_name(TopicName(text(&*topic.name)))
                .with_topic_id(topic.id)
                .with_error_message(None)
                .with_topic_config_error_code(code(ErrorCode::TopicAuthorizationFailed)),
            Err(error) => error_result(&topic.name, error),
        }
    });
    response.topics = join_all(work).await;

    if !request.validate_only {
        let names: Vec<&str> = requested.iter().map(|topic| topic.name.as_str()).collect();
        let deadline = creation_wait_deadline(Instant::now(), deadline);
        ctx.broker.await_created(names, deadline).await;
    }

    // Report the topics that were rejected before any creation was attempted.
    let deny = |topic: &CreatableTopic| {
        error_result(&topic.name, ErrorCode::TopicAuthorizationFailed.into())
    };
    response.topics.extend(denied.into_iter().map(deny));
    let reject = |name: &TopicName, reason: &str| {
        error_result(name, ApiError::new(ErrorCode::InvalidRequest, reason))
    };
    let names: BTreeSet<&TopicName> = request.topics.iter().map(|topic| &topic.name).collect();
    let names = names
        .into_iter()
        .filter(|name| duplicated.contains(name.as_str()));
    response.topics.extend(names.map(|name| {
        reject(
            name,
            "The request lists this topic more than once; list it only once.",
        )
    }));
    response.topics.extend(reserved.into_iter().map(|topic| {
        reject(
            &topic.name,
            "The name __cluster_metadata is reserved for the metadata log; choose another name.",
        )
    }));
    Reply::Response(response)
}

fn reject_all(request: &CreateTopicsRequest, error: &ApiError) -> Reply<CreateTopicsResponse> {
    let results = request
        .topics
        .iter()
        .map(|topic| error_result(&topic.name, error.clone()))
        .collect();
    Reply::Response(CreateTopicsResponse::default().with_topics(results))
}

fn uses_defaults(topic: &CreatableTopic) -> bool {
    topic.assignments.is_empty() && (topic.num_partitions == -1 || topic.replication_factor == -1)
}

/// Replaces a partition count or a replication factor of -1 with the active controller's default,
/// unless the replicas are assigned manually.
fn fill_in_defaults(topic: &mut CreatableTopic, controller: &ControllerSettings) {
    if !uses_defaults(topic) {
        return;
    }
    if topic.num_partitions == -1 {
        topic.num_partitions = controller.num_partitions;
    }
    if topic.replication_factor == -1 {
        let factor = controller.default_replication_factor;
        topic.replication_factor = i16::try_from(factor).unwrap_or(i16::MAX);
    }
}

/// Returns the total number of partitions that the topics would have.
fn count_partitions(topics: &[&CreatableTopic]) -> u64 {
    let count_for_topic = |topic: &&CreatableTopic| match topic.assignments.len() {
        0 => u64::try_from(topic.num_partitions).unwrap_or(0),
        assigned => assigned as u64,
    };
    topics.iter().map(count_for_topic).sum()
}

async fn create(
    ctx: &RequestContext,
    image: &MetadataImage,
    config: &BrokerConfig,
    topic: &CreatableTopic,
    validate_only: bool,
    deadline: Instant,
) -> Result<(Arc<Topic>, TopicSettings), ApiError> {
    let (new, settings) = new_topic(image, config, topic)?;
    let partitions = new.partitions as usize;
    let command = MetadataCommand::CreateTopic(new);

    if ctx.has_quota(QuotaKind::ControllerMutation) {
        // Validate first, so that only valid changes count against the quota.
        ctx.preview_metadata(image, command.clone())?;
        ctx.charge_mutations(partitions, FIRST_STRICT_QUOTA_VERSION)?;
    }

    let output = if validate_only {
        ctx.preview_metadata(image, command)?
    } else {
        ctx.change_metadata(command, deadline).await?
    };
    match output {
        MetadataOutput::Topic(topic) => {
            if !validate_only && topic.partitions.iter().any(|p| p.replicas.len() == 2) {
                tracing::warn!(
                    topic = topic.name,
                    "topic has replication factor 2 and rejects writes while either replica is \
                     down; use 3 to tolerate one failure"
                );
            }
            if !validate_only {
                let stored = settings
                    .iter()
                    .filter_map(|(name, _)| table::topic_setting(name));
                warn_about_ignored(&topic.name, stored);
            }
            Ok((topic, settings))
        }
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

/// Validates a requested topic in the same order as Kafka: name, configs, then replicas.
fn new_topic(
    image: &MetadataImage,
    config: &BrokerConfig,
    topic: &CreatableTopic,
) -> Result<(NewTopic, TopicSettings), ApiError> {
    let name = &**topic.name;
    topic_name::check(name)
        .map_err(|error| ApiError::new(ErrorCode::InvalidTopicException, error.to_string()))?;
    if image.topic(name).is_some() {
        return Err(MetadataRejection::TopicExists(name.to_owned()).into());
    }
    if let Some(other) = image.topics.colliding(name) {
        let name = name.to_owned();
        let other = other.to_owned();
        return Err(MetadataRejection::TopicCollides { name, other }.into());
    }
    let settings = settings(name, &topic.configs, config)?;
    check_required_config(name, &settings)?;
    let (partitions, placement) = placement(topic)?;
    let new = NewTopic {
        name: name.to_owned(),
        id: uuid::random(),
        partitions,
        placement,
        configs: settings
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
    };
    Ok((new, settings))
}

fn settings(
    topic: &str,
    configs: &[CreatableTopicConfig],
    broker: &BrokerConfig,
) -> Result<TopicSettings, ApiError> {
    let invalid = |reason: String| ApiError::new(ErrorCode::InvalidConfig, reason);
    let null: Vec<&str> = configs
        .iter()
        .filter(|config| config.value.is_none())
        .map(|config| &*config.name)
        .collect();
    if !null.is_empty() {
        let names = null.join(",");
        return Err(invalid(format!(
            "These topic configs need a non-null value: {names}"
        )));
    }
    let pairs = configs
        .iter()
        .filter_map(|config| Some((&*config.name, &**config.value.as_ref()?)));
    let default: Option<(&str, &str)> = required_config(topic);
    TopicSettings::new(default.into_iter().chain(pairs), broker)
        .map_err(|error| invalid(error.to_string()))
}

fn placement(topic: &CreatableTopic) -> Result<(u32, Placement), ApiError> {
    let reject = |code, reason: &str| Err(ApiError::new(code, reason));
    if !topic.assignments.is_empty() {
        if topic.replication_factor != -1 {
            return reject(
                ErrorCode::InvalidRequest,
                "The replication factor must be -1 when replicas are assigned manually.",
            );
        }
        if topic.num_partitions != -1 {
            return reject(
                ErrorCode::InvalidRequest,
                "The partition count must be -1 when replicas are assigned manually.",
            );
        }
        let assigned = parse_assignments(&topic.assignments)?;
        return Ok((assigned.len() as u32, Placement::Manual(assigned)));
    }

    let replicas = u16::try_from(topic.replication_factor).unwrap_or(0);
    if replicas == 0 {
        return reject(
            ErrorCode::InvalidReplicationFactor,
            "Invalid replication factor: use 1 or more, or -1 for the cluster's default.",
        );
    }

    let partitions = u32::try_from(topic.num_partitions).unwrap_or(0);
    if partitions == 0 {
        return reject(
            ErrorCode::InvalidPartitions,
            "Invalid partition count: use 1 or more, or -1 for the cluster's default.",
        );
    }

    let seed = uuid::random().as_u128() as u64;
    Ok((partitions, Placement::automatic(replicas, seed)))
}

/// Returns the replicas of each partition, ordered by partition index.
fn parse_assignments(
    assignments: &[CreatableReplicaAssignment],
) -> Result<Vec<Vec<BrokerId>>, ApiError> {
    let invalid = |reason: String| ApiError::new(ErrorCode::InvalidReplicaAssignment, reason);
    let mut by_partition = BTreeMap::new();
    for assignment in assignments {
        let partition = assignment.partition_index;
        let brokers: Vec<BrokerId> = assignment.broker_ids.iter().map(|id| id.0).collect();
        if by_partition.insert(partition, brokers).is_some() {
            return Err(invalid(format!(
                "Partition {partition} appears more than once in the replica assignment."
            )));
        }
    }
    if !by_partition
        .keys()
        .copied()
        .eq(0..by_partition.len() as i32)
    {
        let reason = "The replica assignment must number its partitions from 0 without gaps.";
        return Err(invalid(reason.to_owned()));
    }
    Ok(by_partition.into_values().collect())
}

fn success_result(
    config: &BrokerConfig,
    topic: &Topic,
    settings: &TopicSettings,
) -> CreatableTopicResult {
    let mut result = CreatableTopicResult::default();
    result.name = TopicName(text(&*topic.name));
    result.topic_id = topic.id;
    result.error_message = None;
    result.num_partitions = topic.partitions.len() as i32;
    result.replication_factor = topic
        .partitions
        .first()
        .map_or(0, |first| first.replicas.len()) as i16;
    let entries = config
        .describe_new_topic(settings)
        .into_iter()
        .map(|entry| {
            let mut config = CreatableTopicConfigs::default();
            config.name = text(entry.name);
            config.value = entry.value.map(text);
            config.read_only = entry.is_read_only;
            config.config_source = entry.source.id();
            config.is_sensitive = entry.is_sensitive;
            config
        });
    result.configs = Some(entries.collect());
    result
}

fn error_result(name: &TopicName, error: ApiError) -> CreatableTopicResult {
    let mut result = CreatableTopicResult::default();
    result.name = name.clone();
    result.error_code = code(error.code);
    result.error_message = Some(text(error.message));
    result
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_wire::messages::BrokerId as WireBrokerId;

    fn assignment(partition: i32, brokers: &[i32]) -> CreatableReplicaAssignment {
        CreatableReplicaAssignment::default()
            .with_partition_index(partition)
            .with_broker_ids(brokers.iter().map(|id| WireBrokerId(*id)).collect())
    }

    #[test]
    fn assignment_may_list_partitions_in_any_order() {
        let given = [assignment(1, &[5, 6]), assignment(0, &[6, 5])];
        assert_eq!(parse_assignments(&given).unwrap(), [vec![6, 5], vec![5, 6]]);
    }

    #[test]
    fn assignment_with_gaps_or_duplicates_is_rejected() {
        let error_message =
            |given: &[CreatableReplicaAssignment]| parse_assignments(given).unwrap_err().message;
        let gap = error_message(&[assignment(0, &[1]), assignment(2, &[1])]);
        assert_eq!(
            gap,
            "The replica assignment must number its partitions from 0 without gaps."
        );
        let duplicated = error_message(&[assignment(0, &[1]), assignment(0, &[1])]);
        assert_eq!(
            duplicated,
            "Partition 0 appears more than once in the replica assignment."
        );
        error_message(&[assignment(-1, &[1])]);
    }
}
