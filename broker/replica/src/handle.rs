//! [`PartitionHandle`], a cloneable handle for appending to, reading from and waiting on one local
//! replica.

use super::backpressure::Backpressure;
use super::deferred_read::DeferredRead;
use super::log_dir_host::LogDirHost;
use super::shared::SharedPartition;
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, PeerId, RaftGroupId};
use millrace_metadata::BrokerId;
use millrace_partition::producer::Producer;
use millrace_partition::timestamps::{TimestampAndOffset, first_record_at_or_after};
use millrace_partition::{
    Append, AppendInfo, AppendOrigin, Command, FetchIsolation, OpenTransaction, Output,
    PartitionRejection, PartitionView, Positions, SetLogStart, TopicConfig, TransactionGuard,
    WaitError,
};
use millrace_raft::RaftError;
use millrace_storage as storage;
use millrace_storage::log_dir::LogDir;
use millrace_storage::planned_read::PlannedRead;
use millrace_storage::read::{self, ReadRange};
use millrace_storage::{aborted, planned_read, retention};
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, RecordsError};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The size of a search's reads once its first batch has not matched. Each read loads a whole
/// entry, and the entry of a mirror can have thousands of batches.
const TIMESTAMP_SEARCH_BYTES: u64 = 256 << 10;

#[derive(Clone)]
pub struct PartitionHandle {
    pub(super) shared: Arc<SharedPartition>,
}

/// The reason an append failed or has an unknown outcome.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    #[error(transparent)]
    Failed(#[from] RaftError<PartitionRejection>),
    /// `KAFKA_STORAGE_ERROR`. Appends are rejected before the disk is completely full, so that
    /// essential writes still succeed.
    #[error("the disk is nearly full: less than {min_free_bytes} bytes are free")]
    DiskFull { min_free_bytes: u64 },
    /// `KAFKA_STORAGE_ERROR`: this disk has room, but the records could not be replicated.
    #[error(
        "the disks of the partition's other replicas are nearly full; replicas with room for new \
         records: {with_room}"
    )]
    ReplicasFull { with_room: usize },
    /// `MESSAGE_TOO_LARGE`: the batches do not fit in one log entry.
    #[error(
        "the request has {bytes} bytes for one partition, but the log entry limit is {limit_bytes}"
    )]
    TooLarge { bytes: usize, limit_bytes: usize },
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    #[error("offset {found} is outside the log range {log_start}..={upto}")]
    OffsetOutOfRange {
        found: Offset,
        log_start: Offset,
        upto: Offset,
    },
    /// The caller can read the record from tiered storage instead.
    #[error("offset {0} is no longer on the broker's disk")]
    Remote(Offset),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error("batch at offset {base_offset} cannot be read: {error}")]
    Records {
        base_offset: i64,
        error: RecordsError,
    },
}

impl PartitionHandle {
    pub fn group(&self) -> RaftGroupId {
        self.shared.group
    }

    /// Returns this replica's raft peer id.
    pub fn peer(&self) -> PeerId {
        self.shared.peer
    }

    /// Returns the group's replicas and their brokers, with the preferred leader first. Empty for a
    /// standalone group.
    pub fn members(&self) -> Arc<[(PeerId, BrokerId)]> {
        self.shared.members()
    }

    pub fn broker_of(&self, peer: PeerId) -> Option<BrokerId> {
        let members = self.members();
        let found = members.iter().find(|(id, _)| *id == peer);
        found.map(|(_, broker)| *broker)
    }

    pub fn positions(&self) -> Positions {
        self.shared.view.positions()
    }

    /// Returns the corruption that took this replica offline, if any. Intact data can still be
    /// read.
    pub fn fault(&self) -> Option<&storage::Error> {
        self.shared.corruption.get().map(Box::as_ref)
    }

    /// Returns true if the replica accepts no more records because it is corrupt or its directory
    /// has failed.
    pub fn is_offline(&self) -> bool {
        let group = self.shared.group;
        let is_failed = |directory: Arc<LogDirHost>| {
            directory.log_thread.has_failed() || directory.faulty.contains(group)
        };
        self.fault().is_some() || self.shared.host().is_ok_and(is_failed)
    }

