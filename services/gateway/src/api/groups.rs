//! Serves the console's page for a consumer, streams or share group: members, rebalances, lag,
//! and resetting offsets.
//!
//! A reset computes a target offset for each partition, and commits the targets on behalf of the
//! group, which must have no members. A preview returns the same targets without committing them.

use super::PartitionRef;
use crate::auth::{Caller, ReadOnlyCaller};
use crate::error::{ApiError, Result};
use crate::history::LagSample;
use crate::http::{Body, Name, NoContent, PathParams, Routes};
use crate::outage::{optional, optional_deadline};
use crate::records::{find_partition, find_topic};
use axum::Json;
use millrace_admin::activity::groups::{self as activity, Detail, GroupActivity};
use millrace_admin::blocked::{BlockedPartition, find_blocked_partitions};
use millrace_admin::groups::{self, GroupKind};
use millrace_admin::lag::{GroupProgress, LogRanges, TotalLag};
use millrace_admin::offsets::{self, Offsets, Position};
use millrace_client::admin::{CommittedOffset, DescribedGroup, GroupMember};
use millrace_client::consumer::Isolation;
use millrace_client::health::Health;
use millrace_client::{Client, TopicPartition};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub fn add_routes(routes: &mut Routes) {
    routes.get(
        "/groups/{group}",
        describe,
        "Describe a group's members and offsets",
    );
    routes.delete(
        "/groups/{group}",
        delete,
        "Delete a group that has no members",
    );
    routes.get(
        "/groups/{group}/lag",
        lag_history,
        "Get a group's lag over the last hour",
    );
    routes.post(
        "/groups/{group}/reset",
        reset,
        "Reset a group's offsets, or preview that",
    );
}

#[derive(Serialize, JsonSchema)]
struct GroupDetails {
    name: String,
    state: &'static str,
    protocol: String,
    protocol_type: String,
    coordinator: i32,
    #[serde(flatten)]
    total: TotalLag,
    /// A share group's unfinished records whose delivery has failed at least once.
    redeliveries: Option<u64>,
    members: Vec<MemberDetails>,
    offsets: Vec<OffsetDetails>,
    /// Null with Apache Kafka, or if the coordinator does not respond in time.
    activity: Option<GroupActivity>,
    blocked_partitions: Vec<BlockedPartition>,
}

#[derive(Serialize, JsonSchema)]
struct MemberDetails {
    id: String,
    instance_id: Option<String>,
    client_id: String,
    host: String,
    assignment: Vec<PartitionRef>,
    /// Only the members of a streams group have tasks.
    active_tasks: Vec<String>,
    standby_tasks: Vec<String>,
}

impl From<GroupMember> for MemberDetails {
    fn from(member: GroupMember) -> Self {
        let tasks = member.streams.as_ref().map(|streams| &streams.tasks);
        MemberDetails {
            assignment: member.assignment.iter().map(PartitionRef::from).collect(),
            active_tasks: tasks.map(|tasks| tasks.active.names()).unwrap_or_default(),
            standby_tasks: tasks.map(|tasks| tasks.standby.names()).unwrap_or_default(),
            id: member.id,
            instance_id: member.instance_id,
            client_id: member.client_id,
            host: member.host,
        }
    }
}

