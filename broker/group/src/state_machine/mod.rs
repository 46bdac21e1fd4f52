//! The state machine for all groups in one `__consumer_offsets` partition. It takes a request and
//! the current time, and produces records to append and responses to send.
//!
//! It never blocks, reads a clock or uses randomness, so the same calls always have the same
//! effects.

mod admin;
mod commit;
mod consumer;
mod deleted_topics;
mod expiry;
mod group_table;
mod memory;
mod release;
mod replay;
mod share;
mod streams;
mod transaction;
mod undo;

pub use admin::{ClassicGroupDescription, ClassicMemberDescription, GroupListing};
pub use commit::{CommitParams, CommitPartition};
pub use release::OwnedCounts;
pub use undo::OffsetChange;

use super::catalog::TopicCatalog;
use super::classic::{
    self, ClassicGroup, JoinParams, LeaveResult, LeavingMember, MemberIdentity, SyncParams,
};
use super::consumer::{ConsumerGroup, GroupState};
use super::effects::{Effects, JoinResult, SyncResult};
use super::offsets::OffsetStore;
use super::pending::PendingOffsets;
use super::rebalances::RebalanceHistory;
use super::saves::SaveStore;
use super::settings::CoordinatorSettings;
use super::share::ShareGroup;
use super::streams::StreamsGroup;
use super::timers::{Timer, Timers};
use super::{GroupRejection, Name, Now, StepContext};
use group_table::GroupTable;
use millrace_wire::ErrorCode;
use millrace_wire::activity::RebalanceCause;
use millrace_wire::group_records::GroupRecord;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug)]
pub struct GroupStateMachine {
    settings: Arc<CoordinatorSettings>,
    catalog: Arc<TopicCatalog>,
    groups: GroupTable,
    offsets: OffsetStore,
    pending: PendingOffsets,
    saves: SaveStore,
    /// The catalog's `names_version` as of which all offsets are under their topics' names.
    followed_version: Option<u64>,
    timers: Timers,
}

/// A group of any type.
#[derive(Debug)]
pub enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Share(ShareGroup),
    Streams(StreamsGroup),
}

impl Group {
    pub fn as_share(&self) -> Option<&ShareGroup> {
        match self {
            Group::Share(group) => Some(group),
            Group::Classic(_) | Group::Consumer(_) | Group::Streams(_) => None,
        }
    }

    /// Returns the state's name as Kafka's tools print it.
    pub fn state(&self) -> &'static str {
        match self {
            Group::Classic(group) => group.state().name(),
            Group::Consumer(group) => group.state().name(),
            Group::Share(group) => group.state(),
            Group::Streams(group) => group.state_name(),
        }
    }

    pub fn member_count(&self) -> usize {
        match self {
            Group::Classic(group) => group.members().len(),
            Group::Consumer(group) => group.members().len(),
            Group::Streams(group) => group.members().len(),
            Group::Share(group) => group.members.len(),
        }
    }

    fn note_commit(&mut self) {
        match self {
            Group::Classic(group) => group.has_had_commit = true,
            Group::Consumer(group) => group.has_had_commit = true,
            Group::Streams(group) => group.has_had_commit = true,
            Group::Share(_) => {}
        }
    }

    fn owner(&self) -> &Name {
        match self {
            Group::Classic(group) => &group.owner,
            Group::Consumer(group) => &group.owner,
            Group::Streams(group) => &group.owner,
            Group::Share(group) => &group.owner,
        }
    }

    /// Returns true if the group has neither members nor pending members.
    fn is_empty(&self) -> bool {
        match self {
            Group::Classic(group) => {
                group.state() == classic::ClassicGroupState::Empty && group.has_no_pending_members()
            }
            Group::Consumer(group) => group.state() == GroupState::Empty,
            Group::Streams(group) => group.state() == GroupState::Empty,
            Group::Share(group) => group.members.is_empty(),
        }
    }

    /// Returns true if the members are consumers, whose subscriptions the coordinator can read.
    fn uses_consumer_protocol(&self) -> bool {
        match self {
            Group::Classic(group) => group.uses_consumer_protocol(),
            Group::Consumer(_) | Group::Streams(_) => true,
            Group::Share(_) => false,
        }
    }

    /// Returns the subscribed topics, or `None` if they cannot be determined.
    fn subscribed_topics(&self) -> Option<BTreeSet<Name>> {
        match self {
            Group::Classic(group) => group.subscribed_topics(),
            Group::Consumer(group) => Some(group.subscribed_topics()),
            Group::Streams(group) => Some(group.subscribed_topics()),
            Group::Share(_) => None,
        }
    }

    /// Returns the tombstones that delete the group from the log.
    fn tombstones(&self, id: &Name) -> Vec<GroupRecord> {
        match self {
            Group::Classic(_) => vec![classic::tombstone(id)],
            Group::Consumer(group) => group.tombstones(),
            Group::Streams(group) => group.tombstones(),
            Group::Share(group) => group.tombstones(),
        }
    }
}

