//! The steps that every request passes through, whatever its API. [`serve`] decodes a request,
//! calls its handler and encodes the response.
//!
//! | Concern | Modules |
//! |---|---|
//! | The supported APIs | `table`, and `controller_listener` for those that a controller serves |
//! | The state of a request and its connection | `context` |
//! | Authorization | `revocation`, `authorize`, the responses in `denied`, and the `audit` log |
//! | Limits | `memory`, `pools`, the quotas in `throttle`, and the threads in `work` |
//! | Reading and changing the cluster metadata | `metadata_barrier`, `metadata_changes` |
//! | Validation | `duplicates`, `topic_rules` |
//! | Responses and their metrics | `response_frame`, `response_errors`, `observe`, `activity` |

pub(crate) mod activity;
pub(crate) mod audit;
mod authorize;
pub(crate) mod context;
pub(crate) mod controller_listener;
pub(crate) mod denied;
pub(crate) mod duplicates;
pub(crate) mod memory;
pub(crate) mod metadata_barrier;
pub(crate) mod metadata_changes;
mod observe;
mod pools;
mod response_errors;
pub(crate) mod response_frame;
mod revocation;
mod stale_view;
pub(crate) mod table;
pub(crate) mod throttle;
mod topic_rules;
pub(crate) mod work;

use crate::handlers::clients::api_versions;
use crate::{Broker, text};
use bytes::Bytes;
use context::{Caller, RequestContext, StartedFlag};
use memory::{RequestMemory, request_cost};
use millrace_config::name_limits;
use millrace_limits::{Holder, Reservation};
use millrace_wire::frame::RequestHeader;
use millrace_wire::messages;
use millrace_wire::{ApiKey, CheckedRequest, encode_response, encode_response_framing};
use parking_lot::Mutex;
use response_frame::{FramePart, ResponseFrame};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use table::dispatch;
use throttle::RequestThrottle;
use tokio::time::Instant;

/// The result of an API handler.
pub(crate) enum Reply<R> {
    Response(R),
    /// A response whose records fields are all empty, and the contents of those fields in order.
    WithRecords(R, Vec<FramePart>),
    /// The client expects no response.
    NoResponse,
    /// Close the connection, for the given reason.
    Close(String),
}

/// What the connection must do after a request has been handled.
#[derive(Debug)]
pub enum RequestOutcome {
    Response {
        /// The complete response frame.
        frame: ResponseFrame,
        /// Memory reservations to release once the frame has been sent.
        reservations: Vec<Reservation>,
    },
    /// The client expects no response (acks=0).
    NoResponse,
    /// No response is possible, so the connection is closed, as Kafka does.
    Close(String),
}

pub type ResponseFuture = Pin<Box<dyn Future<Output = RequestOutcome> + Send>>;

