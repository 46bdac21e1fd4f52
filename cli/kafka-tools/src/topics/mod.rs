//! `kafka-topics`: creates, deletes, lists and describes topics, and adds partitions.

mod describe;
mod options;

use crate::failure::{self, Failure};
use crate::pattern::TopicPattern;
use crate::{Output, args, log};
use millrace_admin::ignored_settings;
use millrace_client::admin::{ConfigResource, NewPartitions, NewTopic, TopicRef};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use options::TopicsArgs;
use std::collections::BTreeSet;

const LOGGER_NAME: &str = "org.apache.kafka.tools.TopicCommand";

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: TopicsArgs = args::parse(args)?;
    options::validate(&args)?;
    let client = args.connection.admin_client()?;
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

async fn run_action(
    client: &Client,
    args: &TopicsArgs,
    out: &mut Output,
) -> Result<(), TopicCommandError> {
    if args.create {
        create(client, args, out).await
    } else if args.alter {
        alter(client, args).await
    } else if args.delete {
        delete(client, args).await
    } else if args.list {
        list(client, args, out).await
    } else {
        describe::run(client, args, out).await
    }
}

async fn create(
    client: &Client,
    args: &TopicsArgs,
    out: &mut Output,
) -> Result<(), TopicCommandError> {
    let name = args.topic.as_deref().unwrap_or_default();
    if name.contains(['.', '_']) {
        writeln!(
            out,
            "WARNING: '.' and '_' count as the same character when topic names are checked for \
             collisions; use only one of them in your topic names."
        )?;
    }

    let topic = NewTopic {
        name: name.to_owned(),
        partitions: args.partitions,
        replication_factor: args.replication_factor,
        assignment: match args.replica_assignment.as_deref() {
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

    let mut results = client
        .create_topics(std::slice::from_ref(&topic), false)
        .await?;
    match results.pop() {
        Some(Err(error))
            if error.code() == Some(ErrorCode::TopicAlreadyExists) && args.if_not_exists =>
        {
            Ok(())
        }
        Some(Err(error)) => Err(error.into()),
        Some(Ok(_)) | None => {
            let resource = ConfigResource::topic(name);
            let names = Vec::from_iter(topic.configs.iter().map(|(name, _)| name.as_str()));
            let warnings = ignored_settings::after_change(client, &resource, &names).await;
            log::config_warnings(&resource, &warnings);
            Ok(writeln!(out, "Created topic {name}.")?)
        }
    }
}

async fn alter(client: &Client, args: &TopicsArgs) -> Result<(), TopicCommandError> {
    let pattern = args.topic.as_deref().unwrap_or_default();
    let names = matching_topics(client, args, Some(pattern)).await?;
    require_match(&names, pattern, args.if_exists)?;
    let total: i32 = args.partitions.unwrap_or_default();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let assignment = match args.replica_assignment.as_deref() {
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

async fn list(
    client: &Client,
    args: &TopicsArgs,
    out: &mut Output,
) -> Result<(), TopicCommandError> {
    for name in matching_topics(client, args, args.topic.as_deref()).await? {
        writeln!(out, "{name}")?;
    }
    Ok(())
}

async fn delete(client: &Client, args: &TopicsArgs) -> Result<(), TopicCommandError> {
    let pattern = args.topic.as_deref().unwrap_or_default();
    let names = matching_topics(client, args, Some(pattern)).await?;
    require_match(&names, pattern, args.if_exists)?;
    let topics: Vec<TopicRef> = names.into_iter().map(TopicRef::Name).collect();
    for result in client.delete_topics(&topics).await? {
        result?;
    }
    Ok(())
}

/// Returns the sorted names of the existing topics that match the pattern, or of all topics.
async fn matching_topics(
    client: &Client,
    args: &TopicsArgs,
    pattern: Option<&str>,
) -> Result<Vec<String>, TopicCommandError> {
    let filter = pattern.map(TopicPattern::parse).transpose()?;
    let exclude_internal = args.exclude_internal;
    let topics = client.list_topics().await?;
    let names: BTreeSet<String> = topics
        .into_iter()
        .filter(|topic| {
            let is_included = filter
                .as_ref()
                .is_none_or(|filter| filter.matches(&topic.name));
            is_included && !(exclude_internal && topic.is_internal)
        })
        .map(|topic| topic.name)
        .collect();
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
