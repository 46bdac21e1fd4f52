//! Reads the records of a fetch's partitions, within the response's size limit and reservation.

use super::lookup::{FetchLimits, LookupState, PartitionLookup, limit_to_estimates};
use super::{PartitionKey, RequestContext, read_ahead};
use crate::FramePart;
use bytes::Bytes;
use futures_util::future::join_all;
use millrace_common::ids::Offset;
use millrace_common::recent::RecordTraffic;
use millrace_limits::MEDIUM_CLASS_BYTES;
use millrace_partition::{FetchIsolation, Positions, aborted};
use millrace_remote::{CachedBlock, RemoteRead};
use millrace_replica::next_offset;
use millrace_serving::topics::{LocalReplica, batch_bytes_at};
use millrace_serving::{ApiError, unless_disk_hangs};
use millrace_wire::ErrorCode;
use millrace_wire::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, LeaderIdAndEpoch, PartitionData,
};
use millrace_wire::messages::{self, ProducerId};

/// Smaller reads are not prefetched, since reading them on demand is fast enough.
const MIN_READ_AHEAD_BYTES: u64 = 64 << 10;

/// A response ends once this many bytes have been read and discarded because they did not fit. The
/// partitions that were left out come first in the client's next fetch (KIP-74).
const MAX_DISCARDED_BYTES: u64 = 4 << 20;

/// Maximum concurrent partition reads per request.
const MAX_CONCURRENT_READS: usize = 4;

/// A response is nearly full when less than its limit divided by this is left.
const NEARLY_FULL_DIVISOR: u64 = 8;

/// One partition of a response.
pub struct PartitionResult {
    pub key: PartitionKey,
    /// `data.records` is empty. The records are in `records`.
    pub data: PartitionData,
    pub records: FramePart,
}

impl PartitionResult {
    pub fn record_bytes(&self) -> usize {
        self.records.remaining_bytes()
    }
}

/// Reads the partitions in order until the request's byte limit is reached. The first batch of the
/// first non-empty partition is returned even if it exceeds the limit (KIP-74).
pub async fn read_all(
    ctx: &RequestContext,
    mut partitions: Vec<PartitionLookup>,
    limits: &FetchLimits,
) -> Vec<PartitionResult> {
    let mut remaining = limits.max_bytes;
    let readable = limit_to_estimates(&mut partitions, limits);

    // Reserve memory for all partitions at once. Two requests that each hold some and wait for more
    // would deadlock.
    if readable > 0 {
        let reads = &ctx.broker.memory.fetched_records;
        // Each partition's next batch is read whole, even if it then does not fit.
        let batch_bytes = partitions
            .iter()
            .filter_map(|partition| partition.next_batch_bytes(limits))
            .max()
            .unwrap_or(0);
        let needed = |max_bytes: u64| readable.min(max_bytes).max(batch_bytes) as usize;
        if !reads.is_available(&ctx.memory_holder, needed(remaining)) {
            // The client must not wait for memory that its own prefetches hold.
            ctx.caller.read_ahead.clear();
            // Slow consumers may hold all the memory for large responses. Send a smaller response
            // instead of waiting for them.
            if !reads.is_available(&ctx.memory_holder, needed(remaining))
                && partitions.iter().all(PartitionLookup::has_small_batches)
            {
                remaining = remaining.min(MEDIUM_CLASS_BYTES as u64);
            }
        }
        ctx.reserve_records(needed(remaining)).await;
    }

    let mut progress = ResponseProgress {
        remaining,
        discarded_bytes: 0,
        is_first: true,
        has_deferred_records: false,
        is_oversubscribed: readable > remaining && partitions.len() > 1,
    };
    let mut parts = Vec::with_capacity(partitions.len());
    let mut partitions = partitions.into_iter();
    while partitions.len() > 0 {
        let count = progress.concurrent_reads(partitions.as_slice(), limits);
        let reads = partitions.by_ref().take(count);
        let mut reads =
            reads.map(move |partition| read_partition(ctx, partition, limits, progress));
        if count > 1 {
            parts.extend(
                join_all(reads)
                    .await
                    .into_iter()
                    .map(|read| progress.record(read)),
            );
        } else if let Some(read) = reads.next() {
            parts.push(progress.record(read.await));
        }
    }

    // The largest batch may have been discarded, or be smaller than its estimate.
    let read_bytes: usize = parts.iter().map(PartitionResult::record_bytes).sum();
    ctx.shrink_records(read_bytes.max(readable.min(remaining) as usize));
    parts
}

/// The state of the response while it is being filled.
#[derive(Clone, Copy)]
struct ResponseProgress {
    remaining: u64,
    discarded_bytes: u64,
    /// No earlier partition returned records.
    is_first: bool,
    /// An earlier partition's records are deferred, so later ones in the shared log will be too.
    has_deferred_records: bool,
    /// The response has no room for all partitions.
    is_oversubscribed: bool,
}

