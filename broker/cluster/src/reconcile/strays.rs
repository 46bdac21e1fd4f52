//! An administrator's operations on this broker's strays: list, adopt and delete. See
//! [`super::evidence`] for what makes a replica a stray.

use super::Replicas;
use super::evidence::{is_assigned, separate_topic_id};
use millrace_common::ports::RaftGroupId;
use millrace_config::topic_name;
use millrace_metadata::{self as metadata, Adoption, ElectionRequest, MetadataImage};
use millrace_partition::epochs::leader_epoch_of;
use millrace_storage::log_dir::ReplicaLabel;
use serde::{Deserialize, Serialize};

/// The description of a stray. Its topic and partition are unknown if it was never labeled, and its
/// epoch, offsets and size if it is corrupt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stray {
    pub group: u64,
    pub topic: Option<String>,
    pub partition: Option<u32>,
    /// The leader epoch of the last entry.
    pub leader_epoch: Option<i32>,
    pub start_offset: Option<i64>,
    pub end_offset: Option<i64>,
    pub bytes: Option<u64>,
    /// The metadata assigns another replica of the partition to this broker, which cannot be
    /// created while the stray exists.
    pub is_blocking: bool,
    pub directory: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum StrayError {
    #[error("this broker has no stray of that group")]
    NotFound,
    #[error("the stray's topic is unknown: choose a new topic name with --as")]
    NeedsName,
    #[error("the stray belongs to the existing topic '{0}', and cannot get another name")]
    CannotRename(String),
    #[error("invalid topic name: {0}")]
    InvalidName(String),
    #[error(
        "the stray's group ID now belongs to another topic, '{0}'; kafka-dump-log.sh can read the \
         stray's records"
    )]
    GroupInUse(String),
    #[error(
        "the stray belongs to the deleted topic '{0}', which is still kept, and whose removal would \
         delete the adopted records; run `millracectl topic undelete` first"
    )]
    TopicIsKept(String),
    #[error("the broker is shutting down")]
    Stopped,
}

impl Replicas {
    /// Describes this broker's strays. May block on a directory's locks.
    pub fn strays(&self) -> Vec<Stray> {
        let hosted = self.hosted();
        let image = self.metadata.image();
        let describe = |group: RaftGroupId| {
            let label = self
                .engine
                .label(group)
                .filter(|label| !label.topic_id.is_nil());
            let located = image.topics.locate(group);
            let (topic, partition) = label
                .map(|label| (label.topic.clone(), label.partition))
                .or_else(|| located.map(|(topic, index)| (topic.name.clone(), index as u32)))
                .unzip();
            let log = self.engine.stored_log(group);
            Stray {
                group: group.0,
                topic,
                partition,
                leader_epoch: log.and_then(|log| leader_epoch_of(log.last_term)),
                start_offset: log.map(|log| log.start_offset),
                end_offset: log.map(|log| log.end_offset),
                bytes: log.map(|log| log.bytes),
                is_blocking: image
                    .partition_of(group)
                    .is_some_and(|partition| partition.replicas.contains(&self.cluster.me())),
                directory: self.engine.directory_of(group),
            }
        };
        hosted.strays.iter().copied().map(describe).collect()
    }

    /// Deletes a stray. The caller is responsible for a timeout.
    pub async fn delete_stray(&self, group: RaftGroupId) -> Result<(), StrayError> {
        if !self.hosted().strays.contains(&group) {
            return Err(StrayError::NotFound);
        }
        let sent = self.stray_deletions.send(group).await;
        sent.map_err(|_| StrayError::Stopped)?;
        self.wait_until_resolved(group).await
    }

    /// Chooses the topic that adopts a stray, which is `name` if one is given. The caller fills in
    /// the election. Returns `None` if a concurrent request has adopted the stray.
    pub fn plan_adoption(
        &self,
        image: &MetadataImage,
        group: RaftGroupId,
        name: Option<String>,
    ) -> Result<Option<Adoption>, StrayError> {
        if !self.hosted().strays.contains(&group) {
            return Err(StrayError::NotFound);
        }
        let label = self.engine.label(group).unwrap_or_default();
        if !label.topic_id.is_nil() && is_assigned(image, self.cluster.me(), group, &label) {
            return Ok(None);
        }
        plan(image, group, &label, name).map(Some)
    }

    /// Waits until the replica of `group` is no stray. The caller is responsible for a timeout.
    pub async fn wait_until_resolved(&self, group: RaftGroupId) -> Result<(), StrayError> {
        let mut hosted = self.hosted.clone();
        let resolved = hosted.wait_for(|hosted| !hosted.strays.contains(&group));
        resolved.await.map(drop).map_err(|_| StrayError::Stopped)
    }
}

fn plan(
    image: &MetadataImage,
    group: RaftGroupId,
    label: &ReplicaLabel,
    name: Option<String>,
) -> Result<Adoption, StrayError> {
    let located = image.topics.locate(group).map(|(topic, _)| topic);
    let unlabelled = located.filter(|_| label.topic_id.is_nil());
    if let Some(topic) = image.stored_topic(&label.topic_id).or(unlabelled)
        && topic.is_kept()
    {
        return Err(StrayError::TopicIsKept(topic.name.clone()));
    }

    let groups = label
        .group_ranges
        .iter()
        .flat_map(|range| range.first.0..range.end().0);
    let mut adoption = Adoption {
        group,
        topic_id: label.topic_id,
        topic: label.topic.clone(),
        groups: groups.map(RaftGroupId).collect(),
        surveyed: image.partition_of(group).cloned(),
        election: ElectionRequest::default(),
    };

    if let Some((topic, _)) = image.topics.locate(group) {
        if !label.topic_id.is_nil() && label.topic_id != topic.id {
            return Err(StrayError::GroupInUse(topic.name.clone()));
        }
        if name.is_some_and(|name| name != topic.name) {
            return Err(StrayError::CannotRename(topic.name.clone()));
        }
        if label.topic_id.is_nil() {
            adoption.topic_id = topic.id;
        }
    } else if let Some(name) = name {
        topic_name::check(&name).map_err(|error| StrayError::InvalidName(error.to_string()))?;
        if name == metadata::TOPIC || metadata::is_internal(&name) {
            return Err(StrayError::InvalidName(format!("'{name}' is reserved")));
        }

        let mut groups = adoption.groups.iter();
        let is_topic_taken = match image.stored_topic(&label.topic_id) {
            Some(topic) => topic.name != name,
            None => groups.any(|id| image.partition_of(*id).is_some()),
        };
        if is_topic_taken || adoption.groups.is_empty() {
            adoption.topic_id =
                separate_topic_id(label, group).unwrap_or_else(millrace_wire::uuid::random);
            adoption.groups = vec![group];
        }
        adoption.topic = name;
    } else if adoption.groups.is_empty() {
        return Err(StrayError::NeedsName);
    }

    Ok(adoption)
}
