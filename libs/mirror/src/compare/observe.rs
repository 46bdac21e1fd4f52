//! Reads everything that a comparison needs from both clusters.
//!
//! The target is read before the source, so that a running copier cannot make it seem to be ahead.

use super::Scope;
use crate::back::{self, Depth};
use crate::cluster::{self, TopicMirrors};
use crate::groups::settings::GroupSettings;
use crate::groups::{self, Groups, MAX_CONCURRENT_GROUPS, Positions};
use crate::settings::{self, Settings};
use crate::status::selected_mirrors;
use crate::{Error, Selection};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use millrace_client::admin::{DescribedMirror, ListedGroup, OffsetSpec};
use millrace_client::consumer::Isolation::{self, ReadCommitted, ReadUncommitted};
use millrace_client::{Client, Topic, TopicPartition};
use millrace_process::clock::now_ms;
use millrace_wire::ErrorCode;
use millrace_wire::messages::Uuid;
use millrace_wire::mirror::MirrorMode;
use std::collections::{BTreeMap, BTreeSet};

const MAX_CONCURRENT_PARTITIONS: usize = 16;

/// The selected topics and groups of both clusters, at about one time.
#[derive(Default)]
pub(crate) struct Observation {
    pub has_source: bool,
    pub target_brokers: usize,
    pub topics: BTreeMap<String, ObservedTopic>,
    /// The topics outside the scope that have been promoted.
    pub promoted_elsewhere: BTreeSet<String>,
    pub groups: BTreeMap<String, ObservedGroup>,
}

/// A topic that is selected on the source, or that is or was a mirror on the target.
#[derive(Default)]
pub(crate) struct ObservedTopic {
    pub source: Option<TopicSide>,
    pub source_logs: BTreeMap<i32, SourceLog>,
    pub target: Option<TopicSide>,
    /// Empty unless the target's topic is or was a mirror.
    pub mirrors: TopicMirrors,
    /// Whether the target's topic has records although it is no mirror.
    pub has_own_records: bool,
    /// The ID of the source's topic, if a topic of this name was once promoted on the target.
    pub promoted_from: Option<Uuid>,
}

/// A topic on one of the clusters.
pub(crate) struct TopicSide {
    pub id: Uuid,
    pub partitions: usize,
    pub replication_factor: usize,
    pub settings: Settings,
}

/// One partition of the source.
#[derive(Clone, Debug, Default)]
pub(crate) struct SourceLog {
    pub start: i64,
    pub last_stable: i64,
    pub end: i64,
    /// The first record within `retention.ms`. It is looked up only if the mirror starts later than
    /// the source, and is `start` otherwise.
    pub first_unexpired: i64,
    /// Whether the partition is a mirror of the target's, after a reversal.
    pub is_reversed: bool,
    /// Whether the records beyond the promotion were copied back from the target.
    pub is_copied_back: bool,
}

/// A group of the source. Without the source, it is a group of the target.
pub(crate) struct ObservedGroup {
    pub listed: ListedGroup,
    pub on_source: Positions,
    pub on_target: Positions,
    pub has_target_members: bool,
    pub is_moved: bool,
    pub settings: Option<Result<GroupSettings, Error>>,
}

impl TopicSide {
    fn new(topic: &Topic, settings: Settings) -> TopicSide {
        TopicSide {
            id: topic.id,
            partitions: topic.partitions.len(),
            replication_factor: cluster::replication_factor(topic),
            settings,
        }
    }
}

impl ObservedTopic {
    /// Returns the partitions whose leaders have responded, except those that the source follows.
    pub fn unreversed(&self) -> impl Iterator<Item = (&TopicPartition, &DescribedMirror)> {
        self.mirrors.iter().filter_map(|(tp, result)| {
            let mirror = result.as_ref().ok()?;
            let log = self.source_logs.get(&tp.partition);
            let is_reversed = is_writable(mirror) && log.is_some_and(|log| log.is_reversed);
            (!is_reversed).then_some((tp, mirror))
        })
    }

