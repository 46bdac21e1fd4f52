//! The requests on the control port that can delete records or grant access.
//!
//! The port has no authentication. A command therefore writes its request to a file in the first
//! log directory, and sends only that file's ID. This proves that the caller could change the
//! records anyway, and that it reached the right broker.

use super::Admin;
use axum::http::StatusCode;
use millrace_api::Broker;
use serde::de::DeserializeOwned;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use uuid::Uuid;

/// The body of the response, or the reason why the request failed.
pub(super) type Outcome = Result<String, Box<dyn Error + Send + Sync>>;

/// An endpoint, under the name of the `millrace` command that uses it.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint {
    pub name: &'static str,
    /// How long the broker works on one request.
    pub timeout: Duration,
}

impl Endpoint {
    /// Returns the path of the request `id` in the first log directory.
    pub fn request_path(&self, directory: &Path, id: Uuid) -> PathBuf {
        directory.join(format!("{}-{id}.json", self.name))
    }

    /// Reads the request `id`, and executes it on the broker's runtime.
    pub(super) async fn handle<R: DeserializeOwned + Send, F: Future<Output = Outcome> + Send>(
        self,
        admin: &Admin,
        id: String,
        execute: impl FnOnce(Arc<Broker>, R) -> F + Send + 'static,
    ) -> (StatusCode, String) {
        let Some(broker) = admin.broker() else {
            let reason = "the broker is not serving yet";
            return (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned());
        };
        let work = async move {
            let request = serde_json::from_slice(&self.read(&broker, &id).await?)?;
            execute(broker, request).await
        };
        let work = async move { tokio::time::timeout(self.timeout, work).await };
        match admin.runtime.spawn(work).await {
            Ok(Ok(Ok(response))) => (StatusCode::OK, response),
            Ok(Ok(Err(error))) => (StatusCode::BAD_REQUEST, error.to_string()),
            Ok(Err(_)) | Err(_) => {
                let reason = "the request did not finish in time, but may still take effect";
                (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned())
            }
        }
    }

    async fn read(&self, broker: &Broker, id: &str) -> Result<Vec<u8>, String> {
        let id = Uuid::parse_str(id)
            .map_err(|_| format!("invalid request ID: use `millrace {}`", self.name))?;
        let path = self.request_path(&broker.static_config.log_dirs[0], id);
        let bytes = spawn_blocking(move || std::fs::read(path)).await;
        bytes.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
            format!(
                "broker {} cannot read the request from its first log directory: {error}; check \
                 that millrace.control.listener and log.dirs belong to the same broker",
                broker.id()
            )
        })
    }
}
