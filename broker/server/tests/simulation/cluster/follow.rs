//! A broker makes, starts and deletes its replicas as the metadata says: one image at a time, and each with a crash in between.

use super::{TURNS, World};
use crate::broker::{Broker, OpenFailure};
use crate::oracle::{Checked, violated};
use crate::plan::Planted;
use millrace_metadata::{BrokerId, Command, GROUP, Image, Partition};
use millrace_partition::TopicConfig;
use millrace_common::ports::{GroupId, PeerId};
use millrace_cluster::reconcile::duty::{Duty, Stock, duty, unwanted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// What a broker does with an image, one thing after another; each is done when it says so.
const DUTIES: [fn(&mut World, usize, &Image) -> Checked<bool>; 5] = [
    World::delete_unwanted,
    World::replace_lost,
    World::make_new,
    World::mark_made,
    World::start,
];

/// Where a broker is with an image.
pub struct Step {
    image: Arc<Image>,
    duty: usize,
}

/// What a broker owes to one partition.
struct Owed<'a> {
    duty: Duty,
    topic: Uuid,
    index: u32,
    partition: &'a Partition,
}

/// What a broker has, of its partitions.
struct Disks<'a> {
    broker: &'a Broker,
    here: BTreeSet<GroupId>,
}

impl Disks<'_> {
    fn of(broker: &Broker) -> Disks<'_> {
        let mut here: BTreeSet<GroupId> = broker.running().shard.group_ids().into_iter().collect();
        here.remove(&GROUP);
        Disks { broker, here }
    }
}

impl Stock for Disks<'_> {
    fn has(&self, group: GroupId) -> bool {
        self.here.contains(&group)
    }

    fn is_of_another_peer(&self, group: GroupId, peer: PeerId) -> bool {
        if let Some(runs) = self.broker.local.get(&group) {
            return *runs != peer;
        }
        let Ok(start) = self.broker.running().shard.start(group) else {
            return false;
        };
        let members = start.log.conf_state();
        let all = [&members.voters, &members.voters_outgoing, &members.learners];
        let mut named = all.into_iter().flatten().peekable();
        named.peek().is_some() && !named.any(|member| *member == peer)
    }

    fn is_whole(&self) -> bool {
        true
    }
}

impl World {
    pub(super) fn follow(&mut self, broker: usize) -> Checked {
        let opening = self.brokers[broker].openings;
        let begun = self.process(broker).step.take();
        let Some(step) = begun.or_else(|| {
            let image = self.image(broker)?;
            Some(Step { image, duty: 0 })
        }) else {
            return Ok(());
        };
        let Step { image, duty } = step;
        let is_done = DUTIES[duty](self, broker, &image)?;
        let duty = duty + usize::from(is_done);
        if self.still_runs(broker, opening) && duty < DUTIES.len() {
            self.process(broker).step = Some(Step { image, duty });
        }
        Ok(())
    }

