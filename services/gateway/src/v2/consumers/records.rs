//! The route that fetches records from a consumer instance.
//!
//! It polls until records arrive or the timeout ends, and converts them to the instance's format. A
//! response ends at its size limit, or before a record that cannot be converted. Such a record
//! makes the next fetch fail, so that it is never skipped silently.
//!
//! **Invariant:** a polled record is either in the response or put back, also on cancellation.
//! A client that disconnects during a long poll therefore loses no record. [`super::delivery`]
//! covers a connection that closes while the response is being sent.

use super::delivery::DeliveryReceipt;
use super::instance::Instance;
use super::routing::InstanceRequest;
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Operation, Output, Query, ResponseMemory, Uncharged};
use crate::registry::RecordSchemas;
use crate::v2::EmbeddedFormat;
use axum::Extension;
use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use millrace_client::consumer::ConsumerRecord;
use millrace_limits::WorkBudget;
use millrace_schema::cost::MAX_OPERATION_UNITS;
use millrace_schema::framing;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A shorter poll could never complete the requests that precede the first fetch.
const MIN_TIMEOUT: Duration = Duration::from_millis(100);
const MAX_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// The limits on the duration and size of one fetch.
#[derive(Deserialize, JsonSchema)]
pub struct FetchQuery {
    /// How long to wait for records, in milliseconds. At most 30 seconds.
    timeout: Option<i64>,
    /// Limits the size of the keys and values. The first record is returned in any case.
    max_bytes: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
struct FetchedRecord {
    #[schemars(with = "String")]
    topic: Arc<str>,
    #[schemars(with = "Value")]
    key: Option<Box<RawValue>>,
    #[schemars(with = "Value")]
    value: Option<Box<RawValue>>,
    partition: i32,
    offset: i64,
}

/// The fetched records. Their format determines the media type.
pub struct FetchResponse {
    format: EmbeddedFormat,
    /// The body, which owns the reservation for its memory.
    json: Bytes,
    /// Absent if there are no records.
    receipt: Option<DeliveryReceipt>,
}

impl IntoResponse for FetchResponse {
    fn into_response(self) -> Response {
        (
            [(CONTENT_TYPE, self.format.media_type())],
            [(CONTENT_LENGTH, self.json.len())],
            Extension(Uncharged),
            match self.receipt {
                Some(receipt) => Body::from_stream(receipt.track(self.json)),
                None => Body::from(self.json),
            },
        )
            .into_response()
    }
}

impl Output for FetchResponse {
    fn describe(operation: &mut Operation) {
        let media_types = EmbeddedFormat::ALL.map(EmbeddedFormat::media_type);
        operation.response::<Vec<FetchedRecord>>("200", &media_types);
    }
}

pub async fn fetch(
    Query(query): Query<FetchQuery>,
    mut request: InstanceRequest,
) -> Result<FetchResponse> {
    let instance = &mut request.instance;
    let gateway = &request.caller.gateway;
    if request.parts.method == axum::http::Method::HEAD {
        return Err(ApiError::MethodNotAllowed(
            "HEAD would discard the fetched records".into(),
        ));
    }
    let format = instance.format;
    let accepted = EmbeddedFormat::named_in(request.parts.headers.get(ACCEPT));
    if !accepted.is_empty() && !accepted.contains(&format) {
        let message = format!("Accept: the instance returns {}", format.media_type());
        return Err(ApiError::FormatNotAcceptable(message));
    }

    let timeout_ms = query.timeout.and_then(|ms| u64::try_from(ms).ok());
    let timeout = timeout_ms.map_or(instance.poll_timeout, Duration::from_millis);
    let deadline = Instant::now() + timeout.clamp(MIN_TIMEOUT, MAX_TIMEOUT);
    let max_bytes = query
        .max_bytes
        .filter(|bytes| *bytes > 0)
        .map_or(usize::MAX, |bytes| bytes as usize)
        .min(MAX_RESPONSE_BYTES);

    let schemas = gateway.registry.as_deref();
    let mut has_caught_up = false;
    loop {
        let wait = deadline.saturating_duration_since(Instant::now());
        let Some(polled) = gateway.stop.run_until_cancelled(instance.poll(wait)).await else {
            return Ok(FetchResponse {
                format,
                json: "[]".into(),
                receipt: None,
            });
        };
        let mut polled = UndeliveredRecords {
            records: polled?,
            instance,
        };

        let caller = request.caller.clone();
        let copies = polled.records.clone();
        let convert = move || {
            let (records, failure) = convert_some(&caller, &copies, format, max_bytes);
            (records.len(), serde_json::to_vec(&records), failure)
        };
        let (count, json, failure) = request.caller.work(convert).await;
        let json = json.map_err(|error| ApiError::Internal(error.to_string()))?;

        // The records count as consumed only once the response is certain to have its memory.
        let memory =
            ResponseMemory::reserve_consumed(gateway, &request.caller.context, json.len()).await?;
        let json = memory.attach(json.into());
        let receipt = (count > 0).then(|| polled.instance.start_delivery(&polled.records[..count]));
        polled.records.drain(..count);
        drop(polled);

        match (failure.filter(|_| count == 0), schemas) {
            // The schema may have been registered a moment ago, on another replica.
            (Some(_), Some(schemas)) if format.schema_format().is_some() && !has_caught_up => {
                schemas.current_state().await?;
                has_caught_up = true;
            }
            (Some(error), _) => return Err(error),
            (None, _) if count == 0 && Instant::now() < deadline => {}
            (None, _) => {
                return Ok(FetchResponse {
                    format,
                    json,
                    receipt,
                });
            }
        }
    }
}

/// Polled records that return to their instance when this is dropped.
struct UndeliveredRecords<'a> {
    records: Vec<ConsumerRecord>,
    instance: &'a mut Instance,
}

