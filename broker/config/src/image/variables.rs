//! Translates `KAFKA_*` variables to settings.
//!
//! Kafka ignores unknown names, so working compose files contain many of them. An unknown name is
//! therefore a warning, unless it may be a misspelled security setting.

use super::{Assignment, read_text, variable_problem};
use crate::carried_over::ZOOKEEPER_PREFIX;
use crate::per_listener::ListenerKey;
use crate::sources::{ParsedSources, is_service_link, unknown_setting_message};
use crate::suggest::similar_names;
use crate::{
    ConfigErrors, ConfigOrigin, ConfigProblem, ConfigSources, ConfigWarning, Properties,
    java_options, providers, table,
};
use std::path::Path;

const PREFIX: &str = "KAFKA_";
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";
const SECRETS_DIRECTORY: &str = "etc/kafka/secrets";

/// An unknown name is an error if one of its words starts with one of these.
const SECURITY_WORDS: &[&str] = &[
    "acl",
    "auth",
    "jaas",
    "listener",
    "principal",
    "sasl",
    "security",
    "ssl",
    "super",
    "tls",
];

/// Fails with a single error if the variables are those of Bitnami's image.
pub(super) fn reject_bitnami(sources: &ConfigSources) -> Result<(), ConfigErrors> {
    let is_bitnami = kafka_variables(&sources.environment)
        .iter()
        .any(|(variable, _)| variable.starts_with(BITNAMI_PREFIX));
    if !is_bitnami {
        return Ok(());
    }

    let message = "these are for Bitnami's image, and this image follows Apache's. Rename each \
         KAFKA_CFG_NAME to KAFKA_NAME, and KAFKA_KRAFT_CLUSTER_ID to CLUSTER_ID. Replace the \
         volume at /bitnami/kafka with an empty one at /var/lib/millrace, and remove any \
         KAFKA_CFG_LOG_DIRS. Bitnami's variables for users and certificates, such as \
         KAFKA_CLIENT_USERS, do not apply; see docs/operations/docker.md";
    Err(ConfigErrors(vec![ConfigProblem {
        origin: None,
        setting: format!("environment variables {BITNAMI_PREFIX}*"),
        message: message.to_owned(),
    }]))
}

/// Returns the settings of the variables, and reports the other variables to `parsed`.
pub(super) fn assignments(
    environment: &[(String, String)],
    root: &Path,
    parsed: &mut ParsedSources,
) -> Vec<Assignment> {
    let mut assignments = Vec::new();
    let mut secrets = Vec::new();

    for (variable, value) in kafka_variables(environment) {
        let origin = ConfigOrigin::Environment(variable.clone());
        let name = setting_name(variable);
        if let Some(name) = secret_setting(variable) {
            if value.is_empty() {
                continue;
            }
            match secret_value(name, value, root) {
                Ok(value) => secrets.push(Assignment {
                    name: name.to_owned(),
                    value,
                    origin,
                }),
                Err(message) => parsed.errors.push(variable_problem(variable, message)),
            }
        } else if name == "advertised.listeners" && value.trim().is_empty() {
            // Apache's image also treats this as unset, which suits a dedicated controller.
            continue;
        } else if is_known(&name) {
            assignments.push(Assignment {
                name,
                value: unescape(value),
                origin,
            });
        } else if let Some(reason) = reason_to_ignore(variable) {
            parsed.warnings.push(warning(variable, reason));
        } else if concerns_security(&name) {
            let known = table::broker_settings().map(|row| row.name);
            let message = unknown_setting_message(&similar_names(&name, known));
            parsed.errors.push(variable_problem(variable, message));
        } else {
            let reason = "the variable names no setting; see docs/reference/settings.md";
            parsed.warnings.push(warning(variable, reason));
        }
    }

    // As in Apache's image, KAFKA_SSL_KEYSTORE_FILENAME replaces KAFKA_SSL_KEYSTORE_LOCATION.
    assignments.extend(secrets);
    assignments
}

