//! The routes that seek a consumer instance, and that commit and list its group's offsets.
//!
//! A seek names the next record to read, by its offset or its time. All targets are looked up
//! before the first position changes, so a seek that fails changes nothing. A commit names the last
//! processed record.

use super::handlers::{PartitionName, Partitions};
use super::routing::InstanceRequest;
use crate::error::{ApiError, Result};
use crate::http::{Name, NoContent, Query};
use crate::records::{list_all_offsets, parse_time_ms};
use crate::v2::V2;
use millrace_client::TopicPartition;
use millrace_client::admin::{CommittedOffset, OffsetSpec};
use millrace_client::consumer::Isolation;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The new positions of some assigned partitions. Each partition may occur only once.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SeekRequest {
    offsets: Option<Vec<PartitionOffset>>,
    timestamps: Option<Vec<PartitionTimestamp>>,
}

/// The last processed record of some partitions.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommitRequest {
    /// An empty list commits nothing. A request without a body commits all fetched records.
    #[schemars(required)]
    offsets: Option<Vec<PartitionOffset>>,
}

#[derive(Deserialize, JsonSchema)]
pub struct CommitQuery {
    /// Allows a response before the commit has finished. The gateway waits for it in any case.
    #[serde(rename = "async")]
    _is_async: Option<String>,
}

/// The partitions whose committed offsets are requested.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OffsetLookup {
    /// The default is all partitions, because many clients cannot send a body with GET.
    partitions: Option<Vec<PartitionName>>,
}

