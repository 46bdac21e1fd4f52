//! `recovery.json`, beside the `meta.properties` of the first directory: what `millrace recover` does to the replicas of this broker, step by step,
//! so that what was interrupted can be finished, and what was done is told when the broker starts.
//!
//! **Invariant:** no broker starts on directories in which a recovery was begun and is not done.

use millrace_metadata::{self as metadata, BrokerId, Command, Image};
use millrace_common::ports::PeerId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::Path;
use uuid::Uuid;

pub const FILE: &str = "recovery.json";

const FORMAT: u32 = 1;

/// Some hundred bytes a replica, of which a broker has some ten thousand.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// So many partitions are named in the log of a broker that starts; of the others it is said how many they are.
const NAMED: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    pub format: u32,
    pub cluster_id: String,
    pub broker: BrokerId,
    /// Seconds since 1970.
    pub at_s: u64,
    pub lost: BTreeSet<BrokerId>,
    pub stage: Stage,
    pub orders: Vec<Order>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Some of the orders may be carried out.
    Begun,
    /// All of them are; the metadata was not told yet.
    Done,
    Told,
}

/// What becomes of one group's replica here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    pub group: u64,
    /// As people call it: a partition, or the metadata.
    pub name: String,
    pub what: What,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// From now on it decides alone, in this term, and all that is in its log counts.
    Decide {
        peer: PeerId,
        term: u64,
        last_term: u64,
        last_index: u64,
        /// The offset up to which records were known to be committed, and that behind the last one.
        known_to: i64,
        end: i64,
        /// Of the replicas that are lost: the raft peer, and the broker.
        lost: BTreeMap<PeerId, BrokerId>,
        /// Of the metadata: the replicas that must not come back.
        given_up: BTreeSet<PeerId>,
    },
    /// Another survivor's replica decides; this one is deleted, and made anew by the broker.
    Delete,
    /// The same for the metadata, whose replica here is to be this peer.
    JoinAnew { metadata_replica: PeerId },
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{path}: {error}")]
    Io { path: String, error: io::Error },
    #[error("{path} cannot be understood: {reason}")]
    Malformed { path: String, reason: String },
    #[error(
        "{path}: a recovery was begun here and is not done: finish it with `millrace recover` and the same settings before the broker is started"
    )]
    Unfinished { path: String },
    #[error("{path} is of broker {broker} of cluster {cluster_id}: it was copied from elsewhere")]
    Foreign {
        path: String,
        broker: BrokerId,
        cluster_id: String,
    },
}

impl Recovery {
    pub fn new(cluster_id: String, broker: BrokerId, at_s: u64) -> Recovery {
        Recovery {
            format: FORMAT,
            cluster_id,
            broker,
            at_s,
            lost: BTreeSet::new(),
            stage: Stage::Begun,
            orders: Vec::new(),
        }
    }

    /// The one of `directory`, the first of `log.dirs`; `None` where there never was one.
    pub fn read(directory: &Path) -> Result<Option<Recovery>, Error> {
        let path = directory.join(FILE);
        let shown = || path.display().to_string();
        let mut bytes = Vec::new();
        let read =
            File::open(&path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
        match read {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(Error::Io {
                    path: shown(),
                    error,
                });
            }
        }
        let malformed = |reason| Error::Malformed {
            path: shown(),
            reason,
        };
        let recovery: Recovery =
            serde_json::from_slice(&bytes).map_err(|error| malformed(error.to_string()))?;
        match recovery.format {
            FORMAT => Ok(Some(recovery)),
            other => Err(malformed(format!(
                "its format is {other}, this release reads {FORMAT}"
            ))),
        }
    }

    /// Whole or not at all, also when the machine stops in between.
    pub fn write(&self, directory: &Path) -> Result<(), Error> {
        let path = directory.join(FILE);
        let save = || {
            let temporary = directory.join("recovery.json.tmp");
            let mut file = File::create(&temporary)?;
            file.write_all(&serde_json::to_vec_pretty(self)?)?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            File::open(directory)?.sync_all()
        };
        save().map_err(|error| Error::Io {
            path: path.display().to_string(),
            error,
        })
    }

    /// Whether a broker may start here.
    pub fn check(&self, directory: &Path, broker: BrokerId, cluster_id: &str) -> Result<(), Error> {
        let path = directory.join(FILE).display().to_string();
        if self.broker != broker || self.cluster_id != cluster_id {
            return Err(Error::Foreign {
                path,
                broker: self.broker,
                cluster_id: self.cluster_id.clone(),
            });
        }
        match self.stage {
            Stage::Begun => Err(Error::Unfinished { path }),
            Stage::Done | Stage::Told => Ok(()),
        }
    }

