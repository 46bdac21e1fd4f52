//! Computes the impact of a restart from the brokers' reports.
//!
//! **Invariant:** an approved restart leaves every partition with a majority of voters that are up
//! and have all committed entries, and with at least `min.insync.replicas` of them. With two
//! replicas, one is enough, because the other is demoted before it shuts down. The exceptions are a
//! partition that cannot tolerate the loss of any replica and a partition that has lost its
//! majority for good, where waiting would not help. Such partitions are listed as unavailable.

use super::next_steps::StrayReport;
use super::report::{BrokerReport, GroupReport, LeaderlessReplica};
use millrace_common::ports::{Index, RaftGroupId};
use millrace_metadata::{BrokerId, GROUP};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// The maximum number of partitions in each list of a response. The counts include all of them.
pub(super) const MAX_LISTED_PARTITIONS: usize = 100;

/// Kafka's topic name for the metadata log.
pub(super) const METADATA_TOPIC: &str = "__cluster_metadata";

/// A partition's replica assignment according to the metadata.
pub struct PartitionAssignment<'a> {
    pub topic: &'a str,
    pub partition: u32,
    pub group: RaftGroupId,
    /// The brokers that have a replica, including those being added or removed.
    pub brokers: &'a [BrokerId],
    /// The replication factor, excluding any reassignment in progress.
    pub replicas: usize,
    pub min_in_sync: usize,
    /// See [`ClusterReport::has_lost_majority`].
    pub has_lost_majority: bool,
}

/// The effect of one broker's restart on one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AffectedPartition {
    pub broker: BrokerId,
    pub topic: String,
    pub partition: u32,
    pub reason: String,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartImpact {
    /// Whether all requested brokers may restart at the same time.
    pub safe: bool,
    /// The requested brokers that may restart together. They are considered in request order, and
    /// each is included if it can restart along with those before it.
    pub restartable: Vec<BrokerId>,
    /// The requested brokers that may restart if no other broker does.
    pub restartable_alone: Vec<BrokerId>,
    /// The partitions that prevent each remaining broker from restarting along with `restartable`.
    pub blocked_by: Vec<AffectedPartition>,
    pub blocked_by_count: usize,
    /// The partitions that become unavailable whenever the broker restarts, so waiting does not
    /// help.
    pub unavailable: Vec<AffectedPartition>,
    pub unavailable_count: usize,
    /// The brokers that are not currently serving.
    pub down: Vec<BrokerId>,
    pub metadata_leader: Option<BrokerId>,
    /// The requested brokers that are not in the current metadata. They are also blocked.
    pub unregistered: Vec<BrokerId>,
}

#[derive(Debug, PartialEq, Eq)]
enum Effect {
    NoImpact,
    /// The restart is unsafe now, but may be safe later.
    Blocked(String),
    /// The restart causes an outage no matter when it happens.
    Outage(String),
}

/// The combined reports of all brokers that responded.
#[derive(Default)]
pub struct ClusterReport {
    pub(super) serving: BTreeSet<BrokerId>,
    /// The brokers that have answered, but are starting or shutting down.
    pub(super) restarting: BTreeSet<BrokerId>,
    slow: BTreeSet<BrokerId>,
    pub(super) strays: BTreeMap<BrokerId, StrayReport>,
    pub(super) duplicate_ids: BTreeSet<BrokerId>,
    pub(super) remote_storage: Vec<(BrokerId, Result<(), String>)>,
    pub(super) restore_points: Option<super::RestorePointHealth>,
    /// For each group, the report from the leader with the highest term.
    pub(super) leaders: HashMap<RaftGroupId, (BrokerId, GroupReport)>,
    unhealthy: HashSet<(RaftGroupId, BrokerId)>,
    pub(super) rebuilding: HashSet<(RaftGroupId, BrokerId)>,
    pub(super) leaderless: HashMap<(RaftGroupId, BrokerId), LeaderlessReplica>,
    pub(super) sizes: HashMap<(RaftGroupId, BrokerId), u64>,
    version: Index,
}

