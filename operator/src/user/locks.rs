//! Keeps the sweep from revoking a user while a reconcile grants it something.
//!
//! The sweep removes the user's entry from the ledger, so nothing would revoke a password or an ACL
//! that the reconcile creates afterwards. A reconcile that gets the lock later records the user
//! again, and the next sweep finds it.

use crate::api::KafkaCluster;
use crate::object_key::ObjectKey;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

type UserLock = Arc<tokio::sync::Mutex<()>>;

/// A lock for each cluster and user name that is in use.
#[derive(Default)]
pub struct UserLocks(Mutex<HashMap<(ObjectKey, String), UserLock>>);

impl UserLocks {
    pub async fn lock(&self, cluster: &KafkaCluster, name: &str) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.0.lock();
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
            let key = (ObjectKey::of(cluster), name.to_owned());
            locks.entry(key).or_default().clone()
        };
        lock.lock_owned().await
    }
}
