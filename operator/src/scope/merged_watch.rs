//! Merges the watches of several namespaces into one stream of events.
//!
//! **Invariant:** the objects between `Init` and `InitDone` are those of all namespaces. A cache
//! drops every object that such a list omits, so when one watch has to list again, all of them do.

use crate::watch_errors::log_watch_error;
use futures_util::stream::{self, BoxStream, SelectAll};
use futures_util::{StreamExt as _, TryStreamExt as _};
use kube::runtime::watcher::Event;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::future::ready;

type WatchResult<K> = Result<Event<K>, watcher::Error>;

/// Watches the collections. The stream never ends: it logs errors, and retries with a backoff.
pub fn merged_watch<K>(apis: Vec<Api<K>>, config: watcher::Config) -> BoxStream<'static, Event<K>>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let mut watches = NamespaceWatches {
        apis,
        config,
        listing: Vec::new(),
        listed: SelectAll::new(),
    };
    watches.restart();

    let results = stream::unfold(watches, |mut watches| async move {
        let result = watches.next().await?;
        if matches!(result, Ok(Event::Init)) {
            watches.restart();
        }
        Some((result, watches))
    });
    let events = results
        .default_backoff()
        .filter_map(|result| ready(result.ok()));

    stream::iter([Event::Init])
        .chain(events)
        .chain(stream::pending())
        .boxed()
}

struct NamespaceWatches<K> {
    apis: Vec<Api<K>>,
    config: watcher::Config,
    /// The watches whose lists are incomplete. They list one at a time, which bounds the memory.
    listing: Vec<BoxStream<'static, WatchResult<K>>>,
    /// The other watches. They are polled only after all lists are complete.
    listed: SelectAll<BoxStream<'static, WatchResult<K>>>,
}

impl<K> NamespaceWatches<K>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    fn restart(&mut self) {
        self.listing.clear();
        self.listed.clear();

        for api in &self.apis {
            let url = api.resource_url().to_owned();
            // The first event is always `Init`, which the merged stream has only once.
            let results = watcher(api.clone(), self.config.clone())
                .skip(1)
                .inspect_err(move |error| log_watch_error(&url, error));
            self.listing.push(results.boxed());
        }
    }

    /// Returns `None` only if there are no namespaces.
    async fn next(&mut self) -> Option<WatchResult<K>> {
        while let Some(watch) = self.listing.last_mut() {
            let result = watch.next().await?;
            if !matches!(result, Ok(Event::InitDone)) {
                return Some(result);
            }

            self.listed.extend(self.listing.pop());
            if self.listing.is_empty() {
                return Some(result);
            }
        }
        self.listed.next().await
    }
}
