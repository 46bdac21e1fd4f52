//! Cluster coordination: how this broker finds the other brokers, tracks which are alive, and
//! manages leadership and replicas together with them.
//!
//! - [`quorum`] bootstraps and joins the metadata quorum, manages its voters, forwards commands to
//!   the active controller, and rejects brokers whose disks were rolled back.
//! - [`leadership`] tracks and announces partition leaders, fails over when a broker goes down,
//!   transfers leadership away from a stalled disk or a broker that is shutting down, and restores
//!   preferred leaders.
//! - [`isr`] tracks in-sync replicas, keeps each partition's raft membership in line with the
//!   metadata, and rebuilds corrupt replicas.
//! - [`balancing`] moves replicas and leaders to even out the load and to drain brokers.
//!
//! `peers` discovers brokers, and `dispatcher` routes their messages to these components. [`impact`]
//! reports the cluster's health and which brokers can be restarted safely, and [`reconcile`]
//! creates and deletes local replicas to match the metadata.
//!
//! The decisions about bootstrap, voters, membership changes and election slots are pure functions
//! without sockets or clocks, so the simulation can run them under injected faults.
//!
//! **Invariant:** only raft decides what is committed. Leader announcements never do. A wrong
//! announcement sends a client to the wrong broker, which responds with an error. A broker's claim
//! to lead a partition is accepted only if it has a replica of that partition.

pub mod balancing;
mod context;
mod dispatcher;
mod effective_config;
pub mod impact;
pub mod isr;
pub mod leadership;
mod log_ranges;
pub mod members;
mod next_records;
mod peers;
pub mod quorum;
pub mod reconcile;
mod services;
mod statuses;
#[cfg(test)]
mod test_metadata;
#[cfg(test)]
mod transfer_tests;
mod transport;

pub use effective_config::EffectiveConfig;
pub use leadership::{LeaderAndIsr, LeaderCache, PreferredElectionError};
pub use log_ranges::LogRange;
pub use millrace_transfer::StallReason;
pub use next_records::{FoundRecord, FoundRecords, LogPosition, UnreadSize};
pub use peers::discovery::Discovery;
pub use quorum::{
    BootstrapError, FENCED_REASON, LocalQuorumStatus, QuorumDescription, QuorumReplica,
    VoterChange, VoterChangeError, VoterKey,
};
pub use services::Services;

use balancing::Balancer;
use context::Context;
use dispatcher::Dispatcher;
use futures_util::future::join_all;
use impact::ImpactReporter;
use isr::IsrManager;
use leadership::Leadership;
use millrace_common::ports::PeerId;
use millrace_config::BrokerConfig;
use millrace_metadata::{BrokerId, MetadataHandle};
use millrace_replica::{Engine, Network};
use millrace_rpc::{self as rpc, PeerAddress, Peers, RpcError};
use millrace_transfer::{
    ReplicationThrottles, SnapshotTransfer, SnapshotTransferStats, TransferSettings,
};
use parking_lot::Mutex;
use peers::{PingRequest, ShutdownNoticeRequest};
use quorum::Quorum;
use quorum::history::LocalHistory;
use quorum::metadata_snapshot::MetadataSnapshots;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use transport::{ClusterNetwork, PeerSnapshotTransport};

/// How long a down broker is still listed in Metadata responses. It is longer than most clients
/// wait for one response.
const DOWN_BROKER_LISTING_PERIOD: Duration = Duration::from_secs(12);

/// How long a broker waits for the others to confirm its shutdown. A broker that misses the notice
/// treats the shutdown as a failure.
const SHUTDOWN_NOTICE_TIMEOUT: Duration = Duration::from_millis(500);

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
    /// The log directory that holds the metadata replica.
    pub metadata_directory: PathBuf,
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
    /// How long a lagging follower may slow the producers of its partition.
    pub max_catch_up_backpressure: Duration,
}

/// A handle to this broker's view of the cluster. It is cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    components: Arc<Components>,
}

/// The components, in dependency order: each refers only to components listed before it.
struct Components {
    context: Arc<Context>,
    discovery: Arc<Discovery>,
    quorum: Arc<Quorum>,
    leadership: Arc<Leadership>,
    isr: Arc<IsrManager>,
    impact: ImpactReporter,
    balancer: Balancer,
    snapshot_transfer: SnapshotTransfer,
    metadata_snapshots: Arc<MetadataSnapshots>,
    services: Services,
}

