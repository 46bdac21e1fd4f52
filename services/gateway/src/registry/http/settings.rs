//! The routes `/config`, for the compatibility level and normalization, and `/mode`.
//!
//! A subject's setting overrides that of its context, which overrides that of `:.__GLOBAL:`. The
//! same handlers serve all three: a path without a subject addresses its context.

use super::{Flag, OtherFields, RegistryPath, V1};
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Body, Query, Routes};
use crate::registry::{Registry, access};
use millrace_registry::model::{Command, Level, Mode, SubjectConfig, context};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub fn add_routes(routes: &mut Routes, prefix: &str) {
    for (suffix, owner) in [("", "the context's"), ("/{subject}", "a subject's")] {
        let config = format!("{prefix}/config{suffix}");
        let mode = format!("{prefix}/mode{suffix}");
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
    /// Returns the inherited value if the subject has none.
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
    /// Another name for `compatibility`, which a client sends when it writes back what it has read.
    #[serde(rename = "compatibilityLevel", skip_serializing)]
    #[schemars(skip)]
    level: Option<String>,
    #[serde(flatten, skip_serializing)]
    #[schemars(skip)]
    other: OtherFields,
}

#[derive(Deserialize, JsonSchema)]
struct ModeUpdate {
    #[schemars(with = "Mode")]
    mode: String,
    #[serde(flatten)]
    #[schemars(skip)]
    other: OtherFields,
}

#[derive(Serialize, JsonSchema)]
struct CurrentMode {
    mode: Mode,
}

/// Returns the subject whose settings the path addresses, or `None` for the default context.
fn owner(path: &RegistryPath) -> Option<String> {
    Some(path.subject()).filter(|subject| !subject.is_empty())
}

impl DefaultQuery {
    /// Whether a missing setting is an error. The defaults stand in for a missing global one.
    fn must_be_own(&self, path: &RegistryPath) -> bool {
        !self.default_to_global.0 && path.has_subject() && path.subject() != context::GLOBAL_SUBJECT
    }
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
    path: RegistryPath,
    Query(query): Query<DefaultQuery>,
) -> Result<V1<SubjectConfig>> {
    config(&caller, owner(&path).as_deref(), query.must_be_own(&path))
        .await
        .map(V1)
}

async fn set_config(
    caller: Caller,
    path: RegistryPath,
    Body(mut update): Body<ConfigUpdate>,
) -> Result<V1<ConfigUpdate>> {
    update.other.reject(ApiError::InvalidField)?;
    let [first, second] = [update.compatibility.take(), update.level.take()].map(|level| {
        level
            .filter(|level| !level.is_empty())
            .map(|level| level.to_ascii_uppercase())
    });
    if first.is_some() && second.is_some() && first != second {
        return Err(ApiError::InvalidCompatibilityLevel(
            "compatibilityLevel: it differs from compatibility; give only one of them".into(),
        ));
    }
    update.compatibility = first.or(second);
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
        subject: owner(&path),
        config: Some(SubjectConfig {
            level,
            normalize: update.normalize,
        }),
    };
    Registry::of(&caller)?.execute(&caller, command).await?;
    Ok(V1(update))
}

/// Returns the settings before the change.
async fn delete_config(caller: Caller, path: RegistryPath) -> Result<V1<SubjectConfig>> {
    let subject = owner(&path);
    let command = Command::Configure {
        subject: subject.clone(),
        config: None,
    };
    access::require_write(&caller, &command).await?;
    let old = config(&caller, subject.as_deref(), path.has_subject())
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
    path: RegistryPath,
    Query(query): Query<DefaultQuery>,
) -> Result<V1<CurrentMode>> {
    mode(&caller, owner(&path).as_deref(), query.must_be_own(&path)).await
}

async fn set_mode(
    caller: Caller,
    path: RegistryPath,
    Query(query): Query<ForceQuery>,
    Body(update): Body<ModeUpdate>,
) -> Result<V1<CurrentMode>> {
    update.other.reject(ApiError::InvalidField)?;
    let mode = serde_json::from_value(update.mode.to_ascii_uppercase().into())
        .map_err(|error| ApiError::InvalidMode(format!("mode: {error}")))?;
    let command = Command::SetMode {
        subject: owner(&path),
        mode: Some(mode),
        is_forced: query.force.0,
    };
    Registry::of(&caller)?.execute(&caller, command).await?;
    Ok(V1(CurrentMode { mode }))
}

/// Returns the mode before the change.
async fn delete_mode(caller: Caller, path: RegistryPath) -> Result<V1<CurrentMode>> {
    let subject = owner(&path);
    let command = Command::SetMode {
        subject: subject.clone(),
        mode: None,
        is_forced: false,
    };
    access::require_write(&caller, &command).await?;
    let old = mode(&caller, subject.as_deref(), path.has_subject())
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
