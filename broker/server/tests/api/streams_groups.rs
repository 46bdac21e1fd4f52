//! Streams groups: internal topics, the first assignment and descriptions.

use crate::harness::{Broker, Client, error, name, text, wait_for_coordinator};
use millrace_wire::ErrorCode;
use millrace_wire::messages::streams_group_describe_response::DescribedGroup;
use millrace_wire::messages::streams_group_heartbeat_request::{Subtopology, TopicInfo, Topology};
use millrace_wire::messages::{
    GroupId, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};

/// Joins the group `g` with a topology that reads `source` and has the changelog `log`.
pub async fn join(client: &mut Client, source: &str) -> StreamsGroupHeartbeatResponse {
    let subtopology = Subtopology::default()
        .with_subtopology_id(text("0"))
        .with_source_topics(vec![name(source)])
        .with_state_changelog_topics(vec![TopicInfo::default().with_name(name("log"))]);
    let request = StreamsGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text("a"))
        .with_rebalance_timeout_ms(1_000)
        .with_topology(Some(
            Topology::default().with_subtopologies(vec![subtopology]),
        ))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()));
    client.call(1, &request).await
}

pub async fn describe(client: &mut Client) -> DescribedGroup {
    let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![GroupId(text("g"))]);
    client.call(0, &request).await.groups.remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_are_assigned_once_the_broker_has_created_the_changelog() {
    let broker = Broker::start(&[
        "offsets.topic.num.partitions=1",
        "group.streams.initial.rebalance.delay.ms=0",
        "group.streams.assignment.interval.ms=0",
    ])
    .await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;

    assert_eq!(join(&mut client, "t").await.active_tasks, Some(Vec::new()));
    assert_eq!(describe(&mut client).await.group_state.as_str(), "NotReady");

    let joined = join(&mut client, "t").await;
    assert_eq!(joined.status, Some(Vec::new()));
    assert_eq!(joined.active_tasks.unwrap()[0].partitions, [0, 1]);
    assert_eq!(describe(&mut client).await.group_state.as_str(), "Stable");
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_protocol_can_be_disabled() {
    let broker = Broker::start(&["group.coordinator.rebalance.protocols=classic"]).await;
    let joined = join(&mut broker.connect().await, "t").await;
    assert_eq!(error(joined.error_code), ErrorCode::UnsupportedVersion);
    assert_eq!(joined.error_message, None);
}
