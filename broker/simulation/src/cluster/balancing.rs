//! Balancing and draining. The active controller runs the real planner on its own view of the
//! cluster, and an administrator drains, cordons and reactivates brokers.
//!
//! Unlike the real executor, the controller keeps a plan when the brokers change, so the metadata
//! state machine also receives outdated moves.

use super::World;
use crate::oracle::{CheckResult, violation};
use crate::plan::BalancerPlan;
use millrace_balancer::{
    self as planner, BrokerStatus, Mobility, PartitionStatus, Plan, PlannerInput,
};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, BrokerState, GROUP, MetadataCommand, MetadataImage};
use millrace_raft::RaftRole;
use rand::RngExt;
use std::collections::BTreeMap;

const RACKS: usize = 3;
const TOLERANCE_PERCENT: u32 = 5;
/// The partitions are reported as empty, so any space is enough.
const AVAILABLE_BYTES: u64 = 1 << 40;
/// How often the cluster may settle in the final phase while the planner still has moves.
const MAX_SETTLES: usize = 100;

/// The balancer's state on the active controller.
#[derive(Default)]
pub struct BalancerState {
    /// The latest plan, with the moves that have not started yet.
    plan: Plan,
    /// The step since which each unreachable broker has been down.
    down_since: BTreeMap<usize, usize>,
}

impl World {
    /// Each drainable broker shares its rack with a broker that is never drained.
    pub(super) fn rack(&self, broker: usize) -> Option<String> {
        let balancer = self.plan.balancer.filter(|balancer| balancer.has_racks)?;
        let brokers = self.brokers.len();
        let position = (broker + brokers - balancer.first_drainable) % brokers;
        Some(format!("rack-{}", position % RACKS))
    }

    /// Sends an administrator's request through `broker`. The request may be lost.
    pub fn send_balancer_request(&mut self, broker: usize) -> CheckResult {
        let (Some(balancer), Some(image)) = (self.plan.balancer, self.image(broker)) else {
            return Ok(());
        };
        if self.may_lose_metadata_replica() {
            return Ok(());
        }
        let target = (balancer.first_drainable + self.rng.random_range(0..2)) % self.brokers.len();
        let set_state = |state| MetadataCommand::SetBrokerStates {
            brokers: [target as BrokerId].into(),
            state,
        };
        let command = match (self.rng.random_range(0..10), image.topic("main")) {
            // The admin clients' reassignments pin the topic.
            (0..=1, Some(topic)) => MetadataCommand::SetTopicPin {
                id: topic.id,
                is_pinned: false,
            },
            (2, _) => set_state(BrokerState::Cordoned),
            (3..=5, _) => set_state(BrokerState::Active),
            _ => set_state(BrokerState::Draining),
        };
        self.trace_event(format!("broker {broker} submits {command:?}"));
        self.submit_once(broker, command)
    }

    /// Returns whether a member of the metadata quorum is lost or about to be. A drain can leave
    /// two voters, and no quorum of two survives the loss of one.
    fn may_lose_metadata_replica(&self) -> bool {
        let is_lost = |peer| self.lost_peers.contains(&(GROUP, peer));
        self.brokers.iter().any(|broker| broker.is_corrupted)
            || (self.members(GROUP)).is_none_or(|members| members.all().any(is_lost))
    }

    /// On the active controller, plans if necessary and starts the moves that may start.
    pub(super) fn run_balancer(&mut self, broker: usize) -> CheckResult {
        let Some(balancer) = self.plan.balancer else {
            return Ok(());
        };
        let status = self.status(broker, GROUP);
        let is_controller = status.is_some_and(|status| status.role == RaftRole::Leader);
        let Some(image) = self.image(broker).filter(|_| is_controller) else {
            self.process(broker).balancer = BalancerState::default();
            return Ok(());
        };
        self.update_down_brokers(broker);
        let is_expired = self
            .rng
            .random_bool(if self.is_healed { 0.03 } else { 0.1 });
        if is_expired || self.process(broker).balancer.plan.moves.is_empty() {
            self.process(broker).balancer.plan = self.plan_moves(broker, &image, balancer);
        }
        let Plan {
            moves,
            blocked_reassignments: blocked,
            ..
        } = &mut self.process(broker).balancer.plan;
        for planned in
            planner::take_startable(moves, &image, blocked, balancer.max_moves_per_broker)
        {
            self.trace_event(format!("broker {broker} starts {planned:?}"));
            self.submit_once(broker, planned.command())?;
        }
        Ok(())
    }

