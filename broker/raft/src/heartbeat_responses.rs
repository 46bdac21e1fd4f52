//! Early heartbeat responses from a follower that has a write pending.
//!
//! A heartbeat response promises nothing about the log, but the `raft` crate holds it back until
//! the pending write is durable, like every other follower message. Slow follower disks would then
//! depose one leader after another, and reads would wait for a sync. These responses are therefore
//! sent early: immediately if a read index request depends on them, and otherwise every few ticks.

use raft::eraftpb::{Message, MessageType};

use millrace_common::ports::{RaftGroupId, Term, Transport};

/// Ticks between early responses. This is frequent enough for a leader that checks its quorum every
/// ten ticks.
const RESPONSE_INTERVAL_TICKS: u32 = 4;

/// A follower whose write takes longer than this stops responding and appears down. Each response
/// makes the leader send another append, even if the follower's in-flight window is full, so the
/// number of responses must be bounded.
const MAX_SLOW_WRITE_TICKS: u32 = 100;

/// Maximum number of early read index responses during one write, bounded for the same reason.
const MAX_READ_INDEX_RESPONSES: u32 = 32;

/// Counts a follower's ticks and early read index responses since its last write became durable.
#[derive(Debug, Default)]
pub(super) struct SlowWriteState {
    ticks: u32,
    read_index_responses: u32,
}

pub(super) fn is_heartbeat_response(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgHeartbeatResponse
}

/// Adds `more` to the held messages, keeping only the newest heartbeat response for each peer.
pub(super) fn hold_messages(held: &mut Vec<Message>, more: Vec<Message>) {
    for message in more {
        if is_heartbeat_response(&message) {
            held.retain(|older| !is_heartbeat_response(older) || older.to != message.to);
        }
        held.push(message);
    }
}

impl SlowWriteState {
    /// Counts a tick, and returns whether an early response is due.
    pub(super) fn tick(&mut self) -> bool {
        self.ticks += 1;
        self.ticks <= MAX_SLOW_WRITE_TICKS && self.ticks.is_multiple_of(RESPONSE_INTERVAL_TICKS)
    }

    /// Immediately sends the heartbeat responses that belong to a read index request.
    pub(super) fn send_read_index_responses(
        &mut self,
        group: RaftGroupId,
        durable_term: Term,
        messages: &mut Vec<Message>,
        transport: &mut impl Transport,
    ) {
        if self.ticks > MAX_SLOW_WRITE_TICKS
            || self.read_index_responses >= MAX_READ_INDEX_RESPONSES
        {
            return;
        }
        let is_read_index_response = |message: &mut Message| {
            is_heartbeat_response(message)
                && !message.context.is_empty()
                && message.term <= durable_term
        };
        let responses: Vec<Message> = messages.extract_if(.., is_read_index_response).collect();
        if !responses.is_empty() {
            self.read_index_responses += 1;
            transport.send(group, responses);
        }
    }
}
