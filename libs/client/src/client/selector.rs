//! Decides when the connection of [`Client::any_broker`](crate::Client::any_broker) moves to
//! another broker, without I/O.
//!
//! A broker that is cut off from its peers still responds, but with outdated leaders and
//! coordinators. A client cannot tell that from an election. It therefore tries the next broker
//! whenever its retries keep failing, and does so less often the longer the failures last.

use crate::Error;
use crate::address::Address;
use millrace_wire::ErrorCode;
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::Instant;

/// How long retries must fail before the first move. A planned change of a leader takes less.
const MIN_MOVE_DELAY: Duration = Duration::from_secs(1);

/// The delay doubles up to this limit, so that an outage of the whole cluster, or a topic that does
/// not exist, causes few logins.
const MAX_MOVE_DELAY: Duration = Duration::from_secs(8);

/// Failures that are further apart than this are unrelated.
const MAX_FAILURE_GAP: Duration = Duration::from_secs(10);

/// The action to take before the connection is used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionAction {
    Keep,
    /// Move to the next broker unless the current one responds.
    Probe,
    /// Move to the next broker.
    Leave,
}

/// A series of failures that follow each other closely.
#[derive(Debug)]
struct FailureStreak {
    /// When the streak began, or when the connection last moved.
    started_at: Instant,
    last_failure_at: Instant,
    /// The streak ends unless another failure occurs before this time.
    expires_at: Instant,
    move_delay: Duration,
    /// The addresses whose connections have closed during a request.
    dropped_by: HashSet<Address>,
}

/// The broker that serves the requests for any broker, and the evidence against it.
#[derive(Debug, Default)]
pub struct BrokerSelector {
    /// The address of the latest connection, which may have closed since.
    current: Option<Address>,
    preferred: Option<Address>,
    /// Whether a request to any broker is overdue. The address does not tell whether that is the
    /// current broker, because a bootstrap server may be a load balancer.
    may_be_silent: bool,
    /// Whether a connection to the current address has closed during a request.
    has_dropped_request: bool,
    streak: Option<FailureStreak>,
}

impl BrokerSelector {
    pub fn current(&self) -> Option<&Address> {
        self.current.as_ref()
    }

    pub fn prefer(&mut self, address: Address) {
        self.preferred = Some(address);
    }

    /// Returns the preferred broker once, unless the client is about to leave that broker.
    pub fn take_preferred(&mut self, action: ConnectionAction) -> Option<Address> {
        let preferred = self.preferred.take();
        if action == ConnectionAction::Leave && preferred == self.current {
            return None;
        }
        preferred
    }

    pub fn record_overdue_request(&mut self) {
        self.may_be_silent = true;
    }

    pub fn record_response(&mut self) {
        self.may_be_silent = false;
    }

    /// Records the failure of a request, whichever broker it was sent to.
    pub fn record_failure(&mut self, error: &Error, request_timeout: Duration, now: Instant) {
        if !may_be_caused_by_stale_broker(error) {
            return;
        }

        self.may_be_silent |= error.is_timeout();
        let dropped_by = self.current.clone().filter(|current| {
            matches!(error, Error::Disconnected { address, .. } if *address == current.to_string())
        });
        self.has_dropped_request |= dropped_by.is_some();

        // The retry of a request that has timed out may take as long to fail.
        let mut expires_at = now + MAX_FAILURE_GAP;
        if error.is_timeout() || error.code() == Some(ErrorCode::RequestTimedOut) {
            expires_at += request_timeout;
        }

        self.streak.take_if(|streak| streak.expires_at <= now);
        let streak = self.streak.get_or_insert(FailureStreak {
            started_at: now,
            last_failure_at: now,
            expires_at,
            move_delay: MIN_MOVE_DELAY,
            dropped_by: HashSet::new(),
        });
        streak.dropped_by.extend(dropped_by);
        streak.last_failure_at = now;
        streak.expires_at = streak.expires_at.max(expires_at);
    }

    pub fn action(&self, now: Instant) -> ConnectionAction {
        let keeps_failing = self.streak.as_ref().is_some_and(|streak| {
            now < streak.expires_at
                && streak.last_failure_at >= streak.started_at + streak.move_delay
        });
        if self.has_dropped_request || keeps_failing {
            ConnectionAction::Leave
        } else if self.may_be_silent {
            ConnectionAction::Probe
        } else {
            ConnectionAction::Keep
        }
    }

