//! A tenant that writes the status or the finalizers of its own objects gains nothing by it.

use crate::harness::{CLUSTER, Fault, Harness};
use crate::topic::{TOPIC, partitions, topic_id, with_ready_topic};
use crate::user::{USER, passwords_and_acls, with_user};
use axum::http::StatusCode;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use millrace_client::admin::ScramChange;
use millrace_client::security::{Password, ScramMechanism};
use serde_json::{Value, json};

pub const TENANT_USER: &str = "shop:kafkausers/billing";
const DENIED_USER: &str = "bank:kafkausers/billing";
pub const LEDGER: &str = "secrets/events-kafkausers-claims";
const OTHER_CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";
const TENANT_TOPIC: &str = "shop:kafkatopics/orders";

pub async fn with_ready_user(path: &str) -> Harness {
    let harness = with_user(path).await;
    harness.wait_for_reason(path, "Ready").await;
    harness
}

pub fn abandon(harness: &Harness, path: &str) {
    harness.patch(path, json!({ "metadata": { "finalizers": [] } }));
    harness.delete(path);
}

pub fn ledger_with(text: &str) -> Value {
    json!({ "data": { "claims.json": BASE64_STANDARD.encode(text) } })
}

/// Gives the KafkaCluster another ID, and returns the previous one. The operator can no longer
/// write the cluster's status, in which it would correct the ID.
async fn replace_cluster_id(harness: &Harness, id: Value) -> Value {
    harness.api.inject(|request| {
        (request.is_status && request.key.resource == "kafkaclusters")
            .then_some(Fault::Reject(StatusCode::CONFLICT))
    });
    let previous = harness.get(CLUSTER)["status"]["clusterId"].take();
    harness.patch(CLUSTER, json!({ "status": { "clusterId": id } }));
    harness.run_for_secs(1).await;
    harness.resync(TENANT_USER).await;
    previous
}

async fn create_user_in_kafka(harness: &Harness) {
    let changes = [ScramChange::Set {
        mechanism: ScramMechanism::Sha256,
        iterations: 4096,
        password: Password("secret".to_owned()),
    }];
    harness
        .kafka(async move |client| client.alter_scram_credentials("billing", &changes).await)
        .await;
}

fn forge_username(harness: &Harness, path: &str) {
    harness.patch(path, json!({ "status": { "username": "billing" } }));
}

