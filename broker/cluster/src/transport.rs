//! Carries the engine's raft messages over the peer connections, and diverts the snapshots that
//! need a transfer of their own.

use crate::slot::ComponentSlot;
use millrace_common::ports::{PeerId, RaftGroupId, Transport};
use millrace_metadata::BrokerId;
use millrace_replica::{Network, RaftTransport};
use millrace_rpc::{self as rpc, Lane, Peers};
use millrace_transfer::SnapshotTransfer;
use raft::eraftpb::Message;

/// Provides the engine with raft transports over the peer connections.
pub(crate) struct ClusterNetwork {
    pub peers: Peers,
    pub slot: ComponentSlot,
}

impl Network for ClusterNetwork {
    fn for_partitions(&self) -> Box<dyn RaftTransport> {
        Box::new(ClusterTransport {
            transport: self.peers.transport(Lane::Bulk),
            slot: self.slot.clone(),
            worker: WorkerKind::Partitions,
        })
    }

    fn for_metadata(&self) -> Box<dyn RaftTransport> {
        Box::new(ClusterTransport {
            transport: self.peers.transport(Lane::Urgent),
            slot: self.slot.clone(),
            worker: WorkerKind::Metadata,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WorkerKind {
    Partitions,
    Metadata,
}

/// The transport of one raft worker.
struct ClusterTransport {
    transport: rpc::PeerTransport,
    slot: ComponentSlot,
    worker: WorkerKind,
}

impl Transport for ClusterTransport {
    fn send(&mut self, group: RaftGroupId, mut messages: Vec<Message>) {
        match (self.slot.get(), self.worker) {
            // A partition's snapshot refers to records, which the follower must receive first.
            (Some(cluster), WorkerKind::Partitions)
                if messages.iter().any(SnapshotTransfer::is_snapshot) =>
            {
                let snapshots =
                    messages.extract_if(.., |message| SnapshotTransfer::is_snapshot(message));
                snapshots.for_each(|message| cluster.snapshot_transfer.enqueue(group, message));
            }
            // A metadata snapshot is self-contained, but may not fit in a frame.
            (Some(cluster), WorkerKind::Metadata) => {
                let snapshots = &cluster.metadata_snapshots;
                let large = messages.extract_if(.., |message| snapshots.needs_chunks(message));
                large.for_each(|message| snapshots.send(message));
            }
            _ => {}
        }
        self.transport.send(group, messages);
    }

    fn send_urgent(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        self.transport.send_urgent(group, messages);
    }

    fn flush(&mut self) {
        self.transport.flush();
    }

    fn is_up(&self, group: RaftGroupId, peer: PeerId) -> bool {
        // The metadata group never quiesces: it is a single group, and everything depends on it.
        if self.worker == WorkerKind::Metadata {
            return false;
        }
        match (self.slot.get(), self.transport.broker_of(group, peer)) {
            (Some(cluster), Some(broker)) => cluster.liveness.is_up(broker),
            _ => false,
        }
    }

    fn is_responsive(&self, group: RaftGroupId, peer: PeerId) -> bool {
        match (self.slot.get(), self.transport.broker_of(group, peer)) {
            (Some(cluster), Some(broker)) => cluster.leadership.is_responsive(broker),
            _ => false,
        }
    }
}

impl RaftTransport for ClusterTransport {
    fn set_route(&mut self, group: RaftGroupId, members: &[(PeerId, BrokerId)]) {
        self.transport.set_route(group, members.iter().copied());
    }

    fn remove_route(&mut self, group: RaftGroupId) {
        self.transport.remove_route(group);
    }
}
