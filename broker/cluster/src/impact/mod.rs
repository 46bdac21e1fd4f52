//! Restart impact and cluster health: whether a set of brokers can restart at the same time, and
//! which partitions lack a leader or replicas.
//!
//! Neither check relies on cached announcements. Every connected broker is asked for a fresh
//! [`report`], and a broker that does not respond in time counts as down. The [`verdict`] and the
//! [`health`] are pure functions of the reports, and treat anything unknown as unsafe.

mod health;
mod report;
mod verdict;

#[cfg(test)]
mod health_tests;
#[cfg(test)]
mod tests;

pub use health::{ClusterHealth, UnhealthyPartition};
pub use report::BrokerReport;
pub use verdict::{AffectedPartition, ClusterReport, PartitionAssignment, RestartImpact};

use crate::connections::dispatcher::{RESTART_IMPACT, decode, encode};
use crate::context::Context;
use crate::leadership::Leadership;
use crate::leadership::health::STALL_THRESHOLD;
use crate::quorum::Quorum;
use crate::statuses::{WORKER_TIMEOUT, leader_statuses, replica_statuses};
use futures_util::future::join_all;
use millrace_common::ports::GroupId;
use millrace_metadata::{self as metadata, BrokerId, GROUP, Partition};
use millrace_partition::Role;
use millrace_raft::{RaftRole, RaftStatus};
use millrace_replica::{Engine, PartitionHandle};
use parking_lot::Mutex;
use report::{GroupReport, LeaderlessReplica};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A replica counts as behind unless it reaches the commit index as of the request within this
/// time.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Bounds the load that the callers of one broker's admin port can put on all brokers.
const MIN_COLLECTION_INTERVAL: Duration = Duration::from_millis(100);

/// How long a broker may take to send its report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a report waits for the sizes of replicas, which only serve to show progress.
const SIZE_TIMEOUT: Duration = Duration::from_millis(250);

/// Reports the state of the groups on this broker, and collects the other brokers' reports.
pub struct ImpactReporter {
    context: Arc<Context>,
    leadership: Arc<Leadership>,
    quorum: Arc<Quorum>,
    is_serving: AtomicBool,
    /// The latest reports, and when their collection began.
    latest: Mutex<Option<(Instant, Arc<ClusterReport>)>>,
}

impl ImpactReporter {
    pub(crate) fn new(
        context: Arc<Context>,
        leadership: Arc<Leadership>,
        quorum: Arc<Quorum>,
    ) -> ImpactReporter {
        ImpactReporter {
            context,
            leadership,
            quorum,
            is_serving: AtomicBool::new(false),
            latest: Mutex::default(),
        }
    }

    /// Records whether this broker serves clients. Restart checks count on it only while it does.
    pub fn set_serving(&self, is_serving: bool) {
        self.is_serving.store(is_serving, Ordering::Release);
    }

    /// Returns reports on all groups, which were requested after `since`. Requests that wait at the
    /// same time thus share one collection, and a flood of them cannot starve another caller.
    pub async fn reports_since(&self, since: Instant) -> Arc<ClusterReport> {
        let latest = self.latest.lock().clone();
        match latest {
            Some((began, reports)) if began > since => return reports,
            Some((began, _)) => tokio::time::sleep_until(began + MIN_COLLECTION_INTERVAL).await,
            None => {}
        }
        let began = Instant::now();
        let image = self.context.metadata.get().map(|metadata| metadata.image());
        let brokers = image
            .iter()
            .flat_map(|image| image.brokers.keys().copied())
            .collect();
        let reports = Arc::new(self.collect_reports(&brokers).await);
        *self.latest.lock() = Some((began, reports.clone()));
        reports
    }

