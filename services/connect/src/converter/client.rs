//! Connects converters to a schema registry, and decides what a failed request means for a task.
//!
//! **Invariant:** a failed request makes a record bad only if the response has one of the
//! registry's own error codes. Every other failure, such as a proxy's 404, interrupts the task.

use super::ConvertError;
use super::settings::RegistrySettings;
use crate::error::Error;
use millrace_admin::rest::{RestClient, RestError, RestErrorKind, RestSettings};
use std::time::Duration;

pub use millrace_admin::registry::{RegisteredSchema, RegistryClient};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// Creates a client. Each task has its own, because the connections belong to that task's runtime.
pub fn new_client(settings: &RegistrySettings) -> Result<RegistryClient, Error> {
    let rest = RestClient::new(RestSettings {
        service: "schema registry",
        urls: settings.urls.clone(),
        credentials: settings.credentials.clone(),
        tls: settings.tls()?,
        timeout: REQUEST_TIMEOUT,
        max_response_bytes: MAX_RESPONSE_BYTES,
    });
    rest.map(RegistryClient).map_err(Error::fatal)
}

impl From<RestError> for ConvertError {
    fn from(RestError { kind, message, .. }: RestError) -> ConvertError {
        match kind {
            RestErrorKind::SchemaNotFound => ConvertError::NotFound(message),
            RestErrorKind::BadSchema => ConvertError::Record(message),
            RestErrorKind::Fatal => Error::Fatal(message).into(),
            RestErrorKind::Retriable | RestErrorKind::Unreachable => {
                Error::Retriable(message).into()
            }
        }
    }
}
