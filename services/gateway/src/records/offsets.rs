//! Looks up the offsets of a scan's partitions, without letting one partition delay the others.
//!
//! Each leader is asked separately and under one deadline. A partition whose offsets are still
//! unknown then is *unavailable*, and the scan goes on without it.

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use futures_util::future::join_all;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::Isolation;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How long a leader may take to respond. It leaves time to answer a read within three seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a failed lookup is repeated, in case an election is about to end.
const RETRY_TIME: Duration = Duration::from_millis(500);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The time for each attempt of a request that any broker can answer. The first health check may
/// be a shared one from before the broker failed, so there is a third attempt.
const ATTEMPT_TIMEOUTS: [Duration; 3] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    LOOKUP_TIMEOUT,
];

/// The partitions to look up, each with a time if the offset at that time is needed too.
pub type OffsetRequests = BTreeMap<TopicPartition, Option<i64>>;

/// The offsets of one available partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct PartitionOffsets {
    pub first: i64,
    /// The end of the readable records. With `read_committed`, it is the last stable offset.
    pub end: i64,
    /// It is looked up before `end`, so it exceeds `end` only if a transaction is open.
    pub high_watermark: i64,
    /// The first offset at or after the requested time, even if a transaction hides it. If no
    /// record is that recent, it is the high watermark from before the lookup.
    pub at_time: Option<i64>,
}

/// Runs `request`, which uses the session's connection to any broker. If that broker is slow, a
/// health check moves the connection to a broker that responds, and the request is repeated.
pub async fn ask_any_broker<F: Future>(
    caller: &Caller,
    request: impl Fn() -> F,
) -> Result<F::Output> {
    for (attempt, time) in ATTEMPT_TIMEOUTS.into_iter().enumerate() {
        if attempt > 0 {
            caller.session.health().await;
        }
        if let Ok(response) = timeout(time, request()).await {
            return Ok(response);
        }
    }
    Err(ApiError::Unavailable(
        "no broker has returned the topic's metadata in time".into(),
    ))
}

/// Returns the offsets of the available partitions among `requests`, which are all in `topic`.
pub async fn look_up(
    caller: &Caller,
    topic: &str,
    mut requests: OffsetRequests,
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, PartitionOffsets>> {
    let started_at = Instant::now();
    let topics = [topic];
    let kafka = caller.kafka();
    let mut found = BTreeMap::new();
    loop {
        let refresh = || kafka.refresh(TopicSelection::Named(&topics), false);
        if let Ok(refreshed) = ask_any_broker(caller, refresh).await {
            unless_retriable(refreshed)?;
        }

        let metadata = kafka.metadata();
        let mut by_leader = BTreeMap::<_, OffsetRequests>::new();
        for (tp, time_ms) in &requests {
            let leader = metadata.leader(topic, tp.partition);
            by_leader
                .entry(leader)
                .or_default()
                .insert(tp.clone(), *time_ms);
        }

        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        let mut lookups = Vec::new();
        for requests in by_leader.into_values() {
            lookups.push(timeout_at(deadline, ask_leader(kafka, requests, isolation)));
        }
        for offsets in join_all(lookups).await.into_iter().flatten() {
            found.extend(offsets?);
        }

        requests.retain(|tp, _| !found.contains_key(tp));
        if requests.is_empty() || started_at.elapsed() >= RETRY_TIME {
            return Ok(found);
        }

        kafka.prepare_retry(&Error::from_code(ErrorCode::LeaderNotAvailable, None));
        sleep(RETRY_BACKOFF).await;
    }
}

/// Makes one attempt for the partitions of one leader.
async fn ask_leader(
    kafka: &Client,
    requests: OffsetRequests,
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, PartitionOffsets>> {
    let all = |spec| Vec::from_iter(requests.keys().map(|tp| (tp.clone(), spec)));
    let times = Vec::from_iter(
        (requests.iter())
            .filter_map(|(tp, time_ms)| Some((tp.clone(), OffsetSpec::Timestamp((*time_ms)?)))),
    );
    // The end offset is the fallback if no record is recent enough. It is requested first, so that
    // it cannot lie beyond a record that arrives after the lookup by time.
    let latest = times.iter().map(|(tp, _)| (tp.clone(), OffsetSpec::Latest));
    let earlier_ends = list(kafka, latest.collect(), Isolation::ReadUncommitted).await?;
    let at_times = list(kafka, times, Isolation::ReadUncommitted).await?;
    let (firsts, high_watermarks) = tokio::try_join!(
        list(kafka, all(OffsetSpec::Earliest), isolation),
        list(kafka, all(OffsetSpec::Latest), Isolation::ReadUncommitted),
    )?;
    let ends = list(kafka, all(OffsetSpec::Latest), isolation).await?;
    let complete = requests.into_iter().filter_map(|(tp, time_ms)| {
        let offsets = PartitionOffsets {
            first: *firsts.get(&tp)?,
            end: *ends.get(&tp)?,
            high_watermark: *high_watermarks.get(&tp)?,
            at_time: match time_ms {
                Some(_) if *at_times.get(&tp)? < 0 => Some(*earlier_ends.get(&tp)?),
                Some(_) => Some(*at_times.get(&tp)?),
                None => None,
            },
        };
        Some((tp, offsets))
    });
    Ok(complete.collect())
}

async fn list(
    kafka: &Client,
    requests: Vec<(TopicPartition, OffsetSpec)>,
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let mut offsets = BTreeMap::new();
    for (tp, found) in kafka.list_offsets_once(&requests, isolation).await? {
        if let Some(found) = unless_retriable(found)? {
            offsets.insert(tp, found.offset);
        }
    }
    Ok(offsets)
}

/// An error that may pass means that a partition is unavailable. Any other fails the scan.
fn unless_retriable<T>(result: Result<T, Error>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_retriable() => Ok(None),
        result => Ok(Some(result?)),
    }
}
