//! Discovery of brokers that neither the configuration nor the metadata name by id. They are found
//! through bootstrap addresses, through other brokers, or when they connect.
//!
//! Until a broker has joined, it repeatedly probes every address in
//! `controller.quorum.bootstrap.servers` and asks the brokers it finds for further addresses. After
//! joining, it probes only while it has no connected peer. A discovered broker is dialed and
//! authenticated like any other.

use super::dispatcher::{BrokerInfo, decode};
use super::{Cluster, Inner, lock};
use millrace_metadata::BrokerId;
use millrace_rpc::{PeerAddress, ProbeResult, ProbedBroker};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The bounds of the exponential backoff between probes.
const MIN_PROBE_BACKOFF: Duration = Duration::from_millis(50);
const MAX_PROBE_BACKOFF: Duration = Duration::from_secs(1);

/// How long a broker that is about to bootstrap a cluster waits for unresponsive addresses.
const EXISTING_CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a broker that is neither registered nor connected keeps being dialed.
const UNREGISTERED_BROKER_TTL: Duration = Duration::from_secs(60);

/// The maximum number of discovered brokers, and of addresses per broker. Any excess is ignored.
const MAX_DISCOVERED_BROKERS: usize = 4096;
const MAX_ADDRESSES: usize = 4;

#[derive(Debug)]
struct DiscoveredBroker {
    addresses: Vec<PeerAddress>,
    since: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Discovery {
    brokers: Mutex<BTreeMap<BrokerId, DiscoveredBroker>>,
    /// For each bootstrap address, whether the last probe found a broker.
    reached: Mutex<BTreeMap<String, bool>>,
}

impl Discovery {
    fn brokers(&self) -> MutexGuard<'_, BTreeMap<BrokerId, DiscoveredBroker>> {
        lock(&self.brokers)
    }

    /// Records a broker's addresses. Returns true if they are new.
    fn record(&self, broker: BrokerId, mut addresses: Vec<PeerAddress>) -> bool {
        addresses.truncate(MAX_ADDRESSES);
        let mut brokers = self.brokers();
        if addresses.is_empty()
            || (brokers.len() >= MAX_DISCOVERED_BROKERS && !brokers.contains_key(&broker))
        {
            return false;
        }
        let since = Instant::now();
        let is_new = brokers
            .get(&broker)
            .is_none_or(|known| known.addresses != addresses);
        brokers.insert(broker, DiscoveredBroker { addresses, since });
        is_new
    }

    /// Removes unregistered brokers that were discovered at least `ttl` ago. Returns true if any
    /// were removed.
    fn expire(&self, is_unregistered: impl Fn(BrokerId) -> bool, ttl: Duration) -> bool {
        let mut brokers = self.brokers();
        let before = brokers.len();
        brokers.retain(|broker, broker_entry| {
            broker_entry.since.elapsed() < ttl || !is_unregistered(*broker)
        });
        brokers.len() < before
    }

    pub(super) fn known(&self) -> BTreeMap<BrokerId, Vec<PeerAddress>> {
        let brokers = self.brokers();
        let known = brokers.iter();
        known
            .map(|(id, entry)| (*id, entry.addresses.clone()))
            .collect()
    }

    fn count_reached(&self) -> usize {
        let reached = lock(&self.reached);
        reached
            .values()
            .filter(|is_reachable| **is_reachable)
            .count()
    }

    fn record_probe(&self, at: &PeerAddress, is_reachable: bool) {
        let mut reached = lock(&self.reached);
        reached.insert(at.to_string(), is_reachable);
    }
}

/// The result of probing one bootstrap address.
struct ProbeOutcome {
    /// A broker at this address knows of an existing cluster.
    knows_a_cluster: bool,
    /// The connection errors, for logging.
    errors: String,
}

impl Cluster {
    /// Spawns one task per bootstrap address, which probes it whenever this broker needs peers.
    pub(super) fn spawn_discovery(&self) {
        for server in self.inner.bootstrap.clone() {
            let inner = self.inner.clone();
            self.inner.tasks.spawn(async move {
                tokio::select! {
                    () = inner.stop.cancelled() => {}
                    () = probe_loop(&inner, &server) => {}
                }
            });
        }
    }

    /// Returns how many of the other brokers' addresses in `controller.quorum.bootstrap.servers`
    /// responded to the last probe, and their total number. Returns `None` if there are no such
    /// addresses.
    pub fn bootstrap_servers(&self) -> Option<(usize, usize)> {
        let count = self.inner.bootstrap.len();
        (count > 0).then(|| (self.inner.discovery.count_reached(), count))
    }
}

