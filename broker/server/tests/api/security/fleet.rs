//! The default limits admit a large fleet of honest clients, even if it has a single principal.
//! They follow the machine, so these tests need 2 GiB of memory and 16,000 open files.

use super::allowances::{held, wait_until};
use super::{connect_as, start};
use crate::harness::{Broker, Client, error, name, text, wait_for_coordinator};
use crate::transactions::eventually;
use millrace_common::metrics::Limit;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use millrace_wire::messages::{GroupId, OffsetCommitRequest};
use rustix::process::{Resource, getrlimit, setrlimit};
use std::time::{Duration, Instant};

const PARTITIONS: i32 = 50;
const METADATA_BYTES: usize = 4000;

#[tokio::test]
async fn four_thousand_slow_logins_all_finish_and_stay_connected() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit).unwrap();
    let broker = start(&["millrace.authentication.timeout.ms=120000"]).await;

    let mut clients = Vec::new();
    for _ in 0..4000 {
        let mut client = broker.connect().await;
        assert_eq!(client.handshake("PLAIN").await, ErrorCode::None);
        clients.push(client);
    }
    for client in &mut clients {
        let response = client.sasl_message(b"\0bob\0bob".to_vec()).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
    }

    let are_established = || held(&broker, "connections", "User:bob") == clients.len();
    wait_until("all connections are established", are_established).await;
}

/// Starts a broker with one group coordinator, and returns a client that may commit offsets.
async fn start_with_groups(setting: &str) -> (Broker, Client) {
    let broker = start(&["offsets.topic.num.partitions=1", setting]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", PARTITIONS, &[]).await;
    for kind in [ResourceType::Topic, ResourceType::Group] {
        admin.allow("bob", Operation::Read, kind, "*").await;
    }

    let mut bob = connect_as(&broker, "bob").await;
    wait_for_coordinator(&mut bob, "first").await;
    eventually!(
        "a commit",
        commit(&mut bob, "first").await == ErrorCode::None
    );
    (broker, bob)
}

/// Commits offsets with long metadata, so that one takes as much memory as 20 ordinary ones.
async fn commit(client: &mut Client, group: &str) -> ErrorCode {
    let offset = |index| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_metadata(Some(text(&"m".repeat(METADATA_BYTES))))
    };
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("t"))
        .with_partitions((0..PARTITIONS).map(offset).collect());
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(vec![topic]);
    error(client.call(8, &request).await.topics[0].partitions[0].error_code)
}

#[tokio::test]
async fn abandoned_groups_leave_room_for_new_ones() {
    let (_broker, mut bob) = start_with_groups("millrace.memory.bytes=-1").await;
    for number in 0..200 {
        assert_eq!(
            commit(&mut bob, &format!("group-{number}")).await,
            ErrorCode::None
        );
    }
}

#[tokio::test]
async fn refused_commit_is_counted_and_existing_groups_continue() {
    let (broker, mut bob) = start_with_groups("millrace.memory.bytes=67108864").await;
    let mut refused = 0;
    for number in 0..30 {
        let result = commit(&mut bob, &format!("group-{number}")).await;
        refused += u64::from(result == ErrorCode::InvalidCommitOffsetSize);
    }

    assert!(refused > 0);
    let refusals = &broker.server.broker.metrics.refusals;
    assert_eq!(refusals.count(Limit::GroupOffsets), refused);
    assert_eq!(commit(&mut bob, "first").await, ErrorCode::None);
}

#[tokio::test(flavor = "multi_thread")]
async fn coordinator_has_at_most_one_segment_of_outdated_commits_to_load() {
    let segment_bytes = 1 << 20;
    let setting = format!("offsets.topic.segment.bytes={segment_bytes}");
    let (broker, mut bob) = start_with_groups(&setting).await;
    for _ in 0..20 {
        assert_eq!(commit(&mut bob, "first").await, ErrorCode::None);
    }

    let replicas = &broker.server.broker.replicas;
    tokio::task::block_in_place(|| replicas.engine().run_compaction());
    let hosted = replicas.hosted();
    let topic = hosted.topic("__consumer_offsets").unwrap();
    let size_bytes = topic.partition(0).unwrap().size_bytes().unwrap();
    assert!(size_bytes < segment_bytes, "{size_bytes} bytes remain");
}
