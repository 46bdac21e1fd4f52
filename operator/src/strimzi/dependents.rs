//! Converts KafkaTopics and KafkaUsers.

use super::secrets::Secrets;
use super::settings;
use super::source::SourceObject;
use crate::api::validation::{TOPICS, USERS};
use serde_json::{Value, json};

/// Older releases of Strimzi create KafkaTopics for the internal topics, whose names start so.
const INTERNAL_PREFIXES: [&str; 4] = [
    "__consumer_offsets",
    "__transaction_state",
    "__strimzi",
    "strimzi.cruisecontrol.",
];

pub fn topic(source: &mut SourceObject<'_>) -> Option<Value> {
    let name = source
        .get("/spec/topicName")
        .as_str()
        .unwrap_or(source.name);
    if INTERNAL_PREFIXES
        .iter()
        .any(|prefix| name.starts_with(prefix))
    {
        source.omit("/spec", "the topic is internal");
        return None;
    }
    if let Some(state) = unreconciled_state(source) {
        let message = format!("not converted: the resource is {state}, so it may be out of date");
        source.take("/spec");
        source.warn("/spec", &message);
        return None;
    }

    if name.starts_with("__") {
        source.warn(
            "/spec/topicName",
            "a mirror copies no topic whose name starts with __",
        );
    }
    if source.get("/spec/replicas") == 2 {
        let message = "a write needs a majority, so two replicas tolerate no failure; use three";
        source.warn("/spec/replicas", message);
    }

    let spec = json!({
        "clusterRef": cluster_ref(source),
        "topicName": source.take("/spec/topicName"),
        "partitions": source.take("/spec/partitions"),
        "replicas": source.take("/spec/replicas"),
        "config": settings::of_topic(source),
    });
    Some(source.build("KafkaTopic", &TOPICS, spec))
}

/// Returns why Strimzi does not apply a KafkaTopic. A stale retention could delete records.
fn unreconciled_state(source: &SourceObject<'_>) -> Option<&'static str> {
    let annotations = source.get("/metadata/annotations");
    let has_condition = |kind: &str, status: &str| {
        source
            .items("/status/conditions")
            .iter()
            .map(|pointer| source.get(pointer))
            .any(|condition| condition["type"] == kind && condition["status"] == status)
    };

    if annotations["strimzi.io/managed"] == "false" {
        Some("unmanaged")
    } else if annotations["strimzi.io/pause-reconciliation"] == "true" {
        Some("paused")
    } else if has_condition("Ready", "False") || has_condition("NotReady", "True") {
        Some("not ready")
    } else {
        None
    }
}

/// Warns if the user's Kafka is among `objects` and has no listener for the user's credentials.
pub fn check_listeners(user: &mut SourceObject<'_>, objects: &[Value]) {
    let kind = match user.get("/spec/authentication/type").as_str() {
        Some("tls-external") => "tls",
        other => other.unwrap_or("oauth"),
    };
    let accepts_user = |listener: &Value| listener["authentication"]["type"] == kind;
    let listeners = objects
        .iter()
        .filter(|object| object["metadata"]["name"].as_str() == user.cluster_name())
        .find_map(|object| object["spec"]["kafka"]["listeners"].as_array());

    if listeners.is_some_and(|listeners| !listeners.iter().any(accepts_user)) {
        let message = format!("the new user needs a listener with {kind}, and there is none");
        user.warn("/spec/authentication", &message);
    }
}

pub fn user(source: &mut SourceObject<'_>, secrets: &mut Secrets<'_>) -> Value {
    // In v1beta2, a rule can have a single `operation`.
    for rule in source.items("/spec/authorization/acls") {
        let operation = &source.get(&rule)["operation"];
        if operation.is_string() && source.set_default(&rule, "operations", json!([operation])) {
            source.take(&format!("{rule}/operation"));
        }
    }

    let mut spec = json!({ "clusterRef": cluster_ref(source) });
    for field in ["authentication", "authorization", "quotas", "template"] {
        spec[field] = source.take_known(&format!("/spec/{field}"), USERS.spec_field(field));
    }

    // A certificate stays valid through the clients CA, so only a password needs to be copied.
    let authentication = source.get("/spec/authentication");
    if authentication.is_null() {
        // The default would create a password for a user whose credentials come from elsewhere.
        spec["authentication"] = json!({ "type": "oauth" });
    } else if !authentication["password"].is_null() {
        secrets.copy_referenced(
            source,
            "/spec/authentication/password/valueFrom/secretKeyRef/name",
        );
    } else if authentication["type"] == "scram-sha-512" {
        let secret = source.get("/status/secret").as_str().unwrap_or(source.name);
        if let Some(password) = secrets.import_password(secret) {
            spec["authentication"]["password"] = password;
        } else {
            let message = format!("the input lacks Secret {secret}, so the password will change");
            source.warn("/spec/authentication", &message);
        }
    }
    source.build("KafkaUser", &USERS, spec)
}

fn cluster_ref(source: &mut SourceObject<'_>) -> Value {
    if source.cluster_name().is_none() {
        source.reject(
            "/metadata/labels",
            "must name the Kafka in strimzi.io/cluster",
        );
    }
    json!({ "name": source.cluster_name() })
}
