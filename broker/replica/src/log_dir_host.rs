//! [`LogDirHost`] runs one log directory: its storage, raft workers, log thread and partitions.

use super::backpressure::BacklogLimiter;
use super::catch_up::ImportQueue;
use super::failure::MetadataFailure;
use super::faults::FaultyReplicas;
use super::full_disk::{self, SpaceWork};
use super::handle::PartitionHandle;
use super::metadata_host::MetadataHost;
use super::network::WorkerTransport;
use super::sealing::SealingState;
use super::shared::{ReplicaLocation, SharedPartition};
use super::unclean_election::prepare_survivor;
use super::{EngineOptions, Error, LogDirStatus, ReplicaSpec};
use millrace_common::liveness::StepTimer;
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use millrace_metadata as metadata;
use millrace_partition::signals::MaintenanceSignals;
use millrace_partition::{Partition, RoleChanges, TopicConfig};
use millrace_raft::runtime::{self, RuntimeSettings, WorkerThread};
use millrace_raft::{GroupConfig, RaftRole, RaftStatus, Worker};
use millrace_storage as storage;
use millrace_storage::column_families::ColumnFamilies;
use millrace_storage::log_dir::LogDir;
use millrace_storage::reserve::{ReserveUse, SpaceReserve};
use millrace_storage::writer::{LogThread, Submitter};
use millrace_storage::{damage, scrub};
use parking_lot::{Mutex, RwLock};
use raft::eraftpb::ConfState;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hasher};
use std::path::Path;
use std::sync::mpsc::channel;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long to wait for a raft worker to add or remove a partition.
const WORKER_TIMEOUT: Duration = Duration::from_secs(30);

/// A directory whose in-progress write is this old is considered stalled, and is not waited for.
const STALLED_WRITE_THRESHOLD: Duration = Duration::from_secs(2);

pub(super) type RaftWorker = Worker<Submitter, Partition, WorkerTransport>;
pub(super) type RaftHandle = runtime::WorkerHandle<Submitter, Partition, WorkerTransport>;

/// A replica's state machine, the index that it has applied, and its log.
pub(super) struct LoadedReplica {
    pub machine: Partition,
    pub applied: Index,
    pub log: storage::GroupLog,
}

pub(super) struct LogDirHost {
    pub path: String,
    workers: Vec<WorkerThread<Submitter, Partition, WorkerTransport>>,
    /// Present in the directory that holds the metadata raft group.
    pub metadata: Option<MetadataHost>,
    pub log_thread: LogThread,
    pub log_dir: Arc<LogDir>,
    pub column_families: Arc<dyn ColumnFamilies>,
    partitions: RwLock<BTreeMap<RaftGroupId, Arc<SharedPartition>>>,
    max_entry_bytes: usize,
    role_changes: Arc<RoleChanges>,
    pub signals: Arc<MaintenanceSignals>,
    /// The partitions that may have log compaction enabled.
    pub compacted: Mutex<BTreeSet<RaftGroupId>>,
    pub imports: ImportQueue,
    pub sealing: SealingState,
    pub backlog_limiter: Mutex<BacklogLimiter>,
    pub space_work: SpaceWork,
    pub faulty: FaultyReplicas,
    /// The replicas that clients have used since the last [`super::Engine::take_traffic`].
    pub busy: Mutex<BTreeSet<RaftGroupId>>,
    this: Weak<LogDirHost>,
}

/// A partition's state machine and raft state, borrowed on its worker's thread.
pub(super) struct PartitionVisit<'a> {
    pub machine: &'a mut Partition,
    pub applied: Index,
    pub conf_state: &'a ConfState,
}

/// A partition that has been removed from its worker.
pub(super) struct ReleasedPartition {
    pub log: storage::GroupLog,
    pub machine: Partition,
    pub status: RaftStatus,
}

impl Drop for LogDirHost {
    /// Stops the workers before the log thread. A stopped worker has dropped its submitter, and
    /// with it its reference to the storage. Afterwards only outstanding [`PartitionHandle`]s keep
    /// the directory open.
    fn drop(&mut self) {
        for worker in self.workers.drain(..) {
            if worker.stop().is_err() {
                tracing::error!(path = %self.path, "a raft worker panicked");
            }
        }
        if let Some(Err(_)) = self.metadata.take().map(MetadataHost::stop) {
            tracing::error!(path = %self.path, "the metadata raft worker panicked");
        }
    }
}

