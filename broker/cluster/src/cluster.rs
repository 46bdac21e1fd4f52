//! The handle through which higher crates use the parts of this crate.

use crate::balancing::Balancer;
use crate::context::Context;
use crate::history::LocalHistory;
use crate::impact::ImpactReporter;
use crate::isr::IsrManager;
use crate::leadership::{LeaderCache, Leadership};
use crate::peers::{Discovery, Liveness, MetadataRoutes, PingRequest, ShutdownNoticeRequest};
use crate::quorum::Quorum;
use crate::quorum::metadata_snapshot::MetadataSnapshots;
use crate::repair::RepairManager;
use crate::services::Services;
use crate::sickness::SicknessMonitor;
use crate::space::SpaceCoordinator;
use futures_util::future::join_all;
use millrace_config::BrokerConfig;
use millrace_metadata::BrokerId;
use millrace_rpc::{Peers, RpcError};
use millrace_transfer::{ReplicationThrottles, SnapshotTransfer, SnapshotTransferStats};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a down broker is still listed in Metadata responses. It is longer than most clients
/// wait for one response.
const DOWN_BROKER_LISTING_PERIOD: Duration = Duration::from_secs(12);

/// How long a broker waits for the others to confirm its shutdown. A broker that misses the notice
/// treats the shutdown as a failure.
const SHUTDOWN_NOTICE_TIMEOUT: Duration = Duration::from_millis(500);

/// The timeout for a liveness probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);
const PROBE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A handle to this broker's view of the cluster. It is cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    pub(crate) components: Arc<Components>,
}

/// The components, in dependency order: each refers only to components listed before it.
pub(crate) struct Components {
    pub context: Arc<Context>,
    pub services: Services,
    pub snapshot_transfer: SnapshotTransfer,
    pub history: Arc<LocalHistory>,
    pub liveness: Arc<Liveness>,
    pub routes: Arc<MetadataRoutes>,
    pub discovery: Arc<Discovery>,
    pub quorum: Arc<Quorum>,
    pub metadata_snapshots: Arc<MetadataSnapshots>,
    pub leadership: Arc<Leadership>,
    pub space: Arc<SpaceCoordinator>,
    pub sickness: Arc<SicknessMonitor>,
    pub repairs: Arc<RepairManager>,
    pub isr: Arc<IsrManager>,
    pub balancer: Balancer,
    pub impact: ImpactReporter,
}

impl Cluster {
    /// Spawns the tasks that run until shutdown: following the metadata, announcing leaders, and
    /// monitoring the ISR, the quorum, disks and corrupt replicas.
    pub fn spawn_tasks(&self) {
        self.quorum().mark_registered();
        // Startup may have waited long for a quorum, and only now are all brokers known.
        self.liveness().record_joined(Instant::now());

        let metadata = &self.context().metadata;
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
        self.leadership().spawn_demotion_enforcer();
        self.components.sickness.spawn_checks();
        self.components.space.spawn_reporter();
        self.components.repairs.spawn_repairs();
        self.components.isr.spawn_corruption_monitor();
    }

    /// Spawns the task that balances the cluster while this node is the active controller, and
    /// starts reporting this broker's load.
    pub fn spawn_balancer(&self, config: Arc<BrokerConfig>) {
        let Components {
            balancer,
            liveness,
            leadership,
            quorum,
            isr,
            ..
        } = &*self.components;
        balancer.spawn(
            config,
            liveness.clone(),
            leadership.clone(),
            quorum.clone(),
            isr.reassignment_waits(),
        );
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
        self.liveness().is_up(broker)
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
            || (self.liveness().may_be_partitioned() && !self.peers().refuses_connections(broker))
    }

    /// Returns true unless `broker` is known to be down. A broker that sees no more than half of
    /// the cluster may itself be partitioned, so it reports all brokers as up. Otherwise its
    /// clients would know of no other broker and could never leave.
    pub fn may_be_up(&self, broker: BrokerId) -> bool {
        self.liveness().is_up(broker) || self.liveness().may_be_partitioned()
    }

    /// Returns true if `broker` may be up, or may have been up so recently that Metadata responses
    /// should still list it, as Kafka's do. librdkafka treats a missing broker as permanently
    /// removed, and can deadlock if it handles a leader change at the same time (librdkafka issue
    /// 5476).
    pub fn was_recently_up(&self, broker: BrokerId) -> bool {
        if self.may_be_up(broker) {
            return true;
        }
        let in_contact_since = self.liveness().in_contact_since();
        let down_since = self.liveness().down_since(broker);
        let is_recent = |since: Instant| since.elapsed() < DOWN_BROKER_LISTING_PERIOD;
        is_recent(in_contact_since) || down_since.is_some_and(is_recent)
    }

    /// Returns true if `broker` has completed a controlled shutdown, and is still down.
    pub fn has_shut_down(&self, broker: BrokerId) -> bool {
        !self.may_lead(broker) && self.liveness().has_shutdown_notice(broker)
    }

    /// Returns the connected brokers, including this broker.
    pub fn up(&self) -> BTreeSet<BrokerId> {
        let mut up = self.liveness().connected_ids();
        up.insert(self.context().me);
        up
    }

    /// Returns the registered brokers that appear to be down.
    pub fn down(&self) -> BTreeSet<BrokerId> {
        let image = self.context().metadata.image();
        let brokers = image.brokers.keys().copied();
        brokers.filter(|id| !self.may_be_up(*id)).collect()
    }

    fn liveness(&self) -> &Liveness {
        &self.components.liveness
    }

    pub(crate) fn context(&self) -> &Context {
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

    pub fn sickness(&self) -> &SicknessMonitor {
        &self.components.sickness
    }

    pub fn repairs(&self) -> &Arc<RepairManager> {
        &self.components.repairs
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
        &self.context().peers
    }

    pub fn services(&self) -> &Services {
        &self.components.services
    }

    /// Sets the rate limits for filling new replicas.
    pub(crate) fn set_throttles(&self, throttles: ReplicationThrottles) {
        self.components.snapshot_transfer.set_throttles(throttles);
    }

    pub fn snapshot_stats(&self) -> SnapshotTransferStats {
        self.components.snapshot_transfer.stats()
    }
}
