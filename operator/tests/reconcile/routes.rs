//! The Gateway API routes of listeners and of the console.

use crate::harness::{CLUSTER, Fault, Harness, STATEFUL_SET, ready_condition};
use crate::waiting_changes::{eviction_blocker, with_drainable_cluster};
use axum::http::StatusCode;
use serde_json::{Value, json};

const BROKER_ROUTE: &str = "tlsroutes/events-public-1";
const CONSOLE_ROUTE: &str = "httproutes/events-gateway";

fn routed(host_template: &str) -> Value {
    json!({ "listeners": [{
        "name": "public", "port": 9094, "type": "tlsRoute", "tls": true,
        "configuration": {
            "parentRefs": [{ "name": "edge" }],
            "advertisedHostTemplate": host_template,
            "bootstrap": { "advertisedHost": "kafka.test", "alternativeNames": ["10.0.0.1"] },
            "perBrokerLabelsTemplate": { "broker": "{nodeId}" },
            "perBrokerAnnotationsTemplate": { "pod": "{nodePodName}" },
        },
    }]})
}

async fn start_routed_cluster(harness: &Harness) {
    harness.create(CLUSTER, routed("old-{nodeId}.test"));
    harness.wait_for_object(BROKER_ROUTE).await;
    harness.sync_stateful_set();
    harness.run_for_secs(3).await;
}