/// Handles one request. For pipelined APIs, `started` is set once the next request on the same
/// connection may start. `frame_memory` is the reservation for `header` and `body`.
pub fn serve(
    broker: &Arc<Broker>,
    caller: &Arc<Caller>,
    mut header: RequestHeader,
    body: Bytes,
    memory_holder: Holder,
    frame_memory: Option<Reservation>,
    started: StartedFlag,
) -> ResponseFuture {
    let api = match ApiKey::try_from(header.api_key) {
        Ok(api) => api,
        Err(error) => return close(error.to_string()),
    };
    if caller.is_on_controller_listener
        && let Err(reason) = controller_listener::admit(broker, caller, api)
    {
        return close(reason);
    }

    let version = header.api_version;
    let correlation_id = header.correlation_id;
    if !api.versions().contains(&version) {
        return match api {
            // Only ApiVersions responds to unknown versions, because clients probe with the newest
            // version they know.
            ApiKey::ApiVersions => {
                let response = api_versions::unsupported();
                let outcome = match encode(api, 0, correlation_id, &response, Vec::new()) {
                    Ok(frame) => RequestOutcome::Response {
                        frame,
                        reservations: Vec::new(),
                    },
                    Err(reason) => RequestOutcome::Close(reason),
                };
                Box::pin(std::future::ready(outcome))
            }
            _ => close(format!("{api} version {version} is not supported")),
        };
    }

    // The client ID outlives the request, so it must not share memory with a large frame.
    header.client_id = header
        .client_id
        .map(|client_id| text(name_limits::CLIENT_ID.truncate(&client_id)));
    let client_id = header.client_id.as_deref().unwrap_or_default();
    let tracked_client = caller.tracked_client(broker, client_id, &memory_holder);

    let ctx = RequestContext {
        broker: broker.clone(),
        caller: caller.clone(),
        api,
        version,
        client_id: header.client_id,
        tracked_client,
        consumer_location: OnceLock::new(),
        received_at: Instant::now(),
        memory_holder,
        memory: Mutex::new(RequestMemory::new(frame_memory)),
        waited_us: Arc::default(),
        started,
        request_bytes: body.len(),
        throttle: RequestThrottle::new(broker),
        executor: Arc::default(),
    };
    let observation = observe::RequestObservation::new(&ctx);

    let start = move |ctx: RequestContext| match ctx.throttle.timer() {
        None => stale_view::guard(ctx, |ctx| dispatch(ctx, correlation_id, body)),
        Some(busy) => {
            let future =
                busy.measure(|| stale_view::guard(ctx, |ctx| dispatch(ctx, correlation_id, body)));
            throttle::timed(busy, future)
        }
    };
    observe::instrument(observation, work::schedule(ctx, start))
}

/// Returns whether requests of this API may be pipelined on a connection. Kafka handles one request
/// at a time. Only appends are slow enough to benefit, and they stay ordered on their own.
pub fn can_pipeline(api_key: i16) -> bool {
    api_key == ApiKey::Produce as i16 || api_key == ApiKey::MirrorAppend as i16
}

/// Validates a request, reserves the memory for handling it, and decodes it.
async fn admit_and_decode<R: messages::traits::Request>(
    ctx: &RequestContext,
    api: ApiKey,
    body: Bytes,
) -> Result<R, String> {
    ctx.offload_by_size().await;
    let checked = CheckedRequest::<R>::new(body, ctx.version).map_err(|error| error.to_string())?;
    let shape = *checked.shape();
    ctx.admit(api, &shape)
        .await
        .map_err(|error| error.to_string())?;
    ctx.offload_by_cost(request_cost(api, &shape)).await;
    checked.decode().map_err(|error| error.to_string())
}

/// Pairs an encoded response with the reservations that cover it.
async fn respond(
    ctx: &RequestContext,
    frame: Result<ResponseFrame, String>,
) -> Result<RequestOutcome, String> {
    let frame = frame?;
    let reservations = ctx
        .reservations_for(frame.remaining_bytes())
        .await
        .map_err(|error| error.to_string())?;

    if let Some(destination) = ctx.consumer_location.get() {
        let racks = &ctx.broker.metrics.racks;
        racks.count_fetch(*destination, frame.remaining_bytes());
    }
    Ok(RequestOutcome::Response {
        frame,
        reservations,
    })
}

fn encode<M: messages::traits::Encodable>(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    response: &M,
    records: Vec<FramePart>,
) -> Result<ResponseFrame, String> {
    let lengths = Vec::from_iter(records.iter().map(FramePart::remaining_bytes));
    let interleave = |framing: Vec<Bytes>| {
        let records = records
            .into_iter()
            .filter(|part| part.remaining_bytes() > 0)
            .chain([FramePart::default()]);
        framing
            .into_iter()
            .map(FramePart::Ready)
            .zip(records)
            .flat_map(<[FramePart; 2]>::from)
            .collect()
    };
    let frame = if lengths.is_empty() {
        encode_response(api, version, correlation_id, response).map(ResponseFrame::from)
    } else {
        encode_response_framing(api, version, correlation_id, response, &lengths).map(interleave)
    };
    frame.map_err(|error| {
        // A broker bug: the handler built a response that this version cannot represent.
        tracing::error!(%error, "failed to encode response");
        error.to_string()
    })
}

fn close(reason: String) -> ResponseFuture {
    Box::pin(std::future::ready(RequestOutcome::Close(reason)))
}
