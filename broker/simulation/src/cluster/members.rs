//! Membership and elections. Leaders reconcile the members of their groups, and replicas without a
//! leader campaign in their election slot.

use super::{ELECTION_SLOTS, World};
use crate::oracle::CheckResult;
use crate::plan::InjectedBug;
use millrace_balancer::{ReassignmentWait, WaitReason};
use millrace_cluster::isr::planner::{MembershipPlanner, MembershipStep};
use millrace_cluster::leadership::election_slots::is_own_slot;
use millrace_cluster::members::{change, is_caught_up};
use millrace_cluster::quorum::voters::{VoteHandover, plan_handover, plan_voter_changes};
use millrace_common::ports::{PeerId, RaftGroupId, Term};
use millrace_metadata::{BrokerId, BrokerState, GROUP, MetadataCommand};
use millrace_raft::{PeerProgress, RaftRole, Reply};
use std::time::Duration;

/// How long a voter may be down before another broker replaces it.
const VOTER_REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Simulated time per step. 60 seconds correspond to 600 steps, or 600 ticks in the final phase.
const STEP_DURATION: Duration = Duration::from_millis(100);

/// The leader's state for one partition and term.
#[derive(Default)]
pub struct LedPartition {
    term: Term,
    planner: MembershipPlanner,
    pub wait: Option<ReassignmentWait>,
}

impl World {
    /// Moves the membership of each partition that the broker leads toward its assignment in the
    /// metadata.
    pub(super) fn reconcile_members(&mut self, broker: usize) -> CheckResult {
        let Some(image) = self.image(broker) else {
            return Ok(());
        };
        let groups: Vec<RaftGroupId> = self.process(broker).members.keys().copied().collect();
        for group in groups {
            let Some(running) = self.brokers[broker].running.as_ref() else {
                return Ok(());
            };
            let (Some(mut status), Some((topic, index, partition))) = (
                running.worker.leader_status(group, true),
                image.locate_group(group),
            ) else {
                continue;
            };

            let ignores_liveness = self.plan.has_bug(InjectedBug::UncheckedRemoval);
            for replica in &mut status.progress {
                if ignores_liveness && replica.is_voter {
                    (replica.is_active, replica.matched) = (true, status.last_index);
                }
            }

            let led = self.process(broker).led.remove(&group);
            let mut led = led
                .filter(|led| led.term == status.term)
                .unwrap_or_default();
            let step = led.planner.next_step(&status, partition, |host| {
                let problem = self.broker_problem(broker, host as usize);
                problem.filter(|problem| !ignores_liveness || *problem != WaitReason::Down)
            });
            (led.term, led.wait) = (status.term, None);

            let mut command = None;
            match step {
                MembershipStep::Idle => {}
                MembershipStep::Wait(_) if self.plan.has_bug(InjectedBug::UnreportedBlocker) => {}
                MembershipStep::Wait(wait) => led.wait = Some(wait),
                MembershipStep::RefreshMetadata => {
                    if self
                        .newest_image()
                        .is_some_and(|newest| newest.version == image.version)
                    {
                        led.planner.metadata_refreshed();
                    }
                }
                MembershipStep::TransferLeadership(successor) => {
                    self.running(broker)
                        .worker
                        .transfer_leader(group, successor);
                }
                MembershipStep::Change(next) => {
                    self.trace_event(format!("applying {:?} for {partition:?}", next.changes));
                    let worker = &mut self.running(broker).worker;
                    worker.change_membership(group, &next, Reply::ignored());
                }
                MembershipStep::EndReassignment => {
                    let is_confirmed = self
                        .leader(group)
                        .is_some_and(|(leader, _)| leader == broker);
                    command = is_confirmed
                        .then(|| MetadataCommand::end_reassignment(topic, index, partition));
                }
            }

            self.process(broker).led.insert(group, led);
            if let Some(command) = command {
                self.submit_once(broker, command)?;
            }
        }
        self.drive_worker(broker)
    }

    /// Returns why `observer` cannot rely on `broker`, if there is a reason.
    fn broker_problem(&self, observer: usize, broker: usize) -> Option<WaitReason> {
        let up = &self.brokers[observer].running().process.up;
        if broker != observer && !up.contains_key(&broker) {
            return Some(WaitReason::Down);
        }
        self.brokers[broker]
            .shutdown_at
            .map(|_| WaitReason::ShuttingDown)
    }

