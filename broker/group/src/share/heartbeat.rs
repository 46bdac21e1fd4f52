//! ShareGroupHeartbeat, in two steps: the group updates the member, and then tells the member its
//! assignment. Between them the runtime can create the delivery state of new partitions, so that
//! the first response already assigns those.

use super::{ShareGroup, ShareMember};
use crate::catalog::TopicCatalog;
use crate::classic::ClientInfo;
use crate::consumer::{HeartbeatResult, JOIN_EPOCH};
use crate::rebalances::EventMember;
use crate::timers::Timer;
use crate::{GroupRejection, Name, StepContext};
use millrace_wire::ErrorCode;
use millrace_wire::activity::RebalanceCause;
use std::collections::BTreeSet;

/// The heartbeat interval while a new assignment is expected, which the coordinator cannot push.
const WAITING_HEARTBEAT_INTERVAL_MS: u32 = 500;

/// A ShareGroupHeartbeat request. A field that is `None` is unchanged since the last heartbeat.
#[derive(Clone, Debug)]
pub struct ShareHeartbeat {
    pub member_id: Name,
    pub epoch: i32,
    pub client: ClientInfo,
    pub rack_id: Option<Name>,
    pub topics: Option<BTreeSet<Name>>,
}

impl ShareHeartbeat {
    fn changes_topics(&self, member: &ShareMember) -> bool {
        self.topics
            .as_ref()
            .is_some_and(|topics| *topics != member.topics)
    }

    pub(super) fn changes(&self, member: &ShareMember) -> bool {
        self.changes_topics(member)
            || self.client != member.client
            || (self.rack_id.is_some() && self.rack_id != member.rack_id)
    }
}

impl ShareGroup {
    /// Adds or updates the member. Returns true if it subscribes to partitions that are new to the
    /// group.
    pub(crate) fn heartbeat(
        &mut self,
        ctx: &mut StepContext<'_>,
        request: &ShareHeartbeat,
    ) -> Result<bool, GroupRejection> {
        self.admit(request, ctx.settings.share.max_size)?;
        let id = &request.member_id;
        self.reset_session_timer(ctx, id);

        let is_new = !self.members.contains_key(id);
        let member = self.members.entry(id.clone()).or_default();
        let has_new_topics = request.changes_topics(member);
        if request.changes(member) {
            member.client = request.client.clone();
            member.rack_id = request.rack_id.clone().or(member.rack_id.take());
            if let Some(topics) = &request.topics {
                member.topics.clone_from(topics);
            }
            ctx.effects.records.push(member.record(&self.id, id));
        }

        // The member loses deleted and unsubscribed topics without waiting for a new assignment.
        let topic_count = member.target.len();
        member.target.retain(|topic, _| {
            let topic = ctx.catalog.topic_by_id(topic);
            topic.is_some_and(|topic| member.topics.contains(&topic.name))
        });
        let has_lost_topics = member.target.len() < topic_count;
        if has_lost_topics {
            ctx.effects.records.push(member.target_record(&self.id, id));
        }

        let previous_version = std::mem::replace(&mut member.catalog_version, ctx.catalog.version);
        let lacks_topics = previous_version != ctx.catalog.version
            && self.assignment_lacks_topics(ctx.catalog, id);
        let has_new_partitions = self.track_subscription(ctx, id);
        if has_new_topics || has_lost_topics || lacks_topics || has_new_partitions {
            let ids = std::slice::from_ref(id);
            if is_new {
                self.record_events(ctx, RebalanceCause::Joined, ids);
            } else if has_new_topics {
                self.record_events(ctx, RebalanceCause::SubscriptionChanged, ids);
            } else {
                ctx.record_topics_changed(&self.id);
            }
            self.bump_epoch(ctx.effects);
        }
        self.maybe_assign(ctx);
        Ok(has_new_partitions)
    }

    /// Returns true if the current assignment omits one of the member's topics. A new coordinator
    /// with stale metadata takes a recent topic for a deleted one.
    fn assignment_lacks_topics(&self, catalog: &TopicCatalog, id: &Name) -> bool {
        if self.needs_assignment() {
            return false;
        }
        self.topics.iter().any(|(topic, tracked)| {
            !tracked.ready.is_empty()
                && catalog
                    .topic_by_id(topic)
                    .is_some_and(|topic| self.members[id].topics.contains(&topic.name))
                && !self
                    .members
                    .values()
                    .any(|member| member.target.contains_key(topic))
        })
    }

