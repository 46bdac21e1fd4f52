//! The read-only v3 routes for consumer groups, their members and their lag.
//!
//! Kafka describes a group as a whole, so a request for one member or partition fetches the group
//! through [`crate::groups`], and selects the item from the result.

use super::{Cluster, Kind, Link, List, Resource, not_found};
use crate::error::{ApiError, Result};
use crate::groups::{find_group, lags};
use crate::http::{Routes, escape};
use axum::Json;
use futures_util::{StreamExt as _, stream};
use millrace_admin::lag::PartitionLag;
use millrace_client::admin::{DescribedGroup, GroupFilter, GroupMember};
use schemars::JsonSchema;
use serde::Serialize;

const CONCURRENT_DESCRIPTIONS: usize = 16;

pub fn add_routes(routes: &mut Routes) {
    let below = |path| format!("/consumer-groups/{{group}}{path}");
    routes.get("/consumer-groups", list_groups, "List the groups");
    routes.get(&below(""), get_group, "Describe a group");
    routes.get(&below("/consumers"), list_members, "List a group's members");
    routes.get(
        &below("/consumers/{member}"),
        get_member,
        "Describe a member",
    );
    let path = below("/consumers/{member}/assignments");
    routes.get(&path, list_assignments, "List a member's partitions");
    let path = format!("{path}/{{topic}}/partitions/{{partition}}");
    routes.get(&path, get_assignment, "Describe an assigned partition");
    routes.get(&below("/lags"), list_lags, "List the lag of each partition");
    routes.get(
        &below("/lags/{topic}/partitions/{partition}"),
        get_lag,
        "Get a partition's lag",
    );
    routes.get(
        &below("/lag-summary"),
        get_lag_summary,
        "Get the total and the largest lag",
    );
}

#[derive(Serialize, JsonSchema)]
struct KafkaConsumerGroup {
    consumer_group_id: String,
    is_simple: bool,
    partition_assignor: String,
    state: String,
    coordinator: Link,
    consumers: Link,
    lag_summary: Link,
}

#[derive(Serialize, JsonSchema)]
struct KafkaConsumer {
    consumer_group_id: String,
    #[serde(flatten)]
    member: MemberIds,
    assignments: Link,
}

#[derive(Default, Serialize, JsonSchema)]
struct MemberIds {
    consumer_id: String,
    instance_id: Option<String>,
    client_id: String,
}

#[derive(Serialize, JsonSchema)]
struct KafkaConsumerAssignment {
    consumer_group_id: String,
    consumer_id: String,
    topic_name: String,
    partition_id: i32,
    partition: Link,
    lag: Link,
}

#[derive(Serialize, JsonSchema)]
struct KafkaConsumerLag {
    consumer_group_id: String,
    topic_name: String,
    partition_id: i32,
    current_offset: i64,
    log_end_offset: i64,
    lag: i64,
    #[serde(flatten)]
    member: MemberIds,
}

#[derive(Serialize, JsonSchema)]
struct KafkaConsumerGroupLagSummary {
    consumer_group_id: String,
    max_lag_consumer_id: String,
    max_lag_instance_id: Option<String>,
    max_lag_client_id: String,
    max_lag_topic_name: String,
    max_lag_partition_id: i32,
    max_lag: i64,
    total_lag: i64,
    max_lag_consumer: Link,
    max_lag_partition: Link,
}

macro_rules! kinds {
    ($($kind:ident)*) => {$(
        impl Kind for $kind {
            const KIND: &'static str = stringify!($kind);
        }
    )*};
}

kinds!(KafkaConsumerGroup KafkaConsumer KafkaConsumerAssignment KafkaConsumerLag);
kinds!(KafkaConsumerGroupLagSummary);

impl MemberIds {
    fn new(member: &GroupMember) -> MemberIds {
        MemberIds {
            consumer_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
        }
    }
}

fn group_path(group: &DescribedGroup) -> String {
    format!("/consumer-groups/{}", escape(&group.name))
}

