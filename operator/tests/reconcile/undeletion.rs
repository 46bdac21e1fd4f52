//! The operator reports a deleted topic that could come back, and follows its undeletion.

use crate::harness::{CLUSTER, Harness};
use crate::topic::{TOPIC, topic_id};
use millrace_client::admin::TopicRef;
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::uuid;
use serde_json::{Value, json};

const TENANT_TOPIC: &str = "shop:kafkatopics/orders";
/// The operator checks a ready topic every two minutes.
const NEXT_CHECK_SECS: u64 = 180;

fn spec() -> Value {
    json!({ "deletionPolicy": "Delete", "config": { "retention.ms": -1 } })
}

/// Returns the harness and the topic's ID. The record makes the broker keep the deleted topic.
async fn with_a_record_in(path: &str) -> (Harness, String) {
    let harness = Harness::with_broker();
    let cluster = json!({ "replicas": 1, "allowedNamespaces": ["shop"] });
    harness.create_ready_cluster(cluster).await;
    harness.create_dependent(path, spec());
    harness.wait_for_reason(path, "Ready").await;

    harness
        .kafka(async |client| {
            let producer = Producer::new(client, ProducerConfig::default())?;
            let delivery = producer.send(ProducerRecord::new("orders", "paid")).await?;
            delivery.wait().await
        })
        .await;
    let id = topic_id(&harness).await.expect("the topic exists");
    (harness, id)
}

async fn prune_and_apply_again(harness: &Harness, path: &str) {
    harness.delete(path);
    harness.wait_for_deletion(path).await;
    harness.create_dependent(path, spec());
    harness.wait_for_reason(path, "Ready").await;
}

/// Does what `millracectl topic undelete orders --replace` does, and lets the operator notice.
async fn replace_with(harness: &Harness, deleted_id: &str) {
    let deleted = uuid::parse(deleted_id).expect("a topic ID");
    let live_id = topic_id(harness).await.expect("the topic exists");
    let live = uuid::parse(&live_id).expect("a topic ID");
    harness
        .kafka(async move |client| client.undelete_topic(deleted, "orders", Some(live)).await)
        .await;
    harness.run_for_secs(NEXT_CHECK_SECS).await;
}

fn notes_about_kept_topics(harness: &Harness, namespace: &str) -> Vec<String> {
    let paths = harness.list("events").into_iter();
    paths
        .map(|path| harness.get(&format!("{namespace}:{path}")))
        .filter(|event| event["reason"] == "DeletedTopicKept")
        .map(|event| event["note"].as_str().expect("a note").to_owned())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn object_that_is_applied_again_names_the_undeletion_and_then_manages_the_old_topic() {
    let (harness, id) = with_a_record_in(TOPIC).await;
    assert!(notes_about_kept_topics(&harness, "kafka").is_empty());

    prune_and_apply_again(&harness, TOPIC).await;
    assert_ne!(harness.get(TOPIC)["status"]["topicId"], id);
    let notes = notes_about_kept_topics(&harness, "kafka");
    let command = format!("millracectl topic undelete orders --id={id} --replace");
    assert!(
        matches!(&notes[..], [note] if note.ends_with(&command)),
        "{notes:?}"
    );

    replace_with(&harness, &id).await;
    harness.wait_for_reason(TOPIC, "Ready").await;
    assert_eq!(harness.get(TOPIC)["status"]["topicId"], id);
    assert_eq!(topic_id(&harness).await, Some(id));
}

#[tokio::test(start_paused = true)]
async fn topic_that_was_deleted_under_its_object_belongs_to_it_again_after_an_undeletion() {
    for (path, namespace) in [(TOPIC, "kafka"), (TENANT_TOPIC, "shop")] {
        let (harness, id) = with_a_record_in(path).await;
        let topics = [TopicRef::Name("orders".to_owned())];
        harness
            .kafka(async move |client| client.delete_topics(&topics).await)
            .await;
        harness.run_for_secs(NEXT_CHECK_SECS).await;
        assert_eq!(notes_about_kept_topics(&harness, namespace).len(), 1);

        replace_with(&harness, &id).await;
        harness.wait_for_reason(path, "Ready").await;
        let status = &harness.get(path)["status"];
        assert_eq!(status["topicId"], id);
        assert!(status["recreated"].is_null(), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn tenant_needs_a_grant_to_adopt_the_undeleted_topic_of_an_earlier_object() {
    let (harness, id) = with_a_record_in(TENANT_TOPIC).await;
    prune_and_apply_again(&harness, TENANT_TOPIC).await;
    replace_with(&harness, &id).await;
    harness
        .wait_for_reason(TENANT_TOPIC, "AdoptionNotAllowed")
        .await;

    let grants = json!([{ "namespace": "shop", "prefixes": ["orders"], "adoptExisting": true }]);
    harness.patch_spec(
        CLUSTER,
        json!({ "allowedNamespaces": null, "grants": grants }),
    );
    harness.wait_for_reason(TENANT_TOPIC, "Ready").await;
    assert_eq!(harness.get(TENANT_TOPIC)["status"]["topicId"], id);
}
