//! Holds a connection for reuse, and opens a new one when needed.
//!
//! The owner keeps a slot behind an async mutex, so that concurrent requests share one connection.
//! Addresses are tried in order. An authentication failure ends the attempt, because the other
//! brokers would reject the client too. Attempts overlap after [`ClientConfig::connect_stagger`],
//! so that a broker that hangs does not hide the others.

use super::Connection;
use crate::address::Address;
use crate::client::{TopicSelection, request_metadata};
use crate::{ClientConfig, Error};
use std::collections::HashSet;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The current connection to one destination, or the unfinished attempt to open it.
#[derive(Debug, Default)]
pub(crate) struct ConnectionSlot {
    connection: Option<Connection>,
    attempt: Option<ConnectAttempt>,
}

/// An attempt runs in its own task, so that it continues if its caller is cancelled. Otherwise a
/// consumer whose poll timeout is shorter than a login would never connect, or learn why it cannot.
#[derive(Debug)]
struct ConnectAttempt {
    addresses: Vec<Address>,
    task: AbortOnDropHandle<Result<Connection, Error>>,
}

impl ConnectionSlot {
    /// Returns the connection if it is still open.
    pub fn connection(&self) -> Option<&Connection> {
        self.connection.as_ref().filter(|open| !open.is_closed())
    }

    /// Connects to the first reachable address and keeps the connection.
    pub async fn open(
        &mut self,
        addresses: Vec<Address>,
        config: &ClientConfig,
    ) -> Result<Connection, Error> {
        self.connection = None;
        self.replace(addresses, config).await
    }

    /// Returns the slot's connection `old` if it responds before a new one opens. It is also kept
    /// if none can be opened, because logins may be failing, as after a password change.
    pub async fn replace_if_silent(
        &mut self,
        old: Connection,
        addresses: Vec<Address>,
        config: &ClientConfig,
    ) -> Connection {
        let probe = request_metadata(&old, TopicSelection::None, false);
        let replacement = async {
            sleep(config.connect_stagger).await;
            self.replace(addresses, config).await
        };
        let new = tokio::select! {
            Ok(_) = probe => None,
            result = replacement => result.ok(),
        };
        self.cancel_attempt();
        new.unwrap_or(old)
    }

    /// Discards the unfinished attempt, whose result would be outdated for a much later caller.
    pub fn cancel_attempt(&mut self) {
        self.attempt = None;
    }

    /// Like [`ConnectionSlot::open`], but keeps the current connection unless a new one opens.
    pub async fn replace(
        &mut self,
        addresses: Vec<Address>,
        config: &ClientConfig,
    ) -> Result<Connection, Error> {
        self.attempt
            .take_if(|attempt| attempt.addresses != addresses);
        let attempt = self.attempt.get_or_insert_with(|| {
            let task = tokio::spawn(open_first(addresses.clone(), config.clone()));
            let task = AbortOnDropHandle::new(task);
            ConnectAttempt { addresses, task }
        });
        let result = (&mut attempt.task).await;
        self.attempt = None;
        let connection = result.map_err(|_| Error::Closed)??;
        Ok(self.connection.insert(connection).clone())
    }
}

async fn open_first(
    mut addresses: Vec<Address>,
    config: ClientConfig,
) -> Result<Connection, Error> {
    let mut seen = HashSet::new();
    addresses.retain(|address| seen.insert(address.clone()));
    let mut remaining = addresses.into_iter();
    let mut attempts = JoinSet::new();
    let mut last_error = Error::Invalid("no bootstrap server was given".to_owned());
    loop {
        if let Some(address) = remaining.next() {
            let config = config.clone();
            attempts.spawn(async move { Connection::open(&address, &config).await });
        }
        let Ok(finished) = timeout(config.connect_stagger, attempts.join_next()).await else {
            continue;
        };
        let Some(finished) = finished else {
            return Err(last_error);
        };
        match finished.unwrap_or(Err(Error::Closed)) {
            Err(error) if !error.is_authentication_failure() => last_error = error,
            result => return result,
        }
    }
}
