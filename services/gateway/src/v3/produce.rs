//! The v3 route that produces a stream of records. The request has one JSON object for each record,
//! and so has the response. One task reads the request and queues its records in the producer,
//! while the response's body waits for their acknowledgements.
//!
//! The response starts with the first record's result, and later results follow in order while the
//! request is still being sent. Its status is therefore 200 even if a record fails; each result has
//! its own `error_code`.

use super::Cluster;
use super::splitter::ObjectSplitter;
use super::subject::SubjectNameStrategy;
use crate::Gateway;
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{
    Input, Name, Operation, Output, RequestContext, parse_json, require_json, reserve_body,
};
use crate::pools::UNRESERVED_BYTES;
use crate::records::{Destination, Encoder, SchemaChoice, encoding_budget, parse_time_ms};
use crate::registry::RecordSchemas;
use axum::body::BodyDataStream;
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use millrace_client::producer::Delivery;
use millrace_client::wire::record::Headers;
use millrace_limits::{Reservation, WorkBudget};
use millrace_schema::Format;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The most results that are queued for the response. The limit is high, because many clients read
/// the response only after sending the whole request.
const MAX_PENDING_RESULTS: usize = 65_536;

/// This many pending results need no reservation, so a stream that is being read always advances.
const UNRESERVED_RESULTS: usize = 16;

/// The memory of a pending result without its strings.
const RESULT_BYTES: usize = 384;

const MAX_MESSAGE_BYTES: usize = 512;

/// The longest pause in a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordRequest {
    pub partition_id: Option<i32>,
    pub headers: Option<Vec<RecordHeader>>,
    #[serde(skip)]
    pub encoded_headers: Option<Result<Headers>>,
    pub key: Option<RecordData>,
    pub value: Option<RecordData>,
    /// In RFC 3339 format. The default is the current time.
    #[schemars(extend("format" = "date-time"))]
    pub timestamp: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordHeader {
    name: String,
    /// In base64.
    #[schemars(with = "Option<String>")]
    value: Option<Box<RawValue>>,
}

/// A key or value. Unless it selects a schema or a schemaless type, it is encoded with the
/// subject's latest schema.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordData {
    #[serde(rename = "type")]
    data_type: Option<DataType>,
    /// The default is the topic's name followed by `-key` or `-value`.
    subject: Option<Name>,
    /// Derives the subject. The strategies with a record's name need `schema` or `schema_id`.
    subject_name_strategy: Option<SubjectNameStrategy>,
    /// The id of one of the subject's versions.
    schema_id: Option<i32>,
    schema_version: Option<i32>,
    schema: Option<String>,
    #[schemars(with = "Option<Value>")]
    data: Option<Box<RawValue>>,
}

#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
enum DataType {
    Binary,
    Json,
    String,
    Avro,
    Protobuf,
    JsonSchema,
}

#[derive(Default, Serialize, JsonSchema)]
struct RecordResult {
    /// 200 if the record was written.
    error_code: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(flatten)]
    written: Option<WrittenRecord>,
}

#[derive(Serialize, JsonSchema)]
pub struct WrittenRecord {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    offset: i64,
    timestamp: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<WrittenData>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<WrittenData>,
}

#[derive(Serialize, JsonSchema)]
struct WrittenData {
    #[serde(rename = "type")]
    data_type: DataType,
    size: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_version: Option<i32>,
}

/// A record that awaits its acknowledgement, with the details to report in its result.
pub struct PendingRecord {
    delivery: Result<Delivery>,
    timestamp_ms: i64,
    key: Option<WrittenData>,
    value: Option<WrittenData>,
}

/// A request's body, which yields one JSON object at a time while it is still arriving.
pub struct RecordStream {
    chunks: BodyDataStream,
    splitter: ObjectSplitter,
    gateway: Arc<Gateway>,
    /// The memory reserved for buffering an incomplete record.
    memory: Option<Reservation>,
    context: Arc<RequestContext>,
}

impl Input for RecordStream {
    fn describe(operation: &mut Operation) {
        operation.body::<RecordRequest>(&["application/json"], true);
    }
}

impl FromRequest<Arc<Gateway>> for RecordStream {
    type Rejection = ApiError;

    async fn from_request(request: Request, gateway: &Arc<Gateway>) -> Result<RecordStream> {
        require_json(request.headers())?;
        Ok(RecordStream {
            context: RequestContext::of(request.extensions())?,
            chunks: request.into_body().into_data_stream(),
            splitter: ObjectSplitter::default(),
            gateway: gateway.clone(),
            memory: None,
        })
    }
}

