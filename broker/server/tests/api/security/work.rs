//! Limits on the CPU time that a tenant can use. See docs/design/work.md.

use super::allowances::{held, wait_until};
use super::{connect_as, start};
use crate::harness::{Broker, Client, batch_with, error, list_offsets, text, wait_for_coordinator};
use millrace_metadata::acls::Operation::Read;
use millrace_metadata::acls::ResourceType::{Group, Topic};
use millrace_wire::messages::{ConsumerGroupHeartbeatRequest, GroupId, ListTransactionsRequest};
use millrace_wire::{BatchSettings, Compression, ErrorCode};
use std::time::{Duration, Instant};

fn expensive_pattern() -> String {
    format!("(?i){}", r"[\s\S]{0}".repeat(3600))
}

#[tokio::test]
async fn expensive_pattern_is_rejected_and_an_ordinary_one_matches() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("orders-2024_q1a", 1, &[]).await;
    admin.allow("alice", Read, Topic, "*").await;
    admin.allow("alice", Read, Group, "g").await;
    let mut alice = connect_as(&broker, "alice").await;
    wait_for_coordinator(&mut alice, "g").await;
    let join = |pattern: &str| {
        ConsumerGroupHeartbeatRequest::default()
            .with_subscribed_topic_regex(Some(text(pattern)))
            .with_group_id(GroupId(text("g")))
            .with_member_id(text("m"))
            .with_topic_partitions(Some(Vec::new()))
            .with_rebalance_timeout_ms(60_000)
    };
    let rejected = alice.call(1, &join(&expensive_pattern())).await;
    assert_eq!(
        error(rejected.error_code),
        ErrorCode::InvalidRegularExpression
    );
    let joined = alice.call(1, &join(r"^orders-\w{8}")).await;
    assert_eq!(joined.assignment.unwrap().topic_partitions.len(), 1);
}

#[tokio::test]
async fn new_connections_do_not_evade_the_request_quota() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    let user = &[("user", Some("alice"))];
    crate::quotas::set(&mut admin, user, "request_percentage", Some(1e-9)).await;
    let request = ListTransactionsRequest::default()
        .with_transactional_id_pattern(Some(text(&expensive_pattern())));
    let started = Instant::now();
    for _ in 0..4 {
        let response = connect_as(&broker, "alice").await.call(2, &request).await;
        assert_eq!(
            error(response.error_code),
            ErrorCode::InvalidRegularExpression
        );
    }
    // Each request in excess of the quota delays the next by one quota window.
    assert!(started.elapsed() >= Duration::from_secs(2));
}

/// Gives alice a request quota that any request exceeds, and returns an administrator's connection.
async fn limit_alice(broker: &Broker) -> Client {
    let mut admin = connect_as(broker, "admin").await;
    let user = &[("user", Some("alice"))];
    crate::quotas::set(&mut admin, user, "request_percentage", Some(1e-9)).await;
    admin
}

/// Sends a request that needs the work pool on each of `count` new connections of alice, in order.
async fn queue_requests(broker: &Broker, count: usize) -> Vec<Client> {
    let jobs_time = || broker.server.broker.work.stats()[0].1.busy;
    let mut clients = Vec::new();
    for _ in 0..count {
        let mut alice = connect_as(broker, "alice").await;
        let before = jobs_time();
        alice.send(2, &ListTransactionsRequest::default()).await;
        wait_until("the request has reached the pool", || jobs_time() > before).await;
        clients.push(alice);
    }
    clients
}

#[tokio::test]
async fn requests_that_wait_for_the_quota_are_served_in_order() {
    let broker = start(&[]).await;
    limit_alice(&broker).await;
    let clients = queue_requests(&broker, 8).await;
    let responses = clients.into_iter().map(|mut client| async move {
        client.receive::<ListTransactionsRequest>(2).await;
        Instant::now()
    });
    let times = futures_util::future::join_all(responses).await;
    assert!(times.is_sorted(), "{times:?}");
}

#[tokio::test]
async fn request_stops_waiting_for_the_quota_when_its_client_disconnects() {
    let broker = start(&["quota.window.size.seconds=600"]).await;
    limit_alice(&broker).await;
    let clients = queue_requests(&broker, 4).await;
    let connections = || held(&broker, "connections", "User:alice");
    assert_eq!(connections(), 4);
    drop(clients);
    wait_until("the connections are closed", || connections() == 0).await;
}

#[tokio::test]
async fn lookups_by_timestamp_wait_for_the_quota_again() {
    let broker = start(&[]).await;
    let mut admin = limit_alice(&broker).await;
    admin.create_topic("t", 5, &[]).await;
    admin.allow("alice", Read, Topic, "t").await;
    let settings = BatchSettings {
        compression: Compression::Gzip,
        ..BatchSettings::default()
    };
    let records = batch_with(settings, &[&"x".repeat(60 << 20)]);
    let mut request = list_offsets("t", 0, 0);
    let lookup = request.topics[0].partitions.remove(0);
    for partition in 0..5 {
        let response = admin.produce("t", partition, records.clone()).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
        let lookup = lookup.clone().with_partition_index(partition);
        request.topics[0].partitions.push(lookup);
    }
    let mut alice = connect_as(&broker, "alice").await;
    let started = Instant::now();
    let response = alice.call(9, &request).await;
    let found = &response.topics[0].partitions;
    assert!(found.iter().all(|partition| partition.offset == 0));
    // The lookups are spread over several throttle times of one second.
    assert!(started.elapsed() >= Duration::from_secs(2));
}

#[tokio::test]
async fn handshakes_run_in_the_pool_for_logins() {
    let broker = start(&[]).await;
    let _alice = connect_as(&broker, "alice").await;
    let has_worked = |pool: &str| {
        let mut stats = broker.server.broker.work.stats().into_iter();
        stats.any(|(name, stats)| name == pool && !stats.busy.is_zero())
    };
    wait_until("the pool has run the login", || has_worked("logins")).await;
    assert!(!has_worked("requests"));
}
