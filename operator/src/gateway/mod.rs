//! The controller that runs the gateway of each KafkaCluster with `spec.gateway`.
//!
//! It is separate from the cluster's controller and writes only `status.gateway`, so a problem with
//! the gateway never delays the brokers.
//!
//! - `reconcile.rs` does all I/O.
//! - `plan.rs` chooses the listeners and holds the names.
//! - `settings.rs`, `secret.rs` and `objects.rs` build the settings, the Secret and the objects.
//! - `connectors.rs` finds the Connect APIs that the console shows.

mod connectors;
mod objects;
mod plan;
mod reconcile;
mod secret;
mod settings;
#[cfg(test)]
mod tests;

pub use plan::pod_labels;

use crate::cluster;
use crate::workload::WorkloadContext;
use std::sync::Arc;

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>) {
    let has_pod_monitors = cluster::has_pod_monitors(&context.runtime).await;
    let reconciler = reconcile::GatewayReconciler::new(context.clone(), has_pod_monitors);
    context.run(|_| reconciler).await;
}
