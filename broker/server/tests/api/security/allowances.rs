//! One principal cannot use up the memory or the connections that all clients share.

use super::{connect_as, start};
use crate::harness::{
    Broker, Client, batch, batch_with, error, fetch_request, name, new_topic, produce_request,
};
use crate::quotas;
use crate::transactions::eventually;
use millrace_limits::Holder;
use millrace_metadata::acls::Operation::{All, Alter, Describe, Read, Write};
use millrace_metadata::acls::ResourceType::{Cluster, Topic};
use millrace_wire::messages::delete_records_request::DeleteRecordsTopic;
use millrace_wire::messages::describe_producers_request::TopicRequest;
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::{
    CreateTopicsRequest, DeleteRecordsRequest, DescribeAclsRequest, DescribeProducersRequest,
    FetchRequest, MetadataRequest,
};
use millrace_wire::{BatchSettings, ErrorCode};
use std::time::{Duration, Instant};
use tokio::net::TcpSocket;

pub fn held(broker: &Broker, pool: &str, holder: &str) -> usize {
    let pools = broker.server.broker.pools();
    let (_, ledger) = pools.iter().find(|(name, _)| *name == pool).unwrap();
    ledger.holdings().held_by(holder)
}

pub async fn wait_until(expected: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out before {expected}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn wait_until_held(broker: &Broker, pool: &str, holder: &str, amount: usize) {
    let expected = format!("{holder} holds {amount} of {pool}");
    wait_until(&expected, || held(broker, pool, holder) == amount).await;
}

/// Sends enough of a Produce frame that the broker reserves memory for all of it.
async fn announce(mut client: Client, bytes: u32) -> Client {
    client
        .send_frame(&[&bytes.to_be_bytes()[..], &[0; 65 << 10]].concat())
        .await;
    client
}

async fn write(client: &mut Client, bytes: usize) {
    write_to(client, "t", 0, bytes).await;
}

#[tokio::test]
async fn unfinished_large_frame_blocks_no_other_principal_and_can_be_released() {
    // The class of large frames has 3 MiB, so each frame below exceeds it.
    let broker = start(&["millrace.memory.bytes=67108864"]).await;
    let allowance = (3 << 20) * 7 / 16;
    let mut admin = connect_as(&broker, "admin").await;
    admin
        .create_topic("t", 1, &[("max.message.bytes", "8000000")])
        .await;
    admin.allow("alice", Write, Topic, "t").await;
    let mut alice = connect_as(&broker, "alice").await;
    let mut bob = announce(connect_as(&broker, "bob").await, 100 << 20).await;
    wait_until_held(&broker, "data_frames", "User:bob", allowance).await;

    write(&mut alice, 4 << 20).await;
    write(&mut admin, 4 << 20).await;
    assert_eq!(held(&broker, "data_frames", "User:bob"), allowance);

    let disconnected = broker.server.broker.disconnect("User:bob").await;
    assert_eq!(disconnected.connections, 1);
    assert!(!disconnected.has_running_requests);
    // The request has ended by the time a release goes on to remove the principal's state.
    assert_eq!(held(&broker, "data_frames", "User:bob"), 0);
    assert!(bob.read_frame().await.is_none());
    assert!(alice.is_served().await);
}

#[tokio::test]
async fn anonymous_clients_are_told_apart_by_address() {
    let broker = Broker::start(&["millrace.memory.bytes=536870912"]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let mut stalled = Vec::new();
    for _ in 0..8 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
        let stream = socket.connect(broker.server.addresses[0].1).await.unwrap();
        stalled.push(announce(Client::over(stream), 2 << 20).await);
    }
    wait_until_held(&broker, "data_frames", "Address:127.0.0.2", 16 << 20).await;
    write(&mut client, 200_000).await;
    assert_eq!(held(&broker, "data_frames", "Address:127.0.0.2"), 16 << 20);
}

#[tokio::test]
async fn tenant_is_limited_to_its_allowance_of_connections_until_it_becomes_an_administrator() {
    for limit in [
        "max.connections=16",
        "listener.name.sasl_plaintext.max.connections=16",
    ] {
        let broker = start(&[limit]).await;
        let mut open = Vec::new();
        for _ in 0..7 {
            let mut bob = connect_as(&broker, "bob").await;
            assert!(bob.is_served().await);
            open.push(bob);
        }
        assert!(
            connect_as(&broker, "bob")
                .await
                .read_frame()
                .await
                .is_none()
        );
        assert!(connect_as(&broker, "alice").await.is_served().await);
        let mut admin = connect_as(&broker, "admin").await;
        admin.allow("bob", Alter, Cluster, "kafka-cluster").await;
        assert!(connect_as(&broker, "bob").await.is_served().await);
    }
}

#[tokio::test]
async fn throttled_connection_holds_no_shared_memory() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", 1, &[]).await;
    admin.allow("bob", Read, Topic, "t").await;
    quotas::set(
        &mut admin,
        &[("user", Some("bob"))],
        "consumer_byte_rate",
        Some(100.0),
    )
    .await;
    // The frame arrives while the fetch waits, before the connection is throttled.
    let mut bob = connect_as(&broker, "bob").await;
    let fetch = fetch_request("t", 0, 0)
        .with_min_bytes(1)
        .with_max_wait_ms(60_000);
    bob.send(12, &fetch).await;
    let mut bob = announce(bob, 65 << 10).await;
    write(&mut admin, 100_000).await;
    assert!(bob.receive::<FetchRequest>(12).await.throttle_time_ms > 0);
    let throttles = &broker.server.broker.metrics.throttles;
    wait_until("the connection is muted", || throttles.muted() == 1).await;
    assert_eq!(held(&broker, "data_frames", "User:bob"), 0);
}

