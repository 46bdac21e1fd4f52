//! Renders keys, values and headers as text, for the results of a scan.
//!
//! A record does not state its format, so by default the format is detected. A key or value that
//! starts with the id of a registered schema is decoded to JSON. Other printable UTF-8 is returned
//! as it is, and everything else as base64. Rendering never fails: if bytes do not match their
//! schema, they are returned as base64 together with the error.

use crate::registry::Registry;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use millrace_client::consumer::ConsumerRecord;
use millrace_schema::{Format, framing};
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// How to render bytes. `auto` detects their format, `text` reads them as UTF-8 and replaces
/// invalid sequences, and `base64` preserves them exactly.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Encoding {
    #[default]
    Auto,
    Text,
    Base64,
}

/// A record whose key, value and headers are rendered as text.
#[derive(Serialize, JsonSchema)]
pub struct RecordView {
    partition: i32,
    offset: i64,
    timestamp_ms: i64,
    key: Option<Payload>,
    value: Option<Payload>,
    headers: Vec<HeaderView>,
}

#[derive(Serialize, JsonSchema)]
struct HeaderView {
    name: String,
    value: Option<Payload>,
}

/// A rendered key, value or header value.
#[derive(Serialize, JsonSchema)]
struct Payload {
    encoding: PayloadEncoding,
    /// Text, base64 or JSON text. JSON is not embedded, so that 64-bit numbers keep their digits.
    data: String,
    size_bytes: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
    /// Why the bytes could not be decoded with the schema that they name.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// The representation of a payload's data. Data that was decoded with a schema is JSON text, and
/// its encoding names the format of that schema.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum PayloadEncoding {
    Text,
    Json,
    Base64,
    Avro,
    Protobuf,
    JsonSchema,
}

impl RecordView {
    pub fn new(record: &ConsumerRecord, encoding: Encoding, schemas: Option<&Registry>) -> Self {
        let headers = record.headers.iter().map(|(name, value)| HeaderView {
            name: String::from_utf8_lossy(&name).into_owned(),
            value: value.map(|value| Payload::new(&value, encoding, None)),
        });
        RecordView {
            partition: record.partition,
            offset: record.offset,
            timestamp_ms: record.timestamp_ms,
            key: (record.key.as_ref()).map(|key| Payload::new(key, encoding, schemas)),
            value: (record.value.as_ref()).map(|value| Payload::new(value, encoding, schemas)),
            headers: headers.collect(),
        }
    }

    /// The approximate size in JSON.
    pub fn size_bytes(&self) -> usize {
        let size = |payload: &Option<Payload>| {
            payload.as_ref().map_or(0, |payload| payload.data.len()) + 64
        };
        let headers = self
            .headers
            .iter()
            .map(|header| header.name.len() + size(&header.value));
        size(&self.key) + size(&self.value) + headers.sum::<usize>()
    }
}

impl Payload {
    fn new(bytes: &[u8], encoding: Encoding, schemas: Option<&Registry>) -> Payload {
        let decoded = decode(bytes, schemas.filter(|_| encoding == Encoding::Auto));
        let schema_id = decoded.as_ref().map(|(id, _)| *id);
        let decoded = decoded.map(|(_, result)| result).transpose();
        let error = decoded.as_ref().err().cloned();
        let (encoding, data) = match (decoded, encoding, printable(bytes)) {
            (Ok(Some((Format::Avro, json))), ..) => (PayloadEncoding::Avro, json),
            (Ok(Some((Format::Protobuf, json))), ..) => (PayloadEncoding::Protobuf, json),
            (Ok(Some((Format::Json, json))), ..) => (PayloadEncoding::JsonSchema, json),
            (_, Encoding::Text, _) => (
                PayloadEncoding::Text,
                String::from_utf8_lossy(bytes).into_owned(),
            ),
            (_, Encoding::Auto, Some(text)) if is_json(text) => {
                (PayloadEncoding::Json, text.to_owned())
            }
            (_, Encoding::Auto, Some(text)) => (PayloadEncoding::Text, text.to_owned()),
            _ => (PayloadEncoding::Base64, STANDARD.encode(bytes)),
        };
        Payload {
            encoding,
            data,
            size_bytes: bytes.len(),
            schema_id,
            error,
        }
    }
}

/// Decodes bytes with the schema that they name, and returns its id, its format and the JSON.
///
/// Returns `None` unless the bytes start with a zero byte and the id of a known schema. An unknown
/// id is no error, because other values, such as small big-endian integers, also start with zero.
pub(super) fn decode(
    bytes: &[u8],
    schemas: Option<&Registry>,
) -> Option<(i32, Result<(Format, String), String>)> {
    let (id, payload) = framing::split(bytes)?;
    let schema = schemas?
        .local_schema(id)?
        .map_err(|error| error.to_string());
    let display = |schema: std::sync::Arc<millrace_schema::Schema>| match schema.display(payload) {
        Ok(json) => Ok((schema.format(), json)),
        Err(error) => Err(error.0),
    };
    Some((id, schema.and_then(display)))
}

fn printable(bytes: &[u8]) -> Option<&str> {
    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    str::from_utf8(bytes)
        .ok()
        .filter(|_| !bytes.iter().any(is_control))
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}
