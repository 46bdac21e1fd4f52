//! The error type of mirroring.

use crate::compare::{Difference, Impact};
use millrace_wire::ErrorCode;

/// An error message names this many differences, and counts the rest.
const MAX_LISTED_DIFFERENCES: usize = 20;

/// A failure of a mirror operation. The error of a request names the cluster that it came from.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("source cluster: {0}")]
    Source(millrace_client::Error),
    #[error("target cluster: {0}")]
    Target(millrace_client::Error),
    #[error("no mirror topic on the target matches the pattern")]
    NoMirrors,
    /// The differences that prevent a planned switch.
    #[error("{}", describe(.0))]
    Differences(Vec<Difference>),
    /// An argument or the state of a partition does not allow the operation.
    #[error("{0}")]
    Refused(String),
}

fn describe(differences: &[Difference]) -> String {
    let mut text =
        "nothing was switched, because the clusters differ; resolve each difference, or \
                    accept it by its name"
            .to_owned();
    for difference in differences.iter().take(MAX_LISTED_DIFFERENCES) {
        text += &format!("\n  {difference}");
    }
    if differences.len() > MAX_LISTED_DIFFERENCES {
        let more = differences.len() - MAX_LISTED_DIFFERENCES;
        text += &format!("\n  and {more} more, which `millracectl mirror verify --quick` lists");
    }
    text
}

impl Error {
    /// Corrects the error of a function that took the source for a target.
    pub(crate) fn on_source(self) -> Error {
        match self {
            Error::Target(error) => Error::Source(error),
            other => other,
        }
    }

    /// Returns whether the same operation may succeed later.
    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            Error::Source(error) | Error::Target(error) => error.is_retriable(),
            Error::Differences(differences) => differences
                .iter()
                .all(|difference| difference.impact == Impact::Waiting),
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
