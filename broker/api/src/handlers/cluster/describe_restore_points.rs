//! DescribeRestorePoints (a Millrace extension): lists the restore points in the bucket, and says
//! why the newest one is old or incomplete.

use crate::{Reply, RequestContext, code, text};
use millrace_remote::{PointList, RemoteStorage};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_restore_points_response::RestorePoint;
use millrace_wire::messages::{DescribeRestorePointsRequest, DescribeRestorePointsResponse};
use std::sync::Arc;

pub async fn handle(
    ctx: &RequestContext,
    _request: DescribeRestorePointsRequest,
) -> Reply<DescribeRestorePointsResponse> {
    let response = list(ctx).await.map(describe).unwrap_or_else(|error| {
        DescribeRestorePointsResponse::default()
            .with_error_code(code(error.code))
            .with_error_message(Some(text(error.message)))
    });
    Reply::Response(response)
}

pub(super) fn remote_storage(ctx: &RequestContext) -> Result<&Arc<RemoteStorage>, ApiError> {
    let reason = "The cluster has no bucket for restore points. Set \
                  remote.log.storage.system.enable and millrace.remote.storage.url.";
    let storage = ctx.broker.remote_storage.as_ref();
    storage.ok_or_else(|| ApiError::new(ErrorCode::InvalidConfig, reason))
}

async fn list(ctx: &RequestContext) -> Result<PointList, ApiError> {
    let listed = remote_storage(ctx)?.list_restore_points().await;
    listed.map_err(|reason| ApiError::new(ErrorCode::RequestTimedOut, reason))
}

fn describe(list: PointList) -> DescribeRestorePointsResponse {
    let mut response = DescribeRestorePointsResponse::default();
    response.window_ms = list.window_ms.try_into().unwrap_or(i64::MAX);
    response.included_topics = list.included_topics.try_into().unwrap_or(i32::MAX);
    response.excluded_topics = list.excluded_topics.try_into().unwrap_or(i32::MAX);
    response.size_bytes = list.bytes.try_into().unwrap_or(i64::MAX);
    response.is_overdue = list.health.is_overdue;
    response.problem = list.health.problem.map(text);

    response.points = list.points.map(|names| {
        let points = names.into_iter().map(|name| {
            RestorePoint::default()
                .with_time_ms(name.time_ms)
                .with_is_complete(name.is_complete)
        });
        points.collect()
    });
    response
}
