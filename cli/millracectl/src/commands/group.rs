//! `millracectl group`.

use super::group_activity::{self, LagSeconds};
use super::{Gaps, ask_coordinators, configs, group_undo, setting_rows, topic};
use crate::output::{self, Value, fields, to_value};
use crate::session::Session;
use crate::{completion, input};
use anyhow::{Context as _, Result, bail, ensure};
use clap::{ArgGroup, Args, Subcommand};
use futures_util::{StreamExt as _, stream};
use millrace_admin::activity::groups::{Detail, TimeLag};
use millrace_admin::blocked::find_blocked_partitions;
use millrace_admin::groups::{self, GroupKind};
use millrace_admin::lag::{GroupProgress, LogRanges, PartitionLag, TotalLag};
use millrace_admin::offsets::{self, Position};
use millrace_client::Client;
use millrace_client::admin::{
    ConfigResource, ConfigSource, DescribedGroup, GroupMember, GroupState,
};
use millrace_client::consumer::Isolation;
use millrace_client::health::Health;
use std::collections::BTreeMap;

const CONCURRENT_GROUPS: usize = 16;

#[derive(Subcommand)]
pub enum Command {
    /// List the groups with their lag, and mark those that keep rebalancing.
    #[command(alias = "ls")]
    List,
    /// Show a group's members, its lag in each partition, and the settings that it overrides.
    Describe {
        /// The group.
        #[arg(add = completion::groups())]
        name: String,
    },
    /// Show a group's recent rebalances, with the member and the cause of each.
    Rebalances {
        /// The group.
        #[arg(add = completion::groups())]
        name: String,
    },
    /// Show a group's settings with their descriptions, units and built-in defaults.
    Settings {
        /// The group, which need not exist yet.
        #[arg(add = completion::groups())]
        name: String,
        #[command(flatten)]
        search: configs::Search,
    },
    /// Change the settings of a consumer, share or streams group.
    Alter {
        /// The group, which need not exist yet.
        #[arg(add = completion::groups())]
        name: String,
        #[command(flatten)]
        changes: configs::Changes,
        /// Let the brokers validate the change without applying it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Move the offsets of a group that has no members.
    Reset(ResetOptions),
    /// Go back to the offsets from before a reset or a deletion (Millrace only).
    ///
    /// The group must have no members. It keeps three saves, and an undo is saved like any reset.
    Undo(group_undo::UndoOptions),
    /// Delete groups that have no members, with their offsets.
    ///
    /// On Millrace, `group undo` brings the offsets back.
    Delete {
        /// The groups.
        #[arg(required = true, add = completion::groups())]
        names: Vec<String>,
    },
}

#[derive(Args)]
#[command(group = ArgGroup::new("target").required(true))]
pub struct ResetOptions {
    /// The group.
    #[arg(add = completion::groups())]
    name: String,
    /// `start`, `end`, an offset, -N for N before the end, an age such as 15m, or a time.
    #[arg(long, value_name = "POSITION", group = "target")]
    #[arg(value_parser = input::parse_position, allow_hyphen_values = true)]
    to: Option<Position>,
    /// Move forward by this many offsets, or back if it is negative.
    #[arg(
        long,
        value_name = "N",
        group = "target",
        allow_negative_numbers = true
    )]
    shift: Option<i64>,
    /// Only this topic. The default is every topic in which the group has an offset.
    #[arg(short, long, add = completion::topics())]
    topic: Option<String>,
    /// Only these partitions of the topic, separated by commas.
    #[arg(
        short,
        long,
        value_name = "N",
        value_delimiter = ',',
        requires = "topic"
    )]
    partitions: Vec<i32>,
    /// Create the group if it does not exist.
    #[arg(long, requires = "topic")]
    create: bool,
    /// With --create: create a share group instead of a consumer group.
    #[arg(long, requires = "create")]
    share: bool,
    /// Show the new offsets without committing them.
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    match command {
        Command::List => {
            let (kafka, health) = session.kafka_with_health().await?;
            let mut gaps = Gaps::default();
            session.print(&list(&kafka, &health, None, &mut gaps).await?)?;
            gaps.finish()
        }
        Command::Describe { name } => describe(&name, session).await,
        Command::Rebalances { name } => group_activity::rebalances(&name, session).await,
        Command::Settings { name, search } => {
            let kafka = session.kafka().await?;
            configs::show(&kafka, &ConfigResource::group(name), search, session).await
        }
        Command::Alter {
            name,
            changes,
            dry_run,
        } => configs::alter_group(&name, changes, dry_run, session).await,
        Command::Reset(options) => reset(options, session).await,
        Command::Undo(options) => group_undo::undo(options, session).await,
        Command::Delete { names } => delete(&names, session).await,
    }
}

pub(super) async fn find(kafka: &Client, name: &str) -> Result<Option<DescribedGroup>> {
    groups::find(kafka, name)
        .await
        .context(format!("cannot describe group {name}"))
}

