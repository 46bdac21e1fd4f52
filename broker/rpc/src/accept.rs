//! Inbound connections: authenticates the dialing broker and dispatches its frames.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::context::PeerContext;
use super::cursor::DecodeError;
use super::frame::{self, FrameKind, OVERHEAD_BYTES, SilenceReport};
use super::handshake::{self, HandshakeError};
use super::hello::{DialTarget, Hello};
use super::mac::FrameMac;
use super::peer::{ConnectionConflict, InboundConnection, Peer, PeerCounters};
use super::reader::{FrameReader, IncomingFrame, ReadError};
use super::rpc::RpcResponder;
use super::secure::{self, PeerStream};
use super::settings::PeerAddress;
use super::{BrokerId, Lane, Refusal, clients, messages, monitor};

/// Maximum number of connections that have not authenticated yet. Further connections are closed
/// immediately, and a real broker will dial again.
const MAX_UNAUTHENTICATED: usize = 512;
/// Backoff after a failed accept, which usually means that file descriptors ran out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The reason for rejecting an authenticated broker. It is sent to that broker.
#[derive(Debug, thiserror::Error)]
enum ConnectionRejection {
    #[error(
        "cluster ID mismatch: the listening broker is in cluster {ours}, but broker {broker} is in \
         cluster {theirs}"
    )]
    WrongCluster {
        ours: String,
        theirs: String,
        broker: BrokerId,
    },
    #[error(
        "broker ID mismatch: expected broker {wanted} at this address, but found broker {ours}"
    )]
    WrongBroker { ours: BrokerId, wanted: BrokerId },
    #[error("broker ID {0} is in use by another connected process")]
    InUse(BrokerId),
    #[error("broker ID {0} is in use by another connected process, which is not responding")]
    InUseBySilentProcess(BrokerId),
    #[error("broker ID {0} is the listening broker's own ID")]
    OwnId(BrokerId),
    #[error("the listening broker already knows the maximum number of brokers")]
    TooManyBrokers,
    #[error("cannot authenticate as broker {broker}: {reason}")]
    Certificate { broker: BrokerId, reason: String },
    #[error("{0}")]
    NotAdmitted(Refusal),
}

