//! The routes that describe the registry as a whole: `/contexts`, `/all-subjects` and
//! `/v1/metadata`.

use super::{ListQuery, RegistryPath, V1, snapshot};
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::http::{NoContent, Query, Routes};
use crate::registry::{Registry, access};
use millrace_registry::model::{Command, context};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub fn add_routes(routes: &mut Routes, prefix: &str) {
    let at = |path: &str| format!("{prefix}{path}");
    routes.get(&at("/contexts"), list_contexts, "List the contexts");
    routes.get(&at("/v1/metadata/id"), cluster_id, "Get the cluster's id");
    routes.get(
        &at("/v1/metadata/version"),
        version,
        "Get the gateway's version",
    );
    if prefix.is_empty() {
        routes.get(
            "/all-subjects",
            list_all_subjects,
            "List all subjects, also soft-deleted ones, or fail if the caller may not read one",
        );
    } else {
        routes.delete(
            prefix,
            delete_context,
            "Delete a context that has no subjects",
        );
    }
}

async fn list_contexts(
    caller: Caller,
    _: RegistryPath,
    Query(query): Query<ListQuery>,
) -> Result<V1<Vec<String>>> {
    let state = snapshot(&caller).await?;
    let names = state.max_ids.keys().map(String::as_str);
    let names = BTreeSet::from_iter(names.chain([context::DEFAULT]));
    let prefix = query.context_prefix.as_deref().unwrap_or_default();
    let is_selected = |name: &&str| name.starts_with(prefix) || name[1..].starts_with(prefix);
    Ok(query.page(names.into_iter().filter(is_selected).map(str::to_owned)))
}

/// Lets the import script tell that it copies everything. It is a route, because other registries
/// would ignore a parameter of `/subjects`.
async fn list_all_subjects(caller: Caller, _: RegistryPath) -> Result<V1<Vec<String>>> {
    let state = snapshot(&caller).await?;
    let mut subjects = Vec::from_iter(state.all(true).map(|version| &version.subject));
    subjects.dedup();
    let count = subjects.len();
    access::retain_readable(&caller, &mut subjects, |name| name).await?;
    if subjects.len() < count {
        return Err(ApiError::NotAuthorized(
            "reading all subjects needs the permission ALTER on the cluster, or DESCRIBE on all \
             their topics"
                .into(),
        ));
    }
    Ok(V1(subjects.into_iter().cloned().collect()))
}

async fn delete_context(caller: Caller, path: RegistryPath) -> Result<NoContent> {
    let command = Command::DeleteContext(path.context().to_owned());
    Registry::of(&caller)?.execute(&caller, command).await?;
    Ok(NoContent)
}

async fn cluster_id(caller: Caller, _: RegistryPath) -> Result<V1<Value>> {
    let id = caller.kafka().describe_cluster(false).await?.cluster_id;
    let clusters = json!({"kafka-cluster": id, "schema-registry-cluster": "schema-registry"});
    Ok(V1(
        json!({"id": "", "scope": {"path": [], "clusters": clusters}}),
    ))
}

async fn version(_: Caller, _: RegistryPath) -> Result<V1<Value>> {
    Ok(V1(
        json!({"version": env!("CARGO_PKG_VERSION"), "commitId": "unknown"}),
    ))
}