impl RecordStream {
    async fn next(&mut self) -> Result<Option<Bytes>> {
        let limit = self.gateway.config.max_request_bytes;
        loop {
            let object = self.splitter.next_object()?;
            let size = object
                .as_ref()
                .map_or(self.splitter.pending_bytes(), Bytes::len);
            if size > limit {
                return Err(ApiError::TooLarge(
                    "a record exceeds request.max.bytes".into(),
                ));
            }
            if object.is_some() {
                return Ok(object);
            }

            self.reserve(size)?;
            let chunk = tokio::time::timeout(IDLE_TIMEOUT, self.chunks.next());
            match self.gateway.stop.run_until_cancelled(chunk).await {
                Some(Ok(Some(Ok(chunk)))) => self.splitter.push(&chunk),
                Some(Ok(None)) if size == 0 => return Ok(None),
                Some(Ok(_)) => {
                    return Err(ApiError::BadRequest(
                        "body: the last record is incomplete".into(),
                    ));
                }
                Some(Err(_)) => {
                    return Err(ApiError::RequestTimeout(
                        "the body did not arrive in time".into(),
                    ));
                }
                None => {
                    return Err(ApiError::ShuttingDown(
                        "the gateway is shutting down".into(),
                    ));
                }
            }
        }
    }

    /// Replaces the reservation with one for `bytes`. Fails if the memory is not available at once,
    /// because streams that wait for each other's memory could deadlock.
    fn reserve(&mut self, bytes: usize) -> Result<()> {
        self.memory = None;
        self.memory = Some(reserve_body(&self.gateway, &self.context, bytes)?);
        Ok(())
    }
}

/// A response's body, which streams one line of JSON for each record.
pub struct ResultStream(axum::body::Body);

impl IntoResponse for ResultStream {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, "application/json")], self.0).into_response()
    }
}

impl Output for ResultStream {
    fn describe(operation: &mut Operation) {
        operation.response::<RecordResult>("200", &["application/json"]);
    }
}

pub async fn produce(cluster: Cluster, mut records: RecordStream) -> Result<ResultStream> {
    let empty = || ApiError::invalid("body", "expected a record");
    let json = records.next().await?.ok_or_else(empty)?;
    let budget = encoding_budget(None, json.len());
    let first = parse(&cluster.caller, json).await?;
    let destination = Destination::open(cluster.caller, cluster.path.text("topic")).await;
    let destination = Arc::new(destination.map_err(super::renumber_missing_topic)?);
    let (pending, results) = mpsc::channel(MAX_PENDING_RESULTS);
    tokio::spawn(send_all(
        destination.clone(),
        first,
        records,
        pending,
        budget,
    ));
    let lines = stream::unfold((results, destination), |(mut results, destination)| async {
        let result = finish(&destination, results.recv().await?.0).await;
        let line = serde_json::to_string(&result).map(|json| json + "\r\n");
        Some((line, (results, destination)))
    });
    Ok(ResultStream(axum::body::Body::from_stream(lines)))
}

async fn send_all(
    destination: Arc<Destination>,
    first: RecordRequest,
    mut records: RecordStream,
    pending: ResultSender,
    mut budget: WorkBudget,
) {
    let mut result = send(&destination, first, &budget).await;
    while queue(&destination, &pending, result.map_err(shorten)).await {
        let next = async {
            let record = records.next().await?;
            destination.caller.check_login().await.map(|()| record)
        };
        result = match next.await {
            Ok(Some(json)) => {
                budget = encoding_budget(Some(&budget), json.len());
                match parse(&destination.caller, json).await {
                    Ok(request) => send(&destination, request, &budget).await,
                    Err(error) => Err(error),
                }
            }
            Ok(None) => return,
            Err(error) => return drop(pending.send((Err(error), None)).await),
        };
    }
}

type ResultSender = mpsc::Sender<(Result<PendingRecord>, Option<Reservation>)>;