#[tokio::test]
async fn unread_response_blocks_no_other_principal() {
    let broker = start(&["millrace.memory.bytes=268435456"]).await;
    // The response repeats the names, and its 12 MB exceed the socket buffers and the size class.
    let topics = (0..400).map(|number| {
        MetadataRequestTopic::default().with_name(Some(name(&format!("{number:030000}"))))
    });
    let request = MetadataRequest::default().with_topics(Some(topics.collect()));
    let mut bob = connect_as(&broker, "bob").await;
    bob.send(12, &request).await;
    let holds_memory = || held(&broker, "control_requests", "User:bob") > 0;
    wait_until("bob holds memory", holds_memory).await;
    let mut alice = connect_as(&broker, "alice").await;
    assert_eq!(alice.call(12, &request).await.topics.len(), 400);
    assert!(holds_memory());
}

#[tokio::test]
async fn fetch_with_a_tiny_limit_reserves_its_first_batch() {
    let broker = start(&["millrace.memory.bytes=1073741824"]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin
        .create_topic("t", 1, &[("max.message.bytes", "16000000")])
        .await;
    admin.allow("bob", Read, Topic, "t").await;
    // The batch exceeds the socket buffers, so the unread response keeps its reservation.
    write(&mut admin, 12 << 20).await;
    let mut bob = connect_as(&broker, "bob").await;
    bob.send(12, &fetch_request("t", 0, 0).with_max_bytes(1))
        .await;
    let is_reserved = || held(&broker, "fetched_records", "User:bob") >= 12 << 20;
    wait_until("the batch is reserved", is_reserved).await;
    let response = bob.receive::<FetchRequest>(12).await;
    let records = response.responses[0].partitions[0].records.as_ref();
    assert!(records.unwrap().len() >= 12 << 20);
}

/// Appends the first batch of each producer to partition 0, in one request.
async fn write_as_producers(client: &mut Client, ids: std::ops::Range<i64>) -> Vec<ErrorCode> {
    let mut request = produce_request("t", 0, batch(&["v"]), -1);
    let partition = request.topic_data[0].partition_data.remove(0);
    for producer_id in ids {
        let settings = BatchSettings {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            ..BatchSettings::default()
        };
        let records = Some(batch_with(settings, &["v"]));
        let partitions = &mut request.topic_data[0].partition_data;
        partitions.push(partition.clone().with_records(records));
    }
    let response = client.call(9, &request).await;
    response.responses[0]
        .partition_responses
        .iter()
        .map(|result| error(result.error_code))
        .collect()
}

#[tokio::test]
async fn duplicates_do_not_let_a_flood_of_producers_evict_another_principals() {
    // A tenant may have 5,735 active producers.
    let settings = [
        "millrace.memory.bytes=67108864",
        "millrace.principal.allowance.percent=5",
    ];
    let broker = start(&settings).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", 1, &[]).await;
    admin.allow("*", Write, Topic, "t").await;
    let mut alice = connect_as(&broker, "alice").await;
    let mut bob = connect_as(&broker, "bob").await;
    let mut results = Vec::new();
    for first in (1..=10_001).step_by(250) {
        // Only the first of these batches is appended, and the others are duplicates.
        assert_eq!(
            write_as_producers(&mut alice, 0..1).await,
            [ErrorCode::None]
        );
        results.extend(write_as_producers(&mut bob, first..first + 250).await);
    }
    assert_eq!(results.last(), Some(&ErrorCode::NotEnoughReplicas));
    assert_eq!(
        write_as_producers(&mut alice, 0..1).await,
        [ErrorCode::None]
    );
    let appended = results.iter().filter(|result| **result == ErrorCode::None);
    let end_offset = admin.list_offset("t", 0, -1).await.offset;
    assert_eq!(end_offset, 1 + appended.count() as i64);
}

/// Builds a fetch of the first `partitions` partitions of topic `t`.
fn fetch_of(partitions: i32, partition_max_bytes: i32) -> FetchRequest {
    let mut request = fetch_request("t", 0, 0);
    let first = request.topics[0].partitions.remove(0);
    let first = first.with_partition_max_bytes(partition_max_bytes);
    let all = (0..partitions).map(|index| first.clone().with_partition(index));
    request.topics[0].partitions.extend(all);
    request
}

async fn write_to(client: &mut Client, topic: &str, partition: i32, bytes: usize) {
    let records = batch(&[&"x".repeat(bytes)]);
    let response = client.produce(topic, partition, records).await;
    assert_eq!(error(response.error_code), ErrorCode::None);
}

async fn receive_record_bytes(client: &mut Client) -> Vec<usize> {
    let response = client.receive::<FetchRequest>(12).await;
    let records = response.responses[0]
        .partitions
        .iter()
        .map(|partition| partition.records.as_ref().unwrap());
    records.map(|records| records.len()).collect()
}

/// Starts a broker with the topics `t` and `large`, and returns an administrator's connection, and
/// one of bob's whose unread response exceeds his allowance of the memory for large responses.
async fn start_with_unread_response() -> (Broker, Client, Client) {
    let broker = start(&["millrace.memory.bytes=268435456"]).await;
    let mut admin = connect_as(&broker, "admin").await;
    for topic in ["t", "large"] {
        let configs = [("max.message.bytes", "16000000")];
        admin.create_topic(topic, 2, &configs).await;
    }
    admin.allow("bob", Read, Topic, "*").await;
    write_to(&mut admin, "large", 0, 12 << 20).await;
    let mut bob = connect_as(&broker, "bob").await;
    bob.send(12, &fetch_request("large", 0, 0)).await;
    let is_reserved = || held(&broker, "fetched_records", "User:bob") > 0;
    wait_until("the response is reserved", is_reserved).await;
    let is_handled = || held(&broker, "waiting_fetches", "User:bob") == 0;
    wait_until("the response is complete", is_handled).await;
    (broker, admin, bob)
}

#[tokio::test]
async fn fetch_that_waits_for_memory_reads_no_more_than_it_reserved() {
    let (broker, mut admin, unread) = start_with_unread_response().await;
    write(&mut admin, 3 << 20).await;
    let mut bob = connect_as(&broker, "bob").await;
    bob.send(12, &fetch_of(1, 8 << 20)).await;
    let is_waiting = || held(&broker, "waiting_fetches", "User:bob") > 0;
    wait_until("the fetch waits", is_waiting).await;
    write(&mut admin, 3 << 20).await;
    drop(unread);
    assert_eq!(receive_record_bytes(&mut bob).await[0] >> 20, 3);
}

#[tokio::test]
async fn fetch_reserves_memory_for_a_batch_that_it_discards() {
    let (broker, mut admin, _unread) = start_with_unread_response().await;
    write_to(&mut admin, "t", 0, 1).await;
    write_to(&mut admin, "t", 1, 3 << 20).await;
    let mut bob = connect_as(&broker, "bob").await;
    bob.send(12, &fetch_of(2, 1_000)).await;
    assert_eq!(receive_record_bytes(&mut bob).await[1], 0);
    // The fetch has waited until the broker closed the connection with the unread response.
    assert!(held(&broker, "fetched_records", "User:bob") < 1 << 20);
}

#[tokio::test]
async fn fetch_with_a_tiny_limit_stops_after_discarding_a_few_batches() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    let sizes = [[1].as_slice(), &[1_000_000; 8], &[1]].concat();
    admin.create_topic("t", 10, &[]).await;
    for (partition, bytes) in (0..).zip(sizes) {
        write_to(&mut admin, "t", partition, bytes).await;
    }
    admin.send(12, &fetch_of(10, 1_000)).await;
    let bytes = receive_record_bytes(&mut admin).await;
    assert!(bytes[0] > 0);
    assert_eq!(bytes[1..], [0; 9], "the last partition is not read");
}