impl GroupStateMachine {
    pub fn new(
        settings: impl Into<Arc<CoordinatorSettings>>,
        catalog: Arc<TopicCatalog>,
    ) -> GroupStateMachine {
        let mut offsets = OffsetStore::default();
        offsets.set_losses(&catalog.losses);
        GroupStateMachine {
            settings: settings.into(),
            catalog,
            groups: GroupTable::default(),
            offsets,
            pending: PendingOffsets::default(),
            saves: SaveStore::default(),
            followed_version: None,
            timers: Timers::default(),
        }
    }

    /// Installs a newer topic catalog. Each group reacts to it on its next heartbeat.
    pub fn set_catalog(&mut self, catalog: &Arc<TopicCatalog>) {
        if catalog.version > self.catalog.version {
            self.catalog = catalog.clone();
            self.offsets.set_losses(&catalog.losses);
        }
    }

    pub fn settings(&self) -> &CoordinatorSettings {
        &self.settings
    }

    /// Replaces the settings. Timers that are already running keep their deadlines.
    pub fn set_settings(&mut self, settings: &Arc<CoordinatorSettings>) {
        if !Arc::ptr_eq(&self.settings, settings) {
            self.settings = settings.clone();
        }
    }

    pub fn join(&mut self, now: Now, effects: &mut Effects, group: &str, join: JoinParams) {
        if !(self.settings.min_session_timeout_ms..=self.settings.max_session_timeout_ms)
            .contains(&join.session_timeout_ms)
        {
            let response = JoinResult::failed(ErrorCode::InvalidSessionTimeout, join.member_id);
            return effects.respond_to_join(join.ticket, response);
        }

        let owner = self.creator_or(group, &join.client.owner);
        if let Some((id, existing)) = self.groups.get_key_value(group)
            && matches!(existing, Group::Consumer(_) | Group::Streams(_))
            && existing.is_empty()
        {
            if !join.member_id.is_empty() {
                let response = JoinResult::failed(ErrorCode::UnknownMemberId, join.member_id);
                return effects.respond_to_join(join.ticket, response);
            }
            // A new member replaces the empty group with a classic one.
            effects.records.extend(existing.tombstones(id));
            self.groups.remove(group);
            self.keep_group_of_offsets(effects, group, &owner);
        }

        if !self.groups.contains_key(group) {
            if !join.member_id.is_empty() {
                let response = JoinResult::failed(ErrorCode::UnknownMemberId, join.member_id);
                return effects.respond_to_join(join.ticket, response);
            }
            let id = Name::from(group);
            let group = ClassicGroup::new(id.clone(), owner, now.wall_ms);
            self.groups.insert(id, Group::Classic(group));
        }

        match self.group_with_context(now, effects, group) {
            Some((Group::Classic(group), mut ctx)) => group.join(&mut ctx, join),
            Some((Group::Consumer(group), mut ctx)) => {
                let id = group.id.clone();
                group.join(&mut ctx, join);
                self.maybe_downgrade(now, effects, &id);
            }
            Some((Group::Share(_) | Group::Streams(_), _)) => {
                let error = ErrorCode::InconsistentGroupProtocol;
                effects.respond_to_join(join.ticket, JoinResult::failed(error, join.member_id));
            }
            None => {
                let response = JoinResult::failed(ErrorCode::UnknownMemberId, join.member_id);
                effects.respond_to_join(join.ticket, response);
            }
        }
    }

    pub fn sync(&mut self, now: Now, effects: &mut Effects, group: &str, sync: SyncParams) {
        match self.group_with_context(now, effects, group) {
            Some((Group::Classic(group), mut ctx)) => group.sync(&mut ctx, sync),
            Some((Group::Consumer(group), mut ctx)) => group.sync(&mut ctx, &sync),
            Some((Group::Share(_) | Group::Streams(_), _)) | None => {
                effects.respond_to_sync(sync.ticket, SyncResult::failed(ErrorCode::UnknownMemberId))
            }
        }
    }

    pub fn heartbeat(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        identity: MemberIdentity<'_>,
    ) -> Result<(), ErrorCode> {
        match self.group_with_context(now, effects, group) {
            Some((Group::Classic(group), mut ctx)) => group.heartbeat(&mut ctx, identity),
            Some((Group::Consumer(group), mut ctx)) => group.classic_heartbeat(&mut ctx, identity),
            Some((Group::Share(_) | Group::Streams(_), _)) | None => {
                Err(ErrorCode::UnknownMemberId)
            }
        }
    }

