//! The wiring of the layers below into something that runs: directories, threads, partitions.
//!
//! ```text
//! caller -> Handle -> raft worker -> log thread -> disk        one shard per directory, each with its own threads
//!              |          |
//!              |          +-> partition (state machine) -> view: positions, waiters
//!              +-> shard: reads                housekeeper: sealing, retention, log compaction
//! ```
//!
//! **Invariant:** what a failed directory held goes offline; other directories go on.

pub mod compaction;
mod catch_up;
mod damage;
mod deletion;
mod failure;
mod giving_up;
mod groups;
mod handle;
mod hosted;
mod housekeeper;
mod metadata_host;
mod mover;
mod network;
mod pace;
mod shared;
#[cfg(any(test, feature = "test-util"))]
pub mod test_util;
#[cfg(test)]
mod tests;

pub use catch_up::ImportError;
pub use handle::{AppendError, Handle, ReadError};
pub use housekeeper::HousekeepingOptions;
pub use network::{Courier, Network, Nobody, SharedNetwork};

use millrace_metadata::{self as metadata, BrokerId};
use millrace_partition::{TopicConfig, Turnovers};
use millrace_common::ports::{GroupId, PeerId};
use millrace_raft::settings::Settings;

use millrace_storage::shard::{Shard, ShardOptions};
use millrace_storage::stats::Stats;
use millrace_storage::{self as storage, families, moving};
use hosted::Hosted;
use housekeeper::{Housekeeper, Request};
use mover::{Mover, Site};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, RwLock};
use std::time::Duration;

/// What a replica is called in a group that has no other, and was made by itself.
pub const SOLE_PEER: PeerId = 1;

const LOCK: &str = "no holder of this lock panics";

#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// `log.dirs`: one shard each.
    pub directories: Vec<PathBuf>,
    /// `metadata.log.dir`: the one of them that holds the metadata group, if this process has a replica of it.
    pub metadata_directory: Option<PathBuf>,
    /// What that replica is called.
    pub metadata_peer: PeerId,
    /// Whether a directory without metadata begins a cluster by itself. Else it waits for [`Engine::found_metadata`].
    pub founds_metadata: bool,
    pub network: SharedNetwork,
    pub shard: ShardOptions,
    pub families: millrace_rocksdb::Settings,
    /// Raft workers of each directory.
    pub workers: usize,
    pub raft: Settings,
    /// The raft tick; an election takes ten to twenty of them.
    pub tick: Duration,
    pub housekeeping: HousekeepingOptions,
}

impl EngineOptions {
    pub fn new(directories: Vec<PathBuf>) -> EngineOptions {
        EngineOptions {
            directories,
            metadata_directory: None,
            metadata_peer: SOLE_PEER,
            founds_metadata: true,
            network: SharedNetwork(Arc::new(Nobody)),
            shard: ShardOptions::default(),
            families: millrace_rocksdb::Settings::default(),
            workers: 1,
            raft: Settings::default(),
            tick: Duration::from_millis(100),
            housekeeping: HousekeepingOptions::default(),
        }
    }
}

/// What the engine must be told of a replica to run it.
#[derive(Clone, Debug)]
pub struct Spec {
    /// Which of `members` it is.
    pub peer: PeerId,
    /// The replicas of its group, and the brokers that they are on.
    pub members: Vec<(PeerId, BrokerId)>,
    pub config: TopicConfig,
}

impl Spec {
    /// A partition that has no other replica.
    pub fn alone(config: TopicConfig) -> Spec {
        Spec {
            peer: SOLE_PEER,
            members: Vec::new(),
            config,
        }
    }
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("{path}: {error}")]
    Storage { path: String, error: storage::Error },
    #[error("{path}: {reason}")]
    Io { path: String, reason: String },
    #[error("no directory is online")]
    NoDirectory,
    #[error("group {group}: {reason}")]
    Group { group: GroupId, reason: String },
    #[error("the directory of the metadata, {path}, has failed: {reason}")]
    MetadataFailed { path: String, reason: Arc<str> },
}

