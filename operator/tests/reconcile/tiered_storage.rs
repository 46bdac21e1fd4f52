//! A KafkaCluster's bucket: its credentials, and the conditions for access and for a restore.

use crate::harness::{CLUSTER, FAILING_IP, Harness, STATEFUL_SET};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

const URL: &str = "s3://archive/kafka";
const SECRET: &str = "secrets/s3";
const COPY: &str = "secrets/events-broker-env";
const POD: &str = "pods/events-broker-0";
const KEY: &str = "AWS_SECRET_ACCESS_KEY";
const OLD_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";
const ACCESS: &str = "TieredStorageReady";

fn start() -> Harness {
    let harness = Harness::with_broker();
    let approval =
        json!({ "restartable": [0, 1, 2], "restartableAlone": [0, 1, 2], "metadataLeader": 0 });
    harness.admin.set("/restart-impact", Ok(approval));
    harness
}

fn spec_with_secret() -> Value {
    json!({ "replicas": 1, "tieredStorage": { "url": URL, "credentialsRef": { "name": "s3" } } })
}

fn secret(key: &str, value: &str) -> Value {
    json!({ "data": { key: STANDARD.encode(value) } })
}

/// Returns the entries of the operator's copy, without the versions in their keys.
fn copied_variables(harness: &Harness) -> Value {
    let data = harness.get(COPY)["data"].take();
    let entries = data.as_object().expect("a map").iter();
    entries
        .map(|(key, value)| (key.split('.').next().unwrap_or(key), value.clone()))
        .collect()
}

fn report(healthy: &[i32]) -> Value {
    json!({ "healthy": healthy, "problems": [], "restoringPartitions": 0, "restore": null })
}

/// Waits until a condition has this status, and returns its message.
async fn wait_for_condition(harness: &Harness, kind: &str, status: &str) -> String {
    let condition = || {
        let all = harness.get(CLUSTER)["status"]["conditions"].take();
        let found = all
            .as_array()
            .into_iter()
            .flatten()
            .find(|condition| condition["type"] == kind);
        found.cloned().unwrap_or_default()
    };
    let what = format!("{kind}={status}");
    harness
        .wait_until(&what, || condition()["status"] == status)
        .await;
    let message = condition()["message"].take();
    message.as_str().expect("a message").to_owned()
}

