//! The copier's probes and metrics, which `docs/reference/mirror-metrics.md` lists.

use anyhow::{Context as _, Result};
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use millrace_http::HttpServer;
use millrace_mirror::{Monitor, Progress, State as MirrorState};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

type GaugeByTopic = Family<Vec<(&'static str, String)>, Gauge>;

/// Serves requests until the result is dropped.
pub async fn serve(address: &str, monitor: Monitor) -> Result<HttpServer> {
    let listener = millrace_process::net::listen(address).await;
    let listener = listener.with_context(|| format!("cannot listen on {address}"))?;
    let router = Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(monitor);
    Ok(HttpServer::spawn("probes", listener, router)?)
}

async fn readyz(State(monitor): State<Monitor>) -> (StatusCode, &'static str) {
    if monitor.snapshot().is_ready {
        return (StatusCode::OK, "ready\n");
    }
    let reason = "the source or the target has not responded yet\n";
    (StatusCode::SERVICE_UNAVAILABLE, reason)
}

async fn metrics(State(monitor): State<Monitor>) -> Response {
    let mut page = String::new();
    match prometheus_client::encoding::text::encode(&mut page, &gather(&monitor.snapshot())) {
        Ok(()) => ([(header::CONTENT_TYPE, OPEN_METRICS)], page).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

fn gather(progress: &Progress) -> Registry {
    let mut registry = Registry::with_prefix("millrace_copier");
    for (name, help, value) in [
        ("copied_bytes", "Bytes copied", progress.copied_bytes),
        ("copied_records", "Records copied", progress.copied_records),
        ("errors", "Failed operations", progress.errors),
    ] {
        registry.register(name, help, ConstCounter::new(value));
    }

    let lags = GaugeByTopic::default();
    let stops = GaugeByTopic::default();
    for topic in &progress.topics {
        let labels = vec![("topic", topic.name.clone())];
        if let Some(lag) = topic.lag() {
            lags.get_or_create(&labels).set(lag as i64);
        }
        let stopped = topic
            .partitions
            .iter()
            .filter(|partition| partition.state == MirrorState::Stopped);
        stops.get_or_create(&labels).set(stopped.count() as i64);
    }
    registry.register("lag_offsets", "Offsets that remain to be copied", lags);
    registry.register("stopped_partitions", "Partitions that have stopped", stops);
    registry
}
