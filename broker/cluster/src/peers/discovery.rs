//! Discovery of brokers that neither the configuration nor the metadata name by id. They are found
//! through bootstrap addresses, through other brokers, or when they connect.
//!
//! Until a broker has joined, it repeatedly probes every address in
//! `controller.quorum.bootstrap.servers` and asks the brokers it finds for further addresses. After
//! joining, it probes only while it has no connected peer. A discovered broker is dialed and
//! authenticated like any other.

use super::{BrokerInfo, Liveness, MetadataRoutes};
use crate::context::Context;
use crate::history::LocalHistory;
use backon::{BackoffBuilder as _, ExponentialBuilder};
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_rpc::{PeerAddress, ProbeResult, ProbedBroker, json};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The bounds of the exponential backoff between probes.
const MIN_PROBE_BACKOFF: Duration = Duration::from_millis(50);
const MAX_PROBE_BACKOFF: Duration = Duration::from_secs(1);
const PROBE_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(MIN_PROBE_BACKOFF)
    .with_max_delay(MAX_PROBE_BACKOFF)
    .without_max_times();

/// How long a broker that is about to bootstrap a cluster waits for unresponsive addresses.
const EXISTING_CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a broker that is neither registered nor connected keeps being dialed.
const UNREGISTERED_BROKER_TTL: Duration = Duration::from_secs(60);

/// The maximum number of discovered brokers, and of addresses per broker. Any excess is ignored.
const MAX_DISCOVERED_BROKERS: usize = 4096;
const MAX_ADDRESSES: usize = 4;

/// One of the initial controllers named in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialController {
    pub id: BrokerId,
    pub address: PeerAddress,
}

#[derive(Debug)]
struct DiscoveredBroker {
    addresses: Vec<PeerAddress>,
    since: Instant,
}

/// The addresses of discovered brokers.
#[derive(Debug, Default)]
struct AddressBook {
    brokers: Mutex<BTreeMap<BrokerId, DiscoveredBroker>>,
    /// For each bootstrap address, whether the last probe found a broker.
    reached: Mutex<BTreeMap<String, bool>>,
}

impl AddressBook {
    /// Records a broker's addresses. Returns true if they are new.
    fn record(&self, broker: BrokerId, mut addresses: Vec<PeerAddress>) -> bool {
        addresses.truncate(MAX_ADDRESSES);
        let mut brokers = self.brokers.lock();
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
        let mut brokers = self.brokers.lock();
        let before = brokers.len();
        brokers.retain(|broker, broker_entry| {
            broker_entry.since.elapsed() < ttl || !is_unregistered(*broker)
        });
        brokers.len() < before
    }

    fn get(&self, broker: BrokerId) -> Vec<PeerAddress> {
        let brokers = self.brokers.lock();
        let entry = brokers.get(&broker);
        entry.map_or_else(Vec::new, |entry| entry.addresses.clone())
    }

    fn count_reached(&self) -> usize {
        let reached = self.reached.lock();
        reached
            .values()
            .filter(|is_reachable| **is_reachable)
            .count()
    }

    fn record_probe(&self, at: &PeerAddress, is_reachable: bool) {
        let mut reached = self.reached.lock();
        reached.insert(at.to_string(), is_reachable);
    }
}

/// The result of probing one bootstrap address.
struct ProbeOutcome {
    /// A broker at this address knows of an existing cluster.
    has_joined_cluster: bool,
    /// The connection errors, for logging.
    errors: String,
}

/// Finds the other brokers and keeps the peer connections dialing all of them.
pub struct Discovery {
    context: Arc<Context>,
    history: Arc<LocalHistory>,
    liveness: Arc<Liveness>,
    routes: Arc<MetadataRoutes>,
    pub(crate) controllers: Vec<InitialController>,
    /// The addresses in `controller.quorum.bootstrap.servers`.
    pub(crate) bootstrap: Vec<PeerAddress>,
    book: AddressBook,
    /// Serializes updates to the set of brokers to dial.
    dial_lock: Mutex<()>,
    /// Whether the local metadata replica is a member of the metadata raft group.
    has_joined: AtomicBool,
}

