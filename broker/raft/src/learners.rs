//! Heartbeats in a group with many learners. Every node of a cluster is a member of the metadata
//! group, so heartbeats to all members would make the active controller's idle cost grow with the
//! cluster.
//!
//! A learner never campaigns and counts for no quorum. It needs heartbeats only while it lacks an
//! entry or the commit index, or to learn which replica leads. The leader sees the first two cases
//! in the learner's progress. In the third, such as after a restart, the learner probes the voters
//! (see `liveness`).

use raft::eraftpb::{Message, MessageType};

use super::node::Node;
use millrace_common::ports::GroupLog;

/// Up to this many learners all get heartbeats. A partition needs their responses, because only an
/// active learner is promoted.
const MAX_LEARNERS_WITH_HEARTBEATS: usize = 16;

fn has_many_learners(node: &Node<impl GroupLog>) -> bool {
    node.raft.prs().conf().learners().len() > MAX_LEARNERS_WITH_HEARTBEATS
}

/// Returns whether this follower gets heartbeats even when it is caught up.
pub(super) fn expects_heartbeats(node: &Node<impl GroupLog>) -> bool {
    node.is_voter() || !has_many_learners(node)
}

/// Ticks a leader, without sending heartbeats to learners that have the whole log and know that it
/// is committed.
pub(super) fn tick_leader(node: &mut Node<impl GroupLog>) {
    // Earlier messages are kept, because they may be the responses to probes.
    let earlier = node.raft.msgs.len();
    node.tick();
    if !has_many_learners(node) {
        return;
    }
    let mut messages = node.raft.msgs.split_off(earlier);
    let members = node.raft.prs();
    let last = node.last_index();
    let is_idle_heartbeat = |message: &Message| {
        let progress = members.get(message.to);
        message.get_msg_type() == MessageType::MsgHeartbeat
            && members.conf().learners().contains(&message.to)
            && progress.is_some_and(|known| known.matched == last && known.committed_index == last)
    };
    messages.retain(|message| !is_idle_heartbeat(message));
    node.raft.msgs.append(&mut messages);
}
