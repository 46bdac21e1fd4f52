//! KafkaTopics, and the topics that result on a real broker.

use crate::harness::{CLUSTER, Harness, SERVER_ERROR};
use millrace_client::admin::{
    AclBinding, AclEntry, AclFilter, AclOperation, AclPermission, ResourcePattern, TopicRef,
};
use millrace_client::{TopicSelection, uuid};
use serde_json::json;

pub const TOPIC: &str = "kafkatopics/orders";

/// Returns the number of partitions of the topic `orders` on the broker, if it exists.
pub async fn partitions(harness: &Harness) -> Option<usize> {
    let topics = harness
        .kafka(async |client| client.topics(TopicSelection::All).await)
        .await;
    let topic = topics.iter().find(|topic| topic.name == "orders")?;
    Some(topic.partitions.len())
}

/// Returns the ID of the topic `orders` on the broker, if it exists.
pub async fn topic_id(harness: &Harness) -> Option<String> {
    let topics = harness
        .kafka(async |client| client.topics(TopicSelection::All).await)
        .await;
    let topic = topics.iter().find(|topic| topic.name == "orders")?;
    Some(uuid::to_text(topic.id))
}

pub async fn with_ready_topic(deletion_policy: &str) -> Harness {
    let harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    let spec = json!({ "partitions": 2, "deletionPolicy": deletion_policy });
    harness.create_dependent(TOPIC, spec);
    harness.wait_for_reason(TOPIC, "Ready").await;
    harness
}

#[tokio::test(start_paused = true)]
async fn topic_grows_but_never_shrinks() {
    let mut harness = with_ready_topic("Retain").await;
    assert_eq!(partitions(&harness).await, Some(2));
    harness.patch_spec(TOPIC, json!({ "partitions": 3 }));
    harness.wait_for_reason(TOPIC, "Ready").await;
    assert_eq!(harness.get(TOPIC)["status"]["partitions"], 3);

    harness.api.take_writes();
    harness.restart_operator().await;
    harness.run_for_secs(2).await;
    assert!(
        !harness
            .api
            .take_writes()
            .contains(&format!("PATCH {TOPIC}"))
    );

    harness.patch_spec(TOPIC, json!({ "partitions": 1 }));
    harness.wait_for_reason(TOPIC, "Rejected").await;
    assert_eq!(partitions(&harness).await, Some(3));
}

#[tokio::test(start_paused = true)]
async fn status_names_what_the_topic_is_waiting_for() {
    let harness = Harness::without_broker();
    harness.create_dependent(TOPIC, json!({ "partitions": 0 }));
    harness.wait_for_reason(TOPIC, "Invalid").await;
    harness.patch_spec(TOPIC, json!({ "partitions": 1 }));
    harness.wait_for_reason(TOPIC, "NoCluster").await;
    harness.create(CLUSTER, json!({}));
    harness.wait_for_reason(TOPIC, "ClusterNotReady").await;
    harness.run_for_secs(1).await;
    harness.sync_stateful_set();
    harness.wait_for_reason(TOPIC, "ClusterDoesNotAnswer").await;
}

#[tokio::test(start_paused = true)]
async fn deletion_waits_until_the_brokers_have_deleted_the_topic() {
    let mut harness = with_ready_topic("Delete").await;
    harness.restart_operator_without_broker().await;
    harness.delete(TOPIC);
    let message = harness.wait_for_reason(TOPIC, "ClusterDoesNotAnswer").await;
    assert!(message.contains("deletionPolicy: Retain"), "{message}");
    harness.restart_operator().await;
    harness.wait_for_deletion(TOPIC).await;
    assert_eq!(partitions(&harness).await, None);
}

#[tokio::test(start_paused = true)]
async fn retained_topic_and_other_finalizers_survive_a_deletion() {
    let harness = with_ready_topic("Delete").await;
    let finalizers = json!(["millrace.dev/topic", "example.com/backup"]);
    harness.patch(TOPIC, json!({ "metadata": { "finalizers": finalizers } }));
    harness.patch_spec(TOPIC, json!({ "deletionPolicy": "Retain" }));
    harness.delete(TOPIC);
    harness.run_for_secs(1).await;
    assert_eq!(
        harness.get(TOPIC)["metadata"]["finalizers"],
        json!(["example.com/backup"])
    );
    assert_eq!(partitions(&harness).await, Some(2));
}

