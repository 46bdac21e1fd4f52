//! Searches Kafka's log for a *foreign* batch: one that is not the copy of what Millrace has at the
//! same offsets.
//!
//! The producer ID shows that the copier wrote a batch, also where Millrace has deleted the
//! original. The comparison of the records shows that the batch is at the right offset.

use super::survey::Cluster;
use super::{MARKER_PRODUCER_ID, MAX_MARKERS, RECORD_PRODUCER_ID};
use crate::Error;
use futures_util::FutureExt as _;
use millrace_client::admin::OffsetSpec;
use millrace_client::batches::{CommittedRecords, FetchLimits, FetchPosition};
use millrace_client::consumer::{ConsumerRecord, Isolation};
use millrace_client::{Client, Error as ClientError, TopicPartition, TopicSelection};
use millrace_wire::batch::{self, Batch, MAX_DECOMPRESSED_BATCH_BYTES, TimestampType};
use millrace_wire::{BatchHeader, ErrorCode};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

const FETCH_LIMITS: FetchLimits = FetchLimits {
    max_wait: Duration::from_millis(500),
    max_bytes: 1 << 20,
    partition_max_bytes: 1 << 20,
};

const MAX_DECODED_BYTES: usize = 4 << 20;

/// The part of Kafka's log that is searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// The last write, and the batch before it. The copier never writes again after a foreign
    /// batch, so this range has one if the log has any.
    Tail,
    /// Everything from the promotion on.
    All,
}

/// Returns the first offset within `depth`, at or beyond `promoted_at`, where Kafka has something
/// other than the copy of Millrace's log. A copier may be running meanwhile.
pub(crate) async fn first_foreign_offset(
    kafka: &Client,
    millrace: &Client,
    partition: &TopicPartition,
    promoted_at: i64,
    depth: Depth,
) -> Result<Option<i64>, Error> {
    let kafka = Log::new(Cluster::kafka(kafka), partition);
    let millrace = Log::new(Cluster::millrace(millrace), partition);

    // Kafka is asked first, so that a running copier cannot make it seem to be ahead.
    let end = kafka.end(Isolation::ReadUncommitted).await?;
    if end <= promoted_at {
        return Ok(None);
    }
    let stable_end = millrace.end(Isolation::ReadCommitted).await?;

    let mut offset = kafka.start().await?.max(promoted_at);
    if depth == Depth::Tail && offset < end {
        let last = *kafka.batches(end - 1).await?[0].header();
        let last_write = match last.producer_id {
            MARKER_PRODUCER_ID => end - MAX_MARKERS,
            _ => last.base_offset,
        };
        offset = offset.max(last_write - 1);
    }

    let mut originals = Originals {
        log: millrace,
        unread: offset.max(millrace.start().await?)..stable_end.min(end),
        records: VecDeque::new(),
    };
    while offset < end {
        for batch in kafka.batches(offset).await? {
            let header = batch.header();
            if header.base_offset < end
                && let Some(found) = first_foreign_in(&batch, offset, &mut originals).await?
            {
                return Ok(Some(found));
            }
            offset = header.next_offset();
        }
    }
    Ok((end > stable_end).then_some(stable_end.max(promoted_at)))
}

/// Examines the offsets of one of Kafka's batches, from `start` on.
async fn first_foreign_in(
    batch: &Batch,
    start: i64,
    originals: &mut Originals<'_>,
) -> Result<Option<i64>, Error> {
    let header = batch.header();
    let first = header.base_offset.max(start);
    match header.producer_id {
        RECORD_PRODUCER_ID => {}
        MARKER_PRODUCER_ID => return Ok(originals.take_at(first).await?.map(|_| first)),
        _ => return Ok(Some(first)),
    }

    let unreadable = |reason: String| {
        let message = format!("cannot read the batch at offset {first}: {reason}");
        Error::Source(ClientError::Records(message))
    };
    let copies = batch
        .records(MAX_DECOMPRESSED_BATCH_BYTES)
        .map_err(|error| unreadable(error.to_string()))?;
    for copy in copies {
        let copy = copy.map_err(|error| unreadable(error.to_string()))?;
        let offset = header.base_offset + i64::from(copy.offset_delta);

        // Either side may have compacted or deleted a record that the other still has.
        let Some(original) = originals.take_at(offset).await? else {
            continue;
        };
        let has_same_time = header.attributes.timestamp_type() == TimestampType::LogAppend
            || header.timestamp_ms(&copy) == original.timestamp_ms;
        let is_copy = has_same_time
            && copy.key == original.key
            && copy.value == original.value
            && copy.headers == original.headers;
        if !is_copy {
            return Ok(Some(offset));
        }
    }
    Ok(None)
}

/// Returns the header of the last batch below `end` on Kafka, unless its log is empty.
pub(super) async fn last_header(
    kafka: &Client,
    partition: &TopicPartition,
    end: i64,
) -> Result<Option<BatchHeader>, Error> {
    let log = Log::new(Cluster::kafka(kafka), partition);
    if log.start().await? >= end {
        return Ok(None);
    }
    Ok(Some(*log.batches(end - 1).await?[0].header()))
}

