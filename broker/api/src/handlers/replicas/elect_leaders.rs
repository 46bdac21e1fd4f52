//! ElectLeaders. A preferred election transfers a partition's leadership to its first replica, if
//! that replica is alive and in sync. An unclean election continues a partition that has lost its
//! majority from whatever survives of it. The error codes match Kafka's.

use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_cluster::PreferredElectionError;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::acls::ResourceType;
use millrace_metadata::{MetadataImage, Topic};
use millrace_recovery::ElectionError;
use millrace_recovery::plan::{Decision, PartitionRef};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::elect_leaders_request::TopicPartitions;
use millrace_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use millrace_wire::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ElectionType {
    Preferred,
    Unclean,
}

/// The state that all elections of one request share.
struct Elections<'a> {
    ctx: &'a RequestContext,
    kind: ElectionType,
    image: Arc<MetadataImage>,
    deadline: Instant,
    /// The result of the survey for unclean elections. It is empty if that has timed out.
    decisions: HashMap<RaftGroupId, Decision>,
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
    let elections = match election {
        Ok(kind) => Ok(Elections::prepare(ctx, kind, requested_topics, deadline).await),
        Err(api_error) => Err(api_error),
    };
    response.replica_election_results = match (request.topic_partitions, &elections) {
        (Some(topics), elections) => {
            let elect_topic = async |requested: TopicPartitions| {
                let results = requested.partitions.into_iter().map(async |index| {
                    let elected = match elections {
                        Ok(elections) => elections.elect(&requested.topic, index).await,
                        Err(api_error) => Err(api_error.clone()),
                    };
                    result(index, elected)
                });
                topic_result(requested.topic.clone(), join_all(results).await)
            };
            join_all(topics.into_iter().map(elect_topic)).await
        }
        (None, Ok(elections)) => elections.elect_all().await,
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

fn find_partition(image: &MetadataImage, name: &str, index: i32) -> Result<PartitionRef, ApiError> {
    let unknown = |reason: String| ApiError::new(ErrorCode::UnknownTopicOrPartition, reason);
    let topic = image.topic(name);
    let topic = topic.ok_or_else(|| unknown(format!("Topic '{name}' does not exist.")))?;
    match u32::try_from(index) {
        Ok(index) if (index as usize) < topic.partitions.len() => Ok(PartitionRef {
            topic: topic.clone(),
            index,
        }),
        _ => Err(unknown(format!("Topic '{name}' has no partition {index}."))),
    }
}

impl<'a> Elections<'a> {
    /// Surveys the replicas of all `requested` partitions together, if the elections are unclean.
    async fn prepare(
        ctx: &'a RequestContext,
        kind: ElectionType,
        requested: Option<&Vec<TopicPartitions>>,
        deadline: Instant,
    ) -> Elections<'a> {
        let image = ctx.broker.metadata.image();
        let mut decisions = HashMap::new();
        if kind == ElectionType::Unclean {
            let mut partitions = Vec::new();
            for topic in requested.into_iter().flatten() {
                let find = |index: &i32| find_partition(&image, &topic.topic, *index).ok();
                partitions.extend(topic.partitions.iter().filter_map(find));
            }
            if requested.is_none() {
                partitions.extend(image.topics.values().flat_map(PartitionRef::all_of));
            }

            let plan = ctx.broker.recovery.plan_elections(&image, partitions);
            if let Ok(plan) = tokio::time::timeout_at(deadline, plan).await {
                let planned = plan.decisions.into_iter();
                decisions
                    .extend(planned.map(|(partition, decision)| (partition.group(), decision)));
            }
        }

        Elections {
            ctx,
            kind,
            image,
            deadline,
            decisions,
        }
    }

    async fn elect(&self, topic: &str, index: i32) -> Result<(), ApiError> {
        let partition = find_partition(&self.image, topic, index)?;
        let ctx = self.ctx;
        let kind = match self.kind {
            ElectionType::Preferred => "preferred",
            ElectionType::Unclean => "unclean",
        };
        let change = format!("{kind} leader election for partition {index}");
        let mut started = None;
        let start = || started = Some(ctx.start_change(ResourceType::Topic, topic, &change));

        let elected = match self.kind {
            ElectionType::Unclean => self.elect_unclean(&partition, start).await,
            ElectionType::Preferred => self.elect_preferred(&partition, start).await,
        };

        match (started, elected.as_ref().err().map(|error| error.code)) {
            (Some(started), error) => started.finish(error),
            (None, None | Some(ErrorCode::ElectionNotNeeded)) => {}
            (None, Some(error)) => ctx.audit_rejection(ResourceType::Topic, topic, &change, error),
        }
        elected
    }

    async fn elect_preferred(
        &self,
        target: &PartitionRef,
        on_start: impl FnOnce(),
    ) -> Result<(), ApiError> {
        let leadership = self.ctx.broker.replicas.cluster().leadership();
        let elected =
            leadership.elect_preferred_leader(target.partition(), self.deadline, on_start);
        elected.await.map_err(|error| {
            let code = match error {
                PreferredElectionError::NotNeeded => ErrorCode::ElectionNotNeeded,
                PreferredElectionError::NotAvailable => ErrorCode::PreferredLeaderNotAvailable,
                PreferredElectionError::TimedOut => ErrorCode::RequestTimedOut,
            };
            code.into()
        })
    }

    async fn elect_unclean(
        &self,
        target: &PartitionRef,
        on_start: impl FnOnce(),
    ) -> Result<(), ApiError> {
        let error = match self.decisions.get(&target.group()) {
            Some(Decision::HasMajority(_)) => return Err(ErrorCode::ElectionNotNeeded.into()),
            Some(Decision::Continue(election)) => {
                on_start();
                let elected = self
                    .ctx
                    .broker
                    .recovery
                    .elect(target, election, self.deadline);
                let Err(error) = elected.await else {
                    return Ok(());
                };
                error
            }
            Some(Decision::Blocked(obstacle)) => obstacle.clone().into(),
            None => ElectionError::TimedOut,
        };

        let code = match error {
            ElectionError::Metadata(error) => return Err(error.into()),
            ElectionError::TimedOut => ErrorCode::RequestTimedOut,
            _ => ErrorCode::EligibleLeadersNotAvailable,
        };
        Err(ApiError::new(
            code,
            format!("The unclean election failed: {error}."),
        ))
    }

    /// Runs the election for all partitions. As in Kafka, partitions that need no election are
    /// omitted from the result.
    async fn elect_all(&self) -> Vec<ReplicaElectionResult> {
        let elect_topic = async |topic: &Arc<Topic>| {
            let name = &topic.name;
            let results = (0..).take(topic.partitions.len()).map(async |index| {
                let elected = self.elect(name, index).await;
                let error = elected.as_ref().err().map(|api_error| api_error.code);
                let is_needed = error != Some(ErrorCode::ElectionNotNeeded);
                is_needed.then(|| result(index, elected))
            });
            let results = join_all(results).await;
            topic_result(
                TopicName(text(name)),
                results.into_iter().flatten().collect(),
            )
        };
        join_all(self.image.topics.values().map(elect_topic)).await
    }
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
