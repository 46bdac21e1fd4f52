//! CreateTopics, DeleteTopics, CreatePartitions.

use crate::harness::{Broker, batch, error, name, new_topic, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use millrace_wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use millrace_wire::messages::delete_topics_request::DeleteTopicState;
use millrace_wire::messages::{
    BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, Uuid,
};

#[tokio::test(flavor = "multi_thread")]
async fn topic_is_created_as_requested_in_every_version() {
    let broker = Broker::start(&["num.partitions=4"]).await;
    let mut client = broker.connect().await;
    for version in 2..=7 {
        let topic = format!("v{version}");
        let new = new_topic(&topic, 3, 1, &[("retention.ms", "1000")]);
        let request = CreateTopicsRequest::default().with_topics(vec![new]);
        let response = client.call(version, &request).await;
        let created = &response.topics[0];
        assert_eq!(error(created.error_code), ErrorCode::None);
        assert_eq!(created.error_message, None);
        if version >= 5 {
            assert_eq!((created.num_partitions, created.replication_factor), (3, 1));
            let configs = created.configs.as_ref().unwrap();
            let retention = configs
                .iter()
                .find(|config| &*config.name == "retention.ms")
                .unwrap();
            assert_eq!(retention.value.as_deref(), Some("1000"));
            assert_eq!(retention.config_source, 1, "the source is the topic config");
        }
        let described = client.wait_for_leaders(&topic).await;
        assert_eq!(described.partitions.len(), 3);
        if version == 7 {
            assert_eq!(created.topic_id, described.topic_id);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn minus_one_selects_broker_defaults() {
    let broker = Broker::start(&["num.partitions=4"]).await;
    let mut client = broker.connect().await;
    let created = client.try_create_topic(new_topic("t", -1, -1, &[])).await;
    assert_eq!((created.num_partitions, created.replication_factor), (4, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn validate_only_reports_errors_without_creating() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let topics = vec![new_topic("good", 2, 1, &[]), new_topic("far", 1, 3, &[])];
    let request = CreateTopicsRequest::default()
        .with_topics(topics)
        .with_validate_only(true);
    let response = client.call(7, &request).await;
    assert_eq!(response.topics[0].error_code, 0);
    assert_eq!(response.topics[0].num_partitions, 2);
    let code = error(response.topics[1].error_code);
    assert_eq!(code, ErrorCode::InvalidReplicationFactor);
    let described = client.topic_metadata("good").await;
    assert_eq!(
        error(described.error_code),
        ErrorCode::UnknownTopicOrPartition
    );
}

fn topic_with_assignment(topic: &str, partitions: &[(i32, &[i32])]) -> CreatableTopic {
    let assignments = partitions.iter().map(|(partition, brokers)| {
        CreatableReplicaAssignment::default()
            .with_partition_index(*partition)
            .with_broker_ids(brokers.iter().map(|id| BrokerId(*id)).collect())
    });
    new_topic(topic, -1, -1, &[]).with_assignments(assignments.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_topics_are_rejected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("there.is", 1, &[]).await;
    let null = CreatableTopicConfig::default()
        .with_name(text("retention.ms"))
        .with_value(None);
    let cases: Vec<(CreatableTopic, ErrorCode, &str)> = vec![
        (
            new_topic("there.is", 1, 1, &[]),
            ErrorCode::TopicAlreadyExists,
            "Topic 'there.is' already exists.",
        ),
        (
            new_topic("there_is", 1, 1, &[]),
            ErrorCode::InvalidTopicException,
            "topic name 'there_is' collides with the existing topic 'there.is', because metric \
             names do not distinguish '.' from '_'",
        ),
        (
            new_topic("a b", 1, 1, &[]),
            ErrorCode::InvalidTopicException,
            "Invalid topic name 'a b': use only ASCII letters, digits, '.', '_' and '-'",
        ),
        (
            new_topic("t", 0, 1, &[]),
            ErrorCode::InvalidPartitions,
            "Invalid partition count: use 1 or more, or -1 for the cluster's default.",
        ),
        (
            new_topic("t", -2, 1, &[]),
            ErrorCode::InvalidPartitions,
            "Invalid partition count: use 1 or more, or -1 for the cluster's default.",
        ),
        (
            new_topic("t", 1, 0, &[]),
            ErrorCode::InvalidReplicationFactor,
            "Invalid replication factor: use 1 or more, or -1 for the cluster's default.",
        ),
        (
            new_topic("t", 1, 3, &[]),
            ErrorCode::InvalidReplicationFactor,
            "replication factor 3 exceeds the number of registered brokers (1)",
        ),
        (
            new_topic("t", 1, 1, &[("no.such", "1")]),
            ErrorCode::InvalidConfig,
            "Unknown topic config no.such",
        ),
        (
            new_topic("t", 1, 1, &[("retention.ms", "soon")]),
            ErrorCode::InvalidConfig,
            "Invalid value soon for retention.ms: expected a number of type LONG",
        ),
        (
            new_topic("t", 1, 1, &[]).with_configs(vec![null]),
            ErrorCode::InvalidConfig,
            "These topic configs need a non-null value: retention.ms",
        ),
        (
            topic_with_assignment("t", &[(0, &[7])]),
            ErrorCode::InvalidReplicaAssignment,
            "invalid replica assignment: broker 7 is not registered",
        ),
        (
            topic_with_assignment("t", &[(1, &[1])]),
            ErrorCode::InvalidReplicaAssignment,
            "The replica assignment must number its partitions from 0 without gaps.",
        ),
        (
            topic_with_assignment("t", &[(0, &[])]),
            ErrorCode::InvalidReplicaAssignment,
            "invalid replica assignment: a partition has an empty list of replicas",
        ),
        (
            topic_with_assignment("t", &[(0, &[1])]).with_num_partitions(1),
            ErrorCode::InvalidRequest,
            "The partition count must be -1 when replicas are assigned manually.",
        ),
        (
            new_topic("__cluster_metadata", 1, 1, &[]),
            ErrorCode::InvalidRequest,
            "The name __cluster_metadata is reserved for the metadata log; choose another name.",
        ),
        (
            new_topic("t", 10_001, 1, &[]),
            ErrorCode::PolicyViolation,
            "The request creates too many partitions; split it into smaller requests.",
        ),
    ];
    for (new, code, message) in cases {
        let result = client.try_create_topic(new).await;
        assert_eq!(error(result.error_code), code, "{message}");
        assert_eq!(result.error_message.as_deref(), Some(message));
    }
    assert_eq!(
        error(client.topic_metadata("t").await.error_code),
        ErrorCode::UnknownTopicOrPartition
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_name_is_rejected_once_and_other_topics_are_created() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let names = ["twice", "once", "twice"];
    let topics = names.iter().map(|name| new_topic(name, 1, 1, &[]));
    let request = CreateTopicsRequest::default().with_topics(topics.collect());
    let mut response = client.call(7, &request).await;
    response.topics.sort_by(|a, b| a.name.cmp(&b.name));
    let [once, twice] = &response.topics[..] else {
        panic!("{response:?}");
    };
    assert_eq!(once.error_code, 0);
    assert_eq!(error(twice.error_code), ErrorCode::InvalidRequest);
    assert_eq!(
        twice.error_message.as_deref(),
        Some("The request lists this topic more than once; list it only once.")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manual_assignment_is_obeyed() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let created = client
        .try_create_topic(topic_with_assignment("t", &[(1, &[1]), (0, &[1])]))
        .await;
    assert_eq!((created.error_code, created.num_partitions), (0, 2));
    let described = client.wait_for_leaders("t").await;
    assert_eq!(described.partitions[1].replica_nodes, [BrokerId(1)]);
}

fn topic_to_delete(topic: Option<&str>, id: Uuid) -> DeleteTopicState {
    DeleteTopicState::default()
        .with_name(topic.map(name))
        .with_topic_id(id)
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_are_deleted_by_name_and_by_id() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for version in 1..=5 {
        client.create_topic("t", 1, &[]).await;
        client.produce_records("t", 0, 1).await;
        let request = DeleteTopicsRequest::default().with_topic_names(vec![name("t"), name("no")]);
        let response = client.call(version, &request).await;
        let mut codes: Vec<_> = response
            .responses
            .iter()
            .map(|result| {
                let name = result.name.as_ref().unwrap().to_string();
                (name, error(result.error_code))
            })
            .collect();
        codes.sort_by(|a, b| b.0.cmp(&a.0));
        assert_eq!(codes[0], ("t".to_owned(), ErrorCode::None));
        assert_eq!(
            codes[1],
            ("no".to_owned(), ErrorCode::UnknownTopicOrPartition)
        );
        let produced = client.produce("t", 0, batch(&["v"])).await;
        assert_eq!(
            error(produced.error_code),
            ErrorCode::UnknownTopicOrPartition
        );
    }
    client.create_topic("t", 1, &[]).await;
    assert!(
        client.values("t", 0, 0).await.is_empty(),
        "the recreated topic is empty"
    );
    let id = client.topic_metadata("t").await.topic_id;
    let request = DeleteTopicsRequest::default().with_topics(vec![topic_to_delete(None, id)]);
    let deleted = &client.call(6, &request).await.responses[0];
    assert_eq!(error(deleted.error_code), ErrorCode::None);
    assert_eq!(deleted.name, Some(name("t")));
    let again = &client.call(6, &request).await.responses[0];
    assert_eq!(error(again.error_code), ErrorCode::UnknownTopicId);
}

#[tokio::test(flavor = "multi_thread")]
async fn ambiguous_deletion_deletes_nothing() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let id = client.topic_metadata("t").await.topic_id;
    let cases = [
        (
            vec![topic_to_delete(Some("t"), id)],
            "The entry has both a topic name and a topic ID; set only one.",
        ),
        (
            vec![topic_to_delete(None, Uuid::nil())],
            "The entry has no topic name and no topic ID; set one of them.",
        ),
        (
            vec![
                topic_to_delete(Some("t"), Uuid::nil()),
                topic_to_delete(Some("t"), Uuid::nil()),
            ],
            "The request lists this topic name more than once; list it only once.",
        ),
        (
            vec![topic_to_delete(None, id), topic_to_delete(None, id)],
            "The request lists this topic ID more than once; list it only once.",
        ),
        (
            vec![
                topic_to_delete(None, id),
                topic_to_delete(Some("t"), Uuid::nil()),
            ],
            "The request lists this topic both by name and by ID; list it only once.",
        ),
    ];
    for (topics, message) in cases {
        let request = DeleteTopicsRequest::default().with_topics(topics);
        let responses = client.call(6, &request).await.responses;
        assert_eq!(responses.len(), 1, "{message}");
        assert_eq!(error(responses[0].error_code), ErrorCode::InvalidRequest);
        assert_eq!(responses[0].error_message.as_deref(), Some(message));
    }
    assert_eq!(client.topic_metadata("t").await.error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_can_be_disabled() {
    let broker = Broker::start(&["delete.topic.enable=false"]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    let code = client.call(5, &request).await.responses[0].error_code;
    assert_eq!(error(code), ErrorCode::TopicDeletionDisabled);
    let code = client.call(2, &request).await.responses[0].error_code;
    assert_eq!(error(code), ErrorCode::InvalidRequest);
    assert_eq!(client.topic_metadata("t").await.error_code, 0);
}

fn add_partitions(topic: &str, count: i32) -> CreatePartitionsTopic {
    CreatePartitionsTopic::default()
        .with_name(name(topic))
        .with_count(count)
        .with_assignments(None)
}

#[tokio::test(flavor = "multi_thread")]
async fn added_partitions_accept_records() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for version in 0..=3 {
        let topic = format!("v{version}");
        client.create_topic(&topic, 1, &[]).await;
        let request =
            CreatePartitionsRequest::default().with_topics(vec![add_partitions(&topic, 3)]);
        let validate_only = request.clone().with_validate_only(true);
        assert_eq!(
            client.call(version, &validate_only).await.results[0].error_code,
            0
        );
        assert_eq!(client.topic_metadata(&topic).await.partitions.len(), 1);
        assert_eq!(
            client.call(version, &request).await.results[0].error_code,
            0
        );
        assert_eq!(client.wait_for_leaders(&topic).await.partitions.len(), 3);
        client.produce_records(&topic, 2, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_create_partitions_is_rejected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    let assignment = |ids: &[i32]| {
        CreatePartitionsAssignment::default()
            .with_broker_ids(ids.iter().map(|id| BrokerId(*id)).collect())
    };
    let cases = [
        (
            add_partitions("t", 2),
            ErrorCode::InvalidPartitions,
            Some("the partition count is already 2: the new count must be higher"),
        ),
        (
            add_partitions("t", -1),
            ErrorCode::InvalidPartitions,
            Some(
                "Topic 't' currently has 2 partition(s); the new count must be higher, and -1 \
                 would not be an increase.",
            ),
        ),
        (
            add_partitions("t", 4).with_assignments(Some(vec![assignment(&[1])])),
            ErrorCode::InvalidReplicaAssignment,
            Some("expected a replica assignment for each of the 2 new partition(s), but got 1"),
        ),
        (
            add_partitions("t", 3).with_assignments(Some(vec![assignment(&[1, 1])])),
            ErrorCode::InvalidReplicaAssignment,
            Some("invalid replica assignment: broker 1 is listed more than once for a partition"),
        ),
        (
            add_partitions("no", 3),
            ErrorCode::UnknownTopicOrPartition,
            None,
        ),
        (
            add_partitions("t", 20_000),
            ErrorCode::PolicyViolation,
            Some("The request adds too many partitions; split it into smaller requests."),
        ),
    ];
    for (requested, code, message) in cases {
        let request = CreatePartitionsRequest::default().with_topics(vec![requested]);
        let result = &client.call(3, &request).await.results[0];
        assert_eq!(error(result.error_code), code, "{message:?}");
        assert_eq!(result.error_message.as_deref(), message);
    }
    assert_eq!(client.topic_metadata("t").await.partitions.len(), 2);
}
