//! Counts client connections and enforces the connection limits.
//!
//! A connection is *authenticating* until its TLS and SASL handshakes are complete. Such connections
//! have their own limit and do not count against `max.connections`, so strangers cannot use up the
//! slots of real clients. At that limit, the address with the most of them loses its oldest.

use super::throttle::ConnectionThrottle;
use millrace_config::BrokerConfig;
use millrace_security::ListenerSecurity;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The limit on authenticating connections, unless the open file limit allows only fewer.
const MAX_AUTHENTICATING: usize = 2048;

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

#[derive(Debug, Default)]
pub struct OpenConnections(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    /// All connections, including the authenticating ones.
    by_address: HashMap<IpAddr, usize>,
    /// The established connections.
    by_listener: HashMap<Arc<str>, usize>,
    /// The tokens that close the authenticating connections, oldest first.
    authenticating: HashMap<IpAddr, BTreeMap<u64, CancellationToken>>,
    next_id: u64,
}

impl OpenConnections {
    pub fn count(&self) -> usize {
        self.0.lock().by_address.values().sum()
    }

    pub fn authenticating(&self) -> usize {
        self.0.lock().authenticating()
    }
}

impl Counts {
    fn authenticating(&self) -> usize {
        self.authenticating.values().map(BTreeMap::len).sum()
    }

    fn end_authentication(&mut self, address: IpAddr, id: u64) -> Option<CancellationToken> {
        let connections = self.authenticating.get_mut(&address)?;
        let closing = connections.remove(&id);
        if connections.is_empty() {
            self.authenticating.remove(&address);
        }
        closing
    }

    fn evict(&mut self) -> Option<()> {
        let (address, connections) = self
            .authenticating
            .iter()
            .max_by_key(|(_, it)| (it.len(), std::cmp::Reverse(it.keys().next())))?;
        self.end_authentication(*address, *connections.keys().next()?)?
            .cancel();
        Some(())
    }
}

/// One admitted connection. Dropping it decrements the counts.
pub(super) struct ConnectionSlot {
    pub limits: Arc<ConnectionLimits>,
    address: IpAddr,
    id: u64,
    /// Set once the connection is established.
    listener: Option<Arc<str>>,
}

impl ConnectionLimits {
    /// Admits a connection within the limit for its address.
    pub(super) fn admit(
        self: &Arc<Self>,
        config: &BrokerConfig,
        address: IpAddr,
    ) -> Result<ConnectionSlot, String> {
        let mut counts = self.open.0.lock();
        let open = counts.by_address.get(&address).copied().unwrap_or(0);
        if open >= usize::try_from(config.max_connections_from(address)).unwrap_or(0) {
            return Err(format!(
                "the address already has {open} connections (max.connections.per.ip)"
            ));
        }
        counts.by_address.insert(address, open + 1);
        counts.next_id += 1;
        Ok(ConnectionSlot {
            limits: self.clone(),
            address,
            id: counts.next_id,
            listener: None,
        })
    }
}

impl ConnectionSlot {
    /// Counts the connection as authenticating. `closing` is canceled if it has to make room.
    pub fn begin_authentication(&self, closing: CancellationToken) {
        let mut counts = self.limits.open.0.lock();
        // Authenticating connections do not count against `max_open`. This cap keeps them within
        // the file descriptors that `max_open` leaves unused.
        if counts.authenticating() >= MAX_AUTHENTICATING.min(self.limits.max_open / 8) {
            counts.evict();
        }
        counts
            .authenticating
            .entry(self.address)
            .or_default()
            .insert(self.id, closing);
    }

    /// Counts the connection as established, unless the broker or the listener is full.
    pub fn establish(
        &mut self,
        config: &BrokerConfig,
        listener: &ListenerSecurity,
    ) -> Result<(), String> {
        let mut counts = self.limits.open.0.lock();
        counts.end_authentication(self.address, self.id);
        let total: usize = counts.by_listener.values().sum();
        if total >= usize::try_from(config.max_connections).unwrap_or(0) {
            return Err(format!(
                "the broker already has {total} connections (max.connections)"
            ));
        }
        if total >= self.limits.max_open {
            return Err(format!(
                "the broker already has {total} connections (open file limit, ulimit -n)"
            ));
        }
        let open = counts.by_listener.entry(listener.name.clone()).or_default();
        if listener
            .settings
            .max_connections
            .is_some_and(|max| *open >= max)
        {
            return Err(format!(
                "listener {} already has {open} connections (max.connections)",
                listener.name
            ));
        }
        *open += 1;
        self.listener = Some(listener.name.clone());
        Ok(())
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut counts = self.limits.open.0.lock();
        counts.end_authentication(self.address, self.id);
        if let Some(open) = self
            .listener
            .as_ref()
            .and_then(|name| counts.by_listener.get_mut(name))
        {
            *open -= 1;
        }
        if let Some(open) = counts.by_address.get_mut(&self.address) {
            *open -= 1;
            if *open == 0 {
                counts.by_address.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_common::metrics::Metrics;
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
            max_open: 3 * 8,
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
        let listener = ListenerSecurity::load(&config, "PLAINTEXT", &Metrics::new(0)).unwrap();
        let authenticating = limits.admit(&config, address(4)).unwrap();
        authenticating.begin_authentication(CancellationToken::new());
        let admit = |last: u8| {
            let mut slot = limits.admit(&config, address(last))?;
            slot.establish(&config, &listener).map(|()| slot)
        };
        let first = admit(1).unwrap();
        let _second = admit(1).unwrap();
        assert!(admit(1).err().unwrap().contains("per.ip"));
        let _third = admit(2).unwrap();
        assert!(admit(3).err().unwrap().contains("(max.connections)"));
        drop(first);
        assert!(admit(9).is_err(), "this address has an override of 0");
        let _again = admit(1).unwrap();
        assert_eq!(limits.open.count(), 4);
    }

    #[test]
    fn address_with_the_most_handshakes_loses_its_oldest() {
        let limits = limits();
        let connections = (0..).zip([1, 2, 2, 3]).map(|(id, host)| {
            let address = address(host);
            let slot = ConnectionSlot {
                limits: limits.clone(),
                address,
                id,
                listener: None,
            };
            let closing = CancellationToken::new();
            slot.begin_authentication(closing.clone());
            (slot, closing)
        });
        let connections: Vec<_> = connections.collect();
        let closed: Vec<bool> = connections
            .iter()
            .map(|(_, closing)| closing.is_cancelled())
            .collect();
        assert_eq!(closed, [false, true, false, false]);
        drop(connections);
        assert_eq!(limits.open.authenticating(), 0);
    }
}
