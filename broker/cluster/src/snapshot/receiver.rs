//! The follower side of snapshot transfer. It imports transfer batches as sealed runs, and accepts
//! a snapshot only when all of its records are present.

use super::protocol::{Begin, Chunk, TransferRequest, TransferResponse, unpack};
use super::{Inner, MAX_INCOMING_TRANSFERS, SnapshotTransfer, TRANSFER_BATCH_BYTES, blocking};
use bytes::{Bytes, BytesMut};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::BrokerId;
use millrace_partition::Role;
use millrace_replica::PartitionHandle;
use millrace_storage::purge::ImportSource;
use parking_lot::Mutex;
use raft::eraftpb::Message;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Timeouts for finding the first missing offset, validating a transfer batch, and importing it.
/// Their sum is less than the leader's timeout.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(20);
const IMPORT_TIMEOUT: Duration = Duration::from_secs(50);
/// The maximum time that throttling delays a chunk's response. It is less than the leader's
/// timeout.
const MAX_THROTTLE_DELAY: Duration = Duration::from_secs(10);
/// A log directory whose current write is this old accepts no transfers.
const HUNG_WRITE_THRESHOLD: Duration = Duration::from_secs(5);
/// A transfer that has been idle for this long loses its slot to a new transfer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(super) struct IncomingTransfers {
    by_group: Mutex<BTreeMap<RaftGroupId, IncomingTransfer>>,
}

struct IncomingTransfer {
    from: BrokerId,
    /// The replica that the records are for.
    to: PeerId,
    transfer_id: u64,
    header: SnapshotHeader,
    source: ImportSource,
    /// The first offset that is missing, or that remains to be pruned.
    first_missing: Offset,
    batch: Option<PartialBatch>,
    max_batch_bytes: u64,
    last_activity: Instant,
}

/// A partially received transfer batch.
struct PartialBatch {
    base: Offset,
    next: Offset,
    bytes: u64,
    /// Grows as data arrives. It is not preallocated from the announced size.
    data: BytesMut,
}

/// A fully received transfer batch.
struct CompleteBatch {
    to: PeerId,
    header: SnapshotHeader,
    source: ImportSource,
    base: Offset,
    next: Offset,
    bytes: Bytes,
}

impl IncomingTransfers {
    /// Registers a transfer, replacing any earlier transfer of the group. Returns false if there
    /// are too many.
    fn admit(&self, group: RaftGroupId, transfer: IncomingTransfer) -> bool {
        let mut transfers = self.by_group.lock();
        transfers
            .retain(|id, transfer| *id != group && transfer.last_activity.elapsed() < IDLE_TIMEOUT);
        let has_slot = transfers.len() < MAX_INCOMING_TRANSFERS;
        if has_slot {
            transfers.insert(group, transfer);
        }
        has_slot
    }

    fn remove(&self, group: RaftGroupId) {
        self.by_group.lock().remove(&group);
    }

    fn end(&self, group: RaftGroupId, transfer_id: u64) {
        let mut transfers = self.by_group.lock();
        if transfers
            .get(&group)
            .is_some_and(|transfer| transfer.transfer_id == transfer_id)
        {
            transfers.remove(&group);
        }
    }

    /// Adds a chunk to its transfer. A batch that differs from its announcement or leaves a gap
    /// ends the transfer.
    fn chunk(
        &self,
        from: BrokerId,
        chunk: &Chunk,
        data: &[u8],
    ) -> Result<Option<CompleteBatch>, String> {
        let mut transfers = self.by_group.lock();
        let transfer = transfers.get_mut(&chunk.group);
        let current = transfer
            .filter(|transfer| transfer.from == from && transfer.transfer_id == chunk.transfer_id);
        let transfer =
            current.ok_or("the transfer was never started, or was superseded by another")?;
        transfer.last_activity = Instant::now();
        let result = transfer.add_chunk(chunk, data);
        if result.is_err() {
            transfers.remove(&chunk.group);
        }
        result.map_err(str::to_owned)
    }

