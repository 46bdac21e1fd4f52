//! KafkaUsers, their Secrets, and the credentials and ACLs that result on a real broker.

use crate::harness::{CLUSTER, Harness, SERVER_ERROR, ready_condition};
use crate::topic::TOPIC;
use millrace_client::admin::AclFilter;
use serde_json::json;

pub const USER: &str = "kafkausers/billing";
pub const SECRET: &str = "secrets/billing";

/// Creates a cluster and a user with one ACL, which the operator has not seen yet.
pub async fn with_user(path: &str) -> Harness {
    let harness = Harness::with_broker();
    let authentication = json!({ "type": "scram-sha-512" });
    let cluster = json!({
        "replicas": 1,
        "listeners": [{ "name": "clients", "port": 9092, "authentication": authentication }],
        "authorization": { "type": "simple" },
        "grants": [{ "namespace": "shop", "prefixes": ["bill"] }],
    });
    harness.create_ready_cluster(cluster).await;
    let acl = json!({ "resource": { "type": "topic", "name": "bills" }, "operations": ["Read"] });
    harness.create_dependent(path, json!({ "authorization": { "acls": [acl] } }));
    harness
}

/// Returns the numbers of users with a password, and of ACLs, on the broker.
pub async fn passwords_and_acls(harness: &Harness) -> (usize, usize) {
    harness
        .kafka(async |client| {
            let users = client.describe_scram_credentials(&[]).await?;
            let acls = client.describe_acls(&AclFilter::ANY).await?;
            Ok((users.len(), acls.len()))
        })
        .await
}

#[tokio::test(start_paused = true)]
async fn password_changes_only_when_it_is_rotated() {
    let mut harness = with_user(USER).await;
    harness.wait_for_reason(USER, "Ready").await;
    assert_eq!(harness.owned_by(USER), [SECRET]);
    assert_eq!(passwords_and_acls(&harness).await, (1, 1));
    harness.assert_no_writes_for_secs(5).await;
    let secret = harness.get(SECRET);
    harness.restart_operator().await;
    harness.run_for_secs(2).await;
    assert_eq!(harness.get(SECRET), secret);

    harness.patch_spec(USER, json!({ "authentication": { "rotation": 1 } }));
    harness.wait_for_reason(USER, "Ready").await;
    assert_ne!(
        harness.get(SECRET)["data"]["password"],
        secret["data"]["password"]
    );
}

