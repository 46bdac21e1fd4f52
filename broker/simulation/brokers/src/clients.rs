//! What the workloads and the checks share for talking to the brokers.

use crate::cluster::{CLIENT_PORT, host_of};
use crate::os::{self, Host};
use crate::plan::BrokerId;
use millrace_client::address::Address;
use millrace_client::connection::Connection;
use millrace_client::{Client, ClientConfig, Error};
use millrace_wire::ErrorCode;
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{
    FindCoordinatorRequest, MetadataRequest, MetadataResponse, StrBytes,
};
use std::fmt::Display;
use std::time::Duration;
use tokio::time::sleep;

pub const CLIENT_HOST: Host = Host::new(10, 0, 1, 1);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const API_TIMEOUT: Duration = Duration::from_secs(8);

/// How long a healthy cluster may take to reach any state that a check waits for. It covers the
/// longest delay in `docs/design/overload.md`, so only a cluster that is stuck exceeds it.
pub const RECOVERY_LIMIT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub fn random_duration(max_ms: u64) -> Duration {
    Duration::from_micros(rand::random_range(..=max_ms * 1_000))
}

fn address_of(broker: BrokerId) -> Address {
    Address::new(host_of(broker).to_string(), CLIENT_PORT)
}

fn client_config(brokers: impl IntoIterator<Item = BrokerId>) -> ClientConfig {
    ClientConfig {
        request_timeout: REQUEST_TIMEOUT,
        connect_timeout: CONNECT_TIMEOUT,
        api_timeout: API_TIMEOUT,
        metadata_max_age: Duration::from_secs(10),
        ..ClientConfig::new(brokers.into_iter().map(address_of).collect())
    }
}

pub fn new_client(brokers: impl IntoIterator<Item = BrokerId>) -> Client {
    Client::new(client_config(brokers))
}

/// Returns a client that sends to `broker` all requests that any broker can serve.
pub fn client_of(broker: BrokerId) -> Client {
    let client = new_client([broker]);
    client.prefer(address_of(broker));
    client
}

pub async fn connect(broker: BrokerId) -> Result<Connection, Error> {
    Connection::open(&address_of(broker), &client_config([broker])).await
}

/// Sends a request exactly once, on a new connection.
pub async fn request<R: Request>(broker: BrokerId, request: &R) -> Result<R::Response, Error> {
    connect(broker).await?.send(request).await
}

/// Returns the metadata of all topics, as the broker of this connection reports it.
pub async fn metadata(connection: &Connection) -> Result<MetadataResponse, Error> {
    let request = MetadataRequest::default().with_topics(None);
    connection.send(&request).await
}

/// The kinds of coordinator, with their numbers in FindCoordinator.
#[derive(Clone, Copy)]
pub enum CoordinatorKind {
    Group = 0,
    Transaction = 1,
}

/// Asks `broker` for the coordinator of a group or a transactional ID, and connects to that.
pub async fn connect_to_coordinator(
    broker: BrokerId,
    kind: CoordinatorKind,
    key: &str,
) -> Result<Connection, Error> {
    let find = FindCoordinatorRequest::default()
        .with_key_type(kind as i8)
        .with_coordinator_keys(vec![text(key)]);
    let found = &request(broker, &find).await?.coordinators[0];

    Error::check(found.error_code, None)?;
    connect(found.node_id.0).await
}

/// Repeats `attempt` until it succeeds. Fails the run with the last error once `limit` has passed.
pub async fn eventually<T, E: Display>(
    goal: &str,
    limit: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let deadline = os::now() + limit;
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) if os::now() >= deadline => {
                fail!("waited {} s until {goal}: {error}", limit.as_secs())
            }
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Treats the error with which a repeated request is rejected as a success.
pub fn ignore_code<T>(result: Result<T, Error>, code: ErrorCode) -> Result<(), Error> {
    match result {
        Err(error) if error.code() != Some(code) => Err(error),
        _ => Ok(()),
    }
}
