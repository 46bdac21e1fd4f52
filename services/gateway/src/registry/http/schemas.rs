//! The routes below `/schemas`, with which deserializers look up the schema id in a record.
//!
//! An id can belong to several subjects, and any authenticated caller may fetch its schema. Lists
//! that name subjects include only those that the caller may read.

use super::{
    Flag, ListQuery, ReadQuery, ReferenceFormat, RegistryPath, SchemaText, TextFormat, V1,
    formatted, snapshot,
};
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{Operation, Output, Query, Routes};
use crate::registry::{Registry, access};
use axum::response::{IntoResponse, Response};
use millrace_registry::model::{Definition, State, SubjectVersion, context};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

pub fn add_routes(routes: &mut Routes, prefix: &str) {
    let at = |path: &str| format!("{prefix}{path}");
    routes.get(&at("/schemas"), list, "List the versions of all subjects");
    routes.get(&at("/schemas/types"), types, "List the schema types");
    routes.get(&at("/schemas/ids/{id}"), get, "Get a schema");
    routes.get(
        &at("/schemas/ids/{id}/schema"),
        get_text,
        "Get a schema's text",
    );
    routes.get(
        &at("/schemas/ids/{id}/subjects"),
        subjects,
        "List the subjects that have a schema",
    );
    routes.get(
        &at("/schemas/ids/{id}/versions"),
        versions,
        "List the versions that have a schema",
    );
}

#[derive(Serialize, JsonSchema)]
struct VersionName {
    subject: String,
    version: i32,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct IdQuery {
    /// Selects the context: the one that it names, or else the one in which it has the id.
    #[serde(default)]
    subject: String,
    /// Adds the highest id of the context to a schema.
    #[serde(default)]
    fetch_max_id: Flag,
}

/// The parameters that only requests for a single schema support.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
struct ListFormats {
    #[schemars(skip)]
    format: TextFormat,
    #[schemars(skip)]
    reference_format: ReferenceFormat,
}

#[derive(Serialize, JsonSchema)]
struct SchemaOfId {
    #[serde(flatten)]
    definition: Definition,
    #[serde(rename = "maxId", skip_serializing_if = "Option::is_none")]
    max_id: Option<i32>,
}

/// A list of versions that the work pool has serialized, because it can be the whole registry.
struct VersionList(Response);

impl IntoResponse for VersionList {
    fn into_response(self) -> Response {
        self.0
    }
}

impl Output for VersionList {
    fn describe(operation: &mut Operation) {
        V1::<Vec<SubjectVersion>>::describe(operation);
    }
}

async fn types(_: Caller, _: RegistryPath) -> Result<V1<[&'static str; 3]>> {
    Ok(V1(["JSON", "PROTOBUF", "AVRO"]))
}

async fn list(
    caller: Caller,
    path: RegistryPath,
    Query(query): Query<ListQuery>,
    Query(formats): Query<ListFormats>,
) -> Result<VersionList> {
    if formats.format != TextFormat::Default {
        return Err(ApiError::invalid("format", "a list has only stored texts"));
    }
    if formats.reference_format != ReferenceFormat::Default {
        return Err(ApiError::invalid(
            "referenceFormat",
            "a list has only stored references",
        ));
    }

    let has_prefix = query.subject_filter(&path);
    let state = snapshot(&caller).await?;
    let mut versions = Vec::from_iter(
        state
            .all(true)
            .filter(|version| has_prefix(&version.subject) && query.selects(&state, version)),
    );
    if query.latest_only.0 {
        let subjects = versions.chunk_by(|a, b| a.subject == b.subject);
        versions = subjects
            .filter_map(|versions| versions.last().copied())
            .collect();
    }
    access::retain_readable(&caller, &mut versions, |version| &version.subject).await?;

    let V1(page) = query.page(
        versions
            .into_iter()
            .filter_map(|version| state.share(version)),
    );
    let serialize = move || {
        V1(Vec::from_iter(
            page.iter().map(AsRef::<SubjectVersion>::as_ref),
        ))
        .into_response()
    };
    Ok(VersionList(caller.work(serialize).await))
}

impl IdQuery {
    /// Returns the context, unless it depends on which one has the subject.
    fn context<'a>(&'a self, path: &'a RegistryPath) -> Option<&'a str> {
        let named = context::split(&self.subject)
            .0
            .or(path.named_context.as_deref());
        named.or(self.subject.is_empty().then_some(context::DEFAULT))
    }