/// Millrace's committed records in a range, which are read as they are needed.
struct Originals<'a> {
    log: Log<'a>,
    unread: Range<i64>,
    records: VecDeque<ConsumerRecord>,
}

impl Originals<'_> {
    /// Returns the record at `offset` if there is one, and discards those before it.
    async fn take_at(&mut self, offset: i64) -> Result<Option<ConsumerRecord>, Error> {
        if self.unread.contains(&offset) {
            let fetched = self.log.committed(offset).await?;
            self.unread.start = fetched.next_offset;
            self.records = fetched.records.into();
        }

        while let Some(record) = self.records.pop_front_if(|record| record.offset <= offset) {
            if record.offset == offset {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }
}

/// One partition on either cluster. It refreshes metadata only after a failure, because a copier
/// that resumes examines thousands of partitions.
#[derive(Clone, Copy)]
struct Log<'a> {
    cluster: Cluster<'a>,
    partition: &'a TopicPartition,
}

impl<'a> Log<'a> {
    fn new(cluster: Cluster<'a>, partition: &'a TopicPartition) -> Log<'a> {
        Log { cluster, partition }
    }

    async fn start(self) -> Result<i64, Error> {
        self.offset(OffsetSpec::Earliest, Isolation::ReadUncommitted)
            .await
    }

    async fn end(self, isolation: Isolation) -> Result<i64, Error> {
        self.offset(OffsetSpec::Latest, isolation).await
    }

    async fn offset(self, spec: OffsetSpec, isolation: Isolation) -> Result<i64, Error> {
        self.ask_leader(move |_| async move {
            let queries = [(self.partition.clone(), spec)];
            let client = self.cluster.client;
            let mut found = client.list_offsets_once(&queries, isolation).await?;
            Ok(found.remove(self.partition).ok_or_else(no_leader)??.offset)
        })
        .await
    }

    /// Returns at least one batch. `offset` must be below the high watermark.
    async fn batches(self, offset: i64) -> Result<Vec<Batch>, Error> {
        self.ask_leader(move |leader| async move {
            let positions = [self.position(offset)];
            let client = self.cluster.client;
            let mut results = client
                .fetch_batches(leader, &positions, FETCH_LIMITS)
                .await?;
            let fetched = results.remove(self.partition).ok_or_else(no_leader)??;

            let batches: Vec<Batch> = batch::split(fetched.bytes)
                .map_while(Result::ok)
                .filter(|batch| batch.header().next_offset() > offset)
                .collect();
            if batches.is_empty() {
                return Err(self.empty_fetch(offset));
            }
            Ok(batches)
        })
        .await
    }

    /// Returns at least one offset. `offset` must be below the last stable offset.
    async fn committed(self, offset: i64) -> Result<CommittedRecords, Error> {
        self.ask_leader(move |leader| async move {
            let positions = [self.position(offset)];
            let client = self.cluster.client;
            let mut results = client
                .fetch_committed(leader, &positions, FETCH_LIMITS, MAX_DECODED_BYTES)
                .await?;
            let fetched = results.remove(self.partition).ok_or_else(no_leader)??;
            if fetched.next_offset == offset {
                return Err(self.empty_fetch(offset));
            }
            Ok(fetched)
        })
        .await
    }

    /// Calls `request` with the partition's leader, and retries as the client's settings allow.
    async fn ask_leader<T: Send, F: Future<Output = Result<T, ClientError>> + Send>(
        self,
        request: impl Fn(i32) -> F + Send + Sync,
    ) -> Result<T, Error> {
        let client = self.cluster.client;
        let topics = [&*self.partition.topic];
        let refresh = || client.refresh(TopicSelection::Named(&topics), false);
        let cached_leader = || {
            client
                .metadata()
                .leader(topics[0], self.partition.partition)
        };

        let attempt = || async {
            if cached_leader().is_none() {
                refresh().await?;
            }
            let result = request(cached_leader().ok_or_else(no_leader)?).await;
            if result.is_err() {
                // If the refresh fails, the next attempt will report the same failure.
                let _ = refresh().await;
            }
            result
        };
        let result = client.retry("reading a partition", attempt).boxed().await;
        result.map_err(self.cluster.to_error)
    }

    fn position(self, offset: i64) -> FetchPosition {
        FetchPosition {
            partition: self.partition.clone(),
            offset,
            last_epoch: None,
        }
    }

    /// A throttled fetch is empty, and so is one that waits for tiered storage. Both are retried.
    fn empty_fetch(self, offset: i64) -> ClientError {
        ClientError::TimedOut {
            operation: format!("reading {} at offset {offset}", self.partition),
            after: FETCH_LIMITS.max_wait,
        }
    }
}

fn no_leader() -> ClientError {
    ClientError::from_code(ErrorCode::LeaderNotAvailable, None)
}
