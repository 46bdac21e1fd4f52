//! Reads settings from files, and resolves references to config providers (KIP-297).
//!
//! A worker's file has Java properties, and a connector's has properties or JSON. A value can hold
//! a reference such as `${file:/etc/db.properties:password}`, which keeps a secret out of the
//! settings. [`ConfigProviders`] replaces it with a property from a file, the contents of a file,
//! or an environment variable.

use crate::file_access::FileAccess;
use crate::settings::{RawConfig, SettingError, without_vendor_package};
use anyhow::Context as _;
use millrace_client::properties::Properties;
use regex::Regex;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// `${provider:key}` or `${provider:path:key}` (KIP-297).
static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$\{([^}:]+):(?:([^}]*?):)?([^}]*)\}").expect("a valid pattern"));

/// The body of `POST /connectors`, which may also be a connector's file.
#[derive(Deserialize)]
pub struct NewConnector {
    pub name: Option<String>,
    pub config: BTreeMap<String, Value>,
    pub initial_state: Option<crate::worker::TargetState>,
}

pub fn read_properties(path: &Path) -> Result<RawConfig, millrace_client::Error> {
    let properties = Properties::read(path)?;
    Ok(properties
        .iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect())
}

/// Reads properties, a JSON object with the settings, or the JSON form of `NewConnector`.
pub fn read_connector(path: &Path) -> anyhow::Result<NewConnector> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let config = if !bytes.trim_ascii_start().starts_with(b"{") {
        read_properties(path)?
            .into_iter()
            .map(|(name, value)| (name, value.into()))
            .collect()
    } else {
        let invalid = || format!("{} is not a connector in JSON", path.display());
        let fields: BTreeMap<String, Value> =
            serde_json::from_slice(&bytes).with_context(invalid)?;
        if fields.get("config").is_some_and(Value::is_object) {
            return serde_json::from_slice(&bytes).with_context(invalid);
        }
        fields
    };
    Ok(NewConnector {
        name: None,
        config,
        initial_state: None,
    })
}

/// Converts numbers and booleans to text, and drops null values.
pub fn from_json(config: BTreeMap<String, Value>) -> RawConfig {
    let entries = config.into_iter().filter_map(|(name, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((name, text)),
        other => Some((name, other.to_string())),
    });
    entries.collect()
}

#[derive(Clone, Copy)]
enum ProviderKind {
    File,
    Directory,
    Environment,
}

#[derive(Clone)]
struct Provider {
    kind: ProviderKind,
    /// Empty if all paths are allowed.
    allowed_paths: Vec<PathBuf>,
    allowed_variables: Option<Regex>,
}

/// The sources of external values that the worker declares in `config.providers`, by name.
#[derive(Clone, Default)]
pub struct ConfigProviders(BTreeMap<String, Provider>);

impl ConfigProviders {
    pub fn new(worker: &RawConfig) -> Result<ConfigProviders, SettingError> {
        let list = |name: &str| {
            let items = worker
                .get(name)
                .into_iter()
                .flat_map(|value| value.split(','));
            Vec::from_iter(items.map(str::trim).filter(|item| !item.is_empty()))
        };

        let mut providers = BTreeMap::new();
        for name in list("config.providers") {
            let setting = |suffix: &str| format!("config.providers.{name}.{suffix}");
            let kind = match list(&setting("class"))
                .first()
                .map(|class| without_vendor_package(class))
            {
                Some("FileConfigProvider") => ProviderKind::File,
                Some("DirectoryConfigProvider") => ProviderKind::Directory,
                Some("EnvVarConfigProvider") => ProviderKind::Environment,
                _ => {
                    let expected = "expected FileConfigProvider, DirectoryConfigProvider or \
                        EnvVarConfigProvider";
                    return Err(SettingError::new(&setting("class"), expected));
                }
            };

            let pattern = setting("param.allowlist.pattern");
            let allowed_variables = worker
                .get(&pattern)
                .map(|allowed| Regex::new(&format!("^(?:{allowed})$")));
            let provider = Provider {
                kind,
                allowed_paths: list(&setting("param.allowed.paths"))
                    .into_iter()
                    .map(PathBuf::from)
                    .collect(),
                allowed_variables: allowed_variables
                    .transpose()
                    .map_err(|error| SettingError::new(&pattern, error))?,
            };
            providers.insert(name.to_owned(), provider);
        }
        Ok(ConfigProviders(providers))
    }

