//! Names the command that ends each state from which the cluster cannot recover by itself.

use super::verdict::ClusterReport;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_replica::Engine;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const MAX_NAMED_PARTITIONS: usize = 5;

const RECOVER: &str = "millrace recover server.properties";

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NextStep {
    pub effect: Effect,
    /// The state, and the condition under which the command is the right one.
    pub problem: String,
    /// A command to run on a broker's machine.
    pub command: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    Unavailable,
    Degraded,
    /// No client is affected.
    None,
}

/// A summary of one broker's strays.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct StrayReport {
    count: usize,
    /// The strays that are in the way of a replica which is assigned to the broker.
    blocking: Vec<RaftGroupId>,
    /// Those of `blocking` that are copies of the same partition. After a recovery, a stray of
    /// another topic may have the same group ID.
    replaced: Vec<RaftGroupId>,
}

impl StrayReport {
    pub(super) fn new(
        strays: &BTreeSet<RaftGroupId>,
        image: &MetadataImage,
        engine: &Engine,
        me: BrokerId,
    ) -> Option<StrayReport> {
        let is_blocking = |group: &RaftGroupId| {
            let is_assigned = image
                .partition_of(*group)
                .is_some_and(|partition| partition.replicas.contains(&me));
            is_assigned && engine.partition(*group).is_none()
        };
        let is_same_topic = |group: &RaftGroupId| {
            let located = image.topics.locate(*group).zip(engine.label(*group));
            located.is_some_and(|((topic, _), label)| topic.id == label.topic_id)
        };

        let blocking = Vec::from_iter(strays.iter().copied().filter(is_blocking));
        (!strays.is_empty()).then(|| StrayReport {
            count: strays.len(),
            replaced: blocking.iter().copied().filter(is_same_topic).collect(),
            blocking,
        })
    }
}

impl ClusterReport {
    /// Returns the steps in the order in which they should be taken.
    pub fn next_steps(&self, image: &MetadataImage) -> Vec<NextStep> {
        let mut steps = Vec::from_iter(self.duplicate_ids.iter().map(|broker| NextStep {
            effect: Effect::Degraded,
            problem: format!(
                "A second process is refused because broker ID {broker} is in use. Find both \
                 processes, and stop the wrong one"
            ),
            command: "millracectl broker list".to_owned(),
        }));

        // A survivor cannot finish starting without a controller, and must not be called lost.
        let mut absent = BTreeSet::from_iter(image.brokers.keys().copied());
        absent.retain(|broker| !self.serving.contains(broker) && !self.restarting.contains(broker));
        if self.metadata_leader().is_some() {
            steps.extend(self.partition_steps(image, &absent));
        } else if !absent.is_empty() {
            let absent = list(absent);
            steps.push(NextStep {
                effect: Effect::Unavailable,
                problem: format!(
                    "The metadata quorum has no leader without the brokers {absent}. Start them if \
                     you can. Only if their disks are permanently lost, stop the other brokers, \
                     and run this on each of those"
                ),
                command: format!("{RECOVER} --lost {absent} --dry-run"),
            });
        }

        steps.extend(
            self.strays
                .iter()
                .map(|(broker, strays)| self.stray_step(image, *broker, strays)),
        );
        steps
    }

