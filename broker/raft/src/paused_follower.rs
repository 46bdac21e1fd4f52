//! Keeps a leader from resending entries to a follower that is known to drop them.
//!
//! Raft answers each heartbeat response of a lagging follower with an append. For a follower whose
//! disk is full, that would read and send a megabyte ten times a second for each group. The caller
//! marks such a follower's responses, and the leader then takes them only as a sign of life.

use raft::ProgressState;
use raft::eraftpb::Message;

use super::heartbeat_responses::is_heartbeat_response;
use super::node::Node;
use millrace_common::ports::GroupLog;

/// Marks `message`, if it is a heartbeat response, so that the leader sends no entries in return.
/// Raft does not use the `reject` field in these messages.
pub fn mark_paused_follower(message: &mut Message) {
    message.reject |= is_heartbeat_response(message);
}

/// Steps `message` into raft, which sends no entries in return if the message is marked.
pub(super) fn step(node: &mut Node<impl GroupLog>, message: Message) -> raft::Result<()> {
    let sender = message.from;
    let is_marked = message.reject && is_heartbeat_response(&message);
    let applies = is_marked && node.is_leader() && message.term == node.term();
    let Some(progress) = node.raft.mut_prs().get_mut(sender).filter(|_| applies) else {
        return node.step(message);
    };

    // Raft sends nothing to a follower that is waiting for a snapshot.
    let state = std::mem::replace(&mut progress.state, ProgressState::Snapshot);
    let was_paused = progress.paused;
    let stepped = node.step(message);

    if let Some(progress) = node.raft.mut_prs().get_mut(sender) {
        progress.state = state;
        progress.paused = was_paused;
    }
    stepped
}
