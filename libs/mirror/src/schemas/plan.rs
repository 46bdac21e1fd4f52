//! Reads the source registry, and decides which versions are copied and in which order.

use super::registry::{
    COPIED_FIELDS, Fields, MaxIds, Registry, Schema, VersionKey, Versions, display_path, optional,
    settings_path,
};
use super::settings::{COPIED_SETTINGS, RegistrySettings};
use super::{ImportError, ImportOptions, Result, refuse_if_any};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Fields that only repeat or describe the copied ones.
const IGNORED_FIELDS: [&str; 5] = ["subject", "deleted", "guid", "ts", "compatibility"];
const METADATA_FIELDS: [&str; 3] = ["metadata", "defaultMetadata", "overrideMetadata"];
/// The most IDs of one context that are requested in the search for hidden subjects.
const MAX_PROBED_IDS: usize = 10_000;
/// In a reference, this version stands for the latest. The target resolves it.
const LATEST_VERSION: i32 = -1;

/// The content of the source when the import began.
pub struct Plan {
    /// Whether each version of the source is soft-deleted.
    pub is_deleted: BTreeMap<VersionKey, bool>,
    pub copied: Versions,
    pub skipped: Versions,
    /// The copied versions, each after those that it refers to.
    pub order: Vec<VersionKey>,
    /// The subjects of the copied versions.
    pub subjects: BTreeSet<String>,
    pub contexts: BTreeSet<String>,
    pub settings: RegistrySettings,
    pub max_ids: MaxIds,
}

impl Plan {
    pub async fn read(source: &Registry, options: &ImportOptions) -> Result<Plan> {
        let is_deleted = source.list_versions().await?;
        let listed = source.read_versions(is_deleted.keys()).await?;
        for name in &options.skip {
            if !listed.keys().any(|key| is_named(key, name)) {
                let problem = format!("--skip {name}: the source has no such subject or version");
                return Err(ImportError::Refused(problem));
            }
        }
        let (skipped, copied): (Versions, Versions) = listed
            .into_iter()
            .partition(|(key, _)| options.skip.iter().any(|name| is_named(key, name)));

        let subjects = BTreeSet::from_iter(copied.keys().map(|key| key.subject.clone()));
        let mut contexts = BTreeSet::from([String::new()]);
        contexts.extend(is_deleted.keys().map(|key| key.context().to_owned()));
        let mut plan = Plan {
            settings: RegistrySettings::read(source, &contexts, &subjects).await?,
            order: references_first(&copied)?,
            max_ids: MaxIds::new(),
            is_deleted,
            copied,
            skipped,
            subjects,
            contexts,
        };
        let max_ids = source.max_ids(&plan.known_ids()).await?;
        plan.max_ids = max_ids;

        if !options.assume_complete
            && let Some(doubt) = plan.find_hidden(source).await?
        {
            return Err(ImportError::Refused(format!(
                "the source may hide subjects from this login: {doubt}; if the login may read all \
                 subjects, add --assume-complete"
            )));
        }
        plan.check_supported(source, options).await?;
        Ok(plan)
    }

    fn ids(&self) -> impl Iterator<Item = (&str, i32)> {
        let versions = self.skipped.iter().chain(&self.copied);
        versions.map(|(key, schema)| (key.context(), schema.id))
    }

    /// Returns one ID of each context. It is that of a copied version if the context has any.
    pub fn known_ids(&self) -> BTreeMap<&str, i32> {
        let mut known_ids = BTreeMap::new();
        known_ids.extend(self.ids());
        known_ids
    }

    pub async fn check_unchanged(&self, source: &Registry) -> Result<()> {
        let is_deleted = source.list_versions().await?;
        let max_ids = source.max_ids(&self.known_ids()).await?;
        let settings = RegistrySettings::read(source, &self.contexts, &self.subjects).await?;
        if is_deleted == self.is_deleted && max_ids == self.max_ids && settings == self.settings {
            return Ok(());
        }
        let problem = "the source changed during the import; stop all changes, and run this again";
        Err(ImportError::Refused(problem.to_owned()))
    }

    /// Returns why the plan may be incomplete. Lists omit the subjects that the login may not read.
    async fn find_hidden(&self, source: &Registry) -> Result<Option<String>> {
        // Only Millrace has this route. It responds with 403 instead of omitting a subject.
        if optional(source.get::<Value>(&["all-subjects"], &[]).await)?.is_some() {
            return Ok(None);
        }

        let listed = BTreeSet::from_iter(self.ids());
        let names: Option<Vec<String>> = optional(source.get(&["contexts"], &[]).await)?;
        let names = names.filter(|names| !names.is_empty());
        for name in names.unwrap_or_else(|| vec![".".to_owned()]) {
            let context = match name.as_str() {
                "." => String::new(),
                name => format!(":{name}:"),
            };
            let Some(&Some(max_id)) = self.max_ids.get(&context) else {
                let doubt = format!("the highest id of the context '{name}' is unknown");
                return Ok(Some(doubt));
            };

            let unlisted: Vec<i32> = (1..=max_id)
                .filter(|&id| !listed.contains(&(context.as_str(), id)))
                .take(MAX_PROBED_IDS + 1)
                .collect();
            if unlisted.len() > MAX_PROBED_IDS {
                let doubt = format!("the context '{name}' has too many unlisted ids to try them");
                return Ok(Some(doubt));
            }
            for id in unlisted {
                if source.by_id(&context, id).await?.is_some() {
                    return Ok(Some(format!(
                        "no listed subject has the schema {id} of the context '{name}'"
                    )));
                }
            }
        }
        Ok(None)
    }

