//! Converts Strimzi's manifests to Millrace's, for `millrace-operator convert-strimzi`.
//!
//! A conversion takes each field that it understands out of the input. The fields that remain are
//! then reported, so a field that a later Strimzi adds is never dropped silently.
//!
//! - `source.rs` holds an input object, and finds its remaining fields.
//! - `cluster.rs` converts a Kafka with its KafkaNodePools, and `listener.rs` its listeners.
//! - `dependents.rs` converts KafkaTopics and KafkaUsers, and `settings.rs` the `config` fields.
//! - `secrets.rs` carries over the CAs and passwords.
//!
//! **Invariant:** there are manifests only if all of them are valid, and if every field of a
//! listener's authentication and of an authorization has been converted.

mod cluster;
mod dependents;
mod listener;
mod secrets;
mod settings;
mod source;

use anyhow::{Context as _, ensure};
use secrets::Secrets;
use serde::Deserialize as _;
use serde_json::Value;
use source::SourceObject;
use std::collections::BTreeSet;

const API_VERSIONS: [&str; 2] = ["kafka.strimzi.io/v1", "kafka.strimzi.io/v1beta2"];

/// The result of a conversion. Each message starts with the kind and name of an input object.
#[derive(Default)]
pub struct Conversion {
    /// Millrace's resources and their Secrets, without a namespace. Empty if there are errors.
    pub manifests: Vec<Value>,
    /// The fields that were left out or changed.
    pub warnings: Vec<String>,
    /// The fields that the user must edit in the input.
    pub errors: Vec<String>,
}

/// Parses YAML documents, each of which is an object or a list as `kubectl get` prints it.
pub fn parse(text: &str) -> anyhow::Result<Vec<Value>> {
    let mut objects = Vec::new();
    for document in serde_yaml::Deserializer::from_str(text) {
        let mut document = serde_yaml::Value::deserialize(document).context("invalid YAML")?;
        document.apply_merge()?;
        let mut document = serde_json::to_value(document)?;
        if let Some(Value::Array(items)) = document.get_mut("items") {
            objects.append(items);
        } else if !document.is_null() {
            objects.push(document);
        }
    }

    ensure!(
        objects.iter().all(|object| object["kind"].is_string()),
        "a document has no kind; expected Kubernetes manifests"
    );
    Ok(objects)
}

/// Converts the objects of one namespace.
pub fn convert(objects: &[Value]) -> anyhow::Result<Conversion> {
    let namespaces: BTreeSet<&str> = objects
        .iter()
        .filter_map(|object| object["metadata"]["namespace"].as_str())
        .collect();
    ensure!(
        namespaces.len() <= 1,
        "the input has the namespaces {namespaces:?}; convert one at a time"
    );

    let mut conversion = Conversion::default();
    let mut secrets = Secrets::new(objects);
    let mut pools = Vec::new();
    let mut sources = Vec::new();
    for object in objects.iter().filter(|object| object["kind"] != "Secret") {
        let source = SourceObject::new(object);
        let version = object["apiVersion"].as_str().unwrap_or_default();
        match (API_VERSIONS.contains(&version), source.kind) {
            (true, "KafkaNodePool") => pools.push(source),
            (true, "Kafka" | "KafkaTopic" | "KafkaUser") => sources.push(source),
            _ => conversion
                .warnings
                .push(format!("{source}: this kind of {version} is not converted")),
        }
    }
    ensure!(
        !sources.is_empty(),
        "the input has no Kafka, KafkaTopic or KafkaUser of {}",
        API_VERSIONS.join(" or ")
    );

    let mut resources = Vec::new();
    for source in &mut sources {
        match source.kind {
            "Kafka" => resources.push(cluster::convert(source, &mut pools, &mut secrets)),
            "KafkaTopic" => resources.extend(dependents::topic(source)),
            _ => {
                dependents::check_listeners(source, objects);
                resources.push(dependents::user(source, &mut secrets));
            }
        }
    }

    for source in sources.into_iter().chain(pools) {
        source.report_to(&mut conversion);
    }
    if conversion.errors.is_empty() {
        conversion.manifests = secrets.into_manifests().chain(resources).collect();
    }
    Ok(conversion)
}
