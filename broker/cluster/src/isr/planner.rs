//! Decides how a partition's leader moves its raft group toward the assignment in the metadata.
//!
//! A new replica joins as a learner. Once it is *ready* (its broker is healthy, and it responds and
//! has caught up), one joint consensus change promotes it and removes the old replica. The leader
//! then asks the controller to end the reassignment, upon which the old replica is deleted.
//!
//! In an idle group, a replica that has stopped working still looks ready. Before the leader relies
//! on a replica, it therefore appends a *probe*: an entry that ready replicas must have persisted.
//!
//! **Invariants:**
//!
//! - A voter is removed only if a majority of the remaining voters is ready. The group must also
//!   keep as many voters, and as many ready ones, as it had, unless the target has fewer replicas.
//! - A leader adds or removes members only with metadata that is at least as recent as its
//!   election. With older metadata it could bring back replicas that are being deleted.
//! - A reassignment that cannot take its next step names the broker that it waits for.

use crate::members::{change, has_live_majority, needs_demotion, single};
use millrace_balancer::{ReassignmentWait, WaitReason};
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::{Index, PeerId};
use millrace_metadata::{BrokerId, Partition};
use millrace_raft::RaftStatus;
use raft::eraftpb::ConfChangeType::{self, AddLearnerNode, AddNode, RemoveNode};
use raft::eraftpb::ConfChangeV2;
use std::collections::BTreeMap;

/// After this many failed transfers, a leader that is to be removed removes itself.
const MAX_HANDOVERS: u32 = 4;

/// A replica is reported as not responding after this many consecutive checks. A shorter silence is
/// normal while its broker creates it, and raft clears its activity flag at every quorum check.
const MAX_SILENT_CHECKS: u32 = 20;

/// A probe vouches for the replicas that have persisted it for this many checks.
const MAX_PROBE_AGE: u32 = 10;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MembershipStep {
    /// No change is needed, or one is in progress.
    Idle,
    /// Catch up with the active controller, then call `MembershipPlanner::metadata_refreshed`.
    RefreshMetadata,
    Change(ConfChangeV2),
    TransferLeadership(PeerId),
    /// Confirm the leadership with a majority, then submit `EndReassignment`.
    EndReassignment,
    Wait(ReassignmentWait),
}

/// The planning state of one partition's leader, for one term.
#[derive(Debug, Default)]
pub(crate) struct MembershipPlanner {
    has_fresh_metadata: bool,
    /// A replica has caught up if it has this entry, which is usually the commit index at the
    /// previous check.
    required_index: Option<Index>,
    /// The target replicas and the brokers with a problem, at the previous check.
    circumstances: Option<(Vec<PeerId>, Vec<BrokerId>)>,
    /// The number of checks since the last probe. The first entry of the term counts as one.
    probe_age: u32,
    /// How often this leader has tried to hand over because it is to be removed.
    handovers: u32,
    /// For how many consecutive checks each silent replica has not responded.
    silent_checks: BTreeMap<PeerId, u32>,
    /// The follower that had to be demoted at the latest check, because it is shutting down.
    departing_voter: Option<PeerId>,
}

/// The raft group and its assignment at one check.
struct GroupView<'a> {
    status: &'a RaftStatus,
    partition: &'a Partition,
    target: Vec<PeerId>,
    /// The assigned replicas that are not ready.
    unready: BTreeMap<PeerId, ReassignmentWait>,
}

impl MembershipPlanner {
    /// Records that the metadata image now has every change that was committed before this term.
    pub(crate) fn metadata_refreshed(&mut self) {
        self.has_fresh_metadata = true;
    }

    /// Returns the voter that is being demoted for its broker's shutdown, as of the latest step.
    pub(super) fn departing_voter(&self) -> Option<PeerId> {
        self.departing_voter
    }

