//! The feature level is held after an upgrade, and an image that lacks it reaches no broker.

use crate::harness::{CLUSTER, Harness, STATEFUL_SET, supports_level};
use jiff::{SignedDuration, Timestamp};
use millrace_client::admin::UpgradeType;
use millrace_client::wire::features::MILLRACE_VERSION;
use serde_json::{Value, json};
use std::process::Command;

const BASE_LEVEL: i16 = MILLRACE_VERSION.max;
const TEST_LEVEL: i16 = BASE_LEVEL + 1;
const POD: &str = "pods/events-broker-0";

/// Runs a test in a child process whose broker supports `TEST_LEVEL`. Returns false in that child.
fn ran_with_test_level(test: &str) -> bool {
    const VARIABLE: &str = "MILLRACE_TEST_LEVEL";
    if std::env::var_os(VARIABLE).is_some() {
        return false;
    }
    let child = Command::new(std::env::current_exe().expect("the path of the test binary"))
        .args(["--exact", &format!("upgrade::{test}")])
        .env(VARIABLE, "1")
        .output()
        .expect("the test binary runs");
    let output = String::from_utf8_lossy(&child.stdout);
    assert!(output.contains("ok. 1 passed"), "{output}");
    true
}

/// Starts one broker with the image `old`, which lacks `TEST_LEVEL`. Restarts are approved.
async fn with_old_image() -> Harness {
    let harness = Harness::with_broker();
    let approval = json!({ "restartable": [0], "restartableAlone": [0], "metadataLeader": 0 });
    harness.admin.set("/restart-impact", Ok(approval));
    set_check(&harness, "old", supports_level(BASE_LEVEL));
    let template = json!({ "pod": { "metadata": { "labels": { "team": "data" } } } });
    let spec = json!({ "replicas": 1, "image": "old", "template": template });
    harness.create_ready_cluster(spec).await;
    harness
}

fn set_check(harness: &Harness, image: &'static str, state: Value) {
    harness.api.lock().image_checks.states.insert(image, state);
}

/// Changes the image, and waits until the pod has been replaced.
async fn change_image(harness: &Harness, image: &str) {
    harness.patch_spec(CLUSTER, json!({ "image": image }));
    let has_image = || {
        harness.sync_stateful_set();
        harness.get(POD)["spec"]["containers"][0]["image"] == image
    };
    harness.wait_until("the new image", has_image).await;
}

fn status(harness: &Harness) -> Value {
    harness.get(CLUSTER)["status"]["upgrade"].take()
}

async fn assert_level(harness: &Harness, expected: i16) {
    let features = harness
        .kafka(async |client| client.describe_features().await)
        .await;
    let finalized = features.by_name[MILLRACE_VERSION.name].finalized;
    assert_eq!(finalized, Some(expected));
    assert_eq!(status(harness)["featureLevel"], expected);
}

/// Moves the conditions' transitions into the past, because the wall clock cannot be advanced.
fn backdate_conditions(harness: &Harness, minutes: i64) {
    let time = Timestamp::now() - SignedDuration::from_mins(minutes);
    let mut status = harness.get(CLUSTER)["status"].take();
    for condition in status["conditions"].as_array_mut().expect("a list") {
        condition["lastTransitionTime"] = json!(format!("{time:.0}"));
    }
    harness.apply_status(CLUSTER, &json!({ "status": status }));
}

