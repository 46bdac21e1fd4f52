//! An HTTP client for the brokers' admin port.

use crate::api::cluster::RollBlocker;
use crate::objects::names::ADMIN_PORT;
use serde::Deserialize;
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The time limit for one request, including connecting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Large enough for a response with a long list of partitions.
const MAX_RESPONSE_BYTES: u64 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(#[from] io::Error),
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
    let body = get(address, &path).await?;
    serde_json::from_str(&body).map_err(|error| Error::Malformed(error.to_string()))
}

async fn get(address: IpAddr, path: &str) -> Result<String, Error> {
    let request = send_request(address, path);
    match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
        Ok(response) => parse(&response?),
        Err(_) => Err(Error::TimedOut(REQUEST_TIMEOUT)),
    }
}

/// Sends a GET request with HTTP/1.0, so that the response ends when the connection closes.
async fn send_request(address: IpAddr, path: &str) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect((address, ADMIN_PORT)).await?;
    let request = format!("GET {path} HTTP/1.0\r\nHost: broker\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    let mut bounded = stream.take(MAX_RESPONSE_BYTES);
    bounded.read_to_end(&mut response).await?;
    Ok(response)
}

fn parse(response: &[u8]) -> Result<String, Error> {
    let response = String::from_utf8_lossy(response);
    let malformed = || Error::Malformed("not an HTTP response".to_owned());
    let (head, body) = response.split_once("\r\n\r\n").ok_or_else(malformed)?;
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    match status.ok_or_else(malformed)? {
        200 => Ok(body.to_owned()),
        status => Err(Error::Status {
            status,
            body: body.trim().chars().take(200).collect(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_body_and_rejects_error_status() {
        let response = b"HTTP/1.0 200 OK\r\ncontent-type: application/json\r\n\r\n{}";
        assert_eq!(parse(response).ok().as_deref(), Some("{}"));
        let result = parse(b"HTTP/1.0 503 Service Unavailable\r\n\r\nstarting\n");
        let message = result.expect_err("an error status").to_string();
        assert_eq!(message, "the broker responded with status 503: starting");
        assert!(parse(b"SSH-2.0").is_err());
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