    /// Returns the next step. The leader calls this periodically. `broker_problem` tells why a
    /// broker cannot be relied on, if there is a reason.
    pub(crate) fn next_step(
        &mut self,
        status: &RaftStatus,
        partition: &Partition,
        broker_problem: impl Fn(BrokerId) -> Option<WaitReason>,
    ) -> MembershipStep {
        let group = self.observe(status, partition, broker_problem);
        self.departing_voter = group.voter_to_demote();

        match self.choose_step(&group) {
            // The change would stay in the log, and be committed whenever the majority returns. The
            // replicas that it relies on may be down by then.
            MembershipStep::Change(_) if group.is_majority_down() => MembershipStep::Idle,
            step => step,
        }
    }

    fn choose_step(&mut self, group: &GroupView<'_>) -> MembershipStep {
        let status = group.status;
        let partition = group.partition;
        if !status.is_membership_durable || !status.membership.voters_outgoing.is_empty() {
            let wait = group.stalled_voter().filter(|_| partition.is_reassigning());
            return wait.map_or(MembershipStep::Idle, MembershipStep::Wait);
        }
        if let Some(leaving) = self.departing_voter {
            return propose(&[(AddLearnerNode, &[leaving])]);
        }

        // A new replica joins as a learner.
        let members = Vec::from_iter(status.membership.all());
        let missing = select(&group.needed_members(), |peer| !members.contains(&peer));
        let surplus = select(&members, |peer| !group.target.contains(&peer));
        if !self.has_fresh_metadata && (!missing.is_empty() || !surplus.is_empty()) {
            return MembershipStep::RefreshMetadata;
        }
        if !missing.is_empty() {
            return self.probe(status, AddLearnerNode, &missing);
        }

        // Learners that are ready become voters.
        let learners = &status.membership.learners;
        let ready = select(learners, |peer| group.is_ready(peer));
        let incoming = select(&ready, |peer| group.target.contains(&peer));
        let can_switch = !surplus.is_empty() && group.can_switch_to_target(&incoming);
        // Each further voter adds a copy of acknowledged records, so a replica that returns after a
        // shutdown does not wait for the rest of the reassignment.
        let promoted = select(&ready, |peer| surplus.is_empty() || !group.is_added(peer));
        let removes_voter = can_switch && surplus.iter().any(|peer| !learners.contains(peer));
        let new_voters = if can_switch { &incoming } else { &promoted };
        if (removes_voter || !new_voters.is_empty()) && self.probe_age >= MAX_PROBE_AGE {
            // The leader is a voter already, so this change has no other effect.
            return self.probe(status, AddNode, &[status.peer]);
        }
        if can_switch {
            return self.switch_to_target(group, &incoming, &surplus);
        }
        if !promoted.is_empty() {
            // A voter that was lost with its disk never votes again, but counts toward the size of
            // the majority. If it stayed, each promotion would make one more replica indispensable.
            let mut lost = select(&status.membership.voters, |peer| {
                peer != status.peer && !partition.peers.contains(&peer)
            });
            lost.truncate(promoted.len());
            return propose(&[(AddNode, &promoted), (RemoveNode, &lost)]);
        }

        let abandoned = select(&surplus, |peer| {
            learners.contains(&peer) && !group.is_original(peer)
        });
        if !abandoned.is_empty() {
            return propose(&[(RemoveNode, &abandoned)]);
        }

        if !partition.is_reassigning() {
            return MembershipStep::Idle;
        }
        // A leader that an unclean election has replaced does not know which replicas have records.
        let is_unfinished = surplus.contains(&status.peer)
            || surplus.iter().any(|peer| partition.peers.contains(peer))
            || learners.iter().any(|peer| group.is_added(*peer));
        if is_unfinished {
            return group
                .wait()
                .map_or(MembershipStep::Idle, MembershipStep::Wait);
        }
        MembershipStep::EndReassignment
    }

