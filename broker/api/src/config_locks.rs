//! Serializes the config changes of one resource, which are read-modify-write. Each resource has
//! its own lock, so a client's changes do not delay those of other resources.

use super::alter::resource;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio::sync::OwnedMutexGuard;

type ResourceLock = tokio::sync::Mutex<()>;

/// The locks by resource type and name. A connection uses at most one at a time.
#[derive(Default)]
pub(super) struct ConfigLocks(Mutex<BTreeMap<(i8, String), Weak<ResourceLock>>>);

impl ConfigLocks {
    pub(super) fn lock(&self, kind: i8, name: &str) -> impl Future<Output = OwnedMutexGuard<()>> {
        // A broker's configs are validated together with the cluster-wide defaults.
        let name = match kind {
            resource::BROKER | resource::BROKER_LOGGER => "",
            _ => name,
        };
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let entry = locks.entry((kind, name.to_owned())).or_default();
        let lock = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&lock);
        lock.lock_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[test]
    fn change_waits_only_for_changes_of_the_same_resource() {
        let locks = ConfigLocks::default();
        let try_lock = |name| locks.lock(resource::GROUP, name).now_or_never();
        let held = try_lock("a");
        assert!(try_lock("a").is_none());
        assert!(try_lock("b").is_some());
        drop(held);
        assert!(try_lock("a").is_some());
        assert_eq!(locks.0.lock().len(), 1);
    }
}
