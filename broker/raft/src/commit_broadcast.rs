//! Omits the messages that carry only a new commit index, unless a follower is waiting for it.
//!
//! Those messages and their responses are half of the traffic for a single entry. A follower whose
//! state machine has no reader therefore marks its append responses. If all followers do, they
//! learn the commit index from the next append or heartbeat.

use raft::eraftpb::{Message, MessageType};

use super::node::Node;
use millrace_common::ports::{GroupLog, PeerId};

/// The `raft` crate does not use the context of an append response.
const NOT_WAITING_MARKER: &[u8] = b"l";

/// A follower that has just received more entry bytes than this asks for the commit index at once.
/// Otherwise the entries could leave the tail cache before they are applied, and reading them back
/// from disk would cost more than the extra messages.
const MAX_DEFERRED_BYTES: usize = 64 << 10;

/// Marks the append responses that raft has queued on a follower that does not wait for commits.
pub(super) fn mark_responses(node: &mut Node<impl GroupLog>) {
    if node.raft.raft_log.unstable.entries_size > MAX_DEFERRED_BYTES {
        return;
    }
    for message in &mut node.raft.msgs {
        if message.get_msg_type() == MessageType::MsgAppendResponse {
            message.context = NOT_WAITING_MARKER.into();
        }
    }
}

/// The followers whose latest append response was not marked.
#[derive(Default)]
pub(super) struct WaitingFollowers(Vec<PeerId>);

impl WaitingFollowers {
    /// Must be called before the leader steps `response`, which may commit an entry.
    pub(super) fn observe(&mut self, node: &mut Node<impl GroupLog>, response: &Message) {
        let is_waiting = response.context != NOT_WAITING_MARKER;
        match (self.0.binary_search(&PeerId(response.from)), is_waiting) {
            (Err(at), true) if node.raft.prs().get(response.from).is_some() => {
                self.0.insert(at, PeerId(response.from));
            }
            (Ok(_), false) => self.0.retain(|peer| *peer != response.from),
            _ => {}
        }
        node.skip_bcast_commit(self.0.is_empty());
    }
}
