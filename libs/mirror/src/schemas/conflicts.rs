//! Compares the target registry with the plan, before and after the import. It changes nothing.

use super::plan::Plan;
use super::registry::{
    Registry, Schema, VersionKey, Versions, context_of, display_path, settings_path,
};
use super::{IMPORT_MODE, Modes, PLACEHOLDER_SUBJECT, Result, WRITABLE_MODE, refuse_if_any};
use std::collections::{BTreeMap, BTreeSet};

/// Fails if the import would conflict with the target's modes, schemas or settings.
pub async fn check_target(
    target: &Registry,
    plan: &Plan,
    modes: &Modes,
    is_forced: bool,
    warnings: &mut Vec<String>,
) -> Result<()> {
    let mut problems = Vec::new();
    for (context, mode) in modes {
        if mode != WRITABLE_MODE && mode != IMPORT_MODE {
            let path = display_path(&settings_path("mode", context));
            problems.push(format!(
                "{path} is {mode} in the target; set it to {WRITABLE_MODE} first"
            ));
        }
    }

    // Other subjects are the target's own, or copies of subjects that the source has since deleted.
    let listed = target.list_versions().await?;
    let others: BTreeSet<&str> = listed
        .keys()
        .filter(|key| !plan.subjects.contains(&key.subject))
        .filter(|key| key.subject.strip_prefix(key.context()) != Some(PLACEHOLDER_SUBJECT))
        .map(|key| key.subject.as_str())
        .collect();
    let mut neighbors = Vec::from_iter(others.iter().copied());
    neighbors.retain(|subject| plan.contexts.contains(context_of(subject)));
    if !neighbors.is_empty() {
        let message = format!("the target has other subjects: {}", neighbors.join(", "));
        if is_forced {
            warnings.push(message);
        } else {
            problems.push(format!("{message}; --force keeps them"));
        }
    }

    let existing = target.read_versions(listed.keys()).await?;
    problems.extend(version_conflicts(target, plan, &existing).await?);
    problems.extend(plan.settings.conflicts(target, &others).await?);
    refuse_if_any(problems)
}

/// Describes the versions that cannot be copied beside the `existing` ones, and the existing
/// versions that must not remain.
async fn version_conflicts(
    target: &Registry,
    plan: &Plan,
    existing: &Versions,
) -> Result<Vec<String>> {
    let by_id: BTreeMap<(&str, i32), &VersionKey> = existing
        .iter()
        .map(|(key, schema)| ((key.context(), schema.id), key))
        .collect();

    let mut conflicts = Vec::new();
    for (key, schema) in &plan.copied {
        let id = schema.id;
        if let Some(other) = existing.get(key).filter(|other| other.id != id) {
            let other = other.id;
            conflicts.push(format!("{key} has the id {id}, but {other} in the target"));
        }
        if let Some(&other) = by_id.get(&(key.context(), id))
            && !is_same_schema(target, other, &existing[other], schema).await?
        {
            conflicts.push(format!(
                "{key} has the id {id}, which belongs to another schema of {} in the target; {} \
                 leaves it out",
                other.subject,
                key.skip_option()
            ));
        }
    }

    for (key, schema) in existing {
        let is_unwanted = if plan.subjects.contains(&key.subject) {
            !plan.copied.contains_key(key)
        } else if let Some(skipped) = plan.skipped.get(key) {
            is_same_schema(target, key, schema, skipped).await?
        } else {
            false
        };
        if is_unwanted {
            conflicts.push(format!(
                "the target has {key}, which the source lacks or --skip names; delete it \
                 permanently there"
            ));
        }
    }
    Ok(conflicts)
}

/// Returns whether the target's version `key` has the ID and the schema of the source's `original`.
async fn is_same_schema(
    target: &Registry,
    key: &VersionKey,
    existing: &Schema,
    original: &Schema,
) -> Result<bool> {
    let mut body = original.body();
    body["version"] = key.version.into();
    Ok(body == existing.body() || target.contains(&key.subject, &body).await?)
}

/// Fails unless the copied subjects have exactly the planned versions and settings.
pub async fn check_result(target: &Registry, plan: &Plan) -> Result<()> {
    let mut actual = target.list_versions().await?;
    actual.retain(|key, _| plan.subjects.contains(&key.subject));
    let state = |is_deleted: Option<bool>| match is_deleted {
        None => "absent",
        Some(false) => "active",
        Some(true) => "soft-deleted",
    };

    let mut problems = Vec::new();
    for key in BTreeSet::from_iter(actual.keys().chain(plan.copied.keys())) {
        let found = state(actual.get(key).copied());
        let expected = state(plan.copied.contains_key(key).then(|| plan.is_deleted[key]));
        if found != expected {
            problems.push(format!(
                "{key} is {found} in the target, but should be {expected}"
            ));
        }
    }
    for owner in plan.settings.0.keys() {
        problems.extend(plan.settings.differences(target, owner).await?);
    }
    refuse_if_any(problems)
}
