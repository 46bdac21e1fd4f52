//! Restart impact and cluster health: whether a set of brokers can restart at the same time, and
//! which partitions lack a leader or replicas.
//!
//! Neither check relies on cached announcements. Every connected broker is asked for a fresh
//! [`report`], and a broker that does not respond in time counts as down. The [`verdict`] and the
//! [`health`] are pure functions of the reports, and treat anything unknown as unsafe.

mod collect;
mod domains;
mod health;
mod links;
mod local;
mod next_steps;
mod report;
mod verdict;

#[cfg(test)]
mod health_tests;
#[cfg(test)]
mod tests;

pub(crate) use collect::ReportRequest;
pub use domains::{DomainLoss, ReplicaPlacement};
pub use health::{ClusterHealth, RestorePointHealth, UnhealthyPartition};
pub use report::BrokerReport;
pub use verdict::{AffectedPartition, ClusterReport, PartitionAssignment, RestartImpact};

use crate::context::Context;
use crate::leadership::Leadership;
use crate::leadership::health::STALL_THRESHOLD;
use crate::peers::{Liveness, MetadataRoutes};
use crate::quorum::Quorum;
use crate::statuses::{WORKER_TIMEOUT, leader_statuses, replica_statuses};
use local::{LocalReplicas, is_healthy};
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use millrace_metadata::{self as metadata, GROUP, MetadataImage, Partition};
use millrace_raft::{RaftRole, RaftStatus};
use millrace_replica::{Engine, PartitionHandle};
use next_steps::StrayReport;
use parking_lot::Mutex;
use report::{GroupReport, LeaderlessReplica};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout};

/// A replica counts as behind unless it reaches the commit index as of the request within this
/// time.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The pause between two polls is at least this multiple of a poll's duration, so that raft workers
/// with many lagging followers spend most of their time on those.
const POLL_PAUSE_FACTOR: u32 = 4;

/// How long a report waits for the sizes of replicas, which only serve to show progress.
const SIZE_TIMEOUT: Duration = Duration::from_millis(250);

/// Reports the state of the groups on this broker, and collects the other brokers' reports.
pub struct ImpactReporter {
    context: Arc<Context>,
    liveness: Arc<Liveness>,
    routes: Arc<MetadataRoutes>,
    leadership: Arc<Leadership>,
    quorum: Arc<Quorum>,
    is_serving: AtomicBool,
    remote_storage: Mutex<Option<Result<(), String>>>,
    restore_points: Mutex<Option<RestorePointHealth>>,
    /// The local replicas that this process has found lost or has discarded, each with the lowest
    /// peer id that its replacement can have. A report removes those whose replacement votes.
    rebuilding: Mutex<BTreeMap<RaftGroupId, PeerId>>,
    /// The replicas that the last reconciliation kept, although the metadata does not account for
    /// them.
    strays: Mutex<Arc<BTreeSet<RaftGroupId>>>,
    /// The latest reports, and when their collection began.
    latest: Arc<Mutex<Option<(Instant, Arc<ClusterReport>)>>>,
}

impl ImpactReporter {
    pub(crate) fn new(
        context: Arc<Context>,
        liveness: Arc<Liveness>,
        routes: Arc<MetadataRoutes>,
        leadership: Arc<Leadership>,
        quorum: Arc<Quorum>,
    ) -> ImpactReporter {
        ImpactReporter {
            context,
            liveness,
            routes,
            leadership,
            quorum,
            is_serving: AtomicBool::new(false),
            remote_storage: Mutex::default(),
            restore_points: Mutex::default(),
            rebuilding: Mutex::default(),
            strays: Mutex::default(),
            latest: Arc::default(),
        }
    }

    /// Records whether this broker serves clients. Restart checks count on it only while it does.
    pub fn set_serving(&self, is_serving: bool) {
        self.is_serving.store(is_serving, Ordering::Release);
    }

    /// Records whether tiered storage works on this broker, or why it does not. `None` means that
    /// this is not known.
    pub fn set_remote_storage_status(&self, status: Option<Result<(), String>>) {
        *self.remote_storage.lock() = status;
    }

    /// Records the state of the restore points, which only the active controller knows.
    pub fn set_restore_point_health(&self, health: Option<RestorePointHealth>) {
        *self.restore_points.lock() = health;
    }

    /// Records the strays that a reconciliation has kept.
    pub(crate) fn record_strays(&self, strays: Arc<BTreeSet<RaftGroupId>>) {
        *self.strays.lock() = strays;
    }

