//! The handlers of `/connectors/{name}/offsets`, which list, alter and reset offsets (KIP-875).
//!
//! [`crate::offsets`] does the work. A change requires a stopped connector, and holds the worker's
//! edit lock so that the connector cannot be resumed meanwhile.

use super::{ApiError, ApiState, Body, Reply, SharedState};
use crate::offsets::{self, SourceOffset};
use crate::worker::TargetState;
use axum::Json;
use axum::extract::{Path, State};
use serde::Deserialize;
use serde_json::json;

/// The body of `PATCH /connectors/{name}/offsets`.
#[derive(Deserialize)]
pub struct AlterOffsetsRequest {
    offsets: Vec<SourceOffset>,
}

pub async fn list(State(api): SharedState, Path(name): Path<String>) -> Reply {
    let definition = api.find(&name)?.definition;
    let listed = api
        .thread
        .spawn_pinned(async move || offsets::list(&definition).await)
        .await;
    Ok(Json(
        json!({ "offsets": listed.map_err(ApiError::internal)?.map_err(ApiError::internal)? }),
    ))
}

pub async fn alter(
    State(api): SharedState,
    Path(name): Path<String>,
    body: Body<AlterOffsetsRequest>,
) -> Reply {
    let Json(AlterOffsetsRequest { offsets }) = body?;
    if offsets.is_empty() {
        return Err(ApiError::bad_request(
            "offsets: must have at least one entry",
        ));
    }
    change(&api, &name, Some(offsets)).await?;
    Ok(Json(json!({ "message": "The offsets have been altered." })))
}

pub async fn reset(State(api): SharedState, Path(name): Path<String>) -> Reply {
    change(&api, &name, None).await?;
    Ok(Json(json!({ "message": "The offsets have been reset." })))
}

async fn change(api: &ApiState, name: &str, changes: Option<Vec<SourceOffset>>) -> Reply<()> {
    let _editor = api.worker.edit().await;
    let connector = api.find(name)?;
    if connector.state != TargetState::Stopped {
        return Err(ApiError::bad_request(format!(
            "the connector must be STOPPED first; use PUT /connectors/{name}/stop"
        )));
    }
    let altered = api
        .thread
        .spawn_pinned(async move || offsets::alter(&connector.definition, changes).await)
        .await;
    altered
        .map_err(ApiError::internal)?
        .map_err(ApiError::internal)?
        .map_err(ApiError::bad_request)
}
