//! Consumer group operations: listing, describing and deleting groups, and removing members.
//!
//! Requests about one group go to its coordinator, which is looked up again if it has moved or is
//! still loading.

use super::streams_groups::StreamsMember;
use crate::client::{Client, TopicSelection};
use crate::connection::Connection;
use crate::coordinator::CoordinatorType;
use crate::wire::consumer_protocol::{Assignment, PROTOCOL_TYPE, Subscription};
use crate::wire::messages::consumer_group_describe_response::Assignment as DescribedAssignment;
use crate::wire::messages::leave_group_request::MemberIdentity;
use crate::wire::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest,
    FindCoordinatorRequest, GroupId, LeaveGroupRequest, ListGroupsRequest, StrBytes,
};
use crate::{Error, TopicPartition};
use futures_util::future::BoxFuture;
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;
use std::fmt;

/// The values of `MemberType` in a ConsumerGroupDescribe response (KIP-1099).
const MEMBER_TYPE_CLASSIC: i8 = 0;
const MEMBER_TYPE_CONSUMER: i8 = 1;

/// The state of a group, named as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupState {
    Unknown,
    PreparingRebalance,
    CompletingRebalance,
    Stable,
    Dead,
    Empty,
    Assigning,
    Reconciling,
    NotReady,
}

impl GroupState {
    const ALL: [GroupState; 9] = [
        GroupState::Unknown,
        GroupState::PreparingRebalance,
        GroupState::CompletingRebalance,
        GroupState::Stable,
        GroupState::Dead,
        GroupState::Empty,
        GroupState::Assigning,
        GroupState::Reconciling,
        GroupState::NotReady,
    ];

    /// Parses a state name, ignoring case. Unrecognized names become [`GroupState::Unknown`].
    pub fn parse(name: &str) -> GroupState {
        let found = GroupState::ALL
            .into_iter()
            .find(|state| state.name().eq_ignore_ascii_case(name));
        found.unwrap_or(GroupState::Unknown)
    }

    pub fn name(self) -> &'static str {
        match self {
            GroupState::Unknown => "Unknown",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
            GroupState::Dead => "Dead",
            GroupState::Empty => "Empty",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::NotReady => "NotReady",
        }
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The ID and address of the broker that manages a group or a transactional ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coordinator {
    pub broker: i32,
    pub host: String,
    pub port: i32,
}

/// Restricts which groups are listed. An empty list matches everything.
#[derive(Clone, Debug, Default)]
pub struct GroupFilter {
    pub states: Vec<GroupState>,
    /// Group types, such as `classic` or `consumer`.
    pub types: Vec<String>,
}

/// The summary of a group that [`Client::list_groups`] returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    pub name: String,
    pub protocol_type: String,
    /// `None` from brokers before 2.6.
    pub state: Option<GroupState>,
    /// The group type as reported, such as `classic` or `consumer`. `None` from brokers before 3.8.
    pub kind: Option<String>,
}

/// One member of a described group: its IDs, its host and the partitions that it consumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
    /// The subscribed topics. This and `assignment` are set only for consumers, and are empty while
    /// the group rebalances.
    pub topics: Vec<String>,
    pub assignment: Vec<TopicPartition>,
    /// Set in a streams group, whose members have no subscription. Their `assignment` has the
    /// partitions of their active tasks.
    pub streams: Option<StreamsMember>,
    /// Set in a group with the consumer protocol (KIP-848).
    pub consumer: Option<ConsumerMember>,
}

/// A member's progress toward the assignment that the coordinator has computed for it (KIP-848).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerMember {
    pub epoch: i32,
    pub target_assignment: Vec<TopicPartition>,
    /// False if the member still uses the classic protocol. `None` from brokers before 4.0.
    pub is_upgraded: Option<bool>,
}

/// The epochs of a group with the consumer protocol. They differ until the coordinator has computed
/// an assignment for the latest change of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerGroupEpochs {
    pub group: i32,
    pub target_assignment: i32,
}

/// A group's state, protocol and members, as its coordinator reports them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    pub name: String,
    pub state: GroupState,
    pub protocol_type: String,
    /// The selected protocol. For consumer groups, this is the assignor.
    pub protocol: String,
    pub coordinator: Coordinator,
    pub members: Vec<GroupMember>,
    /// Set in a group with the consumer protocol (KIP-848).
    pub consumer_epochs: Option<ConsumerGroupEpochs>,
}

