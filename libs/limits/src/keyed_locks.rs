//! One asynchronous lock for each key, so that a caller's work on its own resource delays no other.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

/// The locks that are held or awaited. An unused lock is dropped by the next call.
pub struct KeyedLocks<K>(Mutex<BTreeMap<K, Arc<tokio::sync::Mutex<()>>>>);

impl<K> Default for KeyedLocks<K> {
    fn default() -> KeyedLocks<K> {
        KeyedLocks(Mutex::default())
    }
}

impl<K: Ord> KeyedLocks<K> {
    pub async fn lock(&self, key: K) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.0.lock();
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
            locks.entry(key).or_default().clone()
        };
        lock.lock_owned().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Waker};

    #[test]
    fn caller_waits_only_for_the_holder_of_the_same_key() {
        let locks = KeyedLocks::default();
        let mut context = Context::from_waker(Waker::noop());
        let mut try_lock = |key| pin!(locks.lock(key)).poll(&mut context);
        let held = try_lock("a");
        assert!(try_lock("a").is_pending());
        assert!(try_lock("b").is_ready());
        drop(held);
        assert!(try_lock("a").is_ready());
        assert_eq!(locks.0.lock().len(), 1);
    }
}
