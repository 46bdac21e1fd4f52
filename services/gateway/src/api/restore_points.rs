//! Describes the restore points, the consistent backups in the cluster's bucket.

use crate::auth::Caller;
use crate::error::Result;
use crate::http::Routes;
use axum::Json;
use millrace_admin::restore_points::describe_problem;
use millrace_process::clock::now_ms;
use schemars::JsonSchema;
use serde::Serialize;

pub fn add_routes(routes: &mut Routes) {
    routes.get(
        "/restore-points",
        describe,
        "Say how far back the cluster can be restored",
    );
}

#[derive(Default, Serialize, JsonSchema)]
struct RestorePointSummary {
    /// False if the cluster has no bucket, and with Apache Kafka.
    is_enabled: bool,
    /// The number of points. Null if the bucket cannot be listed.
    points: Option<usize>,
    oldest_ms: Option<i64>,
    /// The time and the age of the newest point that lacks nothing.
    newest_complete_ms: Option<i64>,
    newest_complete_age_ms: Option<i64>,
    /// The topics that the newest point has and lacks, and the size of its objects.
    included_topics: u32,
    excluded_topics: u32,
    size_bytes: u64,
    /// Why the newest point is old or incomplete, if it is.
    problem: Option<String>,
}

async fn describe(caller: Caller) -> Result<Json<RestorePointSummary>> {
    let Some(described) = caller.kafka().describe_restore_points().await? else {
        return Ok(Json(RestorePointSummary::default()));
    };

    let points = described.points.as_deref();
    let newest_complete_ms = described.newest_complete().map(|point| point.time_ms);
    Ok(Json(RestorePointSummary {
        is_enabled: true,
        points: points.map(<[_]>::len),
        oldest_ms: points.and_then(<[_]>::first).map(|point| point.time_ms),
        newest_complete_ms,
        newest_complete_age_ms: newest_complete_ms.map(|time_ms| (now_ms() - time_ms).max(0)),
        included_topics: described.included_topics,
        excluded_topics: described.excluded_topics,
        size_bytes: described.size_bytes,
        problem: describe_problem(&described),
    }))
}
