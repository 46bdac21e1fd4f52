//! Decides when a partition's producers must wait for a follower that is catching up.
//!
//! Producers that are limited to half the transfer's speed halve each round. A short round can
//! still end too late, if other partitions fill the shared log faster. A brief pause then ends the
//! catch-up, because sealing cannot pass a snapshot that no entry follows.
//!
//! **Invariant:** only batches that the follower has accepted lead to backpressure, and time spent
//! waiting for a configured rate limit never does.

use super::progress::Target;
use millrace_replica::MAX_BACKPRESSURE_DELAY;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Producers are not limited before transfers have taken this long, or this many rounds have ended.
const GRACE_TIME: Duration = Duration::from_secs(5);
const GRACE_ROUNDS: u32 = 2;
/// A follower that would need a lower produce rate than this gets no rate limit.
const MIN_BYTES_PER_SECOND: f64 = (256 << 10) as f64;
/// The speed is averaged over about this much transfer time.
const SPEED_WINDOW: Duration = Duration::from_secs(20);
/// The longest time for which one accepted batch limits producers.
const MAX_LIMIT_DURATION: Duration = Duration::from_secs(60);
/// Producers are paused after this many rounds, and at most this often.
const ROUNDS_PER_PAUSE: u32 = 4;
const PAUSE_INTERVAL: Duration = Duration::from_secs(15);
/// Allows for raft to notice the end of a round and to start the next.
const ROUND_GAP: Duration = Duration::from_secs(1);
/// A follower that keeps falling behind causes backpressure for at most 1/N of the time.
const DUTY_CYCLE_DIVISOR: u32 = 6;
/// The measurements of a follower are dropped after this long without a transfer.
const FORGET_AFTER: Duration = Duration::from_secs(120);

/// A transfer batch that the follower has accepted.
#[derive(Clone, Copy)]
pub(super) struct AcceptedBatch {
    pub bytes: u64,
    /// The time since the previous batch or the start of the round, without waits for rate limits.
    pub busy: Duration,
    /// The time for which replication throttles delayed it.
    pub throttled: Duration,
    /// The bytes between its end and the high watermark.
    pub remaining_bytes: u64,
    /// The time since its round began.
    pub round_time: Duration,
    /// Whether it belongs to one of many small transfers. Such a batch mostly waits for the others,
    /// so its time does not show how fast the partition could be transferred.
    pub is_contended: bool,
}

/// The recent transfers to one follower.
#[derive(Default)]
struct TransferHistory {
    bytes: u64,
    busy: Duration,
    throttled: Duration,
    round_time: Duration,
    rounds: u32,
    rounds_since_pause: u32,
    active_at: Option<Instant>,
    paused_at: Option<Instant>,
    /// The start of the current period of backpressure.
    paced_since: Option<Instant>,
}

impl TransferHistory {
    /// Returns how much longer backpressure may last. Starts a new period if one is allowed and
    /// `needed` fits in it.
    fn time_left(&mut self, needed: Duration, max: Duration, now: Instant) -> Option<Duration> {
        // The administrator has chosen the producers over this transfer.
        if self.throttled > self.busy {
            return None;
        }
        if needed <= max && !is_within(self.paced_since, cycle(max), now) {
            self.paced_since = Some(now);
        }
        Some(max.saturating_sub(now - self.paced_since?)).filter(|left| !left.is_zero())
    }
}

fn cycle(max_duration: Duration) -> Duration {
    max_duration.saturating_mul(DUTY_CYCLE_DIVISOR)
}

fn is_within(since: Option<Instant>, duration: Duration, now: Instant) -> bool {
    since.is_some_and(|since| now - since < duration)
}

/// The backpressure decisions for all followers of this broker's partitions.
pub(super) struct ProducerPacing {
    /// `millrace.catch.up.backpressure.max.ms`
    max_duration: Duration,
    by_target: BTreeMap<Target, TransferHistory>,
    swept_at: Option<Instant>,
}

impl ProducerPacing {
    pub fn new(max_duration: Duration) -> ProducerPacing {
        ProducerPacing {
            max_duration,
            by_target: BTreeMap::new(),
            swept_at: None,
        }
    }

    fn history(&mut self, target: Target, now: Instant) -> &mut TransferHistory {
        if !is_within(self.swept_at, FORGET_AFTER, now) {
            self.swept_at = Some(now);
            let cycle = cycle(self.max_duration);
            self.by_target.retain(|_, history| {
                is_within(history.active_at, FORGET_AFTER, now)
                    || is_within(history.paced_since, cycle, now)
            });
        }
        let history = self.by_target.entry(target).or_default();
        if !is_within(history.active_at, FORGET_AFTER, now) {
            *history = TransferHistory {
                paced_since: history.paced_since,
                ..TransferHistory::default()
            };
        }
        history.active_at = Some(now);
        history
    }

