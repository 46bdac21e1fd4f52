//! Reads batches for share groups, from the tail cache, the disk or the bucket.
//!
//! A fetch is limited by a number of records, whose size is unknown before the read. A delivery
//! therefore reads ahead, and serves the following fetches of all members from its [`ReadBuffer`].

use crate::{ShareService, decode};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_config::ShareGroupConfig;
use millrace_limits::{Holder, Reservation};
use millrace_partition::FetchIsolation;
use millrace_remote::RemoteRead;
use millrace_replica::{PartitionHandle, ReadError, next_offset};
use millrace_serving::ApiError;
use millrace_share::{AcquiredRange, BatchRecords, FetchedBatch, KeyScan};
use millrace_wire::{ErrorCode, batch};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The size of a read, which also limits a partition's part of a response.
pub(super) const MAX_READ_BYTES: u64 = 1 << 20;

/// Buffered batches are dropped this long after they were read.
const BUFFER_TTL: Duration = Duration::from_secs(1);

/// How long a confirmation of leadership is trusted, and how long a fetch waits for another.
const CONFIRMATION_TTL: Duration = Duration::from_millis(100);
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn isolation_of(config: &ShareGroupConfig) -> FetchIsolation {
    if config.is_read_committed {
        FetchIsolation::LastStable
    } else {
        FetchIsolation::HighWatermark
    }
}

/// The parameters of one read.
#[derive(Clone, Copy)]
pub(super) struct BatchReader<'a> {
    pub service: &'a ShareService,
    pub holder: &'a Holder,
    pub handle: &'a PartitionHandle,
    pub isolation: FetchIsolation,
    /// The first batch is read even if it is larger.
    pub max_bytes: u64,
}

/// All batches that overlap a range of committed offsets.
pub(super) struct Batches {
    pub offsets: Range<Offset>,
    pub records: Bytes,
    batches: Vec<FetchedBatch>,
    /// The position of each batch in `records`, followed by the end of the last.
    positions: Vec<usize>,
    /// Whether some batches have gaps, which only [`BatchReader::find_gaps`] marks.
    has_gaps: bool,
}

impl BatchReader<'_> {
    /// Returns `None` if the caller has to try again later, because a download is in progress or
    /// retention has just moved or deleted the records.
    pub async fn read(self, from: Offset) -> Result<Option<Batches>, ApiError> {
        let positions = self.handle.positions();
        if positions.is_remote(from) {
            return self.read_remote(from);
        }

        match self.read_local(from..positions.at(self.isolation)).await {
            Err(_) if from < self.handle.positions().local_start => Ok(None),
            result => result.map(Some),
        }
    }

    /// Marks the offsets inside `batches` whose records compaction has removed.
    async fn find_gaps(self, batches: &mut Batches) {
        let records = batches.records.clone();
        let from = batches.offsets.start;
        let scan = move || decode::scan_compacted(records, from);
        let ((scans, stopped_at), _) = self.service.parts.lookups.run(self.holder, scan).await;

        for scan in scans {
            let index = batches.index_of(scan.offsets.start);
            let batch = &mut batches.batches[index];
            if batch.records == BatchRecords::All {
                batch.records = BatchRecords::only(scan.records.iter().map(|record| record.offset));
            }
        }
        if let Some(end) = stopped_at {
            batches.truncate(end);
        }
    }

    /// Reads the keys of all batches that overlap `offsets`, which must begin within `batches`.
    pub async fn read_keys(self, batches: &Batches, offsets: Range<Offset>) -> KeyScan {
        let indexes = batches.indexes_of(&offsets);
        let records = batches.records.slice(batches.span_of(&indexes));

        // The read is complete up to the first batch that is left out.
        let next = batches.batches.get(indexes.end);
        let end = next.map_or(batches.offsets.end, |batch| batch.offsets.start);
        let scan = move || decode::scan_keys(records, offsets.start..end);
        self.service.parts.lookups.run(self.holder, scan).await.0
    }

    async fn read_local(self, readable: Range<Offset>) -> Result<Batches, ApiError> {
        let BatchReader {
            isolation,
            max_bytes,
            ..
        } = self;
        let from = readable.start;
        let records = match self.handle.read_cached(from, isolation, max_bytes) {
            Some(records) => records,
            None => {
                self.blocking(move |handle| handle.read(from, isolation, max_bytes))
                    .await?
            }
        };

        // A read returns nothing only if compaction has removed all of the readable batches.
        let end = next_offset(&records, readable.end);
        let is_transactional =
            batch::headers(&records).any(|header| header.attributes.is_transactional());
        let aborted = if isolation != FetchIsolation::LastStable || !is_transactional {
            Vec::new()
        } else if let Some(aborted) = self.handle.view().all_aborted_in(from, end) {
            aborted
        } else {
            self.blocking(move |handle| handle.aborted_in(from, end))
                .await?
        };
        Ok(Batches::new(from..end, records, &aborted))
    }

    async fn blocking<T: Send + 'static>(
        self,
        read: impl FnOnce(PartitionHandle) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let handle = self.handle.clone();
        let access = &self.service.parts.replica_access;
        let reading = access.read_from_disk(self.holder, move || read(handle));
        match millrace_serving::unless_disk_hangs(self.handle, reading).await? {
            Ok(result) => Ok(result?),
            Err(error) => Err(ApiError::new(
                ErrorCode::UnknownServerError,
                error.to_string(),
            )),
        }
    }

    fn read_remote(self, from: Offset) -> Result<Option<Batches>, ApiError> {
        let reader = self.service.parts.replica_access.remote_reader()?;
        let cached = match reader.read(self.handle, from, self.holder) {
            RemoteRead::Ready(cached) => cached,
            RemoteRead::Pending(_) => return Ok(None),
            RemoteRead::Failed(error) => return Err(error.into()),
        };

        // A slice would keep the whole block in memory after its reservation has ended.
        let block = &cached.block;
        let records = Bytes::copy_from_slice(&block.read(from, self.max_bytes).0);
        let end = next_offset(&records, block.offsets.end);
        if end == block.offsets.end {
            reader.release(&cached);
        }

        let aborted = match self.isolation {
            FetchIsolation::LastStable => block.aborted_in(from..end),
            _ => Vec::new(),
        };
        Ok(Some(Batches::new(from..end, records, &aborted)))
    }
}

