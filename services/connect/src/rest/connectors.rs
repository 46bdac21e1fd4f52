//! The handlers under `/connectors`, which create, inspect, change, restart and delete connectors.
//!
//! A handler that changes a connector takes the worker's [`ConnectorEditor`] before it looks the
//! connector up, so that concurrent requests cannot undo each other's changes. Responses show the
//! settings as the user wrote them, with references to secrets unresolved.

use super::{ApiError, ApiState, Body, Reply, SharedState, VERSION};
use crate::files::{self, NewConnector};
use crate::settings::RawConfig;
use crate::worker::{Connector, ConnectorEditor, MAX_CONNECTORS, TargetState, Task, TaskState};
use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

type Settings = BTreeMap<String, Value>;

pub async fn list(
    State(api): SharedState,
    Query(query): Query<Vec<(String, String)>>,
) -> Json<Value> {
    let connectors = api.worker.connectors();
    let expansions = || {
        query
            .iter()
            .filter(|(name, _)| name == "expand")
            .map(|(_, value)| value.as_str())
    };
    if expansions().next().is_none() {
        return Json(json!(Vec::from_iter(connectors.keys())));
    }
    let expand = |connector: &Connector| {
        Map::from_iter(expansions().filter_map(|part| match part {
            "info" => Some((part.to_owned(), info_of(connector))),
            "status" => Some((part.to_owned(), status_of(&api, connector))),
            "lag" => Some((part.to_owned(), lag_of(connector))),
            _ => None,
        }))
    };
    Json(
        connectors
            .iter()
            .map(|(name, connector)| (name.clone(), expand(connector)))
            .collect(),
    )
}

pub async fn create(State(api): SharedState, body: Body<NewConnector>) -> Reply<Response> {
    let Json(NewConnector {
        name,
        config,
        initial_state,
    }) = body?;
    let settings = files::from_json(config);
    let name = name
        .or_else(|| settings.get("name").cloned())
        .unwrap_or_default();
    let editor = api.worker.edit().await;
    if api.worker.get(name.trim()).is_some() {
        return Err(ApiError(
            StatusCode::CONFLICT,
            format!("connector {name} already exists"),
        ));
    }
    store(
        &api,
        &editor,
        name.trim(),
        settings,
        initial_state.unwrap_or_default(),
    )
    .await
}

pub async fn put_config(
    State(api): SharedState,
    Path(name): Path<String>,
    body: Body<Settings>,
) -> Reply<Response> {
    let editor = api.worker.edit().await;
    let state = api
        .worker
        .get(name.trim())
        .map(|connector| connector.state)
        .unwrap_or_default();
    store(&api, &editor, name.trim(), files::from_json(body?.0), state).await
}

/// Merges the body into a connector's settings. A null value removes a setting.
pub async fn patch_config(
    State(api): SharedState,
    Path(name): Path<String>,
    body: Body<Settings>,
) -> Reply<Response> {
    let editor = api.worker.edit().await;
    let connector = api.find(&name)?;
    let mut settings: Settings = connector
        .settings
        .into_iter()
        .map(|(name, value)| (name, value.into()))
        .collect();
    settings.extend(body?.0);
    store(
        &api,
        &editor,
        &name,
        files::from_json(settings),
        connector.state,
    )
    .await
}

/// Creates or updates a connector. Its tasks restart only if the settings have changed.
async fn store(
    api: &ApiState,
    editor: &ConnectorEditor<'_>,
    name: &str,
    mut settings: RawConfig,
    state: TargetState,
) -> Reply<Response> {
    if settings
        .entry("name".to_owned())
        .or_insert_with(|| name.to_owned())
        .trim()
        != name
        || name.contains("${")
    {
        return Err(ApiError::bad_request(format!(
            "name: must be the connector's name, {name}, without references"
        )));
    }
    let before = api.worker.get(name);
    if before.is_none() && api.worker.connectors().len() >= MAX_CONNECTORS {
        return Err(ApiError::bad_request(format!(
            "a worker can have at most {MAX_CONNECTORS} connectors"
        )));
    }
    let status = if before.is_some() {
        StatusCode::OK
    } else {
        StatusCode::CREATED
    };
    let files = api.worker.config.rest_file_access();
    let connector = match before.filter(|before| before.settings == settings) {
        Some(unchanged) => editor.restart(unchanged, |_, _| false).await?,
        None => editor.put(settings, files, state, |_, _| true).await?,
    };
    Ok((status, Json(info_of(&connector))).into_response())
}

pub async fn describe(State(api): SharedState, Path(name): Path<String>) -> Reply {
    Ok(Json(info_of(&api.find(&name)?)))
}

pub async fn delete(State(api): SharedState, Path(name): Path<String>) -> Reply<StatusCode> {
    let editor = api.worker.edit().await;
    editor.delete(api.find(&name)?).await;
    Ok(StatusCode::NO_CONTENT)
}

pub async fn config(State(api): SharedState, Path(name): Path<String>) -> Reply {
    Ok(Json(json!(api.find(&name)?.settings)))
}

pub async fn status(State(api): SharedState, Path(name): Path<String>) -> Reply {
    Ok(Json(status_of(&api, &api.find(&name)?)))
}