    /// Schedules an erasure pass in the replica's log directory, as if its records had been removed
    /// now. A deleted topic's replicas are kept for a while, but its erasure deadline runs already.
    pub fn start_erase_delay(&self) {
        self.shared
            .with_log_dir(|log_dir| log_dir.erasure.note_removal());
    }

    /// Returns true if the replica's directory has enough free space to accept records.
    pub fn has_free_space(&self) -> bool {
        self.shared
            .with_log_dir(|log_dir| log_dir.space.has_free_space())
    }

    /// Returns the age of the in-progress write in the replica's directory.
    pub fn current_write_duration(&self) -> Duration {
        let directory = self.shared.host();
        directory.map_or(Duration::ZERO, |directory| {
            directory.log_thread.current_write_duration()
        })
    }

    /// Returns whether a read in the replica's directory hangs.
    pub fn has_hung_read(&self) -> bool {
        let log_dir = &self.shared.location().log_dir;
        log_dir.latency.current_read_duration() >= crate::HUNG_READ_THRESHOLD
    }

    /// Returns the age of the in-progress step of the replica's raft worker.
    pub fn current_step_duration(&self) -> Duration {
        let directory = self.shared.host();
        directory.map_or(Duration::ZERO, |directory| {
            directory.current_step_duration(self.group())
        })
    }

    pub fn view(&self) -> &PartitionView {
        &self.shared.view
    }

    pub fn config(&self) -> Arc<TopicConfig> {
        self.shared.config.read().clone()
    }

    /// Appends a client's record batches and completes when `ack` is satisfied.
    pub async fn append(
        &self,
        batches: Bytes,
        now_ms: i64,
        ack: Ack,
    ) -> Result<AppendInfo, AppendError> {
        let (sender, receiver) = oneshot::channel();
        self.append_with_callback(batches, now_ms, ack, move |result| {
            let _ = sender.send(result);
        });
        receiver
            .await
            .unwrap_or(Err(AppendError::Failed(RaftError::Stopped)))
    }

    /// Like [`PartitionHandle::append`], but with a callback. The callback runs once, either
    /// immediately or on an engine thread, and must not block.
    pub fn append_with_callback(
        &self,
        batches: Bytes,
        now_ms: i64,
        ack: Ack,
        callback: impl FnOnce(Result<AppendInfo, AppendError>) + Send + 'static,
    ) {
        self.append_from(
            AppendOrigin::Client,
            TransactionGuard::None,
            batches,
            now_ms,
            ack,
            callback,
        );
    }

    /// Like [`PartitionHandle::append_with_callback`], for any origin and guard.
    pub fn append_from(
        &self,
        origin: AppendOrigin,
        guard: TransactionGuard,
        batches: Bytes,
        now_ms: i64,
        ack: Ack,
        callback: impl FnOnce(Result<AppendInfo, AppendError>) + Send + 'static,
    ) {
        let complete = |append: Append| append.with_guard(guard);
        self.submit_append(origin, batches, now_ms, ack, complete, callback);
    }

    /// Like [`PartitionHandle::append_from`]. `complete` sets the optional parts of the command.
    pub fn submit_append(
        &self,
        origin: AppendOrigin,
        batches: Bytes,
        now_ms: i64,
        ack: Ack,
        complete: impl FnOnce(Append) -> Append,
        callback: impl FnOnce(Result<AppendInfo, AppendError>) + Send + 'static,
    ) {
        if let Some(corruption) = self.fault() {
            let failure = RaftError::Faulty(corruption.to_string().into());
            return callback(Err(AppendError::Failed(failure)));
        }
        let limit_bytes = self.shared.max_entry_bytes;
        if batches.len() > limit_bytes {
            return callback(Err(AppendError::TooLarge {
                bytes: batches.len(),
                limit_bytes,
            }));
        }

        let room = match origin {
            AppendOrigin::Client => self.check_room_for_producer(ack),
            _ => self.check_room_for_essentials(),
        };
        if let Err(error) = room {
            self.view().record_retriable_rejection();
            return callback(Err(error));
        }

        let append = match Append::new(batches, now_ms, origin, &self.config()) {
            Ok(append) => append,
            Err(rejection) => return callback(Err(RaftError::Rejected(rejection).into())),
        };
        let view = self.view().clone();
        let append = complete(append);
        let holder = append.holder().cloned();
        let command = Command::Append(append);
        self.shared.command(command, ack, move |result| {
            view.record_result(&result, holder.as_ref());
            callback(match result {
                Ok(Output::Appended(appended)) => Ok(appended),
                Ok(_) => unreachable!("an append returns its offsets"),
                Err(failure) => Err(failure.into()),
            });
        });
    }

