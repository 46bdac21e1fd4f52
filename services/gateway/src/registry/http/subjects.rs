//! The routes below `/subjects` and `/compatibility`, which register, find, check and delete the
//! versions of a subject.
//!
//! Registrations and deletions become a [`Command`] for the writer. Lookups and compatibility
//! checks use POST but change nothing, so they run on any replica, and also in read-only mode.

use super::{Flag, ListQuery, ReadQuery, SchemaText, V1, formatted, snapshot};
use crate::auth::{Caller, ReadOnlyCaller};
use crate::error::{ApiError, Result};
use crate::http::{Body, PathParams, Query, Routes};
use crate::registry::model::{
    Command, Definition, Registration, SubjectVersion, VersionRef, violations,
};
use crate::registry::{Registry, access};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

pub fn add_routes(routes: &mut Routes) {
    const VERSION: &str = "/subjects/{subject}/versions/{version}";
    routes.get("/subjects", list_subjects, "List the subjects");
    routes.post(
        "/subjects/{subject}",
        look_up,
        "Find the version that has a schema",
    );
    routes.delete("/subjects/{subject}", delete_subject, "Delete a subject");
    routes.get(
        "/subjects/{subject}/versions",
        list_versions,
        "List a subject's versions",
    );
    routes.post(
        "/subjects/{subject}/versions",
        register,
        "Register a schema",
    );
    routes.get(
        VERSION,
        get_version,
        "Get a version, by its number or as `latest`",
    );
    routes.delete(VERSION, delete_version, "Delete a version");
    routes.get(
        &format!("{VERSION}/schema"),
        get_text,
        "Get a version's text",
    );
    routes.get(
        &format!("{VERSION}/referencedby"),
        referrers,
        "List the ids that refer to it",
    );
    let path = "/compatibility/subjects/{subject}/versions";
    routes.post(path, check, "Check a schema as registering it would");
    routes.post(
        &format!("/compatibility{VERSION}"),
        check,
        "Check a schema against a version",
    );
}

/// A schema to register, look up or check. Unknown fields are ignored, because clients also send
/// fields that are meant for newer servers.
#[derive(Deserialize, JsonSchema)]
struct SchemaRequest {
    #[serde(flatten)]
    definition: Definition,
    /// Only for the mode IMPORT.
    id: Option<i32>,
    version: Option<i32>,
    #[serde(rename = "ruleSet")]
    #[schemars(skip)]
    rule_set: Option<serde_json::Map<String, Value>>,
}

#[derive(Serialize, JsonSchema)]
struct SchemaId {
    id: i32,
}

#[derive(Serialize, JsonSchema)]
struct Verdict {
    is_compatible: bool,
    messages: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
struct DeleteQuery {
    /// Permanently removes a subject or version, which must have been soft-deleted before.
    #[serde(default)]
    permanent: Flag,
}

impl SchemaRequest {
    fn registration(self, path: &PathParams, query: &ReadQuery) -> Result<Registration> {
        // Dropping a rule could disable the encryption of a field without anyone noticing.
        let mut rules = self.rule_set.iter().flat_map(|kinds| kinds.values());
        if rules.any(|list| list.as_array().is_some_and(|list| !list.is_empty())) {
            return Err(ApiError::InvalidSchema(
                "ruleSet: rules are not supported".into(),
            ));
        }
        Ok(Registration {
            // Clients send 0 or -1 for an absent number, and `false` for an absent flag.
            normalize: query.normalize.and_then(|flag| flag.0.then_some(true)),
            id: self.id.filter(|id| *id > 0),
            version: self.version.filter(|version| *version > 0),
            ..Registration::new(path.text("subject"), self.definition)
        })
    }
}

/// Returns the registry and the subject that the path names, if the caller may read it.
async fn readable<'a>(caller: &'a Caller, path: &'a PathParams) -> Result<(&'a Registry, &'a str)> {
    let (registry, subject) = (Registry::of(caller)?, path.text("subject"));
    access::require_read(caller, subject).await?;
    Ok((registry, subject))
}

async fn list_subjects(caller: Caller, Query(query): Query<ListQuery>) -> Result<V1<Vec<String>>> {
    let state = snapshot(&caller).await?;
    let mut subjects = Vec::from_iter(
        state
            .all(true)
            .filter(|version| query.selects(&state, version))
            .map(|version| &version.subject),
    );
    subjects.dedup();
    subjects.retain(|name| !query.deleted_only.0 || state.require_subject(name, false).is_err());
    access::retain_readable(&caller, &mut subjects, |name| name).await?;
    Ok(query.page(subjects.into_iter().cloned()))
}

