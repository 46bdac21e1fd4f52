//! `recovery.json`, stored next to `meta.properties` in the first log directory. It records the
//! steps that `millrace recover` applies to this broker's replicas, so that an interrupted recovery
//! can be resumed and a completed one is logged at startup.
//!
//! **Invariant:** a broker never starts on directories with an unfinished recovery.

use millrace_common::ports::{Index, PeerId, Term};
use millrace_metadata::{self as metadata, BrokerId, MetadataCommand, MetadataImage};
use millrace_storage::log::ACCEPT_LOSS_FILE;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use uuid::Uuid;

pub const FILE: &str = "recovery.json";

/// Exists in a log directory until `millrace accept-data-loss` has finished with it.
pub const LOSS_PENDING_FILE: &str = "data-loss-pending";

const FORMAT: u32 = 1;

/// The file takes a few hundred bytes per replica, and a broker has up to tens of thousands of
/// replicas.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// Maximum number of recovered partitions logged by name at startup. The rest are only counted.
const MAX_LOGGED_PARTITIONS: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    pub format: u32,
    pub cluster_id: String,
    pub broker: BrokerId,
    /// When the recovery ran, in seconds since the Unix epoch.
    pub at_s: u64,
    pub lost: BTreeSet<BrokerId>,
    pub stage: RecoveryStage,
    pub steps: Vec<RecoveryStep>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecoveryStage {
    /// Some of the steps may have been applied.
    Started,
    /// All steps were applied, but the lost replicas are not yet recorded in the metadata.
    Applied,
    /// The lost replicas are recorded in the metadata.
    Recorded,
}

/// The recovery step for one group's local replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryStep {
    pub group: u64,
    /// A human-readable name: the partition, or the metadata.
    pub name: String,
    pub action: RecoveryAction,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecoveryAction {
    /// The replica becomes the sole voter in this term, and its whole log counts as committed.
    ForceSoleVoter {
        peer: PeerId,
        term: Term,
        last_term: Term,
        last_index: Index,
        /// The offset up to which records were known to be committed. `end` is the log end offset.
        committed_offset: i64,
        end: i64,
        /// The raft peer ID and broker of each lost replica.
        lost: BTreeMap<PeerId, BrokerId>,
        /// For the metadata group only: the replicas that may never rejoin.
        fenced_replicas: BTreeSet<PeerId>,
    },
    /// Another survivor's replica was chosen. This one is deleted, and the broker recreates it.
    Delete,
    /// Like `Delete`, but for the metadata replica, which rejoins with this new peer ID.
    Rejoin { metadata_replica: PeerId },
}

#[derive(Debug, thiserror::Error)]
pub enum RecoveryFileError {
    #[error("{path}: {error}")]
    Io { path: String, error: io::Error },
    #[error("cannot parse {path}: {reason}")]
    Malformed { path: String, reason: String },
    #[error(
        "{path}: a recovery was started but not finished: run `millrace recover` again with the \
         same settings before starting the broker"
    )]
    Unfinished { path: String },
    #[error("{path} is marked to accept a data loss: run `millrace accept-data-loss` first")]
    PendingLoss { path: String },
    #[error(
        "{path} belongs to broker {broker} of cluster {cluster_id}: it was copied from another \
         broker"
    )]
    Foreign {
        path: String,
        broker: BrokerId,
        cluster_id: String,
    },
}

/// Returns true if `millrace accept-data-loss` has yet to run, or to finish, on a log directory.
pub fn has_pending_loss(directory: &Path) -> bool {
    directory.join("log").join(ACCEPT_LOSS_FILE).exists()
        || directory.join(LOSS_PENDING_FILE).exists()
}

/// Must precede opening the directories, which would truncate a marked log.
pub fn ensure_no_pending_loss(directories: &[PathBuf]) -> Result<(), RecoveryFileError> {
    match directories.iter().find(|path| has_pending_loss(path)) {
        Some(path) => Err(RecoveryFileError::PendingLoss {
            path: path.display().to_string(),
        }),
        None => Ok(()),
    }
}

