//! Handlers for the requests that higher crates define: the coordinators, share delivery and
//! recovery. These services start after the cluster, and register their handlers then.
//!
//! A request gets an empty response while its service is not running, so that the caller does not
//! have to wait for a timeout.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use millrace_metadata::BrokerId;
use millrace_rpc::{Body as _, Request};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Takes the sender and the encoded request, and returns the encoded response, if there is one.
type Handler = Arc<dyn Fn(BrokerId, Bytes) -> BoxFuture<'static, Option<Bytes>> + Send + Sync>;

/// The registered handlers, by request kind.
#[derive(Default)]
pub struct Services {
    handlers: RwLock<BTreeMap<u16, Handler>>,
}

impl Services {
    /// Passes other brokers' requests of type `R` to `handler`, for as long as `service` exists.
    /// The handler returns `None` if it cannot respond. The dispatcher must list the kind of `R`.
    pub fn register<S, R, F>(&self, service: &Arc<S>, handler: fn(Arc<S>, R) -> F)
    where
        S: Send + Sync + 'static,
        R: Request + Send + 'static,
        F: Future<Output = Option<R::Response>> + Send + 'static,
    {
        // A weak reference avoids a cycle, because the service holds the cluster.
        let service = Arc::downgrade(service);
        let handler: Handler = Arc::new(move |from, body| {
            let service = service.upgrade();
            Box::pin(async move {
                let service = service?;
                let Some(request) = R::decode(from, body) else {
                    return Some(R::response_if_malformed()?.encode());
                };
                Some(handler(service, request).await?.encode())
            })
        });
        self.handlers.write().insert(R::KIND, handler);
    }

    /// Returns the encoded response to a request.
    pub(crate) async fn handle(&self, from: BrokerId, kind: u16, body: Bytes) -> Bytes {
        let handler = self.handlers.read().get(&kind).cloned();
        match handler {
            Some(handler) => handler(from, body).await.unwrap_or_default(),
            None => Bytes::new(),
        }
    }
}
