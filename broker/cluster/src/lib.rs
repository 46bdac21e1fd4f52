//! Cluster coordination: how this broker finds the other brokers, tracks which are alive, and
//! manages leadership and replicas together with them.
//!
//! Each part owns its state behind private locks, and defines the inter-broker messages that it
//! handles. **A module imports only modules that are listed before it:**
//!
//! 1. `context` has this broker's identity and its handles, and no state. `members`, `statuses`
//!    and `effective_config` are helpers. `services` has the request handlers of higher crates.
//! 2. `history` keeps apart clusters that have the same ID but were bootstrapped separately.
//! 3. `peers` discovers brokers, and tracks which are up and which metadata replicas they host.
//! 4. `quorum` bootstraps and joins the metadata quorum, manages its voters, forwards commands to
//!    the active controller, and rejects brokers whose disks were rolled back.
//! 5. [`leadership`] tracks and announces partition leaders, fails over when a broker goes down,
//!    transfers leadership away from a stalled disk or a broker that is shutting down, and restores
//!    preferred leaders.
//! 6. `space` keeps partitions working while disks are full, `repair` replaces damaged runs, and
//!    `sickness` finds out whether this broker is slow, has a stale view or has a wrong clock.
//! 7. `isr` tracks in-sync replicas, keeps each partition's raft membership in line with the
//!    metadata, and rebuilds corrupt replicas.
//! 8. [`balancing`] moves replicas and leaders to even out the load and to drain brokers.
//! 9. [`impact`] reports the cluster's health and which brokers can be restarted safely.
//! 10. `cluster` has [`Cluster`], the handle to all of the above.
//! 11. [`reconcile`] creates and deletes local replicas to match the metadata.
//! 12. `kept_topics` measures and removes the deleted topics that are kept. `log_ranges` and
//!     `next_records` ask the leaders of partitions for offsets and timestamps.
//! 13. `slot` lets the connections and the engine call back into the parts. `dispatcher` routes
//!     incoming messages, and `transport` outgoing raft messages.
//!
//! [`ClusterBuilder`] creates the parts and joins the cluster. Followers that are too far behind to
//! catch up from the raft log get their records from the crate `millrace-transfer`.
//!
//! The decisions about bootstrap, voters, membership changes and election slots are pure functions
//! without sockets or clocks, so unit tests can call them directly.
//!
//! **Invariant:** only raft decides what is committed. Leader announcements never do. A wrong
//! announcement sends a client to the wrong broker, which responds with an error. A broker's claim
//! to lead a partition is accepted only if it has a replica of that partition.

pub mod balancing;
mod cluster;
mod context;
mod dispatcher;
mod effective_config;
mod history;
pub mod impact;
mod isr;
mod kept_topics;
pub mod leadership;
mod log_ranges;
mod members;
mod next_records;
mod peers;
mod quorum;
pub mod reconcile;
mod repair;
mod services;
mod sickness;
mod slot;
mod space;
mod statuses;
#[cfg(test)]
mod test_metadata;
#[cfg(test)]
mod transfer_tests;
mod transport;

pub use cluster::Cluster;
pub use effective_config::EffectiveConfig;
pub use leadership::{LeaderAndIsr, LeaderCache, PreferredElectionError};
pub use log_ranges::LogRange;
pub use millrace_transfer::StallReason;
pub use next_records::{FoundRecord, FoundRecords, LogPosition, UnreadSize};
pub use peers::{Discovery, InitialController};
pub use quorum::{
    BootstrapError, FENCED_REASON, LocalQuorumStatus, QuorumDescription, QuorumReplica,
    VoterChange, VoterChangeError, VoterKey,
};
pub use repair::{DamageReport, DiscardError};
pub use services::Services;
pub use sickness::{SicknessMonitor, SicknessStats, ViewUse};

use balancing::Balancer;
use cluster::Components;
use context::Context;
use dispatcher::Dispatcher;
use history::LocalHistory;
use impact::ImpactReporter;
use isr::IsrManager;
use leadership::Leadership;
use millrace_common::ports::PeerId;
use millrace_metadata::MetadataHandle;
use millrace_replica::{Engine, Network};
use millrace_rpc::{self as rpc, PeerAddress, Peers};
use millrace_transfer::{SnapshotTransfer, TransferSettings};
use peers::{Liveness, MetadataRoutes};
use quorum::Quorum;
use quorum::metadata_snapshot::MetadataSnapshots;
use repair::RepairManager;
use slot::ComponentSlot;
use space::SpaceCoordinator;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use transport::ClusterNetwork;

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

