//! One namespace's objects and pods do not keep the operator from serving other namespaces.

use crate::harness::{CLUSTER, Harness, PANICKING_IP, SILENT_IP, STATEFUL_SET};
use crate::workloads::with_cluster;
use serde_json::json;

/// Creates clusters in the namespace `shop`, each with one ready pod that has this address.
async fn create_tenant_clusters(harness: &Harness, count: usize, ip: &str) {
    let set = |index| format!("shop:statefulsets/c{index}-broker");
    for index in 0..count {
        harness.create(
            &format!("shop:kafkaclusters/c{index}"),
            json!({ "replicas": 1 }),
        );
    }
    let are_created = || (0..count).all(|index| harness.exists(&set(index)));
    harness.wait_until("the StatefulSets", are_created).await;
    for index in 0..count {
        let pod = format!("shop:pods/c{index}-broker-0");
        harness.start_pod(&pod, &set(index));
        harness.patch(&pod, json!({ "status": { "podIP": ip } }));
    }
}

#[tokio::test(start_paused = true)]
async fn panic_fails_only_its_own_reconcile() {
    let mut harness = Harness::without_broker();
    harness.allow_warning("reconcile panicked");
    create_tenant_clusters(&harness, 1, PANICKING_IP).await;
    let message = harness
        .wait_for_reason("shop:kafkaclusters/c0", "Failing")
        .await;
    assert!(message.contains("panicked"), "{message}");
    harness.create(CLUSTER, json!({}));
    harness.wait_for_object(STATEFUL_SET).await;
}

#[tokio::test(start_paused = true)]
async fn silent_pods_of_one_namespace_do_not_delay_another() {
    let harness = Harness::without_broker();
    create_tenant_clusters(&harness, 33, SILENT_IP).await;
    harness.run_for_secs(5).await;
    harness.create(CLUSTER, json!({}));
    harness.run_for_secs(5).await;
    assert!(harness.exists(STATEFUL_SET));
}

#[tokio::test(start_paused = true)]
async fn crafted_objects_do_not_break_the_list_of_their_kind() {
    let mut harness = with_cluster().await;
    let deep = (0..130).fold(json!(1), |inner, _| json!({ "a": inner }));
    let wide = json!({ "a": vec![json!({ "a": 0 }); 10_000] });
    let late = json!({
        "labels": { "millrace.dev/cluster": "late" },
        "managedFields": [{ "manager": "a", "time": "9999-12-31T23:59:59Z", "fieldsV1": {} }],
    });
    for (name, overrides) in [("deep", deep), ("wide", wide)] {
        let spec = json!({ "template": { "podOverrides": overrides } });
        harness.create(&format!("kafkaclusters/{name}"), spec);
    }
    for path in [
        "shop:kafkaclusters/late",
        "shop:pods/late-0",
        "shop:services/late",
    ] {
        harness.create_object(path, json!({ "metadata": late }));
    }
    harness.restart_operator().await;
    harness.delete(STATEFUL_SET);
    harness.wait_for_object(STATEFUL_SET).await;
    harness.run_for_secs(1).await;
    assert_eq!(harness.list("statefulsets"), [STATEFUL_SET]);
    assert!(
        harness
            .list("events")
            .into_iter()
            .any(|path| harness.get(&path)["reason"] == "Unreadable")
    );
}

/// The test edits the status, which has the same effect as a pod that varies its responses.
#[tokio::test(start_paused = true)]
async fn status_that_keeps_changing_is_written_once_in_three_seconds() {
    const CONNECT: &str = "kafkaconnects/workers";
    let harness = with_cluster().await;
    harness.create_dependent(CONNECT, json!({}));
    harness.wait_for_reason(CONNECT, "Starting").await;
    let is_written = || harness.get(CONNECT)["status"]["replicas"] != 7;
    let mut times = Vec::new();
    for _ in 0..60 {
        harness.patch(CONNECT, json!({ "status": { "replicas": 7 } }));
        harness.wait_until("a write", is_written).await;
        times.push(tokio::time::Instant::now());
    }
    assert!((times[10] - times[0]).as_secs() < 3);
    assert!((times[59] - times[49]).as_secs() >= 29);
}