    pub fn is_promoted(&self) -> bool {
        let mut mirrors = self.mirrors.values();
        !self.mirrors.is_empty() && mirrors.all(|result| result.as_ref().is_ok_and(is_writable))
    }
}

/// A partition that was added after the promotion is an ordinary one.
pub(crate) fn is_writable(mirror: &DescribedMirror) -> bool {
    matches!(mirror.mode, MirrorMode::Promoted | MirrorMode::Ordinary)
}

pub(super) async fn observe(
    source: Option<&Client>,
    target: &Client,
    scope: &Scope,
) -> Result<Observation, Error> {
    cluster::require_millrace(target).await?;
    let mut observation = Observation {
        has_source: source.is_some(),
        ..Observation::default()
    };

    observation.read_target_topics(target, scope).await?;
    if let Some(source) = source {
        observation
            .read_source_topics(source, target, scope)
            .await?;
        observation.read_source_logs(source).await?;
        observation.read_return_paths(source, target, scope).await?;
    }
    observation.read_groups(source, target, scope).await?;
    Ok(observation)
}

impl Observation {
    async fn read_target_topics(&mut self, target: &Client, scope: &Scope) -> Result<(), Error> {
        let mut mirrors = selected_mirrors(target, &Selection::all()).await?;
        let metadata = target.metadata();
        self.target_brokers = metadata.brokers.len();

        let (selected, others): (Vec<&Topic>, Vec<&Topic>) = metadata
            .topics
            .values()
            .partition(|topic| scope.topics.matches_topic(topic));
        for topic in others {
            let mut states = mirrors.get(&topic.name).into_iter().flatten();
            if states.any(|(_, result)| result.as_ref().is_ok_and(is_writable)) {
                self.promoted_elsewhere.insert(topic.name.clone());
            }
        }

        let names = Vec::from_iter(selected.iter().map(|topic| topic.name.clone()));
        let mut all_settings = settings::read(target, names).await.map_err(Error::Target)?;
        let mut ordinary = selected.clone();
        ordinary.retain(|topic| !mirrors.contains_key(&topic.name));
        let ordinary = cluster::describe(target, &ordinary).await;
        for topic in selected {
            let settings = all_settings.remove(&topic.name).transpose();
            let settings = settings.map_err(Error::Target)?.unwrap_or_default();
            let mut logs = ordinary.get(&topic.name).into_iter().flatten();
            let observed = ObservedTopic {
                target: Some(TopicSide::new(topic, settings)),
                mirrors: mirrors.remove(&topic.name).unwrap_or_default(),
                has_own_records: logs.any(|(_, log)| log.iter().any(|log| log.end_offset > 0)),
                ..ObservedTopic::default()
            };
            self.topics.insert(topic.name.clone(), observed);
        }
        Ok(())
    }

    async fn read_source_topics(
        &mut self,
        source: &Client,
        target: &Client,
        scope: &Scope,
    ) -> Result<(), Error> {
        let metadata = cluster::metadata(source).await.map_err(Error::Source)?;
        let names: Vec<String> = metadata
            .topics
            .values()
            .filter(|topic| scope.topics.matches_topic(topic))
            .map(|topic| topic.name.clone())
            .collect();
        let promotions = Vec::from_iter(names.iter().map(String::as_str));
        let promotions = target.promoted_sources(&promotions).await;
        let promotions = promotions.map_err(Error::Target)?;

        for (name, settings) in settings::read(source, names).await.map_err(Error::Source)? {
            let settings = settings.map_err(Error::Source)?;
            let side = TopicSide::new(&metadata.topics[&name], settings);
            let promoted_from = promotions.get(&name).copied();
            let topic = self.topics.entry(name).or_default();
            topic.source = Some(side);
            topic.promoted_from = promoted_from;
        }

        // The target's own topics are of no interest unless the source has one of the same name.
        self.topics
            .retain(|_, topic| topic.source.is_some() || !topic.mirrors.is_empty());
        Ok(())
    }