    /// Advances the log start for DeleteRecords and returns the new log start. `None` means
    /// the high watermark.
    pub async fn delete_records(
        &self,
        before: Option<Offset>,
    ) -> Result<Offset, RaftError<PartitionRejection>> {
        self.note_requested_log_start(before);
        self.shared.give_way_to_backup().await;
        let command = Command::DeleteRecords(SetLogStart { offset: before });
        match self.submit(command).await? {
            Output::LogStart(offset) => Ok(offset),
            _ => unreachable!("a deletion returns the log start"),
        }
    }

    /// Submits a command that is not an append, and waits until it is committed.
    pub(super) async fn submit(
        &self,
        command: Command,
    ) -> Result<Output, RaftError<PartitionRejection>> {
        let (sender, receiver) = oneshot::channel();
        self.shared
            .command(command, Ack::Committed { voters: 1 }, move |result| {
                let _ = sender.send(result);
            });
        receiver.await.unwrap_or(Err(RaftError::Stopped))
    }

    /// Like [`PartitionHandle::read`], but never blocks. Returns `None` unless the data is small
    /// and entirely in memory.
    pub fn read_cached(
        &self,
        from: Offset,
        isolation: FetchIsolation,
        max_bytes: u64,
    ) -> Option<Bytes> {
        let range = self.range(from, isolation, max_bytes).ok()?;
        let group = self.shared.group;
        let read = self
            .shared
            .read_storage(|log_dir| read::cached(log_dir, group, range));
        read.ok()?
    }

    /// Selects at most `max_bytes` of batches that start at `from`, to be read later. Never blocks.
    /// Returns `None` if [`PartitionHandle::read`] has to be used instead.
    pub fn defer_read(
        &self,
        from: Offset,
        isolation: FetchIsolation,
        max_bytes: u64,
    ) -> Option<DeferredRead> {
        self.defer(from, isolation, max_bytes, planned_read::plan)
    }

    /// Like [`PartitionHandle::defer_read`], for sealed records. Blocks until they are in the page
    /// cache.
    pub fn defer_sealed_read(
        &self,
        from: Offset,
        isolation: FetchIsolation,
        max_bytes: u64,
    ) -> Option<DeferredRead> {
        self.defer(from, isolation, max_bytes, |log_dir, group, range| {
            let _timed = log_dir.latency.start_read();
            planned_read::plan_sealed(log_dir, group, range)
        })
    }

    fn defer(
        &self,
        from: Offset,
        isolation: FetchIsolation,
        max_bytes: u64,
        plan: fn(&LogDir, RaftGroupId, ReadRange) -> Result<Option<PlannedRead>, storage::Error>,
    ) -> Option<DeferredRead> {
        // A deferred read cannot report an error for its partition alone.
        if self.shared.corruption.get().is_some() {
            return None;
        }
        let range = self.range(from, isolation, max_bytes).ok()?;
        let group = self.shared.group;
        let planned = self
            .shared
            .read_storage(|log_dir| plan(log_dir, group, range));
        Some(DeferredRead {
            planned: planned.ok()??,
            handle: self.clone(),
            isolation,
        })
    }

    /// Returns whether the record at `offset` has left the shared log.
    pub fn is_sealed(&self, offset: Offset) -> bool {
        let group = self.shared.group;
        self.shared
            .with_log_dir(|log_dir| read::is_sealed(log_dir, group, offset))
    }

    /// Reads whole batches, from the batch that contains `from` up to the offset selected by
    /// `isolation`. Returns at least one batch, and more while they fit in `max_bytes`. Blocks on
    /// disk I/O.
    pub fn read(
        &self,
        from: Offset,
        isolation: FetchIsolation,
        max_bytes: u64,
    ) -> Result<Bytes, ReadError> {
        self.read_range(self.range(from, isolation, max_bytes)?)
    }

