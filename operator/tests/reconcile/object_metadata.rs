//! The user's labels and annotations, and clusters without a disruption budget.

use crate::harness::{CLUSTER, Harness, STATEFUL_SET};
use crate::workloads::{with_cluster, workloads};
use serde_json::{Value, json};

const CLAIM: &str = "persistentvolumeclaims/data-events-broker-0";

fn everywhere() -> Value {
    json!([{ "labels": { "team": "data" }, "annotations": { "contact": "on-call" } }])
}

/// Checks whether the objects, and their templates, have the metadata of `everywhere`.
fn assert_metadata(harness: &Harness, paths: &[String], is_expected: bool) {
    assert!(!paths.is_empty());
    for path in paths {
        let object = harness.get(path);
        let parts = [
            "/metadata",
            "/spec/template/metadata",
            "/spec/volumeClaimTemplates/0/metadata",
        ];
        for metadata in parts.iter().filter_map(|part| object.pointer(part)) {
            let found = [
                metadata["labels"]["team"] == "data",
                metadata["annotations"]["contact"] == "on-call",
            ];
            assert_eq!(found, [is_expected; 2], "{path}: {metadata}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_object_of_a_cluster_gains_and_loses_the_metadata() {
    let harness = Harness::without_broker();
    let impact = json!({ "restartable": [0, 1, 2], "metadataLeader": 2 });
    harness.admin.set("/restart-impact", Ok(impact));
    harness
        .create_ready_cluster(json!({ "gateway": {}, "objectMetadata": everywhere() }))
        .await;
    harness.wait_for_object("deployments/events-gateway").await;
    let paths = [
        harness.owned_by(CLUSTER),
        harness.list("persistentvolumeclaims"),
    ]
    .concat();
    assert_metadata(&harness, &paths, true);

    for (metadata, is_expected) in [(Value::Null, false), (everywhere(), true)] {
        harness.patch_spec(CLUSTER, json!({ "objectMetadata": metadata }));

        // The metadata of pods reaches the StatefulSet once the canary has passed.
        for _ in 0..4 {
            harness.sync_stateful_set();
            harness.run_without_new_pods(4).await;
        }
        assert_metadata(&harness, &paths, is_expected);
    }
}

#[tokio::test(start_paused = true)]
async fn every_object_of_a_workload_has_the_metadata() {
    let harness = with_cluster().await;
    for (path, mut spec, _) in workloads() {
        spec["template"] = json!({ "objectMetadata": everywhere() });
        harness.create_dependent(path, spec);
        harness.run_for_secs(5).await;
        assert_metadata(&harness, &harness.owned_by(path), true);
    }
}

#[tokio::test(start_paused = true)]
async fn claims_are_labeled_and_repaired_without_a_restart() {
    let harness = Harness::without_broker();
    harness.create_ready_cluster(json!({})).await;
    let pod_template = harness.get(STATEFUL_SET)["spec"]["template"].take();
    let entry = json!({ "kinds": ["PersistentVolumeClaim"], "labels": { "backup": "daily" } });
    harness.patch_spec(CLUSTER, json!({ "objectMetadata": [entry] }));
    harness.run_for_secs(5).await;
    harness.sync_stateful_set();
    assert_eq!(harness.get(STATEFUL_SET)["spec"]["template"], pod_template);

    let edit = json!({ "backup": "never", "foreign": "kept" });
    harness.patch(CLAIM, json!({ "metadata": { "labels": edit } }));
    harness.run_for_secs(5).await;
    let labels = &harness.get(CLAIM)["metadata"]["labels"];
    assert_eq!(labels["backup"], "daily");
    assert_eq!(labels["foreign"], "kept");
    harness.assert_no_writes_for_secs(5).await;
}

#[tokio::test(start_paused = true)]
async fn disruption_budgets_are_deleted_even_while_another_change_waits() {
    let harness = Harness::without_broker();
    harness.create(CLUSTER, json!({ "gateway": {} }));
    let count = || harness.list("poddisruptionbudgets").len();
    harness.wait_until("both budgets", || count() == 2).await;

    let spec = json!({
        "podDisruptionBudget": { "enabled": false },
        "listeners": [
            { "name": "plain", "port": 9092 },
            { "name": "pending", "port": 9094, "type": "loadBalancer" },
        ],
    });
    harness.patch_spec(CLUSTER, spec);
    harness.wait_until("no budget", || count() == 0).await;
}
