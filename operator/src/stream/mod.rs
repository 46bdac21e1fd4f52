//! The KafkaStream controller, which runs a SQL job on Apache Flink.
//!
//! - `decide.rs` is the life cycle, and `objects.rs` builds the objects. Neither does I/O.
//! - `flink.rs` sends the requests to the JobManager.
//! - `reconcile.rs` reconciles one resource, and `cleanup.rs` a deleted one.
//!
//! A job is deployed in numbered runs. Any change ends the current run with a savepoint, and the
//! next run resumes from the latest snapshot in the storage.
//!
//! **Invariants:** a run's stage is in the status before the operator acts on it. A run starts only
//! after all pods of the previous one are gone. See `docs/design/stream-jobs.md`.

mod cleanup;
mod decide;
mod flink;
mod objects;
mod reconcile;
#[cfg(test)]
mod tests;

use crate::workload::WorkloadContext;
use std::sync::Arc;

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>) {
    context
        .run(reconcile::StreamReconciler::new(context.clone()))
        .await;
}