    /// On the active controller, keeps the metadata quorum at its target number of voters, and
    /// takes the votes of draining brokers away.
    pub(super) fn reconcile_voters(&mut self, broker: usize) -> CheckResult {
        let now = self.start_time + STEP_DURATION * self.step as u32;
        let status = self.status(broker, GROUP);
        let Some(status) = status.filter(|status| status.role == RaftRole::Leader) else {
            self.process(broker).down_since.clear();
            return Ok(());
        };

        let (alive, down): (Vec<&PeerProgress>, Vec<&PeerProgress>) = status
            .progress
            .iter()
            .partition(|replica| self.is_peer_alive(broker, GROUP, replica.peer));
        let since = &mut self.process(broker).down_since;
        since.retain(|peer, _| down.iter().any(|replica| replica.peer == *peer));
        for replica in &down {
            since.entry(replica.peer).or_insert(now);
        }
        let voters = &status.membership.voters;
        let is_lost = |peer: &PeerId| {
            let since = since.get(peer);
            since.is_some_and(|since| now.duration_since(*since) >= VOTER_REPLACEMENT_TIMEOUT)
        };
        let lost: Vec<PeerId> = voters.iter().copied().filter(is_lost).collect();

        let Some(image) = self.image(broker) else {
            return Ok(());
        };
        let is_draining = |id: BrokerId| image.broker_state(id) == BrokerState::Draining;
        let draining: Vec<PeerId> = image
            .brokers
            .values()
            .filter(|it| is_draining(it.id))
            .map(|it| it.metadata_replica)
            .collect();
        let ready: Vec<PeerId> = alive
            .iter()
            .filter(|replica| {
                let host = self.locate_peer(broker, GROUP, replica.peer);
                host.is_none_or(|host| !is_draining(host as BrokerId))
            })
            .filter(|replica| !replica.is_voter && is_caught_up(replica, &status))
            .map(|replica| replica.peer)
            .collect();

        let is_up = |peer| alive.iter().any(|replica| replica.peer == peer);
        let racks = Default::default();
        let changes = match plan_handover(voters, status.peer, &draining, &ready, is_up, &racks) {
            Some(VoteHandover::Change(changes)) => changes,
            Some(VoteHandover::TransferLeadership(successor)) => {
                self.trace_event(format!(
                    "draining broker {broker} transfers the metadata leadership to {successor}"
                ));
                let worker = &mut self.running(broker).worker;
                worker.transfer_leader(GROUP, successor);
                return self.drive_worker(broker);
            }
            None => plan_voter_changes(voters, &lost, &ready, &racks),
        };
        if changes.is_empty() {
            return Ok(());
        }

        self.trace_event(format!("changing metadata quorum voters: {changes:?}"));
        let worker = &mut self.running(broker).worker;
        worker.change_membership(GROUP, &change(changes), Reply::ignored());
        self.drive_worker(broker)
    }

    /// Starts an election for each leaderless local replica whose election slot has come.
    pub(super) fn start_elections(&mut self, broker: usize) -> CheckResult {
        let process = self.process(broker);
        if process.election_slots_left == 0 {
            return Ok(());
        }
        let slot = ELECTION_SLOTS - process.election_slots_left;
        process.election_slots_left -= 1;
        let groups: Vec<RaftGroupId> = self.brokers[broker]
            .local_replicas
            .keys()
            .copied()
            .collect();
        for group in groups {
            if self.should_campaign(broker, group, slot) {
                self.running(broker).worker.campaign(group);
            }
        }
        self.drive_worker(broker)
    }

    fn should_campaign(&self, broker: usize, group: RaftGroupId, slot: usize) -> bool {
        let Some(status) = self.status(broker, group) else {
            return false;
        };
        let members = &self.brokers[broker].running().process.members;
        let mut alive: Vec<PeerId> = match members.get(&group) {
            Some(members) => members.iter().map(|(peer, _)| *peer).collect(),
            None => status.membership.voters.clone(),
        };
        if group == GROUP {
            alive.sort_unstable();
        }
        alive.retain(|peer| self.is_peer_alive(broker, group, *peer));
        !self.is_peer_alive(broker, group, status.leader)
            && is_own_slot(slot, 0, &alive, status.peer)
    }
}
