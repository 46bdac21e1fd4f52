//! The connections that have not completed their handshakes, and which of them must make room.
//!
//! At the limit, a login that is in progress has priority over a newcomer. Otherwise, in a storm of
//! reconnecting clients, each newcomer would close a login that is about to finish, and none would.
//! A newcomer still gets in if an address has a stalled login, or far more logins than its own.

use millrace_limits::Holdings;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub(super) struct PendingLogin {
    pub started_at: Instant,
    /// Closes the connection when it is canceled.
    pub closing: CancellationToken,
}

/// An address's place in the order of eviction. The last has the most logins, and then the oldest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    logins: usize,
    oldest_id: Reverse<u64>,
    address: Arc<str>,
}

#[derive(Debug, Default)]
pub(super) struct PendingLogins {
    /// The logins of each [address](millrace_limits::Holder::address), by ascending connection ID.
    by_address: HashMap<Arc<str>, BTreeMap<u64, PendingLogin>>,
    ranks: BTreeSet<Rank>,
    count: usize,
}

impl PendingLogins {
    pub fn count(&self) -> usize {
        self.count
    }

    pub fn holdings(&self) -> Holdings {
        let mut holdings = Holdings::default();
        holdings.extend(self.ranks.iter().map(|rank| (&rank.address, rank.logins)));
        holdings
    }

    pub fn insert(&mut self, address: &Arc<str>, id: u64, login: PendingLogin) {
        self.update(address, |logins| logins.insert(id, login));
    }

    pub fn remove(&mut self, address: &Arc<str>, id: u64) -> Option<PendingLogin> {
        self.update(address, |logins| logins.remove(&id))
    }

    /// Closes a login in favor of a new one from `newcomer`, and returns its address. Returns
    /// `None` if the newcomer must be rejected instead.
    pub fn make_room(
        &mut self,
        newcomer: &str,
        now: Instant,
        stalled_after: Duration,
    ) -> Option<Arc<str>> {
        let address = self.ranks.last()?.address.clone();
        let logins = self.by_address.get(&address)?;
        let own_count = self.by_address.get(newcomer).map_or(0, BTreeMap::len);

        let (oldest_id, oldest) = logins.first_key_value()?;
        let id = if now >= oldest.started_at + stalled_after {
            *oldest_id
        } else if logins.len() > 2 * own_count + 1 {
            // The newest login has made the least progress.
            *logins.last_key_value()?.0
        } else {
            return None;
        };

        self.remove(&address, id)?.closing.cancel();
        Some(address)
    }

    fn update<T>(
        &mut self,
        address: &Arc<str>,
        change: impl FnOnce(&mut BTreeMap<u64, PendingLogin>) -> T,
    ) -> T {
        let rank_of = |logins: &BTreeMap<u64, PendingLogin>| {
            Some(Rank {
                logins: logins.len(),
                oldest_id: Reverse(*logins.first_key_value()?.0),
                address: address.clone(),
            })
        };

        let mut logins = self.by_address.remove(address).unwrap_or_default();
        if let Some(rank) = rank_of(&logins) {
            self.ranks.remove(&rank);
            self.count -= rank.logins;
        }

        let result = change(&mut logins);
        if let Some(rank) = rank_of(&logins) {
            self.count += rank.logins;
            self.ranks.insert(rank);
            self.by_address.insert(address.clone(), logins);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALLED_AFTER: Duration = Duration::from_secs(5);

    /// Starts a login from each of `addresses`, and then one from `newcomer` after `delay`. Returns
    /// the position of the login that is closed for it.
    fn closed_for(addresses: &[&str], newcomer: &str, delay: Duration) -> Option<usize> {
        let started_at = Instant::now();
        let mut logins = PendingLogins::default();
        let mut tokens = Vec::new();
        for (id, address) in (0..).zip(addresses) {
            let closing = CancellationToken::new();
            tokens.push(closing.clone());
            logins.insert(
                &Arc::from(*address),
                id,
                PendingLogin {
                    started_at,
                    closing,
                },
            );
        }

        let evicted = logins.make_room(newcomer, started_at + delay, STALLED_AFTER);
        assert_eq!(
            logins.count() + usize::from(evicted.is_some()),
            addresses.len()
        );
        tokens.iter().position(CancellationToken::is_cancelled)
    }

    #[test]
    fn newcomer_does_not_close_logins_that_are_in_progress() {
        let delay = STALLED_AFTER / 2;
        assert_eq!(closed_for(&["a", "a", "a"], "a", delay), None);
        assert_eq!(closed_for(&["a", "b", "c"], "d", delay), None);
    }

    #[test]
    fn flooding_address_loses_its_newest_login() {
        assert_eq!(
            closed_for(&["a", "b", "b", "c"], "d", Duration::ZERO),
            Some(2)
        );
    }

    #[test]
    fn stalled_login_makes_room_even_for_its_own_address() {
        assert_eq!(closed_for(&["a", "b", "b"], "b", STALLED_AFTER), Some(1));
        assert_eq!(closed_for(&["a", "b", "c"], "d", STALLED_AFTER), Some(0));
    }
}
