//! Full-cluster mode: the tasks that brokers run on top of raft. They bootstrap or join the
//! cluster, register, apply the metadata, reconcile group members and controller voters, and start
//! elections.
//!
//! The broker's real code makes all decisions (voter selection, membership changes, election slots,
//! replica actions and moves). This module supplies its inputs and executes its results, at
//! arbitrary times and with faults in between.

mod administration;
mod balancing;
mod controller_requests;
mod convergence;
mod joining;
mod members;
mod replicas;

use crate::broker::RunningBroker;
use crate::oracle::CheckResult;
use crate::world::World;
use balancing::BalancerState;
use controller_requests::PendingRequest;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, GROUP, MetadataImage};
use replicas::Reconciliation;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

pub use controller_requests::ControllerRequests;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartupStage {
    #[default]
    Joining,
    Registering,
    Active,
}

/// The in-memory cluster state of a broker process, which is lost when the process exits.
#[derive(Default)]
pub struct ProcessState {
    pub stage: StartupStage,
    /// The brokers it considers alive, with the peer IDs of their metadata replicas.
    pub up: BTreeMap<usize, PeerId>,
    /// The peer ID and broker of every replica of the partitions hosted here.
    pub members: BTreeMap<RaftGroupId, Vec<(PeerId, BrokerId)>>,
    pending_request: Option<PendingRequest>,
    reconciliation: Option<Reconciliation>,
    /// The number of election slots left in which to start elections.
    election_slots_left: usize,
    /// On the active controller: since when each unreachable metadata replica has been down.
    down_since: BTreeMap<PeerId, Instant>,
    /// Whether it has proposed the initial feature levels, which the balancer's commands need.
    has_bootstrapped_features: bool,
    balancer: BalancerState,
    /// The state of the partitions that it leads or has led.
    led: BTreeMap<RaftGroupId, members::LedPartition>,
}

impl World {
    /// Runs one step of each background task of the broker's current stage.
    pub fn run_cluster_tasks(&mut self, broker: usize) -> CheckResult {
        let tasks: &[fn(&mut World, usize) -> CheckResult] = match self.process(broker).stage {
            StartupStage::Joining => &[World::join, World::start_elections],
            StartupStage::Registering => &[World::register, World::start_elections],
            StartupStage::Active => &[
                World::reconcile_replicas,
                World::reconcile_members,
                World::reconcile_voters,
                World::run_balancer,
                World::start_elections,
            ],
        };
        let incarnation = self.brokers[broker].incarnation;
        for task in tasks {
            if self.is_same_incarnation(broker, incarnation) {
                task(self, broker)?;
            }
        }
        Ok(())
    }

    /// Returns whether the broker has been running continuously since `incarnation` started.
    fn is_same_incarnation(&self, broker: usize, incarnation: u64) -> bool {
        let broker = &self.brokers[broker];
        broker.is_up() && broker.incarnation == incarnation
    }

    fn process(&mut self, broker: usize) -> &mut ProcessState {
        &mut self.running(broker).process
    }

    /// Returns the broker's current metadata image.
    fn image(&self, broker: usize) -> Option<Arc<MetadataImage>> {
        let running = self.brokers[broker].running.as_ref()?;
        Some(running.worker.machine(GROUP)?.metadata()?.image())
    }

    /// Returns the broker that hosts a replica, according to broker `from`.
    pub fn locate_peer(&self, from: usize, group: RaftGroupId, peer: PeerId) -> Option<usize> {
        let process = &self.brokers[from].running.as_ref()?.process;
        if group != GROUP {
            return process
                .members
                .get(&group)?
                .iter()
                .find_map(|(member, broker)| (*member == peer).then_some(*broker as usize));
        }
        let visible = process
            .up
            .iter()
            .find_map(|(broker, replica)| (*replica == peer).then_some(*broker));
        visible.or_else(|| {
            let image = self.image(from)?;
            let mut registered = image.brokers.values();
            registered.find_map(|registered| {
                (registered.metadata_replica == peer).then_some(registered.id as usize)
            })
        })
    }

    /// Returns whether a replica is on broker `from` or on a broker that `from` considers alive.
    fn is_peer_alive(&self, from: usize, group: RaftGroupId, peer: PeerId) -> bool {
        let process = &self.brokers[from].running().process;
        match group {
            GROUP => {
                peer == self.brokers[from].metadata_replica
                    || process.up.values().any(|replica| *replica == peer)
            }
            _ => self
                .locate_peer(from, group, peer)
                .is_some_and(|host| host == from || process.up.contains_key(&host)),
        }
    }

    /// Returns whether an RPC from one broker to another would get a response.
    fn can_reach(&self, from: usize, to: usize) -> bool {
        from == to
            || self.brokers[to].is_up()
                && !self.is_paused(to)
                && ![(from, to), (to, from)]
                    .iter()
                    .any(|link| self.network.blocked.contains(link))
    }

    /// Refreshes the broker's view of which other brokers are alive.
    pub fn refresh_cluster_liveness(&mut self, broker: usize) -> CheckResult {
        let matching = (0..self.brokers.len())
            .filter(|other| *other != broker)
            .filter(|other| self.can_reach(broker, *other));
        let up: BTreeMap<usize, PeerId> = matching
            .map(|other| (other, self.brokers[other].metadata_replica))
            .collect();
        let before = std::mem::replace(&mut self.process(broker).up, up.clone());
        if before == up {
            return Ok(());
        }

        self.update_visible_peers(broker);
        let groups: Vec<RaftGroupId> = self.brokers[broker]
            .local_replicas
            .keys()
            .copied()
            .collect();
        let lost = before.iter().filter(|(id, was)| up.get(id) != Some(was));
        for (lost, replica) in lost {
            let RunningBroker {
                worker, process, ..
            } = self.running(broker);
            process.election_slots_left = ELECTION_SLOTS;
            for group in &groups {
                let matching = process
                    .members
                    .get(group)
                    .into_iter()
                    .flatten()
                    .find(|(_, host)| *host as usize == *lost);
                let peer = match *group {
                    GROUP => Some(*replica),
                    _ => matching.map(|(peer, _)| *peer),
                };
                if let Some(peer) = peer {
                    worker.leader_lost(*group, peer);
                }
            }
        }
        self.drive_worker(broker)
    }

    /// Updates the set of visible peers. A group only quiesces while all of its brokers are alive.
    fn update_visible_peers(&mut self, broker: usize) {
        let process = self.process(broker);
        let members = process.members.iter();
        let visible: std::collections::BTreeSet<_> = members
            .flat_map(|(group, members)| {
                let matching = members.iter().filter(|(_, host)| {
                    *host as usize == broker || process.up.contains_key(&(*host as usize))
                });
                matching.map(|(peer, _)| (*group, *peer))
            })
            .collect();
        let running = self.running(broker);
        if *running.visible_peers.borrow() != visible {
            running.visible_peers.replace(visible);
            running.worker.liveness_changed();
        }
    }
}

/// After this many election slots, elections are left to raft's timeouts.
const ELECTION_SLOTS: usize = 60;
