//! A simulated control plane that manages group membership, replica incarnations and leadership.

use crate::oracle::CheckResult;
use crate::world::World;
use millrace_common::ports::{Index, Members, PeerId, RaftGroupId};
use millrace_raft::{RaftRole, RaftStatus, Reply};
use millrace_storage::seal;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState};
use rand::RngExt;
use std::collections::BTreeSet;

impl World {
    pub fn status(&self, broker: usize, group: RaftGroupId) -> Option<RaftStatus> {
        self.brokers[broker].running.as_ref()?.worker.status(group)
    }

    /// Returns the highest index that any replica has ever applied.
    fn last_applied(&self, group: RaftGroupId) -> Index {
        let live = (0..self.brokers.len())
            .filter_map(|broker| self.status(broker, group))
            .map(|status| status.applied)
            .max()
            .unwrap_or(Index::ZERO);
        let before = self.applied.get(&group).copied().unwrap_or(Index::ZERO);
        live.max(before)
            .max(self.oracle.model(group).last_applied())
    }

    /// Records a broker's applied indexes before it loses its in-memory state.
    pub fn record_applied(&mut self, broker: usize) {
        for group in self.configs.keys().copied() {
            if let Some(status) = self.status(broker, group) {
                let applied = self.applied.entry(group).or_insert(Index::ZERO);
                *applied = status.applied.max(*applied);
            }
        }
    }

    /// Returns the leader, provided that it has applied every entry that any replica has applied.
    pub fn leader(&self, group: RaftGroupId) -> Option<(usize, RaftStatus)> {
        let last = self.last_applied(group);
        (0..self.brokers.len())
            .filter_map(|broker| Some((broker, self.status(broker, group)?)))
            .filter(|(_, status)| status.role == RaftRole::Leader && status.applied == last)
            .max_by_key(|(_, status)| status.term)
    }

    /// Returns the latest applied membership, if a fully caught-up replica is running.
    pub fn members(&self, group: RaftGroupId) -> Option<Members> {
        let last = self.last_applied(group);
        (0..self.brokers.len())
            .filter_map(|broker| self.status(broker, group))
            .find(|status| status.applied == last)
            .map(|status| status.membership)
    }

    fn local_peer(&self, group: RaftGroupId, broker: usize) -> Option<PeerId> {
        self.brokers[broker].local_replicas.get(&group).copied()
    }

    /// Returns whether the group has the desired membership and no change is in progress.
    pub fn is_membership_stable(&self, group: RaftGroupId) -> bool {
        let Some(members) = self.members(group) else {
            return false;
        };
        let expected: BTreeSet<Option<PeerId>> = self.desired[&group]
            .iter()
            .map(|broker| self.local_peer(group, *broker))
            .collect();
        let voters: BTreeSet<Option<PeerId>> = members.voters.iter().copied().map(Some).collect();
        expected == voters && members.learners.is_empty() && members.voters_outgoing.is_empty()
    }

    /// Returns whether this broker can lose all its data without any group losing acknowledged
    /// writes or its quorum.
    ///
    /// A membership is safe only once the other replicas have stored it durably. The commit index
    /// is not synced, so a voter that restarts may still need a quorum of the previous membership.
    pub fn can_lose_volume(&mut self, broker: usize) -> CheckResult<bool> {
        let groups = self.groups();
        let is_stable = !self.brokers[broker].local_replicas.is_empty()
            && self
                .brokers
                .iter()
                .all(|broker| !broker.is_corrupted && !broker.is_full && broker.is_up())
            && groups.iter().all(|group| self.is_membership_stable(*group));
        if !is_stable {
            return Ok(false);
        }
        for other in 0..self.brokers.len() {
            self.flush(other)?;
            if !self.brokers[other].is_up() {
                return Ok(false);
            }
            for group in &groups {
                let expected = self.members(*group).map(ConfState::from);
                let running = self.running(other);
                let Some(checkpoint) = running.checkpoint(*group, false) else {
                    continue;
                };
                let is_same = Some(&checkpoint.conf_state.voters)
                    == expected.as_ref().map(|state| &state.voters)
                    && checkpoint.conf_state.voters_outgoing.is_empty();
                let sealed = seal::committed(&running.log_dir, &[checkpoint]);
                match sealed {
                    Ok(report) if is_same && report.busy == 0 && report.corrupt.is_empty() => {}
                    Ok(_) => return Ok(false),
                    Err(error) => return self.handle_error(other, "seal", &error).map(|()| false),
                }
            }
        }
        Ok(groups.iter().all(|group| self.is_membership_stable(*group)))
    }

    pub fn transfer_leadership(&mut self, group: RaftGroupId) -> CheckResult {
        let Some((broker, status)) = self.leader(group) else {
            return Ok(());
        };
        let voters = status.membership.voters;
        let to = voters[self.rng.random_range(0..voters.len())];
        self.trace_event(format!(
            "group {group}: transferring leadership to peer {to}"
        ));
        self.running(broker).worker.transfer_leader(group, to);
        self.drive_worker(broker)
    }

