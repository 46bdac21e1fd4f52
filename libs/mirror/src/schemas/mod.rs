//! Copies the schemas of one registry to another through their REST APIs, with the same IDs and
//! version numbers. Contexts, soft-deleted versions and compatibility settings are copied too.
//!
//! - `registry` has the requests, and `settings` reads, writes and compares the settings.
//! - `plan` reads the source, and rejects anything that cannot be copied.
//! - `conflicts` compares the plan with the target's own schemas.
//!
//! **Invariant:** the source is only read, and the target is written only after all checks have
//! passed. An interrupted import can be repeated.

mod conflicts;
mod plan;
mod registry;
mod settings;

use millrace_admin::rest::{Method, RestClient, RestError};
use plan::Plan;
use registry::{Registry, context_name, display_path, optional, settings_path};
use serde_json::json;
use std::collections::BTreeMap;

/// A temporary subject that reserves the source's highest ID.
const PLACEHOLDER_SUBJECT: &str = "import-schemas-highest-id";
const IMPORT_MODE: &str = "IMPORT";
const WRITABLE_MODE: &str = "READWRITE";

/// The options of `millracectl mirror schemas`, under whose names the errors suggest them.
#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    /// Whether the target may already have schemas.
    pub force: bool,
    pub drop_metadata: bool,
    /// Unsupported fields and settings to leave out.
    pub drop: Vec<String>,
    /// Subjects or versions to leave out, as `SUBJECT` or `SUBJECT:VERSION`.
    pub skip: Vec<String>,
    /// Whether to trust that the source lists all subjects for this login.
    pub assume_complete: bool,
}

/// The numbers of copied versions and subjects.
#[derive(Clone, Copy, Debug)]
pub struct ImportSummary {
    pub versions: usize,
    pub subjects: usize,
}

#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("{request} failed: {cause}")]
    Request { request: String, cause: RestError },
    /// One line for each reason why the import cannot continue.
    #[error("{0}")]
    Refused(String),
}

type Result<T> = std::result::Result<T, ImportError>;

/// The target's mode in each context that is copied.
type Modes = BTreeMap<String, String>;

/// Copies `source` to `target`. Even a failed import can add to `warnings`.
pub async fn import(
    source: RestClient,
    target: RestClient,
    options: &ImportOptions,
    warnings: &mut Vec<String>,
) -> Result<ImportSummary> {
    let source = &Registry::new("source", source);
    let target = &Registry::new("target", target);
    let plan = &Plan::read(source, options).await?;

    let mut modes = Modes::new();
    for context in &plan.contexts {
        modes.insert(context.clone(), target.mode(context).await?);
    }

    let imported: Result<()> = async {
        conflicts::check_target(target, plan, &modes, options.force, warnings).await?;
        for context in &plan.contexts {
            target.enter_import_mode(context, options.force).await?;
            modes.insert(context.clone(), IMPORT_MODE.to_owned());
        }

        write_versions(target, plan).await?;
        write_max_ids(target, plan, warnings).await?;
        plan.settings.write(target).await?;

        plan.check_unchanged(source).await?;
        conflicts::check_result(target, plan).await?;
        for context in &plan.contexts {
            target.leave_import_mode(context).await?;
            modes.remove(context);
        }
        Ok(())
    }
    .await;

    modes.retain(|_, mode| *mode == IMPORT_MODE);
    warnings.extend(modes.keys().map(|context| explain_import_mode(context)));
    imported.map(|()| ImportSummary {
        versions: plan.copied.len(),
        subjects: plan.subjects.len(),
    })
}

fn refuse_if_any(problems: Vec<String>) -> Result<()> {
    if problems.is_empty() {
        return Ok(());
    }
    Err(ImportError::Refused(problems.join("\n")))
}

/// Imports the versions, and then fails if the target has rejected any of them.
async fn write_versions(target: &Registry, plan: &Plan) -> Result<()> {
    let mut problems = Vec::new();
    let mut skip_options = Vec::new();
    for key in &plan.order {
        let schema = &plan.copied[key];
        let assigned = match target.register(&key.subject, &schema.body()).await {
            Err(error) if error.is_invalid_schema() => {
                problems.push(format!("{key}: {error}"));
                skip_options.push(key.skip_option());
                continue;
            }
            result => result?,
        };
        if assigned["id"] != schema.id {
            let problem = format!("{key} got the id {}, not {}", assigned["id"], schema.id);
            return Err(ImportError::Refused(problem));
        }

        // Until it is deleted, clients of the target may get this version as the latest.
        if plan.is_deleted[key] {
            let version = key.version.to_string();
            let path = ["subjects", &key.subject, "versions", &version];
            optional(target.change(Method::DELETE, &path, &[], None).await)?;
        }
    }

    if !skip_options.is_empty() {
        let options = skip_options.join(" ");
        problems.push(format!("To leave these versions out, add: {options}"));
    }
    refuse_if_any(problems)
}

/// Imports and deletes a schema with the highest ID, so that no deleted ID is assigned again.
async fn write_max_ids(target: &Registry, plan: &Plan, warnings: &mut Vec<String>) -> Result<()> {
    for (context, current) in target.max_ids(&plan.known_ids()).await? {
        let subject = format!("{context}{PLACEHOLDER_SUBJECT}");
        match plan.max_ids[&context] {
            None => warnings.push(format!(
                "the source does not report the highest id of {}",
                context_name(&context)
            )),
            Some(id) if Some(id) > current => {
                let placeholder = json!({"id": id, "schema": "\"null\""});
                target.register(&subject, &placeholder).await?;
            }
            Some(_) => {}
        }

        // An interrupted import may have left the subject behind, too.
        for permanent in ["false", "true"] {
            let path = ["subjects", &subject];
            let query = [("permanent", permanent)];
            optional(target.change(Method::DELETE, &path, &query, None).await)?;
        }
    }
    Ok(())
}

fn explain_import_mode(context: &str) -> String {
    let path = display_path(&settings_path("mode", context));
    let request = if context.is_empty() {
        format!(r#"PUT {path} {{"mode": "{WRITABLE_MODE}"}}"#)
    } else {
        format!("DELETE {path}")
    };
    format!(
        "the target is still in the mode IMPORT in {}, and rejects new schemas there. Run this \
         again, or abandon the import with: {request}",
        context_name(context)
    )
}
