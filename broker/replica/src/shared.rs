//! The state shared by all handles to one partition, including its location, which changes when the
//! partition moves to another directory.

use super::Error;
use super::backpressure::Backpressure;
use super::backup::BackupState;
use super::log_dir_host::{LogDirHost, RaftHandle, RaftWorker};
use super::space::ReplicaSpace;
use millrace_common::entry::StateBase;
use millrace_common::ports::{Ack, PeerId, RaftGroupId, StateMachine as _};
use millrace_common::recent::{Recent, RecordTraffic};
use millrace_metadata::BrokerId;
use millrace_partition::{
    Command, Output, Partition, PartitionRejection, PartitionView, TopicConfig,
};
use millrace_raft::runtime::QueueFull;
use millrace_raft::{RaftError, RaftRole, Reply};
use millrace_storage as storage;
use millrace_storage::log_dir::LogDir;
use millrace_storage::seal::Checkpoint;
use parking_lot::{Mutex, RwLock};
use raft::SnapshotStatus;
use raft::eraftpb::Message;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

pub(super) struct SharedPartition {
    pub group: RaftGroupId,
    pub view: PartitionView,
    pub config: RwLock<Arc<TopicConfig>>,
    pub max_entry_bytes: usize,
    /// This replica's raft peer id.
    pub peer: PeerId,
    /// The group's replicas and their brokers.
    members: RwLock<Arc<[(PeerId, BrokerId)]>>,
    /// The first corruption found, if any.
    pub corruption: OnceLock<Box<storage::Error>>,
    /// The state when that corruption took the replica offline. Its log is sealed up to there.
    pub last_checkpoint: Arc<OnceLock<Box<Checkpoint>>>,
    /// The bytes that clients have produced and fetched since the last load report.
    pub produced_bytes: AtomicU64,
    pub fetched_bytes: AtomicU64,
    pub recent_traffic: Arc<Mutex<Recent<RecordTraffic>>>,
    pub backpressure: Backpressure,
    pub space: ReplicaSpace,
    /// Held during a round of log compaction, and during a repair. A round that had passed a run
    /// before a repair brought back its values would go on to purge their tombstones.
    pub compaction_lock: Mutex<()>,
    /// The earliest expiry of a tombstone, as of the last complete compaction round. It is 0 until
    /// the first round after a start.
    pub delete_horizon_ms: AtomicI64,
    /// See [`crate::PartitionHandle::requested_log_start`].
    pub requested_log_start: AtomicI64,
    pub backup: Mutex<BackupState>,
    location: RwLock<Arc<ReplicaLocation>>,
}

/// The log directory and raft worker that currently host a partition.
pub(super) struct ReplicaLocation {
    pub log_dir: Arc<LogDir>,
    raft: RaftHandle,
    host: Weak<LogDirHost>,
    /// False during the switchover to another directory.
    accepts_commands: bool,
    /// Incremented each time the location is set, so that readers can detect a move.
    generation: u64,
}

impl ReplicaLocation {
    pub fn new(host: &Weak<LogDirHost>, log_dir: Arc<LogDir>, raft: RaftHandle) -> ReplicaLocation {
        ReplicaLocation {
            log_dir,
            raft,
            host: host.clone(),
            accepts_commands: true,
            generation: 0,
        }
    }
}

impl SharedPartition {
    pub fn new(
        group: RaftGroupId,
        view: PartitionView,
        config: Arc<TopicConfig>,
        max_entry_bytes: usize,
        (peer, members): (PeerId, Vec<(PeerId, BrokerId)>),
        location: ReplicaLocation,
    ) -> SharedPartition {
        SharedPartition {
            group,
            view,
            config: RwLock::new(config),
            max_entry_bytes,
            peer,
            members: RwLock::new(members.into()),
            corruption: OnceLock::new(),
            last_checkpoint: Arc::default(),
            produced_bytes: AtomicU64::new(0),
            fetched_bytes: AtomicU64::new(0),
            recent_traffic: Arc::default(),
            backpressure: Backpressure::default(),
            space: ReplicaSpace::default(),
            compaction_lock: Mutex::default(),
            delete_horizon_ms: AtomicI64::new(0),
            requested_log_start: AtomicI64::new(0),
            backup: Mutex::default(),
            location: RwLock::new(Arc::new(location)),
        }
    }

