//! Convergence checks and graceful shutdown in full-cluster mode.

use super::{StartupStage, World};
use crate::oracle::CheckResult;
use millrace_cluster::members;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, BrokerState, GROUP, MetadataImage};
use millrace_raft::RaftStatus;
use rand::RngExt;
use std::collections::BTreeSet;
use std::sync::Arc;

impl World {
    /// Returns the active controller's metadata image.
    pub(super) fn newest_image(&self) -> Option<Arc<MetadataImage>> {
        let (leader, _) = self.leader(GROUP)?;
        self.image(leader)
    }

    /// Returns the groups of all topic partitions, and the metadata group.
    pub fn known_groups(&self) -> BTreeSet<RaftGroupId> {
        let mut groups: BTreeSet<RaftGroupId> = self.configs.keys().copied().collect();
        if let Some(image) = self.newest_image() {
            let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
            groups.extend(partitions.map(|partition| partition.group));
        }
        groups
    }

    /// Returns whether the group's members match the metadata, are all voters, and run on their
    /// assigned brokers.
    pub fn matches_metadata(&self, group: RaftGroupId) -> bool {
        let (Some((_, status)), Some(image)) = (self.leader(group), self.newest_image()) else {
            return false;
        };
        if group == GROUP {
            let is_active = |broker: &crate::broker::Broker| {
                let running = broker.running.as_ref();
                running.is_some_and(|running| running.process.stage == StartupStage::Active)
            };
            return self.is_quorum_converged(&status, &image) && self.brokers.iter().all(is_active);
        }
        let Some(partition) = image.partition_of(group) else {
            return false;
        };
        let is_placed_correctly = |broker: usize| {
            let running_peer = self.brokers[broker].local_replicas.get(&group).copied();
            running_peer == partition.peer_of(broker as BrokerId)
        };
        !partition.is_reassigning()
            && members::is_converged(&status, &partition.peers)
            && (0..self.brokers.len()).all(is_placed_correctly)
    }

    /// Returns whether every broker is in the metadata quorum, no draining broker votes, and the
    /// other brokers provide the largest possible odd number of voters, or more.
    fn is_quorum_converged(&self, status: &RaftStatus, image: &MetadataImage) -> bool {
        let mut replicas = BTreeSet::new();
        let mut staying: Vec<PeerId> = Vec::new();
        for (id, broker) in (0..).zip(&self.brokers) {
            replicas.insert(broker.metadata_replica);
            if image.broker_state(id) != BrokerState::Draining {
                staying.push(broker.metadata_replica);
            }
        }
        let members = &status.membership;
        status.is_membership_durable
            && members.voters_outgoing.is_empty()
            && BTreeSet::from_iter(members.all()) == replicas
            && members.voters.iter().all(|voter| staying.contains(voter))
            && members.voters.len().div_ceil(2) == staying.len().div_ceil(2)
    }

    /// Suspends fault injection until the cluster has converged.
    pub fn converge(&mut self) -> CheckResult {
        self.trace_event("faults are suspended");
        self.heal()?;
        self.settle("while faults were suspended")?;
        self.is_healed = false;
        Ok(())
    }

    /// Starts a graceful shutdown. The broker transfers its leaderships and exits after a random
    /// delay, so requests that it receives in the meantime may be lost.
    pub fn shut_down(&mut self, broker: usize) -> CheckResult {
        self.trace_event(format!("broker {broker} starts shutting down"));
        let members = self.process(broker).members.clone();
        for (group, members) in members {
            let (target, _) = members[self.rng.random_range(0..members.len())];
            self.running(broker).worker.transfer_leader(group, target);
        }
        if let Some(status) = self.status(broker, GROUP)
            && let Some(target) = status.membership.voters.first()
        {
            self.running(broker).worker.transfer_leader(GROUP, *target);
        }
        let steps = self.rng.random_range(1..100);
        self.brokers[broker].shutdown_at = Some(self.step + steps);
        self.drive_worker(broker)
    }

    /// Stops the brokers whose shutdown delay has elapsed.
    pub fn complete_shutdowns(&mut self) -> CheckResult {
        for broker in 0..self.brokers.len() {
            let is_due = self.brokers[broker]
                .shutdown_at
                .is_some_and(|at| at <= self.step);
            if is_due && self.brokers[broker].is_up() {
                self.flush(broker)?;
                if self.brokers[broker].is_up() {
                    self.trace_event(format!("broker {broker} has shut down"));
                    self.crash(broker)?;
                }
            }
        }
        Ok(())
    }

    /// Picks a random replica assignment for a partition.
    pub fn random_assignment(&mut self, replicas: usize) -> Vec<BrokerId> {
        let mut all: Vec<BrokerId> = (0..self.brokers.len() as BrokerId).collect();
        while all.len() > replicas {
            let at = self.rng.random_range(0..all.len());
            all.remove(at);
        }
        let first = self.rng.random_range(0..all.len());
        all.rotate_left(first);
        all
    }
}
