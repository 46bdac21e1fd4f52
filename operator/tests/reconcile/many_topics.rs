//! The cost of many KafkaTopics, counted in requests to the API server and to the broker.

use crate::harness::{Fault, Harness};
use kube::core::DeserializeGuard;
use kube::runtime::reflector;
use kube::runtime::watcher::Event;
use millrace_client::TopicSelection;
use millrace_client::admin::NewTopic;
use millrace_client::wire::ApiKey;
use millrace_operator::api::KafkaTopic;
use millrace_operator::dependent::name_index::NameIndex;
use millrace_operator::object_key::ObjectKey;
use serde_json::json;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Enough for the responses to fill the operator's Kafka client, which is then replaced.
const TOPICS: usize = 120;

fn path(index: usize) -> String {
    format!("kafkatopics/topic-{index}")
}

async fn with_idle_cluster() -> Harness {
    let harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    harness.run_for_secs(2).await;
    harness
}

async fn apply_all_topics(harness: &Harness) {
    for index in 0..TOPICS {
        let spec = json!({ "partitions": 1, "deletionPolicy": "Delete" });
        harness.create_dependent(&path(index), spec);
    }
    for index in 0..TOPICS {
        harness.wait_for_reason(&path(index), "Ready").await;
    }
    harness.run_for_secs(1).await;
}

/// Creates the topics on the broker, and waits for their leaders.
async fn with_existing_topics() -> Harness {
    let harness = with_idle_cluster().await;
    let topics = Vec::from_iter((0..TOPICS).map(|index| NewTopic {
        name: format!("topic-{index}"),
        ..NewTopic::default()
    }));
    let create = async move |client: millrace_client::Client| {
        client.create_topics(&topics, false).await?;
        let has_leaders = || async {
            let topics = client.topics(TopicSelection::All).await?;
            let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|partition| {
                millrace_client::Error::check(partition.error.code(), None)
            })
        };
        client.retry("waiting for leaders", has_leaders).await
    };
    harness.kafka(create).await;
    harness
}

#[tokio::test(start_paused = true)]
async fn new_topics_share_requests_and_each_gets_its_own_id() {
    let harness = with_idle_cluster().await;
    apply_all_topics(&harness).await;
    let requests = harness.kafka_requests(ApiKey::CreateTopics);
    assert!(requests <= TOPICS / 4, "{requests} requests");

    let topics = harness
        .kafka(async |client| client.list_topics().await)
        .await;
    assert_eq!(topics.len(), TOPICS);
    for topic in topics {
        let object = harness.get(&format!("kafkatopics/{}", topic.name));
        let id = millrace_client::uuid::to_text(topic.id);
        assert_eq!(object["status"]["topicId"], id);
    }
}

#[tokio::test(start_paused = true)]
async fn restart_during_a_backlog_leaves_a_tenant_all_topics_that_it_has_created() {
    let mut harness = Harness::with_broker();
    let cluster = json!({ "replicas": 1, "allowedNamespaces": ["shop"] });
    harness.create_ready_cluster(cluster).await;
    let paths = Vec::from_iter((0..TOPICS).map(|index| format!("shop:{}", path(index))));
    for path in &paths {
        harness.create_dependent(path, json!({ "partitions": 1 }));
    }
    let is_under_way = || harness.kafka_requests(ApiKey::CreateTopics) >= 3;
    harness.wait_until("three batches", is_under_way).await;
    harness.restart_operator().await;
    for path in &paths {
        harness.wait_for_reason(path, "Ready").await;
    }
}

#[tokio::test(start_paused = true)]
async fn topic_with_too_many_partitions_does_not_fail_the_rest_of_its_batch() {
    let mut harness = Harness::with_broker();
    harness.restart_broker(vec!["num.partitions=10001".to_owned()]);
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    harness.create_dependent(&path(0), json!({}));
    harness.create_dependent(&path(1), json!({ "partitions": 1 }));
    harness.wait_for_reason(&path(0), "RejectedByCluster").await;
    harness.wait_for_reason(&path(1), "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn adopted_topic_costs_two_writes_and_two_descriptions() {
    let harness = with_existing_topics().await;
    let counts =
        || [ApiKey::DescribeConfigs, ApiKey::Metadata].map(|api| harness.kafka_requests(api));
    harness.api.take_writes();
    let before = counts();
    apply_all_topics(&harness).await;

    let writes = harness.api.take_writes();
    assert_eq!(writes.len(), 2 * TOPICS, "the finalizer and the status");
    assert_eq!(BTreeSet::from_iter(writes).len(), TOPICS);
    // The write of the status triggers the second description.
    assert_eq!(counts(), [before[0] + 2 * TOPICS, before[1] + 4 * TOPICS]);
}

#[tokio::test(start_paused = true)]
async fn concurrent_reconciles_share_the_replacement_of_a_kafka_client() {
    let harness = with_existing_topics().await;
    let reads = Arc::new(AtomicUsize::new(0));
    let counter = reads.clone();
    harness.api.inject(move |request| {
        (request.key.path() == "secrets/events-internal-ca").then(|| {
            counter.fetch_add(1, Ordering::Relaxed);
            Fault::Delay(Duration::from_secs(1))
        })
    });
    apply_all_topics(&harness).await;
    let reads = reads.load(Ordering::Relaxed);
    assert!((1..=4).contains(&reads), "{reads} reads of the CA");
}

#[test]
fn search_for_a_name_visits_only_the_objects_that_have_it_now() {
    let (store, mut writer) = reflector::store();
    let index = NameIndex::<KafkaTopic>::new(store);
    let mut change = |event: fn(_) -> _, name: &str, topic_name: &str| {
        let object = json!({
            "metadata": { "name": name, "namespace": "shop" },
            "spec": { "clusterRef": { "name": "events" }, "topicName": topic_name },
        });
        let object = DeserializeGuard(Ok(serde_json::from_value(object).expect("a topic")));
        let key = ObjectKey::of(&object);
        writer.apply_watcher_event(&event(object));
        index.update(&key);
    };
    let visits = |name| {
        let count = Cell::new(0);
        index.find(name, |_| {
            count.set(count.get() + 1);
            false
        });
        count.get()
    };
    for (name, topic_name) in [
        ("a", "carts"),
        ("b", "carts"),
        ("c", "carts2"),
        ("d", "bills"),
    ] {
        change(Event::Apply, name, topic_name);
    }
    assert_eq!(["carts", "bills"].map(visits), [2, 1]);
    change(Event::Apply, "a", "bills");
    change(Event::Delete, "b", "carts");
    assert_eq!(["carts", "bills"].map(visits), [0, 2]);
}
