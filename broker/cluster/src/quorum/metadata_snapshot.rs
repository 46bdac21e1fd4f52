//! Sends a metadata snapshot that does not fit in an RPC frame as a series of requests.
//!
//! ```text
//! request  = transfer id u64, total length u64, position u64, part of the encoded raft message
//! response = 1 if the chunk was accepted, otherwise 0
//! ```
//!
//! A snapshot that fits is sent as an ordinary raft message. The frames are authenticated, so
//! chunks need no checksum. Raft retries a failed transfer from the start.

use crate::context::Context;
use crate::peers::MetadataRoutes;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use millrace_common::ports::PeerId;
use millrace_metadata::{BrokerId, GROUP};
use millrace_rpc::{Body, Lane, Request, kinds, messages};
use parking_lot::Mutex;
use raft::eraftpb::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The size of one request. A transfer has one chunk in flight at a time.
const CHUNK_BYTES: usize = 1 << 20;
const CHUNK_HEADER_BYTES: usize = 3 * 8;
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// The space in a frame that is reserved for everything but the snapshot's data.
const FRAME_RESERVE_BYTES: usize = 64 << 10;

/// The largest snapshot that is accepted, which is the maximum of `millrace.metadata.max.bytes`.
const MAX_SNAPSHOT_BYTES: u64 = 1 << 30;

/// Each outgoing transfer holds a copy of the snapshot. Raft retries for the other followers.
const MAX_OUTGOING_TRANSFERS: usize = 2;

/// The delay before a failure is reported, because raft then creates a new snapshot at once.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// One part of an encoded raft message that holds a metadata snapshot.
pub(crate) struct MetadataChunkRequest {
    transfer_id: u64,
    /// The size of the whole message, and the position of `data` in it.
    total_bytes: u64,
    position: u64,
    data: Bytes,
}

pub(crate) struct MetadataChunkResponse {
    is_accepted: bool,
}

impl Request for MetadataChunkRequest {
    const KIND: u16 = kinds::METADATA_SNAPSHOT;
    const LANE: Lane = Lane::Bulk;
    type Response = MetadataChunkResponse;

    fn response_if_malformed() -> Option<MetadataChunkResponse> {
        Some(MetadataChunkResponse { is_accepted: false })
    }
}

impl Body for MetadataChunkRequest {
    fn encode(&self) -> Bytes {
        let mut body = BytesMut::with_capacity(CHUNK_HEADER_BYTES + self.data.len());
        body.put_u64(self.transfer_id);
        body.put_u64(self.total_bytes);
        body.put_u64(self.position);
        body.put_slice(&self.data);
        body.freeze()
    }

    fn decode(_from: BrokerId, mut body: Bytes) -> Option<Self> {
        Some(MetadataChunkRequest {
            transfer_id: body.try_get_u64().ok()?,
            total_bytes: body.try_get_u64().ok()?,
            position: body.try_get_u64().ok()?,
            data: body,
        })
    }
}

impl Body for MetadataChunkResponse {
    fn encode(&self) -> Bytes {
        Bytes::copy_from_slice(&[u8::from(self.is_accepted)])
    }

    fn decode(_from: BrokerId, body: Bytes) -> Option<Self> {
        let is_accepted = body[..] == [1];
        Some(MetadataChunkResponse { is_accepted })
    }
}

pub(crate) struct MetadataSnapshots {
    context: Arc<Context>,
    routes: Arc<MetadataRoutes>,
    runtime: tokio::runtime::Handle,
    max_inline_bytes: usize,
    outgoing: Semaphore,
    incoming: Mutex<Reassembly>,
}

impl MetadataSnapshots {
    /// Must be called within a Tokio runtime.
    pub fn new(
        context: Arc<Context>,
        routes: Arc<MetadataRoutes>,
        max_frame_bytes: usize,
    ) -> MetadataSnapshots {
        MetadataSnapshots {
            context,
            routes,
            runtime: tokio::runtime::Handle::current(),
            max_inline_bytes: max_frame_bytes.saturating_sub(FRAME_RESERVE_BYTES),
            outgoing: Semaphore::new(MAX_OUTGOING_TRANSFERS),
            incoming: Mutex::default(),
        }
    }

    pub fn needs_chunks(&self, message: &Message) -> bool {
        message.get_snapshot().data.len() > self.max_inline_bytes
    }

