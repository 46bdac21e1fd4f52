//! Keeps partitions working while some of their replicas are on full disks. See
//! docs/design/full-disk.md.
//!
//! A broker that lacks space reports the affected replicas to their peers about once a second.
//! While all disks have room, only followers that receive a snapshot transfer are reported. One
//! exchange serves three purposes:
//!
//! 1. Every peer learns how many voters have room, and rejects producers if those could not commit.
//!    Followers learn it too, because a full leader is about to hand over to one of them.
//! 2. The leader responds with its log start, which the follower could not get in log order.
//! 3. The response also has the size of the follower's backlog, and says whether the leader can
//!    commit without it. From that, the follower decides which replicas to pause and to resume.
//!
//! - `report.rs`: the messages, and the peer's side of the exchange.
//! - `plan.rs`: the decision which replicas take records.

mod plan;
mod report;

pub(crate) use report::SpaceReportRequest;

use crate::context::Context;
use crate::leadership::Leadership;
use crate::leadership::elections::scaled_interval;
use crate::peers::Liveness;
use futures_util::future::join_all;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataImage, is_internal};
use millrace_partition::Role;
use millrace_replica::{Admission, PartitionHandle, SpaceShortage};
use plan::{Backlog, SMALL_BACKLOG_BYTES};
use report::{LeaderResponse, ReplicaReport};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// How often the broker looks for a full disk. Its peers accept producers' records until it has.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The pause between two reports, if there are few partitions.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// A report is valid for this many intervals, so that one late report changes nothing.
const INTERVALS_PER_REPORT: u32 = 5;

/// Keeps each message small enough for the urgent lane.
const MAX_REPLICAS_PER_REQUEST: usize = 1_000;

/// Reports this broker's lack of space, and answers the reports of other brokers.
pub(crate) struct SpaceCoordinator {
    context: Arc<Context>,
    liveness: Arc<Liveness>,
    leadership: Arc<Leadership>,
}

impl SpaceCoordinator {
    pub fn new(
        context: Arc<Context>,
        liveness: Arc<Liveness>,
        leadership: Arc<Leadership>,
    ) -> SpaceCoordinator {
        SpaceCoordinator {
            context,
            liveness,
            leadership,
        }
    }

    pub fn spawn_reporter(self: &Arc<Self>) {
        let this = self.clone();
        let stop = self.context.stop.clone();
        self.context.tasks.spawn(async move {
            stop.run_until_cancelled(this.report_forever()).await;
        });
    }

    async fn report_forever(&self) {
        // The replicas that must report once more, although their disk may have room by then.
        let mut unsettled = Vec::new();
        while let Some(engine) = self.context.engine() {
            let shortages = engine.space_shortages(&unsettled);
            drop(engine);

            let count: usize = shortages.iter().map(|dir| dir.replicas.len()).sum();
            let interval = scaled_interval(REPORT_INTERVAL, count);
            unsettled = self
                .report(shortages, interval * INTERVALS_PER_REPORT)
                .await;
            tokio::time::sleep(if count > 0 { interval } else { CHECK_INTERVAL }).await;
        }
    }

    /// Runs one exchange, and returns the replicas that have reported a lack of room or are still
    /// catching up.
    async fn report(&self, shortages: Vec<SpaceShortage>, valid_for: Duration) -> Vec<RaftGroupId> {
        let mut unsettled = Vec::new();
        let mut reports: BTreeMap<BrokerId, Vec<ReplicaReport>> = BTreeMap::new();
        for replica in shortages.iter().flat_map(|dir| &dir.replicas) {
            let report = ReplicaReport::of(replica);
            if !report.has_room {
                unsettled.push(replica.group());
            }
            for (_, broker) in replica.members().iter() {
                reports.entry(*broker).or_default().push(report);
            }
        }
        reports.remove(&self.context.me);

        let requests = reports.iter().flat_map(|(broker, reports)| {
            reports.chunks(MAX_REPLICAS_PER_REQUEST).map(move |chunk| {
                let replicas = chunk.to_vec();
                let request = SpaceReportRequest {
                    valid_for,
                    replicas,
                };
                self.context.peers.call(*broker, &request, REPORT_TIMEOUT)
            })
        });
        let responses = join_all(requests).await.into_iter().flatten().flatten();
        let responses = HashMap::from_iter(
            responses.map(|response| ((response.group, response.leader), response)),
        );

        for shortage in &shortages {
            let image = self.context.metadata.image();
            unsettled.extend(apply_responses(shortage, &image, &responses));
        }
        unsettled.sort_unstable();
        unsettled.dedup();
        unsettled
    }
}

/// The responses of all leaders, by group and by the leader's peer ID.
type LeaderResponses = HashMap<(RaftGroupId, PeerId), LeaderResponse>;

/// Drops expired records, and pauses or resumes the replicas of one directory. Returns those that
/// are catching up, whose backlogs will take a part of the free space.
fn apply_responses(
    shortage: &SpaceShortage,
    image: &MetadataImage,
    responses: &LeaderResponses,
) -> Vec<RaftGroupId> {
    let mut followers = Vec::new();
    let mut backlogs = Vec::new();
    for replica in &shortage.replicas {
        let response = response_of_leader(replica, responses);
        if let Some(response) = response
            && !replica.has_room()
        {
            let proposed_start = Offset(response.proposed_start);
            replica.drop_early(proposed_start, Offset(response.committed_start));
        }

        // Records that were dropped on the word of an earlier leader cannot be served any more.
        let is_leader = replica.positions().role == Role::Leader;
        if is_leader {
            replica.propose_start(replica.dropped_to());
        }

        let topic = image.topics.locate(replica.group());
        if topic.is_some_and(|(topic, _)| is_internal(&topic.name)) {
            replica.set_admission(Admission::Essential);
        } else if is_leader {
            replica.set_admission(Admission::Normal);
        } else if let Some(response) = response {
            followers.push(replica);
            backlogs.push(Backlog {
                bytes: response.backlog_bytes,
                is_needed: response.is_needed,
                is_paused: matches!(replica.admission(), Admission::Paused { .. }),
            });
        }
    }

    let admissions = plan::admissions(&backlogs, shortage.room);
    log_changes(&backlogs, &admissions);

    let mut catching_up = Vec::new();
    for ((replica, backlog), admission) in followers.iter().zip(&backlogs).zip(admissions) {
        replica.set_admission(admission);
        if backlog.bytes > SMALL_BACKLOG_BYTES {
            catching_up.push(replica.group());
        }
    }
    catching_up
}

/// Returns the response of the leader that `replica` follows now. A deposed leader may have an
/// outdated retention.
fn response_of_leader<'a>(
    replica: &PartitionHandle,
    responses: &'a LeaderResponses,
) -> Option<&'a LeaderResponse> {
    let positions = replica.positions();
    let Role::Follower { leader } = positions.role else {
        return None;
    };
    let response = responses.get(&(replica.group(), leader))?;
    (response.term == positions.term).then_some(response)
}

fn log_changes(backlogs: &[Backlog], admissions: &[Admission]) {
    let count = |was_paused: bool| {
        let changes = backlogs
            .iter()
            .zip(admissions)
            .filter(|(backlog, admission)| {
                let is_paused = matches!(admission, Admission::Paused { .. });
                backlog.is_paused == was_paused && is_paused != was_paused
            });
        changes.count()
    };

    let paused = count(false);
    let resumed = count(true);
    if paused + resumed > 0 {
        tracing::info!(
            paused,
            resumed,
            "changed which replicas take records, for lack of space"
        );
    }
}
