//! Compares the topics of the source with their copies, while both clusters may be in use.
//!
//! The compared range of a partition starts at the higher log start offset. It ends at the lower
//! last stable offset, or where the mirror was promoted. In that range, an ordinary partition must
//! have the same records on both sides. A compacted partition must agree on the records that both
//! sides still have, and on each key's latest committed value.

mod compare;
mod reader;

pub use compare::Difference;

use crate::settings::{self, Settings};
use crate::{Error, Selection, State, topic_status};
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
    /// The number of committed records that were equal on both sides.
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
        let promotions = &promotion_offsets(target, copy).await?;
        let source_settings = &all_settings[&original.name]
            .clone()
            .map_err(Error::Source)?;

        let pending = original.partitions.iter().map(|partition| async move {
            let id = partition.id;
            let partition = TopicPartition::new(original.name.as_str(), id);
            let exists = copy.is_some_and(|copy| (id as usize) < copy.partitions.len());
            let result = if exists {
                let logs = LogPair::new(source, target, &partition, source_settings);
                logs.compare(promotions.get(&id).copied()).await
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

/// Returns the offset from which each promoted partition has records of its own.
async fn promotion_offsets(
    target: &Client,
    copy: Option<&Topic>,
) -> Result<BTreeMap<i32, i64>, Error> {
    let Some(copy) = copy else {
        return Ok(BTreeMap::new());
    };
    let topic = topic_status(target, copy).await?;

    let mut offsets = BTreeMap::new();
    for status in topic.iter().flat_map(|topic| &topic.partitions) {
        match (status.state, status.promoted_at) {
            (State::Promoted, Some(offset)) => {
                offsets.insert(status.partition, offset);
            }
            (State::Unavailable, _) => {
                return Err(Error::Refused(format!(
                    "partition {}-{} is unavailable on the target",
                    copy.name, status.partition
                )));
            }
            _ => {}
        }
    }
    Ok(offsets)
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

    async fn compare(&self, promoted_at: Option<i64>) -> Result<Comparison, Error> {
        // The target is asked first, so that a running copier cannot make it seem to be ahead.
        let copied_end = match promoted_at {
            Some(offset) => offset,
            None => self.target.end(ReadUncommitted).await?,
        };
        let source_end = self.source.end(ReadUncommitted).await?;

        let target_start = self.target.start().await?;
        let source_start = self.source.start().await?;
        let mut range = source_start.max(target_start)..copied_end;
        for log in [self.source, self.target] {
            range.end = range.end.min(log.end(ReadCommitted).await?);
        }
        range.start = range.start.min(range.end);

        let mut comparator = Comparator::new(self.is_compacted);
        let mut difference = if copied_end > source_end {
            Some(Difference::BeyondSource(source_end))
        } else {
            self.find_difference(&range, &mut comparator).await?
        };

        // No copier will bring the records that the source has beyond a promotion.
        if promoted_at.is_some() && source_end > copied_end && !self.is_reversed {
            difference.get_or_insert(Difference::BeyondPromotion(copied_end));
        }
        Ok(Comparison {
            range,
            not_retained: (target_start.min(source_end) - source_start).max(0),
            records: comparator.records,
            not_copied: (source_end - copied_end).max(0),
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
