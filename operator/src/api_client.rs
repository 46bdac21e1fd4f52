//! Clients for the Kubernetes API server.
//!
//! A request passes through three layers: retries, the [`Fence`], and the transport. The default
//! client of `kube` is not used, because it allows neither a layer below its retries nor another
//! idle timeout for its connections. Responses pass through [`sanitize_body`].
//!
//! The shared HTTP clients do not fit: `kube` needs a `tower` service that streams watches and
//! takes its credentials from the kubeconfig.

use crate::lease::Fence;
use crate::metrics::Metrics;
use crate::untrusted::api_responses::sanitize_body;
use axum::http::{Method, Request};
use futures_util::TryFutureExt as _;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt as _};
use kube::{Client, Config};
use std::sync::Arc;
use std::time::Duration;
use tower::{BoxError, ServiceBuilder, ServiceExt as _};

/// How long an idle connection may be reused. The API server closes a connection that has been idle
/// for 90 s, and a request that is sent at that moment fails. The default of `hyper` is also 90 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);

/// The error for a write attempted while another operator may be the leader.
#[derive(Debug, thiserror::Error)]
#[error("write blocked: this operator does not hold the lease")]
pub struct FencedError;

/// Creates a client that sends each request once.
pub fn transport(config: &Config) -> anyhow::Result<Client> {
    anyhow::ensure!(
        config.proxy_url.is_none(),
        "a proxy for the API server is not supported; unset HTTPS_PROXY or proxy-url"
    );
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    // The timeout must cover the TLS handshake, because a watcher's list request has no other.
    let connector = config.rustls_https_connector_with_connector(connector)?;
    let mut connector = TimeoutConnector::new(connector);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_write_timeout(config.write_timeout);
    let http = legacy::Client::builder(TokioExecutor::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(with_causes)
        .service(http);
    Ok(Client::new(service, &config.default_namespace))
}

/// Creates a client that retries while the API server is overloaded, and rejects writes unless this
/// operator holds the lease. Each retry checks the fence again, because it can come much later.
pub fn fenced(transport: Client, fence: Fence, metrics: Arc<Metrics>) -> Client {
    let allow = move |request: Request<Body>| {
        if request.method() == Method::GET {
            return Ok(request);
        }
        if !fence.is_open() {
            return Err(FencedError);
        }
        metrics.record_write(request.method().as_str());
        Ok(request)
    };
    let namespace = transport.default_namespace().to_owned();
    let retrying = ServiceBuilder::new()
        .retry(RetryPolicy::server_retry())
        .filter(allow)
        .service_fn(move |request: Request<Body>| {
            let transport = transport.clone();
            async move { transport.send(request).await }
        });
    let service = tower::service_fn(move |request: Request<Body>| {
        let uri = request.uri().clone();
        let response = retrying.clone().oneshot(request);
        response.map_ok(move |response| response.map(|body| sanitize_body(&uri, body)))
    });
    Client::new(service, namespace)
}

/// Appends the causes to an error's message, which otherwise says only "client error (Connect)".
fn with_causes(error: legacy::Error) -> BoxError {
    format!("{:#}", anyhow::Error::new(error)).into()
}
