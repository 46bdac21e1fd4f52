//! `--describe`: prints a table of each share group's offsets, members or state.

use super::options::ShareGroupsArgs;
use crate::consumer_groups::GroupCommandError;
use crate::group_tables::{Column, SHARE_GROUPS, cell, table};
use crate::{Output, failure};
use millrace_client::admin::{Coordinator, DescribedShareGroup, ShareOffset, ShareOffsets};
use millrace_client::{Client, TopicPartition};

pub async fn run(
    client: &Client,
    args: &ShareGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let selected = SHARE_GROUPS.select(client, args.all_groups, &args.group);
    for name in selected.await? {
        let described = client.describe_share_group(&name).await?;
        let has_members = !described.group.members.is_empty();
        if !has_members && (args.members || args.state.is_some()) {
            eprintln!("\nShare group '{name}' has no active members.");
        }

        let text = if args.state.is_some() {
            state_table(&described, args.verbose)
        } else if !args.members {
            offset_table(&name, client.list_share_offsets(&name).await?, args.verbose)
        } else if has_members {
            member_table(&described, args.verbose)
        } else {
            continue;
        };
        write!(out, "\n{text}")?;
    }
    Ok(())
}

fn offset_table(group: &str, offsets: ShareOffsets, is_verbose: bool) -> String {
    if offsets.is_empty() {
        return format!("Share group '{group}' has no offset information.\n");
    }

    let columns = [
        Column("GROUP", 15),
        Column("TOPIC", 15),
        Column("PARTITION", 10),
        Column("LEADER-EPOCH", 13),
        Column("START-OFFSET", 13),
        Column("LAG", 0),
    ];
    let rows = offsets.into_iter().map(|(tp, result)| {
        let progress = result.unwrap_or_else(|error| {
            failure::report(format!(
                "the offset of group {group} in {tp} is unknown: {error}"
            ));
            ShareOffset::default()
        });
        [
            group.to_owned(),
            tp.topic.to_string(),
            tp.partition.to_string(),
            cell(progress.leader_epoch),
            cell(progress.start_offset),
            cell(progress.lag),
        ]
    });
    table(columns, rows.collect(), is_verbose)
}

fn state_table(described: &DescribedShareGroup, is_verbose: bool) -> String {
    let columns = [
        Column("GROUP", 15),
        Column("COORDINATOR (ID)", 25),
        Column("STATE", 15),
        Column("GROUP-EPOCH", 12),
        Column("ASSIGNMENT-EPOCH", 17),
        Column("#MEMBERS", 0),
    ];

    let group = &described.group;
    let Coordinator { broker, host, port } = &group.coordinator;
    let row = [
        group.name.clone(),
        format!("{host}:{port}  ({broker})"),
        group.state.to_string(),
        described.group_epoch.to_string(),
        described.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];
    table(columns, vec![row], is_verbose)
}

fn member_table(described: &DescribedShareGroup, is_verbose: bool) -> String {
    let columns = [
        Column("GROUP", 15),
        Column("CONSUMER-ID", 15),
        Column("HOST", 15),
        Column("CLIENT-ID", 15),
        Column("#PARTITIONS", 12),
        Column("MEMBER-EPOCH", 13),
        Column("ASSIGNMENT", 0),
    ];

    let mut rows = Vec::from_iter(described.group.members.iter().map(|member| {
        [
            described.group.name.clone(),
            member.id.clone(),
            member.host.clone(),
            member.client_id.clone(),
            member.assignment.len().to_string(),
            cell(described.member_epochs.get(&member.id)),
            assignment_text(&member.assignment),
        ]
    }));
    rows.sort();
    table(columns, rows, is_verbose)
}

/// Formats partitions as in `clicks:0;orders:0,1`.
fn assignment_text(partitions: &[TopicPartition]) -> String {
    let mut topics = Vec::new();
    for (topic, ids) in TopicPartition::by_topic(partitions.iter().cloned()) {
        let ids = Vec::from_iter(ids.iter().map(ToString::to_string));
        topics.push(format!("{topic}:{}", ids.join(",")));
    }
    topics.join(";")
}
