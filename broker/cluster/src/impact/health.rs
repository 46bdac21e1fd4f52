//! Computes the cluster's health from the brokers' reports: the partitions that are offline, that
//! are rebuilding a lost replica, and that are under-replicated for another reason.
//!
//! **Invariant:** once a broker that has lost replicas serves, each of their partitions is listed
//! until the replacement is a caught-up voter. See `docs/design/restart-impact.md`.

use super::domains::DomainLoss;
use super::next_steps::NextStep;
use super::report::GroupReport;
use super::verdict::{ClusterReport, MAX_LISTED_PARTITIONS, METADATA_TOPIC};
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::remote::ClusterRestore;
use millrace_metadata::{BrokerId, GROUP, MetadataImage, Partition};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct UnhealthyPartition {
    pub topic: String,
    pub partition: u32,
    pub reason: String,
}

/// The response of `/cluster-health`. The lists are truncated, and the counts are not.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterHealth {
    /// The node that collected the reports.
    pub broker: BrokerId,
    pub metadata_leader: Option<BrokerId>,
    pub serving: Vec<BrokerId>,
    /// The brokers that keep replicas which the metadata does not account for.
    pub with_strays: Vec<BrokerId>,
    /// The commands that end the states from which the cluster cannot recover by itself.
    pub next_steps: Vec<NextStep>,
    /// The number of partitions, without the metadata quorum.
    pub partitions: usize,
    pub offline: BTreeSet<UnhealthyPartition>,
    pub offline_count: usize,
    pub rebuilding: BTreeSet<UnhealthyPartition>,
    pub rebuilding_count: usize,
    /// An estimate of the bytes still to copy, or `None` if a leader has not reported its size.
    pub rebuilding_bytes: Option<u64>,
    pub under_replicated: BTreeSet<UnhealthyPartition>,
    pub under_replicated_count: usize,
    pub remote_storage: RemoteStorageHealth,
    /// The nodes that are registered without a rack.
    pub without_rack: Vec<BrokerId>,
    /// The effect of losing one host, if the request lists the hosts.
    pub host_loss: Option<DomainLoss>,
    /// The effect of losing one zone, if the request lists the zones.
    pub zone_loss: Option<DomainLoss>,
}

/// The state of tiered storage. A broker that neither has nor needs a bucket, or that did not
/// report, is in neither list.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RemoteStorageHealth {
    pub healthy: Vec<BrokerId>,
    pub problems: Vec<RemoteStorageProblem>,
    /// The partitions that serve no clients, because they are being restored from the bucket.
    pub restoring_partitions: usize,
    pub restore: Option<ClusterRestore>,
    /// `None` unless an active controller with a bucket has reported.
    pub restore_points: Option<RestorePointHealth>,
}

/// The restore points in the bucket, by their Unix times. A time is `None` if there is no such
/// point, or if the bucket could not be listed.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorePointHealth {
    pub oldest_ms: Option<i64>,
    pub newest_ms: Option<i64>,
    pub newest_complete_ms: Option<i64>,
    /// The value of `millrace.remote.storage.backup.topics` in the newest point.
    pub topic_patterns: Vec<String>,
    /// Whether several intervals have passed without a complete point.
    pub is_overdue: bool,
    /// Why there is no newer complete point, if there should be one.
    pub problem: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct RemoteStorageProblem {
    pub broker: BrokerId,
    pub reason: String,
}

/// The reasons for which one group appears in each list.
#[derive(Default)]
struct Problems {
    offline: Option<String>,
    rebuilding: Option<String>,
    under_replicated: Option<String>,
}

impl ClusterHealth {
    fn add(&mut self, topic: &str, partition: u32, problems: Problems) {
        let add = |list: &mut BTreeSet<_>, count: &mut usize, reason: Option<String>| {
            let Some(reason) = reason else { return };
            *count += 1;
            list.insert(UnhealthyPartition {
                topic: topic.to_owned(),
                partition,
                reason,
            });
            if list.len() > MAX_LISTED_PARTITIONS {
                list.pop_last();
            }
        };
        add(&mut self.offline, &mut self.offline_count, problems.offline);
        add(
            &mut self.rebuilding,
            &mut self.rebuilding_count,
            problems.rebuilding,
        );
        add(
            &mut self.under_replicated,
            &mut self.under_replicated_count,
            problems.under_replicated,
        );
    }
}

