//! `--reset-offsets`: moves the committed offsets of groups that have no members.

use super::offsets::{
    Offsets, ResetTarget, absolute_offsets, clamp_to_log, commit, fetch_offsets, message_only,
    read_plan,
};
use super::options::ConsumerGroupsArgs;
use super::plan::{self, ResetPlan};
use super::{GroupCommandError, describe, messages, print_error, selected_groups};
use crate::{Output, failure};
use millrace_admin::groups::GroupKind;
use millrace_client::admin::{GroupState, OffsetSpec};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use std::collections::{BTreeMap, BTreeSet};
use std::io::stderr;

pub async fn run(
    client: &Client,
    args: &ConsumerGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    // Every group is planned before the first commit, so that an invalid request changes nothing.
    let plan = plan_groups(client, args, messages(args.export, out, &mut stderr())).await?;
    let mode = ResetMode {
        execute: args.execute,
        export: args.export,
        is_only_group: args.group.len() == 1,
    };
    apply(client, plan, mode, out).await
}

/// The options that select whether a plan is committed, and how it is printed.
#[derive(Clone, Copy)]
pub struct ResetMode {
    pub execute: bool,
    pub export: bool,
    /// Whether the rows of `--export` omit the group.
    pub is_only_group: bool,
}

/// Commits the plan unless this is a dry run, and prints it up to the first group that fails.
pub async fn apply(
    client: &Client,
    mut plan: ResetPlan,
    mode: ResetMode,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let mut failed = None;
    if mode.execute {
        for (group, offsets) in plan.iter().filter(|(_, offsets)| !offsets.is_empty()) {
            if let Err(error) = commit(client, group, offsets).await {
                failed = Some((group.clone(), error));
                break;
            }
        }
    }

    let Some((failed_group, error)) = failed else {
        return Ok(print_plan(mode, &plan, out)?);
    };
    plan.retain(|group, _| *group < failed_group);
    if !plan.is_empty() {
        print_plan(mode, &plan, out)?;
    }
    failure::report(format!(
        "the reset stopped at group {failed_group}, some of whose offsets may have changed. Only \
         the groups that are listed were reset."
    ));
    Err(error)
}

fn print_plan(mode: ResetMode, plan: &ResetPlan, out: &mut Output) -> std::io::Result<()> {
    if mode.export {
        writeln!(out, "{}", plan::to_csv(plan, mode.is_only_group))
    } else {
        write!(out, "{}", table(plan))
    }
}

async fn plan_groups(
    client: &Client,
    args: &ConsumerGroupsArgs,
    out: &mut Output,
) -> Result<ResetPlan, GroupCommandError> {
    let mut plan = ResetPlan::new();
    for group in selected_groups(client, args).await? {
        let offsets = match check_inactive(client, &group).await? {
            Ok(()) => {
                let reset = GroupReset {
                    kind: GroupKind::Consumer,
                    group: &group,
                    is_only_group: args.group.len() == 1,
                    partitions: selected_partitions(client, args, &group).await?,
                    target: &args.target,
                };
                new_offsets(client, reset, out).await?
            }
            Err(state) => {
                print_error(
                    out,
                    &format!(
                        "Assignments can only be reset if the group '{group}' is inactive, but the \
                         current state is {state}."
                    ),
                )?;
                Offsets::new()
            }
        };
        plan.insert(group, offsets);
    }
    Ok(plan)
}

/// Checks that the group has no members, and returns its state as the inner error otherwise. An
/// unknown group passes, because the first commit creates it.
async fn check_inactive(
    client: &Client,
    group: &str,
) -> Result<Result<(), GroupState>, GroupCommandError> {
    let described = client.describe_group(group).await;
    if let Err(error) = &described
        && error.code() == Some(ErrorCode::GroupIdNotFound)
    {
        return Ok(Ok(()));
    }
    let described = describe::require_consumer_group(group, described)?;
    Ok(match described.state {
        GroupState::Empty | GroupState::Dead => Ok(()),
        other => Err(other),
    })
}

/// The requested reset of one group.
pub struct GroupReset<'a> {
    pub kind: GroupKind,
    pub group: &'a str,
    /// Whether the rows of `--from-file` may omit the group.
    pub is_only_group: bool,
    pub partitions: BTreeSet<TopicPartition>,
    pub target: &'a ResetTarget,
}

pub async fn new_offsets(
    client: &Client,
    reset: GroupReset<'_>,
    out: &mut Output,
) -> Result<Offsets, GroupCommandError> {
    let GroupReset {
        kind,
        group,
        is_only_group,
        partitions,
        target,
    } = reset;
    require_online(client, &partitions).await?;
    if let Some(offsets) = absolute_offsets(client, target, &partitions, out).await? {
        return Ok(offsets);
    }

    if let Some(shift) = target.shift_by {
        let committed = kind.offsets(client, group).await?;
        let shifted = partitions.into_iter().map(|tp| match committed.get(&tp) {
            Some(current) => Ok((tp, current.offset.saturating_add(shift))),
            None => Err(GroupCommandError::Usage(format!(
                "--shift-by needs a committed offset, but group {group} has none for partition {tp}"
            ))),
        });
        return clamp_to_log(client, shifted.collect::<Result<_, _>>()?).await;
    }

    if let Some(path) = target.from_file.as_deref() {
        let only_group = is_only_group.then_some(group);
        let plan = read_plan(path, only_group)?;
        return match plan.get(group) {
            Some(offsets) => clamp_to_log(client, offsets.clone()).await,
            None => {
                print_error(
                    out,
                    &format!("the --from-file plan has no rows for group {group}"),
                )?;
                Ok(Offsets::new())
            }
        };
    }

    // The only remaining target is --to-current.
    let committed = kind.offsets(client, group).await?;
    let (known, unknown): (BTreeSet<_>, BTreeSet<_>) = partitions
        .into_iter()
        .partition(|tp| committed.contains_key(tp));
    let mut offsets = fetch_offsets(client, &unknown, OffsetSpec::Latest).await?;
    let current = known.into_iter().filter_map(|tp| {
        let offset = committed.get(&tp)?.offset;
        Some((tp, offset))
    });
    offsets.extend(current);
    Ok(offsets)
}

