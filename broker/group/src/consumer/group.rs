//! The state of a consumer group and its basic queries.

use super::member::{CurrentAssignment, Member};
use super::pattern::ResolvedPattern;
use super::{JOIN_EPOCH, Partitions};
use crate::catalog::TopicCatalog;
use crate::settings::CoordinatorSettings;
use crate::timers::Timer;
use crate::{GroupRejection, Name, StepContext};
use millrace_wire::ErrorCode;
use siphasher::sip::SipHasher13;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hasher;
use uuid::Uuid;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    Empty,
    /// The target assignment for the group epoch has not been computed yet.
    Assigning,
    /// Some members have not yet converged to the target assignment.
    Reconciling,
    Stable,
}

impl GroupState {
    /// Returns the state's name as Kafka's tools print it.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::Stable => "Stable",
        }
    }
}

#[derive(Debug)]
pub struct ConsumerGroup {
    pub id: Name,
    /// The principal that created the group. Empty if it is unknown.
    pub(crate) owner: Name,
    /// True once a commit has named the group, which decides the pool that it is charged to.
    pub(crate) has_had_commit: bool,
    /// The group epoch, bumped by every change that requires a new target assignment.
    pub(super) epoch: i32,
    /// A hash of the subscribed topics' metadata at the start of the group epoch.
    pub(super) metadata_hash: i64,
    /// The catalog version that `metadata_hash` was computed from.
    pub(super) catalog_version: u64,
    pub(super) members: BTreeMap<Name, Member>,
    /// Maps the instance ID of each static member to its member ID.
    pub(super) instances: HashMap<Name, Name>,
    pub(super) target: TargetAssignment,
    /// The current owner of each partition. A member owns a partition until it confirms revocation.
    pub(super) owners: HashMap<(Uuid, i32), Name>,
    /// The topics that each subscribed regular expression resolves to.
    pub(super) patterns: BTreeMap<Name, ResolvedPattern>,
}

/// The assignment that all members converge to.
#[derive(Debug, Default)]
pub(super) struct TargetAssignment {
    /// The assignment epoch: the group epoch that this assignment was computed for.
    pub epoch: i32,
    pub computed_at_ms: i64,
    pub members: BTreeMap<Name, Partitions>,
}

/// The epoch of a group that has never had a member. The first member bumps it.
const FIRST_EPOCH: i32 = 1;

pub(super) static NO_PARTITIONS: Partitions = Partitions::new();

impl ConsumerGroup {
    pub fn new(id: Name, owner: Name) -> ConsumerGroup {
        ConsumerGroup {
            id,
            owner,
            has_had_commit: false,
            epoch: FIRST_EPOCH,
            metadata_hash: 0,
            catalog_version: 0,
            members: BTreeMap::new(),
            instances: HashMap::new(),
            target: TargetAssignment::default(),
            owners: HashMap::new(),
            patterns: BTreeMap::new(),
        }
    }

    pub fn state(&self) -> GroupState {
        let target = self.target.epoch;
        let is_reconciled = |member: &Member| member.current.is_reconciled_to(target);
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch > target {
            GroupState::Assigning
        } else if self.members.values().all(is_reconciled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Returns true if the group has never had a member.
    pub fn is_unused(&self) -> bool {
        self.epoch == FIRST_EPOCH && self.members.is_empty()
    }

    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    pub(super) fn member(&self, id: &str) -> Result<&Member, GroupRejection> {
        self.members.get(id).ok_or_else(|| {
            let message = format!("Member ID {id} is unknown in group {}.", self.id);
            GroupRejection::new(ErrorCode::UnknownMemberId, message)
        })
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
        for matches in self.patterns.values() {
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
        let matches = pattern.and_then(|pattern| self.patterns.get(pattern));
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

    /// Hashes the metadata that affects the assignment: the ID, name, partitions and racks of every
    /// subscribed topic.
    pub(super) fn compute_metadata_hash(&self, catalog: &TopicCatalog) -> i64 {
        // The hash must be stable across processes, because it is compared with the value in the
        // log.
        let mut hash = SipHasher13::new();
        for name in self.subscribed_topics() {
            let Some(topic) = catalog.topic_by_name(&name) else {
                continue;
            };
            hash.write(topic.id.as_bytes());
            hash.write(name.as_bytes());
            for racks in &topic.racks {
                hash.write_u8(0xff);
                for rack in racks {
                    hash.write(rack.as_bytes());
                    hash.write_u8(0xfe);
                }
            }
        }
        hash.finish().cast_signed()
    }

    /// Replaces a member's current assignment and updates the partition owners.
    pub(super) fn set_current_assignment(&mut self, id: &Name, current: CurrentAssignment) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        for partition in member.current.owned_partitions() {
            if self.owners.get(&partition) == Some(id) {
                self.owners.remove(&partition);
            }
        }
        for partition in current.owned_partitions() {
            self.owners.insert(partition, id.clone());
        }
        member.current = current;
    }

    /// Removes a member from memory and releases its partitions.
    pub(super) fn remove_member(&mut self, id: &Name) -> Option<Member> {
        self.set_current_assignment(id, CurrentAssignment::default());
        let member = self.members.remove(id)?;
        if let Some(instance) = &member.metadata.instance_id
            && self.instances.get(instance) == Some(id)
        {
            self.instances.remove(instance);
        }
        self.target.members.remove(id);
        Some(member)
    }

    /// Checks the member epoch of a heartbeat, and returns `FENCED_MEMBER_EPOCH` if it is not
    /// acceptable.
    pub(super) fn check_epoch(
        member: &Member,
        epoch: i32,
        owned: Option<&Partitions>,
    ) -> Result<(), GroupRejection> {
        let current_epoch = member.current.epoch;
        let fenced = |comparison: &str| {
            Err(GroupRejection::new(
                ErrorCode::FencedMemberEpoch,
                format!(
                    "Member epoch {epoch} is {comparison} than the current member epoch \
                     {current_epoch}. Release all partitions and rejoin with epoch 0."
                ),
            ))
        };
        match epoch {
            // A joining member owns no partitions.
            JOIN_EPOCH => Ok(()),
            _ if epoch > current_epoch => fenced("greater"),
            _ if epoch < current_epoch && !member.current.accepts_previous_epoch(epoch, owned) => {
                fenced("smaller")
            }
            _ => Ok(()),
        }
    }

    /// Cancels all timers of a member.
    pub(super) fn cancel_timers(&self, ctx: &mut StepContext<'_>, member: &Name) {
        for timer in [
            self.session_timer(member),
            self.revocation_timer(member),
            self.rejoin_timer(member),
            self.sync_timer(member),
        ] {
            ctx.timers.cancel(&timer);
        }
    }

    pub(super) fn session_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Session { group, member }
    }

    pub(super) fn revocation_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Revocation { group, member }
    }
}