impl LogDirHost {
    pub fn status(&self) -> LogDirStatus {
        let erasure = self.log_dir.erasure.status();
        let paused = self.paused_replicas();
        LogDirStatus {
            path: self.path.clone(),
            stats: self.log_dir.stats(),
            write_duration: self.log_thread.current_write_duration(),
            read_duration: self.log_dir.latency.current_read_duration(),
            log_bytes: self.log_dir.log.bytes(),
            log_budget_bytes: self.log_dir.log_budget_bytes(),
            log_backlog_bytes: self.log_dir.log.backlog_bytes(),
            replay_budget_bytes: self.log_dir.log.bounds().budget_bytes,
            share_written_twice: self.sealing.share_written_twice(),
            column_family_bytes: self.log_dir.runs.disk_bytes().ok(),
            run_files: self.column_families.file_counts(),
            trash_bytes: self.column_families.trash_bytes(),
            erasure_pending_age: erasure.pending_age(millrace_process::clock::now_ms()),
            erasure_exempt_replicas: self.erasure_exempt_replicas() + erasure.importing_replicas,
            salvage_files: erasure.salvage_files,
            free_bytes: self.log_dir.space.free_bytes(),
            reserve_bytes: self.log_dir.space.reserve_bytes(),
            has_free_space: self.log_dir.space.has_free_space(),
            paused_replicas: paused.len(),
            paused_backlog_bytes: paused
                .iter()
                .map(|shared| shared.space.backlog_bytes())
                .sum(),
            damaged_runs: damage::current(&self.log_dir).len(),
            scrub: scrub::status(&self.log_dir),
            has_failed: self.log_thread.has_failed(),
            tail_cache_bytes: self.log_dir.cached_bytes(),
            block_cache_bytes: self.column_families.cached_bytes(),
            queued_events: self
                .workers
                .iter()
                .map(|worker| worker.handle().queued())
                .sum(),
            rejected_events: self.raft_handles().map(|raft| raft.rejected()).sum(),
            raft: self.workers.iter().map(WorkerThread::stats).sum(),
        }
    }

    /// Returns the step timers of all raft workers of this directory.
    pub fn worker_timers(&self) -> impl Iterator<Item = StepTimer> {
        let metadata = self.metadata.as_ref().map(MetadataHost::timer);
        self.workers.iter().map(WorkerThread::timer).chain(metadata)
    }

    /// Returns the age of the in-progress step of the worker that hosts `group`.
    pub fn current_step_duration(&self, group: RaftGroupId) -> Duration {
        self.workers[self.worker_of(group)].timer().elapsed()
    }

    pub fn is_empty(&self) -> bool {
        self.log_dir.groups.ids().is_empty() && self.log_dir.groups.corrupt().is_empty()
    }

