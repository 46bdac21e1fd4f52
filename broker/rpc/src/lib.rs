//! Inter-broker communication: raft messages, keepalives, notifications and RPCs.
//!
//! Each broker dials every other broker that it knows. It sends only on the connections it dialed
//! and receives only on those it accepted. Connections are therefore one-way, and two brokers that
//! dial each other simultaneously need no tie-break. There are two connections to each broker,
//! called lanes, so that [`Lane::Bulk`] traffic never delays [`Lane::Urgent`] traffic.
//!
//! Connections stay open, but an idle one carries no keepalives and has no timer or read buffer.
//! `detector.rs` decides which brokers are monitored.
//!
//! # Wire protocol, version 1
//!
//! Integers are big-endian. A *part* is a `u32` length (at most 32 KiB) followed by that many
//! bytes.
//!
//! ```text
//!  dialer                                                        acceptor
//!    "MLRC", min u16, max u16, part: secret ID, nonce        ->
//!                                   <-   "MLRC", outcome u8, u16, u16, part: nonce
//!    part: hello, proof                                      ->
//!                                   <-   outcome u8, part: hello or reason, proof
//!    frame, frame, frame ...                                 ->  (nothing is sent back)
//! ```
//!
//! The magic bytes, the version range and the part lengths have the same layout in all versions.
//! The highest common version is used. If there is none, the acceptor responds with outcome 1 and
//! its own range, and closes the connection. The secret ID identifies the shared secret that the
//! dialer uses. An acceptor that does not have it responds with outcome 2, and the dialer tries its
//! other secret on the next attempt.
//!
//! A proof is an HMAC-SHA256, keyed with the secret, over a role label and the hash of *all*
//! preceding handshake bytes from both sides. It is therefore valid for only one connection, role
//! and transcript. Before the dialer has authenticated, the acceptor reveals only its versions, a
//! nonce, and whether it has that secret. Rejections (wrong cluster, wrong broker, ID in use) come
//! after the dialer's proof and carry a proof themselves. Their outcome names the [`Refusal`].
//!
//! To discover which broker is at an address, the dialer sends a hello without a target. The
//! acceptor identifies itself, and both sides close the connection (`probe.rs`).
//!
//! A frame consists of a `u32` length of the rest, a `u8` kind, the body, and a 16-byte MAC. The
//! MAC covers the frame and its sequence number on the connection, and its key is derived from the
//! secret and the whole handshake. A modified, duplicated, reordered or missing frame closes the
//! connection. Bodies are defined in `frame.rs`, and raft messages in `messages.rs`.
//!
//! With [`PeerTls`], all of this runs inside a mutually authenticated TLS 1.3 session
//! (`secure.rs`). The proofs are bound to that session, and the MAC is 16 zero bytes because TLS
//! already protects integrity. A broker must then both know the secret and present a certificate
//! for its host. The dialer offers the ALPN protocol `millrace-peers` (`clients.rs`).
//!
//! **Evolving the protocol:** a hello consists of tagged fields. Unknown fields are skipped, as are
//! any bytes after the nonces, so a release can add to either without a new version. A new frame
//! kind may only be sent to peers that declare it, by a hello field or by a new version. A new
//! layout needs a new version. A release must also support the version of its predecessor, for
//! rolling upgrades.
//!
//! # Guarantees
//!
//! - Frames on one lane arrive in order or not at all.
//! - Sending never blocks. Queues are bounded, and a frame is dropped and counted if its queue is
//!   full or there is no connection. Raft retransmits.
//! - A connection that accepts no data for `idle_timeout` is closed, and its queued frames are
//!   dropped. A broker that answers no ping for that long is down.
//! - If one lane cannot connect for `lane_connect_timeout`, the other one is closed too. So the
//!   receiver does not count a broker as up whose partitions' messages are lost, and does not
//!   follow leaders on a broker that it counts as down.
//! - Frames are accepted from at most one process per broker ID at a time.
//! - There is **no confidentiality** without TLS: records can be read from the network.
//!
//! Read next: `handshake.rs`, then `accept.rs` and `send.rs` (the two ends of a connection),
//! `peer.rs` (per-broker state), `detector.rs` (liveness) and `transport.rs` (the raft transport).
//! `typed.rs` shows how a higher crate defines a request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use raft::eraftpb::Message;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_tls::Certificates;