impl Recovery {
    pub fn new(cluster_id: String, broker: BrokerId, at_s: u64) -> Recovery {
        Recovery {
            format: FORMAT,
            cluster_id,
            broker,
            at_s,
            lost: BTreeSet::new(),
            stage: RecoveryStage::Started,
            steps: Vec::new(),
        }
    }

    /// Reads the file from `directory`, the first of `log.dirs`. Returns `None` if there has been
    /// no recovery.
    pub fn read(directory: &Path) -> Result<Option<Recovery>, RecoveryFileError> {
        let path = directory.join(FILE);
        let path_text = || path.display().to_string();
        let mut bytes = Vec::new();
        let read =
            File::open(&path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
        match read {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(RecoveryFileError::Io {
                    path: path_text(),
                    error,
                });
            }
        }
        let malformed = |reason| RecoveryFileError::Malformed {
            path: path_text(),
            reason,
        };
        let recovery: Recovery =
            serde_json::from_slice(&bytes).map_err(|error| malformed(error.to_string()))?;
        match recovery.format {
            FORMAT => Ok(Some(recovery)),
            other => Err(malformed(format!(
                "its format is {other}, but this release only reads format {FORMAT}"
            ))),
        }
    }

    /// Writes the file atomically and durably.
    pub fn write(&self, directory: &Path) -> Result<(), RecoveryFileError> {
        let path = directory.join(FILE);
        let save = || {
            let temporary = directory.join("recovery.json.tmp");
            let mut file = File::create(&temporary)?;
            file.write_all(&serde_json::to_vec_pretty(self)?)?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            File::open(directory)?.sync_all()
        };
        save().map_err(|error| RecoveryFileError::Io {
            path: path.display().to_string(),
            error,
        })
    }

    /// Checks that this broker may start: the file must be its own, and the recovery must be
    /// finished.
    pub fn check(
        &self,
        directory: &Path,
        broker: BrokerId,
        cluster_id: &str,
    ) -> Result<(), RecoveryFileError> {
        let path = directory.join(FILE).display().to_string();
        if self.broker != broker || self.cluster_id != cluster_id {
            return Err(RecoveryFileError::Foreign {
                path,
                broker: self.broker,
                cluster_id: self.cluster_id.clone(),
            });
        }
        match self.stage {
            RecoveryStage::Started => Err(RecoveryFileError::Unfinished { path }),
            RecoveryStage::Applied | RecoveryStage::Recorded => Ok(()),
        }
    }

    /// Logs the recovery at broker startup.
    pub fn announce(&self) {
        let at_s = self.at_s;
        let forced: Vec<_> = self
            .steps
            .iter()
            .filter_map(|step| match &step.action {
                RecoveryAction::ForceSoleVoter {
                    committed_offset,
                    end,
                    ..
                } => Some((&*step.name, *committed_offset, *end)),
                RecoveryAction::Delete | RecoveryAction::Rejoin { .. } => None,
            })
            .collect();

        if self.stage == RecoveryStage::Recorded {
            let groups = forced.len();
            tracing::info!(
                lost = ?self.lost,
                at_s,
                groups,
                "this broker was previously recovered from the loss of a majority"
            );
            return;
        }

        tracing::warn!(lost = ?self.lost, at_s, groups = forced.len(), others = self.steps.len() - forced.len(),
            "RECOVERED by `millrace recover` from the loss of a majority: records that the lost \
             brokers acknowledged may be missing");
        for (name, committed_offset, end) in forced.iter().take(MAX_LOGGED_PARTITIONS) {
            tracing::warn!(
                name,
                committed_offset,
                end,
                "this replica's log was forced to be authoritative; records from `committed_offset` on may \
                 never have been acknowledged, and later ones may be lost"
            );
        }
        if forced.len() > MAX_LOGGED_PARTITIONS {
            tracing::warn!(
                more = forced.len() - MAX_LOGGED_PARTITIONS,
                "more replicas were forced to be authoritative: see recovery.json"
            );
        }
    }

