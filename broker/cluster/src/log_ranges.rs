//! Asks other brokers for the start and end offsets of the partitions that they lead.
//!
//! A group's coordinator has the committed offsets, but need not have a replica of the partitions
//! that the group reads. It needs their offsets to report the group's lag. A request that disables
//! tiered storage also asks, to learn when the leaders have done so.

use crate::cluster::Cluster;
use crate::context::Context;
use crate::reconcile::HostedTopic;
use futures_util::future::join_all;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::BrokerId;
use millrace_replica::PartitionHandle;
use millrace_rpc::{Request, RpcError, kinds};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use tokio::time::Instant;

/// Keeps each message small enough for the urgent lane.
const MAX_PARTITIONS_PER_REQUEST: usize = 2_000;

/// The time for all requests to one broker.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// The offsets between which a consumer can read a partition.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct LogRange {
    pub log_start: i64,
    pub high_watermark: i64,
    /// The offset after the last record in the bucket, or 0.
    pub tiered_end: i64,
}

impl LogRange {
    pub fn of(replica: &PartitionHandle) -> LogRange {
        let positions = replica.positions();
        LogRange {
            log_start: positions.log_start.0,
            high_watermark: positions.high_watermark.0,
            tiered_end: positions.tiered_end.0,
        }
    }
}

/// Asks a broker for the ranges of those partitions among `groups` that it leads.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct LogRangesRequest {
    pub groups: Vec<RaftGroupId>,
}

impl Request for LogRangesRequest {
    const KIND: u16 = kinds::LOG_RANGES;
    type Response = Vec<(RaftGroupId, LogRange)>;
}

impl Cluster {
    /// Returns the range of this broker's replica of a partition, if it has one that is in sync.
    pub fn in_sync_log_range(&self, topic: &HostedTopic, index: i32) -> Option<LogRange> {
        let replica = topic.partition(index)?;
        let leader = self.leaders().get(replica.group())?;
        leader
            .in_sync
            .contains(&self.me())
            .then(|| LogRange::of(replica))
    }

    /// Like [`Cluster::remote_log_ranges`], but includes the partitions that this broker leads.
    pub async fn log_ranges(
        &self,
        groups: BTreeSet<RaftGroupId>,
    ) -> HashMap<RaftGroupId, LogRange> {
        let local = led_log_ranges(self.context(), groups.iter().copied().collect());
        let mut ranges = self.remote_log_ranges(groups).await;
        ranges.extend(local);
        ranges
    }

    /// Returns the ranges of partitions that other brokers lead. A partition is missing from the
    /// result if it has no leader, or if its leader does not respond in time.
    pub async fn remote_log_ranges(
        &self,
        groups: BTreeSet<RaftGroupId>,
    ) -> HashMap<RaftGroupId, LogRange> {
        let mut by_leader: BTreeMap<BrokerId, Vec<RaftGroupId>> = BTreeMap::new();
        for group in groups {
            if let Some(leader) = self.leaders().get(group) {
                by_leader.entry(leader.broker).or_default().push(group);
            }
        }
        by_leader.retain(|leader, _| *leader != self.me() && self.is_up(*leader));
        let lookups = by_leader
            .into_iter()
            .map(|(leader, groups)| self.request_log_ranges(leader, groups));
        join_all(lookups).await.into_iter().flatten().collect()
    }

    async fn request_log_ranges(
        &self,
        leader: BrokerId,
        groups: Vec<RaftGroupId>,
    ) -> Vec<(RaftGroupId, LogRange)> {
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        let mut ranges = Vec::new();
        for chunk in groups.chunks(MAX_PARTITIONS_PER_REQUEST) {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let request = LogRangesRequest {
                groups: chunk.to_vec(),
            };
            match self.peers().call(leader, &request, timeout).await {
                Ok(found) => ranges.extend(found),
                Err(RpcError::InvalidResponse) => {}
                Err(_) => break,
            }
        }
        ranges
    }
}

/// Returns the ranges of those partitions among `groups` that this broker leads.
pub(crate) fn led_log_ranges(
    context: &Context,
    groups: Vec<RaftGroupId>,
) -> Vec<(RaftGroupId, LogRange)> {
    let Some(engine) = context.engine() else {
        return Vec::new();
    };
    groups
        .into_iter()
        .filter_map(|group| engine.partition(group))
        .filter(|replica| replica.positions().is_serving_leader())
        .map(|replica| (replica.group(), LogRange::of(&replica)))
        .collect()
}
