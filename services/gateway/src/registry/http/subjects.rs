//! The routes below `/subjects` and `/compatibility`, which register, find, check and delete the
//! versions of a subject.
//!
//! Registrations and deletions become a [`Command`] for the writer. Lookups and compatibility
//! checks use POST but change nothing, so they run on any replica, and also in read-only mode.

use super::{
    Flag, ListQuery, OtherFields, ReadQuery, RegistryPath, SchemaText, V1, formatted, snapshot,
};
use crate::auth::{Caller, ReadOnlyCaller};
use crate::error::{ApiError, Result};
use crate::http::{Body, Query, Routes};
use crate::registry::{Registry, access};
use millrace_registry::model::{
    Command, Definition, Registration, SubjectVersion, VersionRef, context, violations,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub fn add_routes(routes: &mut Routes, prefix: &str) {
    let at = |path: &str| format!("{prefix}{path}");
    const VERSION: &str = "/subjects/{subject}/versions/{version}";
    routes.get(&at("/subjects"), list_subjects, "List the subjects");
    routes.post(
        &at("/subjects/{subject}"),
        look_up,
        "Find the version that has a schema",
    );
    routes.delete(
        &at("/subjects/{subject}"),
        delete_subject,
        "Delete a subject",
    );

    routes.get(
        &at("/subjects/{subject}/versions"),
        list_versions,
        "List a subject's versions",
    );
    routes.post(
        &at("/subjects/{subject}/versions"),
        register,
        "Register a schema",
    );
    routes.get(
        &at(VERSION),
        get_version,
        "Get a version, by its number or as `latest`",
    );
    routes.delete(&at(VERSION), delete_version, "Delete a version");
    routes.get(
        &format!("{prefix}{VERSION}/schema"),
        get_text,
        "Get a version's text",
    );
    routes.get(
        &format!("{prefix}{VERSION}/referencedby"),
        referrers,
        "List the ids that refer to it",
    );

    let path = "/compatibility/subjects/{subject}/versions";
    routes.post(&at(path), check, "Check a schema as registering it would");
    routes.post(
        &format!("{prefix}/compatibility{VERSION}"),
        check,
        "Check a schema against a version",
    );
}

/// A schema to register, look up or check.
#[derive(Deserialize, JsonSchema)]
struct SchemaRequest {
    #[serde(flatten)]
    definition: Definition,
    /// A new schema may have one only in the mode IMPORT.
    id: Option<i32>,
    version: Option<i32>,
    /// Must name the subject of the path, in any context.
    subject: Option<String>,
    #[serde(flatten)]
    #[schemars(skip)]
    other: OtherFields,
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
    fn registration(self, path: &RegistryPath, query: &ReadQuery) -> Result<Registration> {
        self.other.reject(ApiError::InvalidSchema)?;
        let subject = path.subject();
        let named = context::split(self.subject.as_deref().unwrap_or_default()).1;
        if !named.is_empty() && named != context::split(&subject).1 {
            return Err(ApiError::InvalidSubject(format!(
                "subject: expected {subject}, as in the path"
            )));
        }
        Ok(Registration {
            // Clients send 0 or -1 for an absent number, and `false` for an absent flag.
            normalize: query.normalize.and_then(|flag| flag.0.then_some(true)),
            id: self.id.filter(|id| *id > 0),
            version: self.version.filter(|version| *version > 0),
            ..Registration::new(&subject, self.definition)
        })
    }
}

/// Returns the registry and the subject that the path names, if the caller may read it.
async fn readable<'a>(caller: &'a Caller, path: &RegistryPath) -> Result<(&'a Registry, String)> {
    let registry = Registry::of(caller)?;
    let subject = path.subject();
    access::require_read(caller, &subject).await?;
    Ok((registry, subject))
}