/// Queues a result once there is memory for it. Returns false if the response has been dropped.
async fn queue(
    destination: &Destination,
    pending: &ResultSender,
    result: Result<PendingRecord>,
) -> bool {
    let text_bytes = result.as_ref().map_or(MAX_MESSAGE_BYTES, |record| {
        let subjects = record
            .key
            .iter()
            .chain(&record.value)
            .flat_map(|data| &data.subject);
        subjects.map(String::len).sum()
    });
    let caller = &destination.caller;
    let pool = &caller.gateway.pools.stream_results;
    let memory = tokio::select! {
        biased;
        memory = pool.reserve(caller.holder(), RESULT_BYTES + text_bytes) => Some(memory),
        _ = pending.reserve_many(MAX_PENDING_RESULTS - UNRESERVED_RESULTS) => None,
    };
    pending.send((result, memory)).await.is_ok()
}

/// Truncates an error's message, because it may quote the request and many results can be pending.
pub fn shorten(error: ApiError) -> ApiError {
    error.map_message(|message| message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)].into())
}

async fn parse(caller: &Caller, json: Bytes) -> Result<RecordRequest> {
    let bytes = json.len();
    let job = move || parse_json(&json).map(RecordRequest::with_encoded_headers);
    caller.linear_work(bytes, job).await
}

impl RecordRequest {
    /// Returns the size of the JSON of the key, the value and the headers.
    pub fn payload_bytes(&self) -> usize {
        let size = |json: &Option<Box<RawValue>>| json.as_ref().map_or(0, |json| json.get().len());
        let headers = self
            .headers
            .iter()
            .flatten()
            .map(|header| header.name.len() + size(&header.value));
        let fields = self.key.iter().chain(&self.value);
        fields.map(|field| size(&field.data)).chain(headers).sum()
    }

    /// Converts the headers to their compact wire format.
    pub fn with_encoded_headers(mut self) -> RecordRequest {
        let schemas = RecordSchemas::default();
        let budget = WorkBudget::new(0);
        let headers =
            self.headers
                .take()
                .into_iter()
                .flatten()
                .enumerate()
                .map(|(index, header)| {
                    let invalid =
                        |problem| ApiError::invalid(format!("headers[{index}].value"), problem);
                    let json = header.value.as_ref().map(|json| json.get().as_bytes());
                    let value = Encoder::Binary
                        .encode(json, &schemas, &budget)
                        .map_err(invalid)?;
                    Ok((Bytes::from(header.name), value))
                });
        self.encoded_headers = Some(headers.collect());
        self
    }
}

impl RecordData {
    /// Rejects fields that contradict each other, since one of them would have no effect.
    fn validate(&self, field: &str) -> Result<()> {
        let subjects = [
            ("subject", self.subject.is_some()),
            (
                "subject_name_strategy",
                self.subject_name_strategy.is_some(),
            ),
        ];
        let schemas = [
            ("schema_id", self.schema_id.is_some()),
            ("schema_version", self.schema_version.is_some()),
            ("schema", self.schema.is_some()),
        ];
        let is_schemaless = matches!(
            self.data_type,
            Some(DataType::Binary | DataType::Json | DataType::String)
        );
        for alternatives in [&subjects[..], &schemas[..]] {
            let mut given = alternatives.iter().filter(|(_, is_given)| *is_given);
            let (name, problem) = match (given.next(), given.next()) {
                (Some((name, _)), _) if is_schemaless => (
                    name,
                    "the types BINARY, JSON and STRING have no schema".to_owned(),
                ),
                (Some((first, _)), Some((name, _))) => {
                    (name, format!("give only one of {first} and {name}"))
                }
                _ => continue,
            };
            return Err(ApiError::invalid(format!("{field}.{name}"), problem));
        }
        Ok(())
    }
}

/// Encodes a record, and queues it in the producer.
pub async fn send(
    destination: &Destination,
    request: RecordRequest,
    budget: &WorkBudget,
) -> Result<PendingRecord> {
    let mut record = destination.record(request.partition_id)?;
    let timestamp_ms = match request.timestamp {
        Some(text) => parse_time_ms("timestamp", &text)?,
        None => millrace_process::clock::now_ms(),
    };
    record.headers = request.encoded_headers.transpose()?.unwrap_or_default();
    record.timestamp_ms = Some(timestamp_ms);
    // Default values can make a record far larger than its JSON.
    let mut memory = Vec::new();
    let (key, value);
    (record.key, key) = encode(destination, "key", request.key, budget, &mut memory)
        .await?
        .unzip();
    (record.value, value) = encode(destination, "value", request.value, budget, &mut memory)
        .await?
        .unzip();
    let delivery = destination.send(vec![record]).await.swap_remove(0);
    Ok(PendingRecord {
        delivery,
        timestamp_ms,
        key,
        value,
    })
}

