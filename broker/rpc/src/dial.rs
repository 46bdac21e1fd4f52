//! Outbound connections: keeps one lane to one broker connected for as long as that broker is
//! known.

use backon::{BackoffBuilder as _, ExponentialBuilder};
use millrace_common::injected::{self, InjectedBug};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::net::{TcpStream, lookup_host};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::context::PeerContext;
use super::handshake::{self, HandshakeError};
use super::hello::{DialTarget, Hello};
use super::mac::FrameMac;
use super::peer::Peer;
use super::secure::{self, PeerStream};
use super::send::{CloseReason, send};
use super::settings::PeerAddress;
use super::{Lane, Refusal};

/// The time between any two connection attempts. It keeps a broker that starts in a large cluster
/// from running so many handshakes at once that they time out.
pub(super) const DIAL_INTERVAL: Duration = Duration::from_millis(1);
/// The time between any two attempts to reach brokers whose backoff is at its maximum. It bounds
/// the cost of a failed rack, for this broker and for the name servers.
pub(super) const SLOW_REDIAL_INTERVAL: Duration = Duration::from_millis(20);

const MAX_BACKOFF: Duration = Duration::from_millis(500);
/// Reconnect delays from 10 ms to one second. Jitter adds up to 100%, so that brokers do not
/// reconnect in lockstep.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(10))
    .with_max_delay(MAX_BACKOFF)
    .with_jitter()
    .without_max_times();
/// A connection that lasted this long resets the backoff.
const STABLE_CONNECTION_AGE: Duration = Duration::from_secs(1);

struct OutboundConnection {
    stream: PeerStream,
    hello: Hello,
    frame_mac: FrameMac,
}

pub(super) async fn dial_loop(
    context: Arc<PeerContext>,
    peer: Arc<Peer>,
    lane: Lane,
    mut addresses: watch::Receiver<Vec<PeerAddress>>,
    stop: CancellationToken,
) {
    let _dial_lock = peer.dial_locks[lane as usize].lock().await;
    let mut dialer = Dialer {
        context: &context,
        peer: &peer,
        lane,
        attempt: 0,
        address_states: Vec::new(),
    };
    let mut backoff = BACKOFF.build();

    loop {
        let to = addresses.borrow_and_update().clone();
        let connected = tokio::select! {
            // Boxed, so that the task does not keep the memory of a handshake while it is idle.
            connected = Box::pin(dialer.dial(&to)) => connected,
            () = stop.cancelled() => return,
        };
        let has_failed = connected.is_none();
        dialer.check_lanes(has_failed);

        if let Some(connected) = connected {
            let since = Instant::now();
            let ended = dialer.send(connected, &stop).await;
            if matches!(ended, CloseReason::Stopped) {
                return;
            }
            tracing::info!(broker = peer.id, ?lane, %ended, "outbound connection to broker closed");
            if since.elapsed() >= STABLE_CONNECTION_AGE {
                backoff = BACKOFF.build();
            }
        }

        tokio::select! {
            () = back_off(&context, backoff.next().unwrap_or_default()) => {}
            () = peer.redial[lane as usize].notified(), if has_failed => backoff = BACKOFF.build(),
            () = stop.cancelled() => return,
            changed = addresses.changed() => match changed {
                Ok(()) => backoff = BACKOFF.build(),
                // The broker was removed.
                Err(_) => return,
            },
        }
    }
}

async fn back_off(context: &PeerContext, delay: Duration) {
    tokio::time::sleep(delay).await;
    if delay >= MAX_BACKOFF {
        context.slow_redials.wait_for_turn().await;
    }
}

struct Dialer<'a> {
    context: &'a Arc<PeerContext>,
    peer: &'a Arc<Peer>,
    lane: Lane,
    /// Selects the secret to try. It only advances when the peer does not know the current one.
    attempt: usize,
    /// Per-address state, reset when any address connects.
    address_states: Vec<AddressState>,
}

#[derive(Clone, Default)]
struct AddressState {
    /// Whether to try plaintext next, because the peer closed the connection during the TLS
    /// handshake.
    use_plaintext: bool,
    last_error: String,
}

/// Returns the host that the certificate at `addresses[index]` is expected to name. An IP address
/// after a DNS name is the fallback for when that name does not resolve yet, as for a new pod, and
/// certificates rarely contain it.
fn certified_host(addresses: &[PeerAddress], index: usize) -> &str {
    let is_name = |address: &&PeerAddress| address.host.parse::<IpAddr>().is_err();
    let named = addresses[..=index].iter().rfind(is_name);
    &named.unwrap_or(&addresses[index]).host
}