    fn owed<'a>(&self, broker: usize, image: &'a Image) -> Vec<Owed<'a>> {
        let disks = Disks::of(&self.brokers[broker]);
        let topics = image.topics.values();
        let all = topics.flat_map(|topic| (0..).zip(&topic.partitions).map(|one| (topic.id, one)));
        let owed = all.map(|(topic, (index, partition))| Owed {
            duty: duty(partition, broker as BrokerId, &disks),
            topic,
            index,
            partition,
        });
        owed.collect()
    }

    /// What belongs elsewhere, or nowhere, and what was made for a peer whose place was taken.
    pub(super) fn delete_unwanted(&mut self, broker: usize, image: &Image) -> Checked<bool> {
        let opening = self.brokers[broker].openings;
        let here = Disks::of(&self.brokers[broker]).here;
        let mut gone = unwanted(image, broker as BrokerId, here);
        let owed = self.owed(broker, image).into_iter();
        let past = owed.filter(|one| one.duty == Duty::Clear);
        gone.extend(past.map(|one| one.partition.group));
        for group in gone {
            if self.still_runs(broker, opening) {
                self.delete(broker, group)?;
            }
        }
        Ok(true)
    }

    /// Others take the places of replicas that are lost.
    fn replace_lost(&mut self, broker: usize, image: &Image) -> Checked<bool> {
        let me = broker as BrokerId;
        if self.plan.is(Planted::KeptNumber) {
            let owed = self.owed(broker, image).into_iter();
            let lost = owed.filter(|one| one.duty == Duty::Replace);
            let again = lost.filter_map(|Owed { partition, .. }| {
                let peer = partition.peer_of(me)?;
                Some((partition.group, peer, partition.peers.clone()))
            });
            return self.make(broker, &again.collect::<Vec<_>>()).map(|_| true);
        }
        self.tell_of(broker, image, &Duty::Replace, |topics| {
            Command::ReplaceReplicas { broker: me, topics }
        })
    }

    fn make_new(&mut self, broker: usize, image: &Image) -> Checked<bool> {
        let owed = self.owed(broker, image).into_iter();
        let new = owed.filter_map(|one| match one.duty {
            Duty::Make(voters) => {
                let peer = one.partition.peer_of(broker as BrokerId)?;
                Some((one.partition.group, peer, voters))
            }
            _ => None,
        });
        // What could not be made is made by the next image.
        self.make(broker, &new.collect::<Vec<_>>()).map(|_| true)
    }

    fn mark_made(&mut self, broker: usize, image: &Image) -> Checked<bool> {
        let me = broker as BrokerId;
        self.tell_of(broker, image, &Duty::Mark, |topics| Command::MarkMade {
            broker: me,
            topics,
        })
    }

    /// Whether the metadata knows of all to which a broker owes this. It is asked until it does.
    fn tell_of(
        &mut self,
        broker: usize,
        image: &Image,
        duty: &Duty,
        command: impl Fn(BTreeMap<Uuid, Vec<u32>>) -> Command,
    ) -> Checked<bool> {
        let mut topics: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for one in self.owed(broker, image) {
            if one.duty == *duty {
                topics.entry(one.topic).or_default().push(one.index);
            }
        }
        match topics.is_empty() {
            true => Ok(true),
            false => self.ask(broker, command(topics)),
        }
    }

    /// Makes replicas: of these groups, as these peers, of groups with these first voters. They take no part yet. False when that failed.
    pub(super) fn make(
        &mut self,
        broker: usize,
        new: &[(GroupId, PeerId, Vec<PeerId>)],
    ) -> Checked<bool> {
        if new.is_empty() {
            return Ok(true);
        }
        // What a deleted one wrote last is not its successor's.
        let opening = self.brokers[broker].openings;
        self.flush(broker)?;
        if !self.still_runs(broker, opening) {
            return Ok(false);
        }
        let running = self.brokers[broker].running();
        if !running.queue.borrow().is_empty() {
            return Ok(false);
        }
        let groups = new
            .iter()
            .map(|(group, _, voters)| (*group, voters.clone()));
        if let Err(error) = running.shard.create(&groups.collect::<Vec<_>>()) {
            self.failed(broker, "make replicas", &error)?;
            return Ok(false);
        }
        let made = new.iter().map(|(group, peer, _)| (*group, *peer));
        self.brokers[broker].promised.extend(made);
        Ok(true)
    }

    /// All that was made takes part: by now the metadata has heard of it.
    fn start(&mut self, broker: usize, image: &Image) -> Checked<bool> {
        let opening = self.brokers[broker].openings;
        for one in self.owed(broker, image) {
            let group = one.partition.group;
            let peer = one.partition.peer_of(broker as BrokerId);
            let Some(peer) = peer.filter(|_| one.duty.may_run(true)) else {
                continue;
            };
            if !self.still_runs(broker, opening) {
                return Ok(true);
            }
            let members = one.partition.members().collect();
            self.process(broker).members.insert(group, members);
            if !self.running(broker).worker.contains(group) {
                let config = self.configs.get(&group).cloned().unwrap_or_default();
                self.take_part(broker, group, peer, &config)?;
            }
        }
        if self.still_runs(broker, opening) {
            self.see(broker);
        }
        Ok(true)
    }

    /// A replica that was made begins to take part.
    pub(super) fn take_part(
        &mut self,
        broker: usize,
        group: GroupId,
        peer: PeerId,
        config: &TopicConfig,
    ) -> Checked {
        let seed = self.seed ^ peer ^ (broker as u64) << 32;
        match self.brokers[broker].add(group, peer, config, seed) {
            Ok(()) => {
                self.brokers[broker].local.insert(group, peer);
                self.process(broker).turns = TURNS;
                self.pump(broker)
            }
            Err(OpenFailure::Shard(error)) => self.failed(broker, "start a replica", &error),
            Err(OpenFailure::Group(error)) => violated(format!("broker {broker}: {error}")),
        }
    }

    fn delete(&mut self, broker: usize, group: GroupId) -> Checked {
        self.note(format!(
            "broker {broker} deletes its replica of group {group}"
        ));
        if let Some(peer) = self.brokers[broker].promised.remove(&group)
            && self.is_counted_on(broker, group, peer)
        {
            return violated(format!(
                "broker {broker} deletes its replica of group {group}, peer {peer}, which the metadata counts on"
            ));
        }
        self.delete_replica(broker, group)
    }

    /// As the newest image says that anybody has. A number that was given up never comes back.
    fn is_counted_on(&self, broker: usize, group: GroupId, peer: PeerId) -> bool {
        let images = (0..self.brokers.len()).filter_map(|broker| self.image(broker));
        let Some(newest) = images.max_by_key(|image| image.version) else {
            return false;
        };
        newest
            .partition_of(group)
            .is_some_and(|partition| partition.peer_of(broker as BrokerId) == Some(peer))
    }
}
