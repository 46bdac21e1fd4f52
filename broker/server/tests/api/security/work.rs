//! Limits on the CPU time that a tenant can use. See docs/design/work.md.

use super::{connect_as, start};
use crate::harness::{error, text, wait_for_coordinator};
use millrace_metadata::acls::Operation::Read;
use millrace_metadata::acls::ResourceType::{Group, Topic};
use millrace_wire::ErrorCode;
use millrace_wire::messages::{ConsumerGroupHeartbeatRequest, GroupId, ListTransactionsRequest};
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