/// Kafka Connect has no such path. The lag is not part of the status, because some of its clients
/// reject unknown fields.
pub async fn lag(State(api): SharedState, Path(name): Path<String>) -> Reply {
    Ok(Json(lag_of(&api.find(&name)?)))
}

pub async fn set_state(
    State(api): SharedState,
    Path((name, action)): Path<(String, String)>,
) -> Reply<StatusCode> {
    let (state, status) = match action.as_str() {
        "pause" => (TargetState::Paused, StatusCode::ACCEPTED),
        "resume" => (TargetState::Running, StatusCode::ACCEPTED),
        "stop" => (TargetState::Stopped, StatusCode::NO_CONTENT),
        _ => return Err(ApiError(StatusCode::NOT_FOUND, "no such path".to_owned())),
    };
    let editor = api.worker.edit().await;
    editor.set_state(api.find(&name)?, state).await;
    Ok(status)
}

/// The query parameters that select which of a connector's tasks to restart (KIP-745).
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartOptions {
    include_tasks: Option<String>,
    only_failed: Option<String>,
}

pub async fn restart(
    State(api): SharedState,
    Path(name): Path<String>,
    Query(options): Query<RestartOptions>,
) -> Reply<Response> {
    let is_set =
        |option: Option<String>| option.is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let includes_tasks = is_set(options.include_tasks);
    let is_only_failed = is_set(options.only_failed);
    let editor = api.worker.edit().await;
    let connector = api.find(&name)?;
    let restarts =
        |_, task: &Task| includes_tasks && (!is_only_failed || task.metrics.failed.get() == 1);
    let connector = editor.restart(connector, restarts).await?;
    Ok(if includes_tasks || is_only_failed {
        (StatusCode::ACCEPTED, Json(status_of(&api, &connector))).into_response()
    } else {
        StatusCode::NO_CONTENT.into_response()
    })
}

pub async fn tasks(State(api): SharedState, Path(name): Path<String>) -> Reply {
    let connector = api.find(&name)?;
    let task =
        |id| json!({ "id": { "connector": name, "task": id }, "config": connector.settings });
    Ok(Json((0..connector.tasks.len()).map(task).collect()))
}

pub async fn task_status(
    State(api): SharedState,
    Path((name, id)): Path<(String, usize)>,
) -> Reply {
    let connector = api.find(&name)?;
    let state = connector.state_of(find_task(&connector, id)?);
    Ok(Json(task_status_of(&api, id, state)))
}

pub async fn restart_task(
    State(api): SharedState,
    Path((name, id)): Path<(String, usize)>,
) -> Reply<StatusCode> {
    let editor = api.worker.edit().await;
    let connector = api.find(&name)?;
    find_task(&connector, id)?;
    editor.restart(connector, |other, _| other == id).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub async fn topics(State(api): SharedState, Path(name): Path<String>) -> Reply {
    let topics = api.find(&name)?.topics.lock().clone();
    Ok(Json(json!({ name: { "topics": topics } })))
}

pub async fn reset_topics(State(api): SharedState, Path(name): Path<String>) -> Reply<StatusCode> {
    api.find(&name)?.topics.lock().clear();
    Ok(StatusCode::ACCEPTED)
}

fn find_task(connector: &Connector, id: usize) -> Reply<&Task> {
    let missing = || {
        ApiError(
            StatusCode::NOT_FOUND,
            format!(
                "task {id} of connector {} not found",
                connector.definition.name
            ),
        )
    };
    connector.tasks.get(id).ok_or_else(missing)
}

fn info_of(connector: &Connector) -> Value {
    let name = &connector.definition.name;
    let tasks = Vec::from_iter(
        (0..connector.tasks.len()).map(|id| json!({ "connector": name, "task": id })),
    );
    json!({
        "name": name,
        "config": connector.settings,
        "tasks": tasks,
        "type": connector.definition.plugin.kind.name(),
    })
}

fn status_of(api: &ApiState, connector: &Connector) -> Value {
    let tasks = connector
        .tasks
        .iter()
        .enumerate()
        .map(|(id, task)| task_status_of(api, id, connector.state_of(task)));
    json!({
        "name": connector.definition.name,
        "connector": { "state": connector.state, "worker_id": api.worker_id, "version": VERSION },
        "tasks": Vec::from_iter(tasks),
        "type": connector.definition.plugin.kind.name(),
    })
}

fn lag_of(connector: &Connector) -> Value {
    json!({ "records": connector.lag_records() })
}

/// Uses only Kafka Connect's states, which its clients parse. A retrying task is therefore
/// `RUNNING`, and is recognized by its `trace`.
fn task_status_of(api: &ApiState, id: usize, state: TaskState) -> Value {
    let (state, trace) = match state {
        TaskState::Paused => ("PAUSED", None),
        TaskState::Starting => ("UNASSIGNED", None),
        TaskState::Running => ("RUNNING", None),
        TaskState::Retrying(cause) => ("RUNNING", Some(format!("Retrying: {cause}"))),
        TaskState::Failed(cause) => ("FAILED", Some(cause)),
    };
    let mut status =
        json!({ "id": id, "state": state, "worker_id": api.worker_id, "version": VERSION });
    if let Some(trace) = trace {
        status["trace"] = trace.into();
    }
    status
}
