//! Kafka's `JsonConverter`.
//!
//! With `schemas.enable=true`, each key or value is an *envelope*: an object with a `schema` and a
//! `payload`. The module `payload` reads the payload, and rejects it unless it matches the schema.

mod payload;

use crate::data::json::{JsonReader, repeated_field};
use crate::data::{Data, Schema, Value, logical};
use crate::settings::{Config, Kind, Setting};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

pub const JSON_SETTINGS: &[Setting] = &[
    Setting::optional(
        "decimal.format",
        Kind::Choice(&["BASE64", "NUMERIC"]),
        "BASE64",
        "How a source writes decimals. A sink reads both formats, with all digits.",
    ),
    Setting::optional(
        "replace.null.with.default",
        Kind::Boolean,
        "false",
        "Whether a sink reads an explicit null as its schema's default. Kafka's default is `true`.",
    ),
    Setting::optional(
        "schemas.enable",
        Kind::Boolean,
        "true",
        "Whether JSON is wrapped in an object with `schema` and `payload`.",
    ),
];

/// The cache of parsed schemas is emptied when their texts exceed this size.
const MAX_CACHED_SCHEMA_BYTES: usize = 1 << 20;

/// The settings of a `JsonConverter`, and the schemas that it has parsed, by their text.
#[derive(Clone)]
pub struct JsonConverter {
    has_envelope: bool,
    replaces_null: bool,
    writes_numeric_decimals: bool,
    schemas: HashMap<Box<str>, Arc<Schema>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReadEnvelope<'a> {
    #[serde(borrow)]
    schema: &'a RawValue,
    #[serde(borrow)]
    payload: &'a RawValue,
}

#[derive(Serialize)]
struct WrittenEnvelope<'a> {
    schema: Option<Schema>,
    payload: &'a Value,
}

impl JsonConverter {
    pub fn new(config: &Config) -> JsonConverter {
        JsonConverter {
            has_envelope: config.boolean("schemas.enable"),
            replaces_null: config.boolean("replace.null.with.default"),
            writes_numeric_decimals: config.text("decimal.format") == "NUMERIC",
            schemas: HashMap::new(),
        }
    }

    pub fn has_envelope(&self) -> bool {
        self.has_envelope
    }

    pub fn decode(&mut self, bytes: &[u8]) -> Result<Data, String> {
        if !self.has_envelope {
            let value = Value::from_json(bytes).map_err(|error| format!("invalid JSON: {error}"));
            return value.map(Data::schemaless);
        }
        let envelope: ReadEnvelope<'_> = serde_json::from_slice(bytes).map_err(|error| {
            format!(
                "expected JSON with `schema` and `payload` ({error}); for plain JSON, set the \
                 converter's schemas.enable=false"
            )
        })?;
        let schema = self
            .parse_schema(envelope.schema.get())
            .map_err(|error| format!("invalid schema: {error}"))?;
        let value = match &schema {
            Some(schema) => {
                payload::read(schema, envelope.payload, self.replaces_null, bytes.len())
            }
            None => JsonReader::new(envelope.payload).value(),
        };
        let value = value.map_err(|error| format!("invalid payload: {error}"))?;
        Ok(Data { schema, value })
    }

    pub fn encode(&self, data: &Data) -> Result<Vec<u8>, String> {
        let mut payload = Cow::Borrowed(&data.value);
        if let (Some(schema), true) = (&data.schema, self.writes_numeric_decimals) {
            logical::decimals_to_numbers(schema, payload.to_mut())?;
        }
        let payload = &*payload;
        let json = if self.has_envelope {
            let schema = data.schema.as_deref().map(|schema| Schema {
                field: None,
                ..schema.clone()
            });
            serde_json::to_vec(&WrittenEnvelope { schema, payload })
        } else {
            serde_json::to_vec(payload)
        };
        json.map_err(|error| error.to_string())
    }

    fn parse_schema(&mut self, text: &str) -> Result<Option<Arc<Schema>>, String> {
        if let Some(schema) = self.schemas.get(text) {
            return Ok(Some(schema.clone()));
        }
        let schema: Option<Arc<Schema>> =
            serde_json::from_str(text).map_err(|error| error.to_string())?;
        let Some(mut schema) = schema else {
            return Ok(None);
        };
        check_schema(Arc::make_mut(&mut schema))?;
        if self
            .schemas
            .keys()
            .map(|cached| cached.len())
            .sum::<usize>()
            > MAX_CACHED_SCHEMA_BYTES
        {
            self.schemas.clear();
        }
        self.schemas.insert(text.into(), schema.clone());
        Ok(Some(schema))
    }
}

/// Checks the names of all fields, and reads each default as if it were a payload.
fn check_schema(schema: &mut Schema) -> Result<(), String> {
    let mut names = HashSet::new();
    for field in schema.fields.iter_mut().flatten() {
        let name = field.field.clone().ok_or("a field has no name")?;
        check_schema(Arc::make_mut(field)).map_err(|error| format!("field {name}: {error}"))?;
        if let Some(name) = names.replace(name) {
            return Err(repeated_field(&name));
        }
    }
    for member in [&mut schema.items, &mut schema.keys, &mut schema.values]
        .into_iter()
        .flatten()
    {
        check_schema(Arc::make_mut(member))?;
    }
    if let Some(default) = schema.default.take() {
        let json = serde_json::value::to_raw_value(&default).map_err(|error| error.to_string())?;
        let default = payload::read(schema, &json, false, json.get().len());
        schema.default = Some(default.map_err(|error| format!("its default: {error}"))?);
    }
    Ok(())
}
