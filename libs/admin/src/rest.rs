//! An HTTP client for the REST APIs of a schema registry and of Kafka Connect, which report errors
//! in the same form.
//!
//! A request goes to the URL that responded last, and fails over to the others.
//!
//! **Invariant:** an error says that a schema is missing or bad only if the response has one of the
//! registry's own error codes. A proxy's 404, for example, counts as an outage.

use crate::http::{ReadError, client_builder, read_response};
use reqwest::{StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

pub use reqwest::{Method, Url};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The registry's error codes for a subject, a version or a schema that does not exist.
const NOT_FOUND_CODES: [u32; 3] = [40401, 40402, 40403];
/// The registry's error codes for an incompatible or invalid schema.
const BAD_SCHEMA_CODES: [u32; 3] = [409, 40901, 42201];

/// The content of the `Authorization` header.
#[derive(Clone)]
pub enum Credentials {
    None,
    Basic { user: String, password: String },
    Bearer(String),
}

/// The servers of one REST API, and the limits for each request to them.
pub struct RestSettings {
    /// The name of the service, with which error messages start.
    pub service: &'static str,
    /// The URLs, without credentials. There is at least one.
    pub urls: Vec<Url>,
    pub credentials: Credentials,
    pub tls: Arc<rustls::ClientConfig>,
    pub timeout: Duration,
    pub max_response_bytes: usize,
}

/// A failed request.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct RestError {
    pub kind: RestErrorKind,
    pub message: String,
    /// The HTTP status of the response, if there was one.
    pub status: Option<u16>,
    /// The API's own error code, if the response had one.
    pub code: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestErrorKind {
    /// The registry does not have the subject, the version or the schema.
    SchemaNotFound,
    /// The schema is invalid, incompatible or too large.
    BadSchema,
    /// A retry would fail in the same way, as it does with wrong credentials.
    Fatal,
    /// No connection could be opened, so the server may not exist.
    Unreachable,
    /// Another server, or a later attempt, may succeed.
    Retriable,
}

impl RestErrorKind {
    pub(crate) fn with(self, message: impl Into<String>) -> RestError {
        RestError {
            kind: self,
            message: message.into(),
            status: None,
            code: None,
        }
    }
}

#[derive(Default, Deserialize)]
struct ErrorResponse {
    error_code: u32,
    #[serde(default)]
    message: String,
}

/// A client of one REST API. Its connections belong to the runtime on which it is first used.
pub struct RestClient {
    http: reqwest::Client,
    settings: RestSettings,
    /// The index of the URL that responded last.
    current_url: usize,
}

impl RestClient {
    pub fn new(settings: RestSettings) -> Result<RestClient, RestError> {
        let http = client_builder(&settings.tls, settings.timeout)
            .connect_timeout(CONNECT_TIMEOUT)
            .build();
        Ok(RestClient {
            http: http.map_err(|error| RestErrorKind::Fatal.with(describe(error)))?,
            settings,
            current_url: 0,
        })
    }

    /// Returns the URL to which the next request goes first.
    pub fn url(&self) -> &Url {
        &self.settings.urls[self.current_url]
    }

    pub async fn get<T: DeserializeOwned>(
        &mut self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<T, RestError> {
        self.call(Method::GET, path, query, None).await
    }

    /// Sends a request, trying each URL at most once. An empty response is read as `null`.
    pub async fn call<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<T, RestError> {
        let mut attempts_left = self.settings.urls.len();
        loop {
            let result = self
                .send(method.clone(), path, query, body)
                .await
                .and_then(|body| {
                    let json = if body.is_empty() { b"null" } else { &body[..] };
                    serde_json::from_slice(json).map_err(|error| {
                        RestErrorKind::Retriable.with(format!("unexpected response: {error}"))
                    })
                });
            let Err(error) = result else {
                return result;
            };
            attempts_left -= 1;
            if matches!(
                error.kind,
                RestErrorKind::Retriable | RestErrorKind::Unreachable
            ) {
                self.current_url = (self.current_url + 1) % self.settings.urls.len();
                if attempts_left > 0 {
                    continue;
                }
            }
            let service = self.settings.service;
            let path = path.join("/");
            let message = format!("{service}: /{path}: {error}");
            return Err(RestError { message, ..error });
        }
    }

    /// Sends a request to the current URL, and returns the body of a successful response.
    pub async fn send(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<Vec<u8>, RestError> {
        // A URL cannot carry these names, so the request would address another resource.
        let is_lost =
            |name: &str| matches!(name, "" | "." | "..") || name.contains(char::is_control);
        if let Some(name) = path.iter().find(|name| is_lost(name)) {
            return Err(RestErrorKind::Fatal.with(format!("{name:?} is not a valid name")));
        }
        let mut url = self.url().clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        for (name, value) in query {
            url.query_pairs_mut().append_pair(name, value);
        }
        let mut request = self
            .http
            .request(method, url)
            .header(header::CONTENT_TYPE, "application/json");
        if let Some(body) = body {
            request = request.body(body.to_string());
        }
        let request = match &self.settings.credentials {
            Credentials::None => request,
            Credentials::Basic { user, password } => request.basic_auth(user, Some(password)),
            Credentials::Bearer(token) => request.bearer_auth(token),
        };
        let unreachable = |error: reqwest::Error| {
            let kind = if error.is_connect() {
                RestErrorKind::Unreachable
            } else {
                RestErrorKind::Retriable
            };
            kind.with(describe(error))
        };

        let response = request.send().await.map_err(unreachable)?;
        let status = response.status();
        let body = read_response(response, self.settings.max_response_bytes)
            .await
            .map_err(|error| match error {
                ReadError::Transport(error) => unreachable(error),
                ReadError::TooLarge(_) => RestErrorKind::Fatal.with(error.to_string()),
            })?;
        if status.is_success() {
            Ok(body)
        } else {
            Err(classify(status, &body))
        }
    }
}

/// Leaves out the URL, which may contain credentials.
fn describe(error: reqwest::Error) -> String {
    crate::text::describe_error(&error.without_url())
}

fn classify(status: StatusCode, body: &[u8]) -> RestError {
    let error: ErrorResponse = serde_json::from_slice(body).unwrap_or_default();
    let kind = match status {
        StatusCode::NOT_FOUND if NOT_FOUND_CODES.contains(&error.error_code) => {
            RestErrorKind::SchemaNotFound
        }
        StatusCode::CONFLICT | StatusCode::UNPROCESSABLE_ENTITY
            if BAD_SCHEMA_CODES.contains(&error.error_code) =>
        {
            RestErrorKind::BadSchema
        }
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::UNPROCESSABLE_ENTITY => {
            RestErrorKind::Fatal
        }
        _ => RestErrorKind::Retriable,
    };
    RestError {
        status: Some(status.as_u16()),
        code: Some(error.error_code).filter(|code| *code != 0),
        ..kind.with(format!("{status} {}", error.message).trim_end())
    }
}
