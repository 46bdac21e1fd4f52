//! The objects of a KafkaCluster.

use super::{Scenario, choose_fields};
use crate::harness::{CLUSTER, Harness};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use serde_json::{Value, json};

/// The replicas and the volumes only grow, because a drain needs brokers and volumes cannot shrink.
fn edit(rng: &mut SmallRng, spec: &Value) -> Value {
    let replicas = spec["replicas"].as_u64().expect("a number");
    let size = spec["storage"]["size"].as_str().expect("a size");
    let size_gib: u32 = size.trim_end_matches("Gi").parse().expect("a number");
    let size = format!("{}Gi", size_gib + rng.random_range(0..2));
    let plain = json!({ "name": "plain", "port": 9092 });
    let choices = json!({
        "replicas": [replicas, replicas + 1],
        "storage": [
            { "size": size, "deletionPolicy": null },
            { "size": size, "deletionPolicy": "Delete" },
        ],
        "listeners": [
            null,
            [{ "name": "secure", "port": 9094, "tls": true, "authentication": { "type": "tls" } }],
            [plain, { "name": "proxied", "port": 9095, "type": "clusterIP", "tls": true }],
        ],
        "config": [
            null,
            { "log.retention.ms": 60_000 },
            { "log.retention.ms": null, "socket.request.max.bytes": 50_000_000 },
        ],
        "rack": [null, { "topologyKey": "topology.kubernetes.io/zone" }],
        "image": [null, "millrace.invalid/broker:next"],
        "template": [
            null,
            { "pod": { "nodeSelector": { "disk": "ssd" } } },
            { "podOverrides": { "metadata": { "labels": { "team": "data" } } } },
        ],
        "resources": [null, { "limits": { "memory": "2Gi" } }],
        "monitoring": [null, { "podMonitor": false }, { "labels": { "team": "data" } }],
        "networkPolicy": [null, { "enabled": false }],
    });
    choose_fields(rng, &choices)
}

#[tokio::test(start_paused = true)]
async fn cluster_objects_depend_only_on_the_last_spec() {
    let scenario = Scenario {
        resource: CLUSTER,
        initial_spec: json!({ "replicas": 1, "storage": { "size": "10Gi" } }),
        edit,
        run_controllers: Harness::sync_stateful_set,
    };
    scenario.check().await;
}