/// Returns the partitions selected by `--all-topics` or `--topic`. A `--from-file` plan names its
/// own partitions.
async fn selected_partitions(
    client: &Client,
    args: &ConsumerGroupsArgs,
    group: &str,
) -> Result<BTreeSet<TopicPartition>, GroupCommandError> {
    if args.all_topics {
        let committed = client.list_group_offsets(group, None).await?;
        return Ok(committed.into_keys().collect());
    }
    named_partitions(client, &args.topic).await
}

/// Resolves the values of `--topic`, and fails if a topic cannot be looked up.
pub async fn named_partitions(
    client: &Client,
    arguments: &[String],
) -> Result<BTreeSet<TopicPartition>, GroupCommandError> {
    resolve_topics(client, arguments, |_, error| Err(message_only(error))).await
}

/// Resolves the values of `--topic`, and calls `on_error` for each topic that cannot be looked up.
/// A value without partition numbers selects all partitions of the topic.
pub async fn resolve_topics(
    client: &Client,
    arguments: &[String],
    mut on_error: impl FnMut(&str, Error) -> Result<(), GroupCommandError>,
) -> Result<BTreeSet<TopicPartition>, GroupCommandError> {
    let mut partitions = BTreeSet::new();
    let mut topics = Vec::new();
    for topic in arguments {
        if topic.contains(':') {
            partitions.extend(plan::parse_partitions(topic).map_err(GroupCommandError::Usage)?)
        } else {
            topics.push(topic.as_str())
        }
    }
    if !topics.is_empty() {
        for topic in client.topics(TopicSelection::Named(&topics)).await? {
            if let Err(error) = topic.check() {
                on_error(topic.name.as_str(), error)?;
            }
            partitions.extend(
                topic
                    .partitions
                    .iter()
                    .map(|tp| TopicPartition::new(topic.name.as_str(), tp.id)),
            );
        }
    }
    Ok(partitions)
}

async fn require_online(
    client: &Client,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<(), GroupCommandError> {
    let topics: BTreeSet<&str> = partitions.iter().map(|tp| &*tp.topic).collect();
    let topics: Vec<&str> = topics.into_iter().collect();
    if topics.is_empty() {
        return Ok(());
    }
    let mut known = BTreeMap::new();
    for topic in client.topics(TopicSelection::Named(&topics)).await? {
        topic.check().map_err(message_only)?;
        for partition in &topic.partitions {
            let tp = TopicPartition::new(topic.name.as_str(), partition.id);
            known.insert(tp, partition.leader.is_some());
        }
    }
    let names_where = |predicate: &dyn Fn(&TopicPartition) -> bool| {
        let names = partitions.iter().filter(|tp| predicate(tp));
        names.map(|tp| tp.to_string()).collect::<Vec<_>>().join(",")
    };
    let missing = names_where(&|tp| !known.contains_key(tp));
    if !missing.is_empty() {
        return Err(GroupCommandError::Failed(format!(
            "unknown partitions: {missing}"
        )));
    }
    let leaderless = names_where(&|tp| known.get(tp) == Some(&false));
    if !leaderless.is_empty() {
        return Err(GroupCommandError::Failed(format!(
            "partitions without a leader: {leaderless}"
        )));
    }
    Ok(())
}

pub fn table(plan: &ResetPlan) -> String {
    let mut rows = vec![["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"].map(str::to_owned)];
    for (group, offsets) in plan {
        rows.extend(offsets.iter().map(|(tp, offset)| {
            [
                group.clone(),
                tp.topic.to_string(),
                tp.partition.to_string(),
                offset.to_string(),
            ]
        }));
    }
    let column_width = |longest: Option<usize>| longest.unwrap_or(0).max(15);
    // Groups without offsets also count toward the column width.
    let groups = column_width(plan.keys().map(|group| group.chars().count()).max());
    let topics = column_width(rows.iter().map(|row| row[1].chars().count()).max());
    let mut table = String::new();
    if !plan.is_empty() {
        for [group, topic, partition, offset] in rows {
            table.push_str(&format!(
                "\n{group:groups$} {topic:topics$} {partition:10} {offset}"
            ));
        }
    }
    table + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_table_matches_kafka() {
        let mut plan = ResetPlan::new();
        let offsets = plan.entry("g".to_owned()).or_default();
        offsets.insert(TopicPartition::new("t1", 2), 9);
        assert_eq!(
            table(&plan),
            "\nGROUP           TOPIC           PARTITION  NEW-OFFSET\n\
             g               t1              2          9\n"
        );
        assert_eq!(table(&ResetPlan::new()), "\n");
    }
}
