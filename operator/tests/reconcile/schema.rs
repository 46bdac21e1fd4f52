//! KafkaSchemas register versions, keep to the topics of their namespaces, and delete nothing.

use crate::harness::{CLUSTER, Harness};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

const SUBJECT: &str = "orders-value";
const SCHEMA: &str = "kafkaschemas/orders-value";
const TENANT_SCHEMA: &str = "shop:kafkaschemas/orders-value";
const GATEWAY: &str = "deployments/events-gateway";

/// Creates a cluster with a ready gateway.
async fn with_registry(harness: Harness, mut spec: Value) -> Harness {
    spec["replicas"] = json!(1);
    spec["gateway"] = json!({});
    harness.create_ready_cluster(spec).await;
    harness.wait_for_object(GATEWAY).await;
    harness.start_pod("pods/events-gateway-a", GATEWAY);
    harness
}

/// Creates a cluster in which `shop` may adopt `orders`, and a ready KafkaSchema with the text `a`.
async fn with_schema(path: &str) -> Harness {
    let grant = json!({ "namespace": "shop", "prefixes": ["orders"], "adoptExisting": true });
    let harness = with_registry(Harness::without_broker(), json!({ "grants": [grant] })).await;
    create(&harness, path, "Ready").await;
    harness
}

async fn create(harness: &Harness, path: &str, reason: &str) {
    harness.create_dependent(path, json!({ "schema": "a" }));
    harness.wait_for_reason(path, reason).await;
}

async fn edit(harness: &Harness, path: &str, spec: Value, reason: &str) -> String {
    harness.patch_spec(path, spec);
    harness.wait_for_reason(path, reason).await
}

fn versions(harness: &Harness) -> Vec<String> {
    harness.registry.lock().subjects[SUBJECT].clone()
}

#[tokio::test(start_paused = true)]
async fn incompatible_change_is_reported_until_the_level_allows_it() {
    let harness = with_schema(SCHEMA).await;
    edit(&harness, SCHEMA, json!({ "schema": "ab" }), "Ready").await;
    let message = edit(&harness, SCHEMA, json!({ "schema": "c" }), "Incompatible").await;
    assert_eq!(message, "the registry's reason");
    assert_eq!(harness.get(SCHEMA)["status"]["schemaId"], 102);
    edit(
        &harness,
        SCHEMA,
        json!({ "compatibility": "NONE" }),
        "Ready",
    )
    .await;

    let revert = json!({ "schema": "ab", "compatibility": null });
    assert_eq!(
        edit(&harness, SCHEMA, revert, "Ready").await,
        "the schema is registered as version 2, but the subject's latest version is 3"
    );
    assert!(harness.registry.lock().levels.is_empty());
    assert_eq!(harness.get(SCHEMA)["status"]["compatibility"], "BACKWARD");
    assert_eq!(versions(&harness), ["a", "ab", "c"]);
}

#[tokio::test(start_paused = true)]
async fn empty_registry_waits_for_the_mirror_of_its_topic() {
    const MIRROR: &str = "kafkamirrors/east";
    let harness = with_registry(Harness::with_broker(), json!({})).await;
    let spec = json!({ "source": { "bootstrapServers": "east:9092" }, "topics": ".*" });
    harness.create_dependent(MIRROR, spec);
    create(&harness, SCHEMA, "WaitingForMirror").await;
    assert!(harness.registry.lock().subjects.is_empty());

    harness.patch_spec(MIRROR, json!({ "excludeTopics": "_schemas" }));
    harness.wait_for_reason(SCHEMA, "Ready").await;
}

#[tokio::test(start_paused = true)]
async fn restart_and_deletion_write_nothing_to_the_registry() {
    let mut harness = with_schema(TENANT_SCHEMA).await;
    let level = json!({ "compatibility": "FULL" });
    edit(&harness, TENANT_SCHEMA, level, "Ready").await;
    harness.api.take_writes();
    harness.restart_operator().await;
    harness.registry.lock().last_endpoint = None;
    let is_checked = || harness.registry.lock().last_endpoint.is_some();
    harness.wait_until("a reconcile", is_checked).await;

    harness.delete(TENANT_SCHEMA);
    assert!(!harness.exists(TENANT_SCHEMA));
    harness.run_for_secs(15).await;
    assert_eq!(harness.registry.lock().writes, 2);
    assert!(!harness.api.take_writes().concat().contains("kafkaschemas"));
}

#[tokio::test(start_paused = true)]
async fn second_object_takes_over_only_after_the_first_is_deleted() {
    let harness = with_schema(TENANT_SCHEMA).await;
    harness.create_dependent(SCHEMA, json!({ "schema": "ab" }));
    harness.wait_for_reason(SCHEMA, "Taken").await;
    assert_eq!(versions(&harness), ["a"]);

    harness.delete(TENANT_SCHEMA);
    harness.wait_for_reason(SCHEMA, "Ready").await;
    assert_eq!(versions(&harness), ["a", "ab"]);
}

