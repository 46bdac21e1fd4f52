//! Describes the restore points to administrators, and takes one on request. Only the active
//! controller knows their state, so the other brokers ask it.

use crate::RemoteStorage;
use millrace_cluster::impact::RestorePointHealth;
use millrace_process::clock::now_ms;
use millrace_rpc::{Request, kinds};
use millrace_tiered::{PointName, RestorePoint};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// The newest complete point is overdue after this many intervals, and the slack.
const OVERDUE_INTERVALS: u32 = 3;
const OVERDUE_SLACK: Duration = Duration::from_secs(60);

/// The time for a request to the active controller, apart from waiting for a new point.
const RPC_TIMEOUT: Duration = Duration::from_secs(5);

const MAX_SUMMARIZED_GAPS: usize = 3;

const NO_CONTROLLER: &str = "there is no active controller, or it has no bucket";

/// What the active controller knows about the points.
pub(super) struct ControllerState {
    /// When this node became the active controller, in Unix time.
    elected_ms: i64,
    /// The points in the bucket, oldest first, once they have been listed.
    pub points: Option<Vec<PointName>>,
    /// When the attempt began that wrote the newest point of this term.
    pub newest_begun_at: Option<Instant>,
    /// When an administrator last asked for a point.
    requested_at: Option<Instant>,
    /// Why the last attempt has written no point, or could not begin.
    pub failure: Option<String>,
    pub is_uploading: bool,
    pub last_pause: Option<Duration>,
}

impl ControllerState {
    pub fn new(elected_ms: i64) -> ControllerState {
        ControllerState {
            elected_ms,
            points: None,
            newest_begun_at: None,
            requested_at: None,
            failure: None,
            is_uploading: false,
            last_pause: None,
        }
    }

    pub fn has_request(&self) -> bool {
        self.requested_at
            .is_some_and(|time| !self.has_point_since(time))
    }

    fn has_point_since(&self, time: Instant) -> bool {
        self.newest_begun_at
            .is_some_and(|begun_at| begun_at >= time)
    }
}

/// The restore points of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PointList {
    pub health: RestorePointHealth,
    /// Oldest first. It is `None` if the bucket could not be listed.
    pub points: Option<Vec<PointName>>,
    pub window_ms: u64,
    /// The topics in the newest point, the size of their objects, and the topics that it lacks.
    /// Internal topics are not counted.
    pub included_topics: usize,
    pub bytes: u64,
    pub excluded_topics: usize,
}

/// Asks the active controller for the [`PointList`].
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct PointsRequest {
    /// If present, a new point is taken first, for which the response waits at most this long.
    new_point_timeout: Option<Duration>,
}

impl Request for PointsRequest {
    const KIND: u16 = kinds::RESTORE_POINTS;
    type Response = Result<PointList, String>;
}

impl RemoteStorage {
    pub async fn list_restore_points(self: &Arc<Self>) -> Result<PointList, String> {
        let request = PointsRequest {
            new_point_timeout: None,
        };
        self.ask_controller(request).await
    }

    /// Takes a point that has every record which was acknowledged before this call.
    pub async fn create_restore_point(
        self: &Arc<Self>,
        timeout: Duration,
    ) -> Result<PointList, String> {
        let request = PointsRequest {
            new_point_timeout: Some(timeout),
        };
        self.ask_controller(request).await
    }

    async fn ask_controller(self: &Arc<Self>, request: PointsRequest) -> Result<PointList, String> {
        let cluster = self.replicas.cluster();
        let controller = cluster.quorum().known_leader().await.ok_or(NO_CONTROLLER)?;
        if controller == cluster.me() {
            return self.serve_points_request(request).await;
        }

        let timeout = RPC_TIMEOUT + request.new_point_timeout.unwrap_or_default();
        let response = cluster.peers().call(controller, &request, timeout).await;
        response.map_err(|error| format!("the active controller did not respond: {error}"))?
    }

    pub(super) async fn handle_points_request(
        self: Arc<Self>,
        request: PointsRequest,
    ) -> Option<Result<PointList, String>> {
        Some(self.serve_points_request(request).await)
    }

    async fn serve_points_request(&self, request: PointsRequest) -> Result<PointList, String> {
        // A node takes up its work as the active controller a moment after its election.
        let mut states = self.points.controller.subscribe();
        let has_begun = |state: &Option<ControllerState>| {
            state
                .as_ref()
                .is_some_and(|state| state.points.is_some() || state.failure.is_some())
        };
        let is_active = async { states.wait_for(has_begun).await.map(drop) };
        let _ = tokio::time::timeout(RPC_TIMEOUT / 2, is_active).await;

        if let Some(timeout) = request.new_point_timeout {
            self.wait_for_new_point(timeout).await?;
        }

        let health = self.restore_point_health().ok_or(NO_CONTROLLER)?;
        let points = self.read_controller_state(|state| state.points.clone());
        let newest = self.points.kept().and_then(|kept| kept.newest.clone());
        let newest = newest.unwrap_or_default();
        let backups = newest.topics.iter().flat_map(|topic| &topic.partitions);

        let image = self.metadata.image();
        let topics = image.topics.values().filter(|topic| !topic.is_internal());
        let (included, excluded): (Vec<_>, Vec<_>) =
            topics.partition(|topic| newest.topic(topic.id).is_some());
        Ok(PointList {
            health,
            points: points.flatten(),
            window_ms: self.current_config().remote_storage_backup_window_ms,
            included_topics: included.len(),
            bytes: backups.fold(0, |sum, backup| backup.bytes.saturating_add(sum)),
            excluded_topics: excluded.len(),
        })
    }

