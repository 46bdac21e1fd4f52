//! The replica engine: combines storage, raft and the partition state machine, and runs them on
//! threads.
//!
//! ```text
//! caller -> PartitionHandle -> raft worker -> log thread -> disk
//!               |                  |
//!               |                  +-> partition (state machine) -> view: offsets, waiters
//!               +-> log directory: reads
//! ```
//!
//! Each log directory has its own raft workers and log thread, and threads for sealing, for
//! imports from other replicas, for retention, for erasure, for log compaction and for the scrub.
//!
//! **Invariant:** when a log directory fails, only its replicas go offline. Other directories keep
//! working.

mod backend;
mod backpressure;
mod backup;
mod catch_up;
mod cleaner;
mod cleanup_plan;
pub mod compaction;
mod deferred_read;
mod deletion;
mod disk_latency;
mod erasure;
mod failure;
mod faults;
mod fencing;
mod full_disk;
mod groups;
mod handle;
mod log_dir_host;
mod maintenance;
mod maintenance_queries;
mod metadata_host;
mod mirror;
mod mover;
mod network;
mod next_record;
mod positions;
mod producer_eviction;
pub mod prune;
mod repair;
pub mod replay;
mod scrub;
mod sealing;
mod share;
mod shared;
mod space;
mod stored;
#[cfg(any(test, feature = "test-util"))]
pub mod test_util;
#[cfg(test)]
mod tests;
mod throttle;
mod tiered;
mod traffic;
mod unclean_election;
mod unpin;

pub use backend::StorageBackend;
pub use backpressure::{Backpressure, MAX_BACKPRESSURE_DELAY};
pub use backup::{BackupHold, CompactionProgress};
pub use catch_up::ImportError;
pub use deferred_read::{DeferredRead, DeferredReadError, next_offset};
pub use disk_latency::HUNG_READ_THRESHOLD;
pub use groups::LeadershipOp;
pub use handle::{AppendError, PartitionHandle, ReadError};
pub use maintenance::MaintenanceOptions;
pub use millrace_storage::purge::PurgeMark;
pub use network::{Network, NoNetwork, RaftTransport, SharedNetwork};
pub use next_record::NextRecord;
pub use producer_eviction::ProducerLimit;
pub use repair::{
    DiscardPermit, PeerRecords, RepairError, RepairObstacle, RepairPeers, UnrepairedRecords,
};
pub use space::{Admission, PeerWithoutRoom, SpaceShortage, VotersWithRoom};
pub use stored::StoredLog;
pub use unclean_election::survivor_membership;

use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{self as metadata, BrokerId, UncleanElection};
use millrace_partition::{RoleChanges, TopicConfig};
use millrace_raft::settings::RaftSettings;

use log_dir_host::LogDirHost;
use maintenance::{MaintenanceRequest, MaintenanceThread};
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use millrace_storage::stats::LogDirStats;
use millrace_storage::{self as storage, column_families, moving};
use mover::{MoveEndpoint, Mover};
use parking_lot::RwLock;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The raft peer id of the replica in a standalone, single-replica group.
pub const SOLE_PEER: PeerId = PeerId(1);

#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// `log.dirs`.
    pub directories: Vec<PathBuf>,
    /// `metadata.log.dir`: the entry of `directories` that holds the metadata raft group, if this
    /// process has a replica of it.
    pub metadata_directory: Option<PathBuf>,
    /// The raft peer id of the local metadata replica.
    pub metadata_peer: PeerId,
    /// Whether an empty metadata directory bootstraps a single-node cluster. Otherwise it waits for
    /// [`Engine::bootstrap_metadata`].
    pub bootstraps_metadata: bool,
    pub metadata_limits: millrace_metadata::MetadataLimits,
    /// Receives each metadata change when it commits, for the audit log.
    pub metadata_observer: millrace_metadata::CommitObserver,
    pub network: SharedNetwork,
    pub backend: Arc<dyn StorageBackend>,
    pub log_dir: LogDirOptions,
    pub column_families: millrace_rocksdb::RocksSettings,
    /// The number of raft workers per directory.
    pub workers: usize,
    pub raft: RaftSettings,
    /// The raft tick interval. The election timeout is 10 to 20 ticks.
    pub tick: Duration,
    pub maintenance: MaintenanceOptions,
}

