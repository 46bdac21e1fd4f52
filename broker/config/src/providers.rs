//! Placeholders in the settings file (KIP-421), which keep secrets out of it.
//!
//! ```text
//! config.providers=env,file
//! config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
//! config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
//! ssl.keystore.password=${env:KEYSTORE_PASSWORD}
//! ssl.key.password=${file:/etc/secrets.properties:key.password}
//! ```

use super::properties::{self, Properties};
use super::sources::SettingsFile;
use std::collections::BTreeMap;
use std::path::Path;

/// The prefix of the settings that define providers.
pub(super) const PREFIX: &str = "config.providers.";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

#[derive(Clone, Copy)]
enum ProviderKind {
    /// `${alias:NAME}`
    Environment,
    /// `${alias:PROPERTIES_FILE:KEY}`
    File,
    /// `${alias:DIRECTORY:FILE}`
    Directory,
}

impl ProviderKind {
    fn from_class(class: &str) -> Option<ProviderKind> {
        match class.trim().strip_prefix(PACKAGE)? {
            "EnvVarConfigProvider" => Some(ProviderKind::Environment),
            "FileConfigProvider" => Some(ProviderKind::File),
            "DirectoryConfigProvider" => Some(ProviderKind::Directory),
            _ => None,
        }
    }
}

/// Checks a setting whose name starts with [`PREFIX`]. Parameters only restrict what a provider may
/// read for others, so they have no effect on the broker's own file.
pub(super) fn check_definition(name: &str, value: &str) -> Result<(), String> {
    if name.contains(".param.")
        || (name.ends_with(".class") && ProviderKind::from_class(value).is_some())
    {
        Ok(())
    } else {
        Err(format!(
            "only the classes EnvVarConfigProvider, FileConfigProvider and DirectoryConfigProvider \
         of {} are supported",
            PACKAGE.trim_end_matches('.')
        ))
    }
}

pub(super) struct Providers<'a> {
    by_alias: BTreeMap<&'a str, ProviderKind>,
    environment: &'a [(String, String)],
}

impl<'a> Providers<'a> {
    pub fn new(file: &'a Properties, environment: &'a [(String, String)]) -> Providers<'a> {
        let providers = file
            .get("config.providers")
            .unwrap_or_default()
            .split(',')
            .map(str::trim)
            .filter_map(|alias| {
                Some((
                    alias,
                    ProviderKind::from_class(file.get(&format!("{PREFIX}{alias}.class"))?)?,
                ))
            });
        Providers {
            by_alias: providers.collect(),
            environment,
        }
    }

    /// Replaces the placeholders of defined providers. Unlike in Kafka, a missing value is an error,
    /// so that a placeholder never becomes a password.
    pub fn resolve(&self, mut text: &str) -> Result<String, String> {
        let mut resolved = String::new();
        while let Some((before, rest)) = text.split_once("${")
            && let Some((placeholder, after)) = rest.split_once('}')
        {
            resolved.push_str(before);
            let (alias, reference) = placeholder.split_once(':').unwrap_or_default();
            resolved.push_str(&match self.by_alias.get(alias) {
                Some(kind) => self
                    .read(*kind, reference)
                    .map_err(|reason| format!("cannot resolve ${{{placeholder}}}: {reason}"))?,
                None => format!("${{{placeholder}}}"),
            });
            text = after;
        }
        Ok(resolved + text)
    }

    fn read(&self, kind: ProviderKind, reference: &str) -> Result<String, String> {
        let (path, key) = reference.split_once(':').unwrap_or(("", reference));
        match kind {
            ProviderKind::Environment => {
                let variable = self.environment.iter().find(|(name, _)| name == key);
                Ok(variable.ok_or("the variable is not set")?.1.clone())
            }
            ProviderKind::File => {
                let file =
                    SettingsFile::read(Path::new(path)).map_err(|error| error.to_string())?;
                Ok(file
                    .properties
                    .get(key)
                    .ok_or("the file has no such key")?
                    .to_owned())
            }
            ProviderKind::Directory => {
                let bytes = std::fs::File::open(Path::new(path).join(key))
                    .and_then(properties::read_bounded);
                String::from_utf8(bytes.map_err(|error| error.to_string())?)
                    .map_err(|_| "the file is not UTF-8".to_owned())
            }
        }
    }
}
