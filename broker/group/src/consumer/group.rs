//! The state of a consumer group and its basic queries.

use super::Partitions;
use super::pattern::ResolvedPattern;
use crate::catalog::TopicCatalog;
use crate::membership::{CurrentAssignment, Member, Protocol, ReconciledGroup};
use crate::settings::{CoordinatorSettings, GroupTiming};
use crate::{Name, StepContext};
use millrace_wire::group_records::GroupRecord;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

pub type ConsumerGroup = ReconciledGroup<ConsumerProtocol>;

/// The state that only a consumer group has.
#[derive(Debug, Default)]
pub struct ConsumerProtocol {
    /// The topics that each subscribed regular expression resolves to.
    pub(super) patterns: BTreeMap<Name, ResolvedPattern>,
}

/// When a member leaves a larger group, the next heartbeat scans the remaining subscriptions.
/// Scanning at once would take quadratic time if all sessions expire together.
const MAX_MEMBERS_TO_RESCAN: usize = 32;

impl Protocol for ConsumerProtocol {
    type Key = Uuid;

    const MAX_SIZE_SETTING: &'static str = "group.consumer.max.size";

    fn max_size(settings: &CoordinatorSettings) -> usize {
        settings.consumer.max_size
    }

    fn timing(settings: &CoordinatorSettings, group: &str) -> GroupTiming {
        settings.timing(group)
    }

    fn member_record(group: &str, member: &Member) -> GroupRecord {
        member.record(group)
    }

    fn target_record(group: &ConsumerGroup, id: &str, target: &Partitions) -> GroupRecord {
        group.target_record(id, target)
    }

    fn assignment_record(
        group: &ConsumerGroup,
        id: &str,
        current: &CurrentAssignment,
    ) -> GroupRecord {
        group.current_assignment_record(id, current)
    }

    fn member_tombstones(group: &ConsumerGroup, id: &str) -> [GroupRecord; 3] {
        [
            group.current_assignment_tombstone(id),
            group.target_tombstone(id),
            group.member_tombstone(id),
        ]
    }

    fn after_removal(group: &mut ConsumerGroup, ctx: &mut StepContext<'_>) {
        // If the group is about to be downgraded, keep the epoch: it becomes the generation, and
        // the remaining members must still match it.
        if group.can_downgrade(ctx.settings, ctx.catalog) {
            return;
        }
        if group.members.len() > MAX_MEMBERS_TO_RESCAN {
            group.catalog_version = u64::MAX;
            group.bump_epoch(ctx);
        } else {
            group.maybe_bump_epoch(ctx, true, None);
        }
    }
}

pub(super) static NO_PARTITIONS: Partitions = Partitions::new();

impl ConsumerGroup {
    pub(super) fn compute_metadata_hash(&self, catalog: &TopicCatalog) -> i64 {
        catalog.metadata_hash(self.subscribed_topics().iter().map(|name| &**name))
    }

    /// Returns a member's target assignment.
    pub(super) fn target_of(&self, member: &str) -> &Partitions {
        self.target.members.get(member).unwrap_or(&NO_PARTITIONS)
    }

    /// Returns the names of all subscribed topics, including topics that do not exist.
    pub fn subscribed_topics(&self) -> BTreeSet<Name> {
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            topics.extend(member.metadata.topics.iter().cloned());
        }
        for matches in self.protocol.patterns.values() {
            topics.extend(matches.topics.iter().cloned());
        }
        topics
    }

    /// Returns the IDs of the existing topics that a member subscribes to, by name or by pattern.
    pub(super) fn subscribed_topic_ids(
        &self,
        member: &Member,
        catalog: &TopicCatalog,
    ) -> BTreeSet<Uuid> {
        let pattern = member.metadata.pattern.as_ref();
        let matches = pattern.and_then(|pattern| self.protocol.patterns.get(pattern));
        let matched = matches.into_iter().flat_map(|matches| &matches.topics);
        member
            .metadata
            .topics
            .iter()
            .chain(matched)
            .filter_map(|name| Some(catalog.topic_by_name(name)?.id))
            .collect()
    }

    /// Returns the assignor that most members request, or the broker's default if none requests
    /// one.
    pub(super) fn assignor(&self, settings: &CoordinatorSettings) -> super::assignor::Assignor {
        let mut votes: BTreeMap<usize, usize> = BTreeMap::new();
        let enabled = &settings.consumer.assignors;
        for member in self.members.values() {
            let requested = member.metadata.assignor.as_deref();
            let index = requested.and_then(|requested| {
                enabled
                    .iter()
                    .position(|assignor| assignor.name() == requested)
            });
            if let Some(index) = index {
                *votes.entry(index).or_default() += 1;
            }
        }
        // Ties go to the assignor listed first in the broker's configuration.
        let winner = votes
            .iter()
            .max_by_key(|(index, votes)| (**votes, usize::MAX - **index));
        let index = winner.map_or(0, |(index, _)| *index);
        enabled
            .get(index)
            .copied()
            .unwrap_or(super::assignor::Assignor::Uniform)
    }
}