    /// Records the next missing offset after a batch was imported. `None` completes the transfer.
    fn advance(&self, group: RaftGroupId, transfer_id: u64, first_missing: Option<Offset>) {
        match first_missing {
            None => self.end(group, transfer_id),
            Some(first_missing) => {
                if let Some(transfer) = self.by_group.lock().get_mut(&group)
                    && transfer.transfer_id == transfer_id
                {
                    transfer.last_activity = Instant::now();
                    transfer.first_missing = first_missing;
                }
            }
        }
    }

    /// Drops all transfers from a broker that went down.
    fn on_broker_down(&self, broker: BrokerId) {
        self.by_group
            .lock()
            .retain(|_, transfer| transfer.from != broker);
    }
}

impl IncomingTransfer {
    fn add_chunk(
        &mut self,
        chunk: &Chunk,
        data: &[u8],
    ) -> Result<Option<CompleteBatch>, &'static str> {
        let (base, next) = (Offset(chunk.base), Offset(chunk.next));
        if chunk.at == 0 {
            if base > self.first_missing
                || next <= self.first_missing
                || next > self.header.next_offset
            {
                return Err(
                    "the transfer batch does not cover the first missing offset, or extends past \
                     the snapshot",
                );
            }
            if chunk.batch_bytes > self.max_batch_bytes {
                return Err("the transfer batch exceeds the maximum size");
            }
            self.batch = Some(PartialBatch {
                base,
                next,
                bytes: chunk.batch_bytes,
                data: BytesMut::new(),
            });
        }

        let batch = self
            .batch
            .as_mut()
            .ok_or("the chunk belongs to a transfer batch that was not started")?;
        let is_same_batch =
            (batch.base, batch.next, batch.bytes) == (base, next, chunk.batch_bytes);
        if !is_same_batch || chunk.at != batch.data.len() as u64 {
            return Err("the chunk is not the next chunk of its transfer batch");
        }
        let left = batch.bytes - chunk.at;
        if data.len() as u64 > left || (data.is_empty() && left > 0) {
            return Err("the chunk is empty, or extends past the end of its transfer batch");
        }

        batch.data.extend_from_slice(data);
        if (batch.data.len() as u64) < batch.bytes {
            return Ok(None);
        }
        let complete = self.batch.take().map(|batch| CompleteBatch {
            to: self.to,
            header: self.header,
            source: self.source,
            base,
            next,
            bytes: batch.data.freeze(),
        });
        Ok(complete)
    }
}

impl SnapshotTransfer {
    /// Handles a request from the leader's broker and returns the encoded response.
    pub async fn handle_request(&self, from: BrokerId, request: Bytes) -> Bytes {
        let reply = match TransferRequest::decode(request) {
            Ok((TransferRequest::Begin(begin), _)) => self.inner.begin(from, &begin).await,
            Ok((TransferRequest::Chunk(chunk), data)) => {
                self.inner.chunk(from, &chunk, &data).await
            }
            Err(error) => Err(error.to_string()),
        };
        let reply = reply.unwrap_or_else(|reason| {
            tracing::debug!(from, reason, "rejecting a snapshot transfer request");
            TransferResponse::Rejected(reason)
        });
        reply.encode()
    }

    /// Delivers a partition snapshot to raft, but only if all of its records are present. Otherwise
    /// installing it would lose them.
    pub fn on_snapshot(&self, from: BrokerId, group: RaftGroupId, message: Message) {
        let inner = self.inner.clone();
        self.inner.tasks.spawn_on(
            async move {
                let Some(handle) = inner.handle(group) else {
                    return;
                };
                let header = SnapshotHeader::decode(&message.get_snapshot().data);
                let Some(header) = header else {
                    return tracing::warn!(%group, from, "ignoring a snapshot without a header");
                };
                let reason =
                    match blocking(LOOKUP_TIMEOUT, move || handle.first_missing_offset(&header))
                        .await
                    {
                        Some(Ok(None)) => {
                            if let Some(engine) = inner.engine() {
                                engine.deliver(group, message);
                            }
                            return;
                        }
                        Some(Ok(Some(offset))) => {
                            format!("records from offset {offset} are missing")
                        }
                        Some(Err(error)) => error.to_string(),
                        None => "timed out checking for missing records".to_owned(),
                    };
                tracing::warn!(%group, from, reason, "ignoring a snapshot");
            },
            &self.inner.runtime,
        );
    }

