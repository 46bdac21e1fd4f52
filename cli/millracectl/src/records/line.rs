//! Reads the lines of JSON that `consume -o json`, `consume --raw` and the console's export write.
//!
//! A key or value in base64 is written byte for byte. Any other is encoded with a schema if the
//! line names one or the topic has one. Embedded JSON stays text, so numbers keep all their digits.

use super::produce::Options;
use super::schemas::{Encoder, MAX_CACHED_SCHEMAS, Schemas};
use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use millrace_client::producer::ProducerRecord;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<'a> {
    #[serde(rename = "topic")]
    _topic: Option<String>,
    partition: Option<i32>,
    offset: Option<i64>,
    timestamp_ms: Option<i64>,
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    key_encoding: Option<Encoding>,
    key_schema_id: Option<i32>,
    key_message_type: Option<String>,
    /// The field is required, so that a mistake cannot write a tombstone.
    #[serde(borrow)]
    value: &'a RawValue,
    value_encoding: Option<Encoding>,
    value_schema_id: Option<i32>,
    value_message_type: Option<String>,
    #[serde(default)]
    headers: Vec<Header>,
    error: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    name: String,
    /// The exact name, if it is not UTF-8.
    name_base64: Option<String>,
    value: Option<String>,
    encoding: Option<Encoding>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Text,
    Base64,
    Json,
    Avro,
    Protobuf,
    JsonSchema,
}

/// The fields of a line and the options that apply to its key, or to its value.
struct Part<'a> {
    subject: String,
    json: &'a str,
    encoding: Option<Encoding>,
    schema_id: Option<i32>,
    message_type: Option<&'a str>,
    /// The value of `--key-schema` or `--value-schema`.
    choice: &'a str,
    needs_registry: bool,
}

/// Returns whether a line is a whole record as `consume` prints it, and so probably not a value.
pub fn is_record(line: &[u8]) -> bool {
    serde_json::from_slice::<Line>(line).is_ok_and(|line| {
        line.offset.is_some() && line.value_encoding.or(line.key_encoding).is_some()
    })
}

/// Turns lines of JSON into records.
pub struct JsonParser {
    schemas: Schemas,
    /// The encoders by subject, and by the schema ID that a line names.
    encoders: HashMap<(String, Option<i32>), Option<Encoder>>,
    /// Whether the topic's values seem to have a schema, and the user has not chosen one.
    pub values_need_registry: bool,
}

impl JsonParser {
    pub fn new(schemas: Schemas) -> JsonParser {
        JsonParser {
            schemas,
            encoders: HashMap::new(),
            values_need_registry: false,
        }
    }

    pub async fn parse(&mut self, line: &[u8], options: &Options) -> Result<ProducerRecord> {
        let line: Line = serde_json::from_slice(line)
            .context("expected a record as `consume -o json` prints it")?;
        if let Some(error) = line.error {
            bail!("its export is incomplete ({error}); export it with `consume --raw`");
        }

        let key = Part {
            subject: format!("{}-key", options.topic),
            json: line.key.map_or("null", RawValue::get),
            encoding: line.key_encoding,
            schema_id: line.key_schema_id,
            message_type: line.key_message_type.as_deref(),
            choice: &options.key_schema,
            needs_registry: false,
        };
        let value = Part {
            subject: format!("{}-value", options.topic),
            json: line.value.get(),
            encoding: line.value_encoding,
            schema_id: line.value_schema_id,
            message_type: options
                .message_type
                .as_deref()
                .or(line.value_message_type.as_deref()),
            choice: &options.value_schema,
            needs_registry: self.values_need_registry,
        };
        let headers = line
            .headers
            .into_iter()
            .map(Header::decode)
            .chain(options.headers().map(Ok));
        let mut record = ProducerRecord {
            topic: options.topic.as_str().into(),
            partition: options.partition,
            timestamp_ms: None,
            key: self.encode(key).await.context("invalid key")?,
            value: self.encode(value).await.context("invalid value")?,
            headers: headers.collect::<Result<_>>().context("invalid header")?,
        };

        if options.keep_partitions {
            record.partition = Some(line.partition.context("it has no partition to keep")?);
        }
        if options.keep_timestamps {
            record.timestamp_ms = Some(
                line.timestamp_ms
                    .context("it has no timestamp_ms to keep")?,
            );
        }
        Ok(record)
    }

    async fn encode(&mut self, part: Part<'_>) -> Result<Option<Bytes>> {
        let string = || serde_json::from_str::<String>(part.json);
        let text = match part.encoding {
            // With the encoding of a schema, null is a value of that schema and no tombstone.
            None | Some(Encoding::Text | Encoding::Base64) if part.json == "null" => {
                return Ok(None);
            }
            Some(Encoding::Base64) => return from_base64(&string()?).map(Some),
            Some(Encoding::Text) => string()?,
            None => string().unwrap_or_else(|_| part.json.to_owned()),
            Some(_) => part.json.to_owned(),
        };

        if self.encoders.len() >= MAX_CACHED_SCHEMAS {
            self.encoders.clear();
        }
        let encoder = match self.encoders.entry((part.subject.clone(), part.schema_id)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(find_encoder(&mut self.schemas, &part).await?),
        };
        if let Some(encoder) = encoder {
            let json = if part.encoding.is_some() {
                text.as_str()
            } else {
                part.json
            };
            return encoder.encode(json.as_bytes(), part.message_type).map(Some);
        }

        ensure!(
            !part.needs_registry || self.schemas.has_registry(),
            "the topic's records seem to have a schema, but no registry is available; give \
             --schema-registry-url, or --value-schema none to write the values as they are"
        );
        let is_plain = matches!(part.encoding, None | Some(Encoding::Text | Encoding::Json));
        ensure!(
            is_plain || part.choice == "none",
            "its encoding needs a schema; give the line a schema ID, or register {}",
            part.subject
        );
        Ok(Some(text.into()))
    }
}

/// Prefers the line's schema, unless the topic has a subject without it. The ID may then come from
/// another registry, and the topic's consumers expect the subject's schema.
async fn find_encoder(schemas: &mut Schemas, part: &Part<'_>) -> Result<Option<Encoder>> {
    let chosen = schemas.encoder(part.choice, &part.subject).await?;
    if let Some(id) = part.schema_id
        && part.choice == "auto"
        && (chosen.is_none() || schemas.has_version(&part.subject, id).await?)
    {
        return schemas.encoder(&id.to_string(), &part.subject).await;
    }
    Ok(chosen)
}

impl Header {
    fn decode(self) -> Result<(Bytes, Option<Bytes>)> {
        let name = match self.name_base64 {
            Some(name) => from_base64(&name)?,
            None => self.name.into(),
        };
        let value = match self.value {
            Some(value) if self.encoding == Some(Encoding::Base64) => Some(from_base64(&value)?),
            value => value.map(Bytes::from),
        };
        Ok((name, value))
    }
}

fn from_base64(text: &str) -> Result<Bytes> {
    match STANDARD.decode(text) {
        Ok(bytes) => Ok(bytes.into()),
        Err(error) => bail!("expected base64: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstone_needs_an_explicit_null() {
        assert!(serde_json::from_str::<Line>(r#"{"key": "a", "value": null}"#).is_ok());
        assert!(serde_json::from_str::<Line>(r#"{"key": "a"}"#).is_err());
    }

    #[test]
    fn ordinary_json_is_not_taken_for_a_record() {
        assert!(is_record(
            br#"{"offset": 1, "value": "a", "value_encoding": "text"}"#
        ));
        assert!(!is_record(br#"{"offset": 1, "value": "a"}"#));
    }
}