    async fn read_source_logs(&mut self, source: &Client) -> Result<(), Error> {
        let mut partitions = Vec::new();
        for topic in self.topics.values() {
            let count = topic.source.as_ref().map_or(0, |side| side.partitions);
            let shared = topic.mirrors.keys().take(count);
            partitions.extend(shared.cloned());
        }

        // The last stable offset is read last. Otherwise any new record would look like an open
        // transaction.
        let all = |spec| Vec::from_iter(partitions.iter().map(|tp| (tp.clone(), spec)));
        let starts = list_offsets(source, all(OffsetSpec::Earliest), ReadUncommitted).await?;
        let ends = list_offsets(source, all(OffsetSpec::Latest), ReadUncommitted).await?;
        let stable = list_offsets(source, all(OffsetSpec::Latest), ReadCommitted).await?;

        let by_time = partitions.iter().filter_map(|tp| {
            let topic = &self.topics[&*tp.topic];
            let mirror = topic.mirrors[tp].as_ref().ok()?;
            let retention_ms = settings::retention_ms(&topic.source.as_ref()?.settings)?;
            let oldest = OffsetSpec::Timestamp(now_ms().saturating_sub(retention_ms).max(0));
            (mirror.log_start_offset > starts[tp]).then(|| (tp.clone(), oldest))
        });
        let unexpired = list_offsets(source, by_time.collect(), ReadUncommitted).await?;

        for tp in partitions {
            let log = SourceLog {
                start: starts[&tp],
                last_stable: stable[&tp],
                end: ends[&tp],
                first_unexpired: match unexpired.get(&tp) {
                    Some(&offset) if offset >= 0 => offset,
                    Some(_) => ends[&tp],
                    None => starts[&tp],
                },
                ..SourceLog::default()
            };
            if let Some(topic) = self.topics.get_mut(&*tp.topic) {
                topic.source_logs.insert(tp.partition, log);
            }
        }
        Ok(())
    }

    /// Finds the partitions of the source that get their newest records from the target.
    async fn read_return_paths(
        &mut self,
        source: &Client,
        target: &Client,
        scope: &Scope,
    ) -> Result<(), Error> {
        let mut reversed = BTreeMap::new();
        if source.is_millrace().await.map_err(Error::Source)? {
            let mirrors = selected_mirrors(source, &scope.topics).await;
            reversed.extend(mirrors.map_err(Error::on_source)?.into_values().flatten());
        }

        let mut checks = Vec::new();
        for topic in self.topics.values_mut() {
            let target_id = topic.target.as_ref().map(|side| side.id);
            for (log, (tp, result)) in topic.source_logs.values_mut().zip(&topic.mirrors) {
                log.is_reversed = matches!(reversed.get(tp), Some(Ok(mirror))
                    if mirror.mode == MirrorMode::Following
                        && Some(mirror.source_topic_id) == target_id);

                let Some(mirror) = result.as_ref().ok().filter(|mirror| is_writable(mirror)) else {
                    continue;
                };
                let promoted_at = mirror.promoted_at.unwrap_or(0);
                if !log.is_reversed && log.end > promoted_at {
                    let check = async move {
                        let foreign = back::first_foreign_offset(
                            source,
                            target,
                            tp,
                            promoted_at,
                            Depth::Tail,
                        );
                        log.is_copied_back = foreign.await?.is_none();
                        Ok::<(), Error>(())
                    };
                    checks.push(check.boxed());
                }
            }
        }
        let checks = stream::iter(checks).buffer_unordered(MAX_CONCURRENT_PARTITIONS);
        checks.try_collect().await
    }