    pub fn on_broker_down(&self, broker: BrokerId) {
        self.inner.incoming.on_broker_down(broker);
    }
}

impl Inner {
    /// Returns the target replica, if it is a local, online non-leader and the sending replica is
    /// on broker `from`.
    fn follower(&self, from: BrokerId, begin: &Begin) -> Result<PartitionHandle, String> {
        let handle = self
            .handle(begin.group)
            .ok_or("this broker has no replica of the group")?;
        if handle.peer() != begin.to {
            return Err(format!("replica {} is not on this broker", begin.to));
        }
        if handle.broker_of(begin.from) != Some(from) {
            return Err(format!("replica {} is not on broker {from}", begin.from));
        }
        if handle.positions().role == Role::Leader {
            return Err("the target replica is the leader".to_owned());
        }
        if handle.is_offline() {
            return Err("the target replica is offline".to_owned());
        }
        // The transfer would occupy one of the few slots on both brokers until it timed out.
        if handle.current_write_duration() >= HUNG_WRITE_THRESHOLD {
            return Err("the target replica's log directory is not responding".to_owned());
        }
        Ok(handle)
    }

    async fn begin(&self, from: BrokerId, begin: &Begin) -> Result<TransferResponse, String> {
        let header = begin.header();
        let source = begin.source();
        if begin.log_start < 0 || begin.next_offset < begin.log_start {
            return Err("the snapshot's offset range is invalid".to_owned());
        }
        let handle = self.follower(from, begin)?;
        // Allow for the largest possible entry, plus 25% for the headers of small entries.
        let max_batch_bytes = TRANSFER_BATCH_BYTES.max(handle.max_entry_bytes() as u64) / 4 * 5;
        let lookup = blocking(LOOKUP_TIMEOUT, move || {
            handle.transfer_start_offset(&header, source)
        })
        .await;
        let first_missing = lookup
            .ok_or("timed out checking for missing records")?
            .map_err(|error| error.to_string())?;
        let Some(first_missing) = first_missing else {
            self.incoming.remove(begin.group);
            return Ok(TransferResponse::Complete);
        };
        let transfer = IncomingTransfer {
            from,
            to: begin.to,
            transfer_id: begin.transfer_id,
            header,
            source,
            first_missing,
            batch: None,
            max_batch_bytes,
            last_activity: Instant::now(),
        };
        Ok(if self.incoming.admit(begin.group, transfer) {
            TransferResponse::Needs(first_missing.0)
        } else {
            TransferResponse::Busy
        })
    }

    async fn chunk(
        &self,
        from: BrokerId,
        chunk: &Chunk,
        data: &[u8],
    ) -> Result<TransferResponse, String> {
        let complete = self.incoming.chunk(from, chunk, data)?;
        let received = &self.counters.received_bytes;
        received.fetch_add(data.len() as u64, Ordering::Relaxed);
        // Delaying the response throttles the sender, which waits for it before sending the next
        // chunk.
        let throttle = if self.throttled_in.applies_to(chunk.group) {
            &self.throttled_in
        } else {
            &self.reassigned_in
        };
        let delayed_at = Instant::now();
        let throttled = throttle.wait_for(chunk.group, data.len() as u64);
        let _ = tokio::time::timeout(MAX_THROTTLE_DELAY, throttled).await;
        let delay_ms = delayed_at.elapsed().as_millis() as u32;
        let response = self.finish_chunk(chunk, complete).await?;
        // The leader must not mistake the throttle for a slow follower, and slow its producers.
        if throttle.applies_to(chunk.group) {
            let response = Box::new(response);
            return Ok(TransferResponse::Throttled { delay_ms, response });
        }
        Ok(response)
    }

    /// Imports the batch that `chunk` has completed, if any.
    async fn finish_chunk(
        &self,
        chunk: &Chunk,
        complete: Option<CompleteBatch>,
    ) -> Result<TransferResponse, String> {
        let Some(complete) = complete else {
            return Ok(TransferResponse::More);
        };
        let first_missing = self.import(chunk.group, complete).await;
        match first_missing {
            Ok(first_missing) => {
                self.incoming
                    .advance(chunk.group, chunk.transfer_id, first_missing);
                Ok(
                    first_missing.map_or(TransferResponse::Complete, |first_missing| {
                        TransferResponse::Needs(first_missing.0)
                    }),
                )
            }
            Err(reason) => {
                self.incoming.end(chunk.group, chunk.transfer_id);
                Err(reason)
            }
        }
    }

