//! Reads a broker's static settings from the command line, the environment and a file, in that
//! order of precedence.

use super::carried_over::ZOOKEEPER_PREFIX;
use super::layers::{ConfigOrigin, StaticValue};
use super::per_listener::{ListenerKey, SUPER_USERS};
use super::properties::{self, Properties};
use super::providers::{self, Providers};
use super::setting::{Setting, Support, Validator};
use super::suggest::similar_names;
use super::value::{ConfigType, InvalidValue};
use super::{ConfigErrors, ConfigProblem, ConfigWarning, table};
use std::collections::{BTreeMap, HashMap};
use std::path::Path;

const PREFIX: &str = "MILLRACE_";

/// The prefix of the variables that tests read or pass to their child processes.
const TEST_PREFIX: &str = "MILLRACE_TEST_";

/// Other variables that have the prefix but are not settings.
const NOT_SETTINGS: &[&str] = &[
    // Read by the scripts and the logger.
    "MILLRACE_CACHE_DIR",
    "MILLRACE_HOME",
    "MILLRACE_LOG",
    // Images and installation scripts conventionally name the release in this variable.
    "MILLRACE_VERSION",
    // CONTRIBUTING.md has developers set these for tests.
    "MILLRACE_FROM",
    "MILLRACE_SEED",
    "MILLRACE_SEEDS",
    // A build that cannot inject the bug must not appear to have survived it.
    #[cfg(feature = "fault-injection")]
    "MILLRACE_INJECTED_BUG",
];

/// The sources of a broker's static configuration.
#[derive(Clone, Debug, Default)]
pub struct ConfigSources {
    /// The `name=value` arguments of `--override`. If a name is repeated, the last one wins.
    pub overrides: Vec<String>,
    /// All environment variables. Outside the image, only `MILLRACE_*` and `KAFKA_OPTS` apply.
    pub environment: Vec<(String, String)>,
    pub file: Option<SettingsFile>,
}

#[derive(Clone, Debug)]
pub struct SettingsFile {
    /// Used in error messages.
    pub path: String,
    pub properties: Properties,
}

#[derive(Debug, thiserror::Error)]
pub enum SettingsFileError {
    #[error("cannot read settings file {path}: {error}")]
    Read { path: String, error: std::io::Error },
    #[error("{path}: {error}")]
    Parse {
        path: String,
        error: properties::Error,
    },
}

impl SettingsFile {
    pub fn read(path: &Path) -> Result<SettingsFile, SettingsFileError> {
        let shown = path.display().to_string();
        let bytes = std::fs::File::open(path)
            .and_then(properties::read_bounded)
            .map_err(|error| SettingsFileError::Read {
                path: shown.clone(),
                error,
            })?;
        match Properties::parse_bytes(&bytes) {
            Ok(properties) => Ok(SettingsFile {
                path: shown,
                properties,
            }),
            Err(error) => Err(SettingsFileError::Parse { path: shown, error }),
        }
    }
}

/// The parsed static values, with the errors and warnings found while parsing them.
#[derive(Clone, Debug, Default)]
pub(super) struct ParsedSources {
    pub static_values: BTreeMap<&'static str, StaticValue>,
    pub listener_values: BTreeMap<ListenerKey, StaticValue>,
    pub errors: ConfigErrors,
    pub warnings: Vec<ConfigWarning>,
}

impl ParsedSources {
    pub fn from(sources: &ConfigSources) -> ParsedSources {
        let mut parsed = ParsedSources::default();
        if let Some(file) = &sources.file {
            parsed.add_file(file, &sources.environment);
        }
        parsed.add_environment_and_overrides(sources);
        parsed.add_jaas_file(sources, Path::new("/"));
        parsed
    }

    pub fn add_file(&mut self, file: &SettingsFile, environment: &[(String, String)]) {
        let providers = Providers::new(&file.properties, environment);
        for entry in file.properties.iter() {
            let origin = ConfigOrigin::File {
                path: file.path.clone(),
                line: entry.line,
            };
            self.add_with_placeholders(&providers, &entry.name, &entry.value, origin);
        }
    }

