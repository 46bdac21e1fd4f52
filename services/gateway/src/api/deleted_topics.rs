//! Lists, undeletes and purges the deleted topics that the brokers still keep.
//!
//! Several of them can have the same name, so a request selects one by its ID. The brokers authorize
//! and audit the changes. Apache Kafka keeps no deleted topics, so its list is always empty.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Body, Name, NoContent, PathParams, Routes};
use crate::registry::protect_topic;
use axum::Json;
use millrace_client::admin::{AclOperation, DeletedTopic};
use millrace_client::wire::ErrorCode;
use millrace_client::wire::messages::Uuid;
use millrace_client::{Client, uuid};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub fn add_routes(routes: &mut Routes) {
    routes.get(
        "/deleted-topics",
        list,
        "List the deleted topics that can be undeleted",
    );
    routes.post(
        "/deleted-topics/{topic_id}/undelete",
        undelete,
        "Bring a deleted topic back",
    );
    routes.delete(
        "/deleted-topics/{topic_id}",
        purge,
        "Remove a deleted topic permanently",
    );
}

#[derive(Default, Serialize, JsonSchema)]
struct DeletedTopicList {
    /// How long a deleted topic is kept. With 0, none is kept. Null with Apache Kafka.
    retention_ms: Option<u64>,
    /// Whether the caller has Alter on the cluster, which an undelete needs.
    may_undelete: bool,
    /// The latest deletion comes first.
    topics: Vec<DeletedTopicSummary>,
}

#[derive(Serialize, JsonSchema)]
struct DeletedTopicSummary {
    name: String,
    id: String,
    partitions: i32,
    /// The size of one replica of each partition. Null until all of its brokers have reported.
    size_bytes: Option<u64>,
    deleted_by: String,
    deleted_at_ms: i64,
    /// Null if the topic stays until it is purged. A full disk or a limit can remove it earlier.
    kept_until_ms: Option<i64>,
}

impl From<DeletedTopic> for DeletedTopicSummary {
    fn from(topic: DeletedTopic) -> DeletedTopicSummary {
        DeletedTopicSummary {
            name: topic.name,
            id: uuid::to_text(topic.id),
            partitions: topic.partitions,
            size_bytes: topic.size_bytes,
            deleted_by: topic.deleted_by,
            deleted_at_ms: topic.deleted_at_ms,
            kept_until_ms: topic.kept_until_ms,
        }
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct UndeleteRequest {
    /// The default is the name that the topic had.
    name: Option<Name>,
    /// The ID of the topic that has the name now. It is deleted in the same step, and is then kept
    /// like any other deleted topic.
    replaced_topic_id: Option<String>,
}

async fn list(caller: Caller) -> Result<Json<DeletedTopicList>> {
    if !caller.kafka().is_millrace().await? {
        return Ok(Json(DeletedTopicList::default()));
    }

    let deleted = caller.kafka().list_deleted_topics().await?;
    Ok(Json(DeletedTopicList {
        retention_ms: Some(deleted.retention.as_millis() as u64),
        may_undelete: caller.session.may_on_cluster(AclOperation::Alter).await?,
        topics: deleted.topics.into_iter().map(Into::into).collect(),
    }))
}

async fn undelete(
    caller: Caller,
    path: PathParams,
    Body(request): Body<UndeleteRequest>,
) -> Result<NoContent> {
    let topic = find_deleted_topic(caller.kafka(), &path).await?;
    let name = request.name.as_ref().map_or(&topic.name, |name| &name.0);
    let replaced = request
        .replaced_topic_id
        .map(|id| parse_id("replaced_topic_id", &id))
        .transpose()?;

    // The registry's own topic may come back, but no topic may take its place.
    if replaced.is_some() || *name != topic.name {
        protect_topic(&caller.gateway, name, "replace")?;
    }

    let undeleted = caller.kafka().undelete_topic(topic.id, name, replaced);
    match undeleted.await {
        Ok(()) => Ok(NoContent),
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
            Err(ApiError::Conflict(format!(
                "another topic has the name {name}; choose another name, or replace that topic"
            )))
        }
        Err(error) => Err(error.into()),
    }
}

async fn purge(caller: Caller, path: PathParams) -> Result<NoContent> {
    let topic = find_deleted_topic(caller.kafka(), &path).await?;
    protect_topic(&caller.gateway, &topic.name, "purge")?;

    let is_deleted = true;
    caller.kafka().purge_topic(topic.id, is_deleted).await?;
    Ok(NoContent)
}

/// Returns the deleted topic whose ID is in the path, if the caller may see it.
async fn find_deleted_topic(kafka: &Client, path: &PathParams) -> Result<DeletedTopic> {
    let text = path.text("topic_id");
    let id = parse_id("topic_id", text)?;
    let not_kept = || ApiError::NotFound(format!("no deleted topic with the ID {text} is kept"));
    if !kafka.is_millrace().await? {
        return Err(not_kept());
    }

    let topics = kafka.list_deleted_topics().await?.topics;
    let found = topics.into_iter().find(|topic| topic.id == id);
    found.ok_or_else(not_kept)
}

fn parse_id(field: &str, text: &str) -> Result<Uuid> {
    uuid::parse(text).map_err(|error| ApiError::invalid(field, error))
}
