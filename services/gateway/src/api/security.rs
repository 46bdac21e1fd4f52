//! Lets the console manage SCRAM users (KIP-554) and client quotas (KIP-546).

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Body, Name, NoContent, PathParams, Routes};
use axum::Json;
use millrace_admin::users;
use millrace_client::admin::QuotaChange;
use millrace_client::security::{Password, ScramMechanism};
use millrace_sasl::Mechanism;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub fn add_routes(routes: &mut Routes) {
    routes.get("/users", list_users, "List the SCRAM users");
    routes.put(
        "/users/{name}",
        set_password,
        "Create a user or change a password",
    );
    routes.delete("/users/{name}", delete_user, "Delete a user's credentials");
    routes.get("/quotas", list_quotas, "List the quotas");
    routes.put("/quotas", set_quotas, "Set or remove an entity's quotas");
}

#[derive(Serialize, JsonSchema)]
struct User {
    name: String,
    credentials: Vec<Credential>,
}

#[derive(Serialize, JsonSchema)]
struct Credential {
    #[schemars(with = "ScramName")]
    mechanism: &'static str,
    iterations: i32,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewPassword {
    password: Name,
    /// The default is every mechanism that the user has, or SCRAM-SHA-512 for a new user.
    mechanism: Option<ScramName>,
}

#[derive(Deserialize, JsonSchema)]
enum ScramName {
    #[serde(rename = "SCRAM-SHA-256")]
    Sha256,
    #[serde(rename = "SCRAM-SHA-512")]
    Sha512,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Quotas {
    /// Maps `user`, `client-id` or `ip` to a name, or to null for the default.
    entity: BTreeMap<String, Option<Name>>,
    /// Null removes a quota.
    values: BTreeMap<String, Option<f64>>,
}

async fn list_users(caller: Caller) -> Result<Json<Vec<User>>> {
    let users = caller
        .kafka()
        .describe_scram_credentials(&[])
        .await?
        .into_iter()
        .map(|(name, credentials)| {
            let credentials = credentials?
                .into_iter()
                .map(|(mechanism, iterations)| Credential {
                    mechanism: Mechanism::from(mechanism).name(),
                    iterations,
                });
            Ok(User {
                name,
                credentials: credentials.collect(),
            })
        });
    users.collect::<Result<_>>().map(Json)
}

async fn set_password(
    caller: Caller,
    path: PathParams,
    Body(request): Body<NewPassword>,
) -> Result<NoContent> {
    let name = path.text("name");
    let password = Password(request.password.0);
    if password.0.is_empty() {
        return Err(ApiError::invalid("password", "it must not be empty"));
    }
    let mechanism = request.mechanism.map(|name| match name {
        ScramName::Sha256 => ScramMechanism::Sha256,
        ScramName::Sha512 => ScramMechanism::Sha512,
    });
    users::set_password(caller.kafka(), name, &password, mechanism).await?;
    Ok(NoContent)
}

async fn delete_user(caller: Caller, path: PathParams) -> Result<NoContent> {
    users::delete(caller.kafka(), path.text("name")).await?;
    Ok(NoContent)
}

async fn list_quotas(caller: Caller) -> Result<Json<Vec<Quotas>>> {
    let all = caller
        .kafka()
        .describe_quotas(&BTreeMap::new(), false)
        .await?
        .into_iter()
        .map(|(entity, values)| Quotas {
            entity: entity
                .into_iter()
                .map(|(kind, name)| (kind, name.map(Name)))
                .collect(),
            values: values
                .into_iter()
                .map(|(name, value)| (name, Some(value)))
                .collect(),
        });
    Ok(Json(all.collect()))
}

async fn set_quotas(caller: Caller, Body(request): Body<Quotas>) -> Result<NoContent> {
    let entity = request
        .entity
        .into_iter()
        .map(|(kind, name)| (kind, name.map(|name| name.0)))
        .collect();
    let changes = Vec::from_iter(request.values.into_iter().map(|(name, value)| match value {
        Some(value) => QuotaChange::Set(name, value),
        None => QuotaChange::Remove(name),
    }));
    caller
        .kafka()
        .alter_quotas(&entity, &changes, false)
        .await?;
    Ok(NoContent)
}
