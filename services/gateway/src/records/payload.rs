//! Renders keys, values and headers as text, for the results of a scan.
//!
//! A record does not state its format, so by default the format is detected. A key or value that
//! starts with the id of a registered schema is decoded to JSON. Other printable UTF-8 is returned
//! as it is, and everything else as base64. Rendering never fails: if bytes do not match their
//! schema, they are returned as base64 together with the error. A part that is too large to
//! render is left out, and the record has an error that says so.

use crate::registry::RecordSchemas;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use millrace_admin::text::printable;
use millrace_client::consumer::ConsumerRecord;
use millrace_limits::WorkBudget;
use millrace_schema::cost::{MAX_OPERATION_UNITS, escaped_bytes};
use millrace_schema::{Displayed, Format, framing};
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// The most memory for one rendered record. It fits the largest uncompressed record in base64.
const MAX_VIEW_BYTES: usize = 22 << 20;

/// The memory of a rendered key, value or header in addition to its text.
const PART_OVERHEAD_BYTES: usize = 128;
const MAX_HEADERS: usize = 10_000;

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
    pub(super) partition: i32,
    pub(super) offset: i64,
    timestamp_ms: i64,
    key: Option<Payload>,
    value: Option<Payload>,
    headers: Vec<HeaderView>,
    /// Present if parts of the record are left out, or if a search could not examine the record.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip)]
    size_bytes: usize,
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
    /// The full name of the message, for Protobuf.
    #[serde(skip_serializing_if = "Option::is_none")]
    message_type: Option<String>,
    /// The bytes of a key that was decoded with a schema. Encoding its JSON again can give other
    /// bytes, which are another key to Kafka.
    #[serde(skip_serializing_if = "Option::is_none")]
    raw_base64: Option<String>,
    /// Why the bytes could not be decoded with the schema that they name.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// The representation of a payload's data. Data that was decoded with a schema is JSON text, and
/// its encoding names the format of that schema.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PayloadEncoding {
    Text,
    Json,
    Base64,
    Avro,
    Protobuf,
    JsonSchema,
}

impl PayloadEncoding {
    /// Returns the format of the schema, if the encoding has one.
    pub fn format(self) -> Option<Format> {
        match self {
            PayloadEncoding::Avro => Some(Format::Avro),
            PayloadEncoding::Protobuf => Some(Format::Protobuf),
            PayloadEncoding::JsonSchema => Some(Format::Json),
            PayloadEncoding::Text | PayloadEncoding::Json | PayloadEncoding::Base64 => None,
        }
    }
}

impl RecordView {
    pub(super) fn new(record: &ConsumerRecord, encoding: Encoding, decoder: &Decoder) -> Self {
        let mut view = RecordView {
            partition: record.partition,
            offset: record.offset,
            timestamp_ms: record.timestamp_ms,
            key: None,
            value: None,
            headers: Vec::new(),
            error: None,
            size_bytes: size_of::<RecordView>(),
        };

        let mut render = |part: &str, bytes: &[u8]| {
            let decoded = (encoding == Encoding::Auto).then(|| decoder.decode(part, bytes));
            view.payload(bytes, encoding, decoded.flatten())
                .and_then(|mut payload| {
                    if part == "key" && payload.encoding.format().is_some() {
                        payload.raw_base64 = Some(view.base64(bytes)?);
                    }
                    Some(payload)
                })
                .unwrap_or_else(|| {
                    let error = format!("the {part} is too large to show");
                    view.report(&error);
                    Payload {
                        encoding: PayloadEncoding::Text,
                        data: String::new(),
                        size_bytes: bytes.len(),
                        schema_id: None,
                        message_type: None,
                        raw_base64: None,
                        error: Some(error),
                    }
                })
        };

        let key = record.key.as_ref().map(|key| render("key", key));
        let value = record.value.as_ref().map(|value| render("value", value));
        (view.key, view.value) = (key, value);

        match view.headers(record, encoding) {
            Some(headers) => view.headers = headers,
            None => view.report(&format!(
                "the {} headers are too many or too large to show",
                record.headers.len()
            )),
        }
        view
    }

