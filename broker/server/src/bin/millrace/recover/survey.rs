//! Opens the log directories of a stopped broker and reports their contents.

use super::report::{BrokerReport, FORMAT, Membership, PartitionReport, ReplicaReport};
use millrace_cluster::reconcile::evidence;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ports::{Index, PeerId, RaftGroupId, StateMachine as _, Term};
use millrace_config::BrokerConfig;
use millrace_metadata::{self as metadata, MetadataStateMachine, UncleanElection};
use millrace_replica::survivor_membership;
use millrace_rocksdb::RocksColumnFamilies;
use millrace_rocksdb::directory::ReadOnlyLogDir;
use millrace_server::recovery::ensure_no_pending_loss;
use millrace_storage::disk::OsDisk;
use millrace_storage::log_dir::{GroupStartState, LogDir, LogDirOptions};
use millrace_storage::moving;
use millrace_wire::meta_properties::{self, MetaProperties};
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, ConfState, Entry, EntryType};
use raft::storage::MemStorage;
use raft::{Config, GetEntriesContext, RawNode, Storage as _};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Approximate number of log bytes read into memory at a time.
const READ_CHUNK_BYTES: u64 = 4 << 20;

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
    pub fn open(config: &BrokerConfig) -> Result<OfflineLogDirs, String> {
        ensure_no_pending_loss(&config.log_dirs).map_err(|error| error.to_string())?;
        OfflineLogDirs::open_matching(config, ReadOnlyLogDir::is_log_dir)
    }

    /// Like [`Self::open`], but also initializes directories that were formatted and never used.
    pub fn open_or_init(config: &BrokerConfig) -> Result<OfflineLogDirs, String> {
        ensure_no_pending_loss(&config.log_dirs).map_err(|error| error.to_string())?;
        OfflineLogDirs::open_accepting_loss(config)
    }

    /// Like [`Self::open_or_init`], but truncates the corrupt logs that are marked for it.
    pub(super) fn open_accepting_loss(config: &BrokerConfig) -> Result<OfflineLogDirs, String> {
        OfflineLogDirs::open_matching(config, |_| true)
    }

    fn open_matching(
        config: &BrokerConfig,
        should_open: fn(&Path) -> bool,
    ) -> Result<OfflineLogDirs, String> {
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
                ));
            }
            if let Some(first) = &meta
                && first.cluster_id != found.cluster_id
            {
                return Err(format!(
                    "{display_path} belongs to cluster {}, but another log directory belongs to \
                     cluster {}",
                    found.cluster_id, first.cluster_id
                ));
            }
            reject_root_unless_owner(path)?;
            meta.get_or_insert(found);
        }
        let meta = meta.ok_or("log.dirs is empty; it must list at least one directory")?;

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
        for_each_entry(&start, |entry| match entry.get_entry_type() {
            EntryType::EntryNormal => state_machine
                .apply(entry)
                .map_err(|fault| fault.to_string()),
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => Ok(()),
        })?;
        Ok(Some(state_machine))
    }

    pub fn report(&self) -> Result<BrokerReport, String> {
        let mut report = BrokerReport {
            format: FORMAT,
            cluster_id: self.meta.cluster_id.clone(),
            broker: self.meta.node_id,
            metadata_replica: PeerId(self.meta.metadata_replica),
            metadata: None,
            brokers: BTreeMap::new(),
            partitions: Vec::new(),
            replicas: BTreeMap::new(),
            damaged: Vec::new(),
        };

        for (path, log_dir) in &self.dirs {
            for (group, error) in log_dir.groups.corrupt() {
                let path = path.display();
                report
                    .damaged
                    .push(format!("{path}: group {group}: {error}"));
            }
        }

        let image = self.metadata()?.map(|state_machine| state_machine.image());
        if let Some(image) = &image {
            report.brokers = image
                .brokers
                .values()
                .map(|broker| (broker.id, broker.metadata_replica))
                .collect();
            for topic in image.topics.values() {
                let partitions = (0..).zip(&topic.partitions);
                report
                    .partitions
                    .extend(partitions.map(|(index, partition)| PartitionReport {
                        group: partition.group.0,
                        topic: topic.name.clone(),
                        partition: index,
                        replicas: partition.members().collect(),
                    }));
            }
            let (_, start) = self
                .find(metadata::GROUP)
                .ok_or("the metadata replica is missing")?;
            report.metadata = Some(replica(report.metadata_replica, &start, None)?);
        }

        for partition in &report.partitions {
            let local = partition
                .replicas
                .iter()
                .find(|(_, broker)| *broker == report.broker);
            if let (Some((peer, _)), Some((index, start))) =
                (local, self.find(RaftGroupId(partition.group)))
            {
                // A stray is neither chosen nor deleted.
                let group = RaftGroupId(partition.group);
                if let (Some(image), Some(label)) = (&image, self.dirs[index].1.groups.label(group))
                    && !evidence::is_assigned(image, report.broker, group, &label)
                {
                    continue;
                }

                let known = image
                    .as_ref()
                    .and_then(|image| image.partition_of(start.log.id()));
                let won_election = known.and_then(|known| known.election_won_by(*peer));
                let found = replica(*peer, &start, won_election).map_err(|error| {
                    format!("{}-{}: {error}", partition.topic, partition.partition)
                })?;
                report.replicas.insert(partition.group, found);
            }
        }
        Ok(report)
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

fn open(path: &Path) -> Result<LogDir, String> {
    let display_path = path.display();
    let families = RocksColumnFamilies::open(path.join("families")).map_err(|error| {
        let text = error.to_string();
        if text.to_ascii_lowercase().contains("lock") {
            format!("a broker is running on {display_path}; stop it first ({text})")
        } else {
            format!("{display_path}: {text}")
        }
    })?;
    let disk =
        OsDisk::open(path.join("log")).map_err(|error| format!("{display_path}: {error}"))?;
    let salt = RandomState::new().build_hasher().finish();
    let log_dir = LogDir::open(
        Arc::new(disk),
        Arc::new(families),
        LogDirOptions::default(),
        salt,
    );
    log_dir.map_err(|error| format!("{display_path}: {error}"))
}

/// Calls `visit` for each entry after the replica's applied index, in order.
pub fn for_each_entry(
    start: &GroupStartState,
    mut visit: impl FnMut(&Entry) -> Result<(), String>,
) -> Result<(), String> {
    let last = start.log.last_index();
    let mut next = start.applied + 1;
    while next <= last {
        let context = GetEntriesContext::empty(false);
        let entries = start
            .log
            .entries(next.0, last.0 + 1, Some(READ_CHUNK_BYTES), context)
            .map_err(|error| format!("entry {next} cannot be read: {error}"))?;
        if entries.is_empty() {
            return Err(format!("entry {next} is missing"));
        }
        for entry in &entries {
            visit(entry)?;
        }
        next += entries.len() as u64;
    }
    Ok(())
}

fn replica(
    peer: PeerId,
    start: &GroupStartState,
    won_election: Option<UncleanElection>,
) -> Result<ReplicaReport, String> {
    let log = &start.log;
    let state = log.hard_state();
    let last_index = log.last_index();
    let committed_index = Index(state.commit).max(start.applied).min(last_index);
    let header = SnapshotHeader::decode(&start.state_machine);
    Ok(ReplicaReport {
        peer,
        term: Term(state.term),
        last_term: log.term_of(last_index).map_err(|error| error.to_string())?,
        last_index,
        committed_index,
        log_start: header.map_or(0, |header| header.log_start.0),
        committed: log.next_offset_at(committed_index).0,
        end: log.log_end().0,
        memberships: memberships(start, won_election)?,
    })
}

/// Returns the initial membership, and the membership after each configuration change in the log.
/// The survivor of an unclean election ignores the memberships from before it.
fn memberships(
    start: &GroupStartState,
    won_election: Option<UncleanElection>,
) -> Result<Vec<Membership>, String> {
    let (first, first_term) = match (start.log.conf_state(), won_election) {
        (stored, Some(election)) => (survivor_membership(stored, election), election.term),
        (stored, None) => (stored, Term::ZERO),
    };

    let mut found = vec![Membership::from_conf_state(&first)];
    let mut changes: Option<ConfChangeApplier> = None;
    for_each_entry(start, |entry| {
        let kind = entry.get_entry_type();
        if kind == EntryType::EntryNormal || entry.term < first_term {
            return Ok(());
        }

        let unreadable = |error: &dyn std::fmt::Display| {
            format!(
                "invalid membership change at entry {}: {error}",
                entry.index
            )
        };
        let node = match &mut changes {
            Some(ConfChangeApplier(node)) => node,
            none => {
                let applier =
                    ConfChangeApplier::from(&first).map_err(|error| unreadable(&error))?;
                &mut none.insert(applier).0
            }
        };

        let applied = match kind {
            EntryType::EntryConfChange => {
                let change = ConfChange::parse_from_bytes(&entry.data);
                node.apply_conf_change(&change.map_err(|error| unreadable(&error))?)
            }
            _ => {
                let change = ConfChangeV2::parse_from_bytes(&entry.data);
                node.apply_conf_change(&change.map_err(|error| unreadable(&error))?)
            }
        };
        // Every replica skips a change that cannot be applied.
        found.extend(applied.iter().map(Membership::from_conf_state));
        Ok(())
    })?;

    found.dedup();
    Ok(found)
}

/// An in-memory raft node, used only to apply configuration changes by raft's own rules.
struct ConfChangeApplier(RawNode<MemStorage>);

impl ConfChangeApplier {
    fn from(first: &ConfState) -> raft::Result<ConfChangeApplier> {
        let config = Config {
            // An unused ID. This node never votes or sends messages.
            id: u64::MAX,
            ..Config::default()
        };
        let storage = MemStorage::new_with_conf_state(first.clone());
        let log = slog::Logger::root(slog::Discard, slog::o!());
        Ok(ConfChangeApplier(RawNode::new(&config, storage, &log)?))
    }
}
