//! The cluster's use of the bucket for tiered storage: its directory there, the directories of its
//! topics, the deleted topics whose objects remain, and restores in progress.
//!
//! The list of a partition's objects is not here, but in the partition's own raft group.

use crate::change::ChangeKind;
use crate::image::decode_uuid;
use crate::{MetadataFault, MetadataImage, MetadataRejection, Topic};
use millrace_common::ports::{Index, RaftGroupId, Term};
use millrace_tiered::PartitionBackup;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// A tenant with this many deleted topics whose objects remain cannot enable tiered storage on more
/// topics. Otherwise it could grow the metadata without limit while the bucket is unreachable.
const MAX_DELETED_PER_TENANT: usize = 1_000;

pub const ENABLE_CONFIG: &str = "remote.storage.enable";
pub const DELETE_ON_DISABLE_CONFIG: &str = "remote.log.delete.on.disable";

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RemoteStorageState {
    /// The cluster's directory in the bucket. It is empty until a broker has used the bucket.
    #[prost(string, tag = "1")]
    pub directory: String,
    /// Deleted topics whose objects may still exist, oldest first.
    #[prost(message, repeated, tag = "2")]
    pub deleted_topics: Vec<DeletedRemoteTopic>,
    #[prost(message, optional, tag = "3")]
    pub restore: Option<ClusterRestore>,
}

/// The evidence that a directory's objects may be deleted. Until they are, it also describes the
/// topic well enough to restore it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DeletedRemoteTopic {
    #[prost(string, tag = "1")]
    pub directory: String,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(uint32, tag = "3")]
    pub partitions: u32,
    #[prost(uint32, tag = "4")]
    pub replication_factor: u32,
    #[prost(btree_map = "string, string", tag = "5")]
    pub configs: BTreeMap<String, String>,
    /// The tenant that deleted the topic. Empty if there is none.
    #[prost(string, tag = "6")]
    pub tenant: String,
    /// The time of the soft deletion, if the topic was kept. The delay counts from then.
    #[prost(int64, optional, tag = "7")]
    pub deleted_at_ms: Option<i64>,
    /// A user has purged the topic, so the objects are deleted without the delay.
    #[prost(bool, tag = "8")]
    pub is_purged: bool,
    /// The last version of the metadata in which the topic was live. A restore point from then or
    /// earlier may need the objects.
    #[prost(uint64, tag = "9")]
    pub last_live_version: u64,
}

/// The restore of a whole cluster into this one.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRestore {
    /// The URL of the other cluster's directory.
    #[prost(string, tag = "1")]
    pub source: String,
    /// Whether all topics and settings have been created. Partitions may still be restoring.
    #[prost(bool, tag = "2")]
    pub is_complete: bool,
    #[prost(string, tag = "3")]
    pub summary: String,
    /// The time of the restore point that is used, if any. A repeated restore must use the same.
    #[prost(int64, optional, tag = "4")]
    pub point_ms: Option<i64>,
}

/// A topic's place in the bucket.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct RemoteTopic {
    /// The topic's directory, relative to the bucket's URL. It has one directory for each
    /// partition.
    #[prost(string, tag = "1")]
    pub directory: String,
    /// Present until all partitions have been restored.
    #[prost(message, optional, tag = "2")]
    pub restore: Option<TopicRestore>,
    /// The lowest raft term for the partitions of a restored topic, or else 0. Their leader epochs
    /// keep increasing, and an object with a lower term is from before the restore.
    #[prost(uint64, tag = "3")]
    pub first_term: u64,
    /// Whether the directory has only ever been used for the chains of restore points.
    #[prost(bool, tag = "4")]
    pub is_only_for_points: bool,
}