impl Error {
    /// Whether nothing but a new start could help.
    fn is_lasting(&self) -> bool {
        matches!(self, Error::Storage { error, .. } if error.is_shard_fault())
    }
}

/// All partitions of this process. The mover ends before what it moves between.
pub struct Engine {
    mover: Mover,
    shards: Vec<OnlineShard>,
    handles: RwLock<BTreeMap<GroupId, Handle>>,
    /// What is on disk, and was not started: who has it is yet to be learned, or could not be.
    dormant: RwLock<BTreeMap<GroupId, Arc<Hosted>>>,
    turnovers: Arc<Turnovers>,
    /// Whether every directory could be opened.
    is_whole: bool,
}

/// An open directory at one moment.
#[derive(Clone, Debug)]
pub struct Directory {
    pub path: String,
    pub stats: Stats,
    pub log_bytes: u64,
    /// `None` when the families do not say.
    pub family_bytes: Option<u64>,
    /// Of deleted records whose space is yet to be given back.
    pub trash_bytes: u64,
    pub free_bytes: Option<u64>,
    /// Whether new records are taken, as far as the disk's space goes.
    pub has_room: bool,
    /// A write failed, and nothing is written any more.
    pub has_failed: bool,
    /// Events that wait for the raft workers.
    pub queued_events: usize,
}

/// A replica on its way to another directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub group: GroupId,
    pub to: String,
    /// Bytes of its records there.
    pub bytes: u64,
    /// How many offsets of it are not there yet.
    pub lag: i64,
}

/// Dropped in this order: first no more work is asked for, then what runs ends.
struct OnlineShard {
    housekeeper: Housekeeper,
    hosted: Arc<Hosted>,
}

impl OnlineShard {
    fn spawn(hosted: Arc<Hosted>, options: &EngineOptions) -> Result<OnlineShard, Error> {
        let name = format!("keep {}", hosted.path);
        let housekeeper = Housekeeper::spawn(hosted.clone(), options.housekeeping.clone(), &name)
            .map_err(|error| Error::Io {
            path: hosted.path.clone(),
            reason: error.to_string(),
        })?;
        Ok(OnlineShard {
            housekeeper,
            hosted,
        })
    }
}

impl Engine {
    /// Opens all directories and starts every partition found there, as one that has no other replica. `config_of` is asked
    /// for each.
    pub fn open(
        options: &EngineOptions,
        config_of: &dyn Fn(GroupId) -> TopicConfig,
    ) -> Result<Engine, Error> {
        let engine = Engine::open_dormant(options)?;
        let found: Vec<GroupId> = engine.dormant();
        let alone = found.into_iter().map(|id| (id, Spec::alone(config_of(id))));
        for (group, started) in engine.start(alone.collect()) {
            if let Err(error) = started {
                tracing::error!(%group, %error, "partition stays offline");
            }
        }
        Ok(engine)
    }

