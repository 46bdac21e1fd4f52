//! Counts client connections and enforces the connection limits.
//!
//! A connection is *authenticating* until its TLS and SASL handshakes are complete. Such connections
//! have their own limit and do not count against `max.connections`, so strangers cannot use up the
//! slots of real clients. At that limit, the address with the most of them loses its oldest.
//!
//! An established connection counts against its principal's allowance of the broker's limit and of
//! its listener's limit.

use super::throttle::ConnectionThrottle;
use millrace_config::BrokerConfig;
use millrace_limits::{AllowanceRule, Holder, Holdings, Ledger};
use millrace_security::ListenerSecurity;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The limit on authenticating connections, unless the open file limit allows only fewer.
const MAX_AUTHENTICATING: usize = 2048;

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
    /// The number of connections that tenants share if `max.connections` is not set.
    pub max_by_memory: usize,
    pub open: OpenConnections,
    pub throttle: ConnectionThrottle,
}

/// Returns how many client connections an open file limit allows. The rest of the limit is kept for
/// probes, other brokers and the log directories.
pub fn max_connections_for(max_files: Option<u64>) -> usize {
    let connections = max_files.map(|files| files - files / 4);
    connections.map_or(usize::MAX, |count| count.try_into().unwrap_or(usize::MAX))
}

#[derive(Debug, Default)]
pub struct OpenConnections(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    /// All connections, including the authenticating ones.
    by_address: HashMap<IpAddr, usize>,
    established: HashMap<u64, EstablishedConnection>,
    /// The established connections of each principal, in total and on each listener.
    by_principal: Holdings,
    by_listener: HashMap<Arc<str>, Holdings>,
    /// The tokens that close the authenticating connections, by [`Holder::address`], oldest first.
    authenticating: HashMap<Arc<str>, BTreeMap<u64, CancellationToken>>,
    /// Connections that have closed while one of their requests was still running.
    draining: Vec<EstablishedConnection>,
    next_id: u64,
}

#[derive(Debug)]
struct EstablishedConnection {
    principal: Arc<str>,
    listener: Arc<str>,
    aborted: CancellationToken,
    ended: CancellationToken,
}

impl OpenConnections {
    /// Aborts the established connections of a principal. Returns their number, and the
    /// [`ended`](ConnectionSlot::ended) tokens of all its connections that may have requests.
    pub(crate) fn abort(&self, principal: &str) -> (usize, Vec<CancellationToken>) {
        let counts = self.0.lock();
        let mut ended = Vec::new();
        for connection in counts.established.values().chain(&counts.draining) {
            if *connection.principal == *principal {
                connection.aborted.cancel();
                ended.push(connection.ended.clone());
            }
        }
        (counts.by_principal.held_by(principal), ended)
    }

    pub(crate) fn count_of(&self, principal: &str) -> usize {
        self.0.lock().by_principal.held_by(principal)
    }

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

    fn end_authentication(&mut self, address: &str, id: u64) -> Option<CancellationToken> {
        let connections = self.authenticating.get_mut(address)?;
        let closing = connections.remove(&id);
        if connections.is_empty() {
            self.authenticating.remove(address);
        }
        closing
    }

    fn evict(&mut self) -> Option<()> {
        let (address, connections) = self
            .authenticating
            .iter()
            .max_by_key(|(_, it)| (it.len(), std::cmp::Reverse(it.keys().next())))?;
        self.end_authentication(&address.clone(), *connections.keys().next()?)?
            .cancel();
        Some(())
    }
}

/// One admitted connection. Dropping it decrements the counts.
pub(super) struct ConnectionSlot {
    pub limits: Arc<ConnectionLimits>,
    address: IpAddr,
    id: u64,
    /// Once this is canceled, the connection closes without sending its pending responses.
    pub aborted: CancellationToken,
    /// Canceled once the connection has closed and none of its requests is still running.
    pub ended: CancellationToken,
}

impl ConnectionLimits {
    /// Returns the number of established connections from which tenants get their allowances.
    fn shared_capacity(&self, config: &BrokerConfig) -> usize {
        self.max_open.min(match config.max_connections {
            i32::MAX => self.max_by_memory,
            configured => usize::try_from(configured).unwrap_or(0),
        })
    }

    /// Authenticating connections do not count against `max_open`. This cap keeps them within the
    /// file descriptors that `max_open` leaves unused.
    fn max_authenticating(&self) -> usize {
        MAX_AUTHENTICATING.min(self.max_open / 8)
    }

    pub(crate) fn pools(&self, config: &BrokerConfig) -> [(&'static str, Ledger); 2] {
        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let counts = self.open.0.lock();
        let established = counts.by_principal.clone();
        let established = Ledger::with_holdings(self.shared_capacity(config), rule, established);
        let mut logins = Ledger::new(self.max_authenticating(), rule);
        for (address, connections) in &counts.authenticating {
            logins.add(address, connections.len());
        }
        [("connections", established), ("logins", logins)]
    }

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
            aborted: CancellationToken::new(),
            ended: CancellationToken::new(),
        })
    }
}

impl ConnectionSlot {
    /// Counts the connection as authenticating. `closing` is canceled if it has to make room.
    pub fn begin_authentication(&self, closing: CancellationToken) {
        let mut counts = self.limits.open.0.lock();
        if counts.authenticating() >= self.limits.max_authenticating() {
            counts.evict();
        }
        counts
            .authenticating
            .entry(Holder::address(self.address).name().clone())
            .or_default()
            .insert(self.id, closing);
    }

    /// Counts the connection as established, unless that exceeds a limit or the holder's allowance.
    pub fn establish(
        &self,
        config: &BrokerConfig,
        listener: &ListenerSecurity,
        holder: &Holder,
    ) -> Result<(), String> {
        let mut counts = self.limits.open.0.lock();
        counts.end_authentication(Holder::address(self.address).name(), self.id);

        let total = counts.established.len();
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

        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let capacity = self.limits.shared_capacity(config);
        if !holder.is_administrator()
            && let Err(exceeded) = counts.by_principal.check(rule, capacity, holder, 1)
        {
            return Err(format!(
                "{holder} already has {} connections, which is its allowance of {capacity} \
                 (max.connections, millrace.principal.allowance.percent)",
                exceeded.held
            ));
        }

        let open = counts.by_listener.entry(listener.name.clone()).or_default();
        if let Some(capacity) = listener.settings.max_connections
            && let Err(exceeded) = open.check(rule, capacity, holder, 1)
        {
            return Err(format!(
                "listener {} already has {} connections, and {holder} may have {} \
                 (max.connections, millrace.principal.allowance.percent)",
                listener.name,
                open.total(),
                exceeded.limit
            ));
        }

        open.add(holder.name(), 1);
        counts.by_principal.add(holder.name(), 1);
        let connection = EstablishedConnection {
            principal: holder.name().clone(),
            listener: listener.name.clone(),
            aborted: self.aborted.clone(),
            ended: self.ended.clone(),
        };
        counts.established.insert(self.id, connection);
        Ok(())
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut counts = self.limits.open.0.lock();
        counts.end_authentication(Holder::address(self.address).name(), self.id);
        if let Some(connection) = counts.established.remove(&self.id) {
            counts.by_principal.subtract(&connection.principal, 1);
            counts
                .by_listener
                .entry(connection.listener.clone())
                .or_default()
                .subtract(&connection.principal, 1);
            counts.draining.push(connection);
            counts
                .draining
                .retain(|closed| !closed.ended.is_cancelled());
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
#[path = "limits_tests.rs"]
mod tests;
