//! Counters that skip to a value derived from the clock. They then exceed the values of a cluster
//! that cannot be asked: this one before it was restored, or the source of a mirror.

use crate::ports::Term;

/// 2025-01-01 in Unix time. Log indexes count the milliseconds since then, and terms the seconds.
const CLOCK_ORIGIN_MS: u64 = 1_735_689_600_000;

/// Keeps a clock that is far in the future from using up the 31 bits of a leader epoch.
pub const MAX_CLOCK_TERM: Term = Term(2_000_000_000);

/// Every cluster counts producer IDs from zero, so another cluster may also have assigned an ID
/// below this one. A cluster only gets beyond it by skipping.
pub const FIRST_UNIQUE_PRODUCER_ID: i64 = 1 << 40;

/// Converts Unix time to the milliseconds since the origin.
pub fn clock_ms(now_ms: u64) -> u64 {
    now_ms
        .saturating_sub(CLOCK_ORIGIN_MS)
        .min(MAX_CLOCK_TERM.0 * 1_000)
}

/// Returns a term that no raft group has reached, unless it holds an election every second.
pub fn clock_term(now_ms: u64) -> Term {
    Term(clock_ms(now_ms) / 1_000)
}
