//! Writes stored records again: to a chosen topic, or back to the source of each dead letter.
//!
//! A *dead letter* is a record whose headers name the position of a record that a share group
//! (KIP-1191) or a sink connector (KIP-298) could not process. A [`RecordReader`] reads records by
//! position, and [`Target::plan`] decides what to write for each. A preview takes the same steps
//! without the write, so it finds the records that cannot be replayed.
//!
//! **Invariant:** a replayed record has the exact key and value of the original. A dead letter
//! without a payload never becomes a tombstone. Any producer can forge a dead letter, so a replay
//! reads and writes only topics that its caller has named.

mod reader;
#[cfg(test)]
mod tests;

pub use reader::RecordReader;

use millrace_client::TopicPartition;
use millrace_client::consumer::ConsumerRecord;
use millrace_client::producer::ProducerRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

const SHARE_PREFIX: &str = "__dlq.errors.";
const CONNECT_PREFIX: &str = "__connect.errors.";

/// The longest topic name. No valid origin has a longer header.
const MAX_HEADER_BYTES: usize = 249;

/// The tolerated difference between the clocks of an original's producer and of the broker.
const MAX_CLOCK_SKEW_MS: i64 = 5000;

/// The reason why a record cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error(
        "it has no valid {SHARE_PREFIX}* or {CONNECT_PREFIX}* headers that name its source; leave \
         it out with a filter, or replay it to a named topic"
    )]
    NoOrigin,
    #[error(
        "its headers name the topic {0:?}, which is not among the given sources; add that topic if \
         you expect its dead letters here, or leave the record out with a filter"
    )]
    UnexpectedSource(Arc<str>),
    #[error(
        "it is a dead letter without a payload; replay it to its source, or leave it out with a \
         filter"
    )]
    NoPayload,
    #[error("{0} has no committed record at offset {1}; it may have been deleted")]
    Missing(TopicPartition, i64),
    #[error("offset {1} of {0} is newer than the dead letter; the topic may have been recreated")]
    Replaced(TopicPartition, i64),
    #[error("{0} did not return its records in time")]
    Timeout(TopicPartition),
    #[error("cannot read {0}: {1}")]
    Read(TopicPartition, Box<millrace_client::Error>),
    #[error(
        "it has no payload, and its original is not available ({0}); leave it out with a filter"
    )]
    Original(Box<ReplayError>),
}

/// The destination of a replay.
#[derive(Clone)]
pub enum Target {
    /// One topic. The key selects the partition, unless `keeps_partitions` is set or the record
    /// comes from the same topic.
    Topic {
        name: Arc<str>,
        keeps_partitions: bool,
    },
    /// The partition that each dead letter came from, which must belong to one of these topics.
    Source(Arc<BTreeSet<String>>),
}

/// The record to write, or the position from which to read it.
pub enum Plan {
    Write(ProducerRecord),
    ReadOriginal {
        source: TopicPartition,
        offset: i64,
        failed_at_ms: i64,
    },
}

impl Target {
    /// Decides what to write for a record. The time is proportional to the size of its headers.
    pub fn plan(&self, record: ConsumerRecord) -> Result<Plan, ReplayError> {
        match self {
            Target::Topic {
                name,
                keeps_partitions,
            } => {
                if lacks_payload(&record) {
                    return Err(ReplayError::NoPayload);
                }
                // The original producer may hash keys differently, as librdkafka does.
                let stays = *keeps_partitions || *name == record.topic;
                let partition = stays.then_some(record.partition);
                Ok(Plan::Write(copy(record, name.clone(), partition)))
            }
            Target::Source(allowed) => {
                let plan = plan_dead_letter(record).ok_or(ReplayError::NoOrigin)?;
                let topic: &str = match &plan {
                    Plan::Write(record) => &record.topic,
                    Plan::ReadOriginal { source, .. } => &source.topic,
                };
                if !allowed.contains(topic) {
                    return Err(ReplayError::UnexpectedSource(topic.into()));
                }
                Ok(plan)
            }
        }
    }
}

