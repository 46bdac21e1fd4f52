//! Raises the replication factor of a coordinator's topic to the configured value.
//!
//! The topic is created on the first request. A new cluster may then have fewer brokers than
//! the configured replication factor, so the missing replicas are added once enough brokers are up.

use millrace_cluster::reconcile::Replicas;
use millrace_metadata::{self as metadata, BrokerId, MetadataCommand, MetadataImage, Partition};
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Periodically adds missing replicas while this is the running broker with the lowest ID. The
/// replication factor is a setting of the brokers, which a dedicated controller need not have.
/// Runs until the future is dropped.
pub(super) async fn maintain_replication_factor(
    topic: &'static str,
    metadata: metadata::MetadataHandle,
    replicas: Replicas,
    replication_factor: usize,
) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let is_up = |broker: BrokerId| replicas.cluster().is_up(broker);
        let image = metadata.image();
        let mut nodes = image.brokers.values();
        let first = nodes.find(|node| !node.is_dedicated_controller && is_up(node.id));
        if first.is_none_or(|broker| broker.id != replicas.cluster().me()) {
            continue;
        }

        let leaders = replicas.cluster().leaders();
        let has_leader = |partition: &Partition| leaders.get(partition.group).is_some();
        let Some((id, plan)) =
            plan_missing_replicas(&image, topic, replication_factor, is_up, has_leader)
        else {
            continue;
        };

        // The local image may lack a reassignment, which the plan must not overwrite.
        if metadata.read_barrier().await.is_err() {
            continue;
        }
        let partition_in = |image: &MetadataImage, partition: u32| {
            let topic = image.topic_by_id(&id)?;
            topic.partitions.get(partition as usize).cloned()
        };

        tracing::info!(
            partitions = plan.len(),
            replicas = replication_factor,
            "adding {topic} replicas on brokers that were unavailable when it was created"
        );
        for (partition, replicas) in plan {
            // Skip the partition if it has changed since the plan was made.
            if partition_in(&metadata.image(), partition) != partition_in(&image, partition) {
                continue;
            }
            let command = MetadataCommand::Reassign {
                id,
                partition,
                replicas: Some(replicas),
            };
            if let Err(error) = metadata.submit(command).await {
                tracing::warn!(
                    partition,
                    %error,
                    "failed to add {topic} replicas; will retry"
                );
                break;
            }
        }
    }
}