async fn list_subjects(
    caller: Caller,
    path: RegistryPath,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<String>>> {
    let state = snapshot(&caller).await?;
    let has_prefix = query.subject_filter(&path);
    let mut subjects = Vec::from_iter(
        state
            .all(true)
            .filter(|version| has_prefix(&version.subject) && query.selects(&state, version))
            .map(|version| &version.subject),
    );
    subjects.dedup();
    subjects.retain(|name| !query.deleted_only.0 || state.require_subject(name, false).is_err());
    access::retain_readable(&caller, &mut subjects, |name| name).await?;
    Ok(query.page(subjects.into_iter().cloned()))
}

async fn list_versions(
    caller: Caller,
    path: RegistryPath,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<i32>>> {
    let (registry, subject) = readable(&caller, &path).await?;
    let versions = registry.read(|state| {
        state.require_subject(&subject, query.with_deleted())?;
        let selected = state
            .versions(&subject, true)
            .filter(|version| query.selects(state, version));
        Ok(query.page(selected.map(|stored| stored.version)))
    });
    versions.await
}

async fn get_version(
    caller: Caller,
    path: RegistryPath,
    Query(query): Query<ReadQuery>,
) -> Result<V1<SubjectVersion>> {
    let (registry, subject) = readable(&caller, &path).await?;
    let wanted = path.version()?.unwrap_or(VersionRef::Latest);
    let state = registry
        .read(|state| {
            state.version(&subject, wanted, query.deleted.0)?;
            Ok(state.clone())
        })
        .await?;
    let stored = state.version(&subject, wanted, query.deleted.0)?;
    formatted(&caller, &state, stored, &query).await.map(V1)
}

async fn get_text(
    caller: Caller,
    path: RegistryPath,
    query: Query<ReadQuery>,
) -> Result<SchemaText> {
    Ok(SchemaText(
        get_version(caller, path, query).await?.0.definition,
    ))
}

async fn referrers(
    caller: Caller,
    path: RegistryPath,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<i32>>> {
    let (registry, subject) = readable(&caller, &path).await?;
    let wanted = path.version()?.unwrap_or(VersionRef::Latest);
    let ids = registry.read(|state| {
        let referrers = state.referrers(state.version(&subject, wanted, true)?, true);
        let selected = referrers.filter(|referrer| query.selects(state, referrer));
        Ok(BTreeSet::from_iter(selected.map(|referrer| referrer.id)))
    });
    Ok(query.page(ids.await?))
}

async fn look_up(
    ReadOnlyCaller(caller): ReadOnlyCaller,
    path: RegistryPath,
    Query(query): Query<ReadQuery>,
    Body(request): Body<SchemaRequest>,
) -> Result<V1<SubjectVersion>> {
    let (registry, _) = readable(&caller, &path).await?;
    let registration = request.registration(&path, &query)?;
    let with_deleted = query.deleted.0;
    access::require_references(&caller, &registration).await?;
    let (state, outage) = match registry.current_state().await {
        Ok(state) => (state, None),
        Err(outage) => (registry.local_state()?, Some(outage)),
    };
    let found = registry.analyze(&caller, state.clone(), move |state, parser| {
        state.require_subject(&registration.subject, with_deleted)?;
        let candidate = registration.candidate(state, parser)?;
        let found = registration.look_up(state, parser, candidate, with_deleted);
        // A search that ran out of budget may have missed the schema.
        parser.budget.spend(1)?;
        found.cloned()
    });
    let found = found
        .await
        .map_err(|error| outage.unwrap_or(error.into()))?;
    formatted(&caller, &state, &found, &query).await.map(V1)
}

async fn register(
    caller: Caller,
    path: RegistryPath,
    Query(query): Query<ReadQuery>,
    Body(request): Body<SchemaRequest>,
) -> Result<V1<SchemaId>> {
    let command = Command::Register(request.registration(&path, &query)?);
    let id = Registry::of(&caller)?.execute(&caller, command).await?.id;
    Ok(V1(SchemaId { id }))
}

async fn check(
    ReadOnlyCaller(caller): ReadOnlyCaller,
    path: RegistryPath,
    Query(query): Query<ReadQuery>,
    Body(request): Body<SchemaRequest>,
) -> Result<V1<Verdict>> {
    let (registry, _) = readable(&caller, &path).await?;
    let wanted = path.version()?;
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
            let candidate = registration.candidate(state, parser)?;
            if let Err(error) = registration.check_new(state, parser, &candidate) {
                registration
                    .existing(state, parser, &candidate)
                    .ok_or(error)?;
            }
            violations(state, parser, subject, &candidate.schema, only)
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
    path: RegistryPath,
    Query(query): Query<DeleteQuery>,
) -> Result<V1<Vec<i32>>> {
    let command = Command::Delete {
        subject: path.subject(),
        version: path.version()?,
        is_permanent: query.permanent.0,
        may_import: access::is_administrator(&caller).await?,
    };
    Ok(V1(Registry::of(&caller)?
        .execute(&caller, command)
        .await?
        .versions))
}

async fn delete_version(
    caller: Caller,
    path: RegistryPath,
    query: Query<DeleteQuery>,
) -> Result<V1<i32>> {
    let V1(versions) = delete_subject(caller, path, query).await?;
    Ok(V1(versions.first().copied().unwrap_or_default()))
}
