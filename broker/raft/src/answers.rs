//! Answers to heartbeats, of a follower whose write is under way.
//!
//! They promise nothing, and yet raft has them wait for that write, like all that a follower says. A slow disk would cost its leader the leadership, and the next
//! one, too, and who reads would wait for a sync. So they go earlier: at once when somebody waits for them, else every few ticks.

use raft::eraftpb::{Message, MessageType};

use super::group::Group;
use millrace_common::ports::{GroupLog, StateMachine, Transport};

/// Often enough for a leader that looks every ten ticks whom it has heard.
const SIGN_TICKS: u32 = 4;

/// Whose disk takes longer is not there. With each answer raft sends another append, even to who has as many to write as it may have: what they come to
/// must have an end.
const SLOW_TICKS: u32 = 100;

/// For the same reason: so many questions are answered during one write.
const MAX_ASKED: u32 = 32;

/// What a follower has done since something became durable there, while it waits for the next.
#[derive(Debug, Default)]
pub(super) struct Slow {
    ticks: u32,
    asked: u32,
}

fn is_answer(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgHeartbeatResponse
}

/// Of answers to heartbeats the newest will do.
pub(super) fn hold(held: &mut Vec<Message>, more: Vec<Message>) {
    for message in more {
        if is_answer(&message) {
            held.retain(|older| !is_answer(older) || older.to != message.to);
        }
        held.push(message);
    }
}

impl<L: GroupLog, S: StateMachine> Group<L, S> {
    /// Answers go on while a write is under way, and a disk may hang for hours. By themselves they are worth no ready, of which raft remembers each that is
    /// not durable.
    pub(super) fn hold_answers(&mut self, transport: &mut impl Transport) {
        let waiting = &self.node.raft.msgs;
        if self.unsynced.is_empty() || self.leads() || !waiting.iter().all(is_answer) {
            return;
        }
        let mut answers = std::mem::take(&mut self.node.raft.msgs);
        self.answer_askers(&mut answers, transport);
        if let Some(last) = self.unsynced.back_mut() {
            hold(&mut last.messages, answers);
        }
    }

    /// Sends at once what a leader waits for that was asked whether it still leads.
    pub(super) fn answer_askers(
        &mut self,
        messages: &mut Vec<Message>,
        transport: &mut impl Transport,
    ) {
        if self.slow.ticks > SLOW_TICKS || self.slow.asked >= MAX_ASKED {
            return;
        }
        let durable = self.durable_term;
        let is_asked = |message: &mut Message| {
            is_answer(message) && !message.context.is_empty() && message.term <= durable
        };
        let asked: Vec<Message> = messages.extract_if(.., is_asked).collect();
        if !asked.is_empty() {
            self.slow.asked += 1;
            transport.send(self.id, asked);
        }
    }

    /// A tick has passed: the leader hears that this replica is there, though its disk is slow.
    pub(super) fn show_life(&mut self, transport: &mut impl Transport) {
        if self.unsynced.is_empty() || self.leads() {
            self.slow = Slow::default();
            return;
        }
        self.slow.ticks += 1;
        if self.slow.ticks > SLOW_TICKS || !self.slow.ticks.is_multiple_of(SIGN_TICKS) {
            return;
        }
        let (term, durable) = (self.node.raft.term, self.durable_term);
        let is_due =
            |message: &mut Message| is_answer(message) && message.term == term && term <= durable;
        for ready in self.unsynced.iter_mut().rev() {
            let answers: Vec<Message> = ready.messages.extract_if(.., is_due).collect();
            if !answers.is_empty() {
                transport.send(self.id, answers);
                return;
            }
        }
    }
}
