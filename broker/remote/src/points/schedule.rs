//! The active controller's loop for restore points: when it takes one, whether it accepts gaps, and
//! when points end.

use super::attempt::{Attempt, Draft, Gap};
use super::catalog::{self, KeptNames, KeptPoints};
use super::status::{ControllerState, format_time, summarize};
use crate::controller::POLL_INTERVAL;
use crate::error::TaskError;
use crate::{RemoteStorage, stats};
use millrace_common::ports::Term;
use millrace_process::clock::{self, now_ms};
use millrace_tiered::point::ended_points;
use millrace_tiered::{PointName, RestorePoint};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The bounds of the delay after an attempt that has written no point.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(15);

/// A point may have a gap once that has lasted this long. Most gaps end with a leader election.
const LASTING_GAP: Duration = Duration::from_secs(30);

/// A point may have any gaps once the attempts have had changing ones for this long.
const MAX_WAIT_FOR_COMPLETE: Duration = Duration::from_secs(120);

/// Decides whether to write a point with gaps, or to try again for a complete one.
#[derive(Default)]
struct GapTracker {
    first_seen: HashMap<Gap, Instant>,
    retrying_since: Option<Instant>,
}

impl GapTracker {
    fn accepts(&mut self, gaps: &[Gap], now: Instant) -> bool {
        let mut are_all_lasting = true;
        for gap in gaps.iter().filter(|gap| **gap != Gap::SlowUpload) {
            let first_seen = *self.first_seen.entry(*gap).or_insert(now);
            are_all_lasting &= now - first_seen >= LASTING_GAP;
        }
        are_all_lasting || now - *self.retrying_since.get_or_insert(now) >= MAX_WAIT_FOR_COMPLETE
    }

    /// Forgets all gaps but those of the point that was written.
    fn note_written(&mut self, gaps: &[Gap]) {
        let remaining = gaps
            .iter()
            .filter_map(|gap| self.first_seen.remove_entry(gap));
        self.first_seen = remaining.collect();
        self.retrying_since = None;
    }
}

/// The state of the loop during one term of the active controller.
struct Schedule<'a> {
    storage: &'a RemoteStorage,
    term: Term,
    gaps: GapTracker,
    /// When the last point of this term was begun.
    begun_at: Option<Instant>,
    retry_delay: Duration,
}

impl RemoteStorage {
    pub(super) async fn take_restore_points(self: Arc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL.min(self.task_interval())).await;
            let Some(term) = self.controller_term().await else {
                continue;
            };

