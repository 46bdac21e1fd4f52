//! The v3 routes that list, create and delete topics, and add partitions.
//!
//! The controller can acknowledge a change before every broker knows of it. A handler therefore
//! polls the metadata for a short time until its change is visible, so that a client can create a
//! topic and use it in the next request.

use super::{Cluster, Kind, Link, List, Resource};
use crate::error::{ApiError, Result};
use crate::http::{Body, Name, NoContent, Operation, Output, Query, Routes};
use crate::records::find_topic;
use crate::registry::protect_topic;
use axum::Json;
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use millrace_admin::units;
use millrace_client::Topic;
use millrace_client::admin::{AclOperation, NewPartitions, NewTopic, TopicRef};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroU32};
use std::time::Duration;

/// How often to check whether a change has reached the broker that serves this caller's metadata.
const PROPAGATION_CHECKS: u32 = 100;
const PROPAGATION_INTERVAL: Duration = Duration::from_millis(20);

const TOPICS_PER_REQUEST: usize = 1000;

pub fn add_routes(routes: &mut Routes) {
    routes.get("/topics", list_topics, "List the topics");
    routes.post("/topics", create_topic, "Create a topic");
    routes.get("/topics/{topic}", get_topic, "Describe a topic");
    routes.patch(
        "/topics/{topic}",
        add_partitions,
        "Increase the number of partitions",
    );
    routes.delete("/topics/{topic}", delete_topic, "Delete a topic");
}

#[derive(Serialize, JsonSchema)]
struct KafkaTopic {
    topic_name: String,
    is_internal: bool,
    replication_factor: usize,
    partitions_count: usize,
    partitions: Link,
    configs: Link,
    partition_reassignments: Link,
    /// The operations that the caller's ACLs allow. Empty unless the request asks for them.
    authorized_operations: Vec<String>,
}

impl Kind for KafkaTopic {
    const KIND: &'static str = "KafkaTopic";
}

