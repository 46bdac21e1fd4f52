//! `kafka-topics`: creates, deletes, lists and describes topics, and adds partitions.

mod describe;
mod options;

use crate::Output;
use crate::args::Args;
use crate::failure::{self, Failure};
use crate::pattern::TopicPattern;
use crate::{connect, log};
use millrace_client::admin::{NewPartitions, NewTopic, TopicRef};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use std::collections::BTreeSet;

const LOGGER_NAME: &str = "org.apache.kafka.tools.TopicCommand";

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = options::SPEC.parse(args)?;
    options::validate(&args)?;
    let client = connect(&args)?;
    match run_action(&client, &args, out).await {
        Ok(()) => Ok(()),
        Err(error) => {
            let (summary, logged) = match &error {
                TopicCommandError::Client(error) => {
                    (error.to_string(), failure::describe_error(error))
                }
                TopicCommandError::InvalidArgument(message) => (
                    message.clone(),
                    format!("java.lang.IllegalArgumentException: {message}"),
                ),
                TopicCommandError::Failure(failure) if failure.stderr.is_empty() => {
                    return Err(failure.clone());
                }
                TopicCommandError::Failure(failure) => {
                    (failure.stderr.clone(), failure.stderr.clone())
                }
            };
            writeln!(out, "Error while executing topic command : {summary}")?;
            out.flush()?;
            log::fatal(LOGGER_NAME, &logged);
            Err(Failure::silent(1))
        }
    }
}

enum TopicCommandError {
    Client(Error),
    InvalidArgument(String),
    Failure(Failure),
}

impl From<Error> for TopicCommandError {
    fn from(error: Error) -> TopicCommandError {
        TopicCommandError::Client(error)
    }
}

impl From<Failure> for TopicCommandError {
    fn from(failure: Failure) -> TopicCommandError {
        TopicCommandError::Failure(failure)
    }
}

impl From<std::io::Error> for TopicCommandError {
    fn from(error: std::io::Error) -> TopicCommandError {
        TopicCommandError::Failure(error.into())
    }
}

fn connect(args: &Args) -> Result<Client, Failure> {
    let properties = connect::properties_file(args, "command-config")?;
    let bootstrap = match args.value("bootstrap-server")? {
        Some(bootstrap) => bootstrap,
        None => {
            let replacement = format!("--bootstrap-server {}", connect::DEFAULT_BOOTSTRAP);
            connect::warn_obsolete("--zookeeper", &replacement);
            connect::DEFAULT_BOOTSTRAP
        }
    };
    connect::client(Some(bootstrap), &properties, "adminclient-1")
}

async fn run_action(
    client: &Client,
    args: &Args,
    out: &mut Output,
) -> Result<(), TopicCommandError> {
    match options::action(args) {
        "create" => create(client, args, out).await,
        "alter" => alter(client, args).await,
        "list" => list(client, args, out).await,
        "describe" => describe::run(client, args, out).await,
        _ => delete(client, args).await,
    }
}

async fn create(client: &Client, args: &Args, out: &mut Output) -> Result<(), TopicCommandError> {
    let name = args.value("topic")?.unwrap_or_default();
    if name.contains(['.', '_']) {
        writeln!(
            out,
            "WARNING: '.' and '_' count as the same character when topic names are checked for \
             collisions; use only one of them in your topic names."
        )?;
    }
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: args.number("partitions")?,
        replication_factor: args.number("replication-factor")?,
        assignment: match args.value("replica-assignment")? {
            Some(text) => {
                options::parse_assignment(text).map_err(TopicCommandError::InvalidArgument)?
            }
            None => Vec::new(),
        },
        configs: options::parse_configs(args).map_err(TopicCommandError::InvalidArgument)?,
    };
    if topic.replication_factor.is_some_and(|factor| factor < 1) {
        return Err(TopicCommandError::InvalidArgument(
            "--replication-factor must be at least 1".to_owned(),
        ));
    }
    if topic.partitions.is_some_and(|partitions| partitions < 1) {
        return Err(TopicCommandError::InvalidArgument(
            "--partitions must be at least 1".to_owned(),
        ));
    }
    let mut results = client.create_topics(&[topic], false).await?;
    match results.pop() {
        Some(Err(error))
            if error.code() == Some(ErrorCode::TopicAlreadyExists) && args.has("if-not-exists") =>
        {
            Ok(())
        }
        Some(Err(error)) => Err(error.into()),
        Some(Ok(_)) | None => Ok(writeln!(out, "Created topic {name}.")?),
    }
}

async fn alter(client: &Client, args: &Args) -> Result<(), TopicCommandError> {
    let pattern = args.value("topic")?.unwrap_or_default();
    let names = matching_topics(client, args, Some(pattern)).await?;
    require_match(&names, pattern, args.has("if-exists"))?;
    let total: i32 = args.number("partitions")?.unwrap_or_default();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let assignment = match args.value("replica-assignment")? {
        Some(text) => {
            Some(options::parse_assignment(text).map_err(TopicCommandError::InvalidArgument)?)
        }
        None => None,
    };
    let mut changes = Vec::new();
    for topic in client
        .topics(millrace_client::TopicSelection::Named(&names))
        .await?
    {
        topic.check()?;
        let existing = topic.partitions.len();
        if let Some(assignment) = &assignment
            && assignment.len() < existing
        {
            return Err(TopicCommandError::InvalidArgument(
                "--replica-assignment must list the topic's existing partitions as well as the new ones".to_owned(),
            ));
        }
        changes.push(NewPartitions {
            topic: topic.name,
            total,
            assignment: assignment
                .as_ref()
                .map(|assignment| assignment[existing..].to_vec()),
        });
    }
    for result in client.create_partitions(&changes, false).await? {
        result?;
    }
    Ok(())
}

async fn list(client: &Client, args: &Args, out: &mut Output) -> Result<(), TopicCommandError> {
    for name in matching_topics(client, args, args.value("topic")?).await? {
        writeln!(out, "{name}")?;
    }
    Ok(())
}

async fn delete(client: &Client, args: &Args) -> Result<(), TopicCommandError> {
    let pattern = args.value("topic")?.unwrap_or_default();
    let names = matching_topics(client, args, Some(pattern)).await?;
    require_match(&names, pattern, args.has("if-exists"))?;
    let topics: Vec<TopicRef> = names.into_iter().map(TopicRef::Name).collect();
    for result in client.delete_topics(&topics).await? {
        result?;
    }
    Ok(())
}

/// Returns the sorted names of the existing topics that match the pattern, or of all topics.
async fn matching_topics(
    client: &Client,
    args: &Args,
    pattern: Option<&str>,
) -> Result<Vec<String>, TopicCommandError> {
    let filter = pattern.map(TopicPattern::parse).transpose()?;
    let exclude_internal = args.has("exclude-internal");
    let topics = client.list_topics().await?;
    let selected = topics.into_iter().filter(|topic| {
        let is_included = filter
            .as_ref()
            .is_none_or(|filter| filter.matches(&topic.name));
        is_included && !(exclude_internal && topic.is_internal)
    });
    let names: BTreeSet<String> = selected.map(|topic| topic.name).collect();
    Ok(names.into_iter().collect())
}

fn require_match(
    found: &[String],
    pattern: &str,
    if_exists: bool,
) -> Result<(), TopicCommandError> {
    if found.is_empty() && !if_exists {
        return Err(TopicCommandError::InvalidArgument(format!(
            "Topic '{pattern}' does not exist as expected"
        )));
    }
    Ok(())
}
