//! `kafka-consumer-groups`: lists, describes, resets and deletes consumer groups.
//!
//! As in Kafka's tool, a failed operation is reported on standard output, and a usage error on
//! standard error. Rows are sorted by topic and partition where Kafka leaves them unordered.

pub mod delete;
mod describe;
mod list;
pub mod offsets;
mod options;
pub mod plan;
pub mod reset;

pub use options::DRY_RUN_WARNING;

use crate::failure::{self, Failure};
use crate::{Output, args, connect};
use millrace_client::{Client, Error};
use options::{Action, ConsumerGroupsArgs};
use regex::Regex;
use std::collections::BTreeSet;
use std::io::stderr;

/// Placeholder for an empty table cell.
pub const MISSING: &str = "-";

const API_TIMEOUT: &str = "default.api.timeout.ms";
const DEFAULT_TIMEOUT_MS: u64 = 30_000;

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ConsumerGroupsArgs = args::parse(args)?;
    let action = options::validate(&args)?;
    if action == Action::ValidateRegex {
        return Ok(validate_regex(
            args.validate_regex.as_deref().unwrap_or_default(),
            out,
        )?);
    }

    let client = admin_client(&args.connection, args.timeout)?;
    let result = match action {
        Action::List => list::run(&client, &args, out).await,
        Action::Describe => describe::run(&client, &args, out).await,
        Action::Delete => delete::groups(&client, &args, out).await,
        Action::DeleteOffsets => delete::offsets(&client, &args, out).await,
        Action::Reset | Action::ValidateRegex => reset::run(&client, &args, out).await,
    };
    result.or_else(|error| error.report("consumer", messages(args.export, out, &mut stderr())))
}

/// Creates a client whose operations are limited by `--timeout`.
pub fn admin_client(
    connection: &connect::Connection,
    timeout_ms: Option<u64>,
) -> Result<Client, Failure> {
    let mut properties = connection.properties()?;
    if timeout_ms.is_some() || properties.get(API_TIMEOUT).is_none() {
        let timeout_ms = timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS);
        properties.set(API_TIMEOUT, timeout_ms.to_string());
    }
    connection.client(&properties, connect::ADMIN_CLIENT_ID)
}

#[derive(Debug)]
pub enum GroupCommandError {
    /// A usage error that was detected after the initial validation.
    Usage(String),
    Failed(String),
    Failure(Failure),
}

impl GroupCommandError {
    /// Prints a failed operation, and returns any other error. `kind` is the type of group.
    pub fn report(self, kind: &str, out: &mut Output) -> Result<(), Failure> {
        match self {
            GroupCommandError::Usage(message) => Err(Failure::usage(message)),
            GroupCommandError::Failure(failure) => Err(failure),
            GroupCommandError::Failed(cause) => {
                let message = format!("Executing {kind} group command failed due to {cause}");
                Ok(print_error(out, &message)?)
            }
        }
    }
}

impl From<Error> for GroupCommandError {
    fn from(error: Error) -> GroupCommandError {
        GroupCommandError::Failed(failure::describe_error(&error))
    }
}

impl From<Failure> for GroupCommandError {
    fn from(failure: Failure) -> GroupCommandError {
        GroupCommandError::Failure(failure)
    }
}

impl From<std::io::Error> for GroupCommandError {
    fn from(error: std::io::Error) -> GroupCommandError {
        GroupCommandError::Failure(error.into())
    }
}

/// Returns the stream for warnings and errors, which must stay out of the CSV of `--export`.
pub fn messages<'a>(
    is_export: bool,
    stdout: &'a mut Output,
    stderr: &'a mut Output,
) -> &'a mut Output {
    if is_export { stderr } else { stdout }
}

/// Prints an error where Kafka's tool does, and makes the tool exit with code 1.
pub fn print_error(out: &mut Output, message: &str) -> std::io::Result<()> {
    failure::mark_failed();
    writeln!(out, "\nError: {message}")
}

/// Returns the `--group` names, sorted and deduplicated, or every consumer group with
/// `--all-groups`.
async fn selected_groups(
    client: &Client,
    args: &ConsumerGroupsArgs,
) -> Result<Vec<String>, GroupCommandError> {
    if args.all_groups {
        let groups = list::consumer_groups(client, Vec::new(), Vec::new()).await?;
        return Ok(groups.into_iter().map(|group| group.name).collect());
    }
    let named: BTreeSet<&String> = args.group.iter().collect();
    Ok(named.into_iter().cloned().collect())
}

fn validate_regex(pattern: &str, out: &mut Output) -> std::io::Result<()> {
    match Regex::new(pattern) {
        Ok(_) => writeln!(out, "The regular expression `{pattern}` is valid."),
        Err(error) => {
            failure::mark_failed();
            let text = error.to_string();
            let reason = text.lines().last().unwrap_or_default();
            let reason = match reason.trim_prefix("error: ") {
                "unclosed group" => "missing closing )",
                "unclosed character class" => "missing closing ]",
                other => other,
            };
            writeln!(
                out,
                "The regular expression `{pattern}` is invalid: {reason}."
            )
        }
    }
}
