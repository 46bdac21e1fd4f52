//! DeleteTopics: deletes topics by name or, since version 6, by ID. They are kept for a while, in
//! which they can be undeleted.

use crate::handlers::configs::alter::config_mutations;
use crate::request::duplicates::duplicates;
use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::deleted::SoftDeletion;
use millrace_metadata::{ConfigResource, MetadataCommand};
use millrace_process::clock;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_topics_request::DeleteTopicState;
use millrace_wire::messages::delete_topics_response::DeletableTopicResult;
use millrace_wire::messages::{DeleteTopicsRequest, DeleteTopicsResponse, TopicName, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// The first version that can return TOPIC_DELETION_DISABLED.
const FIRST_VERSION_WITH_DISABLED_ERROR: i16 = 3;

/// The first version that can return THROTTLING_QUOTA_EXCEEDED (KIP-599).
const FIRST_STRICT_QUOTA_VERSION: i16 = 5;

pub async fn handle(
    ctx: &RequestContext,
    request: DeleteTopicsRequest,
) -> Reply<DeleteTopicsResponse> {
    let deadline = ctx.deadline(request.timeout_ms);
    let mut requested = request.topics;
    requested.extend(request.topic_names.into_iter().map(|name| {
        let mut topic = DeleteTopicState::default();
        topic.name = Some(name);
        topic
    }));
    let mut response = DeleteTopicsResponse::default();

    if check_deletion_is_enabled(ctx).is_err() {
        let error = disabled_error(ctx.version);
        let reject = |topic| result(topic, Err(ApiError::new(error, ""))).with_error_message(None);
        response.responses = requested.into_iter().map(reject).collect();
        return Reply::Response(response);
    }

    // Clients take an unknown topic for a deleted one, but this broker may only be behind.
    let is_absence_certain =
        knows_all(ctx, &requested) || ctx.require_metadata_barrier(deadline).await.is_ok();
    let (found, mut rejected) = resolve_topics(ctx, requested);
    if !is_absence_certain {
        rejected.iter_mut().for_each(report_absence_as_timeout);
    }

    let deletions = found.into_iter().map(|(id, name)| async move {
        let deleted = delete(ctx, id, deadline).await;
        if deleted.is_ok() {
            tracing::info!(topic = &**name, "topic deleted");
        }
        result(topic_state(Some(name), id), deleted)
    });
    response.responses = join_all(deletions).await;
    response.responses.append(&mut rejected);
    ctx.broker.await_replicas_until(deadline).await;
    Reply::Response(response)
}

fn knows_all(ctx: &RequestContext, topics: &[DeleteTopicState]) -> bool {
    let image = ctx.broker.metadata.image();
    topics.iter().all(|topic| match &topic.name {
        Some(name) => image.topic(name).is_some(),
        None => image.topic_by_id(&topic.topic_id).is_some(),
    })
}

fn report_absence_as_timeout(rejected: &mut DeletableTopicResult) {
    let absent = [
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownTopicId,
    ];
    if absent.map(code).contains(&rejected.error_code) {
        let topic = topic_state(rejected.name.take(), rejected.topic_id);
        *rejected = result(topic, Err(ErrorCode::RequestTimedOut.into()));
    }
}

/// Kafka reads only the controller's setting. Here, a broker that is configured to refuse deletions
/// does so too. The copy of the controller's setting may be outdated, so the controller checks each
/// deletion again.
pub(super) fn check_deletion_is_enabled(ctx: &RequestContext) -> Result<(), ErrorCode> {
    let controller = ctx.broker.metadata.controller_settings();
    if controller.delete_topic_enable && ctx.broker.config().delete_topic_enable {
        Ok(())
    } else {
        Err(ErrorCode::TopicDeletionDisabled)
    }
}

pub(super) fn soft_deletion(ctx: &RequestContext, id: Uuid) -> SoftDeletion {
    SoftDeletion {
        id,
        principal: ctx.caller.access.principal().as_str().to_owned(),
        now_ms: clock::now_ms(),
    }
}

async fn delete(ctx: &RequestContext, id: Uuid, deadline: Instant) -> Result<(), ApiError> {
    let image = ctx.broker.metadata.image();
    let mut mutations = image
        .topic_by_id(&id)
        .map_or(0, |topic| topic.partitions.len());
    // Deleting a topic deletes its configs, for which AlterConfigs also charges a tenant. Rounding
    // down keeps the charge for an ordinary topic equal to Kafka's.
    if let Some(configs) = image.configs(&ConfigResource::Topic(id)) {
        let sizes = configs.iter().map(|(name, value)| name.len() + value.len());
        mutations += config_mutations(ctx, sizes.sum()) as usize;
    }
    ctx.charge_mutations(mutations, FIRST_STRICT_QUOTA_VERSION)?;

    let command = if ctx.broker.config().kept_topic_lifetime_ms() > 0 {
        MetadataCommand::SoftDeleteTopic(soft_deletion(ctx, id))
    } else {
        MetadataCommand::DeleteTopic(id)
    };
    ctx.change_metadata(command, deadline)
        .await
        .map(drop)
        .map_err(|error| match error.code {
            ErrorCode::TopicDeletionDisabled => {
                ApiError::new(disabled_error(ctx.version), error.message)
            }
            _ => error,
        })
}

/// Returns the error that tells a client of this request version that deletion is disabled.
fn disabled_error(version: i16) -> ErrorCode {
    if version >= FIRST_VERSION_WITH_DISABLED_ERROR {
        ErrorCode::TopicDeletionDisabled
    } else {
        ErrorCode::InvalidRequest
    }
}

/// Returns the topics to delete, and error results for entries that are invalid, unknown or
/// duplicated.
fn resolve_topics(
    ctx: &RequestContext,
    requested: Vec<DeleteTopicState>,
) -> (BTreeMap<Uuid, TopicName>, Vec<DeletableTopicResult>) {
    let image = ctx.broker.metadata.image();
    let names = || requested.iter().filter_map(|topic| topic.name.as_ref());
    let ids = || requested.iter().filter(|topic| topic.name.is_none());
    let duplicate_names: BTreeSet<TopicName> = duplicates(names().cloned());
    let duplicate_ids: BTreeSet<Uuid> = duplicates(ids().map(|topic| topic.topic_id));
    let invalid = |reason: &str| Err(ApiError::new(ErrorCode::InvalidRequest, reason));

    let mut found: BTreeMap<Uuid, TopicName> = BTreeMap::new();
    let mut rejected = Vec::new();
    let mut reported = BTreeSet::new();
    for topic in requested {
        let id = topic.topic_id;
        let failure = match &topic.name {
            Some(_) if !id.is_nil() => {
                invalid("The entry has both a topic name and a topic ID; set only one.")
            }
            None if id.is_nil() => {
                invalid("The entry has no topic name and no topic ID; set one of them.")
            }
            Some(name) if duplicate_names.contains(name) => {
                if !reported.insert((Some(name.clone()), id)) {
                    continue;
                }
                invalid("The request lists this topic name more than once; list it only once.")
            }
            None if duplicate_ids.contains(&id) => {
                if !reported.insert((None, id)) {
                    continue;
                }
                invalid("The request lists this topic ID more than once; list it only once.")
            }
            _ if let Err(error) = authorize(ctx, &topic) => {
                // A caller that may describe the topic also learns the name that belongs to its ID.
                let name = image
                    .topic_by_id(&id)
                    .map(|known| known.name.as_str())
                    .filter(|name| ctx.may(Operation::Describe, ResourceType::Topic, name));
                let name = topic.name.or(name.map(|name| TopicName(text(name))));
                rejected.push(result(topic_state(name, id), Err(error.into())));
                continue;
            }
            Some(name) => match image.topic(name) {
                Some(known) if found.contains_key(&known.id) => {
                    found.remove(&known.id);
                    invalid(
                        "The request lists this topic both by name and by ID; list it only once.",
                    )
                }
                Some(known) => {
                    found.insert(known.id, name.clone());
                    continue;
                }
                None => Err(ErrorCode::UnknownTopicOrPartition.into()),
            },
            None => match image.topic_by_id(&id) {
                Some(known) if found.contains_key(&id) => {
                    found.remove(&id);
                    let name = TopicName(text(&*known.name));
                    let reason =
                        "The request lists this topic both by name and by ID; list it only once.";
                    rejected.push(result(topic_state(Some(name), id), invalid(reason)));
                    continue;
                }
                Some(known) => {
                    found.insert(id, TopicName(text(&*known.name)));
                    continue;
                }
                None => Err(ErrorCode::UnknownTopicId.into()),
            },
        };
        rejected.push(result(topic, failure));
    }
    (found, rejected)
}

/// By name, a caller that may only describe the topic still learns that it does not exist.
fn authorize(ctx: &RequestContext, topic: &DeleteTopicState) -> Result<(), ErrorCode> {
    if ctx.may_on_cluster(Operation::Delete) {
        return Ok(());
    }
    let Some(name) = &topic.name else {
        return ctx.authorize_topic(Operation::Delete, "", &topic.topic_id, true);
    };
    if ctx.may(Operation::Describe, ResourceType::Topic, name)
        && ctx.broker.metadata.image().topic(name).is_none()
    {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    ctx.authorize(Operation::Delete, ResourceType::Topic, name)?;
    ctx.authorize(Operation::Describe, ResourceType::Topic, name)
}

fn topic_state(name: Option<TopicName>, id: Uuid) -> DeleteTopicState {
    let mut topic = DeleteTopicState::default();
    topic.name = name;
    topic.topic_id = id;
    topic
}

fn result(topic: DeleteTopicState, deleted: Result<(), ApiError>) -> DeletableTopicResult {
    let mut result = DeletableTopicResult::default();
    result.name = topic.name;
    result.topic_id = topic.topic_id;
    result.error_message = None;
    if let Err(error) = deleted {
        result.error_code = code(error.code);
        result.error_message = Some(text(error.message));
    }
    result
}
