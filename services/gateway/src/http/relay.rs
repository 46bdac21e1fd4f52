//! The HTTP client for responses that this replica passes on from another replica.
//!
//! Such a response cannot wait for a pool or be dropped, because its records already count as
//! consumed. Its buffer is therefore small enough to count as overhead of the caller's connection.
//! `reqwest` cannot limit that buffer, and lets it grow to 400 KiB. `millrace_http_client` can, but
//! it collects the whole body and reuses no connection.

use super::outbound::{CONNECT_TIMEOUT, IDLE_TIMEOUT};
use crate::pools::UNRESERVED_BYTES;
use anyhow::{Context as _, anyhow};
use axum::body::Body;
use axum::http::header::HOST;
use axum::http::{Request, Response};
use futures_util::{StreamExt as _, stream};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::pki_types::ServerName;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A pool of connections to one server.
#[derive(Clone)]
pub struct RelayClient {
    client: Client<HttpsConnector<HttpConnector>, reqwest::Body>,
    address: Option<IpAddr>,
}

impl RelayClient {
    /// Connects to `address` if there is one, and expects a certificate for `host` in any case.
    pub fn new(
        tls: Arc<rustls::ClientConfig>,
        host: &str,
        address: Option<IpAddr>,
    ) -> anyhow::Result<RelayClient> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
        let name = Arc::new(FixedServerNameResolver::new(name));
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .http1_max_buf_size(UNRESERVED_BYTES)
            .build(HttpsConnector::new(tcp, tls, false, name));
        Ok(RelayClient { client, address })
    }

    /// Sends a request. `wait` limits the wait for the response, and for each chunk of its body.
    pub async fn send(
        &self,
        mut request: reqwest::Request,
        wait: Duration,
    ) -> anyhow::Result<Response<Body>> {
        let host = request.url().authority().parse()?;
        request.headers_mut().insert(HOST, host);
        if let Some(address) = self.address {
            let pinned = request.url_mut().set_ip_host(address);
            pinned.map_err(|()| anyhow!("the URL has no host"))?;
        }
        let response = timeout(wait, self.client.request(Request::try_from(request)?));
        let response = response
            .await
            .context("the response did not arrive in time")??;
        Ok(response.map(|body| {
            let chunks = Body::new(body).into_data_stream();
            Body::from_stream(stream::try_unfold(chunks, move |mut chunks| async move {
                let chunk = timeout(wait, chunks.next()).await?.transpose()?;
                Ok::<_, axum::BoxError>(chunk.zip(Some(chunks)))
            }))
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    #[tokio::test]
    async fn large_response_passes_through_a_small_buffer() -> anyhow::Result<()> {
        const BODY_BYTES: usize = 4 << 20;
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let server = tokio::spawn(async move {
            let mut socket = listener.accept().await?.0;
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await?.into());
            }
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {BODY_BYTES}\r\n\r\n");
            socket
                .write_all((response + &"x".repeat(BODY_BYTES)).as_bytes())
                .await?;
            anyhow::Ok(head)
        });
        let tls = millrace_tls::client_config(&Default::default())?;
        let client = RelayClient::new(tls, "peer.invalid", Some(address.ip()))?;
        let host = format!("peer.invalid:{}", address.port());
        let request = reqwest::Request::new(Default::default(), format!("http://{host}").parse()?);
        let response = client.send(request, Duration::from_secs(60)).await?;
        let mut chunks = response.into_body().into_data_stream();
        let mut total_bytes = 0;
        while let Some(chunk) = chunks.next().await.transpose()? {
            assert!(chunk.len() <= 2 * UNRESERVED_BYTES, "{}", chunk.len());
            total_bytes += chunk.len();
        }
        assert_eq!(total_bytes, BODY_BYTES);
        assert!(server.await??.contains(&format!("host: {host}\r\n")));
        Ok(())
    }
}