    pub fn add_with_placeholders(
        &mut self,
        providers: &Providers<'_>,
        name: &str,
        value: &str,
        origin: ConfigOrigin,
    ) {
        let value = if name.starts_with(providers::PREFIX) {
            providers::check_definition(name, value).map(|()| None)
        } else {
            providers.resolve(value).map(Some)
        };
        match value {
            Ok(Some(value)) => self.add_by_name(name, &value, origin),
            Ok(None) => {}
            Err(message) => self.errors.push(ConfigProblem {
                origin: Some(origin),
                setting: name.to_owned(),
                message,
            }),
        }
    }

    /// Adds the sources with the highest precedence, and warns about the settings without effect.
    pub fn add_environment_and_overrides(&mut self, sources: &ConfigSources) {
        self.add_environment(&sources.environment);
        for text in &sources.overrides {
            match text.split_once('=') {
                Some((name, value)) => self.add_by_name(name.trim(), value, ConfigOrigin::Override),
                None => self.errors.push(ConfigProblem {
                    origin: Some(ConfigOrigin::Override),
                    setting: text.clone(),
                    message: "expected name=value".to_owned(),
                }),
            }
        }
        self.collect_warnings();
        self.report_java_options(sources);
    }

    fn add_environment(&mut self, variables: &[(String, String)]) {
        let rows: HashMap<String, &'static Setting> = table::broker_settings()
            .map(|row| (row.variable(), row))
            .collect();
        let mut variables: Vec<&(String, String)> = variables.iter().collect();
        variables.sort();
        for (variable, value) in variables {
            if !is_meant_as_setting(variable, value) {
                continue;
            }
            let origin = ConfigOrigin::Environment(variable.clone());
            match (rows.get(variable), ListenerKey::name_of_variable(variable)) {
                (Some(row), _) => self.add_known(row, value, origin),
                (None, Some(name)) => self.add_by_name(&name, value, origin),
                (None, None) => {
                    let suggestions = similar_names(variable, rows.keys().map(String::as_str));
                    self.errors.push(ConfigProblem {
                        origin: None,
                        setting: format!("environment variable {variable}"),
                        message: unknown_setting_message(&suggestions),
                    });
                }
            }
        }
    }

    pub fn add_by_name(&mut self, name: &str, value: &str, origin: ConfigOrigin) {
        if let Some(row) = table::broker_setting(name) {
            return self.add_known(row, value, origin);
        }
        if name.starts_with(ZOOKEEPER_PREFIX) {
            return self.warnings.push(ConfigWarning {
                origin,
                name: "zookeeper.*",
                reason: "ZooKeeper is not used",
            });
        }

        let message = if let Some((key, row)) = ListenerKey::parse(name) {
            if key.is_valid() {
                if let Some(given) = self.parse_value(row, name, value, origin) {
                    self.listener_values.insert(key, given);
                }
                return;
            }
            match row.support {
                Support::Rejected(reason) => reason.to_owned(),
                Support::Supported | Support::Ignored(_) => format!(
                    "this setting cannot be set per listener; set {} for all listeners",
                    row.name
                ),
            }
        } else if name.starts_with("rsm.config.") || name.starts_with("rlmm.config.") {
            "tiered storage needs no plugin; remove this setting, and set \
             millrace.remote.storage.url"
                .to_owned()
        } else {
            unknown_setting_message(&similar_names(
                name,
                table::broker_settings().map(|row| row.name),
            ))
        };
        self.errors.push(ConfigProblem {
            origin: Some(origin),
            setting: name.to_owned(),
            message,
        });
    }

    fn add_known(&mut self, row: &'static Setting, text: &str, origin: ConfigOrigin) {
        if let Some(given) = self.parse_value(row, row.name, text, origin) {
            self.static_values.insert(row.name, given);
        }
    }

