//! A member's dedicated connection to its group coordinator.
//!
//! A JoinGroup response can take as long as a rebalance, and later requests on the same connection
//! wait behind it. Only group requests therefore use this connection.

use crate::address::Address;
use crate::admin::group_offsets::is_coordinator_error;
use crate::connection::Connection;
use crate::wire::messages::traits::Request;
use crate::{Client, Error};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Extra time beyond the rebalance timeout for a JoinGroup response to arrive.
const REBALANCE_GRACE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct CoordinatorConnection {
    client: Client,
    group: String,
    rebalance_timeout: Duration,
    connection: Mutex<Option<Connection>>,
}

impl CoordinatorConnection {
    pub fn new(
        client: Client,
        group: String,
        rebalance_timeout: Duration,
    ) -> CoordinatorConnection {
        CoordinatorConnection {
            client,
            group,
            rebalance_timeout,
            connection: Mutex::new(None),
        }
    }

    pub fn group(&self) -> &str {
        &self.group
    }

    /// Returns the open connection, or looks up the coordinator and connects to it.
    pub async fn connection(&self) -> Result<Connection, Error> {
        let mut open = self.connection.lock().await;
        if let Some(connection) = open.as_ref().filter(|open| !open.is_closed()) {
            return Ok(connection.clone());
        }
        let coordinator = self.client.lookup_coordinator(&self.group).await?;
        let port = u16::try_from(coordinator.port).map_err(|_| {
            Error::Records(format!(
                "invalid coordinator port {} in the FindCoordinator response",
                coordinator.port
            ))
        })?;
        let mut config = self.client.config().clone();
        config.request_timeout = config
            .request_timeout
            .max(self.rebalance_timeout + REBALANCE_GRACE);
        let connection = Connection::open(&Address::new(coordinator.host, port), &config).await?;
        *open = Some(connection.clone());
        Ok(connection)
    }

    pub async fn disconnect(&self) {
        *self.connection.lock().await = None;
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
            operation: format!("request for group {}", self.group),
            after,
        };
        timeout(after, response).await.map_err(timed_out)?
    }

    /// Drops the connection if `error` suggests that the coordinator has moved or the connection is
    /// broken.
    pub async fn handle_error(&self, error: &Error) {
        if is_coordinator_error(error) || error.code().is_none() {
            self.disconnect().await;
        }
    }
}