/// Identifies a group member by its member ID, or a static member by its `group.instance.id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberRef {
    Id(String),
    Instance(String),
}

/// Sends one FindCoordinator request.
async fn request_coordinator(
    connection: Connection,
    key_type: CoordinatorType,
    key: &str,
) -> Result<Coordinator, Error> {
    let version = connection.negotiated_version::<FindCoordinatorRequest>(i16::MAX)?;
    let key = StrBytes::from_string(key.to_owned());
    let mut request = FindCoordinatorRequest::default();
    request.key_type = key_type as i8;
    match version {
        ..4 => request.key = key,
        4.. => request.coordinator_keys = vec![key],
    }
    let response = connection.send_version(version, &request).await?;
    match response.coordinators.into_iter().next() {
        Some(found) => {
            Error::check(found.error_code, found.error_message.as_deref())?;
            Ok(Coordinator {
                broker: found.node_id.0,
                host: found.host.to_string(),
                port: found.port,
            })
        }
        None => {
            Error::check(response.error_code, response.error_message.as_deref())?;
            Ok(Coordinator {
                broker: response.node_id.0,
                host: response.host.to_string(),
                port: response.port,
            })
        }
    }
}

impl Client {
    /// Asks any broker for a coordinator. Does not retry.
    pub(crate) fn lookup_coordinator<'a>(
        &'a self,
        key_type: CoordinatorType,
        key: &'a str,
    ) -> BoxFuture<'a, Result<Coordinator, Error>> {
        Box::pin(self.look_up(move |connection| request_coordinator(connection, key_type, key)))
    }

    pub async fn find_coordinator(&self, group: &str) -> Result<Coordinator, Error> {
        self.retry("findCoordinator", || async {
            self.lookup_coordinator(CoordinatorType::Group, group).await
        })
        .await
    }

    /// Runs `operation` against the group's coordinator. Retriable errors are retried, each time
    /// with a fresh coordinator lookup.
    pub(super) async fn with_coordinator<T, F: Future<Output = Result<T, Error>>>(
        &self,
        operation_name: &str,
        group: &str,
        operation: impl Fn(Connection, Coordinator) -> F,
    ) -> Result<T, Error> {
        self.retry(operation_name, || async {
            let (connection, coordinator) = self
                .connect_to_coordinator(CoordinatorType::Group, group)
                .await?;
            operation(connection, coordinator).await
        })
        .await
    }

    /// Looks up a coordinator and returns the shared connection to its broker. Does not retry.
    pub(super) async fn connect_to_coordinator(
        &self,
        key_type: CoordinatorType,
        key: &str,
    ) -> Result<(Connection, Coordinator), Error> {
        let coordinator = self.lookup_coordinator(key_type, key).await?;
        if !self.metadata().brokers.contains_key(&coordinator.broker) {
            self.refresh(TopicSelection::None, false).await?;
        }
        Ok((self.broker(coordinator.broker).await?, coordinator))
    }

    /// Lists the groups of all brokers, sorted by name.
    pub async fn list_groups(&self, filter: &GroupFilter) -> Result<Vec<ListedGroup>, Error> {
        self.retry("listGroups", || async {
            let metadata = self.refresh(TopicSelection::None, false).await?;
            let mut groups = BTreeMap::new();
            for &broker in metadata.brokers.keys() {
                let connection = self.broker(broker).await?;
                for group in list_groups_on_broker(&connection, filter).await? {
                    groups.insert(group.name.clone(), group);
                }
            }
            Ok(groups.into_values().collect())
        })
        .await
    }

    /// Lists the groups that one broker coordinates.
    pub async fn list_groups_on(&self, broker: i32) -> Result<Vec<ListedGroup>, Error> {
        self.retry("listGroups", || async {
            list_groups_on_broker(&self.broker(broker).await?, &GroupFilter::default()).await
        })
        .await
    }

    /// Describes a group. A group that does not exist yields `GROUP_ID_NOT_FOUND`, or
    /// [`GroupState::Dead`] from brokers before 4.0.
    pub async fn describe_group(&self, group: &str) -> Result<DescribedGroup, Error> {
        let mut request = DescribeGroupsRequest::default();
        request.groups = vec![group_id(group)];
        let request = &request;

        self.with_coordinator(
            "describeConsumerGroups",
            group,
            |connection, coordinator| async move {
                let response = connection.send(request).await?;
                let described = response
                    .groups
                    .into_iter()
                    .next()
                    .ok_or_else(|| missing_group_result(group))?;
                if described.error_code == ErrorCode::GroupIdNotFound.code()
                    && let Some(found) =
                        describe_new_group(&connection, group, &coordinator).await?
                {
                    return Ok(found);
                }
                Error::check(described.error_code, described.error_message.as_deref())?;

                let protocol_type = described.protocol_type.to_string();
                let are_consumers = protocol_type == PROTOCOL_TYPE;
                let members = described.members.into_iter().map(|member| {
                    let mut group_member = GroupMember {
                        id: member.member_id.to_string(),
                        instance_id: member.group_instance_id.map(|id| id.to_string()),
                        client_id: member.client_id.to_string(),
                        host: member.client_host.to_string(),
                        topics: Vec::new(),
                        assignment: Vec::new(),
                        streams: None,
                        consumer: None,
                    };
                    if are_consumers && !member.member_metadata.is_empty() {
                        group_member.topics = Subscription::decode(member.member_metadata)?.topics;
                    }
                    if are_consumers {
                        let assignment = Assignment::decode(member.member_assignment)?;
                        group_member.assignment =
                            TopicPartition::flatten(assignment.partitions).collect();
                    }
                    Ok(group_member)
                });

                Ok(DescribedGroup {
                    name: group.to_owned(),
                    state: GroupState::parse(&described.group_state),
                    members: members.collect::<Result<_, Error>>()?,
                    protocol: described.protocol_data.to_string(),
                    protocol_type,
                    coordinator,
                    consumer_epochs: None,
                })
            },
        )
        .await
    }

    /// Describes several groups. Returns one result per group, in input order.
    pub async fn describe_groups(
        &self,
        groups: &[String],
    ) -> Vec<(String, Result<DescribedGroup, Error>)> {
        let mut described = Vec::new();
        for group in groups {
            described.push((group.clone(), self.describe_group(group).await));
        }
        described
    }

    /// Deletes a group and its offsets. The group must have no members.
    pub async fn delete_group(&self, group: &str) -> Result<(), Error> {
        let mut request = DeleteGroupsRequest::default();
        request.groups_names = vec![group_id(group)];
        let request = &request;
        self.with_coordinator("deleteConsumerGroups", group, |connection, _| async move {
            let response = connection.send(request).await?;
            let result = response
                .results
                .into_iter()
                .next()
                .ok_or_else(|| missing_group_result(group))?;
            Error::check(result.error_code, None)
        })
        .await
    }

    /// Deletes several groups. Returns one result per group, in input order.
    pub async fn delete_groups(&self, groups: &[String]) -> Vec<(String, Result<(), Error>)> {
        let mut deleted = Vec::new();
        for group in groups {
            deleted.push((group.clone(), self.delete_group(group).await));
        }
        deleted
    }

    /// Removes members from a group. Returns one result per member, in input order. Requires Kafka
    /// 2.4 or later.
    pub async fn remove_members(
        &self,
        group: &str,
        members: &[MemberRef],
        reason: &str,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        self.with_coordinator("removeMembers", group, |connection, _| async move {
            let version = connection.negotiated_version::<LeaveGroupRequest>(i16::MAX)?;
            if version < 3 {
                return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
            }
            let mut request = LeaveGroupRequest::default();
            request.group_id = group_id(group);
            request.members = members
                .iter()
                .map(|member| member_identity(member, reason, version))
                .collect();
            let response = connection.send_version(version, &request).await?;
            Error::check(response.error_code, None)?;
            if response.members.len() != members.len() {
                return Err(missing_group_result(group));
            }
            Ok(response
                .members
                .iter()
                .map(|member| Error::check(member.error_code, None))
                .collect())
        })
        .await
    }
}

