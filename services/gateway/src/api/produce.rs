//! The route with which the console produces a record.
//!
//! It is the inverse of a read: a key, value or header that a read has rendered gives the same
//! value again. The REST Proxy's routes cannot do that. They take Avro's JSON encoding, in which a
//! decimal is a string of bytes, and they read a JSON `null` as a record without a value.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Body, Name, PathParams};
use crate::pools::UNRESERVED_BYTES;
use crate::records::{Destination, Encoder, PayloadEncoding, SchemaChoice, encoding_budget};
use crate::registry::{RecordSchemas, Registry, require_default_context};
use axum::Json;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use millrace_client::wire::record::Headers;
use millrace_limits::{Reservation, WorkBudget};
use millrace_registry::ErrorKind;
use millrace_schema::framing;
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRecord {
    /// By default, the key determines the partition.
    partition: Option<i32>,
    key: Option<NewPayload>,
    value: Option<NewPayload>,
    #[serde(default)]
    headers: Vec<NewHeader>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewHeader {
    name: String,
    value: Option<NewPayload>,
}

/// A key, value or header value, with the fields that a read returns for it.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewPayload {
    encoding: PayloadEncoding,
    /// Text, base64 or JSON text.
    data: String,
    /// Only for an encoding with a schema. The default is the latest version of the subject.
    schema_id: Option<i32>,
    /// The full name of a Protobuf message. The default is the first message of the schema.
    message_type: Option<Name>,
}

#[derive(Serialize, JsonSchema)]
pub struct RecordPosition {
    partition: i32,
    offset: i64,
}

pub async fn produce(
    caller: Caller,
    path: PathParams,
    Body(request): Body<NewRecord>,
) -> Result<Json<RecordPosition>> {
    let destination = Destination::open(caller, path.text("topic")).await?;
    let mut record = destination.record(request.partition)?;
    let mut memory = Vec::new();
    record.key = encode(&destination, "key", request.key, &mut memory).await?;
    record.value = encode(&destination, "value", request.value, &mut memory).await?;
    if !request.headers.is_empty() {
        let job = move || encode_headers(request.headers);
        record.headers = destination.caller.work(job).await?;
    }
    let delivery = destination.send(vec![record]).await.swap_remove(0);
    let metadata = destination.wait(delivery).await?;
    Ok(Json(RecordPosition {
        partition: metadata.partition.partition,
        offset: metadata.offset,
    }))
}

/// Encodes a key or value. `field` is `key` or `value`.
async fn encode(
    destination: &Destination,
    field: &str,
    payload: Option<NewPayload>,
    memory: &mut Vec<Reservation>,
) -> Result<Option<Bytes>> {
    let Some(payload) = payload else {
        return Ok(None);
    };
    let caller = &destination.caller;
    let text_bytes = payload.data.len();
    let invalid = |problem| ApiError::invalid(field, problem);
    let Some(format) = payload.encoding.format() else {
        let encoded = caller.linear_work(text_bytes, move || payload.without_schema());
        return encoded.await.map(Some).map_err(invalid);
    };

    let budget = encoding_budget(None, text_bytes);
    let in_field = |error: ApiError| error.map_message(|message| format!("{field}: {message}"));
    let subject = find_subject(destination, field, &payload, &budget).await;
    let choice = SchemaChoice {
        format: Some(format),
        subject: subject.map_err(in_field)?,
        id: payload.schema_id,
        version: None,
        text: None,
    };
    let encoder = Encoder::with_schema(caller, choice)
        .await
        .map_err(in_field)?;

    let schemas = RecordSchemas::new(caller, &budget);
    let job = move || -> Result<Vec<u8>, String> {
        let found = encoder
            .schema_id()
            .and_then(|id| Some((id, schemas.get(id)?)));
        let (id, schema) = found.ok_or("its schema is no longer available")?;
        let schema = schema.map_err(|error| error.to_string())?;
        let message_type = payload.message_type.as_ref().map(|name| &*name.0);
        let encoded = schema.encode_displayed(&payload.data, message_type, &budget);
        Ok(framing::join(id, &encoded.map_err(|error| error.0)?))
    };
    let bytes = caller.work(job).await.map_err(invalid)?;

    // Default values can make a record far larger than its JSON.
    memory.push(caller.hold_converted(bytes.len().saturating_sub(text_bytes + UNRESERVED_BYTES))?);
    Ok(Some(bytes.into()))
}

