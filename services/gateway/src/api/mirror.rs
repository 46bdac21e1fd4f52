//! The state of a mirror topic, which is a part of the console's topic page.

use crate::outage::optional;
use millrace_admin::health::drop_unreachable_leaders;
use millrace_client::health::Health;
use millrace_client::{Client, Error, Partition, Topic};
use millrace_mirror::{PartitionStatus, topic_status};
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Serialize, JsonSchema)]
pub struct MirrorDetails {
    /// The worst state of a partition: Promoted, Mirroring, Pending, Unavailable or Stopped.
    state: String,
    lag: Option<u64>,
    /// The time since a copier reported the source's end, from which the lag is computed.
    source_age_ms: Option<u64>,
    partitions: Vec<MirrorPartition>,
}

#[derive(Serialize, JsonSchema)]
struct MirrorPartition {
    id: i32,
    state: String,
    lag: Option<u64>,
    /// The number of offsets that the source deleted before they were copied.
    lost_offsets: u64,
    promoted_at: Option<i64>,
    reason: Option<String>,
}

impl From<&PartitionStatus> for MirrorPartition {
    fn from(status: &PartitionStatus) -> MirrorPartition {
        MirrorPartition {
            id: status.partition,
            state: status.state.to_string(),
            lag: status.lag(),
            lost_offsets: status.lost_offsets,
            promoted_at: status.promoted_at,
            reason: status.reason.clone(),
        }
    }
}

/// Returns `None` for an ordinary topic, on Apache Kafka, and if no leader responds in time.
pub async fn describe(kafka: &Client, health: &Health, topic: &Topic) -> Option<MirrorDetails> {
    // An unreachable leader must not delay the page.
    let mut reachable = topic.clone();
    drop_unreachable_leaders(health, &mut reachable);
    let offline: Vec<Partition> = reachable
        .partitions
        .extract_if(.., |partition| partition.leader.is_none())
        .collect();
    if reachable.partitions.is_empty() {
        return None;
    }

    let lookup = async { Ok::<_, Error>(topic_status(kafka, &reachable).await) };
    let Ok(Ok(Some(mut status))) = optional(lookup).await else {
        return None;
    };
    for partition in offline {
        let reason = "the partition has no reachable leader".to_owned();
        status
            .partitions
            .push(PartitionStatus::unavailable(partition.id, reason));
    }

    Some(MirrorDetails {
        state: status.state().to_string(),
        lag: status.lag(),
        source_age_ms: status.source_age().map(|age| age.as_millis() as u64),
        partitions: status.partitions.iter().map(Into::into).collect(),
    })
}
