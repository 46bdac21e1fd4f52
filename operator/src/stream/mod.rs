//! The KafkaStream controller, which runs a SQL job on Apache Flink.
//!
//! - `decide.rs` is the life cycle, and `objects.rs` builds the objects. Neither does I/O.
//! - `flink.rs` sends the requests to the JobManager.
//! - `reconcile.rs` reconciles one resource, and `cleanup.rs` a deleted one.
//! - `ownership.rs` handles resources that name the same job, and `adoption.rs` a job that has
//!   outlived its resource.
//! - `cluster_id.rs` stops a job whose Kafka cluster has been replaced.
//!
//! A job is deployed in numbered runs. Any change ends the current run with a savepoint, and the
//! next run resumes from the latest snapshot in the storage.
//!
//! **Invariants:** a run's stage is in the status before the operator acts on it. A run starts only
//! after all pods of the previous one are gone. See `docs/design/stream-jobs.md`.

mod adoption;
mod cleanup;
mod cluster_id;
mod decide;
mod flink;
mod objects;
mod ownership;
mod reconcile;
#[cfg(test)]
mod tests;

use crate::workload::WorkloadContext;
use std::sync::Arc;

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>) {
    context
        .run(|streams| reconcile::StreamReconciler::new(context.clone(), streams))
        .await;
}
