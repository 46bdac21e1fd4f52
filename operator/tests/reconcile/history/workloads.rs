//! The objects of gateways, KafkaConnects and native KafkaConnectors.

use super::{Scenario, choose_fields};
use crate::harness::CLUSTER;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use serde_json::{Value, json};

/// Chooses from `choices` and from the fields that all workloads have.
fn edit_workload(rng: &mut SmallRng, mut choices: Value) -> Value {
    choices["replicas"] = json!([null, 1, 3]);
    choices["image"] = json!([null, "example.com/image:2"]);
    choices["resources"] = json!([null, { "limits": { "memory": "2Gi" } }]);
    choices["template"] = json!([null, {
        "serviceAccountAnnotations": { "example.com/role": "reader" },
        "podOverrides": { "spec": { "nodeSelector": { "disk": "ssd" } } },
    }]);
    choose_fields(rng, &choices)
}

fn edit_gateway(rng: &mut SmallRng, _: &Value) -> Value {
    let cluster = json!({
        "monitoring": [null, { "podMonitor": false }, { "labels": { "team": "data" } }],
        "networkPolicy": [null, { "enabled": false }],
    });
    let gateway = json!({
        "tls": [null, true],
        "readOnly": [null, true],
        "schemaRegistry": [null, false],
        "networkPolicyPeers": [null, [{ "podSelector": { "matchLabels": { "app": "shop" } } }]],
    });
    let mut patch = choose_fields(rng, &cluster);
    patch["gateway"] = json!(rng.random_ratio(5, 6).then(|| edit_workload(rng, gateway)));
    patch
}

fn edit_connect(rng: &mut SmallRng, _: &Value) -> Value {
    let choices = json!({
        "config": [null, { "offset.flush.interval.ms": "1000" }, { "group.id": "other" }],
        "plugins": [
            null,
            [{ "name": "sink", "image": "example.com/sink:1" }],
            [{ "name": "source", "maven": "com.example:source:1", "sha256": "0".repeat(64) }],
        ],
    });
    edit_workload(rng, choices)
}

fn edit_connector(rng: &mut SmallRng, _: &Value) -> Value {
    let choices = json!({
        "config": [null, { "topics": "orders" }, { "batch.size": "10" }],
        "tasksMax": [null, 4],
        "state": [null, "paused", "stopped"],
    });
    edit_workload(rng, choices)
}

async fn check(
    resource: &'static str,
    initial_spec: Value,
    edit: fn(&mut SmallRng, &Value) -> Value,
) {
    let scenario = Scenario {
        resource,
        initial_spec,
        edit,
        run_controllers: |_| {},
    };
    scenario.check().await;
}

#[tokio::test(start_paused = true)]
async fn gateway_objects_depend_only_on_the_last_spec() {
    check(CLUSTER, json!({ "gateway": {} }), edit_gateway).await;
}

#[tokio::test(start_paused = true)]
async fn connect_objects_depend_only_on_the_last_spec() {
    check("kafkaconnects/workers", json!({}), edit_connect).await;
}

#[tokio::test(start_paused = true)]
async fn connector_objects_depend_only_on_the_last_spec() {
    check(
        "kafkaconnectors/sink",
        json!({ "class": "Sink" }),
        edit_connector,
    )
    .await;
}