/// The result of reading one partition.
struct PartitionRead {
    part: PartitionResult,
    /// The response is nearly full and this partition's next batch did not fit. The remaining
    /// partitions are then not read.
    fills_response: bool,
    discarded_bytes: u64,
}

/// The records that a read adds to the response.
#[derive(Default)]
struct FetchedRecords {
    records: FramePart,
    /// The size of a batch that was read but did not fit.
    discarded_bytes: u64,
}

impl From<FramePart> for FetchedRecords {
    fn from(records: FramePart) -> FetchedRecords {
        FetchedRecords {
            records,
            discarded_bytes: 0,
        }
    }
}

impl ResponseProgress {
    fn concurrent_reads(&self, next: &[PartitionLookup], limits: &FetchLimits) -> usize {
        if self.is_first
            || !next
                .first()
                .is_some_and(|lookup| lookup.has_records(limits))
        {
            1
        } else {
            concurrent_reads(next.iter().map(|lookup| lookup.max_bytes), self.remaining)
        }
    }

    fn record(
        &mut self,
        PartitionRead {
            part,
            fills_response,
            discarded_bytes,
        }: PartitionRead,
    ) -> PartitionResult {
        let bytes = part.record_bytes() as u64;
        self.has_deferred_records |= matches!(part.records, FramePart::Deferred(_));
        self.is_first &= bytes == 0;
        self.discarded_bytes += discarded_bytes;
        self.remaining = if fills_response || self.discarded_bytes >= MAX_DISCARDED_BYTES {
            0
        } else {
            self.remaining.saturating_sub(bytes)
        };
        part
    }
}

/// Returns how many of the next partitions to read concurrently: as many as fit in `remaining` at
/// their maximum size, and at least one.
fn concurrent_reads(max_bytes: impl Iterator<Item = u64>, remaining: u64) -> usize {
    let fitting = max_bytes
        .take(MAX_CONCURRENT_READS)
        .scan(remaining, |remaining, bytes| {
            *remaining = remaining.checked_sub(bytes)?;
            Some(())
        });
    fitting.count().max(1)
}

async fn read_partition(
    ctx: &RequestContext,
    partition: PartitionLookup,
    limits: &FetchLimits,
    progress: ResponseProgress,
) -> PartitionRead {
    let PartitionLookup {
        key,
        offset,
        max_bytes,
        state,
    } = partition;

    let mut data = PartitionData::default();
    data.partition_index = key.partition;
    data.records = Some(Bytes::new());
    // Only `read_committed` consumers get this list.
    data.aborted_transactions = None;
    let mut fetched = FetchedRecords::default();
    let mut fills_response = false;

    match state {
        LookupState::Failed(error) => set_error(&mut data, error),
        LookupState::Diverges {
            replica,
            epoch,
            end,
        } => {
            set_positions(&mut data, &replica.positions);
            let mut diverging = EpochEndOffset::default();
            diverging.epoch = epoch;
            diverging.end_offset = end.0;
            data.diverging_epoch = diverging;
        }
        LookupState::Redirected {
            replica,
            preferred_replica,
        } => {
            set_positions(&mut data, &replica.positions);
            data.preferred_read_replica = messages::BrokerId(preferred_replica);
        }
        LookupState::Remote(replica, read) => {
            set_positions(&mut data, &replica.positions);
            if limits.mark == FetchIsolation::LastStable {
                data.aborted_transactions = Some(Vec::new());
            }
            match *read {
                RemoteRead::Ready(cached) => {
                    let range = (offset, max_bytes);
                    fetched = read_block(ctx, &replica, &cached, range, progress, &mut data);
                }
                RemoteRead::Pending(_) => {}
                // The download has logged its failure.
                RemoteRead::Failed(error) => set_error(&mut data, ApiError::from(error).code),
            }
        }
        // This follower or mirror is behind the client. Its leader or source may have the offset.
        LookupState::Readable(replica) if offset > replica.positions.log_end => {
            set_error(&mut data, ErrorCode::OffsetNotAvailable);
        }
        LookupState::Readable(replica) => {
            set_positions(&mut data, &replica.positions);
            if limits.mark == FetchIsolation::LastStable {
                data.aborted_transactions = Some(Vec::new());
            }
            let range = read_ahead::ReadRange {
                group: replica.handle.group(),
                from: offset,
                mark: limits.mark,
                max_bytes,
                may_defer: progress.is_oversubscribed,
            };
            let read = read_records(ctx, &replica, range, progress, &mut data);
            match unless_disk_hangs(&replica.handle, read).await.flatten() {
                Ok((read, is_truncated)) => {
                    fetched = read;
                    fills_response =
                        is_truncated && progress.remaining < limits.max_bytes / NEARLY_FULL_DIVISOR
                }
                // The records have left the disk since the lookup. The next fetch downloads them.
                Err(_) if replica.handle.positions().is_remote(offset) => {}
                Err(api_error) => {
                    if !matches!(
                        api_error.code,
                        ErrorCode::OffsetOutOfRange | ErrorCode::NotLeaderOrFollower
                    ) {
                        tracing::error!(
                            topic = replica.topic.topic.name,
                            partition = key.partition,
                            %offset,
                            reason = api_error.message,
                            "failed to read records"
                        );
                    }
                    set_error(&mut data, api_error.code);
                }
            }
        }
    }

    let records = fetched.records;
    PartitionRead {
        part: PartitionResult { key, data, records },
        fills_response,
        discarded_bytes: fetched.discarded_bytes,
    }
}