impl ClusterReport {
    /// Computes the health. The reports must cover all brokers, and `image` must be at
    /// [`ClusterReport::version`] or newer.
    pub fn health(&self, me: BrokerId, image: &MetadataImage) -> ClusterHealth {
        let without_rack = image
            .brokers
            .iter()
            .filter(|(_, node)| node.rack.as_deref().is_none_or(str::is_empty));
        let mut health = ClusterHealth {
            broker: me,
            metadata_leader: self.metadata_leader(),
            serving: self.serving.iter().copied().collect(),
            with_strays: self.strays.keys().copied().collect(),
            next_steps: self.next_steps(image),
            remote_storage: self.remote_storage_health(image),
            without_rack: without_rack.map(|(id, _)| *id).collect(),
            ..ClusterHealth::default()
        };
        health.add(METADATA_TOPIC, 0, self.metadata_problems());
        let mut remaining_bytes = Vec::new();
        for topic in image.topics.values() {
            health.partitions += topic.partitions.len();
            for (index, partition) in (0..).zip(&topic.partitions) {
                let problems = self.partition_problems(partition);
                if problems.rebuilding.is_some() {
                    remaining_bytes.push(self.remaining_bytes(partition));
                }
                health.add(&topic.name, index, problems);
            }
        }
        health.rebuilding_bytes = remaining_bytes.into_iter().sum();
        health
    }

    pub fn remote_storage_health(&self, image: &MetadataImage) -> RemoteStorageHealth {
        let restores = image.topics.values().filter_map(|topic| topic.restore());
        let mut health = RemoteStorageHealth {
            restoring_partitions: restores.map(|restore| restore.pending.len()).sum(),
            restore: image.remote.restore.clone(),
            restore_points: self.restore_points.clone(),
            ..RemoteStorageHealth::default()
        };
        for (broker, status) in self.remote_storage.iter().cloned() {
            match status {
                Ok(()) => health.healthy.push(broker),
                Err(reason) => health
                    .problems
                    .push(RemoteStorageProblem { broker, reason }),
            }
        }
        health
    }

    /// Returns true if the partition has no leader, and has lost too many replicas to elect one.
    pub fn has_lost_majority(&self, partition: &Partition) -> bool {
        if self.leaders.contains_key(&partition.group) {
            return false;
        }
        let replica_on = |broker: &BrokerId| self.leaderless.get(&(partition.group, *broker));
        let replicas: Option<Vec<_>> = partition.replicas.iter().map(replica_on).collect();
        let Some(replicas) = replicas else {
            // A replica that did not report may know a later membership than the others.
            let election = partition.last_election();
            let survivor = election.and_then(|election| partition.broker_of(election.peer));
            if survivor.is_some_and(|broker| replica_on(&broker).is_none()) {
                return false;
            }
            let original = partition.original_replicas();
            let reported = original.iter().filter_map(replica_on);
            return reported.filter(|replica| replica.is_empty()).count() > original.len() / 2;
        };
        let has_majority = |voters: &Vec<PeerId>| {
            let remaining = voters.iter().filter(|peer| partition.peers.contains(peer));
            voters.is_empty() || remaining.count() > voters.len() / 2
        };
        let survivors = replicas.into_iter().filter(|replica| !replica.is_empty());
        let latest = survivors.max_by_key(|replica| replica.applied);
        !latest.is_some_and(|replica| replica.voters.iter().all(has_majority))
    }

    fn metadata_problems(&self) -> Problems {
        let mut problems = Problems::default();
        match self.leaders.get(&GROUP) {
            None => {
                problems.offline = Some("no active controller, or it is unreachable".to_owned())
            }
            Some((_, led)) if !led.replacements.is_empty() => {
                problems.rebuilding = Some(rebuilding_reason(&led.replacements));
            }
            Some((_, led)) => {
                let nodes = [&led.voters[..], &led.future_voters[..]].concat();
                problems.under_replicated = self.shortfall(led, &nodes, nodes.len() + led.lost);
            }
        }
        problems
    }

