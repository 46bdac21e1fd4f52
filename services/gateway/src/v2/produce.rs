//! The v2 route that produces a batch of records.
//!
//! All records are encoded first, so if any record is invalid, none is sent. Sending is not atomic:
//! the response has status 200, with an offset or an error for each record.

use super::encode::{JsonRecord, encode_all};
use super::{EmbeddedFormat, MEDIA_TYPE};
use crate::Gateway;
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Input, Operation, Output, PathParams, parse_json, read_body, require_json};
use crate::records::{Destination, Encoder, SchemaChoice};
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::sync::Arc;

/// The most records in one request. The limit on the body's size is not enough, because a record
/// takes far more memory than the three bytes of its shortest JSON.
const MAX_RECORDS: usize = 100_000;

/// The memory of a record and of its result, without its key and value.
const RECORD_OVERHEAD_BYTES: usize = 256;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ProduceRequest<'a> {
    #[serde(borrow, deserialize_with = "bounded")]
    records: Vec<EmbeddedRecord<'a>>,
    key_schema: Option<String>,
    key_schema_id: Option<i32>,
    value_schema: Option<String>,
    value_schema_id: Option<i32>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct EmbeddedRecord<'a> {
    #[serde(borrow)]
    #[schemars(with = "Option<Value>")]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    #[schemars(with = "Option<Value>")]
    value: Option<&'a RawValue>,
    partition: Option<i32>,
}

/// Deserializes a list of 1 to [`MAX_RECORDS`] items.
fn bounded<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de>,
{
    struct Items<T>(Vec<T>);
    impl<'de, T: Deserialize<'de>> serde::de::Visitor<'de> for Items<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
            write!(f, "1 to {MAX_RECORDS} records")
        }

        fn visit_seq<A: serde::de::SeqAccess<'de>>(
            mut self,
            mut items: A,
        ) -> Result<Vec<T>, A::Error> {
            while self.0.len() <= MAX_RECORDS
                && let Some(item) = items.next_element()?
            {
                self.0.push(item);
            }
            match self.0.len() {
                1..=MAX_RECORDS => Ok(self.0),
                count => Err(serde::de::Error::invalid_length(count, &self)),
            }
        }
    }
    deserializer.deserialize_seq(Items(Vec::new()))
}

/// The format that a request's `Content-Type` names, and its unparsed body. The handler parses the
/// body, so that the keys and values can borrow from it.
pub struct ProduceBody(EmbeddedFormat, Bytes);

impl Input for ProduceBody {
    fn describe(operation: &mut Operation) {
        let media_types = EmbeddedFormat::ALL.map(EmbeddedFormat::media_type);
        operation.body::<ProduceRequest>(&media_types, true);
    }
}

impl FromRequest<Arc<Gateway>> for ProduceBody {
    type Rejection = ApiError;

    async fn from_request(request: Request, gateway: &Arc<Gateway>) -> Result<ProduceBody> {
        require_json(request.headers())?;
        let content_type = request.headers().get(CONTENT_TYPE);
        let format = EmbeddedFormat::named_in(content_type).pop();
        let text = content_type
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        if format.is_none() && text.contains("vnd.") && !text.starts_with(MEDIA_TYPE) {
            let formats = "json, binary, avro, protobuf or jsonschema";
            let message = format!("Content-Type: expected the embedded format {formats}");
            return Err(ApiError::UnsupportedMediaType(message));
        }
        let body = read_body(request, gateway, gateway.config.max_request_bytes).await?;
        Ok(ProduceBody(format.unwrap_or_default(), body))
    }
}

/// The result of each record, and the ids of the schemas that encoded the keys and values.
#[derive(Serialize, JsonSchema)]
pub struct ProduceResponse {
    /// One result for each record, in the request's order.
    offsets: Vec<ProducedOffset>,
    key_schema_id: Option<i32>,
    value_schema_id: Option<i32>,
}

#[derive(Default, Serialize, JsonSchema)]
struct ProducedOffset {
    partition: Option<i32>,
    offset: Option<i64>,
    /// 2 if sending the record again may succeed, and otherwise 1.
    error_code: Option<u8>,
    error: Option<String>,
}

impl IntoResponse for ProduceResponse {
    fn into_response(self) -> Response {
        super::V2(self).into_response()
    }
}

impl Output for ProduceResponse {
    fn describe(operation: &mut Operation) {
        operation.response::<ProduceResponse>("200", &[MEDIA_TYPE]);
    }
}

