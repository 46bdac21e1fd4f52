//! The cluster that a restore reads from.

use super::survey::SourceTopic;
use super::{RestoreReport, RestoreRequest};
use crate::access::{self, MAX_CHECK_INTERVAL};
use crate::bucket::Bucket;
use crate::error::TaskError;
use crate::{RemoteStorage, StoreError, blocking, controller};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use millrace_common::ports::Index;
use millrace_metadata::MetadataImage;
use millrace_metadata::backup::{self, Backup};
use millrace_process::clock::now_ms;
use std::num::NonZeroUsize;
use std::sync::Arc;

/// A cluster counts as alive for this many of its access checks after the last one.
const MISSED_CHECKS_BEFORE_TAKEOVER: u32 = 3;

pub(super) struct Source {
    pub bucket: Bucket,
    pub directory: String,
    /// The log indexes of the metadata backups, newest first.
    backups: Vec<Index>,
    /// See [`RestoreRequest::url`].
    url: Option<String>,
    is_own_cluster: bool,
    /// See [`RestoreRequest::before_recovery`].
    pub before_recovery: Option<NonZeroUsize>,
}

impl Source {
    pub async fn open(
        storage: &RemoteStorage,
        request: &RestoreRequest,
    ) -> Result<Source, TaskError> {
        let bucket = match &request.url {
            Some(url) => Bucket::open(url, &storage.config)
                .map_err(|reason| TaskError::Other(format!("the URL to restore: {reason}")))?,
            None => (*storage.bucket).clone(),
        };

        let own = storage.cluster_directory().await?;
        let mut all = bucket.subdirectories("").await?;
        let is_whole_cluster = request.topics.is_empty();
        all.retain(|directory| !is_whole_cluster || *directory != own);
        let is_own_topic = !is_whole_cluster && request.url.is_none();
        let wanted = request.cluster.as_ref().or(is_own_topic.then_some(&own));
        let matches = |directory: &&String| {
            let id = directory.rsplit_once('.').map(|(id, _)| id);
            wanted.is_some_and(|it| it == *directory || Some(&*access::directory_name(it)) == id)
        };

        let mut found = Vec::new();
        for directory in Vec::from_iter(all.iter().filter(matches)) {
            let backups = controller::list_backups(&bucket, directory).await?;
            if !backups.is_empty() {
                found.push((directory.clone(), backups));
            }
        }

        let url = bucket.url("");
        let reason = match (&found[..], wanted) {
            ([(directory, backups)], _) => {
                return Ok(Source {
                    bucket,
                    directory: directory.clone(),
                    backups: backups.clone(),
                    url: request.url.clone(),
                    is_own_cluster: request.cluster.is_none(),
                    before_recovery: request.before_recovery,
                });
            }
            ([], Some(wanted)) => {
                format!("{url} has no backup of cluster {wanted}; it has {all:?}")
            }
            ([], None) => format!("name the cluster to restore; {url} has {all:?}"),
            (several, _) => {
                let mut choices = Vec::new();
                for (directory, _) in several {
                    choices.push(match seconds_since_use(&bucket, directory).await? {
                        Some(seconds) => format!("{directory} (last used {seconds} s ago)"),
                        None => format!("{directory} (last use unknown)"),
                    });
                }
                let choices = choices.join(", ");
                format!("several clusters in {url} had this ID; name one instead: {choices}")
            }
        };
        Err(TaskError::Other(reason))
    }

    /// Returns true if `key` is below the source cluster's directory in the bucket.
    pub fn contains(&self, key: &str) -> bool {
        key.split('/').next() == Some(&self.directory)
    }

    /// Returns the options of `millrace restore` that select `topic`, even after a restore has
    /// created another topic of its name. The directory is unique, which a cluster ID may not be.
    pub fn options_for(&self, topic: &SourceTopic) -> String {
        let mut options = Vec::from_iter(self.url.iter().map(|url| format!("--url={url}")));
        if !self.is_own_cluster {
            options.push(format!("--cluster={}", self.directory));
        }
        options.push(format!("--topic={}", topic.name));
        options.push(format!("--topic-id={}", topic.id_in_bucket()));
        options.join(" ")
    }

    pub fn report(&self) -> RestoreReport {
        RestoreReport {
            source: self.bucket.url(&self.directory),
            ..RestoreReport::default()
        }
    }

    /// Reads a backup. If it is damaged, this reports `contents` as a gap and returns `None`.
    async fn backup(
        &self,
        index: Index,
        contents: &str,
        report: &mut RestoreReport,
    ) -> Result<Option<Arc<MetadataImage>>, TaskError> {
        let key = controller::backup_key(&self.directory, index);
        let decoded = match self.bucket.get(&key, None, backup::MAX_FILE_BYTES).await {
            Ok(bytes) => blocking(move || Ok(Backup::decode(&bytes)?.state_machine()?.image()))
                .await?
                .map_err(|reason: String| StoreError::corrupt(self.bucket.url(&key), reason)),
            Err(error) => Err(error),
        };
        match decoded {
            Err(error) if error.is_damage() => {
                report.gaps.push(format!("{contents}: {error}"));
                Ok(None)
            }
            decoded => Ok(Some(decoded?)),
        }
    }

    pub async fn newest_backup(
        &self,
        report: &mut RestoreReport,
    ) -> Result<Arc<MetadataImage>, TaskError> {
        for index in &self.backups {
            if let Some(image) = self.backup(*index, "newer metadata", report).await? {
                return Ok(image);
            }
        }
        Err(TaskError::Other(report.gaps.join("; ")))
    }