fn member_path(group: &DescribedGroup, member_id: &str) -> String {
    format!("{}/consumers/{}", group_path(group), escape(member_id))
}

impl Cluster {
    async fn group(&self) -> Result<DescribedGroup> {
        find_group(self.kafka(), self.path.text("group")).await
    }

    fn member<'a>(&self, group: &'a DescribedGroup) -> Result<&'a GroupMember> {
        let id = self.path.text("member");
        let member = group.members.iter().find(|member| member.id == id);
        member.ok_or_else(|| not_found("member", id))
    }

    /// Returns the item for the partition that the path names.
    fn select<T>(
        &self,
        items: Vec<Resource<T>>,
        key: fn(&T) -> (&str, i32),
    ) -> Result<Json<Resource<T>>> {
        let topic = self.path.text("topic");
        let id = self.path.number("partition")?;
        let found = items
            .into_iter()
            .find(|item| key(&item.fields) == (topic, id));
        let message = || format!("the group does not consume {topic}-{id}");
        found.map(Json).ok_or_else(|| ApiError::NotFound(message()))
    }
}

fn group_resource(cluster: &Cluster, group: DescribedGroup) -> Resource<KafkaConsumerGroup> {
    let path = group_path(&group);
    let fields = KafkaConsumerGroup {
        is_simple: group.protocol_type.is_empty(),
        state: group
            .state
            .name()
            .replace("Rebalance", "_Rebalance")
            .to_uppercase(),
        coordinator: cluster.link(format!("/brokers/{}", group.coordinator.broker)),
        consumers: cluster.link(format!("{path}/consumers")),
        lag_summary: cluster.link(format!("{path}/lag-summary")),
        consumer_group_id: group.name,
        partition_assignor: group.protocol,
    };
    cluster.resource(&path, fields)
}