mod accept;
mod clients;
mod context;
mod cursor;
mod detector;
mod dial;
mod frame;
mod handshake;
pub mod hello;
pub mod json;
pub mod kinds;
mod log_dedup;
pub mod mac;
pub mod messages;
mod monitor;
mod pacer;
mod peer;
mod probe;
mod queue;
pub mod reader;
mod ring;
mod rpc;
mod secrets;
mod secure;
mod send;
mod settings;
mod stats;
mod transport;
mod typed;

#[cfg(test)]
mod tests;

pub use frame::FrameKind;
pub use probe::{ProbeResult, ProbedBroker};
pub use rpc::{RpcError, RpcResponder};
pub use secrets::{Secrets, SecretsError, SharedSecrets};
pub use settings::{PeerAddress, PeerSettings, PeerTls};
pub use stats::PeerStats;
pub use transport::PeerTransport;
pub use typed::{Body, Notification, RawBody, Request};

use context::PeerContext;
use frame::OutgoingFrame;
use peer::{DialerHandle, Peer};

/// A broker's `node.id`.
pub type BrokerId = i32;

/// Maximum number of brokers tracked, four times the largest planned cluster. Further brokers are
/// rejected.
const MAX_BROKERS: usize = 4096;

/// The protocol versions that this release supports.
const PROTOCOL_VERSIONS: VersionRange = VersionRange { min: 4, max: 4 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionRange {
    pub min: u16,
    pub max: u16,
}

impl VersionRange {
    fn contains(self, version: u16) -> bool {
        (self.min..=self.max).contains(&version)
    }

    fn highest_common(self, other: VersionRange) -> Option<u16> {
        let version = self.max.min(other.max);
        (self.contains(version) && other.contains(version)).then_some(version)
    }
}

impl std::fmt::Display for VersionRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} to {}", self.min, self.max)
    }
}

/// A traffic class. Each lane has its own connection, so bulk data never delays urgent messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Keepalives, the metadata quorum's raft messages, relayed terms, notifications and RPCs.
    Urgent,
    /// Partitions' raft messages and large RPC requests.
    Bulk,
}

impl Lane {
    const ALL: [Lane; 2] = [Lane::Urgent, Lane::Bulk];

    fn other(self) -> Lane {
        match self {
            Lane::Urgent => Lane::Bulk,
            Lane::Bulk => Lane::Urgent,
        }
    }

    fn code(self) -> u8 {
        match self {
            Lane::Urgent => 0,
            Lane::Bulk => 1,
        }
    }

    fn from_code(code: u8) -> Option<Lane> {
        Lane::ALL.into_iter().find(|lane| lane.code() == code)
    }
}

/// The reason for which an authenticated broker's connection is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Another process with the dialer's broker ID is connected.
    #[error("{0}")]
    DuplicateId(String),
    /// The dialer must not keep running.
    #[error("{0}")]
    MustStop(String),
    #[error("{0}")]
    Other(String),
}

