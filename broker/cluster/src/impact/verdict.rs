//! What a restart would take, decided from what brokers said of themselves.
//!
//! **Invariant:** whoever may restart leaves each partition a majority of its voters that are there and have all that is committed (of two, one: the
//! other gives up its vote before it ends), and `min.insync.replicas` of them; but for partitions that bear the loss of nobody, whatever is waited for. Those are named.

use super::report::{Led, Report};
use millrace_metadata::{BrokerId, GROUP};
use millrace_common::ports::GroupId;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// How many partitions an answer names of each kind; it counts all of them.
const MAX_NAMED: usize = 100;

/// The metadata among the partitions, as Kafka calls it.
const METADATA: &str = "__cluster_metadata";

/// A partition, as the metadata says it is to be.
pub struct Concerned<'a> {
    pub topic: &'a str,
    pub partition: u32,
    pub group: GroupId,
    /// Who has a replica, and who is to get or to lose one.
    pub brokers: &'a [BrokerId],
    /// How many are to be there when no reassignment is under way.
    pub replicas: usize,
    pub min_in_sync: usize,
}

/// What the restart of a broker does to a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Named {
    pub broker: BrokerId,
    pub topic: String,
    pub partition: u32,
    pub reason: String,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Impact {
    /// Whether all of them may restart at the same time.
    pub safe: bool,
    /// Those of them that may: each that can go with those before it, in the order in which they were asked for.
    pub together: Vec<BrokerId>,
    /// What keeps each of the others from restarting with these.
    pub blocked_by: Vec<Named>,
    pub blocked_by_count: usize,
    /// What is away whenever that broker restarts, however long one waits.
    pub unavailable: Vec<Named>,
    pub unavailable_count: usize,
    /// Brokers that do not serve at this moment.
    pub down: Vec<BrokerId>,
    pub metadata_leader: Option<BrokerId>,
}

#[derive(Debug, PartialEq, Eq)]
enum Effect {
    Nothing,
    /// It would be another time.
    Blocked(String),
    /// It always will be.
    Outage(String),
}

/// What all brokers said that are there.
pub struct Situation {
    serving: BTreeSet<BrokerId>,
    /// Of each group the newest leader.
    leaders: HashMap<GroupId, (BrokerId, Led)>,
    unable: HashSet<(GroupId, BrokerId)>,
    /// What the leader of the metadata knows of it.
    version: Option<u64>,
}

impl Situation {
    pub fn new(reports: BTreeMap<BrokerId, Report>) -> Situation {
        let mut situation = Situation {
            serving: BTreeSet::new(),
            leaders: HashMap::new(),
            unable: HashSet::new(),
            version: None,
        };
        let mut versions = BTreeMap::new();
        for (broker, report) in reports {
            versions.insert(broker, report.version);
            if report.is_serving {
                situation.serving.insert(broker);
            }
            let unable = report.unable.into_iter().map(|group| (group, broker));
            situation.unable.extend(unable);
            for led in report.led {
                let known = situation.leaders.get(&led.group);
                if known.is_none_or(|(_, known)| known.term < led.term) {
                    situation.leaders.insert(led.group, (broker, led));
                }
            }
        }
        let leader = situation.metadata_leader();
        situation.version = leader.and_then(|leader| versions.get(&leader).copied());
        situation
    }

    /// Of the newest metadata; `None` when nobody leads it.
    pub fn version(&self) -> Option<u64> {
        self.version
    }

    fn metadata_leader(&self) -> Option<BrokerId> {
        self.leaders.get(&GROUP).map(|(leader, _)| *leader)
    }