    /// Opens a directory and starts its threads. `others_are_empty` is true if all other
    /// directories are known to be empty.
    pub fn open(
        path: &Path,
        options: &EngineOptions,
        others_are_empty: bool,
        role_changes: &Arc<RoleChanges>,
    ) -> Result<Arc<LogDirHost>, Error> {
        let name = path.display().to_string();
        let io = |error: std::io::Error| Error::Io {
            path: name.clone(),
            reason: error.to_string(),
        };
        let storage_error = |error: storage::Error| Error::Storage {
            path: name.clone(),
            error,
        };

        let disk = options.backend.open_disk(path).map_err(io)?;
        let reserve_bytes = full_disk::reserve_bytes(&options.log_dir);
        let reserve = SpaceReserve::open(disk.clone(), reserve_bytes).map_err(io)?;
        reserve.ensure_free(full_disk::OPEN_BYTES, ReserveUse::LastResort);

        let column_families = options
            .backend
            .open_column_families(path, &options.column_families)?;
        let log_dir = LogDir::open(
            disk,
            column_families.clone(),
            options.log_dir.clone(),
            random_salt(),
        )
        .map_err(storage_error)?;
        let log_dir = Arc::new(log_dir.with_reserve(reserve));

        // Any failed write in this directory counts as a metadata failure, because the next
        // metadata write would fail too.
        let failure = MetadataFailure::default();
        let log_failed = failure.clone();
        let log_failed = move |error: &storage::Error| log_failed.signal(&error.to_string());
        let log_thread = LogThread::spawn(log_dir.clone(), &name, log_failed).map_err(io)?;

        let faulty = FaultyReplicas::default();
        for (group, error) in log_dir.groups.corrupt() {
            faulty.insert_corrupt(group, &error.to_string());
        }

        // Start the raft workers.
        let worker_count = options.workers.max(1);
        let mut workers = Vec::new();
        for n in 0..worker_count {
            let runtime = RuntimeSettings {
                name: format!("raft-{n} {name}"),
                tick: options.tick,
                ..Default::default()
            };
            let settings = options.raft.shared_by(worker_count);
            let submitters = log_thread.submitters();
            let transport = WorkerTransport::for_partitions(options);
            let faults = faulty.clone();
            let new_worker = move |handle: RaftHandle| {
                let submitter = submitters.submitter(Arc::new(move |token, result| {
                    handle.persisted(token, result)
                }));
                Worker::new(settings, submitter, transport)
                    .on_fault(move |group, fault| faults.insert(group, fault.clone()))
            };
            workers.push(WorkerThread::spawn(&runtime, new_worker, |_, _| ()).map_err(io)?);
        }

        let mark_failed = log_thread.failure_reporter();
        let handles: Vec<RaftHandle> = workers.iter().map(WorkerThread::handle).collect();
        column_families.on_failure(Box::new(move |error| {
            mark_failed(&error.clone().into());
            // Take the replicas offline now. An idle worker would otherwise keep its leaderships
            // until its next write.
            for handle in &handles {
                handle.persisted(0, Err(error));
            }
        }));

        let metadata = if options.metadata_directory.as_deref() == Some(path) {
            Some(MetadataHost::open(
                &name,
                &log_dir,
                &log_thread,
                options,
                others_are_empty,
                failure,
            )?)
        } else {
            None
        };

        let max_entry_bytes = log_dir
            .log
            .max_entry_bytes()
            .min(options.raft.max_uncommitted_bytes as usize);
        Ok(Arc::new_cyclic(|this| LogDirHost {
            path: name,
            workers,
            metadata,
            log_thread,
            log_dir,
            column_families,
            partitions: RwLock::default(),
            max_entry_bytes,
            role_changes: role_changes.clone(),
            signals: Arc::default(),
            compacted: Mutex::default(),
            imports: ImportQueue::default(),
            sealing: SealingState::default(),
            backlog_limiter: Mutex::default(),
            space_work: SpaceWork::default(),
            faulty,
            busy: Mutex::default(),
            this: this.clone(),
        }))
    }

    /// Returns the partitions stored in this directory, except those in `excluded`.
    pub fn stored_partitions(&self, excluded: &BTreeSet<RaftGroupId>) -> Vec<RaftGroupId> {
        let mut found = self.log_dir.groups.ids();
        found.retain(|group| *group != metadata::GROUP && !excluded.contains(group));
        found
    }

    /// Returns true if a write has been in progress for too long, because the disk is hung or full.
    pub fn is_stalled(&self) -> bool {
        self.log_thread.current_write_duration() >= STALLED_WRITE_THRESHOLD
    }

    /// Creates replicas on disk without starting them.
    pub fn create_replicas(&self, new: &[(RaftGroupId, Vec<PeerId>)]) -> Result<(), Error> {
        // A joining replica may replace a replica that was just deleted. Drain the log first, so
        // that the old replica's last writes are not attributed to the new replica.
        let joining = new.iter().find(|(_, voters)| voters.is_empty());
        if let Some((group, _)) = joining
            && (self.is_stalled() || !self.log_thread.drain(WORKER_TIMEOUT))
        {
            return Err(Error::Group {
                group: *group,
                reason: "timed out waiting for pending log writes".to_owned(),
            });
        }
        let created = self.log_dir.create(new);
        created.map_err(|error| self.storage_error(error))
    }

    /// Starts replicas stored in this directory.
    pub fn start(
        &self,
        new: Vec<(RaftGroupId, ReplicaSpec)>,
    ) -> Vec<(RaftGroupId, Result<PartitionHandle, Error>)> {
        self.start_with(new, |group, config| self.load(group, config))
    }

