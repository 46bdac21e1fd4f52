//! Decides when a sink's lag is written to its status.
//!
//! The lag of a busy sink differs at every poll, and a hostile pod can report any number. Each
//! write triggers a reconcile and loads the API server, so the status is a dated sample, and the
//! metrics have the current value. A lag that stays the same causes no writes.

use crate::api::conditions::whole_seconds;
use crate::api::connector::LagStatus;
use jiff::{SignedDuration, Timestamp};

/// The least time between a write and the next number.
const MIN_INTERVAL: SignedDuration = SignedDuration::from_secs(30);
/// The same for the ordinary fluctuation of a ready sink's lag.
const FLUCTUATION_INTERVAL: SignedDuration = SignedDuration::from_mins(10);
/// A smaller change is a fluctuation, and so is one by less than a factor of two.
const MIN_SIGNIFICANT_RECORDS: u64 = 1000;

/// Returns the lag to store, given the stored one and the number that a pod has just reported. A
/// number that has become unknown is removed at once.
pub fn next_status(
    last: Option<&LagStatus>,
    records: Option<i64>,
    is_ready: bool,
    now: Timestamp,
) -> Option<LagStatus> {
    let current = LagStatus {
        records,
        last_update_time: whole_seconds(now),
    };
    let Some(last) = last else {
        return records.map(|_| current);
    };
    let interval = match (last.records, records) {
        (old, new) if old == new => return Some(last.clone()),
        (_, None) => return Some(current),
        (Some(old), Some(new)) if is_ready && is_fluctuation(old, new) => FLUCTUATION_INTERVAL,
        _ => MIN_INTERVAL,
    };
    let is_due = now.duration_since(last.last_update_time.0).abs() >= interval;
    Some(if is_due { current } else { last.clone() })
}

/// Catching up completely is never a fluctuation.
fn is_fluctuation(old: i64, new: i64) -> bool {
    new != 0 && (old.abs_diff(new) < MIN_SIGNIFICANT_RECORDS || old.max(new) / 2 < old.min(new))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Polls once a second for an hour, and returns the number of writes and the final lag.
    fn poll(is_ready: bool, report: impl Fn(i64) -> Option<i64>) -> (usize, Option<i64>) {
        let mut status = None;
        let mut writes = 0;
        for second in 0..3600 {
            let now = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(second);
            let next = next_status(status.as_ref(), report(second), is_ready, now);
            writes += usize::from(next != status);
            status = next;
        }
        (writes, status.and_then(|status| status.records))
    }

    #[test]
    fn constant_lag_is_written_once() {
        assert_eq!(poll(true, |_| Some(7)), (1, Some(7)));
        assert_eq!(poll(true, |_| None), (0, None));
    }

    #[test]
    fn growing_lag_is_written_sooner_during_an_outage() {
        assert_eq!(poll(true, Some), (6, Some(3000)));
        assert_eq!(poll(false, Some), (120, Some(3570)));
    }

    #[test]
    fn catching_up_and_large_changes_are_not_delayed() {
        for last in [0, 5000] {
            let report = |second| Some(if second < 3590 { 7 } else { last });
            assert_eq!(poll(true, report), (2, Some(last)));
        }
    }

    #[test]
    fn unknown_lag_is_written_at_once() {
        assert_eq!(poll(true, |second| (second < 1).then_some(7)), (2, None));
    }

    #[test]
    fn hostile_pod_causes_at_most_four_writes_a_minute() {
        let (writes, _) = poll(true, |second| {
            (second % 2 == 0).then_some(i64::MAX - second)
        });
        assert!(writes <= 240, "{writes}");
    }
}
