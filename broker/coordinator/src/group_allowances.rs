//! Each principal's allowance of the memory for offsets and members.
//!
//! The methods here lock every coordinator, so they must not be called within a step.

use crate::GroupCoordinators;
use crate::state_budget::{StateBudget, with_unavailable};
use millrace_common::memory_plan::{MemoryHolder, MemoryPlan};
use millrace_common::metrics::{Limit, Refusals};
use millrace_group::state_machine::GroupStateMachine;
use millrace_limits::{AllowanceRule, Holder, Holdings, Ledger};
use millrace_wire::ErrorCode;
use std::sync::Arc;
use std::time::Instant;

pub(crate) struct GroupBudgets {
    offsets: StateBudget,
    /// Pending offsets use what the committed ones leave of this budget. It is larger than
    /// `offsets`, so that transactions keep working at that limit.
    pending: StateBudget,
    members: StateBudget,
}

impl GroupBudgets {
    pub fn new(memory: MemoryPlan, rule: AllowanceRule, refusals: &Arc<Refusals>) -> GroupBudgets {
        let budget = |limit, bytes| StateBudget::new(limit, bytes, rule, refusals);
        let offset_bytes = memory.share(MemoryHolder::GroupOffsets);
        let member_bytes = memory.share(MemoryHolder::GroupMembers);
        GroupBudgets {
            offsets: budget(Limit::GroupOffsets, offset_bytes),
            pending: budget(Limit::PendingOffsets, offset_bytes / 4 * 5),
            members: budget(Limit::GroupMembers, member_bytes),
        }
    }

    pub fn invalidate(&self) {
        for budget in [&self.offsets, &self.pending, &self.members] {
            budget.invalidate();
        }
    }
}

impl GroupCoordinators {
    /// Returns the estimated memory of all offsets on this broker.
    pub fn offset_bytes(&self) -> usize {
        self.offset_usage().total()
    }

    /// Returns the estimated memory of all group members on this broker.
    pub fn membership_bytes(&self) -> usize {
        self.member_usage().total()
    }

    /// Returns the label and the ledger of each pool, for metrics.
    pub fn pools(&self) -> [(&'static str, Ledger); 4] {
        [
            self.budgets.offsets.report(self.offset_usage()),
            self.budgets.pending.report(self.pending_usage()),
            self.budgets.members.report(self.member_usage()),
            ("share_state_requests", self.share.requests.fullest()),
        ]
    }

    /// Checks that the holder's committed offsets may grow by this much.
    pub fn admit_offsets(&self, holder: &Holder, bytes: usize) -> Result<(), ErrorCode> {
        let is_admitted = self
            .budgets
            .offsets
            .admit(holder, bytes, Instant::now(), || self.offset_usage());
        is_admitted.ok_or(ErrorCode::InvalidCommitOffsetSize)
    }

    /// Checks that there is memory for offsets until their transaction ends. The error is retriable.
    pub fn admit_pending_offsets(&self, holder: &Holder, bytes: usize) -> Result<(), ErrorCode> {
        let is_admitted = self
            .budgets
            .pending
            .admit(holder, bytes, Instant::now(), || {
                let committed = self.measure(GroupStateMachine::measure_committed).total();
                // A failover can bring more committed offsets than their budget allows.
                let committed = committed.min(self.budgets.offsets.limit_bytes());
                with_unavailable(self.pending_usage(), committed)
            });
        is_admitted.ok_or(ErrorCode::CoordinatorLoadInProgress)
    }

    /// Checks that the holder's group members may grow by this much.
    pub fn admit_members(&self, holder: &Holder, bytes: usize) -> Result<(), ErrorCode> {
        let is_admitted = self
            .budgets
            .members
            .admit(holder, bytes, Instant::now(), || self.member_usage());
        is_admitted.ok_or(ErrorCode::GroupMaxSizeReached)
    }

    /// Removes saved offsets until they fit into what the committed ones leave of their memory. No
    /// commit is ever refused for a save. The principal with the most saves loses its oldest.
    pub(crate) fn limit_saves(&self) {
        let saves = self.measure(|groups, usage| usage.extend(groups.saves().usage().iter()));
        let Some((principal, _)) = saves.iter().max_by_key(|(_, bytes)| *bytes) else {
            return;
        };

        let room = self
            .budgets
            .offsets
            .limit_bytes()
            .saturating_sub(self.offset_bytes());
        let mut excess = saves.total().saturating_sub(room);
        for coordinator in self.ready() {
            if excess == 0 {
                return;
            }
            let (freed, _) = coordinator
                .submit(|groups, _, effects| groups.shed_saves(effects, principal, excess));
            excess = excess.saturating_sub(freed);
        }
    }

    fn offset_usage(&self) -> Holdings {
        self.measure(GroupStateMachine::measure_offsets)
    }

    fn pending_usage(&self) -> Holdings {
        self.measure(|groups, usage| usage.extend(groups.pending().usage().iter()))
    }

    fn member_usage(&self) -> Holdings {
        self.measure(GroupStateMachine::measure_members)
    }

    fn measure(&self, add: fn(&mut GroupStateMachine, &mut Holdings)) -> Holdings {
        let mut usage = Holdings::default();
        for coordinator in self.ready() {
            coordinator.update(|groups| add(groups, &mut usage));
        }
        usage
    }
}
