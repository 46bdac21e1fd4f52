//! `kafka-streams-groups`: lists, describes, resets and deletes streams groups.
//!
//! The offsets are handled by the code of `kafka-consumer-groups`. The topology that the
//! coordinator has stored says which topics are inputs, and which are internal.

mod describe;
mod options;

use crate::consumer_groups::offsets::Offsets;
use crate::consumer_groups::plan::ResetPlan;
use crate::consumer_groups::{
    DRY_RUN_WARNING, GroupCommandError, admin_client, delete, messages, print_error, reset,
};
use crate::failure::Failure;
use crate::group_tables::STREAMS_GROUPS;
use crate::streams_reset::{delete_topics, is_internal};
use crate::{Output, args};
use millrace_admin::groups::GroupKind;
use millrace_client::admin::DescribedStreamsGroup;
use millrace_client::{Client, Error};
use options::StreamsGroupsArgs;
use std::io::stderr;

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: StreamsGroupsArgs = args::parse(args)?;
    args.validate()?;
    let client = admin_client(&args.connection, args.timeout)?;

    let result = if args.list {
        STREAMS_GROUPS
            .print_list(&client, args.state.clone(), out)
            .await
    } else if args.delete {
        delete_groups(&client, &args, out).await
    } else if args.delete_offsets {
        delete_offsets(&client, &args, out).await
    } else if args.reset_offsets {
        reset_offsets(&client, &args, out).await
    } else {
        describe::run(&client, &args, out).await
    };
    result.or_else(|error| error.report("streams", messages(args.export, out, &mut stderr())))
}

/// Describes a group for a change that depends on its topology.
async fn describe_with_topology(
    client: &Client,
    group: &str,
) -> Result<DescribedStreamsGroup, Error> {
    let described = client.describe_streams_group(group).await?;
    if described.source_topics.is_empty() {
        return Err(Error::Invalid(format!(
            "the coordinator reports no topology for group {group}"
        )));
    }
    Ok(described)
}

/// Returns the group's internal topics that the options select for deletion.
fn topics_to_delete(
    args: &StreamsGroupsArgs,
    described: &DescribedStreamsGroup,
) -> Result<Vec<String>, Error> {
    if !args.deletes_topics() {
        return Ok(Vec::new());
    }

    // A member can declare any topic to be its changelog, so the name must also fit the group.
    let group = &described.group.name;
    let mut internal = Vec::new();
    for topic in &described.internal_topics {
        if is_internal(group, topic) {
            internal.push(topic.clone());
        } else {
            eprintln!("WARN: keeping {topic}, which is not named like a topic of group {group}");
        }
    }
    if args.delete_all_internal_topics {
        return Ok(internal);
    }

    let named = &args.delete_internal_topic;
    if let Some(topic) = named.iter().find(|&topic| !internal.contains(topic)) {
        return Err(Error::Invalid(format!(
            "{topic} is not an internal topic of group {group}; expected any of [{}]",
            internal.join(", ")
        )));
    }
    internal.retain(|topic| named.contains(topic));
    Ok(internal)
}

async fn delete_groups(
    client: &Client,
    args: &StreamsGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    // DeleteGroups would also delete a group of another type.
    let existing = STREAMS_GROUPS.names(client).await?;

    let mut results = Vec::new();
    let mut topics = Vec::new();
    let selected = STREAMS_GROUPS.select(client, args.all_groups, &args.group);
    for group in selected.await? {
        let result = if existing.contains(&group) {
            delete_group(client, args, &group).await
        } else {
            Err(Error::Invalid(format!("no streams group is named {group}")))
        };
        results.push((group, result.map(|unused| topics.extend(unused))));
    }
    delete::print_results("streams", results, out)?;
    delete_internal_topics(client, &topics, out).await
}

/// Deletes a group, which fails if it has members, and returns the topics to delete with it.
async fn delete_group(
    client: &Client,
    args: &StreamsGroupsArgs,
    group: &str,
) -> Result<Vec<String>, Error> {
    let mut topics = Vec::new();
    if args.deletes_topics() {
        topics = topics_to_delete(args, &describe_with_topology(client, group).await?)?;
    }
    client.delete_group(group).await?;
    Ok(topics)
}

async fn delete_internal_topics(
    client: &Client,
    topics: &[String],
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    if !topics.is_empty() {
        writeln!(out, "Deleting internal topics: {}", topics.join(", "))?;
    }
    delete_topics(client, topics).await
}

async fn delete_offsets(
    client: &Client,
    args: &StreamsGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let group = delete::only_group(&args.group)?;
    let described = describe_with_topology(client, group).await?;
    let topics = if args.all_input_topics {
        Vec::from_iter(described.source_topics)
    } else {
        args.input_topic.clone()
    };
    delete::topic_offsets(client, group, &topics, out).await
}

async fn reset_offsets(
    client: &Client,
    args: &StreamsGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    if !args.dry_run && !args.execute {
        eprintln!("{DRY_RUN_WARNING}");
    }
    let mut stderr = stderr();
    let warnings = messages(args.export, out, &mut stderr);

    // Every group is planned before the first commit, so that an invalid request changes nothing.
    let mut plan = ResetPlan::new();
    let mut topics = Vec::new();
    let selected = STREAMS_GROUPS.select(client, args.all_groups, &args.group);
    for group in selected.await? {
        let described = describe_with_topology(client, &group).await?;
        if !described.group.members.is_empty() {
            let message = format!("streams group {group} is not empty; stop its instances first");
            print_error(warnings, &message)?;
            continue;
        }

        // A group that the file omits is not reset, and so keeps its state.
        let offsets = new_offsets(client, args, &described, warnings).await?;
        if args.target.from_file.is_none() || !offsets.is_empty() {
            topics.extend(topics_to_delete(args, &described)?);
        }
        plan.insert(group, offsets);
    }

    let mode = reset::ResetMode {
        execute: args.execute,
        export: args.export,
        is_only_group: args.group.len() == 1,
    };
    reset::apply(client, plan, mode, out).await?;
    delete_internal_topics(client, &topics, messages(args.export, out, &mut stderr)).await
}

async fn new_offsets(
    client: &Client,
    args: &StreamsGroupsArgs,
    described: &DescribedStreamsGroup,
    warnings: &mut Output,
) -> Result<Offsets, GroupCommandError> {
    let group = &described.group.name;
    let inputs = &described.source_topics;
    let mut partitions = reset::named_partitions(client, &args.input_topic).await?;
    if let Some(tp) = partitions.iter().find(|tp| !inputs.contains(&*tp.topic)) {
        return Err(GroupCommandError::Failed(format!(
            "{} is not an input topic of group {group}",
            tp.topic
        )));
    }
    if args.all_input_topics {
        let committed = client.list_group_offsets(group, None).await?;
        partitions.extend(
            committed
                .into_keys()
                .filter(|tp| inputs.contains(&*tp.topic)),
        );
    }

    let request = reset::GroupReset {
        kind: GroupKind::Consumer,
        group,
        is_only_group: args.group.len() == 1,
        partitions,
        target: &args.target,
    };
    reset::new_offsets(client, request, warnings).await
}