#[derive(Serialize, JsonSchema)]
struct OffsetDetails {
    #[serde(flatten)]
    partition: PartitionRef,
    /// For a share group, this is the start offset.
    committed: Option<i64>,
    end_offset: Option<i64>,
    lag: Option<i64>,
    /// Null if it is unknown, or if the group has no offset in the partition.
    lag_seconds: Option<f64>,
    redeliveries: Option<u64>,
    member_id: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct LagHistory {
    is_configured: bool,
    samples: Vec<LagSample>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ResetRequest {
    /// The default is every partition that has a committed offset.
    topic: Option<Name>,
    partitions: Option<Vec<i32>>,
    to: ResetTarget,
    /// The offset, the time in milliseconds, or the number of records to shift by.
    value: Option<i64>,
    preview: bool,
}

#[derive(Clone, Copy, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum ResetTarget {
    Earliest,
    Latest,
    Offset,
    Timestamp,
    Shift,
}

#[derive(Serialize, JsonSchema)]
struct OffsetChange {
    #[serde(flatten)]
    partition: PartitionRef,
    current: Option<i64>,
    target: i64,
}

/// Returns the groups' rebalances and lag in seconds. Pages load without them, as Apache Kafka has
/// neither.
pub async fn fetch_activities(
    caller: &Caller,
    health: &Health,
    names: &[&str],
    detail: Detail,
) -> BTreeMap<String, GroupActivity> {
    let described = activity::describe(caller.kafka(), health, names, detail);
    optional(described).await.unwrap_or_default()
}

pub async fn find_group(kafka: &Client, name: &str) -> Result<DescribedGroup> {
    let group = groups::find(kafka, name).await?;
    group.ok_or_else(|| ApiError::NotFound(format!("group {name} does not exist")))
}

pub fn require_no_members(group: &DescribedGroup) -> Result<()> {
    if group.members.is_empty() {
        return Ok(());
    }
    Err(ApiError::Conflict(
        "the group has members; stop its consumers first".into(),
    ))
}

async fn describe(caller: Caller, path: PathParams) -> Result<Json<GroupDetails>> {
    let health = caller.session.health().await;
    let group = find_group(caller.kafka(), path.text("group")).await?;
    let kind = GroupKind::of(&group.protocol_type);
    let progress = GroupProgress::fetch(caller.kafka(), kind, &group.name, group.members).await?;

    let names = [group.name.as_str()];
    let deadline = optional_deadline();
    let (ranges, mut activities) = tokio::join!(
        LogRanges::fetch(caller.kafka(), &health, progress.topics(), deadline),
        fetch_activities(&caller, &health, &names, Detail::Partitions)
    );
    let ranges = ranges?;
    let activity = activities.remove(&group.name);

    let redeliveries = progress.redeliveries();
    let (lags, total) = progress.lag(&ranges);
    let blocked_partitions =
        find_blocked_partitions(caller.kafka(), &health, &lags, deadline).await;

    let time_lag = activity.as_ref().and_then(|known| known.time_lag.as_ref());
    let offsets = Vec::from_iter(lags.iter().map(|entry| OffsetDetails {
        partition: PartitionRef::from(&entry.partition),
        committed: entry.committed,
        end_offset: entry.end_offset,
        lag: entry.lag(),
        lag_seconds: entry.committed.and(time_lag).and_then(|lag| {
            lag.partition_seconds(&entry.partition.topic, entry.partition.partition)
        }),
        redeliveries: entry.redeliveries(),
        member_id: entry.member.map(|member| member.id.clone()),
    }));
    let members = progress.members.into_iter().map(MemberDetails::from);
    Ok(Json(GroupDetails {
        members: members.collect(),
        total,
        redeliveries,
        offsets,
        activity,
        blocked_partitions,
        name: group.name,
        state: group.state.name(),
        protocol: group.protocol,
        protocol_type: group.protocol_type,
        coordinator: group.coordinator.broker,
    }))
}

async fn delete(caller: Caller, path: PathParams) -> Result<NoContent> {
    caller.kafka().delete_group(path.text("group")).await?;
    Ok(NoContent)
}

async fn lag_history(caller: Caller, path: PathParams) -> Result<Json<LagHistory>> {
    let kafka = caller.kafka();
    let config = &caller.gateway.config;
    // Describing the group also checks that the caller may see it.
    let group = find_group(kafka, path.text("group")).await?;
    // The coordinator omits the topics that the caller may not describe.
    let kind = GroupKind::of(&group.protocol_type);
    let progress = GroupProgress::fetch(kafka, kind, &group.name, Vec::new()).await?;
    let visible = progress.topics();
    let topics = Vec::from_iter(visible.iter().map(|topic| &**topic));
    Ok(Json(LagHistory {
        is_configured: !config.scrape_urls.is_empty(),
        samples: caller.gateway.history.lock().lag(&group.name, topics),
    }))
}

async fn reset(
    ReadOnlyCaller(caller): ReadOnlyCaller,
    path: PathParams,
    Body(request): Body<ResetRequest>,
) -> Result<Json<Vec<OffsetChange>>> {
    if !request.preview {
        caller.check_writable()?;
    }
    let kafka = caller.kafka();
    let group = find_group(kafka, path.text("group")).await?;
    if !request.preview {
        require_no_members(&group)?;
    }

    let kind = GroupKind::of(&group.protocol_type);
    let committed = kind.offsets(kafka, &group.name).await?;
    let targets = request.targets(kafka, &committed).await?;
    if !request.preview && !targets.is_empty() {
        kind.reset(kafka, &group.name, &targets).await?;
    }
    let changes = targets.iter().map(|(tp, target)| OffsetChange {
        partition: PartitionRef::from(tp),
        current: committed.get(tp).map(|current| current.offset),
        target: *target,
    });
    Ok(Json(changes.collect()))
}

type CommittedOffsets = BTreeMap<TopicPartition, CommittedOffset>;

impl ResetRequest {
    async fn select(
        &self,
        kafka: &Client,
        committed: &CommittedOffsets,
    ) -> Result<Vec<TopicPartition>> {
        let Some(Name(name)) = &self.topic else {
            return match self.partitions {
                Some(_) => Err(ApiError::invalid("partitions", "they need a topic")),
                None => Ok(committed.keys().cloned().collect()),
            };
        };
        let topic = find_topic(kafka, name).await?;
        let all = || {
            topic
                .partitions
                .iter()
                .map(|partition| partition.id)
                .collect()
        };
        self.partitions
            .clone()
            .unwrap_or_else(all)
            .into_iter()
            .map(|id| find_partition(&topic, id).map(|_| TopicPartition::new(&**name, id)))
            .collect()
    }

    /// Computes the new offset of each selected partition, clamped to its start and end offsets.
    async fn targets(&self, kafka: &Client, committed: &CommittedOffsets) -> Result<Offsets> {
        let value = match (self.to, self.value) {
            (ResetTarget::Earliest | ResetTarget::Latest, None) => 0,
            (ResetTarget::Earliest | ResetTarget::Latest, Some(_)) => {
                return Err(ApiError::invalid("value", "earliest and latest take none"));
            }
            (ResetTarget::Shift, Some(value)) | (_, Some(value @ 0..)) => value,
            _ => {
                return Err(ApiError::invalid(
                    "value",
                    "expected an offset, time or shift",
                ));
            }
        };
        let partitions = self.select(kafka, committed).await?;
        let position = match self.to {
            ResetTarget::Earliest => Position::Start,
            ResetTarget::Latest => Position::End,
            ResetTarget::Offset => Position::Offset(value),
            ResetTarget::Timestamp => Position::Time(value),
            ResetTarget::Shift => {
                return Ok(offsets::shift(kafka, &partitions, committed, value).await?);
            }
        };
        Ok(offsets::resolve(kafka, &partitions, position, Isolation::ReadUncommitted).await?)
    }
}
