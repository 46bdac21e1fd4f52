//! How fast sealing, and a move between directories, may use the disk, so that appends wait little for it.
//!
//! A round of sealing gives no segment back before it ends, so what comes in meanwhile has to fit between the log's budget and its limit. The round keeps
//! a little ahead of that, and no more: whatever else it took of the disk, producers would wait for. Where it cannot keep up they may fill half of that
//! room, and from there on go in step with it. Bytes are compared with bytes, so nobody needs to guess how fast the disk is.

use millrace_storage::shard::{Shard, ShardOptions};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Bytes a second when little comes in.
const FLOOR: f64 = (64 << 20) as f64;
/// Bytes that are moved for each that comes in, at least.
const LEAD: f64 = 1.25;

/// Rests come after so many bytes: what RocksDB hands to the disk at once.
const STEP_BYTES: u64 = 1 << 20;
/// A rest ends this soon when there is reason to go on.
const NAP: Duration = Duration::from_millis(2);

/// Of one round of sealing, or one move.
pub(super) struct Pace<'a> {
    shard: &'a Shard,
    /// Somebody waits for the thread: it takes no rests.
    hurry: &'a AtomicBool,
    terms: Terms,
    /// What the log had written when it began.
    written_before: u64,
    moved: u64,
    /// Since the last rest, and when that ended.
    unrested: u64,
    rested_at: Instant,
}

impl<'a> Pace<'a> {
    /// The log gets room when about `bytes` have been moved; 0 where it does not wait for this work.
    pub fn new(shard: &'a Shard, hurry: &'a AtomicBool, bytes: u64) -> Pace<'a> {
        Pace {
            shard,
            hurry,
            terms: Terms::new(shard.options(), shard.filled_log_bytes(), bytes),
            written_before: shard.written_bytes(),
            moved: 0,
            unrested: 0,
            rested_at: Instant::now(),
        }
    }

    /// Rests as is due for so many bytes.
    pub fn rest(&mut self, bytes: u64) {
        self.moved += bytes;
        self.unrested += bytes;
        if self.unrested < STEP_BYTES {
            return;
        }
        let step = Duration::from_secs_f64(std::mem::take(&mut self.unrested) as f64 / FLOOR);
        while let Some(left) = step.checked_sub(self.rested_at.elapsed())
            && self.may_rest()
        {
            std::thread::sleep(left.min(NAP));
        }
        self.rested_at = Instant::now();
    }

    fn may_rest(&self) -> bool {
        let written = self.shard.written_bytes() - self.written_before;
        let is_ahead = self.moved >= self.terms.owed(written);
        is_ahead && self.shard.has_room() && !self.hurry.load(Ordering::Relaxed)
    }

    /// How far [`Shard::written_bytes`] may get until more has been moved.
    pub fn allowance(&self) -> u64 {
        self.written_before + self.terms.allowed(self.moved)
    }
}

/// What a round and the producers owe each other, counted from its beginning.
struct Terms {
    /// What the rounds before have left above the budget, but for one segment: it may take several to give that back.
    arrears: u64,
    /// What producers may write whatever the round does.
    free: u64,
    owed_per_written: f64,
    allowed_per_moved: f64,
}

impl Terms {
    fn new(options: &ShardOptions, used: u64, round_bytes: u64) -> Terms {
        let (budget, limit) = (options.log_budget_bytes, options.log_limit_bytes);
        let room = limit.saturating_sub(used).max(options.log.segment_bytes);
        let free = budget.midpoint(limit).saturating_sub(used).min(room);
        let round = round_bytes.max(1) as f64;
        Terms {
            arrears: match round_bytes {
                0 => 0,
                _ => used.saturating_sub(budget + options.log.segment_bytes),
            },
            free,
            owed_per_written: LEAD * (round / room as f64).max(1.0),
            allowed_per_moved: ((room - free) as f64 / round).min(1.0),
        }
    }

    fn owed(&self, written: u64) -> u64 {
        self.arrears + (written as f64 * self.owed_per_written) as u64
    }

    fn allowed(&self, moved: u64) -> u64 {
        self.free + (moved as f64 * self.allowed_per_moved) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// With a budget of 1,024 and a limit of 1,536.
    fn terms(used_mib: u64, round_mib: u64) -> Terms {
        Terms::new(&ShardOptions::default(), used_mib * MIB, round_mib * MIB)
    }

    #[test]
    fn a_round_that_keeps_its_pace_ends_before_the_limit_and_holds_nobody_up() {
        for round in [32, 512, 1024] {
            let terms = terms(1024, round);
            assert!(terms.owed(500 * MIB) >= round * MIB);
            let written = (0..512).map(|mib| mib * MIB);
            for written in written.take_while(|written| terms.owed(*written) < round * MIB) {
                assert!(terms.allowed(terms.owed(written)) > written);
            }
        }
    }

    #[test]
    fn producers_that_are_faster_reach_the_limit_no_sooner_than_the_round_its_end() {
        assert_eq!(terms(1024, 512).allowed(0), 256 * MIB);
        assert_eq!(terms(1024, 512).allowed(512 * MIB), 512 * MIB);
        assert_eq!(terms(1408, 512).allowed(0), 0);
        assert_eq!(terms(1408, 512).allowed(512 * MIB), 128 * MIB);
    }

    #[test]
    fn short_rounds_let_in_what_they_move_and_make_up_for_those_before() {
        let late = terms(1280, 32);
        assert_eq!(late.allowed(32 * MIB), 32 * MIB);
        assert!(late.owed(0) > 32 * MIB);
        assert_eq!(terms(1024, 32).owed(0), 0);
        assert_eq!(terms(1280, 0).owed(0), 0, "a move gives nothing back");
    }
}
