//! A new revision goes to one node first, stops at a failure, and can be reverted or forced.

use crate::harness::{CLUSTER, Harness, STATEFUL_SET};
use serde_json::{Value, json};

const CANARY: &str = "pods/events-broker-0";
const IMAGE: &str = "millrace.invalid/broker:next";
const BROKERS: [i32; 4] = [0, 1, 2, 3];

fn approve(harness: &Harness, brokers: &[i32]) {
    let impact =
        json!({ "restartable": brokers, "restartableAlone": brokers, "metadataLeader": 3 });
    harness.admin.set("/restart-impact", Ok(impact));
}

/// Changes the spec, and lets the operator take the first step.
async fn change(harness: &Harness, spec: Value) {
    harness.patch_spec(CLUSTER, spec);
    harness.run_without_new_pods(6).await;
}

async fn start_pods(harness: &Harness) {
    harness.sync_stateful_set();
    harness.run_without_new_pods(3).await;
}

/// Returns the brokers whose pods the operator has deleted, or replaced with one yet to start.
fn deleted(harness: &Harness) -> Vec<i32> {
    let is_deleted = |id: &i32| harness.is_restarting(&format!("pods/events-broker-{id}"));
    BROKERS.into_iter().filter(is_deleted).collect()
}

/// Changes the image of brokers that would all restart together, as with topics of one replica.
async fn start_rollout(options: Value) -> Harness {
    let harness = Harness::with_broker();
    approve(&harness, &BROKERS);
    let spec = json!({ "replicas": BROKERS.len(), "rollout": options });
    harness.create_ready_cluster(spec).await;

    change(&harness, json!({ "image": IMAGE })).await;
    assert_eq!(deleted(&harness), [0]);
    harness
}

fn force(harness: &Harness, suffix: &str) {
    let id = harness.get(CLUSTER)["status"]["roll"]["id"].take();
    let value = format!("{}{suffix}", id.as_str().expect("a rolling restart"));
    let metadata = json!({ "annotations": { "millrace.dev/force-restart": value } });
    harness.patch(CLUSTER, json!({ "metadata": metadata }));
}

fn replicas(harness: &Harness) -> Value {
    harness.get(STATEFUL_SET)["spec"]["replicas"].take()
}

/// Records a crash from which the container has already recovered.
fn record_crash(harness: &Harness, pod: &str) {
    let mut status = harness.get(pod)["status"].take();
    let exit = json!({ "exitCode": 101, "reason": "Error", "message": "started\npanicked" });
    status["containerStatuses"][0]["restartCount"] = json!(1);
    status["containerStatuses"][0]["lastState"] = json!({ "terminated": exit });
    harness.patch(pod, json!({ "status": status }));
}