    fn observe<'a>(
        &mut self,
        status: &'a RaftStatus,
        partition: &'a Partition,
        broker_problem: impl Fn(BrokerId) -> Option<WaitReason>,
    ) -> GroupView<'a> {
        let required_index = self.required_index.unwrap_or(status.commit).max(Index(1));
        let target = Vec::from_iter(partition.target_members().map(|(peer, _)| peer));

        let mut troubled = partition.replicas.clone();
        troubled.retain(|broker| broker_problem(*broker).is_some());
        let before = self.circumstances.replace((target.clone(), troubled));
        let was_probe_dropped = required_index > status.last_index;
        if was_probe_dropped || (before.is_some() && before != self.circumstances) {
            self.probe_age = MAX_PROBE_AGE;
        }
        self.probe_age = self.probe_age.saturating_add(1);

        let required_index = required_index.min(status.last_index);
        self.required_index = Some(required_index.max(status.commit));

        let silent_before = std::mem::take(&mut self.silent_checks);
        let mut replica_problem = |peer: PeerId| {
            let progress = status.progress.iter().find(|replica| replica.peer == peer);
            if let Some(progress) = progress.filter(|progress| progress.is_active) {
                let is_behind = peer != status.peer && progress.matched < required_index;
                return is_behind.then_some(WaitReason::CatchingUp);
            }
            let checks = silent_before.get(&peer).map_or(1, |checks| checks + 1);
            self.silent_checks
                .insert(peer, checks.min(MAX_SILENT_CHECKS));
            Some(if checks < MAX_SILENT_CHECKS {
                WaitReason::CatchingUp
            } else {
                WaitReason::NotResponding
            })
        };
        let unready = partition.members().filter_map(|(peer, broker)| {
            let reason = broker_problem(broker).or_else(|| replica_problem(peer))?;
            Some((peer, ReassignmentWait { broker, reason }))
        });

        GroupView {
            status,
            partition,
            target,
            unready: unready.collect(),
        }
    }

    /// Returns a change that also serves as a probe.
    fn probe(
        &mut self,
        status: &RaftStatus,
        kind: ConfChangeType,
        peers: &[PeerId],
    ) -> MembershipStep {
        (self.required_index, self.probe_age) = (Some(status.last_index + 1), 0);
        propose(&[(kind, peers)])
    }

    /// Returns the change that promotes `incoming` and removes `surplus`, or a step before it.
    fn switch_to_target(
        &mut self,
        group: &GroupView<'_>,
        incoming: &[PeerId],
        surplus: &[PeerId],
    ) -> MembershipStep {
        let status = group.status;
        let is_voter = |peer: &PeerId| status.membership.voters.contains(peer);
        // A leader that removes itself often leaves its group without one for an election timeout.
        let mut successors = group.target.iter().copied().filter(is_voter);
        if surplus.contains(&status.peer)
            && self.handovers < MAX_HANDOVERS
            && let Some(successor) = successors.find(|peer| group.is_ready(*peer))
        {
            self.handovers += 1;
            return MembershipStep::TransferLeadership(successor);
        }
        propose(&[(AddNode, incoming), (RemoveNode, surplus)])
    }
}

