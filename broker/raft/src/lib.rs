//! Multi-raft runtime: runs many raft groups on a few threads, on top of the `raft` crate.
//!
//! [`ports`] defines the log, state machine and transport interfaces. [`worker`] is the
//! deterministic core, which owns the groups and never blocks. [`runtime`] runs a worker on a
//! thread. The logic of a single replica is split across these modules:
//!
//! - `group`: the handling of each event, in terms of the modules below.
//! - `node`: the `raft` crate's state machine, which the other parts share.
//! - `election`: election timing, and detecting leadership changes.
//! - `proposal`: turning commands into log entries.
//! - `message`: validating and holding back messages from peers.
//! - `ready`: writing raft's `Ready`, and holding messages until the write is durable.
//! - `heartbeat_responses`: responding to heartbeats while a write is pending.
//! - `commit_broadcast`: omitting messages that carry only a commit index.
//! - `learners`: omitting heartbeats in a group with many learners.
//! - `read_index`: confirming leadership before a read.
//! - `liveness`: telling a busy peer from a failed one.
//! - `quiescence`: stopping the ticks of idle groups.
//! - `membership`: membership changes.
//! - `guard`: keeping log errors from causing panics inside the `raft` crate.
//! - `invariants`: checking raft's safety properties.
//!
//! `tick_schedule`, `election_queue` and `wake_ups` bound the work that a worker starts for all its
//! groups.
//!
//! **Invariant:** a vote, an append response or a client acknowledgement is sent only after the
//! write it depends on is durable.

mod batch;
mod commit_broadcast;
mod election;
mod election_queue;
mod fault;
mod group;
mod guard;
mod heartbeat_responses;
mod invariants;
mod learners;
mod liveness;
mod logger;
mod membership;
mod message;
mod node;
mod paused_follower;
mod proposal;
mod queue;
mod quiescence;
mod read_index;
mod ready;
pub mod reply;
pub mod runtime;
pub mod settings;
mod shrink;
mod slots;
mod stats;
mod status;
mod tick_schedule;
mod waiters;
mod wake_ups;
pub mod worker;

#[cfg(test)]
mod tests;

pub use election_queue::Priority;
pub use fault::ReplicaFault;
pub use guard::OpenError;
pub use membership::MembershipChangeError;
pub use paused_follower::mark_paused_follower;
pub use reply::{RaftError, Reply};
pub use settings::RaftSettings;
pub use stats::WorkerStats;
pub use status::{PeerProgress, RaftRole, RaftStatus};
pub use worker::{Delivery, GroupConfig, Worker};
