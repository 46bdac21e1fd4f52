//! The contents of a record's key or value, and their conversion to and from JSON.
//!
//! The model is JSON's, except that a value can also hold bytes. An object is a list of fields,
//! which keeps their order, for example for the columns of a new table.

use super::json::JsonReader;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use std::borrow::Cow;

/// A dynamically typed value. `Object` represents both Connect's structs and its maps.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    #[default]
    Null,
    Boolean(bool),
    Integer(i64),
    /// Written to JSON as the string `NaN`, `Infinity` or `-Infinity` if it is not finite.
    Float(f64),
    /// The text of a JSON number whose digits neither `Integer` nor `Float` would keep.
    Number(String),
    Text(String),
    /// Written to JSON in base64. Without a schema, such JSON is read as `Text`.
    Bytes(Bytes),
    Array(Vec<Value>),
    Object(Vec<(String, Value)>),
}

impl Value {
    /// Parses JSON, and keeps the value of every number. Rejects an object that repeats a name.
    pub fn from_json(json: &[u8]) -> Result<Value, serde_json::Error> {
        let mut reader = JsonReader::new(serde_json::from_slice(json)?);
        reader.value().map_err(serde::de::Error::custom)
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        match self {
            Value::Object(fields) => fields
                .iter()
                .find(|(field, _)| field == name)
                .map(|(_, value)| value),
            _ => None,
        }
    }

    pub fn write_json(&self, output: &mut Vec<u8>) {
        serde_json::to_writer(output, self).expect("all keys are strings");
    }

    /// Returns text and bytes as they are, and any other value as JSON.
    pub fn to_bytes(&self) -> Cow<'_, [u8]> {
        match self {
            Value::Text(text) => text.as_bytes().into(),
            Value::Bytes(bytes) => bytes[..].into(),
            Value::Float(float) if let Some(name) = name_if_not_finite(*float) => {
                name.as_bytes().into()
            }
            other => {
                let mut json = Vec::new();
                other.write_json(&mut json);
                json.into()
            }
        }
    }

    /// Like [`Value::to_bytes`], except that bytes that are not UTF-8 are returned in base64.
    pub fn to_text(&self) -> String {
        String::from_utf8(self.to_bytes().into_owned())
            .unwrap_or_else(|error| BASE64_STANDARD.encode(error.as_bytes()))
    }

    /// Names the value's type in an error message.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Boolean(_) => "a boolean",
            Value::Integer(_) | Value::Float(_) | Value::Number(_) => "a number",
            Value::Text(_) => "a string",
            Value::Bytes(_) => "bytes",
            Value::Array(_) => "an array",
            Value::Object(_) => "an object",
        }
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Value::Null => serializer.serialize_unit(),
            Value::Boolean(value) => serializer.serialize_bool(*value),
            Value::Integer(value) => serializer.serialize_i64(*value),
            Value::Float(value) => match name_if_not_finite(*value) {
                Some(name) => serializer.serialize_str(name),
                None => serializer.serialize_f64(*value),
            },
            Value::Number(text) => serde_json::from_str::<&RawValue>(text)
                .map_err(S::Error::custom)?
                .serialize(serializer),
            Value::Text(text) => serializer.serialize_str(text),
            Value::Bytes(bytes) => serializer.serialize_str(&BASE64_STANDARD.encode(bytes)),
            Value::Array(items) => serializer.collect_seq(items),
            Value::Object(fields) => {
                serializer.collect_map(fields.iter().map(|(name, value)| (name, value)))
            }
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        JsonReader::new(&json).value().map_err(D::Error::custom)
    }
}

/// Returns the name of a float that JSON has no number for, as Kafka's `JsonConverter` writes it.
fn name_if_not_finite(float: f64) -> Option<&'static str> {
    match float {
        f64::INFINITY => Some("Infinity"),
        f64::NEG_INFINITY => Some("-Infinity"),
        _ => float.is_nan().then_some("NaN"),
    }
}
