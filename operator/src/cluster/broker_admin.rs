//! An HTTP client for the brokers' admin port.

use crate::api::cluster::RollBlocker;
use crate::objects::names::ADMIN_PORT;
use axum::BoxError;
use axum::http::StatusCode;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde::Deserialize;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// The time limit for one request, including connecting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Large enough for a response with a long list of partitions.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Holds the innermost cause, such as "Connection refused".
    #[error("{0}")]
    Transport(String),
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    #[error("the broker responded with status {status}: {body}")]
    Status { status: u16, body: String },
    #[error("invalid response: {0}")]
    Malformed(String),
}

/// A broker's assessment of restarting a set of brokers at the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartImpact {
    /// The brokers that can restart together. Each is included if it is safe in combination with
    /// the ones included before it.
    #[serde(rename = "together")]
    pub restartable: Vec<i32>,
    /// Why the other brokers must wait.
    #[serde(default)]
    pub blocked_by: Vec<RollBlocker>,
    /// Partitions that are unavailable whenever their broker is down, so waiting would not help.
    #[serde(default)]
    pub unavailable: Vec<RollBlocker>,
    /// The brokers that are currently down.
    #[serde(default)]
    pub down: Vec<i32>,
    #[serde(default)]
    pub metadata_leader: Option<i32>,
}

/// Asks the broker at `address` which of `brokers` can restart now. `brokers` is in priority order.
pub async fn restart_impact(address: IpAddr, brokers: &[i32]) -> Result<RestartImpact, Error> {
    let ids: Vec<String> = brokers.iter().map(ToString::to_string).collect();
    let path = format!("/restart-impact?brokers={}", ids.join(","));
    let body = get(SocketAddr::new(address, ADMIN_PORT), &path).await?;
    serde_json::from_slice(&body).map_err(|error| Error::Malformed(error.to_string()))
}

async fn get(address: SocketAddr, path: &str) -> Result<Bytes, Error> {
    let response = tokio::time::timeout(REQUEST_TIMEOUT, send_request(address, path)).await;
    let response = response.map_err(|_| Error::TimedOut(REQUEST_TIMEOUT))?;
    let (status, body) = response.map_err(|error| {
        Error::Transport(anyhow::Error::from_boxed(error).root_cause().to_string())
    })?;
    match status {
        StatusCode::OK => Ok(body),
        status => Err(Error::Status {
            status: status.as_u16(),
            body: String::from_utf8_lossy(&body)
                .trim()
                .chars()
                .take(200)
                .collect(),
        }),
    }
}

/// Uses a new connection for each request, because a pod's address may be reused by another pod.
async fn send_request(address: SocketAddr, path: &str) -> Result<(StatusCode, Bytes), BoxError> {
    let client = Client::builder(TokioExecutor::new()).build_http::<Empty<Bytes>>();
    let response = client
        .get(format!("http://{address}{path}").parse()?)
        .await?;
    let status = response.status();
    let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES);
    Ok((status, body.collect().await?.to_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    /// Sends a request to a server that replies with `response`.
    async fn get_from(response: &'static [u8]) -> Result<Bytes, Error> {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("a bound address");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            let _request_bytes = stream.read(&mut [0; 1024]).await?;
            stream.write_all(response).await
        });
        get(address, "/").await
    }

    #[tokio::test]
    async fn returns_body_and_rejects_error_status() {
        let response = b"HTTP/1.0 200 OK\r\ncontent-type: application/json\r\n\r\n{}";
        assert_eq!(get_from(response).await.expect("a body"), "{}");
        let result = get_from(b"HTTP/1.0 503 Service Unavailable\r\n\r\nstarting\n").await;
        let message = result.expect_err("an error status").to_string();
        assert_eq!(message, "the broker responded with status 503: starting");
        assert!(get_from(b"SSH-2.0").await.is_err());
    }

    #[test]
    fn restart_impact_includes_blockers() {
        let body = r#"{"safe": false, "together": [2], "blockedBy": [{"broker": 1, "topic": "orders", "partition": 3, "reason": "1 of 3 replicas would be left"}],
            "blockedByCount": 1, "unavailable": [], "unavailableCount": 0, "down": [], "metadataLeader": null}"#;
        let impact: RestartImpact = serde_json::from_str(body).expect("an impact");
        assert_eq!(impact.restartable, [2]);
        assert_eq!(impact.blocked_by[0].topic.as_deref(), Some("orders"));
    }
}
