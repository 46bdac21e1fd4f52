//! The routes of Confluent's Schema Registry API.
//!
//! They are served twice: at the root of `schema.registry.listeners` for serializers, and below
//! `/api/registry` on the main listeners for the console. A handler reads from a snapshot of the
//! state, or passes a command to the writer. This file has the shared parameters and responses.

mod schemas;
mod settings;
mod subjects;

use super::Registry;
use super::model::{Definition, State, SubjectVersion, VersionRef};
use crate::auth::Caller;
use crate::error::Result;
use crate::http::{Operation, Output, Routes};
use axum::Json;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use millrace_schema::{Format, Schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

pub fn add_routes(routes: &mut Routes) {
    schemas::add_routes(routes);
    subjects::add_routes(routes);
    settings::add_routes(routes);
}

/// A response with this API's media type.
struct V1<T>(T);

impl<T: Serialize> IntoResponse for V1<T> {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, MEDIA_TYPE)], Json(self.0)).into_response()
    }
}

impl<T: JsonSchema> Output for V1<T> {
    fn describe(operation: &mut Operation) {
        operation.response::<T>("200", &[MEDIA_TYPE]);
    }
}

/// A schema's text, without an envelope.
struct SchemaText(Definition);

impl IntoResponse for SchemaText {
    fn into_response(self) -> Response {
        let is_json = self.0.format != Format::Protobuf;
        let media_type = if is_json {
            MEDIA_TYPE
        } else {
            "text/plain; charset=utf-8"
        };
        ([(CONTENT_TYPE, media_type)], self.0.text).into_response()
    }
}

impl Output for SchemaText {
    fn describe(operation: &mut Operation) {
        operation.response::<serde_json::Value>("200", &[MEDIA_TYPE, "text/plain"]);
    }
}

/// A boolean parameter. Python clients send `True`, and others send only the name.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(inline, with = "bool")]
struct Flag(bool);

impl TryFrom<String> for Flag {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Flag, Self::Error> {
        match &*text.to_ascii_lowercase() {
            "true" | "" => Ok(Flag(true)),
            "false" => Ok(Flag(false)),
            _ => Err("expected true or false"),
        }
    }
}

#[derive(Deserialize, JsonSchema)]
struct ReadQuery {
    /// Includes soft-deleted versions.
    #[serde(default)]
    deleted: Flag,
    /// `serialized` returns a Protobuf schema as a descriptor in base64.
    format: Option<String>,
    /// Used by lookups and compatibility checks.
    normalize: Option<Flag>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ListQuery {
    /// Includes soft-deleted versions.
    #[serde(default)]
    deleted: Flag,
    #[serde(default)]
    deleted_only: Flag,
    #[serde(default)]
    latest_only: Flag,
    subject_prefix: Option<String>,
    /// Selects the versions that a principal registered, such as `User:alice`.
    owner: Option<String>,
    offset: Option<usize>,
    /// A negative value means no limit.
    limit: Option<i64>,
}

impl ListQuery {
    fn with_deleted(&self) -> bool {
        self.deleted.0 || self.deleted_only.0
    }

    fn selects(&self, state: &State, version: &SubjectVersion) -> bool {
        // `:*:` is the prefix for all contexts. There is only the default context.
        let prefix = self.subject_prefix.as_deref().unwrap_or_default();
        let is_owner = |name| {
            state
                .usage
                .owns_version(name, &version.subject, version.version)
        };
        self.owner.as_deref().is_none_or(is_owner)
            && version
                .subject
                .starts_with(prefix.trim_start_matches(":*:"))
            && if version.deleted {
                self.with_deleted()
            } else {
                !self.deleted_only.0
            }
    }

    fn page<T>(&self, items: impl IntoIterator<Item = T>) -> V1<Vec<T>> {
        let limit = self.limit.and_then(|limit| limit.try_into().ok());
        let items = items.into_iter().skip(self.offset.unwrap_or(0));
        V1(items.take(limit.unwrap_or(usize::MAX)).collect())
    }
}

async fn snapshot(caller: &Caller) -> Result<Arc<State>> {
    Registry::of(caller)?.read(|state| Ok(state.clone())).await
}

/// Returns a copy of a stored version with its text in the requested format.
async fn formatted(
    caller: &Caller,
    state: &Arc<State>,
    stored: &SubjectVersion,
    query: &ReadQuery,
) -> Result<SubjectVersion> {
    if query.format.as_deref() != Some("serialized") || stored.definition.format != Format::Protobuf
    {
        return Ok(stored.clone());
    }
    let (subject, number) = (stored.subject.clone(), VersionRef::Number(stored.version));
    let serialize = Registry::of(caller)?.analyze(caller, state.clone(), move |state, parser| {
        let mut version = state.version(&subject, number, true)?.clone();
        if let Schema::Protobuf(schema) = &*parser.get_or_parse(state, &version)? {
            version.definition.text = schema.serialized();
        }
        Ok(version)
    });
    serialize.await
}
