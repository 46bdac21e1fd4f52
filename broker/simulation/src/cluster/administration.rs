//! A scenario of ordinary administration on a reliable network: random reassignments to one, two or
//! three replicas, cancellations, drains, graceful stops, kills and restarts. It checks two
//! invariants against the true state of the cluster:
//!
//! - **No step removes a live majority.** Only a kill may do that, or a graceful stop in a
//!   partition that has one voter, or that already lacks a voter or a leader.
//! - **Every change finishes or names its blocker,** and can be cancelled until it has finished.

use super::{StartupStage, World};
use crate::oracle::{CheckResult, violation};
use millrace_cluster::members::delays_shutdown;
use millrace_common::ports::{Index, Members, PeerId, RaftGroupId};
use millrace_metadata::{
    BrokerId, BrokerState, GROUP, MetadataCommand, MetadataLimits, Partition, preview,
};
use millrace_raft::RaftRole;
use rand::RngExt;
use std::collections::{BTreeMap, BTreeSet};

const ACTIONS: usize = 40;
/// A graceful stop ends after this many rounds, like the broker's after its timeout.
const MAX_SHUTDOWN_ROUNDS: usize = 50;
/// Without further actions, every change must be finished or explained after this many rounds.
const MAX_UNEXPLAINED_ROUNDS: usize = 600;

struct Administrator<'a> {
    world: &'a mut World,
    /// The latest membership that any replica of each group has applied, with its applied index.
    memberships: BTreeMap<RaftGroupId, (Index, Members)>,
    /// The groups that had a live majority at the previous check, and so must still have one.
    available: BTreeSet<RaftGroupId>,
}

impl World {
    pub fn run_administration(&mut self) -> CheckResult {
        self.converge()?;
        self.is_healed = true;
        let mut administrator = Administrator {
            world: self,
            memberships: BTreeMap::new(),
            available: BTreeSet::new(),
        };
        for _ in 0..ACTIONS {
            for _ in 0..administrator.world.rng.random_range(1..10) {
                administrator.round()?;
            }
            administrator.act()?;
        }
        administrator.await_explanations()
    }
}