#[tokio::test(start_paused = true)]
async fn level_is_held_until_requested_and_healthy() {
    if ran_with_test_level("level_is_held_until_requested_and_healthy") {
        return;
    }
    let harness = with_old_image().await;
    change_image(&harness, "new").await;
    let message = harness.wait_for_reason(CLUSTER, "Ready").await;
    harness.run_for_secs(5).await;
    assert_level(&harness, BASE_LEVEL).await;
    assert!(message.contains("a rollback is possible"), "{message}");
    assert_eq!(status(&harness)["rollbackImage"], "old");

    let request = |level: i16| {
        harness.patch_spec(CLUSTER, json!({ "upgrade": { "featureLevel": level } }));
    };
    request(TEST_LEVEL + 1);
    harness.wait_for_reason(CLUSTER, "Rejected").await;

    harness.admin.set_partitions("offline", &[0]);
    harness.wait_for_reason(CLUSTER, "PartitionsOffline").await;
    request(TEST_LEVEL);
    harness.run_for_secs(5).await;
    assert_level(&harness, BASE_LEVEL).await;

    harness.admin.set_partitions("offline", &[]);
    harness.wait_for_reason(CLUSTER, "Ready").await;
    assert_level(&harness, TEST_LEVEL).await;
    assert_eq!(status(&harness)["rollbackImage"], Value::Null);

    request(BASE_LEVEL);
    let message = harness.wait_for_reason(CLUSTER, "Ready").await;
    assert!(message.contains("cannot be lowered"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn delay_restarts_with_an_outage_but_not_with_the_operator() {
    if ran_with_test_level("delay_restarts_with_an_outage_but_not_with_the_operator") {
        return;
    }
    let mut harness = with_old_image().await;
    backdate_conditions(&harness, 61);
    harness.admin.set_partitions("offline", &[0]);
    harness.run_for_secs(2).await;
    let delay = json!({ "upgrade": { "finalizeAfterSeconds": 3600 } });
    harness.patch_spec(CLUSTER, delay);
    harness.wait_for_reason(CLUSTER, "PartitionsOffline").await;
    harness.admin.set_partitions("offline", &[]);
    harness.wait_for_reason(CLUSTER, "Ready").await;
    harness.run_for_secs(5).await;
    assert_level(&harness, BASE_LEVEL).await;
    assert!(status(&harness)["finalizesAt"].is_string());

    harness.restart_operator().await;
    harness.assert_no_writes_for_secs(20).await;
    backdate_conditions(&harness, 61);
    harness.run_for_secs(20).await;
    assert_level(&harness, TEST_LEVEL).await;
    assert_eq!(status(&harness)["finalizesAt"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn downgrade_is_refused_even_after_finalizing_by_hand() {
    if ran_with_test_level("downgrade_is_refused_even_after_finalizing_by_hand") {
        return;
    }
    let mut harness = with_old_image().await;
    change_image(&harness, "new").await;
    harness.wait_for_reason(CLUSTER, "Ready").await;
    harness.run_for_secs(5).await;
    let levels = [(MILLRACE_VERSION.name.to_owned(), TEST_LEVEL)].into();
    harness
        .kafka(async move |client| {
            client
                .update_features(&levels, UpgradeType::Upgrade, false)
                .await
        })
        .await;

    // The other changes of a reverted commit wait with its image.
    let before = [STATEFUL_SET, POD].map(|path| harness.get(path));
    let config = json!({ "socket.request.max.bytes": 50_000_000 });
    harness.patch_spec(CLUSTER, json!({ "image": "old", "config": config }));
    let message = harness.wait_for_reason(CLUSTER, "ImageRefused").await;
    assert!(message.contains("set spec.image to new"), "{message}");
    harness.run_for_secs(5).await;
    harness.restart_operator().await;
    harness.assert_no_writes_for_secs(20).await;
    assert_eq!([STATEFUL_SET, POD].map(|path| harness.get(path)), before);
    assert_eq!(harness.list("jobs"), [""; 0]);
    let budget = harness.get("poddisruptionbudgets/events");
    assert_eq!(budget["spec"]["maxUnavailable"], 1);

    harness.patch_spec(CLUSTER, json!({ "image": "new", "config": null }));
    harness.wait_for_reason(CLUSTER, "Ready").await;
    assert_eq!(status(&harness)["refusedImage"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn image_with_unknown_levels_reaches_no_broker_unless_the_check_is_skipped() {
    let harness = with_old_image().await;
    let before = harness.get(STATEFUL_SET);
    let missing = json!({ "waiting": { "reason": "ErrImagePull", "message": "no such tag" } });
    let silent = json!({ "terminated": { "exitCode": 0 } });
    for (image, state, reason, cause) in [
        ("missing", missing, "ImageCheckFailed", "no such tag"),
        ("silent", silent, "ImageCheckFailed", "reported no levels"),
        ("slow", Value::Null, "CheckingImage", "image slow"),
    ] {
        set_check(&harness, image, state);
        harness.patch_spec(CLUSTER, json!({ "image": image }));
        let message = harness.wait_for_reason(CLUSTER, reason).await;
        assert!(message.contains(cause), "{message}");
        // The event is written after the status.
        harness.run_for_secs(1).await;
        harness.assert_no_writes_for_secs(5).await;
        assert_eq!(harness.get(STATEFUL_SET), before);
        assert_eq!(harness.list("jobs").len(), 1);
    }

    harness.patch_spec(CLUSTER, json!({ "upgrade": { "skipImageCheck": true } }));
    change_image(&harness, "slow").await;
    assert_eq!(harness.list("jobs"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn rollback_needs_neither_a_job_nor_a_running_broker() {
    let harness = with_old_image().await;
    change_image(&harness, "new").await;
    harness.crash_pod(POD);
    set_check(&harness, "old", Value::Null);
    change_image(&harness, "old").await;
    harness.wait_for_reason(CLUSTER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn check_pod_lacks_the_labels_that_the_brokers_repel() {
    let harness = with_old_image().await;
    set_check(&harness, "new", Value::Null);
    let selector = json!({ "matchLabels": { "team": "data" } });
    let term = json!({ "labelSelector": selector, "topologyKey": "kubernetes.io/hostname" });
    let apart = json!({ "requiredDuringSchedulingIgnoredDuringExecution": [term] });
    let template = json!({ "pod": { "affinity": { "podAntiAffinity": apart } } });
    harness.patch_spec(CLUSTER, json!({ "image": "new", "template": template }));
    let has_job = || !harness.list("jobs").is_empty();
    harness.wait_until("the check", has_job).await;

    let pod = harness.get(&harness.list("jobs")[0])["spec"]["template"].take();
    assert_eq!(pod["metadata"]["labels"]["team"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn check_pod_has_the_labels_of_the_template_and_may_wait_for_a_node() {
    let harness = with_old_image().await;
    set_check(&harness, "new", Value::Null);
    harness.patch_spec(CLUSTER, json!({ "image": "new" }));
    harness.wait_for_reason(CLUSTER, "CheckingImage").await;
    let mut pod = harness.get(&harness.list("jobs")[0])["spec"]["template"].take();
    assert_eq!(pod["metadata"]["labels"]["team"], "data");

    let condition = json!({ "type": "PodScheduled", "status": "False", "message": "no room" });
    pod["status"] = json!({ "conditions": [condition] });
    harness.create_object("pods/check", pod);
    for (minutes, reason) in [(0, "CheckingImage"), (-6, "ImageCheckFailed")] {
        harness.set_creation_time("pods/check", minutes);
        harness.run_for_secs(3).await;
        let message = harness.wait_for_reason(CLUSTER, reason).await;
        assert!(message.contains("no room"), "{message}");
    }
}
