//! The registry's errors. The gateway's table of errors gives each of them Confluent's number.

use millrace_limits::BudgetExhausted;

pub type Result<T, E = RegistryError> = std::result::Result<T, E>;

/// The reason why a lookup or a change failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct RegistryError {
    pub kind: ErrorKind,
    /// The explanation for the client.
    pub message: String,
}

/// The causes that clients tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    SubjectNotFound,
    VersionNotFound,
    SchemaNotFound,
    SubjectSoftDeleted,
    SubjectNotSoftDeleted,
    VersionSoftDeleted,
    VersionNotSoftDeleted,
    IncompatibleSchema,
    InvalidSchema,
    InvalidVersion,
    InvalidCompatibilityLevel,
    OperationNotPermitted,
    VersionReferenced,
    InvalidSubject,
    ContextNotEmpty,
    /// A context does not exist.
    NotFound,
    NotAuthorized,
    /// The schemas need more processing than one request may use.
    TooLarge,
    /// The topic cannot be read or written. A retry may succeed.
    Unavailable,
    Internal,
}

impl ErrorKind {
    pub(crate) fn error(self, message: String) -> RegistryError {
        RegistryError {
            kind: self,
            message,
        }
    }
}

impl From<BudgetExhausted> for RegistryError {
    fn from(error: BudgetExhausted) -> RegistryError {
        ErrorKind::TooLarge.error(error.to_string())
    }
}
