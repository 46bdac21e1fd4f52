//! Typed requests and notifications. A request's type determines its kind, its lane and the type of
//! its response, so the compiler checks that the caller and the handler agree:
//!
//! ```text
//! impl Request for JoinRequest {
//!     const KIND: u16 = kinds::JOIN_QUORUM;
//!     type Response = JoinResponse;
//! }
//!
//! // On the calling broker:
//! let response = peers.call(broker, &JoinRequest { replica, is_running }, timeout).await?;
//!
//! // On the called broker, in `PeerHandler::on_request`:
//! responder.serve(body, |request| quorum.handle_join(from, request)).await;
//! ```

use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{BrokerId, Lane, Peers, RpcError, RpcResponder, json};

/// The body of a request, a response or a notification. Every type that Serde can encode is sent as
/// [`json`]. A type with a binary format implements this trait itself.
pub trait Body: Sized {
    fn encode(&self) -> Bytes;

    /// Decodes a body that the broker `from` has sent. Returns `None` if it is malformed.
    fn decode(from: BrokerId, body: Bytes) -> Option<Self>;
}

impl<T: Serialize + DeserializeOwned> Body for T {
    fn encode(&self) -> Bytes {
        json::encode(self)
    }

    fn decode(from: BrokerId, body: Bytes) -> Option<T> {
        json::decode(from, &body)
    }
}

/// A body that its sender has already encoded, and that its recipient decodes itself. It serves as
/// the response to a request with several variants, each of which has its own response format.
pub struct RawBody(pub Bytes);

impl Body for RawBody {
    fn encode(&self) -> Bytes {
        self.0.clone()
    }

    fn decode(_from: BrokerId, body: Bytes) -> Option<RawBody> {
        Some(RawBody(body))
    }
}

/// A message to which the recipient responds.
pub trait Request: Body {
    /// The request's number in [`kinds`](crate::kinds).
    const KIND: u16;

    /// A large request uses the bulk lane, so that it does not delay urgent traffic. The response
    /// always uses the urgent lane, and should be small.
    const LANE: Lane = Lane::Urgent;

    type Response: Body;

    /// Returns the response to a request that cannot be decoded, if there is one.
    fn response_if_malformed() -> Option<Self::Response> {
        None
    }
}

/// A one-way message on the urgent lane.
pub trait Notification: Body {
    /// The notification's number in [`kinds`](crate::kinds).
    const KIND: u16;
}

impl Peers {
    /// Sends a request and waits for the response. It is never retried: after a timeout or a lost
    /// connection, the broker may or may not have processed it.
    ///
    /// The future does not borrow `request`, so a caller can free a large request before it waits.
    pub fn call<'a, R: Request>(
        &'a self,
        to: BrokerId,
        request: &R,
        timeout: Duration,
    ) -> impl Future<Output = Result<R::Response, RpcError>> + use<'a, R> {
        let body = request.encode();
        async move {
            let response = self.request_on(R::LANE, to, R::KIND, body, timeout).await?;
            // A broker that is starting or stopping responds with no bytes, which is no reason for
            // a warning from the decoder.
            if response.is_empty() {
                return Err(RpcError::InvalidResponse);
            }
            R::Response::decode(to, response).ok_or(RpcError::InvalidResponse)
        }
    }

    /// Queues a notification without blocking. Returns false if it cannot be queued.
    pub fn notify<N: Notification>(&self, to: BrokerId, notification: &N) -> bool {
        self.notify_raw(to, N::KIND, notification.encode())
    }
}

impl RpcResponder {
    /// Decodes the request in `body`, passes it to `handler`, and sends the response.
    pub async fn serve<R: Request, F: Future<Output = R::Response>>(
        self,
        body: Bytes,
        handler: impl FnOnce(R) -> F,
    ) {
        let Some(request) = R::decode(self.to, body) else {
            if let Some(response) = R::response_if_malformed() {
                self.send(response.encode());
            }
            return;
        };
        self.send(handler(request).await.encode());
    }
}