    /// Opens all directories, and starts none of the partitions found there.
    ///
    /// A directory that cannot be opened is reported and left out; it is an error only when none is left.
    pub fn open_dormant(options: &EngineOptions) -> Result<Engine, Error> {
        let turnovers = Arc::new(Turnovers::default());
        let mut opened: Vec<Arc<Hosted>> = Vec::new();
        let mut failed = None;
        // The directory of the metadata last: it may begin anew only where there is nothing yet.
        let mut paths: Vec<&PathBuf> = options.directories.iter().collect();
        paths.sort_by_key(|path| options.metadata_directory.as_ref() == Some(*path));
        for path in paths {
            let is_empty = failed.is_none() && opened.iter().all(|hosted| hosted.is_empty());
            // What is found and said while it opens names the directory.
            let opening = tracing::error_span!("directory", path = %path.display());
            match opening.in_scope(|| Hosted::open(path, options, is_empty, &turnovers)) {
                Ok(hosted) => opened.push(hosted),
                Err(error) => {
                    tracing::error!(%error, "directory stays offline");
                    failed = Some(error);
                }
            }
        }
        if opened.is_empty() {
            return Err(failed.unwrap_or(Error::NoDirectory));
        }
        let asides = settle_moves(&mut opened, failed.is_none())?;
        let is_clear = asides.iter().all(BTreeSet::is_empty);
        let mut dormant = BTreeMap::new();
        let mut shards = Vec::new();
        for (hosted, aside) in opened.into_iter().zip(asides) {
            let found = hosted.found(&aside);
            match OnlineShard::spawn(hosted.clone(), options) {
                Ok(shard) => {
                    dormant.extend(found.into_iter().map(|group| (group, hosted.clone())));
                    shards.push(shard);
                }
                Err(error) => tracing::error!(%error, "directory stays offline"),
            }
        }
        let shards_opened = shards.len();
        let sites = shards.iter().map(|shard| Site {
            hosted: shard.hosted.clone(),
            housekeeper: shard.housekeeper.requests(),
        });
        let mover = Mover::spawn(sites.collect()).map_err(|error| Error::Io {
            path: "thread that moves replicas".to_owned(),
            reason: error.to_string(),
        })?;
        Ok(Engine {
            mover,
            shards,
            handles: RwLock::default(),
            dormant: RwLock::new(dormant),
            // A copy that was put aside may be the one that is looked for.
            is_whole: is_clear && shards_opened == options.directories.len(),
            turnovers,
        })
    }

    /// Makes and starts partitions that have no other replica.
    pub fn create(&self, new: &[(GroupId, TopicConfig)]) -> Result<Vec<Handle>, Error> {
        let groups: Vec<_> = new
            .iter()
            .map(|(group, _)| (*group, vec![SOLE_PEER]))
            .collect();
        self.make(&groups)?;
        let alone = new.iter().cloned();
        let alone = alone.map(|(group, config)| (group, Spec::alone(config)));
        let started = self.start(alone.collect());
        started.into_iter().map(|(_, started)| started).collect()
    }

    /// Makes replicas, each in the directory that holds the fewest of those that work; they exist on disk on return, and take no part yet. The peers
    /// are the voters of a new group; a replica that joins others, and learns from them who they are, has none.
    pub fn make(&self, new: &[(GroupId, Vec<PeerId>)]) -> Result<(), Error> {
        let mut by_shard: Vec<Vec<(GroupId, Vec<PeerId>)>> = vec![Vec::new(); self.shards.len()];
        // The best has the least.
        let mut ranks: Vec<(bool, bool, usize)> = self
            .shards
            .iter()
            .map(|OnlineShard { hosted, .. }| {
                let has_failed = hosted.log_thread.has_failed() || hosted.is_stuck();
                let shard = &hosted.shard;
                (has_failed, !shard.has_room(), shard.group_ids().len())
            })
            .collect();
        for (group, voters) in new {
            let (at, rank) = ranks
                .iter_mut()
                .enumerate()
                .min_by_key(|(_, rank)| **rank)
                .ok_or(Error::NoDirectory)?;
            rank.2 += 1;
            by_shard[at].push((*group, voters.clone()));
        }
        let mut result = Ok(());
        for (shard, new) in self.shards.iter().zip(by_shard) {
            if new.is_empty() {
                continue;
            }
            if let Err(error) = shard.hosted.make(&new) {
                // The others are made all the same.
                result = result.and(Err(error));
                continue;
            }
            for (group, _) in &new {
                // Of what was here before, in a directory that has failed.
                let all = self.shards.iter();
                all.for_each(|shard| shard.hosted.damaged.forget(*group));
            }
            let made = new.iter().map(|(group, _)| (*group, shard.hosted.clone()));
            self.dormant.write().expect(LOCK).extend(made);
        }
        result
    }

