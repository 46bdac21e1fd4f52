//! Sends the batches of an admitted transfer without waiting for each response.
//!
//! One task reads and sends in order. Whenever it waits, it also handles the responses to its
//! earlier requests.
//!
//! **Invariant:** the bytes that are sent but not yet imported fit in the reservation.

use super::TransferOutcome;
use super::client::FollowerClient;
use super::error::TransferError;
use super::source::{EncodedBatch, SourceReplica};
use super::window::SendWindow;
use crate::limits::{MAX_BATCHES_IN_FLIGHT, MAX_LARGE_OUTGOING_TRANSFERS};
use crate::pacing::AcceptedBatch;
use crate::protocol::Import;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, FuturesUnordered, StreamExt as _};
use millrace_common::ids::Offset;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// A transfer that has had no response for this long sends a keepalive, so that it keeps its
/// reservation at the follower while it waits for a low rate limit.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);

/// The state in which a transfer begins.
pub(super) struct Admission {
    pub reserved_bytes: u64,
    pub first_missing: Offset,
    pub is_throttled: bool,
    /// Records from this offset onward were produced during the catch-up.
    pub backlog_end: Offset,
}

/// The cause of a wait, which decides how it counts in the transfer's measured speed.
#[derive(Clone, Copy)]
enum WaitCause {
    Io,
    Throttle,
    BacklogLimit,
}

/// The follower's response to a batch that was read from offset `from`.
struct ImportResponse {
    from: Offset,
    bytes: u64,
    first_missing: Option<Offset>,
}

pub(super) struct Pipeline<'a> {
    source: &'a SourceReplica<'a>,
    client: FollowerClient<'a>,
    window: Arc<SendWindow>,
    admission: Admission,

    /// The requests in flight. A chunk's response says whether the follower throttles.
    chunks: FuturesUnordered<BoxFuture<'a, Result<bool, TransferError>>>,
    imports: FuturesOrdered<BoxFuture<'a, Result<ImportResponse, TransferError>>>,
    pub sent_bytes: u64,
    imported_bytes: u64,
    /// The follower's first missing offset, or `None` once it has all records.
    first_missing: Option<Offset>,
    /// The bytes that the follower's throttle still allows, or `None` without a throttle.
    credit_bytes: Option<u64>,
    /// The offset from which this transfer has postponed purges.
    pub held_from: Option<Offset>,

    measurement: SpeedMeasurement,
}

/// The inputs for the next [`AcceptedBatch`].
struct SpeedMeasurement {
    started_at: Instant,
    busy: Duration,
    throttled: Duration,
    transfers_at_start: usize,
}

