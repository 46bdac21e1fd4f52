//! Accepts client connections and enforces the connection limits.

use super::connection;
use super::throttle::{ConnectionThrottle, DelayedClosePermit};
use crate::{Broker, Caller};
use millrace_common::log_limiter::LogLimiter;
use millrace_common::metrics::ListenerCounters;
use millrace_config::BrokerConfig;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Backoff after `accept` fails, typically because file descriptors ran out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Client connections leave a quarter of the open file limit unused, up to this many files.
const MAX_RESERVED_FILES: u64 = 16_384;

/// Limits and counters shared by all of a broker's client connections.
#[derive(Debug)]
pub struct ConnectionLimits {
    /// `connections.max.idle.ms`
    pub idle: Duration,
    /// `socket.request.max.bytes`
    pub max_request_bytes: i32,
    /// `socket.listen.backlog.size`
    pub backlog: u32,
    /// The most connections that the open file limit allows. See [`max_connections_for`].
    pub max_open: usize,
    pub open: OpenConnections,
    pub throttle: ConnectionThrottle,
}

/// Returns how many client connections an open file limit allows. The rest of the limit is kept for
/// probes, other brokers and the log directories.
pub fn max_connections_for(max_files: Option<u64>) -> usize {
    let connections = max_files.map(|files| files - (files / 4).min(MAX_RESERVED_FILES));
    connections.map_or(usize::MAX, |count| count.try_into().unwrap_or(usize::MAX))
}

/// The number of open connections per IP address.
#[derive(Debug, Default)]
pub struct OpenConnections(Mutex<HashMap<IpAddr, usize>>);

/// One admitted connection. Dropping it decrements the count.
struct ConnectionSlot {
    limits: Arc<ConnectionLimits>,
    address: IpAddr,
}

impl OpenConnections {
    pub fn count(&self) -> usize {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .values()
            .sum()
    }
}

impl ConnectionLimits {
    fn admit(
        self: &Arc<ConnectionLimits>,
        config: &BrokerConfig,
        address: IpAddr,
    ) -> Result<ConnectionSlot, String> {
        let count = |limit: i32| usize::try_from(limit).unwrap_or(0);
        let mut open = self.open.0.lock().unwrap_or_else(PoisonError::into_inner);
        let total: usize = open.values().sum();
        if total >= count(config.max_connections) {
            return Err(format!(
                "the broker already has {total} connections (max.connections)"
            ));
        }
        if total >= self.max_open {
            return Err(format!(
                "the broker already has {total} connections (open file limit, ulimit -n)"
            ));
        }
        let max = usize::try_from(config.max_connections_from(address)).unwrap_or(0);
        let address_count = open.entry(address).or_default();
        if *address_count >= max {
            let reason = format!(
                "the address already has {address_count} connections (max.connections.per.ip)"
            );
            if *address_count == 0 {
                open.remove(&address);
            }
            return Err(reason);
        }
        *address_count += 1;
        Ok(ConnectionSlot {
            limits: self.clone(),
            address,
        })
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut open = self
            .limits
            .open
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = open.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.address);
            }
        }
    }
}

/// A client port that is bound but does not listen yet. Connections to it are refused, so clients
/// try another broker instead of waiting for this one to start.
pub struct ReservedPort {
    socket: TcpSocket,
    pub address: SocketAddr,
}

impl ReservedPort {
    /// With port 0, the operating system picks the port.
    pub fn bind(address: SocketAddr) -> io::Result<ReservedPort> {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        // Linux lets sockets that do not listen share a port if all of them have SO_REUSEADDR, so
        // use it only if needed, as after a restart that left connections in TIME_WAIT.
        if socket.bind(address).is_err() {
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
        }
        let address = socket.local_addr()?;
        Ok(ReservedPort { socket, address })
    }

    pub fn listen(self, name: &str, backlog: u32) -> io::Result<BoundListener> {
        // Connections inherit this, so that they do not block the port after a restart.
        self.socket.set_reuseaddr(true)?;
        Ok(BoundListener {
            listener: self.socket.listen(backlog)?,
            name: name.into(),
            address: self.address,
        })
    }
}

/// A listening client port. Clients may already be waiting in its backlog.
pub struct BoundListener {
    listener: TcpListener,
    name: Arc<str>,
    pub address: SocketAddr,
}

