//! The leader's replica during one transfer: reads its records, postpones its purges, and slows its
//! producers.

use super::TransferOutcome;
use super::error::TransferError;
use crate::pacing::AcceptedBatch;
use crate::progress::Target;
use crate::protocol::{Announcement, TransferId, pack};
use crate::{Inner, blocking};
use bytes::Bytes;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_partition::{Role, TieredCommand};
use millrace_replica::PartitionHandle;
use millrace_storage as storage;
use millrace_storage::purge::PurgeMark;
use raft::eraftpb::Message;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How long reading a transfer batch may take.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a transfer waits for a new local start offset to be committed.
const LOCAL_START_TIMEOUT: Duration = Duration::from_secs(2);
/// How long purges are postponed for one transfer batch, and after a transfer for the next one.
const BATCH_PURGE_HOLD_MS: i64 = 600_000;
const FINAL_PURGE_HOLD_MS: i64 = 10_000;

pub(super) struct SourceReplica<'a> {
    pub inner: &'a Inner,
    pub group: RaftGroupId,
    from: PeerId,
    to: PeerId,
    pub header: SnapshotHeader,
    /// The leader's purges, as announced to the follower.
    pub mark: PurgeMark,
}

/// A transfer batch in its wire format.
pub(super) struct EncodedBatch {
    pub base: Offset,
    pub next: Offset,
    pub data: Bytes,
}

/// Returns the local replica if it is still the leader.
fn leader_handle(
    inner: &Inner,
    group: RaftGroupId,
    peer: PeerId,
) -> Result<PartitionHandle, TransferError> {
    let handle = inner.handle(group).ok_or(TransferError::NotLeader)?;
    let is_leader = handle.positions().role == Role::Leader && handle.peer() == peer;
    is_leader.then_some(handle).ok_or(TransferError::NotLeader)
}