/// Returns the total lag, unless an unreachable partition would make it too low.
fn complete_lag(group: &str, total: &TotalLag, gaps: &mut Gaps) -> Option<i64> {
    let count = total.unreachable_partitions;
    if count > 0 {
        gaps.add(format!(
            "the lag of group {group} is unknown in {count} of its partitions"
        ));
    }
    total.lag.filter(|_| count == 0)
}

/// Lists all groups, or those that consume `topic` with their members and lag in that topic.
pub(super) async fn list(
    kafka: &Client,
    health: &Health,
    topic: Option<&str>,
    gaps: &mut Gaps,
) -> Result<Value> {
    let list = async |id| kafka.list_groups_on(id).await;
    let mut groups = ask_coordinators((kafka, health), "__consumer_offsets", gaps, list).await?;
    groups.sort_by(|left, right| left.name.cmp(&right.name));
    groups.dedup_by(|left, right| left.name == right.name);

    let fetched: Vec<_> = stream::iter(&groups)
        .map(async |group| {
            // The group may have been deleted since it was listed.
            let Some(described) = find(kafka, &group.name).await? else {
                return Ok(None);
            };
            let kind = GroupKind::of(&described.protocol_type);
            let mut progress =
                GroupProgress::fetch(kafka, kind, &group.name, described.members).await?;
            if let Some(topic) = topic {
                progress.retain_topic(topic);
            }
            anyhow::Ok(Some(progress))
        })
        .buffered(CONCURRENT_GROUPS)
        .collect()
        .await;

    let topics = fetched
        .iter()
        .flatten()
        .flatten()
        .flat_map(GroupProgress::topics)
        .collect();
    let ranges = LogRanges::fetch(kafka, health, topics, None).await?;
    let names = Vec::from_iter(groups.iter().map(|group| group.name.as_str()));
    let activities = group_activity::fetch(kafka, health, &names, Detail::Topics).await;

    let rows = groups.iter().zip(fetched).filter_map(|(group, progress)| {
        let progress = gaps.take(&group.name, progress).flatten();
        if topic.is_some() && progress.as_ref().is_none_or(GroupProgress::is_empty) {
            return None;
        }
        let total = progress.as_ref().map(|progress| progress.lag(&ranges).1);
        let activity = activities.get(&group.name);
        let time_lag = LagSeconds::new(activity, topic);
        Some(fields! {
            name: group.name,
            state: group.state.map(GroupState::name),
            type: group.kind,
            members: progress.map(|progress| progress.members.len()),
            lag: total.as_ref().and_then(|total| complete_lag(&group.name, total, gaps)),
            lag_seconds: time_lag.seconds,
            lag_seconds_is_lower_bound: time_lag.is_lower_bound,
            uncommitted_records: total.map(|total| total.uncommitted_records),
            keeps_rebalancing: activity.map(|activity| activity.rebalances.warning.is_some()),
        })
    });
    Ok(rows.collect())
}

async fn describe(name: &str, session: &Session) -> Result<()> {
    let (kafka, health) = session.kafka_with_health().await?;
    let group = find(&kafka, name).await?.with_context(|| {
        format!("group {name} does not exist; `group settings` still shows its settings")
    })?;
    let kind = GroupKind::of(&group.protocol_type);
    let progress = GroupProgress::fetch(&kafka, kind, name, group.members).await?;
    let ranges = LogRanges::fetch(&kafka, &health, progress.topics(), None).await?;
    let (lags, total) = progress.lag(&ranges);
    let mut gaps = Gaps::default();

    let activities = group_activity::fetch(&kafka, &health, &[name], Detail::Partitions).await;
    let activity = activities.get(name);
    let rebalances = activity.map(|activity| &activity.rebalances);
    let counted_since_ms = rebalances.map(|rebalances| rebalances.counted_since_ms);
    let time_lags = activity.and_then(|activity| activity.time_lag.as_ref());
    let time_lag = LagSeconds::new(activity, None);
    let blocked = find_blocked_partitions(&kafka, &health, &lags, None).await;
    let config = overridden_settings(&kafka, name).await;

    let offsets = lags.iter().map(|entry| offset_row(kind, entry, time_lags));
    let members = progress.members.iter().map(member_row);
    let mut result = fields! {
        name: name,
        state: group.state.name(),
        coordinator: group.coordinator.broker,
        lag: complete_lag(name, &total, &mut gaps),
        lag_seconds: time_lag.seconds,
        lag_seconds_is_lower_bound: time_lag.is_lower_bound,
        uncommitted_records: total.uncommitted_records,
        deleted_records: total.deleted_records,
        rebalances: rebalances.map(|rebalances| rebalances.count),
        rebalances_since: counted_since_ms.and_then(output::time),
        warnings: activity.map(|activity| group_activity::warnings(activity, &blocked)),
        members: Value::from_iter(members),
        offsets: Value::from_iter(offsets),
        config: config,
    };
    if kind == GroupKind::Share {
        result["redeliveries"] = to_value(&progress.redeliveries());
        // The start offset follows the log start, so the offsets do not show what was deleted.
        result["deleted_records"] = Value::Null;
    }

    session.print(&result)?;
    gaps.finish()
}