async fn probe_loop(inner: &Arc<Inner>, server: &PeerAddress) {
    let mut backoff = MIN_PROBE_BACKOFF;
    let mut last_errors = String::new();
    loop {
        let is_needed = !inner.has_joined.load(Ordering::Relaxed) || inner.up().is_empty();
        if !is_needed {
            backoff = MIN_PROBE_BACKOFF;
            tokio::time::sleep(MAX_PROBE_BACKOFF).await;
            continue;
        }
        let errors = inner.probe(server).await.errors;
        if !errors.is_empty() && errors != last_errors {
            tracing::warn!(%server, reason = errors, "no broker found at an address in controller.quorum.bootstrap.servers");
        }
        last_errors = errors;
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_PROBE_BACKOFF);
    }
}

impl Inner {
    async fn probe(&self, server: &PeerAddress) -> ProbeOutcome {
        let probes = self.peers().probe(server).await;
        let is_reachable = probes.iter().any(|probe| probe.outcome.is_ok());
        self.discovery.record_probe(server, is_reachable);
        let mut errors = Vec::new();
        let mut knows_a_cluster = false;
        for ProbeResult {
            address: at,
            outcome: who,
        } in probes
        {
            match who {
                Ok(ProbedBroker { is_self: true, .. }) => {}
                Ok(ProbedBroker {
                    broker,
                    addresses: at,
                    broker_info: info,
                    ..
                }) => {
                    let info = decode::<BrokerInfo>(broker, &info);
                    knows_a_cluster |= info.is_some_and(|info| info.knows_a_cluster);
                    if self.discovery.record(broker, at) {
                        tracing::info!(%server, broker, "discovered a broker through controller.quorum.bootstrap.servers");
                        self.dial_known_brokers();
                    }
                }
                Err(error) => errors.push(format!("{at}: {error}")),
            }
        }
        ProbeOutcome {
            knows_a_cluster,
            errors: errors.join("; "),
        }
    }

    /// Returns true if a broker at a bootstrap address, or a connected broker, already belongs to a
    /// cluster. Unresponsive addresses are retried for a while, because a pod's network takes a
    /// moment to come up.
    pub(super) async fn cluster_exists(&self) -> bool {
        let started_at = Instant::now();
        loop {
            let mut all_responded = true;
            for server in &self.bootstrap {
                let outcome = self.probe(server).await;
                if outcome.knows_a_cluster {
                    return true;
                }
                all_responded &= outcome.errors.is_empty();
            }
            if self.up().values().any(|info| info.knows_a_cluster) {
                return true;
            }
            if all_responded
                || started_at.elapsed() >= EXISTING_CLUSTER_TIMEOUT
                || self.stop.is_cancelled()
            {
                return false;
            }
            tokio::time::sleep(MIN_PROBE_BACKOFF).await;
        }
    }

    /// Records broker addresses reported by those brokers or by their peers.
    pub(super) fn record_addresses(&self, others: BTreeMap<BrokerId, Vec<PeerAddress>>) {
        let mut is_new = false;
        for (broker, addresses) in others {
            is_new |= broker != self.me && self.discovery.record(broker, addresses);
        }
        if is_new {
            self.dial_known_brokers();
        }
    }

    /// Stops dialing brokers that are down and not registered in the metadata.
    pub(super) fn expire_unregistered_brokers(&self) {
        let Some(metadata) = self.metadata.get() else {
            return;
        };
        let image = metadata.image();
        let is_unregistered = |id| !image.brokers.contains_key(&id) && !self.is_up(id);
        if self
            .discovery
            .expire(is_unregistered, UNREGISTERED_BROKER_TTL)
        {
            self.dial_known_brokers();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> Vec<PeerAddress> {
        let host = "there".to_owned();
        vec![PeerAddress { host, port }]
    }

    #[test]
    fn newest_address_replaces_older_addresses() {
        let discovery = Discovery::default();
        assert!(discovery.record(3, at(1)));
        assert!(!discovery.record(3, at(1)));
        assert!(discovery.record(3, at(2)));
        assert!(!discovery.record(4, Vec::new()));
        assert_eq!(discovery.known(), [(3, at(2))].into());
    }

    #[test]
    fn unregistered_brokers_expire() {
        let discovery = Discovery::default();
        discovery.record(3, at(1));
        discovery.record(4, at(1));
        assert!(!discovery.expire(|_| true, UNREGISTERED_BROKER_TTL));
        assert!(discovery.expire(|id| id == 4, Duration::ZERO));
        assert_eq!(discovery.known(), [(3, at(1))].into());
    }
}