    /// Returns the addresses in the order in which to try them, each once.
    ///
    /// A suspect broker comes last, and its successor first. Repeated moves thus reach every
    /// broker, and do not alternate between the first two.
    pub fn order(&self, mut addresses: Vec<Address>, action: ConnectionAction) -> Vec<Address> {
        let mut seen = HashSet::new();
        addresses.retain(|address| seen.insert(address.clone()));

        let current_index = addresses
            .iter()
            .position(|address| Some(address) == self.current.as_ref());
        if action != ConnectionAction::Keep
            && let Some(index) = current_index
        {
            addresses.rotate_left(index + 1);
        }
        addresses
    }

    /// Returns whether the client, after losing a connection, has reconnected to a broker that has
    /// recently closed one during a request. Such brokers are tried last, so probably no other one
    /// is reachable. Call this before [`Self::record_connected`].
    pub fn is_last_resort(&self, address: &Address) -> bool {
        let has_dropped_earlier = |streak: &FailureStreak| streak.dropped_by.contains(address);
        self.has_dropped_request && self.streak.as_ref().is_some_and(has_dropped_earlier)
    }

    /// Records that `action` has been carried out, and has resulted in a connection to `address`.
    pub fn record_connected(&mut self, address: &Address, action: ConnectionAction, now: Instant) {
        let is_leaving = action == ConnectionAction::Leave;
        let has_moved = self.current.as_ref() != Some(address);
        self.current = Some(address.clone());
        self.may_be_silent = false;
        self.has_dropped_request = false;

        // Earlier failures are no evidence against the new broker.
        if let Some(streak) = &mut self.streak {
            if is_leaving || has_moved {
                streak.started_at = now;
            }
            if is_leaving {
                streak.move_delay = MAX_MOVE_DELAY.min(streak.move_delay * 2);
            }
        }
    }
}

/// Returns whether the error may persist because the client asks a broker with outdated metadata.
fn may_be_caused_by_stale_broker(error: &Error) -> bool {
    let is_busy = matches!(
        error.code(),
        Some(
            ErrorCode::ConcurrentTransactions
                | ErrorCode::RebalanceInProgress
                | ErrorCode::ThrottlingQuotaExceeded
                | ErrorCode::UnstableOffsetCommit
        )
    );
    error.is_retriable() && !is_busy
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

    fn broker(port: u16) -> Address {
        Address::new("host", port)
    }

    /// Fails with `code` at each of the given seconds. Returns the second of each move, with the
    /// port of the new broker. The client starts at the first of three brokers.
    fn moves(code: ErrorCode, seconds: impl IntoIterator<Item = u64>) -> Vec<(u64, u16)> {
        let start = Instant::now();
        let mut selector = BrokerSelector::default();
        selector.record_connected(&broker(1), ConnectionAction::Keep, start);

        let mut moves = Vec::new();
        for second in seconds {
            let now = start + Duration::from_secs(second);
            selector.record_failure(&Error::from_code(code, None), REQUEST_TIMEOUT, now);
            let action = selector.action(now);
            if action == ConnectionAction::Leave {
                let addresses = selector.order(Vec::from([1, 2, 1, 3].map(broker)), action);
                selector.record_connected(&addresses[0], action, now);
                moves.push((second, addresses[0].port));
            }
        }
        moves
    }

    #[test]
    fn lasting_failures_visit_every_broker_at_a_falling_rate() {
        assert_eq!(
            moves(ErrorCode::LeaderNotAvailable, 0..30),
            [(1, 2), (3, 3), (7, 1), (15, 2), (23, 3)]
        );
    }

    #[test]
    fn separate_elections_cause_no_move() {
        assert!(moves(ErrorCode::NotLeaderOrFollower, [0, 0, 20, 20, 40]).is_empty());
    }

    #[test]
    fn busy_coordinator_causes_no_move() {
        assert!(moves(ErrorCode::ConcurrentTransactions, 0..30).is_empty());
    }

    #[test]
    fn consecutive_timeouts_cause_a_move() {
        assert_eq!(moves(ErrorCode::RequestTimedOut, [0, 30]), [(30, 2)]);
    }

    #[test]
    fn preference_does_not_keep_a_broker_that_drops_requests() {
        let now = Instant::now();
        let mut selector = BrokerSelector::default();
        selector.record_connected(&broker(1), ConnectionAction::Keep, now);

        let error = Error::Disconnected {
            address: broker(1).to_string(),
            reason: "closed".to_owned(),
        };
        selector.record_failure(&error, REQUEST_TIMEOUT, now);
        selector.prefer(broker(1));

        let action = selector.action(now);
        assert_eq!(action, ConnectionAction::Leave);
        assert_eq!(selector.take_preferred(action), None);
        assert!(selector.is_last_resort(&broker(1)) && !selector.is_last_resort(&broker(2)));
    }
}
