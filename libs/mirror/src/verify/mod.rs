//! Compares the topics of the source with their copies, while both clusters may be in use.
//!
//! The compared range of a partition starts at the higher log start offset. It ends with the
//! copy, or where the mirror was promoted. In that range, an ordinary partition must have the same
//! records on both sides. A compacted partition must agree on the records that both sides still
//! have, and on each key's latest committed value. Above an open transaction, only the records are
//! compared, because it is not known yet which of them are committed.

mod audit;
mod compare;
mod reader;

pub(crate) use audit::{Audit, audit};
pub use compare::Difference;

use crate::back::{Depth, first_foreign_offset};
use crate::settings::{self, Settings};
use crate::{Error, PartitionStatus, Selection, State, topic_status};
use compare::Comparator;
use futures_util::{StreamExt as _, stream};
use millrace_client::consumer::Isolation::{self, ReadCommitted, ReadUncommitted};
use millrace_client::{Client, Topic, TopicPartition};
use reader::Log;
use std::collections::BTreeMap;
use std::ops::Range;

const CONCURRENT_PARTITIONS: usize = 4;

/// The result for one partition.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    pub range: Range<i64>,
    /// The number of records that were equal on both sides, except aborted ones.
    pub records: u64,
    /// The number of the source's offsets that the target has not received.
    pub not_copied: i64,
    /// The number of the source's oldest offsets that the target does not retain.
    pub not_retained: i64,
    pub difference: Option<Difference>,
}

pub type Comparisons = BTreeMap<TopicPartition, Result<Comparison, Error>>;

/// Compares each partition of the source's selected topics.
pub async fn verify(
    source: &Client,
    target: &Client,
    topics: &Selection,
) -> Result<Comparisons, Error> {
    let mut originals = source.list_topics().await.map_err(Error::Source)?;
    originals.retain(|topic| topics.matches_topic(topic));
    let copies = target.list_topics().await.map_err(Error::Target)?;
    let names = Vec::from_iter(originals.iter().map(|topic| topic.name.clone()));
    let all_settings = settings::read(source, names).await.map_err(Error::Source)?;

    let mut comparisons = Comparisons::new();
    for original in &originals {
        original.check().map_err(Error::Source)?;
        let copy = copies.iter().find(|copy| copy.name == original.name);
        let statuses = &mirror_statuses(target, copy).await?;
        let source_settings = &all_settings[&original.name]
            .clone()
            .map_err(Error::Source)?;

        let pending = original.partitions.iter().map(|partition| async move {
            let id = partition.id;
            let partition = TopicPartition::new(original.name.as_str(), id);
            let exists = copy.is_some_and(|copy| (id as usize) < copy.partitions.len());
            let result = if exists {
                let logs = LogPair::new(source, target, &partition, source_settings);
                logs.compare(statuses.get(&id)).await
            } else {
                Ok(Comparison {
                    difference: Some(Difference::MissingPartition),
                    ..Comparison::default()
                })
            };
            (partition, result)
        });
        let results = stream::iter(pending).buffer_unordered(CONCURRENT_PARTITIONS);
        comparisons.extend(results.collect::<Vec<_>>().await);
    }
    Ok(comparisons)
}

/// Returns the status of each partition, or none if the topic has never been a mirror.
async fn mirror_statuses(
    target: &Client,
    copy: Option<&Topic>,
) -> Result<BTreeMap<i32, PartitionStatus>, Error> {
    let Some(copy) = copy else {
        return Ok(BTreeMap::new());
    };
    let topic = topic_status(target, copy).await?;

    let mut statuses = BTreeMap::new();
    for status in topic.into_iter().flat_map(|topic| topic.partitions) {
        if status.state == State::Unavailable {
            return Err(Error::Refused(format!(
                "partition {}-{} is unavailable on the target",
                copy.name, status.partition
            )));
        }
        statuses.insert(status.partition, status);
    }
    Ok(statuses)
}

/// One partition on both clusters.
struct LogPair<'a> {
    source: Log<'a>,
    target: Log<'a>,
    is_compacted: bool,
    /// Whether the source is a mirror, as it is after `reverse`. It then follows the target beyond
    /// the promotion.
    is_reversed: bool,
}

