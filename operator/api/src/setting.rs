//! Kafka settings as written in a resource's `config` field.

use schemars::{Schema, json_schema};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Settings keyed by their Kafka names.
pub type Settings = BTreeMap<String, Value>;

/// A number or a string. Kubernetes' `IntOrString` holds only 32 bits, which is too few for
/// settings such as `retention.ms`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Value {
    Number(i64),
    Text(String),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Number(number) => write!(f, "{number}"),
            Value::Text(text) => f.write_str(text),
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.to_owned())
    }
}

/// Returns the schema of `config` with the given rules. Its size limits keep the rules within the
/// API server's CEL cost budget.
pub(crate) fn settings_schema(rules: serde_json::Value) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 200,
        "additionalProperties": { "x-kubernetes-int-or-string": true, "maxLength": 1000 },
        "x-kubernetes-validations": rules,
    })
}
