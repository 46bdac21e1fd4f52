//! Decides whether Kafka has everything that the clients need to restart there.
//!
//! The decision asks both clusters, so it also covers the partitions of other copiers. A copier
//! keeps up with a slow producer, so equal offsets count only if they stay the same for a while.

use super::foreign::{Depth, first_foreign_offset};
use super::offsets::{GroupOffsets, Scope, read_groups};
use super::survey::{Cluster, FoundOffsets, Route, Survey, survey};
use super::{BackCopier, Position};
use crate::Error;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::Isolation::{ReadCommitted, ReadUncommitted};
use millrace_client::{Client, TopicPartition};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tracing::info;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// How long Millrace must receive no record or commit.
const QUIET_PERIOD: Duration = Duration::from_secs(2);

const CONCURRENT_PARTITIONS: usize = 8;

/// The reason why the clients cannot restart on Kafka.
enum Obstacle {
    /// The copier, or the end of a client, will remove it.
    Temporary(String),
    Permanent(Error),
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Obstacle {
        if error.is_retriable() {
            Obstacle::Temporary(error.to_string())
        } else {
            Obstacle::Permanent(error)
        }
    }
}

fn permanent(reason: String) -> Obstacle {
    Obstacle::Permanent(Error::Refused(reason))
}

/// The offsets at a moment when the copier had nothing left to do.
#[derive(Default, PartialEq, Eq)]
struct Snapshot {
    /// The ends of the partitions that are writable on Millrace.
    ends: BTreeMap<TopicPartition, i64>,
    /// The offsets of the moved groups.
    group_offsets: BTreeMap<(String, TopicPartition), i64>,
    /// For each group that would repeat or skip records on Kafka, the reason.
    group_problems: BTreeMap<String, String>,
}