    /// The approximate size in memory and in JSON.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub(super) fn report(&mut self, problem: &str) {
        self.error = Some(match &self.error {
            Some(earlier) => format!("{earlier}; {problem}"),
            None => problem.to_owned(),
        });
    }

    /// Adds a part to the size, unless the record would become too large.
    fn grow(&mut self, text_bytes: usize) -> Option<()> {
        let size_bytes = self.size_bytes + PART_OVERHEAD_BYTES + text_bytes;
        (size_bytes <= MAX_VIEW_BYTES).then(|| self.size_bytes = size_bytes)
    }

    fn text(&mut self, bytes: &[u8]) -> Option<String> {
        let replacement_bytes = char::REPLACEMENT_CHARACTER.len_utf8();
        let sizes = bytes
            .utf8_chunks()
            .map(|chunk| escaped_bytes(chunk.valid().as_bytes()) + replacement_bytes);
        self.grow(sizes.sum())?;
        Some(String::from_utf8_lossy(bytes).into_owned())
    }

    fn base64(&mut self, bytes: &[u8]) -> Option<String> {
        self.grow(base64::encoded_len(bytes.len(), true)?)?;
        Some(STANDARD.encode(bytes))
    }

    fn headers(&mut self, record: &ConsumerRecord, encoding: Encoding) -> Option<Vec<HeaderView>> {
        let headers = record.headers.iter().map(|(name, value)| {
            let value = match value {
                Some(value) => Some(self.payload(&value, encoding, None)?),
                None => None,
            };
            Some(HeaderView {
                name: self.text(&name)?,
                value,
            })
        });
        (record.headers.len() <= MAX_HEADERS).then(|| headers.collect())?
    }

    fn payload(
        &mut self,
        bytes: &[u8],
        encoding: Encoding,
        mut decoded: Option<Decoded>,
    ) -> Option<Payload> {
        let schema_id = decoded.as_ref().map(|decoded| decoded.schema_id);
        let message_type = decoded
            .as_mut()
            .and_then(|decoded| decoded.message_type.take());
        self.size_bytes += message_type.as_ref().map_or(0, String::len);
        let decoded = decoded.map(|decoded| decoded.json).transpose();
        let error = decoded.as_ref().err().map(|error| format!("{error:.1000}"));
        self.size_bytes += error.as_ref().map_or(0, String::len);

        let text = match (&decoded, encoding) {
            (Ok(None) | Err(_), Encoding::Auto) => printable(bytes),
            _ => None,
        };
        let (encoding, data) = match (decoded, encoding, text) {
            (Ok(Some((format, Displayed { json, .. }))), ..) => {
                self.grow(escaped_bytes(json.as_bytes()))?;
                let encoding = match format {
                    Format::Avro => PayloadEncoding::Avro,
                    Format::Protobuf => PayloadEncoding::Protobuf,
                    Format::Json => PayloadEncoding::JsonSchema,
                };
                (encoding, json)
            }
            (_, Encoding::Auto, Some(text)) if is_json(text) => {
                (PayloadEncoding::Json, self.text(bytes)?)
            }
            (_, Encoding::Text, _) | (_, Encoding::Auto, Some(_)) => {
                (PayloadEncoding::Text, self.text(bytes)?)
            }
            _ => (PayloadEncoding::Base64, self.base64(bytes)?),
        };

        Some(Payload {
            encoding,
            data,
            size_bytes: bytes.len(),
            schema_id,
            message_type,
            raw_base64: None,
            error,
        })
    }
}

/// Decodes the keys and values of one job, and charges them to its budget.
pub(super) struct Decoder {
    pub schemas: RecordSchemas,
    pub topic: std::sync::Arc<str>,
    pub budget: WorkBudget,
}

/// The result of decoding bytes with the schema that they name.
pub(super) struct Decoded {
    schema_id: i32,
    message_type: Option<String>,
    pub json: Result<(Format, Displayed), String>,
    /// Whether decoding was abandoned although the bytes may be valid.
    pub is_abandoned: bool,
}

impl Decoder {
    /// Returns `None` unless the bytes start with a zero byte and the id of a known schema. An
    /// unknown id is no error, because other values, such as small integers, also start with zero.
    /// `part` is `key` or `value`.
    pub fn decode(&self, part: &str, bytes: &[u8]) -> Option<Decoded> {
        let (schema_id, payload) = framing::split(bytes)?;
        let schema = self
            .schemas
            .get_for_decoding(schema_id, &self.topic, part)?;
        // Each value gets the same limit, so that one expensive record does not fail the next.
        let budget = WorkBudget::new(MAX_OPERATION_UNITS);
        let json = match &schema {
            Ok(schema) => schema
                .display_with_wrappers(payload, &budget)
                .map(|json| (schema.format(), json))
                .map_err(|error| error.0),
            Err(error) => Err(error.to_string()),
        };
        let _ = self.budget.spend(MAX_OPERATION_UNITS - budget.remaining());
        let is_abandoned = json.is_err() && (schema.is_err() || budget.remaining() == 0);
        let schema = schema.ok().filter(|_| json.is_ok());
        Some(Decoded {
            schema_id,
            message_type: schema.and_then(|schema| schema.message_name(payload)),
            json,
            is_abandoned,
        })
    }
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}
