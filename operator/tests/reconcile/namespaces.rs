//! An operator that watches a list of namespaces, and has no rights in any other.

use crate::harness::{CLUSTER, Fault, Harness, STATEFUL_SET};
use crate::topic::topic_id;
use axum::http::StatusCode;
use serde_json::json;

const FORBIDDEN: Fault = Fault::Reject(StatusCode::FORBIDDEN);
const SHOP_CLUSTER: &str = "shop:kafkaclusters/events";
const SHOP_STATEFUL_SET: &str = "shop:statefulsets/events-broker";

async fn watch_kafka_and_shop(harness: &mut Harness) {
    harness.arguments.push("--namespaces=kafka,shop");
    harness.restart_operator().await;
    grant_only(harness, &["kafka", "shop"]);
}

/// Rejects the requests that the chart's Roles in these namespaces would not allow.
fn grant_only(harness: &Harness, namespaces: &'static [&str]) {
    harness.api.inject(move |request| {
        let key = &request.key;
        let is_allowed = match key.resource.as_str() {
            "nodes" => true,
            "namespaces" => namespaces.contains(&key.name.as_str()),
            _ => namespaces.contains(&key.namespace.as_str()),
        };
        (!is_allowed).then_some(FORBIDDEN)
    });
}

#[tokio::test(start_paused = true)]
async fn topic_is_handed_over_between_listed_namespaces_and_others_are_ignored() {
    const FIRST: &str = "kafkatopics/orders";
    const SECOND: &str = "shop:kafkatopics/orders";
    const UNLISTED: &str = "other:kafkatopics/orders";
    let mut harness = Harness::with_broker();
    watch_kafka_and_shop(&mut harness).await;
    let grant = json!({ "namespace": "shop", "prefixes": [""], "adoptExisting": true });
    let spec = json!({ "replicas": 1, "grants": [grant] });
    harness.create_ready_cluster(spec).await;

    harness.create_dependent(UNLISTED, json!({}));
    harness.create_dependent(FIRST, json!({ "deletionPolicy": "Delete" }));
    harness.wait_for_reason(FIRST, "Ready").await;
    let id = topic_id(&harness).await;
    harness.create_dependent(SECOND, json!({}));
    harness.wait_for_reason(SECOND, "Taken").await;

    harness.delete(FIRST);
    harness.wait_for_reason(SECOND, "Ready").await;
    assert_eq!(topic_id(&harness).await, id);
    assert!(harness.get(UNLISTED)["status"].is_null());
}

#[tokio::test(start_paused = true)]
async fn reconciles_wait_for_the_lists_of_all_namespaces() {
    for failing in ["kafka", "shop"] {
        let mut harness = Harness::without_broker();
        harness.allow_warning("Bad Request");
        watch_kafka_and_shop(&mut harness).await;
        harness.api.inject(move |request| {
            let is_failing =
                request.key.namespace == failing && request.key.resource == "kafkaclusters";
            is_failing.then_some(Fault::Reject(StatusCode::BAD_REQUEST))
        });
        harness.create(CLUSTER, json!({}));
        harness.create(SHOP_CLUSTER, json!({}));
        harness.assert_no_writes_for_secs(10).await;

        // The repeated list of one namespace must not drop the objects of the other.
        harness.api.clear_faults();
        harness.wait_for_object(STATEFUL_SET).await;
        harness.wait_for_object(SHOP_STATEFUL_SET).await;
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_namespace_is_left_out_until_its_role_returns() {
    let mut harness = Harness::without_broker();
    harness.allow_warning("ignoring a namespace");
    watch_kafka_and_shop(&mut harness).await;
    harness.run_for_secs(35).await;
    assert!(!harness.has_exited());

    grant_only(&harness, &["kafka"]);
    harness.wait_until("an exit", || harness.has_exited()).await;
    harness.restart_operator().await;
    harness.create(CLUSTER, json!({}));
    harness.wait_for_object(STATEFUL_SET).await;
    let series = "millrace_operator_ignored_namespaces 1\n";
    assert!(harness.metrics_page().contains(series));

    grant_only(&harness, &["kafka", "shop"]);
    harness.wait_until("an exit", || harness.has_exited()).await;
    harness.restart_operator().await;
    harness.create(SHOP_CLUSTER, json!({}));
    harness.wait_for_object(SHOP_STATEFUL_SET).await;
}
