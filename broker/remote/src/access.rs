//! Checks that this broker can use the bucket, and reports the state of tiered storage to the
//! cluster.
//!
//! The check also protects the records. A broker uploads only if it sees the active controller's
//! backups, because otherwise the brokers may not share one bucket. It stops uploading and deleting
//! once another cluster has taken over the objects.

use crate::error::TaskError;
use crate::{RemoteStorage, controller};
use bytes::Bytes;
use millrace_metadata::remote::RemoteChange;
use std::sync::Arc;
use std::time::Duration;

/// The bounds of the delay after a failed check, and the lower bound of the interval otherwise.
const MIN_CHECK_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The upper bound of the interval, so that a restore can tell whether the cluster is alive.
pub(crate) const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// A store that accepts connections and never responds is reported after this time.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a starting broker waits for the first backup before it reports that there is none.
const FIRST_BACKUP_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct AccessState {
    /// The result of the last check, if there has been one.
    result: Option<Result<(), String>>,
    /// Whether that check could write, and found no takeover.
    pub owns_directory: bool,
    /// Whether it also found a backup of the metadata.
    pub can_upload: bool,
    /// The last failures of the active controller's two tasks.
    pub backup_problem: Option<String>,
    pub purge_problem: Option<String>,
    /// Why a restore was refused or has not finished.
    pub restore_problem: Option<String>,
}

impl AccessState {
    /// Returns why the last check has failed, if it has.
    pub fn failure(&self) -> Option<String> {
        self.result.clone()?.err()
    }
}

pub(crate) fn heartbeats_directory(cluster_directory: &str) -> String {
    format!("{cluster_directory}/brokers")
}

pub(crate) fn takeover_directory(cluster_directory: &str) -> String {
    format!("{cluster_directory}/taken-over-by")
}

/// The steps of a check that have succeeded.
#[derive(Default)]
struct CheckProgress {
    owns_directory: bool,
    can_upload: bool,
}

impl RemoteStorage {
    /// Returns true if the last check of the bucket succeeded.
    pub fn is_up(&self) -> bool {
        self.access.lock().result == Some(Ok(()))
    }

    pub(crate) async fn check_access(self: Arc<Self>) {
        let mut retry_delay = MIN_CHECK_DELAY;
        loop {
            let mut progress = CheckProgress::default();
            let checked = tokio::time::timeout(CHECK_TIMEOUT, self.check(&mut progress))
                .await
                .unwrap_or_else(|_| {
                    let url = self.bucket.url("");
                    Err(TaskError::Other(format!(
                        "no response from {url} within {CHECK_TIMEOUT:?}"
                    )))
                });

            let result = match &checked {
                Ok(()) => Some(Ok(())),
                Err(error) => self.report("the bucket is not usable", error).map(Err),
            };
            {
                let mut access = self.access.lock();
                if checked.is_ok() && access.result != result {
                    tracing::info!(url = self.bucket.url(""), "tiered storage: ready");
                }
                access.result = result;
                access.owns_directory = progress.owns_directory;
                access.can_upload = progress.can_upload;
            }
            self.publish_status();

            let mut delay = self
                .task_interval()
                .clamp(MIN_CHECK_DELAY, MAX_CHECK_INTERVAL);
            if checked.is_ok() {
                retry_delay = MIN_CHECK_DELAY;
            } else {
                delay = delay.min(retry_delay);
                retry_delay = MAX_RETRY_DELAY.min(2 * retry_delay);
            }
            tokio::time::sleep(delay).await;
        }
    }

    async fn check(&self, progress: &mut CheckProgress) -> Result<(), TaskError> {
        let bucket = &self.bucket;
        let directory = self.cluster_directory().await?;
        let takeovers = bucket.list_all(&takeover_directory(&directory)).await?;
        if let Some(other) = takeovers.first() {
            return Err(TaskError::Other(format!(
                "cluster {} has taken over the objects in {}; shut this cluster down",
                other.name,
                bucket.url(&directory)
            )));
        }
        let heartbeats = heartbeats_directory(&directory);
        let key = format!("{heartbeats}/{}", self.config.node_id);
        bucket.put(&key, Bytes::from_static(b"alive")).await?;
        bucket.get(&key, None, 1 << 10).await?;
        progress.owns_directory = true;
        if controller::list_backups(bucket, &directory)
            .await?
            .is_empty()
        {
            if self.started_at.elapsed() < FIRST_BACKUP_TIMEOUT {
                return Err(TaskError::Interrupted);
            }
            return Err(TaskError::Other(format!(
                "{} has no backup of the metadata; this broker and the active controller must \
                 both use the store that has the cluster's objects",
                bucket.url(&directory)
            )));
        }
        progress.can_upload = true;
        // Stores check the permission even if the object does not exist.
        bucket.delete(&heartbeats, ["none"]).await?;
        Ok(())
    }

    /// Returns the cluster's directory in the bucket, and chooses it if it has none. The random
    /// suffix keeps two clusters apart that were formatted with the same cluster ID.
    pub(crate) async fn cluster_directory(&self) -> Result<String, TaskError> {
        if self.metadata.image().remote.directory.is_empty() {
            let (suffix, ..) = uuid::Uuid::new_v4().as_fields();
            let directory = format!("{}.{suffix:08x}", directory_name(&self.cluster_id));
            self.change_metadata(RemoteChange::ClusterDirectory(directory))
                .await?;
        }
        let directory = self.metadata.image().remote.directory.clone();
        Some(directory)
            .filter(|directory| !directory.is_empty())
            .ok_or(TaskError::Interrupted)
    }

    /// Returns the most important thing that is wrong with tiered storage on this broker.
    pub fn problem(&self) -> Option<String> {
        let access = self.access.lock();
        let problems = [
            access.failure(),
            access.restore_problem.clone(),
            self.leaders.problem(),
            self.reader.recent_failure(),
            access.backup_problem.clone(),
            access.purge_problem.clone(),
        ];
        problems.into_iter().flatten().next()
    }

    pub(crate) fn publish_status(&self) {
        let status = match self.problem() {
            Some(problem) => Some(Err(problem)),
            None => self.is_up().then_some(Ok(())),
        };
        let impact = self.replicas.cluster().impact();
        impact.set_remote_storage_status(status);
        impact.set_restore_point_health(self.restore_point_health());
    }
}

/// Returns a cluster ID with only those characters that every store accepts in a key.
pub(crate) fn directory_name(cluster_id: &str) -> String {
    cluster_id.replace(|it: char| !it.is_ascii_alphanumeric() && it != '-', "_")
}
