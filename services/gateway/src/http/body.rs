//! Reads a request's body within its caller's allowance of the memory.
//!
//! A body is charged as it arrives, so announcing one takes nothing from other clients, even if all
//! of them are the same principal. Bodies that wait for each other's memory would deadlock. A body
//! that no longer fits therefore waits once, for its whole remainder, in a second pool. It loses
//! that reservation if it arrives slowly while other bodies wait.

use super::{RequestContext, parse_json};
use crate::Gateway;
use crate::error::{ApiError, Result};
use crate::pools::{self, UNRESERVED_BYTES};
use axum::body::{BodyDataStream, HttpBody as _};
use axum::extract::Request;
use bytes::Bytes;
use futures_util::StreamExt as _;
use http_body_util::{BodyExt as _, Limited};
use millrace_limits::Reservation;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// While other bodies wait for its memory, a body must advance by this much in each interval.
const MIN_PROGRESS_BYTES: usize = 512 * 1024;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The most items and members in a body that is parsed completely, and the memory charged for each.
const MAX_JSON_ELEMENTS: usize = 100_000;
const ELEMENT_BYTES: usize = 192;

/// A body that is arriving.
struct Upload {
    chunks: BodyDataStream,
    bytes: Vec<u8>,
    limit: usize,
    deadline: Instant,
}

impl Upload {
    /// Appends a chunk. Returns false at the end of the body, or once it exceeds the limit.
    async fn advance(&mut self) -> Result<bool> {
        let chunk = timeout_at(self.deadline, self.chunks.next()).await;
        let Some(chunk) = chunk.map_err(|_| too_slow())? else {
            return Ok(false);
        };
        let chunk = chunk
            .map_err(|error| ApiError::BadRequest(format!("cannot read the body: {error}")))?;
        self.bytes.extend_from_slice(&chunk);
        Ok(self.bytes.len() <= self.limit)
    }

    /// Reads the remainder, which `memory` covers.
    async fn finish(&mut self, memory: &Reservation) -> Result<()> {
        self.deadline = Instant::now() + BODY_TIMEOUT;
        loop {
            let before = self.bytes.len();
            let check_at = Instant::now() + PROGRESS_INTERVAL;
            while let Ok(has_more) = timeout_at(check_at, self.advance()).await {
                if !has_more? {
                    return Ok(());
                }
            }
            if self.bytes.len() - before < MIN_PROGRESS_BYTES && memory.has_waiters() {
                return Err(too_slow());
            }
        }
    }
}

fn too_slow() -> ApiError {
    ApiError::RequestTimeout("the body did not arrive in time".into())
}

/// Reads a body of at most `limit` bytes. Its memory stays reserved until the response starts.
pub async fn read_body(request: Request, gateway: &Gateway, limit: usize) -> Result<Bytes> {
    let is_setting = limit == gateway.config.max_request_bytes;
    let name = if is_setting {
        "request.max.bytes"
    } else {
        "the limit"
    };
    let too_large = || ApiError::TooLarge(format!("the body exceeds {name} of {limit} bytes"));

    let size = request
        .body()
        .size_hint()
        .upper()
        .map_or(limit, |size| size as usize);
    if size > limit {
        // A client that is still sending would see a reset connection instead of the response.
        let discarded = Limited::new(request.into_body(), limit.saturating_mul(4));
        let mut discarded = discarded.into_data_stream();
        let discard = async { while let Some(Ok(_)) = discarded.next().await {} };
        let _ = timeout(BODY_TIMEOUT, discard).await;
        return Err(too_large());
    }

    let context = RequestContext::of(request.extensions())?;
    let pools = &gateway.pools;
    let holder = context.holder();
    let mut upload = Upload {
        chunks: request.into_body().into_data_stream(),
        bytes: Vec::new(),
        limit,
        deadline: Instant::now() + BODY_TIMEOUT,
    };

    // Reserve memory as the body arrives. If none is free, wait for the whole remainder at once.
    let mut memory = reserve_body(gateway, &context, 0)?;
    let mut covered = UNRESERVED_BYTES;
    while upload.advance().await? {
        let missing = upload.bytes.len().saturating_sub(covered);
        if memory.try_grow(missing).is_err() {
            let remainder = timeout(
                BODY_TIMEOUT,
                pools.queued_bodies.reserve(holder, size - covered),
            );
            let busy = |_| ApiError::TooManyRequests("too many large requests; retry later".into());
            let remainder = remainder.await.map_err(busy)?;
            upload.finish(&remainder).await?;
            context.body_memory.lock().push(remainder);
            break;
        }
        covered += missing;
    }

    if upload.bytes.len() > limit {
        return Err(too_large());
    }
    context.body_memory.lock().push(memory);
    Ok(upload.bytes.into())
}

/// Reserves memory for a part of a body, without waiting.
pub fn reserve_body(
    gateway: &Gateway,
    context: &RequestContext,
    bytes: usize,
) -> Result<Reservation> {
    let pool = &gateway.pools.request_bodies;
    let bytes = bytes.saturating_sub(UNRESERVED_BYTES);
    pools::reserve(pool, context.holder(), bytes, "bytes of request bodies")
}

/// Parses a whole body. The result can be a hundred times as large as the text, so its elements
/// are counted and charged first.
pub async fn parse_body<T: DeserializeOwned + Send + 'static>(
    gateway: &Gateway,
    context: &RequestContext,
    json: Bytes,
) -> Result<T> {
    let charge = |elements| {
        if elements > MAX_JSON_ELEMENTS {
            return Err(ApiError::TooLarge(format!(
                "the body has more than {MAX_JSON_ELEMENTS} JSON values"
            )));
        }
        let memory = reserve_body(gateway, context, elements * ELEMENT_BYTES)?;
        context.body_memory.lock().push(memory);
        Ok(())
    };
    if json.len() <= UNRESERVED_BYTES {
        return charge(count_elements(&json)).and_then(|()| parse_json(&json));
    }
    let work = &gateway.work;
    let holder = context.holder();
    let counted = json.clone();
    charge(work.run(holder, move || count_elements(&counted)).await.0)?;
    work.run(holder, move || parse_json(&json)).await.0
}

fn count_elements(json: &[u8]) -> usize {
    let mut bytes = json.iter();
    let mut is_in_string = false;
    let mut count = 0;
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}
