//! Tool failures: the text to print, the stream it goes to, and the exit code.
//!
//! A tool that cannot continue returns a [`Failure`]. A tool that prints an error and continues,
//! for example with the next partition, calls [`mark_failed`]. Either way it exits with code 1,
//! even where Kafka's tool exits with 0.

use millrace_client::Error;
use millrace_client::producer::TransactionError;
use millrace_client::wire::ErrorCode;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether part of the work has failed. It is global because a process runs only one tool, and
/// any of that tool's tasks can report an error.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// Makes the tool exit with code 1 when it ends. The caller prints the error.
pub fn mark_failed() {
    HAS_FAILED.store(true, Ordering::Relaxed);
}

/// Prints an error on standard error, and makes the tool exit with code 1 when it ends.
pub fn report(message: impl std::fmt::Display) {
    eprintln!("error: {message}");
    mark_failed();
}

/// Returns the exit code of a tool that has run to its end.
pub fn final_exit_code() -> u8 {
    u8::from(HAS_FAILED.load(Ordering::Relaxed))
}

/// An early exit of a tool. `--help` and `--version` also exit this way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Kafka's tools print some errors on standard output, so these tools do too.
    pub stdout: String,
    pub stderr: String,
    pub exit_code: u8,
}

impl Failure {
    pub fn on_stderr(stderr: impl Into<String>) -> Failure {
        Failure {
            stdout: String::new(),
            stderr: stderr.into(),
            exit_code: 1,
        }
    }

    pub fn on_stdout(stdout: impl Into<String>) -> Failure {
        Failure {
            stdout: stdout.into(),
            stderr: String::new(),
            exit_code: 1,
        }
    }

    /// A usage error that clap cannot detect, in the same form as those that it can.
    pub fn usage(message: impl std::fmt::Display) -> Failure {
        Failure::on_stderr(format!(
            "error: {message}\n\nFor more information, try '--help'."
        ))
    }

    /// Exits without printing anything, for errors that have already been reported.
    pub fn silent(exit_code: u8) -> Failure {
        Failure {
            stdout: String::new(),
            stderr: String::new(),
            exit_code,
        }
    }

    pub fn version() -> Failure {
        Failure {
            stdout: env!("CARGO_PKG_VERSION").to_owned(),
            stderr: String::new(),
            exit_code: 0,
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match error.kind() {
            // The reader closed the pipe, as `head` does.
            io::ErrorKind::BrokenPipe => Failure::silent(1),
            _ => Failure::on_stderr(error.to_string()),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::on_stderr(describe_error(&error))
    }
}

impl From<TransactionError> for Failure {
    fn from(error: TransactionError) -> Failure {
        Failure::on_stderr(match error.cause().and_then(exception_class) {
            Some(class) => format!("{class}: {error}"),
            None => error.to_string(),
        })
    }
}

/// An error from the cluster, which some tools wrap in more context, or a local failure that is
/// reported as it is.
pub enum CommandError {
    Client(Error),
    Local(Failure),
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        CommandError::Client(error)
    }
}

impl From<Failure> for CommandError {
    fn from(failure: Failure) -> CommandError {
        CommandError::Local(failure)
    }
}

impl From<io::Error> for CommandError {
    fn from(error: io::Error) -> CommandError {
        CommandError::Local(error.into())
    }
}

/// Formats an error as the Java tools do: the exception class name, if there is one, and then the
/// message.
pub fn describe_error(error: &Error) -> String {
    match exception_class(error) {
        Some(class) => format!("{class}: {}", message(error)),
        None => message(error),
    }
}

/// Returns the exception class that the Java client would throw for this error, if any.
pub fn exception_class(error: &Error) -> Option<String> {
    match error {
        Error::Kafka { code, .. } => Some(exception_for_code(*code)),
        Error::Tls { .. } => {
            Some("org.apache.kafka.common.errors.SslAuthenticationException".to_owned())
        }
        Error::Connect { .. } | Error::Disconnected { .. } | Error::TimedOut { .. } => {
            Some("org.apache.kafka.common.errors.TimeoutException".to_owned())
        }
        _ => None,
    }
}

/// Returns the error message without the exception class name.
pub fn message(error: &Error) -> String {
    match error {
        Error::Kafka { message, .. } => message.clone(),
        other => other.to_string(),
    }
}

/// Returns the Java client's exception class for an error code.
pub fn exception_for_code(code: ErrorCode) -> String {
    let name = match code {
        ErrorCode::UnknownServerError => "UnknownServer",
        ErrorCode::TopicAlreadyExists => "TopicExists",
        ErrorCode::InvalidConfig => "InvalidConfiguration",
        ErrorCode::RequestTimedOut => "Timeout",
        ErrorCode::MessageTooLarge => "RecordTooLarge",
        ErrorCode::RecordListTooLarge => "RecordBatchTooLarge",
        ErrorCode::NetworkException => "Network",
        ErrorCode::InvalidTopicException => "InvalidTopic",
        ErrorCode::KafkaStorageError => "KafkaStorage",
        ErrorCode::NonEmptyGroup => "GroupNotEmpty",
        ErrorCode::CoordinatorLoadInProgress => "CoordinatorLoadInProgress",
        ErrorCode::OutOfOrderSequenceNumber => "OutOfOrderSequence",
        ErrorCode::DuplicateSequenceNumber => "DuplicateSequence",
        ErrorCode::InvalidTransactionTimeout => "InvalidTxnTimeout",
        ErrorCode::InvalidProducerIdMapping => "InvalidPidMapping",
        ErrorCode::CorruptMessage => "CorruptRecord",
        ErrorCode::SaslAuthenticationFailed => "SaslAuthentication",
        ErrorCode::TopicAuthorizationFailed => "TopicAuthorization",
        ErrorCode::GroupAuthorizationFailed => "GroupAuthorization",
        ErrorCode::ClusterAuthorizationFailed => "ClusterAuthorization",
        ErrorCode::TransactionalIdAuthorizationFailed => "TransactionalIdAuthorization",
        ErrorCode::DelegationTokenAuthorizationFailed => "DelegationTokenAuthorization",
        ErrorCode::DelegationTokenAuthDisabled => "DelegationTokenDisabled",
        ErrorCode::DelegationTokenRequestNotAllowed => "UnsupportedByAuthentication",
        other => {
            let words = other.name().split('_');
            let camel = words.map(|word| {
                let lower = word.to_ascii_lowercase();
                let mut chars = lower.chars();
                let first = chars.next().map(|first| first.to_ascii_uppercase());
                first.into_iter().chain(chars).collect::<String>()
            });
            return format!(
                "org.apache.kafka.common.errors.{}Exception",
                camel.collect::<String>()
            );
        }
    };
    format!("org.apache.kafka.common.errors.{name}Exception")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exception_names_match_java_client() {
        let check = |code, name| {
            assert_eq!(
                exception_for_code(code),
                format!("org.apache.kafka.common.errors.{name}")
            )
        };
        check(ErrorCode::TopicAlreadyExists, "TopicExistsException");
        check(
            ErrorCode::UnknownTopicOrPartition,
            "UnknownTopicOrPartitionException",
        );
        check(ErrorCode::InvalidTopicException, "InvalidTopicException");
        check(ErrorCode::OffsetOutOfRange, "OffsetOutOfRangeException");
        check(ErrorCode::InvalidPartitions, "InvalidPartitionsException");
    }
}