    /// Which replicas' roles have changed. There is one who listens.
    pub fn turnovers(&self) -> &Turnovers {
        &self.turnovers
    }

    /// Whether all directories are here, and none has damage that hides what it holds: what is not found is nowhere.
    pub fn is_whole(&self) -> bool {
        let is_sound = |shard: &OnlineShard| {
            shard.hosted.shard.damaged().is_empty() && !shard.hosted.log_thread.has_failed()
        };
        self.is_whole && self.shards.iter().all(is_sound)
    }

    /// What is on disk and takes no part.
    pub fn dormant(&self) -> Vec<GroupId> {
        let dormant = self.dormant.read().expect(LOCK);
        dormant.keys().copied().collect()
    }

    pub fn is_dormant(&self, group: GroupId) -> bool {
        self.dormant.read().expect(LOCK).contains_key(&group)
    }

    /// Lets replicas that are on disk take part.
    pub fn start(&self, specs: Vec<(GroupId, Spec)>) -> Vec<(GroupId, Result<Handle, Error>)> {
        let mut started = Vec::new();
        let mut by_shard: Vec<Vec<(GroupId, Spec)>> = vec![Vec::new(); self.shards.len()];
        {
            let dormant = self.dormant.read().expect(LOCK);
            for (group, spec) in specs {
                let hosted = dormant.get(&group);
                let at = hosted.and_then(|hosted| {
                    let mut shards = self.shards.iter();
                    shards.position(|shard| Arc::ptr_eq(&shard.hosted, hosted))
                });
                match at {
                    Some(at) => by_shard[at].push((group, spec)),
                    None => started.push((
                        group,
                        Err(Error::Group {
                            group,
                            reason: "is not here, or runs already".to_owned(),
                        }),
                    )),
                }
            }
        }
        for (shard, specs) in self.shards.iter().zip(by_shard) {
            if !specs.is_empty() {
                started.extend(shard.hosted.start(specs));
            }
        }
        self.host(&started);
        started
    }

    /// From now on these can be found here.
    fn host(&self, started: &[(GroupId, Result<Handle, Error>)]) {
        let mut handles = self.handles.write().expect(LOCK);
        let mut dormant = self.dormant.write().expect(LOCK);
        for (group, handle) in started {
            if let Ok(handle) = handle {
                dormant.remove(group);
                handles.insert(*group, handle.clone());
            }
        }
        drop((handles, dormant));
        // Who heard of one before it could be found looks again.
        for (group, handle) in started {
            if let Ok(handle) = handle {
                handle.view().tell_turnovers(*group, &self.turnovers);
            }
        }
    }

    pub fn partition(&self, group: GroupId) -> Option<Handle> {
        self.handles.read().expect(LOCK).get(&group).cloned()
    }

    pub fn partitions(&self) -> Vec<Handle> {
        self.handles.read().expect(LOCK).values().cloned().collect()
    }

    /// Begins to move a partition to another directory, in the background; to the one that it is in ends what was begun.
    pub fn move_to(&self, group: GroupId, directory: &str) -> Result<(), Error> {
        let refused = |reason: &str| Error::Group {
            group,
            reason: reason.to_owned(),
        };
        let handle = self.partition(group);
        let handle = handle.ok_or_else(|| refused("does not exist"))?;
        let mut places = self.shards.iter();
        let to = places.position(|shard| shard.hosted.path == directory);
        let to = to.ok_or_else(|| refused("there is no such directory"))?;
        let is_there = || Ok::<_, Error>(handle.shared.hosted()?.path == directory);
        if is_there()? {
            let _barred = self.mover.bar(group);
            // It may just have left.
            if is_there()? {
                return Ok(());
            }
        }
        self.mover.ask(group, to);
        Ok(())
    }