    fn admit(&self, request: &ShareHeartbeat, max_size: usize) -> Result<(), GroupRejection> {
        let epoch = request.epoch;
        match self.members.get(&request.member_id) {
            Some(member) if ![JOIN_EPOCH, member.epoch, member.previous_epoch].contains(&epoch) => {
                let message = format!(
                    "The member sent epoch {epoch}, but is in epoch {}; join again with epoch 0.",
                    member.epoch
                );
                Err(GroupRejection::new(ErrorCode::FencedMemberEpoch, message))
            }
            None if epoch != JOIN_EPOCH => Err(ErrorCode::UnknownMemberId.into()),
            None if self.members.len() >= max_size => {
                let message =
                    format!("The group is full: group.share.max.size allows {max_size} members.");
                Err(GroupRejection::new(ErrorCode::GroupMaxSizeReached, message))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Moves the member to its target assignment, and returns the response to its heartbeat.
    pub(crate) fn reconcile(
        &mut self,
        ctx: &mut StepContext<'_>,
        request: &ShareHeartbeat,
    ) -> Result<HeartbeatResult, GroupRejection> {
        self.maybe_assign(ctx);
        let mut interval_ms = ctx.settings.share_timing(&self.id).heartbeat_interval_ms;
        if self.needs_assignment() || self.has_pending_changes() {
            interval_ms = interval_ms.min(WAITING_HEARTBEAT_INTERVAL_MS);
        }

        let id = &request.member_id;
        let member = self.members.get_mut(id).ok_or(ErrorCode::UnknownMemberId)?;
        // A client that missed a response sends its former epoch, or all fields.
        let may_be_behind = request.epoch != member.epoch || request.topics.is_some();
        let has_changed = member.assigned != member.target;
        if has_changed || member.epoch != self.assignment_epoch {
            member.previous_epoch = request.epoch;
            member.epoch = self.assignment_epoch;
            member.assigned.clone_from(&member.target);
            ctx.effects
                .records
                .push(member.assignment_record(&self.id, id));
        }

        Ok(HeartbeatResult {
            member_id: id.clone(),
            epoch: member.epoch,
            heartbeat_interval_ms: interval_ms,
            assignment: (has_changed || may_be_behind).then(|| member.assigned.clone()),
        })
    }

    /// Computes the targets, unless they are current or the assignment interval has not elapsed.
    fn maybe_assign(&mut self, ctx: &mut StepContext<'_>) {
        if !self.needs_assignment() || ctx.now.monotonic_ms < self.next_assignment_ms {
            return;
        }

        let targets = self.compute_targets(ctx.catalog);
        for ((id, member), target) in self.members.iter_mut().zip(targets) {
            if member.target != target {
                member.target = target;
                ctx.effects.records.push(member.target_record(&self.id, id));
            }
        }

        let interval_ms = ctx.settings.share_timing(&self.id).assignment_interval_ms;
        self.next_assignment_ms = ctx.now.monotonic_ms + u64::from(interval_ms);
        self.assignment_epoch = self.epoch;
        ctx.effects.records.push(self.assignment_epoch_record());
    }

    /// Removes members that left, timed out or were released. Their locks belong to their share
    /// sessions, and are not affected.
    pub(crate) fn remove_members(
        &mut self,
        ctx: &mut StepContext<'_>,
        ids: &[Name],
        cause: RebalanceCause,
    ) {
        self.record_events(ctx, cause, ids);
        for id in ids {
            self.members.remove(id);
            ctx.timers.cancel(&self.session_timer(id));
            ctx.effects.records.extend(self.member_tombstones(id));
        }
        self.bump_epoch(ctx.effects);
    }

    /// Adds an event for each of the members to the history. Call this before removing them.
    fn record_events(&self, ctx: &mut StepContext<'_>, cause: RebalanceCause, ids: &[Name]) {
        let members = ids
            .iter()
            .filter_map(|id| Some(EventMember::new(id, None, &self.members.get(id)?.client)));
        ctx.record_member_events(&self.id, &cause.into(), members, false);
    }

    /// Starts the session timers after the log has been replayed.
    pub(crate) fn resume(&self, ctx: &mut StepContext<'_>) {
        for id in self.members.keys() {
            self.reset_session_timer(ctx, id);
        }
    }

    fn reset_session_timer(&self, ctx: &mut StepContext<'_>, id: &Name) {
        let timeout_ms = ctx.settings.share_timing(&self.id).session_timeout_ms;
        let due_ms = ctx.now.monotonic_ms + u64::from(timeout_ms);
        ctx.timers.set(self.session_timer(id), due_ms);
    }

    fn session_timer(&self, id: &Name) -> Timer {
        Timer::Session {
            group: self.id.clone(),
            member: id.clone(),
        }
    }
}
