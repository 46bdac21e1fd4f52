//! Runs the checks that query every broker, `/restart-impact` and `/cluster-health`, one at a time.

use super::{Admin, Readiness, probes};
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use millrace_api::Broker;
use millrace_cluster::impact::ClusterReport;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;

/// Maximum wait for this broker to catch up with the other brokers' metadata.
pub const METADATA_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

pub const STALE_METADATA: &str = "this broker's metadata is out of date; query another broker";
const CANCELED: &str = "the check was canceled";

/// Responds with the result of `check` as JSON, or with 503 and its error.
pub async fn respond<T, F>(
    admin: Arc<Admin>,
    check: impl FnOnce(Arc<Broker>, Arc<ClusterReport>) -> F + Send + 'static,
) -> Response
where
    T: Serialize + Send + 'static,
    F: Future<Output = Result<T, &'static str>> + Send + 'static,
{
    let (Readiness::Serving | Readiness::Stale, Some(broker)) = (admin.readiness(), admin.broker())
    else {
        return probes::readyz(State(admin)).await.into_response();
    };
    let arrived = tokio::time::Instant::now();
    let permit = admin.cluster_checks.clone().acquire_owned().await;
    // The check visits every partition, which would delay probes on this thread.
    let task = admin.runtime.spawn(async move {
        let _permit = permit;
        let reports = broker
            .replicas
            .cluster()
            .impact()
            .reports_since(arrived)
            .await;
        check(broker, reports).await
    });
    let result = task.await.unwrap_or(Err(CANCELED));
    match result.map(|body| serde_json::to_string(&body)) {
        Ok(Ok(json)) => ([(header::CONTENT_TYPE, "application/json")], json + "\n").into_response(),
        Ok(Err(_)) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

/// Runs `work` on a blocking thread, since there may be many partitions.
pub async fn compute<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, &'static str> {
    tokio::task::spawn_blocking(work).await.or(Err(CANCELED))
}