/// Like [`read_records`], for a block from the bucket. All of its records are stable.
fn read_block(
    ctx: &RequestContext,
    replica: &LocalReplica,
    cached: &CachedBlock,
    (from, max_bytes): (Offset, u64),
    progress: ResponseProgress,
    data: &mut PartitionData,
) -> FetchedRecords {
    let block = &cached.block;
    let max_bytes = max_bytes.min(progress.remaining);
    let (mut records, to) = block.read(from, max_bytes);
    if records.len() as u64 > max_bytes && !progress.is_first {
        return FetchedRecords::default();
    }
    // A slice keeps the whole block in memory, although the response is charged only for the slice.
    if records.len() < block.records.len() / 2 {
        records = Bytes::copy_from_slice(&records);
    }
    if let Some(aborted) = &mut data.aborted_transactions {
        *aborted = to_response(&block.aborted_in(from..to));
    }
    if let (Ok(reader), true) = (
        ctx.broker.replica_access.remote_reader(),
        to == block.offsets.end,
    ) {
        reader.release(cached);
    }
    count_fetched(ctx, replica, records.len());
    FramePart::Ready(records).into()
}

fn count_fetched(ctx: &RequestContext, replica: &LocalReplica, bytes: usize) {
    replica.topic.counters.fetched(bytes);
    replica.handle.count_fetched(bytes);
    ctx.count_traffic(
        &replica.topic,
        &replica.handle,
        RecordTraffic::fetched(bytes),
    );
}

/// Reads the records that fit in the response, and adds their aborted transactions to `data`. Also
/// returns whether the read was cut short by the response's size limit.
async fn read_records(
    ctx: &RequestContext,
    replica: &LocalReplica,
    mut range: read_ahead::ReadRange,
    progress: ResponseProgress,
    data: &mut PartitionData,
) -> Result<(FetchedRecords, bool), ApiError> {
    let from = range.from;
    let limit = replica.positions.at(range.mark);
    if limit <= from {
        return Ok(Default::default());
    }
    if range.max_bytes.min(progress.remaining) == 0 && !progress.is_first {
        if !progress.has_deferred_records || replica.handle.is_sealed(from) {
            prefetch(ctx, replica, range);
        }
        return Ok(Default::default());
    }

    let is_limited = progress.remaining < range.max_bytes;
    range.max_bytes = range.max_bytes.min(progress.remaining);
    let fetched = read(ctx, replica, range, progress).await?;
    let records = &fetched.records;
    count_fetched(ctx, replica, records.remaining_bytes());

    let to = match records {
        FramePart::Deferred(records) => records.end_offset(),
        FramePart::Ready(records) => {
            if !progress.is_oversubscribed {
                prefetch_next(ctx, replica, range, records);
            }
            next_offset(records, from)
        }
    };
    if range.mark == FetchIsolation::LastStable {
        data.aborted_transactions = Some(aborted_transactions(ctx, replica, from, to).await?);
    }
    Ok((fetched, is_limited && to < limit))
}

