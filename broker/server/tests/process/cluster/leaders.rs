//! What a broker that does not lead says to who asks it, what a leader says that lacks replicas, and who leads when everybody is back.

use super::nearby::leader_of;
use super::{PATIENCE, Rig, TOPIC, make, topic};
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

/// The first versions of an answer that name who leads instead (KIP-951).
const PRODUCE: i16 = 10;
const FETCH: i16 = 16;
const METADATA: i16 = 12;
const COORDINATORS: i16 = 4;

/// Who asks while somebody is being elected waits for that so long.
const ELECTION: Duration = Duration::from_millis(500);

/// One record for partition 0, sent to whoever is named.
async fn produce(client: &Client, broker: i32, acks: i16) -> ProduceResponse {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.push(1_700_000_000_000, None, Some(b"one"));
    let mut partition = PartitionProduceData::default();
    partition.records = Some(batch.build().expect("a batch"));
    let mut topic = TopicProduceData::default();
    topic.name = TopicName(StrBytes::from_static_str(TOPIC));
    topic.partition_data = vec![partition];
    let mut request = ProduceRequest::default();
    request.acks = acks;
    request.timeout_ms = 1_000;
    request.topic_data = vec![topic];
    let connection = client.broker(broker).await.expect("it is there");
    let answer = connection.send_version(PRODUCE, &request).await;
    answer.expect("an answer")
}

fn only(response: &ProduceResponse) -> (&PartitionProduceResponse, ErrorCode) {
    let partition = &response.responses[0].partition_responses[0];
    (partition, ErrorCode::from(partition.error_code))
}

async fn described(client: &Client) -> Topic {
    let described = client.describe_topics(&[TOPIC.to_owned()], 100).await;
    described.expect("an answer").remove(0)
}

