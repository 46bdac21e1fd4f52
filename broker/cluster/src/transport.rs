//! Carries the engine's raft messages over the peer connections, and diverts the snapshots that
//! need a transfer of their own.

use crate::context::Context;
use crate::leadership::Leadership;
use crate::quorum::metadata_snapshot::MetadataSnapshots;
use bytes::Bytes;
use millrace_common::ports::{PeerId, RaftGroupId, Transport};
use millrace_metadata::BrokerId;
use millrace_replica::{Network, RaftTransport};
use millrace_rpc::{self as rpc, Lane};
use millrace_transfer::{ResponseFuture, SnapshotTransfer, SnapshotTransport};
use raft::eraftpb::Message;
use std::sync::Arc;
use std::time::Duration;

/// Provides the engine with raft transports over the peer connections.
pub(crate) struct ClusterNetwork {
    pub context: Arc<Context>,
    pub leadership: Arc<Leadership>,
    pub snapshot_transfer: SnapshotTransfer,
    pub metadata_snapshots: Arc<MetadataSnapshots>,
}

impl Network for ClusterNetwork {
    fn for_partitions(&self) -> Box<dyn RaftTransport> {
        Box::new(ClusterTransport {
            transport: self.context.peers().transport(Lane::Bulk),
            snapshot_transfer: Some(self.snapshot_transfer.clone()),
            metadata_snapshots: None,
            leadership: self.leadership.clone(),
            may_quiesce: true,
        })
    }

    fn for_metadata(&self) -> Box<dyn RaftTransport> {
        Box::new(ClusterTransport {
            transport: self.context.peers().transport(Lane::Urgent),
            // A metadata snapshot is self-contained and needs no record transfer.
            snapshot_transfer: None,
            metadata_snapshots: Some(self.metadata_snapshots.clone()),
            // The metadata group never quiesces: it is a single group, and everything depends on
            // it.
            may_quiesce: false,
            leadership: self.leadership.clone(),
        })
    }
}

struct ClusterTransport {
    transport: rpc::PeerTransport,
    /// Handles partition snapshots, which refer to records instead of containing them.
    snapshot_transfer: Option<SnapshotTransfer>,
    /// Handles metadata snapshots that do not fit in a frame.
    metadata_snapshots: Option<Arc<MetadataSnapshots>>,
    /// The source of broker liveness.
    leadership: Arc<Leadership>,
    may_quiesce: bool,
}

impl Transport for ClusterTransport {
    fn send(&mut self, group: RaftGroupId, mut messages: Vec<Message>) {
        if let Some(snapshot_transfer) = &self.snapshot_transfer
            && messages.iter().any(SnapshotTransfer::is_snapshot)
        {
            let snapshots =
                messages.extract_if(.., |message| SnapshotTransfer::is_snapshot(message));
            snapshots.for_each(|message| snapshot_transfer.enqueue(group, message));
        }
        if let Some(snapshots) = &self.metadata_snapshots {
            let large = messages.extract_if(.., |message| snapshots.needs_chunks(message));
            large.for_each(|message| snapshots.send(message));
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
        let broker = self.transport.broker_of(group, peer);
        self.may_quiesce && broker.is_some_and(|broker| self.leadership.context.is_up(broker))
    }

    fn is_responsive(&self, group: RaftGroupId, peer: PeerId) -> bool {
        let broker = self.transport.broker_of(group, peer);
        broker.is_some_and(|broker| self.leadership.is_responsive(broker))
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

/// Carries snapshot transfers over the peer connections, which are started after the transfers.
pub(crate) struct PeerSnapshotTransport(pub Arc<Context>);

impl SnapshotTransport for PeerSnapshotTransport {
    fn request(&self, to: BrokerId, request: Bytes, timeout: Duration) -> ResponseFuture<'_> {
        self.0.peers().request(to, request, timeout)
    }

    fn send_raft_message(&self, to: BrokerId, group: RaftGroupId, message: Message) {
        self.0.peers().send_raft_message(to, group, message);
    }
}
