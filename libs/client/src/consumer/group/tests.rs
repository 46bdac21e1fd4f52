//! Tests of a member's joins and commits against a fake coordinator.

use super::*;
use crate::fake_broker::{FakeBroker, wait_until};
use crate::wire::ApiKey;
use crate::wire::consumer_protocol::{Assignment, Subscription, VERSION};
use crate::wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use crate::wire::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, OffsetCommitRequest,
    OffsetCommitResponse, StrBytes, SyncGroupRequest, SyncGroupResponse,
};
use std::assert_matches;
use std::collections::VecDeque;

/// The fake coordinator's reaction to one OffsetCommit.
#[derive(Clone, Copy)]
enum CommitFault {
    Disconnect,
    Reject(ErrorCode),
}

/// Returns a member with an uncommitted offset. Its coordinator injects `faults` in order, accepts
/// any later commit, and does not support LeaveGroup.
async fn member_with(faults: &[CommitFault]) -> GroupConsumer {
    let faults = Mutex::new(VecDeque::from(faults.to_vec()));
    let broker = FakeBroker::start(move |request| {
        let mut partition = OffsetCommitResponsePartition::default();
        match faults.lock().pop_front() {
            Some(CommitFault::Disconnect) => return None,
            Some(CommitFault::Reject(error)) => partition.error_code = error.code(),
            None => {}
        }
        let mut topic = OffsetCommitResponseTopic::default();
        topic.name.0 = StrBytes::from_static_str("orders");
        topic.partitions.push(partition);
        let mut response = OffsetCommitResponse::default();
        response.topics.push(topic);
        request.respond(|_: OffsetCommitRequest| response)
    })
    .await;
    let mut consumer = GroupConsumer::new(
        broker.client(),
        ConsumerConfig::default(),
        GroupConfig::new("billing"),
        TopicSubscription::Named(vec!["orders".to_owned()]),
    );
    consumer.membership = Some(Membership {
        generation: 1,
        member_id: "member".to_owned(),
        instance_id: None,
    });
    let tp = TopicPartition::new("orders", 0);
    consumer
        .consumer
        .assign([(tp.clone(), StartPosition::Earliest)]);
    consumer.seek(&tp, 7);
    consumer
}

async fn try_commit_with(faults: &[CommitFault]) -> Result<(), Error> {
    let mut member = member_with(faults).await;
    let offsets = member.uncommitted_offsets();
    member.try_commit_offsets(&offsets).await
}

#[tokio::test]
async fn close_reports_a_failed_commit_but_not_a_failure_to_leave() {
    member_with(&[]).await.close().await.expect("committed");
    let code = ErrorCode::GroupAuthorizationFailed;
    let closed = member_with(&[CommitFault::Reject(code)])
        .await
        .close()
        .await;
    assert_eq!(closed.expect_err("rejected").code(), Some(code));
}

#[tokio::test]
async fn close_of_a_lost_member_fails_only_if_offsets_are_uncommitted() {
    for (has_committed, is_rejoining) in
        [(false, false), (false, true), (true, false), (true, true)]
    {
        let mut member = member_with(&[]).await;
        if has_committed {
            member.commit().await.expect("committed");
        }
        member.heartbeat_state.mark_lost();
        if is_rejoining {
            member.leave_generation().await;
        }
        let closed = member.close().await;
        assert_eq!(closed.is_ok(), has_committed, "{closed:?}");
    }
}

#[tokio::test]
async fn periodic_commit_retries_a_failed_connection_once() {
    try_commit_with(&[CommitFault::Disconnect])
        .await
        .expect("committed");
    let result = try_commit_with(&[CommitFault::Disconnect; 2]).await;
    assert_matches!(result, Err(Error::Disconnected { .. }));
}

#[tokio::test]
async fn periodic_commit_returns_coordinator_errors_without_a_retry() {
    for code in [ErrorCode::NotCoordinator, ErrorCode::RebalanceInProgress] {
        let result = try_commit_with(&[CommitFault::Reject(code)]).await;
        assert_eq!(result.expect_err("rejected").code(), Some(code));
    }
}

#[tokio::test]
async fn commit_follows_a_coordinator_that_moves() {
    let mut member = member_with(&[
        CommitFault::Reject(ErrorCode::NotCoordinator),
        CommitFault::Disconnect,
        CommitFault::Reject(ErrorCode::CoordinatorLoadInProgress),
    ])
    .await;
    member.commit().await.expect("committed");
}

#[tokio::test]
async fn commit_is_not_retried_during_a_rebalance() {
    let code = ErrorCode::RebalanceInProgress;
    let mut member = member_with(&[CommitFault::Reject(code)]).await;
    let result = member.commit().await;
    assert_eq!(result.expect_err("rejected").code(), Some(code));
}

/// A member that subscribes to all topics of a coordinator, which assigns it no partitions.
struct JoiningMember {
    broker: Arc<FakeBroker>,
    consumer: GroupConsumer,
    /// The number of topics in the latest JoinGroup.
    joined_topics: Arc<Mutex<usize>>,
    heartbeats: Arc<Mutex<usize>>,
}