/// Returns the settings that are set on the group itself. A failure only prints a warning, because
/// a consumer's usual ACLs do not include DescribeConfigs.
async fn overridden_settings(kafka: &Client, name: &str) -> Option<Value> {
    match kafka.describe_configs(&ConfigResource::group(name)).await {
        Ok(mut entries) => {
            entries.retain(|entry| entry.source == ConfigSource::Group);
            Some(setting_rows(entries))
        }
        Err(error) => {
            output::note(format!(
                "warning: cannot get the settings, which need DescribeConfigs: {error}"
            ));
            None
        }
    }
}

fn member_row(member: &GroupMember) -> Value {
    let mut row = fields! {
        id: member.id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.host,
        partitions: member.assignment.len(),
    };
    if let Some(streams) = &member.streams {
        row["active_tasks"] = to_value(&streams.tasks.active.names());
        row["standby_tasks"] = to_value(&streams.tasks.standby.names());
    }
    row
}

fn offset_row(kind: GroupKind, entry: &PartitionLag, time_lags: Option<&TimeLag>) -> Value {
    let lag_seconds = time_lags.and_then(|lags| group_activity::partition_seconds(lags, entry));
    match kind {
        GroupKind::Consumer => fields! {
            topic: entry.partition.topic,
            partition: entry.partition.partition,
            committed: entry.committed,
            end_offset: entry.end_offset,
            lag: entry.lag(),
            lag_seconds: lag_seconds,
            member: entry.member.map(|member| &member.id),
        },
        GroupKind::Share => fields! {
            topic: entry.partition.topic,
            partition: entry.partition.partition,
            start_offset: entry.committed,
            end_offset: entry.end_offset,
            lag: entry.lag(),
            lag_seconds: lag_seconds,
            redeliveries: entry.redeliveries(),
        },
    }
}

async fn reset(options: ResetOptions, session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    let name = &options.name;
    let group = find(&kafka, name).await?;
    match &group {
        None => ensure!(
            options.create,
            "group {name} does not exist; --create would create it"
        ),
        Some(group) => ensure!(
            options.dry_run || group.members.is_empty(),
            "group {name} has members; stop its consumers first"
        ),
    }

    let kind = match &group {
        Some(group) => GroupKind::of(&group.protocol_type),
        None if options.share => GroupKind::Share,
        None => GroupKind::Consumer,
    };
    ensure!(
        !options.share || kind == GroupKind::Share,
        "group {name} exists, and is not a share group"
    );

    let committed = match group {
        Some(_) => kind.offsets(&kafka, name).await?,
        None => BTreeMap::new(),
    };
    let mut topics = Vec::from_iter(options.topic.as_deref());
    if topics.is_empty() {
        topics.extend(committed.keys().map(|tp| &*tp.topic));
        topics.dedup();
    }
    ensure!(
        !topics.is_empty(),
        "group {name} has no offsets; select a --topic"
    );
    let mut partitions = Vec::new();
    for topic in topics {
        partitions.extend(topic::select(
            &topic::find(&kafka, topic).await?,
            &options.partitions,
        )?);
    }

    let targets = match options.to {
        Some(position) => {
            offsets::resolve(&kafka, &partitions, position, Isolation::ReadUncommitted).await?
        }
        None => offsets::shift(&kafka, &partitions, &committed, options.shift.unwrap_or(0)).await?,
    };
    if let Some(position) = options.to {
        topic::reject_offset_past_end(position, &targets)?;
    }
    if let Some(tp) = partitions.iter().find(|tp| !targets.contains_key(tp)) {
        bail!("group {name} has no offset to shift in {tp}; select a --topic and --partitions");
    }

    let changes = Value::from_iter(targets.iter().map(|(tp, target)| {
        fields! {
            topic: tp.topic,
            partition: tp.partition,
            old_offset: committed.get(tp).map(|commit| commit.offset),
            new_offset: target,
        }
    }));

    if options.dry_run {
        return session.print(&changes);
    }

    session.preview(&changes);
    session.confirm(&format!("reset these offsets of group {name}"))?;
    let earlier_save = group_undo::latest_save(&kafka, name).await;
    let result = kind.reset(&kafka, name, &targets).await;
    result.context("the reset failed, but some offsets may have changed")?;

    session.print(&changes)?;
    group_undo::note_undo(&kafka, name, earlier_save.as_ref(), session).await;
    Ok(())
}

async fn delete(names: &[String], session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    session.confirm(&format!(
        "delete group {} with its offsets",
        names.join(", ")
    ))?;

    let earlier_saves: BTreeMap<_, _> = stream::iter(names)
        .map(async |name| (name, group_undo::latest_save(&kafka, name).await))
        .buffered(CONCURRENT_GROUPS)
        .collect()
        .await;
    let reported = session.report("group", "deleted", kafka.delete_groups(names).await);

    // Some groups may be deleted even if the report is an error.
    for (name, earlier_save) in earlier_saves {
        group_undo::note_undo(&kafka, name, earlier_save.as_ref(), session).await;
    }
    reported
}