impl EngineOptions {
    pub fn new(directories: Vec<PathBuf>) -> EngineOptions {
        EngineOptions {
            directories,
            metadata_directory: None,
            metadata_peer: SOLE_PEER,
            bootstraps_metadata: true,
            metadata_limits: millrace_metadata::MetadataLimits::UNLIMITED,
            metadata_observer: |_| (),
            network: SharedNetwork(Arc::new(NoNetwork)),
            backend: Arc::new(backend::FileSystemBackend),
            log_dir: LogDirOptions::default(),
            column_families: millrace_rocksdb::RocksSettings::default(),
            workers: 1,
            raft: RaftSettings::default(),
            tick: Duration::from_millis(100),
            maintenance: MaintenanceOptions::default(),
        }
    }
}

/// A replica to create, with the initial voters of its group.
pub type NewReplica = (RaftGroupId, Vec<PeerId>);

/// The parameters needed to start a replica.
#[derive(Clone, Debug)]
pub struct ReplicaSpec {
    /// This replica's raft peer id, which is one of `members`.
    pub peer: PeerId,
    /// The replicas of the raft group and their brokers.
    pub members: Vec<(PeerId, BrokerId)>,
    pub config: TopicConfig,
    /// The partition's latest unclean election, if it chose this replica.
    pub won_election: Option<UncleanElection>,
}

impl ReplicaSpec {
    /// Returns the spec for a partition with a single replica.
    pub fn single_replica(config: TopicConfig) -> ReplicaSpec {
        ReplicaSpec {
            peer: SOLE_PEER,
            members: Vec::new(),
            config,
            won_election: None,
        }
    }
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("{path}: {error}")]
    Storage { path: String, error: storage::Error },
    #[error("{path}: {reason}")]
    Io { path: String, reason: String },
    #[error("no log directory is online")]
    NoDirectory,
    #[error("group {group}: {reason}")]
    Group { group: RaftGroupId, reason: String },
    #[error("cannot continue with the metadata in {path}: {reason}")]
    MetadataFailed { path: String, reason: Arc<str> },
}

impl Error {
    /// Returns true if the error persists until the broker restarts.
    fn is_permanent(&self) -> bool {
        matches!(self, Error::Storage { error, .. } if error.is_log_dir_fault())
    }
}

/// Hosts all replicas of this process. `mover` is declared first so that it is dropped before the
/// directories it uses.
pub struct Engine {
    mover: Mover,
    log_dirs: Vec<OnlineLogDir>,
    handles: RwLock<BTreeMap<RaftGroupId, PartitionHandle>>,
    /// Replicas that exist on disk but are not running, because their membership is not known yet
    /// or could not be determined.
    dormant: RwLock<BTreeMap<RaftGroupId, Arc<LogDirHost>>>,
    role_changes: Arc<RoleChanges>,
    /// Whether every directory could be opened.
    is_complete: bool,
}

/// A point-in-time status of an open log directory.
#[derive(Clone, Debug)]
pub struct LogDirStatus {
    pub path: String,
    pub stats: LogDirStats,
    /// How long the oldest write and the oldest read in progress have taken.
    pub write_duration: Duration,
    pub read_duration: Duration,
    pub log_bytes: u64,
    pub log_budget_bytes: u64,
    /// The bytes by which writes are further ahead of sealing than they may be.
    pub log_backlog_bytes: u64,
    pub replay_budget_bytes: u64,
    /// `None` if too little was written recently.
    pub share_written_twice: Option<f64>,
    /// `None` if the size of the column families is unavailable.
    pub column_family_bytes: Option<u64>,
    /// Bytes of deleted records whose disk space has not been released yet.
    pub trash_bytes: u64,
    pub run_files: column_families::RunFileCounts,
    /// The time since the oldest removal of records that may still be in a file, or zero.
    pub erasure_pending_age: Duration,
    /// The number of replicas that are exempt from erasure: stopped, or receiving a snapshot.
    pub erasure_exempt_replicas: usize,
    /// `None` if the files cannot be listed.
    pub salvage_files: Option<u64>,
    pub free_bytes: Option<u64>,
    /// The current size of the space reserve.
    pub reserve_bytes: u64,
    /// Whether there is enough free space to accept new records.
    pub has_free_space: bool,
    /// The followers that take no records until there is room, and the size of those they lack.
    pub paused_replicas: usize,
    pub paused_backlog_bytes: u64,
    /// The number of sealed runs that have an unreadable part.
    pub damaged_runs: usize,
    pub scrub: storage::scrub::ScrubStatus,
    /// A write has failed, and the directory accepts no further writes.
    pub has_failed: bool,
    /// The number of events queued for the raft workers.
    pub queued_events: usize,
    /// The number of events that did not fit into their queues.
    pub rejected_events: u64,
    /// The sum over the raft workers.
    pub raft: millrace_raft::WorkerStats,
    pub tail_cache_bytes: usize,
    pub block_cache_bytes: usize,
}

