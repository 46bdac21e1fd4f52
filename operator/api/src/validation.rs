//! Validates an object as the API server does, against its schema and the schema's CEL rules.
//!
//! An object may predate the installed schema, and the installed schema may predate the operator.
//! Validating again ensures that the operator acts only on objects that it supports.

use super::{KafkaCluster, KafkaTopic, KafkaUser, crds};
use kube::core::cel::{CompiledSchema, Validator, compile_schema};
use regex::Regex;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::LazyLock;

/// A validation error, worded as the API server would word it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidationError {
    /// The field path, such as `spec.storage.size`.
    pub field: String,
    pub message: String,
}

impl fmt::Display for ValidationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field.as_str() {
            "" => f.write_str(&self.message),
            field => write!(f, "{field}: {}", self.message),
        }
    }
}

pub fn cluster(cluster: &KafkaCluster) -> Vec<ValidationError> {
    CLUSTERS.check_resource(cluster)
}

pub fn topic(topic: &KafkaTopic) -> Vec<ValidationError> {
    TOPICS.check_resource(topic)
}

pub fn user(user: &KafkaUser) -> Vec<ValidationError> {
    USERS.check_resource(user)
}

pub static CLUSTERS: LazyLock<Schema> = LazyLock::new(|| Schema::new(crds::clusters().schema()));
pub static TOPICS: LazyLock<Schema> = LazyLock::new(|| Schema::new(crds::topics().schema()));
pub static USERS: LazyLock<Schema> = LazyLock::new(|| Schema::new(crds::users().schema()));
pub static SCHEMAS: LazyLock<Schema> = LazyLock::new(|| Schema::new(crds::schemas().schema()));
pub static STREAMS: LazyLock<Schema> = LazyLock::new(|| Schema::new(crds::streams().schema()));
pub static CONNECTS: LazyLock<Schema> = LazyLock::new(|| Schema::new(crds::connects().schema()));
pub static CONNECTORS: LazyLock<Schema> =
    LazyLock::new(|| Schema::new(crds::connectors().schema()));
pub static MIRRORS: LazyLock<Schema> = LazyLock::new(|| Schema::new(crds::mirrors().schema()));

pub struct Schema {
    schema: Value,
    rules: CompiledSchema,
}

impl Schema {
    fn new(schema: &Value) -> Schema {
        let mut schema = schema.clone();
        strip_descriptions(&mut schema);
        Schema {
            rules: compile_schema(&schema),
            schema,
        }
    }

    /// Returns the schema of one field of `spec`.
    pub fn spec_field(&self, name: &str) -> &Value {
        &self.schema["properties"]["spec"]["properties"][name]
    }

    /// Validates a typed resource as a new object.
    pub fn check_resource(&self, object: &impl Serialize) -> Vec<ValidationError> {
        // Our resources always serialize. If one did not, `null` would fail validation.
        self.check(&serde_json::to_value(object).unwrap_or_default(), None)
    }

    /// Validates an object. For an update, `before` is the previous version.
    pub fn check(&self, object: &Value, before: Option<&Value>) -> Vec<ValidationError> {
        let mut violations = Vec::new();
        check_structure(&self.schema, object, "", &mut violations);
        // Like the API server, evaluate the CEL rules only if the structure is valid.
        if violations.is_empty()
            && let Err(errors) = Validator::new().validate_compiled(&self.rules, object, before)
        {
            violations.extend(errors.into_iter().map(|error| ValidationError {
                field: error.field_path.trim_start_matches('.').to_owned(),
                message: error.message,
            }));
        }
        violations
    }
}

fn strip_descriptions(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if matches!(fields.get("description"), Some(Value::String(_))) {
                fields.remove("description");
            }
            fields.values_mut().for_each(strip_descriptions);
        }
        Value::Array(items) => items.iter_mut().for_each(strip_descriptions),
        _ => {}
    }
}

