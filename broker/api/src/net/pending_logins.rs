//! The connections that have not completed their handshakes, and which of them must make room.
//!
//! At the limit, a newcomer always gets in, so stalled handshakes cannot lock other clients out. It
//! replaces the login in the middle by age. The older half is thus left to finish, even in a storm
//! of reconnecting clients, and the newcomer has as long as it takes to replace the newer half.
//!
//! While any address has several logins, only those of the address with the most are considered.

use millrace_limits::Holdings;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub(super) struct PendingLogin {
    /// The name of its [address](millrace_limits::Holder::address).
    pub address: Arc<str>,
    /// Closes the connection when it is canceled.
    pub closing: CancellationToken,
}

#[derive(Debug, Default)]
pub(super) struct PendingLogins {
    /// By connection ID, which ascends with time.
    by_id: HashMap<u64, PendingLogin>,
    all: Halves,
    by_address: HashMap<Arc<str>, Halves>,
    /// For each address, its number of logins and the ID of its middle one.
    ranks: BTreeSet<(usize, u64)>,
}

/// A set of IDs that knows its middle one, which is the first of the newer half.
#[derive(Debug, Default)]
struct Halves {
    older: BTreeSet<u64>,
    newer: BTreeSet<u64>,
}

impl Halves {
    fn len(&self) -> usize {
        self.older.len() + self.newer.len()
    }

    fn middle(&self) -> Option<u64> {
        self.newer.first().copied()
    }

    fn rank(&self) -> Option<(usize, u64)> {
        Some((self.len(), self.middle()?))
    }

    fn insert(&mut self, id: u64) {
        if self.middle().is_some_and(|middle| id < middle) {
            self.older.insert(id);
        } else {
            self.newer.insert(id);
        }
        self.balance();
    }

    fn remove(&mut self, id: u64) {
        self.older.remove(&id);
        self.newer.remove(&id);
        self.balance();
    }

    fn balance(&mut self) {
        if self.older.len() > self.newer.len() {
            self.newer.extend(self.older.pop_last());
        } else if self.newer.len() > self.older.len() + 1 {
            self.older.extend(self.newer.pop_first());
        }
    }
}

impl PendingLogins {
    pub fn count(&self) -> usize {
        self.by_id.len()
    }

    pub fn holdings(&self) -> Holdings {
        let mut holdings = Holdings::default();
        holdings.extend(
            self.by_address
                .iter()
                .map(|(address, ids)| (address, ids.len())),
        );
        holdings
    }

    pub fn insert(&mut self, id: u64, login: PendingLogin) {
        self.all.insert(id);
        self.update(&login.address, |ids| ids.insert(id));
        self.by_id.insert(id, login);
    }

    pub fn remove(&mut self, id: u64) -> Option<PendingLogin> {
        let login = self.by_id.remove(&id)?;
        self.all.remove(id);
        self.update(&login.address, |ids| ids.remove(id));
        Some(login)
    }

    /// Closes one login, and returns its address.
    pub fn make_room(&mut self) -> Option<Arc<str>> {
        let id = match self.ranks.last()? {
            (1, _) => self.all.middle()?,
            (_, middle) => *middle,
        };
        let login = self.remove(id)?;
        login.closing.cancel();
        Some(login.address)
    }

    fn update(&mut self, address: &Arc<str>, change: impl FnOnce(&mut Halves)) {
        let mut ids = self.by_address.remove(address).unwrap_or_default();
        if let Some(rank) = ids.rank() {
            self.ranks.remove(&rank);
        }

        change(&mut ids);
        if let Some(rank) = ids.rank() {
            self.ranks.insert(rank);
            self.by_address.insert(address.clone(), ids);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a login from each address in turn, with room for 8. Returns those that remain.
    fn remaining(addresses: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut logins = PendingLogins::default();
        let mut tokens = Vec::new();
        for (id, address) in (0..).zip(addresses) {
            if logins.count() == 8 {
                logins.make_room();
            }
            let login = PendingLogin {
                address: address.to_string().into(),
                closing: CancellationToken::new(),
            };
            tokens.push((id, login.closing.clone()));
            logins.insert(id, login);
        }

        tokens.retain(|(_, closing)| !closing.is_cancelled());
        tokens.into_iter().map(|(id, _)| id).collect()
    }

    #[test]
    fn storm_closes_neither_the_oldest_logins_nor_the_newest() {
        let expected = [0, 1, 2, 3, 96, 97, 98, 99];
        assert_eq!(remaining([7; 100]), expected, "one address");
        assert_eq!(remaining(0..100), expected, "an address for each");
    }

    #[test]
    fn flood_from_one_address_closes_only_its_own_logins() {
        let addresses = (0..100).map(|id| if id == 50 { 1 } else { 2 });
        assert!(remaining(addresses).contains(&50));
    }
}