    /// Records local replicas that must be rebuilt, each with the lowest peer id that its
    /// replacement can have. Forgets those that `image` no longer assigns to this broker.
    pub(crate) fn record_lost_replicas(
        &self,
        lost: Vec<(RaftGroupId, PeerId)>,
        image: &MetadataImage,
    ) {
        let mut rebuilding = self.rebuilding.lock();
        rebuilding.extend(lost);
        rebuilding.retain(|group, _| {
            let partition = image.partition_of(*group);
            partition.is_some_and(|partition| partition.replicas.contains(&self.context.me))
        });
    }

    /// Returns the report on this broker and on the groups that it leads.
    async fn report(&self) -> BrokerReport {
        let Some(engine) = self.context.engine() else {
            return BrokerReport::default();
        };
        let metadata = &self.context.metadata;

        let image = metadata.image();
        let strays = self.strays.lock().clone();
        let mut report = BrokerReport {
            is_serving: self.is_serving.load(Ordering::Acquire),
            is_slow: self.leadership.condition(self.context.me).is_slow(),
            strays: StrayReport::new(&strays, &image, &engine, self.context.me),
            duplicate_ids: self.quorum.duplicate_ids(),
            remote_storage: self.remote_storage.lock().clone(),
            restore_points: self.restore_points.lock().clone(),
            ..BrokerReport::default()
        };
        if engine.metadata_write_duration() >= STALL_THRESHOLD
            || engine.metadata_step_duration() >= STALL_THRESHOLD
        {
            report.unhealthy.push(GROUP);
        }

        let local = LocalReplicas::find(&engine, &image, &self.leadership, self.context.me).await;
        report.unhealthy.extend(local.unhealthy);

        let (mut led, unreachable, quorum, rebuilding, leaderless) = tokio::join!(
            self.report_led_partitions(&engine, metadata, local.led.clone()),
            self.unreachable_followers(&image, &local.led),
            self.report_quorum(metadata),
            self.unfinished_rebuilds(&engine),
            replica_statuses(&engine, local.leaderless),
        );
        for partition in &mut led {
            partition.mark_unreachable(&unreachable);
        }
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

        // Measure the partitions that lack a voter or are being rebuilt.
        let incomplete = led.iter().filter(|led| {
            let partition = image.partition_of(led.group);
            partition.is_some_and(|partition| led.voters.len() < partition.replicas.len())
        });
        let measured = incomplete
            .map(|led| &led.group)
            .chain(&rebuilding)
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
    async fn unfinished_rebuilds(&self, engine: &Engine) -> Vec<RaftGroupId> {
        let groups = Vec::from_iter(self.rebuilding.lock().keys().copied());
        let statuses = replica_statuses(engine, groups).await;
        let mut rebuilding = self.rebuilding.lock();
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
        mut pending: Vec<RaftGroupId>,
    ) -> Vec<GroupReport> {
        let mut first_commits = HashMap::new();
        let mut reports = HashMap::new();
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        loop {
            // With an image newer than the status, a voter that was moved away would look lost.
            let image = metadata.image();
            let polled_at = Instant::now();
            let mut statuses = leader_statuses(engine, pending.clone()).await;
            for group in std::mem::take(&mut pending) {
                let led = statuses.remove(&group).and_then(|status| {
                    let committed = *first_commits.entry(group).or_insert(status.commit);
                    self.partition_report(image.partition_of(group)?, &status, committed)
                });
                if led.as_ref().is_none_or(|led| !led.behind.is_empty()) {
                    pending.push(group);
                }
                // Overwrite the earlier result, which is void if this replica is no longer the
                // leader.
                reports.insert(group, led);
                consume_budget().await;
            }
            if pending.is_empty() || Instant::now() >= deadline {
                return reports.into_values().flatten().collect();
            }
            let pause = POLL_INTERVAL.max(polled_at.elapsed() * POLL_PAUSE_FACTOR);
            tokio::time::sleep_until(deadline.min(Instant::now() + pause)).await;
        }
    }

    /// Builds the report for one partition. Returns `None` if its ISR is not known, or if it has a
    /// voter that is newer than the local metadata.
    fn partition_report(
        &self,
        partition: &Partition,
        status: &RaftStatus,
        committed: Index,
    ) -> Option<GroupReport> {
        let group = partition.group;
        let voters = &status.membership.voters;
        let announced = self.leadership.leaders.get(group)?;
        if (announced.broker, announced.term) != (self.context.me, status.term)
            || voters.iter().any(|peer| *peer > partition.last_peer)
        {
            return None;
        }
        let members = Vec::from_iter(partition.members());
        let is_up = |broker| self.liveness.is_up(broker);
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
            let members = self.routes.members();
            let is_up = |broker| self.liveness.is_up(broker);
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

/// Measures `replicas`, except those whose disk could block a thread indefinitely.
async fn sizes(replicas: Vec<PartitionHandle>) -> Option<Vec<(RaftGroupId, u64)>> {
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