/// Checks the structural (non-CEL) constraints. Supports only the keywords that our schemas use.
fn check_structure(
    schema: &Value,
    value: &Value,
    field: &str,
    violations: &mut Vec<ValidationError>,
) {
    let mut reject = |message: String| {
        violations.push(ValidationError {
            field: field.to_owned(),
            message,
        });
    };
    let number = |name: &str| schema[name].as_f64();

    let kind = schema["type"].as_str().unwrap_or_default();
    let has_valid_type = match kind {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64(),
        "number" => value.is_number(),
        _ if schema["x-kubernetes-int-or-string"] == true => value.is_i64() || value.is_string(),
        _ => true,
    };
    if !has_valid_type {
        let kind = if kind.is_empty() {
            "integer,string"
        } else {
            kind
        };
        return reject(format!("must be of type {kind}: \"{}\"", type_name(value)));
    }

    if let Value::Array(options) = &schema["enum"]
        && !options.contains(value)
    {
        let options: Vec<String> = options.iter().map(Value::to_string).collect();
        reject(format!(
            "Unsupported value: {value}: supported values: {}",
            options.join(", ")
        ));
    }

    match value {
        Value::Number(value) => {
            let value = value.as_f64().unwrap_or_default();
            if let Some(min) = number("minimum").filter(|min| value < *min) {
                reject(format!("should be greater than or equal to {min}"));
            }
            if let Some(max) = number("maximum").filter(|max| value > *max) {
                reject(format!("should be less than or equal to {max}"));
            }
        }
        Value::String(text) => {
            let length = text.chars().count() as f64;
            if number("minLength").is_some_and(|min| length < min) {
                reject("should be at least 1 chars long".to_owned());
            }
            if let Some(max) = number("maxLength").filter(|max| length > *max) {
                reject(format!("Too long: may not be more than {max} bytes"));
            }

            let pattern = schema["pattern"].as_str();
            let matches = |pattern| Regex::new(pattern).is_ok_and(|regex| regex.is_match(text));
            if let Some(pattern) = pattern.filter(|pattern| !matches(pattern)) {
                reject(format!("should match '{pattern}'"));
            }
        }
        Value::Array(items) => {
            let length = items.len() as f64;
            if let Some(min) = number("minItems").filter(|min| length < *min) {
                reject(format!("should have at least {min} items"));
            }
            if let Some(max) = number("maxItems").filter(|max| length > *max) {
                reject(format!("Too many: {length}: must have at most {max} items"));
            }

            let mut seen = BTreeSet::new();
            for (index, item) in items.iter().enumerate() {
                let field = format!("{field}[{index}]");
                if let Some(key) = list_item_key(schema, item)
                    && !seen.insert(key.to_string())
                {
                    violations.push(ValidationError {
                        field: field.clone(),
                        message: format!("Duplicate value: {key}"),
                    });
                }
                check_structure(&schema["items"], item, &field, violations);
            }
        }
        Value::Object(fields) => {
            if let Some(max) = number("maxProperties").filter(|max| fields.len() as f64 > *max) {
                reject(format!(
                    "Too many: {}: must have at most {max} items",
                    fields.len()
                ));
            }
            check_object(schema, fields, field, violations);
        }
        Value::Null | Value::Bool(_) => {}
    }
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_i64() => "integer",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

fn check_object(
    schema: &Value,
    fields: &Map<String, Value>,
    field: &str,
    violations: &mut Vec<ValidationError>,
) {
    let child_path = |name: &str| match field {
        "" => name.to_owned(),
        field => format!("{field}.{name}"),
    };

    let required = schema["required"].as_array().into_iter().flatten();
    for name in required.filter_map(Value::as_str) {
        if !fields.contains_key(name) && schema["properties"][name]["default"].is_null() {
            violations.push(ValidationError {
                field: child_path(name),
                message: "Required value".to_owned(),
            });
        }
    }

    let preserves_unknown_fields = schema["x-kubernetes-preserve-unknown-fields"] == true;
    // Kubernetes validates these top-level fields itself.
    let is_envelope =
        |name: &str| field.is_empty() && ["apiVersion", "kind", "metadata"].contains(&name);
    for (name, value) in fields {
        let property = &schema["properties"][name];
        let additional = &schema["additionalProperties"];
        match (property, additional) {
            _ if is_envelope(name) => {}
            (Value::Null, Value::Null | Value::Bool(_))
                if preserves_unknown_fields || *additional == true => {}
            (Value::Null, Value::Null | Value::Bool(_)) => violations.push(ValidationError {
                field: String::new(),
                message: format!("unknown field \"{}\"", child_path(name)),
            }),
            (Value::Null, additional) => {
                check_structure(additional, value, &child_path(name), violations)
            }
            (property, _) => check_structure(property, value, &child_path(name), violations),
        }
    }
}

/// Returns the key that must be unique among a list's items, if the list is a set or a map.
fn list_item_key(list: &Value, item: &Value) -> Option<Value> {
    match list["x-kubernetes-list-type"].as_str()? {
        "set" => Some(item.clone()),
        "map" => {
            let names = list["x-kubernetes-list-map-keys"]
                .as_array()?
                .iter()
                .filter_map(Value::as_str);
            Some(
                names
                    .map(|name| (name.to_owned(), item[name].clone()))
                    .collect::<Map<_, _>>()
                    .into(),
            )
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn cluster_with_empty_spec_is_valid() {
        assert_eq!(
            cluster(&KafkaCluster::new("events", Default::default())),
            []
        );
        let empty = json!({ "metadata": { "name": "events" }, "spec": {} });
        assert_eq!(CLUSTERS.check(&empty, None), []);
    }
}
