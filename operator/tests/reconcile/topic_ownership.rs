//! The status of a KafkaTopic records ownership only of a topic that the object manages.

use crate::harness::{CLUSTER, Harness};
use crate::topic::{TOPIC, partitions, topic_id, with_ready_topic};
use millrace_client::admin::{NewTopic, TopicRef};
use serde_json::json;

const TENANT_TOPIC: &str = "shop:kafkatopics/orders";
const RENAMED: &str = "shop:kafkatopics/renamed";

async fn with_shared_cluster_and_topic(path: &str) -> Harness {
    let harness = Harness::with_broker();
    let cluster = json!({ "replicas": 1, "allowedNamespaces": ["shop"] });
    harness.create_ready_cluster(cluster).await;
    harness.create_dependent(path, json!({ "deletionPolicy": "Delete" }));
    harness.wait_for_reason(path, "Ready").await;
    harness.run_for_secs(1).await;
    harness
}

async fn delete_in_kafka(harness: &Harness) {
    let topics = [TopicRef::Name("orders".to_owned())];
    harness
        .kafka(async move |client| client.delete_topics(&topics).await)
        .await;
}

#[tokio::test(start_paused = true)]
async fn returning_grant_restores_ownership_unless_another_object_has_adopted_the_topic() {
    let harness = with_shared_cluster_and_topic(TENANT_TOPIC).await;
    for (is_adopted, reason) in [(false, "Ready"), (true, "Taken")] {
        harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": null }));
        harness.wait_for_reason(TENANT_TOPIC, "NotAllowed").await;
        harness.run_for_secs(1).await;
        if is_adopted {
            harness.create_dependent(TOPIC, json!({ "config": { "retention.ms": -1 } }));
            harness.wait_for_reason(TOPIC, "Ready").await;
        }
        harness.run_for_secs(4).await;
        harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": ["shop"] }));
        harness.wait_for_reason(TENANT_TOPIC, reason).await;
    }
    harness.delete(TOPIC);
    harness
        .wait_for_reason(TENANT_TOPIC, "AdoptionNotAllowed")
        .await;
}

#[tokio::test(start_paused = true)]
async fn replacement_that_is_not_adopted_is_reported_but_not_owned() {
    for (path, reason) in [(TENANT_TOPIC, "AdoptionNotAllowed"), (TOPIC, "Rejected")] {
        let harness = with_shared_cluster_and_topic(path).await;
        let id = json!(topic_id(&harness).await);
        delete_in_kafka(&harness).await;
        let topics = [NewTopic {
            name: "orders".to_owned(),
            partitions: Some(3),
            configs: vec![("retention.ms".to_owned(), Some("-1".to_owned()))],
            ..NewTopic::default()
        }];
        harness
            .kafka(async move |client| client.create_topics(&topics, false).await)
            .await;
        for count in [4, 5] {
            harness.patch_spec(path, json!({ "partitions": count }));
            harness.wait_for_reason(path, reason).await;
        }
        let status = &harness.get(path)["status"];
        assert_eq!(status["recreated"]["previousTopicId"], id);
        assert!(status["topicId"].is_null(), "{status}");
        let mut events = harness.list("events");
        let namespace = if path == TENANT_TOPIC {
            "shop"
        } else {
            "kafka"
        };
        events
            .retain(|event| harness.get(&format!("{namespace}:{event}"))["reason"] == "Recreated");
        assert_eq!(events.len(), 1);

        harness.patch_spec(path, json!({ "topicName": "carts" }));
        let message = harness.wait_for_reason(path, "Ready").await;
        assert!(!message.contains("recreated"), "{message}");
        assert_eq!(partitions(&harness).await, Some(3));
    }
}

