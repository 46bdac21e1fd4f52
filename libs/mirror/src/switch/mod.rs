//! Promotion, and the planned switch between two Millrace clusters.
//!
//! No partition is promoted until all selected ones are complete; see `compare`. Each step can be
//! repeated, so running an interrupted operation again finishes it.

mod compare;

use crate::groups::{CopiedOffsets, GroupCopier};
use crate::status::selected_mirrors;
use crate::{Error, Selection, Shard, TopicStatus, cluster, settings, status};
use compare::{EndOffsets, Scope, check_source_ends, complete_mirrors};
use futures_util::FutureExt as _;
use futures_util::future::try_join_all;
use millrace_client::admin::MirrorChange;
use millrace_client::{Client, TopicPartition};
use millrace_wire::mirror::MirrorMode;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tracing::warn;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long the source must receive no record before a switch. A copier keeps up with a slow
/// producer, so equal ends alone do not show that the producers have stopped.
const QUIET_PERIOD: Duration = Duration::from_secs(2);

/// The topics to switch, and the groups whose offsets are copied once more before that.
#[derive(Clone, Debug)]
pub struct SwitchOptions {
    pub topics: Selection,
    pub groups: Selection,
    /// How long to wait for a running copier to catch up.
    pub timeout: Duration,
}

impl SwitchOptions {
    pub fn new(topics: Selection) -> SwitchOptions {
        SwitchOptions {
            topics,
            groups: Selection::all(),
            timeout: Duration::from_secs(60),
        }
    }
}

/// Makes the mirrors writable once they have all records and group offsets of the source. The
/// source's producers must have stopped.
pub async fn promote(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
) -> Result<Vec<TopicStatus>, Error> {
    let ends = wait_until_complete(source, target, options, Scope::Following).await?;
    let promoted = promote_at(target, &options.topics, &ends).await?;

    // The source still accepts records, so a producer that was overlooked may have added some.
    match check_nothing_was_left(source, &promoted).await {
        Ok(()) => {}
        Err(Error::Lag(difference)) => {
            return Err(Error::Refused(format!(
                "the topics are promoted, but a producer has written to the source: {difference}"
            )));
        }
        Err(error) => warn!("cannot confirm that the source got no further records: {error}"),
    }
    Ok(promoted)
}

async fn check_nothing_was_left(source: &Client, promoted: &[TopicStatus]) -> Result<(), Error> {
    let mut ends = EndOffsets::new();
    for topic in promoted {
        for status in &topic.partitions {
            if let Some(offset) = status.promoted_at {
                ends.insert(
                    TopicPartition::new(topic.name.as_str(), status.partition),
                    offset,
                );
            }
        }
    }

    cluster::metadata(source).await.map_err(Error::Source)?;
    check_source_ends(source, &ends).await
}

/// Makes the mirrors writable as they are, without the source. Open transactions are aborted.
pub async fn force_promote(target: &Client, topics: &Selection) -> Result<Vec<TopicStatus>, Error> {
    cluster::require_millrace(target).await?;
    let described = selected_mirrors(target, topics).await?;
    if described.is_empty() {
        return Err(Error::NoMirrors);
    }

    let mut changes = Vec::new();
    for (tp, result) in described.into_values().flatten() {
        let is_writable = result
            .is_ok_and(|mirror| matches!(mirror.mode, MirrorMode::Promoted | MirrorMode::Ordinary));
        if !is_writable {
            changes.push((tp, MirrorChange::Promote { end_offset: None }));
        }
    }
    alter(target, &changes, "promote", Error::Target).await?;
    finish_promotion(target, topics).await
}

