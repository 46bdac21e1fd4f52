//! New nodes are spread across zones, every pod gets its rack, and the status says whether the
//! cluster survives the loss of a node or a zone.

use crate::harness::{CLUSTER, Fault, Harness, STATEFUL_SET};
use serde_json::{Value, json};
use std::time::Duration;

const POD: &str = "pods/events-broker-0";
const NEW_POD: &str = "pods/events-broker-3";
const NODE_LOSS: &str = "SurvivesNodeLoss";
const ZONE_LOSS: &str = "SurvivesZoneLoss";

fn with_racks() -> Value {
    json!({ "rack": { "topologyKey": "zone" } })
}

fn hard_constraints(harness: &Harness) -> Vec<Value> {
    let set = harness.get(STATEFUL_SET);
    let all = set["spec"]["template"]["spec"]["topologySpreadConstraints"].as_array();
    let mut hard = all.cloned().unwrap_or_default();
    hard.retain(|constraint| constraint["whenUnsatisfiable"] == "DoNotSchedule");
    hard
}

/// Waits until the pod template has or lacks the hard constraint, and marks it as observed.
async fn wait_for_template(harness: &Harness, is_hard: bool) {
    let is_expected = || hard_constraints(harness).len() == usize::from(is_hard);
    harness.wait_until("the constraints", is_expected).await;
    let generation = harness.get(STATEFUL_SET)["metadata"]["generation"].take();
    let status = json!({ "observedGeneration": generation });
    harness.patch(STATEFUL_SET, json!({ "status": status }));
}

/// Puts a broker's pod on a new node with these labels.
fn schedule(harness: &Harness, broker: i32, labels: Value) {
    let name = format!("host-{broker}");
    let node = json!({ "metadata": { "labels": labels } });
    harness.create_object(&format!(":nodes/{name}"), node);
    let pod = format!("pods/events-broker-{broker}");
    harness.patch_spec(&pod, json!({ "nodeName": name }));
}

async fn set_health(harness: &Harness, field: &str, value: Value) {
    let mut health = harness.admin.get("/cluster-health").await.expect("a body");
    health[field] = value;
    harness.admin.set("/cluster-health", Ok(health));
}

/// Waits for a condition's status and reason, and returns its message.
async fn wait_for_verdict(harness: &Harness, kind: &str, status: &str, reason: &str) -> Value {
    let find = || {
        let all = harness.get(CLUSTER)["status"]["conditions"].take();
        let found = all.as_array()?.iter().find(|entry| entry["type"] == kind)?;
        (found["status"] == status && found["reason"] == reason).then(|| found["message"].clone())
    };
    harness.wait_until(reason, || find().is_some()).await;
    find().expect("the condition")
}

#[tokio::test(start_paused = true)]
async fn spread_is_required_only_while_a_node_lacks_a_volume() {
    let harness = Harness::without_broker();
    harness.create(CLUSTER, with_racks());
    harness.wait_for_object(STATEFUL_SET).await;
    let constraint = hard_constraints(&harness).pop().expect("a hard constraint");
    assert_eq!(constraint["minDomains"], 3);
    assert_eq!(constraint["nodeTaintsPolicy"], "Ignore");

    harness.sync_stateful_set();
    wait_for_template(&harness, false).await;
    harness.run_for_secs(5).await;
    assert_eq!(harness.get(CLUSTER)["status"]["roll"], Value::Null);

    // A volume that is being replaced no longer counts.
    let claim = "persistentvolumeclaims/data-events-broker-1";
    harness.patch(claim, json!({ "metadata": { "finalizers": ["in-use"] } }));
    harness.delete(claim);
    wait_for_template(&harness, true).await;
}

