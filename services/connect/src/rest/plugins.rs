//! The handlers under `/connector-plugins`, which describe the plugins and validate settings.
//!
//! The responses are generated from each plugin's table of [`Setting`]s. Validation builds a
//! [`ConnectorDefinition`] without starting it, and lists each error under its setting.

use super::{ApiError, Body, Reply, SharedState, VERSION};
use crate::definition::{COMMON_SETTINGS, ConnectorDefinition, SINK_SETTINGS, SOURCE_SETTINGS};
use crate::settings::{Kind, Setting};
use crate::{connectors, files};
use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const GROUP: &str = "Common";

pub async fn list() -> Json<Value> {
    let describe = |plugin: &connectors::Plugin| {
        let class = plugin.description.class;
        let kind = plugin.kind.name();
        json!({ "class": class, "type": kind, "version": VERSION })
    };
    Json(connectors::PLUGINS.iter().map(describe).collect())
}

pub async fn settings(Path(class): Path<String>) -> Reply {
    let plugin =
        connectors::find(&class).map_err(|error| ApiError(StatusCode::NOT_FOUND, error.message))?;
    Ok(Json(
        plugin
            .description
            .settings
            .iter()
            .map(|setting| definition_of(plugin, setting))
            .collect(),
    ))
}

pub async fn validate(
    State(api): SharedState,
    Path(class): Path<String>,
    body: Body<BTreeMap<String, Value>>,
) -> Reply {
    let plugin = connectors::find(&class).map_err(|error| ApiError::bad_request(error.message))?;
    let mut raw = files::from_json(body?.0);
    let named = raw.entry("connector.class".to_owned()).or_insert(class);
    if !connectors::find(named).is_ok_and(|found| std::ptr::eq(found, plugin)) {
        return Err(ApiError::bad_request(format!(
            "connector.class: {named} is not the class in the path"
        )));
    }

    let errors = ConnectorDefinition::new(
        &raw,
        &api.worker.config,
        api.worker.config.rest_file_access(),
    )
    .err()
    .unwrap_or_default();
    let value_of = |name: &str, shown: Option<&str>| {
        let own = errors
            .iter()
            .filter(|error| error.name == name)
            .map(|error| &error.message);
        json!({
            "name": name,
            "value": shown,
            "recommended_values": [],
            "errors": Vec::from_iter(own),
            "visible": true,
        })
    };

    let mut table = plugin.all_settings();
    table.retain(|setting| !setting.is_fixed());
    let mut configs = Vec::from_iter(table.iter().map(|setting| {
        let given = raw.get(setting.name).map(|value| {
            if matches!(setting.kind, Kind::Password) {
                "[hidden]"
            } else {
                value
            }
        });
        let mut value = value_of(setting.name, given.or(default_of(setting)));
        if let Kind::Choice(choices) = setting.kind {
            value["recommended_values"] = json!(choices);
        }
        json!({ "definition": definition_of(plugin, setting), "value": value })
    }));

    let undeclared = errors
        .iter()
        .filter(|error| table.iter().all(|setting| setting.name != error.name));
    configs.extend(
        undeclared.map(|error| json!({ "definition": null, "value": value_of(&error.name, None) })),
    );

    Ok(Json(json!({
        "name": plugin.description.class,
        "error_count": errors.len(),
        "groups": [GROUP],
        "configs": configs,
    })))
}

fn default_of(setting: &Setting) -> Option<&'static str> {
    setting.default.filter(|default| !default.is_empty())
}

/// Returns whether a form shows a setting at first. It shows the required settings, the choice of
/// topics, and the plugin's own settings except the advanced ones.
fn is_important(plugin: &connectors::Plugin, setting: &Setting) -> bool {
    if setting.default.is_none() || matches!(setting.name, "topics" | "topics.regex") {
        return true;
    }

    let is_shared = [COMMON_SETTINGS, SINK_SETTINGS, SOURCE_SETTINGS]
        .into_iter()
        .flatten()
        .any(|shared| shared.name == setting.name);
    !is_shared && !plugin.description.advanced.contains(&setting.name)
}

fn definition_of(plugin: &connectors::Plugin, setting: &Setting) -> Value {
    let kind = match setting.kind {
        Kind::Text | Kind::Verbatim | Kind::Choice(_) | Kind::Fixed(_) | Kind::FixedWith(..) => {
            "STRING"
        }
        Kind::Password => "PASSWORD",
        Kind::List => "LIST",
        Kind::Boolean => "BOOLEAN",
        Kind::Number(_, max) if max <= i32::MAX.into() => "INT",
        Kind::CountOrDefault(_) => "INT",
        Kind::Number(..) => "LONG",
    };

    let importance = if is_important(plugin, setting) {
        "HIGH"
    } else {
        "MEDIUM"
    };

    json!({
        "name": setting.name,
        "type": kind,
        "required": setting.default.is_none(),
        "default_value": default_of(setting),
        "importance": importance,
        "documentation": setting.documentation,
        "group": GROUP,
        "width": "NONE",
        "display_name": setting.name,
        "dependents": [],
        "order": -1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_of_the_iceberg_sink_starts_with_the_usual_settings() {
        let plugin = connectors::find("IcebergSink").expect("every build lists the plugin");
        let mut settings = plugin.all_settings();
        settings.retain(|setting| !setting.is_fixed() && is_important(plugin, setting));

        let names = Vec::from_iter(settings.iter().map(|setting| setting.name));
        let expected = [
            "name",
            "connector.class",
            "topics",
            "topics.regex",
            "iceberg.catalog.uri",
            "iceberg.namespace",
            "iceberg.catalog.warehouse",
            "iceberg.catalog.credential",
            "iceberg.catalog.header.X-Iceberg-Access-Delegation",
            "iceberg.catalog.client.region",
            "iceberg.catalog.s3.endpoint",
            "iceberg.catalog.s3.access-key-id",
            "iceberg.catalog.s3.secret-access-key",
            "iceberg.control.commit.interval-ms",
        ];
        assert_eq!(names, expected);
    }
}
