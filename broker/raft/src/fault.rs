//! The reasons for which a replica goes offline.

use std::sync::Arc;

use millrace_common::invariant::Violation;

/// An error after which a replica can no longer be trusted and must go offline.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaFault {
    /// The replica's data cannot be read, written or applied. It may be rebuilt from the others.
    #[error("{0}")]
    Data(Arc<str>),
    /// A bug has broken an invariant. The replica must keep its data.
    #[error(transparent)]
    Invariant(#[from] Violation),
}

impl ReplicaFault {
    pub fn data(reason: impl Into<Arc<str>>) -> Self {
        ReplicaFault::Data(reason.into())
    }
}