impl<'a> SourceReplica<'a> {
    pub async fn open(
        inner: &'a Inner,
        group: RaftGroupId,
        snapshot: &Message,
    ) -> Result<SourceReplica<'a>, TransferError> {
        let handle = leader_handle(inner, group, PeerId(snapshot.from))?;
        let header =
            SnapshotHeader::decode(&snapshot.get_snapshot().data).ok_or(TransferError::NoHeader)?;
        let mark = blocking(READ_TIMEOUT, move || handle.purge_mark())
            .await
            .ok_or(TransferError::ReadTimeout)??;
        Ok(SourceReplica {
            inner,
            group,
            from: PeerId(snapshot.from),
            to: PeerId(snapshot.to),
            header,
            mark,
        })
    }

    /// Returns the replica if it is still the leader.
    pub fn handle(&self) -> Result<PartitionHandle, TransferError> {
        leader_handle(self.inner, self.group, self.from)
    }

    pub fn target(&self) -> Target {
        (self.group, self.to)
    }

    pub fn announcement(&self, transfer: TransferId) -> Announcement {
        Announcement {
            transfer,
            from: self.from,
            to: self.to,
            next_offset: self.header.next_offset.0,
            log_start: self.header.log_start.0,
            purged_to: self.mark.purged_to.0,
            purge_generation: self.mark.generation,
        }
    }

    /// Estimates the record bytes between `from` and the end of the snapshot.
    pub async fn estimate_bytes(&self, from: Offset) -> Result<u64, TransferError> {
        self.estimate_range(from..self.header.next_offset).await
    }

    pub async fn estimate_range(&self, offsets: Range<Offset>) -> Result<u64, TransferError> {
        if offsets.is_empty() {
            return Ok(0);
        }

        let handle = self.handle()?;
        let estimate = blocking(READ_TIMEOUT, move || handle.estimate_bytes(offsets)).await;
        Ok(estimate.ok_or(TransferError::ReadTimeout)??)
    }

    /// Reads the transfer batch that starts at `from`, and postpones purges beyond `held_from`.
    pub async fn read(
        &self,
        from: Offset,
        max_bytes: u64,
        held_from: Option<Offset>,
    ) -> Result<EncodedBatch, TransferError> {
        let _permit = tokio::time::timeout(READ_TIMEOUT, self.inner.reads.acquire())
            .await
            .map_err(|_| TransferError::ReadTimeout)?;

        let handle = self.handle()?;
        let upto = self.header.next_offset;
        let to = self.to;
        let export = move || -> Result<_, storage::Error> {
            if let Some(held_from) = held_from {
                handle.hold_purges(to, held_from, BATCH_PURGE_HOLD_MS)?;
            }
            let batch = handle
                .export(from, upto, max_bytes)?
                .map(|batch| EncodedBatch {
                    base: batch.base_offset,
                    next: batch.next_offset,
                    data: pack(&batch),
                });
            // The mark is read last, so that it covers a purge during the export.
            Ok((batch, handle.purge_mark()?))
        };

        let read = blocking(READ_TIMEOUT, export).await;
        let (batch, mark) = read.ok_or(TransferError::ReadTimeout)??;
        if mark != self.mark && mark.purged_to > from {
            return Err(TransferError::Purged);
        }
        batch.ok_or(TransferError::LogStartAdvanced(from))
    }

    /// Implements `follower.fetch.last.tiered.offset.enable` for a follower that needs the whole
    /// local log. All replicas share one local start, so this advances it and ends the transfer.
    /// The snapshot that raft sends next covers only the records that are not in the bucket.
    pub async fn skip_uploaded_records(&self, requested: Offset) -> Result<(), TransferError> {
        let handle = self.handle()?;
        let config = handle.config();
        let tiered_end = handle.positions().tiered_end;
        let is_wanted = config.fills_replicas_from_tiered_end && config.tiering.is_some();
        if is_wanted && requested == self.header.log_start && requested < tiered_end {
            let advanced = handle.submit_tiered(TieredCommand::SetLocalStart(tiered_end));
            // If the commit needs this very follower, the transfer continues unchanged.
            if let Ok(Ok(())) = tokio::time::timeout(LOCAL_START_TIMEOUT, advanced).await {
                return Err(TransferError::LogStartAdvanced(requested));
            }
        }
        Ok(())
    }

    /// Pauses the partition's producers if sealing has overtaken several short rounds.
    pub fn pause_producers(&self) -> Result<(), TransferError> {
        let handle = self.handle()?;
        if self.is_follower_sick(&handle) {
            return Ok(());
        }

        let now = Instant::now().into_std();
        let pause = self
            .inner
            .pacing
            .lock()
            .on_round_started(self.target(), now);
        if let Some(pause) = pause {
            handle.backpressure().pause(now + pause);
            self.count_backpressure();
        }
        Ok(())
    }

    /// Updates the producers' rate limit after the follower accepted a batch.
    pub fn limit_producers(&self, batch: AcceptedBatch) -> Result<(), TransferError> {
        let handle = self.handle()?;
        if self.is_follower_sick(&handle) {
            handle.backpressure().lift(self.to);
            return Ok(());
        }

        let now = Instant::now().into_std();
        let limit = self.inner.pacing.lock().on_batch(self.target(), batch, now);
        match limit {
            Some((rate, duration)) => {
                handle.backpressure().limit(self.to, rate, now + duration);
                self.count_backpressure();
            }
            None => handle.backpressure().lift(self.to),
        }
        Ok(())
    }

    /// Returns whether the follower's broker is sick. Producers would then be as slow as that
    /// broker for as long as its fault lasts.
    fn is_follower_sick(&self, handle: &PartitionHandle) -> bool {
        let broker = handle.broker_of(self.to);
        broker.is_some_and(|broker| self.inner.sick_brokers.lock().contains(&broker))
    }

    fn count_backpressure(&self) {
        let events = &self.inner.counters.backpressure_events;
        events.fetch_add(1, Ordering::Relaxed);
    }

    /// Stops delaying producers and log compaction, except as far as the next round needs it.
    pub async fn finish(
        &self,
        result: &Result<TransferOutcome, TransferError>,
        held_from: Option<Offset>,
    ) {
        let Some(handle) = self.inner.handle(self.group) else {
            return;
        };
        match result {
            Ok(TransferOutcome::Complete(_)) => {
                let now = Instant::now().into_std();
                self.inner
                    .pacing
                    .lock()
                    .on_round_completed(self.target(), now);
            }
            // The round continues later.
            Ok(_) => {}
            // The follower is not at fault, and raft retries.
            Err(TransferError::LogStartAdvanced(_) | TransferError::Purged) => {}
            Err(_) => handle.backpressure().lift(self.to),
        }

        if let Some(from) = held_from {
            let from = if matches!(result, Ok(TransferOutcome::Complete(_))) {
                self.header.next_offset
            } else {
                from
            };
            let to = self.to;
            // If this fails, the longer hold of the last batch expires by itself.
            let shorten = move || handle.hold_purges(to, from, FINAL_PURGE_HOLD_MS);
            let _ = blocking(READ_TIMEOUT, shorten).await;
        }
    }
}