#[tokio::test(start_paused = true)]
async fn deletion_waits_until_the_brokers_have_revoked_the_user() {
    let mut harness = with_user(USER).await;
    harness.wait_for_reason(USER, "Ready").await;
    harness.restart_operator_without_broker().await;
    harness.delete(USER);
    harness.wait_for_reason(USER, "ClusterDoesNotAnswer").await;
    harness.restart_operator().await;
    harness.wait_for_deletion(USER).await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn user_of_a_deleted_cluster_can_be_deleted() {
    let harness = with_user(USER).await;
    harness.wait_for_reason(USER, "Ready").await;
    harness.delete(CLUSTER);
    harness.wait_for_reason(USER, "NoCluster").await;
    harness.delete(USER);
    harness.wait_for_deletion(USER).await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_granted_until_the_status_records_the_user() {
    let mut harness = with_user(USER).await;
    harness.allow_warning("Internal Server Error");
    harness
        .api
        .inject(|request| request.is_status.then_some(SERVER_ERROR));
    harness.run_for_secs(3).await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
    harness.api.clear_faults();
    harness.wait_for_reason(USER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn withdrawn_grant_revokes_the_user() {
    const FOREIGN: &str = "shop:kafkausers/billing";
    let harness = with_user(FOREIGN).await;
    harness.wait_for_reason(FOREIGN, "Ready").await;
    harness.patch_spec(CLUSTER, json!({ "grants": [] }));
    harness.wait_for_reason(FOREIGN, "NotAllowed").await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn withdrawn_grant_revokes_an_invalid_user() {
    const FOREIGN: &str = "shop:kafkausers/billing";
    let harness = with_user(FOREIGN).await;
    harness.wait_for_reason(FOREIGN, "Ready").await;
    harness.patch_spec(FOREIGN, json!({ "authentication": { "rotation": -1 } }));
    harness.wait_for_reason(FOREIGN, "Invalid").await;
    harness.patch_spec(CLUSTER, json!({ "grants": [] }));
    harness.wait_for_reason(FOREIGN, "NotAllowed").await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn password_counts_as_applied_only_to_the_cluster_that_received_it() {
    let harness = with_user(USER).await;
    harness.wait_for_reason(USER, "Ready").await;
    let cluster = harness.get(CLUSTER);
    let secret = harness.get(SECRET);
    let parts = [
        &cluster["metadata"]["uid"],
        &cluster["status"]["clusterId"],
        &secret["metadata"]["resourceVersion"],
    ];
    let version = parts.map(|part| part.as_str().expect("a string")).join("/");
    assert_eq!(harness.get(USER)["status"]["appliedSecretVersion"], version);
}

#[tokio::test(start_paused = true)]
async fn user_neither_overwrites_nor_copies_the_secrets_of_others() {
    let harness = with_user(USER).await;
    harness.create_object(SECRET, json!({}));
    let foreign = harness.get(SECRET);
    harness.wait_for_reason(USER, "InvalidSecret").await;
    assert_eq!(harness.get(SECRET), foreign);

    harness.delete(SECRET);
    for (name, problem) in [
        ("missing", "does not exist"),
        ("events-peers", "manages it"),
    ] {
        let source = json!({ "valueFrom": { "secretKeyRef": { "name": name, "key": "secret" } } });
        harness.patch_spec(USER, json!({ "authentication": { "password": source } }));
        let message = harness.wait_for_reason(USER, "InvalidSecret").await;
        assert!(message.contains(problem), "{message}");
        assert!(!harness.exists(SECRET));
    }
}

#[tokio::test(start_paused = true)]
async fn deletion_waits_for_an_unreadable_cluster() {
    let harness = with_user(USER).await;
    harness.wait_for_reason(USER, "Ready").await;
    harness.patch_spec(CLUSTER, json!({ "replicas": "one" }));
    harness.delete(USER);
    harness.run_for_secs(1).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 1 }));
    harness.wait_for_deletion(USER).await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn removed_password_is_revoked_even_if_the_secret_is_unusable() {
    let harness = with_user(USER).await;
    harness.wait_for_reason(USER, "Ready").await;
    harness.delete(SECRET);
    harness.create_object(SECRET, json!({}));
    harness.patch_spec(USER, json!({ "authentication": { "type": "oauth" } }));
    harness.wait_for_reason(USER, "InvalidSecret").await;
    assert_eq!(passwords_and_acls(&harness).await, (0, 1));
}

#[tokio::test(start_paused = true)]
async fn users_and_topics_are_reconciled_while_the_cluster_is_not_ready() {
    let harness = with_user(USER).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 2 }));
    let is_unready = || ready_condition(&harness.get(CLUSTER)["status"])["status"] == "False";
    harness.wait_until("a missing broker", is_unready).await;
    harness.patch_spec(USER, json!({ "authorization": null }));
    harness.create_dependent(TOPIC, json!({ "replicas": 1 }));
    harness.wait_for_reason(USER, "Ready").await;
    harness.wait_for_reason(TOPIC, "Ready").await;
    assert!(is_unready());
}

#[tokio::test(start_paused = true)]
async fn tenant_gets_the_name_of_a_removed_super_user_only_after_the_restart() {
    const FOREIGN: &str = "shop:kafkausers/billing";
    const POD: &str = "pods/events-broker-0";
    let harness = Harness::with_broker();
    let authentication = json!({ "type": "scram-sha-512" });
    let cluster = json!({
        "replicas": 1,
        "listeners": [{ "name": "clients", "port": 9092, "authentication": authentication }],
        "authorization": { "superUsers": ["billing"] },
        "grants": [{ "namespace": "shop", "prefixes": ["bill"] }],
    });
    harness.create_ready_cluster(cluster).await;
    harness.create_dependent(FOREIGN, json!({}));
    harness.wait_for_reason(FOREIGN, "NotAllowed").await;
    harness.patch(
        POD,
        json!({ "metadata": { "finalizers": ["example.com/hold"] } }),
    );
    harness.patch_spec(CLUSTER, json!({ "authorization": { "superUsers": [] } }));
    harness.run_for_secs(5).await;
    harness.wait_for_reason(FOREIGN, "NotAllowed").await;
    assert!(!harness.exists("shop:secrets/billing"));

    harness.delete(POD);
    harness.patch(POD, json!({ "metadata": { "finalizers": [] } }));
    harness.sync_stateful_set();
    harness.wait_for_reason(FOREIGN, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn password_is_set_again_only_if_it_has_changed() {
    let harness = with_user(USER).await;
    harness.wait_for_reason(USER, "Ready").await;
    let template = json!({ "secret": { "metadata": { "labels": { "team": "data" } } } });
    for (change, updates) in [
        (json!({ "template": template }), 1),
        (json!({ "authentication": { "rotation": 1 } }), 2),
    ] {
        harness.patch_spec(USER, change);
        harness.api.stall_watches("kafkausers");
        harness.run_for_secs(2).await;
        harness.api.resume_watches();
        harness.wait_for_reason(USER, "Ready").await;
        assert_eq!(
            harness.count_in_log("updated the SCRAM credentials"),
            updates
        );
    }
}
