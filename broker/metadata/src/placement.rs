//! Replica placement for new partitions.
//!
//! Brokers are chosen round-robin, alternating between racks. This spreads the preferred leaders
//! (the first replicas) evenly, and puts each partition's replicas in as many racks as possible.
//! If the topic prefers some racks for its leaders, each partition then gets a replica in those
//! racks, and the replicas there come first.

use super::image::MetadataImage;
use super::{BrokerId, BrokerState};
use millrace_config::PREFERRED_LEADER_RACKS;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Maximum number of replicas per partition.
pub const MAX_REPLICAS: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum PlacementRejection {
    #[error("replication factor {wanted} exceeds the number of registered brokers ({brokers})")]
    TooFewBrokers { wanted: usize, brokers: usize },
    #[error(
        "replication factor {wanted} exceeds the number of brokers that are neither cordoned nor \
         draining ({brokers})"
    )]
    TooFewUncordoned { wanted: usize, brokers: usize },
    #[error("the replication factor must be at least 1")]
    NoReplicas,
    #[error("{0}")]
    Assignment(String),
}

/// Assigns replicas to `partitions`. Brokers in `down` are only used if there are too few others.
pub fn place(
    image: &MetadataImage,
    down: &BTreeSet<BrokerId>,
    partitions: Range<usize>,
    replicas: usize,
    seed: u64,
) -> Result<Vec<Vec<BrokerId>>, PlacementRejection> {
    if replicas == 0 {
        return Err(PlacementRejection::NoReplicas);
    }
    let all = alternate_racks(image);
    if replicas > all.len() {
        let registered = image
            .brokers
            .values()
            .filter(|it| !it.is_dedicated_controller);
        let wanted = replicas;
        let brokers = all.len();
        return Err(if registered.count() == brokers {
            PlacementRejection::TooFewBrokers { wanted, brokers }
        } else {
            PlacementRejection::TooFewUncordoned { wanted, brokers }
        });
    }

    let is_down = |(id, _): &(BrokerId, _)| down.contains(id);
    let (spare, order): (Vec<_>, Vec<_>) = all.into_iter().partition(is_down);
    // The requesting broker is alive, so all brokers can only be down if it has been unregistered.
    let (spare, order) = if order.is_empty() {
        (order, spare)
    } else {
        (spare, order)
    };
    let brokers = order.len();
    let rack_count = BTreeSet::from_iter(order.iter().map(|(_, rack)| rack)).len();
    let start = (seed % brokers as u64) as usize;

    let place_one = |partition: usize| {
        let leader = (start + partition) % brokers;
        // Shift the followers by one after each full round of leaders, so that a failed broker's
        // load spreads over all others.
        let shift = partition / brokers;
        let mut chosen = vec![order[leader].0];
        let mut racks = BTreeSet::from([&order[leader].1]);

        let others = (0..brokers - 1).map(|n| (leader + 1 + (n + shift) % (brokers - 1)) % brokers);
        for (require_new_rack, wanted) in [(true, replicas.min(rack_count)), (false, replicas)] {
            for (id, rack) in others.clone().map(|at| &order[at]) {
                if chosen.len() >= wanted {
                    break;
                }
                if !chosen.contains(id) && (racks.insert(rack) || !require_new_rack) {
                    chosen.push(*id);
                }
            }
        }

        // Fill the remaining places with brokers that are down.
        let missing = replicas - chosen.len();
        let spare = spare.iter().cycle().skip(partition).take(missing);
        chosen.extend(spare.map(|(id, _)| *id));
        chosen
    };
    Ok(partitions.map(place_one).collect())
}

/// Returns the racks that a topic with these config overrides prefers for its leaders.
pub fn preferred_leader_racks(configs: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    let list = configs.get(PREFERRED_LEADER_RACKS);
    list.into_iter().flat_map(|list| list.split_terminator(','))
}

/// Gives each partition a live replica in the topic's preferred racks if possible, and moves those
/// replicas to the front of its list, so that the first leader is already there.
pub fn apply_preferred_racks(
    image: &MetadataImage,
    down: &BTreeSet<BrokerId>,
    configs: &BTreeMap<String, String>,
    assignment: &mut [Vec<BrokerId>],
) {
    let racks = BTreeSet::from_iter(preferred_leader_racks(configs));
    if racks.is_empty() {
        return;
    }
    let preferred: BTreeSet<BrokerId> = alternate_racks(image)
        .into_iter()
        .filter(|(_, rack)| rack.as_deref().is_some_and(|rack| racks.contains(rack)))
        .map(|(id, _)| id)
        .filter(|id| !down.contains(id))
        .collect();

    include_one_of(image, &preferred, assignment);
    for replicas in assignment {
        replicas.sort_by_key(|id| !preferred.contains(id));
    }
}