    /// Returns how long to pause producers for a round that the follower has just agreed to.
    pub fn on_round_started(&mut self, target: Target, now: Instant) -> Option<Duration> {
        let max = self.max_duration;
        let history = self.history(target, now);
        if history.rounds_since_pause < ROUNDS_PER_PAUSE
            || history.round_time >= MAX_BACKPRESSURE_DELAY
            || is_within(history.paused_at, PAUSE_INTERVAL, now)
        {
            return None;
        }
        // Entries may already follow this round's snapshot, so the pause covers the next round too.
        let pause = (history.round_time * 2 + ROUND_GAP).min(MAX_BACKPRESSURE_DELAY);
        let left = history.time_left(pause, max, now)?;
        (history.rounds_since_pause, history.paused_at) = (0, Some(now));
        Some(pause.min(left))
    }

    /// Returns the limit for producers in bytes per second, and how long it applies.
    pub fn on_batch(
        &mut self,
        target: Target,
        batch: AcceptedBatch,
        now: Instant,
    ) -> Option<(u64, Duration)> {
        let max = self.max_duration;
        let history = self.history(target, now);
        if history.busy + history.throttled > SPEED_WINDOW {
            history.bytes /= 2;
            history.busy /= 2;
            history.throttled /= 2;
        }

        if batch.is_contended {
            // A throttle must still prevent pauses.
            history.throttled += batch.throttled.saturating_sub(batch.busy);
        } else {
            history.bytes += batch.bytes;
            history.busy += batch.busy;
            history.throttled += batch.throttled;
        }
        history.round_time = batch.round_time;

        let rate = history.bytes as f64 / history.busy.as_secs_f64().max(0.001) / 2.0;
        let is_early = history.busy < GRACE_TIME && history.rounds < GRACE_ROUNDS;
        if is_early || rate < MIN_BYTES_PER_SECOND {
            return None;
        }
        let needed = Duration::from_secs_f64(batch.remaining_bytes as f64 / rate);
        let left = history.time_left(needed, max, now)?;
        // The limit outlasts the last round, after which the follower reads the raft log.
        let duration = (needed + batch.busy * 2 + ROUND_GAP).min(MAX_LIMIT_DURATION);
        Some((rate as u64, duration.min(left)))
    }

    pub fn on_round_completed(&mut self, target: Target, now: Instant) {
        let history = self.history(target, now);
        history.rounds = history.rounds.saturating_add(1);
        history.rounds_since_pause = history.rounds_since_pause.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::{PeerId, RaftGroupId};

    const TARGET: Target = (RaftGroupId(1), PeerId(2));
    const MIB: u64 = 1 << 20;
    const SECOND: Duration = Duration::from_secs(1);
    const MAX: Duration = Duration::from_secs(600);
    const BATCH: AcceptedBatch = AcceptedBatch {
        bytes: 10 * MIB,
        busy: SECOND,
        throttled: Duration::ZERO,
        remaining_bytes: 100 * MIB,
        round_time: SECOND,
        is_contended: false,
    };

    /// Sends `batch` every second for an hour, and counts the seconds with a limit.
    fn limited_seconds(max: Duration, batch: AcceptedBatch) -> usize {
        let mut pacing = ProducerPacing::new(max);
        let start = Instant::now();
        (0..3_600u32)
            .filter_map(|n| pacing.on_batch(TARGET, batch, start + SECOND * n))
            .count()
    }

    #[test]
    fn follower_overtakes_producers_that_are_ten_times_faster() {
        let mut pacing = ProducerPacing::new(MAX);
        let start = Instant::now();
        let mut batch = BATCH;
        for n in 0..200u32 {
            let limit = pacing.on_batch(TARGET, batch, start + SECOND * n);
            let produced = limit.map_or(100 * MIB, |(rate, _)| rate);
            batch.remaining_bytes = (batch.remaining_bytes + produced).saturating_sub(batch.bytes);
        }
        assert_eq!(batch.remaining_bytes, 0);
    }

    #[test]
    fn backpressure_is_bounded_and_spares_contended_throttled_or_hopeless_transfers() {
        assert_eq!(limited_seconds(MAX, BATCH), 600);
        assert_eq!(limited_seconds(Duration::ZERO, BATCH), 0);
        for batch in [
            AcceptedBatch {
                is_contended: true,
                ..BATCH
            },
            AcceptedBatch {
                throttled: SECOND * 2,
                ..BATCH
            },
            AcceptedBatch {
                bytes: 1_000,
                remaining_bytes: 1_000,
                ..BATCH
            },
            AcceptedBatch {
                remaining_bytes: 1 << 40,
                ..BATCH
            },
        ] {
            assert_eq!(limited_seconds(MAX, batch), 0);
        }
    }

    #[test]
    fn repeated_short_rounds_pause_producers_at_intervals() {
        let mut pacing = ProducerPacing::new(MAX);
        let start = Instant::now();
        let mut pauses = Vec::new();
        for n in 0..20u32 {
            let now = start + SECOND * n;
            pauses.extend(pacing.on_round_started(TARGET, now).map(|pause| (n, pause)));
            pacing.on_batch(TARGET, BATCH, now);
            pacing.on_round_completed(TARGET, now);
        }
        assert_eq!(pauses, [(4, SECOND * 3), (19, SECOND * 3)]);
    }
}
