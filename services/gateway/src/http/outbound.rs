//! The gateway's own HTTP requests: to other replicas, the OIDC provider, Connect and the brokers'
//! metrics. The configuration determines the servers, and a caller never does.
//!
//! One host name can stand for many servers, as a headless Service does in Kubernetes. To reach
//! each of them, [`Outbound::resolve`] returns a client that is pinned to each address.

use super::relay::RelayClient;
use anyhow::Context as _;
use millrace_admin::http::client_builder;
use millrace_tls::ClientTlsSettings;
use parking_lot::Mutex;
use reqwest::{Client, ClientBuilder, Method, RequestBuilder, Url};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Pods change their addresses, so the cache of clients is cleared at this size.
const MAX_CLIENTS: usize = 2048;

/// The HTTP clients for requests to other servers. They follow no redirects and use no proxy.
pub struct Outbound {
    /// The client for requests that any of a host's addresses can serve.
    pub client: Client,
    tls: Arc<rustls::ClientConfig>,
    pinned: Mutex<HashMap<(Url, SocketAddr), Endpoint>>,
}

/// One of the servers behind a URL. TLS still verifies the URL's host name.
#[derive(Clone)]
pub struct Endpoint {
    pub url: Url,
    pub address: SocketAddr,
    pub relay: RelayClient,
    client: Client,
}

impl Endpoint {
    pub fn request(&self, method: Method, path_and_query: &str) -> RequestBuilder {
        let origin = self.url.origin().ascii_serialization();
        self.client.request(method, origin + path_and_query)
    }
}

impl Outbound {
    pub fn new(settings: &ClientTlsSettings) -> anyhow::Result<Outbound> {
        let mut settings = settings.clone();
        settings.keystore = None;
        let tls = millrace_tls::client_config(&settings)?;
        Ok(Outbound {
            client: builder(&tls).build()?,
            tls,
            pinned: Mutex::default(),
        })
    }

    /// Returns one endpoint for each server that the URL's host name stands for.
    pub async fn resolve(&self, url: &Url) -> anyhow::Result<Vec<Endpoint>> {
        let host = url.host_str().context("the URL has no host")?;
        let port = url.port_or_known_default().unwrap_or_default();
        let mut addresses =
            Vec::from_iter(tokio::net::lookup_host(format!("{host}:{port}")).await?);
        addresses.sort();
        addresses.dedup();
        // A dual-stack server has two addresses, and must be counted once.
        let is_ipv4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
        let servers = addresses
            .iter()
            .filter(|address| address.is_ipv4() == is_ipv4);

        let mut pinned = self.pinned.lock();
        if pinned.len() > MAX_CLIENTS {
            pinned.clear();
        }

        let endpoint = |&address: &SocketAddr| {
            let key = (url.clone(), address);
            if let Some(endpoint) = pinned.get(&key) {
                return Ok(endpoint.clone());
            }
            let (client, pinned_ip) = match host {
                "localhost" => (self.client.clone(), None),
                _ => (
                    builder(&self.tls).resolve(host, address).build()?,
                    Some(address.ip()),
                ),
            };
            let endpoint = Endpoint {
                url: url.clone(),
                address,
                relay: RelayClient::new(self.tls.clone(), host, pinned_ip)?,
                client,
            };
            pinned.insert(key, endpoint.clone());
            Ok(endpoint)
        };
        servers.map(endpoint).collect()
    }
}

fn builder(tls: &rustls::ClientConfig) -> ClientBuilder {
    client_builder(tls, REQUEST_TIMEOUT)
        .no_proxy()
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(IDLE_TIMEOUT)
}