/// Callbacks for incoming traffic and connection events. They must not block: they run on the async
/// runtime's threads or, when a message cannot be sent, on the sender's thread. `on_up` and
/// `on_down` alternate for each broker, but other callbacks may run before `on_up` or after
/// `on_down`.
pub trait PeerHandler: Send + Sync + 'static {
    /// Returns the opaque description of this broker that is sent in every handshake, at most 16
    /// KiB. The recipient `to` is unknown in a discovery probe.
    fn broker_info(&self, to: Option<BrokerId>) -> Bytes;
    /// Returns the kind and body of a notification that precedes the frames that were queued before
    /// this call. It is called for each write, and sent on each connection whenever it has changed.
    fn preamble(&self) -> Option<(u16, Bytes)> {
        None
    }
    /// Returns the payload of a keepalive, at most 64 KiB. It is polled at least once per keepalive
    /// interval. Each change is sent to all brokers, so it should change rarely.
    fn keepalive_payload(&self) -> Bytes;
    /// Decides whether an authenticated broker of this cluster may connect. An error is sent to
    /// that broker as the reason. `broker_info` is the description from its handshake.
    fn check_admission(&self, broker: BrokerId, broker_info: &Bytes) -> Result<(), Refusal>;
    /// Decides whether frames may be sent to a broker that has accepted a connection.
    fn check_recipient(&self, _broker: BrokerId, _broker_info: &Bytes) -> Result<(), Refusal> {
        Ok(())
    }
    /// Called when a broker has refused a connection from this one.
    fn on_refused(&self, _by: BrokerId, _refusal: &Refusal) {}
    /// Called when a second process was refused, because the ID of `broker` is in use.
    fn on_duplicate(&self, _broker: BrokerId) {}
    /// Called when a broker has dialed this one and reported its own addresses.
    fn on_discovered(&self, broker: BrokerId, addresses: Vec<PeerAddress>);
    /// Called when the urgent connections in both directions are live and lead to the same process.
    /// `broker_info` is the description from its handshake.
    fn on_up(&self, broker: BrokerId, broker_info: Bytes);
    /// Called when the broker's inbound urgent connection breaks or times out. It also times out
    /// if the outbound urgent connection cannot be reopened.
    fn on_down(&self, broker: BrokerId);
    /// Called when the outbound connection to a broker that stayed up is reestablished.
    /// Notifications sent in between were lost.
    fn on_reconnected(&self, broker: BrokerId);
    /// Delivers a broker's keepalive payload: after `on_up`, after it changes, and at other times.
    fn on_keepalive(&self, from: BrokerId, body: Bytes);
    /// Delivers raft messages. The sending broker is authenticated, but the handler must check that
    /// it hosts the replicas named in the messages.
    fn on_raft_messages(&self, from: BrokerId, messages: Vec<(RaftGroupId, Message)>);
    fn on_notification(&self, from: BrokerId, kind: u16, body: Bytes);
    fn on_request(&self, from: BrokerId, kind: u16, body: Bytes, responder: RpcResponder);
    /// Called when raft messages for a broker were dropped, at most once per second.
    fn on_unreachable(&self, to: BrokerId);
    /// Reports whether a `MsgSnapshot` was handed to the network.
    fn on_snapshot_sent(&self, group: RaftGroupId, peer: PeerId, delivered: bool);
}

/// The connections to all other brokers. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Peers {
    context: Arc<PeerContext>,
}