impl Batches {
    fn new(offsets: Range<Offset>, records: Bytes, aborted: &[AbortedTransaction]) -> Batches {
        let aborted: BTreeMap<(i64, Offset), &AbortedTransaction> = aborted
            .iter()
            .map(|transaction| {
                (
                    (transaction.producer_id, transaction.first_offset),
                    transaction,
                )
            })
            .collect();

        let mut batches = Vec::new();
        let mut positions = vec![0];
        let mut position = 0;
        let mut has_gaps = false;
        for header in batch::headers(&records) {
            // Only the producer's latest transaction that began by this offset can contain it.
            let base = Offset(header.base_offset);
            let is_aborted = aborted
                .range((header.producer_id, Offset(i64::MIN))..=(header.producer_id, base))
                .next_back()
                .is_some_and(|(_, transaction)| base < transaction.last_offset);
            let is_skipped =
                is_aborted || header.attributes.is_control() || header.record_count == 0;
            batches.push(FetchedBatch {
                offsets: base..Offset(header.next_offset()),
                records: if is_skipped {
                    BatchRecords::None
                } else {
                    BatchRecords::All
                },
            });
            has_gaps |= decode::is_partly_compacted(&header);

            position += header.size_bytes;
            positions.push(position);
        }
        Batches {
            offsets,
            records,
            batches,
            positions,
            has_gaps,
        }
    }

    /// Forgets the offsets from `end` on.
    fn truncate(&mut self, end: Offset) {
        self.offsets.end = end;
        let count = self.indexes_of(&self.offsets).end;
        self.batches.truncate(count);
        self.positions.truncate(count + 1);
        if let Some(last) = self.batches.last_mut() {
            last.offsets.end = last.offsets.end.min(end);
        }
    }

    fn memory_bytes(&self) -> usize {
        let ranges = self.batches.iter().map(FetchedBatch::record_ranges);
        self.records.len() + size_of_val(&self.batches[..]) + ranges.map(size_of_val).sum::<usize>()
    }

    /// Returns the index of the first batch that ends after `offset`.
    fn index_of(&self, offset: Offset) -> usize {
        self.batches
            .partition_point(|batch| batch.offsets.end <= offset)
    }

