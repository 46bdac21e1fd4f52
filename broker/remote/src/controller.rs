//! The active controller's work in the bucket: it backs up the metadata, and deletes the objects of
//! deleted topics. Both act only on committed metadata, so a deposed controller can do no harm.

use crate::bucket::Bucket;
use crate::error::TaskError;
use crate::{RemoteStorage, StoreError, blocking, stats};
use futures_util::TryStreamExt as _;
use millrace_common::ports::{EntryId, Index, Term};
use millrace_metadata::MetadataImage;
use millrace_metadata::backup::{Backup, BackupHeader};
use millrace_metadata::remote::{DeletedRemoteTopic, RemoteChange};
use millrace_process::clock::{self, now_ms};
use millrace_raft::RaftRole;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The longest time before a new active controller takes up this work.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Older backups are kept in case the newest is damaged, or is being read by a restore.
const KEPT_BACKUPS: usize = 3;

/// The most deleted topics of one tenant whose objects stay for the restore points that have them.
/// Each takes an entry in the metadata.
const MAX_DELETED_FOR_POINTS: usize = 10_000;

fn backups_directory(cluster_directory: &str) -> String {
    format!("{cluster_directory}/metadata")
}

fn backup_name(index: Index) -> String {
    format!("{index:020}")
}

pub(crate) fn backup_key(cluster_directory: &str, index: Index) -> String {
    let directory = backups_directory(cluster_directory);
    format!("{directory}/{}", backup_name(index))
}

/// Returns the log indexes of a cluster's backups, newest first.
pub(crate) async fn list_backups(
    bucket: &Bucket,
    cluster_directory: &str,
) -> Result<Vec<Index>, StoreError> {
    let listed = bucket
        .list_all(&backups_directory(cluster_directory))
        .await?;
    let mut indexes = Vec::from_iter(listed.iter().flat_map(|it| it.name.parse().map(Index)));
    indexes.sort_unstable_by(|a, b| b.cmp(a));
    Ok(indexes)
}

impl RemoteStorage {
    /// Returns the raft term if this node is the active controller.
    pub(crate) async fn controller_term(&self) -> Option<Term> {
        let status = self.metadata.status().await?;
        (status.role == RaftRole::Leader).then_some(status.term)
    }

    /// Waits briefly, and returns the term if this node is the active controller and may write.
    async fn next_turn(&self) -> Option<Term> {
        tokio::time::sleep(POLL_INTERVAL.min(self.task_interval())).await;
        let owns_directory = self.access.lock().owns_directory;
        self.controller_term().await.filter(|_| owns_directory)
    }

    pub(crate) async fn back_up_metadata(self: Arc<Self>) {
        // The version of the last backup, and its time.
        let mut last: Option<(Index, Instant)> = None;
        loop {
            let Some(term) = self.next_turn().await else {
                (last, self.access.lock().backup_problem) = (None, None);
                continue;
            };
            let image = self.metadata.image();
            // Without `can_upload`, the last backup may have been deleted from the bucket.
            let has_backup = self.access.lock().can_upload;
            if last.is_some_and(|(version, at)| {
                version == image.version && has_backup || at.elapsed() < self.task_interval()
            }) {
                continue;
            }
            let result = self.upload_backup(image.clone(), term).await;
            if result.is_ok() {
                last = Some((image.version, Instant::now()));
            }
            let problem = result
                .err()
                .and_then(|it| self.report("cannot back up the metadata", &it));
            self.access.lock().backup_problem = problem;
        }
    }

    /// Fails if topics have uploaded, but the bucket has neither their objects nor a backup. The
    /// URL or the endpoint then leads to another store. A backup there would let the brokers
    /// upload, and split the topics' records between two stores.
    async fn check_is_same_store(&self, image: &MetadataImage) -> Result<(), TaskError> {
        let bucket = &self.bucket;
        let directory = &image.remote.directory;
        if !list_backups(bucket, directory).await?.is_empty() {
            return Ok(());
        }
        let mut result = Ok(());
        let topics = image.topics.stored();
        for topic in topics.filter(|topic| topic.is_tiered() && topic.restore().is_none()) {
            let Some(topic_directory) = topic.objects_directory() else {
                continue;
            };
            if bucket.list(topic_directory).try_next().await?.is_some() {
                return Ok(());
            }

            let other_remedy = if topic.is_kept() {
                ", or remove that deleted topic with `millracectl topic delete --purge`"
            } else {
                ""
            };
            result = Err(TaskError::Other(format!(
                "{} has none of the objects of topic {}; revert any change of the URL, the \
                 endpoint or the account{other_remedy}",
                bucket.url(directory),
                topic.name
            )));
        }
        result
    }

