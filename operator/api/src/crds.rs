//! Generates the CustomResourceDefinitions that are committed in `crds/`.

use super::{
    KafkaCluster, KafkaConnect, KafkaConnector, KafkaMirror, KafkaSchema, KafkaStream, KafkaTopic,
    KafkaUser, rules,
};
use kube::CustomResourceExt as _;
use serde::Serialize;
use serde_json::{Value, json};

/// A CustomResourceDefinition and the name of its file.
pub struct Definition {
    pub file: &'static str,
    pub definition: Value,
}

pub fn all() -> Vec<Definition> {
    vec![
        clusters(),
        topics(),
        users(),
        schemas(),
        streams(),
        connects(),
        connectors(),
        mirrors(),
    ]
}

pub fn clusters() -> Definition {
    Definition {
        file: "kafkaclusters.yaml",
        definition: finalize(&KafkaCluster::crd(), rules::cluster::object()),
    }
}

pub fn topics() -> Definition {
    Definition {
        file: "kafkatopics.yaml",
        definition: finalize(&KafkaTopic::crd(), rules::topic::object()),
    }
}

pub fn users() -> Definition {
    Definition {
        file: "kafkausers.yaml",
        definition: finalize(&KafkaUser::crd(), rules::user::object()),
    }
}

pub fn schemas() -> Definition {
    Definition {
        file: "kafkaschemas.yaml",
        definition: finalize(&KafkaSchema::crd(), rules::schema::object()),
    }
}

pub fn streams() -> Definition {
    Definition {
        file: "kafkastreams.yaml",
        definition: finalize(&KafkaStream::crd(), rules::stream::object()),
    }
}

pub fn connects() -> Definition {
    Definition {
        file: "kafkaconnects.yaml",
        definition: finalize(&KafkaConnect::crd(), rules::connect::object()),
    }
}

pub fn connectors() -> Definition {
    Definition {
        file: "kafkaconnectors.yaml",
        definition: finalize(&KafkaConnector::crd(), rules::connect::connector_object()),
    }
}

pub fn mirrors() -> Definition {
    Definition {
        file: "kafkamirrors.yaml",
        definition: finalize(&KafkaMirror::crd(), rules::mirror::object()),
    }
}

impl Definition {
    /// Renders the definition as YAML, with a header saying that it is generated.
    pub fn text(&self) -> Result<String, serde_yaml::Error> {
        let text = serde_yaml::to_string(&self.definition)?;
        Ok(format!(
            "# Written by `millrace-operator crds`, from the types in operator/api.\n{text}"
        ))
    }

    /// Returns the schema of the only API version.
    pub fn schema(&self) -> &Value {
        &self.definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    }
}

/// Post-processes the definition that kube derives, adding what its macros cannot express.
fn finalize(definition: &impl Serialize, rules: Value) -> Value {
    let mut definition = json!(definition);
    let schema = &mut definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    tidy(schema);
    schema["x-kubernetes-validations"] = rules;
    let spec = &mut schema["properties"]["spec"];
    // If `spec` has no required fields, it may be omitted entirely.
    if spec["required"].is_null() {
        spec["default"] = json!({});
        if let Some(schema) = schema.as_object_mut() {
            schema.remove("required");
        }
    }
    definition
}

/// Removes `nullable`, so that the API server prunes `null` values and the CEL rules need not
/// handle them. Also cuts the long descriptions of Kubernetes' own types to their first sentence.
///
/// Bounds every `i32`, because the API server ignores `format: int32` and would store an object
/// that the operator cannot parse. It enforces the range of an `i64` itself. `i64::MAX` must not be
/// a bound: the API server keeps bounds as floats, and that one overflows when converted back.
fn tidy(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if fields.get("nullable") == Some(&Value::Bool(true)) {
                fields.remove("nullable");
            }
            if fields.get("default") == Some(&Value::Null) {
                fields.remove("default");
            }
            if let Some(Value::Array(variants)) = fields.get_mut("enum") {
                variants.retain(|variant| !variant.is_null());
            }
            if fields.get("format").is_some_and(|format| format == "int32") {
                fields.entry("minimum").or_insert(json!(i32::MIN));
                fields.entry("maximum").or_insert(json!(i32::MAX));
            }
            if let Some(Value::String(description)) = fields.get_mut("description")
                && description.len() > MAX_DESCRIPTION_BYTES
                && let Some((first, _)) = description.split_once(". ")
            {
                *description = format!("{first}.");
            }
            fields.values_mut().for_each(tidy);
        }
        Value::Array(items) => items.iter_mut().for_each(tidy),
        _ => {}
    }
}

/// Longer descriptions are shortened. Ours must stay within this limit.
const MAX_DESCRIPTION_BYTES: usize = 300;