    /// Collects reports on all groups that have a replica on one of `brokers`.
    async fn collect_reports(&self, brokers: &BTreeSet<BrokerId>) -> ClusterReport {
        let request = encode(brokers);
        let others: Vec<BrokerId> = self.context.up.lock().keys().copied().collect();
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
            is_serving: self.is_serving.load(Ordering::Acquire),
            has_strays: self.context.has_strays.load(Ordering::Relaxed),
            ..BrokerReport::default()
        };
        if engine.metadata_write_duration() >= STALL_THRESHOLD {
            report.unhealthy.push(GROUP);
        }
        let (mut led, mut leaderless) = (Vec::new(), Vec::new());
        let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
        for partition in partitions {
            let replicas = &partition.replicas;
            if !replicas.contains(&self.context.me)
                || !replicas.iter().any(|id| brokers.contains(id))
            {
                continue;
            }
            let handle = engine.partition(partition.group);
            if !handle.as_ref().is_some_and(is_healthy) {
                report.unhealthy.push(partition.group);
            }
            let Some(handle) = handle else { continue };
            let positions = handle.positions();
            // A learner never campaigns, so it keeps following a leader that has stepped down.
            if positions.is_serving_leader() {
                led.push(partition.group);
            } else if positions.role == Role::Leaderless
                || self.leadership.live_leader(partition.group).is_none()
            {
                leaderless.push(handle);
            }
        }
        let (led, quorum, rebuilding, leaderless) = tokio::join!(
            self.report_led_partitions(&engine, metadata, led),
            self.report_quorum(metadata),
            self.unfinished_rebuilds(&engine),
            replica_statuses(leaderless),
        );
        for (group, status) in leaderless {
            report
                .leaderless
                .push((group, LeaderlessReplica::from_status(status)));
        }
        let missing = rebuilding
            .iter()
            .filter(|group| engine.partition(**group).is_none());
        report
            .leaderless
            .extend(missing.map(|group| (*group, LeaderlessReplica::default())));
        let incomplete = led.iter().filter(|led| {
            let partition = image.partition_of(led.group);
            partition.is_some_and(|partition| led.voters.len() < partition.replicas.len())
        });
        let measured = incomplete.map(|led| &led.group).chain(&rebuilding);
        let measured = measured
            .filter_map(|group| engine.partition(*group))
            .collect();
        report.sizes = sizes(measured).await.unwrap_or_default();
        report.rebuilding = rebuilding;
        report.led = led.into_iter().chain(quorum).collect();
        report.version = metadata.image().version;
        report
    }

    /// Returns the groups whose lost local replica has not been replaced by a voter yet. A replica
    /// that has applied its own promotion also has all entries before it.
    async fn unfinished_rebuilds(&self, engine: &Engine) -> Vec<GroupId> {
        let groups = Vec::from_iter(self.context.rebuilding.lock().keys().copied());
        let replicas = groups
            .into_iter()
            .filter_map(|group| engine.partition(group))
            .collect();
        let statuses = replica_statuses(replicas).await;
        let mut rebuilding = self.context.rebuilding.lock();
        rebuilding.retain(|group, replacement| {
            !statuses.get(group).is_some_and(|status| {
                status.peer >= *replacement
                    && status.membership.voters.contains(&status.peer)
                    && status.membership.voters_outgoing.is_empty()
            })
        });
        rebuilding.keys().copied().collect()
    }

    /// Returns the state of the partitions in `pending` that are led here. Polls until no follower
    /// is behind or the catch-up timeout expires.
    async fn report_led_partitions(
        &self,
        engine: &Engine,
        metadata: &metadata::MetadataHandle,
        mut pending: Vec<GroupId>,
    ) -> Vec<GroupReport> {
        let mut first_commits = HashMap::new();
        let mut reports = HashMap::new();
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        loop {
            // With an image newer than the status, a voter that was moved away would look lost.
            let image = metadata.image();
            let mut statuses = leader_statuses(engine, pending.clone()).await;
            pending.retain(|group| {
                let led = statuses.remove(group).and_then(|status| {
                    let committed = *first_commits.entry(*group).or_insert(status.commit);
                    self.partition_report(image.partition_of(*group)?, &status, committed)
                });
                let is_settled = led.as_ref().is_some_and(|led| led.behind.is_empty());
                // Overwrite the earlier result, which is void if this replica is no longer the
                // leader.
                reports.insert(*group, led);
                !is_settled
            });
            if pending.is_empty() || Instant::now() >= deadline {
                return reports.into_values().flatten().collect();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Builds the report for one partition. Returns `None` if its ISR is not known, or if it has a
    /// voter that is newer than the local metadata.
    fn partition_report(
        &self,
        partition: &Partition,
        status: &RaftStatus,
        committed: u64,
    ) -> Option<GroupReport> {
        let (group, voters) = (partition.group, &status.membership.voters);
        let announced = self.leadership.leaders.get(group)?;
        if (announced.broker, announced.term) != (self.context.me, status.term)
            || voters.iter().any(|peer| *peer > partition.last_peer)
        {
            return None;
        }
        let members = Vec::from_iter(partition.members());
        let is_up = |broker| self.context.is_up(broker);
        let is_in_sync = |broker| announced.in_sync.contains(&broker);
        GroupReport::from_status(group, status, committed, &members, is_up, is_in_sync)
    }

    /// Returns the state of the metadata quorum if this node is the active controller. Polls until
    /// no voter is behind or the catch-up timeout expires.
    async fn report_quorum(&self, metadata: &metadata::MetadataHandle) -> Option<GroupReport> {
        let mut first_commit = None;
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        loop {
            let status = timeout(WORKER_TIMEOUT, metadata.status()).await.ok()?;
            let status = status.filter(|status| status.role == RaftRole::Leader)?;
            let committed = *first_commit.get_or_insert(status.commit);
            let members = self.context.metadata_members();
            let is_up = |broker| self.context.is_up(broker);
            let led =
                GroupReport::from_status(GROUP, &status, committed, &members, is_up, |_| true);
            if led.as_ref().is_some_and(|led| led.behind.is_empty()) || Instant::now() >= deadline {
                return Some(GroupReport {
                    future_voters: self.quorum.future_voters(&status),
                    replacements: self.quorum.replacements(&status),
                    ..led?
                });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn is_healthy(handle: &PartitionHandle) -> bool {
    !handle.is_offline()
        && handle.has_free_space()
        && handle.current_write_duration() < STALL_THRESHOLD
}

/// Measures `replicas`, except those whose disk could block a thread indefinitely.
async fn sizes(replicas: Vec<PartitionHandle>) -> Option<Vec<(GroupId, u64)>> {
    if replicas.is_empty() {
        return None;
    }
    let work = tokio::task::spawn_blocking(move || {
        let size = |handle: PartitionHandle| Some((handle.group(), handle.retained_bytes().ok()?));
        replicas
            .into_iter()
            .filter(is_healthy)
            .filter_map(size)
            .collect()
    });
    timeout(SIZE_TIMEOUT, work).await.ok()?.ok()
}
