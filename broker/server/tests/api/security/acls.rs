//! Authorization. `e2e/compatibility/differential` compares every API's decisions with Apache
//! Kafka's.

use super::{connect_as, start};
use crate::harness::{
    Broker, Client, batch, error, fetch_request, name, text, wait_for_coordinator,
};
use crate::{mirrors, share_groups, streams_groups};
use millrace_metadata::acls::Operation::{Alter, Create, Delete, Read, Write};
use millrace_metadata::acls::ResourceType::{Cluster, Group, Topic};
use millrace_wire::ErrorCode::{self, TopicAuthorizationFailed};
use millrace_wire::messages::delete_acls_request::DeleteAclsFilter;
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::{
    ConsumerGroupHeartbeatRequest, DeleteAclsRequest, DeleteTopicsRequest, FetchRequest, GroupId,
    MetadataRequest, Uuid,
};
use millrace_wire::mirror::MirrorAction::Follow;
use std::time::{Duration, Instant};

/// Starts a broker with the topics `open` and `hidden`. Returns it with the clients of the admin and
/// of alice, who may read `open`.
async fn start_with_topics() -> (Broker, Client, Client) {
    let broker = start(&["group.consumer.assignment.interval.ms=0"]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("open", 1, &[]).await;
    admin.create_topic("hidden", 1, &[]).await;
    admin.allow("alice", Read, Topic, "open").await;
    let alice = connect_as(&broker, "alice").await;
    (broker, admin, alice)
}

async fn metadata_by_id(client: &mut Client, id: Uuid) -> ErrorCode {
    let topic = MetadataRequestTopic::default()
        .with_topic_id(id)
        .with_name(None);
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    error(client.call(12, &request).await.topics[0].error_code)
}

#[tokio::test]
async fn acls_are_enforced_after_a_restart() {
    let (broker, mut admin, _) = start_with_topics().await;
    admin.allow("bob", Write, Topic, "open").await;
    let broker = broker.restart().await;
    let mut alice = connect_as(&broker, "alice").await;
    let mut bob = connect_as(&broker, "bob").await;
    assert_eq!(
        error(alice.produce("open", 0, batch(&["a"])).await.error_code),
        TopicAuthorizationFailed
    );
    bob.wait_for_leaders("open").await;
    bob.produce_records("open", 0, 1).await;
    assert_eq!(
        error(bob.fetch("open", 0, 0).await.error_code),
        TopicAuthorizationFailed
    );
    assert_eq!(alice.values("open", 0, 0).await, ["v"]);
}

#[tokio::test]
async fn mirroring_needs_rights_on_the_topic_and_on_the_cluster() {
    let (broker, mut admin, mut alice) = start_with_topics().await;
    admin.create_topic("t", 1, &[]).await;
    let described = mirrors::describe(&mut alice).await;
    assert_eq!(error(described.error_code), TopicAuthorizationFailed);

    admin.allow("alice", Write, Topic, "t").await;
    admin.allow("bob", Alter, Topic, "t").await;
    let mut bob = connect_as(&broker, "bob").await;
    for client in [&mut alice, &mut bob] {
        let followed = mirrors::alter(client, Follow, -1).await;
        assert_eq!(followed, TopicAuthorizationFailed);
    }

    admin.allow("alice", Alter, Topic, "t").await;
    assert_eq!(
        mirrors::alter(&mut alice, Follow, -1).await,
        ErrorCode::None
    );
    assert_eq!(
        mirrors::append(&mut alice, 0, &[]).await,
        TopicAuthorizationFailed
    );
    admin.allow("alice", Delete, Topic, "t").await;
    assert_eq!(
        mirrors::append(&mut alice, 0, &[]).await,
        ErrorCode::ClusterAuthorizationFailed
    );
    admin.allow("alice", Create, Cluster, "kafka-cluster").await;
    assert_eq!(mirrors::append(&mut alice, 0, &[]).await, ErrorCode::None);
}

#[tokio::test]
async fn streams_group_uses_topics_with_the_rights_of_the_caller() {
    let (_broker, mut admin, mut alice) = start_with_topics().await;
    wait_for_coordinator(&mut admin, "g").await;
    admin.allow("alice", Read, Group, "g").await;
    admin.allow("alice", Read, Topic, "log").await;
    let joined = streams_groups::join(&mut alice, "hidden").await;
    assert_eq!(error(joined.error_code), TopicAuthorizationFailed);

    // The second attempt shows that the first one did not create the changelog.
    for _ in 0..2 {
        let joined = streams_groups::join(&mut alice, "open").await;
        let status = joined.status.unwrap().pop().unwrap();
        assert!(status.status_detail.contains("Create permission on log"));
    }
}

#[tokio::test]
async fn streams_group_with_a_hidden_topic_is_not_described() {
    let (_broker, mut admin, mut alice) = start_with_topics().await;
    wait_for_coordinator(&mut admin, "g").await;
    admin.allow("alice", Read, Group, "g").await;
    streams_groups::join(&mut admin, "open").await;

    let described = streams_groups::describe(&mut alice).await;
    assert_eq!(error(described.error_code), TopicAuthorizationFailed);
    assert_eq!(described.topology, None);
}

#[tokio::test]
async fn share_group_offsets_of_hidden_topics_are_protected() {
    let (_broker, mut admin, mut alice) = start_with_topics().await;
    wait_for_coordinator(&mut admin, "g").await;
    assert_eq!(
        share_groups::reset(&mut admin, "hidden", 0).await,
        ErrorCode::None
    );
    assert_eq!(
        share_groups::reset(&mut alice, "open", 0).await,
        ErrorCode::GroupAuthorizationFailed
    );

    admin.allow("alice", Read, Group, "g").await;
    assert!(share_groups::offsets(&mut alice).await.is_empty());
    assert_eq!(
        share_groups::reset(&mut alice, "hidden", 0).await,
        TopicAuthorizationFailed
    );
    let joined = share_groups::heartbeat(&mut alice, "hidden", 0).await;
    assert_eq!(error(joined.error_code), TopicAuthorizationFailed);
    assert_eq!(
        share_groups::delete_offsets(&mut alice, "open").await,
        ErrorCode::GroupAuthorizationFailed
    );
}

#[tokio::test]
async fn super_users_of_a_listener_replace_those_of_the_broker() {
    let broker = start(&[
        "listener.name.sasl_plaintext.super.users=User:alice",
        "listener.name.other.super.users=User:bob",
    ])
    .await;
    let mut alice = connect_as(&broker, "alice").await;
    alice.create_topic("hidden", 1, &[]).await;
    for user in ["admin", "bob"] {
        let topic = connect_as(&broker, user)
            .await
            .topic_metadata("hidden")
            .await;
        assert_eq!(error(topic.error_code), TopicAuthorizationFailed, "{user}");
    }
}

#[tokio::test]
async fn hidden_and_missing_topics_look_the_same_by_name() {
    let (_broker, _admin, mut alice) = start_with_topics().await;
    let hidden = alice.topic_metadata("hidden").await;
    let missing = alice.topic_metadata("missing").await;
    assert_eq!(hidden.with_name(None), missing.with_name(None));
    let all = alice
        .call(12, &MetadataRequest::default().with_topics(None))
        .await
        .topics;
    assert_eq!(
        all.into_iter().map(|it| it.name).collect::<Vec<_>>(),
        [Some(name("open"))]
    );
}

#[tokio::test]
async fn hidden_topic_id_is_denied_and_unknown_id_is_retriable() {
    let (_broker, mut admin, mut alice) = start_with_topics().await;
    let hidden = admin.topic_metadata("hidden").await.topic_id;
    let deleted = admin.topic_metadata("open").await.topic_id;
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name("open")]);
    admin.call(5, &deletion).await;

    for (id, expected) in [
        (hidden, TopicAuthorizationFailed),
        (deleted, ErrorCode::UnknownTopicId),
        (Uuid::from_u128(77), ErrorCode::UnknownTopicId),
    ] {
        assert_eq!(metadata_by_id(&mut alice, id).await, expected);
    }
}

