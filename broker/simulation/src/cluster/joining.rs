//! Bootstrapping a cluster and joining it.

use super::{StartupStage, World};
use crate::oracle::CheckResult;
use crate::plan::InjectedBug;
use millrace_cluster::members;
use millrace_cluster::quorum::voters::{
    BootstrapDecision, ControllerState, admit, decide_bootstrap,
};
use millrace_common::ports::PeerId;
use millrace_metadata::{BrokerId, GROUP};
use millrace_partition::TopicConfig;
use millrace_raft::{RaftRole, Reply};
use std::collections::{BTreeMap, BTreeSet};

impl World {
    pub(super) fn join(&mut self, broker: usize) -> CheckResult {
        let Some(status) = self.status(broker, GROUP) else {
            return self.bootstrap(broker);
        };
        if self.plan.has_bug(InjectedBug::PrematureDeletion)
            && let Some(image) = self.image(broker)
        {
            self.delete_unwanted(broker, &image)?;
            if !self.brokers[broker].is_up() {
                return Ok(());
            }
        }
        let is_member = status.membership.all().any(|peer| peer == status.peer);
        if is_member && status.leader != PeerId::NONE {
            self.process(broker).stage = StartupStage::Registering;
        } else if !is_member {
            let others: Vec<usize> = self.process(broker).up.keys().copied().collect();
            for other in others {
                if self.can_reach(broker, other) {
                    self.add_metadata_learner(other, broker)?;
                }
            }
        }
        Ok(())
    }

    /// Creates the metadata replica. The first controller chooses the initial voters, and the other
    /// brokers learn them through raft.
    fn bootstrap(&mut self, broker: usize) -> CheckResult {
        let mut voters = Vec::new();
        if broker == 0 {
            let others = if self.plan.has_bug(InjectedBug::SecondCluster) {
                0..0
            } else {
                1..self.plan.controllers
            };
            let discovered: BTreeMap<BrokerId, ControllerState> = others
                .map(|other| (other as BrokerId, self.discover(broker, other)))
                .collect();
            match decide_bootstrap(self.brokers[broker].metadata_replica, &discovered) {
                BootstrapDecision::Wait(_) => return Ok(()),
                BootstrapDecision::Join => {}
                BootstrapDecision::Bootstrap(all) => voters = all,
            }
        }
        self.trace_event(format!(
            "broker {broker} creates its metadata replica with voters {voters:?}"
        ));
        let replica = self.brokers[broker].metadata_replica;
        if self.create_replicas(broker, &[(GROUP, replica, voters)])? {
            self.start_replica(broker, GROUP, replica, &TopicConfig::default())?;
        }
        Ok(())
    }

    fn discover(&self, from: usize, to: usize) -> ControllerState {
        if !self.can_reach(from, to) {
            return ControllerState::Unknown;
        }
        let is_new = self
            .status(to, GROUP)
            .is_none_or(|status| status.last_index == 0 && status.membership.voters.is_empty());
        if is_new {
            ControllerState::Empty(self.brokers[to].metadata_replica)
        } else {
            ControllerState::InCluster
        }
    }

    /// If `controller` is the active controller, it adds the broker's metadata replica as a
    /// learner.
    fn add_metadata_learner(&mut self, controller: usize, broker: usize) -> CheckResult {
        let replica = self.brokers[broker].metadata_replica;
        let (Some(status), Some(image)) = (self.status(controller, GROUP), self.image(controller))
        else {
            return Ok(());
        };
        let members: BTreeSet<PeerId> = status.membership.all().collect();
        if status.role != RaftRole::Leader || members.contains(&replica) {
            return Ok(());
        }
        let registered = image.brokers.get(&(broker as BrokerId));
        let changes = admit(
            &members,
            replica,
            registered.map(|known| known.metadata_replica),
        );
        self.trace_event(format!(
            "broker {controller} adds broker {broker} to the metadata quorum: {changes:?}"
        ));
        let worker = &mut self.running(controller).worker;
        worker.change_membership(GROUP, &members::change(changes), Reply::ignored());
        self.drive_worker(controller)
    }
}