impl JoiningMember {
    async fn start() -> JoiningMember {
        let joined_topics = Arc::new(Mutex::new(0));
        let recorded_topics = Arc::clone(&joined_topics);
        let heartbeats = Arc::new(Mutex::new(0));
        let recorded_heartbeats = Arc::clone(&heartbeats);
        let broker = FakeBroker::start(move |request| match request.api {
            ApiKey::JoinGroup => request.respond(|request: JoinGroupRequest| {
                let subscription = Subscription::decode(request.protocols[0].metadata.clone());
                *recorded_topics.lock() = subscription.expect("a subscription").topics.len();
                let mut response = JoinGroupResponse::default();
                response.protocol_name = Some(StrBytes::from_static_str(range::NAME));
                response.member_id = StrBytes::from_static_str("follower");
                response
            }),
            ApiKey::SyncGroup => request.respond(|_: SyncGroupRequest| {
                let mut response = SyncGroupResponse::default();
                response.assignment = Assignment::default().encode(VERSION).expect("encoded");
                response
            }),
            ApiKey::Heartbeat => request.respond(|_: HeartbeatRequest| {
                *recorded_heartbeats.lock() += 1;
                Default::default()
            }),
            api => panic!("unexpected request: {api}"),
        })
        .await;
        let consumer = GroupConsumer::new(
            broker.client(),
            ConsumerConfig::default(),
            GroupConfig::new("billing"),
            TopicSubscription::Matching(Box::new(|_| true)),
        );
        JoiningMember {
            broker,
            consumer,
            joined_topics,
            heartbeats,
        }
    }

    /// Polls for a millisecond at a time.
    async fn poll_until(&mut self, description: &str, is_done: fn(&JoiningMember) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while !is_done(self) {
            assert!(Instant::now() < deadline, "timed out before {description}");
            let polled = self.consumer.poll(Duration::from_millis(1)).await;
            polled.expect("no error");
        }
    }
}

#[tokio::test]
async fn member_joins_with_polls_shorter_than_a_round_trip() {
    let mut member = JoiningMember::start().await;
    *member.broker.latency.lock() = Duration::from_millis(100);
    member
        .poll_until("it joined", |member| member.consumer.is_member())
        .await;
}

#[tokio::test]
async fn topic_that_appears_during_a_join_causes_a_rejoin() {
    let mut member = JoiningMember::start().await;
    let deadline = Instant::now() + Duration::from_secs(30);
    let consumer = &mut member.consumer;
    consumer.check_topics(deadline).await.expect("one topic");
    *member.broker.latency.lock() = Duration::from_millis(100);
    assert!(!consumer.join(Instant::now()).await.expect("a pending join"));
    member.broker.topics.lock().push("refunds");
    consumer.topics_checked_at = None;
    consumer.check_topics(deadline).await.expect("two topics");
    member
        .poll_until("it rejoined", |member| *member.joined_topics.lock() == 2)
        .await;
}

/// Returns a member that has sent a heartbeat, but has not been polled since it began to join.
async fn member_that_joined_between_polls() -> JoiningMember {
    let mut member = JoiningMember::start().await;
    *member.broker.latency.lock() = Duration::from_millis(100);
    member
        .poll_until("it began to join", |member| {
            !member.consumer.joining.is_empty()
        })
        .await;
    wait_until("the first heartbeat", || *member.heartbeats.lock() > 0).await;
    member
}

#[tokio::test]
async fn heartbeats_start_when_a_join_completes_between_polls() {
    let member = member_that_joined_between_polls().await;
    assert!(!member.consumer.is_member());
}

#[tokio::test]
async fn close_tries_to_leave_after_a_join_between_polls() {
    let mut member = member_that_joined_between_polls().await;
    // The fake broker lacks LeaveGroup, so the attempt shows as a connection of an unused client.
    let client = member.broker.client();
    member.consumer.coordinator = CoordinatorConnection::for_member(
        client.clone(),
        "billing".to_owned(),
        Duration::from_secs(30),
    )
    .into();
    member.consumer.close().await.expect("nothing to commit");
    assert!(!client.open_connections().await.is_empty());
}

#[tokio::test]
async fn leader_rejoins_when_the_missing_topic_of_another_member_appears() {
    let mut member = JoiningMember::start().await;
    member.consumer.subscription = Arc::new(TopicSubscription::Named(vec!["orders".to_owned()]));
    member
        .poll_until("it joined", |member| member.consumer.is_member())
        .await;
    let leader = &mut member.consumer;
    let counts = partition_counts(&leader.client, &["orders", "refunds"]).await;
    leader.assigned_partition_counts = Some(counts.expect("metadata"));
    for exists in [false, true] {
        member
            .broker
            .topics
            .lock()
            .extend(exists.then_some("refunds"));
        leader.topics_checked_at = None;
        let deadline = Instant::now() + Duration::from_secs(30);
        leader.check_topics(deadline).await.expect("metadata");
        assert_eq!(leader.heartbeat_state.inner.lock().must_rejoin, exists);
    }
}

#[tokio::test]
async fn handshake_with_a_silent_coordinator_does_not_get_the_rebalance_timeout() {
    let broker = FakeBroker::start(|_| None).await;
    let mut config = broker.config();
    config.request_timeout = Duration::from_secs(2);
    config.connect_timeout = Duration::from_secs(2);
    let client = Client::new(config);
    client.any_broker().await.expect("a connection");
    *broker.ignored_api.lock() = Some(ApiKey::ApiVersions);
    let coordinator =
        CoordinatorConnection::for_member(client, "billing".to_owned(), Duration::from_secs(3600));
    let result = tokio::time::timeout(Duration::from_secs(30), coordinator.connection()).await;
    assert!(
        result
            .expect("a result")
            .expect_err("a timeout")
            .is_timeout()
    );
    *broker.ignored_api.lock() = None;
    coordinator.connection().await.expect("a new attempt");
}
