//! Opens the directories of a broker that does not run, and says what they hold.

use super::report::{FORMAT, Membership, Partition, Replica, Report};
use millrace_config::BrokerConfig;
use millrace_metadata::{self as metadata, Machine};
use millrace_common::ports::{GroupId, PeerId, StateMachine as _};
use millrace_storage::disk::OsDisk;
use millrace_common::entry::SnapshotHeader;
use millrace_rocksdb::RocksFamilies;
use millrace_rocksdb::directory::Directory;
use millrace_storage::moving;
use millrace_storage::shard::{Shard, ShardOptions, Start};
use millrace_wire::meta_properties::MetaProperties;
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, ConfState, Entry, EntryType};
use raft::storage::MemStorage;
use raft::{Config, GetEntriesContext, RawNode, Storage as _};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// So much of a log is in memory at once, about.
const READ_BYTES: u64 = 4 << 20;

/// The open directories of a broker. Nobody else can open them meanwhile.
pub struct Opened {
    pub meta: MetaProperties,
    pub shards: Vec<(PathBuf, Shard)>,
    /// Groups that are not this directory's to decide about.
    aside: BTreeSet<(usize, GroupId)>,
}

impl Opened {
    /// Everything that `log.dirs` names, or nothing.
    pub fn open(config: &BrokerConfig) -> Result<Opened, String> {
        Opened::open_those(config, Directory::is_one)
    }

    /// The same where some of them were formatted and never used: they are made ready.
    pub fn open_or_make(config: &BrokerConfig) -> Result<Opened, String> {
        Opened::open_those(config, |_| true)
    }

    fn open_those(config: &BrokerConfig, is_wanted: fn(&Path) -> bool) -> Result<Opened, String> {
        let mut meta: Option<MetaProperties> = None;
        for path in &config.log_dirs {
            let shown = path.display();
            let found = MetaProperties::read(path)
                .map_err(|error| error.to_string())?
                .ok_or_else(|| {
                    format!("{shown} has no meta.properties: it is no directory of a broker. If its disk is lost, take it out of log.dirs")
                })?;
            if found.node_id != config.node_id {
                return Err(format!(
                    "{shown} is of node {}, and node.id is {}",
                    found.node_id, config.node_id
                ));
            }
            if let Some(first) = &meta
                && first.cluster_id != found.cluster_id
            {
                return Err(format!(
                    "{shown} is of cluster {}, and another directory of cluster {}",
                    found.cluster_id, first.cluster_id
                ));
            }
            meta.get_or_insert(found);
        }
        let meta = meta.ok_or("log.dirs names no directory")?;
        let mut shards = Vec::new();
        for path in &config.log_dirs {
            // One that was formatted and never used has nothing to look at.
            if is_wanted(path) {
                shards.push((path.clone(), open(path)?));
            }
        }
        let all: Vec<&Shard> = shards.iter().map(|(_, shard)| shard).collect();
        let aside = moving::settle(&all, true, moving::Copies::Keep).map_err(|(at, error)| {
            let (path, _) = &shards[at];
            format!("{}: {error}", path.display())
        })?;
        let aside = aside.into_iter().map(|aside| (aside.shard, aside.group));
        Ok(Opened {
            meta,
            aside: aside.collect(),
            shards,
        })
    }

    /// The one that holds the metadata, or is to hold it.
    pub fn first(&self) -> Result<(&Path, &Shard), String> {
        let first = self.shards.first();
        let (path, shard) = first.ok_or("the first of log.dirs was never used")?;
        Ok((path, shard))
    }

    /// The directory that a group's replica is in.
    pub fn find(&self, group: GroupId) -> Option<(usize, Start)> {
        let mut shards = self.shards.iter().enumerate();
        shards.find_map(|(at, (_, shard))| {
            let start = (!self.aside.contains(&(at, group))).then(|| shard.start(group));
            Some((at, start?.ok()?))
        })
    }

    /// The state of the metadata after all that its log holds; `None` where there is no replica of it.
    pub fn metadata(&self) -> Result<Option<Machine>, String> {
        let Some((_, start)) = self.find(metadata::GROUP) else {
            return Ok(None);
        };
        let mut machine = match start.machine.is_empty() {
            true => Machine::new(),
            false => {
                Machine::from_snapshot_row(&start.machine).map_err(|fault| fault.to_string())?
            }
        };
        each_entry(&start, |entry| match entry.get_entry_type() {
            EntryType::EntryNormal => machine.apply(entry).map_err(|fault| fault.to_string()),
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => Ok(()),
        })?;
        Ok(Some(machine))
    }

