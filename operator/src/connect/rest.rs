//! A client for the REST API of Kafka Connect, and the password that protects it.

use crate::api::connector::ConnectorState;
use crate::cluster;
use crate::http::{Endpoint, Error, basic_authorization, escape};
use crate::secrets::{SecretData, random_password};
use crate::untrusted::{self, MAX_LIST_ENTRIES, MAX_NAME_BYTES, cut};
use crate::workload::{Workload, WorkloadContext, root_cause};
use axum::http::Method;
use millrace_settings::secrets::Secrets;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

pub const REST_PORT: u16 = 8083;
pub const USERS_FILE: &str = "users.properties";
pub const USER: &str = "admin";
/// Validation may connect to the other system, and wait for a Secret to reach the worker.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(25);

pub type Settings = BTreeMap<String, String>;

pub fn service_url(workload: &Workload) -> String {
    let name = workload.name();
    let namespace = &workload.key.namespace;
    format!("http://{name}.{namespace}.svc:{REST_PORT}")
}

pub fn password_secret(workload: &Workload) -> String {
    format!("{}-rest", workload.name())
}

/// Returns the password, and creates its Secret if necessary.
pub async fn ensure_password(
    context: &WorkloadContext,
    workload: &Workload,
) -> Result<String, cluster::Error> {
    let store = workload.secrets(context.client());
    let current = store.read_owned(&password_secret(workload)).await?;
    let password = password_in(&current.data).unwrap_or_else(random_password);
    let users = crate::objects::render_properties(&[(USER.to_owned(), password.clone())].into());
    let data = [
        ("username", USER.to_owned()),
        ("password", password.clone()),
        (USERS_FILE, users),
    ];
    store
        .write(
            &current,
            &data
                .map(|(key, value)| (key.to_owned(), value.into()))
                .into(),
            Default::default(),
        )
        .await?;
    Ok(password)
}

pub fn password_in(data: &SecretData) -> Option<String> {
    String::from_utf8(data.get("password")?.clone())
        .ok()
        .filter(|it| !it.is_empty())
}

#[derive(Debug, Deserialize)]
pub struct Status {
    pub connector: Instance,
    pub tasks: Vec<Instance>,
}

/// A connector or a task.
#[derive(Debug, Deserialize)]
pub struct Instance {
    #[serde(default)]
    pub id: i32,
    #[serde(deserialize_with = "untrusted::deserialize_name")]
    pub state: String,
    #[serde(default)]
    pub worker_id: String,
    pub trace: Option<String>,
}

impl Instance {
    /// A native task that waits for an outage to end is running, and has the cause as its trace.
    pub fn is_retrying(&self) -> bool {
        self.state == "RUNNING" && self.trace.is_some()
    }

    /// Returns why the instance has failed or is retrying.
    pub fn cause(&self) -> Option<String> {
        let trace = self.trace.as_deref()?;
        Some(root_cause(trace.trim_prefix("Retrying: ")))
    }
}

/// One worker's REST API. Traces and errors end up in a status, which needs no right on Secrets to
/// read, so it returns them with their credentials masked.
pub struct ConnectApi {
    endpoint: Endpoint,
}

impl ConnectApi {
    pub fn new(address: IpAddr, password: &str) -> ConnectApi {
        let endpoint = Endpoint {
            authorization: Some(basic_authorization(USER, password)),
            timeout: REQUEST_TIMEOUT,
            ..Endpoint::new(SocketAddr::new(address, REST_PORT))
        };
        ConnectApi { endpoint }
    }

    /// Masks these secrets too, and not only text that has the form of a credential.
    pub fn hiding(mut self, secrets: Secrets) -> ConnectApi {
        self.endpoint.secrets = secrets;
        self
    }

    /// Returns the connector classes of a worker that is healthy.
    pub async fn plugins(&self) -> Result<Vec<String>, Error> {
        self.call::<Value>(Method::GET, "/health", None).await?;
        let plugins: Vec<Value> = self.call(Method::GET, "/connector-plugins", None).await?;
        Ok(untrusted::cut_names(
            plugins.iter().filter_map(|plugin| plugin["class"].as_str()),
        ))
    }

    pub async fn connectors(&self) -> Result<Vec<String>, Error> {
        self.call(Method::GET, "/connectors", None).await
    }

    pub async fn settings(&self, name: &str) -> Result<Option<Settings>, Error> {
        self.get_optional(name, "/config").await
    }

    pub async fn status(&self, name: &str) -> Result<Option<Status>, Error> {
        let Some(mut status) = self.get_optional::<Status>(name, "/status").await? else {
            return Ok(None);
        };
        for instance in status.tasks.iter_mut().chain([&mut status.connector]) {
            let trace = instance.trace.take();
            instance.trace = trace.map(|trace| self.endpoint.mask_trace(&trace));
        }
        Ok(Some(status))
    }

