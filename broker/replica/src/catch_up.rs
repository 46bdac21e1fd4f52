//! Bulk export and import of records for a follower that catches up. A raft snapshot only refers to
//! records, so they must be imported before the snapshot is installed.
//!
//! Each log directory has an import thread, which writes all queued imports with one commit. An
//! import excludes the sealing of its own partition, and of no other.

use super::handle::{PartitionHandle, ReadError};
use super::log_dir_host::LogDirHost;
use crate::compaction;
use crate::prune::{ReceivedBatch, prune_and_import};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_process::clock;
use millrace_storage as storage;
use millrace_storage::export;
use millrace_storage::import::{self, ImportBatch};
use millrace_storage::log_dir::GroupStorage;
use millrace_storage::purge::{self, ImportSource, PurgeMark};
use millrace_storage::runs::LockQueue;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The maximum number of queued imports per directory. Further imports are rejected, and the sender
/// retries. The snapshot transfers limit their bytes.
const MAX_QUEUED_IMPORTS: usize = 256;

/// The pause before the import thread looks again at partitions that were being sealed.
const LOCKED_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// The bytes of existing runs that one import prunes, plus at most one run.
const PRUNE_STEP_BYTES: u64 = 64 << 20;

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

#[derive(Default)]
struct QueueState {
    imports: Vec<QueuedImport>,
    is_closed: bool,
}

/// The imports queued for one directory's import thread.
#[derive(Default)]
pub(super) struct ImportQueue {
    queue: Mutex<QueueState>,
    changed: Condvar,
    /// Held while imports are checked and written.
    running: Mutex<()>,
}

impl ImportQueue {
    /// Stops the import thread. The dropped replies tell the callers that the directory is closing.
    pub fn close(&self) {
        self.queue.lock().is_closed = true;
        self.changed.notify_all();
    }

    /// Waits for imports and takes them all. Returns `None` once the queue is closed.
    fn take(&self) -> Option<Vec<QueuedImport>> {
        let mut queue = self.queue.lock();
        self.changed.wait_while(&mut queue, |queue| {
            queue.imports.is_empty() && !queue.is_closed
        });

        let imports = std::mem::take(&mut queue.imports);
        (!queue.is_closed).then_some(imports)
    }