    pub(super) fn read_range(&self, range: ReadRange) -> Result<Bytes, ReadError> {
        let group = self.shared.group;
        let read = self
            .shared
            .read_from_disk(|log_dir| read::records(log_dir, group, range));
        read.or_else(|error| {
            // Retention may have dropped the records between the range check and the read.
            self.check_local(range.from, range.upto)?;
            self.shared.check_corruption(&error);
            Err(error.into())
        })
    }

    /// Returns the aborted transactions with records in `from..to`, ordered by marker. Call this
    /// after reading those records. Blocks on disk I/O.
    pub fn aborted_in(
        &self,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        let group = self.shared.group;
        let recent = self.view().aborted_in(from, to);
        let found = self.shared.read_from_disk(|log_dir| {
            let found = aborted::in_range(log_dir, group, from, to, recent.clone())?;
            read::check_no_hole(log_dir, group, from).map(|()| found)
        });
        // Retention may have dropped entries since the records were read.
        self.check_local(from, to)?;
        Ok(found.inspect_err(|error| self.shared.check_corruption(error))?)
    }

    /// Fails if the record at `from` has been deleted, or is only in the bucket.
    pub(super) fn check_local(&self, from: Offset, upto: Offset) -> Result<(), ReadError> {
        let positions = self.positions();
        if from < positions.log_start || from > upto {
            Err(ReadError::OffsetOutOfRange {
                found: from,
                log_start: positions.log_start,
                upto,
            })
        } else if from < positions.local_start {
            Err(ReadError::Remote(from))
        } else {
            Ok(())
        }
    }

    fn range(
        &self,
        from: Offset,
        isolation: FetchIsolation,
        max_bytes: u64,
    ) -> Result<ReadRange, ReadError> {
        let upto = self.positions().at(isolation);
        self.check_local(from, upto)?;
        Ok(ReadRange {
            from,
            upto,
            max_bytes,
        })
    }

    /// Returns the first local record below the high watermark with a timestamp of at least
    /// `timestamp_ms` (ListOffsets).
    pub fn offset_for_timestamp(
        &self,
        timestamp_ms: i64,
    ) -> Result<Option<TimestampAndOffset>, ReadError> {
        let positions = self.positions();
        let mut from = positions.local_start;
        let upto = positions.high_watermark;
        let mut max_bytes = 1;

        while from < upto {
            let range = ReadRange {
                from,
                upto,
                max_bytes,
            };
            let group = self.shared.group;
            let read = self
                .shared
                .read_from_disk(|log_dir| read::by_timestamp(log_dir, group, timestamp_ms, range));
            let read = match read {
                Ok(read) => read,
                // Retention may have advanced the log start in the meantime.
                Err(_) if self.positions().local_start > from => {
                    from = self.positions().local_start;
                    continue;
                }
                Err(error) => {
                    self.shared.check_corruption(&error);
                    return Err(error.into());
                }
            };
            if read.is_empty() {
                return Ok(None);
            }

            for batch in millrace_wire::batch::split(read) {
                // The batches were validated on append and checksummed on read.
                let Ok(batch) = batch else { break };
                let base_offset = batch.header().base_offset;
                let found = first_record_at_or_after(
                    &batch,
                    timestamp_ms,
                    from,
                    MAX_DECOMPRESSED_BATCH_BYTES,
                )
                .map_err(|error| ReadError::Records { base_offset, error })?;
                if found.is_some() {
                    return Ok(found);
                }
                from = from.max(Offset(batch.header().next_offset()));
            }
            max_bytes = TIMESTAMP_SEARCH_BYTES;
        }
        Ok(None)
    }

    /// Returns the largest local timestamp, or `None` if there is none. May read from disk.
    pub fn max_timestamp(&self) -> Result<Option<i64>, ReadError> {
        loop {
            let positions = self.positions();
            let (from, upto) = (positions.local_start, positions.high_watermark);
            let group = self.shared.group;
            let newest = self
                .shared
                .read_storage(|log_dir| read::max_timestamp(log_dir, group, from, upto));
            match newest {
                Ok(newest) => return Ok(newest),
                // Retention may have advanced the log start in the meantime.
                Err(_) if self.positions().local_start > from => {}
                Err(error) => {
                    self.shared.check_corruption(&error);
                    return Err(error.into());
                }
            }
        }
    }

