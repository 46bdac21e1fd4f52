//! The errors of every API, their numbers, and the mapping from Kafka's errors to them.
//!
//! A handler returns an [`ApiError`], and the client receives an [`ErrorBody`] such as
//! `{"error_code": 40401, "message": "topic a does not exist"}`. The numbers follow Confluent's
//! APIs, because clients act on them. Each API has its own numbering: 40401 is a missing topic in
//! version 2 of the REST Proxy API, and a missing subject in the schema registry.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use millrace_admin::topics::FindTopicError;
use millrace_client::wire::ErrorCode;
use millrace_registry::{ErrorKind, RegistryError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// The result of a handler, or of any step that can fail a request.
pub type Result<T, E = ApiError> = std::result::Result<T, E>;

/// The body of every error response.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ApiError")]
pub struct ErrorBody {
    /// The HTTP status, optionally followed by two digits that identify the cause.
    error_code: u32,
    message: String,
}

macro_rules! api_errors {
    ($($(#[$doc:meta])* $name:ident = $code:literal,)*) => {
        /// The reason why a request failed. Each variant holds the message for the client.
        #[derive(Clone, Debug, thiserror::Error)]
        pub enum ApiError {
            $($(#[$doc])* #[error("{0}")] $name(String),)*
            /// An error from another replica, with a number that this version does not know.
            #[error("{1}")]
            Unrecognized(u32, String),
        }

        impl ApiError {
            /// Returns the `error_code` of the response.
            pub fn code(&self) -> u32 {
                match self {
                    $(ApiError::$name(_) => $code,)*
                    ApiError::Unrecognized(code, _) => *code,
                }
            }

            /// Rewrites the message, and keeps the variant.
            pub fn map_message(mut self, rewrite: impl FnOnce(&str) -> String) -> ApiError {
                let ($(Self::$name(message))|* | Self::Unrecognized(_, message)) = &mut self;
                *message = rewrite(message);
                self
            }

            /// Decodes the response of the registry's writer to a forwarded change.
            #[expect(unreachable_patterns, reason = "the first row with a number wins")]
            pub fn from_registry(body: ErrorBody) -> ApiError {
                match body.error_code {
                    $($code => ApiError::$name(body.message),)*
                    code => ApiError::Unrecognized(code, body.message),
                }
            }
        }
    };
}

// The first three digits of a number are the HTTP status.
api_errors! {
    // The schema registry. These rows come first for the sake of `from_registry`.
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    SubjectConfigNotFound = 40408,
    SubjectModeNotFound = 40409,
    IncompatibleSchema = 409,
    /// Only between replicas: the receiver has certainly not committed a forwarded change.
    NotCommitted = 42101,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidCompatibilityLevel = 42203,
    InvalidMode = 42204,
    OperationNotPermitted = 42205,
    VersionReferenced = 42206,
    InvalidSubject = 42208,
    ContextNotEmpty = 42211,

    // Topics, records and consumer instances.
    TopicNotFound = 40401,
    PartitionNotFound = 40402,
    TopicNotFoundV3 = 40403,
    InstanceNotFound = 40403,
    FormatNotAcceptable = 40601,
    InstanceExists = 40902,
    IllegalInstanceState = 40903,
    KeySchemaMissing = 42201,
    ValueSchemaMissing = 42202,
    RecordViolatesSchema = 42203,
    InvalidConsumerConfig = 42204,
    InvalidRecordSchema = 42205,
    UnknownRecordSchemaId = 42207,

    // All APIs.
    BadRequest = 400,
    /// A broker returned a permanent error that has no more specific variant.
    RejectedByKafka = 40002,
    Unauthenticated = 40101,
    /// The gateway itself denies the request, for example in read-only mode.
    Forbidden = 403,
    /// The caller's ACLs do not allow the request.
    NotAuthorized = 40301,
    NotFound = 404,
    MethodNotAllowed = 405,
    RequestTimeout = 408,
    Conflict = 409,
    TooLarge = 413,
    UnsupportedMediaType = 415,
    InvalidField = 422,
    TooManyRequests = 429,
    Internal = 500,
    UnsupportedByBrokers = 501,
    /// A broker or a Connect cluster failed in an unexpected way.
    UpstreamFailed = 502,
    ShuttingDown = 503,
    /// The brokers, the registry or another replica are unavailable. A retry may succeed.
    Unavailable = 50301,
    UpstreamTimeout = 504,
}

impl ApiError {
    /// A field or parameter has an unacceptable value.
    pub fn invalid(field: impl Display, problem: impl Display) -> ApiError {
        ApiError::InvalidField(format!("{field}: {problem}"))
    }

    pub fn unknown_topic(topic: &str) -> ApiError {
        ApiError::TopicNotFound(format!("topic {topic} does not exist"))
    }

    pub fn unknown_partition(topic: &str, partition: i32) -> ApiError {
        let message = format!("topic {topic} has no partition {partition}");
        ApiError::PartitionNotFound(message)
    }

    pub fn body(&self) -> ErrorBody {
        ErrorBody {
            error_code: self.code(),
            message: self.to_string(),
        }
    }

    pub fn status(&self) -> StatusCode {
        let status = match self.code() {
            code @ ..1000 => code,
            code => code / 100,
        };
        StatusCode::from_u16(status as u16).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        if self.status().is_server_error() {
            tracing::warn!(code = self.code(), "a request failed: {self}");
        }
        (self.status(), Json(self.body())).into_response()
    }
}

impl From<tokio::task::JoinError> for ApiError {
    fn from(error: tokio::task::JoinError) -> ApiError {
        ApiError::Internal(error.to_string())
    }
}

impl From<RegistryError> for ApiError {
    fn from(error: RegistryError) -> ApiError {
        let variant = match error.kind {
            ErrorKind::SubjectNotFound => ApiError::SubjectNotFound,
            ErrorKind::VersionNotFound => ApiError::VersionNotFound,
            ErrorKind::SchemaNotFound => ApiError::SchemaNotFound,
            ErrorKind::SubjectSoftDeleted => ApiError::SubjectSoftDeleted,
            ErrorKind::SubjectNotSoftDeleted => ApiError::SubjectNotSoftDeleted,
            ErrorKind::VersionSoftDeleted => ApiError::VersionSoftDeleted,
            ErrorKind::VersionNotSoftDeleted => ApiError::VersionNotSoftDeleted,
            ErrorKind::IncompatibleSchema => ApiError::IncompatibleSchema,
            ErrorKind::InvalidSchema => ApiError::InvalidSchema,
            ErrorKind::InvalidVersion => ApiError::InvalidVersion,
            ErrorKind::InvalidCompatibilityLevel => ApiError::InvalidCompatibilityLevel,
            ErrorKind::OperationNotPermitted => ApiError::OperationNotPermitted,
            ErrorKind::VersionReferenced => ApiError::VersionReferenced,
            ErrorKind::InvalidSubject => ApiError::InvalidSubject,
            ErrorKind::ContextNotEmpty => ApiError::ContextNotEmpty,
            ErrorKind::NotFound => ApiError::NotFound,
            ErrorKind::NotAuthorized => ApiError::NotAuthorized,
            ErrorKind::TooLarge => ApiError::TooLarge,
            ErrorKind::Unavailable => ApiError::Unavailable,
            ErrorKind::Internal => ApiError::Internal,
        };
        variant(error.message)
    }
}

impl From<FindTopicError> for ApiError {
    fn from(error: FindTopicError) -> ApiError {
        match error {
            FindTopicError::Missing(topic) => ApiError::unknown_topic(&topic),
            FindTopicError::NotAuthorized(_) => ApiError::NotAuthorized(error.to_string()),
            FindTopicError::Failed(error) => error.into(),
        }
    }
}

impl From<millrace_client::Error> for ApiError {
    fn from(error: millrace_client::Error) -> ApiError {
        use millrace_client::Error;
        let variant = match &error {
            Error::Kafka { code, .. } => variant_for(*code),
            Error::Invalid(_) | Error::Wire(_) => ApiError::BadRequest,
            Error::UnknownBroker(_) => ApiError::NotFound,
            Error::Unsupported { .. } => ApiError::UnsupportedByBrokers,
            Error::Connect { .. } | Error::Disconnected { .. } | Error::TimedOut { .. } => {
                ApiError::Unavailable
            }
            _ => ApiError::UpstreamFailed,
        };
        variant(error.to_string())
    }
}

fn variant_for(code: ErrorCode) -> fn(String) -> ApiError {
    use ErrorCode::*;
    match code {
        SaslAuthenticationFailed | UnsupportedSaslMechanism | IllegalSaslState => {
            ApiError::Unauthenticated
        }
        TopicAuthorizationFailed
        | GroupAuthorizationFailed
        | ClusterAuthorizationFailed
        | TransactionalIdAuthorizationFailed => ApiError::NotAuthorized,
        UnknownTopicOrPartition | UnknownTopicId => ApiError::TopicNotFound,
        GroupIdNotFound | TransactionalIdNotFound | ResourceNotFound => ApiError::NotFound,
        NonEmptyGroup
        | GroupSubscribedToTopic
        | UnknownMemberId
        | IllegalGeneration
        | RebalanceInProgress
        | FencedInstanceId => ApiError::Conflict,
        MessageTooLarge | RecordListTooLarge => ApiError::TooLarge,
        ThrottlingQuotaExceeded => ApiError::TooManyRequests,
        UnknownServerError => ApiError::UpstreamFailed,
        code if code.is_retriable() => ApiError::Unavailable,
        _ => ApiError::RejectedByKafka,
    }
}

/// Turns a denial into `None`, for the optional parts of a response.
pub fn unless_denied<T>(result: Result<T, impl Into<ApiError>>) -> Result<Option<T>> {
    match result.map_err(Into::into) {
        Err(error) if error.status() == StatusCode::FORBIDDEN => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn forwarded_error_keeps_its_number_status_and_message() {
        let forward = |error: ApiError| ApiError::from_registry(error.body());
        let known = forward(ApiError::InvalidSchema("a".into()));
        assert_matches!(known, ApiError::InvalidSchema(message) if message == "a");
        let unknown = forward(ApiError::Unrecognized(40999, "b".into()));
        assert_eq!(
            (unknown.code(), unknown.status()),
            (40999, StatusCode::CONFLICT)
        );
        assert_eq!(unknown.to_string(), "b");
    }
}