    fn find<'a>(&self, state: &'a State, path: &RegistryPath) -> Result<&'a SubjectVersion> {
        match self.context(path) {
            Some(context) => Ok(state.by_id(context, path.id()?)?),
            None => Ok(state.by_id_in_any_context(&self.subject, path.id()?)?),
        }
    }

    /// Returns a state in which [`IdQuery::find`] gives the final answer, or else an outage.
    async fn state(&self, registry: &Registry, path: &RegistryPath) -> Result<Arc<State>> {
        let id = path.id()?;
        let local = registry.local_state()?;
        match self.context(path) {
            Some(context) => registry.state_with(context, id).await,
            None if local.has_id(&self.subject, id) => Ok(local),
            // The subject may have got the id in another context a moment ago.
            None => match registry.current_state().await {
                Err(_) if self.find(&local, path).is_ok() => Ok(local),
                current => current,
            },
        }
    }
}

async fn get(
    caller: Caller,
    path: RegistryPath,
    Query(id): Query<IdQuery>,
    Query(mut query): Query<ReadQuery>,
) -> Result<V1<SchemaOfId>> {
    let registry = Registry::of(&caller)?;
    let state = if id.fetch_max_id.0 {
        match registry.current_state().await {
            // The highest id must be copied with the schemas of a lost topic.
            Err(_) if registry.store.is_topic_lost() => registry.local_state()?,
            current => current?,
        }
    } else {
        id.state(registry, &path).await?
    };
    let stored = id.find(&state, &path)?;
    // A client that does not know the context could not follow an unqualified reference.
    if id.context(&path).is_none() {
        query.reference_format = ReferenceFormat::Qualified;
    }
    let max_id = state.max_id(context::of(&stored.subject));
    Ok(V1(SchemaOfId {
        definition: formatted(&caller, &state, stored, &query).await?.definition,
        max_id: id.fetch_max_id.0.then_some(max_id),
    }))
}

async fn get_text(
    caller: Caller,
    path: RegistryPath,
    id: Query<IdQuery>,
    query: Query<ReadQuery>,
) -> Result<SchemaText> {
    Ok(SchemaText(get(caller, path, id, query).await?.0.definition))
}

async fn find_versions(
    caller: &Caller,
    path: &RegistryPath,
    id: &IdQuery,
    query: &ListQuery,
) -> Result<Vec<VersionName>> {
    path.id()?;
    let has_prefix = query.subject_filter(path);
    let versions = Registry::of(caller)?.read(|state| {
        let first = id.find(state, path)?;
        let selected = state
            .versions_of_id(context::of(&first.subject), first.id)
            .filter(|version| query.subject_prefix.is_none() || has_prefix(&version.subject))
            .filter(|version| query.selects(state, version));
        Ok(selected
            .map(|version| VersionName {
                subject: version.subject.clone(),
                version: version.version,
            })
            .collect())
    });
    let mut versions: Vec<VersionName> = versions.await?;
    access::retain_readable(caller, &mut versions, |version| &version.subject).await?;
    Ok(versions)
}

async fn versions(
    caller: Caller,
    path: RegistryPath,
    Query(id): Query<IdQuery>,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<VersionName>>> {
    Ok(query.page(find_versions(&caller, &path, &id, &query).await?))
}

async fn subjects(
    caller: Caller,
    path: RegistryPath,
    Query(id): Query<IdQuery>,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<String>>> {
    let mut versions = find_versions(&caller, &path, &id, &query).await?;
    versions.dedup_by(|a, b| a.subject == b.subject);
    Ok(query.page(versions.into_iter().map(|version| version.subject)))
}