/// A queued or running move of a replica to another log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaMove {
    pub group: RaftGroupId,
    pub to: String,
    /// Record bytes copied to the target so far.
    pub bytes: u64,
    /// The number of offsets not yet copied.
    pub lag: i64,
}

/// A running log directory. The maintenance thread is dropped first, so that it submits no work to
/// workers that are stopping.
struct OnlineLogDir {
    maintenance: MaintenanceThread,
    host: Arc<LogDirHost>,
}

impl OnlineLogDir {
    fn spawn(host: Arc<LogDirHost>, options: &EngineOptions) -> Result<OnlineLogDir, Error> {
        let maintenance = MaintenanceThread::spawn(host.clone(), options.maintenance.clone())
            .map_err(|error| Error::Io {
                path: host.path.clone(),
                reason: error.to_string(),
            })?;
        Ok(OnlineLogDir { maintenance, host })
    }
}

impl Engine {
    /// Opens all directories and starts every partition in them as a single-replica group, with the
    /// configuration returned by `config_of`.
    pub fn open(
        options: &EngineOptions,
        config_of: &dyn Fn(RaftGroupId) -> TopicConfig,
    ) -> Result<Engine, Error> {
        let engine = Engine::open_dormant(options)?;
        let found: Vec<RaftGroupId> = engine.dormant();
        let specs = found
            .into_iter()
            .map(|id| (id, ReplicaSpec::single_replica(config_of(id))));
        for (group, started) in engine.start(specs.collect()) {
            if let Err(error) = started {
                tracing::error!(%group, %error, "cannot start partition; it stays offline");
            }
        }
        Ok(engine)
    }

    /// Opens all directories without starting their partitions.
    ///
    /// A directory that cannot be opened is logged and skipped. Fails only if no directory can be
    /// opened.
    pub fn open_dormant(options: &EngineOptions) -> Result<Engine, Error> {
        let role_changes = Arc::new(RoleChanges::default());
        let mut opened: Vec<Arc<LogDirHost>> = Vec::new();
        let mut failed = None;

        // Open the metadata directory last: new metadata may be created only if all other
        // directories are empty.
        let mut paths: Vec<&PathBuf> = options.directories.iter().collect();
        paths.sort_by_key(|path| options.metadata_directory.as_ref() == Some(*path));
        for path in paths {
            let is_empty = failed.is_none() && opened.iter().all(|host| host.is_empty());
            // The span adds the path to everything logged while the directory opens.
            let opening = tracing::error_span!("directory", path = %path.display());
            match opening.in_scope(|| LogDirHost::open(path, options, is_empty, &role_changes)) {
                Ok(host) => opened.push(host),
                Err(error) => {
                    tracing::error!(%error, "cannot open log directory; it stays offline");
                    failed = Some(error);
                }
            }
        }
        if opened.is_empty() {
            return Err(failed.unwrap_or(Error::NoDirectory));
        }

        let excluded_by_dir = recover_moves(&mut opened, failed.is_none())?;
        let none_excluded = excluded_by_dir.iter().all(BTreeSet::is_empty);
        let mut dormant = BTreeMap::new();
        let mut log_dirs = Vec::new();
        for (host, excluded) in opened.into_iter().zip(excluded_by_dir) {
            let found = host.stored_partitions(&excluded);
            match OnlineLogDir::spawn(host.clone(), options) {
                Ok(dir) => {
                    dormant.extend(found.into_iter().map(|group| (group, host.clone())));
                    log_dirs.push(dir);
                }
                Err(error) => {
                    tracing::error!(
                        %error,
                        "cannot start log directory maintenance; the directory stays offline"
                    )
                }
            }
        }

        let opened_count = log_dirs.len();
        let endpoints = log_dirs.iter().map(|dir| MoveEndpoint {
            host: dir.host.clone(),
            maintenance: dir.maintenance.requests(),
        });
        let mover = Mover::spawn(endpoints.collect()).map_err(|error| Error::Io {
            path: "replica mover thread".to_owned(),
            reason: error.to_string(),
        })?;

        Ok(Engine {
            mover,
            log_dirs,
            handles: RwLock::default(),
            dormant: RwLock::new(dormant),
            // A copy that was set aside may be the replica that a caller is looking for.
            is_complete: none_excluded && opened_count == options.directories.len(),
            role_changes,
        })
    }

