//! Generates JSON values that match the schemas in the gateway's OpenAPI document.

use super::members;
use crate::choices::Choices;
use crate::servers::TARGET;
use serde_json::{Value, json};

const MAX_DEPTH: usize = 4;

const WORDS: &[&str] = &[
    TARGET,
    "",
    "other",
    "1",
    "t.*",
    "dg==",
    "earliest",
    "retention.ms",
    "target=1",
];

const SCHEMAS: &[&str] = &[
    r#"{"type":"record","name":"R","fields":[{"name":"target","type":"string","default":"x"}]}"#,
    r#"{"type":"array","items":["null","long",{"type":"map","values":"bytes"}]}"#,
    r#"{"type":"object","properties":{"target":{"type":"string","pattern":"^t.*"}}}"#,
    r#"syntax = "proto3"; message M { string target = 1; repeated M other = 2; }"#,
];

pub struct ValueGenerator<'a> {
    pub choices: Choices<'a>,
    pub document: &'a Value,
}

impl ValueGenerator<'_> {
    /// Returns the value of a parameter or an object's member, or `None` to leave it out.
    pub fn member(&mut self, name: &str, schema: &Value, is_required: bool) -> Option<Value> {
        // Without these optional members, an ordinary request would wait or do nothing.
        let is_usual = matches!(name, "name" | "topics" | "value" | "value_schema" | "data");
        if name.contains("timeout") {
            return Some(json!(10));
        }
        (is_required || is_usual != self.choices.is_unusual()).then(|| self.value(name, schema))
    }

    pub fn value(&mut self, name: &str, schema: &Value) -> Value {
        if let Some(reference) = schema["$ref"].as_str() {
            return self.value(
                name,
                self.document
                    .pointer(&reference[1..])
                    .expect("a valid reference"),
            );
        }
        if let Some(variants) = schema["anyOf"].as_array().or(schema["oneOf"].as_array()) {
            let variant = self.choices.pick(variants);
            return self.value(name, variant);
        }
        if let Some(constants) = schema["enum"].as_array() {
            return self.choices.pick(constants).clone();
        }
        if let Some(constant) = schema.get("const") {
            return constant.clone();
        }

        let kind = match &schema["type"] {
            Value::Array(kinds) => self.choices.pick(kinds),
            kind => kind,
        };
        match kind.as_str() {
            Some("null") => Value::Null,
            Some("boolean") => json!(self.choices.is_unusual()),
            Some("integer" | "number") => {
                let ordinary = i64::from(!name.starts_with("partition"));
                let bytes = if schema["format"] == "int32" { 4 } else { 8 };
                json!(self.choices.number(ordinary, bytes))
            }
            Some("string") => json!(self.string(name, schema)),
            Some("array") => (0..self.choices.array_length())
                .map(|_| self.value(name, &schema["items"]))
                .collect(),
            Some("object") if schema["properties"].is_object() => self.object(schema),
            Some("object") => {
                json!({self.choices.text(WORDS): self.value(name, &schema["additionalProperties"])})
            }
            _ => self.any(0),
        }
    }

    fn object(&mut self, schema: &Value) -> Value {
        let required = schema["required"].as_array();
        members(&schema["properties"])
            .filter_map(|(name, member)| {
                let is_required = required.is_some_and(|names| names.contains(&json!(name)));
                Some((name, self.member(name, member, is_required)?))
            })
            .collect()
    }

    fn string(&mut self, name: &str, schema: &Value) -> String {
        match (name, schema["examples"][0].as_str()) {
            (_, Some(example)) => self.choices.text(&[example]),
            ("schema" | "key_schema" | "value_schema", _) => self.choices.text(SCHEMAS),
            ("subject", _) => self.choices.text(&["target-value", "target-key"]),
            ("version", _) => self.choices.text(&["latest", "1", "2"]),
            _ => self.choices.text(WORDS),
        }
    }

    /// Returns a value of any type, such as the value of a record.
    fn any(&mut self, depth: usize) -> Value {
        match self.choices.byte() % 7 {
            0 => json!({}),
            1 => json!(self.choices.text(WORDS)),
            2 => json!(self.choices.number(0, 8)),
            3 => json!(self.choices.is_unusual()),
            4 if depth < MAX_DEPTH => json!({self.choices.text(WORDS): self.any(depth + 1)}),
            5 if depth < MAX_DEPTH => (0..self.choices.array_length())
                .map(|_| self.any(depth + 1))
                .collect(),
            _ => Value::Null,
        }
    }
}
