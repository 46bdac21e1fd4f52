//! Whether a small group waits for more before it is written.

use super::{LOCK, Queue, Shared};
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

/// Groups of more take longer the larger they are: there is nothing to be gained by waiting.
pub(super) const FEW_BYTES: usize = 256 << 10;

/// How long a group waits for company at most, and how many do not at most after that was in vain.
const MAX_PATIENCE: Duration = Duration::from_millis(5);
const MAX_REST: u32 = 1024;

/// Whether producers whose records were written together come back together. A sync takes as long for all of them as for one, and where
/// it begins with the first to come back they are written by halves for ever.
#[derive(Default)]
pub(super) struct Company {
    /// The bytes of the group before, and how long its write took.
    pub bytes: usize,
    pub took: Duration,
    /// So many groups are not waited for, since that was in vain.
    resting: u32,
    rest: u32,
}

impl Company {
    /// Waits until there is as much as there was in the group before, together with what had come meanwhile; but no longer after that than half
    /// of what it took, or waiting would cost more than it saves.
    pub fn gather<'a>(
        &mut self,
        shared: &'a Shared,
        mut queue: MutexGuard<'a, Queue>,
        expected: usize,
        since: Instant,
    ) -> MutexGuard<'a, Queue> {
        // Batches of the same producer differ a little: the last bytes are not waited for.
        let (before, expected) = (queue.bytes(), expected - expected / 16);
        if before >= expected || expected >= FEW_BYTES {
            return queue;
        }
        if self.resting > 0 {
            self.resting -= 1;
            return queue;
        }
        let until = since + (self.took / 2).min(MAX_PATIENCE);
        queue.awaited_bytes = expected;
        while queue.bytes() < expected && !queue.stopping {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            (queue, _) = shared.changed.wait_timeout(queue, left).expect(LOCK);
        }
        queue.awaited_bytes = 0;
        let is_worth_it = (queue.bytes() - before) * 2 >= expected - before;
        self.rest = match is_worth_it {
            true => 0,
            false => (self.rest * 2).clamp(1, MAX_REST),
        };
        self.resting = self.rest;
        queue
    }
}