#[tokio::test(start_paused = true)]
async fn hard_constraint_of_the_user_replaces_the_default() {
    let harness = Harness::without_broker();
    let own = json!({ "maxSkew": 2, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule" });
    let mut spec = with_racks();
    spec["template"] = json!({ "pod": { "topologySpreadConstraints": [own] } });
    harness.create(CLUSTER, spec);
    harness.wait_for_object(STATEFUL_SET).await;
    assert_eq!(hard_constraints(&harness), [own]);
}

#[tokio::test(start_paused = true)]
async fn broker_returns_to_its_volume_while_a_new_one_waits_until_the_rule_is_relaxed() {
    let harness = Harness::without_broker();
    harness.create_ready_cluster(with_racks()).await;
    wait_for_template(&harness, false).await;
    harness.patch_spec(CLUSTER, json!({ "replicas": 4 }));
    wait_for_template(&harness, true).await;
    harness.create_unschedulable_pod(NEW_POD);
    let message = harness.wait_for_reason(CLUSTER, "BrokerDoesNotStart").await;
    assert!(message.contains("spec.rack.spread"), "{message}");

    // The pod is recreated before the operator can change the template.
    harness.delete(POD);
    harness.create_unschedulable_pod(POD);
    harness.run_for_secs(30).await;
    assert!(harness.exists(POD), "the template is not in effect yet");

    // The pod of a new node gets the constraint even now.
    harness.delete(NEW_POD);
    wait_for_template(&harness, true).await;
    harness.create_unschedulable_pod(NEW_POD);

    wait_for_template(&harness, false).await;
    harness.wait_for_deletion(POD).await;
    harness.run_for_secs(5).await;
    assert!(hard_constraints(&harness).is_empty());
    harness.start_pod(POD, STATEFUL_SET);
    wait_for_template(&harness, true).await;
    assert!(harness.exists(NEW_POD));

    harness.patch_spec(CLUSTER, json!({ "rack": { "spread": "Preferred" } }));
    wait_for_template(&harness, false).await;
    harness.wait_for_deletion(NEW_POD).await;
    assert_eq!(harness.list("pods").len(), 3);
}

#[tokio::test(start_paused = true)]
async fn paused_cluster_gives_a_recreated_pod_its_rack() {
    let harness = Harness::without_broker();
    harness.create_ready_cluster(with_racks()).await;
    let edit = json!({ "paused": true, "rack": { "topologyKey": "row" } });
    harness.patch_spec(CLUSTER, edit);
    harness.run_for_secs(1).await;

    harness.delete(POD);
    harness.sync_stateful_set();
    schedule(&harness, 0, json!({ "zone": "a", "row": "7" }));
    let has_rack = || harness.get(POD)["metadata"]["annotations"]["millrace.dev/rack"] == "a";
    harness.wait_until("the rack", has_rack).await;
}

#[tokio::test(start_paused = true)]
async fn slow_reconcile_does_not_delay_the_rack() {
    let harness = Harness::without_broker();
    harness.create_ready_cluster(with_racks()).await;

    // The reconcile of this edit waits for its status write.
    let delay = Fault::Delay(Duration::from_secs(5));
    harness
        .api
        .inject(move |request| request.is_status.then_some(delay));
    harness.patch_spec(CLUSTER, json!({ "paused": true }));
    harness.run_for_secs(1).await;

    schedule(&harness, 0, json!({ "zone": "a" }));
    harness.run_for_secs(1).await;
    let annotations = harness.get(POD)["metadata"]["annotations"].take();
    assert_eq!(annotations["millrace.dev/rack"], "a");
}

#[tokio::test(start_paused = true)]
async fn broker_without_a_rack_is_reported() {
    let mut harness = Harness::without_broker();
    harness.allow_warning("the node lacks the topology label");
    harness.create_ready_cluster(with_racks()).await;
    set_health(&harness, "zoneLoss", json!({ "example": null })).await;
    set_health(&harness, "withoutRack", json!([2])).await;
    wait_for_verdict(&harness, ZONE_LOSS, "False", "RackMissing").await;

    schedule(&harness, 0, json!({ "other": "a" }));
    harness.run_for_secs(3).await;
    assert_eq!(
        wait_for_verdict(&harness, ZONE_LOSS, "False", "RackMissing").await,
        "broker 0 has no rack, because its node host-0 lacked the label zone"
    );
}

#[tokio::test(start_paused = true)]
async fn conditions_follow_the_replicas_although_no_pod_changes() {
    let harness = Harness::with_broker();
    let approval = json!({ "restartable": [], "restartableAlone": [0, 1, 2] });
    harness.admin.set("/restart-impact", Ok(approval));
    harness.create_ready_cluster(with_racks()).await;
    wait_for_verdict(&harness, NODE_LOSS, "Unknown", "NotReported").await;
    for broker in [0, 2] {
        schedule(&harness, broker, json!({ "zone": "a" }));
    }
    harness.run_for_secs(5).await;

    let risk =
        json!({ "topic": "orders", "partition": 3, "lost": [0, 2], "replicas": 3, "required": 2 });
    set_health(&harness, "hostLoss", json!({ "example": null })).await;
    set_health(&harness, "zoneLoss", json!({ "example": risk })).await;
    wait_for_verdict(&harness, NODE_LOSS, "True", "ReplicasSpread").await;
    assert_eq!(
        wait_for_verdict(&harness, ZONE_LOSS, "False", "ReplicasColocated").await,
        "orders-3 needs 2 of its 3 replica(s), but brokers 0, 2 share the zone a"
    );
    harness.wait_for_reason(CLUSTER, "Ready").await;
    assert_eq!(harness.cluster_gauge("cluster_node_loss_unsafe"), Some(0));
    assert_eq!(harness.cluster_gauge("cluster_zone_loss_unsafe"), Some(1));

    // A verdict outlasts only a brief silence.
    harness.admin.set("/cluster-health", Err(503));
    harness.assert_no_writes_for_secs(18).await;
    wait_for_verdict(&harness, NODE_LOSS, "Unknown", "NotReported").await;

    harness.admin.set_partitions("underReplicated", &[0]);
    set_health(&harness, "hostLoss", json!({ "example": null })).await;
    wait_for_verdict(&harness, NODE_LOSS, "Unknown", "Degraded").await;
    assert_eq!(harness.cluster_gauge("cluster_node_loss_unsafe"), None);
}