impl Cluster {
    /// Creates the components. No messages are exchanged before [`Cluster::join`], because the
    /// handshake reports the state of the local metadata replica.
    pub fn start(
        settings: ClusterSettings,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Cluster {
        let context = Arc::new(Context {
            me: settings.peers.broker,
            metadata_replica: settings.metadata_replica,
            is_controller: settings.is_controller,
            history: Mutex::new(LocalHistory::new(settings.metadata_directory)),
            up: Default::default(),
            down_since: Default::default(),
            shutdown_notices: Default::default(),
            in_contact_since: Mutex::new(Instant::now()),
            connectivity_changes: Default::default(),
            replica_changes: Default::default(),
            reassignment_waits: Default::default(),
            trailing_followers: Default::default(),
            rebuilding: Default::default(),
            strays: Default::default(),
            routes_lock: Default::default(),
            peers: OnceLock::new(),
            engine: OnceLock::new(),
            metadata: OnceLock::new(),
            stop: stop.clone(),
            tasks: tasks.clone(),
        });

        let discovery = Arc::new(Discovery::new(
            context.clone(),
            settings.controllers,
            settings.bootstrap,
        ));
        let quorum = Arc::new(Quorum::new(
            context.clone(),
            discovery.clone(),
            settings.peers.idle_timeout,
        ));
        let leadership = Arc::new(Leadership::new(context.clone(), quorum.incarnation));
        let snapshot_transfer = SnapshotTransfer::new(
            Box::new(PeerSnapshotTransport(context.clone())),
            TransferSettings::new(
                settings.catch_up_bytes_per_second,
                settings.max_catch_up_backpressure,
            ),
            stop.clone(),
            tasks,
        );

        let components = Arc::new(Components {
            quorum: quorum.clone(),
            isr: Arc::new(IsrManager::new(
                context.clone(),
                leadership.clone(),
                snapshot_transfer.clone(),
                settings.max_replica_lag,
            )),
            impact: ImpactReporter::new(context.clone(), leadership.clone(), quorum),
            balancer: Balancer::new(context.clone()),
            snapshot_transfer,
            metadata_snapshots: Arc::new(MetadataSnapshots::new(
                context.clone(),
                settings.peers.max_frame_bytes,
            )),
            services: Services::default(),
            context,
            discovery,
            leadership,
        });

        let dispatcher = Arc::new(Dispatcher {
            cluster: components.clone(),
            runtime: tokio::runtime::Handle::current(),
        });
        let peers = Peers::start(settings.peers, Vec::new(), dispatcher, stop, tasks);
        // This cell is set only here.
        let _ = components.context.peers.set(peers);

        Cluster { components }
    }

    /// Returns the network for the engine's raft messages.
    pub fn network(&self) -> Arc<dyn Network> {
        Arc::new(ClusterNetwork {
            context: self.components.context.clone(),
            leadership: self.components.leadership.clone(),
            snapshot_transfer: self.components.snapshot_transfer.clone(),
            metadata_snapshots: self.components.metadata_snapshots.clone(),
        })
    }

    /// Accepts connections from other brokers on `listeners` and dials the known brokers. Routes
    /// their messages to the engine, and metadata commands to the active controller. Returns once
    /// the local metadata replica is a member of the metadata raft group.
    pub async fn join(
        &self,
        listeners: Vec<TcpListener>,
        engine: Arc<Engine>,
        metadata: &MetadataHandle,
    ) -> Result<(), BootstrapError> {
        let Components {
            context,
            discovery,
            quorum,
            snapshot_transfer,
            ..
        } = &*self.components;
        let _ = context.engine.set(Arc::downgrade(&engine));
        snapshot_transfer.set_engine(&engine);
        let _ = context.metadata.set(metadata.clone());
        let status = if engine.has_metadata() {
            Some(quorum.metadata_status(metadata).await?)
        } else {
            None
        };
        quorum.load_history(status.as_ref(), &metadata.image())?;
        context.peers().listen(listeners);
        discovery.dial_known_brokers();
        discovery.spawn_discovery();
        quorum.enable_forwarding(metadata);
        quorum.bootstrap_or_join(&engine, metadata).await?;
        discovery.mark_joined();
        Ok(())
    }

    /// Spawns the tasks that run until shutdown: following the metadata, announcing leaders, and
    /// monitoring the ISR, the quorum, disks and corrupt replicas.
    pub fn spawn_tasks(&self, metadata: &MetadataHandle) {
        self.quorum().mark_registered();
        // Startup may have waited long for a quorum, and only now are all brokers known.
        *self.context().in_contact_since.lock() = Instant::now();

        let cluster = self.clone();
        let mut images = metadata.watch();
        let stop = self.context().stop.clone();
        self.context().tasks.spawn(async move {
            let mut dialed = None;
            loop {
                let image = images.borrow_and_update().clone();
                if dialed.as_ref() != Some(&image.brokers) {
                    dialed = Some(image.brokers.clone());
                    cluster.discovery().dial_known_brokers();
                }
                cluster.leadership().confirm_announcements(&image);
                tokio::select! {
                    () = stop.cancelled() => return,
                    changed = images.changed() => if changed.is_err() { return },
                }
            }
        });
        self.leadership().spawn_leader_announcer();
        self.leadership().spawn_leader_rebalancer(metadata.clone());
        self.components.isr.spawn_isr_monitor();
        self.components.quorum.spawn_quorum_maintenance();
        self.leadership().spawn_disk_monitor();
        self.components.isr.spawn_corruption_monitor();
    }

    /// Spawns the task that balances the cluster while this node is the active controller, and
    /// starts reporting this broker's load.
    pub fn spawn_balancer(&self, config: Arc<BrokerConfig>) {
        let Components {
            balancer,
            leadership,
            quorum,
            ..
        } = &*self.components;
        balancer.spawn(config, leadership.clone(), quorum.clone());
    }

    /// Stops counting as a serving broker, transfers this broker's leaderships to other brokers,
    /// and tells them that it is about to disconnect on purpose.
    pub async fn controlled_shutdown(&self) {
        self.impact().set_serving(false);
        self.leadership().controlled_shutdown().await;

        let peers = self.peers();
        let notices = peers
            .live_brokers()
            .into_iter()
            .map(|broker| peers.call(broker, &ShutdownNoticeRequest, SHUTDOWN_NOTICE_TIMEOUT));
        join_all(notices).await;
    }

    pub fn me(&self) -> BrokerId {
        self.context().me
    }

    /// Returns true if `broker` is connected or is this broker.
    pub fn is_up(&self, broker: BrokerId) -> bool {
        self.context().is_up(broker)
    }

    /// Like [`Cluster::may_lead`], but first probes `broker` to check that it is alive right now. A
    /// probe timeout counts as alive.
    pub async fn is_alive(&self, broker: BrokerId) -> bool {
        if broker != self.me() && self.is_up(broker) {
            let response = self.peers().call(broker, &PingRequest, PROBE_TIMEOUT);
            if let Err(RpcError::NotConnected | RpcError::ConnectionLost) = response.await {
                // The disconnect is reported shortly, unless only one of the two connections to the
                // broker is broken.
                let deadline = Instant::now() + PROBE_TIMEOUT;
                while self.is_up(broker) && Instant::now() < deadline {
                    tokio::time::sleep(PROBE_POLL_INTERVAL).await;
                }
            }
        }
        self.may_lead(broker)
    }

    /// Returns true if `broker` may be named as a leader or a coordinator. A broker that may itself
    /// be partitioned keeps naming silent leaders, which its clients may still reach. It stops only
    /// for a leader whose port refuses connections.
    pub fn may_lead(&self, broker: BrokerId) -> bool {
        self.is_up(broker)
            || (self.context().may_be_partitioned() && !self.peers().refuses_connections(broker))
    }

    /// Returns true unless `broker` is known to be down. A broker that sees no more than half of
    /// the cluster may itself be partitioned, so it reports all brokers as up. Otherwise its
    /// clients would know of no other broker and could never leave.
    pub fn may_be_up(&self, broker: BrokerId) -> bool {
        self.context().is_up(broker) || self.context().may_be_partitioned()
    }

    /// Returns true if `broker` may be up, or may have been up so recently that Metadata responses
    /// should still list it, as Kafka's do. librdkafka treats a missing broker as permanently
    /// removed, and can deadlock if it handles a leader change at the same time (librdkafka issue
    /// 5476).
    pub fn was_recently_up(&self, broker: BrokerId) -> bool {
        if self.may_be_up(broker) {
            return true;
        }
        let in_contact_since = *self.context().in_contact_since.lock();
        let down_since = self.context().down_since.lock().get(&broker).copied();
        let is_recent = |since: Instant| since.elapsed() < DOWN_BROKER_LISTING_PERIOD;
        is_recent(in_contact_since) || down_since.is_some_and(is_recent)
    }

    /// Returns true if `broker` has completed a controlled shutdown, and is still down.
    pub fn has_shut_down(&self, broker: BrokerId) -> bool {
        !self.may_lead(broker) && self.context().shutdown_notices.lock().contains(&broker)
    }

    /// Returns the connected brokers, including this broker.
    pub fn up(&self) -> BTreeSet<BrokerId> {
        let mut up: BTreeSet<BrokerId> = self.context().up.lock().keys().copied().collect();
        up.insert(self.context().me);
        up
    }

    fn context(&self) -> &Context {
        &self.components.context
    }

    pub fn discovery(&self) -> &Discovery {
        &self.components.discovery
    }

    pub fn quorum(&self) -> &Quorum {
        &self.components.quorum
    }

    pub fn leadership(&self) -> &Arc<Leadership> {
        &self.components.leadership
    }

    pub fn leaders(&self) -> &LeaderCache {
        &self.components.leadership.leaders
    }

    pub fn isr(&self) -> &IsrManager {
        &self.components.isr
    }

    pub fn impact(&self) -> &ImpactReporter {
        &self.components.impact
    }

    pub fn balancer(&self) -> &Balancer {
        &self.components.balancer
    }

    pub fn peers(&self) -> &Peers {
        self.context().peers()
    }

    pub fn services(&self) -> &Services {
        &self.components.services
    }

    /// Sets the rate limits for filling new replicas.
    pub fn set_throttles(&self, throttles: ReplicationThrottles) {
        self.components.snapshot_transfer.set_throttles(throttles);
    }

    pub fn snapshot_stats(&self) -> SnapshotTransferStats {
        self.components.snapshot_transfer.stats()
    }
}
