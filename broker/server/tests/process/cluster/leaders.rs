//! Leadership as clients see it: leader hints from other brokers, errors when too few replicas are
//! in sync, and the return of the preferred leader.

use super::follower_fetch::leader_of;
use super::{Harness, TIMEOUT, TOPIC, create_topic, new_topic};
use bytes::Bytes;
use millrace_client::Client;
use millrace_client::Topic;
use millrace_client::admin::NewTopic;
use millrace_client::connection::Connection;
use millrace_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::metadata_response::MetadataResponsePartition;
use millrace_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_wire::messages::produce_response::PartitionProduceResponse;
use millrace_wire::messages::{
    BrokerId, FetchRequest, FindCoordinatorRequest, MetadataRequest, ProduceRequest,
    ProduceResponse, StrBytes, TopicName,
};
use millrace_wire::{BatchBuilder, BatchSettings, ErrorCode};
use std::time::{Duration, Instant};

/// The first Produce and Fetch versions whose responses name the current leader (KIP-951).
const PRODUCE_VERSION: i16 = 10;
const FETCH_VERSION: i16 = 16;
const METADATA_VERSION: i16 = 12;
const FIND_COORDINATOR_VERSION: i16 = 4;

/// How long a request waits for an election that is in progress.
const ELECTION_WAIT: Duration = Duration::from_millis(500);

/// Sends one record for partition 0 directly to the given broker.
async fn produce(client: &Client, broker: i32, acks: i16) -> ProduceResponse {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.push(1_700_000_000_000, None, Some(b"one"));
    let mut partition = PartitionProduceData::default();
    partition.records = Some(batch.build().expect("build batch"));
    let mut topic = TopicProduceData::default();
    topic.name = TopicName(StrBytes::from_static_str(TOPIC));
    topic.partition_data = vec![partition];
    let mut request = ProduceRequest::default();
    request.acks = acks;
    request.timeout_ms = 1_000;
    request.topic_data = vec![topic];
    let connection = client.broker(broker).await.expect("connect to broker");
    let response = connection.send_version(PRODUCE_VERSION, &request).await;
    response.expect("Produce response")
}

fn only_partition(response: &ProduceResponse) -> (&PartitionProduceResponse, ErrorCode) {
    let partition = &response.responses[0].partition_responses[0];
    (partition, ErrorCode::from(partition.error_code))
}

async fn describe_topic(client: &Client) -> Topic {
    let described = client.describe_topics(&[TOPIC.to_owned()], 100).await;
    described.expect("describe topic").remove(0)
}