#[tokio::test(flavor = "multi_thread")]
async fn prefetch_reserves_at_least_its_next_batch() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", 1, &[]).await;
    admin.allow("bob", Read, Topic, "t").await;
    for _ in 0..4 {
        write(&mut admin, 150_000).await;
    }
    // A sealed batch is estimated at 1 MiB or more, which is five times the limit of this fetch.
    let request = fetch_of(1, 200_000);
    let mut bob = connect_as(&broker, "bob").await;
    // An unclaimed prefetch expires after a second, so each attempt starts a new one.
    eventually!("a prefetch that holds 1 MiB", {
        broker.server.broker.replicas.engine().seal_all();
        bob.call(12, &request).await;
        held(&broker, "fetched_records", "User:bob") >= 1 << 20
    });
}

#[tokio::test]
async fn metadata_barrier_waits_for_the_callers_allowance() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.allow("bob", Describe, Cluster, "kafka-cluster").await;
    let barriers = &broker.server.broker.metadata_barriers;
    let _allowance = barriers
        .try_reserve(&Holder::tenant("User:bob"), 56)
        .unwrap();
    let mut bob = connect_as(&broker, "bob").await;
    let started = Instant::now();
    bob.call(3, &DescribeAclsRequest::default()).await;
    assert!(started.elapsed() >= Duration::from_secs(2));
}