    fn update_down_brokers(&mut self, controller: usize) {
        let step = self.step;
        let brokers = self.brokers.len();
        let process = self.process(controller);
        for broker in 0..brokers {
            if broker == controller || process.up.contains_key(&broker) {
                process.balancer.down_since.remove(&broker);
            } else {
                process.balancer.down_since.entry(broker).or_insert(step);
            }
        }
    }

    pub(super) fn plan_moves(
        &self,
        controller: usize,
        image: &MetadataImage,
        balancer: BalancerPlan,
    ) -> Plan {
        let process = &self.brokers[controller].running().process;
        let down_since = &process.balancer.down_since;
        let status = |broker: usize| match down_since.get(&broker) {
            Some(since) if self.step - since >= balancer.dead_after_steps => BrokerStatus::Dead,
            Some(_) => BrokerStatus::Down,
            None => BrokerStatus::Up {
                available_bytes: AVAILABLE_BYTES,
            },
        };
        let brokers = (0..self.brokers.len()).map(|broker| (broker as BrokerId, status(broker)));
        let is_down = |broker: &BrokerId| down_since.contains_key(&(*broker as usize));
        let mobility = |group: RaftGroupId| match self.leader(group).and(image.partition_of(group))
        {
            None => Mobility::Offline,
            Some(partition) if partition.replicas.iter().any(is_down) => Mobility::EvacuationOnly,
            Some(_) => Mobility::Free,
        };
        let wait = |group: RaftGroupId| {
            let (leader, _) = self.leader(group)?;
            self.brokers[leader].running().process.led.get(&group)?.wait
        };
        planner::plan(&PlannerInput {
            image,
            brokers: &brokers.collect(),
            partition: &|group| PartitionStatus {
                mobility: mobility(group),
                wait: wait(group),
                ..PartitionStatus::default()
            },
            is_in_sync: &|_, broker| !is_down(&broker),
            is_balancing: true,
            is_paused: false,
            restores_leaders: true,
            tolerance_percent: TOLERANCE_PERCENT,
            max_replicas: &|_| usize::MAX,
        })
    }

    /// Runs the settled cluster until the planner has no more moves, and checks the result. Having
    /// settled implies that drained brokers have deleted their replicas and lost their votes.
    pub fn finish_balancing(&mut self) -> CheckResult {
        let Some(balancer) = self.plan.balancer else {
            return Ok(());
        };
        let mut moves = Vec::new();
        for _ in 0..MAX_SETTLES {
            self.settle("while balancing")?;
            let controller = self
                .leader(GROUP)
                .map(|(broker, _)| broker)
                .expect("a settled cluster has an active controller");
            let image = self.image(controller).expect("the controller is running");
            moves = self.plan_moves(controller, &image, balancer).moves;
            if moves.is_empty() {
                return self.check_drained(&image);
            }
        }
        violation(format!("the balancer still plans {moves:?}"))
    }

    /// Checks that each partition has kept its replication factor, and that a draining broker only
    /// keeps a replica if no other broker can take it.
    fn check_drained(&self, image: &MetadataImage) -> CheckResult {
        let is_draining = |id: &BrokerId| image.broker_state(*id) == BrokerState::Draining;
        for partition in image.topics.values().flat_map(|topic| &topic.partitions) {
            let replicas = &partition.replicas;
            if !self.plan.replication_factors.contains(&replicas.len()) {
                return violation(format!("{partition:?} has the wrong number of replicas"));
            }
            let mut others = image.brokers.keys().filter(|id| !replicas.contains(id));
            if replicas.iter().any(is_draining) && others.any(|id| image.accepts_replicas(*id)) {
                return violation(format!("{partition:?} is still on a draining broker"));
            }
        }
        Ok(())
    }
}