#[tokio::test]
async fn revoked_acl_applies_to_a_waiting_fetch() {
    let (_broker, mut admin, mut alice) = start_with_topics().await;
    alice
        .send(11, &fetch_request("open", 0, 0).with_max_wait_ms(50_000))
        .await;
    let everything = DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    let deleted = admin
        .call(
            3,
            &DeleteAclsRequest::default().with_filters(vec![everything]),
        )
        .await;
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 1);
    admin.produce_records("open", 0, 1).await;
    let fetched = &alice.receive::<FetchRequest>(11).await.responses[0].partitions[0];
    assert_eq!(error(fetched.error_code), TopicAuthorizationFailed);
    assert!(
        fetched
            .records
            .as_ref()
            .is_none_or(|records| records.is_empty())
    );
}

#[tokio::test]
async fn fetch_session_belongs_to_its_principal() {
    let (_broker, mut admin, mut alice) = start_with_topics().await;
    let id = alice
        .call(11, &fetch_request("open", 0, 0).with_session_epoch(0))
        .await
        .session_id;
    let in_session = |epoch| {
        fetch_request("open", 0, 0)
            .with_session_id(id)
            .with_session_epoch(epoch)
    };
    assert_eq!(
        error(admin.call(11, &in_session(1)).await.error_code),
        ErrorCode::FetchSessionIdNotFound
    );
    admin.call(11, &in_session(-1)).await;
    assert_eq!(
        error(alice.call(11, &in_session(1)).await.error_code),
        ErrorCode::None
    );
}

#[tokio::test]
async fn regex_subscription_follows_the_acls() {
    let (_broker, mut admin, mut alice) = start_with_topics().await;
    admin.allow("alice", Read, Group, "g").await;
    wait_for_coordinator(&mut alice, "g").await;
    let mut request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text("m"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_regex(Some(text("open|hidden")))
        .with_topic_partitions(Some(Vec::new()));
    let joined = alice.call(1, &request).await;
    assert_eq!(joined.assignment.unwrap().topic_partitions.len(), 1);

    admin.allow("alice", Read, Topic, "hidden").await;
    request.member_epoch = joined.member_epoch;
    let deadline = Instant::now() + Duration::from_secs(30);
    while alice
        .call(1, &request)
        .await
        .assignment
        .unwrap()
        .topic_partitions
        .len()
        < 2
    {
        assert!(
            Instant::now() < deadline,
            "timed out waiting for the second topic to be assigned"
        );
    }
}