    /// Returns the lag of a native sink, unless it is unknown or the response is invalid.
    pub async fn lag(&self, name: &str) -> Option<i64> {
        let path = format!("/connectors/{}/lag", escape(name));
        let lag: Value = self.call(Method::GET, &path, None).await.ok()?;
        lag["records"].as_i64().filter(|records| *records >= 0)
    }

    /// Returns each problem after the name of its setting.
    pub async fn validate(&self, class: &str, settings: &Settings) -> Result<Vec<String>, Error> {
        let path = format!("/connector-plugins/{}/config/validate", escape(class));
        let result: Value = self
            .call(Method::PUT, &path, Some(&json!(settings)))
            .await?;
        let values = result["configs"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|it| &it["value"]);
        let problems = values.flat_map(|value| {
            let errors = value["errors"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            errors.map(|error| {
                format!(
                    "{}: {}",
                    cut(value["name"].as_str().unwrap_or_default(), MAX_NAME_BYTES),
                    root_cause(&self.endpoint.mask_trace(error))
                )
            })
        });
        Ok(problems.take(MAX_LIST_ENTRIES).collect())
    }

    pub async fn create(
        &self,
        name: &str,
        settings: &Settings,
        state: ConnectorState,
    ) -> Result<(), Error> {
        let body = json!({ "name": name, "config": settings, "initial_state": state.api_name() });
        self.call::<Value>(Method::POST, "/connectors", Some(&body))
            .await
            .map(drop)
    }

    pub async fn update(&self, name: &str, settings: &Settings) -> Result<(), Error> {
        self.send(Method::PUT, name, "/config", Some(&json!(settings)))
            .await
    }

    pub async fn set_state(&self, name: &str, state: ConnectorState) -> Result<(), Error> {
        let action = match state {
            ConnectorState::Running => "/resume",
            ConnectorState::Paused => "/pause",
            ConnectorState::Stopped => "/stop",
        };
        self.send(Method::PUT, name, action, None).await
    }

    pub async fn restart_failed(&self, name: &str) -> Result<(), Error> {
        self.send(
            Method::POST,
            name,
            "/restart?includeTasks=true&onlyFailed=true",
            None,
        )
        .await
    }

    pub async fn reset_offsets(&self, name: &str) -> Result<(), Error> {
        self.send(Method::DELETE, name, "/offsets", None).await
    }

    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        match self.settings(name).await? {
            Some(_) => self.send(Method::DELETE, name, "", None).await,
            None => Ok(()),
        }
    }

    async fn send(
        &self,
        method: Method,
        name: &str,
        suffix: &str,
        body: Option<&Value>,
    ) -> Result<(), Error> {
        self.call::<Value>(
            method,
            &format!("/connectors/{}{suffix}", escape(name)),
            body,
        )
        .await
        .map(drop)
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, Error> {
        self.endpoint.call(method, path, body).await
    }

    /// A worker that is still starting responds with 404 to every path.
    async fn get_optional<T: DeserializeOwned>(
        &self,
        name: &str,
        suffix: &str,
    ) -> Result<Option<T>, Error> {
        match self
            .call(
                Method::GET,
                &format!("/connectors/{}{suffix}", escape(name)),
                None,
            )
            .await
        {
            Err(Error::Status { status: 404, .. }) => self
                .call::<Value>(Method::GET, "/health", None)
                .await
                .map(|_| None),
            result => result.map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn secrets_are_masked_in_traces_and_errors() -> anyhow::Result<()> {
        const QUOTE: &str = r#"login "s3cr\et" refused by jdbc:postgresql://db?password=other"#;
        let respond = async |method: Method| {
            let instance = json!({ "state": "FAILED", "trace": format!("a\nCaused by: {QUOTE}") });
            let response = json!({
                "connector": instance,
                "tasks": [instance],
                "configs": [{ "value": { "name": "url", "errors": [QUOTE] } }],
            });
            let is_refused = method == Method::POST;
            let status = if is_refused {
                StatusCode::BAD_REQUEST
            } else {
                StatusCode::OK
            };
            (status, response.to_string())
        };
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let endpoint = Endpoint::new(listener.local_addr()?);
        let secrets = Secrets::from_secret_settings([("login", r"s3cr\et")].into_iter());
        let api = ConnectApi { endpoint }.hiding(secrets);
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());

        let settings = Settings::new();
        let status = api.status("sink").await?.expect("a status");
        let refusal = api.create("sink", &settings, ConnectorState::Running).await;
        let mut messages = api.validate("Sink", &settings).await?;
        messages.extend(status.connector.cause());
        messages.extend(status.tasks[0].cause());
        messages.extend(refusal.err().map(|error| error.to_string()));

        assert_eq!(messages.len(), 4);
        for message in messages {
            assert!(message.contains("refused by"), "{message}");
            assert!(
                !message.contains("s3cr") && !message.contains("other"),
                "{message}"
            );
        }
        Ok(())
    }
}
