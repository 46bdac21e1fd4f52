//! Opens the log directories of a stopped broker.

use millrace_common::ports::{RaftGroupId, StateMachine as _};
use millrace_config::BrokerConfig;
use millrace_metadata::{self as metadata, MetadataStateMachine};
use millrace_replica::replay;
use millrace_rocksdb::RocksColumnFamilies;
use millrace_rocksdb::directory::ReadOnlyLogDir;
use millrace_server::pending_loss;
use millrace_storage::disk::OsDisk;
use millrace_storage::log_dir::{GroupStartState, LogDir, LogDirOptions};
use millrace_storage::moving;
use millrace_wire::meta_properties::{self, MetaProperties, random_replica_id};
use raft::eraftpb::EntryType;
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("a broker is running on {}; stop it first", .0.display())]
    Running(PathBuf),
    #[error("{0}")]
    Failed(String),
}

impl From<String> for OpenError {
    fn from(reason: String) -> OpenError {
        OpenError::Failed(reason)
    }
}

impl From<OpenError> for String {
    fn from(error: OpenError) -> String {
        error.to_string()
    }
}

/// A stopped broker's log directories, locked against other processes while open.
pub struct OfflineLogDirs {
    pub meta: MetaProperties,
    pub dirs: Vec<(PathBuf, LogDir)>,
    /// Replicas to ignore, by directory index and group, because a move left that directory without
    /// ownership of them.
    ignored: BTreeSet<(usize, RaftGroupId)>,
}

impl OfflineLogDirs {
    /// Opens the directories in `log.dirs`, and fails if any of them cannot be opened.
    pub fn open(config: &BrokerConfig) -> Result<OfflineLogDirs, OpenError> {
        pending_loss::ensure_none(&config.log_dirs).map_err(|error| error.to_string())?;
        OfflineLogDirs::open_matching(config, ReadOnlyLogDir::is_log_dir)
    }

    /// Like [`Self::open`], but also initializes directories that were formatted and never used.
    pub fn open_or_init(config: &BrokerConfig) -> Result<OfflineLogDirs, OpenError> {
        pending_loss::ensure_none(&config.log_dirs).map_err(|error| error.to_string())?;
        OfflineLogDirs::open_accepting_loss(config)
    }

    /// Like [`Self::open_or_init`], but truncates the corrupt logs that are marked for it.
    pub(super) fn open_accepting_loss(config: &BrokerConfig) -> Result<OfflineLogDirs, OpenError> {
        OfflineLogDirs::open_matching(config, |_| true)
    }

    fn open_matching(
        config: &BrokerConfig,
        should_open: fn(&Path) -> bool,
    ) -> Result<OfflineLogDirs, OpenError> {
        let mut meta: Option<MetaProperties> = None;
        for path in &config.log_dirs {
            let display_path = path.display();
            let found = MetaProperties::read(path)
                .map_err(|error| error.to_string())?
                .ok_or_else(|| {
                    format!(
                        "{display_path} is not a broker log directory: it has no \
                         meta.properties. If its disk is lost, remove it from log.dirs"
                    )
                })?;
            if found.node_id != config.node_id {
                return Err(format!(
                    "{display_path} belongs to node {}, but node.id is {}",
                    found.node_id, config.node_id
                )
                .into());
            }
            if let Some(first) = &meta
                && first.cluster_id != found.cluster_id
            {
                return Err(format!(
                    "{display_path} belongs to cluster {}, but another log directory belongs to \
                     cluster {}",
                    found.cluster_id, first.cluster_id
                )
                .into());
            }
            reject_root_unless_owner(path)?;
            meta.get_or_insert(found);
        }
        let meta = meta
            .ok_or_else(|| "log.dirs is empty; it must list at least one directory".to_owned())?;

        let mut dirs = Vec::new();
        for path in &config.log_dirs {
            // A directory that was formatted but never used has nothing to inspect.
            if should_open(path) {
                dirs.push((path.clone(), open(path)?));
            }
        }

        let all: Vec<&LogDir> = dirs.iter().map(|(_, log_dir)| log_dir).collect();
        let ignored = moving::resolve_moves(&all, true, moving::DuplicatePolicy::Keep).map_err(
            |(index, error)| {
                let (path, _) = &dirs[index];
                format!("{}: {error}", path.display())
            },
        )?;
        let ignored = ignored
            .into_iter()
            .map(|ignored| (ignored.log_dir, ignored.group));
        Ok(OfflineLogDirs {
            meta,
            ignored: ignored.collect(),
            dirs,
        })
    }

