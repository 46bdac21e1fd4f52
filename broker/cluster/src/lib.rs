//! Cluster coordination: how this broker finds the other brokers, tracks which are alive, and
//! manages leadership and replicas together with them.
//!
//! - **Quorum:** discovers brokers, bootstraps and joins the metadata quorum, manages its voters,
//!   forwards commands to the active controller, and rejects brokers whose disks were rolled back.
//! - **Leadership:** tracks and announces partition leaders, fails over when a broker goes down,
//!   transfers leadership away from a stalled disk or a broker that is shutting down, and restores
//!   preferred leaders.
//! - **ISR:** tracks in-sync replicas, keeps each partition's raft membership in line with the
//!   metadata, and rebuilds corrupt replicas.
//! - **Snapshot:** transfers records in bulk to followers that are too far behind to catch up from
//!   the raft log.
//!
//! The dispatcher routes incoming inter-broker messages to these areas. The restart impact check
//! reports which brokers can be restarted safely.
//!
//! The decisions about bootstrap, voters, membership changes and election slots are pure functions
//! without sockets or clocks, so the simulation can run them under injected faults.
//!
//! **Invariant:** only raft decides what is committed. Leader announcements never do. A wrong
//! announcement sends a client to the wrong broker, which responds with an error. A broker's claim
//! to lead a partition is accepted only if it has a replica of that partition.

mod bootstrap;
mod discovery;
mod dispatcher;
pub mod election_slots;
mod failover;
mod forward;
mod health;
pub mod impact;
mod isr;
mod leaders;
pub mod members;
mod preferred_leader;
mod quorum_status;
mod rebuild;
pub mod reconcile;
mod snapshot;
mod stale_disk;
mod voter_admin;
pub mod voters;

pub use bootstrap::Error as BootstrapError;
pub use leaders::{LeaderAndIsr, LeaderCache};
pub use preferred_leader::PreferredElectionError;
pub use quorum_status::{LocalQuorumStatus, QuorumDescription, QuorumReplica};
pub use snapshot::{ReplicationThrottles, SnapshotTransferStats, ThrottleSpec};
pub use voter_admin::{VoterChange, VoterChangeError, VoterKey};

use bytes::Bytes;
use discovery::Discovery;
use health::DiskHealth;
use millrace_common::ports::{GroupId, PeerId, Transport};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_replica::{self as replica, Engine, Network, RaftTransport};
use millrace_rpc::{self as rpc, Lane, PeerAddress, Peers, RpcError};
use raft::eraftpb::Message;
use snapshot::{ResponseFuture, SnapshotTransfer, SnapshotTransport};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long a down broker is still listed in Metadata responses. It is longer than most clients
/// wait for one response.
const DOWN_BROKER_LISTING_PERIOD: Duration = Duration::from_secs(12);

/// The timeout for a liveness probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);
const PROBE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// One of the initial controllers named in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialController {
    pub id: BrokerId,
    pub address: PeerAddress,
}

pub struct ClusterSettings {
    pub peers: rpc::PeerSettings,
    /// The raft peer id of this broker's metadata replica.
    pub metadata_replica: PeerId,
    /// The initial controllers, which bootstrap the metadata quorum. They may include this broker.
    pub controllers: Vec<InitialController>,
    /// Addresses at which to discover other brokers, whose ids need not be known.
    pub bootstrap: Vec<PeerAddress>,
    /// Whether this broker's metadata replica may become a voter.
    pub is_controller: bool,
    /// `replica.lag.time.max.ms`
    pub max_replica_lag: Duration,
    /// The total rate limit for snapshot transfers to lagging followers.
    pub catch_up_bytes_per_second: u64,
}

/// A handle to this broker's view of the cluster. It is cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