/// Reports each variable of a container that starts with another settings file. One that concerns
/// security or the log directories is an error, because ignoring it could expose or lose data.
pub(super) fn report_unused(sources: &ConfigSources) -> Result<Vec<ConfigWarning>, ConfigErrors> {
    let reason = "KAFKA_* variables apply only with the image's own settings file";
    let mut variables = kafka_variables(&sources.environment);
    // The file can read any variable through a placeholder such as ${env:NAME}.
    let entries = || sources.file.iter().flat_map(|file| file.properties.iter());
    variables.retain(|(variable, _)| {
        !entries().any(|entry| entry.value.contains(&format!(":{variable}}}")))
    });
    let mut errors = ConfigErrors::default();
    for (variable, _) in &variables {
        let name = setting_name(&variable.replacen(BITNAMI_PREFIX, PREFIX, 1));
        let is_essential = name.starts_with("log.dir") || concerns_security(&name);
        if is_essential && (is_known(&name) || secret_setting(variable).is_some()) {
            errors.push(variable_problem(variable, reason.to_owned()));
        }
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    Ok(variables
        .iter()
        .map(|(variable, _)| warning(variable, reason))
        .collect())
}

/// Returns the `KAFKA_*` variables, except for `KAFKA_OPTS`, which applies outside the image too.
fn kafka_variables(environment: &[(String, String)]) -> Vec<&(String, String)> {
    let mut variables: Vec<_> = environment
        .iter()
        .filter(|(name, value)| name.starts_with(PREFIX) && !is_service_link(name, value))
        .filter(|(name, _)| name != java_options::VARIABLE)
        .collect();
    variables.sort();
    variables
}

fn warning(variable: &str, reason: &'static str) -> ConfigWarning {
    ConfigWarning {
        origin: ConfigOrigin::Environment(variable.to_owned()),
        name: "KAFKA_*",
        reason,
    }
}

/// Converts a name by Apache's rule: `_` is a dot, `__` an underscore and `___` a hyphen.
fn setting_name(variable: &str) -> String {
    let words = variable.trim_prefix(PREFIX);
    // A listener such as SASL_SSL is often written with one underscore, which the rule would split.
    if !words.contains("__")
        && !words.contains('-')
        && let Some(name) = ListenerKey::name_of_variable(&format!("MILLRACE_{words}"))
    {
        return name;
    }
    words
        .to_lowercase()
        .replace("___", "-")
        .replace('_', ".")
        .replace("..", "_")
}

fn is_known(name: &str) -> bool {
    table::broker_setting(name).is_some()
        || ListenerKey::parse(name).is_some()
        || name.starts_with(providers::PREFIX)
        || name.starts_with(ZOOKEEPER_PREFIX)
}

fn concerns_security(name: &str) -> bool {
    name.split(['.', '_', '-'])
        .any(|word| SECURITY_WORDS.iter().any(|stem| word.starts_with(*stem)))
}

/// Apache's image writes each value to a properties file, so escapes and line continuations apply.
/// A value with plain line breaks, such as a PEM key, is kept whole.
fn unescape(value: &str) -> String {
    match Properties::parse(&format!("value={value}")) {
        Ok(parsed) if parsed.iter().count() == 1 => parsed.get("value").unwrap_or(value).to_owned(),
        _ => value.to_owned(),
    }
}

/// Returns the setting of a variable that names a file in the secrets directory.
fn secret_setting(variable: &str) -> Option<&'static str> {
    match variable {
        "KAFKA_SSL_KEYSTORE_FILENAME" => Some("ssl.keystore.location"),
        "KAFKA_SSL_KEYSTORE_CREDENTIALS" => Some("ssl.keystore.password"),
        "KAFKA_SSL_KEY_CREDENTIALS" => Some("ssl.key.password"),
        "KAFKA_SSL_TRUSTSTORE_FILENAME" => Some("ssl.truststore.location"),
        "KAFKA_SSL_TRUSTSTORE_CREDENTIALS" => Some("ssl.truststore.password"),
        _ => None,
    }
}

fn secret_value(setting: &str, file: &str, root: &Path) -> Result<String, String> {
    let path = root
        .join(SECRETS_DIRECTORY)
        .join(file.trim_start_matches('/'));
    if setting.ends_with(".location") {
        return Ok(path.display().to_string());
    }
    Ok(read_text(&path)?.trim().to_owned())
}

fn reason_to_ignore(variable: &str) -> Option<&'static str> {
    match variable {
        "KAFKA_HEAP_OPTS" => Some("there is no JVM; millrace.memory.bytes limits the memory"),
        "KAFKA_SECURITY_PROTOCOL" => {
            Some("this is a client setting; brokers use listener.security.protocol.map")
        }
        "KAFKA_CLUSTER_ID" => Some("the variable for the cluster ID is CLUSTER_ID"),
        _ if variable.contains("_LOG4J_") => Some("there is no Log4j; set MILLRACE_LOG"),
        _ if variable.starts_with("KAFKA_JMX_") => {
            Some("there is no JMX; millrace.metrics.listener serves the metrics")
        }
        _ if variable.ends_with("_OPTS") => Some("there is no JVM"),
        _ => None,
    }
}