    pub fn report(&self) -> Result<Report, String> {
        let mut report = Report {
            format: FORMAT,
            cluster_id: self.meta.cluster_id.clone(),
            broker: self.meta.node_id,
            metadata_replica: self.meta.replica(),
            metadata: None,
            brokers: BTreeMap::new(),
            partitions: Vec::new(),
            replicas: BTreeMap::new(),
            damaged: Vec::new(),
        };
        for (path, shard) in &self.shards {
            for (group, error) in shard.damaged() {
                let path = path.display();
                report
                    .damaged
                    .push(format!("{path}: group {group}: {error}"));
            }
        }
        if let Some(machine) = self.metadata()? {
            let image = machine.image();
            let brokers = image.brokers.values();
            report.brokers = brokers.map(|one| (one.id, one.metadata_replica)).collect();
            for topic in image.topics.values() {
                let partitions = (0..).zip(&topic.partitions);
                report
                    .partitions
                    .extend(partitions.map(|(index, of)| Partition {
                        group: of.group.0,
                        topic: topic.name.clone(),
                        partition: index,
                        replicas: of.members().collect(),
                    }));
            }
            let (_, start) = self.find(metadata::GROUP).ok_or("the metadata is gone")?;
            report.metadata = Some(replica(report.metadata_replica, &start)?);
        }
        for partition in &report.partitions {
            let mut members = partition.replicas.iter();
            let mine = members.find(|(_, broker)| *broker == report.broker);
            if let (Some((peer, _)), Some((_, start))) = (mine, self.find(GroupId(partition.group)))
            {
                let found = replica(*peer, &start);
                let found = found.map_err(|error| {
                    format!("{}-{}: {error}", partition.topic, partition.partition)
                })?;
                report.replicas.insert(partition.group, found);
            }
        }
        Ok(report)
    }
}

fn open(path: &Path) -> Result<Shard, String> {
    let shown = path.display();
    let families = RocksFamilies::open(path.join("families")).map_err(|error| {
        let text = error.to_string();
        match text.to_ascii_lowercase().contains("lock") {
            true => format!("a broker runs on {shown}: stop it first ({text})"),
            false => format!("{shown}: {text}"),
        }
    })?;
    let disk = OsDisk::open(path.join("log")).map_err(|error| format!("{shown}: {error}"))?;
    let salt = RandomState::new().build_hasher().finish();
    let shard = Shard::open(
        Arc::new(disk),
        Arc::new(families),
        ShardOptions::default(),
        salt,
    );
    shard.map_err(|error| format!("{shown}: {error}"))
}

/// The entries behind the state that a replica starts from, in their order.
pub fn each_entry(
    start: &Start,
    mut visit: impl FnMut(&Entry) -> Result<(), String>,
) -> Result<(), String> {
    let last = start.log.last_index();
    let mut next = start.applied + 1;
    while next <= last {
        let context = GetEntriesContext::empty(false);
        let entries = start.log.entries(next, last + 1, Some(READ_BYTES), context);
        let entries = entries.map_err(|error| format!("entry {next} cannot be read: {error}"))?;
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

fn replica(peer: PeerId, start: &Start) -> Result<Replica, String> {
    let log = &start.log;
    let (state, last_index) = (log.hard_state(), log.last_index());
    let committed_index = state.commit.max(start.applied).min(last_index);
    let header = SnapshotHeader::decode(&start.machine);
    Ok(Replica {
        peer,
        term: state.term,
        last_term: log.term(last_index).map_err(|error| error.to_string())?,
        last_index,
        committed_index,
        log_start: header.map_or(0, |header| header.log_start.0),
        committed: log.next_offset_at(committed_index).0,
        end: log.log_end().0,
        memberships: memberships(start)?,
    })
}

/// As raft makes them of the changes.
fn memberships(start: &Start) -> Result<Vec<Membership>, String> {
    let first = start.log.conf_state();
    let mut found = vec![Membership::of(&first)];
    let mut changes: Option<Changes> = None;
    each_entry(start, |entry| {
        let kind = entry.get_entry_type();
        if kind == EntryType::EntryNormal {
            return Ok(());
        }
        let unreadable = |error: &dyn std::fmt::Display| {
            format!("the change of members at entry {}: {error}", entry.index)
        };
        let node = match &mut changes {
            Some(Changes(node)) => node,
            none => {
                let begun = Changes::from(&first).map_err(|error| unreadable(&error))?;
                &mut none.insert(begun).0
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
        // One that cannot be made is skipped by every replica.
        found.extend(applied.iter().map(Membership::of));
        Ok(())
    })?;
    found.dedup();
    Ok(found)
}

/// Raft's own rules of how members change.
struct Changes(RawNode<MemStorage>);

impl Changes {
    fn from(first: &ConfState) -> raft::Result<Changes> {
        let config = Config {
            // It belongs to nobody: nothing is voted or sent.
            id: PeerId::MAX,
            ..Config::default()
        };
        let storage = MemStorage::new_with_conf_state(first.clone());
        let log = slog::Logger::root(slog::Discard, slog::o!());
        Ok(Changes(RawNode::new(&config, storage, &log)?))
    }
}