    /// In the log of a broker that starts.
    pub fn announce(&self) {
        let at_s = self.at_s;
        let decided = self.orders.iter().filter_map(|order| match &order.what {
            What::Decide { known_to, end, .. } => Some((&*order.name, *known_to, *end)),
            What::Delete | What::JoinAnew { .. } => None,
        });
        let decided: Vec<_> = decided.collect();
        if self.stage == Stage::Told {
            let groups = decided.len();
            tracing::info!(lost = ?self.lost, at_s, groups, "this broker was recovered once from the loss of a majority");
            return;
        }
        tracing::warn!(lost = ?self.lost, at_s, groups = decided.len(), others = self.orders.len() - decided.len(),
            "RECOVERED by `millrace recover` from the loss of a majority: records that the lost brokers acknowledged may be missing");
        for (name, known_to, end) in decided.iter().take(NAMED) {
            tracing::warn!(
                name,
                known_to,
                end,
                "its replica here has decided alone what is kept; records from `known_to` on may never have been acknowledged, later ones may be lost"
            );
        }
        if decided.len() > NAMED {
            tracing::warn!(
                more = decided.len() - NAMED,
                "more replicas have decided alone: see recovery.json"
            );
        }
    }

    /// What the metadata must be told, by broker: replicas of it that are lost, and were not replaced yet.
    pub fn to_replace(&self, image: &Image) -> BTreeMap<BrokerId, BTreeMap<Uuid, Vec<u32>>> {
        let mut lost_peers: BTreeMap<u64, &BTreeMap<PeerId, BrokerId>> = BTreeMap::new();
        for order in &self.orders {
            if let What::Decide { lost, .. } = &order.what
                && order.group != metadata::GROUP.0
            {
                lost_peers.insert(order.group, lost);
            }
        }
        let mut found: BTreeMap<BrokerId, BTreeMap<Uuid, Vec<u32>>> = BTreeMap::new();
        for topic in image.topics.values() {
            for (index, partition) in (0..).zip(&topic.partitions) {
                let Some(lost) = lost_peers.get(&partition.group.0) else {
                    continue;
                };
                for (peer, broker) in partition.members() {
                    if lost.get(&peer) == Some(&broker) && partition.made.contains(&broker) {
                        let topics = found.entry(broker).or_default();
                        topics.entry(topic.id).or_default().push(index);
                    }
                }
            }
        }
        found
    }

    /// The same as commands: whoever comes back in their place is another raft peer, and gets everything from the survivor.
    pub fn commands(&self, image: &Image) -> Vec<Command> {
        let replaced = self.to_replace(image).into_iter();
        replaced
            .map(|(broker, topics)| Command::ReplaceReplicas { broker, topics })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn recovery(stage: Stage) -> Recovery {
        let decide = What::Decide {
            peer: 3,
            term: 1_007,
            last_term: 7,
            last_index: 90,
            known_to: 50,
            end: 60,
            lost: BTreeMap::from([(1, 10), (2, 20)]),
            given_up: BTreeSet::new(),
        };
        let order = |group, name: &str, what| Order {
            group,
            name: name.to_owned(),
            what,
        };
        Recovery {
            lost: BTreeSet::from([10, 20]),
            stage,
            orders: vec![
                order(4, "orders-0", decide),
                order(5, "orders-1", What::Delete),
                order(
                    0,
                    "metadata",
                    What::JoinAnew {
                        metadata_replica: u64::MAX,
                    },
                ),
            ],
            ..Recovery::new("a cluster".to_owned(), 30, 1_700_000_000)
        }
    }

    #[test]
    fn it_is_read_as_it_was_written() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(Recovery::read(root.path()).unwrap(), None);
        for stage in [Stage::Begun, Stage::Done, Stage::Told] {
            recovery(stage).write(root.path()).unwrap();
            assert_eq!(Recovery::read(root.path()).unwrap(), Some(recovery(stage)));
        }
    }

    #[test]
    fn a_broker_starts_only_where_it_is_done() {
        let here = Path::new("here");
        let check = |stage| recovery(stage).check(here, 30, "a cluster");
        assert!(matches!(check(Stage::Begun), Err(Error::Unfinished { .. })));
        assert!(check(Stage::Done).is_ok());
        assert!(check(Stage::Told).is_ok());
        let elsewhere = recovery(Stage::Told).check(here, 31, "a cluster");
        assert!(matches!(elsewhere, Err(Error::Foreign { .. })));
    }

    #[test]
    fn a_later_format_and_garbage_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let later = Recovery {
            format: FORMAT + 1,
            ..recovery(Stage::Done)
        };
        later.write(root.path()).unwrap();
        let refused = Recovery::read(root.path()).unwrap_err();
        assert!(refused.to_string().contains("its format is 2"), "{refused}");
        std::fs::write(root.path().join(FILE), "{").unwrap();
        assert!(Recovery::read(root.path()).is_err());
    }
}