pub async fn produce(
    caller: Caller,
    path: PathParams,
    batch: ProduceBody,
) -> Result<ProduceResponse> {
    let ProduceBody(format, body) = batch;
    let partition = path
        .optional("partition")
        .map(|_| path.number("partition"))
        .transpose()?;

    let max_records = memchr::memchr2_iter(b'{', b'[', &body)
        .take(MAX_RECORDS)
        .count();
    let mut overhead = caller
        .reserve_converted(max_records * RECORD_OVERHEAD_BYTES)
        .await?;
    let body_bytes = body.len();
    let (request, inputs) = caller
        .linear_work(body_bytes, move || parse(&body, partition))
        .await?;
    overhead.shrink_to(inputs.len() * RECORD_OVERHEAD_BYTES);

    let destination = Destination::open(caller, path.text("topic")).await?;
    let has_keys = inputs.iter().any(|record| record.key.is_some());
    let has_values = inputs.iter().any(|record| record.value.is_some());
    let schema = (request.key_schema_id, request.key_schema.as_deref());
    let keys = encoder(&destination, format, "key", schema, has_keys).await?;
    let schema = (request.value_schema_id, request.value_schema.as_deref());
    let values = encoder(&destination, format, "value", schema, has_values).await?;

    let key_schema_id = keys.schema_id();
    let value_schema_id = values.schema_id();
    let (records, _memory) = encode_all(&destination, inputs, keys, values, body_bytes).await?;

    let mut offsets = Vec::with_capacity(records.len());
    for delivery in destination.send(records).await {
        offsets.push(match destination.wait(delivery).await {
            Ok(metadata) => ProducedOffset {
                partition: Some(metadata.partition.partition),
                offset: Some(metadata.offset),
                ..ProducedOffset::default()
            },
            Err(error) => ProducedOffset {
                error_code: Some(1 + u8::from(error.status() == StatusCode::SERVICE_UNAVAILABLE)),
                error: Some(error.to_string()),
                ..ProducedOffset::default()
            },
        });
    }
    Ok(ProduceResponse {
        offsets,
        key_schema_id,
        value_schema_id,
    })
}

/// Returns the request without its records, and the records with slices of the body.
fn parse(
    body: &Bytes,
    partition: Option<i32>,
) -> Result<(ProduceRequest<'static>, Vec<JsonRecord>)> {
    let ProduceRequest {
        records,
        key_schema,
        key_schema_id,
        value_schema,
        value_schema_id,
    } = parse_json(body)?;
    let is_elsewhere = |record: &EmbeddedRecord| {
        (partition.zip(record.partition)).is_some_and(|(of_path, own)| of_path != own)
    };
    if let Some(index) = records.iter().position(is_elsewhere) {
        let field = format!("records[{index}].partition");
        return Err(ApiError::invalid(field, "the path names another partition"));
    }
    let slice = |json: &RawValue| body.slice_ref(json.get().as_bytes());
    let records = records.iter().map(|record| JsonRecord {
        key: record.key.map(slice),
        value: record.value.map(slice),
        partition: partition.or(record.partition),
    });
    Ok((
        ProduceRequest {
            records: Vec::new(),
            key_schema,
            key_schema_id,
            value_schema,
            value_schema_id,
        },
        records.collect(),
    ))
}

/// Returns the encoder for all keys or all values of a request. `field` is `key` or `value`, and
/// `is_used` says whether any record has that field.
async fn encoder(
    destination: &Destination,
    format: EmbeddedFormat,
    field: &str,
    (id, text): (Option<i32>, Option<&str>),
    is_used: bool,
) -> Result<Encoder> {
    // Clients without optional fields send these placeholders, which no schema can match.
    let id = id.filter(|id| *id != 0);
    let text = text.filter(|text| !text.is_empty());

    match (format.schema_format(), id.is_some() || text.is_some()) {
        (None, true) => {
            let suffix = if id.is_some() { "_id" } else { "" };
            let problem = "it needs a Content-Type with the format avro, protobuf or jsonschema";
            Err(ApiError::invalid(
                format!("{field}_schema{suffix}"),
                problem,
            ))
        }
        (Some(_), true) if id.is_some() && text.is_some() => {
            let problem = format!("give only one of {field}_schema and {field}_schema_id");
            Err(ApiError::invalid(format!("{field}_schema"), problem))
        }
        (None, false) if format == EmbeddedFormat::Json => Ok(Encoder::Json),
        (Some(_), false) if is_used => {
            let message = format!(
                "{field}_schema: give a schema or {field}_schema_id, as the records have {field}s"
            );
            Err(match field {
                "key" => ApiError::KeySchemaMissing(message),
                _ => ApiError::ValueSchemaMissing(message),
            })
        }
        (_, false) => Ok(Encoder::Binary),
        (format, true) => {
            let subject = format!("{}-{field}", destination.topic);
            let choice = SchemaChoice {
                format,
                subject,
                id,
                version: None,
                text,
            };
            let encoder = Encoder::with_schema(&destination.caller, choice).await;
            encoder.map_err(|error| match error {
                ApiError::InvalidSchema(_) => {
                    ApiError::InvalidRecordSchema(format!("{field}_schema: {error}"))
                }
                ApiError::SchemaNotFound(_) | ApiError::UnknownRecordSchemaId(_) => {
                    ApiError::UnknownRecordSchemaId(format!("{field}_schema_id: {error}"))
                }
                _ => error,
            })
        }
    }
}
