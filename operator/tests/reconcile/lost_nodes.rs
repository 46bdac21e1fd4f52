//! The replacement of local volumes whose Kubernetes nodes are gone.

use crate::harness::{CLUSTER, Harness, ready_condition};
use serde_json::{Value, json};

const DELAY_SECS: u64 = 20;
const HOST_LABEL: &str = "kubernetes.io/hostname";

fn claim(id: i32) -> String {
    format!("persistentvolumeclaims/data-events-broker-{id}")
}

/// Starts five brokers. The volume of broker N is pinned by `label` to the value `node-N`.
async fn start(storage: Value, label: &str) -> Harness {
    let mut harness = Harness::without_broker();
    harness.allow_warning("is rebuilt from the others");
    harness
        .create_ready_cluster(json!({ "replicas": 5, "storage": storage }))
        .await;

    for id in 0..5 {
        let requirement =
            json!({ "key": label, "operator": "In", "values": [format!("node-{id}")] });
        let terms = json!([{ "matchExpressions": [requirement] }]);
        let affinity = json!({ "nodeAffinity": { "required": { "nodeSelectorTerms": terms } } });
        harness.create(&format!(":persistentvolumes/volume-{id}"), affinity);
        harness.create(&format!(":nodes/node-{id}"), json!({}));
        harness.patch_spec(&claim(id), json!({ "volumeName": format!("volume-{id}") }));
    }
    harness
}

async fn start_with_replacement() -> Harness {
    start(
        json!({ "replaceAfterNodeLossSeconds": DELAY_SECS }),
        HOST_LABEL,
    )
    .await
}

fn lose_node(harness: &Harness, id: i32) {
    let pod = format!("pods/events-broker-{id}");
    harness.delete(&format!(":nodes/node-{id}"));
    harness.delete(&pod);
    harness.create_unschedulable_pod(&pod);
}

/// Makes the brokers report one partition in `list`, and that only `serving` are up.
fn report(harness: &Harness, list: &str, serving: &[i32]) {
    harness.admin.set_partitions(list, &[0]);
    harness.admin.set_health_field("serving", json!(serving));
}

async fn assert_kept(harness: &Harness, id: i32, cause: &str) {
    harness.run_for_secs(2 * DELAY_SECS).await;
    assert!(harness.exists(&claim(id)), "{cause}");
    let ready = ready_condition(&harness.get(CLUSTER)["status"]).to_string();
    assert!(ready.contains(cause), "{ready}");
}

#[tokio::test(start_paused = true)]
async fn volumes_are_replaced_after_the_delay_and_one_at_a_time() {
    let harness = start_with_replacement().await;
    lose_node(&harness, 1);
    lose_node(&harness, 3);
    report(&harness, "underReplicated", &[0, 2, 4]);
    harness.run_for_secs(DELAY_SECS - 1).await;
    assert!(harness.exists(&claim(1)));

    harness.wait_for_deletion(&claim(1)).await;
    harness.wait_for_deletion("pods/events-broker-1").await;
    assert_eq!(
        harness.cluster_gauge("cluster_replaced_volumes_total"),
        Some(1)
    );
    assert_kept(&harness, 3, "once broker 1 serves").await;

    report(&harness, "rebuilding", &[0, 1, 2, 4]);
    harness.sync_stateful_set();
    assert_kept(&harness, 3, "rebuilding lost replicas").await;

    report(&harness, "underReplicated", &[0, 1, 2, 4]);
    harness.wait_for_deletion(&claim(3)).await;
}

#[tokio::test(start_paused = true)]
async fn volume_is_kept_without_evidence_of_a_live_majority() {
    let harness = start_with_replacement().await;
    lose_node(&harness, 1);

    report(&harness, "offline", &[0, 2, 3, 4]);
    assert_kept(&harness, 1, "are offline").await;

    harness.admin.set("/cluster-health", Err(503));
    assert_kept(&harness, 1, "is unknown").await;

    report(&harness, "underReplicated", &[0, 2, 3, 4]);
    harness
        .admin
        .set_health_field("metadataLeader", Value::Null);
    assert_kept(&harness, 1, "the metadata has a live majority").await;
}

#[tokio::test(start_paused = true)]
async fn node_that_returns_or_has_another_name_keeps_its_volume() {
    let harness = start_with_replacement().await;
    lose_node(&harness, 1);
    report(&harness, "underReplicated", &[0, 2, 3, 4]);
    harness.run_for_secs(DELAY_SECS - 5).await;

    let metadata = json!({ "labels": { HOST_LABEL: "node-1" } });
    harness.create_object(":nodes/node-1.example.com", json!({ "metadata": metadata }));
    assert_kept(&harness, 1, "cannot be scheduled").await;

    // The delay starts again.
    harness.delete(":nodes/node-1.example.com");
    harness.run_for_secs(DELAY_SECS - 1).await;
    assert!(harness.exists(&claim(1)));
    harness.wait_for_deletion(&claim(1)).await;
}

#[tokio::test(start_paused = true)]
async fn volume_is_kept_by_default_and_if_it_belongs_to_a_zone() {
    let enabled = json!({ "replaceAfterNodeLossSeconds": DELAY_SECS });
    for (storage, label) in [
        (json!({}), HOST_LABEL),
        (enabled, "topology.kubernetes.io/zone"),
    ] {
        let harness = start(storage, label).await;
        lose_node(&harness, 1);
        report(&harness, "underReplicated", &[0, 2, 3, 4]);
        assert_kept(&harness, 1, "cannot be scheduled").await;
    }
}
