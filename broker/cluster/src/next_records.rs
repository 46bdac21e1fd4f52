//! Asks the leaders of partitions for the timestamp of the next record from some offset on.
//!
//! A group's coordinator computes the group's lag in seconds from the answers. Each lookup reads
//! from the leader's disk, so the coordinator gives every leader a budget of bytes.

use crate::cluster::Cluster;
use crate::context::Context;
use futures_util::future::join_all;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::BrokerId;
use millrace_replica::{NextRecord, PartitionHandle};
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A leader starts no further read after this time, so that a slow disk still gives some answers.
const READ_TIME: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// An offset in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogPosition {
    pub partition: RaftGroupId,
    pub offset: i64,
}

/// A leader's answer for one position.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct FoundRecord {
    #[serde(with = "NextRecordMessage")]
    pub next: NextRecord,
    /// Measured only if the topic has `retention.bytes`.
    pub unread: Option<UnreadSize>,
}

/// The size of the records from a position up to `end_offset`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct UnreadSize {
    pub bytes: u64,
    pub end_offset: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "NextRecord")]
enum NextRecordMessage {
    Timestamp(i64),
    Provisional(i64),
    NotAfter(i64),
    NoneBelow(i64),
    Unknown,
}

/// Asks a leader for the next record from each position on.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NextRecordsRequest {
    positions: Vec<LogPosition>,
    budget_bytes: u64,
}

impl Request for NextRecordsRequest {
    const KIND: u16 = kinds::NEXT_RECORDS;
    type Response = FoundRecords;
}

pub type FoundRecords = Vec<(LogPosition, FoundRecord)>;

impl Cluster {
    /// Looks up `positions` in order, until the leaders together have read about `budget_bytes`. A
    /// position is also missing from the result if its leader does not answer.
    pub async fn next_records(&self, positions: &[LogPosition], budget_bytes: u64) -> FoundRecords {
        let mut by_leader: BTreeMap<BrokerId, Vec<LogPosition>> = BTreeMap::new();
        for position in positions {
            if let Some(leader) = self.leaders().get(position.partition) {
                by_leader.entry(leader.broker).or_default().push(*position);
            }
        }

        let lookups = by_leader.into_iter().map(|(leader, led)| {
            let request = NextRecordsRequest {
                budget_bytes: budget_bytes * led.len() as u64 / positions.len() as u64,
                positions: led,
            };
            self.request_next_records(leader, request)
        });
        join_all(lookups).await.into_iter().flatten().collect()
    }

    async fn request_next_records(
        &self,
        leader: BrokerId,
        request: NextRecordsRequest,
    ) -> FoundRecords {
        if leader == self.me() {
            let found = find_next_records(self.context(), request);
            let found = tokio::time::timeout(REQUEST_TIMEOUT, found).await;
            return found.unwrap_or_default();
        }

        let response = self.peers().call(leader, &request, REQUEST_TIMEOUT).await;
        response.unwrap_or_default()
    }
}

/// Answers for the partitions that this broker leads.
pub(crate) async fn find_next_records(
    context: &Context,
    request: NextRecordsRequest,
) -> FoundRecords {
    // A stalled disk would otherwise take one more thread with each request.
    let has_working_disk = |replica: &PartitionHandle| replica.current_write_duration() < READ_TIME;
    let replicas = Vec::from_iter(request.positions.into_iter().filter_map(|position| {
        let replica = context.engine()?.partition(position.partition)?;
        let can_answer = replica.positions().is_serving_leader() && has_working_disk(&replica);
        can_answer.then_some((position, replica))
    }));

    let read = move || {
        let started = Instant::now();
        let mut budget_bytes = request.budget_bytes;
        let mut found = Vec::new();
        for (position, replica) in replicas {
            if budget_bytes == 0 || started.elapsed() >= READ_TIME {
                break;
            }
            let from = Offset(position.offset);
            if let Ok(next) = replica.next_record(from, &mut budget_bytes) {
                let unread = unread_size(&replica, from);
                found.push((position, FoundRecord { next, unread }));
            }
        }
        found
    };
    tokio::task::spawn_blocking(read).await.unwrap_or_default()
}

fn unread_size(replica: &PartitionHandle, from: Offset) -> Option<UnreadSize> {
    replica.config().retention_bytes?;
    let end = replica.positions().high_watermark;
    Some(UnreadSize {
        bytes: replica.estimate_unread_bytes(from..end).ok()?,
        end_offset: end.0,
    })
}
