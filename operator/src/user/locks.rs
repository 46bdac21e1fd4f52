//! Orders the changes to one user in Kafka, so that none follows the user's revocation.
//!
//! A revocation removes the user's entry from the ledger, so nothing would revoke a password or an
//! ACL that a reconcile creates afterwards. A reconcile that gets the lock later records the user
//! again, and the next sweep finds it. The ledger must also be read under the lock, because another
//! object may own the user by the time that an earlier object revokes it.

use super::reconcile::{Interruption, UserReconciler};
use crate::api::KafkaCluster;
use crate::dependent;
use crate::object_key::ObjectKey;
use millrace_client::{Client, Error};
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

/// The right to change one user of one cluster.
pub(super) struct UserLock(Arc<OwnedMutexGuard<()>>);

impl UserReconciler {
    pub(super) async fn lock_user(&self, cluster: ObjectKey, name: &str) -> UserLock {
        UserLock(Arc::new(self.locks.lock((cluster, name.to_owned())).await))
    }

    /// Runs `change` with the cluster's client. The change keeps the lock until it ends.
    pub(super) async fn change_user<Fut>(
        &self,
        cluster: &KafkaCluster,
        lock: &UserLock,
        change: impl FnOnce(Client) -> Fut + Send + 'static,
    ) -> Result<(), Interruption>
    where
        Fut: Future<Output = Result<(), Error>> + 'static,
    {
        let endpoint = dependent::endpoint(cluster)?;
        let guard = lock.0.clone();
        Ok(self.clients.call_holding(&endpoint, guard, change).await?)
    }
}