async fn list_groups_on_broker(
    connection: &Connection,
    filter: &GroupFilter,
) -> Result<Vec<ListedGroup>, Error> {
    let version = connection.negotiated_version::<ListGroupsRequest>(i16::MAX)?;
    let mut request = ListGroupsRequest::default();
    if !filter.states.is_empty() {
        if version < 4 {
            return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
        }
        request.states_filter = filter
            .states
            .iter()
            .map(|state| StrBytes::from_static_str(state.name()))
            .collect();
    }
    // A broker that predates group types has only classic groups.
    let wants_classic = filter.types.iter().any(|kind| kind == "classic");
    if !filter.types.is_empty() {
        if version < 5 && !wants_classic {
            return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
        }
        if version >= 5 {
            let types = filter.types.iter().cloned();
            request.types_filter = types.map(StrBytes::from_string).collect();
        }
    }
    let response = connection.send_version(version, &request).await?;
    Error::check(response.error_code, None)?;
    let non_empty = |text: StrBytes| Some(text.to_string()).filter(|text| !text.is_empty());
    let groups = response.groups.into_iter().map(|group| ListedGroup {
        name: group.group_id.0.to_string(),
        protocol_type: group.protocol_type.to_string(),
        state: non_empty(group.group_state).map(|state| GroupState::parse(&state)),
        kind: non_empty(group.group_type),
    });
    Ok(groups.collect())
}