    /// Parses a value. Returns `None` if it is effectively unset, or if it is invalid, in which
    /// case the error is reported under `name`.
    fn parse_value(
        &mut self,
        row: &'static Setting,
        name: &str,
        text: &str,
        origin: ConfigOrigin,
    ) -> Option<StaticValue> {
        // An empty value leaves a null default unset. Lists are exempt, because an empty list of
        // directories is an error, and an empty list of super users must override another list.
        let is_list = row.kind == ConfigType::List || row.name == SUPER_USERS;
        if text.trim().is_empty() && row.default.is_none() && !is_list {
            return None;
        }

        let problem = |message: String| {
            let shown = if row.is_sensitive() { "[hidden]" } else { text };
            ConfigProblem {
                origin: Some(origin.clone()),
                setting: format!("{name}={shown}"),
                message,
            }
        };

        let value = match row.parse(text) {
            Ok(value) => value,
            Err(invalid) => {
                let reason = match invalid {
                    InvalidValue::Value { reason, .. } => reason,
                    InvalidValue::EmptyItem { .. } => "list items must not be empty".to_owned(),
                };
                let message = format!("{reason}; {}", usage_hint(row));
                self.errors.push(problem(message));
                return None;
            }
        };

        if let Support::Rejected(reason) = row.support
            && Some(&value) != row.default_value().as_ref()
        {
            self.errors.push(problem(reason.to_owned()));
            return None;
        }
        Some(StaticValue { value, origin })
    }

    fn collect_warnings(&mut self) {
        let broker_wide = self
            .static_values
            .iter()
            .map(|(name, given)| (*name, given));
        let per_listener = self
            .listener_values
            .iter()
            .map(|(key, given)| (key.setting, given));
        for (name, given) in broker_wide.chain(per_listener) {
            let row = table::broker_setting(name);
            if let Some(Support::Ignored(reason)) = row.map(|row| row.support) {
                self.warnings.push(ConfigWarning {
                    origin: given.origin.clone(),
                    name,
                    reason,
                });
            }
        }
    }
}

/// Describes the values that a setting accepts, for use in an error message.
fn usage_hint(row: &Setting) -> String {
    let kind = match row.kind {
        ConfigType::Boolean => "true or false",
        ConfigType::Int | ConfigType::Short | ConfigType::Long => "an integer",
        ConfigType::Double => "a number",
        ConfigType::List => "a comma-separated list",
        ConfigType::String | ConfigType::Class | ConfigType::Password => "a string",
    };
    let bounds = match (row.valid, row.kind) {
        (
            Validator::AtLeast(_)
            | Validator::Between(..)
            | Validator::BetweenOr(..)
            | Validator::Within(..),
            _,
        ) => {
            format!(" in {}", row.valid)
        }
        (Validator::Any, ConfigType::Int) => format!(" in [{},...,{}]", i32::MIN, i32::MAX),
        (Validator::Any, ConfigType::Short) => format!(" in [{},...,{}]", i16::MIN, i16::MAX),
        _ => String::new(),
    };
    match row.default {
        Some(default) if !default.is_empty() => {
            format!("use {kind}{bounds}, such as {default}")
        }
        _ => format!("use {kind}{bounds}"),
    }
}

pub(super) fn unknown_setting_message(suggestions: &[&str]) -> String {
    if suggestions.is_empty() {
        return "unknown setting; see docs/reference/settings.md".to_owned();
    }
    format!(
        "unknown setting; did you mean {}?",
        suggestions.join(" or ")
    )
}

/// Returns true if a variable must name a setting, so that a misspelled name is an error.
pub(super) fn is_meant_as_setting(variable: &str, value: &str) -> bool {
    variable.starts_with(PREFIX)
        && !variable.starts_with(TEST_PREFIX)
        && !NOT_SETTINGS.contains(&variable)
        && !is_service_link(variable, value)
}

/// Returns true for the service link variables that Kubernetes injects, such as
/// `MILLRACE_SERVICE_HOST`, `MILLRACE_PORT=tcp://...` and `MILLRACE_PORT_9092_TCP`.
pub(super) fn is_service_link(variable: &str, value: &str) -> bool {
    let protocols = ["_TCP", "_UDP", "_SCTP"];
    variable.ends_with("_SERVICE_HOST")
        || variable.ends_with("_SERVICE_PORT")
        || variable.contains("_SERVICE_PORT_")
        || (variable.ends_with("_PORT") && value.contains("://"))
        || (variable.contains("_PORT_") && protocols.iter().any(|p| variable.contains(p)))
}