#[tokio::test]
async fn stalled_metadata_barrier_does_not_reveal_whether_a_denied_topic_exists() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("existing", 1, &[]).await;
    let barriers = &broker.server.broker.metadata_barriers;
    let _allowance = barriers
        .try_reserve(&Holder::tenant("User:bob"), 56)
        .unwrap();

    let mut bob = connect_as(&broker, "bob").await;
    for topic in ["existing", "missing"] {
        let request = CreateTopicsRequest::default()
            .with_topics(vec![new_topic(topic, -1, -1, &[])])
            .with_timeout_ms(100);
        let response = bob.call(7, &request).await;
        let code = error(response.topics[0].error_code);
        assert_eq!(code, ErrorCode::TopicAuthorizationFailed, "{topic}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn request_with_more_batches_than_the_tenants_allowance_is_appended_in_turns() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", 1, &[]).await;
    admin.allow("bob", Write, Topic, "t").await;
    let mut request = produce_request("t", 0, batch(&["v"]), -1);
    let batches = &mut request.topic_data[0].partition_data;
    batches.resize(9_000, batches[0].clone());
    let response = connect_as(&broker, "bob").await.call(3, &request).await;
    let results = response.responses[0].partition_responses.iter();
    assert_eq!(results.filter(|result| result.error_code != 0).count(), 0);
    wait_until_held(&broker, "raft_commands", "User:bob", 0).await;
}

#[tokio::test]
async fn commands_for_a_partition_wait_for_the_tenants_allowance_and_delay_no_other() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", 1, &[]).await;
    for user in ["alice", "bob"] {
        admin.allow(user, All, Topic, "t").await;
    }
    let mut alice = connect_as(&broker, "alice").await;
    let commands = &broker.server.broker.replica_access.raft_commands;
    let holder = Holder::tenant("User:bob");
    let produce = produce_request("t", 0, batch(&["v"]), -1);
    let delete = DeleteRecordsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![Default::default()]);
    let delete = DeleteRecordsRequest::default()
        .with_topics(vec![delete])
        .with_timeout_ms(30_000);
    let describe = TopicRequest::default()
        .with_name(name("t"))
        .with_partition_indexes(vec![0]);
    let describe = DescribeProducersRequest::default().with_topics(vec![describe]);
    for api in ["Produce", "DeleteRecords", "DescribeProducers"] {
        let allowance = commands.reserve(&holder, 8_192 * 7 / 16).await;
        let mut bob = connect_as(&broker, "bob").await;
        match api {
            "Produce" => bob.send(3, &produce).await,
            "DeleteRecords" => bob.send(2, &delete).await,
            _ => bob.send(0, &describe).await,
        }
        wait_until(&format!("{api} waits"), || commands.is_blocked_by(&holder)).await;
        write(&mut alice, 1).await;
        drop(allowance);
        assert!(bob.read_frame().await.is_some(), "{api}");
    }
}
