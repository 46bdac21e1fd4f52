//! The operations on a local replica that tiered storage needs. Nothing in this crate talks to the
//! bucket, so a slow store cannot delay sealing or replication.

use super::handle::{AppendError, PartitionHandle, ReadError};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::Ack;
use millrace_partition::mirror::MirrorAppend;
use millrace_partition::{Command, PartitionRejection, SetLogStart, TieredCommand};
use millrace_raft::RaftError;
use millrace_storage::retention::{self, Retention};
use std::ops::Range;
use std::sync::atomic::Ordering;

impl PartitionHandle {
    /// Completes when the command is committed and applied on this replica.
    pub async fn submit_tiered(
        &self,
        command: TieredCommand,
    ) -> Result<(), RaftError<PartitionRejection>> {
        self.submit(Command::Tiered(command)).await.map(drop)
    }

    /// Appends batches from a restore point, and completes when they are committed.
    pub async fn append_restored(&self, append: MirrorAppend) -> Result<(), AppendError> {
        let bytes = append.size_bytes();
        let limit_bytes = self.max_entry_bytes();
        if bytes > limit_bytes {
            return Err(AppendError::TooLarge { bytes, limit_bytes });
        }
        self.check_room_for_producer(Ack::Committed { voters: 1 })?;

        let command = TieredCommand::AppendRestored(append.into());
        Ok(self.submit_tiered(command).await?)
    }

    /// Advances the log start for retention, which leaves [`Self::requested_log_start`] unchanged.
    pub async fn expire_records(
        &self,
        before: Offset,
    ) -> Result<(), RaftError<PartitionRejection>> {
        let offset = Some(before);
        let command = Command::SetLogStart(SetLogStart { offset });
        self.submit(command).await.map(drop)
    }

    /// Returns the highest offset that [`Self::delete_records`] was given since this replica
    /// started, or the log start at the last change of retention if that is higher. The deletion
    /// need not be committed.
    pub fn requested_log_start(&self) -> Offset {
        Offset(self.shared.requested_log_start.load(Ordering::Relaxed))
    }

    pub(super) fn note_requested_log_start(&self, before: Option<Offset>) {
        let log_end = self.positions().log_end;
        let offset = before.unwrap_or(log_end);
        if offset <= log_end {
            let requested = &self.shared.requested_log_start;
            requested.fetch_max(offset.0, Ordering::Relaxed);
        }
    }

    /// Reads whole batches below `upto`, which must not exceed the last stable offset, together
    /// with the aborted transactions that have records in them. Blocks on disk I/O.
    pub fn read_stable(
        &self,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> Result<(Bytes, Vec<AbortedTransaction>), ReadError> {
        let records = self.read_below(from, upto, max_bytes)?;
        let aborted = self.aborted_in(from, crate::next_offset(&records, from))?;
        Ok((records, aborted))
    }

    /// Estimates the size of the local records in `offsets`. Blocks on disk I/O.
    pub fn estimate_bytes(&self, offsets: Range<Offset>) -> Result<u64, ReadError> {
        if offsets.is_empty() {
            return Ok(0);
        }
        let estimate =
            |log_dir: &_| retention::estimate_bytes(log_dir, self.group(), offsets.clone());
        Ok(self.shared.with_log_dir(estimate)?)
    }

    /// Returns the end of the records in `offsets` that `remote.copy.lag.*` lets the leader upload.
    /// These limits select records exactly as retention does. Blocks on disk I/O.
    pub fn end_of_copy_lag(
        &self,
        offsets: Range<Offset>,
        now_ms: i64,
    ) -> Result<Offset, ReadError> {
        let config = self.config();
        let delayed = config
            .tiering
            .filter(|tiering| tiering.copy_lag_ms != Some(0) && tiering.copy_lag_bytes != Some(0));
        let lag = delayed.map(|tiering| Retention {
            max_age_ms: tiering.copy_lag_ms,
            max_bytes: tiering.copy_lag_bytes,
            ..Retention::default()
        });
        let Some(lag) = lag.filter(|lag| *lag != Retention::default()) else {
            return Ok(offsets.end);
        };
        let (from, upto) = (offsets.start, offsets.end);
        // Without this, batches that have no timestamp would wait for one that has.
        let state = self.shared.host().ok().and_then(|host| {
            let mut states = host.cleanup_states(std::slice::from_ref(&self.shared));
            states.remove(&self.group())
        });
        let (_, append_times) = state.unwrap_or_default();
        let end = self.shared.with_log_dir(|log_dir| {
            let group = self.group();
            retention::start_offset(log_dir, group, lag, now_ms, from, upto, &append_times)
        })?;
        Ok(end.unwrap_or(from))
    }
}
