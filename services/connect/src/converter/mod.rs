//! Converts between the bytes in Kafka and [`Data`].
//!
//! A connector has one [`Converter`] for keys and one for values. Sinks decode with them, and
//! sources encode. The converters for bytes, strings and JSON are in this file. The other three use
//! a schema registry:
//!
//! - `registry` finds and caches the schema of each record, using `client` and `settings`.
//! - `avro`, `protobuf` and `json_schema` convert the schemas and payloads of one format each.
//! - `mapping` has the helpers that those formats share.

mod avro;
mod client;
mod json_schema;
mod mapping;
mod protobuf;
mod registry;
mod settings;
pub mod worker_defaults;

pub use settings::REGISTRY_SETTINGS;

use crate::data::{Data, Schema, Type, Value, logical};
use crate::error::Error;
use crate::settings::{Config, Kind, RawConfig, Setting, SettingError, fixed, simple_name};
use bytes::Bytes;
use millrace_schema::Format;
use registry::RegistryConverter;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use settings::RegistrySettings;
use std::collections::HashMap;
use std::sync::Arc;

pub const CLASSES: [&str; 6] = [
    "org.apache.kafka.connect.json.JsonConverter",
    "org.apache.kafka.connect.storage.StringConverter",
    "org.apache.kafka.connect.converters.ByteArrayConverter",
    "io.confluent.connect.avro.AvroConverter",
    "io.confluent.connect.protobuf.ProtobufConverter",
    "io.confluent.connect.json.JsonSchemaConverter",
];

const DECIMAL_FORMAT: &str = "decimal.format";

