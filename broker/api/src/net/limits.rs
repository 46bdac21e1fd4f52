//! Counts client connections and enforces the connection limits.
//!
//! A connection is *authenticating* until its TLS and SASL handshakes are complete. Such connections
//! have [their own limit](super::pending_logins) and do not count against `max.connections`, so
//! strangers cannot use up the slots of real clients.
//!
//! An established connection counts against its principal's allowance of the broker's limit, of
//! its listener's limit and of the file descriptors.

use super::pending_logins::{PendingLogin, PendingLogins};
use super::throttle::ConnectionThrottle;
use millrace_common::metrics::Limit;
use millrace_config::BrokerConfig;
use millrace_limits::{AllowanceRule, Holder, Holdings, Ledger};
use millrace_security::ListenerSecurity;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The most file descriptors that connections may use beyond those for established ones. Half of
/// them are for logins, so that an administrator can still log in. The other half are for logins
/// that have been told to make room, and have not closed yet.
const MAX_EXTRA_SOCKETS: usize = 2048;

/// A connection that a limit has refused.
#[derive(Debug)]
pub(super) struct Refusal {
    pub limit: Limit,
    pub reason: String,
}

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
    /// The most authenticating connections that the memory allows.
    pub max_logins: usize,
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
    /// All connections, including the authenticating ones, in total and by address.
    sockets: usize,
    by_address: HashMap<IpAddr, usize>,
    established: HashMap<u64, EstablishedConnection>,
    /// The established connections of each principal, in total and on each listener.
    by_principal: Holdings,
    by_listener: HashMap<Arc<str>, Holdings>,
    authenticating: PendingLogins,
    /// Connections that have closed, and may have a request that is still running.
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
            if *connection.principal == *principal && !connection.ended.is_cancelled() {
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
        self.0.lock().sockets
    }

    pub fn authenticating(&self) -> usize {
        self.0.lock().authenticating.count()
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
        match config.max_connections {
            i32::MAX => self.max_by_memory,
            configured => usize::try_from(configured).unwrap_or(0),
        }
    }

    fn extra_sockets(&self) -> usize {
        MAX_EXTRA_SOCKETS.min(self.max_open / 8)
    }

    /// Authenticating connections may use the file descriptors that established ones leave.
    fn max_authenticating(&self, counts: &Counts) -> usize {
        let unused = self.max_open.saturating_sub(counts.established.len());
        self.max_logins
            .min(unused.saturating_add(self.extra_sockets() / 2))
    }

    pub(crate) fn pools(&self, config: &BrokerConfig) -> [(&'static str, Ledger); 3] {
        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let counts = self.open.0.lock();
        let established =
            |capacity, rule| Ledger::with_holdings(capacity, rule, counts.by_principal.clone());
        let logins = counts.authenticating.holdings();
        let logins = Ledger::with_holdings(self.max_authenticating(&counts), rule, logins);
        [
            (
                Limit::Connections.label(),
                established(self.shared_capacity(config), rule),
            ),
            (
                Limit::OpenFiles.label(),
                established(self.max_open, AllowanceRule::FLEET),
            ),
            (Limit::Logins.label(), logins),
        ]
    }

    /// Admits a connection within the limits for its address and for all sockets.
    pub(super) fn admit(
        self: &Arc<Self>,
        config: &BrokerConfig,
        address: IpAddr,
    ) -> Result<ConnectionSlot, Refusal> {
        let mut counts = self.open.0.lock();
        let open = counts.by_address.get(&address).copied().unwrap_or(0);
        if open >= usize::try_from(config.max_connections_from(address)).unwrap_or(0) {
            return Err(Refusal {
                limit: Limit::AddressConnections,
                reason: format!("the address already has {open} connections"),
            });
        }
        if counts.sockets >= self.max_open.saturating_add(self.extra_sockets()) {
            return Err(Refusal {
                limit: Limit::OpenFiles,
                reason: format!("the broker already has {} connections", counts.sockets),
            });
        }

        counts.sockets += 1;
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
    /// Counts the connection as authenticating. `closing` is canceled if it has to make room later.
    pub fn begin_authentication(&self, closing: CancellationToken) {
        let address = Holder::address(self.address).name().clone();
        let mut counts = self.limits.open.0.lock();
        counts
            .authenticating
            .insert(self.id, PendingLogin { address, closing });
    }

    /// Closes a login if this new connection has brought them over their limit, and returns its
    /// address. A connection without a handshake does that by taking their file descriptors.
    pub fn make_room(&self) -> Option<Arc<str>> {
        let mut counts = self.limits.open.0.lock();
        if counts.authenticating.count() <= self.limits.max_authenticating(&counts) {
            return None;
        }
        counts.authenticating.make_room()
    }

    /// Counts the connection as established, unless that exceeds a limit or the holder's allowance.
    pub fn establish(
        &self,
        config: &BrokerConfig,
        listener: &ListenerSecurity,
        holder: &Holder,
    ) -> Result<(), Refusal> {
        let counts = &mut *self.limits.open.0.lock();
        counts.authenticating.remove(self.id);

        let check = |limit, open: &Holdings, rule, capacity| {
            open.check(rule, capacity, holder, 1)
                .map_err(|exceeded| Refusal {
                    limit,
                    reason: format!(
                        "{holder} has {} connections and may have {}, with {} of {capacity} in use",
                        exceeded.held,
                        exceeded.limit,
                        open.total()
                    ),
                })
        };
        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let all = &counts.by_principal;

        // Only an explicit max.connections applies to administrators.
        if !holder.is_administrator() || config.max_connections < i32::MAX {
            check(
                Limit::Connections,
                all,
                rule,
                self.limits.shared_capacity(config),
            )?;
        }
        check(
            Limit::OpenFiles,
            all,
            AllowanceRule::FLEET,
            self.limits.max_open,
        )?;
        let open = counts.by_listener.entry(listener.name.clone()).or_default();
        if let Some(capacity) = listener.settings.max_connections {
            check(Limit::ListenerConnections, open, rule, capacity)?;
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
        counts.authenticating.remove(self.id);
        if let Some(connection) = counts.established.remove(&self.id) {
            counts.by_principal.subtract(&connection.principal, 1);
            counts
                .by_listener
                .entry(connection.listener.clone())
                .or_default()
                .subtract(&connection.principal, 1);

            // Pruning only a full vector keeps the end of thousands of connections cheap.
            let draining = &mut counts.draining;
            if draining.len() == draining.capacity() {
                draining.retain(|closed| !closed.ended.is_cancelled());
                draining.reserve(draining.len());
            }
            draining.push(connection);
        }
        counts.sockets -= 1;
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