    fn partition_problems(&self, partition: &Partition) -> Problems {
        let mut problems = Problems::default();
        if self.has_lost_majority(partition) {
            problems.offline = Some(self.loss_reason(partition).to_owned());
            return problems;
        }
        let replacements = self.replacements(partition);
        problems.rebuilding = (!replacements.is_empty()).then(|| rebuilding_reason(&replacements));
        match self.leaders.get(&partition.group) {
            None => problems.offline = Some(self.leaderless_reason(partition)),
            // Until the lost voter is removed, a majority needs one more of the other replicas.
            Some((_, led)) if replacements.is_empty() && led.lost > 0 => {
                let reason = "a lost replica is a voter until the membership change completes";
                problems.rebuilding = Some(reason.to_owned());
            }
            Some((_, led)) if replacements.is_empty() => {
                let brokers = &partition.replicas;
                let factor = partition.target_members().count();
                problems.under_replicated = self.shortfall(led, brokers, factor);
            }
            Some(_) => {}
        }
        problems
    }

    /// Returns the brokers that have lost their replica of the partition and are rebuilding it. A
    /// broker stops reporting a rebuild when it restarts, so this also uses the leader's raft
    /// configuration, in which the lost replica is still a voter and the new one is not yet.
    fn replacements(&self, partition: &Partition) -> Vec<BrokerId> {
        let leader = self.leaders.get(&partition.group);
        let is_replacement = |broker: &BrokerId| {
            self.rebuilding.contains(&(partition.group, *broker))
                || (leader.is_some_and(|(_, led)| led.lost > 0 && !led.voters.contains(broker))
                    && !partition.adding.contains(broker))
        };
        partition
            .replicas
            .iter()
            .copied()
            .filter(is_replacement)
            .collect()
    }

    fn remaining_bytes(&self, partition: &Partition) -> Option<u64> {
        let size_on = |broker| self.sizes.get(&(partition.group, broker)).copied();
        let (leader, _) = self.leaders.get(&partition.group)?;
        let total = size_on(*leader)?;
        let remaining = |broker| total.saturating_sub(size_on(broker).unwrap_or(0));
        Some(
            self.replacements(partition)
                .into_iter()
                .map(remaining)
                .sum(),
        )
    }

    /// Returns the reason if the group has fewer than `required` healthy voters that are in sync.
    fn shortfall(
        &self,
        led: &GroupReport,
        brokers: &[BrokerId],
        required: usize,
    ) -> Option<String> {
        let is_healthy = |broker: &&BrokerId| self.voter_problem(led, **broker).is_none();
        let in_sync = led.voters.iter().filter(is_healthy).count();
        (in_sync < required).then(|| {
            let details = describe(brokers, |broker| {
                let learner = (!led.voters.contains(&broker)).then_some("is not a voter yet");
                self.voter_problem(led, broker).or(learner)
            });
            format!("{in_sync} of {required} replicas are in sync{details}")
        })
    }

    fn loss_reason(&self, partition: &Partition) -> &'static str {
        let is_empty = |broker: &BrokerId| self.is_empty(partition.group, *broker);
        if partition.replicas.iter().all(is_empty) {
            "all of its replicas are lost; restore a volume, or run `millrace recover`"
        } else {
            "too many of its replicas are lost to elect a leader; run `millrace recover`"
        }
    }

    fn leaderless_reason(&self, partition: &Partition) -> String {
        let problem = |broker| {
            if self.serving.contains(&broker) {
                self.replica_problem(partition.group, broker)
            } else {
                Some("is down, starting or stopping")
            }
        };
        let mut working = partition.original_replicas();
        let replicas = working.len();
        working.retain(|broker| problem(*broker).is_none());
        let details = describe(&partition.replicas, problem);
        if working.len() > replicas / 2 {
            format!("it is electing a leader or changing its voters{details}")
        } else {
            format!(
                "{} of {replicas} replicas are available{details}",
                working.len()
            )
        }
    }

    pub(super) fn is_empty(&self, group: RaftGroupId, broker: BrokerId) -> bool {
        let replica = self.leaderless.get(&(group, broker));
        replica.is_some_and(|replica| replica.is_empty())
    }
}

fn rebuilding_reason(brokers: &[BrokerId]) -> String {
    let clause = |broker| format!("broker {broker} is rebuilding a lost replica");
    Vec::from_iter(brokers.iter().map(clause)).join("; ")
}

/// Returns a clause such as `; broker 2 is down` for each broker that has a problem.
fn describe(brokers: &[BrokerId], problem: impl Fn(BrokerId) -> Option<&'static str>) -> String {
    let clause = |broker: &BrokerId| Some(format!("; broker {broker} {}", problem(*broker)?));
    brokers.iter().filter_map(clause).collect()
}