#[tokio::test(start_paused = true)]
async fn duplicate_neither_changes_nor_deletes_the_topic() {
    const DUPLICATE: &str = "kafkatopics/duplicate";
    let harness = with_ready_topic("Delete").await;
    let spec = json!({ "topicName": "orders", "partitions": 5, "deletionPolicy": "Delete" });
    harness.create_dependent(DUPLICATE, spec);
    harness.wait_for_reason(DUPLICATE, "Taken").await;
    harness.delete(DUPLICATE);
    harness.wait_for_deletion(DUPLICATE).await;
    assert_eq!(partitions(&harness).await, Some(2));
}

#[tokio::test(start_paused = true)]
async fn another_namespace_needs_a_grant_to_adopt_a_topic() {
    const FOREIGN: &str = "shop:kafkatopics/orders";
    let harness = with_ready_topic("Retain").await;
    harness.delete(TOPIC);
    harness.create_dependent(FOREIGN, json!({ "partitions": 5 }));
    harness.wait_for_reason(FOREIGN, "NotAllowed").await;
    for (adopts, reason, count) in [(false, "AdoptionNotAllowed", 2), (true, "Ready", 5)] {
        let grant = json!({ "namespace": "shop", "prefixes": ["ord"], "adoptExisting": adopts });
        harness.patch_spec(CLUSTER, json!({ "grants": [grant] }));
        harness.wait_for_reason(FOREIGN, reason).await;
        assert_eq!(partitions(&harness).await, Some(count));
    }
}

#[tokio::test(start_paused = true)]
async fn forged_status_does_not_delete_the_topic_of_another_namespace() {
    const FOREIGN: &str = "shop:kafkatopics/carts";
    let harness = with_ready_topic("Retain").await;
    harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": ["shop"] }));
    harness.create_dependent(FOREIGN, json!({ "deletionPolicy": "Delete" }));
    harness.wait_for_reason(FOREIGN, "Ready").await;
    harness.patch(FOREIGN, json!({ "status": harness.get(TOPIC)["status"] }));
    harness.delete(FOREIGN);
    harness.wait_for_deletion(FOREIGN).await;
    assert_eq!(partitions(&harness).await, Some(2));
}

#[tokio::test(start_paused = true)]
async fn topic_is_retained_even_if_the_watch_still_shows_the_delete_policy() {
    let harness = with_ready_topic("Delete").await;
    harness.delete(TOPIC);
    harness.api.stall_watches("kafkatopics");
    harness.patch_spec(TOPIC, json!({ "deletionPolicy": "Retain" }));
    harness.run_for_secs(1).await;
    harness.api.resume_watches();
    harness.wait_for_deletion(TOPIC).await;
    assert_eq!(partitions(&harness).await, Some(2));
}

#[tokio::test(start_paused = true)]
async fn topic_is_deleted_even_if_its_id_never_reached_the_status() {
    let mut harness = Harness::with_broker();
    harness.allow_warning("Internal Server Error");
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    harness
        .api
        .inject(|request| request.is_status.then_some(SERVER_ERROR));
    let spec = json!({ "partitions": 2, "deletionPolicy": "Delete" });
    harness.create_dependent(TOPIC, spec);
    harness.run_for_secs(2).await;
    assert_eq!(partitions(&harness).await, Some(2));
    harness.delete(TOPIC);
    harness.wait_for_deletion(TOPIC).await;
    assert_eq!(partitions(&harness).await, None);
}

#[tokio::test(start_paused = true)]
async fn deletion_waits_for_an_unreadable_cluster_unless_the_topic_is_retained() {
    let harness = with_ready_topic("Delete").await;
    harness.patch_spec(CLUSTER, json!({ "replicas": "one" }));
    harness.delete(TOPIC);
    harness.wait_for_reason(TOPIC, "ClusterUnreadable").await;
    harness.patch_spec(TOPIC, json!({ "deletionPolicy": "Retain" }));
    harness.wait_for_deletion(TOPIC).await;
}