#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct TopicRestore {
    /// The URL of the bucket to copy from. Empty if the objects are in the topic's own directory.
    #[prost(string, tag = "1")]
    pub source_url: String,
    #[prost(string, tag = "2")]
    pub source_directory: String,
    /// Whether the objects are backups of a compacted topic, whose records are appended again.
    #[prost(bool, tag = "3")]
    pub is_backup: bool,
    /// The name of the object from which each remaining partition is restored. It is empty for a
    /// partition that is restored from `point`.
    #[prost(btree_map = "uint32, string", tag = "4")]
    pub pending: BTreeMap<u32, String>,
    #[prost(message, optional, tag = "5")]
    pub point: Option<PointRestore>,
}

/// The part of a restore point from which a topic is restored.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct PointRestore {
    /// The directory of the cluster that took the point.
    #[prost(string, tag = "1")]
    pub cluster_directory: String,
    #[prost(int64, tag = "2")]
    pub time_ms: i64,
    /// The ID that the topic has in the point.
    #[prost(bytes = "vec", tag = "3")]
    pub topic_id: Vec<u8>,
    #[prost(btree_map = "uint32, message", tag = "4")]
    pub partitions: BTreeMap<u32, PartitionBackup>,
    /// Whether the records of a missing or corrupt object are left out, instead of waited for.
    #[prost(bool, tag = "5")]
    pub skips_damaged: bool,
}

/// A change of this state. It is both a command and a record.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct RemoteChanged {
    #[prost(oneof = "RemoteChange", tags = "1, 2, 3, 4, 5, 6")]
    pub change: Option<RemoteChange>,
}

#[derive(Clone, PartialEq, prost::Oneof, Serialize, Deserialize)]
pub enum RemoteChange {
    /// Sets the cluster's directory, unless it has one.
    #[prost(string, tag = "1")]
    ClusterDirectory(String),
    /// Gives the topic with this ID a directory. It must be committed before the topic's first
    /// upload, so that deleting the topic also deletes its objects.
    #[prost(bytes = "vec", tag = "2")]
    TopicDirectory(Vec<u8>),
    /// The directory of a deleted topic has been emptied.
    #[prost(string, tag = "3")]
    Purged(String),
    #[prost(message, tag = "4")]
    PartitionsRestored(PartitionsRestored),
    #[prost(message, tag = "5")]
    ClusterRestore(ClusterRestore),
    /// Like `TopicDirectory`, for a topic that uploads only for restore points.
    #[prost(bytes = "vec", tag = "6")]
    BackupDirectory(Vec<u8>),
}

#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct PartitionsRestored {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(uint32, repeated, tag = "2")]
    pub partitions: Vec<u32>,
    /// Their raft groups. A repeated restore gives a deleted topic's ID to a new one, whose
    /// partitions are still empty.
    #[prost(uint64, repeated, tag = "3")]
    pub groups: Vec<u64>,
}

impl RemoteStorageState {
    /// Returns true if `directory` belongs to a deleted topic, so that its objects may be deleted.
    pub fn is_deleted(&self, directory: &str) -> bool {
        self.deleted_topics
            .iter()
            .any(|topic| topic.directory == directory)
    }

    /// Returns the directory that a topic of this cluster gets.
    pub fn topic_directory(&self, id: Uuid) -> String {
        let id = millrace_wire::uuid::to_text(id);
        format!("{}/topics/{id}", self.directory)
    }
}

impl Topic {
    pub fn is_tiered(&self) -> bool {
        is_enabled_in(&self.configs)
    }

    /// Returns the topic's directory if its partitions may have objects there, other than the chains
    /// of restore points.
    pub fn objects_directory(&self) -> Option<&str> {
        let remote = self.remote.as_ref()?;
        (!remote.is_only_for_points).then_some(&remote.directory)
    }

    /// Returns true if the configs ask for the topic's objects to be deleted.
    pub fn is_tiering_disabled_with_deletion(&self) -> bool {
        let deletes = self.configs.get(DELETE_ON_DISABLE_CONFIG);
        deletes.is_some_and(|value| value == "true") && !self.is_tiered()
    }

