//! The classic group's part in online migration: upgrade to, and downgrade from, a consumer group.

use super::{ClassicGroup, ClassicGroupState, Member};
use crate::effects::{JoinResult, SyncResult};
use crate::{Name, StepContext};
use millrace_wire::ErrorCode;
use millrace_wire::consumer_protocol::PROTOCOL_TYPE;

impl ClassicGroup {
    /// Dissolves the group for an upgrade: fails pending requests, cancels timers and writes the
    /// group's tombstone.
    pub fn dissolve(&mut self, ctx: &mut StepContext<'_>) {
        let error = ErrorCode::RebalanceInProgress;
        let ids: Vec<Name> = self.members.keys().cloned().collect();
        for id in ids {
            ctx.timers.cancel(&self.session_timer(&id));
            let Some(member) = self.members.get_mut(&id) else {
                continue;
            };
            if let Some(ticket) = member.awaiting_join.take() {
                ctx.effects
                    .respond_to_join(ticket, JoinResult::failed(error, id));
            }
            if let Some(ticket) = member.awaiting_sync.take() {
                ctx.effects
                    .respond_to_sync(ticket, SyncResult::failed(error));
            }
        }
        for id in self.pending_joins.keys() {
            ctx.timers.cancel(&self.pending_timer(id));
        }
        ctx.timers.cancel(&self.join_timer());
        ctx.timers.cancel(&self.sync_timer());
        ctx.effects.records.push(super::tombstone(&self.id));
    }

    /// Creates a classic group from the members of a downgraded consumer group and starts a
    /// rebalance.
    pub fn from_downgrade(
        ctx: &mut StepContext<'_>,
        id: Name,
        owner: Name,
        generation: i32,
        members: Vec<Member>,
    ) -> ClassicGroup {
        let mut group = ClassicGroup::new(id, owner, ctx.now.wall_ms);
        group.generation = generation;
        group.protocol_type = Some(PROTOCOL_TYPE.into());
        group.leader = members.first().map(|member| member.id.clone());
        for member in members {
            if let Some(instance) = &member.instance_id {
                group.instances.insert(instance.clone(), member.id.clone());
            }
            group.members.insert(member.id.clone(), member);
        }
        group.protocol = group.choose_protocol();
        // The record includes this state, because it no longer lists the members that left, so no
        // session would expire and start the rebalance again after a replay.
        group.transition_to(ClassicGroupState::PreparingRebalance, ctx.now.wall_ms);
        let record = group.record(&group.assignments(), ctx.now.wall_ms);
        ctx.effects.records.push(record);
        group.resume(ctx);
        group
    }
}
