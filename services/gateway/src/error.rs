//! The error response of every API, and the mapping from Kafka's errors to it.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use millrace_client::wire::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt::Display;

pub type Result<T, E = ApiError> = std::result::Result<T, E>;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The HTTP status, optionally followed by two digits that identify the cause.
    pub error_code: u32,
    pub message: String,
}

impl ApiError {
    pub fn new(error_code: u32, message: impl Display) -> ApiError {
        ApiError {
            error_code,
            message: message.to_string(),
        }
    }

    /// A field or parameter has an unacceptable value.
    pub fn invalid(field: impl Display, problem: impl Display) -> ApiError {
        ApiError::new(422, format_args!("{field}: {problem}"))
    }

    pub fn unknown_topic(topic: &str) -> ApiError {
        ApiError::new(40401, format_args!("topic {topic} does not exist"))
    }

    pub fn unknown_partition(topic: &str, partition: i32) -> ApiError {
        let message = format_args!("topic {topic} has no partition {partition}");
        ApiError::new(40402, message)
    }

    pub fn status(&self) -> StatusCode {
        let status = match self.error_code {
            code @ ..1000 => code,
            code => code / 100,
        };
        StatusCode::from_u16(status as u16).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        if self.status().is_server_error() {
            tracing::warn!(code = self.error_code, "a request failed: {self}");
        }
        (self.status(), Json(self)).into_response()
    }
}

impl From<tokio::task::JoinError> for ApiError {
    fn from(error: tokio::task::JoinError) -> ApiError {
        ApiError::new(500, error)
    }
}

impl From<millrace_client::Error> for ApiError {
    fn from(error: millrace_client::Error) -> ApiError {
        use millrace_client::Error;
        let code = match &error {
            Error::Kafka { code, .. } => kafka_code(*code),
            Error::Invalid(_) | Error::Wire(_) => 400,
            Error::UnknownBroker(_) => 404,
            Error::Unsupported { .. } => 501,
            Error::Connect { .. } | Error::Disconnected { .. } | Error::TimedOut { .. } => 50301,
            _ => 502,
        };
        ApiError::new(code, error)
    }
}

fn kafka_code(code: ErrorCode) -> u32 {
    use ErrorCode::*;
    match code {
        SaslAuthenticationFailed | UnsupportedSaslMechanism | IllegalSaslState => 40101,
        TopicAuthorizationFailed
        | GroupAuthorizationFailed
        | ClusterAuthorizationFailed
        | TransactionalIdAuthorizationFailed => 40301,
        UnknownTopicOrPartition | UnknownTopicId => 40401,
        GroupIdNotFound | TransactionalIdNotFound | ResourceNotFound => 404,
        NonEmptyGroup
        | GroupSubscribedToTopic
        | UnknownMemberId
        | IllegalGeneration
        | RebalanceInProgress
        | FencedInstanceId => 409,
        MessageTooLarge | RecordListTooLarge => 413,
        ThrottlingQuotaExceeded => 429,
        UnknownServerError => 502,
        code if code.is_retriable() => 50301,
        _ => 40002,
    }
}

/// Turns a denial into `None`, for the optional parts of a response.
pub fn unless_denied<T>(result: Result<T, impl Into<ApiError>>) -> Result<Option<T>> {
    match result.map_err(Into::into) {
        Err(error) if error.status() == StatusCode::FORBIDDEN => Ok(None),
        result => result.map(Some),
    }
}
