//! Copies the offsets and settings of the groups that have not moved. These rules apply:
//!
//! - An offset is never copied above the mirror's end, where a consumer would reset its position.
//! - An offset moves backward only if this process knows it to be a copy. Otherwise it may be a
//!   consumer's progress on the target, so the conflict is reported.
//! - The leader epoch is dropped. A Java consumer reads nothing if it is above the target's.

use super::settings::GroupSettings;
use super::{MAX_CONCURRENT_GROUPS, Offsets, has_members, is_share_group};
use crate::{Error, Selection, Shard, cluster, settings};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use millrace_client::admin::{
    AlterConfig, ConfigResource, DescribedMirror, ListedGroup, OffsetSpec,
};
use millrace_client::consumer::Isolation;
use millrace_client::{Client, Error as ClientError, TopicPartition};
use millrace_wire::mirror::MirrorMode;
use std::collections::{BTreeMap, BTreeSet};

/// The offsets of each group on the target that this process knows to be copies.
pub(crate) type CopiedOffsets = BTreeMap<String, KnownCopies>;
type KnownCopies = BTreeMap<TopicPartition, i64>;

/// The inputs of one pass over the source's groups.
pub(crate) struct GroupCopier<'a> {
    pub source: &'a Client,
    pub target: &'a Client,
    /// The client of the target that writes the offsets.
    pub committer: &'a Client,
    pub topics: &'a BTreeSet<String>,
    pub groups: &'a Selection,
    pub shard: Shard,
    pub pass: Pass,
    /// The promoted partitions whose new records are copied back to the source.
    pub copied_back: &'a BTreeSet<TopicPartition>,
}

/// The occasion of a pass. The last one before a switch waits for transactional commits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pass {
    Periodic,
    BeforePromotion,
    /// Also advances the offsets in promoted partitions, for a group that moves after its topic.
    /// Any other group may already run there, and may have been rewound on purpose.
    BeforeMove,
}

/// The partitions that offsets are copied to, as they were at the start of a pass.
struct Logs {
    mirrors: BTreeMap<TopicPartition, Result<DescribedMirror, ClientError>>,
    source_starts: BTreeMap<TopicPartition, Result<i64, Error>>,
}

/// One of the source's groups, and what is known about it at the start of a pass.
struct GroupPair<'a> {
    on_source: &'a ListedGroup,
    on_target: Option<&'a ListedGroup>,
    is_moved: bool,
    settings: Option<&'a Result<GroupSettings, Error>>,
}

