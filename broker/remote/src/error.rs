//! The errors of the store, and of the tasks that use it.

use millrace_raft::RaftError;
use millrace_replica::ReadError;
use std::fmt::Display;

/// A store's error may quote a whole response.
const MAX_MESSAGE_CHARS: usize = 400;

/// The library's error includes the response's whole body, of which only this much is examined.
const MAX_EXAMINED_BYTES: usize = 4 << 10;

/// An error's text is cut at the first of these strings, because the rest may repeat the request's
/// credentials. They begin S3's details, a proxy's HTML page, or an authentication header.
const ECHO_MARKERS: [&str; 7] = [
    "</message>",
    "<!doctype",
    "<html",
    "x-amz-security-token",
    "aws4-hmac",
    "bearer ",
    "sharedkey ",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Upload,
    Download,
    List,
    Delete,
}

impl Operation {
    pub const ALL: [Operation; 4] = [Self::Upload, Self::Download, Self::List, Self::Delete];

    pub fn label(self) -> &'static str {
        match self {
            Operation::Upload => "upload",
            Operation::Download => "download",
            Operation::List => "list",
            Operation::Delete => "delete",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureReason {
    Missing,
    Corrupt,
    /// The store rejected the credentials, or they lack a permission.
    Denied,
    Unavailable,
}

impl FailureReason {
    pub const ALL: [FailureReason; 4] = [
        Self::Missing,
        Self::Corrupt,
        Self::Denied,
        Self::Unavailable,
    ];

    pub fn label(self) -> &'static str {
        match self {
            FailureReason::Missing => "missing",
            FailureReason::Corrupt => "corrupt",
            FailureReason::Denied => "denied",
            FailureReason::Unavailable => "unavailable",
        }
    }
}

/// A failed request to the store, or an object that is not what was uploaded.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot {} {url} ({}): {message}", operation.label(), reason.label())]
pub struct StoreError {
    pub operation: Operation,
    pub reason: FailureReason,
    url: String,
    message: String,
}

impl StoreError {
    pub(crate) fn new(
        operation: Operation,
        url: String,
        error: &object_store::Error,
    ) -> StoreError {
        let message = describe(error);
        // The library gives the failures of some requests no type of their own.
        let mentions = |words: &[&str]| words.iter().any(|word| message.contains(word));
        let reason = match error {
            object_store::Error::NotFound { .. } => FailureReason::Missing,
            object_store::Error::PermissionDenied { .. }
            | object_store::Error::Unauthenticated { .. } => FailureReason::Denied,
            _ if mentions(&["401 Unauthorized", "403 Forbidden"]) => FailureReason::Denied,
            // The object is shorter than the manifest says.
            _ if mentions(&["416 Range", "Wanted range"]) => FailureReason::Corrupt,
            _ => FailureReason::Unavailable,
        };
        // The end has the store's explanation, and the start mostly repeats the URL.
        let excess = message.chars().count().saturating_sub(MAX_MESSAGE_CHARS);
        StoreError {
            operation,
            reason,
            url,
            message: message.chars().skip(excess).collect(),
        }
    }

    pub(crate) fn corrupt(url: String, reason: impl Display) -> StoreError {
        StoreError {
            operation: Operation::Download,
            reason: FailureReason::Corrupt,
            url,
            message: reason.to_string(),
        }
    }

    pub(crate) fn shutting_down(url: String) -> StoreError {
        StoreError {
            operation: Operation::Download,
            reason: FailureReason::Unavailable,
            url,
            message: "the broker is shutting down".to_owned(),
        }
    }

    /// Returns true if the object itself is the problem, so that a retry cannot help.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(self.reason, FailureReason::Missing | FailureReason::Corrupt)
    }
}

/// Returns the error and its root cause on one line, without the parts of a response that can
/// repeat the request's credentials, and without the signature in an Azure URL.
fn describe(error: &object_store::Error) -> String {
    let mut text = error.to_string();
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |it| it.source());
    let cause = causes.last().map(ToString::to_string).unwrap_or_default();
    if !text.contains(&cause) {
        text = format!("{text}: {cause}");
    }
    text.truncate(text.floor_char_boundary(MAX_EXAMINED_BYTES));
    let lowercase = text.to_ascii_lowercase();
    let details = ECHO_MARKERS.map(|marker| lowercase.find(marker));
    text.truncate(details.into_iter().flatten().min().unwrap_or(text.len()));
    let unsigned = |word| str::split_once(word, "sig=").map_or(word, |(start, _)| start);
    Vec::from_iter(text.split_whitespace().map(unsigned)).join(" ")
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum TaskError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The leader changed, or the records were deleted meanwhile. The next attempt starts over.
    #[error("interrupted by a change of leader or by shutdown")]
    Interrupted,
    #[error("{0}")]
    Other(String),
}

impl TaskError {
    pub fn other(error: impl Display) -> TaskError {
        TaskError::Other(error.to_string())
    }

    /// See [`StoreError::is_damage`].
    pub fn is_damage(&self) -> bool {
        matches!(self, TaskError::Store(error) if error.is_damage())
    }
}

impl<R: Display> From<RaftError<R>> for TaskError {
    fn from(error: RaftError<R>) -> TaskError {
        match error {
            RaftError::Rejected(rejection) => TaskError::other(rejection),
            _ => TaskError::Interrupted,
        }
    }
}

impl From<ReadError> for TaskError {
    fn from(error: ReadError) -> TaskError {
        match error {
            ReadError::OffsetOutOfRange { .. } | ReadError::Remote(_) => TaskError::Interrupted,
            other => TaskError::other(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn echoed_request_with_its_session_token_is_left_out() {
        let response = "403 Forbidden: <Error><Code>SignatureDoesNotMatch</Code>\n\
                        <Message>No match.</Message><CanonicalRequest>x-amz-security-token:secret";
        let error = object_store::Error::Generic {
            store: "S3",
            source: response.into(),
        };
        let error = StoreError::new(Operation::List, "s3://bucket/key".to_owned(), &error);
        let text = error.to_string();
        assert!(
            text.starts_with("cannot list s3://bucket/key (denied)"),
            "{text}"
        );
        assert!(text.ends_with("<Message>No match."), "{text}");
    }

    #[test]
    fn proxy_that_echoes_the_request_reveals_no_credentials() {
        for body in [
            "cannot get /key?sv=2020&sig=secret today",
            "<HTML>token: secret</HTML>",
            r#"{"X-Amz-Security-Token": "secret"}"#,
            r#"{"Authorization": "Bearer secret"}"#,
        ] {
            let text = describe(&object_store::Error::Generic {
                store: "S3",
                source: format!("403 Forbidden: {body}").into(),
            });
            assert!(text.contains("403") && !text.contains("secret"), "{text}");
        }
    }
}
