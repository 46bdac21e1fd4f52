//! The KafkaSchema controller, which registers schemas through the HTTP API of a cluster's gateway.
//!
//! - `ownership.rs` decides which subjects another namespace may use, without I/O.
//! - `login.rs` finds a pod of the gateway and the operator's credentials for it.
//! - `registry.rs` sends the requests.
//! - `reconcile.rs` reconciles one subject.
//!
//! **Invariant:** no request deletes a version, because a record may refer to it. A KafkaSchema
//! therefore has no finalizer.

mod login;
mod ownership;
mod reconcile;
mod registry;

pub use login::login_workload;

use crate::dependent;
use crate::topic::TopicOwners;
use crate::workload::{self, WorkloadContext};
use crate::{cluster, http};
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Kubernetes(#[from] cluster::Error),
    #[error("Kafka request failed: {0}")]
    Kafka(#[from] millrace_client::Error),
    #[error("schema registry request failed: {0}")]
    Registry(http::Error),
}

impl From<kube::Error> for Error {
    fn from(error: kube::Error) -> Error {
        Error::Kubernetes(error.into())
    }
}

type Interruption = dependent::Interruption<Error>;

impl From<Error> for Interruption {
    fn from(error: Error) -> Interruption {
        Interruption::Retry(error)
    }
}

impl From<kube::Error> for Interruption {
    fn from(error: kube::Error) -> Interruption {
        Interruption::Retry(error.into())
    }
}

impl From<workload::Interruption> for Interruption {
    fn from(interruption: workload::Interruption) -> Interruption {
        match interruption {
            workload::Interruption::Report(outcome) => Interruption::Report(outcome),
            workload::Interruption::Retry(error) => Interruption::Retry(error.into()),
        }
    }
}

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>, topics: TopicOwners) {
    // A missing ledger of topics is filled from their store, which must be complete by then.
    tokio::select! {
        ready = topics.objects.wait_until_ready() => if ready.is_err() { return },
        () = context.runtime.stop.cancelled() => return,
    }
    context
        .run(|schemas| reconcile::SchemaReconciler::new(context.clone(), schemas, topics))
        .await;
}
