//! A change that waits, or that the API server rejects, blocks neither drains nor volume growth,
//! and deletes nothing.

use crate::harness::{CLUSTER, Fault, Harness, STATEFUL_SET};
use axum::http::{Method, StatusCode};
use serde_json::{Value, json};

const BUDGET: &str = "poddisruptionbudgets/events";
const CANARY: &str = "pods/events-broker-0";
const CLAIM: &str = "persistentvolumeclaims/data-events-broker-1";

pub async fn with_drainable_cluster(spec: Value) -> Harness {
    let harness = Harness::without_broker();
    let impact = json!({ "restartable": [], "restartableAlone": [0, 1, 2], "metadataLeader": 0 });
    harness.admin.set("/restart-impact", Ok(impact));
    harness.create_ready_cluster(spec).await;
    harness
}

fn listener(name: &str, kind: &str) -> Value {
    json!({ "listeners": [{ "name": name, "port": 9094, "type": kind }] })
}

/// A single node has no canary, so its Services follow the spec as early as possible.
async fn with_single_node(mut spec: Value) -> Harness {
    spec["replicas"] = json!(1);
    with_drainable_cluster(spec).await
}

fn waiting_changes() -> [Value; 4] {
    let mut scale_up = listener("public", "loadBalancer");
    scale_up["replicas"] = json!(4);
    [
        listener("public", "loadBalancer"),
        scale_up,
        json!({ "listeners": [{
            "name": "tls", "port": 9094, "tls": true,
            "configuration": { "brokerCertChainAndKey": { "secretName": "missing" } },
        }]}),
        json!({ "tieredStorage": { "url": "s3://kafka", "credentialsRef": { "name": "missing" } } }),
    ]
}

async fn edit(harness: &Harness, spec: Value) {
    harness.patch_spec(CLUSTER, spec);
    harness.run_for_secs(3).await;
}

pub fn eviction_blocker(harness: &Harness) -> Value {
    harness.get(BUDGET)["metadata"]["annotations"]["millrace.dev/evictions-blocked"].take()
}