/// Encodes a key or value, and describes it for the response. `field` is `key` or `value`.
async fn encode(
    destination: &Destination,
    field: &str,
    request: Option<RecordData>,
    budget: &WorkBudget,
    memory: &mut Vec<Reservation>,
) -> Result<Option<(Bytes, WrittenData)>> {
    if let Some(request) = &request {
        request.validate(field)?;
    }
    let Some(request) = request.filter(|request| request.data.is_some()) else {
        return Ok(None);
    };

    let encoder = match request.data_type {
        Some(DataType::Binary) => Encoder::Binary,
        Some(DataType::Json) => Encoder::Json,
        Some(DataType::String) => Encoder::Text,
        data_type => {
            let mut choice = SchemaChoice {
                format: data_type.map(|data_type| match data_type {
                    DataType::Protobuf => Format::Protobuf,
                    DataType::JsonSchema => Format::Json,
                    _ => Format::Avro,
                }),
                subject: String::new(),
                id: request.schema_id,
                version: request.schema_version,
                text: request.schema.as_deref(),
            };
            let in_field =
                |error: ApiError| error.map_message(|message| format!("{field}: {message}"));
            let strategy = request.subject_name_strategy.unwrap_or_default();
            choice.subject = match request.subject {
                Some(Name(subject)) => subject,
                None => {
                    let subject = strategy.subject(destination, field, &choice, budget).await;
                    subject.map_err(in_field)?
                }
            };
            let encoder = Encoder::with_schema(&destination.caller, choice).await;
            encoder.map_err(in_field)?
        }
    };

    let invalid = |problem| ApiError::invalid(format!("{field}.data"), problem);
    let caller = &destination.caller;
    let json = request.data.unwrap_or_default();
    let json_bytes = json.get().len();
    let has_schema = encoder.schema_id().is_some();
    let schemas = if has_schema {
        RecordSchemas::new(caller, budget)
    } else {
        RecordSchemas::default()
    };
    let budget = budget.clone();
    let job = move || {
        (
            encoder.encode(Some(json.get().as_bytes()), &schemas, &budget),
            encoder,
        )
    };
    let (bytes, encoder) = if has_schema {
        caller.work(job).await
    } else {
        caller.linear_work(json_bytes, job).await
    };
    let bytes = bytes.map_err(invalid)?.unwrap_or_default();
    memory.push(caller.hold_converted(bytes.len().saturating_sub(json_bytes + UNRESERVED_BYTES))?);

    let mut written = WrittenData {
        data_type: request.data_type.unwrap_or(DataType::Avro),
        size: bytes.len(),
        subject: None,
        schema_id: encoder.schema_id(),
        schema_version: None,
    };
    if let Encoder::Schema {
        subject,
        version,
        format,
        ..
    } = encoder
    {
        (written.subject, written.schema_version) = (Some(subject), version);
        written.data_type = match format {
            Format::Avro => DataType::Avro,
            Format::Protobuf => DataType::Protobuf,
            Format::Json => DataType::JsonSchema,
        };
    }
    Ok(Some((bytes, written)))
}

/// Waits for a record's acknowledgement.
pub async fn acknowledge(
    destination: &Destination,
    pending: Result<PendingRecord>,
) -> Result<WrittenRecord> {
    let pending = pending?;
    let metadata = destination.wait(pending.delivery).await?;
    let timestamp_ms = metadata.log_append_time_ms.unwrap_or(pending.timestamp_ms);
    let timestamp = jiff::Timestamp::from_millisecond(timestamp_ms).unwrap_or_default();
    Ok(WrittenRecord {
        cluster_id: destination.caller.session.cluster_id.clone(),
        topic_name: destination.topic.to_string(),
        partition_id: metadata.partition.partition,
        offset: metadata.offset,
        timestamp: timestamp.to_string(),
        key: pending.key,
        value: pending.value,
    })
}

async fn finish(destination: &Destination, pending: Result<PendingRecord>) -> RecordResult {
    match acknowledge(destination, pending).await {
        Ok(written) => RecordResult {
            error_code: StatusCode::OK.as_u16().into(),
            message: None,
            written: Some(written),
        },
        Err(error) => RecordResult {
            error_code: error.code(),
            message: Some(error.to_string()),
            written: None,
        },
    }
}