    /// Holds back imports until the guard is dropped. Returns `None` if one is being written.
    pub fn try_pause(&self) -> Option<MutexGuard<'_, ()>> {
        self.running.try_lock()
    }

    /// Blocks until the import that is being written, if any, has finished.
    pub fn wait_for_running(&self) {
        drop(self.running.lock());
    }

    fn add(&self, queued: QueuedImport) {
        let mut queue = self.queue.lock();
        if queue.imports.len() >= MAX_QUEUED_IMPORTS {
            let _ = queued.reply.send(Err(ImportError::Busy));
        } else if !queue.is_closed {
            queue.imports.push(queued);
            self.changed.notify_all();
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
            .read_from_disk(|log_dir| export::entries(log_dir, group, from, upto, max_bytes))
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

    /// Imports records covered by the snapshot with `header` into sealed runs. They are durable
    /// when the reply arrives. A dropped reply means that the directory is closing.
    pub fn import(
        &self,
        header: SnapshotHeader,
        source: ImportSource,
        import: ImportBatch,
    ) -> oneshot::Receiver<Result<(), ImportError>> {
        let (reply, receiver) = oneshot::channel();
        let bytes = import
            .entries
            .iter()
            .map(|(_, batches)| batches.len() as u64);
        match (self.shared.host(), self.has_room_for_import(bytes.sum())) {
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

/// The main loop of the import thread.
pub(super) fn run_imports(host: &LogDirHost) {
    while let Some(imports) = host.imports.take() {
        let count = imports.len();
        let running = host.imports.running.lock();
        let postponed = import_unlocked(host, imports);
        MutexGuard::unlock_fair(running);

        if postponed.len() == count {
            std::thread::sleep(LOCKED_RETRY_INTERVAL);
        }
        host.imports.queue.lock().imports.splice(..0, postponed);
    }
}

/// Writes the first import of each partition whose run lock is free, and returns the others.
fn import_unlocked(host: &LogDirHost, imports: Vec<QueuedImport>) -> Vec<QueuedImport> {
    let mut seen = BTreeSet::new();
    let mut groups = Vec::new();
    let mut firsts = Vec::new();
    let mut repeated = Vec::new();
    // A caller may have timed out.
    for queued in imports
        .into_iter()
        .filter(|queued| !queued.reply.is_closed())
    {
        match host.log_dir.groups.get(queued.group) {
            Err(_) => _ = queued.reply.send(Err(ImportError::Replaced)),
            Ok(_) if !seen.insert(queued.group) => repeated.push(queued),
            Ok(group) => {
                groups.push(group);
                firsts.push(queued);
            }
        }
    }

    for group in &groups {
        host.space_work.note_import(group.id());
    }

    let mut queue = LockQueue::new(
        groups
            .iter()
            .zip(firsts)
            .map(|(group, queued)| (&**group, (group.clone(), queued))),
    );
    import_together(host, std::iter::from_fn(|| queue.try_lock_next()));

    let locked_out = queue.into_remaining().into_iter().map(|(_, queued)| queued);
    locked_out.chain(repeated).collect()
}

/// Takes `imports` up to the first one that prunes, and stores them with one commit.
fn import_together(
    host: &LogDirHost,
    imports: impl Iterator<Item = (Arc<GroupStorage>, QueuedImport)>,
) {
    let mut batches = Vec::new();
    let mut replies = Vec::new();
    for (group, queued) in imports {
        match start_offset(host, &queued) {
            Ok(Some(from)) => {
                let sealed_end = host.log_dir.groups.sealed_end_offset(queued.group);
                let is_pruning = sealed_end.is_ok_and(|end| from < end);
                let QueuedImport {
                    source,
                    import,
                    reply,
                    ..
                } = queued;
                batches.push(ReceivedBatch {
                    group,
                    source,
                    from,
                    import,
                });
                replies.push(reply);

                // Pruning is slow, and sealing may be waiting for the partitions that are locked.
                if is_pruning {
                    break;
                }
            }
            result => _ = queued.reply.send(result.map(drop)),
        }
    }

    let results = prune_and_import(&host.log_dir, &batches, PRUNE_STEP_BYTES);
    for ((batch, reply), result) in batches.iter().zip(replies).zip(results) {
        let _ = reply.send(result.map_err(|error| report(host, batch.group.id(), error)));
    }
}

/// Returns the offset from which an import applies, or `None` if it is no longer needed.
fn start_offset(host: &LogDirHost, queued: &QueuedImport) -> Result<Option<Offset>, ImportError> {
    let QueuedImport {
        group,
        peer,
        header,
        source,
        ..
    } = *queued;

    // After an unclean election, the old leader's records may not belong in the new log.
    if host.find(group).is_none_or(|replica| replica.peer != peer) {
        return Err(ImportError::Replaced);
    }

    let base = queued.import.base_offset;
    match purge::transfer_start_offset(&host.log_dir, group, &header, source)? {
        Some(from) if base > from => Err(ImportError::Gap { from, base }),
        from => Ok(from.filter(|from| *from < queued.import.next_offset)),
    }
}

/// Reports only local storage failures. A deleted or moving replica is not a fault, and invalid
/// data from another broker says nothing about local data.
fn report(host: &LogDirHost, group: RaftGroupId, error: compaction::Error) -> ImportError {
    let compaction::Error::Storage(error) = error else {
        return ImportError::Prune(error);
    };

    if matches!(
        error,
        storage::Error::ColumnFamilies(_) | storage::Error::Log(_)
    ) {
        host.report_fault("cannot import records", &error);
        host.check_corruption(group, &error);
    }
    ImportError::Storage(error)
}
