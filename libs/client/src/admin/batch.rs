//! Calls that succeed or fail separately for each of their items, such as topics or partitions.
//!
//! Only items without a final result are sent again, because a broker may reject a change that it
//! has already made. Results are stored as they arrive, so they survive an attempt that times out.

use super::topics::{is_final, missing_result};
use crate::client::{Client, TopicSelection};
use crate::{Error, TopicPartition};
use futures_util::future::join_all;
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

type Results<K, V> = BTreeMap<K, Result<V, Error>>;

pub(super) type ResultsByPartition<V> = Results<TopicPartition, V>;

impl Client {
    /// Retries an admin request for the items, such as topics, that have neither succeeded nor
    /// failed with a fatal error. `attempt` sends the request, and stores each item's result in
    /// `results`. At the timeout, an unfinished item keeps its last retriable error. An item that
    /// never got a response gets the error of the whole request.
    ///
    /// Returns the error of the whole request if every item is still unfinished.
    async fn retry_items<T: Clone, K: Clone + Ord, V, F>(
        &self,
        operation_name: &str,
        items: &[T],
        key: fn(&T) -> &K,
        results: &Mutex<Results<K, V>>,
        attempt: impl Fn(Vec<T>) -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<(), Error>>,
    {
        let unfinished = || {
            let mut unfinished = items.to_vec();
            let results = results.lock();
            unfinished.retain(|item| {
                let result = results.get(key(item));
                result.is_none_or(|result| retriable_error(result).is_some())
            });
            unfinished
        };
        let attempt_unfinished = || async {
            attempt(unfinished()).await?;
            let error = results.lock().values().find_map(retriable_error).cloned();
            error.map_or(Ok(()), Err)
        };

        let Err(error) = self.retry(operation_name, attempt_unfinished).await else {
            return Ok(());
        };

        let failed = unfinished();
        let mut results = results.lock();
        for item in &failed {
            // A fatal error of the whole request replaces the item's retriable error from an
            // earlier attempt, because it is the reason why the retries stopped.
            if !error.is_retriable() || !results.contains_key(key(item)) {
                results.insert(key(item).clone(), Err(error.clone()));
            }
        }

        if failed.len() == items.len() {
            return Err(error);
        }
        Ok(())
    }

    /// Sends items in one request, with retries. `send` returns a result for each item, in order.
    /// The call fails as a whole only if no item has a final result.
    pub(super) async fn send_batch<T: Clone, V, F>(
        &self,
        operation_name: &str,
        items: &[T],
        send: impl Fn(Vec<T>) -> F,
    ) -> Result<Vec<Result<V, Error>>, Error>
    where
        F: Future<Output = Result<Vec<Result<V, Error>>, Error>>,
    {
        let results = Mutex::new(Results::new());
        let attempt = |indexes: Vec<usize>| async {
            let unfinished = Vec::from_iter(indexes.iter().map(|&index| items[index].clone()));
            let received = send(unfinished).await?;
            results.lock().extend(indexes.into_iter().zip(received));
            Ok(())
        };
        let indexes = Vec::from_iter(0..items.len());
        self.retry_items(operation_name, &indexes, |index| index, &results, attempt)
            .await?;
        Ok(results.into_inner().into_values().collect())
    }

    /// Sends each item to its partition's leader, with retries. An unknown partition is a final
    /// result.
    pub(super) async fn send_to_leaders<T: Clone, V, F>(
        &self,
        operation_name: &str,
        items: &[T],
        partition: fn(&T) -> &TopicPartition,
        send: impl Fn(i32, Vec<T>) -> F,
    ) -> ResultsByPartition<V>
    where
        F: Future<Output = Result<ResultsByPartition<V>, Error>>,
    {
        let results = Mutex::new(Results::new());
        let attempt = |unfinished: Vec<T>| async {
            self.send_to_leaders_once(unfinished, partition, &results, &send)
                .await;
            let stale = topics_with_stale_metadata(&results.lock());
            if !stale.is_empty() {
                let topics = Vec::from_iter(stale.iter().map(String::as_str));
                // If the refresh fails, the next attempt will report the same failure.
                let _ = self.refresh(TopicSelection::Named(&topics), false).await;
            }
            Ok(())
        };
        // An error of the whole call is also the result of each partition.
        let _ = self
            .retry_items(operation_name, items, partition, &results, attempt)
            .await;
        results.into_inner()
    }

    /// Sends one request to each cached leader, all at the same time, so that a leader that hangs
    /// does not hold up the others.
    pub(super) async fn send_to_leaders_once<T, V, F>(
        &self,
        items: Vec<T>,
        partition: fn(&T) -> &TopicPartition,
        results: &Mutex<ResultsByPartition<V>>,
        send: impl Fn(i32, Vec<T>) -> F,
    ) where
        F: Future<Output = Result<ResultsByPartition<V>, Error>>,
    {
        let mut by_leader: BTreeMap<i32, Vec<T>> = BTreeMap::new();
        for item in items {
            match self.cached_leader(partition(&item)) {
                Ok(leader) => by_leader.entry(leader).or_default().push(item),
                Err(error) => drop(results.lock().insert(partition(&item).clone(), Err(error))),
            }
        }
        let requests = by_leader.into_iter().map(|(leader, items)| {
            let requested = BTreeSet::from_iter(items.iter().map(partition).cloned());
            let request = send(leader, items);
            async move {
                let partitions = Vec::from_iter(&requested);
                let mut response = self
                    .leader_response(leader, &partitions, Duration::ZERO, request)
                    .await
                    .inspect_err(|error| self.prepare_retry(error));
                for tp in requested {
                    let result = match &mut response {
                        Ok(received) => received
                            .remove(&tp)
                            .unwrap_or_else(|| Err(missing_result(&tp.to_string()))),
                        Err(error) => Err(error.clone()),
                    };
                    results.lock().insert(tp, result);
                }
            }
        });
        join_all(requests).await;
    }

    fn cached_leader(&self, tp: &TopicPartition) -> Result<i32, Error> {
        let metadata = self.metadata();
        let Some(partition) = metadata.partition(&tp.topic, tp.partition) else {
            let unknown = Error::from_code(ErrorCode::UnknownTopicOrPartition, None);
            return Err(self.last_topic_error(&tp.topic).unwrap_or(unknown));
        };
        let unavailable = || Error::from_code(ErrorCode::LeaderNotAvailable, None);
        partition.leader.ok_or_else(unavailable)
    }
}

fn retriable_error<V>(result: &Result<V, Error>) -> Option<&Error> {
    result.as_ref().err().filter(|error| !is_final(error))
}

fn topics_with_stale_metadata<V>(results: &ResultsByPartition<V>) -> BTreeSet<String> {
    let stale = results
        .iter()
        .filter(|(_, result)| retriable_error(result).is_some_and(Error::needs_metadata_refresh));
    stale.map(|(tp, _)| tp.topic.to_string()).collect()
}
