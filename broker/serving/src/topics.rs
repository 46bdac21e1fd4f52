//! Finds the topic, the local replica or the leader of a partition that a client names.

use millrace_cluster::Cluster;
use millrace_cluster::reconcile::{HostedTopic, HostedTopics};
use millrace_common::ids::Offset;
use millrace_limits::MEDIUM_CLASS_BYTES;
use millrace_partition::{Positions, Role};
use millrace_replica::PartitionHandle;
use millrace_wire::ErrorCode;
use millrace_wire::uuid::Uuid;
use std::sync::Arc;
use tokio::time::Instant;

/// The lowest estimate for a sealed batch, which may predate a reduction of `max.message.bytes`.
const MIN_SEALED_BATCH_ESTIMATE_BYTES: u64 = 1 << 20;

/// A local replica that can serve a request, with its positions at the time of the lookup.
pub struct LocalReplica {
    pub topic: Arc<HostedTopic>,
    pub handle: PartitionHandle,
    pub positions: Positions,
}

impl LocalReplica {
    pub fn epoch(&self) -> i32 {
        epoch(&self.positions)
    }
}

/// Returns the leader epoch at the time that `positions` was read.
pub fn epoch(positions: &Positions) -> i32 {
    positions.leader_epoch()
}

/// Looks up a topic by ID or by name, depending on the request version.
pub fn find<'a>(
    hosting: &'a HostedTopics,
    name: &str,
    id: &Uuid,
    by_id: bool,
) -> Result<&'a Arc<HostedTopic>, ErrorCode> {
    if by_id {
        hosting.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)
    } else {
        hosting
            .topic(name)
            .ok_or(ErrorCode::UnknownTopicOrPartition)
    }
}

/// Returns the local replica if it is the leader and the client's leader epoch is current
/// (KIP-320). `client_epoch` is -1 if the client sent none.
pub fn leader_replica(
    topic: &Arc<HostedTopic>,
    partition: i32,
    client_epoch: i32,
) -> Result<LocalReplica, ErrorCode> {
    let replica = local_replica(topic, partition, client_epoch)?;
    if replica.positions.is_serving_leader() {
        Ok(replica)
    } else {
        Err(ErrorCode::NotLeaderOrFollower)
    }
}

/// Like [`leader_replica`], but also accepts a follower (KIP-392) whose leader appears to be alive.
/// Any other follower may be partitioned, and its consumers would never see new records.
pub fn readable_replica(
    cluster: &Cluster,
    topic: &Arc<HostedTopic>,
    partition: i32,
    client_epoch: i32,
) -> Result<LocalReplica, ErrorCode> {
    let replica = local_replica(topic, partition, client_epoch)?;
    let is_readable = match replica.positions.role {
        Role::Leader => replica.positions.is_serving_leader(),
        Role::Follower { leader } => {
            let broker = replica.handle.broker_of(leader);
            broker.is_some_and(|broker| cluster.is_up(broker))
        }
        Role::Leaderless => false,
    };
    if is_readable {
        Ok(replica)
    } else {
        Err(ErrorCode::NotLeaderOrFollower)
    }
}

/// Returns the local replica in any role, after checking the client's leader epoch.
pub fn local_replica(
    topic: &Arc<HostedTopic>,
    partition: i32,
    client_epoch: i32,
) -> Result<LocalReplica, ErrorCode> {
    if !topic.has_partition(partition) {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    let handle = topic
        .partition(partition)
        .filter(|_| !topic.topic.is_restoring(partition))
        .ok_or(ErrorCode::NotLeaderOrFollower)?;
    let positions = handle.positions();
    let current = epoch(&positions);
    if client_epoch >= 0 && client_epoch < current {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if client_epoch > current {
        return Err(ErrorCode::UnknownLeaderEpoch);
    }
    if handle.fault().is_some() {
        return Err(ErrorCode::KafkaStorageError);
    }
    Ok(LocalReplica {
        topic: topic.clone(),
        handle: handle.clone(),
        positions,
    })
}

/// Returns the leader and its epoch, if another broker is known to lead the partition.
pub fn leader_elsewhere(
    cluster: &Cluster,
    topic: &HostedTopic,
    partition: i32,
) -> Option<(i32, i32)> {
    let index = usize::try_from(partition).ok()?;
    let group = topic.topic.partitions.get(index)?.group;
    let lead = cluster.leaders().get(group)?;
    let is_other = lead.broker != cluster.me() && cluster.may_lead(lead.broker);
    is_other.then(|| (lead.broker, lead.epoch()))
}

/// Like [`leader_elsewhere`], but waits for the new leader to be announced after this broker has
/// lost leadership.
pub async fn await_new_leader(
    cluster: &Cluster,
    topic: &Arc<HostedTopic>,
    partition: i32,
    deadline: Instant,
) -> Option<(i32, i32)> {
    let index = usize::try_from(partition).ok()?;
    let group = topic.topic.partitions.get(index)?.group;
    let announced = || leader_elsewhere(cluster, topic, partition);
    let is_known = || announced().is_some() || leader_replica(topic, partition, -1).is_ok();
    let leaders = cluster.leaders();
    leaders
        .wait_for_successor(group, cluster.me(), deadline, is_known)
        .await;
    announced().filter(|_| leader_replica(topic, partition, -1).is_err())
}

/// Estimates the size of the batch at `offset`. The size of a sealed batch is unknown until it is
/// read. Its estimate is capped, so that a generous `max.message.bytes` does not make the topic's
/// consumers take turns.
pub fn batch_bytes_at(replica: &LocalReplica, offset: Offset) -> u64 {
    if replica.handle.is_sealed(offset) {
        u64::from(replica.topic.config.max_message_bytes)
            .clamp(MIN_SEALED_BATCH_ESTIMATE_BYTES, MEDIUM_CLASS_BYTES as u64)
    } else {
        replica.handle.bytes_between(offset, offset + 1, 1)
    }
}
