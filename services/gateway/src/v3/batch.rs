//! The v3 route that produces a batch of records, each of which has an id that the client chooses.
//!
//! The records have the same fields as those of a stream, and are queued in the request's order.
//! The batch is not atomic: the response has status 207, and lists each id as a success or as a
//! failure. Only a malformed request, or one that may not write to the topic, fails as a whole.

use super::Cluster;
use super::produce::{
    RecordData, RecordHeader, RecordRequest, WrittenRecord, acknowledge, send, shorten,
};
use crate::error::{ApiError, ErrorBody, Result};
use crate::http::{Body, Operation, Output};
use crate::records::{Destination, encoding_budget};
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;

/// Bounds the results, which are kept until the last record is acknowledged.
const MAX_ENTRIES: usize = 1000;
const MAX_ID_BYTES: usize = 80;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BatchRequest {
    /// 1 to 1,000 records.
    entries: Vec<BatchEntry>,
}

/// Repeats the fields of a stream's record, because `flatten` cannot reject unknown fields.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BatchEntry {
    /// 1 to 80 letters, digits, hyphens and underscores. It must be unique in the batch.
    id: String,
    partition_id: Option<i32>,
    headers: Option<Vec<RecordHeader>>,
    key: Option<RecordData>,
    value: Option<RecordData>,
    /// In RFC 3339 format. The default is the current time.
    #[schemars(extend("format" = "date-time"))]
    timestamp: Option<String>,
}

#[derive(Default, Serialize, JsonSchema)]
pub struct BatchResponse {
    successes: Vec<EntryResult<WrittenRecord>>,
    failures: Vec<EntryResult<ErrorBody>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}Entry")]
struct EntryResult<T> {
    id: String,
    #[serde(flatten)]
    result: T,
}

impl IntoResponse for BatchResponse {
    fn into_response(self) -> Response {
        (StatusCode::MULTI_STATUS, Json(self)).into_response()
    }
}

impl Output for BatchResponse {
    fn describe(operation: &mut Operation) {
        operation.response::<BatchResponse>("207", &["application/json"]);
    }
}

impl BatchRequest {
    fn validate(&self) -> Result<()> {
        if !(1..=MAX_ENTRIES).contains(&self.entries.len()) {
            let problem = format!("expected 1 to {MAX_ENTRIES} records");
            return Err(ApiError::invalid("entries", problem));
        }
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let mut ids = HashSet::new();
        for (index, BatchEntry { id, .. }) in self.entries.iter().enumerate() {
            let problem = if !(1..=MAX_ID_BYTES).contains(&id.len()) || !id.bytes().all(is_legal) {
                format!("expected 1 to {MAX_ID_BYTES} letters, digits, hyphens and underscores")
            } else if !ids.insert(id) {
                format!("an earlier entry has the id {id}")
            } else {
                continue;
            };
            return Err(ApiError::invalid(format!("entries[{index}].id"), problem));
        }
        Ok(())
    }
}

pub async fn produce(cluster: Cluster, Body(batch): Body<BatchRequest>) -> Result<BatchResponse> {
    batch.validate()?;
    let destination = Destination::open(cluster.caller, cluster.path.text("topic"))
        .await
        .map_err(super::renumber_missing_topic)?;
    let mut pending = Vec::new();
    let mut budget = encoding_budget(None, 0);
    for entry in batch.entries {
        let request = RecordRequest {
            partition_id: entry.partition_id,
            headers: entry.headers,
            encoded_headers: None,
            key: entry.key,
            value: entry.value,
            timestamp: entry.timestamp,
        };
        let bytes = request.payload_bytes();
        budget = encoding_budget(Some(&budget), bytes);
        let job = move || request.with_encoded_headers();
        let request = destination.caller.linear_work(bytes, job).await;
        let queued = send(&destination, request, &budget).await;
        pending.push((entry.id, queued.map_err(shorten)));
    }
    let mut response = BatchResponse::default();
    for (id, queued) in pending {
        let written = acknowledge(&destination, queued).await;
        match written.map_err(|error| error.body()) {
            Ok(result) => response.successes.push(EntryResult { id, result }),
            Err(result) => response.failures.push(EntryResult { id, result }),
        }
    }
    Ok(response)
}
