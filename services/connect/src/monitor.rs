//! Observes a connector from Kafka's side: whether the brokers and a sink's topics are available,
//! and how far a sink lags.
//!
//! Kafka's clients wait for a missing topic or an unreachable broker without returning an error, so
//! a task notices neither. The monitor has a client of its own, and runs apart from the tasks. The
//! lag therefore stays current while they are retrying, paused or failed.

use crate::connectors::PluginKind;
use crate::definition::ConnectorDefinition;
use crate::error::{Error, Result};
use crate::sink::Offsets;
use crate::task::within;
use crate::{sink, worker_config};
use millrace_client::admin::{FoundOffset, OffsetSpec};
use millrace_client::consumer::OffsetReset;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, TopicPartition, TopicSelection};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::{CancellationToken, DropGuard};

const INTERVAL: Duration = Duration::from_secs(5);
/// A problem is logged once it has lasted this long. A source that starts together with a sink
/// needs a moment to create the sink's topic.
const LOG_DELAY: Duration = Duration::from_secs(5);
/// The interval until a problem is logged.
const SHORT_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The latest findings of a monitor.
#[derive(Clone, Default)]
pub struct Observation {
    /// Why Kafka or a topic is unavailable. `None` until the first check has ended.
    pub availability: Option<Result<(), String>>,
    /// The number of offsets that a sink's group has yet to commit. `None` if it is unknown.
    lag_records: Option<u64>,
    /// When the check that has measured the lag began.
    measured_at: Option<Instant>,
}

impl Observation {
    /// Returns the lag, unless it was measured before a task ran into an outage of Kafka. A task
    /// can notice an outage several seconds before the monitor's next check has timed out.
    pub fn current_lag(&self, kafka_outage_since: Option<Instant>) -> Option<u64> {
        let measured_at = self.measured_at?;
        let is_stale = kafka_outage_since.is_some_and(|since| measured_at <= since);
        self.lag_records.filter(|_| !is_stale)
    }
}

/// The worker's handle to a connector's monitor. Dropping it stops the monitor.
pub struct Monitor {
    latest: Arc<Mutex<Observation>>,
    _stop: DropGuard,
}

impl Monitor {
    pub fn spawn(definition: Arc<ConnectorDefinition>) -> Monitor {
        let latest = Arc::<Mutex<Observation>>::default();
        let stop = CancellationToken::new();
        tokio::spawn(
            stop.clone()
                .run_until_cancelled_owned(run(definition, latest.clone())),
        );
        Monitor {
            latest,
            _stop: stop.drop_guard(),
        }
    }

    pub fn latest(&self) -> Observation {
        self.latest.lock().clone()
    }
}

async fn run(definition: Arc<ConnectorDefinition>, latest: Arc<Mutex<Observation>>) {
    let connector = &definition.name;
    let mut client = None;
    let mut available_at = Instant::now();
    let mut logged = None;
    loop {
        let Err(error) = observe(&definition, &mut client, &latest).await else {
            if logged.take().is_some() {
                tracing::info!(connector, "Kafka and the topics are available");
            }
            tokio::time::sleep(INTERVAL).await;
            available_at = Instant::now();
            continue;
        };
        let cause = definition.hide_secrets(error.to_string());
        *latest.lock() = Observation {
            availability: Some(Err(cause.clone())),
            lag_records: None,
            measured_at: None,
        };
        let is_recent = available_at.elapsed() < LOG_DELAY;
        if !is_recent && logged.as_ref() != Some(&cause) {
            tracing::warn!(connector, cause, "the connector is retrying");
            logged = Some(cause);
        }
        tokio::time::sleep(if is_recent { SHORT_INTERVAL } else { INTERVAL }).await;
    }
}

/// Checks Kafka and the topics. If they are available, publishes that together with the lag.
///
/// The lag lookup contacts the same brokers as a sink's consumer: the group's coordinator and the
/// partitions' leaders. A sink cannot consume while that lookup has an outage.
async fn observe(
    definition: &ConnectorDefinition,
    client: &mut Option<Client>,
    latest: &Mutex<Observation>,
) -> Result<()> {
    let started_at = Instant::now();
    let is_sink = matches!(definition.plugin.kind, PluginKind::Sink(_));
    let settings = if is_sink {
        &definition.consumer
    } else {
        &definition.producer
    };
    let client = match client {
        Some(client) => client,
        None => {
            let id = format!("connector-monitor-{}", definition.name);
            client.insert(worker_config::client(settings, &id)?)
        }
    };

    let partitions = within(REQUEST_TIMEOUT, "Kafka", async {
        if is_sink {
            // The broker that the monitor asks may be the only one that lacks a topic or a leader.
            let found = subscribed_partitions(client, definition).await;
            if found.is_err() {
                let error = millrace_client::Error::from_code(ErrorCode::LeaderNotAvailable, None);
                client.prepare_retry(&error);
            }
            return found;
        }
        client.refresh(TopicSelection::None, false).await?;
        Ok(Vec::new())
    })
    .await?;

    let mut lag_records = None;
    if is_sink {
        match total_lag(client, definition, &partitions).await {
            Ok(lag) => lag_records = lag,
            // If this error affects the tasks too, they fail and report it.
            Err(Error::Fatal(error)) => tracing::debug!(error, "the lag is unknown"),
            Err(outage) => return Err(outage),
        }
    }

    *latest.lock() = Observation {
        availability: Some(Ok(())),
        lag_records,
        measured_at: Some(started_at),
    };
    Ok(())
}