    /// Rejects any other field or setting that is in use. A client that finds no rule would, for
    /// example, stop encrypting a field.
    async fn check_supported(&self, source: &Registry, options: &ImportOptions) -> Result<()> {
        let mut accepted = Vec::from_iter(options.drop.iter().map(String::as_str));
        accepted.extend(COPIED_FIELDS);
        accepted.extend(COPIED_SETTINGS);
        accepted.extend(IGNORED_FIELDS);
        if options.drop_metadata {
            accepted.extend(METADATA_FIELDS);
        }

        for (key, schema) in &self.copied {
            check_fields(&key.to_string(), &schema.fields, &accepted)?;
        }
        for (owner, fields) in &self.settings.0 {
            let path = display_path(&settings_path("config", owner));
            check_fields(&path, fields, &accepted)?;
        }
        if !accepted.contains(&"alias") {
            for context in &self.contexts {
                reject_aliases(source, context).await?;
            }
        }
        Ok(())
    }
}

fn is_named(key: &VersionKey, name: &str) -> bool {
    name == key.subject || name == format!("{}:{}", key.subject, key.version)
}

fn check_fields(owner: &str, fields: &Fields, accepted: &[&str]) -> Result<()> {
    for (name, value) in fields {
        let is_in_use = match value {
            Value::Object(parts) => parts.values().any(is_set),
            value => is_set(value),
        };
        if is_in_use && !accepted.contains(&name.as_str()) {
            return Err(unsupported(owner, name));
        }
    }
    Ok(())
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_i64() != Some(0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn unsupported(owner: &str, field: &str) -> ImportError {
    let option = if METADATA_FIELDS.contains(&field) {
        "--drop-metadata".to_owned()
    } else {
        format!("--drop {field}")
    };
    ImportError::Refused(format!(
        "{owner} has {field}, which is not supported; {option} leaves it out"
    ))
}

/// An alias has no versions, so it appears only in the list of schemas, with its subject.
async fn reject_aliases(source: &Registry, context: &str) -> Result<()> {
    let mut seen: BTreeSet<String> = BTreeSet::new();
    loop {
        let seen_before = seen.len();
        let offset = seen_before.to_string();
        let query = [
            ("aliases", "true"),
            ("latestOnly", "true"),
            ("subjectPrefix", context),
            ("offset", offset.as_str()),
        ];
        let page: Option<Vec<Value>> = optional(source.get(&["schemas"], &query).await)?;
        for schema in page.unwrap_or_default() {
            let subject = schema["subject"].as_str().unwrap_or_default();
            if is_set(&schema["aliases"]) {
                return Err(unsupported(subject, "alias"));
            }
            seen.insert(format!("{subject}:{}", schema["version"]));
        }

        // A source may limit the size of a page, or ignore the offset.
        if seen.len() == seen_before {
            return Ok(());
        }
    }
}

/// Returns the versions that a schema refers to. An unqualified subject is in the same context.
fn references(key: &VersionKey, schema: &Schema) -> Vec<VersionKey> {
    let field = schema.fields.get("references");
    let mut references = field
        .and_then(|field| Vec::<VersionKey>::deserialize(field).ok())
        .unwrap_or_default();
    for reference in &mut references {
        reference.subject = match reference.context() {
            "" => format!("{}{}", key.context(), reference.subject),
            _ => reference.subject.trim_start_matches(":.:").to_owned(),
        };
    }
    references
}

/// Returns the order of the import, and fails if it would lack a referenced version.
fn references_first(versions: &Versions) -> Result<Vec<VersionKey>> {
    let mut waiting: BTreeMap<&VersionKey, Vec<VersionKey>> = versions
        .iter()
        .map(|(key, schema)| (key, references(key, schema)))
        .collect();

    // Each round takes the versions whose references were all taken in earlier rounds.
    let mut order = Vec::new();
    loop {
        let ready: BTreeSet<VersionKey> = waiting
            .iter()
            .filter(|(_, needed)| needed.is_empty())
            .map(|(&key, _)| key.clone())
            .collect();
        if ready.is_empty() {
            break;
        }
        waiting.retain(|_, needed| !needed.is_empty());
        for needed in waiting.values_mut() {
            needed.retain(|key| key.version != LATEST_VERSION && !ready.contains(key));
        }
        order.extend(ready);
    }

    let problems = waiting.iter().map(|(key, needed)| {
        let missing = &needed[0];
        let option = key.skip_option();
        format!("{key} refers to {missing}, which cannot be copied; {option} leaves it out")
    });
    refuse_if_any(problems.collect())?;
    Ok(order)
}
