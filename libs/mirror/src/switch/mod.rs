//! Promotion, the planned switch between two Millrace clusters, and the move of single groups.
//!
//! Nothing is switched until `settle` has found no difference that would lose or skip data. Each
//! step can be repeated, so running an interrupted operation again finishes it.

mod groups;
mod settle;

pub use groups::{move_groups, return_groups};

use crate::compare::{self, Difference, DifferenceName, Kind, Observation, Scope, is_writable};
use crate::groups::Pass;
use crate::status::selected_mirrors;
use crate::{Error, Selection, TopicStatus, cluster, settings, status};
use futures_util::FutureExt as _;
use futures_util::future::try_join_all;
use millrace_client::admin::MirrorChange;
use millrace_client::{Client, TopicPartition};
use settle::{Settled, Settler};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;
use tracing::warn;

/// How long a forced promotion may spend on the report of what it leaves behind.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The topics and groups to switch, and the conditions for doing so.
#[derive(Clone, Debug)]
pub struct SwitchOptions {
    pub scope: Scope,
    /// The differences that do not prevent the switch.
    pub accepted: BTreeSet<DifferenceName>,
    /// How long to wait for the copier to catch up, and for the source's clients to stop.
    pub timeout: Duration,
    /// How long the source must receive no record or commit. A copier keeps up with a slow
    /// producer, so equal ends alone do not show that the producers have stopped.
    pub quiet_period: Duration,
}

impl SwitchOptions {
    pub fn new(topics: Selection) -> SwitchOptions {
        SwitchOptions {
            scope: Scope::of_topics(topics),
            accepted: BTreeSet::new(),
            timeout: Duration::from_secs(60),
            quiet_period: Duration::from_secs(2),
        }
    }

    fn accepts(&self, kind: Kind, subject: &str) -> bool {
        let subject = subject.to_owned();
        self.accepted.contains(&DifferenceName { kind, subject })
    }
}

/// The result of a switch.
#[derive(Clone, Debug)]
pub struct Switched {
    pub topics: Vec<TopicStatus>,
    /// The groups that were recorded as moved.
    pub moved_groups: Vec<String>,
    /// The differences despite which the switch was made.
    pub differences: Vec<Difference>,
}

/// Makes the mirrors writable once they have all records and group offsets of the source. The
/// source's clients must have stopped. The groups that read the topics move with them.
pub async fn promote(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
) -> Result<Switched, Error> {
    let settled = settle(source, target, options).await?;
    let observation = &settled.observation;

    let mut moved_groups = Vec::new();
    for (name, group) in &observation.groups {
        let stays =
            options.accepts(Kind::GroupActive, name) || options.accepts(Kind::GroupSplit, name);
        if !group.is_moved && !stays && observation.reads_mirror(group) {
            moved_groups.push(name.clone());
        }
    }
    let recorded = groups::set_moved(target, &moved_groups, true).await;
    recorded.map_err(Error::Target)?;
    let topics = promote_observed(target, observation, options).await?;

    check_nothing_was_left(source, target, options).await?;
    Ok(Switched {
        topics,
        moved_groups,
        differences: settled.differences,
    })
}

async fn settle(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
) -> Result<Settled, Error> {
    let settler = Settler {
        source,
        target,
        options,
        concerns: |_, _| true,
        pass: Pass::BeforePromotion,
    };
    settler.settle().await
}

/// The source still accepts records, so a producer that was overlooked may have added some.
async fn check_nothing_was_left(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
) -> Result<(), Error> {
    let differences = compare::compare(Some(source), target, &options.scope).await;
    let differences = differences.unwrap_or_else(|error| {
        warn!("cannot confirm that the source got no further records: {error}");
        Vec::new()
    });

    for Difference { name, detail, .. } in differences {
        let is_expected = [Kind::LeftBehind, Kind::Lag]
            .iter()
            .any(|&kind| options.accepts(kind, &name.subject));
        if name.kind == Kind::LeftBehind && !is_expected {
            return Err(Error::Refused(format!(
                "the topics are promoted, but {detail}"
            )));
        }
    }
    Ok(())
}

