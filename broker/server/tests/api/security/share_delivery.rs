//! The rights of share consumers.

use super::{connect_as, start};
use crate::share_delivery::EARLIEST;
use crate::share_delivery::member::{ACCEPT, Member, create_group, set_config};
use millrace_config::{DEAD_LETTER_COPY_CONFIG, DEAD_LETTER_TOPIC_CONFIG};
use millrace_metadata::acls::Operation::{AlterConfigs, Describe, Read, Write};
use millrace_metadata::acls::ResourceType::{Group, Topic};
use millrace_wire::ErrorCode::{self, TopicAuthorizationFailed};

#[tokio::test]
async fn member_needs_read_and_cannot_use_the_session_of_another_principal() {
    let broker = start(&["offsets.topic.num.partitions=1"]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", 1, &[]).await;
    admin.produce_records("t", 0, 1).await;
    admin.allow("bob", Describe, Topic, "t").await;
    create_group(&mut admin, &[EARLIEST]).await;

    let mut owner = Member::new(connect_as(&broker, "admin").await, "a").await;
    let mut bob = Member::new(connect_as(&broker, "bob").await, "a").await;
    assert_eq!(owner.fetch().await, "0-0 x1");
    assert_eq!(bob.fetch_error().await, ErrorCode::GroupAuthorizationFailed);

    admin.allow("bob", Read, Group, "g").await;
    assert_eq!(bob.fetch_error().await, ErrorCode::ShareSessionNotFound);
    bob.epoch = 0;
    assert_eq!(bob.fetch_error().await, TopicAuthorizationFailed);

    admin.allow("bob", Read, Topic, "t").await;
    assert_eq!(
        bob.try_acknowledge(0..=0, &[ACCEPT]).await,
        ErrorCode::InvalidRecordState
    );
    owner.acknowledge(0..=0, &[ACCEPT]).await;
}

#[tokio::test]
async fn dead_letter_configs_need_write_on_the_topic() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    let mut alice = connect_as(&broker, "alice").await;
    admin.allow("alice", AlterConfigs, Group, "g").await;
    admin.allow("alice", Write, Topic, "dlq.alice").await;
    set_config(&mut admin, DEAD_LETTER_TOPIC_CONFIG, "dlq.admin").await;

    for (config, value, expected) in [
        (
            DEAD_LETTER_TOPIC_CONFIG,
            "dlq.bob",
            TopicAuthorizationFailed,
        ),
        (DEAD_LETTER_COPY_CONFIG, "true", TopicAuthorizationFailed),
        ("share.delivery.count.limit", "3", ErrorCode::None),
        (DEAD_LETTER_TOPIC_CONFIG, "dlq.alice", ErrorCode::None),
        (DEAD_LETTER_TOPIC_CONFIG, "", ErrorCode::None),
    ] {
        assert_eq!(
            set_config(&mut alice, config, value).await,
            expected,
            "{config}={value}"
        );
    }
}