    pub(crate) async fn encode_metadata(
        &self,
        image: Arc<MetadataImage>,
        term: Term,
    ) -> Result<Vec<u8>, TaskError> {
        let cluster_id = self.cluster_id.clone();
        let last_entry = EntryId {
            term,
            index: image.version,
        };
        let now_s = now_ms().unsigned_abs() / 1_000;
        let header = BackupHeader::new(cluster_id, self.config.node_id, last_entry, now_s);

        let encoded = blocking(move || Backup::of(&image, header).encode()).await?;
        encoded.map_err(TaskError::Other)
    }

    async fn upload_backup(&self, image: Arc<MetadataImage>, term: Term) -> Result<(), TaskError> {
        self.check_is_same_store(&image).await?;
        let directory = image.remote.directory.clone();
        let index = image.version;
        let rewound_at = image.last_rewind.index;
        let bytes = self.encode_metadata(image, term).await?;
        let key = backup_key(&directory, index);
        self.bucket.put(&key, bytes.into()).await?;
        // The backups from before a rewind may describe topics that this metadata does not know.
        let mut obsolete = list_backups(&self.bucket, &directory).await?;
        obsolete.retain(|other| (rewound_at..=index).contains(other));
        let names = Vec::from_iter(obsolete.into_iter().skip(KEPT_BACKUPS).map(backup_name));
        self.bucket
            .delete(&backups_directory(&directory), names)
            .await?;
        Ok(())
    }

    pub(crate) async fn purge_deleted_topics(self: Arc<Self>) {
        // When this node first saw each deletion. A node that has restarted only waits longer.
        let mut seen_at: HashMap<String, Instant> = HashMap::new();
        loop {
            // In another store, a purge would succeed without deleting anything.
            let is_active = self.next_turn().await.is_some() && self.access.lock().can_upload;
            let image = self.metadata.image();
            let deleted = image.remote.deleted_topics.iter();
            seen_at = HashMap::from_iter(deleted.map(|topic| {
                let seen_at = seen_at.get(&topic.directory).copied();
                (
                    topic.directory.clone(),
                    seen_at.unwrap_or_else(Instant::now),
                )
            }));
            let mut problem = None;
            let mut count_by_tenant: HashMap<&str, usize> = HashMap::new();
            for topic in image.remote.deleted_topics.iter().rev() {
                let count = count_by_tenant.entry(&topic.tenant).or_default();
                *count += 1;
                let is_kept_for_point =
                    *count <= MAX_DELETED_FOR_POINTS && self.may_be_in_point(topic);

                if is_active
                    && (topic.is_purged || !is_kept_for_point)
                    && self.is_purge_due(topic, seen_at[&topic.directory])
                    && let Err(error) = self.purge(&topic.directory).await
                {
                    problem = self.report("cannot delete a deleted topic's objects", &error);
                }
            }
            self.access.lock().purge_problem = problem;
        }
    }

    /// Returns true unless all restore points are known to be from after the topic's deletion.
    fn may_be_in_point(&self, topic: &DeletedRemoteTopic) -> bool {
        let kept = self.points.kept();
        let oldest = kept.as_ref().and_then(|kept| kept.oldest.as_ref());
        oldest.is_none_or(|point| point.metadata_version <= topic.last_live_version)
    }

    /// The time for which a topic was kept counts toward the delay.
    fn is_purge_due(&self, topic: &DeletedRemoteTopic, seen_at: Instant) -> bool {
        let deleted_at_ms = topic.deleted_at_ms.filter(|_| clock::is_trusted());
        let age_ms = deleted_at_ms.map_or(0, |at_ms| now_ms().saturating_sub(at_ms));
        let age = Duration::from_millis(age_ms.try_into().unwrap_or(0));
        topic.is_purged || age.max(seen_at.elapsed()) >= self.delete_delay()
    }

    async fn purge(&self, directory: &str) -> Result<(), TaskError> {
        let image = self.metadata.image();
        let mut restores = image.topics.stored().filter_map(|topic| topic.restore());
        if restores.any(|restore| restore.source_directory == directory) {
            return Ok(());
        }
        let mut pages = self.bucket.list_tree(directory);
        let mut count = 0;
        while let Some(page) = pages.try_next().await? {
            // A topic that uses the directory again must not lose what it has uploaded since.
            self.metadata.linearizable_read_barrier().await?;
            if !self.metadata.image().remote.is_deleted(directory) {
                return Ok(());
            }
            let deleted = self.bucket.delete_page(directory, page).await?;
            stats::add(&self.stats.deleted_objects, deleted);
            count += deleted;
        }
        let url = self.bucket.url(directory);
        tracing::info!(
            url,
            count,
            "tiered storage: deleted a deleted topic's objects"
        );
        self.change_metadata(RemoteChange::Purged(directory.to_owned()))
            .await
    }
}