impl<'a> LogPair<'a> {
    fn new(
        source: &'a Client,
        target: &'a Client,
        partition: &'a TopicPartition,
        source_settings: &Settings,
    ) -> LogPair<'a> {
        LogPair {
            source: Log {
                client: source,
                partition,
                to_error: Error::Source,
            },
            target: Log {
                client: target,
                partition,
                to_error: Error::Target,
            },
            is_compacted: settings::is_compacted(source_settings),
            is_reversed: settings::is_mirror(source_settings),
        }
    }

    async fn compare(&self, status: Option<&PartitionStatus>) -> Result<Comparison, Error> {
        // A partition that was added after the promotion has only the target's own records.
        let is_promoted = status.is_some_and(|status| status.state == State::Promoted);
        let promoted_at = status
            .and_then(|status| status.promoted_at)
            .or((is_promoted && !self.is_reversed).then_some(0));

        // The target is asked first, so that a running copier cannot make it seem to be ahead.
        let copied_end = match promoted_at {
            Some(offset) => offset,
            None => self.target.end(ReadUncommitted).await?,
        };
        let source_end = self.source.end(ReadUncommitted).await?;

        let target_start = self.target.start().await?;
        let source_start = self.source.start().await?;
        let range = source_start.max(target_start).min(copied_end)..copied_end;
        let mut stable_end = copied_end;
        for log in [self.source, self.target] {
            stable_end = stable_end.min(log.end(ReadCommitted).await?);
        }
        let stable_end = stable_end.max(range.start);

        let mut comparator = Comparator::new(self.is_compacted);
        let mut difference = if copied_end > source_end {
            Some(Difference::BeyondSource(source_end))
        } else {
            let stable = range.start..stable_end;
            self.find_difference(&stable, &mut comparator).await?
        };
        if difference.is_none() {
            let unstable = stable_end..range.end;
            difference = self
                .scan(&unstable, ReadUncommitted, &mut comparator)
                .await?;
        }

        // Lag is no difference, but only a partition that follows the source can catch up.
        let follows = status.is_some_and(|status| status.state == State::Mirroring);
        let mut first_missing = (source_end > copied_end).then_some(copied_end);
        if first_missing.is_some() && is_promoted && !self.is_reversed {
            let (kafka, partition) = (self.source.client, self.source.partition);
            first_missing =
                first_foreign_offset(kafka, self.target.client, partition, copied_end, Depth::All)
                    .await?;
        }
        if !follows && !self.is_reversed {
            difference = difference.or(first_missing.map(Difference::NotFollowed));
        }
        Ok(Comparison {
            range,
            not_retained: (target_start.min(source_end) - source_start).max(0),
            records: comparator.records,
            not_copied: first_missing.map_or(0, |offset| (source_end - offset).max(0)),
            difference,
        })
    }

    async fn find_difference(
        &self,
        range: &Range<i64>,
        comparator: &mut Comparator,
    ) -> Result<Option<Difference>, Error> {
        if let Some(difference) = self.scan(range, ReadCommitted, comparator).await? {
            return Ok(Some(difference));
        }

        // Offsets without a committed record may hold aborted ones, unless compaction removes them.
        if !self.is_compacted && comparator.records < range.end.abs_diff(range.start) {
            let mut with_aborted = Comparator::new(false);
            return self.scan(range, ReadUncommitted, &mut with_aborted).await;
        }

        // A record above the range lets its side remove the key's value from the range.
        if comparator.differing_key().is_some() {
            for log in [self.source, self.target] {
                let above = range.end..log.end(ReadCommitted).await?;
                let mut reader = log.read(above, ReadCommitted);
                while let Some(offset) = reader.next_offset().await?
                    && let Some(record) = reader.take_at(offset)
                {
                    comparator.exclude_key_of(&record);
                }
            }
        }
        Ok(comparator.differing_key())
    }

    /// Passes the records of both sides to the comparator, until the first difference.
    async fn scan(
        &self,
        range: &Range<i64>,
        isolation: Isolation,
        comparator: &mut Comparator,
    ) -> Result<Option<Difference>, Error> {
        let mut source = self.source.read(range.clone(), isolation);
        let mut target = self.target.read(range.clone(), isolation);
        loop {
            let offsets = [source.next_offset().await?, target.next_offset().await?];
            let Some(offset) = offsets.into_iter().flatten().min() else {
                return Ok(None);
            };

            let original = source.take_at(offset);
            let copy = target.take_at(offset);
            if let Err(difference) = comparator.compare(original.as_ref(), copy.as_ref()) {
                return Ok(Some(difference));
            }
        }
    }
}