/// Returns the subject of a payload's schema, by trying the subject name strategies in turn. See
/// `v3/subject.rs` for the strategies.
async fn find_subject(
    destination: &Destination,
    field: &str,
    payload: &NewPayload,
    budget: &WorkBudget,
) -> Result<String> {
    let caller = &destination.caller;
    let topic = &destination.topic;
    let topic_subject = format!("{topic}-{field}");
    let Some(id) = payload.schema_id else {
        return Ok(topic_subject);
    };
    if has_schema(caller, &topic_subject, id).await? {
        return Ok(topic_subject);
    }

    let rejected = |problem: &str| {
        ApiError::UnknownRecordSchemaId(format!(
            "schema {id} {problem}; to copy a record anyway, read it with the decoding Base64"
        ))
    };
    // The failed lookup has brought the local state up to date.
    let state = Registry::of(caller)?.local_state()?;
    // Each context has its own ids, so the default context's schema would be an unrelated one.
    match state.by_id_in_any_context(&topic_subject, id) {
        Ok(stored) if require_default_context(&stored.subject).is_ok() => {}
        Err(error) if error.kind == ErrorKind::SchemaNotFound => {
            return Err(rejected("does not exist"));
        }
        _ => {
            return Err(rejected(
                "belongs to a context, with which producing is not supported",
            ));
        }
    }

    let name = match &payload.message_type {
        Some(name) => Some(name.0.to_string()),
        None => {
            let schemas = RecordSchemas::new(caller, budget);
            let schema = caller.work(move || schemas.get(id)).await.transpose()?;
            schema.and_then(|schema| schema.record_name())
        }
    };
    let mut subjects = Vec::from_iter(name.iter().map(|name| format!("{topic}-{name}")));
    // A subject that all topics share must not bypass the compatibility check of the topic's own.
    if state.require_subject(&topic_subject, false).is_err() {
        subjects.extend(name);
    }
    for subject in &subjects {
        if has_schema(caller, subject, id).await? {
            return Ok(subject.clone());
        }
    }

    subjects.insert(0, topic_subject);
    Err(rejected(&format!(
        "is not a version of subject {}",
        subjects.join(" or ")
    )))
}

async fn has_schema(caller: &Caller, subject: &str, id: i32) -> Result<bool> {
    match Registry::of(caller)?.version_of(caller, subject, id).await {
        Ok(_) => Ok(true),
        Err(ApiError::UnknownRecordSchemaId(_) | ApiError::SchemaNotFound(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn encode_headers(headers: Vec<NewHeader>) -> Result<Headers> {
    let headers = headers.into_iter().enumerate().map(|(index, header)| {
        let value = header.value.map(NewPayload::without_schema).transpose();
        let invalid = |problem| ApiError::invalid(format!("headers[{index}].value"), problem);
        Ok((Bytes::from(header.name), value.map_err(invalid)?))
    });
    headers.collect()
}

impl NewPayload {
    fn without_schema(self) -> Result<Bytes, String> {
        if self.schema_id.is_some() || self.message_type.is_some() {
            return Err("schema_id and message_type need an encoding with a schema".to_owned());
        }
        match self.encoding {
            PayloadEncoding::Text => Ok(self.data.into()),
            PayloadEncoding::Json => match serde_json::from_str::<IgnoredAny>(&self.data) {
                Ok(_) => Ok(self.data.into()),
                Err(error) => Err(format!("expected JSON: {error}")),
            },
            PayloadEncoding::Base64 => match STANDARD.decode(self.data) {
                Ok(bytes) => Ok(bytes.into()),
                Err(error) => Err(format!("expected base64: {error}")),
            },
            _ => Err("expected the encoding text, json or base64".to_owned()),
        }
    }
}
