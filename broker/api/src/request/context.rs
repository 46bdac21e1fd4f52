//! The state that a handler receives with a request. The other modules of this directory add
//! methods to [`RequestContext`], such as the checks of ACLs and the reservations of memory.

use super::memory::RequestMemory;
use super::throttle::{Mute, RequestThrottle};
use super::work::Executor;
use crate::Broker;
use crate::handlers::records::fetch::ReadAhead;
use crate::handlers::records::produce::{DeferredAppends, EarlyBatches};
use millrace_common::metrics::Destination;
use millrace_limits::Holder;
use millrace_quota::activity::{ClientConnection, TrackedClient};
use millrace_security::{Access, AuditLog, SaslSession};
use millrace_tls::ClientChain;
use millrace_wire::{ApiKey, messages};
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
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
    /// Present if the client has presented a certificate that can lose its validity.
    pub(crate) certificate: Option<ClientChain>,
    /// Present on a SASL listener.
    pub sasl: Option<tokio::sync::Mutex<SaslSession>>,
    /// Once this is canceled, the connection sends its pending responses and closes. The connection
    /// also cancels it when the client disconnects.
    pub closing: CancellationToken,
    /// Cancels the connection's `ended` token when this struct is dropped. The connection and every
    /// running request handler share the struct, so a release of the principal can wait for them.
    pub(crate) _ended: DropGuard,
    /// Pauses reading from the connection while the client is throttled.
    pub mute: Mute,
    /// True while a request of this connection waits for the request quota.
    pub waits_for_quota: tokio::sync::watch::Sender<bool>,
    /// Records prefetched for the client's next Fetch request.
    pub read_ahead: ReadAhead,
    /// Orders this connection's transactional appends.
    pub deferred_appends: DeferredAppends,
    /// Orders this connection's appends to partitions that are being created.
    pub(crate) early_batches: Mutex<EarlyBatches>,
    /// Slows this connection's appends down while sealing cannot keep up with them.
    pub(crate) backpressure: millrace_replica::Backpressure,
    /// The client's software name and version, once reported in ApiVersions (KIP-511).
    pub software: OnceLock<(String, String)>,
    /// When the client said that it can reach no other broker.
    pub(crate) last_resort_since: OnceLock<Instant>,
    /// The client under which the connection is listed.
    pub(crate) client: Mutex<Option<ClientConnection>>,
}

/// Per-request state passed to every handler.
pub struct RequestContext {
    pub broker: Arc<Broker>,
    pub caller: Arc<Caller>,
    pub(crate) api: ApiKey,
    pub version: i16,
    pub client_id: Option<messages::StrBytes>,
    /// `None` if there is no room to list the client.
    pub(crate) tracked_client: Option<Arc<TrackedClient>>,
    /// The location of the consumer. It is set only for requests that fetch records.
    pub(super) consumer_location: OnceLock<Destination>,
    pub(crate) received_at: Instant,
    /// See [`Caller::memory_holder`].
    pub(crate) memory_holder: Holder,
    pub(super) memory: Mutex<RequestMemory>,
    pub(super) waited_us: Arc<AtomicU64>,
    pub(super) started: StartedFlag,
    /// Size of the request body in bytes.
    pub(crate) request_bytes: usize,
    pub(super) throttle: RequestThrottle,
    pub(super) executor: Arc<Mutex<Executor>>,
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
    pub(crate) fn mark_started(&self) {
        self.started.0.store(true, Ordering::Release);
    }

    /// Returns the time at which the client's request timeout expires.
    pub(crate) fn deadline(&self, timeout_ms: i32) -> Instant {
        let timeout = match u64::try_from(timeout_ms) {
            Ok(0) | Err(_) => DEFAULT_REQUEST_TIMEOUT,
            Ok(ms) => Duration::from_millis(ms),
        };
        self.received_at + timeout
    }

    /// Records time spent in a wait that the client requested, such as a long poll. This time does
    /// not count toward a request being slow.
    pub(crate) fn record_wait(&self, time: Duration) {
        let us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.waited_us.fetch_add(us, Ordering::Relaxed);
    }
}