impl Dialer<'_> {
    async fn send(&self, connected: OutboundConnection, stop: &CancellationToken) -> CloseReason {
        send(
            self.context,
            self.peer,
            self.lane,
            connected.stream,
            &connected.hello,
            connected.frame_mac,
            stop,
        )
        .await
    }

    /// Closes the other lane's connection if this lane keeps failing to connect.
    ///
    /// With only the urgent lane, the other broker would count this one as up, although no message
    /// of a partition reaches it. With only the bulk lane, its replicas would keep following the
    /// leaders here, although it tells clients that those partitions have no leader.
    fn check_lanes(&self, has_failed: bool) {
        let other = self.lane.other();
        let is_other_connected = self.peer.queue(other).instance().is_some();
        let mut failing_since = self.peer.failing_since[self.lane as usize].lock();
        if !has_failed || !is_other_connected {
            *failing_since = None;
            return;
        }

        let since = *failing_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= self.context.settings.lane_connect_timeout
            && !injected::is_active(InjectedBug::BulkFailureIgnored)
        {
            *failing_since = None;
            self.peer.other_lane_failed[other as usize].notify_waiters();
        }
    }

    /// Tries each address in order.
    async fn dial(&mut self, addresses: &[PeerAddress]) -> Option<OutboundConnection> {
        self.context.dials.wait_for_turn().await;
        self.address_states
            .resize(addresses.len(), AddressState::default());
        let mut is_refused = !addresses.is_empty();
        for (index, address) in addresses.iter().enumerate() {
            let use_plaintext = self.address_states[index].use_plaintext;
            let host = certified_host(addresses, index);
            let mut result = self.try_address(address, host, use_plaintext).await;
            // The certificate may name the IP address instead. If not, the first error is reported.
            if host != address.host && matches!(result, Err(HandshakeError::Tls(_))) {
                match self.try_address(address, &address.host, false).await {
                    Err(HandshakeError::Tls(_)) => {}
                    retried => result = retried,
                }
            }
            is_refused &= matches!(&result, Err(HandshakeError::Io(error))
                if error.kind() == io::ErrorKind::ConnectionRefused);
            match result {
                Ok(connected) => {
                    self.record_refusal(false);
                    // The next process at this address may run another release or have other
                    // settings.
                    self.address_states.clear();
                    return Some(connected);
                }
                Err(error) => self.record_failure(index, address, &error),
            }
        }
        self.record_refusal(is_refused);
        None
    }

    fn record_refusal(&self, is_refused: bool) {
        if self.lane == Lane::Urgent {
            let refuses = &self.peer.refuses_connections;
            refuses.store(is_refused, Ordering::Relaxed);
        }
    }

    async fn try_address(
        &self,
        to: &PeerAddress,
        certified_host: &str,
        use_plaintext: bool,
    ) -> Result<OutboundConnection, HandshakeError> {
        let time_limit = self.context.settings.idle_timeout;
        let resolved = timeout(time_limit, lookup_host((to.host.as_str(), to.port)))
            .await
            .map_err(|_| HandshakeError::TimedOut)?
            .map_err(HandshakeError::Io)?;
        let mut last =
            HandshakeError::Io(io::Error::other("the host name resolved to no addresses"));
        for address in resolved {
            match timeout(time_limit, TcpStream::connect(address)).await {
                Err(_) => last = HandshakeError::TimedOut,
                Ok(Err(error)) => last = HandshakeError::Io(error),
                Ok(Ok(stream)) => {
                    return timeout(
                        time_limit,
                        self.run_handshake(stream, certified_host, use_plaintext),
                    )
                    .await
                    .unwrap_or(Err(HandshakeError::TimedOut));
                }
            }
        }
        Err(last)
    }

    async fn run_handshake(
        &self,
        stream: TcpStream,
        host: &str,
        use_plaintext: bool,
    ) -> Result<OutboundConnection, HandshakeError> {
        stream.set_nodelay(true)?;
        // Detects a dead host through missing TCP acknowledgements, whenever there is data or a
        // keepalive to acknowledge.
        #[cfg(target_os = "linux")]
        {
            let time_limit = self.context.settings.idle_timeout.as_millis();
            let time_limit = u32::try_from(time_limit).unwrap_or(u32::MAX);
            rustix::net::sockopt::set_tcp_user_timeout(&stream, time_limit)
                .map_err(|error| HandshakeError::Io(error.into()))?;
        }

        let target = DialTarget {
            target_broker: self.peer.id,
            lane: self.lane,
        };
        let tls = self.context.settings.tls.as_ref();
        let mut stream = match tls.filter(|_| !use_plaintext) {
            Some(tls) => secure::dial(tls, stream, host).await?,
            None => PeerStream::Plain(stream),
        };

        let secrets = self.context.settings.secrets.current();
        let secret = secrets.at(self.attempt);
        let hello = self.context.hello_to(self.peer.id, Some(target));
        let binding = stream.binding()?;
        let (hello, frame_mac) = handshake::dial(&mut stream, binding, secret, &hello).await?;

        // An authenticated acceptor should already have rejected a mismatch. Check anyway, since
        // records are about to be sent to it.
        let is_expected_broker = hello.broker == self.peer.id
            && hello.cluster_id == self.context.settings.cluster_id
            && hello.instance != self.context.instance;
        if !is_expected_broker {
            return Err(HandshakeError::Rejected(Refusal::Other(format!(
                "unexpectedly reached broker {} of cluster {}",
                hello.broker, hello.cluster_id
            ))));
        }

        self.context
            .handler
            .check_recipient(hello.broker, &hello.broker_info)
            .map_err(HandshakeError::Rejected)?;
        Ok(OutboundConnection {
            stream,
            hello,
            frame_mac,
        })
    }

    /// Records a failed attempt. A repeated error for the same address is only logged at debug
    /// level.
    fn record_failure(&mut self, index: usize, address: &PeerAddress, error: &HandshakeError) {
        match error {
            HandshakeError::UnknownSecret => self.attempt += 1,
            HandshakeError::Rejected(refusal) => {
                self.context.handler.on_refused(self.peer.id, refusal)
            }
            _ => {}
        }

        let tls = self.context.settings.tls.as_ref();
        let allows_plaintext = tls.is_some_and(|tls| tls.allows_plaintext);
        let closed_during_tls = matches!(error, HandshakeError::ClosedDuringTls);
        let state = &mut self.address_states[index];
        state.use_plaintext = allows_plaintext && closed_during_tls;
        let broker = self.peer.id;
        let lane = self.lane;
        let reason = error.to_string();
        if reason == state.last_error {
            tracing::debug!(broker, ?lane, %address, error = reason, "cannot reach broker");
            return;
        }
        self.context.log_limited(|| {
            tracing::warn!(broker, ?lane, %address, error = reason, "cannot reach broker");
        });
        self.address_states[index].last_error = reason;
    }
}