impl ClusterReport {
    pub fn new(reports: BTreeMap<BrokerId, BrokerReport>) -> ClusterReport {
        let mut situation = ClusterReport::default();
        for (broker, report) in reports {
            situation.version = situation.version.max(report.version);
            situation
                .strays
                .extend(report.strays.map(|strays| (broker, strays)));
            situation.duplicate_ids.extend(report.duplicate_ids);
            let status = report.remote_storage.clone();
            situation
                .remote_storage
                .extend(status.map(|status| (broker, status)));
            if report.restore_points.is_some() {
                situation.restore_points.clone_from(&report.restore_points);
            }
            if report.is_serving {
                situation.serving.insert(broker);
            } else {
                situation.restarting.insert(broker);
            }
            if report.is_slow {
                situation.slow.insert(broker);
            }
            let unhealthy = report.unhealthy.into_iter().map(|group| (group, broker));
            situation.unhealthy.extend(unhealthy);
            for group in report.rebuilding {
                situation.rebuilding.insert((group, broker));
            }
            for (group, replica) in report.leaderless {
                situation.leaderless.insert((group, broker), replica);
            }
            for (group, bytes) in report.sizes {
                situation.sizes.insert((group, broker), bytes);
            }
            for led in report.led {
                let known = situation.leaders.get(&led.group);
                if known.is_none_or(|(_, known)| known.term < led.term) {
                    situation.leaders.insert(led.group, (broker, led));
                }
            }
        }
        situation
    }

    /// Returns the latest metadata version that any broker has reported.
    pub fn version(&self) -> Index {
        self.version
    }

    pub fn metadata_leader(&self) -> Option<BrokerId> {
        self.leaders.get(&GROUP).map(|(leader, _)| *leader)
    }

