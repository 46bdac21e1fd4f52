//! The limits on the length of names.

use crate::configs::{DELETE, GROUP, SET, alter, change};
use crate::harness::{Broker, error, name, text};
use millrace_metadata::{ConfigResource, MetadataCommand};
use millrace_wire::ErrorCode;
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
            join().with_group_id(GroupId(long())),
            ErrorCode::InvalidGroupId,
        ),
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
        beat().with_group_id(GroupId(long())),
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
async fn config_of_a_long_group_id_can_be_deleted_but_not_created() {
    let broker = Broker::start(&[]).await;
    let (group, key) = ("g".repeat(30_000), "consumer.session.timeout.ms");
    let existing = MetadataCommand::ChangeConfigs {
        resource: ConfigResource::Group(group.clone()),
        changes: [(key.to_owned(), Some("50000".to_owned()))].into(),
    };
    broker
        .server
        .broker
        .metadata
        .submit(existing)
        .await
        .unwrap();
    let mut client = broker.connect().await;
    for (operation, expected) in [(DELETE, ErrorCode::None), (SET, ErrorCode::InvalidGroupId)] {
        let change = change(GROUP, &group, &[(operation, key, Some("50000"))]);
        assert_eq!(alter(&mut client, vec![change]).await.0, expected);
    }
}
