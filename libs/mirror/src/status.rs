//! The state and the lag of mirrors. The target knows both, because each append reports the
//! source's end offset.

use crate::cluster::{self, TopicMirrors};
use crate::{Error, Selection, settings};
use millrace_client::admin::DescribedMirror;
use millrace_client::{Client, Topic, TopicSelection};
use millrace_wire::mirror::MirrorMode;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The age from which the source's end offset is pointed out as outdated.
const STALE_SOURCE_AGE: Duration = Duration::from_secs(60);

/// The state of a mirror, in ascending order of the attention that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// The partition accepts producers.
    Promoted,
    Mirroring,
    /// No copier has started on the partition yet.
    Pending,
    /// The partition's leader on the target could not be asked.
    Unavailable,
    /// The partition cannot follow its source any further.
    Stopped,
}

impl State {
    pub fn name(self) -> &'static str {
        match self {
            State::Promoted => "Promoted",
            State::Mirroring => "Mirroring",
            State::Pending => "Pending",
            State::Unavailable => "Unavailable",
            State::Stopped => "Stopped",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The state and the offsets of one partition of a mirror topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionStatus {
    pub partition: i32,
    pub state: State,
    /// The reason why the partition makes no progress.
    pub reason: Option<String>,
    pub end_offset: Option<i64>,
    pub source_end_offset: Option<i64>,
    /// The time since a copier reported `source_end_offset`.
    pub source_age: Option<Duration>,
    /// The number of offsets that the source deleted before they were copied, or that a forced
    /// promotion is known to have left behind.
    pub lost_offsets: u64,
    /// The first offset that does not come from the source.
    pub promoted_at: Option<i64>,
}

impl PartitionStatus {
    fn new(partition: i32, mirror: &DescribedMirror) -> PartitionStatus {
        let state = match mirror.mode {
            // A partition that was added after the promotion is an ordinary one.
            MirrorMode::Promoted | MirrorMode::Ordinary => State::Promoted,
            MirrorMode::Following => State::Mirroring,
            MirrorMode::Pending => State::Pending,
            MirrorMode::Stopped => State::Stopped,
        };
        let age = mirror.source_end_age.or(mirror.caught_up_age);
        let reason = if state == State::Mirroring && age > Some(STALE_SOURCE_AGE) {
            Some("no copier has recently read this partition from the source".to_owned())
        } else if state == State::Mirroring && mirror.unverified_end_offset.is_some() {
            Some("it may lack tombstones, and has not been compared with the source yet".to_owned())
        } else {
            mirror.stop_reason.clone()
        };

        PartitionStatus {
            partition,
            state,
            reason,
            end_offset: Some(mirror.end_offset),
            source_end_offset: mirror.source_end_offset,
            source_age: mirror.source_end_age,
            lost_offsets: mirror.lost_offsets,
            promoted_at: mirror.promoted_at,
        }
    }

    pub fn unavailable(partition: i32, reason: String) -> PartitionStatus {
        PartitionStatus {
            partition,
            state: State::Unavailable,
            reason: Some(reason),
            end_offset: None,
            source_end_offset: None,
            source_age: None,
            lost_offsets: 0,
            promoted_at: None,
        }
    }

    /// Returns the number of offsets that have not been copied, if it is known. For a promoted
    /// partition, that is the last known lag at its promotion.
    pub fn lag(&self) -> Option<u64> {
        if self.state == State::Promoted && self.promoted_at.is_none() {
            return Some(0);
        }
        let copied_end = self.promoted_at.or(self.end_offset)?;
        Some(u64::try_from(self.source_end_offset? - copied_end).unwrap_or(0))
    }
}

/// The partitions of a topic that is or was a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicStatus {
    pub name: String,
    pub partitions: Vec<PartitionStatus>,
}

impl TopicStatus {
    pub(crate) fn new(name: &str, mirrors: &TopicMirrors) -> TopicStatus {
        let partitions = mirrors.iter().map(|(tp, result)| match result {
            Ok(mirror) => PartitionStatus::new(tp.partition, mirror),
            Err(error) => PartitionStatus::unavailable(tp.partition, error.to_string()),
        });
        TopicStatus {
            name: name.to_owned(),
            partitions: partitions.collect(),
        }
    }

    /// Returns the state of the partition that needs the most attention.
    pub fn state(&self) -> State {
        let states = self.partitions.iter().map(|partition| partition.state);
        states.max().unwrap_or(State::Pending)
    }