    /// Computes the impact of restarting `requested`. `members` lists all brokers in the cluster.
    /// `partitions` lists all partitions with a replica on a requested broker, according to
    /// metadata at [`ClusterReport::version`] or newer.
    pub fn impact(
        &self,
        requested: &[BrokerId],
        members: &BTreeSet<BrokerId>,
        partitions: &[PartitionAssignment<'_>],
    ) -> RestartImpact {
        let Some((_, metadata)) = self.leaders.get(&GROUP) else {
            return self.unknown(requested, members, "there is no active controller");
        };

        let metadata = PartitionAssignment {
            topic: METADATA_TOPIC,
            partition: 0,
            group: GROUP,
            brokers: &metadata.voters,
            replicas: metadata.voters.len() + metadata.lost + metadata.future_voters.len(),
            min_in_sync: 0,
            has_lost_majority: false,
        };

        let mut by_broker: HashMap<BrokerId, Vec<&PartitionAssignment<'_>>> = HashMap::new();
        for partition in partitions.iter().chain([&metadata]) {
            for broker in partition.brokers {
                by_broker.entry(*broker).or_default().push(partition);
            }
        }

        // Add the brokers one at a time, and leave out each one whose restart is blocked.
        let mut impact = self.empty_impact(members);
        let mut restarting = BTreeSet::new();
        for broker in requested {
            let blocked_before = impact.blocked_by_count;
            if !members.contains(broker) {
                impact.unregistered.push(*broker);
                impact.block(
                    *broker,
                    &metadata,
                    "no broker with this id has joined the cluster",
                );
            }

            let hosted = by_broker.get(broker).map_or(&[][..], Vec::as_slice);
            if members.contains(broker) && self.can_restart_alone(*broker, hosted) {
                impact.restartable_alone.push(*broker);
            }
            restarting.insert(*broker);
            for partition in hosted {
                match self.effect(partition, &restarting, *broker) {
                    Effect::NoImpact => {}
                    Effect::Blocked(reason) => impact.block(*broker, partition, &reason),
                    Effect::Outage(reason) => {
                        impact.unavailable_count += 1;
                        push_affected(&mut impact.unavailable, *broker, partition, &reason);
                    }
                }
            }

            if impact.blocked_by_count == blocked_before {
                impact.restartable.push(*broker)
            } else {
                restarting.remove(broker);
            }
        }

        impact.safe = impact.blocked_by_count == 0;
        impact
    }

    fn can_restart_alone(&self, broker: BrokerId, hosted: &[&PartitionAssignment<'_>]) -> bool {
        let alone = BTreeSet::from([broker]);
        let mut effects = hosted
            .iter()
            .map(|partition| self.effect(partition, &alone, broker));
        !effects.any(|effect| matches!(effect, Effect::Blocked(_)))
    }

    /// Returns a result that blocks every broker, for when too little is known to decide.
    pub fn unknown(
        &self,
        requested: &[BrokerId],
        members: &BTreeSet<BrokerId>,
        reason: &str,
    ) -> RestartImpact {
        let mut impact = self.empty_impact(members);
        let metadata = PartitionAssignment {
            topic: METADATA_TOPIC,
            partition: 0,
            group: GROUP,
            brokers: &[],
            replicas: 0,
            min_in_sync: 0,
            has_lost_majority: false,
        };
        for broker in requested {
            impact.block(*broker, &metadata, reason);
        }
        impact
    }

    fn empty_impact(&self, members: &BTreeSet<BrokerId>) -> RestartImpact {
        RestartImpact {
            down: members.difference(&self.serving).copied().collect(),
            metadata_leader: self.metadata_leader(),
            ..RestartImpact::default()
        }
    }

    /// Returns the effect of restarting `last` in addition to the other brokers in `restarting`.
    fn effect(
        &self,
        partition: &PartitionAssignment<'_>,
        restarting: &BTreeSet<BrokerId>,
        last: BrokerId,
    ) -> Effect {
        if partition.has_lost_majority {
            return Effect::Outage(
                "too many of its replicas are lost to elect a leader".to_owned(),
            );
        }

        let majority = |replicas: usize| match replicas {
            2 if partition.group != GROUP => 1,
            replicas => replicas / 2 + 1,
        };

        // Waiting helps only if the partition can tolerate losing a replica when healthy.
        let or_outage = |required: usize, reason: String| {
            if partition.replicas > required {
                Effect::Blocked(reason)
            } else {
                Effect::Outage(reason)
            }
        };

        let Some((_, led)) = self.leaders.get(&partition.group) else {
            let reason = "it has no leader, or its leader does not know the ISR yet";
            // With two replicas, the other may be permanently gone without having been demoted.
            return or_outage(partition.replicas / 2 + 1, reason.to_owned());
        };

        // Restarting a non-voter, or a broker that is already down, changes nothing.
        if !led.voters.contains(&last) || led.down.contains(&last) {
            return Effect::NoImpact;
        }

        // Count the voters that would still be usable. A slow one is not, because every commit would
        // wait for it. Two slow brokers must not keep each other from restarting.
        let is_too_slow = |broker| self.slow.contains(broker) && !self.slow.contains(&last);
        let mut left = 0;
        let mut missing = String::new();
        for broker in led
            .voters
            .iter()
            .filter(|broker| !restarting.contains(broker))
        {
            let slowness = is_too_slow(broker).then_some("is sick; see millracectl cluster health");
            match self.voter_problem(led, *broker).or(slowness) {
                None => left += 1,
                Some(problem) => missing += &format!("; broker {broker} {problem}"),
            }
        }
        if led.lost > 0 {
            missing += &format!("; {} are lost and awaiting replacement", led.lost);
        }

        // They must form a majority.
        let voters = led.voters.len() + led.lost;
        let needed = majority(voters);
        if left < needed {
            let reason = format!(
                "{left} of {voters} replicas would be left, and {needed} are needed{missing}"
            );
            return or_outage(majority(partition.replicas), reason);
        }

        // They must also satisfy `min.insync.replicas`.
        let needed = partition.min_in_sync.min(partition.replicas);
        if left < needed {
            let reason = format!(
                "{left} of {voters} replicas would be left, and acks=all needs {needed} \
                 (min.insync.replicas){missing}"
            );
            return or_outage(needed, reason);
        }

        Effect::NoImpact
    }

    /// Returns the reason a voter cannot be counted on, if any.
    pub(super) fn voter_problem(
        &self,
        led: &GroupReport,
        broker: BrokerId,
    ) -> Option<&'static str> {
        if led.down.contains(&broker) {
            Some("is down")
        } else if !self.serving.contains(&broker) {
            Some("is starting, stopping, or not responding")
        } else {
            let behind = led.behind.contains(&broker).then_some("is behind");
            self.replica_problem(led.group, broker).or(behind)
        }
    }

    /// Returns the problem that a broker reports about its own replica, if any.
    pub(super) fn replica_problem(
        &self,
        group: RaftGroupId,
        broker: BrokerId,
    ) -> Option<&'static str> {
        if self.rebuilding.contains(&(group, broker)) {
            Some("has lost its replica")
        } else if self.unhealthy.contains(&(group, broker)) {
            Some("has the replica offline, on a hung worker, or on a stalled or full disk")
        } else if self.is_empty(group, broker) {
            Some("has an empty replica")
        } else {
            None
        }
    }
}

impl RestartImpact {
    fn block(&mut self, broker: BrokerId, partition: &PartitionAssignment<'_>, reason: &str) {
        self.blocked_by_count += 1;
        push_affected(&mut self.blocked_by, broker, partition, reason);
    }
}

fn push_affected(
    list: &mut Vec<AffectedPartition>,
    broker: BrokerId,
    partition: &PartitionAssignment<'_>,
    reason: &str,
) {
    if list.len() < MAX_LISTED_PARTITIONS {
        list.push(AffectedPartition {
            broker,
            topic: partition.topic.to_owned(),
            partition: partition.partition,
            reason: reason.to_owned(),
        });
    }
}