/// Returns the partitions of a sink's topics. Fails unless all of them exist and have a leader.
async fn subscribed_partitions(
    client: &Client,
    definition: &ConnectorDefinition,
) -> Result<Vec<TopicPartition>> {
    let mut names = definition.config.list("topics");
    let metadata = if let Some(pattern) = &definition.topic_pattern {
        let metadata = client.refresh(TopicSelection::All, false).await?;
        let excludes_internal = sink::consumer_config(definition)?.exclude_internal;
        let topics = metadata
            .topics
            .values()
            .filter(|topic| !(topic.is_internal && excludes_internal));
        names.extend(
            topics
                .filter(|topic| pattern.is_match(&topic.name))
                .map(|topic| topic.name.clone()),
        );
        if names.is_empty() {
            return Err(Error::retriable("no topic matches topics.regex"));
        }
        metadata
    } else {
        names.sort();
        names.dedup();
        let names = Vec::from_iter(names.iter().map(String::as_str));
        client.refresh(TopicSelection::Named(&names), false).await?
    };

    let mut partitions = Vec::new();
    for name in names {
        let Some(topic) = metadata.topics.get(&name) else {
            return Err(Error::Retriable(match client.last_topic_error(&name) {
                Some(error) if error.code() != Some(ErrorCode::UnknownTopicOrPartition) => {
                    format!("topic {name} is unavailable: {error}")
                }
                _ => format!("topic {name} does not exist"),
            }));
        };
        for partition in &topic.partitions {
            let id = TopicPartition::new(name.as_str(), partition.id);
            if partition.leader.is_none() {
                return Err(Error::Retriable(format!("partition {id} has no leader")));
            }
            partitions.push(id);
        }
    }
    Ok(partitions)
}

/// Returns `None` if the lag of any partition is unknown, because a partial sum would be too low.
async fn total_lag(
    client: &Client,
    definition: &ConnectorDefinition,
    partitions: &[TopicPartition],
) -> Result<Option<u64>> {
    let config = sink::consumer_config(definition)?;
    let group = definition.group();
    let coordinator = format!("Kafka's coordinator of group {group}");
    let committed = within(REQUEST_TIMEOUT, &coordinator, async {
        Ok(client.list_group_offsets(&group, Some(partitions)).await?)
    })
    .await?;
    let list_offsets = |spec| {
        let requests = Vec::from_iter(partitions.iter().map(|partition| (partition.clone(), spec)));
        within(REQUEST_TIMEOUT, "Kafka's partition leaders", async move {
            known_offsets(client.list_offsets(&requests, config.isolation).await?)
        })
    };
    let starts = list_offsets(OffsetSpec::Earliest).await?;
    // The end offsets come last, so that no commit can have passed them.
    let ends = list_offsets(OffsetSpec::Latest).await?;
    let lags = partitions.iter().map(|partition| {
        let (start, end) = (*starts.get(partition)?, *ends.get(partition)?);
        let committed = committed.get(partition).map(|committed| committed.offset);
        partition_lag(start, end, committed, config.reset)
    });
    Ok(lags.sum())
}

/// Fails if a partition has an outage, and omits the partitions that have other errors.
fn known_offsets(
    results: BTreeMap<TopicPartition, Result<FoundOffset, millrace_client::Error>>,
) -> Result<Offsets> {
    let mut offsets = Offsets::new();
    for (partition, result) in results {
        match result {
            Ok(found) => drop(offsets.insert(partition, found.offset)),
            Err(error) if error.is_retriable() => {
                let cause = format!("Kafka: partition {partition} is unavailable: {error}");
                return Err(Error::KafkaOutage(cause));
            }
            Err(error) => tracing::debug!(%partition, %error, "the lag is unknown"),
        }
    }
    Ok(offsets)
}

/// Without a valid commit, the sink's position is known only if it starts at the earliest offset.
fn partition_lag(start: i64, end: i64, committed: Option<i64>, reset: OffsetReset) -> Option<u64> {
    let position = match committed {
        Some(offset) if offset >= start => offset,
        _ if reset == OffsetReset::Earliest => start,
        _ => return None,
    };
    end.checked_sub(position)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn lag_counts_the_records_that_the_sink_will_read() {
        let lag = |committed| partition_lag(10, 30, committed, OffsetReset::Earliest);
        assert_eq!(
            [Some(25), Some(30), Some(5), None].map(lag),
            [5, 0, 20, 20].map(Some)
        );
    }

    #[test]
    fn lag_from_before_an_outage_of_kafka_is_unknown() {
        let start = Instant::now();
        let observation = Observation {
            availability: Some(Ok(())),
            lag_records: Some(7),
            measured_at: Some(start + INTERVAL),
        };
        assert_eq!(observation.current_lag(None), Some(7));
        assert_eq!(observation.current_lag(Some(start)), Some(7));
        assert_eq!(observation.current_lag(Some(start + INTERVAL * 2)), None);
    }

    #[test]
    fn only_a_retriable_error_of_a_partition_is_an_outage() {
        let lookup = |code| {
            let error = millrace_client::Error::from_code(code, None);
            known_offsets([(TopicPartition::new("a", 1), Err(error))].into())
        };
        let outage = lookup(ErrorCode::LeaderNotAvailable);
        assert_matches!(outage, Err(Error::KafkaOutage(cause)) if cause.contains("a-1"));
        let denied = lookup(ErrorCode::TopicAuthorizationFailed);
        assert!(denied.expect("no outage").is_empty());
    }

    #[test]
    fn lag_is_unknown_without_a_valid_position() {
        assert_eq!(partition_lag(0, 30, Some(31), OffsetReset::Earliest), None);
        assert_eq!(partition_lag(0, 30, None, OffsetReset::Latest), None);
    }
}