    pub fn members(&self) -> Arc<[(PeerId, BrokerId)]> {
        self.members.read().clone()
    }

    /// Updates the replica list and the worker's routes.
    pub fn set_members(&self, members: Vec<(PeerId, BrokerId)>) {
        let members: Arc<[_]> = members.into();
        *self.members.write() = members.clone();
        if let Ok(host) = self.host() {
            let group = self.group;
            host.call(group, move |worker| {
                worker.transport().set_route(group, &members);
                // A quiesced follower would not notice that its leader's replica is gone.
                worker.wake([group]);
            });
        }
    }

    /// Delivers a raft message. It is dropped if the worker's queue is full, which raft tolerates
    /// like network loss.
    pub fn deliver(&self, mut message: Message) {
        let location = self.location();
        if self.space.admit(&mut message, &location.log_dir.space) {
            let _ = location.raft.message(self.group, message);
        }
    }

    /// Runs `call` on the replica's worker, unless its queue is full.
    pub fn call(
        &self,
        call: impl FnOnce(&mut RaftWorker) + Send + 'static,
    ) -> Result<(), QueueFull> {
        self.location().raft.call(call)
    }

    /// Like [`Self::call`], but bypasses the worker's queue limit.
    pub fn force_call(&self, call: impl FnOnce(&mut RaftWorker) + Send + 'static) {
        self.location().raft.force_call(call);
    }

    pub fn report_snapshot(&self, peer: PeerId, status: SnapshotStatus) {
        let location = self.location();
        location.raft.report_snapshot(self.group, peer, status);
    }

    pub fn location(&self) -> Arc<ReplicaLocation> {
        self.location.read().clone()
    }

    /// Sets the partition's location and resumes accepting commands.
    pub fn set_location(&self, location: ReplicaLocation) {
        let mut current = self.location.write();
        let generation = current.generation + 1;
        *current = Arc::new(ReplicaLocation {
            generation,
            ..location
        });
    }

    /// Rejects commands with a not-leader error until the next `set_location`.
    pub fn pause_commands(&self) {
        let mut current = self.location.write();
        *current = Arc::new(ReplicaLocation {
            log_dir: current.log_dir.clone(),
            raft: current.raft.clone(),
            host: current.host.clone(),
            accepts_commands: false,
            generation: current.generation,
        });
    }

    /// Calls `f` with the partition's log directory. Retries if the partition moved in the
    /// meantime, because the old copy is being deleted and the result may be incomplete.
    pub fn with_log_dir<T>(&self, f: impl Fn(&LogDir) -> T) -> T {
        loop {
            let location = self.location();
            let result = f(&location.log_dir);
            if self.location().generation == location.generation {
                return result;
            }
        }
    }

    /// Like [`Self::with_log_dir`], but fails if this replica has been deleted by the end of the
    /// read. The directory may already hold its empty replacement, which has the same group ID.
    pub fn read_storage<T>(
        &self,
        read: impl Fn(&LogDir) -> Result<T, storage::Error>,
    ) -> Result<T, storage::Error> {
        let result = self.with_log_dir(read);
        if self.view.is_closed() {
            return Err(storage::Error::UnknownGroup(self.group));
        }
        result
    }

    /// Like [`Self::read_storage`], for a read that may wait for the disk. A read that hangs then
    /// counts against the directory's health.
    pub fn read_from_disk<T>(
        &self,
        read: impl Fn(&LogDir) -> Result<T, storage::Error>,
    ) -> Result<T, storage::Error> {
        self.read_storage(|log_dir| {
            let _timed = log_dir.latency.start_read();
            read(log_dir)
        })
    }

