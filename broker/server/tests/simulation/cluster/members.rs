//! Who leads sees to it that the right ones are members; and who has no leader stands for election in its turn.

use super::{TURNS, World};
use crate::oracle::Checked;
use millrace_cluster::members::{change, is_close, is_whole, mend};
use millrace_cluster::turns::is_turn;
use millrace_cluster::voters::better_voters;
use millrace_metadata::{BrokerId, Command, GROUP};
use millrace_common::ports::{GroupId, PeerId};
use millrace_raft::{Progress, Reply, Role};
use std::time::Duration;

/// For so long a voter may be away before another broker votes in its place.
const VOTER_PATIENCE: Duration = Duration::from_secs(60);

/// Sixty seconds are six hundred steps, or ticks of the end.
const STEP: Duration = Duration::from_millis(100);

impl World {
    /// The groups of the partitions that a broker leads get the members that the metadata says.
    pub(super) fn keep_replicas(&mut self, broker: usize) -> Checked {
        let Some(image) = self.image(broker) else {
            return Ok(());
        };
        let groups: Vec<GroupId> = self.process(broker).members.keys().copied().collect();
        for group in groups {
            let Some(running) = self.brokers[broker].running.as_ref() else {
                return Ok(());
            };
            let (Some(mut status), Some(members)) = (
                running.worker.standing(group, true),
                running.process.members.get(&group),
            ) else {
                continue;
            };
            let Some((topic, index, partition)) = image.place_of(group) else {
                continue;
            };
            let wanted: Vec<PeerId> = partition.wanted().map(|(peer, _)| peer).collect();
            for one in &mut status.progress {
                one.is_active &= self.is_there(broker, group, one.peer);
            }
            let is_ending = |of: BrokerId| self.brokers[of as usize].ends_at.is_some();
            let leaving = members.iter().filter(|(_, of)| is_ending(*of));
            let leaving: Vec<PeerId> = leaving.map(|(peer, _)| *peer).collect();
            if let Some(next) = mend(&status, &wanted, &leaving) {
                self.note(format!(
                    "group {group}: {:?} towards {wanted:?}",
                    next.changes
                ));
                let worker = &mut self.running(broker).worker;
                worker.change_membership(group, &next, Reply::ignored());
                self.pump(broker)?;
            } else if partition.is_reassigned() && is_whole(&status, &wanted) {
                let ended = Command::EndReassignment {
                    id: topic,
                    partition: index,
                    peers: wanted,
                };
                self.tell(broker, ended)?;
            }
        }
        Ok(())
    }

    /// Who leads the metadata sees to it that as many vote as should.
    pub(super) fn keep_voters(&mut self, broker: usize) -> Checked {
        let now = self.epoch + STEP * self.step as u32;
        let status = self.status(broker, GROUP);
        let Some(status) = status.filter(|status| status.role == Role::Leader) else {
            self.process(broker).away.clear();
            return Ok(());
        };
        let progress = status.progress.iter();
        let (there, away): (Vec<&Progress>, Vec<&Progress>) =
            progress.partition(|one| self.is_there(broker, GROUP, one.peer));
        let since = &mut self.process(broker).away;
        since.retain(|peer, _| away.iter().any(|one| one.peer == *peer));
        for one in &away {
            since.entry(one.peer).or_insert(now);
        }
        let voters = &status.membership.voters;
        let is_lost = |peer: &PeerId| {
            let since = since.get(peer);
            since.is_some_and(|since| now.duration_since(*since) >= VOTER_PATIENCE)
        };
        let lost: Vec<PeerId> = voters.iter().copied().filter(is_lost).collect();
        let ready = there.iter();
        let ready = ready.filter(|one| !one.is_voter && is_close(one, &status));
        let ready: Vec<PeerId> = ready.map(|one| one.peer).collect();
        let changes = better_voters(voters, &lost, &ready);
        if changes.is_empty() {
            return Ok(());
        }
        self.note(format!("who votes on the metadata changes: {changes:?}"));
        let worker = &mut self.running(broker).worker;
        worker.change_membership(GROUP, &change(changes), Reply::ignored());
        self.pump(broker)
    }

    /// Where nobody leads, replicas here stand for election when it is their turn.
    pub(super) fn stand(&mut self, broker: usize) -> Checked {
        let process = self.process(broker);
        if process.turns == 0 {
            return Ok(());
        }
        let turn = TURNS - process.turns;
        process.turns -= 1;
        let groups: Vec<GroupId> = self.brokers[broker].local.keys().copied().collect();
        for group in groups {
            if self.is_to_stand(broker, group, turn) {
                self.running(broker).worker.campaign(group);
            }
        }
        self.pump(broker)
    }

    fn is_to_stand(&self, broker: usize, group: GroupId, turn: usize) -> bool {
        let Some(status) = self.status(broker, group) else {
            return false;
        };
        let members = &self.brokers[broker].running().process.members;
        let mut there: Vec<PeerId> = match members.get(&group) {
            Some(members) => members.iter().map(|(peer, _)| *peer).collect(),
            None => status.membership.voters.clone(),
        };
        if group == GROUP {
            there.sort_unstable();
        }
        there.retain(|peer| self.is_there(broker, group, *peer));
        !self.is_there(broker, group, status.leader) && is_turn(turn, 0, &there, status.peer)
    }
}