async fn list_groups(cluster: Cluster) -> Result<Json<List<KafkaConsumerGroup>>> {
    let kafka = cluster.kafka();
    let mut groups = Vec::new();
    let mut listed = kafka.list_groups(&GroupFilter::default()).await?;
    listed.retain(|group| matches!(&*group.protocol_type, "" | "consumer"));
    let mut described = stream::iter(listed)
        .map(|group| async move { find_group(kafka, &group.name).await })
        .buffered(CONCURRENT_DESCRIPTIONS);
    while let Some(result) = described.next().await {
        match result {
            Ok(group) => groups.push(group_resource(&cluster, group)),
            // The group has just been deleted, or the caller may list but not describe it.
            Err(error) if error.status().is_client_error() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(cluster.list(groups))
}

async fn get_group(cluster: Cluster) -> Result<Json<Resource<KafkaConsumerGroup>>> {
    Ok(Json(group_resource(&cluster, cluster.group().await?)))
}

fn member_resource(
    cluster: &Cluster,
    group: &DescribedGroup,
    member: &GroupMember,
) -> Resource<KafkaConsumer> {
    let path = member_path(group, &member.id);
    let fields = KafkaConsumer {
        consumer_group_id: group.name.clone(),
        member: MemberIds::new(member),
        assignments: cluster.link(format!("{path}/assignments")),
    };
    cluster.resource(&path, fields)
}

async fn list_members(cluster: Cluster) -> Result<Json<List<KafkaConsumer>>> {
    let group = cluster.group().await?;
    Ok(cluster.list(
        group
            .members
            .iter()
            .map(|member| member_resource(&cluster, &group, member)),
    ))
}

async fn get_member(cluster: Cluster) -> Result<Json<Resource<KafkaConsumer>>> {
    let group = cluster.group().await?;
    Ok(Json(member_resource(
        &cluster,
        &group,
        cluster.member(&group)?,
    )))
}

async fn assignments(cluster: &Cluster) -> Result<Vec<Resource<KafkaConsumerAssignment>>> {
    let group = cluster.group().await?;
    let member = cluster.member(&group)?;
    let assignments = member.assignment.iter().map(|tp| {
        let suffix = format!("{}/partitions/{}", escape(&tp.topic), tp.partition);
        let fields = KafkaConsumerAssignment {
            consumer_group_id: group.name.clone(),
            consumer_id: member.id.clone(),
            topic_name: tp.topic.to_string(),
            partition_id: tp.partition,
            partition: cluster.link(format!("/topics/{suffix}")),
            lag: cluster.link(format!("{}/lags/{suffix}", group_path(&group))),
        };
        let path = format!("{}/assignments/{suffix}", member_path(&group, &member.id));
        cluster.resource(&path, fields)
    });
    Ok(assignments.collect())
}

async fn list_assignments(cluster: Cluster) -> Result<Json<List<KafkaConsumerAssignment>>> {
    Ok(cluster.list(assignments(&cluster).await?))
}

async fn get_assignment(cluster: Cluster) -> Result<Json<Resource<KafkaConsumerAssignment>>> {
    cluster.select(assignments(&cluster).await?, |assignment| {
        (&assignment.topic_name, assignment.partition_id)
    })
}

/// Returns the partitions that have a committed offset, with the largest lag first.
async fn lag_resources(
    cluster: &Cluster,
    group: &DescribedGroup,
) -> Result<Vec<Resource<KafkaConsumerLag>>> {
    let mut lags = lags(cluster.kafka(), group).await?;
    lags.sort_by_key(|entry| std::cmp::Reverse(entry.lag()));
    let resource = |entry: &PartitionLag| {
        let topic = &entry.partition.topic;
        let id = entry.partition.partition;
        let fields = KafkaConsumerLag {
            consumer_group_id: group.name.clone(),
            topic_name: topic.to_string(),
            partition_id: id,
            current_offset: entry.committed?,
            log_end_offset: entry.end_offset?,
            lag: entry.lag()?,
            member: entry.member.map(MemberIds::new).unwrap_or_default(),
        };
        let path = format!("{}/lags/{topic}/partitions/{id}", group_path(group));
        Some(cluster.resource(&path, fields))
    };
    Ok(lags.iter().filter_map(resource).collect())
}

async fn list_lags(cluster: Cluster) -> Result<Json<List<KafkaConsumerLag>>> {
    Ok(cluster.list(lag_resources(&cluster, &cluster.group().await?).await?))
}

async fn get_lag(cluster: Cluster) -> Result<Json<Resource<KafkaConsumerLag>>> {
    let lags = lag_resources(&cluster, &cluster.group().await?).await?;
    cluster.select(lags, |lag| (&lag.topic_name, lag.partition_id))
}

async fn get_lag_summary(cluster: Cluster) -> Result<Json<Resource<KafkaConsumerGroupLagSummary>>> {
    let group = cluster.group().await?;
    let lags = lag_resources(&cluster, &group).await?;
    let total_lag = lags.iter().map(|entry| entry.fields.lag).sum();
    let largest = lags
        .into_iter()
        .next()
        .map(|entry| entry.fields)
        .ok_or_else(|| ApiError::NotFound("the group has no committed offsets".into()))?;
    let partition = format!(
        "/topics/{}/partitions/{}",
        largest.topic_name, largest.partition_id
    );
    let fields = KafkaConsumerGroupLagSummary {
        max_lag_consumer: cluster.link(member_path(&group, &largest.member.consumer_id)),
        max_lag_partition: cluster.link(partition),
        consumer_group_id: largest.consumer_group_id,
        max_lag_consumer_id: largest.member.consumer_id,
        max_lag_instance_id: largest.member.instance_id,
        max_lag_client_id: largest.member.client_id,
        max_lag_topic_name: largest.topic_name,
        max_lag_partition_id: largest.partition_id,
        max_lag: largest.lag,
        total_lag,
    };
    Ok(Json(cluster.resource(
        &format!("{}/lag-summary", group_path(&group)),
        fields,
    )))
}
