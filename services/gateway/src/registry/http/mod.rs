//! The routes of Confluent's Schema Registry API.
//!
//! They are served twice: at the root of `schema.registry.listeners` for serializers, and below
//! `/api/registry` on the main listeners for the console. A handler reads from a snapshot of the
//! state, or passes a command to the writer. This file has the shared parameters and responses.
//!
//! Each route also exists below `/contexts/{context}`, for clients that know nothing of contexts.

mod request;
mod schemas;
mod server;
mod settings;
mod subjects;

use super::Registry;
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Operation, Output, Routes};
use axum::Json;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use millrace_registry::model::{Definition, State, SubjectVersion, VersionRef, context};
use millrace_schema::{Format, Schema};
use request::{OtherFields, RegistryPath};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

pub fn add_routes(routes: &mut Routes) {
    for prefix in ["", "/contexts/{context}"] {
        schemas::add_routes(routes, prefix);
        subjects::add_routes(routes, prefix);
        settings::add_routes(routes, prefix);
        server::add_routes(routes, prefix);
    }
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
#[serde(rename_all = "camelCase")]
struct ReadQuery {
    /// Includes soft-deleted versions.
    #[serde(default)]
    deleted: Flag,
    /// `serialized` returns a Protobuf schema as a descriptor in base64. `resolved` returns an Avro
    /// schema with the referenced types written out.
    #[serde(default)]
    format: TextFormat,
    /// `qualified` adds the context to the subjects of references.
    #[serde(default, alias = "reference_format")]
    reference_format: ReferenceFormat,
    /// Used by registrations, lookups and compatibility checks.
    normalize: Option<Flag>,
}

/// The form of a schema's text in a response. A form for another schema type changes nothing,
/// because a client that fetches an id does not know the type yet.
#[derive(Clone, Copy, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum TextFormat {
    #[default]
    #[serde(alias = "")]
    Default,
    #[serde(alias = "SERIALIZED")]
    Serialized,
    #[serde(alias = "RESOLVED")]
    Resolved,
}

#[derive(Clone, Copy, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum ReferenceFormat {
    #[default]
    #[serde(alias = "", alias = "none")]
    Default,
    #[serde(alias = "QUALIFIED")]
    Qualified,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ListQuery {
    /// Includes soft-deleted versions.
    #[serde(default)]
    deleted: Flag,
    #[serde(default, alias = "deleted_only")]
    deleted_only: Flag,
    #[serde(default)]
    latest_only: Flag,
    /// May start with `:.context:`, or with `:*:` for all contexts, which is the default.
    subject_prefix: Option<String>,
    /// Used by the list of contexts.
    context_prefix: Option<String>,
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

    /// Returns the test of `subjectPrefix`. A context in the path restricts the wildcard.
    fn subject_filter(&self, path: &RegistryPath) -> impl Fn(&str) -> bool + use<> {
        let prefix = self.subject_prefix.as_deref().unwrap_or(":*:");
        let (own, start) = context::split(prefix);
        let (wanted, start) = match prefix.strip_prefix(":*:") {
            Some(start) => (path.named_context.clone(), start.to_owned()),
            None => (
                Some(own.unwrap_or(path.context()).to_owned()),
                start.to_owned(),
            ),
        };
        move |subject| {
            wanted
                .as_ref()
                .is_none_or(|wanted| wanted == context::of(subject))
                && context::split(subject).1.starts_with(&start)
        }
    }

    fn selects(&self, state: &State, version: &SubjectVersion) -> bool {
        let is_owner = |name| {
            state
                .usage
                .owns_version(name, &version.subject, version.version)
        };
        self.owner.as_deref().is_none_or(is_owner)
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

/// Returns a copy of a stored version with its text and references in the requested formats.
async fn formatted(
    caller: &Caller,
    state: &Arc<State>,
    stored: &SubjectVersion,
    query: &ReadQuery,
) -> Result<SubjectVersion> {
    let mut version = stored.clone();
    if query.reference_format == ReferenceFormat::Qualified {
        for reference in &mut version.definition.references {
            if let ((Some(own), _), (None, name)) = (
                context::split(&stored.subject),
                context::split(&reference.subject),
            ) {
                reference.subject = context::qualify(own, name);
            }
        }
    }

    if let (TextFormat::Serialized, Format::Protobuf) | (TextFormat::Resolved, Format::Avro) =
        (query.format, stored.definition.format)
    {
        let subject = stored.subject.clone();
        let number = VersionRef::Number(stored.version);
        let convert =
            Registry::of(caller)?.analyze(
                caller,
                state.clone(),
                move |state, parser| match &*parser
                    .get_or_parse(state, state.version(&subject, number, true)?)?
                {
                    Schema::Protobuf(schema) => Ok(schema.serialized()),
                    Schema::Avro(schema) => schema
                        .inlined(false)
                        .map_err(|error| ApiError::invalid("format", error)),
                    Schema::Json(schema) => Ok(schema.canonical().to_owned()),
                },
            );
        version.definition.text = convert.await?;
    }
    Ok(version)
}
