//! ConsumerGroupHeartbeat: a member renews its session, reports its subscription and owned
//! partitions, and receives its assignment.

use super::admission::Admission;
use super::group::ConsumerGroup;
use super::member::{CurrentAssignment, Member, MemberMetadata, MemberState};
use super::pattern::PatternMatches;
use super::reconcile::Reconciler;
use super::{JOIN_EPOCH, Partitions};
use crate::classic::ClientInfo;
use crate::{GroupRejection, Name, StepContext};
use std::collections::BTreeSet;

/// The heartbeat interval for a member that is waiting for a target assignment or for other members
/// to revoke partitions. It is short because the coordinator cannot push updates.
const WAITING_HEARTBEAT_INTERVAL_MS: u32 = 500;

/// A ConsumerGroupHeartbeat request. A field that is `None` is unchanged since the last heartbeat.
#[derive(Clone, Debug)]
pub struct HeartbeatParams {
    pub member_id: Name,
    pub epoch: i32,
    pub client: ClientInfo,
    pub instance_id: Option<Name>,
    pub rack_id: Option<Name>,
    pub rebalance_timeout_ms: Option<i32>,
    pub topics: Option<BTreeSet<Name>>,
    /// An empty pattern clears the previous one.
    pub pattern: Option<Name>,
    /// The result of the query that the state machine returned for this request, if any.
    pub matches: Option<PatternMatches>,
    pub assignor: Option<Name>,
    pub owned: Option<Partitions>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatResult {
    pub member_id: Name,
    pub epoch: i32,
    pub heartbeat_interval_ms: u32,
    /// Set until the member confirms a change, and if it is joining or sent a full heartbeat.
    pub assignment: Option<Partitions>,
}

impl HeartbeatParams {
    /// Returns true if all fields are set, which a client does after missing a response.
    fn is_full(&self) -> bool {
        let has_subscription = self.topics.is_some() || self.pattern.is_some();
        self.rebalance_timeout_ms.is_some() && has_subscription && self.owned.is_some()
    }

    pub(super) fn initial_metadata(&self) -> MemberMetadata {
        MemberMetadata {
            instance_id: self.instance_id.clone(),
            rack_id: self.rack_id.clone(),
            client: self.client.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms.unwrap_or(-1),
            topics: self.topics.clone().unwrap_or_default(),
            pattern: self.pattern(),
            assignor: self.assignor.clone(),
            classic: None,
        }
    }

    fn pattern(&self) -> Option<Name> {
        self.pattern.clone().filter(|pattern| !pattern.is_empty())
    }