impl GroupCopier<'_> {
    /// Makes one pass, and returns the error of each group that was not copied completely.
    pub async fn copy(&self, copied: &mut CopiedOffsets) -> Result<BTreeMap<String, Error>, Error> {
        let selects = |name: &str| self.groups.matches(name) && self.shard.has_group(name);
        let on_source = super::list(self.source, selects).await;
        let on_source = on_source.map_err(Error::Source)?;
        let on_target = super::list(self.target, selects).await;
        let on_target = on_target.map_err(Error::Target)?;

        let names = Vec::from_iter(on_source.keys().cloned());
        let moved = settings::read_moved(self.target, names).await;
        let moved = moved.map_err(Error::Target)?;
        let settings = super::settings::compare(self.source, self.target, &on_source).await?;
        let logs = &self.read_logs().await?;

        copied.retain(|name, _| on_source.contains_key(name));
        for name in on_source.keys() {
            copied.entry(name.clone()).or_default();
        }
        let mut copies = Vec::new();
        for (name, known_copies) in copied {
            let is_moved = moved[name].clone();
            let (on_source, on_target) = (&on_source[name], on_target.get(name));
            let settings = settings.get(name);
            let copy = async move {
                let pair = GroupPair {
                    on_source,
                    on_target,
                    is_moved: is_moved.map_err(Error::Target)?,
                    settings,
                };
                self.copy_group(&pair, logs, known_copies).await
            };
            copies.push(copy.boxed());
        }

        let results: Vec<_> = stream::iter(copies)
            .buffered(MAX_CONCURRENT_GROUPS)
            .collect()
            .await;
        let failures = on_source
            .keys()
            .zip(results)
            .filter_map(|(name, result)| Some((name.clone(), result.err()?)))
            .collect();
        Ok(failures)
    }

    async fn read_logs(&self) -> Result<Logs, Error> {
        let metadata = cluster::metadata(self.target).await;
        let metadata = metadata.map_err(Error::Target)?;
        let topics = self.topics.iter();
        let topics = Vec::from_iter(topics.filter_map(|name| metadata.topics.get(name)));
        let described = cluster::describe(self.target, &topics).await;
        let mirrors = BTreeMap::from_iter(described.into_values().flatten());

        cluster::metadata(self.source)
            .await
            .map_err(Error::Source)?;
        let partitions = Vec::from_iter(mirrors.keys().cloned());
        let source_starts = cluster::source_offsets(
            self.source,
            &partitions,
            OffsetSpec::Earliest,
            Isolation::ReadUncommitted,
        );
        Ok(Logs {
            mirrors,
            source_starts: source_starts.await?,
        })
    }

    async fn copy_group(
        &self,
        pair: &GroupPair<'_>,
        logs: &Logs,
        known_copies: &mut KnownCopies,
    ) -> Result<(), Error> {
        // The target is read first. Otherwise a newer copy by another process would make the
        // source's offset look like a rewind.
        let group = pair.on_source;
        let current = super::read(self.target, group).await;
        let current = current.map_err(Error::Target)?.offsets;
        let positions = super::read(self.source, group).await;
        let mut positions = positions.map_err(Error::Source)?;
        if !positions
            .partitions()
            .any(|tp| self.topics.contains(&*tp.topic))
        {
            return Ok(());
        }

        positions
            .offsets
            .retain(|tp, _| logs.mirrors.contains_key(tp));
        let mut wanted = positions.offsets;
        if self.pass != Pass::Periodic && !is_share_group(group) && !wanted.is_empty() {
            let partitions = Vec::from_iter(wanted.keys().cloned());
            let stable = self
                .source
                .list_stable_group_offsets(&group.name, Some(&partitions));
            wanted = stable.await.map_err(Error::Source)?;
        }

        let (changes, outcome) = self.plan(pair, logs, wanted, &current, known_copies);
        if pair.is_moved {
            known_copies.clear();
            return if changes.is_empty() {
                Ok(())
            } else {
                Err(Error::Refused(format!(
                    "group {} has moved to the target, but has newer offsets on the source",
                    group.name
                )))
            };
        }

        let settings_outcome = self.copy_settings(pair).await;
        self.copy_offsets(pair, changes, &current, known_copies)
            .await?;
        outcome.and(settings_outcome)
    }

    /// Returns the offsets to write, and the problem of a partition that was left out.
    fn plan(
        &self,
        pair: &GroupPair<'_>,
        logs: &Logs,
        wanted: Offsets,
        current: &Offsets,
        known_copies: &mut KnownCopies,
    ) -> (Offsets, Result<(), Error>) {
        let mut changes = Offsets::new();
        let mut outcome = Ok(());
        for (tp, mut wanted) in wanted {
            let mirror = match &logs.mirrors[&tp] {
                Ok(mirror) if self.copied_end(&tp, mirror).is_some() => mirror,
                Ok(_) => continue,
                Err(error) => {
                    outcome = Err(Error::Target(error.clone()));
                    continue;
                }
            };

            // While the source's log start is unknown, the offset is assumed to be valid there.
            let source_start = logs
                .source_starts
                .get(&tp)
                .and_then(|start| start.as_ref().ok());
            let source_start = source_start.copied().unwrap_or(0);
            wanted.offset = super::target_offset(wanted.offset, source_start, mirror);
            wanted.leader_epoch = None;

            let is_change = match current.get(&tp) {
                None => true,
                Some(current) if pair.is_moved || mirror.promoted_at.is_some() => {
                    wanted.offset > current.offset
                }
                Some(current) if current.offset == wanted.offset => {
                    known_copies.insert(tp.clone(), current.offset);
                    current.metadata != wanted.metadata && !pair.on_target.is_some_and(has_members)
                }
                Some(current) => {
                    let is_conflict = super::skips_records(current.offset, wanted.offset, mirror)
                        && known_copies.get(&tp) != Some(&current.offset);
                    if is_conflict {
                        outcome = Err(ahead_on_target(pair.on_source, &tp));
                    }
                    !is_conflict
                }
            };
            if is_change {
                changes.insert(tp, wanted);
            }
        }
        (changes, outcome)
    }

    /// Returns the end of the source's records in a partition to which offsets may be copied.
    fn copied_end(&self, tp: &TopicPartition, mirror: &DescribedMirror) -> Option<i64> {
        match mirror.mode {
            MirrorMode::Following | MirrorMode::Stopped => Some(mirror.end_offset),
            MirrorMode::Promoted if self.pass == Pass::BeforeMove => {
                Some(super::shared_end(mirror, self.copied_back.contains(tp)))
            }
            _ => None,
        }
    }

    async fn copy_offsets(
        &self,
        pair: &GroupPair<'_>,
        mut wanted: Offsets,
        current: &Offsets,
        known_copies: &mut KnownCopies,
    ) -> Result<(), Error> {
        // The mirrors are described again, so that a commit is unlikely to follow a promotion.
        let partitions = Vec::from_iter(wanted.keys().cloned());
        let mut changes = Offsets::new();
        let mut outcome = Ok(());
        for (tp, result) in self.target.describe_mirrors_once(partitions).await {
            match (result, wanted.remove(&tp)) {
                (Ok(mirror), Some(mut change)) => {
                    let Some(end) = self.copied_end(&tp, &mirror) else {
                        continue;
                    };
                    change.offset = change.offset.min(end);
                    let stored = current.get(&tp);
                    let is_beyond_copy = stored.is_some_and(|stored| stored.offset > end);
                    if stored != Some(&change) && !is_beyond_copy {
                        changes.insert(tp, change);
                    }
                }
                (Ok(_), None) => {}
                (Err(error), _) => outcome = Err(Error::Target(error)),
            }
        }
        if changes.is_empty() {
            return outcome;
        }

        let group = pair.on_source;
        if pair.on_target.is_some_and(has_members) {
            return Err(Error::Refused(format!(
                "group {} has members on the target, but has not moved, and has other offsets on \
                 the source",
                group.name
            )));
        }
        self.write(group, &changes).await.map_err(Error::Target)?;
        known_copies.extend(changes.into_iter().map(|(tp, change)| (tp, change.offset)));
        outcome
    }

    /// Sets each value separately, so that one which the target rejects does not hold back the rest.
    async fn copy_settings(&self, pair: &GroupPair<'_>) -> Result<(), Error> {
        let Some(settings) = pair.settings.cloned().transpose()? else {
            return Ok(());
        };
        let resource = ConfigResource::group(&pair.on_source.name);
        let mut outcome = Ok(());
        for (name, value) in settings.differing {
            let change = [AlterConfig::Set(name, value)];
            let altered = self.target.alter_configs(&resource, &change, false).await;
            outcome = outcome.and(altered.map_err(Error::Target));
        }
        outcome
    }

    async fn write(&self, group: &ListedGroup, offsets: &Offsets) -> Result<(), ClientError> {
        if is_share_group(group) {
            let starts =
                BTreeMap::from_iter(offsets.iter().map(|(tp, start)| (tp.clone(), start.offset)));
            return self
                .committer
                .alter_share_offsets(&group.name, &starts)
                .await;
        }
        let results = self
            .committer
            .alter_group_offsets(&group.name, offsets)
            .await?;
        results.into_values().collect()
    }
}

fn ahead_on_target(group: &ListedGroup, partition: &TopicPartition) -> Error {
    Error::Refused(format!(
        "group {} is further in {partition} on the target than on the source; if it runs on the \
         target, record that with `millracectl mirror move-group`, and otherwise delete it there",
        group.name
    ))
}