    /// See [`RemoteTopic::first_term`].
    pub fn first_term(&self) -> Term {
        self.remote
            .as_ref()
            .map_or(Term::ZERO, |remote| Term(remote.first_term))
    }

    /// Returns the configs without the lists of throttled replicas, which can be long, and name
    /// brokers that a restored topic may not be on.
    pub fn restorable_configs(&self) -> BTreeMap<String, String> {
        let mut configs = self.configs.clone();
        configs.retain(|name, _| !name.ends_with(".throttled.replicas"));
        configs
    }

    pub fn restore(&self) -> Option<&TopicRestore> {
        self.remote.as_ref()?.restore.as_ref()
    }

    /// Returns true if the partition must not serve clients, because it does not have its records
    /// yet.
    pub fn is_restoring(&self, partition: i32) -> bool {
        let restore = self.restore().zip(u32::try_from(partition).ok());
        restore.is_some_and(|(restore, partition)| restore.pending.contains_key(&partition))
    }
}

pub(crate) fn is_enabled_in(configs: &BTreeMap<String, String>) -> bool {
    configs
        .get(ENABLE_CONFIG)
        .is_some_and(|value| value == "true")
}

/// Returns the record for `change`, or `None` if the image already reflects it.
pub(crate) fn decide(
    image: &MetadataImage,
    change: RemoteChange,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let topic = |id: &[u8]| {
        let id = Uuid::from_slice(id).ok();
        id.and_then(|id| image.stored_topic(&id))
            .ok_or(MetadataRejection::UnknownTopic)
    };
    let state = &image.remote;
    let is_change = match &change {
        RemoteChange::ClusterDirectory(_) => state.directory.is_empty(),
        RemoteChange::TopicDirectory(id) => {
            topic(id)?.objects_directory().is_none() && !state.directory.is_empty()
        }
        RemoteChange::BackupDirectory(id) => {
            topic(id)?.remote.is_none() && !state.directory.is_empty()
        }
        RemoteChange::Purged(directory) => state.is_deleted(directory),
        RemoteChange::PartitionsRestored(restored) => {
            let mut groups = restored.groups.iter();
            topic(&restored.id)?.restore().is_some()
                && groups.all(|group| image.partition_of(RaftGroupId(*group)).is_some())
        }
        RemoteChange::ClusterRestore(restore) => state
            .restore
            .as_ref()
            .is_none_or(|current| !current.is_complete && current.source == restore.source),
    };
    let change = Some(change);
    Ok(is_change.then_some(ChangeKind::RemoteChanged(RemoteChanged { change })))
}

/// Rejects a change by `tenant` that enables tiered storage, if too many of its deleted topics
/// still have objects.
pub(crate) fn check_tenant(
    image: &MetadataImage,
    change: &ChangeKind,
    tenant: &str,
) -> Result<(), MetadataRejection> {
    let deleted = image
        .remote
        .deleted_topics
        .iter()
        .filter(|topic| topic.tenant == tenant);
    if change.enables_tiering() && deleted.count() >= MAX_DELETED_PER_TENANT {
        return Err(MetadataRejection::LimitExceeded(format!(
            "the objects of {MAX_DELETED_PER_TENANT} topics that {tenant} deleted are still in the \
             bucket: try again after millrace.remote.storage.delete.delay.ms"
        )));
    }
    Ok(())
}