    /// `members` are all brokers of the cluster, and `partitions` all that one of `asked` has a replica of, by metadata of [`Situation::version`] or
    /// newer.
    pub fn impact(
        &self,
        asked: &[BrokerId],
        members: &BTreeSet<BrokerId>,
        partitions: &[Concerned<'_>],
    ) -> Impact {
        let Some((_, metadata)) = self.leaders.get(&GROUP) else {
            return self.unknown(asked, members, "nobody leads the metadata");
        };
        let metadata = Concerned {
            topic: METADATA,
            partition: 0,
            group: GROUP,
            brokers: &metadata.voters,
            replicas: metadata.voters.len() + metadata.lost,
            min_in_sync: 0,
        };
        let mut of_broker: HashMap<BrokerId, Vec<&Concerned<'_>>> = HashMap::new();
        for partition in partitions.iter().chain([&metadata]) {
            for broker in partition.brokers {
                of_broker.entry(*broker).or_default().push(partition);
            }
        }
        let mut impact = self.begin(members);
        let mut gone = BTreeSet::new();
        for broker in asked {
            let blocked_before = impact.blocked_by_count;
            if !members.contains(broker) {
                impact.block(
                    *broker,
                    &metadata,
                    "no broker with this id has joined the cluster",
                );
            }
            gone.insert(*broker);
            for partition in of_broker.get(broker).into_iter().flatten() {
                match self.effect(partition, &gone, *broker) {
                    Effect::Nothing => {}
                    Effect::Blocked(why) => impact.block(*broker, partition, &why),
                    Effect::Outage(why) => {
                        impact.unavailable_count += 1;
                        name(&mut impact.unavailable, *broker, partition, &why);
                    }
                }
            }
            match impact.blocked_by_count == blocked_before {
                true => impact.together.push(*broker),
                false => {
                    gone.remove(broker);
                }
            }
        }
        impact.safe = impact.blocked_by_count == 0;
        impact
    }

    /// The answer when what is known does not do for any other.
    pub fn unknown(&self, asked: &[BrokerId], members: &BTreeSet<BrokerId>, why: &str) -> Impact {
        let mut impact = self.begin(members);
        let metadata = Concerned {
            topic: METADATA,
            partition: 0,
            group: GROUP,
            brokers: &[],
            replicas: 0,
            min_in_sync: 0,
        };
        for broker in asked {
            impact.block(*broker, &metadata, why);
        }
        impact
    }

    fn begin(&self, members: &BTreeSet<BrokerId>) -> Impact {
        Impact {
            down: members.difference(&self.serving).copied().collect(),
            metadata_leader: self.metadata_leader(),
            ..Impact::default()
        }
    }

    /// What the restart of `last` adds to that of all the others in `gone`.
    fn effect(
        &self,
        partition: &Concerned<'_>,
        gone: &BTreeSet<BrokerId>,
        last: BrokerId,
    ) -> Effect {
        let majority = |replicas: usize| match replicas {
            2 if partition.group != GROUP => 1,
            replicas => replicas / 2 + 1,
        };
        // Whether it bears the loss of one when all is well.
        let or_outage = |wanted: usize, why: String| match partition.replicas > wanted {
            true => Effect::Blocked(why),
            false => Effect::Outage(why),
        };
        let Some((_, led)) = self.leaders.get(&partition.group) else {
            let why = "nobody leads it, or who does cannot say yet who is in sync";
            // Of two the other one may be gone for good, and could have given up no vote.
            return or_outage(partition.replicas / 2 + 1, why.to_owned());
        };
        // Who has no vote, or is not there, is not missed.
        if !led.voters.contains(&last) || led.away.contains(&last) {
            return Effect::Nothing;
        }
        let mut left = 0;
        let mut missing = String::new();
        for broker in led.voters.iter().filter(|broker| !gone.contains(broker)) {
            match self.lacks(led, *broker) {
                None => left += 1,
                Some(what) => missing += &format!("; broker {broker} {what}"),
            }
        }
        if led.lost > 0 {
            missing += &format!(
                "; {} are lost, and others are to take their place",
                led.lost
            );
        }
        let voters = led.voters.len() + led.lost;
        let needed = majority(voters);
        if left < needed {
            let why = format!(
                "{left} of {voters} replicas would be left, and {needed} are needed{missing}"
            );
            return or_outage(majority(partition.replicas), why);
        }
        let needed = partition.min_in_sync.min(partition.replicas);
        if left < needed {
            let why = format!(
                "{left} of {voters} replicas would be left, and acks=all needs {needed} (min.insync.replicas){missing}"
            );
            return or_outage(needed, why);
        }
        Effect::Nothing
    }

    /// Why a voter cannot be counted on.
    fn lacks(&self, led: &Led, broker: BrokerId) -> Option<&'static str> {
        if led.away.contains(&broker) {
            Some("is down")
        } else if !self.serving.contains(&broker) {
            Some("starts, stops, or does not answer")
        } else if self.unable.contains(&(led.group, broker)) {
            Some("has it offline, or on a disk that takes nothing")
        } else if led.behind.contains(&broker) {
            Some("is behind")
        } else {
            None
        }
    }
}

impl Impact {
    fn block(&mut self, broker: BrokerId, partition: &Concerned<'_>, why: &str) {
        self.blocked_by_count += 1;
        name(&mut self.blocked_by, broker, partition, why);
    }
}

fn name(named: &mut Vec<Named>, broker: BrokerId, partition: &Concerned<'_>, why: &str) {
    if named.len() < MAX_NAMED {
        named.push(Named {
            broker,
            topic: partition.topic.to_owned(),
            partition: partition.partition,
            reason: why.to_owned(),
        });
    }
}
