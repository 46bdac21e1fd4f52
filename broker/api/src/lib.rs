//! Kafka API handlers, one file per API, named after the request.
//!
//! `table.rs` lists the supported APIs and their authorization rules. [`serve`] decodes a request,
//! calls its handler and encodes the response. Sockets and logins are handled by [`net`].

mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod add_raft_voter;
mod alter;
mod alter_broker_states;
mod alter_client_quotas;
mod alter_configs;
mod alter_mirrors;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_share_group_offsets;
mod alter_topic_pin;
mod alter_user_scram_credentials;
mod api_error;
mod api_versions;
mod audit;
mod authorize;
mod broker;
mod config_rules;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod controller_listener;
mod create_acls;
mod create_delegation_token;
mod create_partitions;
mod create_topics;
mod delegation_tokens;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
mod delete_topics;
mod denied;
mod describe_acls;
mod describe_balancer;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_delegation_token;
mod describe_groups;
mod describe_log_dirs;
mod describe_mirrors;
mod describe_producers;
mod describe_quorum;
mod describe_share_group_offsets;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod disable_tiering;
mod elect_leaders;
mod end_txn;
mod expire_delegation_token;
mod fetch;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod groups;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_offsets_timestamps;
mod list_partition_reassignments;
mod list_transactions;
mod loggers;
mod memory;
mod metadata;
mod metadata_barrier;
mod metadata_changes;
mod mirror_append;
mod mirrors;
mod names;
pub mod net;
mod observe;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod pools;
mod produce;
mod push_telemetry;
mod raft_commands;
mod release_principal;
mod remove_raft_voter;
mod renew_delegation_token;
mod response_errors;
mod response_frame;
mod sasl_authenticate;
mod sasl_handshake;
mod share;
mod share_acknowledge;
mod share_fetch;
mod share_group_describe;
mod share_group_heartbeat;
mod streams_group_describe;
mod streams_group_heartbeat;
mod sync_group;
mod table;
mod throttle;
mod topics;
mod transactions;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod update_raft_voter;
mod voters;
mod work;
mod write_txn_markers;

pub use broker::{Broker, BrokerParts};
pub use controller_listener::SERVED_BY_CONTROLLERS;
pub use delegation_tokens::remove_expired_tokens;
pub use fetch::ReadAhead;
pub use memory::{MemoryPools, request_cost};
pub use produce::DeferredAppends;
pub use share::{ShareService, ShareStats, run_share_delivery};
pub use table::SERVED;
pub use throttle::{Mute, watch_quotas};

use bytes::Bytes;
use memory::RequestMemory;
use millrace_config::name_limits;
use millrace_limits::{Holder, Reservation};
use millrace_security::{Access, AuditLog, SaslSession};
use millrace_wire::frame::RequestHeader;
use millrace_wire::messages;
use millrace_wire::{ApiKey, CheckedRequest, ErrorCode, encode_response, encode_response_framing};
use parking_lot::Mutex;
use response_frame::{FramePart, ResponseFrame};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use table::dispatch;
use throttle::RequestThrottle;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Timeout for requests that do not specify one.
const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The client on the other end of a connection, with its per-connection state.
pub struct Caller {
    /// The name of the listener that accepted the connection.
    pub listener: Arc<str>,
    pub is_on_controller_listener: bool,
    pub address: SocketAddr,
    /// The client's principal, and what it may do.
    pub access: Access,
    pub audit: Arc<AuditLog>,
    /// The name of the address as a holder, if the client is anonymous.
    pub anonymous_name: Option<Arc<str>>,
    /// Present on a SASL listener.
    pub sasl: Option<tokio::sync::Mutex<SaslSession>>,
    /// Once this is canceled, the connection sends its pending responses and closes. The connection
    /// also cancels it when the client disconnects.
    pub closing: CancellationToken,
    /// Cancels the connection's `ended` token when this struct is dropped. The connection and every
    /// running request handler share the struct, so a release of the principal can wait for them.
    _ended: DropGuard,
    /// Pauses reading from the connection while the client is throttled.
    pub mute: Mute,
    /// True while a request of this connection waits for the request quota.
    pub waits_for_quota: tokio::sync::watch::Sender<bool>,
    /// Records prefetched for the client's next Fetch request.
    pub read_ahead: ReadAhead,
    /// Orders this connection's transactional appends.
    pub deferred_appends: DeferredAppends,
    /// Orders this connection's appends to partitions that are being created.
    early_batches: Mutex<produce::EarlyBatches>,
    /// The client's software name and version, once reported in ApiVersions (KIP-511).
    pub software: OnceLock<(String, String)>,
}

/// Per-request state passed to every handler.
pub struct RequestContext {
    pub broker: Arc<Broker>,
    pub caller: Arc<Caller>,
    api: ApiKey,
    pub version: i16,
    pub client_id: Option<messages::StrBytes>,
    received_at: Instant,
    /// See [`Caller::memory_holder`].
    memory_holder: Holder,
    memory: Mutex<RequestMemory>,
    waited_us: Arc<AtomicU64>,
    started: StartedFlag,
    /// Size of the request body in bytes.
    request_bytes: usize,
    throttle: RequestThrottle,
    executor: Arc<Mutex<work::Executor>>,
}

/// Set once a request has finished the work that must happen in request order, so that the
/// connection can start the next request. Only pipelined requests need to set it.
#[derive(Clone, Debug, Default)]
pub struct StartedFlag(Arc<AtomicBool>);

impl StartedFlag {
    pub fn is_started(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

impl RequestContext {
    fn mark_started(&self) {
        self.started.0.store(true, Ordering::Release);
    }

    /// Returns the time at which the client's request timeout expires.
    fn deadline(&self, timeout_ms: i32) -> Instant {
        let timeout = match u64::try_from(timeout_ms) {
            Ok(0) | Err(_) => DEFAULT_REQUEST_TIMEOUT,
            Ok(ms) => Duration::from_millis(ms),
        };
        self.received_at + timeout
    }

    /// Records time spent in a wait that the client requested, such as a long poll. This time does
    /// not count toward a request being slow.
    fn record_wait(&self, time: Duration) {
        let us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.waited_us.fetch_add(us, Ordering::Relaxed);
    }
}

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
    let observation = observe::RequestObservation::new(broker, caller, api, &header, body.len());
    let ctx = RequestContext {
        broker: broker.clone(),
        caller: caller.clone(),
        api,
        version,
        client_id: header.client_id,
        received_at: Instant::now(),
        memory_holder,
        memory: Mutex::new(RequestMemory::new(frame_memory)),
        waited_us: observation.waited_us(),
        started,
        request_bytes: body.len(),
        throttle: RequestThrottle::new(broker),
        executor: Arc::default(),
    };

    let start = move |ctx: RequestContext| match ctx.throttle.timer() {
        None => dispatch(ctx, correlation_id, body),
        Some(busy) => {
            let future = busy.measure(|| dispatch(ctx, correlation_id, body));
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

/// Converts an error to the value of a response's error code field.
fn code(error: ErrorCode) -> i16 {
    error.code()
}

/// Converts a string to the type used in responses, cutting it to the protocol's maximum length.
fn text(text: impl Into<String>) -> messages::StrBytes {
    let mut text = text.into();
    text.truncate(text.floor_char_boundary(i16::MAX as usize));
    messages::StrBytes::from_string(text)
}