impl Plan {
    /// Returns the record to write. `originals` must have the permissions of the replay's caller.
    pub async fn resolve(
        self,
        originals: &mut RecordReader,
    ) -> Result<ProducerRecord, ReplayError> {
        match self {
            Plan::Write(record) => Ok(record),
            Plan::ReadOriginal {
                source,
                offset,
                failed_at_ms,
            } => {
                // The headers have no topic ID, so only the time reveals a recreated topic.
                let latest_ms = failed_at_ms.saturating_add(MAX_CLOCK_SKEW_MS);
                let found = originals.get(&source, offset).await;
                let cause = match found {
                    Ok(original) if original.timestamp_ms <= latest_ms => {
                        return Ok(copy(original, source.topic, Some(source.partition)));
                    }
                    Ok(_) => ReplayError::Replaced(source, offset),
                    Err(error) => error,
                };
                Err(ReplayError::Original(Box::new(cause)))
            }
        }
    }
}

/// The positions of the records whose writes failed. Later records may already have been sent, so
/// the user needs all of these positions to continue without duplicates.
#[derive(Default)]
pub struct Unacknowledged(BTreeMap<TopicPartition, Vec<i64>>);

impl Unacknowledged {
    pub fn add(&mut self, tp: TopicPartition, offset: i64) {
        self.0.entry(tp).or_default().push(offset);
    }
}

impl fmt::Display for Unacknowledged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut runs = Vec::new();
        for (tp, offsets) in &self.0 {
            for run in offsets.chunk_by(|left, right| left + 1 == *right) {
                runs.push(match run {
                    [first, .., last] => format!("offsets {first} to {last} of {tp}"),
                    _ => format!("offset {} of {tp}", run[0]),
                });
            }
        }
        write!(
            f,
            "every record up to there was acknowledged except {}",
            runs.join(", ")
        )
    }
}

fn latest_failure_prefix(letter: &ConsumerRecord) -> Option<&'static str> {
    // Each failure appends its headers, so the last ones describe the latest failure.
    let prefixes = letter.headers.iter().filter_map(|(name, _)| {
        [SHARE_PREFIX, CONNECT_PREFIX]
            .into_iter()
            .find(|prefix| name.starts_with(prefix.as_bytes()))
    });
    prefixes.last()
}

/// Connect always copies the record into its dead letter, but a share group only on request.
fn lacks_payload(record: &ConsumerRecord) -> bool {
    record.key.is_none()
        && record.value.is_none()
        && latest_failure_prefix(record) == Some(SHARE_PREFIX)
}

fn plan_dead_letter(mut letter: ConsumerRecord) -> Option<Plan> {
    let prefix = latest_failure_prefix(&letter)?;
    let needs_original = lacks_payload(&letter);
    let topic: String = last_header(&letter, prefix, "topic")?;
    let partition: i32 = last_header(&letter, prefix, "partition")?;
    let offset: i64 = last_header(&letter, prefix, "offset")?;

    let own_headers = letter
        .headers
        .iter()
        .filter(|(name, _)| !name.starts_with(prefix.as_bytes()))
        .collect();
    letter.headers = own_headers;

    if needs_original {
        return Some(Plan::ReadOriginal {
            source: TopicPartition::new(topic, partition),
            offset,
            failed_at_ms: letter.timestamp_ms,
        });
    }
    Some(Plan::Write(copy(letter, topic.into(), Some(partition))))
}

fn last_header<T: FromStr>(record: &ConsumerRecord, prefix: &str, suffix: &str) -> Option<T> {
    let wanted = format!("{prefix}{suffix}");
    let (_, value) = record
        .headers
        .iter()
        .filter(|(name, _)| *name == wanted)
        .last()?;
    let value = value.filter(|value| value.len() <= MAX_HEADER_BYTES)?;
    str::from_utf8(&value).ok()?.parse().ok()
}

/// The copy gets a new timestamp, because retention could delete it at once with the old one.
fn copy(record: ConsumerRecord, topic: Arc<str>, partition: Option<i32>) -> ProducerRecord {
    ProducerRecord {
        topic,
        partition,
        timestamp_ms: None,
        key: record.key,
        value: record.value,
        headers: record.headers,
    }
}