    /// Sends `message` in the background and reports the outcome to raft.
    pub fn send(self: &Arc<Self>, message: Message) {
        let this = self.clone();
        let transfer = async move {
            let peer = message.to;
            let result = this.send_chunks(message).await;
            if let Err(reason) = &result {
                tracing::warn!(peer, reason, "cannot send the metadata snapshot; retrying");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            if let Some(engine) = this.context.engine() {
                engine.snapshot_sent(GROUP, PeerId(peer), result.is_ok());
            }
        };
        let transfer = self
            .context
            .stop
            .clone()
            .run_until_cancelled_owned(transfer);
        self.context.tasks.spawn_on(transfer, &self.runtime);
    }

    async fn send_chunks(&self, message: Message) -> Result<(), String> {
        let permit = self.outgoing.try_acquire();
        let _permit = permit.map_err(|_| "other transfers are in progress")?;
        let broker = self
            .routes
            .broker_of(PeerId(message.to))
            .ok_or("no known broker hosts the replica")?;
        let encoded = messages::encode(&[(GROUP, message)]);
        for chunk in chunks(uuid::Uuid::new_v4().as_u64_pair().0, &encoded) {
            let peers = &self.context.peers;
            let response = peers
                .call(broker, &chunk, CHUNK_TIMEOUT)
                .await
                .map_err(|error| format!("broker {broker} is unreachable: {error}"))?;
            if !response.is_accepted {
                return Err(format!("broker {broker} rejected a chunk"));
            }
        }
        let bytes = encoded.len();
        tracing::info!(broker, bytes, "sent the metadata snapshot in chunks");
        Ok(())
    }

    /// Handles one chunk, and delivers the snapshot to raft after the last one.
    pub fn handle_chunk(
        &self,
        from: BrokerId,
        chunk: MetadataChunkRequest,
    ) -> MetadataChunkResponse {
        let added = self.incoming.lock().add(from, chunk);
        let is_accepted = match added {
            ChunkOutcome::Rejected => false,
            ChunkOutcome::Incomplete => true,
            ChunkOutcome::Complete(encoded) => self.deliver(&encoded).is_some(),
        };
        MetadataChunkResponse { is_accepted }
    }

    fn deliver(&self, encoded: &Bytes) -> Option<()> {
        let (_, message) = messages::decode(encoded).ok()?.pop()?;
        self.context.engine()?.deliver(GROUP, message);
        Some(())
    }

    /// Frees the partial snapshot that `broker` was sending, if any.
    pub fn on_broker_down(&self, broker: BrokerId) {
        let mut incoming = self.incoming.lock();
        if incoming
            .transfer
            .is_some_and(|transfer| transfer.from == broker)
        {
            *incoming = Reassembly::default();
        }
    }
}

fn chunks(transfer_id: u64, encoded: &Bytes) -> impl Iterator<Item = MetadataChunkRequest> {
    encoded
        .chunks(CHUNK_BYTES)
        .enumerate()
        .map(move |(number, part)| MetadataChunkRequest {
            transfer_id,
            total_bytes: encoded.len() as u64,
            position: (number * CHUNK_BYTES) as u64,
            data: encoded.slice_ref(part),
        })
}

/// Identifies the snapshot transfer that a chunk belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Transfer {
    from: BrokerId,
    id: u64,
    total_bytes: u64,
}

/// The one snapshot that is being received. The first chunk of another transfer replaces it.
#[derive(Default)]
struct Reassembly {
    transfer: Option<Transfer>,
    received: Vec<u8>,
}

#[derive(Debug, PartialEq, Eq)]
enum ChunkOutcome {
    Rejected,
    Incomplete,
    Complete(Bytes),
}

impl Reassembly {
    fn add(&mut self, from: BrokerId, chunk: MetadataChunkRequest) -> ChunkOutcome {
        let MetadataChunkRequest {
            transfer_id,
            total_bytes: total,
            position,
            data,
        } = chunk;
        let transfer = Some(Transfer {
            from,
            id: transfer_id,
            total_bytes: total,
        });
        if position == 0 && total <= MAX_SNAPSHOT_BYTES {
            let received = Vec::with_capacity(total as usize);
            *self = Reassembly { transfer, received };
        }
        if self.transfer != transfer
            || position != self.received.len() as u64
            || position + data.len() as u64 > total
        {
            return ChunkOutcome::Rejected;
        }
        self.received.extend_from_slice(&data);
        if self.received.len() as u64 == total {
            ChunkOutcome::Complete(std::mem::take(self).received.into())
        } else {
            ChunkOutcome::Incomplete
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ChunkOutcome::{Complete, Incomplete, Rejected};
    use super::*;

    #[test]
    fn only_consecutive_chunks_of_the_latest_transfer_are_reassembled() {
        let data: Bytes = (0..2 * CHUNK_BYTES + 5).map(|n| (n % 251) as u8).collect();
        let [old, new] = [1, 2].map(|id| chunks(id, &data).collect::<Vec<_>>());
        let mut incoming = Reassembly::default();
        let mut add = |from, chunk: &MetadataChunkRequest| {
            let received = MetadataChunkRequest::decode(from, chunk.encode());
            incoming.add(from, received.expect("the chunk decodes"))
        };
        assert_eq!(add(7, &old[1]), Rejected, "the start is missing");
        assert_eq!(add(7, &old[0]), Incomplete);
        assert_eq!(add(7, &new[0]), Incomplete);
        assert_eq!(add(7, &old[1]), Rejected, "the transfer was replaced");
        assert_eq!(add(8, &new[1]), Rejected, "another sender");
        assert_eq!(add(7, &new[2]), Rejected, "a gap");
        assert_eq!(add(7, &new[1]), Incomplete);
        assert!(add(7, &new[2]) == Complete(data));
        let oversized = [3, MAX_SNAPSHOT_BYTES + 1, 0].map(u64::to_be_bytes);
        let oversized = MetadataChunkRequest::decode(7, oversized.concat().into());
        assert_eq!(
            add(7, &oversized.expect("the header is complete")),
            Rejected
        );
    }
}