struct Inner {
    me: BrokerId,
    metadata_replica: PeerId,
    /// A random id for this run of the broker process.
    incarnation: u64,
    /// The last log index of the local metadata replica when this process started.
    startup_last_index: OnceLock<u64>,
    /// The incarnation most recently reported for each metadata replica.
    incarnations: Mutex<BTreeMap<PeerId, u64>>,
    /// The inter-broker listeners, held until networking starts.
    listeners: Mutex<Vec<TcpListener>>,
    controllers: Vec<InitialController>,
    bootstrap: Vec<PeerAddress>,
    discovery: Discovery,
    /// Serializes updates to the set of brokers to dial.
    dial_lock: Mutex<()>,
    /// Whether the local metadata replica is a member of the metadata raft group.
    has_joined: AtomicBool,
    is_controller: bool,
    /// Whether clients are being served. False during startup and shutdown.
    is_serving: AtomicBool,
    max_replica_lag: Duration,
    leaders: LeaderCache,
    health: DiskHealth,
    /// The number of corrupt replicas abandoned for a rebuild since startup.
    rebuilt_replicas: AtomicU64,
    /// The number of times a broker has connected or disconnected.
    connectivity_changes: AtomicU64,
    /// The number of partition elections won by local replicas since startup.
    elections_won: AtomicU64,
    /// The connected brokers and their handshake information.
    up: Mutex<BTreeMap<BrokerId, dispatcher::BrokerInfo>>,
    /// When each broker last went down. Brokers without an entry count as down since `started_at`.
    down_since: Mutex<BTreeMap<BrokerId, Instant>>,
    started_at: Instant,
    peers: OnceLock<Peers>,
    snapshot_transfer: OnceLock<SnapshotTransfer>,
    /// A weak reference, because the code that closes the engine must hold the last strong
    /// reference, and the engine's raft transports point back here.
    engine: OnceLock<Weak<Engine>>,
    metadata: OnceLock<metadata::MetadataHandle>,
    runtime: tokio::runtime::Handle,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Cluster {
    /// Creates the cluster state. No messages are exchanged before [`Cluster::join`], because the
    /// handshake reports the state of the local metadata replica.
    pub fn start(
        settings: ClusterSettings,
        listeners: Vec<TcpListener>,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Cluster {
        let inner = Arc::new(Inner {
            me: settings.peers.broker,
            metadata_replica: settings.metadata_replica,
            incarnation: uuid::Uuid::new_v4().as_u64_pair().0,
            startup_last_index: OnceLock::new(),
            incarnations: Mutex::default(),
            listeners: Mutex::new(listeners),
            controllers: settings.controllers,
            bootstrap: settings.bootstrap,
            discovery: Discovery::default(),
            dial_lock: Mutex::default(),
            has_joined: AtomicBool::new(false),
            is_controller: settings.is_controller,
            is_serving: AtomicBool::new(false),
            max_replica_lag: settings.max_replica_lag,
            leaders: LeaderCache::default(),
            health: DiskHealth::default(),
            rebuilt_replicas: AtomicU64::new(0),
            connectivity_changes: AtomicU64::new(0),
            elections_won: AtomicU64::new(0),
            up: Mutex::default(),
            down_since: Mutex::default(),
            started_at: Instant::now(),
            peers: OnceLock::new(),
            snapshot_transfer: OnceLock::new(),
            engine: OnceLock::new(),
            metadata: OnceLock::new(),
            runtime: tokio::runtime::Handle::current(),
            stop: stop.clone(),
            tasks: tasks.clone(),
        });
        let handler = Arc::new(dispatcher::Dispatcher(inner.clone()));
        let peers = Peers::start(settings.peers, Vec::new(), handler, stop.clone(), tasks);
        let transport = Box::new(PeerSnapshotTransport(peers.clone()));
        let transfer_settings = snapshot::TransferSettings::new(settings.catch_up_bytes_per_second);
        let snapshot_transfer = SnapshotTransfer::new(transport, transfer_settings, stop, tasks);
        // These cells are set only here.
        let _ = inner.peers.set(peers);
        let _ = inner.snapshot_transfer.set(snapshot_transfer);
        Cluster { inner }
    }

    /// Starts accepting inter-broker connections and dials the brokers named in the configuration
    /// or the metadata.
    fn start_networking(&self) {
        let listeners = std::mem::take(&mut *lock(&self.inner.listeners));
        self.inner.peers().listen(listeners);
        self.inner.dial_known_brokers();
        self.spawn_discovery();
    }

    /// Returns the network for the engine's raft messages.
    pub fn network(&self) -> Arc<dyn Network> {
        Arc::new(ClusterNetwork(self.inner.clone()))
    }

    /// Routes incoming messages to the engine and metadata commands to the active controller.
    /// Returns once the local metadata replica is a member of the metadata raft group.
    pub async fn join(
        &self,
        engine: Arc<Engine>,
        metadata: &metadata::MetadataHandle,
    ) -> Result<(), BootstrapError> {
        let _ = self.inner.engine.set(Arc::downgrade(&engine));
        if let Some(snapshot_transfer) = self.inner.snapshot_transfer.get() {
            snapshot_transfer.set_engine(&engine);
        }
        let _ = self.inner.metadata.set(metadata.clone());
        let startup_last_index = match engine.has_metadata() {
            true => self.metadata_last_index(metadata).await?,
            false => 0,
        };
        let _ = self.inner.startup_last_index.set(startup_last_index);
        self.start_networking();
        self.enable_forwarding(metadata);
        self.bootstrap_or_join(&engine, metadata).await?;
        self.inner.has_joined.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Spawns the tasks that run until shutdown: following the metadata, announcing leaders, and
    /// monitoring the ISR, the quorum, disks and corrupt replicas.
    pub fn spawn_tasks(&self, metadata: &metadata::MetadataHandle) {
        let (cluster, mut images) = (self.clone(), metadata.watch());
        let stop = self.inner.stop.clone();
        self.inner.tasks.spawn(async move {
            loop {
                let image = images.borrow_and_update().clone();
                cluster.inner.dial_known_brokers();
                cluster.leaders().confirm(&image);
                tokio::select! {
                    () = stop.cancelled() => return,
                    changed = images.changed() => if changed.is_err() { return },
                }
            }
        });
        self.spawn_leader_announcer();
        self.spawn_isr_monitor();
        self.spawn_quorum_maintenance();
        self.spawn_disk_monitor();
        self.spawn_corruption_monitor();
    }

    pub fn me(&self) -> BrokerId {
        self.inner.me
    }

    /// Returns true if `broker` is connected or is this broker.
    pub fn is_up(&self, broker: BrokerId) -> bool {
        self.inner.is_up(broker)
    }

    /// Probes `broker` to check that it is alive right now. A probe timeout counts as alive. If
    /// this broker may be partitioned, all brokers count as alive.
    pub async fn is_alive(&self, broker: BrokerId) -> bool {
        if broker != self.me() && self.is_up(broker) {
            let request = dispatcher::encode(&());
            let peers = self.inner.peers();
            let response = peers.request(broker, dispatcher::PING, request, PROBE_TIMEOUT);
            if let Err(RpcError::NotConnected | RpcError::ConnectionLost) = response.await {
                // The disconnect is reported shortly, unless only one of the two connections to the
                // broker is broken.
                let deadline = Instant::now() + PROBE_TIMEOUT;
                while self.is_up(broker) && Instant::now() < deadline {
                    tokio::time::sleep(PROBE_POLL_INTERVAL).await;
                }
            }
        }
        self.may_be_up(broker)
    }

    /// Returns true if clients may be directed to `broker`. A broker that sees no more than half of
    /// the cluster may itself be partitioned, so it reports all brokers as up. Otherwise its
    /// clients would know of no other broker and could never leave.
    pub fn may_be_up(&self, broker: BrokerId) -> bool {
        self.inner.is_up(broker) || self.inner.may_be_partitioned()
    }

    /// Returns true if `broker` is listed in Metadata responses. As in Kafka, a broker stays listed
    /// for a while after it goes down. librdkafka treats a missing broker as permanently removed,
    /// and can deadlock if it handles a leader change at the same time (librdkafka issue 5476).
    pub fn is_listed(&self, broker: BrokerId) -> bool {
        self.may_be_up(broker) || {
            let down_since = lock(&self.inner.down_since).get(&broker).copied();
            down_since.unwrap_or(self.inner.started_at).elapsed() < DOWN_BROKER_LISTING_PERIOD
        }
    }

    /// Returns the connected brokers, including this broker.
    pub fn up(&self) -> BTreeSet<BrokerId> {
        let mut up: BTreeSet<BrokerId> = self.inner.up().keys().copied().collect();
        up.insert(self.inner.me);
        up
    }

    /// Returns the minimum expected cluster size, which is the number of initial controllers.
    pub fn initial_controller_count(&self) -> usize {
        self.inner.controllers.len()
    }

    pub fn leaders(&self) -> &LeaderCache {
        &self.inner.leaders
    }

    /// Returns the number of partition elections won by local replicas since startup.
    pub fn elections_won(&self) -> u64 {
        self.inner.elections_won.load(Ordering::Relaxed)
    }

    pub fn peers(&self) -> &Peers {
        self.inner.peers()
    }

    /// Sets the rate limits for filling new replicas.
    pub fn set_throttles(&self, throttles: ReplicationThrottles) {
        if let Some(snapshot_transfer) = self.inner.snapshot_transfer.get() {
            snapshot_transfer.set_throttles(throttles);
        }
    }

    pub fn snapshot_stats(&self) -> SnapshotTransferStats {
        let snapshot_transfer = self.inner.snapshot_transfer.get();
        snapshot_transfer.map_or_else(SnapshotTransferStats::default, SnapshotTransfer::stats)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Inner {
    fn peers(&self) -> &Peers {
        self.peers
            .get()
            .expect("peers is set before the cluster is shared")
    }

    /// Dials all known brokers.
    fn dial_known_brokers(&self) {
        {
            // Hold the lock so that an older address list cannot overwrite a newer list.
            let _guard = lock(&self.dial_lock);
            self.peers().set_addresses(self.known_addresses());
        }
        self.update_metadata_routes();
    }

    /// Returns the addresses of all other known brokers, most recent source first: discovery, then
    /// the metadata, then the configuration.
    fn known_addresses(&self) -> BTreeMap<BrokerId, Vec<PeerAddress>> {
        let mut others = self.discovery.known();
        let mut add = |broker: BrokerId, address: PeerAddress| {
            let addresses: &mut Vec<PeerAddress> = others.entry(broker).or_default();
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        };
        if let Some(metadata) = self.metadata.get() {
            for broker in metadata.image().brokers.values() {
                if let Some(peer) = &broker.peer {
                    let (host, port) = (peer.host.clone(), peer.port);
                    add(broker.id, PeerAddress { host, port });
                }
            }
        }
        for controller in &self.controllers {
            add(controller.id, controller.address.clone());
        }
        others.remove(&self.me);
        others
    }

    fn engine(&self) -> Option<Arc<Engine>> {
        self.engine.get()?.upgrade()
    }

    fn up(&self) -> MutexGuard<'_, BTreeMap<BrokerId, dispatcher::BrokerInfo>> {
        lock(&self.up)
    }

    /// Returns true if `broker` is connected or is this broker.
    fn is_up(&self, broker: BrokerId) -> bool {
        broker == self.me || self.up().contains_key(&broker)
    }

    fn may_be_partitioned(&self) -> bool {
        let metadata = self.metadata.get();
        let known = metadata.map_or(0, |metadata| metadata.image().brokers.len());
        let alive = self.up().len() + 1;
        alive * 2 <= known
    }

    /// Returns true if another connected broker hosts this metadata replica.
    fn is_connected(&self, metadata_replica: PeerId) -> bool {
        let up = self.up();
        up.values()
            .any(|info| info.metadata_replica == metadata_replica)
    }

    fn broker_of(&self, metadata_replica: PeerId) -> Option<BrokerId> {
        let members = self.metadata_members();
        let found = members.iter().find(|(peer, _)| *peer == metadata_replica);
        found.map(|(_, broker)| *broker)
    }

    /// Maps metadata replicas to brokers, using handshakes first and the metadata image second.
    fn metadata_members(&self) -> Vec<(PeerId, BrokerId)> {
        let mut members: Vec<(PeerId, BrokerId)> = vec![(self.metadata_replica, self.me)];
        let up = self.up();
        members.extend(up.iter().map(|(id, info)| (info.metadata_replica, *id)));
        drop(up);
        if let Some(metadata) = self.metadata.get() {
            for broker in metadata.image().brokers.values() {
                if members
                    .iter()
                    .all(|(peer, _)| *peer != broker.metadata_replica)
                {
                    members.push((broker.metadata_replica, broker.id));
                }
            }
        }
        members
    }

    fn update_metadata_routes(&self) {
        if let Some(engine) = self.engine() {
            engine.set_metadata_members(self.metadata_members());
        }
    }

    /// Returns the local partitions that also have a replica on `broker`.
    fn partitions_shared_with(&self, broker: BrokerId) -> Vec<GroupId> {
        let Some(engine) = self.engine() else {
            return Vec::new();
        };
        let partitions = engine.partitions().into_iter();
        let is_shared = |handle: &replica::PartitionHandle| {
            let members = handle.members();
            members.iter().any(|(_, other)| *other == broker)
        };
        let shared = partitions.filter(is_shared);
        shared.map(|handle| handle.group()).collect()
    }

    /// Returns the local followers whose leader is on `broker`, each with the leader's peer id.
    fn followers_of(&self, broker: BrokerId) -> Vec<(replica::PartitionHandle, PeerId)> {
        let Some(engine) = self.engine() else {
            return Vec::new();
        };
        let mut followers = Vec::new();
        for handle in engine.partitions() {
            if let millrace_partition::Role::Follower { leader } = handle.positions().role
                && handle.broker_of(leader) == Some(broker)
            {
                followers.push((handle, leader));
            }
        }
        followers
    }
}

/// Provides the engine with raft transports over the peer connections.
struct ClusterNetwork(Arc<Inner>);

impl Network for ClusterNetwork {
    fn for_partitions(&self) -> Box<dyn RaftTransport> {
        Box::new(ClusterTransport {
            transport: self.0.peers().transport(Lane::Bulk),
            snapshot_transfer: self.0.snapshot_transfer.get().cloned(),
            liveness: Some(self.0.clone()),
        })
    }

    fn for_metadata(&self) -> Box<dyn RaftTransport> {
        Box::new(ClusterTransport {
            transport: self.0.peers().transport(Lane::Urgent),
            // A metadata snapshot is self-contained and needs no record transfer.
            snapshot_transfer: None,
            // The metadata group never quiesces: it is a single group, and everything depends on
            // it.
            liveness: None,
        })
    }
}

struct ClusterTransport {
    transport: rpc::PeerTransport,
    /// Handles partition snapshots, which refer to records instead of containing them.
    snapshot_transfer: Option<SnapshotTransfer>,
    /// The source of broker liveness. Groups can quiesce only if it is set.
    liveness: Option<Arc<Inner>>,
}

impl Transport for ClusterTransport {
    fn send(&mut self, group: GroupId, mut messages: Vec<Message>) {
        if let Some(snapshot_transfer) = &self.snapshot_transfer
            && messages.iter().any(SnapshotTransfer::is_snapshot)
        {
            let snapshots =
                messages.extract_if(.., |message| SnapshotTransfer::is_snapshot(message));
            snapshots.for_each(|message| snapshot_transfer.enqueue(group, message));
        }
        self.transport.send(group, messages);
    }

    fn flush(&mut self) {
        self.transport.flush();
    }

    fn is_up(&self, group: GroupId, peer: PeerId) -> bool {
        let Some(liveness) = &self.liveness else {
            return false;
        };
        let broker = self.transport.broker_of(group, peer);
        broker.is_some_and(|broker| liveness.is_up(broker))
    }
}

impl RaftTransport for ClusterTransport {
    fn set_route(&mut self, group: GroupId, members: &[(PeerId, BrokerId)]) {
        self.transport.set_route(group, members.iter().copied());
    }

    fn remove_route(&mut self, group: GroupId) {
        self.transport.remove_route(group);
    }
}

/// Carries snapshot transfers over the peer connections.
struct PeerSnapshotTransport(Peers);

impl SnapshotTransport for PeerSnapshotTransport {
    fn request(&self, to: BrokerId, request: Bytes, timeout: Duration) -> ResponseFuture<'_> {
        Box::pin(
            self.0
                .bulk_request(to, dispatcher::SNAPSHOT_TRANSFER, request, timeout),
        )
    }

    fn send_raft_message(&self, to: BrokerId, group: GroupId, message: Message) {
        let mut transport = self.0.transport(Lane::Bulk);
        transport.set_route(group, std::iter::once((message.to, to)));
        transport.send(group, vec![message]);
        transport.flush();
    }
}
