//! Follows a lagging follower across consecutive snapshot transfers.
//!
//! Under load, the leader's log may have moved on when a transfer ends, so the follower needs
//! another one for the records produced meanwhile. It catches up only if these rounds shrink.

use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A follower that needs no further snapshot for this long has caught up, or is down.
const CAUGHT_UP_AFTER: Duration = Duration::from_secs(10);
/// A catch-up is stalled after this many consecutive rounds without progress.
const STALLED_AFTER_ROUNDS: u32 = 3;
/// How often a stalled catch-up is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The recipient of a snapshot.
pub(super) type Target = (RaftGroupId, PeerId);

/// The reason why a follower does not catch up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StallReason {
    Failing,
    Retention,
    Throttled,
    TooSlow,
}

impl StallReason {
    pub const ALL: [StallReason; 4] = [
        StallReason::Failing,
        StallReason::Retention,
        StallReason::Throttled,
        StallReason::TooSlow,
    ];

    pub fn label(self) -> &'static str {
        match self {
            StallReason::Failing => "failing",
            StallReason::Retention => "retention",
            StallReason::Throttled => "throttled",
            StallReason::TooSlow => "too_slow",
        }
    }

    pub(super) fn explanation(self) -> &'static str {
        match self {
            StallReason::Failing => "snapshot transfers keep failing",
            StallReason::Retention => "retention deletes records before they can be sent",
            StallReason::Throttled => "the replication throttle is below the produce rate",
            StallReason::TooSlow => "the network or a disk is slower than the producers",
        }
    }
}

/// The outcome of one transfer.
#[derive(Clone, Copy)]
pub(super) enum RoundOutcome {
    Sent { bytes: u64, is_throttled: bool },
    LogStartAdvanced,
    Failed,
}

struct CatchUp {
    /// The end of the first snapshot. The records below it are the follower's backlog.
    backlog_end: Option<Offset>,
    smallest_round_bytes: Option<u64>,
    /// The consecutive rounds that failed, or were no smaller than an earlier one.
    futile_rounds: u32,
    stall: Option<StallReason>,
    logged_at: Option<Instant>,
    /// `None` while a transfer is queued or in progress.
    idle_since: Option<Instant>,
}

impl CatchUp {
    fn is_over(&self, now: Instant) -> bool {
        self.idle_since
            .is_some_and(|since| now - since >= CAUGHT_UP_AFTER)
    }
}

/// The followers that are catching up, with at most one entry for each.
#[derive(Default)]
pub(super) struct CatchUps {
    by_target: BTreeMap<Target, CatchUp>,
    pruned_at: Option<Instant>,
}

impl CatchUps {
    /// Records that `target` needs a snapshot. Returns true if this is a further round of a
    /// catch-up that is making progress.
    pub fn on_queued(&mut self, target: Target, now: Instant) -> bool {
        if self.pruned_at.is_none_or(|at| now - at >= CAUGHT_UP_AFTER) {
            self.pruned_at = Some(now);
            self.by_target.retain(|_, catch_up| !catch_up.is_over(now));
        }
        let earlier = self
            .by_target
            .remove(&target)
            .filter(|catch_up| !catch_up.is_over(now));
        let mut catch_up = earlier.unwrap_or(CatchUp {
            backlog_end: None,
            smallest_round_bytes: None,
            futile_rounds: 0,
            stall: None,
            logged_at: None,
            idle_since: None,
        });
        catch_up.idle_since = None;
        let is_progressing = catch_up.backlog_end.is_some() && catch_up.stall.is_none();
        self.by_target.insert(target, catch_up);
        is_progressing
    }

    /// Records the start of a transfer up to offset `end`, and returns the end of the backlog.
    pub fn on_started(&mut self, target: Target, end: Offset) -> Offset {
        self.by_target.get_mut(&target).map_or(end, |catch_up| {
            catch_up.idle_since = None;
            *catch_up.backlog_end.get_or_insert(end)
        })
    }