/// Makes the mirrors writable as they are, without the source. Open transactions are aborted.
pub async fn force_promote(target: &Client, topics: &Selection) -> Result<Switched, Error> {
    cluster::require_millrace(target).await?;
    let described = selected_mirrors(target, topics).await?;
    if described.is_empty() {
        return Err(Error::NoMirrors);
    }

    // A failover must not depend on the report, which also needs the group coordinators.
    let scope = Scope::of_topics(topics.clone());
    let report = timeout(REPORT_TIMEOUT, compare::compare(None, target, &scope)).await;
    let report = report.unwrap_or_else(|elapsed| Err(Error::Refused(elapsed.to_string())));
    let differences = report.unwrap_or_else(|error| {
        warn!("cannot list what the promotion leaves behind: {error}");
        Vec::new()
    });

    let mut changes = Vec::new();
    for (tp, result) in described.into_values().flatten() {
        if !result.as_ref().is_ok_and(is_writable) {
            changes.push((tp, MirrorChange::Promote { end_offset: None }));
        }
    }
    alter(target, &changes, "promote", Error::Target).await?;
    Ok(Switched {
        topics: finish_promotion(target, topics).await?,
        moved_groups: Vec::new(),
        differences,
    })
}

/// Swaps the roles of two Millrace clusters without copying again: the source's topics become
/// mirrors of the target's, which are promoted. The two are never writable at the same time.
///
/// It also accepts promoted topics, if the source has received no record since.
pub async fn reverse(
    source: &Client,
    target: &Client,
    options: &SwitchOptions,
) -> Result<Switched, Error> {
    if !source.is_millrace().await.map_err(Error::Source)? {
        return Err(Error::Refused(
            "the source is not a Millrace cluster, so it cannot become a mirror".to_owned(),
        ));
    }
    if let Some(name) = options
        .accepted
        .iter()
        .find(|name| name.kind.prevents_reversal())
    {
        return Err(Error::Refused(format!(
            "{name} cannot be accepted, because the source can only follow a log that continues \
             its own; use `promote` instead"
        )));
    }
    let settled = settle(source, target, options).await?;
    let observation = &settled.observation;
    prepare_source(source, observation)
        .await
        .map_err(Error::Source)?;

    // Each partition of the source becomes read-only, unless it has grown since the comparison.
    let mut changes = Vec::new();
    for topic in observation.topics.values() {
        let Some(side) = &topic.target else { continue };
        for (tp, mirror) in topic.unreversed() {
            if topic.source_logs.contains_key(&tp.partition) {
                let change = MirrorChange::Reverse {
                    source_topic_id: side.id,
                    source_start_offset: mirror.log_start_offset,
                    end_offset: mirror.promoted_at.unwrap_or(mirror.end_offset),
                };
                changes.push((tp.clone(), change));
            }
        }
    }
    alter(source, &changes, "reverse", Error::Source).await?;
    let names = BTreeSet::from_iter(changes.iter().map(|(tp, _)| tp.topic.to_string()));
    let marked = set_mirror_settings(source, &names, true).await;
    marked.map_err(Error::Source)?;

    Ok(Switched {
        topics: promote_observed(target, observation, options).await?,
        moved_groups: Vec::new(),
        differences: settled.differences,
    })
}

/// Prepares the source for a copier in the other direction. Its topics keep their retention, so
/// that a standby's shorter one deletes nothing there. Its groups stop counting as moved, so that
/// their offsets are copied.
async fn prepare_source(
    source: &Client,
    observation: &Observation,
) -> Result<(), millrace_client::Error> {
    for (name, topic) in &observation.topics {
        if let (Some(on_source), Some(on_target)) = (&topic.source, &topic.target)
            && topic.unreversed().next().is_some()
        {
            let kept = settings::names_to_keep(&on_source.settings, &on_target.settings);
            settings::keep_local(source, name, &on_source.settings, kept).await?;
        }
    }

    let mut readers = Vec::new();
    for (name, group) in &observation.groups {
        if group.on_source.partitions().next().is_some() {
            readers.push(name.clone());
        }
    }
    let moved = settings::moved_groups(source, readers).await?;
    groups::set_moved(source, &Vec::from_iter(moved), false).await
}

/// Promotes each partition at the end at which it was compared.
async fn promote_observed(
    target: &Client,
    observation: &Observation,
    options: &SwitchOptions,
) -> Result<Vec<TopicStatus>, Error> {
    let mut changes = Vec::new();
    for (name, topic) in &observation.topics {
        let may_grow = options.accepts(Kind::Lag, name);
        for (tp, result) in &topic.mirrors {
            let end_offset = match result {
                Ok(mirror) if is_writable(mirror) => continue,
                Ok(mirror) if !may_grow => Some(mirror.end_offset),
                _ => None,
            };
            changes.push((tp.clone(), MirrorChange::Promote { end_offset }));
        }
    }
    alter(target, &changes, "promote", Error::Target).await?;
    finish_promotion(target, &options.scope.topics).await
}

/// Removes the mirror setting, so that partitions added later are writable.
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

pub(crate) async fn alter(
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