    /// Starts replicas from the state that `load` returns.
    pub fn start_with(
        &self,
        new: Vec<(RaftGroupId, ReplicaSpec)>,
        mut load: impl FnMut(RaftGroupId, Arc<TopicConfig>) -> Result<LoadedReplica, Error>,
    ) -> Vec<(RaftGroupId, Result<PartitionHandle, Error>)> {
        let (sender, receiver) = channel();
        let mut views = BTreeMap::new();
        let mut failed = Vec::new();
        let mut shared_config = Arc::new(TopicConfig::default());

        // Load each replica and hand it to its raft worker.
        for (group, spec) in new {
            let ReplicaSpec {
                peer,
                members,
                config,
                won_election,
            } = spec;
            // The partitions of a topic are adjacent, and share one copy of its configuration.
            if *shared_config != config {
                shared_config = Arc::new(config);
            }
            let loaded = load(group, shared_config.clone()).and_then(|mut replica| {
                let mut last_old_index = Index::ZERO;
                if let Some(election) = &won_election {
                    last_old_index = prepare_survivor(&self.log_dir, &mut replica, election)
                        .map_err(|error| self.mark_corrupt(group, error.to_string()))?;
                }
                let mut config = group_config(group, peer, replica.applied);
                config.membership_index = replica.applied.max(last_old_index);
                Ok((replica.machine, config, replica.log))
            });

            match loaded {
                Ok((machine, group_config, log)) => {
                    let parts = (machine.view(), machine.config().clone(), peer);
                    views.insert(group, (parts, members.clone()));
                    let sender = sender.clone();
                    let add = move |worker: &mut RaftWorker| {
                        worker.transport().set_route(group, &members);
                        let added = worker.add(&group_config, log, machine);
                        let _ = sender.send((group, added.map_err(|error| error.to_string())));
                    };
                    self.call(group, add);
                }
                Err(error) => failed.push((group, Err(error))),
            }
        }
        drop(sender);

        // Register each replica once its worker has added it.
        let mut started = failed;
        while let Ok((group, added)) = receiver.recv_timeout(WORKER_TIMEOUT) {
            let Some(((view, config, peer), members)) = views.remove(&group) else {
                continue;
            };
            if let Err(reason) = &added {
                self.faulty.insert_corrupt(group, reason);
            }
            started.push((
                group,
                added
                    .map_err(|reason| Error::Group { group, reason })
                    .map(|()| {
                        let shared = Arc::new(SharedPartition::new(
                            group,
                            view,
                            config,
                            self.max_entry_bytes,
                            (peer, members),
                            self.location(group),
                        ));
                        self.register(&shared);
                        shared
                            .view
                            .subscribe_role_changes(group, &self.role_changes);
                        PartitionHandle { shared }
                    }),
            ));
        }

        let timed_out = |group| {
            (
                group,
                Err(Error::Group {
                    group,
                    reason: "timed out waiting for the raft worker".to_owned(),
                }),
            )
        };
        started.extend(views.into_keys().map(timed_out));
        started
    }

    fn load(&self, group: RaftGroupId, config: Arc<TopicConfig>) -> Result<LoadedReplica, Error> {
        let (start, base) = self
            .log_dir
            .start_state_and_base(group)
            .map_err(|error| self.storage_error(error))?;
        let machine = if start.state_machine.is_empty() {
            Partition::new(config, self.max_entry_bytes)
        } else {
            Partition::from_checkpoint(config, self.max_entry_bytes, &start.state_machine, &base)
                .map_err(|error| self.mark_corrupt(group, error.to_string()))?
        };
        Ok(LoadedReplica {
            machine,
            applied: start.applied,
            log: start.log,
        })
    }

    fn mark_corrupt(&self, group: RaftGroupId, reason: String) -> Error {
        self.faulty.insert_corrupt(group, &reason);
        Error::Group { group, reason }
    }

    /// Stops replicas, and leaves their data as it is.
    pub fn stop(&self, groups: &BTreeSet<RaftGroupId>) -> Result<(), Error> {
        let mut removed = Vec::new();
        for group in groups.iter().copied() {
            let partition = self.partitions.write().remove(&group);
            let (sender, receiver) = channel();
            self.call(group, move |worker| {
                drop(worker.remove(group));
                worker.transport().remove_route(group);
                let _ = sender.send(());
            });
            removed.push((group, partition, receiver));
        }
        let mut unresponsive = None;
        for (group, partition, receiver) in removed {
            if receiver.recv_timeout(WORKER_TIMEOUT).is_err() {
                unresponsive = Some(group);
            }
            if let Some(shared) = partition {
                shared.view.close();
            }
        }
        if let Some(group) = unresponsive {
            return Err(Error::Group {
                group,
                reason: "timed out waiting for the raft worker".to_owned(),
            });
        }
        // An import that has already checked its replica must not continue in a successor with the
        // same ID. Later imports find that the partition has been removed.
        self.imports.wait_for_running();
        Ok(())
    }

