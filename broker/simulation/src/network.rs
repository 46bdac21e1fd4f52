//! The simulated network, which holds the messages in flight between brokers.

use millrace_common::ports::RaftGroupId;
use raft::eraftpb::{Message, MessageType};
use rand::RngExt;
use rand::rngs::SmallRng;
use std::collections::BTreeSet;

/// This limit is only reached when no messages are being delivered. The oldest messages are then
/// dropped.
const MAX_IN_FLIGHT: usize = 400;

pub struct InFlightMessage {
    pub from: usize,
    pub to: usize,
    pub group: RaftGroupId,
    pub message: Message,
}

#[derive(Default)]
pub struct Network {
    messages: Vec<InFlightMessage>,
    /// Blocked one-way links, as `(from, to)`.
    pub blocked: BTreeSet<(usize, usize)>,
    /// A group whose messages are all lost.
    pub blocked_group: Option<RaftGroupId>,
}

impl Network {
    /// Queues a message. If the queue overflows, drops and returns the oldest message.
    pub fn put(&mut self, in_flight: InFlightMessage) -> Option<InFlightMessage> {
        self.messages.push(in_flight);
        (self.messages.len() > MAX_IN_FLIGHT).then(|| self.messages.remove(0))
    }

    /// Takes a random message if `reorder` is set, and otherwise the oldest message of a random
    /// link.
    pub fn take(&mut self, rng: &mut SmallRng, reorder: bool) -> Option<InFlightMessage> {
        if self.messages.is_empty() {
            return None;
        }
        let any = rng.random_range(0..self.messages.len());
        let link = (self.messages[any].from, self.messages[any].to);
        let at = if reorder {
            any
        } else {
            self.messages
                .iter()
                .position(|in_flight| (in_flight.from, in_flight.to) == link)
                .unwrap_or(any)
        };
        Some(self.messages.remove(at))
    }

    pub fn take_oldest(&mut self) -> Option<InFlightMessage> {
        (!self.messages.is_empty()).then(|| self.messages.remove(0))
    }

    pub fn drop_heartbeats_from(&mut self, broker: usize) {
        self.messages.retain(|in_flight| {
            let is_heartbeat = in_flight.message.get_msg_type() == MessageType::MsgHeartbeat;
            in_flight.from != broker || !is_heartbeat
        });
    }

    pub fn len(&self) -> usize {
        self.messages.len()
    }
}