/// Replaces one replica of each partition that has none on the `preferred` brokers.
///
/// `assignment` must come from `place`, which skips a rack with a live broker only if all of the
/// partition's replicas are in different racks. The replacement thus keeps the number of racks.
fn include_one_of(
    image: &MetadataImage,
    preferred: &BTreeSet<BrokerId>,
    assignment: &mut [Vec<BrokerId>],
) {
    let mut new_replicas = BTreeMap::<BrokerId, usize>::new();
    for id in assignment.iter().flatten() {
        *new_replicas.entry(*id).or_default() += 1;
    }

    for replicas in assignment {
        if replicas.iter().any(|id| preferred.contains(id)) {
            continue;
        }

        // The replica goes from the fullest broker to the emptiest, counting this topic first.
        let load = |id: BrokerId| {
            let new = new_replicas.get(&id).copied().unwrap_or(0);
            (new, image.usage.live_replicas(id))
        };
        let from = replicas.iter_mut().max_by_key(|id| load(**id));
        let to = preferred.iter().copied().min_by_key(|id| load(*id));
        if let (Some(from), Some(to)) = (from, to) {
            *new_replicas.entry(*from).or_default() -= 1;
            *new_replicas.entry(to).or_default() += 1;
            *from = to;
        }
    }
}

/// Validates a manual assignment. `replication_factor` is that of the topic's existing partitions,
/// if any.
pub fn check(
    image: &MetadataImage,
    assignment: &[Vec<BrokerId>],
    replication_factor: Option<usize>,
) -> Result<(), PlacementRejection> {
    let reject = |reason: String| Err(PlacementRejection::Assignment(reason));
    let wanted = replication_factor.or(assignment.first().map(Vec::len));
    for brokers in assignment {
        if brokers.is_empty() {
            return reject(
                "invalid replica assignment: a partition has an empty list of replicas".to_owned(),
            );
        }
        if brokers.len() > MAX_REPLICAS {
            return reject(format!(
                "invalid replica assignment: a partition has {} replicas, but the maximum is \
                 {MAX_REPLICAS}",
                brokers.len()
            ));
        }

        let mut sorted = brokers.clone();
        sorted.sort_unstable();
        let mut previous = None;
        for id in sorted {
            if !image.brokers.contains_key(&id) {
                return reject(format!(
                    "invalid replica assignment: broker {id} is not registered"
                ));
            }
            if previous == Some(id) {
                return reject(format!(
                    "invalid replica assignment: broker {id} is listed more than once for a \
                     partition"
                ));
            }
            previous = Some(id);
        }

        if let Some(wanted) = wanted.filter(|wanted| *wanted != brokers.len()) {
            return reject(format!(
                "invalid replica assignment: a partition has {} replica(s), but the other \
                 partitions have {wanted}",
                brokers.len()
            ));
        }
    }
    Ok(())
}

/// Checks that each of `brokers` may be given a new replica.
pub fn check_accepting<'a>(
    image: &MetadataImage,
    mut brokers: impl Iterator<Item = &'a BrokerId>,
) -> Result<(), PlacementRejection> {
    let Some(id) = brokers.find(|id| !image.accepts_replicas(**id)) else {
        return Ok(());
    };
    let reason = match (image.brokers.get(id), image.broker_state(*id)) {
        (None, _) => "is not registered",
        (Some(node), _) if node.is_dedicated_controller => "is a dedicated controller",
        (_, BrokerState::Draining) => "is being drained",
        (_, _) => "is cordoned",
    };
    Err(PlacementRejection::Assignment(format!(
        "invalid replica assignment: broker {id} {reason}"
    )))
}

/// Validates the replicas of a single partition.
pub fn check_one(image: &MetadataImage, replicas: &[BrokerId]) -> Result<(), PlacementRejection> {
    check(image, &[replicas.to_vec()], None)
}