#[derive(Deserialize, JsonSchema)]
struct TopicQuery {
    /// Fills in `authorized_operations`.
    include_authorized_operations: Option<bool>,
    /// The same, in the spelling that Confluent's server reads.
    #[serde(rename = "includeAuthorizedOperations")]
    include_operations: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct CreateTopic {
    topic_name: Name,
    partitions_count: Option<NonZeroU32>,
    replication_factor: Option<NonZeroU16>,
    /// The brokers of each partition, by partition number.
    replicas_assignments: Option<BTreeMap<String, Vec<i32>>>,
    configs: Option<Vec<TopicSetting>>,
    validate_only: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TopicSetting {
    name: Name,
    value: Option<Name>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PartitionCount {
    partitions_count: i32,
}

/// The response to creating a topic: status 201 with its URL, or status 200 for `validate_only`.
struct CreatedTopic {
    topic: Resource<KafkaTopic>,
    is_validation: bool,
}

impl IntoResponse for CreatedTopic {
    fn into_response(self) -> Response {
        if self.is_validation {
            return Json(self.topic).into_response();
        }
        let location = [(LOCATION, self.topic.metadata.url.clone())];
        (StatusCode::CREATED, location, Json(self.topic)).into_response()
    }
}

impl Output for CreatedTopic {
    fn describe(operation: &mut Operation) {
        for status in ["200", "201"] {
            operation.response::<Resource<KafkaTopic>>(status, &["application/json"]);
        }
    }
}

fn named_resource(
    cluster: &Cluster,
    name: String,
    partitions: usize,
    replicas: usize,
) -> Resource<KafkaTopic> {
    let path = format!("/topics/{name}");
    let fields = KafkaTopic {
        topic_name: name,
        is_internal: false,
        replication_factor: replicas,
        partitions_count: partitions,
        partitions: cluster.link(format!("{path}/partitions")),
        configs: cluster.link(format!("{path}/configs")),
        partition_reassignments: cluster.link(format!("{path}/partitions/-/reassignment")),
        authorized_operations: Vec::new(),
    };
    cluster.resource(&path, fields)
}

fn resource(cluster: &Cluster, topic: Topic) -> Resource<KafkaTopic> {
    let replicas = topic
        .partitions
        .first()
        .map_or(0, |first| first.replicas.len());
    let mut resource = named_resource(cluster, topic.name, topic.partitions.len(), replicas);
    resource.fields.is_internal = topic.is_internal;
    resource
}

impl TopicQuery {
    /// Adds the caller's operations to each topic, if the request asks for them.
    async fn apply(&self, cluster: &Cluster, topics: &mut [Resource<KafkaTopic>]) -> Result<()> {
        if ![self.include_authorized_operations, self.include_operations].contains(&Some(true)) {
            return Ok(());
        }
        for topics in topics.chunks_mut(TOPICS_PER_REQUEST) {
            let names = Vec::from_iter(topics.iter().map(|topic| &*topic.fields.topic_name));
            let mut results = cluster.kafka().authorized_topic_operations(&names).await?;
            for Resource { fields, .. } in topics {
                let allowed = match results.remove(&fields.topic_name).transpose() {
                    Ok(allowed) => allowed.unwrap_or_default(),
                    Err(error) => match ApiError::from(error) {
                        // The topic has just been deleted, or the caller has lost its access.
                        error if error.status().is_client_error() => continue,
                        error => return Err(error),
                    },
                };
                let codes = AclOperation::Read.code()..=AclOperation::AlterConfigs.code();
                fields.authorized_operations = codes
                    .map(AclOperation::from_code)
                    .filter(|operation| allowed.contains(*operation))
                    .map(|operation| operation.to_string())
                    .collect();
            }
        }
        Ok(())
    }
}

async fn list_topics(
    cluster: Cluster,
    Query(query): Query<TopicQuery>,
) -> Result<Json<List<KafkaTopic>>> {
    let topics = cluster
        .kafka()
        .list_topics()
        .await?
        .into_iter()
        .filter(|topic| !topic.is_internal);
    let mut list = cluster.list(topics.map(|topic| resource(&cluster, topic)));
    query.apply(&cluster, &mut list.data).await?;
    Ok(list)
}

async fn get_topic(
    cluster: Cluster,
    Query(query): Query<TopicQuery>,
) -> Result<Json<Resource<KafkaTopic>>> {
    let mut topic = resource(&cluster, cluster.topic().await?);
    query
        .apply(&cluster, std::slice::from_mut(&mut topic))
        .await?;
    Ok(Json(topic))
}

impl Cluster {
    /// Returns the topic that the path names.
    pub(super) async fn topic(&self) -> Result<Topic> {
        let topic = find_topic(self.kafka(), self.path.text("topic")).await;
        topic.map_err(super::renumber_missing_topic)
    }

    /// Waits until a change is visible, so that the caller's next request sees it.
    async fn await_topic(
        &self,
        name: &str,
        is_changed: impl Fn(Option<&Topic>) -> bool,
    ) -> Option<Topic> {
        for _ in 0..PROPAGATION_CHECKS {
            match find_topic(self.kafka(), name).await {
                Ok(topic) if is_changed(Some(&topic)) => return Some(topic),
                Ok(_) => {}
                Err(ApiError::TopicNotFound(_)) if !is_changed(None) => {}
                Err(_) => return None,
            }
            tokio::time::sleep(PROPAGATION_INTERVAL).await;
        }
        None
    }
}

impl CreateTopic {
    /// Rejects counts that differ from those of an assignment, which would override them.
    fn check_counts(&self) -> Result<()> {
        let Some(assignments) = &self.replicas_assignments else {
            return Ok(());
        };
        let partitions = self.partitions_count.map(|count| count.get() as usize);
        let replicas = self.replication_factor.map(|count| count.get().into());
        for brokers in assignments.values() {
            for (field, given, assigned) in [
                ("partitions_count", partitions, assignments.len()),
                ("replication_factor", replicas, brokers.len()),
            ] {
                if given.is_some_and(|given| given != assigned) {
                    let problem = format!("expected {assigned}, as in replicas_assignments");
                    return Err(ApiError::invalid(field, problem));
                }
            }
        }
        Ok(())
    }

    fn into_new_topic(self) -> Result<NewTopic> {
        self.check_counts()?;
        let too_large = |field| move |_| ApiError::invalid(field, "the number is too large");
        let mut assignments = self.replicas_assignments.unwrap_or_default();
        let assignment = (0..assignments.len()).map(|id| assignments.remove(&id.to_string()));
        let gap = || {
            ApiError::invalid(
                "replicas_assignments",
                "expected the keys 0, 1, 2 and so on",
            )
        };
        let partitions = self.partitions_count.map(|count| count.get().try_into());
        let replicas = self.replication_factor.map(|count| count.get().try_into());

        let mut configs = Vec::new();
        for setting in self.configs.into_iter().flatten() {
            let name = setting.name.0;
            let value = setting.value.map(|value| units::to_plain(&name, &value.0));
            configs.push((name, value.transpose()?));
        }

        Ok(NewTopic {
            name: self.topic_name.0,
            partitions: partitions
                .transpose()
                .map_err(too_large("partitions_count"))?,
            replication_factor: replicas
                .transpose()
                .map_err(too_large("replication_factor"))?,
            assignment: assignment.collect::<Option<_>>().ok_or_else(gap)?,
            configs,
        })
    }
}

async fn create_topic(cluster: Cluster, Body(request): Body<CreateTopic>) -> Result<CreatedTopic> {
    let is_validation = request.validate_only.unwrap_or(false);
    let new = [request.into_new_topic()?];
    for result in cluster.kafka().create_topics(&new, is_validation).await? {
        result?;
    }
    let [new] = new;
    let created = if is_validation {
        None
    } else {
        cluster
            .await_topic(&new.name, |topic| topic.is_some())
            .await
    };
    let topic = match created {
        Some(topic) => resource(&cluster, topic),
        None => {
            let partitions = new
                .partitions
                .map_or(new.assignment.len(), |count| count as usize);
            let replicas = new.replication_factor.unwrap_or(0) as usize;
            named_resource(&cluster, new.name, partitions, replicas)
        }
    };
    Ok(CreatedTopic {
        topic,
        is_validation,
    })
}

async fn add_partitions(
    cluster: Cluster,
    Body(request): Body<PartitionCount>,
) -> Result<Json<Resource<KafkaTopic>>> {
    let topic = cluster.topic().await?;
    let total = request.partitions_count;
    protect_topic(&cluster.caller.gateway, &topic.name, "add partitions to")?;
    let change = [NewPartitions {
        topic: topic.name.clone(),
        total,
        assignment: None,
    }];
    for result in cluster.kafka().create_partitions(&change, false).await? {
        result?;
    }
    let has_grown =
        |topic: Option<&Topic>| topic.is_none_or(|topic| topic.partitions.len() >= total as usize);
    cluster.await_topic(&topic.name, has_grown).await;
    let mut resource = resource(&cluster, topic);
    resource.fields.partitions_count = total as usize;
    Ok(Json(resource))
}

async fn delete_topic(cluster: Cluster) -> Result<NoContent> {
    let Topic { name, id, .. } = cluster.topic().await?;
    protect_topic(&cluster.caller.gateway, &name, "delete")?;
    for result in cluster
        .kafka()
        .delete_topics(&[TopicRef::Name(name.clone())])
        .await?
    {
        result?;
    }
    cluster
        .await_topic(&name, |topic| topic.is_none_or(|topic| topic.id != id))
        .await;
    Ok(NoContent)
}
