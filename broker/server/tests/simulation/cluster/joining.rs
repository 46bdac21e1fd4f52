//! How a cluster begins, and how brokers join it.

use super::{Stage, World};
use crate::oracle::Checked;
use crate::plan::Planted;
use millrace_cluster::members;
use millrace_cluster::voters::{Beginning, Heard, admit, begin};
use millrace_metadata::{BrokerId, GROUP};
use millrace_partition::TopicConfig;
use millrace_common::ports::{PeerId, named};
use millrace_raft::{Reply, Role};
use std::collections::{BTreeMap, BTreeSet};

impl World {
    pub(super) fn join(&mut self, broker: usize) -> Checked {
        let Some(status) = self.status(broker, GROUP) else {
            return self.found(broker);
        };
        if self.plan.is(Planted::HastyDeletion)
            && let Some(image) = self.image(broker)
        {
            self.delete_unwanted(broker, &image)?;
            if !self.brokers[broker].is_up() {
                return Ok(());
            }
        }
        let is_member = named(&status.membership).any(|peer| peer == status.peer);
        if is_member && status.leader != 0 {
            self.process(broker).stage = Stage::Registers;
        } else if !is_member {
            let others: Vec<usize> = self.process(broker).up.keys().copied().collect();
            for other in others {
                if self.reaches(broker, other) {
                    self.let_in(other, broker)?;
                }
            }
        }
        Ok(())
    }

    /// Makes the replica of the metadata. The first of the controllers decides who votes; the others learn it.
    fn found(&mut self, broker: usize) -> Checked {
        let mut voters = Vec::new();
        if broker == 0 {
            let others = match self.plan.is(Planted::SecondCluster) {
                true => 0..0,
                false => 1..self.plan.controllers,
            };
            let heard: BTreeMap<BrokerId, Heard> = others
                .map(|other| (other as BrokerId, self.hear(broker, other)))
                .collect();
            match begin(self.brokers[broker].metadata_replica, &heard) {
                Beginning::Wait(_) => return Ok(()),
                Beginning::Join => {}
                Beginning::Found(all) => voters = all,
            }
        }
        self.note(format!("broker {broker} begins with voters {voters:?}"));
        let replica = self.brokers[broker].metadata_replica;
        if self.make(broker, &[(GROUP, replica, voters)])? {
            self.take_part(broker, GROUP, replica, &TopicConfig::default())?;
        }
        Ok(())
    }

    fn hear(&self, from: usize, to: usize) -> Heard {
        if !self.reaches(from, to) {
            return Heard::Nothing;
        }
        let is_new = self
            .status(to, GROUP)
            .is_none_or(|status| status.last_index == 0 && status.membership.voters.is_empty());
        match is_new {
            true => Heard::IsNew(self.brokers[to].metadata_replica),
            false => Heard::KnowsACluster,
        }
    }

    /// `at` makes a broker's replica a learner, if it leads.
    fn let_in(&mut self, at: usize, broker: usize) -> Checked {
        let replica = self.brokers[broker].metadata_replica;
        let (Some(status), Some(image)) = (self.status(at, GROUP), self.image(at)) else {
            return Ok(());
        };
        let members: BTreeSet<PeerId> = named(&status.membership).collect();
        if status.role != Role::Leader || members.contains(&replica) {
            return Ok(());
        }
        let before = image.brokers.get(&(broker as BrokerId));
        let changes = admit(
            &members,
            replica,
            before.map(|known| known.metadata_replica),
        );
        self.note(format!("broker {at} lets broker {broker} in: {changes:?}"));
        let worker = &mut self.running(at).worker;
        worker.change_membership(GROUP, &members::change(changes), Reply::ignored());
        self.pump(at)
    }
}
