//! The state that all cluster components share: this broker's identity, its handles to the engine,
//! the metadata and the peer connections, and the table of connected brokers.

use crate::peers::BrokerInfo;
use crate::quorum::history::LocalHistory;
use millrace_balancer::ReassignmentWait;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataHandle};
use millrace_replica::{self as replica, Engine};
use millrace_rpc::Peers;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) struct Context {
    pub me: BrokerId,
    /// The raft peer id of this broker's metadata replica.
    pub metadata_replica: PeerId,
    /// Whether the metadata replica may become a voter.
    pub is_controller: bool,
    /// The bootstrap or restore from which this broker's metadata descends.
    pub history: Mutex<LocalHistory>,
    /// The connected brokers and their handshake information.
    pub up: Mutex<BTreeMap<BrokerId, BrokerInfo>>,
    /// When each broker last went down.
    pub down_since: Mutex<BTreeMap<BrokerId, Instant>>,
    /// The brokers that have announced the end of their controlled shutdown, until they reconnect.
    pub shutdown_notices: Mutex<HashSet<BrokerId>>,
    /// When this broker joined the cluster, or last regained contact with most of it. It cannot
    /// tell whether another broker was down before then.
    pub in_contact_since: Mutex<Instant>,
    /// The number of times a broker has connected, disconnected or begun to shut down.
    pub connectivity_changes: AtomicU64,
    /// Incremented after local replicas have changed their roles or have been reconciled.
    pub replica_changes: AtomicU64,
    /// The waiting reassignments of the partitions that this broker leads, as of the last check.
    pub reassignment_waits: Mutex<Vec<(RaftGroupId, ReassignmentWait)>>,
    /// For the partitions that this broker leads, the followers that trail: they lack entries that
    /// the leader already had at the previous ISR check. They may still be in the ISR.
    pub trailing_followers: Mutex<BTreeMap<RaftGroupId, Vec<PeerId>>>,
    /// The local replicas that this process has found lost or has discarded, each with the lowest
    /// peer id that its replacement can have. A report removes those whose replacement votes.
    pub rebuilding: Mutex<BTreeMap<RaftGroupId, PeerId>>,
    /// The replicas that the last reconciliation kept, although the metadata does not account for
    /// them.
    pub strays: Mutex<Arc<BTreeSet<RaftGroupId>>>,
    /// Keeps an older set of metadata routes from overwriting a newer set.
    pub routes_lock: Mutex<()>,
    pub peers: OnceLock<Peers>,
    /// A weak reference, because the code that closes the engine must hold the last strong
    /// reference, and the engine's raft transports point back here.
    pub engine: OnceLock<Weak<Engine>>,
    pub metadata: OnceLock<MetadataHandle>,
    pub stop: CancellationToken,
    pub tasks: TaskTracker,
}

impl Context {
    pub(crate) fn peers(&self) -> &Peers {
        self.peers
            .get()
            .expect("peers is set before the cluster is shared")
    }

    pub(crate) fn engine(&self) -> Option<Arc<Engine>> {
        self.engine.get()?.upgrade()
    }

    /// Returns true if `broker` is connected or is this broker.
    pub(crate) fn is_up(&self, broker: BrokerId) -> bool {
        broker == self.me || self.up.lock().contains_key(&broker)
    }

    pub(crate) fn may_be_partitioned(&self) -> bool {
        let metadata = self.metadata.get();
        let known = metadata.map_or(0, |metadata| metadata.image().brokers.len());
        let alive = self.up.lock().len() + 1;
        alive * 2 <= known
    }

    /// Returns true if another connected broker hosts this metadata replica.
    pub(crate) fn is_connected(&self, metadata_replica: PeerId) -> bool {
        let up = self.up.lock();
        up.values()
            .any(|info| info.metadata_replica == metadata_replica)
    }

    pub(crate) fn broker_of(&self, metadata_replica: PeerId) -> Option<BrokerId> {
        let members = self.metadata_members();
        let found = members.iter().find(|(peer, _)| *peer == metadata_replica);
        found.map(|(_, broker)| *broker)
    }

    /// Maps metadata replicas to brokers, using handshakes first and the metadata image second.
    pub(crate) fn metadata_members(&self) -> Vec<(PeerId, BrokerId)> {
        let mut members: Vec<(PeerId, BrokerId)> = vec![(self.metadata_replica, self.me)];
        let up = self.up.lock();
        members.extend(up.iter().map(|(id, info)| (info.metadata_replica, *id)));
        drop(up);
        if let Some(metadata) = self.metadata.get() {
            let mut known = HashSet::<PeerId>::from_iter(members.iter().map(|(peer, _)| *peer));
            for broker in metadata.image().brokers.values() {
                if known.insert(broker.metadata_replica) {
                    members.push((broker.metadata_replica, broker.id));
                }
            }
        }
        members
    }

    pub(crate) fn update_metadata_routes(&self) {
        let _guard = self.routes_lock.lock();
        if let Some(engine) = self.engine() {
            engine.set_metadata_members(self.metadata_members());
        }
    }

    /// Returns the local followers whose leader is on `broker`, each with the leader's peer id.
    pub(crate) fn followers_of(&self, broker: BrokerId) -> Vec<(replica::PartitionHandle, PeerId)> {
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

    /// Makes the ISR tracker and the quiesced groups look at the other brokers' state again.
    pub(crate) fn liveness_changed(&self) {
        self.connectivity_changes.fetch_add(1, Ordering::Relaxed);
        if let Some(engine) = self.engine() {
            engine.liveness_changed();
        }
    }
}