/// Waits until broker 0 is the leader or, if `should_lead` is false, until another broker is.
async fn wait_for_preferred_leader(client: &Client, should_lead: bool) {
    let deadline = Instant::now() + TIMEOUT;
    while (leader_of(client).await == 0) != should_lead {
        assert!(
            Instant::now() < deadline,
            "timed out waiting for (leader is broker 0) == {should_lead}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Produces to broker 0 until it responds with the expected error code.
async fn wait_for_produce_result(client: &Client, acks: i16, expected: ErrorCode) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let response = produce(client, 0, acks).await;
        let (partition, error) = only_partition(&response);
        if error == expected {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "timed out waiting for {expected} with acks={acks}: {partition:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_hints_min_isr_errors_and_preferred_leader_election() {
    let mut harness = Harness::new(false);
    for settings in &mut harness.settings {
        *settings += "leader.imbalance.check.interval.seconds=1\n";
    }
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    let topic = NewTopic {
        configs: vec![("min.insync.replicas".to_owned(), Some("3".to_owned()))],
        ..new_topic(TOPIC, vec![vec![0, 1, 2]])
    };
    create_topic(&client, topic).await;
    wait_for_preferred_leader(&client, true).await;
    wait_for_produce_result(&client, -1, ErrorCode::None).await;

    // A follower's error response names the leader, so the client needs no Metadata request.
    let topic = describe_topic(&client).await;
    let expected_leader = (0, topic.partitions[0].leader_epoch);
    let rejected = produce(&client, 1, -1).await;
    let (partition, error) = only_partition(&rejected);
    assert_eq!(error, ErrorCode::NotLeaderOrFollower);
    let hint = &partition.current_leader;
    assert_eq!((hint.leader_id.0, hint.leader_epoch), expected_leader);
    let node = rejected
        .node_endpoints
        .iter()
        .find(|node| node.node_id.0 == 0)
        .map(|node| (node.host.as_str(), node.port));
    assert_eq!(
        node,
        Some(("127.0.0.1", i32::from(harness.client_ports[0])))
    );

    // With two of the three required replicas in sync, acks=all fails but acks=1 succeeds.
    drop(brokers[1].take());
    wait_for_produce_result(&client, -1, ErrorCode::NotEnoughReplicas).await;
    wait_for_produce_result(&client, 1, ErrorCode::None).await;
    brokers[1] = Some(tokio::task::block_in_place(|| harness.start(1)));
    wait_for_produce_result(&client, -1, ErrorCode::None).await;

    // Leadership returns to the preferred replica when it is available again.
    let broker = brokers[0].take().expect("the broker is running");
    let status = tokio::task::block_in_place(|| broker.terminate());
    assert!(status.success(), "the broker shuts down cleanly: {status}");
    wait_for_preferred_leader(&client, false).await;
    brokers[0] = Some(tokio::task::block_in_place(|| harness.start(0)));
    wait_for_preferred_leader(&client, true).await;
    wait_for_produce_result(&client, -1, ErrorCode::None).await;

    // A fetch with a stale leader epoch also gets the leader hint. With the current epoch, the
    // follower would serve it.
    let topic = describe_topic(&client).await;
    let expected_leader = (0, topic.partitions[0].leader_epoch);
    let mut fetch_partition = FetchPartition::default();
    fetch_partition.partition_max_bytes = 1 << 20;
    fetch_partition.current_leader_epoch = expected_leader.1 - 1;
    let mut fetch_topic = FetchTopic::default();
    fetch_topic.topic_id = topic.id;
    fetch_topic.partitions = vec![fetch_partition];
    let mut request = FetchRequest::default();
    request.replica_id = BrokerId(-1);
    request.max_bytes = 1 << 20;
    request.session_epoch = -1;
    request.topics = vec![fetch_topic];
    let follower = client.broker(2).await.expect("connect to broker");
    let response = follower.send_version(FETCH_VERSION, &request).await;
    let rejected = response.expect("Fetch response");
    let partition = &rejected.responses[0].partitions[0];
    let error = ErrorCode::from(partition.error_code);
    assert_eq!(error, ErrorCode::FencedLeaderEpoch);
    let hint = &partition.current_leader;
    assert_eq!((hint.leader_id.0, hint.leader_epoch), expected_leader);
    assert!(
        rejected
            .node_endpoints
            .iter()
            .any(|node| node.node_id.0 == 0)
    );
    assert_eq!(partition.records.as_ref().map_or(0, Bytes::len), 0);
}

/// Returns each group's coordinator, according to the connected broker.
async fn coordinators(connection: &Connection, groups: &[StrBytes]) -> Vec<i32> {
    let mut request = FindCoordinatorRequest::default();
    request.coordinator_keys = groups.to_vec();
    let response = connection
        .send_version(FIND_COORDINATOR_VERSION, &request)
        .await;
    response
        .expect("FindCoordinator response")
        .coordinators
        .into_iter()
        .map(|coordinator| coordinator.node_id.0)
        .collect()
}

/// Waits until every group has a coordinator, and returns the coordinators.
async fn wait_for_coordinators(connection: &Connection, groups: &[StrBytes]) -> Vec<i32> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = coordinators(connection, groups).await;
        if !found.contains(&-1) {
            return found;
        }
        assert!(
            Instant::now() < deadline,
            "some groups have no coordinator: {found:?}"
        );
    }
}

/// Returns the metadata of partition 0, according to the connected broker.
async fn partition_metadata(connection: &Connection) -> MetadataResponsePartition {
    let mut requested = MetadataRequestTopic::default();
    requested.name = Some(TopicName(StrBytes::from_static_str(TOPIC)));
    let mut request = MetadataRequest::default();
    request.topics = Some(vec![requested]);
    let metadata = connection.send_version(METADATA_VERSION, &request).await;
    metadata.expect("Metadata response").topics[0]
        .partitions
        .remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_during_failover_return_new_leaders() {
    let harness = Harness::new(false);
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    create_topic(&client, new_topic(TOPIC, vec![vec![0, 1, 2]])).await;
    wait_for_preferred_leader(&client, true).await;
    let connection = client.broker(1).await.expect("connect to broker");
    let groups: Vec<StrBytes> = (0..30)
        .map(|n| StrBytes::from_string(format!("group-{n}")))
        .collect();
    let before = wait_for_coordinators(&connection, &groups).await;
    let orphaned: Vec<StrBytes> = groups
        .iter()
        .zip(&before)
        .filter(|(_, coordinator)| **coordinator == 0)
        .map(|(group, _)| group.clone())
        .collect();
    assert!(
        !orphaned.is_empty(),
        "broker 0 coordinates at least one group: {before:?}"
    );

    drop(brokers[0].take());
    // This request arrives before broker 1 can have detected the failure.
    let killed_at = Instant::now();
    let metadata = partition_metadata(&connection).await;
    assert!(
        metadata.leader_id.0 >= 0 || killed_at.elapsed() >= ELECTION_WAIT,
        "the broker reported no leader without waiting for the election: {metadata:?}"
    );
    let new_coordinators = wait_for_coordinators(&connection, &orphaned).await;
    assert!(
        !new_coordinators.contains(&0),
        "the dead broker is still reported as coordinator: {new_coordinators:?}"
    );
}

/// Waits until the connected broker reports a leader or, if `has_leader` is false, no leader.
/// Returns the leader epoch of that response.
async fn wait_for_epoch(connection: &Connection, has_leader: bool) -> i32 {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let metadata = partition_metadata(connection).await;
        if (metadata.leader_id.0 >= 0) == has_leader {
            return metadata.leader_epoch;
        }
        assert!(
            Instant::now() < deadline,
            "timed out waiting for (there is a leader) == {has_leader}: {metadata:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partition_without_leader_keeps_its_last_epoch_on_every_broker() {
    let harness = Harness::new(false);
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    create_topic(&client, new_topic(TOPIC, vec![vec![0, 1]])).await;
    wait_for_preferred_leader(&client, true).await;
    let with_replica = client.broker(1).await.expect("connect to broker");
    let without_replica = client.broker(2).await.expect("connect to broker");
    let last_epoch = wait_for_epoch(&with_replica, true).await;
    assert_eq!(wait_for_epoch(&without_replica, true).await, last_epoch);

    // One of two replicas is not a majority, so no new leader can be elected.
    drop(brokers[0].take());
    assert_eq!(wait_for_epoch(&with_replica, false).await, last_epoch);
    assert_eq!(wait_for_epoch(&without_replica, false).await, last_epoch);

    brokers[0] = Some(tokio::task::block_in_place(|| harness.start(0)));
    assert!(wait_for_epoch(&without_replica, true).await > last_epoch);
}
