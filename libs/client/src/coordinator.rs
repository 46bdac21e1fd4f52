//! A dedicated connection to a group coordinator or a transaction coordinator.
//!
//! A broker responds to a connection's requests in order. On a shared connection, other requests
//! would wait behind a JoinGroup for as long as a rebalance takes, and a commit would wait behind
//! a long-polling Fetch.

use crate::address::Address;
use crate::admin::group_offsets::is_coordinator_error;
use crate::connection::{Connection, ConnectionSlot};
use crate::wire::messages::traits::Request;
use crate::{Client, Error};
use millrace_wire::ErrorCode;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tracing::debug;

/// Extra time beyond the rebalance timeout for a JoinGroup response to arrive.
const REBALANCE_GRACE: Duration = Duration::from_secs(5);

/// The first backoff while a transaction's markers are being written. That usually takes a few
/// milliseconds, so `retry.backoff.ms` would dominate the duration of short transactions.
const MARKER_BACKOFF: Duration = Duration::from_millis(2);

/// The key types of FindCoordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorType {
    Group = 0,
    Transaction = 1,
}

/// A connection to the coordinator of one group or transactional ID. It is opened on first use, and
/// the coordinator is looked up again whenever it is reopened.
#[derive(Debug)]
pub struct CoordinatorConnection {
    client: Client,
    key_type: CoordinatorType,
    key: String,
    /// How long the connection waits for a response before it is closed.
    response_timeout: Duration,
    connection: Mutex<ConnectionSlot>,
}

impl CoordinatorConnection {
    pub fn new(client: Client, key_type: CoordinatorType, key: String) -> CoordinatorConnection {
        CoordinatorConnection {
            response_timeout: client.config().request_timeout,
            client,
            key_type,
            key,
            connection: Mutex::default(),
        }
    }

    /// Creates a connection for a group member, which must be able to wait for a rebalance.
    pub fn for_member(
        client: Client,
        group: String,
        rebalance_timeout: Duration,
    ) -> CoordinatorConnection {
        let mut connection = CoordinatorConnection::new(client, CoordinatorType::Group, group);
        connection.response_timeout = connection
            .response_timeout
            .max(rebalance_timeout + REBALANCE_GRACE);
        connection
    }

    /// Returns the group ID or the transactional ID.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the open connection, or looks up the coordinator and connects to it.
    pub async fn connection(&self) -> Result<Connection, Error> {
        let mut slot = self.connection.lock().await;
        if let Some(connection) = slot.connection() {
            return Ok(connection.clone());
        }
        let coordinator = self
            .client
            .lookup_coordinator(self.key_type, &self.key)
            .await?;

        let port = u16::try_from(coordinator.port).map_err(|_| {
            Error::Records(format!(
                "invalid coordinator port {} in the FindCoordinator response",
                coordinator.port
            ))
        })?;
        let mut config = self.client.config().clone();
        // The handshake must not get the longer timeout that a rebalance needs.
        let after = config.connect_timeout + config.request_timeout;
        config.request_timeout = self.response_timeout;
        let opening = slot.open(vec![Address::new(coordinator.host, port)], &config);
        timeout(after, opening).await.unwrap_or_else(|_| {
            slot.cancel_attempt();
            let operation = format!("connecting to the coordinator of {}", self.key);
            Err(Error::TimedOut { operation, after })
        })
    }

    pub async fn disconnect(&self) {
        *self.connection.lock().await = ConnectionSlot::default();
    }

    /// Sends a request with the client's normal request timeout instead of this connection's longer
    /// one.
    pub async fn send<R: Request>(
        &self,
        connection: &Connection,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.with_request_timeout(connection.send_version(version, request))
            .await
    }

    pub async fn with_request_timeout<T>(
        &self,
        response: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let after = self.client.config().request_timeout;
        let timed_out = |_| Error::TimedOut {
            operation: format!("request to the coordinator of {}", self.key),
            after,
        };
        timeout(after, response).await.map_err(timed_out)?
    }

    /// Repeats `attempt` until it succeeds, fails with a non-retriable error, or `limit` has
    /// elapsed. In the last case the returned error is retriable.
    pub async fn retry<T, F: Future<Output = Result<T, Error>>>(
        &self,
        operation: &str,
        limit: Duration,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, Error> {
        let mut last_error = None;
        let attempts = async {
            let mut failures = 0;
            loop {
                match attempt().await {
                    Err(error) if error.is_retriable() => {
                        debug!(key = self.key, %error, "{operation} failed; retrying");
                        self.back_off(last_error.insert(error), failures).await;
                        failures += 1;
                    }
                    result => return result,
                }
            }
        };
        let result = timeout(limit, attempts).await;
        result.unwrap_or_else(|_| {
            let cause = last_error.map(|error| format!(" (last error: {error})"));
            Err(Error::TimedOut {
                operation: format!("{operation}{}", cause.unwrap_or_default()),
                after: limit,
            })
        })
    }

    /// Waits before the retry of a request that failed with `error`, after `failures` earlier
    /// failures. Unless the coordinator was only busy, the retry looks it up again.
    pub async fn back_off(&self, error: &Error, failures: u32) {
        self.client.prepare_retry(error);
        let mut backoff = self.client.config().backoff(failures);
        match error.code() {
            Some(ErrorCode::ConcurrentTransactions | ErrorCode::UnstableOffsetCommit) => {
                let doubled = MARKER_BACKOFF.saturating_mul(2_u32.saturating_pow(failures));
                backoff = backoff.min(doubled);
            }
            _ => self.disconnect().await,
        }
        sleep(backoff).await;
    }

    /// Drops the connection if `error` suggests that the coordinator has moved or the connection is
    /// broken.
    pub async fn handle_error(&self, error: &Error) {
        self.client.prepare_retry(error);
        if is_coordinator_error(error) || error.code().is_none() {
            self.disconnect().await;
        }
    }
}
