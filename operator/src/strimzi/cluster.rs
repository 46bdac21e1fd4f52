//! Converts a Kafka and its KafkaNodePools to one KafkaCluster.

use super::secrets::Secrets;
use super::source::SourceObject;
use super::{listener, settings};
use crate::api::validation::CLUSTERS;
use serde_json::{Value, json};

const MAX_POOL_NAME_CHARS: usize = 15;
/// A shortened name keeps its end, which often names the zone.
const POOL_NAME_TAIL_CHARS: usize = 8;

/// The fields of a Kafka that are left out for a known reason.
const OMITTED: [(&str, &str); 10] = [
    ("/spec/kafka/version", "the image determines the version"),
    ("/spec/kafka/metadataVersion", "see upgrade.featureLevel"),
    ("/spec/kafka/image", "Millrace has its own image"),
    ("/spec/kafka/jvmOptions", "the brokers have no JVM"),
    ("/spec/kafka/metricsConfig", "metrics are built in"),
    ("/spec/kafka/tieredStorage", "set spec.tieredStorage"),
    ("/spec/kafkaExporter", "metrics are built in"),
    ("/spec/cruiseControl", "the balancer is built in"),
    ("/spec/entityOperator", "one operator manages all resources"),
    ("/spec/zookeeper", "the brokers need no ZooKeeper"),
];

pub fn convert(
    source: &mut SourceObject<'_>,
    pools: &mut [SourceObject<'_>],
    secrets: &mut Secrets<'_>,
) -> Value {
    for (pointer, reason) in OMITTED {
        source.omit(pointer, reason);
    }

    let mut spec = json!({
        "listeners": listener::convert_all(source, secrets),
        "config": settings::of_brokers(source),
        "clusterCa": authority(source, secrets, "cluster"),
        "clientsCa": authority(source, secrets, "clients"),
        "rack": rack(source),
    });
    for field in ["authorization", "resources", "template"] {
        let pointer = format!("/spec/kafka/{field}");
        spec[field] = source.take_known(&pointer, CLUSTERS.spec_field(field));
    }

    // A Kafka of v1beta2 may describe its brokers itself.
    let mut pools: Vec<Value> = pools
        .iter_mut()
        .filter(|pool| pool.cluster_name() == Some(source.name))
        .map(node_pool)
        .collect();
    if !pools.is_empty() {
        ensure_controllers(source, &mut pools);
        spec["pools"] = pools.into();
    } else if source.get("/spec/kafka/replicas").is_null() {
        source.reject(
            "/spec/kafka",
            "has no brokers; add its KafkaNodePools to the input",
        );
    } else {
        spec["replicas"] = source.take("/spec/kafka/replicas");
        spec["storage"] = storage(source, "/spec/kafka/storage");
    }
    source.build("KafkaCluster", &CLUSTERS, spec)
}

/// The node pools of a cluster with ZooKeeper have only the broker role.
fn ensure_controllers(source: &mut SourceObject<'_>, pools: &mut [Value]) {
    if pools.iter().all(|pool| pool["roles"] == json!(["broker"])) {
        source.warn(
            "/spec/kafka",
            "has no controllers, so every node pool also gets that role",
        );
        for pool in pools {
            pool["roles"] = json!(["controller", "broker"]);
        }
    }
}

fn node_pool(source: &mut SourceObject<'_>) -> Value {
    let mut name: String = source
        .name
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .collect();
    if name.len() > MAX_POOL_NAME_CHARS {
        let middle = MAX_POOL_NAME_CHARS - POOL_NAME_TAIL_CHARS..name.len() - POOL_NAME_TAIL_CHARS;
        name.replace_range(middle, "");
    }
    if name != source.name {
        source.warn("/metadata/name", &format!("changed to {name}"));
    }

    json!({
        "name": name,
        "replicas": source.take("/spec/replicas"),
        "roles": source.take("/spec/roles"),
        "storage": storage(source, "/spec/storage"),
        "resources": source.take_known("/spec/resources", CLUSTERS.spec_field("resources")),
        "template": source.take_known("/spec/template", CLUSTERS.spec_field("template")),
    })
}

fn storage(source: &mut SourceObject<'_>, pointer: &str) -> Value {
    let field = |name: &str| format!("{pointer}/{name}");
    match source.take(&field("type")).as_str() {
        Some("jbod") => {
            for volume in source.items(&field("volumes")).iter().skip(1) {
                source.omit(
                    volume,
                    "each node has one volume; add this size to storage.size",
                );
            }
            storage(source, &field("volumes/0"))
        }
        Some("persistent-claim") => {
            // These fields only distinguish the volumes of one node.
            source.take(&field("id"));
            source.take(&field("kraftMetadata"));

            let deletes_claim = source.take(&field("deleteClaim")) == true;
            json!({
                "size": source.take(&field("size")),
                "storageClass": source.take(&field("class")),
                "deletionPolicy": deletes_claim.then_some("Delete"),
            })
        }
        _ => {
            source.omit(
                pointer,
                "each node gets a persistent volume of the default size",
            );
            Value::Null
        }
    }
}

/// Strimzi starts brokers in any number of zones, whereas the default here needs three.
fn rack(source: &mut SourceObject<'_>) -> Option<Value> {
    let key = source.take("/spec/kafka/rack/topologyKey");
    if key.is_null() {
        return None;
    }
    source.take("/spec/kafka/rack/type");
    Some(json!({ "topologyKey": key, "spread": "Preferred" }))
}

fn authority(source: &mut SourceObject<'_>, secrets: &mut Secrets<'_>, role: &str) -> Value {
    let field = format!("{role}Ca");
    let pointer = format!("/spec/{field}");
    let secret = format!("{}-{role}-ca", source.name);
    if let Some(name) = secrets.import_authority(&secret) {
        source.warn(
            &pointer,
            "the CA is imported, and the operator will not renew it",
        );
        return json!({ "secretName": name });
    }

    let message = format!(
        "the input lacks Secret {secret} or {secret}-cert, so clients will need new certificates"
    );
    source.warn(&pointer, &message);
    source.take_known(&pointer, CLUSTERS.spec_field(&field))
}
