//! A Service that cannot be updated is recreated or reported, and does not freeze other objects.

use crate::harness::{CLUSTER, Fault, Harness, STATEFUL_SET};
use axum::http::StatusCode;
use serde_json::{Value, json};

const FIRST: &str = "services/events-public-0";
const SECOND: &str = "services/events-public-1";

/// Returns a spec whose advertised addresses do not depend on its load balancers.
fn load_balancers(class: Option<&str>) -> Value {
    json!({ "listeners": [{
        "name": "public", "port": 9094, "type": "loadBalancer",
        "configuration": {
            "class": class,
            "advertisedHostTemplate": "kafka-{nodeId}.example.com",
            "bootstrap": { "advertisedHost": "kafka.example.com" },
        },
    }]})
}

fn node_ports(listener: &str, ports: [u16; 2]) -> Value {
    let brokers = [0, 1].map(|id| json!({ "broker": id, "nodePort": ports[id] }));
    json!({ "listeners": [{
        "name": listener, "port": 9094, "type": "nodePort", "configuration": { "brokers": brokers },
    }]})
}

async fn with_cluster(spec: Value) -> Harness {
    let harness = Harness::without_broker();
    harness.create(CLUSTER, spec);
    harness.wait_for_object(SECOND).await;
    harness.run_for_secs(1).await;
    harness
}

/// Edits the spec, and returns for `FIRST` and `SECOND` how often the operator deletes them.
async fn deletions_after(harness: &Harness, spec: Value) -> [usize; 2] {
    harness.api.take_writes();
    harness.patch_spec(CLUSTER, spec);
    harness.run_for_secs(5).await;
    let writes = harness.api.take_writes();
    [FIRST, SECOND].map(|path| {
        let deletion = format!("DELETE {path}");
        writes.iter().filter(|write| **write == deletion).count()
    })
}

fn reject(harness: &Harness, path: &'static str) {
    let invalid = Fault::Reject(StatusCode::UNPROCESSABLE_ENTITY);
    harness
        .api
        .inject(move |request| (request.key.path() == path).then_some(invalid));
}

#[tokio::test(start_paused = true)]
async fn rejection_holds_back_pods_only_if_their_safety_depends_on_the_object() {
    for (path, has_pods) in [
        (FIRST, true),
        ("poddisruptionbudgets/events", true),
        ("networkpolicies/events", false),
        ("configmaps/events-broker", false),
    ] {
        let harness = Harness::without_broker();
        reject(&harness, path);
        harness.create(CLUSTER, load_balancers(None));
        let message = harness.wait_for_reason(CLUSTER, "Rejected").await;
        assert!(message.contains("the API server rejected"), "{message}");
        assert_eq!(harness.exists(STATEFUL_SET), has_pods, "{path}");
        harness.api.clear_faults();
        harness.wait_for_object(path).await;
    }
}

#[tokio::test(start_paused = true)]
async fn foreign_service_holds_back_pods_even_after_a_rejection() {
    let harness = Harness::without_broker();
    reject(&harness, FIRST);
    harness.create(SECOND, json!({}));
    harness.create(CLUSTER, load_balancers(None));
    let message = harness.wait_for_reason(CLUSTER, "Rejected").await;
    assert!(message.contains("belongs to something else"), "{message}");
    assert!(!harness.exists(STATEFUL_SET));
}

#[tokio::test(start_paused = true)]
async fn load_balancer_is_recreated_for_the_class_of_the_spec_but_not_of_a_webhook() {
    let harness = with_cluster(load_balancers(None)).await;
    for class in [Some("misspelled"), Some("correct"), None] {
        assert_eq!(
            deletions_after(&harness, load_balancers(class)).await,
            [1, 1]
        );
        assert_eq!(
            harness.get(FIRST)["spec"]["loadBalancerClass"],
            json!(class)
        );
    }
    harness.patch_spec(FIRST, json!({ "loadBalancerClass": "default" }));
    let mut spec = load_balancers(None);
    spec["listeners"][0]["port"] = json!(9095);
    assert_eq!(deletions_after(&harness, spec).await, [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn terminating_load_balancer_does_not_hold_back_the_stateful_set() {
    let harness = with_cluster(load_balancers(None)).await;
    harness.patch(FIRST, json!({ "metadata": { "finalizers": ["cleanup"] } }));
    assert_eq!(
        deletions_after(&harness, load_balancers(Some("next"))).await,
        [1, 1]
    );
    harness.delete(STATEFUL_SET);
    harness.wait_for_object(STATEFUL_SET).await;
    harness.patch(FIRST, json!({ "metadata": { "finalizers": [] } }));
    harness.wait_for_object(FIRST).await;
}

#[tokio::test(start_paused = true)]
async fn service_is_deleted_only_if_its_node_port_moves_to_another() {
    let harness = with_cluster(node_ports("public", [30000, 30001])).await;
    for (spec, deletions) in [
        (node_ports("public", [30001, 30000]), [1, 1]),
        (node_ports("public", [30001, 30001]), [0, 0]),
        (node_ports("public", [30002, 30003]), [0, 0]),
        (node_ports("renamed", [30002, 30003]), [1, 1]),
    ] {
        assert_eq!(
            deletions_after(&harness, spec.clone()).await,
            deletions,
            "{spec}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn service_is_not_deleted_if_its_successor_would_be_rejected() {
    let swap = [[30000, 30001], [30001, 30000]].map(|ports| node_ports("public", ports));
    let new_class = [None, Some("next")].map(load_balancers);
    for ([before, after], deletions) in [(new_class, [0, 1]), (swap, [0, 0])] {
        let harness = with_cluster(before).await;
        reject(&harness, FIRST);
        assert_eq!(deletions_after(&harness, after).await, deletions);
        harness.wait_for_reason(CLUSTER, "Rejected").await;
    }
}
