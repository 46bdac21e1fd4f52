//! Sends the requests of one transfer to the follower's broker.

use super::error::TransferError;
use crate::SnapshotTransport;
use crate::protocol::{Chunk, Import, TransferId, TransferRequest, TransferResponse};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_metadata::BrokerId;
use millrace_rpc::RpcError;
use std::time::Duration;
use tokio::time::Instant;

/// How long the follower may take to respond to any request but an import.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for an import, which waits for other work on the follower's disk.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a transfer waits for the follower to confirm an abort.
const ABORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to keep retrying when the send queue to a broker is full.
const QUEUE_FULL_TIMEOUT: Duration = Duration::from_secs(10);
const QUEUE_FULL_RETRY_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
pub(super) struct FollowerClient<'a> {
    pub transport: &'a dyn SnapshotTransport,
    pub broker: BrokerId,
    pub transfer: TransferId,
}

impl FollowerClient<'_> {
    pub async fn request(
        self,
        request: TransferRequest,
    ) -> Result<TransferResponse, TransferError> {
        self.call(request.encode(&[]), RESPONSE_TIMEOUT).await
    }

    /// Returns how many of `bytes` the follower's throttle allows now.
    pub async fn credit(self, bytes: u64) -> Result<u64, TransferError> {
        let transfer = self.transfer;
        match self
            .request(TransferRequest::Credit { transfer, bytes })
            .await?
        {
            TransferResponse::Credit(granted) => Ok(granted),
            _ => Err(TransferError::InvalidResponse),
        }
    }

    /// Sends a chunk. Returns true if the follower throttles the transfer.
    pub async fn chunk(self, at: u64, data: Bytes) -> Result<bool, TransferError> {
        let transfer = self.transfer;
        let request = TransferRequest::Chunk(Chunk { transfer, at }).encode(&data);
        drop(data);
        match self.call(request, RESPONSE_TIMEOUT).await? {
            TransferResponse::Received { is_throttled } => Ok(is_throttled),
            _ => Err(TransferError::InvalidResponse),
        }
    }

    /// Imports a batch that waits behind `earlier_imports`, and returns the next missing offset.
    pub async fn import(
        self,
        import: Import,
        earlier_imports: usize,
    ) -> Result<Option<Offset>, TransferError> {
        let request = TransferRequest::Import(import).encode(&[]);
        let timeout = IMPORT_TIMEOUT * (earlier_imports as u32 + 1);
        match self.call(request, timeout).await? {
            TransferResponse::Needs(offset) => Ok(Some(Offset(offset))),
            TransferResponse::Complete => Ok(None),
            _ => Err(TransferError::InvalidResponse),
        }
    }

    /// Releases the follower's reservation. If the request fails, the reservation expires.
    pub async fn abort(self) {
        let request = TransferRequest::Abort(self.transfer).encode(&[]);
        let _ = self.call(request, ABORT_TIMEOUT).await;
    }

    async fn call(
        self,
        request: Bytes,
        timeout: Duration,
    ) -> Result<TransferResponse, TransferError> {
        let deadline = Instant::now() + QUEUE_FULL_TIMEOUT;
        let response = loop {
            match self
                .transport
                .request(self.broker, request.clone(), timeout)
                .await
            {
                // The request was never sent, so retrying is safe.
                Err(RpcError::Busy) if Instant::now() < deadline => {
                    tokio::time::sleep(QUEUE_FULL_RETRY_INTERVAL).await;
                }
                result => break result?,
            }
        };

        match TransferResponse::decode(&response) {
            Some(TransferResponse::Rejected(reason)) => Err(TransferError::Rejected(reason)),
            Some(response) => Ok(response),
            None => Err(TransferError::InvalidResponse),
        }
    }
}