/// Acts as a Gateway's controller.
fn set_accepted(harness: &Harness, route: &str, status: &str, reason: &str) {
    let condition = json!({
        "type": "Accepted", "status": status, "reason": reason, "message": "",
        "observedGeneration": harness.get(route)["metadata"]["generation"],
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let status = json!({ "parents": [{ "conditions": [condition] }] });
    harness.patch(route, json!({ "status": status }));
}

#[tokio::test(start_paused = true)]
async fn cluster_is_ready_only_while_its_routes_are_accepted() {
    let harness = Harness::with_broker();
    start_routed_cluster(&harness).await;
    let message = harness.wait_for_reason(CLUSTER, "Waiting").await;
    assert!(message.contains("has not been accepted"), "{message}");

    for route in harness.list("tlsroutes") {
        set_accepted(&harness, &route, "True", "Accepted");
    }
    harness.wait_for_reason(CLUSTER, "Ready").await;
    let listener = &harness.get(CLUSTER)["status"]["listeners"][0];
    assert_eq!(listener["bootstrapServers"], "kafka.test:443");
    assert_eq!(listener["brokers"][1]["address"], "old-1.test:443");
    harness.run_for_secs(5).await;
    harness.assert_no_writes_for_secs(65).await;

    set_accepted(&harness, BROKER_ROUTE, "False", "NotAllowedByListeners");
    let message = harness.wait_for_reason(CLUSTER, "Waiting").await;
    assert!(message.contains("NotAllowedByListeners"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn routes_follow_the_hosts_that_brokers_advertise() {
    let harness = Harness::without_broker();
    start_routed_cluster(&harness).await;
    let hosts = |route| harness.get(route)["spec"]["hostnames"].take();
    assert_eq!(
        hosts("tlsroutes/events-public-bootstrap"),
        json!(["kafka.test"])
    );
    for path in [BROKER_ROUTE, "services/events-public-1"] {
        let metadata = &harness.get(path)["metadata"];
        assert_eq!(metadata["labels"]["broker"], "1");
        assert_eq!(metadata["annotations"]["pod"], "events-broker-1");
    }

    // The brokers approve only the restart of the canary.
    let approve = |brokers: &[i32]| {
        let impact = json!({ "restartable": brokers, "metadataLeader": 2 });
        harness.admin.set("/restart-impact", Ok(impact));
    };
    approve(&[0]);
    harness.patch_spec(CLUSTER, routed("new-{nodeId}.test"));
    harness.run_without_new_pods(3).await;
    assert_eq!(hosts(BROKER_ROUTE), json!(["old-1.test"]));

    harness.sync_stateful_set();
    harness.run_without_new_pods(3).await;
    assert_eq!(hosts(BROKER_ROUTE), json!(["new-1.test", "old-1.test"]));
    harness.delete("pods/events-broker-1");
    harness.run_for_secs(3).await;
    assert_eq!(hosts(BROKER_ROUTE), json!(["new-1.test"]));

    approve(&[0, 1, 2]);
    harness.patch_spec(CLUSTER, json!({ "listeners": null }));
    for _ in 0..3 {
        harness.sync_stateful_set();
        harness.run_without_new_pods(3).await;
    }
    assert!(!harness.exists(BROKER_ROUTE));
}

#[tokio::test(start_paused = true)]
async fn missing_crd_affects_only_clusters_with_routes_and_can_be_installed_later() {
    let harness = with_drainable_cluster(json!({})).await;
    let not_found = Fault::Reject(StatusCode::NOT_FOUND);
    harness
        .api
        .inject(move |request| (request.key.resource == "tlsroutes").then_some(not_found));
    harness.delete("services/events-bootstrap");
    harness.run_for_secs(3).await;
    harness.wait_for_reason(CLUSTER, "Configuring").await;
    let set = harness.get(STATEFUL_SET);

    harness.patch_spec(CLUSTER, routed("kafka-{nodeId}.test"));
    let message = harness.wait_for_reason(CLUSTER, "Rejected").await;
    assert!(
        message.contains("install the CRDs of Gateway API"),
        "{message}"
    );
    harness.run_for_secs(3).await;
    assert_eq!(harness.get(STATEFUL_SET), set);
    assert_eq!(eviction_blocker(&harness), Value::Null);

    harness.api.clear_faults();
    harness.wait_for_object(BROKER_ROUTE).await;
    assert_ne!(harness.get(STATEFUL_SET), set);
}

#[tokio::test(start_paused = true)]
async fn load_balancers_stay_while_the_routes_that_replace_them_are_rejected() {
    const SERVICE: &str = "services/events-public-1";
    let listener = json!({
        "name": "public", "port": 9094, "type": "loadBalancer", "tls": true,
        "configuration": {
            "advertisedHostTemplate": "old-{nodeId}.test",
            "bootstrap": { "advertisedHost": "kafka.test" },
        },
    });
    let harness = with_drainable_cluster(json!({ "listeners": [listener] })).await;
    harness.api.inject(|request| {
        (request.key.resource == "tlsroutes").then_some(Fault::Reject(StatusCode::NOT_FOUND))
    });
    let is_load_balancer = || harness.get(SERVICE)["spec"]["type"] == "LoadBalancer";

    harness.patch_spec(CLUSTER, routed("new-{nodeId}.test"));
    let impact = json!({ "restartable": [1], "metadataLeader": 0 });
    harness.admin.set("/restart-impact", Ok(impact));
    harness.run_without_new_pods(3).await;
    let message = harness.wait_for_reason(CLUSTER, "RolloutFailed").await;
    assert!(message.contains("install the CRDs"), "{message}");
    assert_eq!(harness.count_started_pods(), 3);
    assert!(is_load_balancer());

    harness.api.clear_faults();
    harness
        .wait_until("the new type", || !is_load_balancer())
        .await;
}

#[tokio::test(start_paused = true)]
async fn console_route_is_reported_and_verifies_https_backends() {
    let harness = Harness::without_broker();
    let route = json!({ "parentRefs": [{ "name": "edge" }], "hostnames": ["console.test"] });
    harness.create(
        CLUSTER,
        json!({ "gateway": { "tls": true, "httpRoute": route } }),
    );
    harness.wait_for_object(CONSOLE_ROUTE).await;
    harness.start_pod("pods/console", "deployments/events-gateway");

    let status = || harness.get(CLUSTER)["status"]["gateway"].take();
    let has_reason = |reason: &str| ready_condition(&status())["reason"] == reason;
    harness
        .wait_until("the report", || has_reason("RouteNotAccepted"))
        .await;
    set_accepted(&harness, CONSOLE_ROUTE, "True", "Accepted");
    harness.wait_until("Ready", || has_reason("Ready")).await;

    let policy = "backendtlspolicies/events-gateway";
    let trusted = harness.get("configmaps/events-gateway-ca");
    assert_eq!(trusted["data"]["ca.crt"], status()["certificates"][0]);
    assert!(harness.exists(policy));
    harness.patch_spec(CLUSTER, json!({ "gateway": { "tls": false } }));
    harness.wait_for_deletion(policy).await;
    harness.patch_spec(CLUSTER, json!({ "gateway": null }));
    harness.wait_for_deletion(CONSOLE_ROUTE).await;
}

#[tokio::test(start_paused = true)]
async fn gateway_is_published_although_its_route_is_rejected() {
    let harness = Harness::without_broker();
    harness.api.inject(|request| {
        (request.key.resource == "httproutes").then_some(Fault::Reject(StatusCode::NOT_FOUND))
    });
    let route = json!({ "parentRefs": [{ "name": "edge" }], "hostnames": ["console.test"] });
    let gateway = json!({ "tls": true, "schemaRegistry": true, "httpRoute": route });
    harness.create(CLUSTER, json!({ "gateway": gateway }));

    let status = || harness.get(CLUSTER)["status"]["gateway"].take();
    let is_rejected = || status().to_string().contains("install the CRDs");
    harness.wait_until("the rejection", is_rejected).await;
    assert!(status()["url"].is_string());
    assert!(status()["schemaRegistryUrl"].is_string());
    assert!(status()["certificates"][0].is_string());
}