    /// Imports a batch as a durable sealed run, and returns the next missing offset.
    async fn import(
        &self,
        group: RaftGroupId,
        complete: CompleteBatch,
    ) -> Result<Option<Offset>, String> {
        let CompleteBatch {
            to,
            header,
            source,
            base,
            next,
            bytes,
        } = complete;

        let unpacked = blocking(VALIDATION_TIMEOUT, move || unpack(base, next, bytes)).await;
        let import = unpacked
            .ok_or("timed out validating the transfer batch")?
            .map_err(|error| error.to_string())?;

        let handle = self
            .handle(group)
            .filter(|handle| handle.peer() == to)
            .ok_or("the replica was removed from this broker")?;
        let imported = handle.import(header, source, import);
        // Drop the handle so that the directory can close during the wait.
        drop(handle);
        tokio::time::timeout(IMPORT_TIMEOUT, imported)
            .await
            .map_err(|_| "timed out importing the transfer batch")?
            .map_err(|_| "the log directory is closing")?
            .map_err(|error| error.to_string())?;

        let handle = self
            .handle(group)
            .ok_or("the replica was removed from this broker")?;
        let lookup = blocking(LOOKUP_TIMEOUT, move || {
            handle.transfer_start_offset(&header, source)
        })
        .await;
        lookup
            .ok_or("timed out checking for missing records")?
            .map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transfer(from: BrokerId, transfer_id: u64) -> IncomingTransfer {
        IncomingTransfer {
            from,
            to: 2,
            transfer_id,
            header: SnapshotHeader {
                next_offset: Offset(100),
                log_start: Offset(0),
            },
            source: ImportSource::default(),
            first_missing: Offset(0),
            batch: None,
            max_batch_bytes: 1_000,
            last_activity: Instant::now(),
        }
    }

    #[test]
    fn incoming_transfers_are_bounded_and_one_per_group() {
        let transfers = IncomingTransfers::default();
        for group in 1..=MAX_INCOMING_TRANSFERS as u64 {
            assert!(transfers.admit(RaftGroupId(group), transfer(7, 1)));
        }
        let one_more = RaftGroupId(99);
        assert!(!transfers.admit(one_more, transfer(7, 1)));
        assert!(
            transfers.admit(RaftGroupId(1), transfer(8, 2)),
            "a new transfer replaces the group's old transfer"
        );
        transfers.end(RaftGroupId(1), 1);
        assert!(
            !transfers.admit(one_more, transfer(7, 1)),
            "ending the old transfer does not free the slot"
        );
        transfers.advance(RaftGroupId(1), 2, None);
        assert!(
            transfers.admit(one_more, transfer(9, 1)),
            "a completed transfer frees its slot"
        );
        transfers.on_broker_down(7);
        assert_eq!(
            transfers.by_group.lock().len(),
            1,
            "transfers from the down broker are dropped"
        );
    }

    #[test]
    fn batch_is_complete_after_its_last_byte() {
        let mut transfer = transfer(7, 1);
        let chunk = |at| Chunk {
            transfer_id: 1,
            group: RaftGroupId(1),
            base: 0,
            next: 10,
            batch_bytes: 5,
            at,
        };
        let mut add_chunk = |at, data: &[u8]| {
            let result = transfer.add_chunk(&chunk(at), data);
            result.map(|complete| complete.map(|complete| complete.bytes))
        };
        assert_eq!(add_chunk(0, b"ab"), Ok(None));
        assert!(add_chunk(1, b"x").is_err());
        assert_eq!(add_chunk(0, b"abc"), Ok(None), "a batch can be restarted");
        assert!(add_chunk(3, b"").is_err());
        assert_eq!(add_chunk(3, b"de"), Ok(Some(Bytes::from_static(b"abcde"))));
        assert!(add_chunk(3, b"de").is_err(), "no batch is in progress");
    }
}