    /// Creates and starts single-replica partitions.
    pub fn create(
        &self,
        new: &[(RaftGroupId, TopicConfig)],
    ) -> Result<Vec<PartitionHandle>, Error> {
        let groups: Vec<_> = new
            .iter()
            .map(|(group, _)| (*group, vec![SOLE_PEER]))
            .collect();
        self.create_replicas(&groups)?;
        let specs = new
            .iter()
            .cloned()
            .map(|(group, config)| (group, ReplicaSpec::single_replica(config)));
        let started = self.start(specs.collect());
        started.into_iter().map(|(_, started)| started).collect()
    }

    /// Creates replicas on disk without starting them. The peer ids are the initial voters of a new
    /// group. They are empty for a replica that joins an existing group and learns the membership
    /// from its leader.
    pub fn create_replicas(&self, new: &[NewReplica]) -> Result<(), Error> {
        let placed = self.place_replicas(new, |_| false, |_| false)?.into_iter();
        // A failure in one directory does not stop the others.
        let created = placed.map(|(path, new)| self.create_replicas_in(&path, &new));
        created.collect::<Vec<_>>().into_iter().collect()
    }

    /// Assigns each new replica to the healthy, uncordoned directory with the fewest replicas, and
    /// returns the replicas by directory path. Never waits for a disk.
    pub fn place_replicas(
        &self,
        new: &[NewReplica],
        is_hung: impl Fn(&str) -> bool,
        is_cordoned: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, Vec<NewReplica>>, Error> {
        // The lowest rank wins.
        let mut ranks: Vec<(bool, bool, bool, usize)> = self
            .log_dirs
            .iter()
            .map(|OnlineLogDir { host, .. }| {
                let has_failed = host.log_thread.has_failed() || host.is_stalled();
                let log_dir = &host.log_dir;
                (
                    has_failed || is_hung(&host.path),
                    !log_dir.space.has_free_space(),
                    is_cordoned(&host.path),
                    log_dir.groups.count(),
                )
            })
            .collect();
        let mut placed: BTreeMap<String, Vec<NewReplica>> = BTreeMap::new();
        for replica in new {
            let (dir, rank) = (self.log_dirs.iter().zip(&mut ranks))
                .min_by_key(|(_, rank)| **rank)
                .ok_or(Error::NoDirectory)?;
            rank.3 += 1;
            let replicas = placed.entry(dir.host.path.clone()).or_default();
            replicas.push(replica.clone());
        }
        Ok(placed)
    }

    /// Like [`Engine::create_replicas`], in the directory `path`.
    pub fn create_replicas_in(&self, path: &str, new: &[NewReplica]) -> Result<(), Error> {
        let dir = self.log_dirs.iter().find(|dir| dir.host.path == path);
        let host = &dir.ok_or(Error::NoDirectory)?.host;
        host.create_replicas(new)?;
        for (group, _) in new {
            // Clear any corruption record left by an earlier replica in a failed directory.
            self.log_dirs
                .iter()
                .for_each(|dir| dir.host.faulty.remove(*group));
        }
        let created = new.iter().map(|(group, _)| (*group, host.clone()));
        self.dormant.write().extend(created);
        Ok(())
    }

    /// Returns the directory path of a running, dormant or corrupt replica.
    pub fn directory_of(&self, group: RaftGroupId) -> Option<String> {
        Some(self.host_of(group)?.path.clone())
    }

    /// Returns the set of replicas whose role has changed. It supports only one consumer.
    pub fn role_changes(&self) -> &RoleChanges {
        &self.role_changes
    }

    /// Returns true if all directories are online and no corruption hides their contents. A replica
    /// that is not found then does not exist on this broker.
    pub fn is_complete(&self) -> bool {
        let is_intact = |dir: &OnlineLogDir| dir.host.log_dir.groups.corrupt().is_empty();
        !self.has_offline_directory() && self.log_dirs.iter().all(is_intact)
    }

    /// Returns true if a directory could not be opened, has failed, or holds a copy that was set
    /// aside.
    pub fn has_offline_directory(&self) -> bool {
        !self.is_complete
            || self
                .log_dirs
                .iter()
                .any(|dir| dir.host.log_thread.has_failed())
    }

    /// Returns the replicas that exist on disk but are not running.
    pub fn dormant(&self) -> Vec<RaftGroupId> {
        let dormant = self.dormant.read();
        dormant.keys().copied().collect()
    }

    pub fn is_dormant(&self, group: RaftGroupId) -> bool {
        self.dormant.read().contains_key(&group)
    }

    /// Starts dormant replicas.
    pub fn start(
        &self,
        specs: Vec<(RaftGroupId, ReplicaSpec)>,
    ) -> Vec<(RaftGroupId, Result<PartitionHandle, Error>)> {
        let mut started = Vec::new();
        let mut by_dir: Vec<Vec<(RaftGroupId, ReplicaSpec)>> =
            vec![Vec::new(); self.log_dirs.len()];
        {
            let dormant = self.dormant.read();
            for (group, spec) in specs {
                let host = dormant.get(&group);
                let at = host.and_then(|host| {
                    let mut log_dirs = self.log_dirs.iter();
                    log_dirs.position(|dir| Arc::ptr_eq(&dir.host, host))
                });
                match at {
                    Some(at) => by_dir[at].push((group, spec)),
                    None => started.push((
                        group,
                        Err(Error::Group {
                            group,
                            reason:
                                "the replica does not exist on this broker or is already running"
                                    .to_owned(),
                        }),
                    )),
                }
            }
        }
        for (dir, specs) in self.log_dirs.iter().zip(by_dir) {
            if !specs.is_empty() {
                started.extend(dir.host.start(specs));
            }
        }
        self.register_handles(&started);
        started
    }

    /// Makes started replicas visible to [`Engine::partition`].
    fn register_handles(&self, started: &[(RaftGroupId, Result<PartitionHandle, Error>)]) {
        let mut handles = self.handles.write();
        let mut dormant = self.dormant.write();
        for (group, handle) in started {
            if let Ok(handle) = handle {
                dormant.remove(group);
                handles.insert(*group, handle.clone());
            }
        }
        drop((handles, dormant));
        // Report each role again, in case the consumer saw a change before the handle was
        // registered.
        for (group, handle) in started {
            if let Ok(handle) = handle {
                handle
                    .view()
                    .subscribe_role_changes(*group, &self.role_changes);
            }
        }
    }

    pub fn partition(&self, group: RaftGroupId) -> Option<PartitionHandle> {
        self.handles.read().get(&group).cloned()
    }

    pub fn partitions(&self) -> Vec<PartitionHandle> {
        self.handles.read().values().cloned().collect()
    }

    /// Starts moving a partition to `directory` in the background. If the partition is already
    /// there, cancels any move in progress.
    pub fn move_to(&self, group: RaftGroupId, directory: &str) -> Result<(), Error> {
        let group_error = |reason: &str| Error::Group {
            group,
            reason: reason.to_owned(),
        };
        let handle = self
            .partition(group)
            .ok_or_else(|| group_error("the replica does not exist on this broker"))?;
        let to = self
            .log_dirs
            .iter()
            .position(|dir| dir.host.path == directory)
            .ok_or_else(|| group_error("the target log directory does not exist"))?;
        let is_in_target = || Ok::<_, Error>(handle.shared.host()?.path == directory);
        if is_in_target()? {
            let _blocked = self.mover.block(group);
            // Check again, because a move may have completed in the meantime.
            if is_in_target()? {
                return Ok(());
            }
        }
        self.mover.enqueue(group, to);
        Ok(())
    }

    /// Returns the running move, followed by the queued moves.
    pub fn moves(&self) -> Vec<ReplicaMove> {
        self.mover
            .list()
            .into_iter()
            .filter_map(|(group, to)| {
                let positions = self.partition(group)?.positions();
                let host = &self.log_dirs[to].host;
                let arrived = host.log_dir.groups.copy_progress(group).unwrap_or_default();
                let copied_to = arrived.next_offset.max(positions.local_start);
                Some(ReplicaMove {
                    group,
                    to: host.path.clone(),
                    bytes: arrived.bytes,
                    lag: (positions.log_end - copied_to).max(0),
                })
            })
            .collect()
    }

    /// Returns the record bytes copied by moves since startup.
    pub fn moved_bytes(&self) -> u64 {
        self.mover.moved_bytes()
    }

    /// Returns how many producers the replicas have forgotten before they expired.
    pub fn evicted_producers(&self) -> u64 {
        let signals = self.log_dirs.iter().map(|log_dir| &log_dir.host.signals);
        signals.map(|signals| signals.evicted_producers()).sum()
    }

    /// Updates a partition's topic configuration, starting with its next append.
    pub fn set_config(&self, group: RaftGroupId, config: TopicConfig) {
        if let Some(handle) = self.partition(group) {
            handle.shared.set_config(config);
        }
    }

    /// Seals all committed records. Used by tests, benchmarks and clean shutdown.
    pub fn seal_all(&self) {
        self.run_maintenance(MaintenanceRequest::SealAll);
    }

    pub fn run_retention(&self) {
        self.run_maintenance(MaintenanceRequest::Retention);
    }

    pub fn run_compaction(&self) {
        self.run_maintenance(MaintenanceRequest::Compaction);
    }

    /// Returns the total size of the shared logs and the total size of the column families.
    pub fn disk_bytes(&self) -> Result<(u64, u64), Error> {
        let mut sum = (0, 0);
        for OnlineLogDir { host, .. } in &self.log_dirs {
            let column_family_bytes =
                host.log_dir
                    .runs
                    .disk_bytes()
                    .map_err(|error| Error::Storage {
                        path: host.path.clone(),
                        error,
                    })?;
            sum = (
                sum.0 + host.log_dir.log.bytes(),
                sum.1 + column_family_bytes,
            );
        }
        Ok(sum)
    }

    /// Returns each directory's counters since it was opened.
    pub fn stats(&self) -> Vec<LogDirStats> {
        self.log_dirs
            .iter()
            .map(|dir| dir.host.log_dir.stats())
            .collect()
    }

    /// Returns the current status of each open directory.
    pub fn directories(&self) -> Vec<LogDirStatus> {
        self.log_dirs.iter().map(|dir| dir.host.status()).collect()
    }

    /// Replaces the options of each directory's maintenance thread, after its current work.
    pub fn set_maintenance_options(&self, options: &MaintenanceOptions) {
        for dir in &self.log_dirs {
            let request = MaintenanceRequest::SetOptions(options.clone());
            let _ = dir.maintenance.requests().send(request);
        }
    }

    /// Returns a number that changes when a shared log has grown enough that the records of its
    /// indexed runs should be uploaded, without waiting for the regular interval.
    pub fn log_growth_steps(&self) -> u64 {
        self.log_dirs
            .iter()
            .map(|dir| dir.host.sealing.growth_steps())
            .sum()
    }

    fn run_maintenance(&self, request: fn(std::sync::mpsc::Sender<()>) -> MaintenanceRequest) {
        for dir in &self.log_dirs {
            dir.maintenance.run_and_wait(request);
        }
    }
}

/// Completes or rolls back interrupted moves. Returns, for each directory, the replicas that must
/// not be started there. A directory that cannot be read is removed from `opened`.
fn recover_moves(
    opened: &mut Vec<Arc<LogDirHost>>,
    mut all_open: bool,
) -> Result<Vec<BTreeSet<RaftGroupId>>, Error> {
    loop {
        let log_dirs: Vec<&LogDir> = opened.iter().map(|host| &*host.log_dir).collect();
        let copies = moving::DuplicatePolicy::DropOlder {
            except: metadata::GROUP,
        };
        match moving::resolve_moves(&log_dirs, all_open, copies) {
            Ok(settled) => {
                let mut excluded_by_dir = vec![BTreeSet::new(); opened.len()];
                for aside in settled {
                    let path = &opened[aside.log_dir].path;
                    let group = aside.group;
                    tracing::error!(
                        path,
                        %group,
                        reason = aside.reason,
                        "replica stays offline in this log directory"
                    );
                    excluded_by_dir[aside.log_dir].insert(group);
                }
                return Ok(excluded_by_dir);
            }
            Err((at, error)) => {
                let error = opened.remove(at).storage_error(error);
                tracing::error!(
                    %error,
                    "cannot recover replica moves; the log directory stays offline"
                );
                all_open = false;
                if opened.is_empty() {
                    return Err(error);
                }
            }
        }
    }
}

impl From<column_families::Error> for Error {
    fn from(error: column_families::Error) -> Error {
        let path = match &error {
            column_families::Error::Io { path, .. }
            | column_families::Error::Corrupt { path, .. }
            | column_families::Error::Full { path, .. } => path.clone(),
        };
        Error::Storage {
            path,
            error: error.into(),
        }
    }
}
