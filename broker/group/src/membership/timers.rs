//! The deadlines of members, and the intervals between heartbeats and between assignments.

use super::member::{Member, MemberState};
use super::{Protocol, ReconciledGroup};
use crate::timers::Timer;
use crate::{Name, StepContext};

/// The heartbeat interval for a member that is waiting for a target assignment or for other members
/// to revoke partitions. It is short because the coordinator cannot push updates.
pub const WAITING_HEARTBEAT_INTERVAL_MS: u32 = 500;

impl<P: Protocol> ReconciledGroup<P> {
    /// Starts the session and revocation timers after the log has been replayed.
    pub fn resume(&mut self, ctx: &mut StepContext<'_>) {
        for member in self.members.values_mut() {
            member.is_reloaded = true;
        }

        let ids: Vec<Name> = self.members.keys().cloned().collect();
        for id in &ids {
            self.reset_session_timer(ctx, id);
            if let Some(member) = self.members.get(id)
                && member.current.state == MemberState::Unrevoked
            {
                self.schedule_revocation_timeout(ctx, member);
            }
        }
    }

    /// Starts the revocation deadline, which is the member's rebalance timeout.
    pub(crate) fn schedule_revocation_timeout(
        &self,
        ctx: &mut StepContext<'_>,
        member: &Member<P::Key>,
    ) {
        let timeout_ms = u64::try_from(member.metadata.rebalance_timeout_ms).unwrap_or(0);
        let due_ms = ctx.now.monotonic_ms + timeout_ms;
        ctx.timers.set(self.revocation_timer(&member.id), due_ms);
    }

    /// Restarts a member's session timeout.
    pub(crate) fn reset_session_timer(&self, ctx: &mut StepContext<'_>, id: &Name) {
        let Some(member) = self.members.get(id) else {
            return;
        };
        let session_ms = match &member.metadata.classic {
            Some(classic) => u64::try_from(classic.session_timeout_ms).unwrap_or(0),
            None => P::timing(ctx.settings, &self.id).session_timeout_ms.into(),
        };
        let due_ms = ctx.now.monotonic_ms + session_ms;
        ctx.timers.set(self.session_timer(id), due_ms);
    }

    /// Returns the heartbeat interval to send to a member.
    pub(crate) fn interval_ms(&self, ctx: &StepContext<'_>, member: &Member<P::Key>) -> u32 {
        let interval_ms = P::timing(ctx.settings, &self.id).heartbeat_interval_ms;
        match member.current.state {
            _ if self.epoch > self.target.epoch => interval_ms.min(WAITING_HEARTBEAT_INTERVAL_MS),
            MemberState::Unreleased => interval_ms.min(WAITING_HEARTBEAT_INTERVAL_MS),
            MemberState::Stable | MemberState::Unrevoked => interval_ms,
        }
    }

    /// Returns the time until the assignment interval allows the next target assignment.
    pub(crate) fn next_assignment_in_ms(&self, ctx: &StepContext<'_>) -> u32 {
        let interval_ms = P::timing(ctx.settings, &self.id).assignment_interval_ms;
        let elapsed_ms = ctx.now.wall_ms.saturating_sub(self.target.computed_at_ms);
        match u32::try_from(elapsed_ms) {
            Ok(elapsed_ms) if self.target.epoch > 0 => interval_ms.saturating_sub(elapsed_ms),
            // This is the first assignment, the last one was long ago, or the clock went backward.
            _ => 0,
        }
    }

    /// Cancels all timers of a member.
    pub(crate) fn cancel_timers(&self, ctx: &mut StepContext<'_>, member: &Name) {
        for timer in [
            self.session_timer(member),
            self.revocation_timer(member),
            self.rejoin_timer(member),
            self.sync_timer(member),
        ] {
            ctx.timers.cancel(&timer);
        }
    }

    pub(crate) fn session_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Session { group, member }
    }

    pub(crate) fn revocation_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Revocation { group, member }
    }

    pub(crate) fn rejoin_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Rejoining { group, member }
    }

    pub(crate) fn sync_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Syncing { group, member }
    }
}
