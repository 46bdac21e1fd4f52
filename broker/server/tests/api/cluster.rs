//! DescribeCluster, DescribeTopicPartitions, DescribeLogDirs, FindCoordinator, Metadata.

use crate::harness::{Broker, batch, error, name, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_log_dirs_request::DescribableLogDirTopic;
use millrace_wire::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::{
    BrokerId, DescribeClusterRequest, DescribeLogDirsRequest, DescribeTopicPartitionsRequest,
    FindCoordinatorRequest, MetadataRequest, MetadataResponse, Uuid,
};

#[tokio::test(flavor = "multi_thread")]
async fn describe_cluster_serves_only_broker_endpoints() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let (_, address) = &broker.server.addresses[0];
    let request =
        DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    for version in 0..=2 {
        let response = client.call(version, &request).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
        assert_eq!(*response.cluster_id, *broker.server.broker.cluster_id);
        assert_eq!(response.controller_id, BrokerId(1));
        assert_eq!(response.brokers.len(), 1);
        assert_eq!(response.brokers[0].port, i32::from(address.port()));
        assert!(response.cluster_authorized_operations > 0);
    }
    let controllers = DescribeClusterRequest::default().with_endpoint_type(2);
    let response = client.call(1, &controllers).await;
    assert_eq!(
        error(response.error_code),
        ErrorCode::MismatchedEndpointType
    );
    assert_eq!(
        response.error_message.as_deref(),
        Some(
            "The request asks for controller endpoints, but this is a broker listener; connect \
             with bootstrap.servers."
        )
    );
    let other = DescribeClusterRequest::default().with_endpoint_type(9);
    let code = client.call(2, &other).await.error_code;
    assert_eq!(error(code), ErrorCode::UnsupportedEndpointType);
}