#[tokio::test(start_paused = true)]
async fn refused_object_neither_changes_nor_deletes_an_existing_topic() {
    let harness = with_ready_topic("Retain").await;
    harness.delete(TOPIC);
    for mut spec in [
        json!({ "partitions": 1 }),
        json!({ "partitions": 5, "replicas": 3 }),
    ] {
        spec["deletionPolicy"] = json!("Delete");
        harness.create_dependent(TOPIC, spec);
        harness.wait_for_reason(TOPIC, "Rejected").await;
        harness.delete(TOPIC);
        harness.wait_for_deletion(TOPIC).await;
        assert_eq!(partitions(&harness).await, Some(2));
    }
}

#[tokio::test(start_paused = true)]
async fn rename_after_a_restore_hands_over_the_restored_topic() {
    const RENAMED: &str = "kafkatopics/renamed";
    let harness = with_shared_cluster_and_topic(TOPIC).await;
    let original = harness.get(TOPIC)["status"].take();
    delete_in_kafka(&harness).await;
    harness.patch_spec(TOPIC, json!({ "partitions": 3 }));
    harness.wait_for_reason(TOPIC, "Ready").await;
    harness.run_for_secs(1).await;
    assert_ne!(harness.get(TOPIC)["status"]["topicId"], original["topicId"]);

    harness.apply_status(TOPIC, &json!({ "status": original }));
    // The successor cannot be parsed, so its status keeps the inherited ID.
    harness.create_dependent(
        RENAMED,
        json!({ "topicName": "orders", "partitions": "two" }),
    );
    harness.delete(TOPIC);
    harness.wait_for_deletion(TOPIC).await;
    let status = &harness.get(RENAMED)["status"];
    assert_eq!(status["inheritedTopicId"], original["topicId"]);
}

#[tokio::test(start_paused = true)]
async fn topic_survives_a_rename_that_prunes_first() {
    let harness = with_ready_topic("Delete").await;
    let id = topic_id(&harness).await;
    harness.delete(TOPIC);
    harness.run_for_secs(5).await;
    harness.create_dependent("kafkatopics/renamed", json!({ "topicName": "orders" }));
    harness.wait_for_deletion(TOPIC).await;
    assert_eq!(topic_id(&harness).await, id);
}

#[tokio::test(start_paused = true)]
async fn refused_successor_does_not_delete_the_topic_that_it_inherited() {
    let harness = with_shared_cluster_and_topic(TENANT_TOPIC).await;
    let retained = json!({ "deletionPolicy": "Retain", "config": { "retention.ms": -1 } });
    harness.patch_spec(TENANT_TOPIC, retained);
    harness.wait_for_reason(TENANT_TOPIC, "Ready").await;
    let id = topic_id(&harness).await;
    let without_retention = json!({ "topicName": "orders", "deletionPolicy": "Delete" });
    harness.create_dependent(RENAMED, without_retention);
    harness.wait_for_reason(RENAMED, "Taken").await;
    harness.delete(TENANT_TOPIC);
    harness.wait_for_reason(RENAMED, "Rejected").await;
    harness.delete(RENAMED);
    harness.wait_for_deletion(RENAMED).await;
    assert_eq!(topic_id(&harness).await, id);
}

#[tokio::test(start_paused = true)]
async fn tenant_keeps_a_retained_topic_in_renames_that_prune_first() {
    let harness = with_shared_cluster_and_topic(TENANT_TOPIC).await;
    let config = json!({ "retention.ms": -1 });
    let retained = json!({ "deletionPolicy": "Retain", "config": config });
    harness.patch_spec(TENANT_TOPIC, retained.clone());
    harness.wait_for_reason(TENANT_TOPIC, "Ready").await;
    let without_retention = json!({ "topicName": "orders", "deletionPolicy": "Delete" });
    for (old, new, spec, reason) in [
        (TENANT_TOPIC, RENAMED, without_retention, "Rejected"),
        (RENAMED, TENANT_TOPIC, retained, "Ready"),
    ] {
        harness.delete(old);
        harness.run_for_secs(5).await;
        harness.create_dependent(new, spec);
        harness.wait_for_deletion(old).await;
        harness.wait_for_reason(new, reason).await;
    }
}
