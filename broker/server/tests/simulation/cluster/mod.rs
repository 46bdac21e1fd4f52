//! What the processes of a whole cluster do besides raft: found it or join it, register, follow the metadata, see to members and voters,
//! stand for election. What is decided is decided by the broker's own code (`cluster/voters.rs`, `cluster/members.rs`, `cluster/turns.rs`,
//! `replicas/duty.rs`); here is what tells it what is known and carries out what it says, at any moment and with every fault in between.

mod asking;
mod follow;
mod joining;
mod members;
mod rest;

use crate::broker::Running;
use crate::oracle::Checked;
use crate::world::World;
use asking::Question;
use follow::Step;
use millrace_metadata::{BrokerId, GROUP, Image};
use millrace_common::ports::{GroupId, PeerId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

pub use asking::Questions;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    #[default]
    Joins,
    Registers,
    Follows,
}

/// What a broker's process knows and does, until it dies.
#[derive(Default)]
pub struct Process {
    pub stage: Stage,
    /// The brokers that it sees, and what their replicas of the metadata are called.
    pub up: BTreeMap<usize, PeerId>,
    /// Where the replicas of the partitions here are.
    pub members: BTreeMap<GroupId, Vec<(PeerId, BrokerId)>>,
    question: Option<Question>,
    step: Option<Step>,
    /// How many turns are left of standing for election.
    turns: usize,
    /// Since when replicas of the metadata are away, as their leader sees it.
    away: BTreeMap<PeerId, Instant>,
}

impl World {
    /// A broker looks at what there is to do for it, and does some of it.
    pub fn tend(&mut self, broker: usize) -> Checked {
        let tasks: &[fn(&mut World, usize) -> Checked] = match self.process(broker).stage {
            Stage::Joins => &[World::join, World::stand],
            Stage::Registers => &[World::register, World::stand],
            Stage::Follows => &[
                World::follow,
                World::keep_replicas,
                World::keep_voters,
                World::stand,
            ],
        };
        let opening = self.brokers[broker].openings;
        for task in tasks {
            if self.still_runs(broker, opening) {
                task(self, broker)?;
            }
        }
        Ok(())
    }

    /// Whether a broker is up, and was all the time since it was opened for the `opening`-th time.
    fn still_runs(&self, broker: usize, opening: u64) -> bool {
        let broker = &self.brokers[broker];
        broker.is_up() && broker.openings == opening
    }

    fn process(&mut self, broker: usize) -> &mut Process {
        &mut self.running(broker).process
    }

    /// The metadata as a broker knows it.
    fn image(&self, broker: usize) -> Option<Arc<Image>> {
        let running = self.brokers[broker].running.as_ref()?;
        Some(running.worker.machine(GROUP)?.metadata()?.image())
    }

    /// On which broker a replica is, as another one knows.
    pub fn place(&self, from: usize, group: GroupId, peer: PeerId) -> Option<usize> {
        let process = &self.brokers[from].running.as_ref()?.process;
        if group != GROUP {
            let mut members = process.members.get(&group)?.iter();
            return members.find_map(|(of, broker)| (*of == peer).then_some(*broker as usize));
        }
        let mut up = process.up.iter();
        let seen = up.find_map(|(broker, replica)| (*replica == peer).then_some(*broker));
        seen.or_else(|| {
            let image = self.image(from)?;
            let mut known = image.brokers.values();
            known.find_map(|known| (known.metadata_replica == peer).then_some(known.id as usize))
        })
    }

    /// Whether a replica is here, or on a broker that this one sees.
    fn is_there(&self, from: usize, group: GroupId, peer: PeerId) -> bool {
        let process = &self.brokers[from].running().process;
        match group {
            GROUP => {
                peer == self.brokers[from].metadata_replica
                    || process.up.values().any(|replica| *replica == peer)
            }
            _ => self
                .place(from, group, peer)
                .is_some_and(|of| of == from || process.up.contains_key(&of)),
        }
    }

    /// Whether a broker can ask another one, and is answered.
    fn reaches(&self, from: usize, to: usize) -> bool {
        from == to
            || self.brokers[to].is_up()
                && !self.is_paused(to)
                && ![(from, to), (to, from)]
                    .iter()
                    .any(|way| self.network.blocked.contains(way))
    }

    /// Who of the others is there, as this broker is told now.
    pub fn look_around(&mut self, broker: usize) -> Checked {
        let others = (0..self.brokers.len()).filter(|other| *other != broker);
        let there = others.filter(|other| self.reaches(broker, *other));
        let up: BTreeMap<usize, PeerId> = there
            .map(|other| (other, self.brokers[other].metadata_replica))
            .collect();
        let before = std::mem::replace(&mut self.process(broker).up, up.clone());
        if before == up {
            return Ok(());
        }
        self.see(broker);
        let groups: Vec<GroupId> = self.brokers[broker].local.keys().copied().collect();
        let lost = before.iter().filter(|(id, was)| up.get(id) != Some(was));
        for (lost, replica) in lost {
            let Running {
                worker, process, ..
            } = self.running(broker);
            process.turns = TURNS;
            for group in &groups {
                let mut members = process.members.get(group).into_iter().flatten();
                let there = members.find(|(_, of)| *of as usize == *lost);
                let peer = match *group {
                    GROUP => Some(*replica),
                    _ => there.map(|(peer, _)| *peer),
                };
                if let Some(peer) = peer {
                    worker.leader_lost(*group, peer);
                }
            }
        }
        self.running(broker).worker.rouse(groups);
        self.pump(broker)
    }

    /// Groups doze only while all brokers of theirs are there.
    fn see(&mut self, broker: usize) {
        let process = self.process(broker);
        let members = process.members.iter();
        let seen = members.flat_map(|(group, members)| {
            let there = members.iter().filter(|(_, of)| {
                *of as usize == broker || process.up.contains_key(&(*of as usize))
            });
            there.map(|(peer, _)| (*group, *peer))
        });
        let seen = seen.collect();
        self.running(broker).sight.replace(seen);
    }
}

/// After so many turns it is left to raft's time-outs.
const TURNS: usize = 60;
