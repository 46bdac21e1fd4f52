//! The requests that a consumer makes before it can fetch, which outlast the poll that starts them.
//!
//! A poll may be shorter than a round trip. If it cancelled its request, then a consumer with short
//! polls would never learn its topics or its start offsets.

use super::TopicSubscription;
use crate::client::TopicSelection;
use crate::{Client, Error, Metadata};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;

/// At most one lookup, which runs as a task until a poll takes its result.
#[derive(Debug)]
pub(super) struct PendingLookup<T>(Option<AbortOnDropHandle<Result<T, Error>>>);

impl<T: Send + 'static> PendingLookup<T> {
    pub fn new() -> PendingLookup<T> {
        PendingLookup(None)
    }

    /// Calls `start` unless a lookup is pending, and waits for the result. Returns `None` if
    /// `deadline` comes first.
    pub async fn wait<F: Future<Output = Result<T, Error>> + Send + 'static>(
        &mut self,
        deadline: Instant,
        start: impl FnOnce() -> F,
    ) -> Option<Result<T, Error>> {
        let spawn = || AbortOnDropHandle::new(tokio::spawn(start()));
        let task = self.0.get_or_insert_with(spawn);
        let joined = timeout_at(deadline, task).await.ok()?;
        self.0 = None;
        Some(joined.unwrap_or_else(|error| {
            Err(Error::Invalid(format!(
                "the task of a consumer's lookup failed: {error}"
            )))
        }))
    }

    /// Discards the pending lookup, because its inputs have changed.
    pub fn cancel(&mut self) {
        self.0 = None;
    }
}

/// The inputs of a metadata request for a consumer's topics.
pub(super) struct TopicLookup {
    pub client: Client,
    pub subscription: Arc<TopicSubscription>,
    /// The topics of the manually assigned partitions.
    pub assigned: BTreeSet<Arc<str>>,
    pub allow_auto_create: bool,
    pub exclude_internal: bool,
}

/// The result of a [`TopicLookup`].
#[derive(Debug)]
pub(super) struct FoundTopics {
    pub found_at: Instant,
    pub metadata: Arc<Metadata>,
    /// The subscribed topics, including those that are named but missing.
    pub subscribed: BTreeSet<String>,
    /// The retriable error of each named or assigned topic that has no metadata yet.
    pub missing: BTreeMap<String, Error>,
}

impl TopicLookup {
    pub async fn run(self) -> Result<FoundTopics, Error> {
        let names: Option<Vec<&str>> = match &*self.subscription {
            TopicSubscription::Manual => Some(self.assigned.iter().map(|name| &**name).collect()),
            TopicSubscription::Named(names) => Some(names.iter().map(String::as_str).collect()),
            TopicSubscription::Matching(_) | TopicSubscription::Selected(_) => None,
        };
        let topics = match &names {
            Some(names) => TopicSelection::Named(names),
            None => TopicSelection::All,
        };
        let allow_auto_create = self.allow_auto_create && names.is_some();
        let metadata = self.client.refresh(topics, allow_auto_create).await?;
        let found_at = Instant::now();
        let mut missing = BTreeMap::new();
        for name in names.unwrap_or_default() {
            if let Some(error) = self.client.last_topic_error(name) {
                if !error.is_retriable() {
                    return Err(error);
                }
                self.client.prepare_retry(&error);
                missing.insert(name.to_owned(), error);
            }
        }
        let subscribed = self.subscription.select(&metadata, self.exclude_internal);
        Ok(FoundTopics {
            found_at,
            subscribed: subscribed.await?.into_iter().collect(),
            metadata,
            missing,
        })
    }
}
