//! The configuration of a broker in the container image, which follows the conventions of the
//! `apache/kafka` image so that its compose files keep working. See `docs/operations/docker.md`.
//!
//! From lowest to highest precedence, the sources are the image's settings file, a mounted
//! `server.properties`, `KAFKA_*` variables, `MILLRACE_*` variables and `--override`.
//! `variables.rs` translates the variables, and `defaults.rs` adapts the image's settings to those
//! of the user.
//!
//! **Invariant:** the conventions apply only to a broker that starts with the image's own settings
//! file. A broker outside the image, or one that the operator configures, never applies them.

mod defaults;
mod variables;

use crate::providers::Providers;
use crate::sources::ParsedSources;
use crate::{
    BrokerConfig, ConfigErrors, ConfigOrigin, ConfigProblem, ConfigSources, LoadedConfig,
    Properties, SettingsFile,
};
use std::path::Path;

/// The variable in which the Dockerfile names the image's settings file.
const SETTINGS_FILE_VARIABLE: &str = "IMAGE_SETTINGS_FILE";
const MOUNTED_FILE: &str = "mnt/shared/config/server.properties";

/// The cluster ID of Apache's image if `CLUSTER_ID` is unset. All nodes need the same ID.
pub const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// A broker's configuration, and the instruction to format its log directories.
#[derive(Clone, Debug)]
pub struct StartupConfig {
    pub loaded: LoadedConfig,
    /// The ID with which new log directories are formatted. Always `None` outside the image.
    pub cluster_id: Option<String>,
    /// Whether the user gave that ID, so that existing log directories must have it too.
    pub is_cluster_id_explicit: bool,
}

/// A setting from one of the sources of Apache's image, before placeholders are resolved.
struct Assignment {
    name: String,
    value: String,
    origin: ConfigOrigin,
}

/// Loads the configuration, with the image's conventions if they apply. `root` is the root of the
/// file system, which tests replace.
pub fn load(sources: &ConfigSources, root: &Path) -> Result<StartupConfig, ConfigErrors> {
    let image_file = variable(sources, SETTINGS_FILE_VARIABLE);
    let file = sources.file.as_ref();
    let Some(file) = file.filter(|file| Some(file.path.as_str()) == image_file) else {
        let mut loaded = BrokerConfig::load(sources)?;
        if image_file.is_some() {
            reject_unused_mount(sources, root)?;
            loaded.warnings.extend(variables::report_unused(sources)?);
        }
        return Ok(StartupConfig {
            loaded,
            cluster_id: None,
            is_cluster_id_explicit: false,
        });
    };

    variables::reject_bitnami(sources)?;

    let mut parsed = ParsedSources::default();
    parsed.add_file(file, &sources.environment);
    let mut assignments = mounted_assignments(root, &mut parsed.errors);
    assignments.extend(variables::assignments(
        &sources.environment,
        root,
        &mut parsed,
    ));
    // Apache's image writes all of them to one file, so they share the config providers.
    let mut merged = Properties::default();
    for assignment in &assignments {
        merged.set(assignment.name.as_str(), assignment.value.as_str());
    }
    let providers = Providers::new(&merged, &sources.environment);
    for Assignment {
        name,
        value,
        origin,
    } in assignments
    {
        // A value that a later source replaces may be a mere placeholder, such as REPLACE_ME.
        if merged.get(&name) == Some(value.as_str()) {
            parsed.add_with_placeholders(&providers, &name, &value, origin);
        }
    }
    parsed.add_environment_and_overrides(sources);
    parsed.add_jaas_file(sources, root);

    // Apache's image cannot start a configured node without this setting, so it identifies a
    // configuration that expects Apache's defaults.
    let is_for_apache = merged.get("process.roles").is_some();
    defaults::adapt(&mut parsed, &file.path, root);
    let mut loaded = BrokerConfig::from_parsed(parsed.clone())?;
    if is_for_apache && is_unsecured(&loaded.config) {
        defaults::allow_unauthenticated_peers(&mut parsed);
        loaded = BrokerConfig::from_parsed(parsed)?;
    }
    let default_id = is_for_apache.then_some(DEFAULT_CLUSTER_ID);
    let cluster_id = variable(sources, "CLUSTER_ID").or(default_id);
    Ok(StartupConfig {
        loaded,
        cluster_id: cluster_id.map(str::to_owned),
        is_cluster_id_explicit: variable(sources, "CLUSTER_ID").is_some(),
    })
}

/// Returns the value of an environment variable, unless it is empty.
pub(crate) fn variable<'a>(sources: &'a ConfigSources, name: &str) -> Option<&'a str> {
    let (_, value) = sources
        .environment
        .iter()
        .find(|(other, _)| other == name)?;
    Some(value.trim()).filter(|value| !value.is_empty())
}

/// Fails if settings are mounted for the image's file, but the broker starts with a third file.
fn reject_unused_mount(sources: &ConfigSources, root: &Path) -> Result<(), ConfigErrors> {
    let mounted = root.join(MOUNTED_FILE).canonicalize().ok();
    let given = sources
        .file
        .as_ref()
        .and_then(|file| Path::new(&file.path).canonicalize().ok());
    if mounted.is_none() || mounted == given {
        return Ok(());
    }
    let mut errors = ConfigErrors::default();
    errors.push(ConfigProblem {
        origin: None,
        setting: "mounted settings".to_owned(),
        message: format!("/{MOUNTED_FILE} applies only with the image's own settings file"),
    });
    Err(errors)
}

fn mounted_assignments(root: &Path, errors: &mut ConfigErrors) -> Vec<Assignment> {
    let path = root.join(MOUNTED_FILE);
    // An inaccessible directory is an error, because it may hold security settings.
    if matches!(path.try_exists(), Ok(false)) {
        return Vec::new();
    }
    let file = match SettingsFile::read(&path) {
        Ok(file) => file,
        Err(error) => {
            errors.push(ConfigProblem {
                origin: None,
                setting: "mounted settings".to_owned(),
                message: error.to_string(),
            });
            return Vec::new();
        }
    };
    file.properties
        .iter()
        .map(|entry| Assignment {
            name: entry.name.clone(),
            value: entry.value.clone(),
            origin: ConfigOrigin::File {
                path: file.path.clone(),
                line: entry.line,
            },
        })
        .collect()
}

/// Returns true if no setting of this node restricts access. A process then gains nothing by
/// joining as a broker that it does not have as a client.
fn is_unsecured(config: &BrokerConfig) -> bool {
    !config.restricts_access() && config.peer_tls.is_none() && config.peer_secret_files.is_empty()
}

pub(crate) fn variable_problem(variable: &str, message: String) -> ConfigProblem {
    ConfigProblem {
        origin: None,
        setting: format!("environment variable {variable}"),
        message,
    }
}

pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    let bytes = std::fs::File::open(path)
        .and_then(crate::properties::read_bounded)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    String::from_utf8(bytes).map_err(|_| format!("{} is not UTF-8 text", path.display()))
}
