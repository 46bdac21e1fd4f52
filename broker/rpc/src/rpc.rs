//! Request/response RPCs between brokers.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::context::PeerContext;
use super::frame::OutgoingFrame;
use super::peer::Peer;
use super::{BrokerId, Lane};

/// Maximum number of requests awaiting a response from one broker. Further requests fail as busy.
pub(super) const MAX_PENDING_REQUESTS: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    #[error("the broker is not connected")]
    NotConnected,
    #[error("too many requests or bytes are pending for the broker")]
    Busy,
    #[error("the request exceeds the maximum frame size")]
    TooLong,
    /// The broker may have processed the request.
    #[error("the request timed out")]
    TimedOut,
    /// The broker may have processed the request.
    #[error("the connection was lost before the response arrived")]
    ConnectionLost,
    /// The response is malformed, or is empty because the request's handler is not running.
    #[error("the broker sent no valid response")]
    InvalidResponse,
}

struct PendingRequest {
    /// The process that the request was sent to. Responses from other processes of the same broker
    /// are ignored.
    instance: u128,
    response: oneshot::Sender<Bytes>,
}

/// The requests awaiting a response from one broker.
#[derive(Default)]
pub(super) struct PendingRequests {
    open: Mutex<BTreeMap<u64, PendingRequest>>,
    last_id: AtomicU64,
}

impl std::fmt::Debug for PendingRequests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PendingRequests({})", self.open.lock().len())
    }
}

impl PendingRequests {
    fn register(&self, instance: u128) -> Option<(u64, oneshot::Receiver<Bytes>)> {
        let id = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let (response, receiver) = oneshot::channel();
        let mut open = self.open.lock();
        if open.len() >= MAX_PENDING_REQUESTS {
            return None;
        }
        open.insert(id, PendingRequest { instance, response });
        Some((id, receiver))
    }

    pub(super) fn complete(&self, instance: u128, id: u64, response: Bytes) {
        let mut open = self.open.lock();
        if open
            .get(&id)
            .is_some_and(|request| request.instance == instance)
            && let Some(request) = open.remove(&id)
        {
            drop(open);
            // The caller may have stopped waiting.
            let _ = request.response.send(response);
        }
    }

    /// Fails all pending requests, because no response can arrive anymore.
    pub(super) fn fail_all(&self) {
        self.open.lock().clear();
    }
}

/// Unregisters a request when its caller finishes or is cancelled.
struct PendingGuard<'a> {
    requests: &'a PendingRequests,
    id: u64,
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.requests.open.lock().remove(&self.id);
    }
}

pub(super) async fn request(
    peer: &Peer,
    lane: Lane,
    kind: u16,
    body: &Bytes,
    max_frame_bytes: usize,
    timeout: Duration,
) -> Result<Bytes, RpcError> {
    let queue = peer.queue(lane);
    let instance = queue.instance().ok_or(RpcError::NotConnected)?;
    let (id, receiver) = peer
        .pending_requests
        .register(instance)
        .ok_or(RpcError::Busy)?;
    let _guard = PendingGuard {
        requests: &peer.pending_requests,
        id,
    };
    let frame = OutgoingFrame::request(id, kind, body);
    if frame.len() > max_frame_bytes {
        return Err(RpcError::TooLong);
    }
    if queue.push(frame, Some(instance)).is_err() {
        return Err(if queue.instance() == Some(instance) {
            RpcError::Busy
        } else {
            RpcError::NotConnected
        });
    }
    match tokio::time::timeout(timeout, receiver).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(_)) => Err(RpcError::ConnectionLost),
        Err(_) => Err(RpcError::TimedOut),
    }
}

/// Sends the response to one request, to the process that made it. If it is dropped unused, the
/// caller times out.
#[derive(Debug)]
pub struct RpcResponder {
    pub(super) context: Weak<PeerContext>,
    pub(super) to: BrokerId,
    pub(super) instance: u128,
    pub(super) id: u64,
}

impl RpcResponder {
    /// Sends the response without blocking, from any thread. It is dropped if it cannot be queued.
    pub fn send(self, response: Bytes) {
        let Some(peer) = self
            .context
            .upgrade()
            .and_then(|context| context.peer(self.to))
        else {
            return;
        };
        let frame = OutgoingFrame::response(self.id, &response);
        let bytes = frame.len();
        let queue = peer.queue(Lane::Urgent);
        if queue.push(frame, Some(self.instance)).is_err() {
            tracing::debug!(
                broker = self.to,
                bytes,
                "dropping RPC response: not connected, or the send queue is full"
            );
        }
    }
}
