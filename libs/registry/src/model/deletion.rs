//! Deleting versions and subjects. A soft deletion hides a version but keeps its id readable. Only
//! a soft-deleted version can be deleted permanently.

use super::{
    Change, Outcome, Plan, State, SubjectVersion, VersionRef, context, not_permitted,
    require_writable,
};
use crate::error::{ErrorKind, Result};

/// Plans the deletion of one version or, without `version`, of the whole subject. Fails if a
/// remaining version refers to a deleted one.
pub fn plan(
    state: &State,
    subject: &str,
    version: Option<VersionRef>,
    is_permanent: bool,
) -> Result<Plan> {
    state.require_subject(subject, true)?;
    require_writable(state, Some(subject))?;
    let targets = select(state, subject, version, is_permanent)?;

    // Reject the deletion if another version refers to one of the targets.
    let is_selected = |name: &str, version| {
        name == subject
            && targets
                .binary_search_by_key(&version, |target| target.version)
                .is_ok()
    };
    let is_target = |stored: &SubjectVersion| is_selected(&stored.subject, stored.version);
    let is_import = state.mode(Some(subject)) == super::Mode::Import;
    // The id of a soft-deleted version must stay usable, and so must its references. An import may
    // soft-delete a referenced version, because its source may have done so.
    let is_protected = |other: &&SubjectVersion| (is_permanent || !is_import) && !is_target(other);
    for other in state.all(is_permanent).filter(is_protected) {
        let mut references = other.definition.references.iter();
        if let Some(target) = references
            .find(|reference| is_selected(&reference.target(&other.subject), reference.version))
        {
            return Err(ErrorKind::VersionReferenced.error(format!(
                "version {} of {} refers to version {} of {subject}",
                other.version, other.subject, target.version
            )));
        }
    }

    let mut changes = Vec::from_iter(targets.iter().map(|&target| {
        if is_permanent {
            Change::RemoveVersion(subject.to_owned(), target.version)
        } else {
            Change::Version(SubjectVersion {
                deleted: true,
                ..target.clone()
            })
        }
    }));
    if is_permanent {
        let context = context::of(subject);
        changes.push(Change::MaxId(
            context.to_owned(),
            Some(state.max_id(context)),
        ));
    }

    // The subject's settings are deleted with its last version, except in the middle of an import.
    if state
        .versions(subject, is_permanent || is_import)
        .all(is_target)
        && (is_permanent || !is_import)
    {
        let name = Some(subject);
        let owned = || Some(subject.to_owned());
        changes.extend(
            state
                .own_config(name)
                .map(|_| Change::Config(owned(), None)),
        );
        changes.extend(state.own_mode(name).map(|_| Change::Mode(owned(), None)));
    }

    let versions = targets.iter().map(|target| target.version).collect();
    Ok(Plan {
        changes,
        outcome: Outcome { id: 0, versions },
    })
}

/// Plans the removal of an empty context, with its settings and its highest id.
pub fn plan_context(state: &State, name: &str) -> Result<Plan> {
    let Some(subject) = context::settings_subject(name) else {
        return Err(not_permitted("the default context cannot be deleted"));
    };
    if !state.max_ids.contains_key(name) {
        return Err(ErrorKind::NotFound.error(format!("context {name} does not exist")));
    }
    require_writable(state, Some(&subject))?;
    if state
        .all(true)
        .any(|stored| context::of(&stored.subject) == name)
    {
        return Err(ErrorKind::ContextNotEmpty.error(format!(
            "context {name} has subjects; delete them permanently first"
        )));
    }
    Ok(Plan {
        changes: vec![
            Change::MaxId(name.to_owned(), None),
            Change::Config(Some(subject.clone()), None),
            Change::Mode(Some(subject), None),
        ],
        ..Plan::default()
    })
}

/// Returns the versions to delete, and checks that a soft deletion precedes a permanent one.
fn select<'a>(
    state: &'a State,
    subject: &str,
    version: Option<VersionRef>,
    is_permanent: bool,
) -> Result<Vec<&'a SubjectVersion>> {
    let (targets, name) = match version {
        None => {
            let targets = Vec::from_iter(state.versions(subject, is_permanent));
            (targets, format!("subject {subject}"))
        }
        Some(wanted) => {
            let with_deleted = is_permanent || wanted != VersionRef::Latest;
            let target = state.version(subject, wanted, with_deleted)?;
            (
                vec![target],
                format!("version {} of {subject}", target.version),
            )
        }
    };
    let is_soft_deleted = targets.iter().all(|target| target.deleted);
    let repeated = format!("{name} is soft-deleted; add permanent=true to remove it");
    let premature = format!("{name} must be soft-deleted first");
    match (is_permanent, is_soft_deleted, version) {
        (false, true, None) => Err(ErrorKind::SubjectSoftDeleted.error(repeated)),
        (false, true, Some(_)) => Err(ErrorKind::VersionSoftDeleted.error(repeated)),
        (true, false, None) => Err(ErrorKind::SubjectNotSoftDeleted.error(premature)),
        (true, false, Some(_)) => Err(ErrorKind::VersionNotSoftDeleted.error(premature)),
        _ => Ok(targets),
    }
}
