//! Validates raft messages from peers before they are stepped into raft.

use raft::eraftpb::{Message, MessageType};

use super::election::may_campaign;
use super::fault::ReplicaFault;
use super::liveness;
use super::node::Node;
use super::ready::WritePipeline;
use millrace_common::ports::GroupLog;

/// Holds the messages that raft cannot handle yet, until the group delivers them again. They are
/// boxed, because every group has an inbox and few ever use it.
#[derive(Default)]
pub(super) struct Inbox {
    /// A second snapshot is held here until the first is durable and restored, because raft would
    /// otherwise confuse the two.
    held_snapshot: Option<Box<Message>>,
    /// The leader's request to take over is held here until a committed membership change is
    /// applied, such as the removal of that leader. Raft would drop the request, and the group
    /// would have no leader for an election timeout.
    held_timeout_now: Option<Box<Message>>,
}

impl Inbox {
    pub(super) fn holds_snapshot(&self) -> bool {
        self.held_snapshot.is_some()
    }

    pub(super) fn take_snapshot(&mut self) -> Option<Message> {
        self.held_snapshot.take().map(|message| *message)
    }

    pub(super) fn take_timeout_now(&mut self) -> Option<Message> {
        self.held_timeout_now.take().map(|message| *message)
    }

    /// Returns the message to step into raft now, or `None` if it is held.
    pub(super) fn admit(
        &mut self,
        node: &Node<impl GroupLog>,
        writes: &WritePipeline,
        mut message: Message,
    ) -> Result<Option<Message>, ReplicaFault> {
        let log = &node.raft.raft_log;
        match message.get_msg_type() {
            MessageType::MsgSnapshot if writes.awaits_snapshot(node) => {
                self.held_snapshot = Some(Box::new(message));
                return Ok(None);
            }
            MessageType::MsgTimeoutNow
                if node.applied() < node.committed().min(writes.last_change_index()) =>
            {
                self.held_timeout_now = Some(Box::new(message));
                return Ok(None);
            }
            // A heartbeat's commit index never exceeds what this replica has acknowledged as
            // persisted. If it does, writes were lost, and raft would panic.
            MessageType::MsgHeartbeat
                if message.term >= node.term() && message.commit > log.last_index() =>
            {
                return Err(ReplicaFault::data(format!(
                    "the log directories are stale (rolled back) or have lost writes: this replica \
                     acknowledged index {}, but its log ends at {}; \
                     see docs/operations/cluster.md for how to \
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
                message.term = message.term.max(node.raft.term);
            }
            _ => {}
        }
        Ok(Some(message))
    }
}

/// Filters out messages that raft must not see. Raft trusts its input: it forwards proposals
/// and leadership transfers, treats term 0 as a local message, does not check the recipient,
/// and panics on a read index request without entries or on entries with gaps.
pub(super) fn is_acceptable(
    node: &Node<impl GroupLog>,
    writes: &WritePipeline,
    message: &Message,
) -> bool {
    let peer = node.peer();
    if message.to != peer || message.from == peer || message.from == 0 || message.term == 0 {
        return false;
    }

    match message.get_msg_type() {
        MessageType::MsgHup
        | MessageType::MsgSnapStatus
        | MessageType::MsgCheckQuorum
        | MessageType::MsgPropose
        | MessageType::MsgReadIndex
        | MessageType::MsgReadIndexResp
        | MessageType::MsgTransferLeader => false,
        // The group handles these two itself.
        liveness::PROBE | liveness::UNAVAILABLE => true,
        MessageType::MsgTimeoutNow => may_campaign(node, writes),
        MessageType::MsgSnapshot => !message.get_snapshot().is_empty(),
        MessageType::MsgAppend => {
            // A replica without a membership needs a snapshot, because the entries do not
            // include the initial voters.
            let has_members = node.raft.prs().iter().len() > 0;
            // Raft reads the entries of an append before the term of the previous entry, and gets
            // term 0 if sealing has truncated the log in between. That is also its term for an
            // index beyond the follower's log, so the follower would append after a gap, and panic.
            let follows_gap = message.log_term == 0 && message.index > node.last_index();

            (has_members || message.index > 0)
                && !follows_gap
                && message
                    .entries
                    .iter()
                    .zip(message.index + 1..)
                    .all(|(entry, index)| entry.index == index)
        }
        // A follower answers an append below its commit index with that index. If this leader lacks
        // the entry, counting it as matched would commit later entries that the follower lacks.
        MessageType::MsgAppendResponse => {
            message.reject || message.term != node.term() || message.index <= node.last_index()
        }
        MessageType::MsgRequestVote
        | MessageType::MsgRequestVoteResponse
        | MessageType::MsgHeartbeat
        | MessageType::MsgHeartbeatResponse
        | MessageType::MsgRequestPreVote
        | MessageType::MsgRequestPreVoteResponse => true,
    }
}
