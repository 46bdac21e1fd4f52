//! The compatibility settings of an import. Their *owner* is a subject or a context. A subject
//! inherits from its context, and a context from the global context.

use super::Result;
use super::registry::{
    Fields, Registry, WITH_INHERITED, context_of, display_path, optional, settings_path,
};
use millrace_admin::rest::Method;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const NORMALIZE: &str = "normalize";
pub const COPIED_SETTINGS: [&str; 2] = ["compatibilityLevel", NORMALIZE];
const GLOBAL_CONTEXT: &str = ":.__GLOBAL:";

/// The source's settings by owner. An owner without settings has an empty entry.
#[derive(PartialEq)]
pub struct RegistrySettings(pub BTreeMap<String, Fields>);

impl RegistrySettings {
    pub async fn read(
        source: &Registry,
        contexts: &BTreeSet<String>,
        subjects: &BTreeSet<String>,
    ) -> Result<RegistrySettings> {
        let mut owners = Vec::from_iter(contexts.union(subjects).cloned());
        if contexts.iter().any(|context| !context.is_empty()) {
            owners.push(GLOBAL_CONTEXT.to_owned());
        }

        let mut settings = BTreeMap::new();
        for owner in owners {
            // A context may inherit a default that differs from the target's.
            let is_named_context = !owner.is_empty() && contexts.contains(&owner);
            let query = if is_named_context {
                WITH_INHERITED
            } else {
                &[]
            };
            let found = source.get(&settings_path("config", &owner), query).await;
            let fields: Option<Fields> = optional(found)?;
            settings.insert(owner, fields.unwrap_or_default());
        }
        Ok(RegistrySettings(settings))
    }

    /// Returns the settings that the import writes for `owner`.
    fn own(&self, owner: &str) -> Fields {
        let mut fields = self.0.get(owner).cloned().unwrap_or_default();
        fields.retain(|name, value| COPIED_SETTINGS.contains(&name.as_str()) && !value.is_null());
        fields
    }

    /// Returns the settings that apply to `owner`, including the inherited ones.
    fn effective(&self, owner: &str) -> Fields {
        let mut fields = self.own(GLOBAL_CONTEXT);
        fields.extend(self.own(context_of(owner)));
        fields.extend(self.own(owner));
        fields
    }

    pub async fn write(&self, target: &Registry) -> Result<()> {
        for owner in self.0.keys().filter(|owner| !self.own(owner).is_empty()) {
            let path = settings_path("config", owner);
            let body = Value::from(self.own(owner));
            target.change(Method::PUT, &path, &[], Some(&body)).await?;
        }
        Ok(())
    }

    /// Describes how the settings that apply to `owner` differ in the target.
    pub async fn differences(&self, target: &Registry, owner: &str) -> Result<Vec<String>> {
        let path = settings_path("config", owner);
        let shown = display_path(&path);
        let mut differences = Vec::new();
        if self.own(owner).is_empty() {
            let is_subject = owner != context_of(owner);
            if is_subject && optional(target.get::<Value>(&path, &[]).await)?.is_some() {
                differences.push(format!("only the target has {shown}; delete it there"));
            }
            return Ok(differences);
        }

        let mut expected = self.effective(owner);
        let mut actual: Fields = target.get(&path, WITH_INHERITED).await?;
        for fields in [&mut expected, &mut actual] {
            fields.entry(NORMALIZE).or_insert(Value::Bool(false));
        }
        for (name, value) in expected {
            let found = actual.remove(&name).unwrap_or_default();
            if found != value {
                differences.push(format!(
                    "{shown}: {name} is {value} in the source, but {found} in the target"
                ));
            }
        }
        Ok(differences)
    }

    /// Describes the settings that would change for the target's `other_subjects`, and those that
    /// the import would not replace.
    pub async fn conflicts(
        &self,
        target: &Registry,
        other_subjects: &BTreeSet<&str>,
    ) -> Result<Vec<String>> {
        let shared: BTreeSet<&str> = other_subjects
            .iter()
            .flat_map(|&subject| [context_of(subject), GLOBAL_CONTEXT])
            .collect();

        let mut conflicts = Vec::new();
        for owner in self.0.keys() {
            if shared.contains(owner.as_str()) {
                for difference in self.differences(target, owner).await? {
                    conflicts.push(format!(
                        "{difference}, whose other subjects it applies to; make them equal first"
                    ));
                }
            }

            if self.own(owner).is_empty() {
                conflicts.extend(self.differences(target, owner).await?);
            } else if !self.effective(owner).contains_key(NORMALIZE) {
                // Writing the other settings would leave the target's `normalize` in place.
                let path = settings_path("config", owner);
                let actual: Value = target.get(&path, WITH_INHERITED).await?;
                if actual[NORMALIZE].as_bool() == Some(true) {
                    conflicts.push(format!(
                        "{}: normalize is set only in the target; set it to false there",
                        display_path(&path)
                    ));
                }
            }
        }
        Ok(conflicts)
    }
}