#[tokio::test(start_paused = true)]
async fn recreated_topic_is_reported_in_the_status_and_in_one_warning() {
    let mut harness = with_ready_topic("Retain").await;
    let id = topic_id(&harness).await;
    let topics = [TopicRef::Name("orders".to_owned())];
    harness
        .kafka(async move |client| client.delete_topics(&topics).await)
        .await;
    for count in [3, 4] {
        harness.restart_operator().await;
        harness.patch_spec(TOPIC, json!({ "partitions": count }));
        let message = harness.wait_for_reason(TOPIC, "Ready").await;
        assert!(message.contains("was recreated"), "{message}");
    }
    assert_eq!(
        harness.get(TOPIC)["status"]["recreated"]["previousTopicId"],
        json!(id)
    );
    let events = harness
        .list("events")
        .into_iter()
        .map(|path| harness.get(&path));
    let warnings =
        events.filter(|event| event["reason"] == "Recreated" && event["type"] == "Warning");
    assert_eq!(warnings.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn tenant_regains_its_topic_when_the_right_volumes_replace_an_empty_cluster() {
    const FOREIGN: &str = "shop:kafkatopics/orders";
    let harness = Harness::with_broker();
    let cluster = json!({ "replicas": 1, "allowedNamespaces": ["shop"] });
    harness.create_ready_cluster(cluster).await;
    harness.create_dependent(FOREIGN, json!({}));
    harness.wait_for_reason(FOREIGN, "Ready").await;
    let id = json!(topic_id(&harness).await);
    for (previous, reason) in [(&json!("another"), "AdoptionNotAllowed"), (&id, "Ready")] {
        let mut status = harness.get(FOREIGN)["status"].take();
        status["topicId"] = json!("in-the-empty-cluster");
        status["recreated"] =
            json!({ "previousTopicId": previous, "time": "2026-01-01T00:00:00Z" });
        harness.apply_status(FOREIGN, &json!({ "status": status }));
        harness.wait_for_reason(FOREIGN, reason).await;
    }
    let status = &harness.get(FOREIGN)["status"];
    assert_eq!(status["topicId"], id);
    assert!(status["recreated"].is_null(), "{status}");
}

#[tokio::test(start_paused = true)]
async fn setting_can_be_removed_before_the_id_has_reached_the_status() {
    let mut harness = Harness::with_broker();
    harness.allow_warning("Internal Server Error");
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    harness
        .api
        .inject(|request| request.is_status.then_some(SERVER_ERROR));
    harness.create_dependent(TOPIC, json!({ "config": { "retention.ms": 1000 } }));
    harness.run_for_secs(2).await;
    harness.patch_spec(TOPIC, json!({ "config": null }));
    harness.api.clear_faults();
    harness.wait_for_reason(TOPIC, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn failure_to_prepare_a_reassignment_is_reported_and_retried() {
    const DENIED: &str = "lacks permission for this cluster operation";
    let mut harness =
        Harness::with_two_brokers(&["super.users=", "allow.everyone.if.no.acl.found=true"]);
    harness.allow_warning(DENIED);
    harness.create_ready_cluster(json!({ "replicas": 2 })).await;
    harness.create_dependent(TOPIC, json!({ "partitions": 1, "replicas": 1 }));
    harness.wait_for_reason(TOPIC, "Ready").await;

    // Listing reassignments needs Describe on the cluster, and describing the topic does not.
    let acls = [
        (AclOperation::All, AclPermission::Allow),
        (AclOperation::Describe, AclPermission::Deny),
    ]
    .map(|(operation, permission)| AclBinding {
        pattern: ResourcePattern::cluster(),
        entry: AclEntry {
            principal: "User:*".to_owned(),
            host: "*".to_owned(),
            operation,
            permission,
        },
    });
    harness
        .kafka(async move |client| client.create_acls(&acls).await)
        .await;
    harness.patch_spec(TOPIC, json!({ "replicas": 2 }));
    let message = harness.wait_for_reason(TOPIC, "ClusterDoesNotAnswer").await;
    assert!(message.contains(DENIED), "{message}");

    harness
        .kafka(async |client| client.delete_acls(&[AclFilter::ANY]).await)
        .await;
    let has_reassigned = || harness.count_in_log("action=Reassign") > 0;
    harness.wait_until("the reassignment", has_reassigned).await;
}

#[tokio::test(start_paused = true)]
async fn status_explains_settings_without_effect() {
    let harness = with_ready_topic("Retain").await;
    let config = json!({ "flush.ms": 10, "retention.ms": 60_000 });
    harness.patch_spec(TOPIC, json!({ "config": config }));
    assert_eq!(
        harness.wait_for_reason(TOPIC, "Ready").await,
        "the topic matches its spec, but flush.ms has no effect: every record is synced to disk \
         before it is acknowledged"
    );

    for (value, is_ignored) in [("true", true), ("false", false)] {
        let config = json!({ "unclean.leader.election.enable": value });
        harness.patch_spec(TOPIC, json!({ "config": config }));
        let message = harness.wait_for_reason(TOPIC, "Ready").await;
        assert_eq!(message.contains("unclean"), is_ignored, "{message}");
    }
}
