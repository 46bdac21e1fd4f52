//! CreateRestorePoint (a Millrace extension): takes a restore point now, and waits until it is in
//! the bucket.

use super::describe_restore_points::remote_storage;
use crate::{Reply, RequestContext, code, text};
use millrace_remote::PointList;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{CreateRestorePointRequest, CreateRestorePointResponse};
use std::time::Duration;
use tokio::time::Instant;

/// The request keeps a handler of the active controller busy, so its timeout is limited.
const MAX_TIMEOUT: Duration = Duration::from_hours(1);

pub async fn handle(
    ctx: &RequestContext,
    request: CreateRestorePointRequest,
) -> Reply<CreateRestorePointResponse> {
    let mut response = CreateRestorePointResponse::default();
    match create(ctx, ctx.deadline(request.timeout_ms)).await {
        Ok(PointList { health, .. }) => {
            response.time_ms = health.newest_ms.unwrap_or(-1);
            response.is_complete = health.newest_complete_ms == health.newest_ms;
            response.problem = health.problem.map(text);
        }
        Err(error) => {
            response.error_code = code(error.code);
            response.error_message = Some(text(error.message));
        }
    }
    Reply::Response(response)
}

async fn create(ctx: &RequestContext, deadline: Instant) -> Result<PointList, ApiError> {
    let timeout = deadline.saturating_duration_since(Instant::now());
    let created = remote_storage(ctx)?.create_restore_point(timeout.min(MAX_TIMEOUT));
    created
        .await
        .map_err(|reason| ApiError::new(ErrorCode::RequestTimedOut, reason))
}
