//! The read-only monitoring endpoints.

use super::{Admin, Liveness, Readiness, cluster_health, restart_impact};
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use millrace_process::log_limiter::LogLimiter;
use std::sync::{Arc, LazyLock};

const OPEN_METRICS_CONTENT_TYPE: &str =
    "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub fn router(admin: Arc<Admin>) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/version", get(version))
        .route("/cluster-health", get(cluster_health::handle))
        .route("/restart-impact", get(restart_impact::handle))
        .fallback(async || {
            let pages = "not found; the endpoints are /metrics, /healthz, /readyz, /version, \
                 /cluster-health and /restart-impact\n";
            (StatusCode::NOT_FOUND, pages)
        })
        .with_state(admin)
}

async fn healthz(State(admin): State<Arc<Admin>>) -> (StatusCode, String) {
    static LOG_LIMITER: LazyLock<LogLimiter> = LazyLock::new(LogLimiter::default);
    let Some(Err(reason)) = admin.liveness.get().map(Liveness::check) else {
        return (StatusCode::OK, "ok\n".to_owned());
    };
    if let Some(more) = LOG_LIMITER.try_acquire() {
        tracing::error!(reason, more, "liveness probe failed");
    }
    (StatusCode::SERVICE_UNAVAILABLE, reason + "\n")
}

pub(super) async fn readyz(State(admin): State<Arc<Admin>>) -> (StatusCode, String) {
    match admin.readiness() {
        Readiness::Serving => (StatusCode::OK, "serving\n".to_owned()),
        Readiness::Starting(phase) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("starting: {phase}\n"),
        ),
        Readiness::Stale => (
            StatusCode::SERVICE_UNAVAILABLE,
            "stale: cannot keep up with the active controller\n".to_owned(),
        ),
        Readiness::Stopping => (StatusCode::SERVICE_UNAVAILABLE, "stopping\n".to_owned()),
    }
}

async fn version() -> Response {
    let json = concat!(
        "{\"name\":\"millrace\",\"version\":\"",
        env!("CARGO_PKG_VERSION"),
        "\"}\n"
    );
    ([(header::CONTENT_TYPE, "application/json")], json).into_response()
}

async fn metrics(State(admin): State<Arc<Admin>>) -> Response {
    let permit = admin.scrapes.clone().acquire_owned().await;
    let permit = Arc::new(permit.expect("the semaphore is never closed"));
    let (quorum, remote) = tokio::join!(admin.quorum(), admin.remote_ranges(permit.clone()));
    // Render on a blocking thread. The permit moves with the task, because the work continues even
    // if the client disconnects.
    let page = tokio::task::spawn_blocking(move || {
        let page = admin.render_metrics(quorum.as_ref(), &remote.unwrap_or_default());
        drop(permit);
        page
    });
    match page.await {
        Ok(Ok(page)) => ([(header::CONTENT_TYPE, OPEN_METRICS_CONTENT_TYPE)], page).into_response(),
        Ok(Err(_)) | Err(_) => {
            tracing::error!("failed to encode metrics");
            (
                StatusCode::INTERNAL_SERVER_ERROR,
                "failed to encode metrics\n",
            )
                .into_response()
        }
    }
}
