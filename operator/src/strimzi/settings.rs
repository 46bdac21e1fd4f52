//! Converts the `config` of a Kafka or a KafkaTopic, and leaves out the settings without an effect.

use super::source::SourceObject;
use crate::api::validation::{CLUSTERS, Schema, TOPICS};
use crate::api::workload::normalize;
use millrace_settings::{Support, table};
use serde_json::{Map, Value, json};

pub fn of_brokers(source: &mut SourceObject<'_>) -> Value {
    let builder = "/spec/kafka/config/principal.builder.class";
    if !source.take(builder).is_null() {
        source.reject(
            builder,
            "has no equivalent and decides which ACLs apply; remove it to go without",
        );
    }

    convert(source, "/spec/kafka/config", |name, value| {
        // Replication factors are compared with the real number of brokers later.
        let spec = json!({ "replicas": 1000, "config": { name: value } });
        let support = table::broker_setting(name).map(|setting| setting.support);
        find_problem(&CLUSTERS, spec, support)
    })
}

pub fn of_topic(source: &mut SourceObject<'_>) -> Value {
    convert(source, "/spec/config", |name, value| {
        let spec = json!({ "clusterRef": { "name": "any" }, "config": { name: value } });
        let support = table::topic_setting(name).map(|setting| setting.support);
        find_problem(&TOPICS, spec, support)
    })
}

fn convert(
    source: &mut SourceObject<'_>,
    pointer: &str,
    problem_of: impl Fn(&str, &Value) -> Option<String>,
) -> Value {
    let Some(settings) = source.get(pointer).as_object() else {
        return Value::Null;
    };

    let mut converted = Map::new();
    for (name, text) in normalize(settings) {
        // Strimzi also accepts booleans, fractions and lists, which must be strings here.
        let value = settings[&name]
            .as_i64()
            .map_or(Value::String(text), Value::from);
        if let Some(problem) = problem_of(&name, &value) {
            source.omit(&format!("{pointer}/{}", name.replace('/', "~1")), &problem);
        } else {
            converted.insert(name, value);
        }
    }
    source.take(pointer);
    converted.into()
}

/// Returns why the only setting in `spec` should be left out.
fn find_problem(schema: &Schema, spec: Value, support: Option<Support>) -> Option<String> {
    if let Some(Support::Ignored(reason)) = support {
        return Some(reason.to_owned());
    }
    let resource = json!({ "metadata": { "name": "any" }, "spec": spec });
    Some(schema.check(&resource, None).pop()?.message)
}