/// Returns when broker 0 leads, or another one.
async fn until_first_leads(client: &Client, is_so: bool) {
    let deadline = Instant::now() + PATIENCE;
    while (leader_of(client).await == 0) != is_so {
        assert!(Instant::now() < deadline, "waited for {is_so}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns when a record is answered so.
async fn until_answered(client: &Client, acks: i16, expected: ErrorCode) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let response = produce(client, 0, acks).await;
        let (partition, error) = only(&response);
        if error == expected {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "waited for {expected} with acks={acks}: {partition:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_are_told_who_leads_and_when_replicas_are_lacking_and_the_first_replica_leads_again()
 {
    let mut rig = Rig::new(false);
    for settings in &mut rig.settings {
        *settings += "leader.imbalance.check.interval.seconds=1\n";
    }
    let mut brokers = tokio::task::block_in_place(|| rig.start_all());
    let client = rig.client();
    let topic = NewTopic {
        configs: vec![("min.insync.replicas".to_owned(), Some("3".to_owned()))],
        ..topic(TOPIC, vec![vec![0, 1, 2]])
    };
    make(&client, topic).await;
    until_first_leads(&client, true).await;
    until_answered(&client, -1, ErrorCode::None).await;

    // Whoever asks another one learns where to go, without asking for metadata.
    let topic = described(&client).await;
    let leads = (0, topic.partitions[0].leader_epoch);
    let refused = produce(&client, 1, -1).await;
    let (partition, error) = only(&refused);
    assert_eq!(error, ErrorCode::NotLeaderOrFollower);
    let named = &partition.current_leader;
    assert_eq!((named.leader_id.0, named.leader_epoch), leads);
    let node = refused
        .node_endpoints
        .iter()
        .find(|node| node.node_id.0 == 0);
    let node = node.map(|node| (node.host.as_str(), node.port));
    assert_eq!(node, Some(("127.0.0.1", i32::from(rig.clients[0]))));

    // Two of three are too few where three are wanted, for those who want to know.
    drop(brokers[1].take());
    until_answered(&client, -1, ErrorCode::NotEnoughReplicas).await;
    until_answered(&client, 1, ErrorCode::None).await;
    brokers[1] = Some(tokio::task::block_in_place(|| rig.start(1)));
    until_answered(&client, -1, ErrorCode::None).await;

    // The first replica leads whenever it can.
    let broker = brokers[0].take().expect("it runs");
    let status = tokio::task::block_in_place(|| broker.terminate());
    assert!(status.success(), "it ends in order: {status}");
    until_first_leads(&client, false).await;
    brokers[0] = Some(tokio::task::block_in_place(|| rig.start(0)));
    until_first_leads(&client, true).await;
    until_answered(&client, -1, ErrorCode::None).await;

    // A consumer is told, too, when it has not heard of that; otherwise a follower serves it.
    let topic = described(&client).await;
    let leads = (0, topic.partitions[0].leader_epoch);
    let mut wanted = FetchPartition::default();
    wanted.partition_max_bytes = 1 << 20;
    wanted.current_leader_epoch = leads.1 - 1;
    let mut from = FetchTopic::default();
    from.topic_id = topic.id;
    from.partitions = vec![wanted];
    let mut request = FetchRequest::default();
    request.replica_id = BrokerId(-1);
    request.max_bytes = 1 << 20;
    request.session_epoch = -1;
    request.topics = vec![from];
    let follower = client.broker(2).await.expect("it is there");
    let answer = follower.send_version(FETCH, &request).await;
    let refused = answer.expect("an answer");
    let partition = &refused.responses[0].partitions[0];
    let error = ErrorCode::from(partition.error_code);
    assert_eq!(error, ErrorCode::FencedLeaderEpoch);
    let named = &partition.current_leader;
    assert_eq!((named.leader_id.0, named.leader_epoch), leads);
    assert!(
        refused
            .node_endpoints
            .iter()
            .any(|node| node.node_id.0 == 0)
    );
    assert_eq!(partition.records.as_ref().map_or(0, Bytes::len), 0);
}

/// Which broker coordinates each of these groups, as broker 1 says.
async fn coordinators(asked: &Connection, groups: &[StrBytes]) -> Vec<i32> {
    let mut request = FindCoordinatorRequest::default();
    request.coordinator_keys = groups.to_vec();
    let answer = asked.send_version(COORDINATORS, &request).await;
    let found = answer.expect("an answer").coordinators.into_iter();
    found.map(|one| one.node_id.0).collect()
}

/// The same when every one of them has a coordinator.
async fn until_coordinated(asked: &Connection, groups: &[StrBytes]) -> Vec<i32> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let found = coordinators(asked, groups).await;
        if !found.contains(&-1) {
            return found;
        }
        assert!(Instant::now() < deadline, "not all have one: {found:?}");
    }
}

/// What a broker tells of partition 0.
async fn partition(asked: &Connection) -> MetadataResponsePartition {
    let mut named = MetadataRequestTopic::default();
    named.name = Some(TopicName(StrBytes::from_static_str(TOPIC)));
    let mut request = MetadataRequest::default();
    request.topics = Some(vec![named]);
    let told = asked.send_version(METADATA, &request).await;
    told.expect("an answer").topics[0].partitions.remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_asks_in_the_moment_in_which_a_broker_is_lost_is_told_of_its_heirs() {
    let rig = Rig::new(false);
    let mut brokers = tokio::task::block_in_place(|| rig.start_all());
    let client = rig.client();
    make(&client, topic(TOPIC, vec![vec![0, 1, 2]])).await;
    until_first_leads(&client, true).await;
    let asked = client.broker(1).await.expect("it is there");
    let groups: Vec<StrBytes> = (0..30)
        .map(|n| StrBytes::from_string(format!("group-{n}")))
        .collect();
    let before = until_coordinated(&asked, &groups).await;
    let lost = groups.iter().zip(&before).filter(|(_, of)| **of == 0);
    let lost: Vec<StrBytes> = lost.map(|(group, _)| group.clone()).collect();
    assert!(!lost.is_empty(), "broker 0 coordinates some: {before:?}");

    drop(brokers[0].take());
    // This is there before the broker can have noticed.
    let since = Instant::now();
    let told = partition(&asked).await;
    assert!(
        told.leader_id.0 >= 0 || since.elapsed() >= ELECTION,
        "told at once that nobody leads: {told:?}"
    );
    let heirs = until_coordinated(&asked, &lost).await;
    assert!(!heirs.contains(&0), "sent to who is gone: {heirs:?}");
}
