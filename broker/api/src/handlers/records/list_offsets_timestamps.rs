//! The part of ListOffsets that searches records by timestamp: first those in the bucket, and then
//! those on the local disk.

use crate::RequestContext;
use crate::request::work::Executor;
use millrace_common::ids::Offset;
use millrace_partition::timestamps::{TimestampAndOffset, first_record_at_or_after};
use millrace_remote::CachedBlock;
use millrace_replica::{PartitionHandle, ReadError};
use millrace_serving::ApiError;
use millrace_storage::read::max_timestamp_from;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, split};
use std::ops::Range;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};

pub(crate) struct TimestampSearch<'a> {
    pub ctx: &'a RequestContext,
    pub handle: &'a PartitionHandle,
    /// When waits for the bucket fail with REQUEST_TIMED_OUT.
    pub deadline: Instant,
}

impl TimestampSearch<'_> {
    /// Returns the first record with a timestamp of at least `timestamp_ms`.
    pub async fn find(&self, timestamp_ms: i64) -> Result<Option<TimestampAndOffset>, ApiError> {
        let mut from = Offset(0);
        loop {
            let remote = self.remote_offsets(from);
            if let Some(found) = self.find_remote(timestamp_ms, remote.clone()).await? {
                return Ok(Some(found));
            }
            let local = || self.handle.offset_for_timestamp(timestamp_ms);
            let found = self.ctx.run_in(Executor::LookupPool, local).await?;
            // Local retention may have dropped records that neither search has seen.
            from = remote.end;
            if self.remote_offsets(from).is_empty() {
                return Ok(found);
            }
        }
    }

    /// Returns the first record with the largest timestamp.
    pub async fn find_latest(&self) -> Result<Option<TimestampAndOffset>, ApiError> {
        let mut largest = self.max_timestamp().await?;
        while let Some(target) = largest {
            if let Some(found) = self.find(target).await? {
                return Ok(Some(found));
            }
            // The record may have been removed between the two reads.
            largest = self.max_timestamp().await?.filter(|new| *new != target);
        }
        Ok(None)
    }

    /// Downloads the block that [`Self::find`] needs first, if any. Unlike that method, this one
    /// can run for several partitions of a request at once.
    pub async fn prefetch(&self, timestamp_ms: i64) {
        // The search runs into any error again, and reports it.
        let _ = self
            .first_block(timestamp_ms, self.remote_offsets(Offset(0)))
            .await;
    }

    /// Returns the offsets at or above `from` that are only in the bucket.
    fn remote_offsets(&self, from: Offset) -> Range<Offset> {
        let positions = self.handle.positions();
        positions.log_start.max(from)..positions.local_start
    }

    async fn find_remote(
        &self,
        timestamp_ms: i64,
        mut offsets: Range<Offset>,
    ) -> Result<Option<TimestampAndOffset>, ApiError> {
        while let Some((cached, from)) = self.first_block(timestamp_ms, offsets.clone()).await? {
            let search = || {
                let mut batches = split(cached.block.records.clone()).flatten();
                let found = batches.find_map(|batch| {
                    let base_offset = batch.header().base_offset;
                    let limit = MAX_DECOMPRESSED_BATCH_BYTES;
                    first_record_at_or_after(&batch, timestamp_ms, from, limit)
                        .map_err(|error| ReadError::Records { base_offset, error })
                        .transpose()
                });
                found.transpose()
            };
            let found = self.ctx.run_in(Executor::LookupPool, search).await?;
            self.ctx
                .broker
                .replica_access
                .remote_reader()?
                .release(&cached);
            if found.is_some() {
                return Ok(found);
            }
            // Only records below the log start had such a timestamp.
            offsets.start = cached.block.offsets.end;
        }
        Ok(None)
    }

    /// Returns the first block in `offsets` that has a timestamp of at least `timestamp_ms`, and
    /// its first offset that has not been deleted.
    async fn first_block(
        &self,
        timestamp_ms: i64,
        mut offsets: Range<Offset>,
    ) -> Result<Option<(Arc<CachedBlock>, Offset)>, ApiError> {
        let handle = self.handle;
        let holder = &self.ctx.memory_holder;
        loop {
            offsets.start = self.remote_offsets(offsets.start).start;
            if offsets.is_empty() {
                return Ok(None);
            }
            let reader = self.ctx.broker.replica_access.remote_reader()?;
            let found = reader.find_timestamp(handle, offsets.clone(), timestamp_ms, holder);
            let Some(from) = timeout_at(self.deadline, found).await?? else {
                return Ok(None);
            };
            let block = reader.block_at(handle, from, holder);
            if let Some(cached) = timeout_at(self.deadline, block).await?? {
                return Ok(Some((cached, from)));
            }
        }
    }

    async fn max_timestamp(&self) -> Result<Option<i64>, ApiError> {
        // The local records come first, because records move from there to the bucket.
        let local = || self.handle.max_timestamp();
        let mut largest = self.ctx.run_in(Executor::LookupPool, local).await?;
        let remote = self.remote_offsets(Offset(0));
        let manifest = self.handle.view().manifest().unwrap_or_default();
        if manifest.timestamp_bound(&remote) > largest
            && let Some((cached, from)) = self.first_block(i64::MIN, remote).await?
        {
            // The index of the first block may count records that have been deleted.
            let in_block = || max_timestamp_from(cached.block.records.clone(), from);
            let in_block = self.ctx.run_in(Executor::LookupPool, in_block).await;
            let base_offset = from.0;
            let next = cached.block.offsets.end;
            let reader = self.ctx.broker.replica_access.remote_reader()?;
            reader.release(&cached);
            drop(cached);
            let later = reader.max_timestamp(self.handle, next, &self.ctx.memory_holder);
            largest = largest
                .max(in_block.map_err(|error| ReadError::Records { base_offset, error })?)
                .max(Some(timeout_at(self.deadline, later).await??));
        }
        Ok(largest.filter(|timestamp_ms| *timestamp_ms >= 0))
    }
}
