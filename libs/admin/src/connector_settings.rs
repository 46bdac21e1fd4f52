//! The rules for creating and editing a connector, and the results of a plugin's validation.
//!
//! An editor sees a mask in place of each secret, and sends the mask back to keep the secret.
//!
//! **Invariant:** a stored secret is reused only if the edit cannot change where it is sent.
//! Otherwise an editor could learn a password by pointing the connector at another server.

use crate::connectors::masked_config;
use millrace_settings::secrets::{MASK, Secrets};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The setting with which the operator marks its connectors.
const MANAGED_BY: &str = "millrace.managed.by";

/// The first and last words of the settings that select or batch data, and name no server.
const TUNING_PREFIXES: [&str; 6] = [
    "tasks",
    "topic",
    "topics",
    "errors",
    "transforms",
    "predicates",
];
const TUNING_SUFFIXES: [&str; 5] = ["ms", "size", "bytes", "records", "retries"];

/// The converters that every Connect runtime has.
const CONVERTERS: [&str; 3] = ["JsonConverter", "StringConverter", "ByteArrayConverter"];

/// A connector's settings by name.
pub type ConnectorConfig = BTreeMap<String, String>;

/// The reason why a change to a connector is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    #[error("the operator manages this connector; change its KafkaConnector resource instead")]
    Managed,
    #[error(
        "{} marks the connectors of the operator; remove this setting",
        MANAGED_BY
    )]
    ReservedSetting,
    #[error("the connector has changed since its settings were loaded; load them again")]
    Outdated,
    #[error("{0} has the mask that hides a secret; put the secret in its place")]
    Masked(String),
    #[error("enter {secret} again, because the change to {changed} could send it elsewhere")]
    SecretNeeded { secret: String, changed: String },
}

/// A setting as a plugin describes it, with the errors that the plugin found in its value.
#[derive(Serialize, JsonSchema)]
pub struct PluginSetting {
    pub name: String,
    /// Connect's type, such as `INT` or `PASSWORD`. Null if the plugin does not declare the name.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    pub required: bool,
    /// Whether most connectors of the plugin need the setting.
    pub important: bool,
    pub default_value: Option<String>,
    pub documentation: Option<String>,
    pub recommended_values: Vec<String>,
    pub errors: Vec<String>,
}

pub fn is_managed(stored: &Value) -> bool {
    stored[MANAGED_BY] == "operator"
}

/// Fails if the operator would undo a change to the connector with these settings.
pub fn check_unmanaged(stored: &Value) -> Result<(), EditError> {
    if is_managed(stored) {
        Err(EditError::Managed)
    } else {
        Ok(())
    }
}

/// Returns the request body for settings that do not build on stored ones.
pub fn prepare_new(config: &ConnectorConfig) -> Result<Value, EditError> {
    prepare_edit(config, &ConnectorConfig::new(), &Value::Null)
}

/// Returns the request body for an edit, with the `stored` secrets in place of their masks.
/// `previous` has the masked settings from which the editor started.
pub fn prepare_edit(
    config: &ConnectorConfig,
    previous: &ConnectorConfig,
    stored: &Value,
) -> Result<Value, EditError> {
    check_unmanaged(stored)?;
    if config.contains_key(MANAGED_BY) {
        return Err(EditError::ReservedSetting);
    }
    if masked_config(stored) != *previous {
        return Err(EditError::Outdated);
    }

    let changes: BTreeSet<&String> = config
        .keys()
        .chain(previous.keys())
        .filter(|name| config.get(*name) != previous.get(*name))
        .collect();

    let mut body = json!(config);
    for (name, value) in config {
        if changes.contains(name) {
            // The replacement of a transform such as MaskField may well contain asterisks.
            if value == MASK || (value.contains(MASK) && !name.ends_with(".replacement")) {
                return Err(EditError::Masked(name.clone()));
            }
        } else if value == MASK
            && let Some(&changed) = changes.iter().find(|changed| may_redirect(changed, name))
        {
            return Err(EditError::SecretNeeded {
                secret: name.clone(),
                changed: changed.clone(),
            });
        } else {
            body[name] = stored[name].clone();
        }
    }
    Ok(body)
}

/// Returns whether the setting `changed` could decide where the setting `secret` is sent. Plugins
/// choose their own names, so an unknown name counts as an address.
fn may_redirect(changed: &str, secret: &str) -> bool {
    let first = changed.split('.').next().unwrap_or_default();
    let last = changed.rsplit(['.', '-']).next().unwrap_or_default();
    // A transform may have a server and a secret of its own.
    let is_unrelated = TUNING_PREFIXES.contains(&first) && !secret.starts_with(first);
    !(is_unrelated || TUNING_SUFFIXES.contains(&last))
}

/// Reads the response to `/connector-plugins/CLASS/config/validate` for `config`. The values that
/// the response repeats are left out. Returns `None` if the response has another form.
pub fn read_validation(response: &Value, config: &Value) -> Option<Vec<PluginSetting>> {
    let secrets = Secrets::of(config);
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let masked_texts = |list: &Value| -> Vec<String> {
        list.as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .map(|item| secrets.hide(item))
            .collect()
    };

    let mut settings: Vec<PluginSetting> = Vec::new();
    for entry in response["configs"].as_array()? {
        let definition = &entry["definition"];
        let value = &entry["value"];
        let name = text(&definition["name"]).or_else(|| text(&value["name"]))?;
        let mut errors = masked_texts(&value["errors"]);

        // Both the runtime and the plugin may report on a setting.
        if let Some(earlier) = settings.iter_mut().find(|earlier| earlier.name == name) {
            errors.retain(|error| !earlier.errors.contains(error));
            earlier.errors.extend(errors);
            continue;
        }
        settings.push(PluginSetting {
            name,
            kind: text(&definition["type"]),
            required: definition["required"] == true,
            important: definition["importance"] == "HIGH" && value["visible"] != false,
            default_value: text(&definition["default_value"]),
            documentation: text(&definition["documentation"]),
            recommended_values: masked_texts(&value["recommended_values"]),
            errors,
        });
    }

    for converter in ["key.converter", "value.converter"] {
        expose_converter(&mut settings, converter);
    }
    Some(settings)
}

