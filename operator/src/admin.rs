//! The read-only HTTP server for metrics scrapes and kubelet probes.

use crate::metrics::Metrics;
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use millrace_http::HttpServer;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Mutex;

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

#[derive(Clone, Debug, Default)]
pub struct AdminServer {
    pub metrics: Arc<Metrics>,
    is_ready: Arc<AtomicBool>,
    /// Allows one scrape at a time.
    scraping: Arc<Mutex<()>>,
}

impl AdminServer {
    /// Marks the operator ready. Called once it has reached the API server, whether it is the
    /// leader or a standby.
    pub fn set_ready(&self) {
        self.is_ready.store(true, Ordering::Release);
    }

    /// Serves requests until the result is dropped.
    pub async fn serve(self, address: SocketAddr) -> io::Result<HttpServer> {
        let listener = millrace_process::net::listen(&address.to_string()).await?;
        tracing::info!(address = %listener.local_addr()?, "listening for probes and scrapes");
        HttpServer::spawn("probes", listener, self.router())
    }

    fn router(self) -> Router {
        Router::new()
            .route("/metrics", get(metrics))
            .route("/livez", get(async || "ok\n"))
            .route("/readyz", get(readyz))
            .fallback(async || {
                let pages = "not found; available paths: /metrics, /livez, /readyz\n";
                (StatusCode::NOT_FOUND, pages)
            })
            .with_state(self)
    }
}

async fn readyz(State(admin): State<AdminServer>) -> (StatusCode, &'static str) {
    if admin.is_ready.load(Ordering::Acquire) {
        (StatusCode::OK, "ready\n")
    } else {
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "the API server has not responded yet\n",
        )
    }
}

async fn metrics(State(admin): State<AdminServer>) -> Response {
    let guard = admin.scraping.clone().lock_owned().await;
    // Render on a blocking thread, so that scrapes do not delay probes.
    let page = tokio::task::spawn_blocking(move || {
        let _guard = guard;
        admin.metrics.render()
    });
    match page.await {
        Ok(Ok(page)) => ([(header::CONTENT_TYPE, OPEN_METRICS)], page).into_response(),
        Ok(Err(_)) | Err(_) => {
            let message = "cannot encode metrics\n";
            (StatusCode::INTERNAL_SERVER_ERROR, message).into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;
    use clap::{Args as _, FromArgMatches as _};
    use tokio::net::TcpListener;
    use tokio::net::TcpStream;

    #[tokio::test]
    async fn default_listener_accepts_ipv4_and_ipv6() -> anyhow::Result<()> {
        let command = Settings::augment_args(clap::Command::new("operator"));
        let settings = Settings::from_arg_matches(&command.get_matches_from(["operator"]))?;
        let any_port = (settings.admin_listener.ip(), 0);
        let address = TcpListener::bind(any_port).await?.local_addr()?;
        let _server = AdminServer::default().serve(address).await?;
        for host in ["127.0.0.1", "::1"] {
            TcpStream::connect((host, address.port())).await?;
        }
        Ok(())
    }
}
