//! State shared by all of this broker's peer connections.

use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::detector::FailureDetector;
use super::dial::{DIAL_INTERVAL, SLOW_REDIAL_INTERVAL};
use super::hello::{DialTarget, Hello, MAX_BROKER_INFO_BYTES};
use super::log_dedup::LogDeduplicator;
use super::pacer::Pacer;
use super::peer::Peer;
use super::settings::PeerSettings;
use super::{BrokerId, MAX_BROKERS, PeerHandler};
use millrace_process::log_limiter::LogLimiter;

/// Maximum size of the handler's keepalive payload.
const MAX_KEEPALIVE_BYTES: usize = 64 << 10;

pub(super) struct PeerContext {
    pub(super) settings: PeerSettings,
    pub(super) handler: Arc<dyn PeerHandler>,
    pub(super) instance: u128,
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
    /// No other lock is taken, and the handler is not called, while this lock is held.
    pub(super) detector: Mutex<FailureDetector>,
    /// Wakes the monitor task, which does not tick while no broker is connected.
    pub(super) link_changed: Notify,
    pub(super) dials: Pacer,
    pub(super) slow_redials: Pacer,
    /// Takes the connections of Kafka clients, once this node serves them.
    pub(super) clients: Mutex<Option<mpsc::Sender<TcpStream>>>,
    peers: RwLock<BTreeMap<BrokerId, Arc<Peer>>>,
    log_limiter: LogLimiter,
    /// Deduplicates log lines about failed inbound handshakes.
    pub(super) logged_errors: LogDeduplicator,
    serials: AtomicU64,
    started: Instant,
}

impl std::fmt::Debug for PeerContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerContext")
            .field("broker", &self.settings.broker)
            .finish_non_exhaustive()
    }
}

impl PeerContext {
    pub(super) fn new(
        settings: PeerSettings,
        handler: Arc<dyn PeerHandler>,
        stop: CancellationToken,
        tasks: TaskTracker,
    ) -> PeerContext {
        let detector = FailureDetector::new(settings.broker, settings.timeout_ticks());
        PeerContext {
            settings,
            handler,
            instance: uuid::Uuid::new_v4().as_u128(),
            stop,
            tasks,
            detector: Mutex::new(detector),
            link_changed: Notify::new(),
            dials: Pacer::new(DIAL_INTERVAL),
            slow_redials: Pacer::new(SLOW_REDIAL_INTERVAL),
            clients: Mutex::default(),
            peers: RwLock::default(),
            log_limiter: LogLimiter::default(),
            logged_errors: LogDeduplicator::default(),
            serials: AtomicU64::new(1),
            started: Instant::now(),
        }
    }

    pub(super) fn peer(&self, broker: BrokerId) -> Option<Arc<Peer>> {
        let peers = self.peers.read();
        peers.get(&broker).cloned()
    }

    pub(super) fn peers(&self) -> Vec<Arc<Peer>> {
        let peers = self.peers.read();
        peers.values().cloned().collect()
    }

    /// Returns the state for a broker, creating it if needed. Returns `None` if there are too many
    /// brokers.
    pub(super) fn get_or_add_peer(&self, broker: BrokerId) -> Option<Arc<Peer>> {
        if let Some(peer) = self.peer(broker) {
            return Some(peer);
        }
        let mut peers = self.peers.write();
        if peers.len() >= MAX_BROKERS && !peers.contains_key(&broker) {
            return None;
        }
        let new = || Arc::new(Peer::new(broker, &self.settings));
        Some(peers.entry(broker).or_insert_with(new).clone())
    }

    /// Returns the hosts at which a broker is known to be reachable.
    pub(super) fn hosts(&self, broker: BrokerId) -> Vec<String> {
        let Some(peer) = self.peer(broker) else {
            return Vec::new();
        };
        let dialing = peer.dialer.lock();
        dialing
            .iter()
            .flat_map(|it| it.addresses.borrow().clone())
            .map(|address| address.host)
            .collect()
    }

    /// Returns the hello of a discovery probe, and of its response.
    pub(super) fn hello(&self) -> Hello {
        self.hello_with(self.handler.broker_info(None), None)
    }

    pub(super) fn hello_to(&self, broker: BrokerId, target: Option<DialTarget>) -> Hello {
        self.hello_with(self.handler.broker_info(Some(broker)), target)
    }

    fn hello_with(&self, broker_info: Bytes, target: Option<DialTarget>) -> Hello {
        Hello {
            cluster_id: self.settings.cluster_id.clone(),
            broker: self.settings.broker,
            instance: self.instance,
            broker_info: self.bounded(broker_info, MAX_BROKER_INFO_BYTES, "description"),
            advertised_address: self.settings.advertised_address.clone(),
            target,
        }
    }

    pub(super) fn keepalive_payload(&self) -> Bytes {
        let payload = self.handler.keepalive_payload();
        self.bounded(payload, MAX_KEEPALIVE_BYTES, "keepalive")
    }

    /// Replaces an oversized payload with an empty one, so that the rest of the hello or keepalive
    /// is still sent.
    fn bounded(&self, bytes: Bytes, limit: usize, what: &str) -> Bytes {
        if bytes.len() <= limit {
            return bytes;
        }
        let bytes = bytes.len();
        self.log_limited(|| {
            tracing::error!(
                what,
                bytes,
                limit,
                "payload is too large to send to other brokers"
            )
        });
        Bytes::new()
    }

    /// Writes a log line subject to rate limiting. Used for lines that remote peers can trigger.
    pub(super) fn log_limited(&self, line: impl FnOnce()) {
        if let Some(suppressed) = self.log_limiter.try_acquire() {
            line();
            if suppressed > 0 {
                tracing::warn!(suppressed, "suppressed log lines about peer connections");
            }
        }
    }

    pub(super) fn next_serial(&self) -> u64 {
        self.serials.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the nanoseconds since startup, at least 1.
    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_nanos())
            .unwrap_or(u64::MAX)
            .max(1)
    }
}