    /// Merges the request into the member's metadata. Returns `None` if nothing changed.
    pub(super) fn updated_metadata(&self, previous: &MemberMetadata) -> Option<MemberMetadata> {
        let differs =
            |sent: &Option<Name>, previous: &Option<Name>| sent.is_some() && sent != previous;
        let has_changed = self.client != previous.client
            || previous.classic.is_some()
            || differs(&self.instance_id, &previous.instance_id)
            || differs(&self.rack_id, &previous.rack_id)
            || differs(&self.assignor, &previous.assignor)
            || (self.pattern.is_some() && self.pattern() != previous.pattern)
            || self
                .topics
                .as_ref()
                .is_some_and(|topics| *topics != previous.topics)
            || self
                .rebalance_timeout_ms
                .is_some_and(|ms| ms != previous.rebalance_timeout_ms);
        has_changed.then(|| MemberMetadata {
            instance_id: self.instance_id.clone().or(previous.instance_id.clone()),
            rack_id: self.rack_id.clone().or(previous.rack_id.clone()),
            client: self.client.clone(),
            rebalance_timeout_ms: self
                .rebalance_timeout_ms
                .unwrap_or(previous.rebalance_timeout_ms),
            topics: self
                .topics
                .clone()
                .unwrap_or_else(|| previous.topics.clone()),
            pattern: match self.pattern {
                Some(_) => self.pattern(),
                None => previous.pattern.clone(),
            },
            assignor: self.assignor.clone().or(previous.assignor.clone()),
            classic: None,
        })
    }
}

impl ConsumerGroup {
    pub fn heartbeat(
        &mut self,
        ctx: &mut StepContext<'_>,
        request: &HeartbeatParams,
    ) -> Result<HeartbeatResult, GroupRejection> {
        let admission = self.admit(ctx, request)?;
        self.check_matched_topics(request)?;

        let id = &request.member_id;
        let subscription_changed = match admission {
            Admission::New => {
                self.add_member(ctx, id, request.initial_metadata());
                true
            }
            Admission::Existing => self.apply_heartbeat(ctx, id, request),
            Admission::Replaces(former) => {
                self.replace_static_member(ctx, &former, id);
                self.apply_heartbeat(ctx, id, request)
            }
        };

        let assignment_changed = self.reconcile_member(
            ctx,
            id,
            subscription_changed,
            request.owned.as_ref(),
            request.matches.as_ref(),
        );
        self.reset_session_timer(ctx, id);

        // librdkafka discards a response that takes longer than the heartbeat interval, and does
        // not follow it with a full heartbeat. So a change is repeated until it is confirmed.
        let is_joining = request.epoch == JOIN_EPOCH;
        if let Some(member) = self.members.get_mut(id) {
            member.has_unconfirmed_change |= assignment_changed && !is_joining;
            if let Some(owned) = &request.owned {
                member.has_unconfirmed_change &= *owned != member.current.assignment();
            }
        }

        let member = self.member(id)?;
        let include_assignment =
            is_joining || request.is_full() || assignment_changed || member.has_unconfirmed_change;
        Ok(HeartbeatResult {
            member_id: id.clone(),
            epoch: member.current.epoch,
            heartbeat_interval_ms: self.interval_ms(ctx, member),
            assignment: include_assignment.then(|| member.current.assignment()),
        })
    }

    /// Applies the metadata in a heartbeat to the member. Returns true if its subscription changed.
    fn apply_heartbeat(
        &mut self,
        ctx: &mut StepContext<'_>,
        id: &Name,
        request: &HeartbeatParams,
    ) -> bool {
        let Some(member) = self.members.get_mut(id) else {
            return false;
        };
        let Some(metadata) = request.updated_metadata(&member.metadata) else {
            return false;
        };
        ctx.timers.cancel(&self.rejoin_timer(id));
        ctx.timers.cancel(&self.sync_timer(id));
        self.update_metadata(ctx, id, metadata)
    }

    /// Replaces and records a member's metadata. Returns true if its topics, pattern, assignor or
    /// rack changed.
    pub(super) fn update_metadata(
        &mut self,
        ctx: &mut StepContext<'_>,
        id: &Name,
        metadata: MemberMetadata,
    ) -> bool {
        let Some(member) = self.members.get_mut(id) else {
            return false;
        };
        let subscription_changed = metadata.topics != member.metadata.topics
            || metadata.pattern != member.metadata.pattern
            || metadata.assignor != member.metadata.assignor
            || metadata.rack_id != member.metadata.rack_id;
        if let Some(instance) = &metadata.instance_id {
            self.instances.insert(instance.clone(), id.clone());
        }
        member.metadata = metadata;
        let record = member.record(&self.id);
        ctx.effects.records.push(record);
        subscription_changed
    }

    pub(super) fn add_member(
        &mut self,
        ctx: &mut StepContext<'_>,
        id: &Name,
        metadata: MemberMetadata,
    ) {
        if let Some(instance) = &metadata.instance_id {
            self.instances.insert(instance.clone(), id.clone());
        }
        let member = Member {
            id: id.clone(),
            metadata,
            current: CurrentAssignment::default(),
            has_unconfirmed_change: false,
        };
        ctx.effects.records.push(member.record(&self.id));
        self.members.insert(id.clone(), member);
    }

    /// Moves a returning static member to its new member ID. It keeps its target assignment and
    /// receives those partitions when it next reconciles.
    pub(super) fn replace_static_member(
        &mut self,
        ctx: &mut StepContext<'_>,
        former: &Name,
        id: &Name,
    ) {
        self.cancel_timers(ctx, former);
        let target = self.target.members.remove(former);
        let Some(member) = self.remove_member(former) else {
            return;
        };
        self.write_member_tombstones(ctx, former, target.is_some());
        self.add_member(ctx, id, member.metadata);
        if let Some(target) = target {
            ctx.effects.records.push(self.target_record(id, &target));
            self.target.members.insert(id.clone(), target);
        }
        let record = self.current_assignment_record(id, &CurrentAssignment::default());
        ctx.effects.records.push(record);
    }