/// Orders the eligible brokers by interleaving racks: the first broker of each rack, then the second, and so
/// on.
fn alternate_racks(image: &MetadataImage) -> Vec<(BrokerId, Option<String>)> {
    let mut racks: BTreeMap<Option<String>, Vec<BrokerId>> = BTreeMap::new();
    for broker in image
        .brokers
        .values()
        .filter(|it| image.accepts_replicas(it.id))
    {
        racks
            .entry(broker.rack.clone())
            .or_default()
            .push(broker.id);
    }
    let longest = racks.values().map(Vec::len).max().unwrap_or(0);
    let nth_of_each_rack = |at: usize| {
        racks
            .iter()
            .filter_map(move |(rack, brokers)| brokers.get(at).map(|id| (*id, rack.clone())))
    };
    (0..longest).flat_map(nth_of_each_rack).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::Broker;
    use millrace_common::ports::PeerId;

    fn image(brokers: &[(BrokerId, &str)]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for (id, rack) in brokers {
            let broker = Broker {
                id: *id,
                endpoints: Vec::new(),
                rack: (!rack.is_empty()).then(|| (*rack).to_owned()),
                peer: None,
                metadata_replica: PeerId(1),
                metadata_directory: uuid::Uuid::nil(),
                ..Default::default()
            };
            image.brokers.insert(*id, broker.into());
        }
        image
    }

    #[test]
    fn leaders_spread_evenly_and_replicas_are_distinct() {
        let image = image(&[(0, ""), (1, ""), (2, ""), (5, "")]);
        let placed = place(&image, &BTreeSet::new(), 0..12, 3, 7).unwrap();
        for id in [0, 1, 2, 5] {
            assert_eq!(placed.iter().filter(|p| p[0] == id).count(), 3);
            assert_eq!(placed.iter().filter(|p| p.contains(&id)).count(), 9);
        }
        for replicas in placed {
            assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), 3);
        }
    }

    #[test]
    fn replicas_span_as_many_racks_as_possible() {
        let racks = [(0, "a"), (1, "a"), (2, "b"), (3, "b"), (4, "c"), (5, "c")];
        let image = image(&racks);
        for replicas in place(&image, &BTreeSet::new(), 0..24, 3, 1).unwrap() {
            let of = |id: &BrokerId| racks.iter().find(|(other, _)| other == id).unwrap().1;
            assert_eq!(
                replicas.iter().map(of).collect::<BTreeSet<_>>().len(),
                3,
                "{replicas:?}"
            );
        }
    }

    #[test]
    fn down_brokers_get_replicas_only_as_a_last_resort() {
        let image = image(&[(0, ""), (1, ""), (2, ""), (3, "")]);
        let down = BTreeSet::from([1, 2]);
        for replicas in place(&image, &down, 0..8, 2, 5).unwrap() {
            assert!(down.is_disjoint(&replicas.into_iter().collect()));
        }
        let placed = place(&image, &down, 0..8, 3, 5).unwrap();
        for replicas in &placed {
            assert!(!down.contains(&replicas[0]), "{placed:?}");
            assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), 3);
        }
        for id in down {
            assert_eq!(placed.iter().filter(|p| p.contains(&id)).count(), 4);
        }
    }

    #[test]
    fn live_replicas_in_preferred_racks_come_first() {
        let image = image(&[(0, "a"), (1, "b"), (2, "c"), (3, "")]);
        let configs = BTreeMap::from([(PREFERRED_LEADER_RACKS.to_owned(), "a,b".to_owned())]);
        let order = |down: BTreeSet<BrokerId>| {
            let mut assignment = [vec![3, 2, 1, 0]];
            apply_preferred_racks(&image, &down, &configs, &mut assignment);
            assignment
        };
        assert_eq!(order(BTreeSet::new()), [vec![1, 0, 3, 2]]);
        assert_eq!(order(BTreeSet::from([1])), [vec![0, 3, 2, 1]]);
    }

    #[test]
    fn invalid_replication_factor_is_rejected() {
        assert_eq!(
            place(&image(&[(1, "")]), &BTreeSet::new(), 0..1, 2, 0).unwrap_err(),
            PlacementRejection::TooFewBrokers {
                wanted: 2,
                brokers: 1
            }
        );
        assert_eq!(
            place(&image(&[(1, "")]), &BTreeSet::new(), 0..1, 0, 0),
            Err(PlacementRejection::NoReplicas)
        );
    }

    #[test]
    fn a_manual_assignment_must_be_even_and_name_known_brokers_once() {
        let image = image(&[(0, ""), (1, "")]);
        let rejection =
            |assignment: &[Vec<BrokerId>]| check(&image, assignment, None).unwrap_err().to_string();
        assert_eq!(check(&image, &[vec![0, 1], vec![1, 0]], None), Ok(()));
        assert!(rejection(&[vec![0, 1], vec![1]]).contains("but the other partitions have 2"));
        assert!(rejection(&[vec![0, 0]]).contains("more than once"));
        assert!(rejection(&[vec![0, 7]]).contains("broker 7"));
        assert!(rejection(&[vec![]]).contains("empty"));
    }
}