            let state = ControllerState::new(now_ms());
            self.points.controller.send_replace(Some(state));
            let mut schedule = Schedule {
                storage: &self,
                term,
                gaps: GapTracker::default(),
                begun_at: None,
                retry_delay: MIN_RETRY_DELAY,
            };
            // An attempt may wait long for the bucket, and must end with the term all the same.
            tokio::select! {
                () = schedule.run() => {}
                () = self.wait_for_end_of_term(term) => {}
            }
            self.points.controller.send_replace(None);
        }
    }

    async fn wait_for_end_of_term(&self, term: Term) {
        while self.controller_term().await == Some(term) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl Schedule<'_> {
    async fn run(&mut self) {
        let storage = self.storage;
        loop {
            let mut delay = POLL_INTERVAL.min(storage.backup_interval());
            if let Err(error) = self.take_point_if_due().await {
                let problem = match &error {
                    TaskError::Store(_) => storage.report("cannot take a restore point", &error),
                    _ => Some(error.to_string()),
                };
                storage.update_controller_state(|state| state.failure = problem);
                delay = self.retry_delay;
                self.retry_delay = MAX_RETRY_DELAY.min(2 * self.retry_delay);
            }
            storage.update_controller_state(|state| state.is_uploading = false);
            tokio::time::sleep(delay).await;
        }
    }

    async fn take_point_if_due(&mut self) -> Result<(), TaskError> {
        let storage = self.storage;
        let is_listed = storage.read_controller_state(|state| state.points.is_some());
        if is_listed == Some(true) && !self.is_due() {
            return Ok(());
        }
        if let Some(obstacle) = self.find_obstacle() {
            storage.update_controller_state(|state| state.failure = Some(obstacle));
            return Ok(());
        }

        // Each attempt lists the points, because a deposed controller may have added one.
        let directory = storage.cluster_directory().await?;
        let mut names = catalog::list(&storage.bucket, &directory).await?;
        let kept = self.publish(&names).await?;
        if !self.is_due() {
            storage.update_controller_state(|state| state.failure = None);
            return Ok(());
        }

        let begun_at = Instant::now();
        let mut attempt = Attempt::new(storage);
        let written = self.write_point(&mut attempt, &names, &kept).await;
        if let Ok(name) = &written {
            names.push(*name);
            self.begun_at = Some(begun_at);
            self.retry_delay = MIN_RETRY_DELAY;
        } else {
            stats::add(&storage.stats.abandoned_points, 1);
        }

        // The brokers must release their holds even if the bucket has just failed.
        let ended = self.delete_ended_points(&directory, &mut names).await;
        attempt.end(KeptNames::of(&names)).await;
        let published = self.publish(&names).await;
        written?;
        published?;

        storage.update_controller_state(|state| {
            state.failure = None;
            state.newest_begun_at = Some(begun_at);
        });
        ended
    }

    async fn publish(&self, names: &[PointName]) -> Result<Arc<KeptPoints>, TaskError> {
        let storage = self.storage;
        storage.update_controller_state(|state| state.points = Some(names.to_vec()));
        storage.load_kept_points(KeptNames::of(names)).await
    }

    fn is_due(&self) -> bool {
        let storage = self.storage;
        let Some(newest) = storage.points.kept().and_then(|kept| kept.newest.clone()) else {
            return true;
        };
        let age = match self.begun_at {
            Some(begun_at) => begun_at.elapsed(),
            None => Duration::from_millis(now_ms().abs_diff(newest.time_ms)),
        };

        age >= storage.backup_interval()
            || newest.topic_patterns != storage.current_config().remote_storage_backup_topics
            || storage.read_controller_state(ControllerState::has_request) == Some(true)
    }

    /// Returns the reason why no attempt can begin, if there is one.
    fn find_obstacle(&self) -> Option<String> {
        let storage = self.storage;
        let image = storage.metadata.image();
        if !storage.access.lock().can_upload {
            let not_ready = || "the bucket has not been checked yet".to_owned();
            Some(storage.problem().unwrap_or_else(not_ready))
        } else if !clock::is_trusted() {
            Some("the active controller's clock is wrong".to_owned())
        } else if image
            .remote
            .restore
            .as_ref()
            .is_some_and(|restore| !restore.is_complete)
        {
            Some("the restore of this cluster has not created all topics yet".to_owned())
        } else {
            None
        }
    }

    async fn write_point(
        &mut self,
        attempt: &mut Attempt<'_>,
        names: &[PointName],
        kept: &KeptPoints,
    ) -> Result<PointName, TaskError> {
        let storage = self.storage;
        let topic_patterns = storage
            .current_config()
            .remote_storage_backup_topics
            .clone();
        let mut draft = attempt.cut(KeptNames::of(names), kept).await;
        let pause = draft.pause;
        storage.update_controller_state(|state| state.last_pause = Some(pause));

        // The metadata of the draft is current only if this node was still the active controller.
        storage.metadata.linearizable_read_barrier().await?;
        self.check_gaps(&mut draft).await?;
        storage.update_controller_state(|state| state.is_uploading = true);
        attempt.upload(&mut draft).await;
        let gaps = self.check_gaps(&mut draft).await?;

        let metadata = storage
            .encode_metadata(draft.image.clone(), self.term)
            .await?;
        let mut point = RestorePoint {
            metadata: metadata.into(),
            topic_patterns,
            ..draft.into_point()
        };
        if let Some(previous) = &kept.newest {
            point.note_recoveries_since(previous, self.grace_period_ms());
        }

        let name = point.name();
        let key = catalog::point_key(&storage.cluster_directory().await?, name);
        storage.bucket.put(&key, point.to_bytes()).await?;

        let (gaps, descriptions): (Vec<Gap>, Vec<String>) = gaps.into_iter().unzip();
        self.gaps.note_written(&gaps);
        if !name.is_complete && storage.log_limiter.try_acquire().is_some() {
            let time = format_time(name.time_ms);
            let gaps = summarize(&descriptions);
            tracing::warn!("tiered storage: the restore point of {time} is incomplete: {gaps}");
        }
        Ok(name)
    }

    /// Returns the draft's gaps, or fails if another attempt may do better.
    async fn check_gaps(&mut self, draft: &mut Draft) -> Result<Vec<(Gap, String)>, TaskError> {
        if self.storage.controller_term().await != Some(self.term) {
            return Err(TaskError::Interrupted);
        }
        draft.drop_deleted_topics(&self.storage.metadata.image());

        let described = draft.gaps();
        let (gaps, descriptions): (Vec<Gap>, Vec<String>) = described.iter().cloned().unzip();
        if self.gaps.accepts(&gaps, Instant::now()) {
            Ok(described)
        } else {
            Err(TaskError::Other(summarize(&descriptions)))
        }
    }

    /// Returns how long a point stays beyond the window, if later points are worse than it.
    fn grace_period_ms(&self) -> i64 {
        self.storage.current_config().kept_topic_lifetime_ms()
    }

    /// Returns the time from which restores must stay possible.
    fn keep_from_ms(&self, names: &[PointName]) -> i64 {
        let storage = self.storage;
        let config = storage.current_config();
        let now_ms = now_ms();

        // The previous point always stays for an interval, because a restore may be reading it.
        let window_ms = config.remote_storage_backup_window_ms;
        let window_ms = window_ms.max(config.remote_storage_backup_interval_ms);
        let mut times = vec![now_ms.saturating_sub_unsigned(window_ms)];

        // The points after an outage or a recovery lack something that the one before has.
        let is_recent = |time_ms: i64| now_ms.saturating_sub(time_ms) < self.grace_period_ms();
        let complete = names.iter().rfind(|name| name.is_complete);
        times.extend(
            complete
                .map(|name| name.time_ms)
                .filter(|time| is_recent(*time)),
        );
        let newest = storage.points.kept().and_then(|kept| kept.newest.clone());
        if let Some(recovery) = newest.and_then(|point| point.recovery)
            && is_recent(recovery.noticed_ms)
        {
            times.push(recovery.point_before_ms);
        }

        // This cluster may be restoring topics from its own points.
        let image = storage.metadata.image();
        for topic in image.topics.stored() {
            if let Some(point) = topic.restore().and_then(|restore| restore.point.as_ref())
                && point.cluster_directory == image.remote.directory
            {
                times.push(point.time_ms);
            }
        }
        times.into_iter().fold(i64::MAX, i64::min)
    }

    async fn delete_ended_points(
        &self,
        directory: &str,
        names: &mut Vec<PointName>,
    ) -> Result<(), TaskError> {
        // The newest point may say that it follows a recovery.
        self.publish(names).await?;
        let ended = ended_points(names, self.keep_from_ms(names));
        let directory = catalog::points_directory(directory);
        self.storage
            .bucket
            .delete(&directory, ended.clone())
            .await?;

        names.retain(|name| !ended.contains(name));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::RaftGroupId;

    fn partition(group: u64) -> Gap {
        Gap::Partition(RaftGroupId(group))
    }

    #[test]
    fn only_lasting_gaps_are_accepted() {
        let mut tracker = GapTracker::default();
        let start = Instant::now();
        assert!(tracker.accepts(&[], start));
        assert!(tracker.accepts(&[Gap::SlowUpload], start));
        assert!(!tracker.accepts(&[partition(1)], start));

        let later = start + LASTING_GAP;
        assert!(!tracker.accepts(&[partition(1), partition(2)], later));
        assert!(tracker.accepts(&[partition(1)], later));

        // The next point accepts the old gap at once, but not one that had ended in between.
        tracker.note_written(&[partition(1)]);
        let much_later = later + 10 * MAX_WAIT_FOR_COMPLETE;
        assert!(tracker.accepts(&[partition(1)], much_later));
        assert!(!tracker.accepts(&[partition(2)], much_later));
    }

    #[test]
    fn changing_gaps_cannot_stop_the_points() {
        let mut tracker = GapTracker::default();
        let start = Instant::now();
        assert!(!tracker.accepts(&[partition(1)], start));
        assert!(tracker.accepts(&[partition(2)], start + MAX_WAIT_FOR_COMPLETE));
    }
}
