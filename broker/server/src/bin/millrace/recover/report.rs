//! A JSON report of one stopped broker's log directories, to be copied to the other survivors.

use super::OfflineLogDirs;
use millrace_common::ports::{PeerId, RaftGroupId, Term};
use millrace_config::BrokerConfig;
use millrace_metadata::{BrokerId, GROUP, MetadataImage, Topic};
use millrace_recovery::dependents::{Dependents, DependentsReader};
use millrace_recovery::survey::{BrokerSurvey, CopyState, MembershipSource, StoredCopy};
use millrace_storage::log_dir::LogDir;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

pub const FORMAT: u32 = 2;

/// A report takes about 100 bytes for each committed offset, and 1 KiB for each replica.
const MAX_FILE_BYTES: u64 = 1 << 30;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerReport {
    pub format: u32,
    pub cluster_id: String,
    pub broker: BrokerId,
    pub metadata_replica: PeerId,
    /// The local metadata replica, unless it is missing or empty.
    pub metadata: Option<StoredCopy>,
    /// The contents of that replica. They include no credentials.
    pub image: ImageSummary,
    pub survey: BrokerSurvey,
    /// The contents of the coordinators' partitions, by raft group ID.
    pub dependents: BTreeMap<u64, Dependents>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageSummary {
    /// The peer ID of each broker's metadata replica.
    pub brokers: BTreeMap<BrokerId, PeerId>,
    pub fenced_replicas: BTreeSet<PeerId>,
    pub rewind_term: Term,
    pub topics: Vec<Arc<Topic>>,
}

impl BrokerReport {
    pub fn take(log_dirs: &OfflineLogDirs, config: &BrokerConfig) -> Result<BrokerReport, String> {
        let state_machine = log_dirs.metadata()?;
        let image = state_machine
            .map(|machine| machine.image())
            .unwrap_or_default();
        let brokers = image.brokers.values();
        let mut report = BrokerReport {
            format: FORMAT,
            cluster_id: log_dirs.meta.cluster_id.clone(),
            broker: log_dirs.meta.node_id,
            metadata_replica: PeerId(log_dirs.meta.metadata_replica),
            metadata: metadata_copy(log_dirs)?,
            image: ImageSummary {
                brokers: brokers
                    .map(|broker| (broker.id, broker.metadata_replica))
                    .collect(),
                fenced_replicas: image.fenced_replicas.clone(),
                rewind_term: image.last_rewind.term,
                topics: image.topics.stored().cloned().collect(),
            },
            ..BrokerReport::default()
        };

        let reader = DependentsReader::new(&image, config, None);
        for (index, (path, log_dir)) in log_dirs.dirs.iter().enumerate() {
            for (group, error) in log_dir.groups.corrupt() {
                eprintln!(
                    "Corrupt, and left unchanged: {}: group {group}: {error}",
                    path.display()
                );
                report.survey.copies.insert(group.0, CopyState::Unreadable);
            }

            let is_owned = |group: &RaftGroupId| {
                log_dirs
                    .find(*group)
                    .is_some_and(|(owner, _)| owner == index)
            };
            for group in log_dir
                .groups
                .ids()
                .into_iter()
                .filter(|group| *group != GROUP && is_owned(group))
            {
                let copy = partition_copy(&image, report.broker, log_dir, group);
                report.survey.copies.insert(group.0, copy);
                report.dependents.extend(
                    reader
                        .read(log_dir, group)
                        .map(|dependents| (group.0, dependents)),
                );
            }
        }
        Ok(report)
    }

    pub fn read(path: &Path) -> Result<BrokerReport, String> {
        let display_path = path.display();
        let size = std::fs::metadata(path).map_err(|error| format!("{display_path}: {error}"))?;
        if size.len() > MAX_FILE_BYTES {
            return Err(format!(
                "{display_path} has {} bytes, which is too large for a report from `millrace \
                 recover --json`",
                size.len()
            ));
        }

        let text = std::fs::read(path).map_err(|error| format!("{display_path}: {error}"))?;
        let report: BrokerReport = serde_json::from_slice(&text).map_err(|error| {
            format!("{display_path} is not a report from `millrace recover --json`: {error}")
        })?;
        match report.format {
            FORMAT => Ok(report),
            other => Err(format!(
                "{display_path} has format {other}, but this release reads format {FORMAT}"
            )),
        }
    }

    /// Returns true if the metadata replica knows no other node, so that it may be the only one.
    pub fn is_alone(&self) -> bool {
        let members = self
            .metadata
            .as_ref()
            .and_then(|copy| copy.memberships.last());
        members.is_some_and(|members| members.all().eq([self.metadata_replica]))
            && self.image.brokers.keys().all(|id| *id == self.broker)
    }
}

/// Describes the metadata replica, unless it is missing or empty.
pub fn metadata_copy(log_dirs: &OfflineLogDirs) -> Result<Option<StoredCopy>, String> {
    let Some((index, _)) = log_dirs.find(GROUP) else {
        return Ok(None);
    };
    let (path, log_dir) = &log_dirs.dirs[index];
    let copy = StoredCopy::read(log_dir, GROUP, MembershipSource::Stored(None));
    let copy = copy.map_err(|error| format!("{}: the metadata: {error}", path.display()))?;
    Ok(Some(copy).filter(|copy| !copy.is_blank()))
}

fn partition_copy(
    image: &MetadataImage,
    broker: BrokerId,
    log_dir: &LogDir,
    group: RaftGroupId,
) -> CopyState {
    let partition = image.partition_of(group);
    let won = partition.and_then(|partition| partition.election_won_by(partition.peer_of(broker)?));

    let copy = StoredCopy::read(log_dir, group, MembershipSource::Stored(won));
    match copy.and_then(|copy| copy.with_state(log_dir, group)) {
        Ok(copy) => CopyState::Readable(Box::new(copy)),
        Err(error) => {
            eprintln!("Unreadable, and left unchanged: group {group}: {error}");
            CopyState::Unreadable
        }
    }
}
