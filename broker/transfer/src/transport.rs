//! Carries snapshot transfers over the connections between brokers. Tests replace those with direct
//! calls.

use bytes::Bytes;
use millrace_common::ports::{PeerId, RaftGroupId, Transport as _};
use millrace_metadata::BrokerId;
use millrace_rpc::{Body, Lane, Peers, RawBody, Request, RpcError, kinds};
use raft::eraftpb::Message;
use std::pin::Pin;
use std::time::Duration;

pub type ResponseFuture<'a> = Pin<Box<dyn Future<Output = Result<Bytes, RpcError>> + Send + 'a>>;

/// The network interface for snapshot transfers.
pub trait SnapshotTransport: Send + Sync {
    fn request(&self, to: BrokerId, body: Bytes, timeout: Duration) -> ResponseFuture<'_>;
    /// Sends a raft message. Its delivery status is reported to the engine.
    fn send_raft_message(&self, to: BrokerId, group: RaftGroupId, message: Message);
}

/// One step of a transfer. It stays encoded, because the sender may repeat it, and the follower
/// verifies its checksum. `protocol.rs` defines the steps and their responses.
pub struct SnapshotTransferRequest {
    pub encoded: Bytes,
}

impl Request for SnapshotTransferRequest {
    const KIND: u16 = kinds::SNAPSHOT_TRANSFER;
    const LANE: Lane = Lane::Bulk;
    type Response = RawBody;
}

impl Body for SnapshotTransferRequest {
    fn encode(&self) -> Bytes {
        self.encoded.clone()
    }

    fn decode(_from: BrokerId, encoded: Bytes) -> Option<Self> {
        Some(SnapshotTransferRequest { encoded })
    }
}

impl SnapshotTransport for Peers {
    fn request(&self, to: BrokerId, encoded: Bytes, timeout: Duration) -> ResponseFuture<'_> {
        let response = self.call(to, &SnapshotTransferRequest { encoded }, timeout);
        Box::pin(async move { Ok(response.await?.0) })
    }

    fn send_raft_message(&self, to: BrokerId, group: RaftGroupId, message: Message) {
        let mut transport = self.transport(Lane::Bulk);
        transport.set_route(group, std::iter::once((PeerId(message.to), to)));
        transport.send(group, vec![message]);
        transport.flush();
    }
}
