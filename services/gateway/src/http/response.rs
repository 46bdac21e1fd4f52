//! Charges the memory of a response to its caller until it has been written to the socket.
//!
//! A response already occupies memory while it waits for room, so the waiting ones have a pool of
//! their own, and a response that fits into neither pool is dropped. A client that reads slowly is
//! disconnected only if it keeps another response waiting.

use super::RequestContext;
use crate::Gateway;
use crate::error::{ApiError, Result};
use crate::pools::{self, UNRESERVED_BYTES};
use axum::body::{Body, HttpBody as _};
use axum::http::Method;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _};
use millrace_limits::Reservation;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a response may keep its memory while other responses wait for it, in addition to
/// the time for sending it at the minimum rate.
const SEND_GRACE_PERIOD: Duration = Duration::from_secs(3);
const MIN_BYTES_PER_SECOND: usize = 2 << 20;

/// Further time for a consumer instance's records. A client that is cut off gets the same records
/// again, so a slow one would otherwise make no progress.
const CONSUMED_GRACE_PERIOD: Duration = Duration::from_secs(20);

/// How long a response waits for memory. It outlasts both grace periods and the time for sending
/// the largest response, which is a batch of 32 MiB in base64.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(50);

/// A response extension for a body that the middleware must not charge: one that is static, is
/// forwarded from another replica, or already has a reservation from its handler.
#[derive(Clone)]
pub struct Uncharged;

/// The reservation for a response's body. A small body needs none.
#[derive(Default)]
pub struct ResponseMemory(Option<Arc<Reservation>>);

struct ChargedBytes {
    bytes: Bytes,
    _memory: ResponseMemory,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl ResponseMemory {
    /// Reserves memory for records that count as consumed once they are in the response.
    pub async fn reserve_consumed(
        gateway: &Gateway,
        context: &RequestContext,
        bytes: usize,
    ) -> Result<ResponseMemory> {
        ResponseMemory::reserve(gateway, context, bytes, CONSUMED_GRACE_PERIOD).await
    }

    async fn reserve(
        gateway: &Gateway,
        context: &RequestContext,
        bytes: usize,
        extra_time: Duration,
    ) -> Result<ResponseMemory> {
        if bytes <= UNRESERVED_BYTES {
            return Ok(ResponseMemory::default());
        }

        let pools = &gateway.pools;
        let holder = context.holder();
        let memory = Arc::new(
            match pools.responses.reserve(holder, bytes).now_or_never() {
                Some(memory) => memory,
                None => {
                    let _queued = pools::reserve(
                        &pools.queued_responses,
                        holder,
                        bytes,
                        "bytes of unread responses",
                    )?;
                    let memory =
                        tokio::time::timeout(QUEUE_TIMEOUT, pools.responses.reserve(holder, bytes));
                    memory.await.map_err(|_| {
                        ApiError::TooManyRequests("too many unread responses".into())
                    })?
                }
            },
        );

        // Close the connection of a slow reader if other responses are waiting for its memory.
        let watched = Arc::downgrade(&memory);
        let closed = context.connection.lease.closed.clone();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs((bytes / MIN_BYTES_PER_SECOND) as u64)).await;
            let deadline = Instant::now() + extra_time;
            while watched.strong_count() > 0 {
                tokio::time::sleep(SEND_GRACE_PERIOD).await;
                if Instant::now() >= deadline
                    && watched.upgrade().is_some_and(|memory| memory.has_waiters())
                {
                    return closed.cancel();
                }
            }
        });
        Ok(ResponseMemory(Some(memory)))
    }

    /// Returns the same bytes, which keep the reservation until they are dropped.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        match self.0 {
            Some(_) => Bytes::from_owner(ChargedBytes {
                bytes,
                _memory: self,
            }),
            None => bytes,
        }
    }
}

/// Charges a complete body, or each chunk of a stream. A stream ends if a chunk does not fit.
pub async fn charge(
    gateway: &Arc<Gateway>,
    context: &Arc<RequestContext>,
    method: &Method,
    response: Response,
) -> Response {
    if response.extensions().get::<Uncharged>().is_some() {
        return response;
    }
    let size = match response.body().size_hint().exact() {
        Some(size) if size as usize <= UNRESERVED_BYTES => return response,
        Some(size) => size as usize,
        None => return response.map(|body| charge_chunks(gateway.clone(), context.clone(), body)),
    };
    let status = response.status();
    let charged = async {
        let memory = ResponseMemory::reserve(gateway, context, size, Duration::ZERO).await?;
        let (parts, body) = response.into_parts();
        let bytes = axum::body::to_bytes(body, size)
            .await
            .map_err(|error| ApiError::Internal(error.to_string()))?;
        Ok::<_, ApiError>(Response::from_parts(parts, memory.attach(bytes).into()))
    };
    match charged.await {
        Ok(response) => response,
        Err(error) if method.is_safe() || !status.is_success() => error.into_response(),
        // Status 429 would tell the client that the request had no effect.
        Err(error) => {
            ApiError::Unavailable(format!("the request was executed, but there are {error}"))
                .into_response()
        }
    }
}

fn charge_chunks(gateway: Arc<Gateway>, context: Arc<RequestContext>, body: Body) -> Body {
    Body::from_stream(body.into_data_stream().then(move |chunk| {
        let gateway = gateway.clone();
        let context = context.clone();
        async move {
            let chunk = chunk?;
            let memory =
                ResponseMemory::reserve(&gateway, &context, chunk.len(), Duration::ZERO).await?;
            Ok::<_, axum::BoxError>(memory.attach(chunk))
        }
    }))
}