#[tokio::test(start_paused = true)]
async fn forged_username_neither_revokes_nor_adopts_a_user() {
    let mut harness = with_ready_user(USER).await;
    abandon(&harness, USER);
    for (path, reason) in [
        (DENIED_USER, "NotAllowed"),
        (TENANT_USER, "AdoptionNotAllowed"),
    ] {
        harness.create_dependent(path, json!({}));
        harness.wait_for_reason(path, reason).await;
        forge_username(&harness, path);
        harness.restart_operator().await;
        harness.run_for_secs(5).await;
        assert_eq!(passwords_and_acls(&harness).await, (1, 1), "{path}");
        forge_username(&harness, path);
        harness.delete(path);
        harness.wait_for_deletion(path).await;
        assert_eq!(passwords_and_acls(&harness).await, (1, 1), "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn forged_username_does_not_keep_the_owner_from_its_user() {
    let harness = with_user(DENIED_USER).await;
    harness.wait_for_reason(DENIED_USER, "NotAllowed").await;
    forge_username(&harness, DENIED_USER);
    harness.create_dependent(USER, json!({}));
    harness.wait_for_reason(USER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn withdrawn_grant_revokes_a_user_whose_object_no_longer_records_it() {
    let evasions: [fn(&Harness); 3] = [
        |harness| abandon(harness, TENANT_USER),
        |harness| harness.patch_spec(TENANT_USER, json!({ "quotas": "unreadable" })),
        |harness| harness.patch(TENANT_USER, json!({ "status": null })),
    ];
    for evade in evasions {
        let mut harness = with_ready_user(TENANT_USER).await;
        evade(&harness);
        harness.restart_operator().await;
        harness.run_for_secs(20).await;
        assert_eq!(passwords_and_acls(&harness).await, (1, 1));
        harness.patch_spec(CLUSTER, json!({ "grants": [] }));
        harness.run_for_secs(20).await;
        assert_eq!(passwords_and_acls(&harness).await, (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn ownership_from_before_the_upgrade_is_kept() {
    let mut harness = with_ready_user(TENANT_USER).await;
    let metadata = json!({ "creationTimestamp": "2020-01-01T00:00:00Z" });
    harness.patch(TENANT_USER, json!({ "metadata": metadata }));
    harness.delete(LEDGER);
    harness.restart_operator().await;
    harness.wait_for_object(LEDGER).await;
    harness.delete(TENANT_USER);
    harness.wait_for_deletion(TENANT_USER).await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn ownership_that_is_newer_than_a_restored_backup_is_kept() {
    let harness = with_ready_user(TENANT_USER).await;
    let spec = harness.get(CLUSTER)["spec"].take();
    let owners = harness.get(LEDGER)["data"].take();
    harness.delete(CLUSTER);
    harness.wait_for_reason(TENANT_USER, "NoCluster").await;
    harness.patch(LEDGER, ledger_with("{}"));
    harness.create(CLUSTER, spec);
    harness.run_for_secs(20).await;
    assert_eq!(harness.get(TENANT_USER)["status"]["username"], "billing");
    assert_eq!(harness.get(LEDGER)["data"], owners);
}

#[tokio::test(start_paused = true)]
async fn forged_topic_id_neither_adopts_nor_deletes_a_topic() {
    let harness = with_ready_topic("Retain").await;
    let id = topic_id(&harness).await;
    harness.delete(TOPIC);
    harness.patch_spec(CLUSTER, json!({ "allowedNamespaces": ["shop"] }));
    for status in [
        json!({ "topicId": id }),
        json!({ "inheritedTopicId": id }),
        json!({ "recreated": { "previousTopicId": id, "time": "2026-01-01T00:00:00Z" } }),
    ] {
        harness.create_dependent(
            TENANT_TOPIC,
            json!({ "partitions": 5, "deletionPolicy": "Delete" }),
        );
        harness
            .wait_for_reason(TENANT_TOPIC, "AdoptionNotAllowed")
            .await;
        harness.patch(TENANT_TOPIC, json!({ "status": status }));
        harness.run_for_secs(2).await;
        harness.delete(TENANT_TOPIC);
        harness.wait_for_deletion(TENANT_TOPIC).await;
        assert_eq!(partitions(&harness).await, Some(2), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn ownership_of_an_earlier_object_neither_adopts_nor_revokes_a_user() {
    let harness = with_ready_user(TENANT_USER).await;
    abandon(&harness, TENANT_USER);
    harness.create_dependent(TENANT_USER, json!({}));
    harness
        .wait_for_reason(TENANT_USER, "AdoptionNotAllowed")
        .await;
    forge_username(&harness, TENANT_USER);
    harness.run_for_secs(5).await;
    assert_eq!(passwords_and_acls(&harness).await, (1, 1));
    forge_username(&harness, TENANT_USER);
    harness.delete(TENANT_USER);
    harness.wait_for_deletion(TENANT_USER).await;
    assert_eq!(passwords_and_acls(&harness).await, (1, 1));
}

#[tokio::test(start_paused = true)]
async fn ownership_on_a_replaced_cluster_neither_adopts_nor_revokes_a_user() {
    let harness = with_ready_user(TENANT_USER).await;
    replace_cluster_id(&harness, json!(OTHER_CLUSTER_ID)).await;
    harness
        .wait_for_reason(TENANT_USER, "AdoptionNotAllowed")
        .await;
    harness.patch_spec(CLUSTER, json!({ "grants": [] }));
    harness.run_for_secs(20).await;
    assert_eq!(passwords_and_acls(&harness).await, (1, 1));
}

#[tokio::test(start_paused = true)]
async fn ownership_holds_again_when_the_original_volumes_are_restored() {
    let mut harness = with_ready_user(TENANT_USER).await;
    let original = replace_cluster_id(&harness, Value::Null).await;
    harness
        .wait_for_reason(TENANT_USER, "ClusterNotReady")
        .await;
    assert_eq!(harness.get(TENANT_USER)["status"]["username"], "billing");
    replace_cluster_id(&harness, json!(OTHER_CLUSTER_ID)).await;
    harness.restart_operator().await;
    replace_cluster_id(&harness, original).await;
    harness.wait_for_reason(TENANT_USER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn deletion_waits_until_the_cluster_has_found_its_id() {
    let harness = with_ready_user(TENANT_USER).await;
    let original = replace_cluster_id(&harness, Value::Null).await;
    harness.delete(TENANT_USER);
    harness.run_for_secs(5).await;
    harness.patch(CLUSTER, json!({ "status": { "clusterId": original } }));
    harness.wait_for_deletion(TENANT_USER).await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn restored_user_is_adopted_and_then_needs_adopt_existing_no_more() {
    let harness = with_ready_user(TENANT_USER).await;
    let grant = |adopts: bool| {
        let grant = json!({ "namespace": "shop", "prefixes": ["bill"], "adoptExisting": adopts });
        harness.patch_spec(CLUSTER, json!({ "grants": [grant] }));
    };
    let password = || harness.get("shop:secrets/billing")["data"]["password"].take();
    let before = password();
    grant(true);
    harness.restore_from_backup("shop:secrets/billing");
    harness.restore_from_backup(TENANT_USER);
    harness.wait_for_reason(TENANT_USER, "Ready").await;
    assert_eq!(password(), before);
    grant(false);
    harness.delete(TENANT_USER);
    harness.wait_for_deletion(TENANT_USER).await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn config_map_that_a_jobs_pod_creates_revokes_no_user() {
    let mut harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 1 })).await;
    create_user_in_kafka(&harness).await;
    let id = harness.get(CLUSTER)["status"]["clusterId"].take();
    let key = format!("{}/billing", id.as_str().expect("an ID"));
    let owners = json!({ "billing": "shop", key: "shop/uid" }).to_string();
    harness.create_object(
        "configmaps/events-kafkausers-claims",
        json!({ "data": { "claims.json": owners } }),
    );
    harness.restart_operator().await;
    harness.run_for_secs(20).await;
    assert_eq!(passwords_and_acls(&harness).await, (1, 0));
}

#[tokio::test(start_paused = true)]
async fn malformed_ledger_is_explained_in_the_status_and_the_log() {
    let mut harness = with_ready_user(TENANT_USER).await;
    harness.allow_warning("restore that Secret from a backup");
    let valid = harness.get(LEDGER)["data"].take();
    harness.patch(LEDGER, ledger_with("[]"));
    harness.restart_operator().await;
    let message = harness.wait_for_reason(TENANT_USER, "Failing").await;
    assert!(
        message.contains("claims.json in Secret kafka/events-kafkausers-claims"),
        "{message}"
    );
    harness.patch(LEDGER, json!({ "data": valid }));
    harness.wait_for_reason(TENANT_USER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn failed_revocation_is_a_warning() {
    const WARNING: &str = "cannot revoke abandoned users";
    let mut harness = with_ready_user(TENANT_USER).await;
    harness.allow_warning(WARNING);
    abandon(&harness, TENANT_USER);
    harness.restart_operator_without_broker().await;
    harness.patch_spec(CLUSTER, json!({ "grants": [] }));
    harness
        .wait_until("the warning", || harness.count_in_log(WARNING) > 0)
        .await;
}

#[tokio::test(start_paused = true)]
async fn changes_to_a_large_ledger_are_written_together() {
    const TOPIC_LEDGER: &str = "secrets/events-kafkatopics-claims";
    const TOPICS: usize = 28;
    let harness = Harness::with_broker();
    let others = (0..10_000).map(|id| (format!("{id:022}"), json!("bank")));
    let others = Value::from_iter(others).to_string();
    harness.create_object(TOPIC_LEDGER, ledger_with(&others));
    let cluster = json!({ "replicas": 1, "allowedNamespaces": ["shop"] });
    harness.create_ready_cluster(cluster).await;
    let paths = Vec::from_iter((0..TOPICS).map(|index| format!("shop:kafkatopics/t{index}")));
    for path in &paths {
        harness.create_dependent(path, json!({}));
    }
    for path in &paths {
        harness.wait_for_reason(path, "Ready").await;
        let ledger = harness.get(TOPIC_LEDGER);
        let topic = harness.get(path);
        let encoded = ledger["data"]["claims.json"].as_str().expect("text");
        let stored = String::from_utf8(BASE64_STANDARD.decode(encoded).expect("base64"));
        let id = topic["status"]["topicId"].as_str().expect("an ID");
        assert!(stored.expect("UTF-8").contains(id), "{path}");
    }
    let mut writes = harness.api.take_writes();
    writes.retain(|write| write.ends_with(TOPIC_LEDGER));
    assert!(writes.len() <= TOPICS / 4, "{writes:?}");
}