    /// Finds a topic of this name that has used the bucket, even if it has been deleted or was lost
    /// in a restore of the metadata. Without an ID, it finds the newest, and reports the others.
    pub async fn find_topic(
        &self,
        name: &str,
        id: Option<&str>,
        report: &mut RestoreReport,
    ) -> Result<SourceTopic, TaskError> {
        // A topic that a recovery has lost is only in the backups from before that recovery.
        let mut topics: Vec<SourceTopic> = Vec::new();
        for index in &self.backups {
            let contents = if topics.is_empty() {
                "newer metadata"
            } else {
                "possibly older topics of this name"
            };
            let Some(image) = self.backup(*index, contents, report).await? else {
                continue;
            };
            let deleted = image
                .remote
                .deleted_topics
                .iter()
                .filter(|it| it.name == name)
                .map(SourceTopic::deleted);
            let mut kept =
                Vec::from_iter(image.topics.kept().filter(|(topic, _)| topic.name == name));
            kept.sort_by_key(|(_, deletion)| deletion.version);
            let current = kept
                .into_iter()
                .map(|(topic, _)| topic)
                .chain(image.topic(name))
                .filter(|topic| topic.remote.is_some())
                .map(|topic| SourceTopic::of(&image, topic));
            for topic in deleted.chain(current).rev() {
                if id == Some(topic.id_in_bucket()) {
                    return Ok(topic);
                }
                let is_known = topics
                    .iter()
                    .any(|known| known.directory == topic.directory);
                if id.is_none() && !is_known {
                    topics.push(topic);
                }
            }
        }

        let mut topics = topics.into_iter();
        if let Some(newest) = topics.next() {
            for older in topics {
                // An old backup also lists topics whose objects have been deleted since.
                if let Some(directory) = &older.directory
                    && self.bucket.list(directory).try_next().await?.is_some()
                {
                    let options = self.options_for(&older);
                    report.notes.push(format!(
                        "an older topic {name}, which was deleted or lost; use `millrace restore` \
                         with {options}"
                    ));
                }
            }
            return Ok(newest);
        }

        let with_id = id.map(|id| format!(" with ID {id}")).unwrap_or_default();
        if !report.gaps.is_empty() {
            return Err(TaskError::Other(format!(
                "cannot tell whether {} has the topic {name}{with_id}, because some backups are \
                 unreadable: {}",
                report.source,
                report.gaps.join("; ")
            )));
        }
        Err(TaskError::Other(format!(
            "{} has no topic {name}{with_id}, or the topic never uploaded",
            report.source
        )))
    }

    /// Fails if another cluster has taken over the source's objects, or if this restore would take
    /// them from a cluster that is alive.
    pub async fn check_takeover(
        &self,
        storage: &RemoteStorage,
        request: &RestoreRequest,
        own_directory: &str,
    ) -> Result<(), TaskError> {
        let markers = access::takeover_directory(&self.directory);
        let owners = self.bucket.list_all(&markers).await?;
        if let Some(owner) = owners.iter().find(|owner| owner.name != own_directory) {
            return Err(TaskError::Other(format!(
                "cluster {0} has taken over these objects. If it has served clients, restore from \
                 it instead. Otherwise shut it down for good, delete {1}/{0}, and try again",
                owner.name,
                self.bucket.url(&markers)
            )));
        }
        if !request.takes_over || !owners.is_empty() {
            return Ok(());
        }
        if self.bucket.url("") != storage.bucket.url("") {
            return Err(TaskError::other(
                "a takeover needs the same millrace.remote.storage.url as the old cluster",
            ));
        }
        let silent_s = seconds_since_use(&self.bucket, &self.directory).await?;
        let required_s = (MAX_CHECK_INTERVAL * MISSED_CHECKS_BEFORE_TAKEOVER).as_secs() as i64;
        if let Some(silent_s) = silent_s.filter(|seconds| *seconds < required_s) {
            return Err(TaskError::Other(format!(
                "the old cluster used the bucket {silent_s} s ago; a takeover needs it to have \
                 been gone for {required_s} s"
            )));
        }
        Ok(())
    }

    /// Leaves the marker that stops the old cluster's uploads and deletions, should it come back.
    pub async fn take_over(
        &self,
        storage: &RemoteStorage,
        own_directory: &str,
    ) -> Result<(), TaskError> {
        let markers = access::takeover_directory(&self.directory);
        let key = format!("{markers}/{own_directory}");
        storage
            .bucket
            .put(&key, Bytes::from_static(b"taken"))
            .await?;
        // Of two takeovers at the same time, at least one sees the other's marker.
        let request = RestoreRequest::default();
        self.check_takeover(storage, &request, own_directory).await
    }
}

/// Returns the age of the newest heartbeat object in a cluster's directory. Each running broker
/// rewrites its heartbeat whenever it checks its access to the bucket.
async fn seconds_since_use(bucket: &Bucket, directory: &str) -> Result<Option<i64>, StoreError> {
    let heartbeats = access::heartbeats_directory(directory);
    let heartbeats = bucket.list_all(&heartbeats).await?;
    let newest_ms = heartbeats.iter().map(|object| object.modified_ms).max();
    Ok(newest_ms.map(|ms| now_ms().saturating_sub(ms).max(0) / 1_000))
}
