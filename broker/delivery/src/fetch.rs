//! The long poll of a ShareFetch request: it waits for available records, and acquires them.

use super::plan::{AcquiredBatches, OpenPartition, PlannedRead, ResponseBudget, plan_reads};
use super::read::{BatchReader, MAX_READ_BYTES};
use super::session::ShareSession;
use super::{PartitionId, deliveries};
use crate::{ShareRequest, ShareService};
use futures_util::FutureExt as _;
use futures_util::future::select_all;
use millrace_common::ids::Offset;
use millrace_config::{ShareGroupConfig, ShareOffsetReset};
use millrace_limits::MEDIUM_CLASS_BYTES;
use millrace_partition::FetchIsolation;
use millrace_process::clock;
use millrace_serving::ApiError;
use millrace_serving::topics::{LocalReplica, batch_bytes_at};
use millrace_share::AcquireLimits;
use millrace_wire::ErrorCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// How often a fetch looks again while it waits for a download, for memory or for `min_bytes`.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a fetch waits for a new group's first offset to be found and committed.
const FIRST_OFFSET_TIMEOUT: Duration = Duration::from_secs(10);

/// A fetch in progress.
pub struct ShareFetch<'a> {
    pub service: &'a Arc<ShareService>,
    pub request: &'a dyn ShareRequest,
    pub session: &'a ShareSession,
    pub min_bytes: u64,
    pub max_bytes: u64,
    pub limits: AcquireLimits,
    pub received_at: Instant,
    pub deadline: Instant,
}

/// The partitions that have records or an error.
pub type FetchResults = Vec<(PartitionId, Result<AcquiredBatches, ApiError>)>;

