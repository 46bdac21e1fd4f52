//! A tenant that writes the status or the finalizers of its own objects gains nothing by it.

use crate::harness::{CLUSTER, Harness};
use crate::topic::{TOPIC, partitions, topic_id, with_ready_topic};
use crate::user::{USER, passwords_and_acls, with_user};
use serde_json::json;

const TENANT_USER: &str = "shop:kafkausers/billing";
const DENIED_USER: &str = "bank:kafkausers/billing";
const LEDGER: &str = "configmaps/events-kafkausers-claims";
const TENANT_TOPIC: &str = "shop:kafkatopics/orders";

async fn with_ready_user(path: &str) -> Harness {
    let harness = with_user(path).await;
    harness.wait_for_reason(path, "Ready").await;
    harness
}

fn abandon(harness: &Harness, path: &str) {
    harness.patch(path, json!({ "metadata": { "finalizers": [] } }));
    harness.delete(path);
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
async fn withdrawn_grant_revokes_a_user_whose_object_no_longer_claims_it() {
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
async fn claim_from_before_the_upgrade_is_kept() {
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
async fn claim_that_is_newer_than_a_restored_backup_is_kept() {
    let harness = with_ready_user(TENANT_USER).await;
    let (spec, claims) = (
        harness.get(CLUSTER)["spec"].take(),
        harness.get(LEDGER)["data"].take(),
    );
    harness.delete(CLUSTER);
    harness.wait_for_reason(TENANT_USER, "NoCluster").await;
    harness.patch(LEDGER, json!({ "data": { "claims.json": "{}" } }));
    harness.create(CLUSTER, spec);
    harness.run_for_secs(20).await;
    assert_eq!(harness.get(TENANT_USER)["status"]["username"], "billing");
    assert_eq!(harness.get(LEDGER)["data"], claims);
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
