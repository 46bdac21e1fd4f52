//! `__consumer_offsets` is made when somebody first asks for a group, and a cluster that has just begun may have fewer brokers then than the topic is to
//! have replicas. It gets the others when there is somebody to hold them.

use super::OFFSETS_TOPIC;
use millrace_metadata::{self as metadata, BrokerId, Command, Image};
use millrace_raft::Role;
use millrace_cluster::reconcile::Replicas;
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// Looks while this broker leads the metadata; ends with its caller.
pub(super) async fn keep(metadata: metadata::Handle, replicas: Replicas, wanted: usize) {
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let status = metadata.status().await;
        if status.is_none_or(|status| status.role != Role::Leader) {
            continue;
        }
        let is_up = |broker: BrokerId| replicas.cluster().is_up(broker);
        let image = metadata.image();
        let Some((id, lacking)) = lacking(&image, wanted, is_up) else {
            continue;
        };
        let found = |image: &Image, partition: u32| {
            let topic = image.topic_by_id(&id)?;
            topic.partitions.get(partition as usize).cloned()
        };
        tracing::info!(
            partitions = lacking.len(),
            replicas = wanted,
            "{OFFSETS_TOPIC} gets replicas on brokers that were not there when it was made"
        );
        for (partition, replicas) in lacking {
            // Somebody else may have changed it meanwhile.
            if found(&metadata.image(), partition) != found(&image, partition) {
                continue;
            }
            let command = Command::Reassign {
                id,
                partition,
                replicas: Some(replicas),
            };
            if let Err(error) = metadata.submit(command).await {
                tracing::warn!(partition, %error, "{OFFSETS_TOPIC} gets no more replicas now");
                break;
            }
        }
    }
}

/// The partitions that have too few replicas, and which they are to have: those that they have, and the brokers that hold the fewest. `None` when there
/// is nothing to do.
fn lacking(
    image: &Image,
    wanted: usize,
    is_up: impl Fn(BrokerId) -> bool,
) -> Option<(Uuid, Vec<(u32, Vec<BrokerId>)>)> {
    let topic = image.topic(OFFSETS_TOPIC)?;
    let up = image.brokers.keys().copied().filter(|id| is_up(*id));
    let mut held: BTreeMap<BrokerId, usize> = up.map(|id| (id, 0)).collect();
    let partitions = || (0..).zip(&topic.partitions);
    for broker in partitions().flat_map(|(_, partition)| &partition.replicas) {
        *held.entry(*broker).or_default() += 1;
    }
    let rack = |id: BrokerId| image.brokers.get(&id)?.rack.as_deref();
    let mut lacking = Vec::new();
    for (index, partition) in partitions() {
        // One whose replicas somebody has changed has as many as it is to have.
        let is_as_made = partition.last_peer as usize == partition.replicas.len();
        if !is_as_made || partition.is_reassigned() || !partition.can_be_reassigned() {
            continue;
        }
        let mut replicas = partition.replicas.clone();
        while replicas.len() < wanted {
            let racks: Vec<_> = replicas.iter().filter_map(|id| rack(*id)).collect();
            let others = held
                .iter_mut()
                .filter(|(id, _)| is_up(**id) && !replicas.contains(id));
            let best = others.min_by_key(|(id, count)| {
                let has_neighbour = rack(**id).is_some_and(|rack| racks.contains(&rack));
                (has_neighbour, **count)
            });
            let Some((broker, count)) = best else {
                break;
            };
            *count += 1;
            replicas.push(*broker);
        }
        // Two bear the loss of neither: all at once, or none.
        if replicas.len() == wanted && partition.replicas.len() < wanted {
            lacking.push((index, replicas));
        }
    }
    (!lacking.is_empty()).then_some((topic.id, lacking))
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_metadata::{Broker, Partition, Topic};
    use millrace_common::ports::GroupId;
    use std::sync::Arc;

    fn image(brokers: &[(BrokerId, &str)], replicas: &[&[BrokerId]]) -> Image {
        let partition = |(group, replicas): (u64, &&[BrokerId])| Partition {
            group: GroupId(group),
            replicas: replicas.to_vec(),
            peers: (1..=replicas.len() as u64).collect(),
            last_peer: replicas.len() as u64,
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            made: replicas.to_vec(),
        };
        let mut image = Image::with(Topic {
            id: Uuid::from_u128(7),
            name: OFFSETS_TOPIC.to_owned(),
            partitions: (1..).zip(replicas).map(partition).collect(),
            configs: BTreeMap::new(),
        });
        let broker = |(id, rack): &(BrokerId, &str)| {
            let broker = Broker {
                id: *id,
                endpoints: Vec::new(),
                rack: Some((*rack).to_owned()),
                peer: None,
                metadata_replica: 1,
                metadata_directory: Uuid::nil(),
            };
            (*id, Arc::new(broker))
        };
        image.brokers = brokers.iter().map(broker).collect();
        image
    }

    #[test]
    fn what_lacks_replicas_gets_them_in_other_racks_and_evenly() {
        let brokers = [(1, "a"), (2, "a"), (3, "b"), (4, "c")];
        let image = image(&brokers, &[&[1], &[1], &[1, 3, 4]]);
        let (_, more) = lacking(&image, 3, |_| true).expect("there is something to do");
        assert_eq!(more, [(0, vec![1, 3, 4]), (1, vec![1, 3, 4])]);
        let (_, more) = lacking(&image, 3, |id| id != 4).expect("there is something to do");
        assert_eq!(more, [(0, vec![1, 3, 2]), (1, vec![1, 3, 2])]);
        let mut changed = image.clone();
        let topic = Arc::make_mut(changed.topics.values_mut().next().expect("it is there"));
        topic.partitions[0].last_peer = 2;
        let (_, more) = lacking(&changed, 3, |_| true).expect("there is something to do");
        assert_eq!(more.len(), 1, "somebody wants the other one as it is");
    }

    #[test]
    fn nothing_is_done_where_there_are_enough_or_nobody_else_is_there() {
        let image = image(&[(1, "a"), (2, "b")], &[&[1], &[1, 2]]);
        assert_eq!(lacking(&image, 1, |_| true), None);
        assert_eq!(lacking(&image, 3, |_| true), None, "two are worse than one");
    }
}