pub const JSON_SETTINGS: &[Setting] = &[
    Setting::optional(
        DECIMAL_FORMAT,
        Kind::Choice(&["BASE64", "NUMERIC"]),
        "BASE64",
        "A sink reads both formats of decimals. A source can write only `BASE64`.",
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

/// The converter for the keys or the values of a connector. Each task works on its own clone.
#[derive(Clone)]
pub enum Converter {
    /// `ByteArrayConverter`, with the schema that all its values share.
    Bytes(Arc<Schema>),
    /// `StringConverter`, with the schema that all its values share.
    Text(Arc<Schema>),
    /// `JsonConverter` with `schemas.enable=false`.
    Json,
    /// `JsonConverter` with a schema in every record. Parsed schemas are cached by their text.
    JsonWithSchema(HashMap<Box<str>, Arc<Schema>>),
    /// `AvroConverter`, `ProtobufConverter` or `JsonSchemaConverter`.
    Registry(Box<RegistryConverter>),
}

/// A failed conversion, classified by whether the record may be skipped.
#[derive(Debug, thiserror::Error)]
pub enum ConvertError {
    /// The record is bad, and `errors.tolerance` applies.
    #[error("{0}")]
    Record(String),
    /// The registry lacks the schema. A sink treats the record as bad. A source fails, because its
    /// settings ask for a schema that is not registered.
    #[error("{0}")]
    NotFound(String),
    /// The record is not at fault, and must not be skipped.
    #[error(transparent)]
    Task(#[from] Error),
}

impl From<String> for ConvertError {
    fn from(reason: String) -> ConvertError {
        ConvertError::Record(reason)
    }
}

impl ConvertError {
    /// Prefixes the error's message with `context`.
    pub fn within(mut self, context: &str) -> ConvertError {
        let (ConvertError::Record(message)
        | ConvertError::NotFound(message)
        | ConvertError::Task(
            Error::Retriable(message) | Error::KafkaOutage(message) | Error::Fatal(message),
        )) = &mut self;
        *message = format!("{context}: {message}");
        self
    }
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

    /// Creates the converter for `setting`, which is `key.converter` or `value.converter`. A
    /// connector that names no class uses the worker's class and options, and may override the
    /// options.
    pub fn new(
        setting: &str,
        connector: &RawConfig,
        worker: &RawConfig,
    ) -> Result<Converter, Vec<SettingError>> {
        let prefix = format!("{setting}.");
        let class = class_name(connector.get(setting).or(worker.get(setting)));
        let mut raw = worker_defaults::inherited(setting, connector, worker);
        raw.extend(connector.clone());
        let parse = || Config::parse(&table(class), &raw, &prefix);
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
        let registry = |format| {
            let settings = RegistrySettings::new(setting, &table(class), &raw, connector, worker)
                .map(Arc::new);
            settings.map(|settings| {
                Converter::Registry(Box::new(RegistryConverter::new(format, settings)))
            })
        };
        Ok(match simple_name(class) {
            "AvroConverter" => registry(Format::Avro)?,
            "ProtobufConverter" => registry(Format::Protobuf)?,
            "JsonSchemaConverter" => registry(Format::Json)?,
            "StringConverter" => parse().map(|_| Converter::Text(optional(Type::String)))?,
            "ByteArrayConverter" => parse().map(|_| Converter::Bytes(optional(Type::Bytes)))?,
            _ if parse()?.boolean("schemas.enable") => Converter::JsonWithSchema(HashMap::new()),
            _ => Converter::Json,
        })
    }

    /// Rejects the options of the converter `setting` that are supported only for reading.
    pub fn check_for_source(
        setting: &str,
        connector: &RawConfig,
        worker: &RawConfig,
    ) -> Result<(), SettingError> {
        let name = format!("{setting}.{DECIMAL_FORMAT}");
        let inherited = worker_defaults::inherited(setting, connector, worker);
        match connector.get(&name).or(inherited.get(&name)) {
            Some(format) if format.trim().eq_ignore_ascii_case("NUMERIC") => {
                Err(SettingError::new(&name, "must be BASE64 for a source"))
            }
            _ => Ok(()),
        }
    }

    pub fn uses_latest_version(&self) -> bool {
        matches!(self, Converter::Registry(converter) if converter.uses_latest_version())
    }

    /// Fetches the schemas that a batch of keys or values needs, each given with its topic. Must be
    /// called for each batch before [`Converter::decode`].
    pub async fn prepare(
        &mut self,
        batch: impl Iterator<Item = (&str, &Bytes)>,
    ) -> Result<(), Error> {
        match self {
            Converter::Registry(converter) => converter.load_schemas(batch).await,
            _ => Ok(()),
        }
    }

    pub fn decode(&mut self, topic: &str, bytes: Option<&Bytes>) -> Result<Data, String> {
        let Some(bytes) = bytes else {
            return Ok(Data::default());
        };
        let (schema, value) = match self {
            Converter::Registry(converter) => return converter.decode(topic, bytes),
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

    pub async fn encode(
        &mut self,
        topic: &str,
        data: &Data,
    ) -> Result<Option<Bytes>, ConvertError> {
        if data.is_null()
            && (data.schema.is_none() || !matches!(self, Converter::JsonWithSchema(_)))
        {
            return Ok(None);
        }
        let json = match (self, &data.value) {
            (Converter::Registry(converter), _) => {
                return converter.encode(topic, data).await.map(Some);
            }
            (Converter::Bytes(_), Value::Text(text))
                if data
                    .schema
                    .as_ref()
                    .is_some_and(|schema| schema.kind == Type::Bytes) =>
            {
                return Ok(Some(logical::from_base64(text)?));
            }
            (Converter::Bytes(_) | Converter::Text(_), value) => {
                return Ok(Some(value.to_bytes().into_owned().into()));
            }
            (Converter::Json, value) => serde_json::to_vec(value),
            (Converter::JsonWithSchema(_), payload) => {
                let schema = data.schema.as_deref().map(|schema| Schema {
                    field: None,
                    ..schema.clone()
                });
                serde_json::to_vec(&WrittenEnvelope { schema, payload })
            }
        };
        json.map(|json| Some(json.into()))
            .map_err(|error| error.to_string().into())
    }
}

fn class_name(configured: Option<&String>) -> &str {
    configured.map_or(CLASSES[0], |class| class.trim())
}

/// Returns the settings that a converter's class has.
fn table(class: &str) -> Vec<Setting> {
    match simple_name(class) {
        "JsonConverter" => [JSON_SETTINGS, fixed::JSON_CONVERTER].concat(),
        "StringConverter" => fixed::STRING_CONVERTER.to_vec(),
        "ByteArrayConverter" => fixed::BYTES_CONVERTER.to_vec(),
        "AvroConverter" => [
            REGISTRY_SETTINGS,
            fixed::REGISTRY_CONVERTER,
            fixed::AVRO_CONVERTER,
        ]
        .concat(),
        _ => [REGISTRY_SETTINGS, fixed::REGISTRY_CONVERTER].concat(),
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
    if cache.keys().map(|cached| cached.len()).sum::<usize>() > MAX_CACHED_SCHEMA_BYTES {
        cache.clear();
    }
    cache.extend(schema.clone().map(|schema| (text.into(), schema)));
    Ok(schema)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    fn with_schema() -> Converter {
        Converter::new("value.converter", &RawConfig::new(), &RawConfig::new())
            .expect("the default")
    }

    fn encode(data: &Data) -> Option<Bytes> {
        let encoded = with_schema().encode("topic", data).now_or_never();
        encoded.expect("no I/O").expect("valid")
    }

    #[test]
    fn string_is_written_as_kafka_connect_writes_it() {
        let encoded = encode(&Data::typed(Type::String, Value::Text("foo".to_owned())));
        let expected = r#"{"schema":{"type":"string","optional":false},"payload":"foo"}"#;
        assert_eq!(encoded, Some(Bytes::from(expected)));
    }

    #[test]
    fn struct_keeps_its_schema_and_field_order() {
        let text = Bytes::from(
            r#"{"schema":{"type":"struct","fields":[{"type":"int64","optional":false,"field":"z"},{"type":"string","optional":true,"field":"a"}],"optional":false},"payload":{"z":9223372036854775807,"a":null}}"#,
        );
        let data = with_schema().decode("t", Some(&text)).expect("valid");
        assert_eq!(encode(&data), Some(text));
    }

    #[test]
    fn plain_json_is_rejected_with_the_remedy() {
        for text in [r#"{"id":1}"#, r#"{"payload":1}"#, "foo"] {
            let error = with_schema()
                .decode("t", Some(&Bytes::from(text)))
                .expect_err("no envelope");
            assert!(error.ends_with("schemas.enable=false"), "{error}");
        }
    }
}