    /// Deletes replicas in one durable write. If there are several, all of them must be in this
    /// directory.
    pub fn delete(&self, groups: &BTreeSet<RaftGroupId>) -> Result<(), Error> {
        self.stop(groups)?;
        let deleted = match groups.first() {
            Some(group) if groups.len() == 1 => self.log_dir.delete(*group),
            _ => self.log_dir.delete_all(groups),
        };
        deleted.map_err(|error| self.storage_error(error))?;
        groups.iter().for_each(|group| self.faulty.remove(*group));
        Ok(())
    }

    /// Removes a partition from its worker, if it has no work in progress.
    pub fn release(&self, group: RaftGroupId) -> Option<ReleasedPartition> {
        let (sender, receiver) = channel();
        let cancelled = Arc::new(Mutex::new(false));
        let is_cancelled = cancelled.clone();
        self.call(group, move |worker| {
            // Hold the lock until the send, so that the caller cannot time out and lose the removed
            // partition.
            let is_cancelled = is_cancelled.lock();
            let released = (!*is_cancelled)
                .then(|| worker.remove_idle(group))
                .flatten();
            if let Some((log, machine, status)) = released {
                worker.transport().remove_route(group);
                let _ = sender.send(ReleasedPartition {
                    log,
                    machine,
                    status,
                });
            }
        });
        let released = receiver.recv_timeout(WORKER_TIMEOUT);
        *cancelled.lock() = true;
        released.or_else(|_| receiver.try_recv()).ok()
    }

    /// Starts running a partition in this directory. `log` and `machine` reflect the state at index
    /// `applied`.
    pub fn adopt(
        &self,
        shared: &Arc<SharedPartition>,
        log: storage::GroupLog,
        machine: Partition,
        applied: Index,
    ) -> Result<(), Error> {
        let group = shared.group;
        let config = group_config(group, shared.peer, applied);
        let (sender, receiver) = channel();
        let members = shared.members();
        self.call(group, move |worker| {
            worker.transport().set_route(group, &members);
            let added = worker.add(&config, log, machine);
            let _ = sender.send(added.map_err(|error| error.to_string()));
        });
        let added = receiver
            .recv_timeout(WORKER_TIMEOUT)
            .unwrap_or_else(|_| Err("timed out waiting for the raft worker".to_owned()));
        self.register(shared);
        // Update the location even if the start failed, because the data is now in this directory.
        shared.set_location(self.location(group));
        shared.apply_config();
        added.map_err(|reason| Error::Group { group, reason })
    }

    /// Resumes a partition in this directory after an aborted move.
    pub fn resume(&self, shared: &SharedPartition) {
        shared.set_location(self.location(shared.group));
    }

    /// Makes a running partition known to readers and to the maintenance thread.
    fn register(&self, shared: &Arc<SharedPartition>) {
        self.partitions.write().insert(shared.group, shared.clone());
        // Signal afterwards, so that the maintenance thread finds the partition when it acts.
        shared
            .view
            .subscribe_maintenance(shared.group, &self.signals);
        self.note_cleanup_policy(shared);
        self.space_work.watch(shared.group);
    }

    /// Unregisters a partition that has moved to another directory.
    pub fn unregister(&self, group: RaftGroupId) {
        self.partitions.write().remove(&group);
    }

    pub fn find(&self, group: RaftGroupId) -> Option<Arc<SharedPartition>> {
        self.partitions.read().get(&group).cloned()
    }

    pub fn partition_count(&self) -> usize {
        self.partitions.read().len()
    }

    pub fn partitions(&self) -> Vec<Arc<SharedPartition>> {
        self.partitions.read().values().cloned().collect()
    }