impl ShareFetch<'_> {
    pub async fn run(&self, ids: &[PartitionId]) -> FetchResults {
        let group = &self.session.key.group;

        // Every round authorizes again, so a revoked ACL also applies to a fetch that is waiting.
        while !self.session.ended.is_cancelled() && self.request.may_fetch(group) {
            let config = self.service.group_config(group);
            let mut results = FetchResults::new();
            let mut partitions = Vec::new();
            for &id in ids {
                match self.open(id, &config).await {
                    Ok(partition) => partitions.push(partition),
                    Err(error) => results.push((id, Err(error))),
                }
            }
            self.wait_for_first_offsets(&partitions).await;
            if partitions.is_empty() || self.limits.max_records <= 0 {
                return results;
            }

            let is_due = Instant::now() >= self.deadline;
            let reads = plan_reads(&partitions);
            let bytes: u64 = reads.iter().map(|read| read.estimated_bytes).sum();
            if bytes > 0 && (is_due || bytes >= self.min_bytes.min(MAX_READ_BYTES)) {
                self.acquire_all(&reads, bytes, &mut results).await;
            }
            if is_due || results.iter().any(|(_, result)| ends_wait(result)) {
                return results;
            }
            self.wait(&partitions, &reads).await;
        }
        FetchResults::new()
    }

    async fn open(
        &self,
        id: PartitionId,
        config: &ShareGroupConfig,
    ) -> Result<OpenPartition, ApiError> {
        let group = &self.session.key.group;
        let replica = deliveries::readable_leader(self.service, self.request, id)?;

        let stored = replica.handle.view().share_state(group);
        let first_offset = if stored.is_some_and(|stored| stored.start().is_none()) {
            Some(
                self.first_offset(&replica, config.auto_offset_reset)
                    .await?,
            )
        } else {
            None
        };
        let delivery = deliveries::open(
            self.service,
            self.request.memory_holder(),
            group,
            id,
            &replica.handle,
            first_offset,
        )?;
        delivery.refresh(config);

        let isolation = if config.is_read_committed {
            FetchIsolation::LastStable
        } else {
            FetchIsolation::HighWatermark
        };
        Ok(OpenPartition {
            replica,
            delivery,
            isolation,
            is_new: first_offset.is_some(),
        })
    }

    async fn first_offset(
        &self,
        replica: &LocalReplica,
        reset: ShareOffsetReset,
    ) -> Result<Offset, ApiError> {
        let age_ms = match reset {
            ShareOffsetReset::Earliest => return Ok(replica.positions.log_start),
            ShareOffsetReset::Latest => return Ok(replica.positions.high_watermark),
            ShareOffsetReset::ByDuration { ms } => ms,
        };

        let deadline = self.received_at + FIRST_OFFSET_TIMEOUT;
        let timestamp_ms = clock::now_ms().saturating_sub(age_ms).max(0);
        let search = self
            .request
            .offset_for_timestamp(&replica.handle, timestamp_ms, deadline);
        match search.await {
            Ok(Some(offset)) => Ok(offset),
            Ok(None) => Ok(replica.positions.high_watermark),
            // The Java client retries this code, but throws on REQUEST_TIMED_OUT.
            Err(error) => Err(ApiError::new(ErrorCode::OffsetNotAvailable, error.message)),
        }
    }

    /// Ensures that a group at `latest` gets every record produced after its first response.
    async fn wait_for_first_offsets(&self, partitions: &[OpenPartition]) {
        let deadline = self.received_at + FIRST_OFFSET_TIMEOUT;
        for partition in partitions {
            if partition.is_new {
                let _ = timeout_at(deadline, partition.delivery.wait_committed(1)).await;
            }
        }
    }

    async fn acquire_all(
        &self,
        reads: &[PlannedRead<'_>],
        estimated_bytes: u64,
        results: &mut FetchResults,
    ) {
        // Reserve memory for all partitions at once. Two requests that each hold some and wait for
        // more would deadlock.
        let reserved = reads
            .iter()
            .map(|read| batch_bytes_at(&read.partition.replica, read.from))
            .fold(estimated_bytes.min(MEDIUM_CLASS_BYTES as u64), u64::max);
        self.request.reserve_records(reserved as usize).await;

        let mut budget = ResponseBudget {
            bytes: reserved.min(self.max_bytes),
            limits: self.limits,
            is_empty: true,
        };
        let mut response_bytes = 0;
        for read in reads {
            let OpenPartition {
                replica, delivery, ..
            } = read.partition;

            // Only the first batch of a response may exceed the budget, so a partition has not had
            // its turn until it has come first.
            if budget.is_empty {
                self.session.note_served(delivery.id);
            }

            let Some(result) = self.acquire(read, &budget).await.transpose() else {
                continue;
            };
            if let Ok(acquired) = &result {
                budget.spend(acquired);
                response_bytes += acquired.records.len();
                replica.topic.counters.fetched(acquired.records.len());
                replica.handle.count_fetched(acquired.records.len());
            }

            let is_suspect = result.as_ref().is_ok_and(|acquired| acquired.is_suspect);
            results.push((delivery.id, result));
            if is_suspect || budget.limits.max_records <= 0 || budget.bytes == 0 {
                break;
            }
        }

        if budget.is_empty {
            self.request.release_records();
        } else {
            self.request.shrink_records(response_bytes);
        }
    }

    async fn acquire(
        &self,
        read: &PlannedRead<'_>,
        budget: &ResponseBudget,
    ) -> Result<Option<AcquiredBatches>, ApiError> {
        let delivery = &read.partition.delivery;
        let reader = BatchReader {
            service: self.service,
            holder: self.request.memory_holder(),
            handle: &delivery.handle,
            isolation: read.partition.isolation,
            max_bytes: read.estimated_bytes,
        };

        // Other members may take the planned records while this one waits for its turn.
        let mut buffer = delivery.buffer.lock().await;
        buffer.confirm_leadership(&delivery.handle).await?;
        let Some(from) = delivery.available_offset(reader.isolation) else {
            return Ok(None);
        };
        let Some(batches) = buffer.read(reader, from, budget.limits.max_records).await? else {
            return Ok(None);
        };

        let fitting = batches.fitting(from, budget.bytes, budget.is_empty);
        let mut is_suspect = false;
        let ranges = delivery.update(|state, now_ms| {
            is_suspect = state.machine.is_next_record_suspect();
            if (is_suspect && !budget.is_empty)
                || self.session.ended.is_cancelled()
                || !delivery.is_current()
                || !state.make_room(from, 1)
            {
                return Vec::new();
            }
            if batches.records.is_empty() {
                state.machine.skip_missing(batches.offsets.clone());
            }
            state.machine.acquire(
                &self.session.lock_owner,
                from,
                fitting,
                budget.limits,
                now_ms,
            )
        });
        drop(buffer);

        let Some(ranges) = ranges.filter(|ranges| !ranges.is_empty()) else {
            return Ok(None);
        };
        let records = batches.select(&ranges);
        Ok(Some(AcquiredBatches {
            ranges,
            records,
            is_suspect,
        }))
    }

    /// Waits until another round is worthwhile, after one in which `reads` acquired nothing.
    async fn wait(&self, partitions: &[OpenPartition], reads: &[PlannedRead<'_>]) {
        let is_stalled = reads
            .iter()
            .any(|read| read.partition.available_offset() == Some(read.from));
        let mut waits = vec![self.session.ended.cancelled().boxed()];
        if is_stalled {
            waits.push(sleep(POLL_INTERVAL).boxed());
        } else {
            for partition in partitions {
                waits.push(
                    partition
                        .delivery
                        .wait_available(partition.isolation)
                        .boxed(),
                );
            }
        }

        let started = Instant::now();
        let wait = timeout_at(self.deadline, select_all(waits));
        self.service.parts.stopping.run_until_cancelled(wait).await;
        self.request.record_wait(started.elapsed());
    }
}

/// An unknown or denied partition does not end the wait, because clients keep fetching it.
fn ends_wait(result: &Result<AcquiredBatches, ApiError>) -> bool {
    !matches!(
        result.as_ref().map_err(|error| error.code),
        Err(ErrorCode::UnknownTopicId
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::OffsetNotAvailable)
    )
}
