//! Restores some topics, or a whole cluster, from a bucket into this cluster.
//!
//! A restore reads one of the other cluster's restore points, or else finds the newest object of
//! each partition. It then creates topics whose metadata names the objects to restore. That takes
//! seconds or minutes. Each partition's leader fills the partition from there
//! (`leader/restore.rs`). Restored topics get new IDs, so clients treat them as new topics.
//!
//! - `cluster` and `chosen_topics` are the two kinds of restore. `request` has their input and
//!   their report, and `notes` the report's fixed parts.
//! - `source` finds the other cluster and its backups, and guards a takeover.
//! - `point` finds what a restore point has of a topic. `survey` finds its newest objects instead,
//!   and `diverged` what recoveries left behind.
//! - `topics` creates the topics, and `offsets` adjusts the committed offsets to them.
//!   `share_groups` does the same for the start offsets of share groups.
//! - `settings` restores the ACLs, users, quotas and configs.
//!
//! **Invariant:** unless it is told to take over, a restore only reads the other cluster's objects.

mod chosen_topics;
mod cluster;
mod diverged;
mod notes;
mod offsets;
mod point;
mod request;
mod settings;
mod share_groups;
mod source;
mod survey;
mod topics;

pub(crate) use diverged::{diverged_logs, objects_of_log};
pub use request::{RestoreReport, RestoreRequest, RestoreTime, TopicChoice};
pub(crate) use survey::newest_footer;

use crate::RemoteStorage;
use crate::error::TaskError;
use millrace_config::BrokerConfig;
use millrace_metadata as metadata;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often a starting broker checks on the restore, and retries it if it is the active
/// controller.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(500);
const STARTUP_RETRY_DELAY: Duration = Duration::from_secs(5);

/// How long a restore at startup waits for enough brokers to keep the replication factors.
const BROKER_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

impl RemoteStorage {
    /// Creates the topics of a restore. Their leaders complete it in the background.
    pub async fn restore(
        self: &Arc<Self>,
        request: RestoreRequest,
    ) -> Result<RestoreReport, String> {
        let storage = self.clone();
        let task = self.spawner.spawn(async move {
            let Ok(_running) = storage.restore_lock.try_lock() else {
                return Err(TaskError::other("this broker is running another restore"));
            };
            storage.metadata.linearizable_read_barrier().await?;
            if request.topics.is_empty() {
                storage.restore_cluster(&request, None).await
            } else {
                storage.restore_topics(&request).await
            }
        });
        task.await
            .ok()
            .flatten()
            .unwrap_or(Err(TaskError::Interrupted))
            .map_err(|error| error.to_string())
    }

    /// Returns once the cluster has the topics and ACLs of
    /// `millrace.remote.storage.restore.cluster`, if that is set. The active controller creates
    /// them, and passes each failure to `on_failure`.
    pub async fn restore_at_startup(self: &Arc<Self>, on_failure: impl Fn(&str)) {
        let request = RestoreRequest {
            url: self.config.remote_storage_restore_url.clone(),
            cluster: self.config.remote_storage_restore_cluster.clone(),
            time: time_at_startup(&self.config).unwrap_or_default(),
            takes_over: self.config.remote_storage_restore_take_over,
            ..RestoreRequest::default()
        };
        if request.cluster.is_none() {
            return;
        }

        let wait_until = Instant::now() + BROKER_WAIT_TIMEOUT;
        let mut has_logged_wait = false;
        loop {
            let image = self.metadata.image();
            match &image.remote.restore {
                Some(restore) if restore.is_complete => return,
                None if !image.topics.is_empty() => {
                    let problem = "millrace.remote.storage.restore.cluster is ignored, because \
                                   this cluster already has topics; remove it";
                    tracing::error!("tiered storage: {problem}");
                    self.access.lock().restore_problem = Some(problem.to_owned());
                    return;
                }
                _ => {}
            }

            if self.controller_term().await.is_some() {
                let storage = self.clone();
                let request = request.clone();
                let task = self.spawner.spawn(async move {
                    storage.restore_cluster(&request, Some(wait_until)).await
                });
                if let Ok(Some(Err(error))) = task.await
                    && let Some(problem) = self.report("cannot restore the cluster", &error)
                {
                    on_failure(&problem);
                    tokio::time::sleep(STARTUP_RETRY_DELAY).await;
                }
            } else if !std::mem::replace(&mut has_logged_wait, true) {
                tracing::info!(
                    "tiered storage: waiting for the active controller to restore the cluster; it \
                     needs millrace.remote.storage.restore.cluster too"
                );
            }
            tokio::time::sleep(STARTUP_POLL_INTERVAL).await;
        }
    }
}

/// Parses `millrace.remote.storage.restore.at`.
pub(crate) fn time_at_startup(config: &BrokerConfig) -> Result<RestoreTime, String> {
    let text = config.remote_storage_restore_at.as_deref();
    let time = text.map_or(Ok(RestoreTime::default()), str::parse);
    time.map_err(|reason| format!("millrace.remote.storage.restore.at: {reason}"))
}

fn is_reserved(topic: &str) -> bool {
    metadata::is_internal(topic) || topic == metadata::TOPIC
}
