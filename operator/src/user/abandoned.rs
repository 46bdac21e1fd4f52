//! Revokes the users of a namespace that has lost its grant, even if no KafkaUser manages them.
//!
//! A tenant can remove its object's finalizer or status, or make the object unreadable. The ledger
//! still has the user. A missing object alone is no evidence that the user is unwanted, so the user
//! stays for as long as the cluster's spec grants its name and does not make it a super user.

use super::access;
use super::reconcile::{Interruption, UserReconciler};
use crate::api::{KafkaCluster, grant};
use crate::dependent::{self, Outcome, teardown};
use crate::object_key::ObjectKey;
use futures_util::future::join_all;
use millrace_process::contain_panic;
use std::time::Duration;

const SWEEP_INTERVAL: Duration = Duration::from_secs(15);
/// One cluster delays the next sweep of all others by at most this long.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(45);

impl UserReconciler {
    /// Never returns. The ledgers are cached, so a sweep that finds nothing sends no request.
    pub(super) async fn revoke_abandoned(&self) {
        let _ = self.users.wait_until_ready().await;
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            let mut sweeps = Vec::new();
            for guarded in self.clusters.state() {
                sweeps.push(async move {
                    let Ok(cluster) = &guarded.0 else { return };
                    let sweep = contain_panic(Box::pin(self.sweep(cluster)));
                    let error = match tokio::time::timeout(SWEEP_TIMEOUT, sweep).await {
                        Ok(Some(Ok(()) | Err(Interruption::Report(Outcome::Ready)))) => return,
                        Ok(Some(Err(Interruption::Report(
                            Outcome::Waiting { message, .. } | Outcome::Rejected { message, .. },
                        )))) => message,
                        Ok(Some(Err(Interruption::Retry(error)))) => error.to_string(),
                        Ok(None) => "panicked".to_owned(),
                        Err(_) => format!("timed out after {SWEEP_TIMEOUT:?}"),
                    };
                    let cluster = ObjectKey::of(cluster);
                    tracing::warn!(%cluster, error, "cannot revoke abandoned users; will retry");
                });
            }
            join_all(sweeps).await;
        }
    }

    /// Continues after a user that cannot be revoked, and then returns the first failure.
    async fn sweep(&self, watched: &KafkaCluster) -> Result<(), Interruption> {
        let mut next = self.next_ungranted(watched, None).await?;
        if next.is_none() {
            return Ok(());
        }
        let key = ObjectKey::of(watched);
        let mut result = Ok(());
        while let Some(name) = next {
            let lock = self.lock_user(key.clone(), &name).await;
            // A stale spec could lack the grant for a user that has just been recorded.
            let current =
                teardown::surviving_cluster(&self.scope.client, &self.clusters, &key).await?;
            if current.is_none() {
                return Ok(());
            }
            let cluster = dependent::parsed(current.as_ref(), &key)?;
            let namespace = self.ledger.read(cluster).await?.namespace_of(&name);
            if namespace.is_some_and(|namespace| is_ungranted(cluster, &namespace, &name)) {
                dependent::endpoint(cluster)?;
                let revocation = async {
                    self.revoke_in_kafka(&name, cluster, &lock).await?;
                    Ok(self.ledger.remove_later(cluster, &name).await?)
                };
                result = result.and(revocation.await);
            }
            drop(lock);
            next = self.next_ungranted(cluster, Some(&name)).await?;
            if next.is_none() {
                self.ledger.flush(cluster).await?;
            }
        }
        result
    }

    async fn next_ungranted(
        &self,
        cluster: &KafkaCluster,
        after: Option<&str>,
    ) -> Result<Option<String>, kube::Error> {
        let owners = self.ledger.read(cluster).await?;
        let found = owners.iter().find(|(name, namespace)| {
            Some(*name) > after && is_ungranted(cluster, namespace, name)
        });
        Ok(found.map(|(name, _)| name.to_owned()))
    }
}

fn is_ungranted(cluster: &KafkaCluster, namespace: &str, name: &str) -> bool {
    !grant::is_granted(&cluster.spec.grants, namespace, name) || access::is_reserved(name, cluster)
}