    /// Returns the first directory, which is the one for the metadata.
    pub fn first(&self) -> Result<(&Path, &LogDir), String> {
        let first = self.dirs.first();
        let (path, log_dir) = first.ok_or("the first directory in log.dirs has never been used")?;
        Ok((path, log_dir))
    }

    /// Returns the index of the directory that holds a group's replica, and the replica's stored
    /// state.
    pub fn find(&self, group: RaftGroupId) -> Option<(usize, GroupStartState)> {
        self.dirs
            .iter()
            .enumerate()
            .find_map(|(index, (_, log_dir))| {
                let start = (!self.ignored.contains(&(index, group)))
                    .then(|| log_dir.groups.start_state(group));
                Some((index, start?.ok()?))
            })
    }

    /// Replays the metadata log and returns the resulting state, or `None` if there is no metadata
    /// replica.
    pub fn metadata(&self) -> Result<Option<MetadataStateMachine>, String> {
        let Some((_, start)) = self.find(metadata::GROUP) else {
            return Ok(None);
        };
        let mut state_machine = if start.state_machine.is_empty() {
            MetadataStateMachine::new()
        } else {
            MetadataStateMachine::from_snapshot_row(&start.state_machine)
                .map_err(|fault| fault.to_string())?
        };
        for entry in replay::entries(&start, start.log.last_index()) {
            let entry = entry.map_err(|error| error.to_string())?;
            if entry.get_entry_type() == EntryType::EntryNormal {
                state_machine
                    .apply(&entry)
                    .map_err(|fault| fault.to_string())?;
            }
        }
        Ok(Some(state_machine))
    }

    /// Lets the broker start although other brokers have seen later positions of its logs.
    pub fn reset_positions(&self) -> Result<(), String> {
        self.dirs.iter().try_for_each(|(path, log_dir)| {
            let reset = log_dir.reset_position();
            reset.map_err(|error| format!("{}: {error}", path.display()))
        })
    }

    /// Gives the metadata replica a new peer ID, under which it joins as a learner. Its log stays
    /// until the leader replaces it.
    pub fn renew_metadata_replica(&self) -> Result<(), String> {
        let (path, _) = self.first()?;
        let mut meta = self.meta.clone();
        meta.metadata_replica = random_replica_id();
        meta.write(path).map_err(|error| error.to_string())
    }
}

/// Fails if this process runs as root but the broker does not. Opening a log directory creates
/// files even for a dry run, and the broker could not open those that belong to root.
pub(super) fn reject_root_unless_owner(path: &Path) -> Result<(), String> {
    // The directory itself may be a mount point that belongs to another user than its files.
    if rustix::process::geteuid().is_root()
        && let Ok(file) = std::fs::metadata(path.join(meta_properties::FILE))
        && file.uid() != 0
    {
        let display_path = path.display();
        let owner = file.uid();
        return Err(format!(
            "{display_path} belongs to user {owner}, who could not open the files that root would \
             create there. Run this command as that user: sudo -u '#{owner}' ..."
        ));
    }
    Ok(())
}

fn open(path: &Path) -> Result<LogDir, OpenError> {
    let failed =
        |error: &dyn std::fmt::Display| OpenError::Failed(format!("{}: {error}", path.display()));
    let families = RocksColumnFamilies::open(path.join("families")).map_err(|error| {
        if is_lock_error(&error.to_string()) {
            OpenError::Running(path.to_owned())
        } else {
            failed(&error)
        }
    })?;
    let disk = OsDisk::open(path.join("log")).map_err(|error| failed(&error))?;

    let salt = RandomState::new().build_hasher().finish();
    let options = LogDirOptions::default();
    LogDir::open(Arc::new(disk), Arc::new(families), options, salt).map_err(|error| failed(&error))
}

/// Returns true if RocksDB's message says that another process has the database open.
fn is_lock_error(message: &str) -> bool {
    message.contains("While lock file")
}
