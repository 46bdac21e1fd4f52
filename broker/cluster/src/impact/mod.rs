//! Restart impact: determines whether a set of brokers can restart at the same time.
//!
//! The check does not rely on cached announcements. Every connected broker is asked for a fresh
//! [`report`] on the groups it leads, and a broker that does not respond in time counts as down.
//! The [`verdict`] is a pure function of the reports, and treats anything unknown as unsafe.

mod report;
mod verdict;

#[cfg(test)]
mod tests;

pub use report::BrokerReport;
pub use verdict::{AffectedPartition, ClusterReport, PartitionAssignment, RestartImpact};

use crate::connections::dispatcher::{RESTART_IMPACT, decode, encode};
use crate::context::Context;
use crate::leadership::Leadership;
use crate::leadership::health::STALL_THRESHOLD;
use futures_util::future::join_all;
use millrace_common::ports::{GroupId, PeerId};
use millrace_metadata::{self as metadata, BrokerId, GROUP};
use millrace_raft::{RaftRole, RaftStatus};
use millrace_replica::{Engine, PartitionHandle};
use report::GroupReport;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A replica counts as behind unless it reaches the commit index as of the request within this
/// time.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a broker may take to send its report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// A locally led partition, or the metadata group, whose followers are being checked.
struct PendingGroup {
    members: Vec<(PeerId, BrokerId)>,
    /// The commit index at the first check.
    committed: Option<u64>,
}

/// Reports the state of the groups on this broker, and collects the other brokers' reports.
pub struct ImpactReporter {
    context: Arc<Context>,
    leadership: Arc<Leadership>,
    is_serving: AtomicBool,
}

impl ImpactReporter {
    pub(crate) fn new(context: Arc<Context>, leadership: Arc<Leadership>) -> ImpactReporter {
        ImpactReporter {
            context,
            leadership,
            is_serving: AtomicBool::new(false),
        }
    }

    /// Records whether this broker serves clients. Restart checks count on it only while it does.
    pub fn set_serving(&self, is_serving: bool) {
        self.is_serving.store(is_serving, Ordering::Relaxed);
    }

    /// Collects reports on all groups that have a replica on one of `brokers`.
    pub async fn collect_reports(&self, brokers: &BTreeSet<BrokerId>) -> ClusterReport {
        let request = encode(brokers);
        let others: Vec<BrokerId> = self.context.up().keys().copied().collect();
        let fetch_report = async |broker| {
            let response = self.context.peers().request(
                broker,
                RESTART_IMPACT,
                request.clone(),
                REPORT_TIMEOUT,
            );
            Some((
                broker,
                decode::<BrokerReport>(broker, &response.await.ok()?)?,
            ))
        };
        let (own, others) = tokio::join!(
            self.report(brokers),
            join_all(others.into_iter().map(fetch_report))
        );
        let reports = others.into_iter().flatten();
        ClusterReport::new(reports.chain([(self.context.me, own)]).collect())
    }

    pub(crate) async fn report(&self, brokers: &BTreeSet<BrokerId>) -> BrokerReport {
        let (Some(engine), Some(metadata)) = (self.context.engine(), self.context.metadata.get())
        else {
            return BrokerReport::default();
        };
        let image = metadata.image();
        let mut report = BrokerReport {
            is_serving: self.is_serving.load(Ordering::Relaxed),
            ..BrokerReport::default()
        };
        if engine.metadata_write_duration() >= STALL_THRESHOLD {
            report.unhealthy.push(GROUP);
        }
        let mut led = HashMap::new();
        let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
        for partition in partitions {
            let replicas = &partition.replicas;
            if !replicas.contains(&self.context.me)
                || !replicas.iter().any(|id| brokers.contains(id))
            {
                continue;
            }
            let handle = engine.partition(partition.group);
            let is_healthy = |handle: &PartitionHandle| {
                !handle.is_offline()
                    && handle.has_free_space()
                    && handle.current_write_duration() < STALL_THRESHOLD
            };
            if !handle.as_ref().is_some_and(is_healthy) {
                report.unhealthy.push(partition.group);
            }
            if handle.is_some_and(|handle| handle.positions().is_serving_leader()) {
                led.insert(partition.group, partition.members().collect());
            }
        }
        led.insert(GROUP, self.context.metadata_members());
        report.led = self.report_led_groups(&engine, metadata, led).await;
        report.version = metadata.image().version;
        report
    }

    /// Returns the state of the groups in `led` that are led here. Polls until no follower is
    /// behind or the catch-up timeout expires.
    async fn report_led_groups(
        &self,
        engine: &Engine,
        metadata: &metadata::MetadataHandle,
        led: HashMap<GroupId, Vec<(PeerId, BrokerId)>>,
    ) -> Vec<GroupReport> {
        let to_pending = |(group, members)| {
            let committed = None;
            (group, PendingGroup { members, committed })
        };
        let mut pending: HashMap<GroupId, PendingGroup> = led.into_iter().map(to_pending).collect();
        let mut reports = HashMap::new();
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        loop {
            let mut statuses = leader_statuses(engine, metadata, pending.keys().copied()).await;
            pending.retain(|group, entry| {
                let led = statuses.remove(group).and_then(|status| {
                    let committed = *entry.committed.get_or_insert(status.commit);
                    self.group_report(*group, &status, committed, &entry.members)
                });
                let is_settled = led.as_ref().is_some_and(|led| led.behind.is_empty());
                // Overwrite the earlier result, which is void if this replica is no longer the
                // leader.
                reports.insert(*group, led);
                !is_settled
            });
            // Do not wait for the metadata group if another broker leads it, which is the usual
            // case.
            let is_done = pending
                .keys()
                .all(|group| *group == GROUP && reports[group].is_none());
            if is_done || Instant::now() >= deadline {
                return reports.into_values().flatten().collect();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Builds the report for one group. Returns `None` if its ISR is not known.
    fn group_report(
        &self,
        group: GroupId,
        status: &RaftStatus,
        committed: u64,
        members: &[(PeerId, BrokerId)],
    ) -> Option<GroupReport> {
        let in_sync = match group {
            GROUP => None,
            _ => {
                let announced = self.leadership.leaders.get(group);
                let announced = announced.filter(|leader| {
                    leader.broker == self.context.me && leader.term == status.term
                });
                Some(announced?.in_sync)
            }
        };
        let is_up = |broker| self.context.is_up(broker);
        let is_in_sync = |broker| in_sync.as_ref().is_none_or(|ids| ids.contains(&broker));
        GroupReport::from_status(group, status, committed, members, is_up, is_in_sync)
    }
}

/// Returns the raft status of the given groups that are led here.
async fn leader_statuses(
    engine: &Engine,
    metadata: &metadata::MetadataHandle,
    groups: impl Iterator<Item = GroupId>,
) -> HashMap<GroupId, RaftStatus> {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    let groups = groups.map(|group| (group, true));
    engine.query_leaders(&Arc::new(groups.collect()), move |group, status| {
        let _ = sender.send((group, status));
    });
    let mut statuses = HashMap::new();
    while let Some((group, status)) = receiver.recv().await {
        statuses.insert(group, status);
    }
    let status = metadata.status().await;
    let leader_status = status.filter(|status| status.role == RaftRole::Leader);
    statuses.extend(leader_status.map(|status| (GROUP, status)));
    statuses
}
