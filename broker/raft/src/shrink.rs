//! Releases the buffers of a group that quiesces.
//!
//! A queue keeps its capacity after it is drained. That suits a busy group, but one write leaves
//! more than 2 KiB in the queues of a leader, and a broker may host 100,000 idle replicas.
//!
//! **Invariant:** only unused capacity is released, so shrinking is safe at any time.

use super::node::Node;
use super::proposal::Proposals;
use super::ready::WritePipeline;
use millrace_common::ports::{GroupLog, StateMachine};

pub(super) fn release_buffers<S: StateMachine>(
    node: &mut Node<impl GroupLog>,
    machine: &mut S,
    proposals: &mut Proposals<S>,
    writes: &mut WritePipeline,
) {
    let raft = &mut node.raft;
    raft.maybe_free_inflight_buffers();
    raft.raft_log.unstable.entries.shrink_to_fit();
    raft.read_only.pending_read_index.shrink_to_fit();
    raft.read_only.read_index_queue.shrink_to_fit();
    node.mut_store().log.shrink();
    machine.shrink();
    proposals.waiters.shrink();
    writes.shrink();
}