    pub fn command(
        &self,
        command: Command,
        ack: Ack,
        callback: impl FnOnce(Result<Output, RaftError<PartitionRejection>>) + Send + 'static,
    ) {
        let location = self.location();
        if !location.accepts_commands {
            return callback(Err(RaftError::NotLeader {
                leader: PeerId::NONE,
            }));
        }
        location
            .raft
            .command(self.group, command, ack, Reply::new(callback));
    }

    pub fn confirm_leadership(
        &self,
        callback: impl FnOnce(Result<(), RaftError<PartitionRejection>>) + Send + 'static,
    ) {
        let group = self.group;
        let reply = Reply::new(callback);
        // If the queue is full, the reply is dropped, which completes it with an error.
        let _ = self
            .location()
            .raft
            .call(move |worker| worker.confirm_leadership(group, reply));
    }

    pub fn lower_required_voters(&self, voters: usize) {
        let group = self.group;
        self.force_call(move |worker| worker.lower_required_voters(group, voters));
    }

    /// Calls `visitor` with the partition's state machine on its worker's thread, unless the
    /// partition has been removed by then.
    pub fn inspect(
        &self,
        visitor: impl FnOnce(&Partition) + Send + 'static,
    ) -> Result<(), RaftError<PartitionRejection>> {
        let group = self.group;
        let queued = self.location().raft.call(move |worker| {
            if let Some(machine) = worker.machine(group) {
                visitor(machine);
            }
        });
        queued.map_err(|_| RaftError::Overloaded)
    }

    /// Takes this replica offline if `error` indicates corruption. Other replicas in the directory
    /// are not affected. Damage to a sealed run is no such error, because it can be repaired.
    pub fn check_corruption(&self, error: &storage::Error) {
        if !error.is_corruption() || self.corruption.set(Box::new(error.clone())).is_err() {
            return;
        }
        if let Ok(host) = self.host() {
            let group = self.group;
            let reason = error.to_string();
            let last_checkpoint = self.last_checkpoint.clone();
            host.call(group, move |worker| {
                // After an earlier fault, the state machine cannot be trusted.
                if let Some(status) = worker.status(group)
                    && !matches!(status.role, RaftRole::Offline(_))
                    && let Some(machine) = worker.machine_mut(group)
                    && let Ok(state_machine) = machine.snapshot()
                {
                    let _ = last_checkpoint.set(Box::new(Checkpoint {
                        group,
                        applied: status.applied,
                        conf_state: status.membership.into(),
                        state_machine,
                        base: StateBase::None,
                        aborted: machine.recent_aborted().to_vec(),
                    }));
                }
                worker.take_offline(group, &reason);
            });
        }
    }

    pub fn host(&self) -> Result<Arc<LogDirHost>, Error> {
        self.location().host.upgrade().ok_or(Error::NoDirectory)
    }

    pub fn set_config(&self, config: TopicConfig) {
        // Records that have expired so far might not expire again under another retention.
        let retention = |config: &TopicConfig| {
            let deletes = config.cleanup_policy.is_delete();
            deletes.then_some((config.retention_ms, config.retention_bytes))
        };
        if retention(&self.config.read()) != retention(&config) {
            let log_start = self.view.positions().log_start;
            self.requested_log_start
                .fetch_max(log_start.0, Ordering::Relaxed);
        }

        *self.config.write() = Arc::new(config);
        self.apply_config();
    }

    /// Passes the current configuration to the state machine. Called after a change, and after a
    /// move, during which a change may have been missed.
    pub fn apply_config(&self) {
        let config = self.config.read().clone();
        if let Ok(host) = self.host() {
            host.note_cleanup_policy(self);
            let group = self.group;
            host.call(group, move |worker| {
                if let Some(machine) = worker.machine_mut(group) {
                    machine.set_config(config);
                }
            });
        }
    }
}
