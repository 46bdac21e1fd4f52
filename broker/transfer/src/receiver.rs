//! The follower side of snapshot transfer. It imports transfer batches as sealed runs, and accepts
//! a snapshot only when all of its records are present.

use super::incoming::IncomingTransfer;
use super::protocol::{Announcement, Import, TransferRequest, TransferResponse, unpack};
use super::rate_limit::ReplicationThrottle;
use super::{Inner, SnapshotTransfer, blocking};
use bytes::Bytes;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::BrokerId;
use millrace_partition::Role;
use millrace_replica::{Admission, PartitionHandle};
use raft::eraftpb::Message;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Timeouts for finding the first missing offset, validating a transfer batch, and importing it.
/// Their sum is less than the leader's timeout.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(20);
const IMPORT_TIMEOUT: Duration = Duration::from_secs(50);
/// A log directory whose current write is this old accepts no transfers.
const HUNG_WRITE_THRESHOLD: Duration = Duration::from_secs(5);

impl SnapshotTransfer {
    /// Handles a request from the leader's broker and returns the encoded response.
    pub async fn handle_request(&self, from: BrokerId, request: Bytes) -> Bytes {
        let reply = match TransferRequest::decode(request) {
            Ok((request, data)) => self.inner.respond(from, request, &data).await,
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
    fn follower(
        &self,
        from: BrokerId,
        announcement: &Announcement,
    ) -> Result<PartitionHandle, String> {
        if announcement.log_start < 0 || announcement.next_offset < announcement.log_start {
            return Err("the snapshot's offset range is invalid".to_owned());
        }

        let handle = self
            .handle(announcement.transfer.group)
            .ok_or("this broker has no replica of the group")?;
        if handle.peer() != announcement.to {
            return Err(format!("replica {} is not on this broker", announcement.to));
        }
        if handle.broker_of(announcement.from) != Some(from) {
            return Err(format!(
                "replica {} is not on broker {from}",
                announcement.from
            ));
        }
        if handle.positions().role == Role::Leader {
            return Err("the target replica is the leader".to_owned());
        }
        if handle.is_offline() {
            return Err("the target replica is offline".to_owned());
        }
        if let Admission::Paused { .. } = handle.admission() {
            return Err("the target replica is paused until its disk has room".to_owned());
        }
        // The transfer would hold a reservation on both brokers until it timed out.
        if handle.current_write_duration() >= HUNG_WRITE_THRESHOLD {
            return Err("the target replica's log directory is not responding".to_owned());
        }
        Ok(handle)
    }

    async fn respond(
        &self,
        from: BrokerId,
        request: TransferRequest,
        data: &[u8],
    ) -> Result<TransferResponse, String> {
        match request {
            TransferRequest::Probe(announcement) => {
                self.follower(from, &announcement)?;
                self.first_missing(&announcement)
                    .await
                    .map(progress_response)
            }
            TransferRequest::Begin {
                announcement,
                reserved_bytes,
            } => self.begin(from, announcement, reserved_bytes).await,
            TransferRequest::Credit { transfer, bytes } => {
                self.incoming.get(from, transfer)?;
                let throttle = self.incoming_throttle(transfer.group);
                let granted = throttle.grant_credit(transfer.group, bytes).await;
                Ok(TransferResponse::Credit(granted))
            }
            TransferRequest::Chunk(chunk) => {
                self.incoming
                    .get(from, chunk.transfer)?
                    .add_chunk(chunk.at, data)?;
                self.counters
                    .received_bytes
                    .fetch_add(data.len() as u64, Ordering::Relaxed);
                let group = chunk.transfer.group;
                let is_throttled = self.incoming_throttle(group).applies_to(group);
                Ok(TransferResponse::Received { is_throttled })
            }
            TransferRequest::Import(import) => {
                // After an error, the leader aborts the transfer. Ending it here would fail the
                // other requests in flight, whose errors could then hide the cause.
                let transfer = self.incoming.get(from, import.transfer)?;
                let first_missing = self.import(&transfer, &import).await?;
                match first_missing {
                    Some(offset) => transfer.advance(&import, offset),
                    None => self.incoming.end(from, import.transfer),
                }
                Ok(progress_response(first_missing))
            }
            TransferRequest::Abort(transfer) => {
                self.incoming.end(from, transfer);
                Ok(TransferResponse::Aborted)
            }
        }
    }

    fn incoming_throttle(&self, group: RaftGroupId) -> &ReplicationThrottle {
        if self.throttled_in.applies_to(group) {
            &self.throttled_in
        } else {
            &self.reassigned_in
        }
    }

    async fn begin(
        &self,
        from: BrokerId,
        announcement: Announcement,
        reserved_bytes: u64,
    ) -> Result<TransferResponse, String> {
        // Allow for the largest possible entry, plus 25% for the headers of small entries.
        let max_entry_bytes = self.follower(from, &announcement)?.max_entry_bytes() as u64;
        let max_bytes = max_entry_bytes.max(self.settings.limits.full_reservation_bytes) / 4 * 5;
        if reserved_bytes > max_bytes {
            return Err(format!(
                "the reservation of {reserved_bytes} bytes exceeds the maximum of {max_bytes}"
            ));
        }

        let group = announcement.transfer.group;
        let Some(reservation) = self.incoming.reserve(group, reserved_bytes).await else {
            return Ok(TransferResponse::Busy);
        };
        let Some(first_missing) = self.first_missing(&announcement).await? else {
            return Ok(TransferResponse::Complete);
        };

        self.incoming
            .insert(from, announcement, reservation, first_missing);
        Ok(TransferResponse::Admitted {
            first_missing: first_missing.0,
            is_throttled: self.incoming_throttle(group).applies_to(group),
        })
    }

    /// Imports a batch durably, and returns the next missing offset.
    async fn import(
        &self,
        transfer: &IncomingTransfer,
        import: &Import,
    ) -> Result<Option<Offset>, String> {
        let announcement = &transfer.announcement;
        if import.next > announcement.next_offset {
            return Err("the transfer batch extends past the snapshot".to_owned());
        }
        let chunks = transfer.take_batch(import).await?;

        // The leader sends ahead, assuming that the follower continues where each batch ends.
        let base = Offset(import.base);
        let next = Offset(import.next);
        let first_missing = transfer.first_missing();
        if !(base..next).contains(&first_missing) {
            return Ok(Some(first_missing));
        }

        // Each chunk is freed once it is copied.
        let mut encoded = Vec::with_capacity(import.bytes as usize);
        let validate = move || {
            for chunk in chunks {
                encoded.extend_from_slice(&chunk);
            }
            unpack(base, next, encoded.into())
        };
        let batch = blocking(VALIDATION_TIMEOUT, validate)
            .await
            .ok_or("timed out validating the transfer batch")?
            .map_err(|error| error.to_string())?;

        // No handle is kept during the wait, so that the directory can close.
        let imported = self.target_replica(announcement)?.import(
            announcement.header(),
            announcement.source(),
            batch,
        );
        tokio::time::timeout(IMPORT_TIMEOUT, imported)
            .await
            .map_err(|_| "timed out importing the transfer batch")?
            .map_err(|_| "the log directory is closing")?
            .map_err(|error| error.to_string())?;

        self.first_missing(announcement).await
    }

    /// Returns the offset from which the leader must send records, if any are missing.
    async fn first_missing(&self, announcement: &Announcement) -> Result<Option<Offset>, String> {
        let handle = self.target_replica(announcement)?;
        let header = announcement.header();
        let source = announcement.source();
        let lookup = move || handle.transfer_start_offset(&header, source);
        blocking(LOOKUP_TIMEOUT, lookup)
            .await
            .ok_or("timed out checking for missing records")?
            .map_err(|error| error.to_string())
    }

    fn target_replica(&self, announcement: &Announcement) -> Result<PartitionHandle, &'static str> {
        self.handle(announcement.transfer.group)
            .filter(|handle| handle.peer() == announcement.to)
            .ok_or("the replica was removed from this broker")
    }
}

fn progress_response(first_missing: Option<Offset>) -> TransferResponse {
    match first_missing {
        Some(offset) => TransferResponse::Needs(offset.0),
        None => TransferResponse::Complete,
    }
}