    /// Returns the lost replicas that the metadata has not replaced yet, by broker and topic.
    pub fn to_replace(
        &self,
        image: &MetadataImage,
    ) -> BTreeMap<BrokerId, BTreeMap<Uuid, Vec<u32>>> {
        let mut lost_peers: BTreeMap<u64, &BTreeMap<PeerId, BrokerId>> = BTreeMap::new();
        for step in &self.steps {
            if let RecoveryAction::ForceSoleVoter { lost, .. } = &step.action
                && step.group != metadata::GROUP.0
            {
                lost_peers.insert(step.group, lost);
            }
        }
        let mut found: BTreeMap<BrokerId, BTreeMap<Uuid, Vec<u32>>> = BTreeMap::new();
        for topic in image.topics.values() {
            for (index, partition) in (0..).zip(&topic.partitions) {
                let Some(lost) = lost_peers.get(&partition.group.0) else {
                    continue;
                };
                for (peer, broker) in partition.members() {
                    if lost.get(&peer) == Some(&broker) && partition.created.contains(&broker) {
                        let topics = found.entry(broker).or_default();
                        topics.entry(topic.id).or_default().push(index);
                    }
                }
            }
        }
        found
    }

    /// Returns the commands that replace the lost replicas. Each replacement gets a new raft peer
    /// ID and is rebuilt from the survivor.
    pub fn commands(&self, image: &MetadataImage) -> Vec<MetadataCommand> {
        self.to_replace(image)
            .into_iter()
            .map(|(broker, topics)| MetadataCommand::ReplaceReplicas { broker, topics })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn recovery(stage: RecoveryStage) -> Recovery {
        let force = RecoveryAction::ForceSoleVoter {
            peer: PeerId(3),
            term: Term(1_007),
            last_term: Term(7),
            last_index: Index(90),
            committed_offset: 50,
            end: 60,
            lost: BTreeMap::from([(PeerId(1), 10), (PeerId(2), 20)]),
            fenced_replicas: BTreeSet::new(),
        };
        let step = |group, name: &str, what| RecoveryStep {
            group,
            name: name.to_owned(),
            action: what,
        };
        Recovery {
            lost: BTreeSet::from([10, 20]),
            stage,
            steps: vec![
                step(4, "orders-0", force),
                step(5, "orders-1", RecoveryAction::Delete),
                step(
                    0,
                    "metadata",
                    RecoveryAction::Rejoin {
                        metadata_replica: PeerId(u64::MAX),
                    },
                ),
            ],
            ..Recovery::new("a cluster".to_owned(), 30, 1_700_000_000)
        }
    }

    #[test]
    fn recovery_file_round_trips() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(Recovery::read(root.path()).unwrap(), None);
        for stage in [
            RecoveryStage::Started,
            RecoveryStage::Applied,
            RecoveryStage::Recorded,
        ] {
            recovery(stage).write(root.path()).unwrap();
            assert_eq!(Recovery::read(root.path()).unwrap(), Some(recovery(stage)));
        }
    }

    #[test]
    fn broker_starts_only_after_its_recovery_is_finished() {
        let here = Path::new("here");
        let check = |stage| recovery(stage).check(here, 30, "a cluster");
        assert!(matches!(
            check(RecoveryStage::Started),
            Err(RecoveryFileError::Unfinished { .. })
        ));
        assert!(check(RecoveryStage::Applied).is_ok());
        assert!(check(RecoveryStage::Recorded).is_ok());
        let elsewhere = recovery(RecoveryStage::Recorded).check(here, 31, "a cluster");
        assert!(matches!(elsewhere, Err(RecoveryFileError::Foreign { .. })));
    }

    #[test]
    fn newer_format_and_invalid_json_are_rejected() {
        let root = tempfile::tempdir().unwrap();
        let later = Recovery {
            format: FORMAT + 1,
            ..recovery(RecoveryStage::Applied)
        };
        later.write(root.path()).unwrap();
        let error = Recovery::read(root.path()).unwrap_err();
        assert!(error.to_string().contains("its format is 2"), "{error}");
        std::fs::write(root.path().join(FILE), "{").unwrap();
        assert!(Recovery::read(root.path()).is_err());
    }
}
