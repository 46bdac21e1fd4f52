//! The routes below `/schemas`, with which deserializers look up the schema id in a record.
//!
//! An id can belong to several subjects, and any authenticated caller may fetch its schema. Lists
//! that name subjects include only those that the caller may read.

use super::{ListQuery, ReadQuery, SchemaText, V1, formatted, snapshot};
use crate::auth::Caller;
use crate::error::Result;
use crate::http::{Operation, Output, PathParams, Query, Routes};
use crate::registry::model::{Definition, SubjectVersion};
use crate::registry::{Registry, access};
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Serialize;

pub fn add_routes(routes: &mut Routes) {
    routes.get("/schemas", list, "List the versions of all subjects");
    routes.get("/schemas/types", types, "List the schema types");
    routes.get("/schemas/ids/{id}", get, "Get a schema");
    routes.get("/schemas/ids/{id}/schema", get_text, "Get a schema's text");
    routes.get(
        "/schemas/ids/{id}/subjects",
        subjects,
        "List the subjects that have a schema",
    );
    routes.get(
        "/schemas/ids/{id}/versions",
        versions,
        "List the versions that have a schema",
    );
    routes.get(
        "/contexts",
        contexts,
        "List the contexts; there is only the default one",
    );
}

#[derive(Serialize, JsonSchema)]
struct VersionName {
    subject: String,
    version: i32,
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

async fn types(_: Caller) -> Result<V1<[&'static str; 3]>> {
    Ok(V1(["JSON", "PROTOBUF", "AVRO"]))
}

async fn contexts(_: Caller) -> Result<V1<[&'static str; 1]>> {
    Ok(V1(["."]))
}

async fn list(caller: Caller, Query(query): Query<ListQuery>) -> Result<VersionList> {
    let state = snapshot(&caller).await?;
    let mut versions = Vec::from_iter(
        state
            .all(true)
            .filter(|version| query.selects(&state, version)),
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

async fn get(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ReadQuery>,
) -> Result<V1<Definition>> {
    let (registry, id) = (Registry::of(&caller)?, path.number("id")?);
    let state = registry.state_with(id).await?;
    Ok(V1(formatted(&caller, &state, state.by_id(id)?, &query)
        .await?
        .definition))
}

async fn get_text(caller: Caller, path: PathParams, query: Query<ReadQuery>) -> Result<SchemaText> {
    Ok(SchemaText(get(caller, path, query).await?.0))
}

async fn find_versions(
    caller: &Caller,
    path: &PathParams,
    query: &ListQuery,
) -> Result<Vec<VersionName>> {
    let id = path.number("id")?;
    let versions = Registry::of(caller)?.read(|state| {
        state.by_id(id)?;
        let selected = state
            .versions_of_id(id)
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
    path: PathParams,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<VersionName>>> {
    Ok(query.page(find_versions(&caller, &path, &query).await?))
}

async fn subjects(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<String>>> {
    let mut versions = find_versions(&caller, &path, &query).await?;
    versions.dedup_by(|a, b| a.subject == b.subject);
    Ok(query.page(versions.into_iter().map(|version| version.subject)))
}
