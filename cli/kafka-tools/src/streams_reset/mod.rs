//! `kafka-streams-application-reset`: moves the input offsets of a stopped Kafka Streams
//! application and deletes its internal topics.
//!
//! Unlike Kafka's tool, this one plans the whole reset before the first change. An invalid option
//! therefore changes nothing, and neither does `--dry-run` with `--force`.

mod internal_topics;
mod options;
mod plan;

pub use internal_topics::is_internal;

use crate::consumer_groups::GroupCommandError;
use crate::consumer_groups::offsets::{Offsets, commit};
use crate::failure::{Failure, describe_error};
use crate::{Output, args, connect};
use millrace_client::Client;
use millrace_client::admin::{OffsetSpec, TopicRef};
use millrace_client::wire::ErrorCode;
use options::StreamsResetArgs;
use plan::{ApplicationReset, Planner};
use std::io;

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: StreamsResetArgs = args::parse(args)?;
    if !args.internal_topics.is_empty() && options::topic_list(&args.internal_topics).is_empty() {
        return Err(Failure::usage(
            "--internal-topics is empty; omit it to delete all internal topics",
        ));
    }
    let properties = args
        .connection
        .properties_with_alias("config-file", args.config_file.as_deref())?;
    let client = args
        .connection
        .client(&properties, connect::ADMIN_CLIENT_ID)?;
    let planner = Planner {
        client: &client,
        args: &args,
        application: &args.application_id,
        default_position: match properties.get("auto.offset.reset") {
            Some("earliest") => OffsetSpec::Earliest,
            _ => OffsetSpec::Latest,
        },
    };
    reset(&planner, out).await.map_err(|error| match error {
        GroupCommandError::Usage(message) => Failure::usage(message),
        GroupCommandError::Failed(message) => Failure::on_stderr(format!("ERROR: {message}")),
        GroupCommandError::Failure(failure) => failure,
    })
}

async fn reset(planner: &Planner<'_>, out: &mut Output) -> Result<(), GroupCommandError> {
    let plan = planner.plan(out).await?;
    print_plan(&plan, out)?;
    if planner.args.dry_run {
        writeln!(out, "This was a dry run, and nothing was changed.")?;
    } else {
        out.flush()?;
        apply(planner.client, planner.application, &plan).await?;
        writeln!(out, "Done.")?;
    }
    // As in Kafka, a missing topic sets the exit code but does not stop the reset.
    if !plan.missing_topics.is_empty() {
        return Err(GroupCommandError::Failed(format!(
            "skipped topics that do not exist: {}",
            plan.missing_topics.join(", ")
        )));
    }
    Ok(())
}

fn print_plan(plan: &ApplicationReset, out: &mut Output) -> io::Result<()> {
    if !plan.members.is_empty() {
        writeln!(out, "Group members to remove: {}", plan.members.len())?;
    }
    print_offsets("input", &plan.input_offsets, out)?;
    print_offsets("intermediate", &plan.intermediate_offsets, out)?;
    let topics = plan.internal_topics.join(", ");
    writeln!(out, "Internal topics to delete: [{topics}]")
}

fn print_offsets(kind: &str, offsets: &Offsets, out: &mut Output) -> io::Result<()> {
    if !offsets.is_empty() {
        writeln!(out, "New offsets of the {kind} topics:")?;
    }
    for (tp, offset) in offsets {
        let topic = &tp.topic;
        let id = tp.partition;
        writeln!(out, "Topic: {topic} Partition: {id} Offset: {offset}")?;
    }
    Ok(())
}

async fn apply(
    client: &Client,
    group: &str,
    plan: &ApplicationReset,
) -> Result<(), GroupCommandError> {
    if !plan.members.is_empty() {
        let removal = client.remove_members(group, &plan.members, "application reset");
        for result in removal.await? {
            // A member's session may have expired since the group was described.
            if let Err(error) = result
                && error.code() != Some(ErrorCode::UnknownMemberId)
            {
                return Err(error.into());
            }
        }
    }
    let mut offsets = plan.input_offsets.clone();
    offsets.extend(plan.intermediate_offsets.clone());
    commit(client, group, &offsets).await?;
    delete_topics(client, &plan.internal_topics).await
}

/// Deletes those of the topics that still exist.
pub async fn delete_topics(client: &Client, names: &[String]) -> Result<(), GroupCommandError> {
    if names.is_empty() {
        return Ok(());
    }
    let topics: Vec<TopicRef> = names.iter().cloned().map(TopicRef::Name).collect();
    let mut errors = Vec::new();
    for (name, result) in names.iter().zip(client.delete_topics(&topics).await?) {
        if let Err(error) = result
            && error.code() != Some(ErrorCode::UnknownTopicOrPartition)
        {
            errors.push(format!("cannot delete {name}: {}", describe_error(&error)));
        }
    }
    if errors.is_empty() {
        Ok(())
    } else {
        Err(GroupCommandError::Failed(errors.join("\n")))
    }
}
