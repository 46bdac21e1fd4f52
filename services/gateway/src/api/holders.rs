//! Lets an administrator release what one principal or address holds of the gateway's pools.
//!
//! Closing a principal's connections also ends its uploads, responses, scans and streams. This is
//! no ban: the principal can log in again for as long as the brokers accept its credentials.

use crate::auth::{Caller, ReadOnlyCaller};
use crate::error::{ApiError, Result};
use crate::http::{NoContent, PathParams, Routes, escape};
use crate::peers;
use axum::http::{HeaderMap, Method};
use futures_util::future::join_all;
use millrace_client::admin::AclOperation;
use reqwest::Url;

pub fn add_routes(routes: &mut Routes) {
    let summary = "Close the connections and consumer instances of `User:NAME` or `Address:IP`";
    routes.delete("/holders/{principal}", release, summary);
}

/// This changes nothing in the cluster, so read-only mode allows it.
async fn release(
    ReadOnlyCaller(caller): ReadOnlyCaller,
    path: PathParams,
    headers: HeaderMap,
) -> Result<NoContent> {
    caller.require_on_cluster(AclOperation::Alter).await?;
    let gateway = &caller.gateway;
    let name = path.text("principal");
    if !name.starts_with("User:") && !name.starts_with("Address:") {
        return Err(ApiError::invalid(
            "principal",
            "expected User:NAME or Address:IP",
        ));
    }

    // The peers include this replica. They go first, because the release closes pooled connections
    // from this replica to itself, and they must keep the connection of the original request.
    let is_forwarded = headers.contains_key(peers::FORWARDED_HEADER);
    let urls = gateway.config.peers.iter().filter(|_| !is_forwarded);
    let results = join_all(urls.map(|url| release_on_peers(&caller, url, name))).await;

    if !is_forwarded || name != &**caller.holder().name() {
        gateway
            .pools
            .connections
            .close_all(name, Some(&caller.context.connection.lease));
    }
    gateway.pools.sessions.close_all(name, None);
    gateway.sessions.sweep();
    gateway.consumers.release(name);
    tracing::info!(
        holder = name,
        by = &**caller.holder().name(),
        "released a holder's resources"
    );

    for result in results {
        result.map_err(|error| {
            ApiError::Unavailable(format!("not released on all replicas: {error:#}"))
        })?;
    }
    Ok(NoContent)
}

async fn release_on_peers(caller: &Caller, url: &Url, name: &str) -> anyhow::Result<()> {
    let path = format!("/api/holders/{}", escape(name));
    let replicas = caller.gateway.outbound.resolve(url).await?;
    let requests = replicas
        .iter()
        .map(|peer| peers::forward(caller, peer, Method::DELETE, &path).send());
    for response in join_all(requests).await {
        response?.error_for_status()?;
    }
    Ok(())
}
