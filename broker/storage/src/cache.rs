//! The tail cache: a bounded cache of the newest persisted entries of all groups in a log
//! directory, for readers at the end of the log.
//!
//! Eviction is first in, first out, because tail readers arrive either soon or not at all. Entries
//! that are not yet persisted stay in memory regardless of the budget. Raft's limit on uncommitted
//! bytes bounds those.

use super::group_log::{GroupLog, WeakGroupLog};
use millrace_common::ports::Index;
use parking_lot::Mutex;
use raft::eraftpb::Entry;
use std::collections::VecDeque;

/// Approximate memory that a cached entry uses in addition to its data.
const ENTRY_OVERHEAD_BYTES: usize = 160;

pub struct TailCache {
    budget_bytes: usize,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    used_bytes: usize,
    entries: VecDeque<CachedEntries>,
}

/// Entries of one group that were persisted together.
struct CachedEntries {
    log: WeakGroupLog,
    last_index: Index,
    bytes: usize,
}

impl TailCache {
    pub fn new(budget_bytes: usize) -> TailCache {
        TailCache {
            budget_bytes,
            queue: Mutex::default(),
        }
    }

    /// Adds newly persisted entries, and evicts the oldest ones while the cache exceeds its budget.
    pub(super) fn admit<'a>(&self, written: impl Iterator<Item = (&'a GroupLog, &'a [Entry])>) {
        let mut victims = Vec::new();
        {
            let mut queue = self.queue.lock();
            for (log, entries) in written {
                let Some(last) = entries.last() else {
                    continue;
                };
                let bytes = entries
                    .iter()
                    .map(|entry| entry.data.len() + ENTRY_OVERHEAD_BYTES)
                    .sum();
                queue.used_bytes += bytes;
                queue.entries.push_back(CachedEntries {
                    log: log.downgrade(),
                    last_index: Index(last.index),
                    bytes,
                });
            }
            while queue.used_bytes > self.budget_bytes {
                let Some(oldest) = queue.entries.pop_front() else {
                    break;
                };
                queue.used_bytes -= oldest.bytes;
                victims.push(oldest);
            }
        }
        // Evict after releasing the queue lock, so that it is never held while waiting for a
        // group's lock.
        for victim in victims {
            if let Some(log) = victim.log.upgrade() {
                log.evict(victim.last_index);
            }
        }
    }

    pub fn used_bytes(&self) -> usize {
        self.queue.lock().used_bytes
    }
}
