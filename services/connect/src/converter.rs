//! Converts between the bytes in Kafka and [`Data`].

use crate::data::{Data, Schema, Type, Value, logical};
use crate::settings::{Config, Kind, RawConfig, Setting, SettingError, simple_name};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::HashMap;
use std::sync::Arc;

pub const CLASSES: [&str; 3] = [
    "org.apache.kafka.connect.json.JsonConverter",
    "org.apache.kafka.connect.storage.StringConverter",
    "org.apache.kafka.connect.converters.ByteArrayConverter",
];

const SETTINGS: &[Setting] = &[Setting::optional(
    "schemas.enable",
    Kind::Boolean,
    "true",
    "Whether JSON is wrapped in an object with `schema` and `payload`.",
)];

/// The cache of parsed schemas is emptied when their texts exceed this size.
const MAX_CACHED_SCHEMA_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub enum Converter {
    /// The first two hold the schema of all their values.
    Bytes(Arc<Schema>),
    Text(Arc<Schema>),
    Json,
    JsonWithSchema(HashMap<Box<str>, Arc<Schema>>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReadEnvelope<'a> {
    #[serde(borrow)]
    schema: &'a RawValue,
    payload: Value,
}

#[derive(Serialize)]
struct WrittenEnvelope<'a> {
    schema: Option<Schema>,
    payload: &'a Value,
}

impl Converter {
    pub fn is_native(class: &str) -> bool {
        CLASSES
            .iter()
            .any(|known| [*known, simple_name(known)].contains(&class.trim()))
    }

    /// `setting` is `key.converter` or `value.converter`. A connector that names no class has the
    /// worker's, and its own options for that class take precedence.
    pub fn new(
        setting: &str,
        connector: &RawConfig,
        worker: &RawConfig,
    ) -> Result<Converter, Vec<SettingError>> {
        let mut raw = if connector.contains_key(setting) {
            RawConfig::new()
        } else {
            worker.clone()
        };
        raw.extend(connector.clone());
        let class = raw.get(setting).map_or(CLASSES[0], |it| it.trim());
        if !Converter::is_native(class) {
            let known = CLASSES.map(simple_name).join(", ");
            return Err(vec![SettingError::new(
                setting,
                format!("{class} is not a native converter; use one of {known}"),
            )]);
        }
        let optional = |kind| {
            Arc::new(Schema {
                optional: true,
                ..Schema::new(kind)
            })
        };
        Ok(match simple_name(class) {
            "StringConverter" => Converter::Text(optional(Type::String)),
            "ByteArrayConverter" => Converter::Bytes(optional(Type::Bytes)),
            _ if Config::parse(SETTINGS, &raw, &format!("{setting}."))?
                .boolean("schemas.enable") =>
            {
                Converter::JsonWithSchema(HashMap::new())
            }
            _ => Converter::Json,
        })
    }

    pub fn decode(&mut self, bytes: Option<&Bytes>) -> Result<Data, String> {
        let Some(bytes) = bytes else {
            return Ok(Data::default());
        };
        let (schema, value) = match self {
            Converter::Bytes(schema) => (Some(schema.clone()), Value::Bytes(bytes.clone())),
            Converter::Text(schema) => (
                Some(schema.clone()),
                Value::Text(String::from_utf8_lossy(bytes).into_owned()),
            ),
            Converter::Json => (
                None,
                serde_json::from_slice(bytes).map_err(|error| format!("invalid JSON: {error}"))?,
            ),
            Converter::JsonWithSchema(cache) => {
                let envelope: ReadEnvelope<'_> =
                    serde_json::from_slice(bytes).map_err(|error| {
                        format!(
                            "expected JSON with `schema` and `payload` ({error}); for plain \
                        JSON, set the converter's schemas.enable=false"
                        )
                    })?;
                (
                    parse_schema(cache, envelope.schema.get())?,
                    envelope.payload,
                )
            }
        };
        Ok(Data { schema, value })
    }

    pub fn encode(&self, data: &Data) -> Result<Option<Bytes>, String> {
        if data.is_null()
            && (data.schema.is_none() || !matches!(self, Converter::JsonWithSchema(_)))
        {
            return Ok(None);
        }
        let json = match (self, &data.value) {
            (Converter::Bytes(_), Value::Text(text))
                if data
                    .schema
                    .as_ref()
                    .is_some_and(|it| it.kind == Type::Bytes) =>
            {
                return logical::from_base64(text).map(Some);
            }
            (Converter::Bytes(_) | Converter::Text(_), value) => {
                return Ok(Some(value.to_bytes().into_owned().into()));
            }
            (Converter::Json, value) => serde_json::to_vec(value),
            (Converter::JsonWithSchema(_), payload) => {
                let schema = data.schema.as_deref().map(|it| Schema {
                    field: None,
                    ..it.clone()
                });
                serde_json::to_vec(&WrittenEnvelope { schema, payload })
            }
        };
        json.map(|json| Some(json.into()))
            .map_err(|error| error.to_string())
    }
}

fn parse_schema(
    cache: &mut HashMap<Box<str>, Arc<Schema>>,
    text: &str,
) -> Result<Option<Arc<Schema>>, String> {
    if let Some(schema) = cache.get(text) {
        return Ok(Some(schema.clone()));
    }
    let schema: Option<Arc<Schema>> =
        serde_json::from_str(text).map_err(|error| format!("invalid schema: {error}"))?;
    if cache.keys().map(|it| it.len()).sum::<usize>() > MAX_CACHED_SCHEMA_BYTES {
        cache.clear();
    }
    cache.extend(schema.clone().map(|schema| (text.into(), schema)));
    Ok(schema)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_schema() -> Converter {
        Converter::new("value.converter", &RawConfig::new(), &RawConfig::new())
            .expect("the default")
    }

    #[test]
    fn string_is_written_as_kafka_connect_writes_it() {
        let encoded =
            with_schema().encode(&Data::typed(Type::String, Value::Text("foo".to_owned())));
        let expected = r#"{"schema":{"type":"string","optional":false},"payload":"foo"}"#;
        assert_eq!(encoded, Ok(Some(Bytes::from(expected))));
    }

    #[test]
    fn struct_keeps_its_schema_and_field_order() {
        let text = Bytes::from(
            r#"{"schema":{"type":"struct","fields":[{"type":"int64","optional":false,"field":"z"},{"type":"string","optional":true,"field":"a"}],"optional":false},"payload":{"z":9223372036854775807,"a":null}}"#,
        );
        let data = with_schema().decode(Some(&text)).expect("valid");
        assert_eq!(with_schema().encode(&data), Ok(Some(text)));
    }

    #[test]
    fn plain_json_is_rejected_with_the_remedy() {
        for text in [r#"{"id":1}"#, r#"{"payload":1}"#, "foo"] {
            let error = with_schema()
                .decode(Some(&Bytes::from(text)))
                .expect_err("no envelope");
            assert!(error.ends_with("schemas.enable=false"), "{error}");
        }
    }
}
