//! SyncGroup and Heartbeat: the leader submits the assignment, each member fetches its share, and
//! heartbeats keep sessions alive.

use super::join::session_ms;
use super::state::{ClassicGroup, ClassicGroupState, MemberIdentity};
use crate::effects::{SyncResult, Ticket};
use crate::memory::names_bytes;
use crate::{Name, StepContext};
use bytes::Bytes;
use millrace_wire::ErrorCode;
use std::collections::HashMap;

/// Limit on the total size of member metadata and assignments. They are stored in a single record,
/// and the log accepts twice this size.
pub(crate) const MAX_GROUP_RECORD_BYTES: usize = 8 << 20;

#[derive(Clone, Debug)]
pub struct SyncParams {
    pub ticket: Ticket,
    pub member_id: Name,
    pub instance_id: Option<Name>,
    pub generation: i32,
    /// The protocol type that the member expects, if it sent one (KIP-559).
    pub protocol_type: Option<Name>,
    pub protocol: Option<Name>,
    /// The assignments by member ID. Only the leader sends them.
    pub assignments: HashMap<Name, Bytes>,
}

impl ClassicGroup {
    pub fn sync(&mut self, ctx: &mut StepContext<'_>, sync: SyncParams) {
        if let Err(error) = self.try_sync(ctx, &sync) {
            ctx.effects
                .respond_to_sync(sync.ticket, SyncResult::failed(error));
        }
    }

    fn try_sync(&mut self, ctx: &mut StepContext<'_>, sync: &SyncParams) -> Result<(), ErrorCode> {
        self.validate_member_and_generation(MemberIdentity {
            member_id: &sync.member_id,
            instance_id: sync.instance_id.as_deref(),
            generation: sync.generation,
        })?;
        let differs =
            |sent: &Option<Name>, expected: &Option<Name>| sent.is_some() && sent != expected;
        if differs(&sync.protocol_type, &self.protocol_type)
            || differs(&sync.protocol, &self.protocol)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }

        match self.state {
            ClassicGroupState::Empty => return Err(ErrorCode::UnknownMemberId),
            ClassicGroupState::PreparingRebalance => return Err(ErrorCode::RebalanceInProgress),
            ClassicGroupState::Stable => {
                self.pending_syncs.remove(&sync.member_id);
                self.send_assignment(ctx, &sync.member_id, sync.ticket);
            }
            ClassicGroupState::CompletingRebalance => {
                if self.is_leader(&sync.member_id)
                    && self.record_size(&sync.assignments) > MAX_GROUP_RECORD_BYTES
                {
                    return Err(ErrorCode::UnknownServerError);
                }
                self.pending_syncs.remove(&sync.member_id);
                let Some(member) = self.members.get_mut(&sync.member_id) else {
                    return Err(ErrorCode::UnknownMemberId);
                };
                if let Some(previous) = member.awaiting_sync.replace(sync.ticket) {
                    let error = ErrorCode::RebalanceInProgress;
                    ctx.effects
                        .respond_to_sync(previous, SyncResult::failed(error));
                }
                if self.is_leader(&sync.member_id) {
                    self.complete_sync(ctx, &sync.assignments);
                }
            }
        }

        if self.pending_syncs.is_empty() {
            ctx.timers.cancel(&self.sync_timer());
        }
        Ok(())
    }

    pub(super) fn record_size(&self, assignments: &HashMap<Name, Bytes>) -> usize {
        let metadata_sizes = self.members.values().map(|member| {
            let names = [&member.id, &member.client.id, &member.client.owner];
            names_bytes(names.into_iter().chain(&member.instance_id))
                + self.metadata_of(member).len()
        });
        let assignment_sizes = assignments.values().map(Bytes::len);
        metadata_sizes.chain(assignment_sizes).sum()
    }

    /// Stores the leader's assignment, makes the group stable and completes pending SyncGroup
    /// requests.
    fn complete_sync(&mut self, ctx: &mut StepContext<'_>, assignments: &HashMap<Name, Bytes>) {
        let record = self.record(assignments, ctx.now.wall_ms);
        ctx.effects.records.push(record);
        self.transition_to(ClassicGroupState::Stable, ctx.now.wall_ms);
        let mut waiting = Vec::new();
        for member in self.members.values_mut() {
            // A member that the leader omitted gets an empty assignment.
            member.assignment = assignments.get(&member.id).cloned().unwrap_or_default();
            if let Some(ticket) = member.awaiting_sync.take() {
                waiting.push((member.id.clone(), ticket));
            }
        }
        for (id, ticket) in waiting {
            self.send_assignment(ctx, &id, ticket);
        }
    }

    fn send_assignment(&mut self, ctx: &mut StepContext<'_>, id: &Name, ticket: Ticket) {
        let assignment = self.members.get(id).map(|member| member.assignment.clone());
        let response = SyncResult {
            error: None,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment: assignment.unwrap_or_default(),
        };
        ctx.effects.respond_to_sync(ticket, response);
        self.reset_session_timer(ctx, id);
    }

    /// Restarts a member's session timeout.
    pub(super) fn reset_session_timer(&self, ctx: &mut StepContext<'_>, id: &Name) {
        if let Some(member) = self.members.get(id) {
            let due_ms = ctx.now.monotonic_ms + session_ms(member.session_timeout_ms);
            ctx.timers.set(self.session_timer(id), due_ms);
        }
    }

    /// Handles a heartbeat. Returns `REBALANCE_IN_PROGRESS` if the member must rejoin.
    pub fn heartbeat(
        &mut self,
        ctx: &mut StepContext<'_>,
        identity: MemberIdentity<'_>,
    ) -> Result<(), ErrorCode> {
        let id = self.validate_member_and_generation(identity)?.id.clone();
        match self.state {
            ClassicGroupState::Empty => Err(ErrorCode::UnknownMemberId),
            ClassicGroupState::PreparingRebalance => {
                self.reset_session_timer(ctx, &id);
                Err(ErrorCode::RebalanceInProgress)
            }
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                self.reset_session_timer(ctx, &id);
                Ok(())
            }
        }
    }
}