#[tokio::test(start_paused = true)]
async fn waiting_change_does_not_block_evictions() {
    for change in waiting_changes() {
        let harness = with_drainable_cluster(json!({})).await;
        edit(&harness, change.clone()).await;
        assert_eq!(eviction_blocker(&harness), Value::Null, "{change}");
        assert_eq!(harness.cluster_gauge("cluster_stalled"), Some(1));
        assert_eq!(harness.cluster_gauge("cluster_evictions_blocked"), Some(0));

        harness.delete("pods/events-broker-1");
        harness.run_for_secs(1).await;
        assert_eq!(eviction_blocker(&harness), "a broker is not ready");
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_change_does_not_block_volume_growth() {
    for mut change in waiting_changes() {
        let harness = with_drainable_cluster(json!({})).await;
        let set = harness.get(STATEFUL_SET);
        change["storage"] = json!({ "size": "20Gi" });
        edit(&harness, change).await;
        let claim = harness.get(CLAIM);
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "20Gi");
        assert_eq!(harness.get(STATEFUL_SET), set);
    }
}

#[tokio::test(start_paused = true)]
async fn broker_that_would_get_no_address_is_not_evicted() {
    for name in ["public", "renamed"] {
        let harness = with_single_node(listener("public", "clusterIP")).await;
        edit(&harness, listener(name, "loadBalancer")).await;
        let reason = eviction_blocker(&harness).to_string();
        assert!(reason.contains("would lose its address"), "{reason}");
    }
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_blocks_evictions_and_the_gauges_end_with_the_cluster() {
    let harness = with_drainable_cluster(json!({})).await;
    assert_eq!(harness.cluster_gauge("cluster_stalled"), Some(0));
    edit(&harness, listener("public", "internal")).await;
    assert_eq!(
        eviction_blocker(&harness),
        "a rolling restart is in progress"
    );
    assert_eq!(harness.cluster_gauge("cluster_evictions_blocked"), Some(1));

    harness.delete(CLUSTER);
    harness.run_for_secs(3).await;
    assert_eq!(harness.cluster_gauge("cluster_stalled"), None);
    assert_eq!(harness.cluster_gauge("cluster_evictions_blocked"), None);
}

#[tokio::test(start_paused = true)]
async fn stateful_set_is_not_deleted_unless_it_can_be_created_again() {
    for (path, status) in [
        (STATEFUL_SET, StatusCode::UNPROCESSABLE_ENTITY),
        (STATEFUL_SET, StatusCode::BAD_REQUEST),
        ("networkpolicies/events", StatusCode::FORBIDDEN),
    ] {
        let harness = with_single_node(json!({})).await;
        let set = harness.get(STATEFUL_SET);
        harness.api.inject(move |request| {
            let is_rejected = request.key.path() == path && request.method != Method::DELETE;
            is_rejected.then_some(Fault::Reject(status))
        });
        let mut change = listener("public", "internal");
        change["storage"] = json!({ "size": "20Gi" });
        edit(&harness, change).await;
        harness.wait_for_reason(CLUSTER, "Rejected").await;
        assert_eq!(harness.get(STATEFUL_SET), set);
        assert_eq!(eviction_blocker(&harness), Value::Null);

        harness.api.clear_faults();
        let is_recreated = || {
            let uid = &harness.get(STATEFUL_SET)["metadata"]["uid"];
            uid.is_string() && *uid != set["metadata"]["uid"]
        };
        harness.wait_until("a new StatefulSet", is_recreated).await;
    }
}

fn forbid_writes(harness: &Harness, resource: &'static str) {
    harness.api.inject(move |request| {
        let is_rejected = request.key.resource == resource && request.is_controller_write();
        is_rejected.then_some(Fault::Reject(StatusCode::FORBIDDEN))
    });
}

#[tokio::test(start_paused = true)]
async fn rejected_service_holds_back_the_template_and_blocks_no_eviction() {
    let harness = with_drainable_cluster(json!({})).await;
    let set = harness.get(STATEFUL_SET);
    forbid_writes(&harness, "services");
    edit(&harness, listener("public", "clusterIP")).await;
    harness.wait_for_reason(CLUSTER, "Rejected").await;
    assert_eq!(harness.get(STATEFUL_SET), set);
    assert_eq!(eviction_blocker(&harness), Value::Null);
}

#[tokio::test(start_paused = true)]
async fn broker_is_not_evicted_onto_the_address_of_a_waiting_change() {
    let mut spec = listener("public", "clusterIP");
    let harness = with_single_node(spec.clone()).await;
    forbid_writes(&harness, "services");
    spec["listeners"][0]["port"] = json!(9095);
    edit(&harness, spec).await;
    let reason = eviction_blocker(&harness).to_string();
    assert!(reason.contains("would lose its address"), "{reason}");
}

/// Returns a cluster in which only `CANARY` has the change on trial.
async fn with_canary() -> Harness {
    let harness = with_drainable_cluster(json!({})).await;
    edit(&harness, listener("public", "internal")).await;
    harness.crash_pod(CANARY);
    edit(&harness, json!({ "rollout": { "pauseAfterFirst": true } })).await;
    harness.run_without_new_pods(3).await;
    assert!(harness.is_restarting(CANARY));
    harness.sync_stateful_set();
    harness
}

#[tokio::test(start_paused = true)]
async fn waiting_revert_blocks_evictions() {
    let harness = with_canary().await;
    let set = harness.get(STATEFUL_SET);
    forbid_writes(&harness, "statefulsets");
    edit(&harness, json!({ "listeners": null })).await;
    assert_eq!(harness.get(STATEFUL_SET), set);
    assert_eq!(
        eviction_blocker(&harness),
        "a rolling restart is in progress"
    );
}

#[tokio::test(start_paused = true)]
async fn rejected_budget_or_monitor_does_not_block_a_revert() {
    for resource in ["poddisruptionbudgets", "podmonitors"] {
        let harness = with_canary().await;
        harness.crash_pod(CANARY);
        forbid_writes(&harness, resource);
        harness.delete(&format!("{resource}/events"));
        edit(&harness, json!({ "listeners": null })).await;
        harness.wait_for_deletion(CANARY).await;
        harness.wait_for_reason(CLUSTER, "Rejected").await;
    }
}

#[tokio::test(start_paused = true)]
async fn budget_covers_exactly_the_joined_nodes_while_others_are_pending() {
    let harness = with_drainable_cluster(json!({})).await;
    let budget = || harness.get(BUDGET)["spec"].take();
    let mut impact = harness.admin.get("/restart-impact").await.expect("a body");
    impact["unregistered"] = json!([3, 4, 5]);
    harness.admin.set("/restart-impact", Ok(impact));

    edit(&harness, json!({ "replicas": 6 })).await;
    assert_eq!(budget()["minAvailable"], 2);
    assert_eq!(budget()["maxUnavailable"], Value::Null);
    let joined = json!([0, 1, 2].map(|id| format!("events-broker-{id}")));
    assert_eq!(
        budget()["selector"]["matchExpressions"][0]["values"],
        joined
    );

    harness.delete("pods/events-broker-1");
    harness.run_for_secs(1).await;
    assert_eq!(budget()["maxUnavailable"], 0);
    assert_eq!(budget()["minAvailable"], Value::Null);
    assert_eq!(budget()["selector"]["matchExpressions"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn listener_stays_reachable_until_the_template_changes() {
    for (kind, service) in [
        ("clusterIP", "services/events-public-0"),
        ("internal", "services/events-bootstrap"),
    ] {
        let mut spec = listener("public", kind);
        let harness = with_single_node(spec.clone()).await;
        let before = harness.get(service)["spec"].take();
        let rule = || harness.get("networkpolicies/events")["spec"]["ingress"][3].take();

        let peers = json!([{ "ipBlock": { "cidr": "203.0.113.0/24" } }]);
        spec["listeners"][0] = json!({
            "name": "public", "port": 9095, "type": kind, "tls": true, "networkPolicyPeers": peers,
            "configuration": { "brokerCertChainAndKey": { "secretName": "missing" } },
        });
        edit(&harness, spec.clone()).await;
        assert_eq!(harness.get(service)["spec"], before);
        assert_eq!(rule()["ports"][0]["port"], 9094);
        assert_eq!(rule()["from"], peers);

        harness.delete(service);
        harness.wait_for_object(service).await;
        assert_eq!(harness.get(service)["spec"], before);

        spec["listeners"][0]["configuration"] = json!({});
        edit(&harness, spec).await;
        assert_eq!(harness.get(service)["spec"]["ports"][0]["port"], 9095);
        assert_eq!(rule()["ports"][0]["port"], 9095);
    }
}

#[tokio::test(start_paused = true)]
async fn new_load_balancer_does_not_expose_the_old_security_settings() {
    let harness = with_single_node(listener("public", "clusterIP")).await;
    let mut spec = listener("public", "loadBalancer");
    spec["listeners"][0]["tls"] = json!(true);
    edit(&harness, spec).await;

    let service = harness.get("services/events-public-0")["spec"].take();
    assert_eq!(service["type"], "LoadBalancer");
    let selected = &service["selector"]["millrace.dev/listener-public"];
    assert_eq!(selected, "9094.SSL.anonymous");
}
