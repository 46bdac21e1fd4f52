//! Validates raft messages from peers and steps them into raft.

use raft::eraftpb::{Message, MessageType};

use super::group::{RaftGroup, ReplicaFault};
use super::quiescence;
use millrace_common::ports::{GroupLog, StateMachine, Transport};

impl<L: GroupLog, S: StateMachine> RaftGroup<L, S> {
    /// Handles a message from a peer. Returns whether it was accepted.
    pub(super) fn message(
        &mut self,
        mut message: Message,
        transport: &impl Transport,
    ) -> Result<bool, ReplicaFault> {
        if !self.is_acceptable(&message) {
            return Ok(false);
        }
        let is_quiesce_request = quiescence::take_marker(&mut message);
        if !is_quiesce_request && !self.is_idle_response(&message) {
            self.wake();
        }
        let leader = message.from;
        let log = &self.node.raft.raft_log;
        match message.get_msg_type() {
            MessageType::MsgSnapshot if self.awaits_snapshot() => {
                self.held_snapshot = Some(message);
                return Ok(true);
            }
            MessageType::MsgTimeoutNow
                if log.applied < log.committed.min(self.last_change_index) =>
            {
                self.held_timeout_now = Some(message);
                return Ok(true);
            }
            // A heartbeat's commit index never exceeds what this replica has acknowledged as
            // persisted. If it does, writes were lost, and raft would panic.
            MessageType::MsgHeartbeat
                if message.term >= self.node.raft.term && message.commit > log.last_index() =>
            {
                return Err(ReplicaFault::new(format!(
                    "the log directories are stale (rolled back) or have lost writes: this replica \
                     acknowledged index {}, but its log ends at {}; see docs/cluster.md for how to \
                     recover from a stale disk",
                    message.commit,
                    log.last_index()
                )));
            }
            // Raft would ignore this rejection because of its older term, and with it the commit
            // index that it carries. That index may be the only way for this replica to get
            // elected: with two voters, the old leader may know that it was demoted and have the
            // longer log, while this replica still thinks it needs that vote. A committed index is
            // valid in every term.
            MessageType::MsgRequestPreVoteResponse
                if message.reject && message.commit > log.committed =>
            {
                message.term = message.term.max(self.node.raft.term);
            }
            _ => {}
        }
        // `step` only fails for proposals and for responses from non-members.
        let _ = self.node.step(message);
        self.check_state_change()?;
        self.complete_waiters();
        if is_quiesce_request {
            self.quiesce_follower(leader, transport);
        }
        Ok(true)
    }

    /// Filters out messages that raft must not see. Raft trusts its input: it forwards proposals
    /// and leadership transfers, treats term 0 as a local message, does not check the recipient,
    /// and panics on a read index request without entries or on entries with gaps.
    fn is_acceptable(&self, message: &Message) -> bool {
        let peer = self.peer();
        if message.to != peer || message.from == peer || message.from == 0 || message.term == 0 {
            return false;
        }
        match message.get_msg_type() {
            MessageType::MsgHup
            | MessageType::MsgBeat
            | MessageType::MsgUnreachable
            | MessageType::MsgSnapStatus
            | MessageType::MsgCheckQuorum
            | MessageType::MsgPropose
            | MessageType::MsgReadIndex
            | MessageType::MsgReadIndexResp
            | MessageType::MsgTransferLeader => false,
            MessageType::MsgTimeoutNow => self.may_campaign(),
            MessageType::MsgSnapshot => !message.get_snapshot().is_empty(),
            MessageType::MsgAppend => {
                // A replica without a membership needs a snapshot, because the entries do not
                // include the initial voters.
                let has_members = self.node.raft.prs().iter().len() > 0;
                (has_members || message.index > 0)
                    && message
                        .entries
                        .iter()
                        .zip(message.index + 1..)
                        .all(|(entry, index)| entry.index == index)
            }
            MessageType::MsgAppendResponse
            | MessageType::MsgRequestVote
            | MessageType::MsgRequestVoteResponse
            | MessageType::MsgHeartbeat
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgRequestPreVote
            | MessageType::MsgRequestPreVoteResponse => true,
        }
    }
}