impl Administrator<'_> {
    fn act(&mut self) -> CheckResult {
        let world = &mut *self.world;
        let broker = world.random_broker(true).expect("a majority is up");
        match world.rng.random_range(0..20) {
            0..=5 => self.reassign(broker, false),
            6..=7 => self.reassign(broker, true),
            8..=10 => world.send_balancer_request(broker),
            11..=13 => world
                .random_broker(false)
                .map_or(Ok(()), |down| world.open(down)),
            14 => self.await_explanations(),
            15 => world.produce(),
            _ if !self.has_majority_without(GROUP, Some(broker)) => Ok(()),
            16..=18 => self.stop_gracefully(broker),
            _ => {
                self.world.trace_event(format!("broker {broker} is killed"));
                self.available.clear();
                self.world.crash(broker)?;
                self.check_majorities()
            }
        }
    }

    /// Reassigns some partitions, or cancels their reassignments.
    fn reassign(&mut self, broker: usize, is_cancellation: bool) -> CheckResult {
        let world = &mut *self.world;
        let Some(topic) = world
            .image(broker)
            .and_then(|image| image.topic("main").cloned())
        else {
            return Ok(());
        };
        for _ in 0..3 {
            let replicas = world.rng.random_range(1..=3);
            let command = MetadataCommand::Reassign {
                id: topic.id,
                partition: world.rng.random_range(0..topic.partitions.len() as u32),
                replicas: (!is_cancellation).then(|| world.random_assignment(replicas)),
            };
            world.trace_event(format!("broker {broker} submits {command:?}"));
            world.submit_once(broker, command)?;
        }
        Ok(())
    }

    fn stop_gracefully(&mut self, broker: usize) -> CheckResult {
        self.world
            .trace_event(format!("broker {broker} starts shutting down"));
        let mut must_survive = self.available.clone();
        must_survive.retain(|group| {
            let voters = &self.memberships[group].1.voters;
            let is_healthy = voters
                .iter()
                .all(|voter| self.host(*group, *voter).is_some());
            // A removal that is already proposed may leave this broker as the only voter.
            let leader = self.world.leader(*group);
            let is_settled = leader.is_some_and(|(_, status)| status.applied == status.last_index);
            let can_demote = is_healthy && voters.len() > 1 && is_settled;
            *group != GROUP && (can_demote || self.has_majority_without(*group, Some(broker)))
        });
        self.world.brokers[broker].shutdown_at = Some(usize::MAX);
        for _ in 0..MAX_SHUTDOWN_ROUNDS {
            self.round()?;
            if !self.hand_over(broker)? {
                break;
            }
        }
        self.world.flush(broker)?;
        self.world
            .trace_event(format!("broker {broker} has shut down"));
        self.world.crash(broker)?;
        self.available = must_survive;
        self.check_majorities()
    }

    /// Transfers the leaderships of a broker that is shutting down. Returns whether it must wait.
    fn hand_over(&mut self, broker: usize) -> CheckResult<bool> {
        let world = &mut *self.world;
        let mut must_wait = false;
        for group in Vec::from_iter(world.process(broker).members.keys().copied()) {
            let Some(status) = world.status(broker, group) else {
                continue;
            };
            let is_staying = |peer| peer != status.peer && world.is_peer_alive(broker, group, peer);
            must_wait |= delays_shutdown(&status, is_staying);
            let mut voters = status.membership.voters.iter().copied();
            if status.role == RaftRole::Leader
                && let Some(successor) = voters.find(|peer| is_staying(*peer))
            {
                world
                    .running(broker)
                    .worker
                    .transfer_leader(group, successor);
                must_wait = true;
            }
        }
        world.drive_worker(broker)?;
        Ok(must_wait)
    }

    /// Runs one round, at whose end no message is in flight. A kill then cannot race with a change.
    fn round(&mut self) -> CheckResult {
        self.world.step += 1;
        self.world.round_of_running_brokers()?;
        self.world.deliver_all()?;
        self.check_majorities()
    }

    /// Returns the broker on which a replica is running.
    fn host(&self, group: RaftGroupId, peer: PeerId) -> Option<usize> {
        self.world.brokers.iter().position(|broker| {
            let running = broker.running.as_ref();
            running.is_some_and(|running| running.worker.contains(group))
                && broker.local_replicas.get(&group) == Some(&peer)
        })
    }

    fn has_majority_without(&self, group: RaftGroupId, stopped: Option<usize>) -> bool {
        let is_live = |peer: &&PeerId| {
            self.host(group, **peer)
                .is_some_and(|host| Some(host) != stopped)
        };
        let (_, membership) = &self.memberships[&group];
        [&membership.voters, &membership.voters_outgoing]
            .iter()
            .all(|voters| {
                voters.is_empty() || 2 * voters.iter().filter(is_live).count() > voters.len()
            })
    }

    fn check_majorities(&mut self) -> CheckResult {
        for group in self.world.groups() {
            let latest = self.memberships.entry(group).or_default();
            for broker in 0..self.world.brokers.len() {
                let status = self.world.status(broker, group);
                if let Some(newer) = status.filter(|status| status.applied > latest.0) {
                    *latest = (newer.applied, newer.membership);
                }
            }
            if self.has_majority_without(group, None) {
                self.available.insert(group);
            } else if self.available.contains(&group) {
                let membership = &self.memberships[&group];
                let brokers = 0..self.world.brokers.len();
                let replicas =
                    Vec::from_iter(brokers.map(|broker| self.world.status(broker, group)));
                return violation(format!(
                    "group {group} lost its live majority: {membership:?}, with {replicas:?}"
                ));
            }
        }
        Ok(())
    }

    fn await_explanations(&mut self) -> CheckResult {
        let mut problem = String::new();
        for _ in 0..MAX_UNEXPLAINED_ROUNDS {
            self.round()?;
            match self.check_explained() {
                Err(unexplained) if self.available.contains(&GROUP) => problem = unexplained,
                _ => return Ok(()),
            }
        }
        violation(problem)
    }

    /// Checks that the controller gives a true reason for each unfinished reassignment and drain.
    fn check_explained(&self) -> Result<(), String> {
        let world = &*self.world;
        let (controller, _) = world.leader(GROUP).ok_or("no active controller")?;
        let mut running = world.brokers.iter().flat_map(|broker| &broker.running);
        if running.any(|running| running.process.stage != StartupStage::Active) {
            return Err("a broker has not started".to_owned());
        }
        let image = world.image(controller).expect("the controller is running");
        let balancer = world.plan.balancer.expect("the scenario has a balancer");
        let plan = world.plan_moves(controller, &image, balancer);
        let topic = image.topic("main").expect("the topic is never deleted");
        for (index, partition) in (0..).zip(&topic.partitions) {
            let blocked = plan.blocked_reassignments.get(&partition.group);
            let cancel = MetadataCommand::Reassign {
                id: topic.id,
                partition: index,
                replicas: None,
            };
            let is_explained = blocked
                .is_some_and(|blocked| self.is_true_blocker(partition, blocked.broker))
                && preview(&image, cancel, MetadataLimits::UNLIMITED).is_ok();
            if partition.is_reassigning() && !is_explained {
                let membership = &self.memberships[&partition.group];
                return Err(format!(
                    "{partition:?} with {membership:?} is stuck: {blocked:?}"
                ));
            }
        }
        let is_stuck = |id: &&BrokerId| {
            image.broker_state(**id) == BrokerState::Draining
                && image.usage.replicas(**id) > 0
                && !plan.blocked.contains_key(id)
        };
        match image.brokers.keys().find(is_stuck) {
            Some(id) => Err(format!("the drain of broker {id} has no blocker: {plan:?}")),
            None => Ok(()),
        }
    }

    fn is_true_blocker(&self, partition: &Partition, blocker: Option<BrokerId>) -> bool {
        match blocker {
            Some(id) => {
                !self.world.brokers[id as usize].is_up() && !partition.removing.contains(&id)
            }
            None => !self.available.contains(&partition.group),
        }
    }
}
