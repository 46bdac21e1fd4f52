//! `--describe`: prints a table of each streams group's offsets, members or state.

use super::options::StreamsGroupsArgs;
use crate::Output;
use crate::consumer_groups::GroupCommandError;
use crate::consumer_groups::offsets::fetch_offsets;
use crate::group_tables::{Column, STREAMS_GROUPS, cell, table};
use millrace_client::Client;
use millrace_client::admin::{
    Coordinator, DescribedGroup, DescribedStreamsGroup, OffsetSpec, TaskAssignment,
};
use std::collections::BTreeSet;

pub async fn run(
    client: &Client,
    args: &StreamsGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let selected = STREAMS_GROUPS.select(client, args.all_groups, &args.group);
    for name in selected.await? {
        let described = client.describe_streams_group(&name).await?;
        if described.group.members.is_empty() {
            eprintln!("Streams group '{name}' has no active members.");
        }

        let text = if args.state.is_some() {
            state_table(&described, args.verbose)
        } else if args.members {
            member_table(&described, args.verbose)
        } else {
            offset_table(client, &described.group, args.verbose).await?
        };
        write!(out, "{text}")?;
    }
    Ok(())
}

async fn offset_table(
    client: &Client,
    group: &DescribedGroup,
    is_verbose: bool,
) -> Result<String, GroupCommandError> {
    let committed = client.list_group_offsets(&group.name, None).await?;
    let assigned = group.members.iter().flat_map(|member| &member.assignment);
    let partitions = BTreeSet::from_iter(committed.keys().chain(assigned).cloned());
    let starts = fetch_offsets(client, &partitions, OffsetSpec::Earliest).await?;
    let ends = fetch_offsets(client, &partitions, OffsetSpec::Latest).await?;

    let columns = [
        Column("GROUP", 15),
        Column("TOPIC", 15),
        Column("PARTITION", 10),
        Column("CURRENT-OFFSET", 15),
        Column("LEADER-EPOCH", 15),
        Column("LOG-END-OFFSET", 15),
        Column("OFFSET-LAG", 0),
    ];
    let rows = ends.iter().map(|(tp, end)| {
        let commit = committed.get(tp);
        let offset = commit.map(|commit| commit.offset);
        // By default, Kafka Streams reads a partition without a committed offset from its start.
        let position = offset.or(starts.get(tp).copied());
        [
            group.name.clone(),
            tp.topic.to_string(),
            tp.partition.to_string(),
            cell(offset),
            cell(commit.and_then(|commit| commit.leader_epoch)),
            end.to_string(),
            cell(position.map(|position| end - position)),
        ]
    });
    Ok(table(columns, rows.collect(), is_verbose))
}

fn state_table(described: &DescribedStreamsGroup, is_verbose: bool) -> String {
    let columns = [
        Column("GROUP", 15),
        Column("COORDINATOR (ID)", 25),
        Column("ASSIGNOR", 15),
        Column("STATE", 25),
        Column("GROUP-EPOCH", 15),
        Column("TARGET-ASSIGNMENT-EPOCH", 25),
        Column("#MEMBERS", 0),
    ];

    let group = &described.group;
    let Coordinator { broker, host, port } = &group.coordinator;
    let row = [
        group.name.clone(),
        format!("{host}:{port} ({broker})"),
        cell(Some(&group.protocol).filter(|assignor| !assignor.is_empty())),
        group.state.to_string(),
        described.group_epoch.to_string(),
        described.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];
    table(columns, vec![row], is_verbose)
}

fn member_table(described: &DescribedStreamsGroup, is_verbose: bool) -> String {
    let columns = [
        Column("GROUP", 15),
        Column("TARGET-ASSIGNMENT-EPOCH", 25),
        Column("TOPOLOGY-EPOCH", 14),
        Column("MEMBER", 15),
        Column("MEMBER-PROTOCOL", 15),
        Column("MEMBER-EPOCH", 15),
        Column("PROCESS", 15),
        Column("CLIENT-ID", 15),
        Column("ASSIGNMENTS", 0),
    ];

    let mut rows = Vec::from_iter(described.group.members.iter().filter_map(|member| {
        let streams = member.streams.as_ref()?;
        let protocol = if streams.is_classic {
            "classic"
        } else {
            "streams"
        };
        let mut tasks = tasks_text("", &streams.tasks);
        if is_verbose {
            tasks += &tasks_text("TARGET-", &streams.target_tasks);
        }

        Some([
            described.group.name.clone(),
            described.assignment_epoch.to_string(),
            cell(described.topology_epoch),
            member.id.clone(),
            protocol.to_owned(),
            streams.epoch.to_string(),
            streams.process_id.clone(),
            member.client_id.clone(),
            tasks,
        ])
    }));
    rows.sort();
    table(columns, rows, is_verbose)
}

/// Formats tasks as in `ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 1:[1]; `, with `prefix` before each role.
fn tasks_text(prefix: &str, assignment: &TaskAssignment) -> String {
    let mut text = String::new();
    for (role, tasks) in [
        ("ACTIVE", &assignment.active),
        ("STANDBY", &assignment.standby),
        ("WARMUP", &assignment.warmup),
    ] {
        if !tasks.0.is_empty() {
            text += &format!("{prefix}{role}: ");
        }
        for (subtopology, partitions) in &tasks.0 {
            let ids = Vec::from_iter(partitions.iter().map(ToString::to_string));
            text += &format!("{subtopology}:[{}]; ", ids.join(","));
        }
    }
    text
}
