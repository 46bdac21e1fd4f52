//! The connection for requests that any broker can serve, and how it gets away from a sick broker.
//!
//! | The broker | The client |
//! |---|---|
//! | Responds, but retries keep failing | Moves to the next broker; see `selector` |
//! | Closes the connection during a request | Moves at once, and repeats a lookup there |
//! | Does so, and no other broker can be reached | Returns, and asks for stale metadata |
//! | Does not respond | Also sends a lookup to the next broker, and uses the first response |
//!
//! A *lookup* is a request that changes nothing, such as Metadata, and so is safe to send twice. No
//! request fails earlier than its timeout, and an open connection is kept until another one is open.

use super::selector::ConnectionAction;
use super::{Client, TopicSelection, request_metadata};
use crate::Error;
use crate::address::Address;
use crate::connection::Connection;
use crate::wire::messages::traits::Request;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::debug;

/// How long a lookup waits for its response before the client probes the broker.
const HEDGE_DELAY: Duration = Duration::from_secs(1);

/// How many connections a lookup tries if brokers close them. Two addresses may lead to the same
/// broker: a bootstrap server's, and the advertised one.
const MAX_LOOKUP_ATTEMPTS: usize = 3;

impl Client {
    /// Returns a connection to any broker. Reuses the open one unless requests have been failing,
    /// and otherwise connects to the next reachable bootstrap server or known broker.
    pub async fn any_broker(&self) -> Result<Connection, Error> {
        let mut slot = self.shared.bootstrap.lock().await;
        let action = self.shared.selector.lock().action(Instant::now());
        let preferred = self.shared.selector.lock().take_preferred(action);
        let current = slot.connection().cloned().filter(|connection| {
            preferred
                .iter()
                .all(|address| address == connection.address())
        });
        if let Some(connection) = &current
            && action == ConnectionAction::Keep
        {
            // A caller that was cancelled during a probe may have left an attempt behind.
            slot.cancel_attempt();
            return Ok(connection.clone());
        }

        let config = &self.shared.config;
        let mut addresses = self.candidate_addresses(action);
        let connection = match current {
            // Logins may be failing, as after a password change. The old connection then stays.
            Some(old) if action == ConnectionAction::Leave && addresses.len() > 1 => {
                debug!(broker = %old.address(), "requests are failing; trying another broker");
                slot.replace(addresses, config).await.unwrap_or(old)
            }
            Some(old) => slot.replace_if_silent(old, addresses, config).await,
            None => {
                if let Some(address) = preferred {
                    addresses.insert(0, address);
                }
                slot.open(addresses, config).await?
            }
        };

        let address = connection.address();
        if self.shared.selector.lock().is_last_resort(address) {
            // A failure shows again in the caller's own request.
            let _ = Box::pin(connection.declare_last_resort()).await;
        }

        self.shared
            .selector
            .lock()
            .record_connected(address, action, Instant::now());
        Ok(connection)
    }

    /// Returns the address to which [`Client::any_broker`] last connected.
    pub fn any_broker_address(&self) -> Option<Address> {
        self.shared.selector.lock().current().cloned()
    }

    /// Makes the next [`Client::any_broker`] connect to `address`. The client leaves that broker
    /// like any other if requests keep failing.
    pub fn prefer(&self, address: Address) {
        self.shared.selector.lock().prefer(address);
    }

    /// Prepares for the retry of an operation that failed with `error`.
    ///
    /// Every retry loop must call this, also if the metadata lacks a topic or a leader. The retries
    /// would otherwise ask the same broker forever, even if it is silent or its metadata is stale.
    pub fn prepare_retry(&self, error: &Error) {
        let request_timeout = self.shared.config.request_timeout;
        self.shared
            .selector
            .lock()
            .record_failure(error, request_timeout, Instant::now());
    }

    /// Sends a request that changes nothing as a lookup, without retries.
    pub(crate) async fn query<R: Request>(&self, request: &R) -> Result<R::Response, Error> {
        self.look_up(|connection| async move { connection.send(request).await })
            .await
    }

    /// Sends a lookup to any broker, and to another one if the first hangs or closes the
    /// connection.
    pub(crate) async fn look_up<T, F: Future<Output = Result<T, Error>>>(
        &self,
        send: impl Fn(Connection) -> F,
    ) -> Result<T, Error> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let connection = self.any_broker().await?;
            let error = match self.send_hedged(connection, &send).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            if !matches!(error, Error::Disconnected { .. }) {
                return Err(error);
            }

            // A stale Millrace broker refuses lookups, but still lists the brokers. A client with
            // one bootstrap server has no other way to find them.
            let may_repeat = attempts < MAX_LOOKUP_ATTEMPTS && !error.is_timeout();
            if may_repeat && !self.knows_several_addresses() {
                // Boxed so that this rare step does not enlarge the future of every lookup.
                let _ = Box::pin(self.discover_brokers()).await;
            }

            self.prepare_retry(&error);
            if !may_repeat || !self.knows_several_addresses() {
                return Err(error);
            }
        }
    }

    /// Sends a lookup on `connection`, and again on its replacement if the broker is silent. The
    /// first request stays in flight, so it still succeeds if all brokers are merely slow.
    async fn send_hedged<T, F: Future<Output = Result<T, Error>>>(
        &self,
        connection: Connection,
        send: &impl Fn(Connection) -> F,
    ) -> Result<T, Error> {
        let first = send(connection.clone());
        let second = Box::pin(async {
            let replacement = self.wait_for_replacement(&connection).await;
            send(replacement).await
        });
        let result = tokio::select! {
            biased;
            result = first => result,
            result = second => result,
        };
        if result.is_ok() {
            self.shared.selector.lock().record_response();
        }
        result
    }

    /// Probes the broker of an overdue request until another connection has replaced `old`.
    async fn wait_for_replacement(&self, old: &Connection) -> Connection {
        loop {
            sleep(HEDGE_DELAY).await;
            self.shared.selector.lock().record_overdue_request();
            if let Ok(connection) = self.any_broker().await
                && !connection.is_same(old)
            {
                return connection;
            }
        }
    }

    async fn discover_brokers(&self) -> Result<(), Error> {
        let connection = self.any_broker().await?;
        let response = request_metadata(&connection, TopicSelection::None, false).await?;
        self.update_cache(TopicSelection::None, &response)?;
        Ok(())
    }

    fn knows_several_addresses(&self) -> bool {
        self.candidate_addresses(ConnectionAction::Keep).len() > 1
    }

    /// Returns the bootstrap servers and the known brokers, in the order in which to try them.
    fn candidate_addresses(&self, action: ConnectionAction) -> Vec<Address> {
        let metadata = self.metadata();
        let mut addresses = self.shared.config.bootstrap.clone();
        addresses.extend(
            metadata
                .brokers
                .values()
                .map(|broker| broker.address.clone()),
        );
        self.shared.selector.lock().order(addresses, action)
    }
}