impl GroupView<'_> {
    fn is_ready(&self, peer: PeerId) -> bool {
        self.partition.peers.contains(&peer) && !self.unready.contains_key(&peer)
    }

    /// Returns the replicas that must be members. That includes the original ones which a blocked
    /// reassignment is moving away, if one of them has to take the place of a lost voter meanwhile.
    fn needed_members(&self) -> Vec<PeerId> {
        let assigned = &self.partition.peers;
        let voters = &self.status.membership.voters;
        let has_lost_voter = voters.iter().any(|voter| !assigned.contains(voter));
        let needs_originals = has_lost_voter && self.wait().is_some_and(|wait| wait.is_blocked());

        select(assigned, |peer| {
            self.target.contains(&peer) || (needs_originals && self.is_original(peer))
        })
    }

    fn is_majority_down(&self) -> bool {
        let reason = |peer: PeerId| self.unready.get(&peer).map(|wait| wait.reason);
        let voters = &self.status.membership.voters;
        !has_live_majority(voters, |peer| reason(peer) != Some(WaitReason::Down))
    }

    /// Returns whether the reassignment in progress has created this replica.
    fn is_added(&self, peer: PeerId) -> bool {
        let broker = self.partition.broker_of(peer);
        broker.is_some_and(|broker| self.partition.adding.contains(&broker))
    }

    /// Returns whether this replica remains if the reassignment is cancelled. A peer that was lost
    /// with its disk is neither added nor original.
    fn is_original(&self, peer: PeerId) -> bool {
        self.partition.peers.contains(&peer) && !self.is_added(peer)
    }

    /// Returns a follower that is shutting down and would take the majority with it. It is promoted
    /// again when it has returned and caught up.
    fn voter_to_demote(&self) -> Option<PeerId> {
        let reason = |peer: PeerId| self.unready.get(&peer).map(|wait| wait.reason);
        let is_staying = |peer: PeerId| {
            self.partition.peers.contains(&peer)
                && !matches!(
                    reason(peer),
                    Some(WaitReason::Down | WaitReason::ShuttingDown)
                )
        };
        let voters = &self.status.membership.voters;
        voters.iter().copied().find(|voter| {
            *voter != self.status.peer
                && reason(*voter) == Some(WaitReason::ShuttingDown)
                && needs_demotion(voters, *voter, is_staying)
        })
    }

    /// Returns whether the group can do without all members outside the target, once the `incoming`
    /// learners are promoted.
    fn can_switch_to_target(&self, incoming: &[PeerId]) -> bool {
        let before = &self.status.membership.voters;
        let after = select(&self.target, |peer| {
            before.contains(&peer) || incoming.contains(&peer)
        });
        let ready_before = select(before, |peer| self.is_ready(peer) && self.is_original(peer));
        let ready_after = select(&after, |peer| self.is_ready(peer));
        let mut added = self.target.iter().filter(|peer| self.is_added(**peer));
        if injected::is_active(InjectedBug::UncheckedRemoval) {
            return added.all(|peer| self.is_ready(*peer));
        }

        added.all(|peer| self.is_ready(*peer))
            && has_live_majority(&after, |peer| self.is_ready(peer))
            && after.len() >= before.len().min(self.target.len())
            && ready_after.len() >= ready_before.len().min(self.target.len())
    }

    /// Returns a voter whose disk keeps the change in progress from committing. Such a voter may
    /// still answer heartbeats, so the group keeps its leader.
    fn stalled_voter(&self) -> Option<ReassignmentWait> {
        let membership = &self.status.membership;
        [&membership.voters, &membership.voters_outgoing]
            .into_iter()
            .filter(|voters| !has_live_majority(voters, |peer| self.is_ready(peer)))
            .flatten()
            .filter_map(|peer| self.unready.get(peer).copied())
            .find(|wait| wait.reason == WaitReason::DiskUnhealthy)
    }

    /// Returns the target replica that holds the reassignment up. A new replica comes first,
    /// because the reassignment cannot end without it.
    fn wait(&self) -> Option<ReassignmentWait> {
        let waits = self
            .unready
            .iter()
            .filter(|(peer, _)| self.target.contains(peer));
        let worst = waits.max_by_key(|(peer, wait)| (self.is_added(**peer), wait.is_blocked()));
        worst.map(|(_, wait)| *wait)
    }
}

fn select(peers: &[PeerId], keep: impl Fn(PeerId) -> bool) -> Vec<PeerId> {
    peers.iter().copied().filter(|peer| keep(*peer)).collect()
}

fn propose(changes: &[(ConfChangeType, &[PeerId])]) -> MembershipStep {
    let singles = changes
        .iter()
        .flat_map(|(kind, peers)| peers.iter().map(|peer| single(*kind, *peer)));
    MembershipStep::Change(change(singles.collect()))
}

#[cfg(test)]
#[path = "planner_tests.rs"]
mod tests;
