//! The connection limit. A new connection is always admitted, and evicts the least recently used
//! connection of the holder that has the most. A client that opens many connections therefore loses
//! its own, and not those of the kubelet or of another user.
//!
//! A connection belongs to its address until it logs in, and then to its principal, because all
//! users may come through one proxy. Connections without a login are evicted first, unless they are
//! so few that a new one would have no time to log in.

use millrace_limits::{AllowanceRule, Holder, Holdings, Ledger};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// One of this many parts of the capacity is a holder's smallest allowance. It is also the room for
/// the connections without a login, and for those of an administrator.
const ROOM_DIVISOR: usize = 8;

/// A handle to the table of a server's open connections.
#[derive(Clone)]
pub struct OpenConnections(Arc<Mutex<Table>>);

struct Table {
    capacity: usize,
    rule: Option<AllowanceRule>,
    entries: HashMap<u64, Entry>,
    holdings: Holdings,
    /// A logical clock, which also supplies the keys of `entries`.
    clock: u64,
}

struct Entry {
    holder: Holder,
    is_logged_in: bool,
    used_at: u64,
    closed: CancellationToken,
}

/// A connection's place in the table. Dropping it frees the place.
pub struct ConnectionLease {
    table: OpenConnections,
    id: u64,
    /// Cancelled when the owner of the connection must close it.
    pub closed: CancellationToken,
}

impl OpenConnections {
    /// With a `rule`, a tenant above its allowance evicts its own connections before the table is
    /// full.
    pub fn new(capacity: usize, rule: Option<AllowanceRule>) -> OpenConnections {
        OpenConnections(Arc::new(Mutex::new(Table {
            capacity,
            rule,
            entries: HashMap::new(),
            holdings: Holdings::default(),
            clock: 0,
        })))
    }

    /// Adds a connection. If that exceeds a limit, closes another one.
    pub fn insert(&self, holder: &Holder, is_logged_in: bool) -> ConnectionLease {
        let mut table = self.0.lock();
        let closed = CancellationToken::new();
        let id = table.clock;
        table.insert(id, holder, is_logged_in, closed.clone());
        ConnectionLease {
            table: self.clone(),
            id,
            closed,
        }
    }

    /// Closes the connections of the holder `name`, except for `kept`.
    pub fn close_all(&self, name: &str, kept: Option<&ConnectionLease>) {
        let mut table = self.0.lock();
        let held = Vec::from_iter(table.held_by(name).map(|(id, _)| *id));
        for id in held
            .into_iter()
            .filter(|id| kept.is_none_or(|kept| kept.id != *id))
        {
            table.close(id);
        }
    }

    pub fn ledger(&self) -> Ledger {
        let table = self.0.lock();
        Ledger::with_holdings(
            table.capacity,
            table.rule.unwrap_or_default(),
            table.holdings.clone(),
        )
    }
}

impl Table {
    fn insert(&mut self, id: u64, holder: &Holder, is_logged_in: bool, closed: CancellationToken) {
        if let Some(evicted) = self.select_eviction(holder) {
            self.close(evicted);
        }
        self.clock += 1;
        self.holdings.add(holder.name(), 1);
        let entry = Entry {
            holder: holder.clone(),
            is_logged_in,
            used_at: self.clock,
            closed,
        };
        self.entries.insert(id, entry);
    }

    /// Returns the connection that must make way for a new one of `holder`, if any.
    fn select_eviction(&self, holder: &Holder) -> Option<u64> {
        let room = self.capacity / ROOM_DIVISOR;
        let held = self.holdings.held_by(holder.name());
        if let Some(rule) = self.rule.filter(|_| !holder.is_administrator()) {
            // The allowance is fixed, or a flood without a login could shrink it and cause
            // evictions.
            if held >= rule.tenant_limit(self.capacity, 0).max(room) {
                return self
                    .held_by(holder.name())
                    .min_by_key(|(_, entry)| entry.used_at)
                    .map(|(id, _)| *id);
            }
        }
        if self.entries.len() < self.capacity {
            return None;
        }
        let anonymous = self.entries.values().filter(|entry| !entry.is_logged_in);
        let evicts_logged_in = anonymous.count() < room;
        let candidates = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.is_logged_in == evicts_logged_in);
        let evicted = candidates.min_by_key(|(_, entry)| {
            let held = self.holdings.held_by(entry.holder.name());
            let is_protected = entry.holder.is_administrator() && held <= room;
            (is_protected, std::cmp::Reverse(held), entry.used_at)
        });
        evicted.map(|(id, _)| *id)
    }

    fn held_by(&self, name: &str) -> impl Iterator<Item = (&u64, &Entry)> {
        self.entries
            .iter()
            .filter(move |(_, entry)| &**entry.holder.name() == name)
    }

    fn remove(&mut self, id: u64) -> Option<Entry> {
        let entry = self.entries.remove(&id)?;
        self.holdings.subtract(entry.holder.name(), 1);
        Some(entry)
    }

    fn close(&mut self, id: u64) {
        if let Some(entry) = self.remove(id) {
            entry.closed.cancel();
        }
    }
}

impl ConnectionLease {
    /// Records a use of the connection by `holder`, to which it belongs from now on.
    pub fn assign(&self, holder: &Holder, is_logged_in: bool) {
        let mut table = self.table.0.lock();
        if let Some(entry) = table.remove(self.id) {
            table.insert(self.id, holder, is_logged_in, entry.closed);
        }
    }
}

impl Drop for ConnectionLease {
    fn drop(&mut self) {
        self.table.0.lock().remove(self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(table: &OpenConnections, holder: &Holder, count: usize) -> Vec<ConnectionLease> {
        let log_in = |_| {
            let lease = table.insert(&Holder::tenant("proxy"), false);
            lease.assign(holder, true);
            lease
        };
        (0..count).map(log_in).collect()
    }

    fn count_open(leases: &[ConnectionLease]) -> usize {
        leases
            .iter()
            .filter(|lease| !lease.closed.is_cancelled())
            .count()
    }

    #[test]
    fn flood_without_a_login_evicts_no_principal() {
        let table = OpenConnections::new(64, Some(AllowanceRule::DEFAULT));
        let user = open(&table, &Holder::tenant("user"), 20);
        let addresses = (0..200).flat_map(|number| ["proxy".to_owned(), number.to_string()]);
        let flood =
            Vec::from_iter(addresses.map(|name| table.insert(&Holder::tenant(name), false)));
        assert_eq!((count_open(&user), count_open(&flood)), (20, 44));
    }

    #[test]
    fn only_an_administrator_can_fill_the_table() {
        let table = OpenConnections::new(64, Some(AllowanceRule::DEFAULT));
        let tenant = open(&table, &Holder::tenant("user"), 100);
        assert_eq!((count_open(&tenant), count_open(&tenant[72..])), (28, 28));
        table.close_all("user", None);
        assert_eq!(count_open(&tenant), 0);
        assert_eq!(
            count_open(&open(&table, &Holder::administrator("admin"), 100)),
            64
        );
        assert_eq!(table.ledger().holdings().total(), 0);
    }

    #[test]
    fn many_small_tenants_do_not_evict_an_administrator() {
        let table = OpenConnections::new(64, Some(AllowanceRule::DEFAULT));
        let admin = open(&table, &Holder::administrator("admin"), 8);
        let _tenants = Vec::from_iter(
            (0..200).map(|number| open(&table, &Holder::tenant(number.to_string()), 1)),
        );
        assert_eq!(count_open(&admin), 8);
    }
}
