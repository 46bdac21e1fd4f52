//! Decides whether the brokers' view of the data allows a cluster to be Ready.
//!
//! A pod is ready as soon as its broker serves clients, which can be hours before its replicas are
//! rebuilt. The operator therefore polls `/cluster-health`.
//!
//! **Invariant:** a cluster becomes Ready only on an answer without any problem, which was
//! requested after all of its current pods were ready. Such a cluster is *settled* until a pod
//! changes. It stays Ready through a problem that is shorter than that problem's grace period, such
//! as an election or a lagging follower. A lost replica has no grace period.

use super::broker_admin::{ClusterHealth, PartitionProblem, PlacementReport, RemoteStorageHealth};
use super::readiness::ConditionDetail;
use crate::untrusted::{MAX_NAME_BYTES, cut};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

pub const PARTITIONS_OFFLINE: &str = "PartitionsOffline";
const UNDER_REPLICATED: &str = "UnderReplicated";

const OFFLINE_GRACE: Duration = Duration::from_secs(10);
const UNKNOWN_GRACE: Duration = Duration::from_secs(20);
const UNDER_REPLICATED_GRACE: Duration = Duration::from_secs(60);
const MAX_NAMED_PARTITIONS: usize = 10;

/// A broker's answer, or the reason why no broker gave one.
pub type HealthResult = Result<ClusterHealth, String>;

/// The problems in the latest answer about one cluster, and how long each has lasted.
#[derive(Clone, Debug, Default)]
pub struct HealthHistory {
    /// Whether the latest answer names an active controller.
    pub has_controller: bool,
    /// The nodes that serve. Empty if the latest request has failed.
    pub serving: BTreeSet<i32>,
    /// The latest answer's report on tiered storage. `None` if the latest request has failed.
    pub remote_storage: Option<RemoteStorageHealth>,
    /// The latest answer's report on the placement. Empty if the latest request has failed.
    pub placement: PlacementReport,
    /// The most severe problem comes first.
    problems: Vec<HealthProblem>,
    /// By the problem's reason and the affected partition. A broker lists at most 100 of each kind.
    first_seen: BTreeMap<(&'static str, String), Instant>,
}

#[derive(Clone, Debug)]
struct HealthProblem {
    detail: ConditionDetail,
    is_past_grace: bool,
}

impl HealthHistory {
    /// Returns the history after another answer. `ready` has the nodes whose pods are ready.
    pub fn after(&self, result: &HealthResult, ready: &BTreeSet<i32>, now: Instant) -> Self {
        let mut next = HealthHistory {
            has_controller: result
                .as_ref()
                .is_ok_and(|health| health.metadata_leader.is_some()),
            remote_storage: (result.as_ref().ok()).and_then(|health| health.remote_storage.clone()),
            serving: result
                .as_ref()
                .map(|health| health.serving.clone())
                .unwrap_or_default(),
            placement: result
                .as_ref()
                .map(|health| health.placement.clone())
                .unwrap_or_default(),
            ..HealthHistory::default()
        };

        let mut add = |reason, grace, subjects: Vec<String>, message| {
            let mut is_past_grace = false;
            for subject in subjects {
                let key = (reason, subject);
                let since = self.first_seen.get(&key).copied().unwrap_or(now);
                is_past_grace |= now - since >= grace;
                next.first_seen.insert(key, since);
            }
            let detail = ConditionDetail { reason, message };
            next.problems.push(HealthProblem {
                detail,
                is_past_grace,
            });
        };

        if let Ok(health) = result {
            if health.offline_count > 0 {
                let partitions = names(&health.offline);
                add(
                    PARTITIONS_OFFLINE,
                    OFFLINE_GRACE,
                    partitions,
                    describe("offline", &health.offline, health.offline_count),
                );
            }

            if health.rebuilding_count > 0 {
                let partitions = names(&health.rebuilding);
                add(
                    "Rebuilding",
                    Duration::ZERO,
                    partitions,
                    rebuilding_message(health),
                );
            }

            if health.under_replicated_count > 0 {
                let listed = &health.under_replicated;
                let message = describe("under-replicated", listed, health.under_replicated_count);
                add(
                    UNDER_REPLICATED,
                    UNDER_REPLICATED_GRACE,
                    names(listed),
                    message,
                );
            }
        }

        if let Some(cause) = unknown_cause(result, ready) {
            let message = format!("the state of the partitions is unknown: {cause}");
            add("HealthUnknown", UNKNOWN_GRACE, vec![String::new()], message);
        }

        // Missing answers must not restart the grace periods of the problems that were known.
        if result.is_err() {
            next.first_seen.extend(self.first_seen.clone());
        }
        next
    }

    /// Returns the most severe problem, however new it is.
    pub fn problem(&self) -> Option<&ConditionDetail> {
        self.problems.first().map(|problem| &problem.detail)
    }

    /// Returns the most severe problem other than the missing replicas of brokers that are down.
    pub fn problem_beyond_under_replication(&self) -> Option<&ConditionDetail> {
        let mut details = self.problems.iter().map(|problem| &problem.detail);
        details.find(|detail| detail.reason != UNDER_REPLICATED)
    }

    /// Returns the problems that have outlasted their grace periods, the most severe first.
    pub fn lasting_problems(&self) -> impl Iterator<Item = &ConditionDetail> {
        let lasting = self.problems.iter().filter(|problem| problem.is_past_grace);
        lasting.map(|problem| &problem.detail)
    }
}

/// Returns why an answer is missing or does not cover all ready nodes.
fn unknown_cause(result: &HealthResult, ready: &BTreeSet<i32>) -> Option<String> {
    match result {
        Ok(health) => (ready.difference(&health.serving).next())
            .map(|id| format!("broker {id} does not report to broker {}", health.broker)),
        Err(error) => Some(error.clone()),
    }
}

fn rebuilding_message(health: &ClusterHealth) -> String {
    let bytes = health.rebuilding_bytes.filter(|bytes| *bytes > 0);
    let size = bytes.map(|bytes| format!(" and about {} MiB", bytes.div_ceil(1 << 20)));
    format!(
        "rebuilding lost replicas, with {} partition(s){} to go; do not replace another volume yet",
        health.rebuilding_count,
        size.unwrap_or_default()
    )
}

/// Names the first partitions, and gives the cause for the very first.
fn describe(state: &str, listed: &[PartitionProblem], count: usize) -> String {
    let mut shown = names(listed);
    shown.truncate(MAX_NAMED_PARTITIONS);
    if let (Some(name), Some(first)) = (shown.first_mut(), listed.first()) {
        *name = format!("{name} ({})", first.reason);
    }
    if count > shown.len() {
        shown.push(format!("and {} more", count - shown.len()));
    }
    format!("{count} partition(s) are {state}: {}", shown.join(", "))
}

fn names(listed: &[PartitionProblem]) -> Vec<String> {
    let name = |entry: &PartitionProblem| {
        format!("{}-{}", cut(&entry.topic, MAX_NAME_BYTES), entry.partition)
    };
    listed.iter().map(name).collect()
}
