//! One tenant cannot fill the metadata or the queue of its commands.

use super::{connect_as, start};
use crate::configs::{GROUP, SET, TOPIC, alter, change};
use crate::harness::{Client, error, name, new_topic};
use crate::quotas;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_topics_request::DeleteTopicState;
use millrace_wire::messages::{CreateTopicsRequest, DeleteTopicsRequest};

async fn configure_group(client: &mut Client, number: usize) -> ErrorCode {
    let setting = [(SET, "consumer.session.timeout.ms", Some("50000"))];
    let change = change(GROUP, &format!("{number:01000}"), &setting);
    alter(client, vec![change]).await.0
}

#[tokio::test(flavor = "multi_thread")]
async fn group_configs_of_one_tenant_leave_room_for_others() {
    let broker = start(&["millrace.metadata.max.bytes=1048576"]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin
        .allow("alice", Operation::All, ResourceType::Group, "*")
        .await;
    let mut alice = connect_as(&broker, "alice").await;
    let mut accepted = 0;
    while configure_group(&mut alice, accepted).await == ErrorCode::None {
        accepted += 1;
    }
    assert!((140..150).contains(&accepted), "{accepted}");

    let broker = broker.restart().await;
    let [(_, bytes), ..] = broker.server.broker.metadata_pools();
    assert!(bytes.holdings().held_by("User:alice") > 450_000);
    let mut admin = connect_as(&broker, "admin").await;
    admin
        .allow("bob", Operation::All, ResourceType::Group, "*")
        .await;
    admin.create_topic("t", 1, &[]).await;
    for (user, expected) in [
        ("alice", ErrorCode::PolicyViolation),
        ("bob", ErrorCode::None),
    ] {
        let mut client = connect_as(&broker, user).await;
        assert_eq!(configure_group(&mut client, accepted).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_beyond_the_allowance_of_the_queue_wait_their_turn() {
    let broker = start(&["millrace.principal.allowance.percent=1"]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin
        .allow("alice", Operation::All, ResourceType::Topic, "*")
        .await;
    let topics = (0..20).map(|number| new_topic(&format!("t{number}"), 1, 1, &[]));
    let request = CreateTopicsRequest::default().with_topics(topics.collect());
    let response = connect_as(&broker, "alice").await.call(5, &request).await;
    assert!(response.topics.iter().all(|topic| topic.error_code == 0));
    let [_, (_, replicas), (_, commands)] = broker.server.broker.metadata_pools();
    assert_eq!(replicas.holdings().held_by("User:alice"), 20);
    assert_eq!(commands.holdings().total(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_configs_count_toward_the_mutation_quota_by_their_size() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    admin.create_topic("t", 1, &[]).await;
    admin
        .allow("alice", Operation::All, ResourceType::Topic, "*")
        .await;
    quotas::set(
        &mut admin,
        &[("user", None)],
        "controller_mutation_rate",
        Some(0.1),
    )
    .await;
    let mut alice = connect_as(&broker, "alice").await;
    let set = async |client: &mut Client, name: &str, value: String| {
        alter(
            client,
            vec![change(TOPIC, "t", &[(SET, name, Some(&value))])],
        )
        .await
        .0
    };
    for ms in 1000..1020 {
        assert_eq!(
            set(&mut alice, "retention.ms", ms.to_string()).await,
            ErrorCode::None
        );
    }
    let exceeded = ErrorCode::ThrottlingQuotaExceeded;
    for (client, last) in [(&mut admin, ErrorCode::None), (&mut alice, exceeded)] {
        let mut result = ErrorCode::None;
        for broker in 0..3 {
            let replicas = Vec::from_iter((0..4000).map(|index| format!("{index}:{broker}")));
            result = set(
                client,
                "leader.replication.throttled.replicas",
                replicas.join(","),
            )
            .await;
            if result != ErrorCode::None {
                break;
            }
        }
        assert_eq!(result, last);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn configs_of_a_deleted_topic_count_toward_the_mutation_quota() {
    let broker = start(&[]).await;
    let mut admin = connect_as(&broker, "admin").await;
    let replicas = Vec::from_iter((0..4000).map(|index| format!("{index}:1"))).join(",");
    let large = [("leader.replication.throttled.replicas", replicas.as_str())];
    admin.create_topic("plain", 1, &[]).await;
    admin.create_topic("large", 1, &large).await;
    admin.create_topic("last", 1, &[]).await;
    admin
        .allow("alice", Operation::All, ResourceType::Topic, "*")
        .await;
    let entity = [("user", Some("alice"))];
    quotas::set(&mut admin, &entity, "controller_mutation_rate", Some(0.5)).await;
    for (topic, expected) in [
        ("plain", ErrorCode::None),
        ("large", ErrorCode::None),
        ("last", ErrorCode::ThrottlingQuotaExceeded),
    ] {
        // The broker mutes a connection that has exceeded the quota.
        let mut alice = connect_as(&broker, "alice").await;
        let request = DeleteTopicsRequest::default()
            .with_topics(vec![
                DeleteTopicState::default().with_name(Some(name(topic))),
            ])
            .with_timeout_ms(10_000);
        let response = alice.call(6, &request).await;
        assert_eq!(error(response.responses[0].error_code), expected, "{topic}");
    }
}