fn member_identity(member: &MemberRef, reason: &str, version: i16) -> MemberIdentity {
    let mut identity = MemberIdentity::default();
    match member {
        MemberRef::Id(id) => identity.member_id = StrBytes::from_string(id.clone()),
        MemberRef::Instance(id) => {
            identity.group_instance_id = Some(StrBytes::from_string(id.clone()));
        }
    }
    if version >= 5 {
        identity.reason = Some(StrBytes::from_string(reason.to_owned()));
    }
    identity
}

pub(crate) fn group_id(group: &str) -> GroupId {
    GroupId(StrBytes::from_string(group.to_owned()))
}

/// Describes a group that uses the consumer protocol of KIP-848, if there is one of this name.
async fn describe_new_group(
    connection: &Connection,
    group: &str,
    coordinator: &Coordinator,
) -> Result<Option<DescribedGroup>, Error> {
    let mut request = ConsumerGroupDescribeRequest::default();
    request.group_ids = vec![group_id(group)];
    let response = match connection.send(&request).await {
        Err(Error::Unsupported { .. }) => return Ok(None),
        response => response?,
    };
    let described = response
        .groups
        .into_iter()
        .next()
        .ok_or_else(|| missing_group_result(group))?;
    if let ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion = described.error_code.into()
    {
        return Ok(None);
    }
    Error::check(described.error_code, described.error_message.as_deref())?;

    let members = described.members.into_iter().map(|member| {
        let consumer = ConsumerMember {
            epoch: member.member_epoch,
            target_assignment: assigned_partitions(&member.target_assignment),
            is_upgraded: match member.member_type {
                MEMBER_TYPE_CLASSIC => Some(false),
                MEMBER_TYPE_CONSUMER => Some(true),
                _ => None,
            },
        };
        let topics = member.subscribed_topic_names.iter();
        GroupMember {
            id: member.member_id.to_string(),
            instance_id: member.instance_id.as_ref().map(ToString::to_string),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            topics: topics.map(|name| name.to_string()).collect(),
            assignment: assigned_partitions(&member.assignment),
            streams: None,
            consumer: Some(consumer),
        }
    });

    Ok(Some(DescribedGroup {
        name: group.to_owned(),
        state: GroupState::parse(&described.group_state),
        protocol_type: PROTOCOL_TYPE.to_owned(),
        protocol: described.assignor_name.to_string(),
        coordinator: coordinator.clone(),
        members: members.collect(),
        consumer_epochs: Some(ConsumerGroupEpochs {
            group: described.group_epoch,
            target_assignment: described.assignment_epoch,
        }),
    }))
}

fn assigned_partitions(assignment: &DescribedAssignment) -> Vec<TopicPartition> {
    let partitions = assignment.topic_partitions.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|id| TopicPartition::new(topic.topic_name.as_str(), *id))
    });
    partitions.collect()
}

pub(super) fn missing_group_result(group: &str) -> Error {
    Error::Records(format!(
        "the broker's response has no result for group {group}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_names_parse_case_insensitively() {
        for state in GroupState::ALL {
            assert_eq!(GroupState::parse(&state.name().to_lowercase()), state);
        }
        assert_eq!(GroupState::parse("sleeping"), GroupState::Unknown);
    }
}
