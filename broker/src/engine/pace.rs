//! How fast sealing, and a move between directories, may use the disk, so that appends wait little for it.
//!
//! It runs at twice the speed at which records come in, so it always catches up, and at a floor when little comes in. When it
//! falls behind all the same, because the log has used up a part of the room above its budget, it takes no rests; nor while the
//! disk has no room for new records. Producers are then slowed down as far as it takes for the log to bear with it, instead of being held up at its limit.

use crate::storage::shard::Shard;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Bytes a second of sealing when little comes in.
const FLOOR: u64 = 64 << 20;

/// Rests come after so many bytes: what RocksDB hands to the disk at once.
const STEP_BYTES: u64 = 1 << 20;
/// How often it is looked how fast records come in.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);
/// How fast sealing is without rests, in bytes a second, until it has shown; and how much each look tells of it.
const ASSUMED_SPEED: f64 = 128e6;
const TELLS: f64 = 0.1;
/// A rest ends this soon when somebody waits.
const NAP: Duration = Duration::from_millis(10);

pub(super) struct Pace {
    hurry: Arc<AtomicBool>,
    looked: Instant,
    log_written: u64,
    bytes_per_second: u64,
    late: bool,
    /// The last round was.
    fell_behind: bool,
    owed: u64,
    /// When the last step ended, its rest included.
    stepped: Instant,
    /// Of the round of sealing that is under way.
    left: u64,
    /// What it has moved since the last look, and whether it has rested.
    moved: u64,
    moving_since: Instant,
    rested: bool,
    /// Of sealing without rests, in bytes a second.
    speed: f64,
}

impl Pace {
    /// Without rests while `hurry` is set.
    pub fn new(hurry: Arc<AtomicBool>) -> Pace {
        let now = Instant::now();
        Pace {
            hurry,
            looked: now,
            log_written: 0,
            bytes_per_second: 0,
            late: false,
            fell_behind: false,
            owed: 0,
            stepped: now,
            left: 0,
            moved: 0,
            moving_since: now,
            rested: false,
            speed: ASSUMED_SPEED,
        }
    }

    /// Whether a round of sealing is due before the log has outgrown its budget: after one that fell behind, and while so much comes in that this one would, too,
    /// if it began later.
    pub fn is_due(&mut self, shard: &Shard) -> bool {
        if !self.fell_behind {
            return false;
        }
        self.look(shard);
        let options = shard.options();
        let incoming = self.bytes_per_second as f64 / self.speed;
        let bearable = (options.log_limit_bytes as f64 / (1.0 + incoming)) as u64;
        shard.log_bytes() > bearable.max(options.log_budget_bytes / 2)
    }

    /// A round begins, which moves about so many bytes.
    pub fn begin(&mut self, bytes: u64) {
        self.late = false;
        self.left = bytes;
        self.forget_moved();
    }

    pub fn end(&mut self) {
        self.left = 0;
        self.fell_behind = self.late;
    }

    fn forget_moved(&mut self) {
        self.moved = 0;
        self.moving_since = Instant::now();
        self.rested = false;
    }

    /// Whether somebody waits for the thread.
    pub fn is_hurried(&self) -> bool {
        self.hurry.load(Ordering::Relaxed)
    }

    /// Nobody waits any more.
    pub fn calm(&self) {
        self.hurry.store(false, Ordering::Relaxed);
    }

    /// Rests as is due for so many bytes.
    pub fn rest(&mut self, shard: &Shard, bytes: u64) {
        self.owed += bytes;
        self.moved += bytes;
        self.left = self.left.saturating_sub(bytes);
        if self.owed < STEP_BYTES {
            return;
        }
        self.look(shard);
        let due = time_for(std::mem::take(&mut self.owed), self.bytes_per_second, FLOOR);
        let rests = !self.late && self.stepped.elapsed() < due;
        while rests
            && let left = due.saturating_sub(self.stepped.elapsed())
            && !left.is_zero()
            && !self.is_hurried()
        {
            std::thread::sleep(left.min(NAP));
        }
        self.stepped = Instant::now();
        self.rested |= rests;
    }

