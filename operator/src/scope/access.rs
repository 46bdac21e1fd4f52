//! Finds the listed namespaces in which the operator has no rights.
//!
//! Deleting a namespace also deletes the operator's Role there. No controller starts before it has
//! listed every watched namespace, so that namespace would stop the work in all others. The
//! operator leaves it out instead, and restarts when its access to any namespace changes.

use crate::api::KafkaCluster;
use kube::{Api, Client};
use std::collections::BTreeSet;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A name that no KafkaCluster can have. Reading it fails with either 403 or 404.
const UNUSED_NAME: &str = "access.check";

/// The operator's access to the namespaces on its command line, as of its start.
pub struct NamespaceAccess {
    client: Client,
    /// `None` means all namespaces.
    listed: Option<BTreeSet<String>>,
    forbidden: BTreeSet<String>,
}

impl NamespaceAccess {
    pub async fn check(client: Client, listed: Option<BTreeSet<String>>) -> NamespaceAccess {
        let mut forbidden = BTreeSet::new();
        for namespace in listed.iter().flatten() {
            if is_forbidden(&client, namespace).await == Some(true) {
                tracing::warn!(
                    namespace,
                    "ignoring a namespace in which the operator has no rights; restore its Role \
                     with helm upgrade, or remove it from watchNamespaces"
                );
                forbidden.insert(namespace.clone());
            }
        }

        NamespaceAccess {
            client,
            listed,
            forbidden,
        }
    }

    /// Returns the namespaces to watch, or `None` for all namespaces.
    pub fn accessible(&self) -> Option<BTreeSet<String>> {
        self.listed.as_ref().map(|listed| listed - &self.forbidden)
    }

    pub fn forbidden(&self) -> &BTreeSet<String> {
        &self.forbidden
    }

    /// Waits until the operator has lost or regained its rights in a namespace.
    pub async fn changed(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            for namespace in self.listed.iter().flatten() {
                let was_forbidden = self.forbidden.contains(namespace);
                if is_forbidden(&self.client, namespace).await == Some(!was_forbidden) {
                    tracing::info!(namespace, "access to a namespace has changed; restarting");
                    return;
                }
            }
        }
    }
}

/// Returns `None` if the API server gives no answer.
async fn is_forbidden(client: &Client, namespace: &str) -> Option<bool> {
    let clusters: Api<KafkaCluster> = Api::namespaced(client.clone(), namespace);
    let request = clusters.get_metadata_opt(UNUSED_NAME);
    match tokio::time::timeout(REQUEST_TIMEOUT, request).await.ok()? {
        Ok(_) => Some(false),
        Err(kube::Error::Api(status)) if status.is_forbidden() => Some(true),
        Err(_) => None,
    }
}
