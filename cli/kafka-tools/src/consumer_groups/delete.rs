//! `--delete` and `--delete-offsets`.

use super::options::ConsumerGroupsArgs;
use super::{GroupCommandError, MISSING, print_error, reset, selected_groups};
use crate::Output;
use crate::failure::{Failure, describe_error};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition};
use std::collections::BTreeMap;

pub async fn groups(
    client: &Client,
    args: &ConsumerGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let groups = selected_groups(client, args).await?;
    print_results("consumer", client.delete_groups(&groups).await, out)
}

/// Prints which groups were deleted. `kind` is the type of group.
pub fn print_results(
    kind: &str,
    results: Vec<(String, Result<(), Error>)>,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for (group, result) in results {
        match result {
            Ok(()) => deleted.push(format!("'{group}'")),
            Err(error) => failed.push((group, error)),
        }
    }

    let deleted = deleted.join(", ");
    if failed.is_empty() {
        writeln!(
            out,
            "Deletion of requested {kind} groups ({deleted}) was successful."
        )?;
        return Ok(());
    }

    print_error(out, &format!("Deletion of some {kind} groups failed:"))?;
    for (group, error) in failed {
        writeln!(
            out,
            "* Group '{group}' could not be deleted due to: {}",
            describe_error(&error)
        )?;
    }
    if !deleted.is_empty() {
        writeln!(
            out,
            "\nThese {kind} groups were deleted successfully: {deleted}"
        )?;
    }
    Ok(())
}

type PartitionResults = BTreeMap<TopicPartition, Result<(), Error>>;

/// Partition number used in the row of a topic whose partitions could not be looked up.
const NO_PARTITION: i32 = -1;

pub async fn offsets(
    client: &Client,
    args: &ConsumerGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    topic_offsets(client, only_group(&args.group)?, &args.topic, out).await
}

pub fn only_group(groups: &[String]) -> Result<&str, Failure> {
    match groups {
        [group] => Ok(group),
        _ => Err(Failure::usage("--delete-offsets takes only one --group")),
    }
}

/// Deletes a group's offsets and prints the results. `arguments` are the values of `--topic`.
pub async fn topic_offsets(
    client: &Client,
    group: &str,
    arguments: &[String],
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let mut results = PartitionResults::new();
    let partitions = reset::resolve_topics(client, arguments, |topic, error| {
        results.insert(TopicPartition::new(topic, NO_PARTITION), Err(error));
        Ok(())
    })
    .await?;

    // So far, the results are the errors of the topics that could not be looked up.
    let mut failure = results.values().find_map(|result| result.clone().err());
    if !partitions.is_empty() {
        match client.delete_group_offsets(group, &partitions).await {
            Ok(deleted) => {
                failure = failure.or_else(|| deleted.values().find_map(|each| each.clone().err()));
                results.extend(deleted);
            }
            Err(error) => {
                results.extend(partitions.iter().map(|tp| (tp.clone(), Err(error.clone()))));
                failure = Some(error);
            }
        }
    }

    match failure.map(|error| (error.code(), error)) {
        None => writeln!(
            out,
            "Request succeeded for deleting offsets from group {group}."
        )?,
        Some((
            Some(
                ErrorCode::InvalidGroupId
                | ErrorCode::GroupIdNotFound
                | ErrorCode::GroupAuthorizationFailed
                | ErrorCode::NonEmptyGroup,
            ),
            error,
        )) => print_error(out, &error.to_string())?,
        Some((
            Some(
                ErrorCode::GroupSubscribedToTopic
                | ErrorCode::TopicAuthorizationFailed
                | ErrorCode::UnknownTopicOrPartition,
            ),
            _,
        )) => print_error(
            out,
            "The offsets of some partitions could not be deleted; see the table below.",
        )?,
        Some((code, error)) => {
            let name = code.map_or_else(|| error.to_string(), |code| code.name().to_owned());
            print_error(out, &format!("The offsets could not be deleted: {name}"))?;
        }
    }
    write!(out, "{}", table(&results))?;
    Ok(())
}

fn table(results: &PartitionResults) -> String {
    let longest = results.keys().map(|tp| tp.topic.chars().count()).max();
    let width = longest.unwrap_or(0).max(15);
    let row = |topic: &str, partition: &str, status: &str| {
        format!("\n{topic:width$} {partition:10} {status:15}")
    };
    let mut table = row("TOPIC", "PARTITION", "STATUS");
    for (tp, result) in results {
        let partition = match tp.partition {
            NO_PARTITION => MISSING.to_owned(),
            id => id.to_string(),
        };
        let status = match result {
            Ok(()) => "Successful".to_owned(),
            Err(error) => format!("Error: {}", describe_error(error)),
        };
        table.push_str(&row(&tp.topic, &partition, &status));
    }
    table + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_shows_status_per_partition() {
        let mut results = PartitionResults::new();
        results.insert(TopicPartition::new("t1", 0), Ok(()));
        let not_found = Error::from_code(ErrorCode::GroupIdNotFound, None);
        results.insert(TopicPartition::new("t9", NO_PARTITION), Err(not_found));
        assert_eq!(
            table(&results).replace(" \n", "|\n"),
            "\nTOPIC           PARTITION  STATUS        |\nt1              0          \
             Successful    |\nt9              -          Error: \
             org.apache.kafka.common.errors.GroupIdNotFoundException: No group with this ID \
             exists.\n"
        );
    }
}