    /// Replaces the references to these providers. Other text, such as `${topic}`, stays.
    /// `files` applies to the providers that have no limits of their own.
    pub fn resolve(&self, raw: &RawConfig, files: &FileAccess) -> Result<RawConfig, SettingError> {
        let resolved = raw.iter().map(|(name, text)| {
            let mut problem = None;
            let text = REFERENCE.replace_all(text, |found: &regex::Captures<'_>| {
                let Some(provider) = self.0.get(&found[1]) else {
                    return found[0].to_owned();
                };
                let path = found.get(2).map_or("", |path| path.as_str());
                provider
                    .read(Path::new(path), &found[3], files)
                    .unwrap_or_else(|error| {
                        problem = Some(format!("cannot resolve {}: {error}", &found[0]));
                        String::new()
                    })
            });
            match problem {
                None => Ok((name.clone(), text.into_owned())),
                Some(problem) => Err(SettingError::new(name, problem)),
            }
        });
        resolved.collect()
    }

    /// Returns the values for which the references in `raw` stand, longest first.
    pub fn referenced_values(&self, raw: &RawConfig, files: &FileAccess) -> Vec<String> {
        let references = raw.values().flat_map(|text| REFERENCE.captures_iter(text));
        let mut values = Vec::from_iter(references.filter_map(|found| {
            let path = Path::new(found.get(2).map_or("", |path| path.as_str()));
            let value = self.0.get(&found[1])?.read(path, &found[3], files).ok()?;
            Some(value.trim().to_owned())
        }));
        values.sort_by_key(|value| std::cmp::Reverse(value.len()));
        values
    }
}

impl Provider {
    fn read(&self, path: &Path, key: &str, files: &FileAccess) -> anyhow::Result<String> {
        match self.kind {
            ProviderKind::File => read_properties(&self.check(path, files)?)?
                .remove(key)
                .context("the file has no such key"),
            ProviderKind::Directory => Ok(std::fs::read_to_string(
                self.check(&path.join(key), files)?,
            )?),
            ProviderKind::Environment => {
                let is_allowed = self
                    .allowed_variables
                    .as_ref()
                    .map_or(!files.is_restricted(), |pattern| pattern.is_match(key));
                anyhow::ensure!(is_allowed, "the variable is not in allowlist.pattern");
                Ok(std::env::var(key)?)
            }
        }
    }

    fn check(&self, path: &Path, files: &FileAccess) -> anyhow::Result<PathBuf> {
        if self.allowed_paths.is_empty() {
            return Ok(files.resolve(path)?);
        }
        let resolved = FileAccess::Within(self.allowed_paths.clone()).resolve(path);
        resolved.ok().context("the path is not in allowed.paths")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved_only_within_the_allowed_paths() {
        let root = tempfile::tempdir().expect("a directory");
        let allowed = root.path().join("allowed");
        std::fs::create_dir(&allowed).expect("a directory");
        std::fs::write(allowed.join("password"), "s3cret").expect("a file");
        std::fs::write(root.path().join("other"), "hidden").expect("a file");
        let allowed = allowed.display().to_string();
        let worker = [
            ("config.providers", "dir"),
            ("config.providers.dir.class", "DirectoryConfigProvider"),
            ("config.providers.dir.param.allowed.paths", &allowed),
        ];
        let worker = worker.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let providers = ConfigProviders::new(&worker.into()).expect("providers");
        let resolve = |text: String| {
            providers
                .resolve(&[("a".to_owned(), text)].into(), &FileAccess::Unrestricted)
                .map(|resolved| resolved["a"].clone())
        };
        assert_eq!(
            resolve(format!("${{topic}}-${{dir:{allowed}:password}}")),
            Ok("${topic}-s3cret".to_owned())
        );
        let error = resolve(format!("${{dir:{allowed}:../other}}")).expect_err("an error");
        assert!(error.message.ends_with("the path is not in allowed.paths"));
    }
}