    /// The partitions that are on their way to another directory; the one that is being copied first.
    pub fn moves(&self) -> Vec<Move> {
        let on_their_way = self.mover.list().into_iter();
        on_their_way
            .filter_map(|(group, to)| {
                let positions = self.partition(group)?.positions();
                let hosted = &self.shards[to].hosted;
                let arrived = hosted.shard.arrived(group).unwrap_or_default();
                let there = arrived.next.max(positions.log_start);
                Some(Move {
                    group,
                    to: hosted.path.clone(),
                    bytes: arrived.bytes,
                    lag: (positions.log_end - there).max(0),
                })
            })
            .collect()
    }

    /// Bytes of records that moves have copied since the start.
    pub fn moved_bytes(&self) -> u64 {
        self.mover.moved_bytes()
    }

    /// Changes what a partition knows of its topic, from its next append on.
    pub fn set_config(&self, group: GroupId, config: TopicConfig) {
        if let Some(handle) = self.partition(group) {
            handle.shared.set_config(config);
        }
    }

    /// Seals all that is committed; for tests, benchmarks and a tidy end.
    pub fn seal_all(&self) {
        self.each(Request::SealAll);
    }

    pub fn run_retention(&self) {
        self.each(Request::Retention);
    }

    pub fn run_compaction(&self) {
        self.each(Request::Compaction);
    }

    /// Bytes of the logs and of the families of all directories.
    pub fn disk_bytes(&self) -> Result<(u64, u64), Error> {
        let mut sum = (0, 0);
        for OnlineShard { hosted, .. } in &self.shards {
            let family_bytes = hosted
                .shard
                .family_bytes()
                .map_err(|error| Error::Storage {
                    path: hosted.path.clone(),
                    error,
                })?;
            sum = (sum.0 + hosted.shard.log_bytes(), sum.1 + family_bytes);
        }
        Ok(sum)
    }

    /// What each directory has done since it was opened.
    pub fn stats(&self) -> Vec<Stats> {
        self.shards
            .iter()
            .map(|shard| shard.hosted.shard.stats())
            .collect()
    }

    /// Each directory that is open, as it is now.
    pub fn directories(&self) -> Vec<Directory> {
        self.shards
            .iter()
            .map(|shard| shard.hosted.status())
            .collect()
    }

    fn each(&self, request: fn(std::sync::mpsc::Sender<()>) -> Request) {
        for shard in &self.shards {
            shard.housekeeper.ask(request);
        }
    }
}

/// Finishes or undoes the moves that were interrupted, and says what must not run in each directory. One that cannot be read is
/// left out.
fn settle_moves(
    opened: &mut Vec<Arc<Hosted>>,
    mut all_open: bool,
) -> Result<Vec<BTreeSet<GroupId>>, Error> {
    loop {
        let shards: Vec<&Shard> = opened.iter().map(|hosted| &*hosted.shard).collect();
        let copies = moving::Copies::DropOlder {
            except: metadata::GROUP,
        };
        match moving::settle(&shards, all_open, copies) {
            Ok(settled) => {
                let mut asides = vec![BTreeSet::new(); opened.len()];
                for aside in settled {
                    let (path, group) = (&opened[aside.shard].path, aside.group);
                    tracing::error!(path, %group, reason = aside.reason, "a replica stays offline here");
                    asides[aside.shard].insert(group);
                }
                return Ok(asides);
            }
            Err((at, error)) => {
                let error = opened.remove(at).broken(error);
                tracing::error!(%error, "directory stays offline");
                all_open = false;
                if opened.is_empty() {
                    return Err(error);
                }
            }
        }
    }
}

impl From<families::Error> for Error {
    fn from(error: families::Error) -> Error {
        let path = match &error {
            families::Error::Io { path, .. }
            | families::Error::Corrupt { path, .. }
            | families::Error::Full { path, .. } => path.clone(),
        };
        Error::Storage {
            path,
            error: error.into(),
        }
    }
}