    pub fn leave(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        leaving: Vec<LeavingMember>,
    ) -> Result<Vec<LeaveResult>, ErrorCode> {
        match self.group_with_context(now, effects, group) {
            Some((Group::Classic(group), mut ctx)) => Ok(group.leave(&mut ctx, leaving)),
            Some((Group::Consumer(group), mut ctx)) => {
                let id = group.id.clone();
                let results = group.classic_leave(&mut ctx, leaving);
                self.maybe_downgrade(now, effects, &id);
                Ok(results)
            }
            Some((Group::Share(_) | Group::Streams(_), _)) | None => {
                Err(ErrorCode::UnknownMemberId)
            }
        }
    }

    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    pub fn contains(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    pub fn group_ids(&self) -> impl Iterator<Item = &Name> {
        self.groups.keys()
    }

    pub fn rebalances(&self) -> &RebalanceHistory {
        &self.groups.rebalances
    }

    pub fn has_members(&self, group: &str) -> bool {
        self.groups
            .get(group)
            .is_some_and(|group| group.member_count() > 0)
    }

    pub fn offsets(&self) -> &OffsetStore {
        &self.offsets
    }

    /// Returns the time at which [`Self::tick`] must next be called.
    pub fn next_ms(&self) -> Option<u64> {
        self.timers.next_ms()
    }

    /// Fires all expired timers.
    pub fn tick(&mut self, now: Now, effects: &mut Effects) {
        while let Some(timer) = self.timers.pop(now.monotonic_ms) {
            let (Timer::Session { group, .. }
            | Timer::Revocation { group, .. }
            | Timer::Rejoining { group, .. }
            | Timer::Syncing { group, .. }
            | Timer::Pending { group, .. }
            | Timer::Join { group }
            | Timer::Sync { group }) = &timer;

            match self.group_with_context(now, effects, group) {
                None => {}
                Some((Group::Share(group), mut ctx)) => {
                    if let Timer::Session { member, .. } = &timer {
                        let members = std::slice::from_ref(member);
                        group.remove_members(&mut ctx, members, RebalanceCause::SessionTimeout);
                    }
                }
                Some((Group::Streams(group), mut ctx)) => match &timer {
                    Timer::Session { member, .. } => group.session_timed_out(&mut ctx, member),
                    Timer::Revocation { member, .. } => {
                        group.revocation_timed_out(&mut ctx, member)
                    }
                    _ => {}
                },
                Some((Group::Classic(group), mut ctx)) => match &timer {
                    Timer::Session { member, .. } => group.session_timed_out(&mut ctx, member),
                    Timer::Pending { member, .. } => group.pending_timed_out(&mut ctx, member),
                    Timer::Join { .. } => group.join_timed_out(&mut ctx),
                    Timer::Sync { .. } => group.sync_timed_out(&mut ctx),
                    Timer::Revocation { .. } | Timer::Rejoining { .. } | Timer::Syncing { .. } => {}
                },
                Some((Group::Consumer(group), mut ctx)) => {
                    match &timer {
                        Timer::Session { member, .. } => {
                            group.session_timed_out(&mut ctx, member);
                        }
                        Timer::Revocation { member, .. } => {
                            group.revocation_timed_out(&mut ctx, member);
                        }
                        Timer::Rejoining { member, .. } | Timer::Syncing { member, .. } => {
                            group.classic_timed_out(&mut ctx, member);
                        }
                        Timer::Pending { .. } | Timer::Join { .. } | Timer::Sync { .. } => {}
                    }
                    let id = group.id.clone();
                    self.maybe_downgrade(now, effects, &id);
                }
            }
        }
    }

    /// Downgrades a consumer group to a classic group if only classic members remain.
    fn maybe_downgrade(&mut self, now: Now, effects: &mut Effects, id: &Name) {
        let Some(Group::Consumer(group)) = self.groups.get(id) else {
            return;
        };
        if !group.can_downgrade(&self.settings, &self.catalog) {
            return;
        }
        if let Some((group, mut ctx)) = self.group_with_context(now, effects, id)
            && let Group::Consumer(consumer_group) = group
        {
            *group = Group::Classic(consumer_group.downgraded(&mut ctx));
        }
    }

    fn group_with_context<'a>(
        &'a mut self,
        now: Now,
        effects: &'a mut Effects,
        group: &str,
    ) -> Option<(&'a mut Group, StepContext<'a>)> {
        let (group, rebalances) = self.groups.get_mut_with_history(group)?;
        let ctx = StepContext {
            now,
            settings: &self.settings,
            catalog: &self.catalog,
            timers: &mut self.timers,
            effects,
            rebalances,
        };
        Some((group, ctx))
    }
}

fn not_found(group: &str) -> GroupRejection {
    let message = format!("Group {group} not found.");
    GroupRejection::new(ErrorCode::GroupIdNotFound, message)
}