impl Discovery {
    pub(crate) fn new(
        context: Arc<Context>,
        history: Arc<LocalHistory>,
        liveness: Arc<Liveness>,
        routes: Arc<MetadataRoutes>,
        controllers: Vec<InitialController>,
        bootstrap: Vec<PeerAddress>,
    ) -> Discovery {
        Discovery {
            context,
            history,
            liveness,
            routes,
            controllers,
            bootstrap,
            book: AddressBook::default(),
            dial_lock: Mutex::default(),
            has_joined: AtomicBool::new(false),
        }
    }

    /// From now on, bootstrap addresses are probed only while no broker is connected.
    pub(crate) fn mark_joined(&self) {
        self.has_joined.store(true, Ordering::Relaxed);
    }

    /// Returns how many initial controllers have yet to register in a new cluster.
    pub fn unregistered_controller_count(&self, image: &MetadataImage) -> usize {
        self.controllers
            .iter()
            .map(|controller| controller.id)
            .filter(|id| !image.brokers.contains_key(id) && !was_removed(image, *id))
            .count()
    }

    /// Dials all known brokers.
    pub(crate) fn dial_known_brokers(&self) {
        {
            // Hold the lock so that an older address list cannot overwrite a newer list.
            let _guard = self.dial_lock.lock();
            self.context.peers.set_addresses(self.known_addresses());
        }
        self.routes.update();
    }

    /// Returns the addresses of all other known brokers.
    pub(crate) fn known_addresses(&self) -> BTreeMap<BrokerId, Vec<PeerAddress>> {
        let image = self.context.metadata.image();
        let mut brokers = BTreeSet::from_iter(self.book.brokers.lock().keys().copied());
        brokers.extend(image.brokers.keys().copied());
        brokers.extend(self.controllers.iter().map(|controller| controller.id));
        brokers.remove(&self.context.me);
        let with_addresses = |broker| (broker, self.addresses_of(broker, &image));
        brokers
            .into_iter()
            .map(with_addresses)
            .filter(|(_, addresses)| !addresses.is_empty())
            .collect()
    }

    /// Returns a broker's addresses, most recent source first: discovery, then the metadata, then
    /// the configuration.
    fn addresses_of(&self, broker: BrokerId, image: &MetadataImage) -> Vec<PeerAddress> {
        let registered = image
            .brokers
            .get(&broker)
            .and_then(|registered| registered.peer.as_ref())
            .map(|endpoint| PeerAddress {
                host: endpoint.host.clone(),
                port: endpoint.port,
            });
        let is_removed = self.has_joined.load(Ordering::Relaxed) && was_removed(image, broker);
        let configured = self
            .controllers
            .iter()
            .filter(|controller| controller.id == broker && !is_removed)
            .map(|controller| controller.address.clone());
        let mut addresses = self.book.get(broker);
        for address in registered.into_iter().chain(configured) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses
    }

    /// Spawns one task per bootstrap address, which probes it whenever this broker needs peers.
    pub(crate) fn spawn_discovery(self: &Arc<Self>) {
        for server in self.bootstrap.clone() {
            let this = self.clone();
            self.context.tasks.spawn(async move {
                tokio::select! {
                    () = this.context.stop.cancelled() => {}
                    () = probe_loop(&this, &server) => {}
                }
            });
        }
    }

    /// Returns how many of the other brokers' addresses in `controller.quorum.bootstrap.servers`
    /// responded to the last probe, and their total number. Returns `None` if there are no such
    /// addresses.
    pub fn bootstrap_servers(&self) -> Option<(usize, usize)> {
        let count = self.bootstrap.len();
        (count > 0).then(|| (self.book.count_reached(), count))
    }
}

/// Returns whether an initial controller has left the cluster. They all register at its start, long
/// before any replica is fenced.
fn was_removed(image: &MetadataImage, controller: BrokerId) -> bool {
    !image.brokers.contains_key(&controller) && !image.fenced_replicas.is_empty()
}

async fn probe_loop(this: &Arc<Discovery>, server: &PeerAddress) {
    let mut backoff = PROBE_BACKOFF.build();
    let mut last_errors = String::new();
    loop {
        let is_needed =
            !this.has_joined.load(Ordering::Relaxed) || !this.liveness.is_any_connected();
        if !is_needed {
            backoff = PROBE_BACKOFF.build();
            tokio::time::sleep(MAX_PROBE_BACKOFF).await;
            continue;
        }
        let errors = this.probe(server).await.errors;
        if !errors.is_empty() && errors != last_errors {
            tracing::warn!(
                %server,
                reason = errors,
                "no broker found at an address in controller.quorum.bootstrap.servers"
            );
        }
        last_errors = errors;
        tokio::time::sleep(backoff.next().unwrap_or(MAX_PROBE_BACKOFF)).await;
    }
}

