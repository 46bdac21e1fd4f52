//! Bulk export and import of records for a follower that catches up. A raft snapshot only refers to
//! records, so they must be imported before the snapshot is installed.
//!
//! Imports are written as sealed runs by the maintenance thread, between its other steps and
//! between two sealing rounds, because an import relies on the runs that it finds.

use super::handle::{PartitionHandle, ReadError};
use super::log_dir_host::LogDirHost;
use super::maintenance::MaintenanceRequest;
use crate::compaction;
use crate::prune::prune_and_import;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_process::clock;
use millrace_storage as storage;
use millrace_storage::export;
use millrace_storage::import::{self, ImportBatch};
use millrace_storage::purge::{self, ImportSource, PurgeMark};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The maximum number of queued imports per directory. Further imports are rejected, and the sender
/// retries.
const MAX_QUEUED_IMPORTS: usize = 16;

/// The bytes of existing runs that one import prunes and holds in memory, plus at most one run.
const PRUNE_STEP_BYTES: u64 = 64 << 20;

/// How long a candidate in an unclean election rejects imports. It is longer than an election takes.
const ELECTION_HOLD: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, thiserror::Error)]
pub enum ImportError {
    /// Accepting the import would make missing records appear to be present.
    #[error("the import starts at offset {base}, but records from offset {from} are needed first")]
    Gap { from: Offset, base: Offset },
    #[error("the disk is nearly full")]
    DiskFull,
    #[error("the replica was replaced during the transfer")]
    Replaced,
    #[error("too many imports are queued")]
    Busy,
    #[error("the replica is a candidate in an unclean election")]
    ElectionPending,
    #[error("the log directory is closing")]
    Stopped,
    #[error("cannot prune the existing records: {0}")]
    Prune(compaction::Error),
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

pub(super) struct QueuedImport {
    group: RaftGroupId,
    peer: PeerId,
    header: SnapshotHeader,
    source: ImportSource,
    import: ImportBatch,
    reply: oneshot::Sender<Result<(), ImportError>>,
}

/// The imports queued for one directory's maintenance thread.
#[derive(Default)]
pub(super) struct ImportQueue {
    queue: Mutex<VecDeque<QueuedImport>>,
    wake: OnceLock<Sender<MaintenanceRequest>>,
    /// Held while an import is checked and written.
    running: Mutex<()>,
    /// The replicas that reject imports, and since when.
    held: Mutex<BTreeMap<(RaftGroupId, PeerId), Instant>>,
}

impl ImportQueue {
    pub fn has_queued(&self) -> bool {
        !self.queue.lock().is_empty()
    }

    /// Registers the maintenance thread that processes the imports.
    pub fn set_waker(&self, wake: Sender<MaintenanceRequest>) {
        // Each directory has only one maintenance thread.
        let _ = self.wake.set(wake);
    }

    /// Holds back imports until the guard is dropped. Returns `None` if one is being written.
    pub fn try_pause(&self) -> Option<MutexGuard<'_, ()>> {
        self.running.try_lock()
    }

    /// Blocks until the import that is being written, if any, has finished.
    pub fn wait_for_running(&self) {
        drop(self.running.lock());
    }

    /// Rejects imports into a candidate of an unclean election for a while, because a replica with
    /// an unfinished import cannot continue the log. `is_candidate` runs while no import does.
    pub fn hold_for_election(
        &self,
        group: RaftGroupId,
        peer: PeerId,
        is_candidate: impl FnOnce() -> bool,
    ) {
        let _running = self.running.lock();
        if is_candidate() {
            self.held.lock().insert((group, peer), Instant::now());
        }
    }

    fn is_held(&self, group: RaftGroupId, peer: PeerId) -> bool {
        let mut held = self.held.lock();
        held.retain(|_, since| since.elapsed() < ELECTION_HOLD);
        held.contains_key(&(group, peer))
    }

    fn add(&self, queued: QueuedImport) {
        let mut queue = self.queue.lock();
        if queue.len() >= MAX_QUEUED_IMPORTS {
            let _ = queued.reply.send(Err(ImportError::Busy));
            return;
        }
        queue.push_back(queued);
        drop(queue);
        let woken = self
            .wake
            .get()
            .is_some_and(|wake| wake.send(MaintenanceRequest::Import).is_ok());
        if !woken {
            // Dropping the reply senders tells the callers that the directory is closing.
            self.queue.lock().clear();
        }
    }
}

