//! The finite resources that all callers of a replica share. `docs/design/memory.md` lists what
//! happens at each limit.
//!
//! [`Pools`] lists the pools of bytes in lock order. To avoid deadlock, a task that holds a
//! reservation waits only for a later pool. It may try any pool without waiting.
//!
//! | Pool | Held until | Held while waiting for |
//! |---|---|---|
//! | `subscriptions` | The subscription ends | `fetched_records`, `responses` |
//! | `request_bodies` | The handler or stream ends | The next four pools, `responses` |
//! | `queued_bodies` | The handler returns | `converted_data`, `fetched_records`, `responses` |
//! | `stream_results` | The client reads the result | `responses` |
//! | `converted_data` | The records are sent | `fetched_records`, `responses` |
//! | `fetched_records` | The records are rendered or dropped | `responses` |
//! | `queued_responses` | The response gets room or times out | `responses` |
//! | `responses` | The socket has taken the bytes | No pool |
//!
//! A v3 stream and a consumer also wait for the pool that holds their earlier results or records.
//! Neither can deadlock: a stream needs no reservation for a few results, and fetched records are
//! consumed or dropped meanwhile. A replay holds fetched dead letters while it waits for their
//! originals, so that wait has a timeout.
//!
//! Allowances protect principals from each other, but many clients can be one principal, and
//! without authentication all of them are. Some pools are separate to protect those clients:
//!
//! - A client can hold `subscriptions` and `stream_results` indefinitely, so no other kind of
//!   request may depend on them.
//! - If `queued_responses` were part of `converted_data`, slow readers would block producers.
//!   Stalled searches could also leave no room for a response to wait, and a slow reader is
//!   disconnected only while a response waits.
//!
//! The registry's two pools of bytes are outside the order, because no task waits for them:
//! `schemas` is a quota on stored data, and `schema_cache` evicts entries to make room.

use crate::config::Config;
use crate::error::{ApiError, Result};
use millrace_http::OpenConnections;
use millrace_limits::{Holder, Ledger, Pool, Reservation};

/// Bodies and responses up to this size count as overhead of their connection, so that small
/// requests never wait for memory.
pub const UNRESERVED_BYTES: usize = 16 * 1024;

const MAX_CONNECTIONS: usize = 4096;
const MAX_SESSIONS: usize = 1000;
const MAX_CONCURRENT_LOGINS: usize = 64;
const MIB: usize = 1 << 20;

/// The pools of one replica. Each field has the name of its label in the metrics.
pub struct Pools {
    /// HTTP connections on all listeners.
    pub connections: OpenConnections,
    /// Cached broker connections, with one entry for each set of credentials.
    pub sessions: OpenConnections,
    pub logins: Pool,
    pub scans: Pool,
    pub consumer_instances: Pool,

    /// Bytes for the topics, patterns and partitions of consumer instances.
    pub subscriptions: Pool,
    /// Bytes of bodies that have arrived.
    pub request_bodies: Pool,
    /// Bytes for the remainders of the bodies that did not fit into `request_bodies`.
    pub queued_bodies: Pool,
    /// Bytes of the results of v3 produce streams that their clients have not read yet.
    pub stream_results: Pool,
    /// Bytes of rendered records before their response, and of encoded ones before they are sent.
    pub converted_data: Pool,
    /// Bytes of the records that consumer instances and scans have fetched.
    pub fetched_records: Pool,
    /// Bytes of responses that wait for room in `responses`.
    pub queued_responses: Pool,
    /// Bytes of responses that are being sent.
    pub responses: Pool,
}

impl Pools {
    /// The sizes in bytes are parts of the sum in `docs/design/memory.md`.
    pub fn new(config: &Config) -> Pools {
        let pool = |capacity| Pool::new(capacity, config.allowance_rule);
        let connection_rule = config.requires_login.then_some(config.allowance_rule);
        Pools {
            connections: OpenConnections::new(MAX_CONNECTIONS, connection_rule),
            sessions: OpenConnections::new(MAX_SESSIONS, connection_rule),
            logins: pool(MAX_CONCURRENT_LOGINS),
            scans: pool(config.max_scans),
            consumer_instances: pool(config.max_instances),
            subscriptions: pool(16 * MIB),
            // A tenant's allowance fits the largest body with the most JSON values.
            request_bodies: pool((64 * MIB).max(4 * config.max_request_bytes)),
            queued_bodies: pool(16 * MIB),
            // A tenant's allowance fits all pending results of a stream whose client reads them
            // last.
            stream_results: pool(56 * MIB),
            // A tenant's allowance fits the largest rendered record, or the largest batch's
            // overhead.
            converted_data: pool(56 * MIB),
            fetched_records: pool(64 * MIB),
            // A tenant's allowance fits a full page of records.
            queued_responses: pool(40 * MIB),
            responses: pool(32 * MIB),
        }
    }

    pub fn ledgers(&self) -> Vec<(&'static str, Ledger)> {
        vec![
            ("connections", self.connections.ledger()),
            ("sessions", self.sessions.ledger()),
            ("logins", self.logins.ledger()),
            ("scans", self.scans.ledger()),
            ("consumer_instances", self.consumer_instances.ledger()),
            ("subscriptions", self.subscriptions.ledger()),
            ("request_bodies", self.request_bodies.ledger()),
            ("queued_bodies", self.queued_bodies.ledger()),
            ("stream_results", self.stream_results.ledger()),
            ("converted_data", self.converted_data.ledger()),
            ("fetched_records", self.fetched_records.ledger()),
            ("queued_responses", self.queued_responses.ledger()),
            ("responses", self.responses.ledger()),
        ]
    }
}

/// Reserves `amount` without waiting. `unit` names the pool's contents in the error.
pub fn reserve(pool: &Pool, holder: &Holder, amount: usize, unit: &str) -> Result<Reservation> {
    let reserved = pool.try_reserve(holder, amount);
    reserved.map_err(|exceeded| ApiError::TooManyRequests(format!("too many {unit}: {exceeded}")))
}