    /// Returns the indexes of the batches that overlap `offsets`.
    fn indexes_of(&self, offsets: &Range<Offset>) -> Range<usize> {
        let end = self
            .batches
            .partition_point(|batch| batch.offsets.start < offsets.end);
        self.index_of(offsets.start)..end
    }

    /// Returns the part of `records` that holds the batches with these indexes.
    fn span_of(&self, indexes: &Range<usize>) -> Range<usize> {
        self.positions[indexes.start]..self.positions[indexes.end]
    }

    /// Returns the batches from `from` on that fit in `max_bytes`. The first batch of a response
    /// may exceed that limit (KIP-74).
    pub fn fitting(&self, from: Offset, max_bytes: u64, is_first: bool) -> &[FetchedBatch] {
        let first = self.index_of(from);
        let fits = |end: &usize| (end - self.positions[first]) as u64 <= max_bytes;
        let count = self.positions[first + 1..]
            .partition_point(fits)
            .max(usize::from(is_first));
        &self.batches[first..self.batches.len().min(first + count)]
    }

    /// Returns the batches that hold the acquired records.
    pub fn select(&self, acquired: &[AcquiredRange]) -> Bytes {
        let mut spans: Vec<Range<usize>> = Vec::new();
        for AcquiredRange { offsets, .. } in acquired {
            let Range { start, end } = self.span_of(&self.indexes_of(offsets));
            match spans.last_mut() {
                Some(last) if start <= last.end => last.end = end,
                _ => spans.push(start..end),
            }
        }

        // A slice keeps all batches in memory, although the response is charged only for the slice.
        if let [span] = &spans[..]
            && span.len() >= self.records.len() / 4
        {
            return self.records.slice(span.clone());
        }
        let parts: Vec<&[u8]> = spans.into_iter().map(|span| &self.records[span]).collect();
        Bytes::from(parts.concat())
    }
}

/// The state that the fetches of one delivery pass on to each other.
#[derive(Default)]
pub(super) struct ReadBuffer {
    last_read: Option<BufferedRead>,
    confirmed_at: Option<Instant>,
}

struct BufferedRead {
    batches: Arc<Batches>,
    isolation: FetchIsolation,
    read_at: Instant,
    _memory: Reservation,
}

impl ReadBuffer {
    /// Fails unless a majority has recently confirmed the leader. A leader that was paused or cut
    /// off would otherwise deliver records that were acknowledged to its successor.
    pub async fn confirm_leadership(&mut self, handle: &PartitionHandle) -> Result<(), ErrorCode> {
        let now = Instant::now();
        if self
            .confirmed_at
            .is_none_or(|at| now - at > CONFIRMATION_TTL)
        {
            let Ok(Ok(())) = timeout(CONFIRMATION_TIMEOUT, handle.confirm_leadership()).await
            else {
                return Err(ErrorCode::NotLeaderOrFollower);
            };
            self.confirmed_at = Some(now);
        }
        Ok(())
    }

    /// Like [`BatchReader::read`], but reuses the last read if that covers `records` offsets.
    pub async fn read(
        &mut self,
        reader: BatchReader<'_>,
        from: Offset,
        records: i64,
    ) -> Result<Option<Arc<Batches>>, ApiError> {
        let end = (from + records).min(reader.handle.positions().at(reader.isolation));
        if let Some(last) = &self.last_read
            && last.isolation == reader.isolation
            && last.batches.offsets.contains(&from)
            && end <= last.batches.offsets.end
        {
            return Ok(Some(last.batches.clone()));
        }

        self.last_read = None;
        let Some(mut batches) = reader.read(from).await? else {
            return Ok(None);
        };
        if batches.has_gaps {
            reader.find_gaps(&mut batches).await;
        }
        let batches = Arc::new(batches);

        // Keep the batches if this fetch will leave some, and no request needs their memory.
        let memory = &reader.service.parts.fetched_records;
        let bytes = batches.memory_bytes();
        if end < batches.offsets.end
            && let Some(reservation) = memory.try_reserve_spare(reader.holder, bytes)
        {
            self.last_read = Some(BufferedRead {
                batches: batches.clone(),
                isolation: reader.isolation,
                read_at: Instant::now(),
                _memory: reservation,
            });
        }
        Ok(Some(batches))
    }

    pub fn expire(&mut self) {
        self.last_read
            .take_if(|last| last.read_at.elapsed() >= BUFFER_TTL);
    }
}