/// Waits until the operator has deleted the pod, and replaces it.
async fn wait_for_restart(harness: &Harness) {
    harness.wait_for_reason(CLUSTER, "Restarting").await;
    harness.run_for_secs(1).await;
    harness.sync_stateful_set();
    harness.wait_for_deletion(POD).await;
    harness.sync_stateful_set();
    harness.wait_for_reason(CLUSTER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn brokers_wait_for_the_secret_and_get_only_its_cloud_variables() {
    let harness = start();
    harness.create(CLUSTER, spec_with_secret());
    let message = harness.wait_for_reason(CLUSTER, "Rejected").await;
    assert!(message.contains("Secret s3 does not exist"), "{message}");
    harness.create_object(SECRET, secret("LD_PRELOAD", "/evil.so"));
    harness.run_for_secs(20).await;
    let message = harness.wait_for_reason(CLUSTER, "Rejected").await;
    assert!(message.contains("no key starts with"), "{message}");
    assert!(!harness.exists(STATEFUL_SET));

    harness.patch(SECRET, secret(KEY, "first"));
    harness.wait_for_object(STATEFUL_SET).await;
    assert_eq!(copied_variables(&harness), secret(KEY, "first")["data"]);
    let template = harness.get(STATEFUL_SET)["spec"]["template"].to_string();
    assert!(template.contains(KEY) && !template.contains("LD_PRELOAD"));
}

#[tokio::test(start_paused = true)]
async fn changed_secret_restarts_the_brokers_and_a_deleted_one_does_not() {
    let harness = start();
    harness.create_object(SECRET, secret(KEY, "first"));
    harness.create_ready_cluster(spec_with_secret()).await;
    harness.run_for_secs(5).await;
    harness.patch(SECRET, secret("unrelated", "value"));
    harness.assert_no_writes_for_secs(40).await;

    harness.patch(SECRET, secret(KEY, "second"));
    wait_for_restart(&harness).await;

    let template = harness.get(STATEFUL_SET)["spec"]["template"].take();
    harness.delete(SECRET);
    harness.wait_for_reason(CLUSTER, "Rejected").await;
    harness.run_for_secs(5).await;
    assert!(harness.exists(POD));
    assert_eq!(harness.get(STATEFUL_SET)["spec"]["template"], template);
    assert_eq!(copied_variables(&harness), secret(KEY, "second")["data"]);
}

#[tokio::test(start_paused = true)]
async fn switch_to_workload_identity_restarts_the_brokers_and_erases_the_copy() {
    const ROLE: &str = "eks.amazonaws.com/role-arn";
    let harness = start();
    harness.create_object(SECRET, secret(KEY, "first"));
    harness.create_ready_cluster(spec_with_secret()).await;
    let change = json!({ "credentialsRef": null, "serviceAccountAnnotations": { ROLE: "kafka" } });
    harness.patch_spec(CLUSTER, json!({ "tieredStorage": change }));
    wait_for_restart(&harness).await;
    let account = harness.get("serviceaccounts/events");
    assert_eq!(account["metadata"]["annotations"][ROLE], "kafka");
    assert!(harness.get(COPY)["data"][KEY].is_null());
}

#[tokio::test(start_paused = true)]
async fn bucket_is_healthy_only_while_every_broker_reports_so() {
    let harness = start();
    let spec = json!({ "tieredStorage": { "url": URL } });
    harness.create_ready_cluster(spec).await;
    wait_for_condition(&harness, ACCESS, "Unknown").await;
    harness.admin.set_remote_storage(report(&[0, 1, 2]));
    wait_for_condition(&harness, ACCESS, "True").await;
    harness.run_for_secs(5).await;
    harness.assert_no_writes_for_secs(40).await;

    harness.admin.set_remote_storage(report(&[0, 2]));
    let message = wait_for_condition(&harness, ACCESS, "Unknown").await;
    assert!(message.ends_with("from broker 1"), "{message}");

    let mut denied = report(&[0, 2]);
    denied["problems"] = json!([{ "broker": 1, "reason": "access denied" }]);
    harness.admin.set_remote_storage(denied);
    let message = wait_for_condition(&harness, ACCESS, "False").await;
    assert_eq!(message, format!("broker 1 cannot use {URL}: access denied"));
    harness.wait_for_reason(CLUSTER, "Ready").await;
    harness.run_for_secs(1).await;
    let paths = harness.list("events");
    let mut events = paths.iter().map(|path| harness.get(path));
    assert!(
        events.any(|event| event["reason"] == "BucketInaccessible" && event["type"] == "Warning")
    );

    harness.admin.set_remote_storage(report(&[0, 1, 2]));
    wait_for_condition(&harness, ACCESS, "True").await;
    harness.admin.set("/cluster-health", Err(503));
    wait_for_condition(&harness, ACCESS, "Unknown").await;
}

#[tokio::test(start_paused = true)]
async fn backup_is_current_only_with_a_recent_point_that_has_the_listed_topics() {
    let harness = start();
    let set_points = |patterns: &[&str], problem: Option<&str>| {
        let mut report = report(&[0, 1, 2]);
        report["restorePoints"] = json!({
            "newestCompleteMs": 1_800_000_000_000_i64,
            "topicPatterns": patterns,
            "isOverdue": problem.is_some(),
            "problem": problem,
        });
        harness.admin.set_remote_storage(report);
    };
    set_points(&[], None);
    let config = json!({ "millrace.remote.storage.backup.topics": "*" });
    let spec = json!({ "config": config, "tieredStorage": { "url": URL } });
    harness.create_ready_cluster(spec).await;
    wait_for_condition(&harness, ACCESS, "True").await;
    wait_for_condition(&harness, "BackedUp", "Unknown").await;

    set_points(&["*"], None);
    wait_for_condition(&harness, "BackedUp", "True").await;
    set_points(&["*"], Some("access denied"));
    let message = wait_for_condition(&harness, "BackedUp", "False").await;
    assert!(message.ends_with("access denied"), "{message}");

    // The time is needed most when the brokers are gone.
    harness.admin.set("/cluster-health", Err(503));
    wait_for_condition(&harness, "BackedUp", "Unknown").await;
    let time = harness.get(CLUSTER)["status"]["lastRestorePoint"].take();
    assert_eq!(time, "2027-01-15T08:00:00.000Z");
}

#[tokio::test(start_paused = true)]
async fn cluster_is_ready_only_after_its_restore_and_then_stays_restored() {
    let harness = start();
    let set_remaining = |partitions: usize| {
        let mut report = report(&[0]);
        report["restoringPartitions"] = json!(partitions);
        report["restore"] = restore(OLD_ID, true);
        harness.admin.set_remote_storage(report);
    };
    set_remaining(7);
    let tiered = json!({ "url": URL, "restoreFrom": { "clusterId": OLD_ID } });
    harness.create(CLUSTER, json!({ "replicas": 1, "tieredStorage": tiered }));
    harness.wait_for_object(STATEFUL_SET).await;
    wait_for_condition(&harness, "Restored", "Unknown").await;
    harness.sync_stateful_set();
    let message = harness.wait_for_reason(CLUSTER, "Restoring").await;
    assert!(message.contains("7 partition(s) to go"), "{message}");

    set_remaining(0);
    let message = wait_for_condition(&harness, "Restored", "True").await;
    assert_eq!(message, format!("restored from {OLD_ID}: 2 topics"));
    harness.wait_for_reason(CLUSTER, "Ready").await;
    harness.run_for_secs(5).await;
    // A later restore of a single topic has nothing to do with `restoreFrom`.
    set_remaining(1);
    harness.assert_no_writes_for_secs(40).await;

    // The cluster has lost its volumes, and is restored again.
    let mut second = report(&[0]);
    (second["restore"], second["restoringPartitions"]) = (restore(OLD_ID, true), json!(7));
    second["restore"]["summary"] = json!("2 topics, again");
    second["problems"] = json!([{ "broker": 0, "reason": "an object is lost" }]);
    harness.admin.set_remote_storage(second);
    let message = wait_for_condition(&harness, "Restored", "False").await;
    assert!(message.ends_with("an object is lost"), "{message}");
    harness.patch_spec(CLUSTER, json!({ "tieredStorage": { "restoreFrom": null } }));
    harness.run_for_secs(40).await;
    harness.admin.set("/cluster-health", Err(503));
    harness.run_for_secs(40).await;
    wait_for_condition(&harness, "Restored", "False").await;
}

fn restore(source: &str, is_complete: bool) -> serde_json::Value {
    json!({ "source": source, "isComplete": is_complete, "summary": "2 topics" })
}

#[tokio::test(start_paused = true)]
async fn cluster_is_not_ready_with_another_restore_or_an_abandoned_one() {
    let harness = start();
    let tiered = json!({ "url": URL, "restoreFrom": { "clusterId": OLD_ID } });
    harness.create(CLUSTER, json!({ "replicas": 1, "tieredStorage": tiered }));
    let set_restore = |restore| {
        let mut report = report(&[0]);
        report["restore"] = restore;
        harness.admin.set_remote_storage(report);
    };
    set_restore(restore("other-id", true));
    harness.wait_for_object(STATEFUL_SET).await;
    harness.sync_stateful_set();
    harness.wait_for_reason(CLUSTER, "OtherSource").await;
    let message = wait_for_condition(&harness, "Stalled", "True").await;
    assert!(message.contains("remove restoreFrom to keep"), "{message}");

    set_restore(restore(OLD_ID, false));
    harness.patch_spec(CLUSTER, json!({ "tieredStorage": { "restoreFrom": null } }));
    harness.run_for_secs(40).await;
    let message = wait_for_condition(&harness, "Restored", "False").await;
    assert!(message.contains("`millrace restore`"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn failure_of_a_restore_is_shown_whichever_broker_knows_it() {
    let harness = start();
    let tiered = json!({ "url": URL, "restoreFrom": { "clusterId": OLD_ID } });
    harness.create(CLUSTER, json!({ "replicas": 3, "tieredStorage": tiered }));
    harness.wait_for_object(STATEFUL_SET).await;
    harness.sync_stateful_set();
    for id in 0..3 {
        let mut status = json!({ "conditions": [{ "type": "Ready", "status": "False" }] });
        status["containerStatuses"] = json!([{ "name": "broker", "state": { "running": {} } }]);
        if id == 2 {
            status["podIP"] = json!(FAILING_IP);
        }
        harness.patch(
            &format!("pods/events-broker-{id}"),
            json!({ "status": status }),
        );
    }
    harness.run_for_secs(60).await;
    let message = wait_for_condition(&harness, "Ready", "False").await;
    assert!(message.contains("broker 2: starting"), "{message}");
    assert!(message.contains("a fault"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn volumes_that_were_never_restored_are_reported_until_restore_from_is_removed() {
    let harness = start();
    harness.admin.set_remote_storage(report(&[0]));
    let tiered = json!({ "url": URL, "restoreFrom": { "clusterId": OLD_ID } });
    harness.create(CLUSTER, json!({ "replicas": 1, "tieredStorage": tiered }));
    harness.wait_for_object(STATEFUL_SET).await;
    harness.sync_stateful_set();
    harness.wait_for_reason(CLUSTER, "NotRestored").await;
    wait_for_condition(&harness, "Restored", "False").await;

    harness.patch_spec(CLUSTER, json!({ "tieredStorage": { "restoreFrom": null } }));
    harness.run_for_secs(5).await;
    let conditions = harness.get(CLUSTER)["status"]["conditions"].to_string();
    assert!(!conditions.contains("Restored"), "{conditions}");
}
