//! Joining a group: JoinGroup, partition assignment if this member is the group leader, SyncGroup,
//! and fetching committed offsets.
//!
//! The coordinator holds each JoinGroup until all members have joined, and sends their
//! subscriptions to the member that it picks as leader. The leader sends the assignment in its
//! SyncGroup, and every member receives its share in the response. A retry starts from JoinGroup.

use super::range::{self, Subscriber};
use super::{GroupConfig, HeartbeatState, Membership, heartbeat};
use crate::admin::CommittedOffset;
use crate::admin::group_offsets::fetch_stable_offsets;
use crate::admin::groups::group_id;
use crate::client::TopicSelection;
use crate::coordinator::CoordinatorConnection;
use crate::wire::consumer_protocol::{Assignment, PROTOCOL_TYPE, Subscription, VERSION};
use crate::wire::messages::join_group_request::JoinGroupRequestProtocol;
use crate::wire::messages::sync_group_request::SyncGroupRequestAssignment;
use crate::wire::messages::{JoinGroupRequest, JoinGroupResponse, StrBytes, SyncGroupRequest};
use crate::{Client, Error, TopicPartition};
use bytes::Bytes;
use millrace_wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{debug, warn};

/// The first JoinGroup version in which a new member receives its ID before joining (KIP-394).
const MIN_JOIN_VERSION: i16 = 4;
const MIN_STATIC_JOIN_VERSION: i16 = 5;

/// The inputs of the background task that joins the group's next generation.
#[derive(Debug)]
pub struct JoinTask {
    pub client: Client,
    pub coordinator: Arc<CoordinatorConnection>,
    pub config: GroupConfig,
    pub topics: BTreeSet<String>,
    /// The member ID, which is kept across generations. Empty on the first join.
    pub member_id: String,
    pub reason: &'static str,
}

/// The result of a successful join: the member's identity and its partitions.
#[derive(Debug)]
pub struct JoinOutcome {
    pub membership: Membership,
    /// The topics that the member subscribed to in its JoinGroup.
    pub topics: BTreeSet<String>,
    /// The assigned partitions, each with the group's committed offset.
    pub assignment: BTreeMap<TopicPartition, Option<CommittedOffset>>,
    /// The partition count that the assignment used for each topic to which any member subscribes.
    /// `None` unless this member is the group leader.
    pub counts: Option<BTreeMap<String, i32>>,
    /// The heartbeat task. It is already running, because the session could otherwise expire
    /// before the next poll.
    pub heartbeats: JoinSet<()>,
    pub heartbeat_state: Arc<HeartbeatState>,
}