/// A broker that has yet to join the cluster. It provides the network with which the engine is
/// opened, and the engine is then needed to [join](ClusterBuilder::join).
pub struct ClusterBuilder {
    settings: ClusterSettings,
    peers: Peers,
    slot: ComponentSlot,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl ClusterBuilder {
    /// Must be called within a Tokio runtime. No messages are exchanged before
    /// [`ClusterBuilder::join`], because the handshake reports the state of the local metadata
    /// replica.
    pub fn new(
        settings: ClusterSettings,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> ClusterBuilder {
        let slot = ComponentSlot::default();
        let dispatcher = Arc::new(Dispatcher {
            slot: slot.clone(),
            runtime: tokio::runtime::Handle::current(),
        });
        let peers = Peers::start(
            settings.peers.clone(),
            Vec::new(),
            dispatcher,
            stop.clone(),
            tasks,
        );
        ClusterBuilder {
            settings,
            peers,
            slot,
            stop,
            tasks: tasks.clone(),
        }
    }

    /// Returns the network for the engine's raft messages.
    pub fn network(&self) -> Arc<dyn Network> {
        Arc::new(ClusterNetwork {
            peers: self.peers.clone(),
            slot: self.slot.clone(),
        })
    }

    /// Accepts connections from other brokers on `listeners` and dials the known brokers. Routes
    /// their messages to the engine, and metadata commands to the active controller. Returns once
    /// the local metadata replica is a member of the metadata raft group.
    pub async fn join(
        self,
        listeners: Vec<TcpListener>,
        engine: Arc<Engine>,
        metadata: &MetadataHandle,
    ) -> Result<Cluster, BootstrapError> {
        let cluster = self.build(&engine, metadata);
        let Components {
            discovery, quorum, ..
        } = &*cluster.components;

        // Every handshake states the history, so it is loaded before the first connection.
        let status = if engine.has_metadata() {
            Some(quorum.metadata_status(metadata).await?)
        } else {
            None
        };
        quorum.load_history(status.as_ref(), &metadata.image())?;

        cluster.peers().listen(listeners);
        discovery.dial_known_brokers();
        discovery.spawn_discovery();

        quorum.enable_forwarding(metadata);
        quorum.bootstrap_or_join(&engine, metadata).await?;
        discovery.mark_joined();
        Ok(cluster)
    }

    /// Creates the components in dependency order, and hands them to the dispatcher and the raft
    /// transports.
    fn build(self, engine: &Arc<Engine>, metadata: &MetadataHandle) -> Cluster {
        let settings = self.settings;
        let context = Arc::new(Context {
            me: settings.peers.broker,
            metadata_replica: settings.metadata_replica,
            is_controller: settings.is_controller,
            peers: self.peers.clone(),
            engine: Arc::downgrade(engine),
            metadata: metadata.clone(),
            stop: self.stop.clone(),
            tasks: self.tasks.clone(),
        });
        let snapshot_transfer = SnapshotTransfer::new(
            Box::new(self.peers),
            engine,
            TransferSettings::new(
                settings.catch_up_bytes_per_second,
                settings.max_catch_up_backpressure,
            ),
            self.stop,
            &self.tasks,
        );

        // The other brokers and the metadata quorum.
        let history = Arc::new(LocalHistory::new(settings.metadata_directory));
        let liveness = Arc::new(Liveness::new(context.clone(), Instant::now()));
        let routes = Arc::new(MetadataRoutes::new(context.clone(), liveness.clone()));
        let discovery = Arc::new(Discovery::new(
            context.clone(),
            history.clone(),
            liveness.clone(),
            routes.clone(),
            settings.controllers,
            settings.bootstrap,
        ));
        let quorum = Arc::new(Quorum::new(
            context.clone(),
            history.clone(),
            liveness.clone(),
            routes.clone(),
            discovery.clone(),
            settings.peers.idle_timeout,
        ));
        let metadata_snapshots = Arc::new(MetadataSnapshots::new(
            context.clone(),
            routes.clone(),
            settings.peers.max_frame_bytes,
        ));

        // The partitions. The ISR tracker finds the followers that must not become leaders yet.
        let trailing_followers = watch::Sender::default();
        let leadership = Arc::new(Leadership::new(
            context.clone(),
            liveness.clone(),
            routes.clone(),
            quorum.incarnation,
            trailing_followers.subscribe(),
        ));
        let space = Arc::new(SpaceCoordinator::new(
            context.clone(),
            liveness.clone(),
            leadership.clone(),
        ));
        let sickness = Arc::new(SicknessMonitor::new(
            context.clone(),
            liveness.clone(),
            leadership.clone(),
            snapshot_transfer.clone(),
        ));
        let repairs = Arc::new(RepairManager::new(context.clone(), leadership.clone()));
        let isr = Arc::new(IsrManager::new(
            context.clone(),
            liveness.clone(),
            leadership.clone(),
            repairs.clone(),
            snapshot_transfer.clone(),
            settings.max_replica_lag,
            trailing_followers,
        ));
        let balancer = Balancer::new(context.clone(), routes.clone());
        let impact = ImpactReporter::new(
            context.clone(),
            liveness.clone(),
            routes.clone(),
            leadership.clone(),
            quorum.clone(),
        );

        let components = Arc::new(Components {
            context,
            services: Services::default(),
            snapshot_transfer,
            history,
            liveness,
            routes,
            discovery,
            quorum,
            metadata_snapshots,
            leadership,
            space,
            sickness,
            repairs,
            isr,
            balancer,
            impact,
        });
        self.slot.fill(components.clone());
        Cluster { components }
    }
}