/// Returns the partitions that have too few replicas, each with its new replica list: the current
/// replicas plus the least loaded brokers, preferring unused racks. Returns `None` if there is
/// nothing to do.
fn plan_missing_replicas(
    image: &MetadataImage,
    topic: &str,
    replication_factor: usize,
    is_up: impl Fn(BrokerId) -> bool,
    has_leader: impl Fn(&Partition) -> bool,
) -> Option<(Uuid, Vec<(u32, Vec<BrokerId>)>)> {
    let topic = image.topic(topic)?;
    let is_up = |id| is_up(id) && image.accepts_replicas(id);

    let mut replica_counts: BTreeMap<BrokerId, usize> = image
        .brokers
        .keys()
        .copied()
        .filter(|id| is_up(*id))
        .map(|id| (id, 0))
        .collect();
    let partitions = || (0..).zip(&topic.partitions);
    for broker in partitions().flat_map(|(_, partition)| &partition.replicas) {
        *replica_counts.entry(*broker).or_default() += 1;
    }

    let rack = |id: BrokerId| image.brokers.get(&id)?.rack.as_deref();
    let mut plan = Vec::new();
    for (index, partition) in partitions() {
        // The replica count is deliberate once an administrator has reassigned partitions.
        let was_reassigned = partition.last_peer != partition.replicas.len() as u64;
        let is_deliberate = was_reassigned && topic.is_pinned;
        if is_deliberate || partition.is_reassigning() || !partition.can_be_reassigned() {
            continue;
        }

        // Only a leader can fill new replicas. A partition without one may be waiting for
        // `millrace strays adopt`, which fails if the replicas change while it runs.
        if !has_leader(partition) {
            continue;
        }

        let mut replicas = partition.replicas.clone();
        while replicas.len() < replication_factor {
            let racks: Vec<_> = replicas.iter().filter_map(|id| rack(*id)).collect();
            let candidates = replica_counts
                .iter_mut()
                .filter(|(id, _)| is_up(**id) && !replicas.contains(id));
            let best = candidates.min_by_key(|(id, count)| {
                let shares_rack = rack(**id).is_some_and(|rack| racks.contains(&rack));
                (shares_rack, **count)
            });
            let Some((broker, count)) = best else {
                break;
            };
            *count += 1;
            replicas.push(*broker);
        }

        // Two replicas cannot tolerate the loss of either, so add all missing replicas or none.
        if replicas.len() == replication_factor && partition.replicas.len() < replication_factor {
            plan.push((index, replicas));
        }
    }
    (!plan.is_empty()).then_some((topic.id, plan))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OFFSETS_TOPIC;
    use millrace_common::ports::{PeerId, RaftGroupId};
    use millrace_metadata::{Broker, Topic};
    use std::sync::Arc;

    fn image(brokers: &[(BrokerId, &str)], replicas: &[&[BrokerId]]) -> MetadataImage {
        let partition = |(group, replicas): (u64, &&[BrokerId])| Partition {
            group: RaftGroupId(group),
            replicas: replicas.to_vec(),
            peers: (1..=replicas.len() as u64).map(PeerId).collect(),
            last_peer: PeerId(replicas.len() as u64),
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            unclean_elections: Vec::new(),
            created: replicas.to_vec(),
        };
        let mut image = MetadataImage::with(Topic {
            id: Uuid::from_u128(7),
            name: OFFSETS_TOPIC.to_owned(),
            partitions: (1..).zip(replicas).map(partition).collect(),
            configs: BTreeMap::new(),
            is_pinned: true,
            remote: None,
            deletion: None,
        });
        let broker = |(id, rack): &(BrokerId, &str)| {
            let broker = Broker {
                id: *id,
                rack: Some((*rack).to_owned()),
                ..Broker::default()
            };
            (*id, Arc::new(broker))
        };
        image.brokers = brokers.iter().map(broker).collect();
        image
    }

    #[test]
    fn missing_replicas_are_spread_across_racks_and_brokers() {
        let brokers = [(1, "a"), (2, "a"), (3, "b"), (4, "c")];
        let image = image(&brokers, &[&[1], &[1], &[1, 3, 4]]);
        let (_, plan) = plan_missing_replicas(&image, OFFSETS_TOPIC, 3, |_| true, |_| true)
            .expect("some partitions need replicas");
        assert_eq!(plan, [(0, vec![1, 3, 4]), (1, vec![1, 3, 4])]);
        let (_, plan) = plan_missing_replicas(&image, OFFSETS_TOPIC, 3, |id| id != 4, |_| true)
            .expect("some partitions need replicas");
        assert_eq!(plan, [(0, vec![1, 3, 2]), (1, vec![1, 3, 2])]);
        let mut changed = image.clone();
        changed.amend_partitions(|partition| {
            partition.last_peer += u64::from(partition.group == RaftGroupId(1))
        });
        let (_, plan) = plan_missing_replicas(&changed, OFFSETS_TOPIC, 3, |_| true, |_| true)
            .expect("some partitions need replicas");
        assert_eq!(
            plan.len(),
            1,
            "the reassigned partition must be left unchanged"
        );
    }

    #[test]
    fn partition_without_a_leader_is_left_unchanged() {
        let image = image(&[(1, "a"), (2, "b"), (3, "c")], &[&[1], &[1]]);
        let has_leader = |partition: &Partition| partition.group == RaftGroupId(2);
        let (_, plan) = plan_missing_replicas(&image, OFFSETS_TOPIC, 3, |_| true, has_leader)
            .expect("one partition needs replicas");
        assert_eq!(plan, [(1, vec![1, 2, 3])]);
    }

    #[test]
    fn no_replicas_are_added_if_satisfied_or_brokers_are_too_few() {
        let image = image(&[(1, "a"), (2, "b")], &[&[1], &[1, 2]]);
        assert_eq!(
            plan_missing_replicas(&image, OFFSETS_TOPIC, 1, |_| true, |_| true),
            None
        );
        assert_eq!(
            plan_missing_replicas(&image, OFFSETS_TOPIC, 3, |_| true, |_| true),
            None,
            "two replicas are less available than one"
        );
    }
}
