//! The restore points in the bucket. Their directory is the only list of them, so it survives the
//! loss of the cluster, and a rewind of its metadata.

use crate::bucket::Bucket;
use crate::error::TaskError;
use crate::{FailureReason, RemoteStorage, StoreError, blocking};
use bytes::Bytes;
use millrace_metadata::backup::MAX_FILE_BYTES;
use millrace_tiered::{PartitionBackup, PointName, RestorePoint};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use uuid::Uuid;

pub(super) fn points_directory(cluster_directory: &str) -> String {
    format!("{cluster_directory}/points")
}

pub(crate) fn point_key(cluster_directory: &str, name: PointName) -> String {
    format!("{}/{name}", points_directory(cluster_directory))
}

/// Returns the names of a cluster's points, oldest first.
pub(crate) async fn list(
    bucket: &Bucket,
    cluster_directory: &str,
) -> Result<Vec<PointName>, StoreError> {
    let directory = points_directory(cluster_directory);
    let objects = bucket.list_all(&directory).await?;

    let mut names: Vec<_> = objects
        .iter()
        .filter_map(|object| PointName::parse(&object.name))
        .collect();
    names.sort_unstable();
    Ok(names)
}

pub(crate) async fn read(
    bucket: &Bucket,
    cluster_directory: &str,
    name: PointName,
) -> Result<RestorePoint, TaskError> {
    let key = point_key(cluster_directory, name);
    let bytes = bucket.get(&key, None, MAX_FILE_BYTES).await?;
    let decoded = blocking(move || RestorePoint::from_bytes(bytes)).await?;
    Ok(decoded.map_err(|error| StoreError::corrupt(bucket.url(&key), error))?)
}

/// The names of the oldest and the newest point in the bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeptNames {
    oldest: Option<PointName>,
    newest: Option<PointName>,
}

impl KeptNames {
    pub fn of(names: &[PointName]) -> KeptNames {
        KeptNames {
            oldest: names.first().copied(),
            newest: names.last().copied(),
        }
    }
}

/// The two points that the partitions' leaders need, without their metadata. A point is `None` if
/// it does not exist or is damaged.
#[derive(Default)]
pub(crate) struct KeptPoints {
    /// The oldest point says which objects may be deleted.
    pub oldest: Option<Arc<RestorePoint>>,
    /// The newest point says where each chain continues.
    pub newest: Option<Arc<RestorePoint>>,
}

impl KeptPoints {
    pub fn oldest_backup(&self, topic_id: Uuid, index: u32) -> Option<&PartitionBackup> {
        self.oldest.as_ref()?.partition(topic_id, index)
    }

    pub fn newest_backup(&self, topic_id: Uuid, index: u32) -> Option<&PartitionBackup> {
        self.newest.as_ref()?.partition(topic_id, index)
    }

    fn find(&self, name: PointName) -> Option<Arc<RestorePoint>> {
        let mut points = self.oldest.iter().chain(&self.newest);
        points.find(|point| point.time_ms == name.time_ms).cloned()
    }
}

impl RemoteStorage {
    /// Makes these the node's kept points. It downloads only those that it does not have yet.
    pub(super) async fn load_kept_points(
        &self,
        names: KeptNames,
    ) -> Result<Arc<KeptPoints>, TaskError> {
        let newest = self.load_point(names.newest).await?;
        let oldest = if names.oldest == names.newest {
            newest.clone()
        } else {
            self.load_point(names.oldest).await?
        };

        let kept = Arc::new(KeptPoints { oldest, newest });
        *self.points.kept.lock() = Some(kept.clone());
        Ok(kept)
    }

    async fn load_point(
        &self,
        name: Option<PointName>,
    ) -> Result<Option<Arc<RestorePoint>>, TaskError> {
        let Some(name) = name else {
            return Ok(None);
        };
        if let Some(point) = self.points.kept().and_then(|kept| kept.find(name)) {
            return Ok(Some(point));
        }

        // Without the oldest point nothing is deleted, and without the newest the chains start over.
        let directory = self.cluster_directory().await?;
        match read(&self.bucket, &directory, name).await {
            Ok(point) => Ok(Some(Arc::new(RestorePoint {
                metadata: Bytes::new(),
                ..point
            }))),
            Err(TaskError::Store(error)) if error.reason == FailureReason::Corrupt => {
                self.report("cannot read a restore point", &error.into());
                Ok(None)
            }
            // A deposed controller has deleted the point since the listing. The next attempt lists
            // the points again.
            Err(TaskError::Store(error)) if error.reason == FailureReason::Missing => {
                Err(TaskError::Interrupted)
            }
            Err(error) => Err(error),
        }
    }
}
