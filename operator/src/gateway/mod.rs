//! The controller that runs the gateway of each KafkaCluster with `spec.gateway`.
//!
//! It is separate from the cluster's controller and writes only `status.gateway`, so a problem with
//! the gateway never delays the brokers.
//!
//! - `reconcile.rs` does all I/O.
//! - `plan.rs` chooses the listeners and holds the names.
//! - `settings.rs`, `secret.rs` and `objects.rs` build the settings, the Secret and the objects.
//! - `http_route.rs` builds the objects for the Kubernetes Gateway API.
//! - `connectors.rs` finds the Connect APIs that the console shows.

mod connectors;
mod http_route;
mod objects;
mod plan;
mod reconcile;
mod secret;
mod settings;
#[cfg(test)]
mod tests;

pub use plan::{REGISTRY_PORT, pod_labels, workload_of};
pub use settings::schemas_topic;

use crate::cluster;
use crate::workload::WorkloadContext;
use std::sync::Arc;

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>) {
    let has_pod_monitors = cluster::has_pod_monitors(&context.runtime).await;
    let reconciler = reconcile::GatewayReconciler::new(context.clone(), has_pod_monitors);
    context.run(|_| reconciler).await;
}