impl JoinTask {
    /// Retries until the member has joined or an error is not retriable.
    pub async fn run(mut self) -> Result<JoinOutcome, Error> {
        for attempt in 0.. {
            let error = match self.attempt().await {
                Ok(joined) => return Ok(joined),
                Err(error) => error,
            };
            debug!(group = self.coordinator.key(), %error, "join attempt failed");
            if let Error::Connect { .. } = error {
                warn!("{error}; retrying");
            }
            self.coordinator.handle_error(&error).await;
            match error.code() {
                // `attempt` has already stored the assigned member ID, so retry immediately.
                Some(ErrorCode::MemberIdRequired) if attempt == 0 => continue,
                Some(ErrorCode::MemberIdRequired) => {}
                Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration) => {
                    self.member_id.clear();
                }
                Some(ErrorCode::RebalanceInProgress) => {}
                _ if error.is_retriable() => {}
                _ => return Err(error),
            }
            sleep(self.client.config().backoff(attempt)).await;
        }
        Err(Error::Closed)
    }

    async fn attempt(&mut self) -> Result<JoinOutcome, Error> {
        let connection = self.coordinator.connection().await?;
        let version = connection.negotiated_version::<JoinGroupRequest>(i16::MAX)?;
        let min_version = match self.config.instance_id {
            Some(_) => MIN_STATIC_JOIN_VERSION,
            None => MIN_JOIN_VERSION,
        };
        if version < min_version {
            return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
        }

        // The response arrives only when all members have joined. The coordinator connection's
        // request timeout allows for that.
        let joined = connection
            .send_version(version, &self.join_request(version)?)
            .await?;
        if !joined.member_id.is_empty() {
            self.member_id = joined.member_id.to_string();
        }
        Error::check(joined.error_code, None)?;
        let membership = Membership {
            generation: joined.generation_id,
            member_id: self.member_id.clone(),
            instance_id: self.config.instance_id.clone(),
        };

        let is_leader = joined.leader == joined.member_id;
        let (counts, assignments) = if is_leader {
            self.assign_partitions(&joined).await?
        } else {
            (None, Vec::new())
        };

        let version = connection.negotiated_version::<SyncGroupRequest>(i16::MAX)?;
        let request = self.sync_request(&membership, assignments, version);
        let synced = connection.send_version(version, &request).await?;
        Error::check(synced.error_code, None)?;
        let assigned = Assignment::decode(synced.assignment)?.partitions;
        let assigned: Vec<TopicPartition> = TopicPartition::flatten(assigned).collect();

        // No heartbeats are sent yet, so this must finish well within the session timeout.
        let fetch_timeout = self.config.session_timeout / 3;
        let committed = if assigned.is_empty() {
            BTreeMap::new()
        } else {
            fetch_stable_offsets(&self.coordinator, Some(&assigned), fetch_timeout).await?
        };
        let assignment = assigned.into_iter().map(|tp| {
            let offset = committed.get(&tp).cloned();
            (tp, offset)
        });

        let heartbeat_state = Arc::new(HeartbeatState::new());
        let mut heartbeats = JoinSet::new();
        heartbeats.spawn(heartbeat::run(
            Arc::clone(&self.coordinator),
            self.config.clone(),
            membership.clone(),
            Arc::clone(&heartbeat_state),
        ));
        Ok(JoinOutcome {
            membership,
            topics: self.topics.clone(),
            assignment: assignment.collect(),
            counts,
            heartbeats,
            heartbeat_state,
        })
    }

    fn join_request(&self, version: i16) -> Result<JoinGroupRequest, Error> {
        let millis = |time: Duration| i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
        let subscription = Subscription {
            topics: self.topics.iter().cloned().collect(),
            ..Subscription::default()
        };
        let mut protocol = JoinGroupRequestProtocol::default();
        protocol.name = StrBytes::from_static_str(range::NAME);
        protocol.metadata = subscription.encode()?;
        let mut request = JoinGroupRequest::default();
        request.group_id = group_id(self.coordinator.key());
        request.session_timeout_ms = millis(self.config.session_timeout);
        request.rebalance_timeout_ms = millis(self.config.max_poll_interval);
        request.member_id = StrBytes::from_string(self.member_id.clone());
        request.protocol_type = StrBytes::from_static_str(PROTOCOL_TYPE);
        request.protocols = vec![protocol];
        if version >= MIN_STATIC_JOIN_VERSION {
            let instance_id = self.config.instance_id.clone();
            request.group_instance_id = instance_id.map(StrBytes::from_string);
        }
        if version >= 8 {
            request.reason = Some(StrBytes::from_static_str(self.reason));
        }
        Ok(request)
    }

    /// Computes the assignment as group leader. Returns the partition counts and each member's
    /// encoded assignment, or no assignments if the coordinator keeps the existing ones (KIP-814).
    #[allow(clippy::type_complexity)]
    async fn assign_partitions(
        &self,
        joined: &JoinGroupResponse,
    ) -> Result<(Option<BTreeMap<String, i32>>, Vec<(String, Bytes)>), Error> {
        let mut subscribers = Vec::new();
        for member in &joined.members {
            let subscription = Subscription::decode(member.metadata.clone())?;
            subscribers.push(Subscriber {
                member_id: member.member_id.to_string(),
                instance_id: member.group_instance_id.as_ref().map(|id| id.to_string()),
                topics: subscription.topics.into_iter().collect(),
            });
        }
        let subscribed_topics: BTreeSet<&str> = subscribers
            .iter()
            .flat_map(|member| member.topics.iter().map(String::as_str))
            .collect();
        let subscribed_topics: Vec<&str> = subscribed_topics.into_iter().collect();
        let counts = partition_counts(&self.client, &subscribed_topics).await?;
        if joined.skip_assignment {
            return Ok((Some(counts), Vec::new()));
        }
        let assigned = range::assign(&subscribers, &counts, self.config.first_member);
        let encoded = assigned.into_iter().map(|(member_id, partitions)| {
            let assignment = Assignment {
                partitions: TopicPartition::by_topic(partitions),
                user_data: None,
            };
            Ok((member_id, assignment.encode(VERSION)?))
        });
        Ok((Some(counts), encoded.collect::<Result<_, Error>>()?))
    }

    fn sync_request(
        &self,
        membership: &Membership,
        assignments: Vec<(String, Bytes)>,
        version: i16,
    ) -> SyncGroupRequest {
        let mut request = SyncGroupRequest::default();
        request.group_id = group_id(self.coordinator.key());
        request.generation_id = membership.generation;
        request.member_id = StrBytes::from_string(membership.member_id.clone());
        if version >= 3 {
            let instance_id = membership.instance_id.clone();
            request.group_instance_id = instance_id.map(StrBytes::from_string);
        }
        if version >= 5 {
            request.protocol_type = Some(StrBytes::from_static_str(PROTOCOL_TYPE));
            request.protocol_name = Some(StrBytes::from_static_str(range::NAME));
        }
        let assignments = assignments.into_iter().map(|(member_id, assignment)| {
            let mut member_assignment = SyncGroupRequestAssignment::default();
            member_assignment.member_id = StrBytes::from_string(member_id);
            member_assignment.assignment = assignment;
            member_assignment
        });
        request.assignments = assignments.collect();
        request
    }
}

/// Fetches the partition count of each topic. A missing topic has the count 0, so that the group
/// leader keeps checking it.
pub async fn partition_counts(
    client: &Client,
    topics: &[&str],
) -> Result<BTreeMap<String, i32>, Error> {
    if topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let metadata = client.refresh(TopicSelection::Named(topics), false).await?;
    let counts = topics.iter().map(|&name| {
        let topic = metadata.topics.get(name);
        if let Some(Err(error)) = topic.map(|topic| topic.check())
            && error.code() == Some(ErrorCode::TopicAuthorizationFailed)
        {
            tracing::warn!("no member of the group gets topic {name}: {error}");
        }
        let count = topic.map_or(0, |topic| topic.partitions.len());
        (name.to_owned(), i32::try_from(count).unwrap_or(i32::MAX))
    });
    Ok(counts.collect())
}
