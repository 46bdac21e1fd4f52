//! The two ways to hold the run locks of several groups without a deadlock.
//!
//! A group's *run lock* is held from selecting records for its open run until their rows are
//! committed. Otherwise two writers would append at the same position, or an older group row could
//! replace a newer one. It is reentrant, so that a caller can hold it across several such changes.

use crate::log_dir::GroupStorage;
use parking_lot::ReentrantMutexGuard;
use std::collections::VecDeque;
use std::sync::Arc;

/// Waits for the locks in the order of the group IDs. The caller holds all of them, or no run lock.
pub(crate) fn lock_all(groups: &[Arc<GroupStorage>]) -> Vec<ReentrantMutexGuard<'_, ()>> {
    let mut sorted = Vec::from_iter(groups);
    sorted.sort_by_key(|group| group.id());
    sorted
        .into_iter()
        .map(|group| group.run_lock.lock())
        .collect()
}

/// Work for several groups that is done in batches. A group whose run lock is taken is left for a
/// later batch, so it delays no other group.
pub struct LockQueue<'a, T> {
    waiting: VecDeque<(&'a GroupStorage, T)>,
    locked: Vec<ReentrantMutexGuard<'a, ()>>,
}

impl<'a, T> LockQueue<'a, T> {
    pub fn new(work: impl IntoIterator<Item = (&'a GroupStorage, T)>) -> LockQueue<'a, T> {
        LockQueue {
            waiting: work.into_iter().collect(),
            locked: Vec::new(),
        }
    }

    /// Unlocks the groups of the previous batch. Returns false if no work is left.
    pub fn start_batch(&mut self) -> bool {
        self.locked
            .drain(..)
            .for_each(ReentrantMutexGuard::unlock_fair);
        !self.waiting.is_empty()
    }

    /// Locks another group for this batch and returns its work. Waits only if the batch is empty.
    pub fn lock_next(&mut self) -> Option<T> {
        if let Some(work) = self.try_lock_next() {
            return Some(work);
        }
        if !self.locked.is_empty() {
            return None;
        }

        let (group, work) = self.waiting.pop_front()?;
        self.locked.push(group.run_lock.lock());
        Some(work)
    }

    /// Like [`LockQueue::lock_next`], but never waits.
    pub fn try_lock_next(&mut self) -> Option<T> {
        for _ in 0..self.waiting.len() {
            let (group, work) = self.waiting.pop_front()?;
            if let Some(guard) = group.run_lock.try_lock() {
                self.locked.push(guard);
                return Some(work);
            }
            self.waiting.push_back((group, work));
        }
        None
    }

    /// Unlocks all groups, and returns the work that no batch has taken.
    pub fn into_remaining(mut self) -> Vec<T> {
        self.start_batch();
        self.waiting.into_iter().map(|(_, work)| work).collect()
    }
}
