//! Millrace's requests about restore points, the consistent backups in its bucket.

use crate::Error;
use crate::client::Client;
use crate::wire::ErrorCode;
use crate::wire::messages::{CreateRestorePointRequest, DescribeRestorePointsRequest};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorePoint {
    pub time_ms: i64,
    /// False if the point lacks a partition, or may have parts of transactions.
    pub is_complete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestorePoints {
    /// Oldest first. `None` if the active controller cannot list the bucket.
    pub points: Option<Vec<RestorePoint>>,
    pub window: Duration,
    /// The topics that the newest point has and lacks, and the size of its objects.
    pub included_topics: u32,
    pub excluded_topics: u32,
    pub size_bytes: u64,
    /// Whether several intervals have passed without a complete point.
    pub is_overdue: bool,
    /// Why there is no newer complete point, if there should be one.
    pub problem: Option<String>,
}

impl RestorePoints {
    pub fn newest_complete(&self) -> Option<RestorePoint> {
        let mut points = self.points.iter().flatten();
        points.rfind(|point| point.is_complete).copied()
    }
}

impl Client {
    /// Returns `None` if the cluster has no bucket, or is not a Millrace cluster.
    pub async fn describe_restore_points(&self) -> Result<Option<RestorePoints>, Error> {
        if !self.is_millrace().await? {
            return Ok(None);
        }
        let request = DescribeRestorePointsRequest::default();
        let response = self
            .send_extension("describeRestorePoints", &request, |_| Ok(()))
            .await?;
        if ErrorCode::from(response.error_code) == ErrorCode::InvalidConfig {
            return Ok(None);
        }
        Error::check(response.error_code, response.error_message.as_deref())?;

        let points = response.points.map(|points| {
            let points = points.iter().map(|point| RestorePoint {
                time_ms: point.time_ms,
                is_complete: point.is_complete,
            });
            points.collect()
        });
        Ok(Some(RestorePoints {
            points,
            window: Duration::from_millis(response.window_ms.unsigned_abs()),
            included_topics: response.included_topics.unsigned_abs(),
            excluded_topics: response.excluded_topics.unsigned_abs(),
            size_bytes: response.size_bytes.unsigned_abs(),
            is_overdue: response.is_overdue,
            problem: response.problem.map(|problem| problem.to_string()),
        }))
    }

    /// Takes a point with all records that were acknowledged before this call. It waits for most of
    /// the request timeout. If the point is incomplete, this also returns the reason.
    pub async fn create_restore_point(&self) -> Result<(RestorePoint, Option<String>), Error> {
        let timeout_ms = (self.config().request_timeout * 9 / 10).as_millis();
        let request = CreateRestorePointRequest::default()
            .with_timeout_ms(timeout_ms.try_into().unwrap_or(i32::MAX));

        // An error is not retried, because each request asks for an even newer point.
        let response = self
            .send_extension("createRestorePoint", &request, |_| Ok(()))
            .await?;
        Error::check(response.error_code, response.error_message.as_deref())?;

        let point = RestorePoint {
            time_ms: response.time_ms,
            is_complete: response.is_complete,
        };
        Ok((point, response.problem.map(|problem| problem.to_string())))
    }
}
