//! `POST /strays` on the control port, which serves `millrace strays`.

use super::Admin;
use super::control::audited;
use super::request_file::{Endpoint, Outcome};
use axum::extract::State;
use axum::http::StatusCode;
use millrace_api::Broker;
use millrace_common::ports::RaftGroupId;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;

pub const ENDPOINT: Endpoint = Endpoint {
    name: "strays",
    timeout: Duration::from_secs(25),
};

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

pub(super) async fn handle(State(admin): State<Arc<Admin>>, id: String) -> (StatusCode, String) {
    ENDPOINT.handle(&admin, id, execute).await
}

async fn execute(broker: Arc<Broker>, request: StrayRequest) -> Outcome {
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
            let adoption = broker
                .recovery
                .adopt_stray(RaftGroupId(group), name, is_forced);
            audited("/strays", change, adoption).await?
        }
        StrayRequest::Delete { group } => {
            audited("/strays", change, replicas.delete_stray(RaftGroupId(group))).await?
        }
    }
    Ok(String::new())
}