/// The group's committed offsets, each of which is the next record to read.
#[derive(Serialize, JsonSchema)]
pub struct Offsets {
    offsets: Vec<PartitionOffset>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PartitionOffset {
    topic: Name,
    partition: i32,
    offset: i64,
    /// Only a commit stores this text.
    metadata: Option<Name>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PartitionTimestamp {
    topic: Name,
    partition: i32,
    /// In RFC 3339 format. Selects the first record at or after this time, or else the end.
    #[schemars(extend("format" = "date-time"))]
    timestamp: String,
    /// Must be empty.
    metadata: Option<Name>,
}

impl PartitionOffset {
    /// Validates the entry at `index` of a request's offsets, and returns its partition.
    fn checked_partition(&self, index: usize) -> Result<TopicPartition> {
        if !(0..i64::MAX).contains(&self.offset) {
            let field = format!("offsets[{index}].offset");
            return Err(ApiError::invalid(field, "out of range"));
        }
        Ok(TopicPartition::new(&*self.topic.0, self.partition))
    }
}

/// The validated targets of a seek.
#[derive(Default)]
struct SeekTargets {
    offsets: Vec<(TopicPartition, i64)>,
    times_ms: BTreeMap<TopicPartition, i64>,
    partitions: BTreeSet<TopicPartition>,
}

impl SeekTargets {
    fn new(request: &SeekRequest) -> Result<SeekTargets> {
        let mut targets = SeekTargets::default();
        for (index, entry) in request.offsets.iter().flatten().enumerate() {
            let partition = entry.checked_partition(index)?;
            targets.add(&format!("offsets[{index}]"), &partition, &entry.metadata)?;
            targets.offsets.push((partition, entry.offset));
        }
        for (index, entry) in request.timestamps.iter().flatten().enumerate() {
            let field = format!("timestamps[{index}]");
            let partition = TopicPartition::new(&*entry.topic.0, entry.partition);
            targets.add(&field, &partition, &entry.metadata)?;
            let time_ms = parse_time_ms(&format!("{field}.timestamp"), &entry.timestamp)?;
            targets.times_ms.insert(partition, time_ms);
        }
        Ok(targets)
    }

    fn add(&mut self, field: &str, tp: &TopicPartition, metadata: &Option<Name>) -> Result<()> {
        if metadata.as_ref().is_some_and(|text| !text.0.is_empty()) {
            let problem = "a seek stores no metadata; send it with a commit";
            return Err(ApiError::invalid(format!("{field}.metadata"), problem));
        }
        if !self.partitions.insert(tp.clone()) {
            let problem = format!("the request already has a position for {tp}");
            return Err(ApiError::invalid(field, problem));
        }
        Ok(())
    }
}

pub async fn seek(mut request: InstanceRequest<SeekRequest>) -> Result<NoContent> {
    let mut targets = SeekTargets::new(&request.body)?;
    let partitions = Vec::from_iter(targets.partitions);
    request.instance.check_assigned(&partitions)?;
    // With `read_committed`, the broker would not find a record behind an open transaction.
    let kafka = request.caller.kafka();
    let isolation = Isolation::ReadUncommitted;
    let found = millrace_admin::offsets::at_times(kafka, targets.times_ms, isolation).await?;
    targets.offsets.extend(found.offsets);
    for (partition, offset) in targets.offsets {
        request.instance.seek(&partition, offset);
    }
    Ok(NoContent)
}

pub async fn seek_to_beginning(request: InstanceRequest<Partitions>) -> Result<NoContent> {
    seek_to(request, OffsetSpec::Earliest).await
}

pub async fn seek_to_end(request: InstanceRequest<Partitions>) -> Result<NoContent> {
    seek_to(request, OffsetSpec::Latest).await
}

/// An empty list selects all assigned partitions, as in Kafka's consumer.
async fn seek_to(mut request: InstanceRequest<Partitions>, spec: OffsetSpec) -> Result<NoContent> {
    let mut partitions = request.body.list();
    request.instance.check_assigned(&partitions)?;
    if partitions.is_empty() {
        partitions.extend(request.instance.assignment());
    }
    let isolation = request.instance.isolation();
    let offsets = list_all_offsets(request.caller.kafka(), &partitions, spec, isolation).await?;
    for (partition, offset) in offsets {
        request.instance.seek(&partition, offset);
    }
    Ok(NoContent)
}

/// A request names the last processed record, so the committed offset is one higher. The response
/// is always an empty list, as in Confluent's API.
pub async fn commit(
    _: Query<CommitQuery>,
    mut request: InstanceRequest<CommitRequest>,
) -> Result<V2<Vec<PartitionOffset>>> {
    let Some(entries) = request.body.offsets else {
        // Serializers turn an empty list into null or omit it, which must not commit everything.
        if request.has_body {
            let problem = "expected a list; to commit all fetched records, send no body";
            return Err(ApiError::invalid("offsets", problem));
        }
        request.instance.commit_delivered().await?;
        return Ok(V2(Vec::new()));
    };
    let mut offsets = BTreeMap::new();
    for (index, processed) in entries.into_iter().enumerate() {
        let partition = processed.checked_partition(index)?;
        let mut next = CommittedOffset::at(processed.offset + 1);
        next.metadata = processed.metadata.map(|text| text.0).unwrap_or_default();
        offsets.insert(partition, next);
    }
    request.instance.commit(&offsets).await?;
    Ok(V2(Vec::new()))
}

pub async fn get_offsets(request: InstanceRequest<OffsetLookup>) -> Result<V2<Offsets>> {
    let names = request.body.partitions.as_ref();
    let partitions = names.map(|names| Vec::from_iter(names.iter().map(TopicPartition::from)));
    let kafka = request.caller.kafka();
    let group = &request.instance.group.group;
    let committed = match partitions.as_deref() {
        Some([]) => BTreeMap::new(),
        partitions => kafka.list_group_offsets(group, partitions).await?,
    };
    let offsets = committed
        .into_iter()
        .map(|(tp, committed)| PartitionOffset {
            topic: Name(tp.topic.to_string()),
            partition: tp.partition,
            offset: committed.offset,
            metadata: Some(Name(committed.metadata)),
        });
    Ok(V2(Offsets {
        offsets: offsets.collect(),
    }))
}