    /// Returns the total lag, unless that of a partition is unknown.
    pub fn lag(&self) -> Option<u64> {
        self.partitions.iter().map(PartitionStatus::lag).sum()
    }

    /// Returns the age of the oldest report that the lag is based on.
    pub fn source_age(&self) -> Option<Duration> {
        self.partitions
            .iter()
            .filter_map(|partition| partition.source_age)
            .max()
    }

    pub fn lost_offsets(&self) -> u64 {
        self.partitions
            .iter()
            .map(|partition| partition.lost_offsets)
            .sum()
    }

    /// Returns the first reason among the partitions that determine the topic's state.
    pub fn reason(&self) -> Option<String> {
        let state = self.state();
        self.partitions
            .iter()
            .filter(|status| status.state == state)
            .find_map(|status| {
                let reason = status.reason.as_ref()?;
                Some(format!("partition {}: {reason}", status.partition))
            })
    }

    /// Extrapolates from a status that is `elapsed` older. Returns `None` unless the lag shrinks.
    pub fn time_to_catch_up(&self, earlier: &TopicStatus, elapsed: Duration) -> Option<Duration> {
        let lag = self.lag()?;
        if lag == 0 {
            return Some(Duration::ZERO);
        }
        let gained = earlier.lag()?.checked_sub(lag)?;
        Duration::try_from_secs_f64(elapsed.as_secs_f64() * lag as f64 / gained as f64).ok()
    }
}

/// Returns the selected topics that are or were mirrors, sorted by name.
pub async fn status(target: &Client, topics: &Selection) -> Result<Vec<TopicStatus>, Error> {
    cluster::require_millrace(target).await?;
    let described = selected_mirrors(target, topics).await?;
    Ok(described
        .iter()
        .map(|(name, mirrors)| TopicStatus::new(name, mirrors))
        .collect())
}

/// Returns the status of one topic, or `None` if it never was a mirror.
pub async fn topic_status(target: &Client, topic: &Topic) -> Result<Option<TopicStatus>, Error> {
    Ok(statuses(target, std::slice::from_ref(topic)).await?.pop())
}

/// Returns those of `topics` that are or were mirrors, sorted by name.
pub async fn statuses(target: &Client, topics: &[Topic]) -> Result<Vec<TopicStatus>, Error> {
    if topics.is_empty() || !target.is_millrace().await.map_err(Error::Target)? {
        return Ok(Vec::new());
    }
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    target
        .refresh(TopicSelection::Named(&names), false)
        .await
        .map_err(Error::Target)?;

    let described = mirrors_among(target, &Vec::from_iter(topics)).await?;
    Ok(described
        .iter()
        .map(|(name, mirrors)| TopicStatus::new(name, mirrors))
        .collect())
}

/// Refreshes the metadata, and describes the selected topics that are or were mirrors.
pub(crate) async fn selected_mirrors(
    target: &Client,
    selection: &Selection,
) -> Result<BTreeMap<String, TopicMirrors>, Error> {
    let metadata = cluster::metadata(target).await.map_err(Error::Target)?;
    let topics = Vec::from_iter(
        metadata
            .topics
            .values()
            .filter(|topic| selection.matches_topic(topic)),
    );
    mirrors_among(target, &topics).await
}

async fn mirrors_among(
    target: &Client,
    topics: &[&Topic],
) -> Result<BTreeMap<String, TopicMirrors>, Error> {
    let mut described = cluster::describe(target, topics).await;

    // If no leader of a topic responds, only its settings tell whether it is a mirror.
    let unavailable: Vec<String> = described
        .iter()
        .filter(|(_, mirrors)| mirrors.values().all(Result::is_err))
        .map(|(name, _)| name.clone())
        .collect();
    let settings = settings::read(target, unavailable)
        .await
        .map_err(Error::Target)?;

    described.retain(|name, mirrors| match settings.get(name) {
        Some(result) => result.as_ref().is_ok_and(settings::is_mirror),
        None => has_mirror_state(mirrors),
    });
    Ok(described)
}

/// Returns whether a leader reports that its partition is or was a mirror.
pub(crate) fn has_mirror_state(mirrors: &TopicMirrors) -> bool {
    mirrors
        .values()
        .flatten()
        .any(|mirror| mirror.mode != MirrorMode::Ordinary)
}