    fn look(&mut self, shard: &Shard) {
        let elapsed = self.looked.elapsed();
        if elapsed < LOOK_INTERVAL {
            return;
        }
        let written = shard.stats().log_bytes;
        let new = u128::from(written - self.log_written) * 1_000_000;
        self.bytes_per_second = (new / elapsed.as_micros().max(1)) as u64;
        self.log_written = written;
        self.looked = Instant::now();
        let took = self.moving_since.elapsed();
        if self.left > 0 && !self.rested && took >= LOOK_INTERVAL / 2 {
            self.speed += TELLS * (self.moved as f64 / took.as_secs_f64() - self.speed);
        }
        self.forget_moved();
        let options = shard.options();
        let (budget, limit) = (options.log_budget_bytes, options.log_limit_bytes);
        let will_be = self
            .bearable(shard)
            .is_some_and(|rate| rate < self.bytes_per_second);
        // Once it is, producers are slowed down, and it would no longer seem so.
        let stays = self.late && self.left > 0;
        self.late =
            stays || will_be || is_late(shard.log_bytes(), budget, limit) || !shard.has_room();
    }

    /// How many bytes a second producers may write; `None` while they need not be slowed down. Half of the room above the budget is there for who writes much
    /// for a short while; but not when the round before fell behind, too.
    pub fn limit(&self, shard: &Shard) -> Option<u64> {
        let is_slowed = self.late && (self.fell_behind || is_half_full(shard));
        is_slowed.then(|| self.bearable(shard)).flatten()
    }

    /// How many bytes a second the log can take until this round has made room.
    fn bearable(&self, shard: &Shard) -> Option<u64> {
        let options = shard.options();
        // All of its last segment counts as used.
        let limit = options.log_limit_bytes + options.log.segment_bytes;
        let room = limit.saturating_sub(shard.log_bytes());
        // What comes in faster than it is sealed has to wait in the next round.
        let most = if is_half_full(shard) { 0.9 } else { 1.25 };
        (self.left > 0).then(|| allowance(room, self.left, self.speed, most))
    }
}

/// Whether the log has used up half of the room between budget and limit.
fn is_half_full(shard: &Shard) -> bool {
    let options = shard.options();
    shard.log_bytes() > options.log_budget_bytes.midpoint(options.log_limit_bytes)
}

/// A step takes at least as long.
fn time_for(bytes: u64, incoming_bytes_per_second: u64, floor: u64) -> Duration {
    let rate = incoming_bytes_per_second
        .saturating_mul(2)
        .max(floor)
        .max(1);
    Duration::from_secs_f64(bytes as f64 / rate as f64)
}

/// `room` is to last until `left` bytes have been moved at `speed`; but not `most` times as fast.
fn allowance(room: u64, left: u64, speed: f64, most: f64) -> u64 {
    (speed * (room as f64 / left as f64).min(most)) as u64
}

/// Whether a quarter of the room between budget and limit is used up: producers wait at the limit.
fn is_late(log_bytes: u64, budget_bytes: u64, limit_bytes: u64) -> bool {
    log_bytes > budget_bytes + limit_bytes.saturating_sub(budget_bytes) / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn background_work_keeps_to_twice_what_comes_in_and_to_a_floor() {
        let ms = |bytes, incoming| time_for(bytes, incoming, 1_000).as_millis();
        assert_eq!(ms(1_000, 0), 1_000);
        assert_eq!(ms(1_000, 400), 1_000);
        assert_eq!(ms(1_000, 1_000), 500);
        assert_eq!(ms(1_000, u64::MAX), 0);
    }

    #[test]
    fn the_log_may_fill_its_room_while_a_round_lasts() {
        // A round of ten seconds.
        assert_eq!(allowance(500, 1_000, 100.0, 1.25), 50);
        assert_eq!(allowance(0, 1_000, 100.0, 1.25), 0);
        assert_eq!(allowance(500, 1, 100.0, 1.25), 125);
    }

    #[test]
    fn it_is_late_before_producers_wait() {
        assert!(!is_late(0, 1_000, 1_400));
        assert!(!is_late(1_100, 1_000, 1_400));
        assert!(is_late(1_101, 1_000, 1_400));
        assert!(is_late(1_001, 1_000, 1_000));
    }
}
