//! Finds offsets in partitions, to reset a group's position or to start reading.

use millrace_client::admin::{CommittedOffset, OffsetSpec};
use millrace_client::consumer::Isolation;
use millrace_client::{Client, Error, TopicPartition};
use std::collections::BTreeMap;

pub type Offsets = BTreeMap<TopicPartition, i64>;

/// A place in a partition, as a person names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    Start,
    End,
    Offset(i64),
    /// This many offsets before the end.
    BeforeEnd(i64),
    /// The first record at or after this Unix time in milliseconds, or the end if there is none.
    Time(i64),
}

/// Looks up the same kind of offset in each partition. Fails unless every lookup succeeds.
pub async fn list_all(
    kafka: &Client,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    isolation: Isolation,
) -> Result<Offsets, Error> {
    let requests = partitions.iter().map(|tp| (tp.clone(), spec));
    list_each(kafka, requests.collect(), isolation).await
}

async fn list_each(
    kafka: &Client,
    requests: Vec<(TopicPartition, OffsetSpec)>,
    isolation: Isolation,
) -> Result<Offsets, Error> {
    if requests.is_empty() {
        return Ok(Offsets::new());
    }
    let found = kafka.list_offsets(&requests, isolation).await?.into_iter();
    found.map(|(tp, found)| Ok((tp, found?.offset))).collect()
}

/// The result of a lookup by time.
pub struct OffsetsAtTimes {
    /// The first offset at or after each partition's time, or else the partition's end offset.
    pub offsets: Offsets,
    /// The partitions that have no record at or after their time.
    pub at_end: Vec<TopicPartition>,
}

/// Looks up a Unix time in milliseconds in each partition. Fails unless every lookup succeeds.
pub async fn at_times(
    kafka: &Client,
    times_ms: BTreeMap<TopicPartition, i64>,
    isolation: Isolation,
) -> Result<OffsetsAtTimes, Error> {
    // The end offset is the fallback if no record is recent enough. It is requested first, so that
    // it cannot lie beyond a record that arrives between the two lookups.
    let partitions = Vec::from_iter(times_ms.keys().cloned());
    let mut offsets = list_all(kafka, &partitions, OffsetSpec::Latest, isolation).await?;
    // The protocol gives negative times other meanings.
    let requests = times_ms
        .into_iter()
        .map(|(tp, time_ms)| (tp, OffsetSpec::Timestamp(time_ms.max(0))));
    let mut at_end = Vec::new();
    for (tp, offset) in list_each(kafka, requests.collect(), isolation).await? {
        if offset >= 0 {
            offsets.insert(tp, offset);
        } else {
            at_end.push(tp);
        }
    }
    Ok(OffsetsAtTimes { offsets, at_end })
}

/// Returns the offset of `position` in each partition, between its start and end offsets.
pub async fn resolve(
    kafka: &Client,
    partitions: &[TopicPartition],
    position: Position,
    isolation: Isolation,
) -> Result<Offsets, Error> {
    let list = |spec| list_all(kafka, partitions, spec, isolation);
    let requested = match position {
        Position::Start => return list(OffsetSpec::Earliest).await,
        Position::End => return list(OffsetSpec::Latest).await,
        Position::Time(time_ms) => {
            let times = partitions.iter().map(|tp| (tp.clone(), time_ms));
            return Ok(at_times(kafka, times.collect(), isolation).await?.offsets);
        }
        Position::Offset(offset) => partitions.iter().map(|tp| (tp.clone(), offset)).collect(),
        Position::BeforeEnd(count) => list(OffsetSpec::Latest)
            .await?
            .into_iter()
            .map(|(tp, end)| (tp, end.saturating_sub(count)))
            .collect(),
    };
    clamp(kafka, requested, isolation).await
}

/// Adds `count` to the committed offsets of `partitions`, within the range of each partition. A
/// partition without a committed offset is left out.
pub async fn shift(
    kafka: &Client,
    partitions: &[TopicPartition],
    committed: &BTreeMap<TopicPartition, CommittedOffset>,
    count: i64,
) -> Result<Offsets, Error> {
    let shifted = partitions
        .iter()
        .filter_map(|tp| Some((tp.clone(), committed.get(tp)?.offset.saturating_add(count))));
    clamp(kafka, shifted.collect(), Isolation::ReadUncommitted).await
}

/// Moves each offset into the range between its partition's start and end offsets.
pub async fn clamp(
    kafka: &Client,
    mut offsets: Offsets,
    isolation: Isolation,
) -> Result<Offsets, Error> {
    let partitions = Vec::from_iter(offsets.keys().cloned());
    let starts = list_all(kafka, &partitions, OffsetSpec::Earliest, isolation).await?;
    let ends = list_all(kafka, &partitions, OffsetSpec::Latest, isolation).await?;
    for (tp, offset) in &mut offsets {
        if let Some((&start, &end)) = starts.get(tp).zip(ends.get(tp)) {
            *offset = (*offset).max(start).min(end);
        }
    }
    Ok(offsets)
}

/// Sets the offsets of a group. The coordinator rejects them if the group has members. After an
/// error, some of the offsets may have changed.
pub async fn commit(kafka: &Client, group: &str, offsets: &Offsets) -> Result<(), Error> {
    let committed = offsets
        .iter()
        .map(|(tp, &offset)| (tp.clone(), CommittedOffset::at(offset)));
    let committed = BTreeMap::from_iter(committed);
    let results = kafka.reset_group_offsets(group, &committed).await?;
    results.into_values().collect()
}
