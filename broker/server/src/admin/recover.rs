//! `POST /recover` on the control port, which serves `millrace recover` beside a running broker.

use super::Admin;
use super::control::audited;
use super::request_file::{Endpoint, Outcome};
use axum::extract::State;
use axum::http::StatusCode;
use millrace_api::Broker;
use millrace_metadata::ElectionSource;
use millrace_recovery::RecoveryRequest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub const ENDPOINT: Endpoint = Endpoint {
    name: "recover",
    timeout: Duration::from_secs(30 * 60),
};

#[derive(Debug, Serialize, Deserialize)]
pub struct RecoverRequest {
    pub arguments: RecoveryRequest,
    /// The sources in the preview that the administrator has accepted. Without them, the response
    /// is that preview. With them, it lists the partitions that have failed.
    pub confirmed: Option<BTreeMap<u64, ElectionSource>>,
}

pub(super) async fn handle(State(admin): State<Arc<Admin>>, id: String) -> (StatusCode, String) {
    ENDPOINT.handle(&admin, id, execute).await
}

async fn execute(broker: Arc<Broker>, request: RecoverRequest) -> Outcome {
    let arguments = &request.arguments;
    let Some(confirmed) = &request.confirmed else {
        let preview = broker.recovery.preview(arguments).await?;
        return Ok(serde_json::to_string(&preview)?);
    };

    let change = format!("recover {} partitions: {arguments:?}", confirmed.len());
    let failures = audited(
        "/recover",
        change,
        broker.recovery.recover(arguments, confirmed),
    )
    .await?;
    Ok(serde_json::to_string(&failures)?)
}
