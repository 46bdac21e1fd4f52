//! The membership and the offsets of share groups.

use crate::admin_http::harness::wait_until;
use crate::harness::{Broker, Client, error, name, text, wait_for_coordinator};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use millrace_wire::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use millrace_wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use millrace_wire::messages::{
    AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DeleteShareGroupOffsetsRequest,
    DeleteTopicsRequest, DescribeShareGroupOffsetsRequest, GroupId, ListGroupsRequest,
    ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};

fn group() -> GroupId {
    GroupId(text("g"))
}

/// Starts a broker whose topic `t` has five records.
async fn start() -> (Broker, Client) {
    let broker = Broker::start(&["offsets.topic.num.partitions=1"]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    client.produce_records("t", 0, 5).await;
    wait_for_coordinator(&mut client, "g").await;
    (broker, client)
}

pub async fn heartbeat(
    client: &mut Client,
    topic: &str,
    epoch: i32,
) -> ShareGroupHeartbeatResponse {
    let request = ShareGroupHeartbeatRequest::default()
        .with_group_id(group())
        .with_member_id(text("a"))
        .with_member_epoch(epoch)
        .with_subscribed_topic_names(Some(vec![name(topic)]));
    client.call(1, &request).await
}

pub async fn reset(client: &mut Client, topic: &str, offset: i64) -> ErrorCode {
    let partition = AlterShareGroupOffsetsRequestPartition::default().with_start_offset(offset);
    let topic = AlterShareGroupOffsetsRequestTopic::default()
        .with_topic_name(name(topic))
        .with_partitions(vec![partition]);
    let request = AlterShareGroupOffsetsRequest::default()
        .with_group_id(group())
        .with_topics(vec![topic]);

    let response = client.call(0, &request).await;
    let topic = response.responses.first();
    error(topic.map_or(response.error_code, |topic| topic.partitions[0].error_code))
}

pub async fn delete_offsets(client: &mut Client, topic: &str) -> ErrorCode {
    let topic = DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(name(topic));
    let request = DeleteShareGroupOffsetsRequest::default()
        .with_group_id(group())
        .with_topics(vec![topic]);

    let response = client.call(0, &request).await;
    let topic = response.responses.first();
    error(topic.map_or(response.error_code, |topic| topic.error_code))
}

/// Returns the start offset and the lag in each of the group's partitions.
pub async fn offsets(client: &mut Client) -> Vec<(i64, i64)> {
    let all = DescribeShareGroupOffsetsRequestGroup::default()
        .with_group_id(group())
        .with_topics(None);
    let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![all]);

    let described = client.call(1, &request).await.groups.remove(0);
    assert_eq!(error(described.error_code), ErrorCode::None);
    described
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| (partition.start_offset, partition.lag))
        .collect()
}

async fn delete_group(client: &mut Client) -> ErrorCode {
    let request = DeleteGroupsRequest::default().with_groups_names(vec![group()]);
    error(client.call(2, &request).await.results[0].error_code)
}

#[tokio::test]
async fn first_heartbeat_has_the_assignment_and_the_member_is_described() {
    let (_broker, mut client) = start().await;
    let joined = heartbeat(&mut client, "t", 0).await;
    assert_eq!(
        joined.assignment.unwrap().topic_partitions[0].partitions,
        [0]
    );

    let request = ShareGroupDescribeRequest::default().with_group_ids(vec![group()]);
    let described = client.call(1, &request).await.groups.remove(0);
    assert_eq!(&*described.group_state, "Stable");
    assert_eq!(described.members[0].member_epoch, joined.member_epoch);
    let request = ListGroupsRequest::default().with_types_filter(vec![text("Share")]);
    assert_eq!(client.call(5, &request).await.groups[0].group_id, group());

    assert_eq!(reset(&mut client, "t", 0).await, ErrorCode::NonEmptyGroup);
    assert_eq!(heartbeat(&mut client, "t", -1).await.member_epoch, -1);
    assert_eq!(reset(&mut client, "t", 0).await, ErrorCode::None);
}

#[tokio::test]
async fn offsets_survive_a_restart_until_they_are_deleted() {
    let (broker, mut client) = start().await;
    assert_eq!(reset(&mut client, "t", 4).await, ErrorCode::None);
    assert_eq!(reset(&mut client, "t", 2).await, ErrorCode::None);

    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(offsets(&mut client).await, [(2, 3)]);
    wait_until("the lag is surveyed", async || {
        let lags = broker.server.broker.groups.share_lags();
        lags.values().any(|lag| lag.records == 3)
    })
    .await;

    assert_eq!(delete_offsets(&mut client, "t").await, ErrorCode::None);
    assert!(offsets(&mut client).await.is_empty());
    assert_eq!(
        delete_offsets(&mut client, "t").await,
        ErrorCode::UnknownTopicOrPartition
    );
}

#[tokio::test]
async fn recreated_group_has_no_offsets() {
    let (_broker, mut client) = start().await;
    assert_eq!(reset(&mut client, "t", 2).await, ErrorCode::None);
    assert_eq!(delete_group(&mut client).await, ErrorCode::None);

    heartbeat(&mut client, "t", 0).await;
    assert_eq!(offsets(&mut client).await, [(-1, -1)]);
}

#[tokio::test]
async fn group_can_be_deleted_after_its_topic() {
    let (_broker, mut client) = start().await;
    assert_eq!(reset(&mut client, "t", 2).await, ErrorCode::None);
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![name("t")])
        .with_timeout_ms(10_000);
    assert_eq!(client.call(5, &request).await.responses[0].error_code, 0);

    assert_eq!(delete_group(&mut client).await, ErrorCode::None);
    assert_eq!(delete_group(&mut client).await, ErrorCode::GroupIdNotFound);
}
