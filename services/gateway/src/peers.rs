//! Finds the replica that holds a consumer instance or is the registry's writer.
//!
//! Replicas share no directory. A replica asks all of its peers, and forwards the request to the
//! first one that claims the resource. A peer that is down or slow claims nothing.

use crate::auth::Caller;
use crate::http::{Endpoint, PathParams};
use crate::{Gateway, registry};
use axum::Router;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::routing::{get, post};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use std::sync::Arc;
use std::time::Duration;

/// Marks a forwarded request, which must not be forwarded again.
pub const FORWARDED_HEADER: &str = "x-millrace-forwarded";

/// The resource that the registry's writer claims. All others are consumer instances.
pub const REGISTRY_WRITER: &str = "registry-writer";

pub const REGISTRY_PATH: &str = "/internal/registry";

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

pub fn router() -> Router<Arc<Gateway>> {
    Router::new()
        .route("/internal/claims/{resource}", get(claims))
        .route(REGISTRY_PATH, post(registry::execute_forwarded))
}

/// Tells a peer whether this replica holds a resource.
async fn claims(State(gateway): State<Arc<Gateway>>, path: PathParams) -> StatusCode {
    let is_claimed = match path.text("resource") {
        REGISTRY_WRITER => gateway
            .registry
            .as_ref()
            .is_some_and(|registry| registry.is_writer()),
        key => gateway.consumers.contains(key),
    };
    if is_claimed {
        StatusCode::NO_CONTENT
    } else {
        StatusCode::NOT_FOUND
    }
}

/// Asks all peers at once, and returns the first one that claims `resource`.
pub async fn find_owner(gateway: &Gateway, resource: &str) -> Option<Endpoint> {
    let path = &format!("/internal/claims/{resource}");
    let probes = FuturesUnordered::new();
    for url in &gateway.config.peers {
        probes.push(async move {
            let probes = FuturesUnordered::new();
            for peer in gateway.outbound.resolve(url).await.ok()? {
                probes.push(async move {
                    let response = peer.request(Method::GET, path).send().await.ok()?;
                    (response.status() == StatusCode::NO_CONTENT).then_some(peer)
                });
            }
            first_claim(probes).await
        });
    }
    let owner = tokio::time::timeout(PROBE_TIMEOUT, first_claim(probes)).await;
    owner.ok().flatten()
}

async fn first_claim(
    mut probes: FuturesUnordered<impl Future<Output = Option<Endpoint>>>,
) -> Option<Endpoint> {
    loop {
        if let Some(peer) = probes.next().await? {
            return Some(peer);
        }
    }
}

/// Starts a request to a peer on behalf of `caller`.
pub fn forward(
    caller: &Caller,
    peer: &Endpoint,
    method: Method,
    path: &str,
) -> reqwest::RequestBuilder {
    caller.gateway.metrics.forwarded_requests.inc();
    let request = peer.request(method, path).header(FORWARDED_HEADER, "1");
    caller.session.credentials.authorize(request)
}
