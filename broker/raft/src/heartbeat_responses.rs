//! Early heartbeat responses from a follower that has a write pending.
//!
//! A heartbeat response promises nothing about the log, but the `raft` crate holds it back until
//! the pending write is durable, like every other follower message. Slow follower disks would then
//! depose one leader after another, and reads would wait for a sync. These responses are therefore
//! sent early: immediately if a read index request depends on them, and otherwise every few ticks.

use raft::eraftpb::{Message, MessageType};

use super::group::RaftGroup;
use millrace_common::ports::{GroupLog, StateMachine, Transport};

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

fn is_heartbeat_response(message: &Message) -> bool {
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

impl<L: GroupLog, S: StateMachine> RaftGroup<L, S> {
    /// Moves raft's outgoing messages to the last unsynced ready if they are all heartbeat
    /// responses. Heartbeats keep arriving while a disk hangs, possibly for hours, and raft keeps a
    /// record of every unsynced ready, so these responses must not create readies of their own.
    pub(super) fn hold_heartbeat_responses(&mut self, transport: &mut impl Transport) {
        let waiting = &self.node.raft.msgs;
        if self.unsynced.is_empty()
            || self.is_leader()
            || !waiting.iter().all(is_heartbeat_response)
        {
            return;
        }
        let mut responses = std::mem::take(&mut self.node.raft.msgs);
        self.send_read_index_responses(&mut responses, transport);
        if let Some(last) = self.unsynced.back_mut() {
            hold_messages(&mut last.messages, responses);
        }
    }

    /// Immediately sends the heartbeat responses that belong to a read index request.
    pub(super) fn send_read_index_responses(
        &mut self,
        messages: &mut Vec<Message>,
        transport: &mut impl Transport,
    ) {
        if self.slow_write.ticks > MAX_SLOW_WRITE_TICKS
            || self.slow_write.read_index_responses >= MAX_READ_INDEX_RESPONSES
        {
            return;
        }
        let durable = self.durable_term;
        let is_read_index_response = |message: &mut Message| {
            is_heartbeat_response(message) && !message.context.is_empty() && message.term <= durable
        };
        let responses: Vec<Message> = messages.extract_if(.., is_read_index_response).collect();
        if !responses.is_empty() {
            self.slow_write.read_index_responses += 1;
            transport.send(self.id, responses);
        }
    }

    /// Called on every tick. Periodically sends a held heartbeat response, so that the leader knows
    /// this follower is alive although its disk is slow.
    pub(super) fn tick_slow_write(&mut self, transport: &mut impl Transport) {
        if self.unsynced.is_empty() || self.is_leader() {
            self.slow_write = SlowWriteState::default();
            return;
        }
        self.slow_write.ticks += 1;
        if self.slow_write.ticks > MAX_SLOW_WRITE_TICKS
            || !self
                .slow_write
                .ticks
                .is_multiple_of(RESPONSE_INTERVAL_TICKS)
        {
            return;
        }
        let (term, durable) = (self.node.raft.term, self.durable_term);
        let is_due = |message: &mut Message| {
            is_heartbeat_response(message) && message.term == term && term <= durable
        };
        for ready in self.unsynced.iter_mut().rev() {
            let responses: Vec<Message> = ready.messages.extract_if(.., is_due).collect();
            if !responses.is_empty() {
                transport.send(self.id, responses);
                return;
            }
        }
    }
}