async fn list_versions(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<i32>>> {
    let (registry, subject) = readable(&caller, &path).await?;
    let versions = registry.read(|state| {
        state.require_subject(subject, query.with_deleted())?;
        let selected = state
            .versions(subject, true)
            .filter(|version| query.selects(state, version));
        Ok(query.page(selected.map(|stored| stored.version)))
    });
    versions.await
}

async fn get_version(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ReadQuery>,
) -> Result<V1<SubjectVersion>> {
    let (registry, subject) = readable(&caller, &path).await?;
    let wanted = VersionRef::parse(path.text("version"))?;
    let state = registry
        .read(|state| {
            state
                .version(subject, wanted, query.deleted.0)
                .map(|_| state.clone())
        })
        .await?;
    let stored = state.version(subject, wanted, query.deleted.0)?;
    formatted(&caller, &state, stored, &query).await.map(V1)
}

async fn get_text(caller: Caller, path: PathParams, query: Query<ReadQuery>) -> Result<SchemaText> {
    Ok(SchemaText(
        get_version(caller, path, query).await?.0.definition,
    ))
}

async fn referrers(caller: Caller, path: PathParams) -> Result<V1<BTreeSet<i32>>> {
    let (registry, subject) = readable(&caller, &path).await?;
    let wanted = VersionRef::parse(path.text("version"))?;
    let ids = registry.read(|state| {
        Ok(state
            .referrers(state.version(subject, wanted, true)?, false)
            .map(|referrer| referrer.id)
            .collect())
    });
    ids.await.map(V1)
}

async fn look_up(
    ReadOnlyCaller(caller): ReadOnlyCaller,
    path: PathParams,
    Query(query): Query<ReadQuery>,
    Body(request): Body<SchemaRequest>,
) -> Result<V1<SubjectVersion>> {
    let (registry, subject) = readable(&caller, &path).await?;
    let (registration, with_deleted) = (request.registration(&path, &query)?, query.deleted.0);
    access::require_references(&caller, &registration).await?;
    let (state, outage) = match registry.current_state().await {
        Ok(state) => (state, None),
        Err(outage) => (registry.local_state()?, Some(outage)),
    };
    let missing = ApiError::SchemaNotFound(format!("subject {subject} does not have this schema"));
    let found = registry.analyze(&caller, state.clone(), move |state, parser| {
        state.require_subject(&registration.subject, with_deleted)?;
        let candidate = registration.candidate(state, parser)?;
        let found = registration.find(state, parser, &candidate, with_deleted);
        // A search that ran out of budget may have missed the schema.
        parser.budget.spend(1)?;
        found.cloned().ok_or(missing)
    });
    let found = found.await.map_err(|error| outage.unwrap_or(error))?;
    formatted(&caller, &state, &found, &query).await.map(V1)
}

async fn register(
    caller: Caller,
    path: PathParams,
    Query(query): Query<ReadQuery>,
    Body(request): Body<SchemaRequest>,
) -> Result<V1<SchemaId>> {
    let command = Command::Register(request.registration(&path, &query)?);
    let id = Registry::of(&caller)?.execute(&caller, command).await?.id;
    Ok(V1(SchemaId { id }))
}

async fn check(
    ReadOnlyCaller(caller): ReadOnlyCaller,
    path: PathParams,
    Query(query): Query<ReadQuery>,
    Body(request): Body<SchemaRequest>,
) -> Result<V1<Verdict>> {
    let (registry, _) = readable(&caller, &path).await?;
    let wanted = path
        .optional("version")
        .map(VersionRef::parse)
        .transpose()?;
    let registration = request.registration(&path, &query)?;
    access::require_references(&caller, &registration).await?;
    let messages = registry.analyze(
        &caller,
        registry.current_state().await?,
        move |state, parser| {
            let subject = &registration.subject;
            let only = match wanted.map(|wanted| state.version(subject, wanted, false)) {
                // Build pipelines check against the latest version before there is one.
                Some(Err(_)) if wanted == Some(VersionRef::Latest) => None,
                found => found.transpose()?,
            };
            violations(
                state,
                parser,
                subject,
                &registration.candidate(state, parser)?.schema,
                only,
            )
        },
    );
    let messages = messages.await?;
    Ok(V1(Verdict {
        is_compatible: messages.is_empty(),
        messages,
    }))
}

async fn delete_subject(
    caller: Caller,
    path: PathParams,
    Query(query): Query<DeleteQuery>,
) -> Result<V1<Vec<i32>>> {
    let command = Command::Delete {
        subject: path.text("subject").to_owned(),
        version: path
            .optional("version")
            .map(VersionRef::parse)
            .transpose()?,
        is_permanent: query.permanent.0,
    };
    Ok(V1(Registry::of(&caller)?
        .execute(&caller, command)
        .await?
        .versions))
}

async fn delete_version(
    caller: Caller,
    path: PathParams,
    query: Query<DeleteQuery>,
) -> Result<V1<i32>> {
    let V1(versions) = delete_subject(caller, path, query).await?;
    Ok(V1(versions.first().copied().unwrap_or_default()))
}