    /// Records the end of a transfer. Returns the reason if a stall must be logged now.
    pub fn on_ended(
        &mut self,
        target: Target,
        outcome: RoundOutcome,
        now: Instant,
    ) -> Option<StallReason> {
        let catch_up = self.by_target.get_mut(&target)?;
        catch_up.idle_since = Some(now);
        let reason = match outcome {
            RoundOutcome::Sent { bytes, .. }
                if catch_up
                    .smallest_round_bytes
                    .is_none_or(|smallest| bytes < smallest) =>
            {
                catch_up.smallest_round_bytes = Some(bytes);
                (catch_up.futile_rounds, catch_up.stall) = (0, None);
                return None;
            }
            RoundOutcome::Sent { is_throttled, .. } if is_throttled => StallReason::Throttled,
            RoundOutcome::Sent { .. } => StallReason::TooSlow,
            RoundOutcome::LogStartAdvanced => StallReason::Retention,
            RoundOutcome::Failed => {
                // Records that are produced while nothing can be sent add to the backlog.
                catch_up.backlog_end = None;
                catch_up.smallest_round_bytes = None;
                StallReason::Failing
            }
        };
        catch_up.futile_rounds = catch_up.futile_rounds.saturating_add(1);
        catch_up.stall = (catch_up.futile_rounds >= STALLED_AFTER_ROUNDS).then_some(reason);
        let is_due = catch_up.logged_at.is_none_or(|at| now - at >= LOG_INTERVAL);
        let to_log = catch_up.stall.filter(|_| is_due)?;
        catch_up.logged_at = Some(now);
        Some(to_log)
    }

    /// Returns true if the transfers to `target` keep failing.
    pub fn is_failing(&self, target: Target) -> bool {
        let catch_up = self.by_target.get(&target);
        catch_up.is_some_and(|catch_up| catch_up.stall == Some(StallReason::Failing))
    }

    pub fn is_stalled(&self, target: Target, now: Instant) -> bool {
        let catch_up = self.by_target.get(&target);
        catch_up.is_some_and(|catch_up| catch_up.stall.is_some() && !catch_up.is_over(now))
    }

    /// Returns the number of stalled followers for each of [`StallReason::ALL`].
    pub fn stalled(&self, now: Instant) -> [u64; 4] {
        StallReason::ALL.map(|reason| {
            self.by_target
                .values()
                .filter(|catch_up| catch_up.stall == Some(reason) && !catch_up.is_over(now))
                .count() as u64
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TARGET: Target = (RaftGroupId(1), PeerId(2));

    #[test]
    fn rounds_that_do_not_shrink_are_reported_until_the_follower_catches_up() {
        let mut catch_ups = CatchUps::default();
        let now = Instant::now();
        let mut round = |bytes: u64| {
            let has_priority = catch_ups.on_queued(TARGET, now);
            let backlog_end = catch_ups.on_started(TARGET, Offset(bytes as i64));
            assert_eq!(backlog_end, Offset(100));
            let is_throttled = false;
            let outcome = RoundOutcome::Sent {
                bytes,
                is_throttled,
            };
            (has_priority, catch_ups.on_ended(TARGET, outcome, now))
        };
        assert_eq!(round(100), (false, None));
        for bytes in [50, 60, 55] {
            assert_eq!(round(bytes), (true, None));
        }
        assert_eq!(round(70), (true, Some(StallReason::TooSlow)));
        assert_eq!(round(80), (false, None), "the log line is rate-limited");
        assert_eq!(catch_ups.stalled(now), [0, 0, 0, 1]);
        let later = now + CAUGHT_UP_AFTER;
        assert_eq!(catch_ups.stalled(later), [0; 4]);
        assert!(!catch_ups.on_queued(TARGET, later));
        assert_eq!(catch_ups.on_started(TARGET, Offset(900)), Offset(900));
    }
}
