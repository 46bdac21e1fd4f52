//! When a whole cluster is as it should be, and how it gets there.

use super::{Stage, World};
use crate::oracle::Checked;
use millrace_cluster::members;
use millrace_metadata::{BrokerId, GROUP, Image};
use millrace_common::ports::{GroupId, PeerId};
use rand::Rng;
use std::collections::BTreeSet;
use std::sync::Arc;

impl World {
    /// As who leads it knows it.
    fn newest_image(&self) -> Option<Arc<Image>> {
        let (leader, _) = self.leader(GROUP)?;
        self.image(leader)
    }

    /// Of all topics, and of the metadata.
    pub fn known_groups(&self) -> BTreeSet<GroupId> {
        let mut groups: BTreeSet<GroupId> = self.configs.keys().copied().collect();
        if let Some(image) = self.newest_image() {
            let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
            groups.extend(partitions.map(|partition| partition.group));
        }
        groups
    }

    /// Whether the members of a group are those that the metadata says, all with a vote and where they belong.
    pub fn is_as_told(&self, group: GroupId) -> bool {
        let (Some((_, status)), Some(image)) = (self.leader(group), self.newest_image()) else {
            return false;
        };
        if group == GROUP {
            let replicas = self.brokers.iter().map(|broker| broker.metadata_replica);
            let replicas: Vec<PeerId> = replicas.collect();
            let follows = |broker: &crate::broker::Broker| {
                let running = broker.running.as_ref();
                running.is_some_and(|running| running.process.stage == Stage::Follows)
            };
            return members::is_whole(&status, &replicas) && self.brokers.iter().all(follows);
        }
        let Some(partition) = image.partition_of(group) else {
            return false;
        };
        let is_home = |broker: usize| {
            let runs = self.brokers[broker].local.get(&group).copied();
            runs == partition.peer_of(broker as BrokerId)
        };
        !partition.is_reassigned()
            && members::is_whole(&status, &partition.peers)
            && (0..self.brokers.len()).all(is_home)
    }

    /// Faults take a break until all is well.
    pub fn calm(&mut self) -> Checked {
        self.note("faults take a break");
        self.heal()?;
        self.settle("in a break")?;
        self.is_healed = false;
        Ok(())
    }

    /// A broker is asked to end: it hands over first, and what it was asked for meanwhile is lost or not.
    pub fn shut_down(&mut self, broker: usize) -> Checked {
        self.note(format!("broker {broker} is asked to end"));
        let members = self.process(broker).members.clone();
        for (group, members) in members {
            let (heir, _) = members[self.rng.random_range(0..members.len())];
            self.running(broker).worker.transfer_leader(group, heir);
        }
        if let Some(status) = self.status(broker, GROUP)
            && let Some(heir) = status.membership.voters.first()
        {
            self.running(broker).worker.transfer_leader(GROUP, *heir);
        }
        let steps = self.rng.random_range(1..100);
        self.brokers[broker].ends_at = Some(self.step + steps);
        self.pump(broker)
    }

    /// Those whose time has come.
    pub fn end(&mut self) -> Checked {
        for broker in 0..self.brokers.len() {
            let is_due = self.brokers[broker]
                .ends_at
                .is_some_and(|at| at <= self.step);
            if is_due && self.brokers[broker].is_up() {
                self.flush(broker)?;
                if self.brokers[broker].is_up() {
                    self.note(format!("broker {broker} ends"));
                    self.crash(broker)?;
                }
            }
        }
        Ok(())
    }

    /// A place for one of the partitions' replicas.
    pub fn some_replicas(&mut self) -> Vec<BrokerId> {
        let mut all: Vec<BrokerId> = (0..self.brokers.len() as BrokerId).collect();
        while all.len() > self.plan.replicas {
            let at = self.rng.random_range(0..all.len());
            all.remove(at);
        }
        let first = self.rng.random_range(0..all.len());
        all.rotate_left(first);
        all
    }
}
