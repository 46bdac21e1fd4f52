//! The leader epochs of a mirror, for consumers that come from its source without a restart.
//!
//! A consumer remembers the epoch of its last record. When the leader's epoch grows, the consumer
//! asks where the remembered epoch ends, and goes back if its position is beyond that (KIP-320).
//! A new mirror and a promotion therefore each begin an epoch above all of the source's. Every
//! lower epoch then ends at the promotion, whichever cluster it came from.

use super::append::MAX_OFFSET;
use super::{MirrorPhase, MirrorState};
use crate::epochs::{LeaderEpochs, leader_epoch_of};
use millrace_common::clock_ids::{MAX_CLOCK_TERM, clock_term};
use millrace_common::ids::Offset;

impl MirrorState {
    /// Returns an epoch above `own_epoch` and those of the source. The source's batches do not show
    /// its latest elections, so the clock stands in for its current epoch.
    pub(crate) fn next_first_epoch(&self, own_epoch: i32, now_ms: i64) -> i32 {
        let from_clock = leader_epoch_of(clock_term(now_ms.unsigned_abs())).unwrap_or(0);
        // A copier must not be able to use up the epochs.
        let source_epoch = self.source_epoch.min(MAX_CLOCK_TERM.0 as i32);
        from_clock.max(own_epoch.max(source_epoch).saturating_add(1))
    }

    /// Returns whether producers may write in `leader_epoch`. A record of an earlier epoch would
    /// count as one of the source's, and a consumer that is ahead of the mirror would skip it.
    pub(crate) fn is_writable_in(&self, leader_epoch: i32) -> bool {
        self.is_promoted() && leader_epoch >= self.first_epoch
    }

    /// Returns whether a fetch beyond the end of the log must wait. Either the copier brings those
    /// records, or the epoch of the promotion makes the consumer check its position.
    pub fn defers_fetch_beyond_end(&self, leader_epoch: i32) -> bool {
        self.phase == MirrorPhase::Following || leader_epoch < self.first_epoch
    }

    /// Like [`LeaderEpochs::end_offset_for`], for an epoch that may be the source's.
    pub(crate) fn end_offset_for(
        &self,
        requested: i32,
        epochs: &LeaderEpochs,
        log_end: Offset,
    ) -> Option<(i32, Offset)> {
        if requested < 0 {
            return None;
        }
        let end = match self.phase {
            // A consumer that is ahead of the mirror keeps its position.
            MirrorPhase::Following => MAX_OFFSET,
            MirrorPhase::Stopped { .. } => log_end,
            MirrorPhase::Promoted { .. } if requested < self.first_epoch => epochs
                .end_offset_for(self.first_epoch - 1, log_end)
                .map_or(log_end, |(_, end)| end),
            MirrorPhase::Promoted { .. } => return epochs.end_offset_for(requested, log_end),
        };
        Some((requested, end))
    }
}