impl Peers {
    /// Starts accepting connections. Must be called within a Tokio runtime. All tasks stop when
    /// `stop` is cancelled.
    pub fn start(
        settings: PeerSettings,
        listeners: Vec<TcpListener>,
        handler: Arc<dyn PeerHandler>,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Peers {
        let context = Arc::new(PeerContext::new(settings, handler, stop, tasks.clone()));
        let monitoring = monitor::monitor_loop(context.clone());
        tasks.spawn(context.stop.clone().run_until_cancelled_owned(monitoring));
        let peers = Peers { context };
        peers.listen(listeners);
        peers
    }

    /// Accepts connections on additional listeners.
    pub fn listen(&self, listeners: Vec<TcpListener>) {
        for listener in listeners {
            let accepting = accept::accept_loop(self.context.clone(), listener);
            self.context.tasks.spawn(accepting);
        }
    }

    /// Starts handing over the connections that Kafka clients open to the inter-broker listener.
    /// They are neither read from nor authenticated.
    pub fn accept_clients(&self) -> mpsc::Receiver<TcpStream> {
        let (sender, receiver) = mpsc::channel(clients::MAX_WAITING);
        *self.context.clients.lock() = Some(sender);
        receiver
    }

    /// Sets the other brokers and their addresses. New brokers are dialed and removed brokers are
    /// disconnected. An address change keeps the current connection and applies to the next dial.
    /// This broker's own ID is skipped.
    pub fn set_addresses(&self, others: BTreeMap<BrokerId, Vec<PeerAddress>>) {
        for peer in self.context.peers() {
            let is_removed = !others.contains_key(&peer.id);
            if is_removed && let Some(dialing) = peer.dialer.lock().take() {
                dialing.stop.cancel();
                peer.close_inbound();
            }
        }
        for (broker, addresses) in others {
            self.set_addresses_of(broker, addresses);
        }
    }

    /// Like [`Peers::set_addresses`] for one broker, without affecting the others.
    pub fn set_addresses_of(&self, broker: BrokerId, addresses: Vec<PeerAddress>) {
        if broker == self.context.settings.broker {
            return;
        }
        match self.context.get_or_add_peer(broker) {
            Some(peer) => self.dial(&peer, addresses),
            None => self.context.log_limited(|| {
                tracing::error!(
                    broker,
                    "too many brokers are known; not connecting to this one"
                );
            }),
        }
    }

    fn dial(&self, peer: &Arc<Peer>, addresses: Vec<PeerAddress>) {
        let mut dialing = peer.dialer.lock();
        if let Some(dialing) = &*dialing {
            dialing.addresses.send_if_modified(|known| {
                let is_new = *known != addresses;
                *known = addresses;
                is_new
            });
            return;
        }
        let (sender, addresses) = watch::channel(addresses);
        let stop = self.context.stop.child_token();
        for lane in Lane::ALL {
            self.context.tasks.spawn(dial::dial_loop(
                self.context.clone(),
                peer.clone(),
                lane,
                addresses.clone(),
                stop.clone(),
            ));
        }
        *dialing = Some(DialerHandle {
            addresses: sender,
            stop,
        });
    }

    /// Discovers which brokers are at an address. Returns one result for each IP address that the
    /// name resolves to.
    pub async fn probe(&self, address: &PeerAddress) -> Vec<ProbeResult> {
        probe::probe(&self.context, address).await
    }

    /// Closes the connections from `broker` and discards their unread frames. The broker must pass
    /// [`PeerHandler::check_admission`] again.
    pub fn close_inbound(&self, broker: BrokerId) {
        if let Some(peer) = self.context.peer(broker) {
            peer.close_inbound();
        }
    }

    fn notify_raw(&self, to: BrokerId, kind: u16, body: Bytes) -> bool {
        let Some(peer) = self.context.peer(to) else {
            return false;
        };
        let frame = OutgoingFrame::notification(kind, &body);
        peer.queue(Lane::Urgent).push(frame, None).is_ok()
    }

    async fn request_on(
        &self,
        lane: Lane,
        to: BrokerId,
        kind: u16,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        let peer = self.context.peer(to).ok_or(RpcError::NotConnected)?;
        let limit = self.context.settings.max_frame_bytes;
        rpc::request(&peer, lane, kind, &body, limit, timeout).await
    }

    /// Returns whether urgent connections are live in both directions with the same process.
    pub fn is_up(&self, broker: BrokerId) -> bool {
        self.context.peer(broker).is_some_and(|peer| peer.is_up())
    }

    /// Returns for how long a frame from `broker` has been expected without arriving, in whole
    /// keepalive intervals. It is zero on an idle link and without a connection, and up to two
    /// intervals on a healthy link. Time for which this process did not run is not counted.
    pub fn silence(&self, broker: BrokerId) -> Duration {
        let ticks = self.context.detector.lock().silent_ticks(broker);
        self.context.settings.tick_interval() * ticks
    }

    /// Returns whether the bulk lane to `broker` has failed to connect for the idle timeout. The
    /// time counts from the first failure with a connected urgent lane, so that neither a broker
    /// that has just started nor a congested connection counts as broken.
    pub fn is_bulk_lane_broken(&self, broker: BrokerId) -> bool {
        self.context
            .peer(broker)
            .and_then(|peer| *peer.failing_since[Lane::Bulk as usize].lock())
            .is_some_and(|since| since.elapsed() >= self.context.settings.idle_timeout)
    }

    /// Returns whether the broker's host refused the last connection attempt. Unlike a timeout,
    /// this shows that the network works and that the broker's process is gone.
    pub fn refuses_connections(&self, broker: BrokerId) -> bool {
        let peer = self.context.peer(broker);
        peer.is_some_and(|peer| peer.refuses_connections.load(Ordering::Relaxed))
    }

    pub fn live_brokers(&self) -> Vec<BrokerId> {
        let mut peers = self.context.peers();
        peers.retain(|peer| peer.is_up());
        peers.iter().map(|peer| peer.id).collect()
    }

    /// Creates the raft transport for one worker.
    pub fn transport(&self, lane: Lane) -> PeerTransport {
        PeerTransport::new(self.context.clone(), lane)
    }

    /// Returns this broker's certificates if TLS is enabled.
    pub fn certificates(&self) -> Option<&Arc<Certificates>> {
        let tls = self.context.settings.tls.as_ref();
        tls.map(|tls| &tls.certificates)
    }

    pub fn stats(&self) -> Vec<PeerStats> {
        let peers = self.context.peers();
        peers.iter().map(|peer| peer.stats()).collect()
    }
}