/// Swaps the roles of two Millrace clusters without copying again: the source's topics become
/// mirrors of the target's, which are promoted. The two are never writable at the same time.
///
/// It also accepts promoted topics, if the source has received no record since.
pub async fn reverse(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
) -> Result<Vec<TopicStatus>, Error> {
    if !source.is_millrace().await.map_err(Error::Source)? {
        return Err(Error::Refused(
            "the source is not a Millrace cluster, so it cannot become a mirror".to_owned(),
        ));
    }
    let ends = wait_until_complete(source, target, options, Scope::NotReversed).await?;

    // Each partition of the source becomes read-only, unless it has grown since the comparison.
    let metadata = target.metadata();
    let mut changes = Vec::new();
    for (tp, &end_offset) in &ends {
        let topic = metadata.topics.get(&*tp.topic).ok_or(Error::NoMirrors)?;
        changes.push((
            tp.clone(),
            MirrorChange::Reverse {
                source_topic_id: topic.id,
                end_offset,
            },
        ));
    }
    alter(source, &changes, "reverse", Error::Source).await?;
    set_mirror_settings(source, &topic_names(&ends), true)
        .await
        .map_err(Error::Source)?;

    promote_at(target, &options.topics, &ends).await
}

async fn wait_until_complete(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
    scope: Scope,
) -> Result<EndOffsets, Error> {
    cluster::require_millrace(target).await?;
    let started_at = Instant::now();
    loop {
        // The attempt is boxed, because its future is large.
        match compare_and_copy_groups(source, target, options, scope)
            .boxed()
            .await
        {
            Err(error) if error.is_retriable() && started_at.elapsed() < options.timeout => {}
            result => return result,
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn compare_and_copy_groups(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
    scope: Scope,
) -> Result<EndOffsets, Error> {
    let ends = complete_mirrors(source, target, &options.topics, scope).await?;
    if ends.is_empty() {
        return Ok(ends);
    }

    sleep(QUIET_PERIOD).await;

    let topics = topic_names(&ends);
    let copier = GroupCopier {
        source,
        target,
        committer: target,
        topics: &topics,
        groups: &options.groups,
        shard: Shard::default(),
        final_ends: Some(&ends),
    };
    let mut failures = copier.copy(&mut CopiedOffsets::new()).await?;
    match failures.pop_first() {
        Some((_, error)) if error.is_retriable() => Err(error),
        Some((group, error)) => Err(Error::Refused(format!(
            "cannot copy the offsets of group {group}: {error}"
        ))),
        None => {
            check_source_ends(source, &ends).await?;
            Ok(ends)
        }
    }
}

async fn promote_at(
    target: &Client,
    topics: &Selection,
    ends: &EndOffsets,
) -> Result<Vec<TopicStatus>, Error> {
    let mut changes = Vec::new();
    for (tp, &end) in ends {
        let end_offset = Some(end);
        changes.push((tp.clone(), MirrorChange::Promote { end_offset }));
    }
    alter(target, &changes, "promote", Error::Target).await?;
    finish_promotion(target, topics).await
}

/// Lets producers into the partitions that the promoted topics get later.
async fn finish_promotion(target: &Client, topics: &Selection) -> Result<Vec<TopicStatus>, Error> {
    let statuses = status(target, topics).await?;
    let promoted: BTreeSet<String> = statuses
        .iter()
        .filter(|topic| {
            topic
                .partitions
                .iter()
                .any(|partition| partition.promoted_at.is_some())
        })
        .map(|topic| topic.name.clone())
        .collect();
    set_mirror_settings(target, &promoted, false)
        .await
        .map_err(Error::Target)?;
    Ok(statuses)
}

async fn set_mirror_settings(
    client: &Client,
    topics: &BTreeSet<String>,
    is_mirror: bool,
) -> Result<(), millrace_client::Error> {
    let requests = Vec::from_iter(
        topics
            .iter()
            .map(|topic| settings::set_mirror(client, topic, is_mirror)),
    );
    try_join_all(requests).await.map(drop)
}

async fn alter(
    client: &Client,
    changes: &[(TopicPartition, MirrorChange)],
    verb: &str,
    side: fn(millrace_client::Error) -> Error,
) -> Result<(), Error> {
    let results = client.alter_mirrors(changes).boxed().await.map_err(side)?;
    let changed = results.values().flatten().count();
    for (tp, result) in results {
        if let Err(error) = result {
            return Err(Error::Refused(format!(
                "cannot {verb} {tp} ({}); {changed} of {} partitions were changed, and repeating \
                 the command continues with the others",
                side(error),
                changes.len()
            )));
        }
    }
    Ok(())
}

fn topic_names(ends: &EndOffsets) -> BTreeSet<String> {
    ends.keys().map(|tp| tp.topic.to_string()).collect()
}