#[tokio::test(start_paused = true)]
async fn only_the_first_node_soaks_and_batches_are_limited() {
    let harness = start_rollout(json!({ "soakSeconds": 15, "maxUnavailable": 2 })).await;
    start_pods(&harness).await;
    harness.wait_for_reason(CLUSTER, "Soaking").await;
    harness.assert_no_writes_for_secs(6).await;

    // Unknown health starts the soak again.
    harness.admin.set("/cluster-health", Err(503));
    harness.run_without_new_pods(3).await;
    harness.admin.set_partitions("offline", &[]);
    harness.run_without_new_pods(13).await;
    assert!(deleted(&harness).is_empty());

    harness.run_without_new_pods(8).await;
    assert_eq!(deleted(&harness), [1, 2]);
    start_pods(&harness).await;
    assert_eq!(deleted(&harness), [3]);
    start_pods(&harness).await;
    harness.wait_for_reason(CLUSTER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn crash_stops_the_rollout_across_operators_until_the_spec_is_reverted() {
    let mut harness = start_rollout(json!({ "soakSeconds": 5 })).await;
    start_pods(&harness).await;
    record_crash(&harness, CANARY);
    harness.restart_operator().await;
    harness.run_without_new_pods(10).await;
    let message = harness.wait_for_reason(CLUSTER, "RolloutFailed").await;
    assert!(message.contains("code 101: panicked"), "{message}");
    assert!(deleted(&harness).is_empty());

    change(&harness, json!({ "image": null })).await;
    assert_eq!(deleted(&harness), [0]);
    start_pods(&harness).await;
    harness.wait_for_reason(CLUSTER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn later_crash_stops_the_rollout_and_a_revert_neither_soaks_nor_pauses() {
    let harness = start_rollout(json!({ "maxUnavailable": 1 })).await;
    start_pods(&harness).await;
    harness.sync_stateful_set();
    record_crash(&harness, "pods/events-broker-1");
    harness.wait_for_reason(CLUSTER, "RolloutFailed").await;

    let options = json!({ "soakSeconds": 600, "pauseAfterFirst": true });
    change(&harness, json!({ "image": null, "rollout": options })).await;
    assert_eq!(deleted(&harness), [0]);
    start_pods(&harness).await;
    assert_eq!(deleted(&harness), [1]);
}

#[tokio::test(start_paused = true)]
async fn corrected_image_goes_to_the_failed_node_first() {
    let harness = start_rollout(json!({})).await;
    harness.sync_stateful_set();
    record_crash(&harness, CANARY);
    approve(&harness, &[2, 1, 0]);
    let rollback_image = || harness.get(CLUSTER)["status"]["upgrade"]["rollbackImage"].take();
    let working = rollback_image();
    let fixed_image = "millrace.invalid/broker:fixed";
    change(&harness, json!({ "image": fixed_image })).await;
    assert_eq!(rollback_image(), working);
    assert_eq!(deleted(&harness), [0]);
}

#[tokio::test(start_paused = true)]
async fn missing_image_reaches_one_node_and_no_unclean_election_is_suggested() {
    let harness = start_rollout(json!({})).await;
    harness.sync_stateful_set();
    harness.crash_pod(CANARY);
    let waiting = json!({ "name": "format", "state": { "waiting": { "reason": "ErrImagePull" } } });
    let status = json!({ "initContainerStatuses": [waiting] });
    harness.patch(CANARY, json!({ "status": status }));
    harness.admin.set_partitions("offline", &[0]);

    // Another node that goes down keeps the image that works.
    harness.crash_pod("pods/events-broker-2");
    let message = harness.wait_for_reason(CLUSTER, "PartitionsOffline").await;
    assert!(message.contains("ErrImagePull"), "{message}");
    assert!(message.contains("revert"), "{message}");
    assert!(!message.contains("millrace recover"), "{message}");
    assert!(deleted(&harness).is_empty());

    approve(&harness, &[]);
    change(&harness, json!({ "image": null })).await;
    assert_eq!(deleted(&harness), [0]);
}

#[tokio::test(start_paused = true)]
async fn rollout_pauses_after_the_first_node_until_it_is_resumed() {
    let harness = start_rollout(json!({ "pauseAfterFirst": true })).await;
    start_pods(&harness).await;
    harness.wait_for_reason(CLUSTER, "RolloutPaused").await;
    harness.assert_no_writes_for_secs(5).await;

    harness.patch_spec(CLUSTER, json!({ "rollout": { "pauseAfterFirst": false } }));
    harness.run_without_new_pods(3).await;
    assert_eq!(deleted(&harness), [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn override_restarts_one_node_at_a_time_and_expires_with_its_rollout() {
    let mut harness = start_rollout(json!({})).await;
    harness.allow_warning("without the brokers' approval");
    approve(&harness, &[]);
    start_pods(&harness).await;
    harness.wait_for_reason(CLUSTER, "RestartBlocked").await;

    force(&harness, "");
    for broker in 1..4 {
        start_pods(&harness).await;
        assert_eq!(deleted(&harness), [broker]);
    }
    start_pods(&harness).await;
    let mut events = harness
        .list("events")
        .into_iter()
        .map(|path| harness.get(&path));
    assert!(events.any(|event| event["reason"] == "RestartForced" && event["type"] == "Warning"));
    assert_eq!(harness.count_in_log("without the brokers' approval"), 3);

    change(&harness, json!({ "image": null })).await;
    let message = harness.wait_for_reason(CLUSTER, "RestartBlocked").await;
    assert!(message.contains("force-restart is ignored"), "{message}");
    assert!(deleted(&harness).is_empty());
}

#[tokio::test(start_paused = true)]
async fn override_skips_only_the_dead_nodes_that_it_names() {
    let mut harness = start_rollout(json!({})).await;
    harness.allow_warning("without the brokers' approval");
    approve(&harness, &[]);
    harness.make_unschedulable(CANARY);
    force(&harness, "");
    harness.run_without_new_pods(3).await;
    assert!(deleted(&harness).is_empty());

    force(&harness, ",0");
    for broker in 1..4 {
        start_pods(&harness).await;
        assert_eq!(deleted(&harness), [broker]);
    }
}

#[tokio::test(start_paused = true)]
async fn rollback_begins_with_one_node_and_only_its_repetition_soaks() {
    let harness = start_rollout(json!({})).await;
    start_pods(&harness).await;
    start_pods(&harness).await;
    harness.wait_for_reason(CLUSTER, "Ready").await;

    let options = json!({ "soakSeconds": 600, "pauseAfterFirst": true });
    change(&harness, json!({ "image": null, "rollout": options })).await;
    assert_eq!(deleted(&harness), [0]);
    start_pods(&harness).await;
    assert_eq!(deleted(&harness), [1, 2, 3]);
    start_pods(&harness).await;

    change(&harness, json!({ "image": IMAGE })).await;
    assert_eq!(deleted(&harness), [0]);
    start_pods(&harness).await;
    harness.wait_for_reason(CLUSTER, "Soaking").await;
}

#[tokio::test(start_paused = true)]
async fn scale_up_waits_for_the_trial() {
    let harness = start_rollout(json!({ "pauseAfterFirst": true })).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 6 }));
    start_pods(&harness).await;
    assert_eq!(replicas(&harness), 4);
    let message = harness.wait_for_reason(CLUSTER, "RolloutPaused").await;
    assert!(message.contains("adds brokers 4, 5 once"), "{message}");

    harness.patch_spec(CLUSTER, json!({ "rollout": { "pauseAfterFirst": false } }));
    harness.run_without_new_pods(3).await;
    assert_eq!(replicas(&harness), 6);
}

#[tokio::test(start_paused = true)]
async fn blocked_rollout_gets_its_new_broker_which_is_not_the_canary() {
    let harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 4 })).await;
    change(&harness, json!({ "image": IMAGE, "replicas": 5 })).await;
    assert_eq!(replicas(&harness), 4);
    harness.wait_for_reason(CLUSTER, "RestartBlocked").await;
    harness
        .wait_until("the scale-up", || replicas(&harness) == 5)
        .await;

    start_pods(&harness).await;
    harness.set_creation_time("persistentvolumeclaims/data-events-broker-4", 1);
    harness.run_without_new_pods(1).await;
    approve(&harness, &BROKERS);
    harness.run_without_new_pods(3).await;
    assert_eq!(deleted(&harness), [0]);
}

#[tokio::test(start_paused = true)]
async fn pending_node_holds_drains_and_rollouts_only_if_it_has_registered() {
    let harness = Harness::with_broker();
    approve(&harness, &BROKERS);
    harness.create_ready_cluster(json!({ "replicas": 4 })).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 5 }));
    let unbound = harness.get(STATEFUL_SET)["spec"]["volumeClaimTemplates"][0].take();
    harness.run_without_new_pods(1).await;
    harness.create_object("persistentvolumeclaims/data-events-broker-4", unbound);
    harness.create_unschedulable_pod("pods/events-broker-4");
    start_pods(&harness).await;
    let budget = || harness.get("poddisruptionbudgets/events")["spec"]["maxUnavailable"].take();
    assert_eq!(budget(), 0);

    let mut impact = harness.admin.get("/restart-impact").await.expect("a body");
    impact["unregistered"] = json!([4]);
    harness.admin.set("/restart-impact", Ok(impact));
    let is_open = || harness.get("poddisruptionbudgets/events")["spec"]["minAvailable"] == 3;
    harness.wait_until("an open budget", is_open).await;

    let edit = json!({ "image": IMAGE, "rollout": { "maxUnavailable": 1 } });
    change(&harness, edit).await;
    assert_eq!(deleted(&harness), [0]);
    start_pods(&harness).await;
    assert_eq!(deleted(&harness), [1]);
}
