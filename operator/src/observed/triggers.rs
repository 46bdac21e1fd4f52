//! A deduplicating queue of clusters to reconcile. Adding to it never blocks, so a watch never
//! waits for a reconciler.

use crate::object_key::ObjectKey;
use futures_util::{Stream, stream};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Notify;

#[derive(Clone, Debug, Default)]
pub struct TriggerQueue {
    inner: Arc<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// Bounded by the number of clusters.
    keys: Mutex<BTreeSet<ObjectKey>>,
    added: Notify,
}

impl TriggerQueue {
    pub fn add(&self, key: ObjectKey) {
        self.inner.keys.lock().insert(key);
        self.inner.added.notify_one();
    }

    /// Returns an endless stream of the queued keys.
    pub fn stream(self) -> impl Stream<Item = ObjectKey> + Send + 'static {
        stream::unfold(self, async |queue| {
            let key = queue.next().await;
            Some((key, queue))
        })
    }

    async fn next(&self) -> ObjectKey {
        loop {
            if let Some(key) = self.take() {
                return key;
            }
            self.inner.added.notified().await;
        }
    }

    fn take(&self) -> Option<ObjectKey> {
        self.inner.keys.lock().pop_first()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::StreamExt as _;

    #[tokio::test]
    async fn repeated_triggers_are_deduplicated() {
        let key = |name: &str| ObjectKey {
            namespace: "kafka".to_owned(),
            name: name.to_owned(),
        };
        let queue = TriggerQueue::default();
        for name in ["b", "a", "b"] {
            queue.add(key(name));
        }
        let queued: Vec<ObjectKey> = queue.stream().take(2).collect().await;
        assert_eq!(queued, [key("a"), key("b")]);
    }
}
