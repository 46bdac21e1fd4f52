//! Sending, dropping and delivering raft messages.

use crate::network::InFlightMessage;
use crate::oracle::{CheckResult, violation};
use crate::world::World;
use millrace_common::ports::{PeerId, RaftGroupId};
use raft::SnapshotStatus;
use raft::eraftpb::{Message, MessageType};
use rand::RngExt;
use std::collections::BTreeSet;

impl World {
    pub fn send(&mut self, from: usize, group: RaftGroupId, message: Message) -> CheckResult {
        let Some(&(_, to)) = self.peer_locations.get(&PeerId(message.to)) else {
            return violation(format!(
                "message sent to peer {}, which never existed",
                message.to
            ));
        };

        let is_snapshot = message.get_msg_type() == MessageType::MsgSnapshot;
        let in_flight = InFlightMessage {
            from,
            to,
            group,
            message,
        };
        if !self.is_healed {
            if self.rng.random_range(0..1000) < self.plan.drop_permille {
                return self.report_lost(in_flight);
            }
            if !is_snapshot && self.rng.random_range(0..1000) < self.plan.duplicate_permille {
                let duplicate = InFlightMessage {
                    message: in_flight.message.clone(),
                    ..in_flight
                };
                if let Some(lost) = self.network.put(duplicate) {
                    self.report_lost(lost)?;
                }
            }
        }

        match self.network.put(in_flight) {
            Some(lost) => self.report_lost(lost),
            None => Ok(()),
        }
    }

    /// Delivers one message. A message to a paused broker is queued again.
    pub fn deliver_one(&mut self) -> CheckResult {
        let Some(in_flight) = self.network.take(&mut self.rng, self.plan.reorder) else {
            return Ok(());
        };
        if !self.is_paused(in_flight.to) {
            return self.deliver(in_flight);
        }
        match self.network.put(in_flight) {
            Some(lost) => self.report_lost(lost),
            None => Ok(()),
        }
    }

    /// Reports a lost message to its sender: always for a snapshot, and at random for other
    /// messages.
    pub fn report_lost(&mut self, in_flight: InFlightMessage) -> CheckResult {
        let InFlightMessage {
            from,
            group,
            message,
            ..
        } = in_flight;
        if self.brokers[from].local_replicas.get(&group) != Some(&PeerId(message.from))
            || !self.brokers[from].is_up()
        {
            return Ok(());
        }
        let notifies_sender = self.rng.random_bool(0.2);
        let worker = &mut self.running(from).worker;
        if message.get_msg_type() == MessageType::MsgSnapshot {
            worker.report_snapshot(group, PeerId(message.to), SnapshotStatus::Failure);
        } else if notifies_sender {
            worker.report_unreachable(group, PeerId(message.to));
        }
        Ok(())
    }

    pub fn deliver(&mut self, in_flight: InFlightMessage) -> CheckResult {
        let from = in_flight.from;
        let to = in_flight.to;
        let group = in_flight.group;
        let is_blocked =
            self.network.blocked.contains(&(from, to)) || self.network.blocked_group == Some(group);
        let target_is_alive = self.brokers[to].is_up()
            && self.brokers[to].local_replicas.get(&group) == Some(&PeerId(in_flight.message.to));
        if is_blocked || !target_is_alive {
            self.report_lost(in_flight)?;
            return self.drive_worker(from);
        }
        let is_snapshot = in_flight.message.get_msg_type() == MessageType::MsgSnapshot;
        if is_snapshot && !self.transfer_snapshot_records(&in_flight)? {
            self.report_lost(in_flight)?;
            return self.drive_worker(from);
        }
        if !self.brokers[to].is_up() {
            return Ok(());
        }
        let sender = in_flight.message.from;
        let target = in_flight.message.to;
        self.running(to).worker.message(group, in_flight.message);
        self.drive_worker(to)?;
        if is_snapshot
            && self.brokers[from].is_up()
            && self.brokers[from].local_replicas.get(&group) == Some(&PeerId(sender))
        {
            let worker = &mut self.running(from).worker;
            worker.report_snapshot(group, PeerId(target), SnapshotStatus::Finish);
            self.drive_worker(from)?;
        }
        Ok(())
    }

    /// Refreshes a broker's view of which other brokers are alive. The view can be stale until the
    /// next refresh.
    pub fn refresh_liveness(&mut self, broker: usize) -> CheckResult {
        let is_visible = |other: usize| {
            let links = [(broker, other), (other, broker)];
            other != broker
                && self.brokers[other].is_up()
                && !links.iter().any(|link| self.network.blocked.contains(link))
        };
        let visible: BTreeSet<(RaftGroupId, PeerId)> = self
            .peer_locations
            .iter()
            .filter(|(_, (_, destination))| is_visible(*destination))
            .map(|(peer, (group, _))| (*group, *peer))
            .collect();
        let running = self.running(broker);
        let before = running.visible_peers.replace(visible.clone());
        if before == visible {
            return Ok(());
        }
        running.worker.liveness_changed();
        for (group, lost) in before.difference(&visible) {
            running.worker.leader_lost(*group, *lost);
        }
        self.drive_worker(broker)
    }

    pub fn partition_network(&mut self, broker: usize) {
        let other = self.rng.random_range(0..self.brokers.len());
        let kind = self.rng.random_range(0..3);
        self.trace_event(format!("network partition at broker {broker}, kind {kind}"));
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