impl Discovery {
    async fn probe(&self, server: &PeerAddress) -> ProbeOutcome {
        let probes = self.context.peers.probe(server).await;
        let is_reachable = probes.iter().any(|probe| probe.outcome.is_ok());
        self.book.record_probe(server, is_reachable);
        let mut errors = Vec::new();
        let mut has_joined_cluster = false;
        for ProbeResult { address, outcome } in probes {
            match outcome {
                Ok(ProbedBroker { is_self: true, .. }) => {}
                Ok(ProbedBroker {
                    broker,
                    addresses,
                    broker_info: info,
                    ..
                }) => {
                    let info = json::decode::<BrokerInfo>(broker, &info);
                    if let Some(claim) = info.as_ref().and_then(|info| info.history.as_ref()) {
                        self.history.record_if_older(claim);
                    }
                    has_joined_cluster |= info.is_some_and(|info| info.has_joined_cluster);
                    if self.book.record(broker, addresses) {
                        tracing::info!(
                            %server,
                            broker,
                            "discovered a broker through controller.quorum.bootstrap.servers"
                        );
                        self.dial_known_brokers();
                    }
                }
                Err(error) => errors.push(format!("{address}: {error}")),
            }
        }
        ProbeOutcome {
            has_joined_cluster,
            errors: errors.join("; "),
        }
    }

    /// Returns true if a broker at a bootstrap address, or a connected broker, already belongs to a
    /// cluster. Unresponsive addresses are retried for a while, because a pod's network takes a
    /// moment to come up.
    pub(crate) async fn cluster_exists(&self) -> bool {
        let started_at = Instant::now();
        loop {
            let mut all_responded = true;
            for server in &self.bootstrap {
                let outcome = self.probe(server).await;
                if outcome.has_joined_cluster {
                    return true;
                }
                all_responded &= outcome.errors.is_empty();
            }
            if self
                .liveness
                .connected()
                .values()
                .any(|info| info.has_joined_cluster)
            {
                return true;
            }
            if all_responded
                || started_at.elapsed() >= EXISTING_CLUSTER_TIMEOUT
                || self.context.stop.is_cancelled()
            {
                return false;
            }
            tokio::time::sleep(MIN_PROBE_BACKOFF).await;
        }
    }

    /// Records broker addresses reported by those brokers or by their peers.
    pub(crate) fn record_addresses(&self, others: BTreeMap<BrokerId, Vec<PeerAddress>>) {
        for (broker, addresses) in others {
            // This runs for every broker that connects, so it must not visit all the others.
            if broker != self.context.me && self.book.record(broker, addresses) {
                let _guard = self.dial_lock.lock();
                let image = self.context.metadata.image();
                let addresses = self.addresses_of(broker, &image);
                self.context.peers.set_addresses_of(broker, addresses);
            }
        }
    }

    /// Stops dialing brokers that are down and not registered in the metadata.
    pub(crate) fn expire_unregistered_brokers(&self) {
        let image = self.context.metadata.image();
        let is_unregistered = |id| !image.brokers.contains_key(&id) && !self.liveness.is_up(id);
        if self.book.expire(is_unregistered, UNREGISTERED_BROKER_TTL) {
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
        let book = AddressBook::default();
        assert!(book.record(3, at(1)));
        assert!(!book.record(3, at(1)));
        assert!(book.record(3, at(2)));
        assert!(!book.record(4, Vec::new()));
        assert_eq!((book.get(3), book.get(4)), (at(2), Vec::new()));
    }

    #[test]
    fn unregistered_brokers_expire() {
        let book = AddressBook::default();
        book.record(3, at(1));
        book.record(4, at(1));
        assert!(!book.expire(|_| true, UNREGISTERED_BROKER_TTL));
        assert!(book.expire(|id| id == 4, Duration::ZERO));
        assert_eq!((book.get(3), book.get(4)), (at(1), Vec::new()));
    }
}
