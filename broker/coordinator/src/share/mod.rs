//! Connects share groups to their delivery state, which the leaders of the data partitions hold.
//!
//! A client's request commits its changes to the coordinator's log, and then sends them with the
//! methods here. `rpc.rs` carries them to the leaders, and `leader.rs` executes them there.
//! `background.rs` retries what is left, and surveys the lag. `backup.rs` collects the start
//! offsets for tiered storage.

mod background;
mod backup;
mod leader;
mod rpc;

pub use background::ShareLag;

use crate::GroupCoordinators;
use crate::peers::{RequestPools, holder_of};
use millrace_group::Name;
use millrace_group::saves::NO_OFFSET;
use millrace_group::share::{PartitionId, ShareProgress, StateOutcome, StateRequest};
use millrace_limits::{AllowanceRule, Holder};
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How long an administrative request keeps retrying partitions whose leader does not answer.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Requests with their outcomes. A request whose outcome is unknown is left out.
type Outcomes = Vec<(StateRequest, StateOutcome)>;

/// The state that all share groups on this broker have in common.
pub(crate) struct ShareRuntime {
    pub requests: RequestPools,
    /// The result of the last survey, by group and topic.
    lags: Mutex<BTreeMap<(Name, Name), ShareLag>>,
}

impl ShareRuntime {
    pub fn new(rule: AllowanceRule) -> ShareRuntime {
        ShareRuntime {
            requests: RequestPools::new(rpc::MAX_BATCHES_PER_BROKER, rule),
            lags: Mutex::default(),
        }
    }
}

impl GroupCoordinators {
    /// Makes one attempt to apply a group's pending changes.
    pub async fn send_share_changes(&self, id: &str) -> Result<Outcomes, ErrorCode> {
        // The step returns once the changes are committed, so a deposed coordinator sends none that
        // its successor does not know.
        let coordinator = self.coordinator_for(id).await?;
        let pending = coordinator.step(|groups, _, _| {
            let group = groups.share_group(id).ok()?;
            Some((
                holder_of(&group.owner),
                Vec::from_iter(group.pending_changes()),
            ))
        });
        let Some((holder, requests)) = pending.await? else {
            return Ok(Vec::new());
        };

        let outcomes = self.ask_leaders(&holder, id, requests).await;
        coordinator
            .step(|groups, now, effects| {
                groups.complete_share_requests(now, effects, id, &outcomes)
            })
            .await?;
        Ok(outcomes)
    }

    /// Waits until the selected partitions have no pending change. After an error, the changes
    /// continue in the background.
    pub async fn await_share_changes(
        &self,
        id: &str,
        is_selected: impl Fn(PartitionId) -> bool,
    ) -> Result<(), ErrorCode> {
        let deadline = Instant::now() + LEADER_WAIT_TIMEOUT;
        loop {
            for (request, outcome) in self.send_share_changes(id).await? {
                if outcome == StateOutcome::TooManyGroups && is_selected(request.partition) {
                    return Err(ErrorCode::PolicyViolation);
                }
            }

            let is_pending = self.coordinator_for(id).await?.inspect(|groups| {
                groups.share_group(id).is_ok_and(|group| {
                    group
                        .pending_changes()
                        .any(|request| is_selected(request.partition))
                })
            });
            if !is_pending {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Returns the start offsets of the selected partitions, if `id` is a share group without members.
    /// A partition whose leader does not answer has [`NO_OFFSET`].
    pub async fn idle_share_starts(
        &self,
        holder: &Holder,
        id: &str,
        is_selected: impl Fn(PartitionId) -> bool,
    ) -> Result<BTreeMap<PartitionId, i64>, ErrorCode> {
        // A kept topic counts, because its start offsets are lost with the group.
        let hosted = self.replicas.hosted();
        let partitions = self.coordinator_for(id).await?.inspect(|groups| {
            let group = groups
                .share_group(id)
                .ok()
                .filter(|_| !groups.has_members(id));
            let ready = group.into_iter().flat_map(|group| group.ready_partitions());
            ready
                .filter(|partition| {
                    is_selected(*partition) && hosted.stored_topic(&partition.topic).is_some()
                })
                .collect()
        });

        let progress = self.share_progress(holder, id, partitions).await;
        let starts = progress.into_iter().map(|(partition, progress)| {
            let start = progress.map_or(NO_OFFSET, |progress| progress.start_offset);
            (partition, start)
        });
        Ok(starts.collect())
    }

    /// Asks the leaders for a group's progress. Partitions without a start offset are left out.
    pub async fn share_progress(
        &self,
        holder: &Holder,
        id: &str,
        mut partitions: BTreeSet<PartitionId>,
    ) -> BTreeMap<PartitionId, Result<ShareProgress, ErrorCode>> {
        let deadline = Instant::now() + LEADER_WAIT_TIMEOUT;
        let mut results = BTreeMap::new();
        loop {
            let requests = partitions.iter().copied().map(StateRequest::read).collect();
            for (request, outcome) in self.ask_leaders(holder, id, requests).await {
                partitions.remove(&request.partition);
                if let StateOutcome::Found(Some(progress)) = outcome {
                    results.insert(request.partition, Ok(progress));
                }
            }
            if partitions.is_empty() || Instant::now() >= deadline {
                break;
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }

        for partition in partitions {
            results.insert(partition, Err(ErrorCode::LeaderNotAvailable));
        }
        results
    }
}