/// Takes records from the tail cache, defers their read, takes them from a prefetch, or else reads
/// them on a blocking thread. Returns nothing if the first batch exceeds `max_bytes`, unless
/// it is the response's first batch.
async fn read(
    ctx: &RequestContext,
    replica: &LocalReplica,
    range: read_ahead::ReadRange,
    progress: ResponseProgress,
) -> Result<FetchedRecords, ApiError> {
    let read_ahead::ReadRange {
        from,
        mark,
        max_bytes,
        ..
    } = range;
    let fitting = move |records: FramePart| {
        let bytes = records.remaining_bytes() as u64;
        if bytes > max_bytes && !progress.is_first {
            FetchedRecords {
                records: FramePart::default(),
                discarded_bytes: bytes,
            }
        } else {
            records.into()
        }
    };

    let prefetch = ctx.caller.read_ahead.take(range);
    if let Some(records) = replica.handle.read_cached(from, mark, max_bytes) {
        return Ok(fitting(FramePart::Ready(records)));
    }

    // Do not defer for a consumer that is far behind on a few partitions. Prefetching overlaps the
    // read with that consumer's work, which a deferred read cannot do.
    if let Some(records) = replica.handle.defer_read(from, mark, max_bytes)
        && (progress.is_oversubscribed || records.end_offset() >= replica.positions.at(mark))
    {
        return Ok(FramePart::Deferred(Box::new(records)).into());
    }

    if let Some(records) = prefetch.await {
        return Ok(fitting(records));
    }

    let handle = replica.handle.clone();
    // The reading thread drops a batch that does not fit, so that it takes memory only briefly.
    let records = ctx
        .read_from_disk(move || range.load(&handle).map(fitting))
        .await
        .map_err(|error| ApiError::new(ErrorCode::UnknownServerError, error.to_string()))??;
    Ok(records)
}

/// Prefetches the records that follow, if this read returned at least about half of the client's
/// limit.
fn prefetch_next(
    ctx: &RequestContext,
    replica: &LocalReplica,
    range: read_ahead::ReadRange,
    records: &Bytes,
) {
    // A single batch can exceed the client's limit, and thus the memory that a prefetch reserves.
    if (prefetch_threshold(&range)..=range.max_bytes).contains(&(records.len() as u64)) {
        let from = next_offset(records, range.from);
        prefetch(ctx, replica, read_ahead::ReadRange { from, ..range });
    }
}

/// Prefetches `range` if it holds at least about half of the client's limit.
fn prefetch(ctx: &RequestContext, replica: &LocalReplica, range: read_ahead::ReadRange) {
    let threshold = prefetch_threshold(&range);
    let limit = replica.positions.at(range.mark);
    if threshold <= range.max_bytes
        && !ctx.caller.read_ahead.is_full()
        && replica.handle.bytes_between(range.from, limit, threshold) >= threshold
    {
        let memory = &ctx.broker.memory.fetched_records;
        let bytes = range.max_bytes.max(batch_bytes_at(replica, range.from));
        let reserve = || memory.try_reserve_spare(&ctx.memory_holder, bytes as usize);
        ctx.caller.read_ahead.start(&replica.handle, range, reserve);
    }
}

fn prefetch_threshold(range: &read_ahead::ReadRange) -> u64 {
    (range.max_bytes / 2).max(MIN_READ_AHEAD_BYTES)
}

fn set_error(data: &mut PartitionData, error: ErrorCode) {
    data.error_code = error.code();
    data.high_watermark = -1;
    data.last_stable_offset = -1;
    data.log_start_offset = -1;
    // Kafka returns an empty list for these errors.
    if matches!(
        error,
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId
    ) {
        data.aborted_transactions = Some(Vec::new());
    }
    if matches!(
        error,
        ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
    ) {
        let mut leader = LeaderIdAndEpoch::default();
        leader.leader_id = messages::BrokerId(-1);
        data.current_leader = leader;
    }
}

fn set_positions(data: &mut PartitionData, positions: &Positions) {
    data.high_watermark = positions.high_watermark.0;
    data.last_stable_offset = positions.last_stable.0;
    data.log_start_offset = positions.log_start.0;
}

/// Returns the aborted transactions in the range, ordered by marker as in Kafka.
async fn aborted_transactions(
    ctx: &RequestContext,
    replica: &LocalReplica,
    from: Offset,
    to: Offset,
) -> Result<Vec<AbortedTransaction>, ApiError> {
    let found = match replica.handle.view().all_aborted_in(from, to) {
        Some(found) => found,
        None => {
            let handle = replica.handle.clone();
            ctx.read_from_disk(move || handle.aborted_in(from, to))
                .await
                .map_err(|error| {
                    ApiError::new(ErrorCode::UnknownServerError, error.to_string())
                })??
        }
    };
    Ok(to_response(&found))
}

fn to_response(found: &[aborted::AbortedTransaction]) -> Vec<AbortedTransaction> {
    let entry = |transaction: &aborted::AbortedTransaction| {
        let mut entry = AbortedTransaction::default();
        entry.producer_id = ProducerId(transaction.producer_id);
        entry.first_offset = transaction.first_offset.0;
        entry
    };
    found.iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_reads_cannot_exceed_request_limit() {
        let count = |remaining| concurrent_reads([10, 10, 30, 1, 1, 1].into_iter(), remaining);
        assert_eq!([0, 19, 20, 49, 50, 1000].map(count), [1, 1, 2, 2, 3, 4]);
    }
}
