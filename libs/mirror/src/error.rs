//! The error type of mirroring.

use millrace_wire::ErrorCode;

/// A failure of a mirror operation. The error of a request names the cluster that it came from.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("source cluster: {0}")]
    Source(millrace_client::Error),
    #[error("target cluster: {0}")]
    Target(millrace_client::Error),
    #[error("no mirror topic on the target matches the pattern")]
    NoMirrors,
    /// The target lacks records of the source, which a running copier would still copy.
    #[error("the mirror lags behind the source: {0}")]
    Lag(String),
    /// An argument or the state of a partition does not allow the operation.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    /// Returns whether the same operation may succeed later.
    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            Error::Source(error) | Error::Target(error) => error.is_retriable(),
            Error::Lag(_) => true,
            Error::NoMirrors | Error::Refused(_) => false,
        }
    }

    /// Returns whether a broker only enforced a quota, or reported a change of leader, as it does
    /// for every new topic.
    pub(crate) fn is_routine(&self) -> bool {
        let (Error::Source(error) | Error::Target(error)) = self else {
            return false;
        };
        match error.code() {
            Some(ErrorCode::ThrottlingQuotaExceeded) => true,
            Some(_) => error.needs_metadata_refresh(),
            None => false,
        }
    }
}