    async fn read_groups(
        &mut self,
        source: Option<&Client>,
        target: &Client,
        scope: &Scope,
    ) -> Result<(), Error> {
        let selects = |name: &str| scope.groups.matches(name);
        let on_target = groups::list(target, selects).await.map_err(Error::Target)?;
        let Some(source) = source else {
            self.groups = read_each_group(None, target, &on_target, &on_target).await?;
            return Ok(());
        };

        let mut listed = groups::list(source, selects).await.map_err(Error::Source)?;
        listed.extend(unlisted_groups(source, &listed, &on_target).await?);
        let mut observed = read_each_group(Some(source), target, &listed, &on_target).await?;

        // The settings are read only for the groups that matter, which the user must have rights to.
        observed.retain(|_, group| {
            let mut partitions = group.on_source.partitions().peekable();
            partitions.peek().is_none() || partitions.any(|tp| self.topics.contains_key(&*tp.topic))
        });
        listed.retain(|name, _| observed.contains_key(name));
        let names = Vec::from_iter(listed.keys().cloned());
        let moved = settings::read_moved(target, names).await;
        let moved = moved.map_err(Error::Target)?;
        let mut all_settings = groups::settings::compare(source, target, &listed).await?;
        for (name, group) in &mut observed {
            group.is_moved = moved[name].clone().map_err(Error::Target)?;
            group.settings = all_settings.remove(name);
        }

        self.groups = observed;
        Ok(())
    }
}

/// Returns the copied groups that the source has although its list lacks them, which happens while
/// their coordinator is offline. A group gets its protocol type from its first member, so a copy
/// has none.
async fn unlisted_groups(
    source: &Client,
    on_source: &Groups,
    on_target: &Groups,
) -> Result<Groups, Error> {
    let mut unlisted = Groups::new();
    for (name, group) in on_target {
        if on_source.contains_key(name) || !group.protocol_type.is_empty() {
            continue;
        }
        match groups::read(source, group).await {
            Ok(positions) if positions.offsets.is_empty() => {}
            Ok(_) => drop(unlisted.insert(name.clone(), group.clone())),
            Err(error) if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => {}
            Err(error) => return Err(Error::Source(error)),
        }
    }
    Ok(unlisted)
}

async fn read_each_group(
    source: Option<&Client>,
    target: &Client,
    listed: &Groups,
    on_target: &Groups,
) -> Result<BTreeMap<String, ObservedGroup>, Error> {
    let mut reads = Vec::new();
    for (name, group) in listed {
        let read = async move {
            let positions = groups::read(target, group).await.map_err(Error::Target)?;
            let observed = ObservedGroup {
                listed: group.clone(),
                on_source: match source {
                    Some(source) => read_with_assignments(source, group).await?,
                    None => Positions::default(),
                },
                on_target: positions,
                has_target_members: on_target.get(name).is_some_and(groups::has_members),
                is_moved: false,
                settings: None,
            };
            Ok((name.clone(), observed))
        };
        reads.push(read.boxed());
    }
    let reads = stream::iter(reads).buffer_unordered(MAX_CONCURRENT_GROUPS);
    reads.try_collect().await
}

/// Includes the partitions of consumers that have not made their first commit yet.
pub(crate) async fn read_with_assignments(
    source: &Client,
    group: &ListedGroup,
) -> Result<Positions, Error> {
    let mut positions = groups::read(source, group).await.map_err(Error::Source)?;
    if groups::has_members(group) && group.protocol_type == "consumer" {
        let described = source.describe_group(&group.name).await;
        for member in described.map_err(Error::Source)?.members {
            let assigned = member.assignment.into_iter();
            let uncommitted = assigned.filter(|tp| !positions.offsets.contains_key(tp));
            positions.unstarted.extend(uncommitted);
        }
    }

    // A stopped share group's lag is compared with the log end from just after it was read, so that
    // newly produced records cannot hide finished ones. If the lookup fails for a partition, the
    // comparison uses the log end that it read earlier.
    let queues = Vec::from_iter(positions.lags.keys().cloned());
    if !queues.is_empty() && !groups::has_members(group) {
        let ends = cluster::source_offsets(source, &queues, OffsetSpec::Latest, ReadUncommitted);
        for (tp, end) in ends.await? {
            positions.ends.extend(end.ok().map(|end| (tp, end)));
        }
    }
    Ok(positions)
}

async fn list_offsets(
    source: &Client,
    queries: Vec<(TopicPartition, OffsetSpec)>,
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let offsets = cluster::list_offsets(source, queries, isolation).await;
    offsets.map_err(Error::Source)
}