    async fn wait_for_new_point(&self, timeout: Duration) -> Result<(), String> {
        let requested_at = Instant::now();
        self.update_controller_state(|state| state.requested_at = Some(requested_at));

        let mut states = self.points.controller.subscribe();
        let has_ended = |state: &Option<ControllerState>| {
            state.as_ref().is_none_or(|state| !state.has_request())
        };
        let ended = async { states.wait_for(has_ended).await.map(drop) };
        let _ = tokio::time::timeout(timeout, ended).await;

        let outcome = self.read_controller_state(|state| {
            if state.has_point_since(requested_at) {
                return Ok(());
            }
            let reason = state
                .failure
                .as_deref()
                .unwrap_or("the uploads have not finished");
            Err(format!(
                "there is no new restore point yet, and the controller keeps trying: {reason}"
            ))
        });
        outcome.unwrap_or(Err(NO_CONTROLLER.to_owned()))
    }

    pub(super) fn update_controller_state(&self, change: impl FnOnce(&mut ControllerState)) {
        self.points.controller.send_modify(|state| {
            if let Some(state) = state {
                change(state);
            }
        });
    }

    pub(super) fn read_controller_state<T>(
        &self,
        read: impl FnOnce(&ControllerState) -> T,
    ) -> Option<T> {
        self.points.controller.borrow().as_ref().map(read)
    }

    /// Returns the age of the newest complete point, if this node is the active controller. Without
    /// such a point, it is the time for which there has been none, as far as that is known.
    pub fn restore_point_age(&self) -> Option<Duration> {
        let since_ms = self.read_controller_state(|state| {
            let points = state.points.as_deref().unwrap_or_default();
            let complete = points.iter().rfind(|name| name.is_complete);
            match (complete, points.first()) {
                (Some(complete), _) => complete.time_ms,
                (None, Some(oldest)) => oldest.time_ms.min(state.elected_ms),
                (None, None) => state.elected_ms,
            }
        })?;
        let age_ms = now_ms().saturating_sub(since_ms).max(0);
        Some(Duration::from_millis(age_ms.unsigned_abs()))
    }

    /// Returns the age at which the newest complete point is overdue.
    pub fn max_restore_point_age(&self) -> Duration {
        let intervals = self.backup_interval().saturating_mul(OVERDUE_INTERVALS);
        intervals.saturating_add(OVERDUE_SLACK)
    }

    /// Returns how long the last attempt paused the commits, if this node is the active controller.
    pub fn last_commit_pause(&self) -> Option<Duration> {
        self.read_controller_state(|state| state.last_pause)?
    }

    /// Returns the state of the points if this node is the active controller.
    pub fn restore_point_health(&self) -> Option<RestorePointHealth> {
        let is_overdue = self.restore_point_age()? > self.max_restore_point_age();
        let newest = self.points.kept().and_then(|kept| kept.newest.clone());
        let topic_patterns = newest.as_ref().map(|point| point.topic_patterns.clone());
        let wanted = &self.current_config().remote_storage_backup_topics;
        let has_other_topics = topic_patterns
            .as_ref()
            .is_some_and(|patterns| patterns != wanted);
        let gaps = newest
            .map(|point| self.describe_gaps(&point))
            .unwrap_or_default();

        self.read_controller_state(|state| {
            let points = state.points.as_deref().unwrap_or_default();
            let complete = points.iter().rfind(|name| name.is_complete);

            // Attempts often fail once, for example during a leader election.
            let problem = if (is_overdue || has_other_topics) && state.failure.is_some() {
                state.failure.clone()
            } else if has_other_topics {
                Some("the first one with the new list of topics is being uploaded".to_owned())
            } else if !gaps.is_empty() {
                Some(format!(
                    "the newest one is incomplete: {}",
                    summarize(&gaps)
                ))
            } else if is_overdue && state.is_uploading {
                Some("the uploads for the next one have not finished".to_owned())
            } else if is_overdue {
                Some("the next one is being taken".to_owned())
            } else if state.points.is_none() {
                state.failure.clone()
            } else {
                None
            };
            RestorePointHealth {
                oldest_ms: points.first().map(|name| name.time_ms),
                newest_ms: points.last().map(|name| name.time_ms),
                newest_complete_ms: complete.map(|name| name.time_ms),
                topic_patterns: topic_patterns.unwrap_or_default(),
                is_overdue,
                problem,
            }
        })
    }

    fn describe_gaps(&self, point: &RestorePoint) -> Vec<String> {
        let image = self.metadata.image();
        let mut gaps = Vec::new();
        for topic in &point.topics {
            let id = Uuid::from_slice(&topic.id).unwrap_or_default();
            let name = image
                .stored_topic(&id)
                .map_or("(deleted)", |topic| &topic.name);
            for (index, backup) in topic.partitions.iter().enumerate() {
                if let Some(gap) = &backup.gap {
                    gaps.push(format!("partition {name}-{index}: {}", gap.reason));
                }
            }
        }
        gaps.extend_from_slice(&point.transaction_gaps);
        gaps
    }
}

/// Returns the first few descriptions of gaps, and the number of the others.
pub(super) fn summarize(gaps: &[String]) -> String {
    let (shown, others) = gaps.split_at(gaps.len().min(MAX_SUMMARIZED_GAPS));
    match others.len() {
        0 => shown.join("; "),
        count => format!("{} (and {count} more)", shown.join("; ")),
    }
}

/// Formats a Unix time as `millrace restore --at` accepts it.
pub fn format_time(time_ms: i64) -> String {
    match jiff::Timestamp::from_millisecond(time_ms) {
        Ok(time) => format!("{time:.3}"),
        Err(_) => format!("{time_ms} ms after 1970"),
    }
}