impl<'a> Pipeline<'a> {
    pub fn new(
        source: &'a SourceReplica<'a>,
        client: FollowerClient<'a>,
        admission: Admission,
    ) -> Pipeline<'a> {
        let inner = source.inner;
        Pipeline {
            source,
            client,
            window: inner
                .windows
                .get(client.broker, inner.settings.limits.chunk_bytes),
            chunks: FuturesUnordered::new(),
            imports: FuturesOrdered::new(),
            sent_bytes: 0,
            imported_bytes: 0,
            first_missing: Some(admission.first_missing),
            credit_bytes: admission.is_throttled.then_some(0),
            held_from: None,
            admission,
            measurement: SpeedMeasurement {
                started_at: Instant::now(),
                busy: Duration::ZERO,
                throttled: Duration::ZERO,
                transfers_at_start: inner.queue.lock().in_progress(),
            },
        }
    }

    /// Sends batches until the follower has all records, or the reservation proves too small.
    pub async fn run(&mut self) -> Result<TransferOutcome, TransferError> {
        let source = self.source;
        let limits = source.inner.settings.limits;
        let reserved_bytes = self.admission.reserved_bytes;
        let is_large = limits.is_large(reserved_bytes);
        let mut from = self.admission.first_missing;

        loop {
            // A follower that is pruning may use only the first part of a batch, so the start of
            // the next batch is not known in advance.
            let depth = if is_large && from >= source.mark.purged_to {
                MAX_BATCHES_IN_FLIGHT
            } else {
                1
            };
            let batch = self
                .read(from, limits.record_bytes(reserved_bytes) / depth as u64)
                .await?;

            // A batch has at least one entry, which may be of any size.
            let bytes = batch.data.len() as u64;
            if bytes > reserved_bytes {
                drop(batch);
                self.wait_for_imports(0).await?;
                return Ok(TransferOutcome::NeedsReservation(
                    bytes.max(limits.grow(reserved_bytes)),
                ));
            }
            while self.sent_bytes - self.imported_bytes + bytes > reserved_bytes {
                self.wait_for_imports(self.imports.len() - 1).await?;
            }

            // An empty batch has the same position in the stream as its successor, so the follower
            // could not order the two.
            let next = batch.next;
            let must_drain = bytes == 0 || next >= source.header.next_offset;
            self.send(from, batch).await?;
            self.wait_for_imports(if must_drain { 0 } else { depth - 1 })
                .await?;

            let Some(first_missing) = self.first_missing else {
                return Ok(TransferOutcome::Complete(self.client.broker));
            };
            if !is_large {
                let estimated = limits.reservation_for(source.estimate_bytes(first_missing).await?);
                return Ok(TransferOutcome::NeedsReservation(
                    estimated.max(limits.grow(reserved_bytes)),
                ));
            }
            from = if self.imports.is_empty() {
                first_missing
            } else {
                next.max(first_missing)
            };
        }
    }

    async fn read(&mut self, from: Offset, max_bytes: u64) -> Result<EncodedBatch, TransferError> {
        // A follower that accepts nothing must not postpone purges with each attempt.
        let source = self.source;
        let has_progressed = self.first_missing != Some(self.admission.first_missing);
        if has_progressed || !source.inner.catch_ups.lock().is_failing(source.target()) {
            self.held_from = self.first_missing;
        }

        let read = source.read(from, max_bytes, self.held_from);
        self.wait(WaitCause::Io, read).await?
    }

    /// Starts the requests for the chunks of a batch and for its import.
    async fn send(&mut self, from: Offset, mut batch: EncodedBatch) -> Result<(), TransferError> {
        let client = self.client;
        let bytes = batch.data.len() as u64;
        let import = Import {
            transfer: client.transfer,
            at: self.sent_bytes,
            bytes,
            base: batch.base.0,
            next: batch.next.0,
        };

        while !batch.data.is_empty() {
            let chunk_bytes = self.wait_for_rate_limits(&batch).await?;
            let window = self.window.clone();
            let space = self
                .wait(WaitCause::Io, window.acquire(chunk_bytes))
                .await?;
            self.source.handle()?;

            let response = client.chunk(self.sent_bytes, batch.data.split_to(chunk_bytes));
            self.chunks.push(Box::pin(async move {
                let sent_at = Instant::now();
                let is_throttled = response.await?;
                window.acknowledge(space, sent_at.elapsed());
                Ok(is_throttled)
            }));
            self.sent_bytes += chunk_bytes as u64;
            let counters = &self.source.inner.counters;
            counters
                .sent_bytes
                .fetch_add(chunk_bytes as u64, Ordering::Relaxed);
        }

        let response = client.import(import, self.imports.len());
        self.imports.push_back(Box::pin(async move {
            Ok(ImportResponse {
                from,
                bytes,
                first_missing: response.await?,
            })
        }));
        Ok(())
    }

    /// Waits until all rate limits allow the next chunk of `batch`, and returns the chunk's size.
    async fn wait_for_rate_limits(&mut self, batch: &EncodedBatch) -> Result<usize, TransferError> {
        let SourceReplica { inner, group, .. } = *self.source;
        let limits = inner.settings.limits;
        let max_bytes = batch.data.len().min(limits.chunk_bytes);
        let mut bytes = inner.throttled_out.chunk_bytes(group, max_bytes) as u64;

        // Credit for later batches saves a round trip for each.
        while self.credit_bytes == Some(0) {
            self.source.handle()?;
            let mut wanted = batch.data.len() as u64;
            if limits.is_large(self.admission.reserved_bytes) {
                wanted += self.source.estimate_bytes(batch.next).await?;
            }
            let credit = self.client.credit(wanted);
            self.credit_bytes = Some(self.wait(WaitCause::Throttle, credit).await??);
        }
        if let Some(credit_bytes) = &mut self.credit_bytes {
            bytes = bytes.min(*credit_bytes);
            *credit_bytes -= bytes;
        }

        self.wait(
            WaitCause::Throttle,
            inner.throttled_out.wait_for(group, bytes),
        )
        .await?;
        // Newer records are exempt, as they are for a follower that is in sync. Otherwise a limit
        // below the produce rate would keep the follower behind forever.
        if batch.base < self.admission.backlog_end {
            self.wait(WaitCause::BacklogLimit, inner.rate_limiter.wait_for(bytes))
                .await?;
        }
        Ok(bytes as usize)
    }

    async fn wait_for_imports(&mut self, max_pending: usize) -> Result<(), TransferError> {
        while self.imports.len() > max_pending {
            self.next_event(WaitCause::Io, std::future::pending::<()>())
                .await?;
        }
        Ok(())
    }

    /// Handles responses until `future` completes.
    async fn wait<T>(
        &mut self,
        cause: WaitCause,
        future: impl Future<Output = T>,
    ) -> Result<T, TransferError> {
        let mut future = pin!(future);
        loop {
            if let Some(output) = self.next_event(cause, future.as_mut()).await? {
                return Ok(output);
            }
        }
    }

    /// Handles one response, or returns the output of `future` if it completes first.
    async fn next_event<T>(
        &mut self,
        cause: WaitCause,
        future: impl Future<Output = T>,
    ) -> Result<Option<T>, TransferError> {
        let started_at = Instant::now();
        let mut output = None;
        let mut imported = None;
        tokio::select! {
            biased;
            Some(is_throttled) = self.chunks.next() => {
                self.credit_bytes = is_throttled?.then_some(self.credit_bytes.unwrap_or(0));
            }
            Some(response) = self.imports.next() => imported = Some(response?),
            value = future => output = Some(value),
            () = tokio::time::sleep(KEEPALIVE_INTERVAL), if self.imports.is_empty() => {
                self.source.handle()?;
                self.client.credit(0).await?;
            }
        }

        match cause {
            WaitCause::Io => self.measurement.busy += started_at.elapsed(),
            WaitCause::Throttle => self.measurement.throttled += started_at.elapsed(),
            WaitCause::BacklogLimit => {}
        }
        if let Some(response) = imported {
            self.on_imported(response).await?;
        }
        Ok(output)
    }

    async fn on_imported(&mut self, response: ImportResponse) -> Result<(), TransferError> {
        // The follower may skip ahead, but a batch that it cannot use ends the transfer.
        let end = self.source.header.next_offset;
        match response.first_missing {
            Some(requested) if requested >= end => return Err(TransferError::InvalidResponse),
            Some(requested) if requested <= response.from => {
                return Err(TransferError::NoProgress {
                    requested,
                    previous: response.from,
                });
            }
            _ => {}
        }
        self.first_missing = response.first_missing;
        self.imported_bytes += response.bytes;

        let high_watermark = self.source.handle()?.positions().high_watermark;
        let remaining = response.first_missing.unwrap_or(end)..high_watermark;
        let remaining_bytes = self.source.estimate_range(remaining).await?;

        let inner = self.source.inner;
        let measurement = &mut self.measurement;
        let transfers = inner
            .queue
            .lock()
            .in_progress()
            .max(measurement.transfers_at_start);
        let is_large = inner
            .settings
            .limits
            .is_large(self.admission.reserved_bytes);
        self.source.limit_producers(AcceptedBatch {
            bytes: response.bytes,
            busy: std::mem::take(&mut measurement.busy),
            throttled: std::mem::take(&mut measurement.throttled),
            remaining_bytes,
            round_time: measurement.started_at.elapsed(),
            is_contended: !is_large && transfers > MAX_LARGE_OUTGOING_TRANSFERS,
        })
    }
}
