//! The engine's interface to the network, which carries raft messages to other brokers.

use super::EngineOptions;
use millrace_common::ports::{PeerId, RaftGroupId, Transport};
use millrace_metadata::BrokerId;
use raft::eraftpb::Message;
use std::fmt;
use std::sync::Arc;

/// The outbound transport of one raft worker. It maps each replica of the worker's groups to a
/// broker.
pub trait RaftTransport: Transport + Send {
    /// Sets the replicas of `group` and their brokers.
    fn set_route(&mut self, group: RaftGroupId, members: &[(PeerId, BrokerId)]);
    fn remove_route(&mut self, group: RaftGroupId);
}

pub trait Network: Send + Sync {
    /// Returns a transport for a partition worker.
    fn for_partitions(&self) -> Box<dyn RaftTransport>;
    /// Returns a transport for the metadata worker, whose messages are not delayed by partition
    /// traffic.
    fn for_metadata(&self) -> Box<dyn RaftTransport>;
}

/// The boxed transport that a worker owns.
pub(super) struct WorkerTransport(Box<dyn RaftTransport>);

impl WorkerTransport {
    pub fn for_partitions(options: &EngineOptions) -> WorkerTransport {
        WorkerTransport(options.network.0.for_partitions())
    }

    pub fn for_metadata(options: &EngineOptions) -> WorkerTransport {
        WorkerTransport(options.network.0.for_metadata())
    }

    pub fn set_route(&mut self, group: RaftGroupId, members: &[(PeerId, BrokerId)]) {
        self.0.set_route(group, members);
    }

    pub fn remove_route(&mut self, group: RaftGroupId) {
        self.0.remove_route(group);
    }
}

impl Transport for WorkerTransport {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        self.0.send(group, messages);
    }

    fn send_urgent(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        self.0.send_urgent(group, messages);
    }

    fn flush(&mut self) {
        self.0.flush();
    }

    fn is_up(&self, group: RaftGroupId, peer: PeerId) -> bool {
        self.0.is_up(group, peer)
    }

    fn is_responsive(&self, group: RaftGroupId, peer: PeerId) -> bool {
        self.0.is_responsive(group, peer)
    }
}

/// Wraps a [`Network`] so that it can be a field of [`EngineOptions`].
#[derive(Clone)]
pub struct SharedNetwork(pub Arc<dyn Network>);

impl fmt::Debug for SharedNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Network")
    }
}

/// The network of a standalone broker, where raft never sends messages.
pub struct NoNetwork;

impl Network for NoNetwork {
    fn for_partitions(&self) -> Box<dyn RaftTransport> {
        Box::new(NoNetwork)
    }

    fn for_metadata(&self) -> Box<dyn RaftTransport> {
        Box::new(NoNetwork)
    }
}

impl Transport for NoNetwork {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        debug_assert!(
            messages.is_empty(),
            "group {group} has a single voter but sent messages: {messages:?}"
        );
    }
}

impl RaftTransport for NoNetwork {
    fn set_route(&mut self, _group: RaftGroupId, _members: &[(PeerId, BrokerId)]) {}

    fn remove_route(&mut self, _group: RaftGroupId) {}
}