#[tokio::test(start_paused = true)]
async fn tenant_is_limited_to_the_subjects_of_granted_topics() {
    let harness = with_schema(TENANT_SCHEMA).await;
    create(&harness, "bank:kafkaschemas/orders-key", "NotAllowed").await;
    create(&harness, "shop:kafkaschemas/loans-value", "NotAllowed").await;
    create(&harness, "shop:kafkaschemas/orders.proto", "NotAllowed").await;
    for (subject, reason) in [
        ("loans-value", "NotAllowed"),
        (":.:loans-value", "Invalid"),
        ("money.proto", "Ready"),
    ] {
        let spec = json!({ "references": [{ "name": "a", "subject": subject, "version": 1 }] });
        edit(&harness, TENANT_SCHEMA, spec, reason).await;
    }

    harness.patch_spec(CLUSTER, json!({ "grants": null }));
    let change = json!({ "schema": "ab" });
    edit(&harness, TENANT_SCHEMA, change, "NotAllowed").await;
    assert_eq!(harness.registry.lock().writes, 1);
}

#[tokio::test(start_paused = true)]
async fn tenant_without_adoption_must_own_the_topic() {
    const FOREIGN: &str = "bank:kafkaschemas/orders-value";
    let cluster = json!({ "allowedNamespaces": ["*"] });
    let harness = with_registry(Harness::with_broker(), cluster).await;
    create(&harness, FOREIGN, "NoTopic").await;
    harness.patch(FOREIGN, json!({ "status": { "schemaId": 1 } }));
    harness.create_dependent("shop:kafkatopics/orders", json!({}));
    harness.wait_for_reason(FOREIGN, "AdoptionNotAllowed").await;
    assert_eq!(harness.registry.lock().writes, 0);

    create(&harness, TENANT_SCHEMA, "Ready").await;
    harness.wait_for_reason(FOREIGN, "Taken").await;
}

#[tokio::test(start_paused = true)]
async fn tenant_cannot_fill_the_registry() {
    let harness = with_schema(TENANT_SCHEMA).await;
    for version in 2..=30 {
        let spec = json!({ "schema": "a".repeat(255_000 + version) });
        let reason = if version < 30 {
            "Ready"
        } else {
            "TooManySchemas"
        };
        edit(&harness, TENANT_SCHEMA, spec, reason).await;
    }
    assert_eq!(versions(&harness).len(), 29);
}

#[tokio::test(start_paused = true)]
async fn tenant_is_charged_for_the_stored_text() {
    let harness = with_schema(TENANT_SCHEMA).await;
    harness.registry.lock().normalized = Some("a".repeat(500_000));
    let spec = |version| json!({ "schema": "a".repeat(version) });
    for version in 2..=16 {
        edit(&harness, TENANT_SCHEMA, spec(version), "Ready").await;
    }
    edit(&harness, TENANT_SCHEMA, spec(17), "TooManySchemas").await;
}

#[tokio::test(start_paused = true)]
async fn failing_or_emptied_registry_is_reported_and_gets_no_schema() {
    let harness = with_schema(SCHEMA).await;
    harness.registry.lock().failure = Some(403);
    let change = json!({ "schema": "ab" });
    edit(&harness, SCHEMA, change, "RejectedByRegistry").await;
    harness.registry.lock().failure = Some(503);
    harness.wait_for_reason(SCHEMA, "Failing").await;

    *harness.registry.lock() = Default::default();
    harness.wait_for_reason(SCHEMA, "SubjectLost").await;
    assert_eq!(harness.registry.lock().writes, 0);
    harness.patch_spec(CLUSTER, json!({ "gateway": { "schemaRegistry": false } }));
    harness.wait_for_reason(SCHEMA, "NoRegistry").await;
}

#[tokio::test(start_paused = true)]
async fn operator_has_a_user_from_the_first_schema_until_the_gateway_is_removed() {
    const USER: &str = "kafkausers/events-schema-operator";
    let scram = json!({ "type": "scram-sha-512" });
    let listener = json!({ "name": "scram", "port": 9092, "tls": true, "authentication": scram });
    let cluster = json!({ "listeners": [listener], "authorization": {} });
    let harness = with_registry(Harness::with_broker(), cluster).await;
    assert!(!harness.exists(USER));
    create(&harness, SCHEMA, "Ready").await;

    let secret = harness.get("secrets/events-schema-operator");
    let encoded = secret["data"]["password"].as_str().expect("a password");
    let mut login = b"millrace-schema-operator:".to_vec();
    login.extend(BASE64_STANDARD.decode(encoded).expect("base64"));
    let header = format!("Basic {}", BASE64_STANDARD.encode(login));
    let endpoint = harness
        .registry
        .lock()
        .last_endpoint
        .take()
        .expect("a request");
    assert_eq!(endpoint.authorization, Some(header));
    assert_eq!(endpoint.tls.expect("TLS").1, "events-gateway.kafka.svc");
    let policy = harness.get("networkpolicies/events-gateway");
    let rule = &policy["spec"]["ingress"][3];
    assert!(rule["from"].to_string().contains("millrace-operator"));
    assert_eq!(rule["ports"][0]["port"], 8081);

    harness.patch_spec(CLUSTER, json!({ "gateway": null }));
    harness.wait_for_deletion(USER).await;
}