impl ConnectionRejection {
    fn to_refusal(&self) -> Refusal {
        match self {
            ConnectionRejection::NotAdmitted(refusal) => refusal.clone(),
            ConnectionRejection::InUse(_) => Refusal::DuplicateId(self.to_string()),
            _ => Refusal::Other(self.to_string()),
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum AcceptError {
    #[error("{0}")]
    Handshake(#[from] HandshakeError),
    #[error("rejected: {0}")]
    Rejected(#[from] ConnectionRejection),
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("this broker is shutting down")]
    Stopped,
    #[error("the connection was only a discovery probe")]
    Probe,
    #[error("the connection was handed to the client listener")]
    Client,
}

pub(super) async fn accept_loop(context: Arc<PeerContext>, listener: TcpListener) {
    let unauthenticated = Arc::new(Semaphore::new(MAX_UNAUTHENTICATED));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = context.stop.cancelled() => return,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                context.log_limited(
                    || tracing::warn!(%error, "cannot accept an inter-broker connection"),
                );
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };

        let Ok(permit) = unauthenticated.clone().try_acquire_owned() else {
            context.log_limited(
                || tracing::warn!(%from, "too many unauthenticated inter-broker connections"),
            );
            continue;
        };

        let task_context = context.clone();
        context.tasks.spawn(async move {
            let result = establish(&task_context, stream).await;
            drop(permit);
            match result {
                Ok((connection, reader)) => serve_connection(connection, reader).await,
                Err(AcceptError::Stopped | AcceptError::Probe | AcceptError::Client) => {}
                // The dialer logs its own reason. Most likely it timed out while this broker was
                // starting.
                Err(AcceptError::Handshake(HandshakeError::Closed)) => {
                    tracing::debug!(%from, "inter-broker connection closed before authentication");
                }
                Err(error)
                    if task_context
                        .logged_errors
                        .should_log(format!("{} {error}", from.ip())) =>
                {
                    task_context.log_limited(|| {
                        tracing::warn!(%from, %error, "closing \
                         inter-broker connection after a failed handshake")
                    });
                }
                Err(error) => tracing::debug!(
                    %from,
                    %error,
                    "closing inter-broker connection after a failed handshake"
                ),
            }
        });
    }
}

/// An inbound connection registered with its `Peer`. Dropping it unregisters the connection.
struct InboundGuard {
    context: Arc<PeerContext>,
    peer: Arc<Peer>,
    lane: Lane,
    inbound: InboundConnection,
}

impl InboundGuard {
    /// Tells the failure detector that the broker is alive. Only the urgent lane counts.
    fn on_received(&self, wants_keepalive: bool) {
        if self.lane == Lane::Urgent {
            let mut detector = self.context.detector.lock();
            detector.on_received(self.peer.id, wants_keepalive);
        }
    }

    /// Answers a ping on an idle link. Call [`Self::on_received`] afterwards, so that the next tick
    /// corrects the payload if this answer overtakes a change to it.
    fn answer_ping(&self) {
        let context = &self.context;
        let broker = self.peer.id;
        let answer = context.detector.lock().immediate_answer(broker);
        if let Some(answer) = answer {
            monitor::perform(
                context,
                vec![(broker, answer)],
                &context.keepalive_payload(),
            );
        }
    }

    /// Waits until the failure detector times the broker out.
    async fn timed_out(&self) {
        loop {
            self.peer.timeout_due.notified().await;
            if self.context.detector.lock().is_timed_out(self.peer.id) {
                return;
            }
        }
    }
}

impl Drop for InboundGuard {
    fn drop(&mut self) {
        self.peer.remove_inbound(self.lane, self.inbound.serial);
        self.inbound.ended.cancel();
        if self.lane == Lane::Urgent {
            self.peer.report_liveness(&self.context);
        }
    }
}

type InboundReader = FrameReader<PeerStream>;

async fn establish(
    context: &Arc<PeerContext>,
    stream: TcpStream,
) -> Result<(InboundGuard, InboundReader), AcceptError> {
    tokio::select! {
        result = timeout(context.settings.idle_timeout, run_handshake(context, stream)) => {
            let (connection, stream, frame_mac) = result.unwrap_or(Err(HandshakeError::TimedOut.into()))?;
            let reader = FrameReader::new(stream, frame_mac, context.settings.max_frame_bytes);
            Ok((connection, reader))
        }
        () = context.stop.cancelled() => Err(AcceptError::Stopped),
    }
}

async fn run_handshake(
    context: &Arc<PeerContext>,
    stream: TcpStream,
) -> Result<(InboundGuard, PeerStream, FrameMac), AcceptError> {
    let client_queue = context.clients.lock().clone();
    if let Some(queue) = client_queue {
        let is_client = clients::is_client(&stream, context.settings.tls.is_some()).await;
        if is_client.map_err(HandshakeError::from)? {
            // Waiting for room would let clients use up the brokers' places for handshakes.
            let _ = queue.try_send(stream);
            return Err(AcceptError::Client);
        }
    }

    stream.set_nodelay(true)?;
    let from = stream.peer_addr().ok();
    let mut stream = match &context.settings.tls {
        Some(tls) => secure::accept(tls, stream).await?,
        None => PeerStream::Plain(stream),
    };

    let binding = stream.binding()?;
    let secrets = context.settings.secrets.current();
    let dialer = handshake::accept(&mut stream, binding, &secrets).await?;

    let checked = check_certificate(context, &stream, dialer.hello.broker)
        .and_then(|()| check_cluster(context, &dialer.hello));
    let admitted = match (checked, dialer.hello.target) {
        (Err(rejection), _) => Err(rejection),
        (Ok(()), Some(target)) => admit(context, &dialer.hello, target).await,
        (Ok(()), None) => {
            dialer.accept(&mut stream, &context.hello()).await?;
            return Err(AcceptError::Probe);
        }
    };

    match admitted {
        Ok(connection) => {
            connection.on_received(false);
            let addresses = addresses_of(&dialer.hello, from);
            let hello = context.hello_to(connection.peer.id, None);
            let frame_mac = dialer.accept(&mut stream, &hello).await?;
            if !addresses.is_empty() {
                context.handler.on_discovered(connection.peer.id, addresses);
            }
            if connection.lane == Lane::Urgent {
                connection.peer.report_liveness(context);
            }
            connection.peer.redial.iter().for_each(Notify::notify_one);
            Ok((connection, stream, frame_mac))
        }
        Err(rejection) => {
            dialer.reject(&mut stream, &rejection.to_refusal()).await?;
            Err(rejection.into())
        }
    }
}

/// Checks that the certificate is valid for the hosts of the claimed broker. The secret and the CA
/// are shared by many brokers, so they do not identify one.
fn check_certificate(
    context: &PeerContext,
    stream: &PeerStream,
    broker: BrokerId,
) -> Result<(), ConnectionRejection> {
    let (Some(tls), Some(chain)) = (&context.settings.tls, stream.peer_certificates()) else {
        return Ok(());
    };
    // On a SASL_SSL listener, only the shared secret authenticates the dialer.
    if tls.certificates.client_auth() == millrace_tls::ClientAuth::None {
        return Ok(());
    }
    let authorities = tls.certificates.authorities();
    authorities
        .check_broker(chain, &context.hosts(broker))
        .map_err(|error| ConnectionRejection::Certificate {
            broker,
            reason: millrace_tls::explain_certificate(&error),
        })
}

/// Returns the dialer's advertised address, followed by the connection's source IP address as a
/// fallback in case the name does not resolve here.
fn addresses_of(hello: &Hello, from: Option<SocketAddr>) -> Vec<PeerAddress> {
    let Some(advertised) = hello.advertised_address.clone() else {
        return Vec::new();
    };
    let observed = from
        .map(|from| PeerAddress {
            host: from.ip().to_canonical().to_string(),
            port: advertised.port,
        })
        .filter(|observed| *observed != advertised);
    std::iter::once(advertised).chain(observed).collect()
}

fn check_cluster(context: &PeerContext, hello: &Hello) -> Result<(), ConnectionRejection> {
    let ours = &context.settings.cluster_id;
    if hello.cluster_id == *ours {
        Ok(())
    } else {
        Err(ConnectionRejection::WrongCluster {
            ours: ours.clone(),
            theirs: hello.cluster_id.clone(),
            broker: hello.broker,
        })
    }
}

async fn admit(
    context: &Arc<PeerContext>,
    hello: &Hello,
    target: DialTarget,
) -> Result<InboundGuard, ConnectionRejection> {
    let ours = &context.settings;
    let DialTarget {
        target_broker,
        lane,
    } = target;
    if target_broker != ours.broker {
        return Err(ConnectionRejection::WrongBroker {
            ours: ours.broker,
            wanted: target_broker,
        });
    }
    if hello.broker == ours.broker {
        return Err(ConnectionRejection::OwnId(hello.broker));
    }
    context
        .handler
        .check_admission(hello.broker, &hello.broker_info)
        .map_err(ConnectionRejection::NotAdmitted)?;

    let peer = context
        .get_or_add_peer(hello.broker)
        .ok_or(ConnectionRejection::TooManyBrokers)?;
    let stop = CancellationToken::new();
    let inbound = InboundConnection::new(context.next_serial(), hello, stop);

    loop {
        match peer.add_inbound(lane, &inbound) {
            Ok(()) => {
                return Ok(InboundGuard {
                    context: context.clone(),
                    peer,
                    lane,
                    inbound,
                });
            }
            Err(ConnectionConflict::DuplicateId) => {
                // The other process may have vanished while its link was idle.
                context.detector.lock().on_activity(hello.broker);

                // A starved broker needs long to time the other process out. The new one must not
                // take that for a duplicate of its ID, and exit.
                if context.detector.lock().is_suspected(hello.broker) {
                    return Err(ConnectionRejection::InUseBySilentProcess(hello.broker));
                }

                context.handler.on_duplicate(hello.broker);
                return Err(ConnectionRejection::InUse(hello.broker));
            }
            // Close the old connection first, so that frames from the two never interleave.
            Err(ConnectionConflict::Older(older)) => {
                older.stop.cancel();
                older.ended.cancelled().await;
            }
        }
    }
}

async fn serve_connection(connection: InboundGuard, mut reader: InboundReader) {
    let broker = connection.peer.id;
    let lane = connection.lane;
    tokio::select! {
        // Reading precedes the timeout. The failure detector keeps ticking while this task's thread
        // is blocked or not scheduled, and the broker's frames may be waiting in the socket.
        biased;
        () = connection.inbound.stop.cancelled() => {}
        () = connection.context.stop.cancelled() => {}
        ended = read_frames(&connection, &mut reader) => match ended {
            Ok(()) => tracing::info!(broker, ?lane, "broker closed its connection"),
            Err(error) => connection.context.log_limited(|| {
                tracing::warn!(broker, ?lane, %error, "inbound connection from broker failed");
            }),
        },
        () = connection.timed_out(), if lane == Lane::Urgent => {
            let idle_timeout = connection.context.settings.idle_timeout;
            let error = format!("no ping was answered for {idle_timeout:?}");
            connection.context.log_limited(|| {
                tracing::warn!(broker, ?lane, error, "inbound connection from broker failed");
            });
        }
    }
}

async fn read_frames(
    connection: &InboundGuard,
    reader: &mut InboundReader,
) -> Result<(), ReadError> {
    // A ping may be waiting behind a large frame, so a partial frame is answered like a ping.
    while let Some(frame) = reader.next(|| connection.on_received(true)).await? {
        // Buffered frames are read without yielding, so the caller would notice this too late.
        if connection.inbound.stop.is_cancelled() {
            break;
        }
        let is_ping = frame.kind == FrameKind::Ping;
        if is_ping {
            connection.answer_ping();
        }
        connection.on_received(is_ping);
        let counters = &connection.peer.counters;
        PeerCounters::add(&counters.received_frames, 1);
        PeerCounters::add(
            &counters.received_bytes,
            (frame.body.len() + OVERHEAD_BYTES) as u64,
        );
        dispatch_frame(connection, &frame)?;
    }
    Ok(())
}

fn dispatch_frame(connection: &InboundGuard, frame: &IncomingFrame) -> Result<(), DecodeError> {
    let handler = &connection.context.handler;
    let from = connection.peer.id;
    let body = &frame.body;

    match frame.kind {
        FrameKind::Keepalive | FrameKind::Ping => {
            let (clocks, body) = frame::read_keepalive(body)?;
            if connection.lane == Lane::Urgent {
                connection
                    .peer
                    .record_keepalive(clocks, connection.context.now());
                handler.on_keepalive(from, body);
            }
        }
        FrameKind::SilenceReport => {
            let report = SilenceReport::read(body)?;
            let forwarded = connection.context.detector.lock().on_report(&report);
            monitor::perform(&connection.context, forwarded, &Bytes::new());
        }
        FrameKind::Raft => handler.on_raft_messages(from, messages::decode(body)?),
        FrameKind::Notification => {
            let (kind, body) = frame::read_notification(body)?;
            handler.on_notification(from, kind, body);
        }
        FrameKind::Request => {
            let (id, kind, body) = frame::read_request(body)?;
            let responder = RpcResponder {
                context: Arc::downgrade(&connection.context),
                to: from,
                instance: connection.inbound.instance,
                id,
            };
            handler.on_request(from, kind, body, responder);
        }
        FrameKind::Response => {
            let (id, body) = frame::read_response(body)?;
            let pending = &connection.peer.pending_requests;
            pending.complete(connection.inbound.instance, id, body);
        }
    }
    Ok(())
}
