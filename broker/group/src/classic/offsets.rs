//! Validation of offset commits for classic groups.

use super::state::{ClassicGroup, ClassicGroupState, MemberIdentity};
use crate::StepContext;
use millrace_wire::ErrorCode;

impl MemberIdentity<'_> {
    pub fn is_anonymous(&self) -> bool {
        self.generation < 0 && self.member_id.is_empty() && self.instance_id.is_none()
    }
}

impl ClassicGroup {
    /// Checks that a commit comes from a member of the current generation or, if the group is
    /// empty, from an admin tool or a consumer with manual assignment.
    pub fn check_commit(
        &mut self,
        ctx: &mut StepContext<'_>,
        identity: MemberIdentity<'_>,
        is_transactional: bool,
    ) -> Result<(), ErrorCode> {
        // An admin tool or a consumer with manual assignment. Its member ID is ignored.
        if identity.generation < 0 && self.state == ClassicGroupState::Empty {
            return Ok(());
        }
        if identity.is_anonymous() {
            // Transactional producers that predate KIP-447 do not identify the member.
            return if is_transactional {
                Ok(())
            } else {
                Err(ErrorCode::UnknownMemberId)
            };
        }
        let id = self.validate_member_and_generation(identity)?.id.clone();
        // The generation has no assignment yet.
        if self.state == ClassicGroupState::CompletingRebalance && !is_transactional {
            return Err(ErrorCode::RebalanceInProgress);
        }
        self.reset_session_timer(ctx, &id);
        Ok(())
    }
}