/// Returns once Kafka has caught up. Until then, `obstacle` says what is missing.
pub(super) async fn wait(copier: &BackCopier, obstacle: &mut String) -> Result<(), Error> {
    let (kafka, millrace) = copier.clients();
    let comparison = Comparison {
        copier,
        kafka: &kafka,
        millrace: &millrace,
    };

    let mut next_log_at = Instant::now();
    loop {
        match comparison.confirm().boxed().await {
            Ok(()) => return Ok(()),
            Err(Obstacle::Permanent(error)) => return Err(error),
            Err(Obstacle::Temporary(reason)) => *obstacle = reason,
        }
        if Instant::now() >= next_log_at {
            info!("waiting, because {obstacle}");
            next_log_at = Instant::now() + LOG_INTERVAL;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The clients with which the clusters are compared.
struct Comparison<'a> {
    copier: &'a BackCopier,
    kafka: &'a Client,
    millrace: &'a Client,
}

impl Comparison<'_> {
    async fn confirm(&self) -> Result<(), Obstacle> {
        // Foreign records can make Kafka's log as long as Millrace's.
        let (survey, before) = self.take_snapshot().await?;
        self.check_tails(&survey).await?;

        sleep(QUIET_PERIOD).await;
        let (_, after) = self.take_snapshot().await?;
        if before != after {
            let reason = "clients still produce or commit on Millrace";
            return Err(Obstacle::Temporary(reason.to_owned()));
        }

        if !after.group_problems.is_empty() {
            let problems = Vec::from_iter(after.group_problems.into_values());
            return Err(permanent(problems.join("\n")));
        }
        Ok(())
    }

    async fn take_snapshot(&self) -> Result<(Survey, Snapshot), Obstacle> {
        let survey = survey(self.kafka, self.millrace, &self.copier.config.topics).await?;
        self.check_routes(&survey)?;

        // Kafka is asked first, so that a running copier cannot make it seem to be ahead.
        let partitions = Vec::from_iter(survey.keys().cloned());
        let kafka = Bounds::of(Cluster::kafka(self.kafka), &partitions).await?;
        let millrace = Bounds::of(Cluster::millrace(self.millrace), &partitions).await?;
        let mut snapshot = Snapshot::default();
        for (tp, route) in &survey {
            if matches!(route, Route::Copy(_)) {
                compare_ends(tp, kafka[tp], millrace[tp])?;
                snapshot.ends.insert(tp.clone(), kafka[tp].end);
            }
        }

        let selection = &self.copier.config.groups;
        let scope = Scope::AllStable;
        let groups = read_groups(self.kafka, self.millrace, selection, &survey, scope).await?;
        for (name, group) in groups {
            let group = group?;
            for (tp, committed) in &group.on_millrace {
                let offset = committed.offset.min(kafka[tp].end);
                if let Some(problem) = compare_group(&group, tp, offset, kafka[tp], millrace[tp])? {
                    let problem = format!("group {name} {problem}, or exclude the group");
                    snapshot
                        .group_problems
                        .entry(name.clone())
                        .or_insert(problem);
                }
                if group.is_moved {
                    let key = (name.clone(), tp.clone());
                    snapshot.group_offsets.insert(key, committed.offset);
                }
            }
        }
        Ok((survey, snapshot))
    }

    /// Fails unless each partition is a mirror or is being copied.
    fn check_routes(&self, survey: &Survey) -> Result<(), Obstacle> {
        if survey.is_empty() {
            let reason = "no topic on Millrace matches the pattern";
            return Err(permanent(reason.to_owned()));
        }

        let positions = self.copier.positions.lock();
        let mut result = Ok(());
        for (tp, route) in survey {
            match (route, positions.get(tp)) {
                (Route::Refused(reason), _) | (_, Some(Position::Stopped(reason))) => {
                    return Err(permanent(format!("cannot copy {tp} back: {reason}")));
                }
                (Route::Unknown(error), _) => result = Err(error.clone().into()),
                (Route::Missing, _) => {
                    result = Err(Obstacle::Temporary(format!("Kafka lacks partition {tp}")));
                }
                (Route::Mirror | Route::Copy(_), _) => {}
            }
        }
        result
    }

    async fn check_tails(&self, survey: &Survey) -> Result<(), Obstacle> {
        let mut checks = Vec::new();
        for (tp, route) in survey {
            let Route::Copy(origin) = route else {
                continue;
            };
            let check = async move {
                let start = origin.promoted_at;
                let found = first_foreign_offset(self.kafka, self.millrace, tp, start, Depth::Tail);
                found.await?.map_or(Ok(()), |offset| {
                    Err(permanent(format!(
                        "cannot copy {tp} back: Kafka has a foreign record at offset {offset}"
                    )))
                })
            };
            checks.push(check.boxed());
        }
        stream::iter(checks)
            .buffer_unordered(CONCURRENT_PARTITIONS)
            .try_collect()
            .await
    }
}

/// The range of one partition's log on one cluster.
#[derive(Clone, Copy)]
struct Bounds {
    start: i64,
    stable_end: i64,
    end: i64,
}

impl Bounds {
    async fn of(
        cluster: Cluster<'_>,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Bounds>, Error> {
        let starts = cluster.offsets(partitions, OffsetSpec::Earliest, ReadUncommitted);
        let stable_ends = cluster.offsets(partitions, OffsetSpec::Latest, ReadCommitted);
        let (starts, stable_ends) = tokio::join!(starts, stable_ends);
        let ends = cluster.ends(partitions).await;

        let mut bounds = BTreeMap::new();
        for tp in partitions {
            let get = |found: &FoundOffsets| found[tp].clone();
            let found = Bounds {
                start: get(&starts)?,
                stable_end: get(&stable_ends)?,
                end: get(&ends)?,
            };
            bounds.insert(tp.clone(), found);
        }
        Ok(bounds)
    }
}

fn compare_ends(tp: &TopicPartition, kafka: Bounds, millrace: Bounds) -> Result<(), Obstacle> {
    let ends = || {
        format!(
            "{tp} ends at offset {} on Kafka, and at {} on Millrace",
            kafka.end, millrace.end
        )
    };
    if kafka.end > millrace.end {
        return Err(permanent(format!("Kafka has foreign records: {}", ends())));
    }
    if kafka.end == millrace.stable_end && kafka.end < millrace.end {
        let reason = format!("{tp} has an open transaction on Millrace");
        return Err(Obstacle::Temporary(reason));
    }
    if kafka.end < millrace.end {
        return Err(Obstacle::Temporary(ends()));
    }
    Ok(())
}

/// Describes why the group would not continue at `offset` on Kafka, if the copier cannot change it.
fn compare_group(
    group: &GroupOffsets,
    tp: &TopicPartition,
    offset: i64,
    kafka: Bounds,
    millrace: Bounds,
) -> Result<Option<String>, Obstacle> {
    let name = &group.listed.name;
    let on_kafka = group.kafka_offset(tp);
    let is_behind = on_kafka < Some(offset);
    if !group.is_moved {
        let problem = format!("has read {tp} on Millrace, but is not marked as moved; move it");
        return Ok(is_behind.then_some(problem));
    }

    if let Some(other) = &group.unselected {
        let topic = &other.topic;
        return Ok(Some(format!(
            "also reads {topic} on Millrace; select that topic too"
        )));
    }
    if group.has_members_on_millrace() {
        let reason = format!("group {name} still has members on Millrace");
        return Err(Obstacle::Temporary(reason));
    }
    if is_behind {
        let reason = format!("group {name} has an older offset for {tp} on Kafka");
        return Err(Obstacle::Temporary(reason));
    }

    if on_kafka > Some(offset) {
        return Ok(Some(format!(
            "is beyond offset {offset} of {tp} on Kafka, and would skip records; reset it there"
        )));
    }
    let problem = format!(
        "is at offset {offset} of {tp}, which Kafka has deleted; let it catch up on Millrace"
    );
    Ok((kafka.start > offset.max(millrace.start)).then_some(problem))
}
