//! Looks up and commits the target offsets of a reset, for `--reset-offsets` and for
//! `kafka-streams-application-reset`.

use super::GroupCommandError;
use super::plan::{self, ResetPlan};
use crate::Output;
use clap::Args;
use millrace_admin::offsets;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::Isolation;
use millrace_client::{Client, Error, TopicPartition};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use tracing::warn;

pub use millrace_admin::offsets::Offsets;

/// Upper bound on the size of a `--from-file` plan.
const MAX_PLAN_BYTES: u64 = 64 << 20;

/// The options that select the new position. Times are parsed when they are used, because
/// `kafka-consumer-groups` reports an invalid time as a failed operation, on standard output.
#[derive(Debug, Args)]
#[group(id = "target", multiple = false)]
pub struct ResetTarget {
    /// Move to the start of each partition.
    #[arg(long)]
    to_earliest: bool,
    /// Move to the end of each partition.
    #[arg(long)]
    to_latest: bool,
    /// Move to this offset, or the nearest one that the partition has.
    #[arg(long, value_name = "offset")]
    to_offset: Option<i64>,
    /// Move to the first record at or after this time, as in 2025-01-31T12:00:00.000. UTC unless an
    /// offset is given.
    #[arg(long, value_name = "time")]
    to_datetime: Option<String>,
    /// Move to the first record no older than this ISO 8601 duration, as in PT15M or P1DT12H.
    #[arg(long, value_name = "duration")]
    by_duration: Option<String>,
    /// Move forward by this many offsets, or back if negative.
    #[arg(long, value_name = "count")]
    pub shift_by: Option<i64>,
    /// Move to the offsets in this CSV file, which has rows of topic,partition,offset or is written
    /// by kafka-consumer-groups --export.
    #[arg(long, value_name = "file")]
    pub from_file: Option<PathBuf>,
}

/// Resolves `--to-offset`, `--to-earliest`, `--to-latest`, `--to-datetime` or `--by-duration`.
/// Returns `None` if none of these options was given.
pub async fn absolute_offsets(
    client: &Client,
    args: &ResetTarget,
    partitions: &BTreeSet<TopicPartition>,
    out: &mut Output,
) -> Result<Option<Offsets>, GroupCommandError> {
    let offsets = if let Some(offset) = args.to_offset {
        let requested = partitions.iter().map(|tp| (tp.clone(), offset));
        clamp_to_log(client, requested.collect()).await?
    } else if args.to_earliest {
        fetch_offsets(client, partitions, OffsetSpec::Earliest).await?
    } else if args.to_latest {
        fetch_offsets(client, partitions, OffsetSpec::Latest).await?
    } else if let Some(text) = args.to_datetime.as_deref() {
        let time = plan::parse_datetime_ms(text).map_err(GroupCommandError::Failed)?;
        offsets_for_time(client, partitions, time, out).await?
    } else if let Some(text) = args.by_duration.as_deref() {
        let before = plan::parse_duration_ms(text).map_err(GroupCommandError::Failed)?;
        let now = millrace_process::clock::now_ms();
        offsets_for_time(client, partitions, now.saturating_sub(before), out).await?
    } else {
        return Ok(None);
    };
    Ok(Some(offsets))
}

/// Reads a `--from-file` plan. If `only_group` is given, the group column is optional.
pub fn read_plan(path: &Path, only_group: Option<&str>) -> Result<ResetPlan, GroupCommandError> {
    let unreadable = |error: std::io::Error| {
        GroupCommandError::Failed(format!("cannot read {}: {error}", path.display()))
    };
    let text = millrace_admin::text::read_file(path, MAX_PLAN_BYTES).map_err(unreadable)?;
    plan::parse(&text, only_group).map_err(GroupCommandError::Failed)
}

/// Sets the offsets of a group that has no members.
pub async fn commit(
    client: &Client,
    group: &str,
    offsets: &Offsets,
) -> Result<(), GroupCommandError> {
    offsets::commit(client, group, offsets)
        .await
        .map_err(message_only)
}

/// Drops the exception class name, as Kafka's tool does for reset errors.
pub fn message_only(error: Error) -> GroupCommandError {
    match error {
        Error::Kafka { message, .. } => GroupCommandError::Failed(message),
        error => error.into(),
    }
}

pub async fn fetch_offsets(
    client: &Client,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<Offsets, GroupCommandError> {
    let partitions = Vec::from_iter(partitions.iter().cloned());
    Ok(offsets::list_all(client, &partitions, spec, Isolation::ReadUncommitted).await?)
}

/// Returns each partition's first offset at or after `time_ms`, or its end offset if there is none.
async fn offsets_for_time(
    client: &Client,
    partitions: &BTreeSet<TopicPartition>,
    time_ms: i64,
    out: &mut Output,
) -> Result<Offsets, GroupCommandError> {
    let times = partitions.iter().map(|tp| (tp.clone(), time_ms));
    let found = offsets::at_times(client, times.collect(), Isolation::ReadUncommitted).await?;
    for tp in &found.at_end {
        writeln!(
            out,
            "\nWarn: partition {} of topic {} has no record at or after that time; using its end \
             offset.",
            tp.partition, tp.topic
        )?;
    }
    Ok(found.offsets)
}

/// Clamps each offset to the range between the partition's start and end offsets.
pub async fn clamp_to_log(
    client: &Client,
    requested: Offsets,
) -> Result<Offsets, GroupCommandError> {
    let clamped = offsets::clamp(client, requested.clone(), Isolation::ReadUncommitted).await?;
    for ((tp, offset), used) in requested.iter().zip(clamped.values()) {
        if offset != used {
            let place = if offset > used {
                "past the end"
            } else {
                "before the start"
            };
            warn!("offset {offset} is {place} of partition {tp}; using {used}");
        }
    }
    Ok(clamped)
}