    /// Updates the group epoch and the target assignment if needed, and then reconciles the member.
    /// Returns true if the member's assigned partitions changed.
    pub(super) fn reconcile_member(
        &mut self,
        ctx: &mut StepContext<'_>,
        id: &Name,
        subscription_changed: bool,
        owned: Option<&Partitions>,
        matches: Option<&PatternMatches>,
    ) -> bool {
        self.maybe_bump_epoch(ctx, subscription_changed, matches);
        self.maybe_update_target(ctx);

        let Some(member) = self.members.get(id) else {
            return false;
        };
        // Fast path, taken by most heartbeats.
        if member.current.is_reconciled_to(self.target.epoch) && !subscription_changed {
            return false;
        }

        let subscribed = self.subscribed_topic_ids(member, ctx.catalog);
        let is_free = |topic: &uuid::Uuid, partition: i32| {
            let owner = self.owners.get(&(*topic, partition));
            owner.is_none_or(|owner| owner == id)
        };
        let reconciler = Reconciler {
            current: &member.current,
            target_epoch: self.target.epoch,
            target: self.target_of(id),
            owned,
            subscribed: &subscribed,
            subscription_changed,
            is_free: &is_free,
        };
        let Some(next) = reconciler.next() else {
            return false;
        };

        let assignment_changed = {
            let old = member
                .current
                .assigned
                .iter()
                .map(|(topic, partitions)| (topic, partitions.keys()));
            let new = next
                .assigned
                .iter()
                .map(|(topic, partitions)| (topic, partitions.keys()));
            !old.map(|(topic, partitions)| (topic, partitions.collect::<Vec<_>>()))
                .eq(new.map(|(topic, partitions)| (topic, partitions.collect::<Vec<_>>())))
        };
        match next.state {
            MemberState::Unrevoked => self.schedule_revocation_timeout(ctx, member),
            MemberState::Stable | MemberState::Unreleased => {
                ctx.timers.cancel(&self.revocation_timer(id))
            }
        }

        let record = self.current_assignment_record(id, &next);
        ctx.effects.records.push(record);
        self.set_current_assignment(id, next);
        assignment_changed
    }

    /// Starts the revocation deadline, which is the member's rebalance timeout.
    pub(super) fn schedule_revocation_timeout(&self, ctx: &mut StepContext<'_>, member: &Member) {
        let timeout_ms = u64::try_from(member.metadata.rebalance_timeout_ms).unwrap_or(0);
        let due_ms = ctx.now.monotonic_ms + timeout_ms;
        ctx.timers.set(self.revocation_timer(&member.id), due_ms);
    }

    /// Restarts a member's session timeout.
    pub(super) fn reset_session_timer(&self, ctx: &mut StepContext<'_>, id: &Name) {
        let Some(member) = self.members.get(id) else {
            return;
        };
        let session_ms = match &member.metadata.classic {
            Some(classic) => u64::try_from(classic.session_timeout_ms).unwrap_or(0),
            None => ctx.settings.timing(&self.id).session_timeout_ms.into(),
        };
        let due_ms = ctx.now.monotonic_ms + session_ms;
        ctx.timers.set(self.session_timer(id), due_ms);
    }

    /// Returns the heartbeat interval to send to a member.
    fn interval_ms(&self, ctx: &StepContext<'_>, member: &Member) -> u32 {
        let interval_ms = ctx.settings.timing(&self.id).heartbeat_interval_ms;
        match member.current.state {
            _ if self.epoch > self.target.epoch => interval_ms.min(WAITING_HEARTBEAT_INTERVAL_MS),
            MemberState::Unreleased => interval_ms.min(WAITING_HEARTBEAT_INTERVAL_MS),
            MemberState::Stable | MemberState::Unrevoked => interval_ms,
        }
    }
}