/// Marks a converter as important, and lists its `schemas.enable` after it. Connect describes no
/// option of a converter, although `JsonConverter` rejects plain JSON with the default of this one.
fn expose_converter(settings: &mut Vec<PluginSetting>, converter: &str) {
    let Some(position) = settings.iter().position(|known| known.name == converter) else {
        return;
    };
    let setting = &mut settings[position];
    setting.important = true;
    if setting.recommended_values.is_empty() {
        setting.recommended_values = CONVERTERS.map(str::to_owned).into();
    }

    let name = format!("{converter}.schemas.enable");
    let documentation = "Set this to `false` for plain JSON. With `true`, JsonConverter needs an \
                         object with `schema` and `payload`. Leave it empty for other converters.";
    let option = PluginSetting {
        name: name.clone(),
        kind: Some("BOOLEAN".to_owned()),
        required: false,
        important: true,
        // The default depends on the worker's settings.
        default_value: None,
        documentation: Some(documentation.to_owned()),
        recommended_values: Vec::new(),
        errors: Vec::new(),
    };

    // The response names the option only if its value is invalid.
    match settings.iter_mut().find(|known| known.name == name) {
        Some(reported) => {
            let errors = std::mem::take(&mut reported.errors);
            *reported = PluginSetting { errors, ..option };
        }
        None => settings.insert(position + 1, option),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn edit(stored: &Value, name: &str, value: &str) -> Result<Value, EditError> {
        let previous = masked_config(stored);
        let mut config = previous.clone();
        config.insert(name.to_owned(), value.to_owned());
        prepare_edit(&config, &previous, stored)
    }

    #[test]
    fn untouched_secrets_and_nulls_are_kept() {
        let stored = json!({"password": "hunter2", "unset": null});
        let expected = json!({"password": "hunter2", "unset": null, "tasks.max": "2"});
        assert_eq!(edit(&stored, "tasks.max", "2"), Ok(expected));
    }

    #[test]
    fn interval_whose_unit_follows_a_hyphen_keeps_the_secrets() {
        let stored = json!({"password": "hunter2"});
        assert!(edit(&stored, "iceberg.control.commit.interval-ms", "1000").is_ok());
    }

    #[test]
    fn secret_is_not_sent_elsewhere() {
        let stored = json!({"host": "db", "transforms.a.password": "hunter2"});
        for name in [
            "host",
            "proxy",
            "ssl.mode",
            "connector.class",
            "transforms.a.url",
        ] {
            let result = edit(&stored, name, "other");
            assert_matches!(result, Err(EditError::SecretNeeded { .. }), "{name}");
        }
        assert_eq!(
            edit(&stored, "topics", MASK),
            Err(EditError::Masked("topics".into()))
        );
    }

    #[test]
    fn mask_is_not_stored_as_part_of_a_value() {
        let stored = json!({"tokens": "a"});
        let result = edit(&stored, "tokens", "********,b");
        assert_eq!(result, Err(EditError::Masked("tokens".into())));
        assert!(edit(&stored, "transforms.a.replacement", "********1234").is_ok());
    }

    #[test]
    fn concurrent_change_is_not_overwritten() {
        let previous = masked_config(&json!({"topics": "a"}));
        let result = prepare_edit(&previous, &previous, &json!({"topics": "b"}));
        assert_eq!(result, Err(EditError::Outdated));
    }

    #[test]
    fn mark_of_the_operator_cannot_be_removed_or_copied() {
        let stored = json!({"millrace.managed.by": "operator"});
        assert_eq!(edit(&stored, MANAGED_BY, ""), Err(EditError::Managed));
        assert_eq!(
            prepare_new(&masked_config(&stored)),
            Err(EditError::ReservedSetting)
        );
    }

    #[test]
    fn converters_are_important_and_have_a_setting_for_plain_json() {
        let response = json!({"configs": [
            {"definition": {"name": "key.converter", "importance": "LOW"}},
            {"definition": {"name": "value.converter", "importance": "LOW"}},
            {"value": {"name": "value.converter.schemas.enable", "errors": ["no boolean"]}},
        ]});
        let settings = read_validation(&response, &Value::Null).expect("a validation");
        let names = Vec::from_iter(settings.iter().map(|setting| setting.name.as_str()));
        let expected = [
            "key.converter",
            "key.converter.schemas.enable",
            "value.converter",
            "value.converter.schemas.enable",
        ];
        assert_eq!(names, expected);
        assert!(settings.iter().all(|setting| setting.important));
        assert_eq!(settings[3].errors, ["no boolean"]);
    }

    #[test]
    fn validation_has_each_setting_once_and_no_secret() {
        let response = json!({"configs": [
            {"definition": {"name": "token"}, "value": null},
            {"value": {"name": "token", "value": "hunter2", "errors": ["bad hunter2"]}},
        ]});
        let settings = json!(read_validation(&response, &json!({"token": "hunter2"})));
        assert_eq!(settings[0]["errors"], json!(["bad ********"]));
        assert!(settings[1].is_null() && !settings.to_string().contains("hunter2"));
        assert!(read_validation(&Value::Null, &Value::Null).is_none());
    }
}
