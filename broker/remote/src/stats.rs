//! The counters behind the `millrace_remote_*` metrics.

use crate::{FailureReason, Operation, StoreError};
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub struct RemoteStats {
    pub uploaded_bytes: AtomicU64,
    pub uploaded_objects: AtomicU64,
    pub downloaded_bytes: AtomicU64,
    pub unread_blocks: AtomicU64,
    pub deleted_objects: AtomicU64,
    /// The attempts to take a restore point that have written none.
    pub abandoned_points: AtomicU64,
    errors: [[AtomicU64; FailureReason::ALL.len()]; Operation::ALL.len()],
}

impl RemoteStats {
    pub fn errors(&self, operation: Operation, reason: FailureReason) -> &AtomicU64 {
        &self.errors[operation as usize][reason as usize]
    }

    pub(crate) fn count_error(&self, error: &StoreError) {
        add(self.errors(error.operation, error.reason), 1);
    }
}

pub(crate) fn add(counter: &AtomicU64, amount: u64) {
    counter.fetch_add(amount, Ordering::Relaxed);
}
