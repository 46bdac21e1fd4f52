//! The brokers' volumes during scale-down, expansion and recreation of a cluster.

use crate::harness::{CLUSTER, Fault, Harness, STATEFUL_SET};
use axum::http::StatusCode;
use serde_json::json;

const CLAIMS: &str = "persistentvolumeclaims";
const LAST_CLAIM: &str = "persistentvolumeclaims/data-events-broker-3";

#[tokio::test(start_paused = true)]
async fn broker_that_cannot_be_drained_keeps_its_pod_and_volume() {
    let harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 4 })).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 1 }));
    harness.wait_for_reason(CLUSTER, "ScaleDownBlocked").await;
    harness.assert_no_writes_for_secs(20).await;
    assert_eq!(harness.get(STATEFUL_SET)["spec"]["replicas"], 4);
    assert_eq!(harness.list(CLAIMS).len(), 4);
    harness.patch_spec(CLUSTER, json!({ "replicas": 4 }));
    harness.wait_for_reason(CLUSTER, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn scale_down_does_not_start_while_the_brokers_are_unreachable() {
    let harness = Harness::without_broker();
    harness.create_ready_cluster(json!({ "replicas": 4 })).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 3 }));
    harness.run_for_secs(10).await;
    let message = harness.wait_for_reason(CLUSTER, "ScalingDown").await;
    assert!(message.contains("waiting for the brokers"), "{message}");
    assert_eq!(harness.get(STATEFUL_SET)["spec"]["replicas"], 4);
    assert!(harness.exists(LAST_CLAIM));
}

/// The controller does not know broker 3, which therefore has no replicas.
#[tokio::test(start_paused = true)]
async fn volume_is_deleted_only_after_its_pod_and_while_the_controller_confirms_the_drain() {
    let mut harness = Harness::with_broker();
    harness.create_ready_cluster(json!({ "replicas": 4 })).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 3 }));
    let is_scaled = || harness.get(STATEFUL_SET)["spec"]["replicas"] == 3;
    harness.wait_until("three replicas", is_scaled).await;
    harness.sync_stateful_set();
    harness.run_for_secs(5).await;
    assert!(harness.exists(LAST_CLAIM), "the pod still runs");

    harness.restart_operator_without_broker().await;
    harness.delete("pods/events-broker-3");
    harness.run_for_secs(5).await;
    assert!(harness.exists(LAST_CLAIM), "the status is not evidence");

    harness.restart_operator().await;
    harness.wait_for_reason(CLUSTER, "Ready").await;
    assert!(!harness.exists(LAST_CLAIM));
    assert_eq!(harness.list(CLAIMS).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn stateful_set_is_recreated_only_after_its_claims_have_grown() {
    let harness = Harness::without_broker();
    harness.create_ready_cluster(json!({ "replicas": 4 })).await;
    let set = harness.get(STATEFUL_SET);
    let forbidden = Fault::Reject(StatusCode::FORBIDDEN);
    harness
        .api
        .inject(move |request| (request.key.path() == LAST_CLAIM).then_some(forbidden));
    harness.patch_spec(CLUSTER, json!({ "storage": { "size": "9Ti" } }));
    harness.wait_for_reason(CLUSTER, "Refused").await;
    assert_eq!(harness.get(STATEFUL_SET), set);

    harness.api.clear_faults();
    harness.run_for_secs(5).await;
    let recreated = harness.get(STATEFUL_SET);
    assert_ne!(recreated["metadata"]["uid"], set["metadata"]["uid"]);
    let template = &recreated["spec"]["volumeClaimTemplates"][0];
    for claim in [template, &harness.get(LAST_CLAIM)] {
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "9Ti");
    }
}

#[tokio::test(start_paused = true)]
async fn recreated_cluster_takes_its_id_and_size_from_the_volumes() {
    let harness = Harness::without_broker();
    harness.create_ready_cluster(json!({ "replicas": 4 })).await;
    let id = harness.get(CLUSTER)["status"]["clusterId"].take();
    let garbage = [harness.owned_by(CLUSTER), harness.list("pods")].concat();
    harness.delete(CLUSTER);
    harness.assert_no_writes_for_secs(5).await;

    harness.create(CLUSTER, json!({ "replicas": 1 }));
    let message = harness.wait_for_reason(CLUSTER, "Waiting").await;
    assert!(message.contains("an earlier resource"), "{message}");
    for path in garbage {
        harness.delete(&path);
    }
    harness.wait_for_object(STATEFUL_SET).await;
    assert_eq!(harness.get(CLUSTER)["status"]["clusterId"], id);
    assert_eq!(harness.get(STATEFUL_SET)["spec"]["replicas"], 4);
}
