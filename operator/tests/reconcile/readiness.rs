//! A KafkaCluster's Ready condition follows the brokers' view of the data, and names its causes.

use crate::harness::{CLUSTER, Harness, STATEFUL_SET};
use serde_json::json;

const POD: &str = "pods/events-broker-1";

async fn with_ready_cluster() -> Harness {
    let harness = Harness::with_broker();
    let approval =
        json!({ "restartable": [0, 1, 2], "restartableAlone": [0, 1, 2], "metadataLeader": 0 });
    harness.admin.set("/restart-impact", Ok(approval));
    harness.create_ready_cluster(json!({})).await;
    harness.run_for_secs(1).await;
    harness
}

async fn assert_status(harness: &Harness, reason: &str, text: &str) {
    let message = harness.wait_for_reason(CLUSTER, reason).await;
    assert!(message.contains(text), "{message}");
}

/// Changes the image, for which the brokers approve no restart.
async fn start_blocked_rollout(harness: &Harness) {
    harness.admin.set(
        "/restart-impact",
        Ok(json!({ "restartable": [], "metadataLeader": 0 })),
    );
    harness.patch_spec(CLUSTER, json!({ "image": "millrace.invalid/broker:next" }));
    harness.wait_for_reason(CLUSTER, "Restarting").await;
    harness.sync_stateful_set();
    harness.wait_for_reason(CLUSTER, "RestartBlocked").await;
}

#[tokio::test(start_paused = true)]
async fn cluster_is_not_ready_from_the_deletion_of_a_claim_until_the_rebuild_ends() {
    const CLAIM: &str = "persistentvolumeclaims/data-events-broker-1";
    let harness = with_ready_cluster().await;
    harness.patch(CLAIM, json!({ "metadata": { "finalizers": ["in-use"] } }));
    harness.delete(CLAIM);
    assert_status(&harness, "VolumeDeleted", "data-events-broker-1").await;
    harness.delete(POD);
    harness.patch(CLAIM, json!({ "metadata": { "finalizers": [] } }));
    harness.admin.set_partitions("rebuilding", &[0, 1, 2]);
    harness.sync_stateful_set();
    assert_status(&harness, "Rebuilding", "3 partition(s) to go").await;

    harness.create_dependent("kafkatopics/meanwhile", json!({ "replicas": 1 }));
    harness
        .wait_for_reason("kafkatopics/meanwhile", "Ready")
        .await;
    harness.admin.set_partitions("rebuilding", &[2]);
    harness.run_for_secs(4).await;
    assert_status(&harness, "Rebuilding", "1 partition(s) to go").await;
    harness.admin.set_partitions("rebuilding", &[]);
    harness.wait_for_reason(CLUSTER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn first_status_with_a_new_pod_is_not_ready_while_its_replicas_lag() {
    let harness = with_ready_cluster().await;
    // No reconcile sees the pod missing or starting.
    harness.admin.set_partitions("underReplicated", &[0]);
    harness.delete(POD);
    harness.sync_stateful_set();
    let uid = harness.get(POD)["metadata"]["uid"].take();
    let status = || harness.get(CLUSTER)["status"].take();
    harness
        .wait_until("the new pod", || status()["brokers"][1]["podUid"] == uid)
        .await;
    assert_eq!(
        crate::harness::ready_condition(&status())["reason"],
        "CatchingUp"
    );
}

#[tokio::test(start_paused = true)]
async fn brief_problems_do_not_change_the_status() {
    let harness = with_ready_cluster().await;
    harness.admin.set_partitions("underReplicated", &[0]);
    harness.assert_no_writes_for_secs(30).await;
    for partition in 0..4 {
        harness.admin.set_partitions("offline", &[partition]);
        harness.assert_no_writes_for_secs(5).await;
    }
    harness.admin.set("/cluster-health", Err(503));
    harness.assert_no_writes_for_secs(10).await;
}

#[tokio::test(start_paused = true)]
async fn lasting_problems_end_ready_although_no_pod_changes() {
    let harness = with_ready_cluster().await;
    harness.admin.set_partitions("offline", &[3, 7]);
    assert_status(
        &harness,
        "PartitionsOffline",
        "orders-3 (a fault), orders-7",
    )
    .await;
    assert_status(&harness, "PartitionsOffline", "in a broker's pod").await;
    harness.admin.set("/cluster-health", Err(503));
    assert_status(&harness, "HealthUnknown", "HTTP status 503").await;
    harness.admin.set_partitions("underReplicated", &[1]);
    assert_status(&harness, "UnderReplicated", "orders-1").await;
}

#[tokio::test(start_paused = true)]
async fn failing_rollout_shows_its_cause() {
    let harness = with_ready_cluster().await;
    harness.delete(POD);
    let event = json!({
        "type": "Warning", "reason": "FailedCreate", "message": "exceeded quota",
        "involvedObject": { "uid": harness.get(STATEFUL_SET)["metadata"]["uid"] },
    });
    harness.create_object("events/quota", event);
    harness.run_for_secs(35).await;
    let cause = "broker 1: FailedCreate: exceeded quota";
    assert_status(&harness, "Starting", cause).await;

    harness.sync_stateful_set();
    start_blocked_rollout(&harness).await;
    harness.delete(POD);
    harness.wait_for_object(POD).await;
    harness.sync_stateful_set();
    harness.crash_pod(POD);
    let state = json!({ "waiting": { "reason": "ErrImagePull", "message": "not found" } });
    let containers = json!([{ "name": "format", "state": state }]);
    harness.patch(
        POD,
        json!({ "status": { "initContainerStatuses": containers } }),
    );
    assert_status(&harness, "BrokerDoesNotStart", "ErrImagePull: not found").await;
}

#[tokio::test(start_paused = true)]
async fn broker_that_cannot_get_an_approval_restarts_if_it_does_not_serve() {
    for impact in [
        json!({ "restartable": [], "metadataLeader": 0, "unregistered": [1, 2] }),
        json!({ "restartable": [], "metadataLeader": null }),
    ] {
        let harness = with_ready_cluster().await;
        start_blocked_rollout(&harness).await;
        let containers = json!([{ "name": "broker", "state": { "running": {} } }]);
        harness.patch(
            POD,
            json!({ "status": { "conditions": [], "containerStatuses": containers } }),
        );
        harness.run_for_secs(15).await;
        assert_status(&harness, "RestartBlocked", "broker 1: starting: waiting").await;
        harness.admin.set("/restart-impact", Ok(impact));
        harness.wait_for_restart(POD).await;
        assert_eq!(harness.count_started_pods(), 2);
    }
}