impl PartitionHandle {
    /// Exports whole entries for another replica, from the entry that contains `from` up to `upto`.
    /// Returns at least one entry, and more while they fit in `max_bytes`. Returns `None` if the
    /// log start is past `from`. All records below `upto` must be committed.
    pub fn export(
        &self,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> Result<Option<ImportBatch>, storage::Error> {
        let group = self.shared.group;
        let exported = self
            .shared
            .read_storage(|log_dir| export::entries(log_dir, group, from, upto, max_bytes))
            .inspect_err(|error| self.shared.check_corruption(error))?;
        let Some(mut batch) = exported else {
            return Ok(None);
        };
        batch.aborted = match self.aborted_in(from, batch.next_offset) {
            Ok(aborted) => aborted,
            Err(ReadError::Storage(error)) => return Err(error),
            Err(_) => return Ok(None),
        };
        batch
            .aborted
            .retain(|entry| entry.last_offset < batch.next_offset);
        Ok(Some(batch))
    }

    /// Returns the first offset that must be imported before a snapshot with `header` can be
    /// installed, or `None` if no records are missing.
    pub fn first_missing_offset(
        &self,
        header: &SnapshotHeader,
    ) -> Result<Option<Offset>, storage::Error> {
        let group = self.shared.group;
        self.shared
            .with_log_dir(|log_dir| import::start_offset(log_dir, group, header))
    }

    /// Returns the offset from which `source` must send records, including those that this replica
    /// needs only for pruning, or `None` if the snapshot can be installed.
    pub fn transfer_start_offset(
        &self,
        header: &SnapshotHeader,
        source: ImportSource,
    ) -> Result<Option<Offset>, storage::Error> {
        let group = self.shared.group;
        self.shared
            .with_log_dir(|log_dir| purge::transfer_start_offset(log_dir, group, header, source))
    }

    /// Returns how far tombstones and transaction markers may have been removed. May block.
    pub fn purge_mark(&self) -> Result<PurgeMark, storage::Error> {
        let group = self.shared.group;
        self.shared
            .read_storage(|log_dir| purge::mark(log_dir, group))
    }

    /// Postpones the purges that would restart the transfer to `follower`, which has reached offset
    /// `from`. May block.
    pub fn hold_purges(
        &self,
        follower: PeerId,
        from: Offset,
        duration_ms: i64,
    ) -> Result<(), storage::Error> {
        if !self.config().cleanup_policy.is_compact() {
            return Ok(());
        }
        let group = self.shared.group;
        let until_ms = clock::now_ms() + duration_ms;
        self.shared
            .with_log_dir(|log_dir| purge::hold(log_dir, group, follower, from, until_ms))
    }

    /// Imports records covered by the snapshot with `header` as a sealed run. The run is durable
    /// when the reply arrives. A dropped reply means that the directory is closing.
    pub fn import(
        &self,
        header: SnapshotHeader,
        source: ImportSource,
        import: ImportBatch,
    ) -> oneshot::Receiver<Result<(), ImportError>> {
        let (reply, receiver) = oneshot::channel();
        let has_free_space = self.shared.location().log_dir.space.has_free_space();
        match (self.shared.host(), has_free_space) {
            (Ok(host), true) => host.imports.add(QueuedImport {
                group: self.shared.group,
                peer: self.shared.peer,
                header,
                source,
                import,
                reply,
            }),
            (Ok(_), false) => drop(reply.send(Err(ImportError::DiskFull))),
            (Err(_), _) => drop(reply.send(Err(ImportError::Stopped))),
        }
        receiver
    }

    /// Returns the maximum size of one log entry.
    pub fn max_entry_bytes(&self) -> usize {
        self.shared.max_entry_bytes
    }
}

/// Writes all queued imports. The maintenance thread calls this between its steps.
pub(super) fn process_imports(host: &LogDirHost) {
    if !host.imports.has_queued() {
        return;
    }
    let _sealing = host.sealing.lock();

    loop {
        let next = host.imports.queue.lock().pop_front();
        let Some(QueuedImport {
            group,
            peer,
            header,
            source,
            import,
            reply,
        }) = next
        else {
            return;
        };
        // The caller may have timed out.
        if reply.is_closed() {
            continue;
        }

        let _running = host.imports.running.lock();
        // After an unclean election, the old leader's records may not belong in the new log.
        let result = match host.find(group).is_none_or(|replica| replica.peer != peer) {
            true => Err(ImportError::Replaced),
            false if host.imports.is_held(group, peer) => Err(ImportError::ElectionPending),
            false => import_one(host, group, &header, source, import),
        };

        // Report only local storage failures. A deleted or moving replica is not a fault, and
        // invalid data from another broker says nothing about local data.
        if let Err(ImportError::Storage(error)) = &result
            && matches!(
                error,
                storage::Error::ColumnFamilies(_) | storage::Error::Log(_)
            )
        {
            host.report_fault("cannot import records", error);
            host.check_corruption(group, error);
        }
        let _ = reply.send(result);
    }
}

fn import_one(
    host: &LogDirHost,
    group: RaftGroupId,
    header: &SnapshotHeader,
    source: ImportSource,
    import: ImportBatch,
) -> Result<(), ImportError> {
    let base = import.base_offset;
    match purge::transfer_start_offset(&host.log_dir, group, header, source)? {
        None => Ok(()),
        Some(from) if base > from => Err(ImportError::Gap { from, base }),
        Some(from) if import.next_offset <= from => Ok(()),
        Some(from) => {
            let applied =
                prune_and_import(&host.log_dir, group, source, from, import, PRUNE_STEP_BYTES);
            applied.map_err(|error| match error {
                compaction::Error::Storage(error) => ImportError::Storage(error),
                error => ImportError::Prune(error),
            })
        }
    }
}
