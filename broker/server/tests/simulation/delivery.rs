//! How messages leave a broker, get lost, and arrive.

use crate::network::Flight;
use crate::oracle::{Checked, violated};
use crate::world::World;
use millrace_common::ports::{GroupId, PeerId};
use raft::SnapshotStatus;
use raft::eraftpb::{Message, MessageType};
use rand::Rng;
use std::collections::BTreeSet;

impl World {
    pub fn send(&mut self, from: usize, group: GroupId, message: Message) -> Checked {
        if self.gone.contains(&(group, message.from)) {
            return violated(format!(
                "peer {} of group {group} was lost with its volume, and says {:?}",
                message.from,
                message.get_msg_type()
            ));
        }
        let home = match self.plan.is_whole {
            true => self.place(from, group, message.to),
            false => self.homes.get(&message.to).map(|(_, home)| *home),
        };
        let to = match home {
            Some(to) => to,
            // Nobody knows yet where that is, or nobody any more.
            None if self.plan.is_whole => return self.cannot_send(from, group, &message),
            None => return violated(format!("a message to peer {}, which never was", message.to)),
        };
        let is_snapshot = message.get_msg_type() == MessageType::MsgSnapshot;
        let flight = Flight {
            from,
            to,
            group,
            message,
        };
        if !self.is_healed {
            if self.rng.random_range(0..1000) < self.plan.drop_permille {
                return self.lost(flight);
            }
            if !is_snapshot && self.rng.random_range(0..1000) < self.plan.duplicate_permille {
                let twin = Flight {
                    message: flight.message.clone(),
                    ..flight
                };
                if let Some(lost) = self.network.put(twin) {
                    self.lost(lost)?;
                }
            }
        }
        match self.network.put(flight) {
            Some(lost) => self.lost(lost),
            None => Ok(()),
        }
    }

    fn cannot_send(&mut self, from: usize, group: GroupId, message: &Message) -> Checked {
        if message.get_msg_type() == MessageType::MsgSnapshot {
            let worker = &mut self.running(from).worker;
            worker.report_snapshot(group, message.to, SnapshotStatus::Failure);
        }
        Ok(())
    }

    /// Messages arrive, but for those to brokers that are stopped.
    pub fn deliver_some(&mut self) -> Checked {
        for _ in 0..self.plan.deliveries {
            match self.network.take(&mut self.rng, self.plan.reorder) {
                Some(flight) if self.is_paused(flight.to) => {
                    if let Some(lost) = self.network.put(flight) {
                        self.lost(lost)?;
                    }
                }
                Some(flight) => self.deliver(flight)?,
                None => return Ok(()),
            }
        }
        Ok(())
    }

    /// The sender learns of a lost snapshot always, of other losses sometimes.
    pub fn lost(&mut self, flight: Flight) -> Checked {
        let Flight {
            from,
            group,
            message,
            ..
        } = flight;
        if self.brokers[from].local.get(&group) != Some(&message.from)
            || !self.brokers[from].is_up()
        {
            return Ok(());
        }
        let tells = self.rng.random_bool(0.2);
        let worker = &mut self.running(from).worker;
        if message.get_msg_type() == MessageType::MsgSnapshot {
            worker.report_snapshot(group, message.to, SnapshotStatus::Failure);
        } else if tells {
            worker.report_unreachable(group, message.to);
        }
        Ok(())
    }

    pub fn deliver(&mut self, flight: Flight) -> Checked {
        let (from, to, group) = (flight.from, flight.to, flight.group);
        let is_blocked = self.network.blocked.contains(&(from, to));
        let is_there = self.brokers[to].is_up()
            && self.brokers[to].local.get(&group) == Some(&flight.message.to);
        if is_blocked || !is_there {
            self.lost(flight)?;
            return self.pump(from);
        }
        let is_snapshot = flight.message.get_msg_type() == MessageType::MsgSnapshot;
        if is_snapshot && !self.ship(&flight)? {
            self.lost(flight)?;
            return self.pump(from);
        }
        if !self.brokers[to].is_up() {
            return Ok(());
        }
        let (sender, target) = (flight.message.from, flight.message.to);
        self.running(to).worker.message(group, flight.message);
        self.pump(to)?;
        if is_snapshot
            && self.brokers[from].is_up()
            && self.brokers[from].local.get(&group) == Some(&sender)
        {
            let worker = &mut self.running(from).worker;
            worker.report_snapshot(group, target, SnapshotStatus::Finish);
            self.pump(from)?;
        }
        Ok(())
    }

    /// A broker learns who of the others is there; until it looks again that may be wrong.
    pub fn look(&mut self, broker: usize) -> Checked {
        let is_seen = |other: usize| {
            let ways = [(broker, other), (other, broker)];
            other != broker
                && self.brokers[other].is_up()
                && !ways.iter().any(|way| self.network.blocked.contains(way))
        };
        let homes = self.homes.iter();
        let seen = homes.filter(|(_, (_, home))| is_seen(*home));
        let seen: BTreeSet<(GroupId, PeerId)> =
            seen.map(|(peer, (group, _))| (*group, *peer)).collect();
        let groups: Vec<GroupId> = self.brokers[broker].local.keys().copied().collect();
        let running = self.running(broker);
        let before = running.sight.replace(seen.clone());
        if before == seen {
            return Ok(());
        }
        running.worker.rouse(groups.clone());
        for (group, lost) in before.difference(&seen) {
            running.worker.leader_lost(*group, *lost);
        }
        self.pump(broker)
    }

    pub fn cut(&mut self, broker: usize) {
        let other = self.rng.random_range(0..self.brokers.len());
        let kind = self.rng.random_range(0..3);
        self.note(format!("network is cut at broker {broker}, kind {kind}"));
        for to in 0..self.brokers.len() {
            match kind {
                0 => {
                    self.network.blocked.insert((broker, to));
                    self.network.blocked.insert((to, broker));
                }
                1 => {
                    self.network.blocked.insert((broker, to));
                }
                _ => {
                    self.network.blocked.insert((other, broker));
                }
            }
        }
    }
}
