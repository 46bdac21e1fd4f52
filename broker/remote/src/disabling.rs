//! Ends tiered storage for the partitions that this broker leads, once their topic has
//! `remote.storage.enable=false` and `remote.log.delete.on.disable=true`.
//!
//! The leader commits a manifest without objects, which moves the log start to the local start. A
//! sweep deletes the objects afterwards. The commit needs no store, so it is no part of the
//! partition's pass, which may be waiting for one, and a broker without a bucket performs it too.

use crate::error::TaskError;
use crate::leader::current_manifest;
use crate::{HOUSEKEEPING_INTERVAL, RemoteStorage};
use futures_util::{StreamExt as _, stream};
use millrace_cluster::reconcile::{HostedTopic, Replicas};
use millrace_common::ids::Offset;
use millrace_metadata::remote::RemoteChange;
use millrace_metadata::{MetadataCommand, MetadataHandle, Topic};
use millrace_partition::TieredCommand;
use millrace_replica::PartitionHandle;
use std::sync::Arc;
use std::time::Duration;

/// How many partitions are disabled at once.
const CONCURRENT_COMMITS: usize = 256;

/// The longest time for which a partition that cannot commit delays the next round.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

/// A partition that this broker leads, and whose manifest lists records.
struct TieredPartition {
    topic: Arc<Topic>,
    index: u32,
    handle: PartitionHandle,
}

impl RemoteStorage {
    pub(crate) async fn run_disabling(self: Arc<Self>) {
        loop {
            let disabled = disable_partitions(&self.metadata, &self.replicas).await;
            if !disabled.is_empty() {
                self.leaders.scan_request.notify_one();
            }
            tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
        }
    }
}

/// Disables partitions on a broker that has no bucket, and reports those that need one.
pub(crate) async fn run_without_bucket(metadata: MetadataHandle, replicas: Replicas) {
    warn_about_unverified_deletion(&metadata);

    let mut undeleted = None;
    let mut reported = None;
    loop {
        // A cluster that has never used a bucket does not pay for the scans.
        let mut images = metadata.watch();
        let has_used_bucket = images.wait_for(|image| !image.remote.directory.is_empty());
        if has_used_bucket.await.is_err() {
            return;
        }

        if let Some(partition) = disable_partitions(&metadata, &replicas).await.first() {
            undeleted = Some(partition.problem("its objects cannot be deleted"));
        }

        let hosted = replicas.hosted();
        let unreadable = hosted
            .topics
            .values()
            .find_map(|topic| tiered_partitions(topic).next())
            .map(|partition| {
                partition.problem("its records in the bucket cannot be read or expire")
            });
        let problem = unreadable.or_else(|| undeleted.clone());
        if problem != reported {
            if let Some(problem) = &problem {
                tracing::warn!("tiered storage: {problem}");
            }
            let status = problem.clone().map(Err);
            replicas
                .cluster()
                .impact()
                .set_remote_storage_status(status);
            reported = problem;
        }
        tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
    }
}

/// Warns that the bucket's settings may have been removed between a commit and its sweep.
fn warn_about_unverified_deletion(metadata: &MetadataHandle) {
    let image = metadata.image();
    let disabled = image
        .topics
        .values()
        .filter(|topic| topic.is_tiering_disabled_with_deletion())
        .find_map(|topic| Some((&topic.name, &topic.remote.as_ref()?.directory)));
    if let Some((name, directory)) = disabled {
        tracing::warn!(
            "tiered storage: objects of topic {name} may remain, because this broker has no \
             bucket; check that {directory} is empty, and then remove the topic's \
             remote.log.delete.on.disable"
        );
    }
}

fn tiered_partitions(topic: &HostedTopic) -> impl Iterator<Item = TieredPartition> {
    (0..).zip(&topic.partitions).filter_map(|(index, handle)| {
        let handle = handle.as_ref()?;
        let positions = handle.positions();
        let is_led = positions.is_serving_leader() && !handle.is_offline();
        (is_led && positions.tiered_end > Offset(0)).then(|| TieredPartition {
            topic: topic.topic.clone(),
            index,
            handle: handle.clone(),
        })
    })
}

/// Runs one round, and returns the partitions that it has disabled. The next round retries the
/// others.
async fn disable_partitions(
    metadata: &MetadataHandle,
    replicas: &Replicas,
) -> Vec<TieredPartition> {
    let mut partitions: Vec<_> = replicas
        .hosted()
        .stored()
        .filter(|hosted| hosted.topic.is_tiering_disabled_with_deletion())
        .flat_map(|hosted| tiered_partitions(hosted))
        .collect();

    // A broker with outdated metadata must not act on a setting that has been reverted.
    if partitions.is_empty() || metadata.linearizable_read_barrier().await.is_err() {
        return Vec::new();
    }

    stream::iter(&partitions)
        .for_each_concurrent(CONCURRENT_COMMITS, |partition| async move {
            let result = tokio::time::timeout(COMMIT_TIMEOUT, partition.disable(metadata)).await;
            let group = partition.handle.group();
            tracing::debug!(%group, ?result, "tiered storage: disabling");
        })
        .await;
    partitions.retain(|partition| partition.handle.positions().tiered_end == Offset(0));
    partitions
}

impl TieredPartition {
    async fn disable(&self, metadata: &MetadataHandle) -> Result<(), TaskError> {
        // The sweep needs the topic's directory, which restored metadata may lack.
        if self.topic.remote.is_none() {
            let change = RemoteChange::TopicDirectory(self.topic.id.as_bytes().to_vec());
            metadata
                .submit(MetadataCommand::ChangeRemote(change))
                .await?;
        }

        let image = metadata.image();
        let topic = image.stored_topic(&self.topic.id);
        if topic.is_some_and(|topic| topic.is_tiering_disabled_with_deletion()) {
            let term = self.handle.positions().term;
            let manifest = current_manifest(&image, &self.topic, self.index, &self.handle);
            let command = TieredCommand::SetManifest(manifest.cleared(term).into());
            self.handle.submit_tiered(command).await?;
        }
        Ok(())
    }

    fn problem(&self, consequence: &str) -> String {
        format!(
            "partition {}-{}: {consequence}, because this broker has no bucket; set \
             remote.log.storage.system.enable=true and millrace.remote.storage.url",
            self.topic.name, self.index
        )
    }
}
