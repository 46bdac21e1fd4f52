//! Extractors that parse a request's path, query and body into a handler's arguments.
//!
//! Unlike axum's own extractors, they fail with an [`ApiError`] that names the invalid field, and
//! describe themselves in the OpenAPI document.

use super::{Input, Operation, Output, RequestContext, parse_body, read_body};
use crate::Gateway;
use crate::error::{ApiError, Result};
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The longest accepted name of a topic, group, principal or other resource.
const MAX_NAME_BYTES: usize = 4096;

/// A string of at most [`MAX_NAME_BYTES`], which fits into any string field of Kafka's protocol.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(inline, description = "")]
pub struct Name(pub String);

impl TryFrom<String> for Name {
    type Error = String;

    fn try_from(text: String) -> Result<Name, String> {
        match text.len() {
            ..=MAX_NAME_BYTES => Ok(Name(text)),
            _ => Err(format!("expected at most {MAX_NAME_BYTES} bytes")),
        }
    }
}

/// The decoded values of a route's placeholders, such as `topic` in `/topics/{topic}`.
pub struct PathParams(Vec<(String, String)>);

impl PathParams {
    pub fn optional(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(other, _)| other == name);
        found.map(|(_, value)| value.as_str())
    }

    pub fn text(&self, name: &str) -> &str {
        self.optional(name).unwrap_or_default()
    }

    pub fn number(&self, name: &str) -> Result<i32> {
        let number = self.text(name).parse();
        number.map_err(|_| ApiError::invalid(name, "expected a 32-bit integer"))
    }
}

impl Input for PathParams {}

impl<S: Send + Sync> FromRequestParts<S> for PathParams {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<PathParams> {
        let raw = RawPathParams::from_request_parts(parts, state)
            .await
            .map_err(|rejection| ApiError::BadRequest(rejection.body_text()))?;
        let checked = raw
            .iter()
            .map(|(name, value)| match Name::try_from(value.to_owned()) {
                Ok(value) => Ok((name.to_owned(), value.0)),
                Err(problem) => Err(ApiError::invalid(name, problem)),
            });
        checked.collect::<Result<_>>().map(PathParams)
    }
}

/// A query string, deserialized into the fields of `T`.
pub struct Query<T>(pub T);

impl<T: JsonSchema> Input for Query<T> {
    fn describe(operation: &mut Operation) {
        operation.query::<T>();
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Query<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Query<T>> {
        let query = axum::extract::Query::try_from_uri(&parts.uri).map_err(|rejection| {
            let text = rejection.body_text();
            let cause = text.split_once(": ").map_or(&*text, |(_, cause)| cause);
            ApiError::InvalidField(cause.into())
        })?;
        Ok(Query(query.0))
    }
}

/// A JSON body. An empty body is the same as `{}`.
pub struct Body<T>(pub T);

impl<T: JsonSchema + DeserializeOwned> Input for Body<T> {
    fn describe(operation: &mut Operation) {
        operation.body::<T>(&["application/json"], parse_json::<T>(b"").is_err());
    }
}

impl<T: DeserializeOwned + Send + 'static> FromRequest<Arc<Gateway>> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, gateway: &Arc<Gateway>) -> Result<Body<T>> {
        let context = RequestContext::of(request.extensions())?;
        let is_json = require_json(request.headers());
        let bytes = read_body(request, gateway, gateway.config.max_request_bytes).await?;
        if !bytes.is_empty() {
            is_json?;
        }
        parse_body(gateway, &context, bytes).await.map(Body)
    }
}

/// Fails unless the `Content-Type` is one that clients use for JSON. An HTML form cannot send any
/// of those, so a form on another site cannot submit a body.
pub fn require_json(headers: &HeaderMap) -> Result<()> {
    let content_type = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let media_type = content_type
        .and_then(|text| text.split(';').next())
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase();
    let is_json = matches!(
        &*media_type,
        "application/json" | "application/octet-stream"
    ) || (media_type.starts_with("application/vnd.")
        && media_type.ends_with("+json"));
    let error = || ApiError::UnsupportedMediaType("Content-Type: expected application/json".into());
    is_json.ok_or_else(error)
}

/// Parses a body, and treats an empty one as `{}`. An error names the path of the invalid field.
pub fn parse_json<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    let bytes = if bytes.is_empty() { b"{}" } else { bytes };
    // Serde would assign the items of an array to a struct's fields by their positions.
    if bytes.trim_ascii_start().starts_with(b"[") {
        return Err(ApiError::invalid("body", "expected a JSON object"));
    }
    let error = match serde_json::from_slice(bytes) {
        Ok(value) => return Ok(value),
        Err(error) if error.is_data() => error,
        Err(error) => {
            return Err(ApiError::BadRequest(format!(
                "the body is not JSON: {error}"
            )));
        }
    };
    // Tracking the path is slow, so it is done only for a body that is known to be invalid.
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let tracked = serde_path_to_error::deserialize::<_, T>(&mut deserializer).err();
    let path = tracked.map(|error| error.path().to_string());
    let path = path.as_deref().filter(|path| *path != ".");
    Err(ApiError::invalid(path.unwrap_or("body"), error))
}

/// An empty response.
pub struct NoContent<const STATUS: u16 = 204>;

impl<const STATUS: u16> IntoResponse for NoContent<STATUS> {
    fn into_response(self) -> Response {
        StatusCode::from_u16(STATUS)
            .unwrap_or_default()
            .into_response()
    }
}

impl<const STATUS: u16> Output for NoContent<STATUS> {
    fn describe(operation: &mut Operation) {
        operation.response::<()>(&STATUS.to_string(), &[]);
    }
}
