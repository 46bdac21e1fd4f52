//! Administration of the topics in which the coordinators store their state.

use crate::configs::{DELETE, SET, TOPIC, alter, change, describe_one};
use crate::harness::{Broker, error, name, new_topic};
use millrace_wire::ErrorCode;
use millrace_wire::messages::create_partitions_request::CreatePartitionsTopic;
use millrace_wire::messages::{CreatePartitionsRequest, DeleteTopicsRequest};
use std::time::{Duration, Instant};

const TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];
const POLICY: &str = "cleanup.policy";

#[tokio::test(flavor = "multi_thread")]
async fn partitions_cannot_be_added() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for topic in TOPICS {
        client.create_topic(topic, 2, &[]).await;
        for validate_only in [true, false] {
            let grown = CreatePartitionsTopic::default()
                .with_name(name(topic))
                .with_count(3)
                .with_assignments(None);
            let request = CreatePartitionsRequest::default()
                .with_topics(vec![grown])
                .with_validate_only(validate_only);
            let response = client.call(3, &request).await;
            assert_eq!(
                error(response.results[0].error_code),
                ErrorCode::InvalidPartitions
            );
        }
        assert_eq!(client.topic_metadata(topic).await.partitions.len(), 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_cannot_be_enabled() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for topic in TOPICS {
        let created = client
            .try_create_topic(new_topic(topic, 1, 1, &[(POLICY, "delete")]))
            .await;
        assert_eq!(error(created.error_code), ErrorCode::InvalidConfig);
        client.create_topic(topic, 1, &[]).await;
        for (operation, expected) in [
            (
                (SET, POLICY, Some("compact,delete")),
                ErrorCode::InvalidConfig,
            ),
            ((DELETE, POLICY, None), ErrorCode::InvalidConfig),
            ((SET, "min.insync.replicas", Some("1")), ErrorCode::None),
        ] {
            let (code, _) = alter(&mut client, vec![change(TOPIC, topic, &[operation])]).await;
            assert_eq!(code, expected, "{operation:?}");
        }
        let policy = describe_one(&mut client, TOPIC, topic, POLICY).await;
        assert_eq!(policy.value.as_deref(), Some("compact"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recreation_with_fewer_partitions_unloads_the_other_coordinators() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let deadline = Instant::now() + Duration::from_secs(60);
    for count in [3_u8, 1] {
        client.create_topic(TOPICS[0], count.into(), &[]).await;
        while broker.server.broker.groups.ready().len() != usize::from(count) {
            assert!(
                Instant::now() < deadline,
                "timed out waiting for {count} coordinator(s)"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![name(TOPICS[0])]);
        client.call(4, &delete).await;
    }
}