    /// Estimates the bytes in `from..upto` without reading them. Counting stops at `limit_bytes`.
    pub fn bytes_between(&self, from: Offset, upto: Offset, limit_bytes: u64) -> u64 {
        // If the partition was deleted, the read that follows reports it.
        let group = self.shared.group;
        let bytes = self
            .shared
            .with_log_dir(|log_dir| read::bytes_between(log_dir, group, from, upto, limit_bytes));
        bytes.unwrap_or(0)
    }

    /// Waits until the offset selected by `isolation` is above `offset`. Fails if the leader
    /// changes or the partition is closed. The caller is responsible for a timeout.
    pub async fn wait_past(
        &self,
        isolation: FetchIsolation,
        offset: Offset,
    ) -> Result<Positions, WaitError> {
        self.shared.view.wait_past(isolation, offset).await
    }

    /// Returns the tracked producers by id, as of the last applied entry.
    pub async fn producers(&self) -> Result<Vec<(i64, Producer)>, RaftError<PartitionRejection>> {
        let (sender, receiver) = oneshot::channel();
        self.shared.inspect(move |machine| {
            let producers = machine.producers();
            // The receiver is gone if the client has disconnected.
            let _ = sender.send(
                producers
                    .map(|(id, producer)| (id, producer.clone()))
                    .collect(),
            );
        })?;
        receiver.await.map_err(|_| RaftError::Stopped)
    }

    /// See `Partition::open_transactions`.
    pub async fn open_transactions(
        &self,
    ) -> Result<Vec<OpenTransaction>, RaftError<PartitionRejection>> {
        let (sender, receiver) = oneshot::channel();
        self.shared.inspect(move |machine| {
            let _ = sender.send(machine.open_transactions());
        })?;
        receiver.await.map_err(|_| RaftError::Stopped)
    }

    /// Returns the positions once the raft worker has proposed or rejected every command that was
    /// submitted before this call. It bypasses the worker's queue limit, so callers bound its rate.
    pub async fn positions_after_queued(&self) -> Result<Positions, RaftError<PartitionRejection>> {
        let (sender, receiver) = oneshot::channel();
        let view = self.view().clone();
        self.shared.force_call(move |_| {
            let _ = sender.send(view.positions());
        });
        receiver.await.map_err(|_| RaftError::Stopped)
    }

    /// Waits until a majority confirms, after this call, that it knows of no newer leader. Data
    /// read from this replica before the call was therefore up to date.
    pub async fn confirm_leadership(&self) -> Result<(), RaftError<PartitionRejection>> {
        let (sender, receiver) = oneshot::channel();
        self.shared.confirm_leadership(move |result| {
            let _ = sender.send(result);
        });
        receiver.await.unwrap_or(Err(RaftError::Stopped))
    }

    /// Returns the replica's raft status, or `None` if it has stopped or its worker is overloaded.
    pub async fn raft_status(&self) -> Option<millrace_raft::RaftStatus> {
        let (sender, receiver) = oneshot::channel();
        let group = self.group();
        let _ = self.shared.call(move |worker| {
            let _ = sender.send(worker.status(group));
        });
        receiver.await.ok()?
    }

    /// Applies a lower `min.insync.replicas` to the appends that were submitted before this call.
    pub fn lower_required_voters(&self, voters: usize) {
        self.shared.lower_required_voters(voters);
    }

    /// Returns the replica's log directory, or `None` after the engine has shut down.
    pub fn directory(&self) -> Option<String> {
        self.shared.host().ok().map(|host| host.path.clone())
    }

    pub fn backpressure(&self) -> &Backpressure {
        &self.shared.backpressure
    }

    /// Like [`PartitionHandle::size_bytes`], without the deleted records that wait for their space
    /// to be reclaimed. A partly deleted run counts in full, like a segment in Kafka.
    pub fn retained_bytes(&self) -> Result<u64, storage::Error> {
        let group = self.shared.group;
        let local_start = self.positions().local_start;
        self.shared
            .with_log_dir(|log_dir| retention::group_bytes_from(log_dir, group, local_start))
    }

    /// Returns the size of the replica's records on disk.
    pub fn size_bytes(&self) -> Result<u64, storage::Error> {
        let group = self.shared.group;
        self.shared
            .with_log_dir(|log_dir| retention::group_bytes(log_dir, group))
    }
}