    /// Reassigns one of the group's replicas to another broker.
    pub fn relocate(&mut self, group: RaftGroupId) {
        let all: Vec<usize> = (0..self.brokers.len()).collect();
        let desired = self.desired[&group].clone();
        let free: Vec<usize> = all.into_iter().filter(|b| !desired.contains(b)).collect();
        if free.is_empty() || !self.is_membership_stable(group) {
            return;
        }
        let old: Vec<usize> = desired.into_iter().collect();
        let from = old[self.rng.random_range(0..old.len())];
        let to = free[self.rng.random_range(0..free.len())];
        self.trace_event(format!(
            "group {group}: reassigning from broker {from} to {to}"
        ));
        let desired = self.desired.get_mut(&group).expect("the group was created");
        desired.remove(&from);
        desired.insert(to);
    }

    /// Takes one step toward the desired membership.
    pub fn reconcile(&mut self, group: RaftGroupId) -> CheckResult {
        let desired = self.desired[&group].clone();
        for broker in &desired {
            if self.brokers[*broker].is_up() && self.local_peer(group, *broker).is_none() {
                let peer = self.new_peer_id(group, *broker);
                self.trace_event(format!(
                    "group {group}: creating peer {peer} on broker {broker}"
                ));
                return self.create_replica(*broker, group, peer, Vec::new());
            }
        }

        let Some((leader, status)) = self.leader(group) else {
            return Ok(());
        };
        let members = &status.membership;
        if !members.voters_outgoing.is_empty() {
            return Ok(());
        }

        let expected: BTreeSet<PeerId> = desired
            .iter()
            .filter_map(|broker| self.local_peer(group, *broker))
            .collect();
        let unwanted =
            |peers: &[PeerId]| peers.iter().copied().find(|peer| !expected.contains(peer));
        let new_peer = expected
            .iter()
            .copied()
            .find(|peer| !members.voters.contains(peer) && !members.learners.contains(peer));
        let ready = status.progress.iter().find(|progress| {
            !progress.is_voter
                && expected.contains(&progress.peer)
                && progress.matched >= status.commit
        });

        let mut changes = Vec::new();
        if let Some(peer) = new_peer {
            changes.push((ConfChangeType::AddLearnerNode, peer));
        } else if let Some(ready) = ready {
            changes.push((ConfChangeType::AddNode, ready.peer));
            if let Some(peer) = unwanted(&members.voters) {
                changes.push((ConfChangeType::RemoveNode, peer));
            }
        } else if let Some(peer) = unwanted(&members.learners) {
            changes.push((ConfChangeType::RemoveNode, peer));
        } else if members.voters.len() > self.plan.replicas
            && let Some(peer) = unwanted(&members.voters)
        {
            changes.push((ConfChangeType::RemoveNode, peer));
        } else {
            let current_members: BTreeSet<PeerId> = members
                .voters
                .iter()
                .chain(&members.learners)
                .copied()
                .collect();
            return self.delete_removed(group, &desired, &current_members);
        }

        self.trace_event(format!("group {group}: changing membership: {changes:?}"));
        let mut change = ConfChangeV2::default();
        let singles: Vec<ConfChangeSingle> = changes
            .into_iter()
            .map(|(kind, peer)| {
                let mut single = ConfChangeSingle::default();
                single.set_change_type(kind);
                single.node_id = peer.0;
                single
            })
            .collect();
        change.set_changes(singles.into());
        let worker = &mut self.running(leader).worker;
        worker.change_membership(group, &change, Reply::ignored());
        self.drive_worker(leader)
    }

    /// Deletes a replica that is no longer a member, to release its disk space.
    fn delete_removed(
        &mut self,
        group: RaftGroupId,
        desired: &BTreeSet<usize>,
        members: &BTreeSet<PeerId>,
    ) -> CheckResult {
        for broker in 0..self.brokers.len() {
            let Some(peer) = self.local_peer(group, broker) else {
                continue;
            };
            let can_delete = self.brokers[broker].is_up() && !self.brokers[broker].is_full;
            if desired.contains(&broker) || members.contains(&peer) || !can_delete {
                continue;
            }
            self.trace_event(format!(
                "group {group}: deleting peer {peer} from broker {broker}"
            ));
            return self.delete_replica(broker, group);
        }
        Ok(())
    }

    fn delete_replica(&mut self, broker: usize, group: RaftGroupId) -> CheckResult {
        // Queued log writes may still refer to the group after the log directory has dropped it.
        self.record_applied(broker);
        // A later replica of this group must not be sealed with this replica's checkpoint.
        if let Some(stale) = self.stale_checkpoints.get_mut(&broker) {
            stale.retain(|checkpoint| checkpoint.group != group);
        }
        let running = self.running(broker);
        running.worker.remove(group);
        running.positions.remove(&group);
        let deleted = running.log_dir.delete(group);
        self.brokers[broker].local_replicas.remove(&group);
        match deleted {
            Ok(()) => self.drive_worker(broker),
            Err(error) => self.handle_error(broker, "delete", &error),
        }
    }
}
