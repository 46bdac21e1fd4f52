//! `POST /strays` on the control port, which serves `millrace strays`.
//!
//! The port has no authentication, and these requests can delete records. The command therefore
//! writes its request to a file in the first log directory, and sends only that file's ID. This
//! proves that the caller could delete the records anyway, and that it reached the right broker.

use super::Admin;
use super::control::audited;
use axum::extract::State;
use axum::http::StatusCode;
use millrace_api::Broker;
use millrace_common::ports::GroupId;
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use uuid::Uuid;

/// How long the broker works on one request.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(25);

#[derive(Debug, Serialize, Deserialize)]
pub enum StrayRequest {
    List,
    Adopt {
        group: u64,
        name: Option<String>,
        is_forced: bool,
    },
    Delete {
        group: u64,
    },
}

/// Returns the path of the request `id` in the first log directory.
pub fn request_path(directory: &Path, id: Uuid) -> PathBuf {
    directory.join(format!("strays-{id}.json"))
}

pub(super) async fn handle(State(admin): State<Arc<Admin>>, id: String) -> (StatusCode, String) {
    let Some(broker) = admin.broker() else {
        let reason = "the broker is not serving yet";
        return (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned());
    };
    let work = async move { tokio::time::timeout(REQUEST_TIMEOUT, execute(broker, id)).await };
    match admin.runtime.spawn(work).await {
        Ok(Ok(Ok(response))) => (StatusCode::OK, response),
        Ok(Ok(Err(error))) => (StatusCode::BAD_REQUEST, error.to_string()),
        Ok(Err(_)) | Err(_) => {
            let reason = "the request did not finish in time, but may still take effect";
            (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned())
        }
    }
}

async fn execute(broker: Arc<Broker>, id: String) -> Result<String, Box<dyn Error + Send + Sync>> {
    let id = Uuid::parse_str(&id).map_err(|_| "invalid request ID: use `millrace strays`")?;
    let path = request_path(&broker.static_config.log_dirs[0], id);
    let bytes = spawn_blocking(move || std::fs::read(path)).await?;
    let bytes = bytes.map_err(|error| {
        format!(
            "broker {} cannot read the request from its first log directory: {error}; check that \
             millrace.control.listener and log.dirs belong to the same broker",
            broker.id()
        )
    })?;
    let request: StrayRequest = serde_json::from_slice(&bytes)?;
    let replicas = broker.replicas.clone();
    let change = format!("stray replica: {request:?}");
    match request {
        StrayRequest::List => {
            let strays = spawn_blocking(move || replicas.strays()).await?;
            return Ok(serde_json::to_string(&strays)?);
        }
        StrayRequest::Adopt {
            group,
            name,
            is_forced,
        } => {
            let adoption = replicas.adopt_stray(GroupId(group), name, is_forced);
            audited("/strays", change, adoption).await?
        }
        StrayRequest::Delete { group } => {
            audited("/strays", change, replicas.delete_stray(GroupId(group))).await?
        }
    }
    Ok(String::new())
}