    /// Asynchronously calls `visitor` with each group's state machine, on its worker's thread.
    pub fn visit(
        &self,
        groups: Vec<RaftGroupId>,
        visitor: impl FnMut(RaftGroupId, &mut PartitionVisit<'_>) + Clone + Send + 'static,
    ) {
        let mut by_worker: Vec<Vec<RaftGroupId>> = vec![Vec::new(); self.workers.len()];
        for group in groups {
            by_worker[self.worker_of(group)].push(group);
        }
        for (runtime, groups) in self
            .workers
            .iter()
            .zip(by_worker)
            .filter(|(_, groups)| !groups.is_empty())
        {
            let mut visitor = visitor.clone();
            // If the worker's queue is full, this work is left for a later round.
            let _ = runtime.handle().call(move |worker| {
                for group in groups {
                    let Some(status) = worker
                        .status(group)
                        .filter(|s| !matches!(s.role, RaftRole::Offline(_)))
                    else {
                        continue;
                    };
                    if let Some(machine) = worker.machine_mut(group) {
                        visitor(
                            group,
                            &mut PartitionVisit {
                                machine,
                                applied: status.applied,
                                conf_state: &status.membership.into(),
                            },
                        );
                    }
                }
            });
        }
    }

    pub fn raft_handles(&self) -> impl Iterator<Item = RaftHandle> {
        self.workers.iter().map(WorkerThread::handle)
    }

    /// Returns each worker with the items of the groups that it would host. Workers without any
    /// items are left out.
    pub fn split_by_worker<I: Copy>(
        &self,
        items: &[I],
        group_of: fn(&I) -> RaftGroupId,
    ) -> Vec<(RaftHandle, Vec<I>)> {
        let mut split = Vec::from_iter(self.raft_handles().map(|raft| (raft, Vec::new())));
        for item in items {
            split[self.worker_of(group_of(item))].1.push(*item);
        }
        split.retain(|(_, items)| !items.is_empty());
        split
    }

    /// See [`super::Engine::query_leaders`].
    pub fn query_leaders(
        &self,
        groups: &Arc<Vec<(RaftGroupId, bool)>>,
        report: &(impl FnMut(RaftGroupId, RaftStatus) + Clone + Send + 'static),
    ) {
        for runtime in &self.workers {
            let groups = groups.clone();
            let mut report = report.clone();
            let _ = runtime.handle().call(move |worker| {
                for (group, include_quiesced) in &*groups {
                    if let Some(status) = worker.leader_status(*group, *include_quiesced) {
                        report(*group, status);
                    }
                }
            });
        }
    }

    /// See [`super::Engine::query_replicas`].
    pub fn query_replicas(
        &self,
        groups: &Arc<[RaftGroupId]>,
        report: &(impl FnMut(RaftGroupId, RaftStatus) + Clone + Send + 'static),
    ) {
        for runtime in &self.workers {
            let groups = groups.clone();
            let mut report = report.clone();
            let _ = runtime.handle().call(move |worker| {
                for group in &*groups {
                    if let Some(status) = worker.status(*group) {
                        report(*group, status);
                    }
                }
            });
        }
    }

    /// Calls [`SharedPartition::check_corruption`] on the partition of `group`.
    pub fn check_corruption(&self, group: RaftGroupId, error: &storage::Error) {
        if let Some(shared) = self.find(group) {
            shared.check_corruption(error);
        }
    }

    pub fn report_fault(&self, message: &str, error: &storage::Error) {
        tracing::error!(path = %self.path, %error, "{message}");
    }

    pub fn storage_error(&self, error: storage::Error) -> Error {
        Error::Storage {
            path: self.path.clone(),
            error,
        }
    }

    fn worker_of(&self, group: RaftGroupId) -> usize {
        (group.0 % self.workers.len() as u64) as usize
    }

    fn location(&self, group: RaftGroupId) -> ReplicaLocation {
        ReplicaLocation::new(&self.this, self.log_dir.clone(), self.raft(group))
    }

    fn raft(&self, group: RaftGroupId) -> RaftHandle {
        self.workers[self.worker_of(group)].handle()
    }

    /// Runs `call` on the group's worker. It is neither dropped nor blocked by a full queue, since
    /// a worker that hangs on a disk read must not block the caller.
    pub fn call(&self, group: RaftGroupId, call: impl FnOnce(&mut RaftWorker) + Send + 'static) {
        self.raft(group).force_call(call);
    }
}

fn group_config(group: RaftGroupId, peer: PeerId, applied: Index) -> GroupConfig {
    GroupConfig {
        group,
        peer,
        applied,
        membership_index: applied,
        seed: group.0,
    }
}

/// Returns a random salt. It differs each time a directory is opened, so that stale bytes in a
/// recycled file never validate.
pub(super) fn random_salt() -> u64 {
    std::collections::hash_map::RandomState::new()
        .build_hasher()
        .finish()
}
