//! Classic consumer groups and their offsets.

use crate::harness::{Broker, Client, batch, error, name, text, wait_for_coordinator};
use bytes::Bytes;
use millrace_group::classic::MemberIdentity as Committer;
use millrace_group::state_machine::{CommitParams, CommitPartition};
use millrace_limits::Holder;
use millrace_wire::ErrorCode;
use millrace_wire::messages::join_group_request::JoinGroupRequestProtocol;
use millrace_wire::messages::leave_group_request::MemberIdentity;
use millrace_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use millrace_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use millrace_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use millrace_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use millrace_wire::messages::{
    DeleteGroupsRequest, DeleteTopicsRequest, DescribeGroupsRequest, GroupId, HeartbeatRequest,
    JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest,
    OffsetDeleteRequest, OffsetFetchRequest, SyncGroupRequest, SyncGroupResponse, Uuid,
};
use std::time::Duration;

const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=3",
    "group.initial.rebalance.delay.ms=50",
];

fn group(id: &str) -> GroupId {
    GroupId(text(id))
}

fn join(id: &str, member: &str) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(text("range"))
        .with_metadata(Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\0\0\0\0"));
    JoinGroupRequest::default()
        .with_group_id(group(id))
        .with_member_id(text(member))
        .with_session_timeout_ms(6_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

fn sync(
    id: &str,
    member: &str,
    generation: i32,
    assignments: &[(&str, &'static str)],
) -> SyncGroupRequest {
    let assignments = assignments.iter().map(|(member, assignments)| {
        SyncGroupRequestAssignment::default()
            .with_member_id(text(member))
            .with_assignment(Bytes::from_static(assignments.as_bytes()))
    });
    SyncGroupRequest::default()
        .with_group_id(group(id))
        .with_generation_id(generation)
        .with_member_id(text(member))
        .with_assignments(assignments.collect())
}

/// Forms a stable group with a single member. Returns the member ID and generation.
async fn join_as_only_member(client: &mut Client, id: &str) -> (String, i32) {
    let joined: JoinGroupResponse = client.call(3, &join(id, "")).await;
    assert_eq!(error(joined.error_code), ErrorCode::None, "{joined:?}");
    let member = joined.member_id.to_string();
    assert_eq!(*joined.leader, member);
    let request = sync(id, &member, joined.generation_id, &[(&member, "all")]);
    let synced: SyncGroupResponse = client.call(3, &request).await;
    assert_eq!(error(synced.error_code), ErrorCode::None);
    assert_eq!(&synced.assignment[..], b"all");
    (member, joined.generation_id)
}

async fn heartbeat(client: &mut Client, id: &str, member: &str, generation: i32) -> ErrorCode {
    let request = HeartbeatRequest::default()
        .with_group_id(group(id))
        .with_member_id(text(member))
        .with_generation_id(generation);
    error(client.call(3, &request).await.error_code)
}

async fn commit(
    client: &mut Client,
    id: &str,
    (member, generation): (&str, i32),
    (topic, partition, offset): (&str, i32, i64),
) -> ErrorCode {
    let partition = OffsetCommitRequestPartition::default()
        .with_partition_index(partition)
        .with_committed_offset(offset)
        .with_committed_metadata(Some(text("why")));
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name(topic))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(group(id))
        .with_member_id(text(member))
        .with_generation_id_or_member_epoch(generation)
        .with_topics(vec![topic]);
    let response = client.call(8, &request).await;
    error(response.topics[0].partitions[0].error_code)
}

/// Returns the committed offsets of partitions 0 and 1 of a topic.
async fn committed(client: &mut Client, id: &str, topic: &str) -> Vec<i64> {
    let found = try_fetch_committed(client, id, topic).await;
    found.expect("the coordinator is available")
}

async fn try_fetch_committed(
    client: &mut Client,
    id: &str,
    topic: &str,
) -> Result<Vec<i64>, ErrorCode> {
    let topics = OffsetFetchRequestTopics::default()
        .with_name(name(topic))
        .with_partition_indexes(vec![0, 1]);
    let requested = OffsetFetchRequestGroup::default()
        .with_group_id(group(id))
        .with_topics(Some(vec![topics]));
    let request = OffsetFetchRequest::default().with_groups(vec![requested]);
    let response = client.call(8, &request).await;
    let found = &response.groups[0];
    if found.error_code != 0 {
        return Err(error(found.error_code));
    }
    Ok(found.topics[0]
        .partitions
        .iter()
        .map(|partition| partition.committed_offset)
        .collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn two_members_get_assignments_and_a_third_triggers_rebalance() {
    // The initial rebalance delay must be long enough for both members to join.
    let broker = Broker::start(&[
        "offsets.topic.num.partitions=3",
        "group.initial.rebalance.delay.ms=3000",
    ])
    .await;
    let mut a = broker.connect().await;
    let mut b = broker.connect().await;
    let mut c = broker.connect().await;
    wait_for_coordinator(&mut a, "g").await;
    a.send(2, &join("g", "")).await;
    b.send(2, &join("g", "")).await;
    let first = a.receive::<JoinGroupRequest>(2).await;
    let second = b.receive::<JoinGroupRequest>(2).await;
    assert_eq!((first.generation_id, second.generation_id), (1, 1));
    assert_eq!(first.leader, second.leader);
    let (leader, follower) = if first.leader == first.member_id {
        (&first, &second)
    } else {
        (&second, &first)
    };
    assert_eq!((leader.members.len(), follower.members.len()), (2, 0));
    let is_leader_a = leader.member_id == first.member_id;
    let (leader_client, follower_client) = if is_leader_a {
        (&mut a, &mut b)
    } else {
        (&mut b, &mut a)
    };
    follower_client
        .send(3, &sync("g", &follower.member_id, 1, &[]))
        .await;
    let assignments = [
        (leader.member_id.as_str(), "first"),
        (follower.member_id.as_str(), "second"),
    ];
    let leader_sync = leader_client
        .call(3, &sync("g", &leader.member_id, 1, &assignments))
        .await;
    assert_eq!(&leader_sync.assignment[..], b"first");
    let follower_sync = follower_client.receive::<SyncGroupRequest>(3).await;
    assert_eq!(&follower_sync.assignment[..], b"second");
    // A third member joins with a newer version, which first has to obtain a member ID.
    let id_required = c.call(9, &join("g", "")).await;
    assert_eq!(error(id_required.error_code), ErrorCode::MemberIdRequired);
    c.send(9, &join("g", &id_required.member_id)).await;
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while heartbeat(leader_client, "g", &leader.member_id, 1).await
        != ErrorCode::RebalanceInProgress
    {
        assert!(tokio::time::Instant::now() < deadline);
    }
    leader_client.send(2, &join("g", &leader.member_id)).await;
    follower_client
        .send(2, &join("g", &follower.member_id))
        .await;
    assert_eq!(
        leader_client
            .receive::<JoinGroupRequest>(2)
            .await
            .generation_id,
        2
    );
    assert_eq!(
        follower_client
            .receive::<JoinGroupRequest>(2)
            .await
            .generation_id,
        2
    );
    let third = c.receive::<JoinGroupRequest>(9).await;
    assert_eq!(third.generation_id, 2);
    assert_eq!(third.protocol_type, Some(text("consumer")));
}

#[tokio::test(flavor = "multi_thread")]
async fn group_and_offsets_survive_restart() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    let (member, generation) = join_as_only_member(&mut client, "g").await;
    assert_eq!(committed(&mut client, "g", "t").await, [-1, -1]);
    let membership = (&*member, generation);
    assert_eq!(
        commit(&mut client, "g", membership, ("t", 0, 7)).await,
        ErrorCode::None
    );
    assert_eq!(
        commit(&mut client, "g", membership, ("t", 0, 9)).await,
        ErrorCode::None
    );
    assert_eq!(committed(&mut client, "g", "t").await, [9, -1]);
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(committed(&mut client, "g", "t").await, [9, -1]);
    // The member is unaffected by the restart.
    assert_eq!(
        heartbeat(&mut client, "g", &member, generation).await,
        ErrorCode::None
    );
    assert_eq!(
        commit(&mut client, "g", membership, ("t", 1, 5)).await,
        ErrorCode::None
    );
    assert_eq!(committed(&mut client, "g", "t").await, [9, 5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_is_rejected_for_unknown_partition_or_member() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    let non_member = ("", -1);
    for (position, expected) in [
        (("t", 2, 0), ErrorCode::UnknownTopicOrPartition),
        (("t", -1, 0), ErrorCode::UnknownTopicOrPartition),
        (("other", 0, 0), ErrorCode::UnknownTopicOrPartition),
        (("t", 0, 3), ErrorCode::None),
    ] {
        assert_eq!(
            commit(&mut client, "g", non_member, position).await,
            expected
        );
    }
    let (member, generation) = join_as_only_member(&mut client, "g").await;
    for (membership, expected) in [
        (non_member, ErrorCode::UnknownMemberId),
        (("other", generation), ErrorCode::UnknownMemberId),
        ((&*member, generation + 1), ErrorCode::IllegalGeneration),
    ] {
        assert_eq!(
            commit(&mut client, "g", membership, ("t", 0, 4)).await,
            expected
        );
    }
    assert_eq!(committed(&mut client, "g", "t").await, [3, -1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_offsets_are_fetched_in_every_version() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    commit(&mut client, "g", ("", -1), ("t", 1, 11)).await;
    for version in 1..=7 {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(name("t"))
            .with_partition_indexes(vec![0, 1]);
        let request = OffsetFetchRequest::default()
            .with_group_id(group("g"))
            .with_topics(Some(vec![topic]));
        let response = client.call(version, &request).await;
        let partitions = &response.topics[0].partitions;
        let offsets: Vec<i64> = partitions
            .iter()
            .map(|partition| partition.committed_offset)
            .collect();
        assert_eq!(offsets, [-1, 11], "version {version}");
        assert_eq!(partitions[1].metadata, Some(text("why")));
    }
    // Fetch all of the group's offsets, with topics identified by name and by ID.
    let id = client.topic_metadata("t").await.topic_id;
    for version in 8..=10 {
        let requested = OffsetFetchRequestGroup::default()
            .with_group_id(group("g"))
            .with_topics(None);
        let request = OffsetFetchRequest::default().with_groups(vec![requested]);
        let response = client.call(version, &request).await;
        let topic = &response.groups[0].topics[0];
        match version {
            10.. => assert_eq!(topic.topic_id, id),
            _ => assert_eq!(topic.name, name("t")),
        }
        assert_eq!(topic.partitions.len(), 1);
        assert_eq!(topic.partitions[0].committed_offset, 11);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn group_can_be_deleted_after_last_member_leaves() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    let (member, generation) = join_as_only_member(&mut client, "g").await;
    commit(&mut client, "g", (&member, generation), ("t", 0, 1)).await;
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group("g")]);
    let deleted = client.call(2, &delete).await;
    assert_eq!(
        error(deleted.results[0].error_code),
        ErrorCode::NonEmptyGroup
    );
    let identity = MemberIdentity::default().with_member_id(text(&member));
    let leave = LeaveGroupRequest::default()
        .with_group_id(group("g"))
        .with_members(vec![identity.clone(), identity]);
    let left = client.call(5, &leave).await;
    let codes: Vec<ErrorCode> = left
        .members
        .iter()
        .map(|one| error(one.error_code))
        .collect();
    assert_eq!(codes, [ErrorCode::None, ErrorCode::UnknownMemberId]);
    assert_eq!(
        heartbeat(&mut client, "g", &member, generation).await,
        ErrorCode::UnknownMemberId
    );
    let deleted = client.call(2, &delete).await;
    assert_eq!(error(deleted.results[0].error_code), ErrorCode::None);
    assert_eq!(committed(&mut client, "g", "t").await, [-1, -1]);
    let deleted = client.call(2, &delete).await;
    assert_eq!(
        error(deleted.results[0].error_code),
        ErrorCode::GroupIdNotFound
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_are_listed_and_described() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    for id in ["g", "h"] {
        wait_for_coordinator(&mut client, id).await;
    }
    let (member, _) = join_as_only_member(&mut client, "g").await;
    commit(&mut client, "h", ("", -1), ("t", 0, 1)).await;
    let listed = client.call(5, &ListGroupsRequest::default()).await;
    let mut ids: Vec<_> = listed
        .groups
        .iter()
        .map(|one| (one.group_id.to_string(), one.group_state.to_string()))
        .collect();
    ids.sort();
    let expected = [("g", "Stable"), ("h", "Empty")];
    assert_eq!(
        ids,
        expected.map(|(id, state)| (id.to_owned(), state.to_owned()))
    );
    let stable = ListGroupsRequest::default().with_states_filter(vec![text("stable")]);
    assert_eq!(client.call(4, &stable).await.groups.len(), 1);
    let consumers = ListGroupsRequest::default().with_types_filter(vec![text("consumer")]);
    assert_eq!(client.call(5, &consumers).await.groups.len(), 0);
    let request = DescribeGroupsRequest::default().with_groups(vec![group("g"), group("none")]);
    for version in 0..=6 {
        let described = client.call(version, &request).await;
        let g = &described.groups[0];
        assert_eq!(&*g.group_state, "Stable");
        assert_eq!(&*g.protocol_data, "range");
        assert_eq!(&*g.members[0].member_id, &*member);
        assert_eq!(&*g.members[0].client_host, "/127.0.0.1");
        assert_eq!(&g.members[0].member_assignment[..], b"all");
        let none = &described.groups[1];
        assert_eq!(&*none.group_state, "Dead");
        let expected = match version {
            6.. => ErrorCode::GroupIdNotFound,
            _ => ErrorCode::None,
        };
        assert_eq!(error(none.error_code), expected);
    }
}

/// Sets up a group that has committed an offset for a topic, then deletes the topic.
async fn group_with_deleted_topic() -> (Broker, Client) {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    // The broker checks the set of existing topics once per second.
    tokio::time::sleep(Duration::from_secs(4)).await;
    commit(&mut client, "g", ("", -1), ("t", 0, 8)).await;
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    client.call(4, &delete).await;
    (broker, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_deleted_topic_are_removed() {
    let (broker, mut client) = group_with_deleted_topic().await;
    assert_eq!(committed(&mut client, "g", "t").await, [-1, -1]);
    let coordinator = broker
        .server
        .broker
        .groups
        .coordinator_for("g")
        .await
        .unwrap();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while coordinator.inspect(|groups| groups.offsets().for_group("g").is_some()) {
        assert!(tokio::time::Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn offset_with_a_retention_time_does_not_outlive_its_topic_across_a_restart() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    client.create_topic("t", 2, &[]).await;
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(8);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(group("g"))
        .with_generation_id_or_member_epoch(-1)
        .with_retention_time_ms(3_600_000)
        .with_topics(vec![topic]);
    client.call(4, &request).await;
    assert_eq!(committed(&mut client, "g", "t").await, [8, -1]);
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    client.call(4, &delete).await;
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(committed(&mut client, "g", "t").await, [-1, -1]);
    client.create_topic("t", 2, &[]).await;
    assert_eq!(committed(&mut client, "g", "t").await, [-1, -1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn offset_of_an_unknown_topic_is_an_error_until_the_metadata_is_confirmed() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;

    // Store the offset of a topic whose deletion the coordinator has missed.
    let params = CommitParams {
        connection: None,
        identity: Committer {
            member_id: "",
            instance_id: None,
            generation: -1,
        },
        owner: "".into(),
        version: 9,
        retention_ms: -1,
        partitions: vec![CommitPartition {
            topic: "t".into(),
            topic_id: Uuid::from_u128(7),
            partition: 0,
            offset: 8,
            leader_epoch: -1,
            metadata: None,
        }],
    };
    let state = &broker.server.broker;
    let coordinator = state.groups.coordinator_for("g").await.unwrap();
    let stored = coordinator.step(|groups, now, effects| groups.commit(now, effects, "g", params));
    assert_eq!(stored.await, Ok(Ok(vec![None])));

    // The read barrier times out while the client's allowance is used up.
    let holder = Holder::administrator("Address:127.0.0.1");
    let reserve = || state.metadata_barriers.try_reserve(&holder, 1).ok();
    let allowance = Vec::from_iter(std::iter::from_fn(reserve));
    let fetched = try_fetch_committed(&mut client, "g", "t").await;
    assert_eq!(fetched, Err(ErrorCode::CoordinatorLoadInProgress));

    drop(allowance);
    assert_eq!(committed(&mut client, "g", "t").await, [-1, -1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_topic_starts_without_offsets_and_keeps_new_commits() {
    let (_broker, mut client) = group_with_deleted_topic().await;
    client.create_topic("t", 2, &[]).await;
    assert_eq!(committed(&mut client, "g", "t").await, [-1, -1]);
    commit(&mut client, "g", ("", -1), ("t", 1, 3)).await;
    // Give the broker time to notice that the original topic was deleted.
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    assert_eq!(committed(&mut client, "g", "t").await, [-1, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_can_be_deleted_only_for_unsubscribed_topics() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    client.create_topic("u", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    commit(&mut client, "g", ("", -1), ("t", 0, 1)).await;
    commit(&mut client, "g", ("", -1), ("u", 0, 1)).await;
    let (_member, _) = join_as_only_member(&mut client, "g").await;
    let topic = |topic: &str| {
        let partition = OffsetDeleteRequestPartition::default().with_partition_index(0);
        OffsetDeleteRequestTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![partition])
    };
    let request = OffsetDeleteRequest::default()
        .with_group_id(group("g"))
        .with_topics(vec![topic("t"), topic("u"), topic("none")]);
    let response = client.call(0, &request).await;
    let codes: Vec<ErrorCode> = response
        .topics
        .iter()
        .map(|topic| error(topic.partitions[0].error_code))
        .collect();
    let expected = [
        ErrorCode::GroupSubscribedToTopic,
        ErrorCode::None,
        ErrorCode::UnknownTopicOrPartition,
    ];
    assert_eq!(codes, expected);
    assert_eq!(committed(&mut client, "g", "t").await, [1, -1]);
    assert_eq!(committed(&mut client, "g", "u").await, [-1, -1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_group_id_is_rejected() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    let joined = client.call(5, &join("", "")).await;
    assert_eq!(error(joined.error_code), ErrorCode::InvalidGroupId);
    let code = heartbeat(&mut client, "", "m", 1).await;
    assert_eq!(code, ErrorCode::InvalidGroupId);
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_join_does_not_block_shutdown() {
    let broker = Broker::start(&[
        "offsets.topic.num.partitions=1",
        "group.initial.rebalance.delay.ms=600000",
    ])
    .await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    client.send(3, &join("g", "")).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    let restarted = tokio::time::timeout(Duration::from_secs(60), broker.restart());
    restarted.await.expect("the broker shuts down in time");
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_are_accepted_while_producers_are_rejected_for_space() {
    let broker = Broker::start(SETTINGS).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    let non_member = ("", -1);
    assert_eq!(
        commit(&mut client, "g", non_member, ("t", 0, 5)).await,
        ErrorCode::None
    );
    let full = [SETTINGS, &["millrace.min.free.bytes=9000000000000000000"]].concat();
    let broker = broker.restart_with(&full).await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    client.wait_for_leaders("t").await;
    let produced = client.produce("t", 0, batch(&["x"])).await;
    assert_eq!(error(produced.error_code), ErrorCode::KafkaStorageError);
    let code = commit(&mut client, "g", non_member, ("t", 0, 6)).await;
    assert_eq!(code, ErrorCode::None);

    let broker = broker.restart_with(SETTINGS).await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(committed(&mut client, "g", "t").await, [6, -1]);
}