fn topic_requests(names: &[&str]) -> Vec<TopicRequest> {
    names
        .iter()
        .map(|topic| TopicRequest::default().with_name(name(topic)))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_topic_partitions_paginates_in_name_order() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for (topic, partitions) in [("c", 1), ("a", 2), ("b", 3)] {
        client.create_topic(topic, partitions, &[]).await;
    }
    let mut request = DescribeTopicPartitionsRequest::default().with_response_partition_limit(2);
    let mut seen = Vec::new();
    let mut pages = 0;
    loop {
        let response = client.call(0, &request).await;
        pages += 1;
        for topic in response.topics {
            assert_eq!(error(topic.error_code), ErrorCode::None);
            assert!(topic.topic_authorized_operations > 0);
            for partition in topic.partitions {
                assert_eq!(partition.leader_id, BrokerId(1));
                assert_eq!(partition.eligible_leader_replicas, Some(Vec::new()));
                let topic_name = topic.name.as_ref().unwrap().to_string();
                seen.push((topic_name, partition.partition_index));
            }
        }
        let Some(next) = response.next_cursor else {
            break;
        };
        let cursor = Cursor::default()
            .with_topic_name(next.topic_name)
            .with_partition_index(next.partition_index);
        request.cursor = Some(cursor);
    }
    let all = [("a", 0), ("a", 1), ("b", 0), ("b", 1), ("b", 2), ("c", 0)];
    let all = all.map(|(topic, partition)| (topic.to_owned(), partition));
    assert_eq!((seen, pages), (all.to_vec(), 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_topics_and_invalid_cursors_are_rejected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("b", 1, &[]).await;
    let request =
        DescribeTopicPartitionsRequest::default().with_topics(topic_requests(&["no", "b", "a b"]));
    let topics = client.call(0, &request).await.topics;
    let results = topics.iter().map(|topic| {
        let name = topic.name.as_ref().unwrap().to_string();
        (name, error(topic.error_code))
    });
    assert_eq!(
        results.collect::<Vec<_>>(),
        [
            ("a b".to_owned(), ErrorCode::InvalidTopicException),
            ("b".to_owned(), ErrorCode::None),
            ("no".to_owned(), ErrorCode::UnknownTopicOrPartition),
        ]
    );
    for (topic, partition) in [("z", 0), ("b", -1)] {
        let cursor = Cursor::default()
            .with_topic_name(name(topic))
            .with_partition_index(partition);
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(topic_requests(&["b"]))
            .with_cursor(Some(cursor));
        let topics = client.call(0, &request).await.topics;
        assert_eq!(error(topics[0].error_code), ErrorCode::InvalidRequest);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_log_dirs_reports_partitions_and_sizes() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    client.create_topic("other", 1, &[]).await;
    client.produce_records("t", 1, 3).await;
    for version in 1..=5 {
        let all = DescribeLogDirsRequest::default().with_topics(None);
        let mut response = client.call(version, &all).await;
        assert_eq!(response.results.len(), 1);
        let directory = response.results.remove(0);
        assert_eq!(error(directory.error_code), ErrorCode::None);
        assert_eq!(*directory.log_dir, broker.directory().display().to_string());
        if version >= 4 {
            assert!(directory.total_bytes >= directory.usable_bytes);
            assert!(directory.usable_bytes > 0);
        }
        let names: Vec<&str> = directory.topics.iter().map(|topic| &**topic.name).collect();
        assert_eq!(names, ["other", "t"]);
        let sizes: Vec<i64> = directory.topics[1]
            .partitions
            .iter()
            .map(|partition| partition.partition_size)
            .collect();
        assert_eq!(sizes[0], 0);
        assert!(sizes[1] >= 3 * batch(&["v"]).len() as i64, "{sizes:?}");
    }
    let one = DescribableLogDirTopic::default()
        .with_topic(name("t"))
        .with_partitions(vec![1, 9]);
    let some = DescribeLogDirsRequest::default().with_topics(Some(vec![one]));
    let directory = client.call(4, &some).await.results.remove(0);
    assert_eq!(directory.topics.len(), 1);
    assert_eq!(directory.topics[0].partitions.len(), 1);
    assert_eq!(directory.topics[0].partitions[0].partition_index, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_and_transactions_have_coordinators() {
    let broker = Broker::start(&[
        "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=2",
    ])
    .await;
    let mut client = broker.connect().await;
    let (_, address) = &broker.server.addresses[0];
    for version in 0..=3 {
        let request = FindCoordinatorRequest::default().with_key(text("g"));
        let response = client.call(version, &request).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
        assert_eq!(response.node_id, BrokerId(1));
        assert_eq!(response.port, i32::from(address.port()));
    }
    for version in 4..=6 {
        let request = FindCoordinatorRequest::default()
            .with_key_type(1)
            .with_coordinator_keys(vec![text("a"), text("b")]);
        let coordinators = client.call(version, &request).await.coordinators;
        let results = coordinators
            .iter()
            .map(|one| (one.key.to_string(), error(one.error_code)));
        assert_eq!(coordinators[0].node_id, BrokerId(1));
        assert_eq!(
            results.collect::<Vec<_>>(),
            [
                ("a".to_owned(), ErrorCode::None),
                ("b".to_owned(), ErrorCode::None)
            ]
        );
        let bad = request.with_key_type(7);
        let coordinators = client.call(version, &bad).await.coordinators;
        assert_eq!(error(coordinators[0].error_code), ErrorCode::InvalidRequest);
    }
}

fn metadata_request(topic: &str, allow_auto_create: bool) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
    MetadataRequest::default()
        .with_topics(Some(vec![topic]))
        .with_allow_auto_topic_creation(allow_auto_create)
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_auto_creates_topic_only_when_allowed() {
    let broker = Broker::start(&["num.partitions=2"]).await;
    let mut client = broker.connect().await;
    let code = client.call(9, &metadata_request("t", false)).await.topics[0].error_code;
    assert_eq!(error(code), ErrorCode::UnknownTopicOrPartition);
    client.call(9, &metadata_request("t", true)).await;
    assert_eq!(client.wait_for_leaders("t").await.partitions.len(), 2);
    let code = client.call(9, &metadata_request("a b", true)).await.topics[0].error_code;
    assert_eq!(error(code), ErrorCode::InvalidTopicException);
    let strict = Broker::start(&["auto.create.topics.enable=false"]).await;
    let mut client = strict.connect().await;
    let code = client.call(9, &metadata_request("t", true)).await.topics[0].error_code;
    assert_eq!(error(code), ErrorCode::UnknownTopicOrPartition);
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_returns_all_or_no_topics_in_every_version() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("a", 1, &[]).await;
    client.create_topic("b", 2, &[]).await;
    for version in 0..=13 {
        let all = MetadataRequest::default().with_topics(match version {
            0 => Some(Vec::new()),
            _ => None,
        });
        let response = client.call(version, &all).await;
        assert_eq!(response.brokers[0].node_id, BrokerId(1));
        let mut names: Vec<String> = response
            .topics
            .iter()
            .map(|topic| topic.name.as_ref().unwrap().to_string())
            .collect();
        names.sort();
        assert_eq!(names, ["a", "b"], "version {version}");
        if version > 0 {
            let none = MetadataRequest::default().with_topics(Some(Vec::new()));
            assert!(client.call(version, &none).await.topics.is_empty());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_topic_is_auto_created_with_its_own_settings() {
    let broker = Broker::start(&["offsets.topic.num.partitions=3"]).await;
    let mut client = broker.connect().await;
    client
        .call(9, &metadata_request("__consumer_offsets", true))
        .await;
    let described = client.wait_for_leaders("__consumer_offsets").await;
    assert_eq!(described.partitions.len(), 3);
    let rejected = client
        .call(9, &metadata_request("__cluster_metadata", true))
        .await;
    let rejected = error(rejected.topics[0].error_code);
    assert_eq!(rejected, ErrorCode::UnknownTopicOrPartition);
}

fn topic_request(name: Option<&str>, id: Uuid) -> MetadataRequestTopic {
    let mut topic = MetadataRequestTopic::default();
    topic.name = name.map(crate::harness::name);
    topic.topic_id = id;
    topic
}

fn topic_names(response: &MetadataResponse) -> Vec<Option<String>> {
    response
        .topics
        .iter()
        .map(|topic| topic.name.as_ref().map(|name| name.to_string()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_deduplicates_requested_topics() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("a", 1, &[]).await;
    client.create_topic("b", 1, &[]).await;
    let id = client.topic_metadata("a").await.topic_id;
    let unknown = Uuid::from_u128(7);
    let request = |topics| {
        MetadataRequest::default()
            .with_topics(Some(topics))
            .with_allow_auto_topic_creation(false)
    };
    let by_name = |name| topic_request(Some(name), Uuid::nil());
    let by_id = |id| topic_request(None, id);
    let some = |name: &str| Some(name.to_owned());
    for version in 4..=13 {
        let names = vec![by_name("b"), by_name("no"), by_name("b"), by_name("no")];
        let response = client.call(version, &request(names)).await;
        assert_eq!(topic_names(&response), [some("b"), some("no")], "{version}");
    }
    for version in 12..=13 {
        let ids = vec![by_id(id), by_id(unknown), by_id(id), by_id(unknown)];
        let response = client.call(version, &request(ids)).await;
        assert_eq!(topic_names(&response), [some("a"), None]);
        let mixed = vec![by_name("b"), by_id(id)];
        let response = client.call(version, &request(mixed)).await;
        assert_eq!(
            topic_names(&response),
            [some("a")],
            "names are ignored when IDs are given"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_request_with_unidentified_topic_is_invalid() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("a", 1, &[]).await;
    let id = client.topic_metadata("a").await.topic_id;
    let nameless = |version, topics: Vec<MetadataRequestTopic>| {
        let mut request = MetadataRequest::default().with_topics(Some(topics));
        request.allow_auto_topic_creation = false;
        (version, request)
    };
    for (version, request) in [
        nameless(10, vec![topic_request(None, id)]),
        nameless(11, vec![topic_request(Some("a"), id)]),
        nameless(
            11,
            vec![
                topic_request(Some("a"), Uuid::nil()),
                topic_request(None, id),
            ],
        ),
        nameless(12, vec![topic_request(None, Uuid::nil())]),
        nameless(13, vec![topic_request(None, Uuid::nil())]),
    ] {
        let response = client.call(version, &request).await;
        assert!(response.brokers.is_empty(), "version {version}");
        for topic in &response.topics {
            assert_eq!(error(topic.error_code), ErrorCode::InvalidRequest);
            assert!(topic.partitions.is_empty());
        }
    }
}
