//! The limits on the length of names.

use crate::configs::{GROUP, SET, alter, change};
use crate::harness::{Broker, error, name, text, wait_for_coordinator};
use millrace_wire::ErrorCode;
use millrace_wire::messages::join_group_request::JoinGroupRequestProtocol;
use millrace_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use millrace_wire::messages::{self as m, GroupId, TransactionalId};
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread")]
async fn member_with_a_long_name_is_rejected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let long = || text(&"x".repeat(2049));
    let join = || m::JoinGroupRequest::default().with_group_id(GroupId(text("g")));
    for (request, expected) in [
        (
            join().with_group_instance_id(Some(long())),
            ErrorCode::InvalidRequest,
        ),
        (join().with_protocol_type(long()), ErrorCode::InvalidRequest),
    ] {
        assert_eq!(error(client.call(5, &request).await.error_code), expected);
    }
    let beat = m::ConsumerGroupHeartbeatRequest::default;
    for request in [
        beat().with_member_id(long()),
        beat().with_instance_id(Some(long())),
        beat().with_rack_id(Some(long())),
        beat().with_server_assignor(Some(long())),
        beat().with_subscribed_topic_names(Some(vec![name(&long())])),
    ] {
        let message = client.call(1, &request).await.error_message.unwrap();
        assert!(message.contains("has 2049 bytes"), "{message:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_group_id_is_rejected() {
    let broker = Broker::start(&["offsets.topic.num.partitions=1"]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    let group = GroupId(text(&"g".repeat(1025)));
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![OffsetCommitRequestPartition::default()]);
    let commit = m::OffsetCommitRequest::default()
        .with_group_id(group.clone())
        .with_topics(vec![topic]);
    let beat = m::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text("m"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![name("t")]))
        .with_topic_partitions(Some(Vec::new()));
    let join = m::JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(60_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![
            JoinGroupRequestProtocol::default().with_name(text("range")),
        ]);
    for code in [
        client.call(8, &commit).await.topics[0].partitions[0].error_code,
        client.call(5, &join).await.error_code,
        client.call(1, &beat).await.error_code,
    ] {
        assert_eq!(error(code), ErrorCode::InvalidGroupId);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_transactional_id_is_rejected() {
    let broker = Broker::start(&["transaction.state.log.num.partitions=1"]).await;
    let mut client = broker.connect().await;
    let find = m::FindCoordinatorRequest::default().with_key(text("t"));
    client.call(3, &find.with_key_type(1)).await;
    let mut init = async |bytes| {
        let request = m::InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(&"x".repeat(bytes)))))
            .with_transaction_timeout_ms(1000);
        error(client.call(4, &request).await.error_code)
    };
    let deadline = Instant::now() + Duration::from_secs(30);
    while init(2048).await != ErrorCode::None {
        assert!(Instant::now() < deadline, "the longest ID is not accepted");
    }
    assert_eq!(init(2049).await, ErrorCode::InvalidRequest);
}

#[tokio::test(flavor = "multi_thread")]
async fn config_of_a_long_group_id_is_rejected() {
    let broker = Broker::start(&[]).await;
    let group = "g".repeat(30_000);
    let key = "consumer.session.timeout.ms";
    let mut client = broker.connect().await;
    let change = change(GROUP, &group, &[(SET, key, Some("50000"))]);
    assert_eq!(
        alter(&mut client, vec![change]).await.0,
        ErrorCode::InvalidGroupId
    );
}