impl Drop for UndeliveredRecords<'_> {
    fn drop(&mut self) {
        self.instance.unread(std::mem::take(&mut self.records));
    }
}

/// Converts the records up to the size limit, or up to the first one that cannot be converted.
fn convert_some(
    caller: &Caller,
    polled: &[ConsumerRecord],
    format: EmbeddedFormat,
    max_bytes: usize,
) -> (Vec<FetchedRecord>, Option<ApiError>) {
    let mut records = Vec::new();
    let mut total_bytes = 0;
    let mut json_bytes = 0;
    // A record that finds the budget used up is the first of the next fetch.
    let budget = WorkBudget::new(2 * MAX_OPERATION_UNITS);
    let schemas = RecordSchemas::new(caller, &budget);

    for record in polled {
        total_bytes += record.payload_bytes();
        if (total_bytes > max_bytes || json_bytes > MAX_RESPONSE_BYTES) && !records.is_empty() {
            break;
        }

        let embed = |part: &str, bytes: Option<&[u8]>| {
            bytes
                .map(|bytes| embed(bytes, &record.topic, part, format, &schemas, &budget))
                .transpose()
        };
        let topic = record.topic.clone();
        let partition = record.partition;
        let offset = record.offset;
        match (
            embed("key", record.key.as_deref()),
            embed("value", record.value.as_deref()),
        ) {
            (Ok(key), Ok(value)) => {
                json_bytes += key
                    .iter()
                    .chain(&value)
                    .map(|json| json.get().len())
                    .sum::<usize>();
                records.push(FetchedRecord {
                    topic,
                    key,
                    value,
                    partition,
                    offset,
                });
            }
            (key, value) => {
                let field = if key.is_err() { "key" } else { "value" };
                let problem = key.and(value).err().unwrap_or_default();
                let place = format!("the {field} at offset {offset} of {topic}-{partition}");
                let advice = "seek past the record, or use the binary format";
                return (
                    records,
                    Some(ApiError::invalid(place, format!("{problem}; {advice}"))),
                );
            }
        }
    }
    (records, None)
}

/// Converts a key or value to the JSON that represents it in `format`.
fn embed(
    bytes: &[u8],
    topic: &str,
    part: &str,
    format: EmbeddedFormat,
    schemas: &RecordSchemas,
    budget: &WorkBudget,
) -> Result<Box<RawValue>, String> {
    let json = match format {
        EmbeddedFormat::Binary => {
            let mut json = String::with_capacity(bytes.len().div_ceil(3) * 4 + 2);
            json.push('"');
            STANDARD.encode_string(bytes, &mut json);
            RawValue::from_string(json + "\"")
        }
        EmbeddedFormat::Json => serde_json::from_slice(bytes),
        _ => {
            let (id, payload) = framing::split(bytes).ok_or("it has no schema id")?;
            let schema = schemas
                .get_for_decoding(id, topic, part)
                .ok_or_else(|| format!("schema {id} does not exist"))?;
            let decoded = schema
                .map_err(|error| error.to_string())?
                .decode(payload, budget);
            RawValue::from_string(decoded.map_err(|error| error.0)?)
        }
    };
    json.map_err(|error| format!("it is not JSON ({error})"))
}