    fn partition_steps(&self, image: &MetadataImage, absent: &BTreeSet<BrokerId>) -> Vec<NextStep> {
        let mut lost = Vec::new();
        let mut waiting = Vec::new();
        let mut awaited = BTreeSet::new();
        for partition in image.topics.values().flat_map(|topic| &topic.partitions) {
            if self.leaders.contains_key(&partition.group) {
                continue;
            }

            let replicas = partition.original_replicas();
            let down = Vec::from_iter(
                replicas
                    .iter()
                    .copied()
                    .filter(|broker| absent.contains(broker)),
            );
            let is_working =
                |broker: &&BrokerId| self.replica_problem(partition.group, **broker).is_none();
            let working = replicas
                .iter()
                .filter(|broker| !absent.contains(broker))
                .filter(is_working)
                .count();
            let has_majority = working > replicas.len() / 2 && !self.has_lost_majority(partition);
            let is_being_created = partition.is_original
                && partition.created.len() < partition.replicas.len()
                && down.is_empty();
            if has_majority || is_being_created {
                continue;
            }

            if down.is_empty() {
                lost.push(partition.group);
            } else {
                waiting.push(partition.group);
                awaited.extend(down);
            }
        }

        let mut steps = Vec::new();
        if !waiting.is_empty() {
            let awaited = list(awaited);
            steps.push(NextStep {
                effect: Effect::Unavailable,
                problem: format!(
                    "Without the brokers {awaited}, there is no majority for {}. Start them if you \
                     can. Only if their disks are permanently lost, run this beside any \
                     running broker",
                    name_partitions(image, &waiting)
                ),
                command: format!("{RECOVER} --lost {awaited} --dry-run"),
            });
        }
        if !lost.is_empty() {
            steps.push(NextStep {
                effect: Effect::Unavailable,
                problem: format!(
                    "Too many replicas are lost or offline to elect a leader for {}. Unless their \
                     disks can be repaired, run this beside any running broker",
                    name_partitions(image, &lost)
                ),
                command: format!("{RECOVER} --dry-run"),
            });
        }
        steps
    }

    fn stray_step(
        &self,
        image: &MetadataImage,
        broker: BrokerId,
        strays: &StrayReport,
    ) -> NextStep {
        // The stray of an offline partition may be its only copy.
        let mut deletable = strays.replaced.clone();
        deletable.retain(|group| self.leaders.contains_key(group));

        // An election keeps a copy because it may have records that no other has.
        deletable.retain(|group| {
            let partition = image.partition_of(*group);
            let mut elections = partition
                .iter()
                .flat_map(|partition| &partition.unclean_elections);
            !elections.any(|election| election.kept.contains(&broker))
        });

        if deletable.is_empty() {
            let mut problem = format!(
                "Broker {broker} keeps {} replicas that the metadata does not account for",
                strays.count
            );
            let mut effect = Effect::None;
            if !strays.blocking.is_empty() {
                let blocked = name_partitions(image, &strays.blocking);
                problem += &format!(", in the way of its replicas of {blocked}");
                effect = Effect::Degraded;
            }
            problem += ". They may hold the only copy of some records. List these strays on that \
                        broker, and then adopt or delete them";
            return NextStep {
                effect,
                problem,
                command: "millrace strays list server.properties".to_owned(),
            };
        }

        let groups = Vec::from_iter(deletable.iter().map(RaftGroupId::to_string)).join(",");
        NextStep {
            effect: Effect::Degraded,
            problem: format!(
                "Strays on broker {broker} are in the way of its replicas of {}. They may have \
                 records that the partitions lack, so compare them in `millrace strays list`. To \
                 discard them, run this on broker {broker}",
                name_partitions(image, &deletable)
            ),
            command: format!("millrace strays delete server.properties --groups {groups} --yes"),
        }
    }
}

fn name_partitions(image: &MetadataImage, groups: &[RaftGroupId]) -> String {
    let located = groups
        .iter()
        .filter_map(|group| image.topics.locate(*group));
    let mut names = Vec::from_iter(located.map(|(topic, index)| format!("{}-{index}", topic.name)));
    // The reader recognizes an application's topics sooner than the internal ones.
    names.sort_by_key(|name| name.starts_with('_'));

    let others = names.len().saturating_sub(MAX_NAMED_PARTITIONS);
    names.truncate(MAX_NAMED_PARTITIONS);
    match others {
        0 => names.join(", "),
        _ => format!("{} and {others} more partitions", names.join(", ")),
    }
}

fn list(brokers: BTreeSet<BrokerId>) -> String {
    Vec::from_iter(brokers.iter().map(BrokerId::to_string)).join(",")
}
