//! A KafkaCluster takes its ID from volumes whose claims a user has created.

use crate::harness::{CLUSTER, Harness, STATEFUL_SET};
use serde_json::{Value, json};

const OLD: &str = "MkU3OEVBNTcwNTJENDM2Qg";
const OTHER: &str = "4wUYiDkuT_iaDqTrVuGyoQ";

fn claim(id: usize) -> String {
    format!("persistentvolumeclaims/data-events-broker-{id}")
}

fn cluster_id(harness: &Harness) -> Value {
    harness.get(CLUSTER)["status"]["clusterId"].take()
}

/// Ends a pod's init containers as they end on a volume with this cluster ID, or an empty one.
fn report_volume(harness: &Harness, broker: usize, cluster_id: Option<&str>) {
    let (name, message) = match cluster_id {
        Some(id) => (
            "format",
            format!("meta.properties belongs to cluster {id}\n"),
        ),
        None => (
            "inspect",
            "/var/lib/millrace/log does not exist\n".to_owned(),
        ),
    };
    let state = json!({ "terminated": { "exitCode": 1, "reason": "Error", "message": message } });
    let status = json!({ "initContainerStatuses": [{ "name": name, "state": state }] });
    harness.patch(
        &format!("pods/events-broker-{broker}"),
        json!({ "status": status }),
    );
}

/// Creates unlabeled claims, then a cluster of three brokers, and then pods that have not started.
async fn restore(claim_count: usize) -> Harness {
    let harness = Harness::without_broker();
    for id in 0..claim_count {
        harness.create(
            &claim(id),
            json!({ "volumeName": format!("retained-{id}") }),
        );
    }
    harness.create(
        CLUSTER,
        json!({ "storage": { "deletionPolicy": "Delete" } }),
    );
    harness.wait_for_object(STATEFUL_SET).await;
    harness.sync_stateful_set();
    for pod in harness.list("pods") {
        harness.crash_pod(&pod);
    }
    harness
}

async fn restore_volumes(contents: &[Option<&str>]) -> Harness {
    let harness = restore(contents.len()).await;
    for (broker, content) in contents.iter().enumerate() {
        harness.wait_for_reason(CLUSTER, "InspectingVolumes").await;
        assert_eq!(cluster_id(&harness), Value::Null);
        report_volume(&harness, broker, *content);
        harness.run_for_secs(1).await;
    }
    harness
}

fn assert_volumes_are_retained(harness: &Harness) {
    let set = harness.get(STATEFUL_SET);
    assert_eq!(
        set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"],
        "Retain"
    );
}

#[tokio::test(start_paused = true)]
async fn id_and_size_come_from_the_volumes_even_if_the_first_is_empty() {
    let harness = restore_volumes(&[None, Some(OLD), Some(OLD), Some(OLD)]).await;
    assert_eq!(cluster_id(&harness), OLD);
    let set = harness.get(STATEFUL_SET)["spec"].take();
    assert_eq!(set["replicas"], 4);
    assert_eq!(set["template"]["spec"]["initContainers"][0]["args"][3], OLD);
    assert_eq!(
        harness.get(&claim(3))["metadata"]["labels"]["millrace.dev/cluster"],
        "events"
    );
    harness.sync_stateful_set();
    harness
        .wait_until("the restart", || harness.list("pods").is_empty())
        .await;
}

#[tokio::test(start_paused = true)]
async fn empty_volumes_get_a_new_id() {
    let harness = restore_volumes(&[None; 3]).await;
    assert!(cluster_id(&harness).is_string());
}

#[tokio::test(start_paused = true)]
async fn volumes_of_two_clusters_stop_the_restore_until_one_is_replaced() {
    let harness = restore_volumes(&[Some(OLD), Some(OLD), Some(OTHER)]).await;
    let message = harness.wait_for_reason(CLUSTER, "ClusterIdMismatch").await;
    assert!(
        message.contains(&format!("{OTHER} is on data-events-broker-2")),
        "{message}"
    );
    harness.assert_no_writes_for_secs(20).await;
    assert_volumes_are_retained(&harness);
    harness.delete(&claim(2));
    harness.delete("pods/events-broker-2");
    harness
        .wait_until("the old ID", || cluster_id(&harness) == OLD)
        .await;
}

#[tokio::test(start_paused = true)]
async fn surplus_claim_of_another_program_is_not_taken_over() {
    let harness = restore_volumes(&[None; 4]).await;
    let message = harness.wait_for_reason(CLUSTER, "ClusterIdMismatch").await;
    assert!(
        message.contains("data-events-broker-3 holds no"),
        "{message}"
    );
    assert_eq!(harness.get(&claim(3))["metadata"]["labels"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn generated_id_is_replaced_only_if_all_new_claims_bind_to_one_old_cluster() {
    let harness = restore(0).await;
    let generated = cluster_id(&harness);
    report_volume(&harness, 0, Some(OLD));
    report_volume(&harness, 1, Some(OLD));
    harness.wait_for_reason(CLUSTER, "ClusterIdMismatch").await;
    assert_eq!(cluster_id(&harness), generated);
    assert_volumes_are_retained(&harness);
    report_volume(&harness, 2, Some(OLD));
    harness
        .wait_until("the old ID", || cluster_id(&harness) == OLD)
        .await;
}

#[tokio::test(start_paused = true)]
async fn misspelled_pool_does_not_get_the_ids_of_restored_brokers() {
    let harness = Harness::without_broker();
    for path in ["persistentvolumeclaims/data-events-first-0", &claim(2000)] {
        harness.create(path, json!({ "volumeName": "retained" }));
    }
    let spec = |name| json!({ "pools": [{ "name": "first", "replicas": 1 }, { "name": name, "replicas": 1 }] });
    harness.create(CLUSTER, spec("brokers"));
    let message = harness.wait_for_reason(CLUSTER, "Rejected").await;
    assert!(message.contains("pool broker is not"), "{message}");
    harness.assert_no_writes_for_secs(5).await;
    assert_eq!(harness.list("statefulsets"), [""; 0]);
    harness.patch_spec(CLUSTER, spec("broker"));
    harness.wait_for_object(STATEFUL_SET).await;
    assert_eq!(harness.get(STATEFUL_SET)["spec"]["ordinals"]["start"], 2000);
}
