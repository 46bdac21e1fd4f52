//! Group-commit linger: decides whether a small commit group waits for more writes before it is
//! written.

use super::{Queue, Shared};
use parking_lot::MutexGuard;
use std::time::{Duration, Instant};

/// From this size on, write time grows with the size of a commit group, so lingering gains nothing.
pub(super) const LARGE_GROUP_BYTES: usize = 256 << 10;

/// The longest linger, and the most commit groups that skip lingering after an unproductive one.
const MAX_LINGER: Duration = Duration::from_millis(5);
const MAX_BACKOFF_GROUPS: u32 = 1024;

/// Adaptive linger state. It detects whether producers that were acknowledged together also send
/// their next requests together. One sync costs the same for all of them as for one. If a write
/// always started with the first request to arrive, they would stay split across two alternating
/// commit groups.
#[derive(Default)]
pub(super) struct Linger {
    /// The size of the previous commit group, and how long it took to write.
    pub last_group_bytes: usize,
    pub last_write_duration: Duration,
    /// The number of upcoming groups that skip lingering, and the current backoff from which that
    /// count starts.
    groups_to_skip: u32,
    backoff_groups: u32,
}

impl Linger {
    /// Waits until about `expected` bytes are queued: the size of the previous group plus what
    /// arrived during its write. Waits at most half of the previous write's duration, measured from
    /// `since`, because a longer wait would cost more than it saves.
    pub fn wait_for_more<'a>(
        &mut self,
        shared: &'a Shared,
        mut queue: MutexGuard<'a, Queue>,
        expected: usize,
        since: Instant,
    ) -> MutexGuard<'a, Queue> {
        let before = queue.bytes();
        // A producer's batches vary slightly in size, so do not wait for the last sixteenth.
        let expected = expected - expected / 16;
        if before >= expected || expected >= LARGE_GROUP_BYTES {
            return queue;
        }
        if self.groups_to_skip > 0 {
            self.groups_to_skip -= 1;
            return queue;
        }
        let deadline = since + (self.last_write_duration / 2).min(MAX_LINGER);
        queue.awaited_bytes = expected;
        while queue.bytes() < expected && !queue.stopping {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            shared.changed.wait_for(&mut queue, left);
        }
        queue.awaited_bytes = 0;
        let was_productive = (queue.bytes() - before) * 2 >= expected - before;
        self.backoff_groups = if was_productive {
            0
        } else {
            (self.backoff_groups * 2).clamp(1, MAX_BACKOFF_GROUPS)
        };
        self.groups_to_skip = self.backoff_groups;
        queue
    }
}
