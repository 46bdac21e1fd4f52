//! Signals that metadata can no longer be stored. The broker then shuts down, as Kafka does.

use std::sync::Arc;
use tokio::sync::watch;

/// A one-time failure signal shared by its clones. The first reason is kept.
#[derive(Clone, Debug, Default)]
pub(super) struct MetadataFailure(watch::Sender<Option<Arc<str>>>);

impl MetadataFailure {
    pub fn signal(&self, reason: &str) {
        self.0.send_if_modified(|current| {
            let is_new = current.is_none();
            current.get_or_insert_with(|| reason.into());
            is_new
        });
    }

    /// Waits for the failure and returns its reason, immediately if it has already occurred.
    pub async fn wait(&self) -> Arc<str> {
        let mut receiver = self.0.subscribe();
        let result = receiver.wait_for(Option::is_some).await;
        // Cannot fail, because `self` holds the sender.
        result
            .ok()
            .and_then(|reason| reason.clone())
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn first_reason_reaches_early_and_late_waiters() {
        let failure = MetadataFailure::default();
        let listener = failure.clone();
        let early = tokio::spawn(async move { listener.wait().await });
        tokio::task::yield_now().await;
        assert!(!early.is_finished());
        failure.signal("the log");
        failure.signal("the replica");
        assert_eq!(&*early.await.expect("the task completes"), "the log");
        assert_eq!(&*failure.wait().await, "the log");
    }
}