impl BoundListener {
    /// Accepts connections until `stop` is canceled, which also closes them. Connection tasks are
    /// spawned on `tasks`.
    pub async fn serve(
        self,
        broker: Arc<Broker>,
        limits: Arc<ConnectionLimits>,
        stop: CancellationToken,
        tasks: TaskTracker,
    ) {
        let log_limiter = Arc::new(LogLimiter::default());
        let counters = broker.metrics.connections.listener(&self.name);
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => return,
                accepted = self.listener.accept() => accepted,
            };
            let (socket, address) = match accepted {
                Ok((socket, address)) => {
                    // Convert IPv4-mapped addresses from a dual-stack socket to plain IPv4.
                    let ip = address.ip().to_canonical();
                    (socket, SocketAddr::new(ip, address.port()))
                }
                Err(error) => {
                    log_limited(
                        &log_limiter,
                        |more| tracing::error!(listener = &*self.name, %error, more, "failed to accept a connection"),
                    );
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            let wait = limits.throttle.accept_delay(&broker);
            if !wait.is_zero() {
                counters.delayed.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(
                    %address,
                    ms = wait.as_millis() as u64,
                    "broker connection rate exceeded; delaying accept"
                );
                tokio::select! {
                    () = stop.cancelled() => return,
                    () = tokio::time::sleep(wait) => {}
                }
            }
            if let Some(delay) = limits.throttle.close_delay(&broker, address.ip()) {
                counters.delayed.fetch_add(1, Ordering::Relaxed);
                let ms = delay.as_millis() as u64;
                tracing::debug!(
                    %address,
                    ms,
                    "per-IP connection rate exceeded; closing connection"
                );
                if let Some(permit) = limits.throttle.try_acquire() {
                    tasks.spawn(close_after(socket, delay, permit, stop.clone()));
                }
                continue;
            }
            match limits.admit(&broker.config(), address.ip()) {
                Err(reason) => {
                    counters.rejected.fetch_add(1, Ordering::Relaxed);
                    log_limited(
                        &log_limiter,
                        |more| tracing::warn!(%address, reason, more, "connection rejected"),
                    );
                }
                Ok(slot) => {
                    counters.accepted.fetch_add(1, Ordering::Relaxed);
                    let caller = Arc::new(Caller {
                        listener: self.name.clone(),
                        address,
                        mute: Default::default(),
                        read_ahead: Default::default(),
                        deferred_appends: Default::default(),
                        software: Default::default(),
                    });
                    let served = serve_connection(
                        socket,
                        broker.clone(),
                        caller,
                        slot,
                        counters.clone(),
                        log_limiter.clone(),
                        stop.clone(),
                    );
                    tasks.spawn(served);
                }
            }
        }
    }
}

/// Closes a connection after `delay`, so that the client does not reconnect immediately.
async fn close_after(
    socket: TcpStream,
    delay: Duration,
    permit: DelayedClosePermit,
    stop: CancellationToken,
) {
    tokio::select! {
        () = stop.cancelled() => {}
        () = tokio::time::sleep(delay) => {}
    }
    drop((socket, permit));
}

async fn serve_connection(
    socket: TcpStream,
    broker: Arc<Broker>,
    caller: Arc<Caller>,
    slot: ConnectionSlot,
    counters: Arc<ListenerCounters>,
    log_limiter: Arc<LogLimiter>,
    stop: CancellationToken,
) {
    let address = caller.address;
    let limits = slot.limits.clone();
    if let Some(reason) = connection::serve(socket, broker, caller, limits, stop).await {
        counters.aborted.fetch_add(1, Ordering::Relaxed);
        log_limited(
            &log_limiter,
            |more| tracing::warn!(%address, reason, more, "connection closed"),
        );
    }
    drop(slot);
}

/// Logs a line if the rate limit allows it. `line` receives the number of similar lines suppressed
/// before it.
fn log_limited(log_limiter: &LogLimiter, line: impl FnOnce(u64)) {
    if let Some(more) = log_limiter.try_acquire() {
        line(more);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_config::ConfigSources;

    fn config() -> BrokerConfig {
        let sources = ConfigSources {
            overrides: [
                "node.id=1",
                "listeners=PLAINTEXT://localhost:0",
                "log.dirs=/nowhere",
                "max.connections=3",
                "max.connections.per.ip=2",
                "max.connections.per.ip.overrides=10.0.0.9:0",
            ]
            .map(str::to_owned)
            .into(),
            ..ConfigSources::default()
        };
        BrokerConfig::load(&sources).unwrap().config
    }

    fn limits() -> Arc<ConnectionLimits> {
        Arc::new(ConnectionLimits {
            max_open: usize::MAX,
            idle: Duration::from_secs(1),
            max_request_bytes: 1,
            backlog: 1,
            open: OpenConnections::default(),
            throttle: ConnectionThrottle::default(),
        })
    }

    fn address(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    #[test]
    fn connections_are_limited_in_total_and_per_address() {
        let (limits, config) = (limits(), config());
        let admit = |last: u8| limits.admit(&config, address(last));
        let first = admit(1).unwrap();
        let _second = admit(1).unwrap();
        assert!(admit(1).err().unwrap().contains("per.ip"));
        let _third = admit(2).unwrap();
        assert!(admit(3).err().unwrap().contains("(max.connections)"));
        drop(first);
        assert!(admit(9).is_err(), "this address has an override of 0");
        let _again = admit(1).unwrap();
        assert_eq!(limits.open.count(), 3);
    }
}