impl MetadataImage {
    pub(crate) fn change_remote(
        &mut self,
        index: Index,
        record: &RemoteChanged,
    ) -> Result<(), MetadataFault> {
        let unknown = || MetadataFault(format!("metadata entry {index} has an unknown type"));
        match record.change.as_ref().ok_or_else(unknown)? {
            RemoteChange::ClusterDirectory(directory) => {
                Arc::make_mut(&mut self.remote).directory = directory.clone();
            }
            RemoteChange::TopicDirectory(id) => {
                self.assign_directory(index, decode_uuid(id)?, false)
            }
            RemoteChange::BackupDirectory(id) => {
                self.assign_directory(index, decode_uuid(id)?, true)
            }
            RemoteChange::Purged(directory) => self.forget_remote_deletion(directory),
            RemoteChange::PartitionsRestored(restored) => {
                self.change_topic(index, &decode_uuid(&restored.id)?, |topic| {
                    let Some(remote) = topic.remote.as_mut().map(Arc::make_mut) else {
                        return;
                    };
                    remote.restore.take_if(|restore| {
                        for partition in &restored.partitions {
                            restore.pending.remove(partition);
                            if let Some(point) = &mut restore.point {
                                point.partitions.remove(partition);
                            }
                        }
                        restore.pending.is_empty()
                    });
                });
            }
            RemoteChange::ClusterRestore(restore) => {
                Arc::make_mut(&mut self.remote).restore = Some(restore.clone());
            }
        }
        Ok(())
    }

    /// Gives a topic a directory, unless it has one, and records what it is used for.
    fn assign_directory(&mut self, index: Index, id: Uuid, is_only_for_points: bool) {
        let current = self
            .stored_topic(&id)
            .and_then(|topic| topic.remote.clone());
        let mut remote = current.map(Arc::unwrap_or_clone).unwrap_or(RemoteTopic {
            directory: self.remote.topic_directory(id),
            ..RemoteTopic::default()
        });
        remote.is_only_for_points = is_only_for_points;

        self.forget_remote_deletion(&remote.directory);
        self.change_topic(index, &id, |topic| topic.remote = Some(remote.into()));
    }

    /// Ends the deletion of a directory, because it is empty or a topic uses it again. A repeated
    /// restore and the adoption of a stray can both give a topic the directory of a deleted one.
    pub(crate) fn forget_remote_deletion(&mut self, directory: &str) {
        if self.remote.is_deleted(directory) {
            let deleted = &mut Arc::make_mut(&mut self.remote).deleted_topics;
            deleted.retain(|topic| topic.directory != directory);
        }
    }

    /// Records that the objects of a topic that is being deleted may be deleted too.
    pub(crate) fn note_remote_deletion(
        &mut self,
        index: Index,
        topic: &Topic,
        tenant: Option<&str>,
        is_purged: bool,
    ) {
        let Some(remote) = &topic.remote else {
            return;
        };
        let first = topic.partitions.first();
        let deletion = topic.deletion.as_deref();
        let tenant = tenant.or(deletion.map(|deletion| &*deletion.principal));
        let last_live_version =
            deletion.map_or(index.0.saturating_sub(1), |deletion| deletion.version);
        Arc::make_mut(&mut self.remote)
            .deleted_topics
            .push(DeletedRemoteTopic {
                directory: remote.directory.clone(),
                name: topic.name.clone(),
                partitions: topic.partitions.len() as u32,
                replication_factor: first.map_or(1, |first| first.replication_factor() as u32),
                configs: topic.restorable_configs(),
                tenant: tenant.unwrap_or_default().to_owned(),
                deleted_at_ms: deletion.map(|deletion| deletion.deleted_at_ms),
                is_purged,
                last_live_version,
            });
    }

    /// Withdraws the requests to delete objects that a rewind may have made obsolete: the lost
    /// changes may have enabled tiered storage again, or reused a deleted topic's directory.
    ///
    /// Without its records, the cluster also starts over in a new directory. Its empty partitions
    /// must not hide the old objects, which can still be restored and may belong to a live cluster.
    pub(crate) fn rewind_remote(&mut self, keeps_records: bool) {
        Arc::make_mut(&mut self.remote).deleted_topics.clear();
        if !keeps_records {
            self.remote = Arc::default();
        }
        for id in Vec::from_iter(self.topics.stored().map(|topic| topic.id)) {
            self.change_topic(self.version, &id, |topic| {
                topic.configs.remove(DELETE_ON_DISABLE_CONFIG);
                topic.remote.take_if(|_| !keeps_records);
            });
        }
    }
}
