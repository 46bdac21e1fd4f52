//! The routes `/config`, for the compatibility level and normalization, and `/mode`.
//!
//! Each setting has a global value, which a subject can override. The same handlers serve both: a
//! path without a subject addresses the global value.

use super::{Flag, V1};
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Body, PathParams, Query, Routes};
use crate::registry::model::{Command, Level, Mode, SubjectConfig};
use crate::registry::{Registry, access};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub fn add_routes(routes: &mut Routes) {
    // Some clients request the global settings with a trailing slash.
    for (suffix, owner) in [
        ("", "the global"),
        ("/", "the global"),
        ("/{subject}", "a subject's"),
    ] {
        let (config, mode) = (format!("/config{suffix}"), format!("/mode{suffix}"));
        routes.get(&config, get_config, &format!("Get {owner} settings"));
        routes.put(&config, set_config, &format!("Change {owner} settings"));
        routes.delete(&config, delete_config, &format!("Reset {owner} settings"));
        routes.get(&mode, get_mode, &format!("Get {owner} mode"));
        routes.put(&mode, set_mode, &format!("Change {owner} mode"));
        routes.delete(&mode, delete_mode, &format!("Reset {owner} mode"));
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct DefaultQuery {
    /// Returns the global value if the subject has none.
    #[serde(default)]
    default_to_global: Flag,
}

#[derive(Deserialize, JsonSchema)]
struct ForceQuery {
    /// Allows the mode IMPORT although schemas exist.
    #[serde(default)]
    force: Flag,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct ConfigUpdate {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Level>")]
    compatibility: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    normalize: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
struct ModeUpdate {
    #[schemars(with = "Mode")]
    mode: String,
}

#[derive(Serialize, JsonSchema)]
struct CurrentMode {
    mode: Mode,
}

async fn config(
    caller: &Caller,
    subject: Option<&str>,
    must_be_own: bool,
) -> Result<SubjectConfig> {
    access::require_read(caller, subject.unwrap_or_default()).await?;
    let config = Registry::of(caller)?.read(|state| match subject {
        Some(name) if must_be_own && state.own_config(subject).is_none() => Err(
            ApiError::SubjectConfigNotFound(format!("subject {name} has no settings of its own")),
        ),
        _ => Ok(state.config(subject)),
    });
    config.await
}

async fn get_config(
    caller: Caller,
    path: PathParams,
    Query(query): Query<DefaultQuery>,
) -> Result<V1<SubjectConfig>> {
    config(
        &caller,
        path.optional("subject"),
        !query.default_to_global.0,
    )
    .await
    .map(V1)
}

async fn set_config(
    caller: Caller,
    path: PathParams,
    Body(mut update): Body<ConfigUpdate>,
) -> Result<V1<ConfigUpdate>> {
    update
        .compatibility
        .iter_mut()
        .for_each(|level| level.make_ascii_uppercase());
    let level = update
        .compatibility
        .as_deref()
        .map(Level::parse)
        .transpose()?;
    if level.is_none() && update.normalize.is_none() {
        return Err(ApiError::InvalidCompatibilityLevel(
            "compatibility: give a level, or normalize".into(),
        ));
    }
    let command = Command::Configure {
        subject: path.optional("subject").map(str::to_owned),
        config: Some(SubjectConfig {
            level,
            normalize: update.normalize,
        }),
    };
    Registry::of(&caller)?.execute(&caller, command).await?;
    Ok(V1(update))
}

/// Returns the settings before the change.
async fn delete_config(caller: Caller, path: PathParams) -> Result<V1<SubjectConfig>> {
    let subject = path.optional("subject");

    let command = Command::Configure {
        subject: subject.map(str::to_owned),
        config: None,
    };
    access::require_write(&caller, &command).await?;
    let old = config(&caller, subject, true)
        .await
        .map_err(as_missing_subject)?;
    Registry::of(&caller)?.execute(&caller, command).await?;
    Ok(V1(old))
}

async fn mode(
    caller: &Caller,
    subject: Option<&str>,
    must_be_own: bool,
) -> Result<V1<CurrentMode>> {
    access::require_read(caller, subject.unwrap_or_default()).await?;
    let mode = Registry::of(caller)?.read(|state| match subject {
        Some(name) if must_be_own && state.own_mode(subject).is_none() => Err(
            ApiError::SubjectModeNotFound(format!("subject {name} has no mode of its own")),
        ),
        _ => Ok(state.mode(subject)),
    });
    Ok(V1(CurrentMode { mode: mode.await? }))
}

async fn get_mode(
    caller: Caller,
    path: PathParams,
    Query(query): Query<DefaultQuery>,
) -> Result<V1<CurrentMode>> {
    mode(
        &caller,
        path.optional("subject"),
        !query.default_to_global.0,
    )
    .await
}

async fn set_mode(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ForceQuery>,
    Body(update): Body<ModeUpdate>,
) -> Result<V1<CurrentMode>> {
    let mode = serde_json::from_value(update.mode.to_ascii_uppercase().into());
    let mode = mode.map_err(|error| ApiError::InvalidMode(format!("mode: {error}")))?;
    let command = Command::SetMode {
        subject: path.optional("subject").map(str::to_owned),
        mode: Some(mode),
        is_forced: query.force.0,
    };
    Registry::of(&caller)?.execute(&caller, command).await?;
    Ok(V1(CurrentMode { mode }))
}

/// Returns the mode before the change.
async fn delete_mode(caller: Caller, path: PathParams) -> Result<V1<CurrentMode>> {
    let subject = path.optional("subject");

    let command = Command::SetMode {
        subject: subject.map(str::to_owned),
        mode: None,
        is_forced: false,
    };
    access::require_write(&caller, &command).await?;
    let old = mode(&caller, subject, true)
        .await
        .map_err(as_missing_subject)?;
    Registry::of(&caller)?.execute(&caller, command).await?;
    Ok(old)
}

/// Reports a subject that has no setting to reset as a missing subject, which clients expect.
fn as_missing_subject(error: ApiError) -> ApiError {
    match error {
        ApiError::SubjectConfigNotFound(message) | ApiError::SubjectModeNotFound(message) => {
            ApiError::SubjectNotFound(message)
        }
        _ => error,
    }
}
