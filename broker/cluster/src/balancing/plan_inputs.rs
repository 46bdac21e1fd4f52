//! The inputs of one run of the planner, apart from the partitions' load. The controller compares
//! them to find out that a plan which had nothing to do would come out the same.

use millrace_balancer::{BrokerStatus, Mobility, ReassignmentWait};
use millrace_common::ports::{Index, RaftGroupId};
use millrace_metadata::BrokerId;
use std::collections::{BTreeMap, HashMap};

/// Free space always fluctuates, so it counts as changed only by more than this fraction.
const FREE_SPACE_DIVISOR: u64 = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct PlanInputs {
    pub is_balancing: bool,
    /// The versions of the metadata image, which includes the settings, and of the leader cache.
    pub versions: (Index, u64),
    pub brokers: BTreeMap<BrokerId, BrokerStatus>,
    pub cooldowns: HashMap<RaftGroupId, Mobility>,
    pub waits: HashMap<RaftGroupId, ReassignmentWait>,
}

impl PlanInputs {
    pub fn is_like(&self, earlier: &PlanInputs) -> bool {
        let mut statuses = self.brokers.values().zip(earlier.brokers.values());
        (self.is_balancing, self.versions) == (earlier.is_balancing, earlier.versions)
            && self.cooldowns == earlier.cooldowns
            && self.waits == earlier.waits
            && self.brokers.keys().eq(earlier.brokers.keys())
            && statuses.all(|(now, before)| is_similar(*now, *before))
    }
}

fn is_similar(now: BrokerStatus, before: BrokerStatus) -> bool {
    match (now, before) {
        (
            BrokerStatus::Up {
                available_bytes: now,
            },
            BrokerStatus::Up {
                available_bytes: before,
            },
        ) => now.abs_diff(before) <= before / FREE_SPACE_DIVISOR,
        _ => now == before,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_balancer::WaitReason;

    fn up(available_bytes: u64) -> BrokerStatus {
        BrokerStatus::Up { available_bytes }
    }

    #[test]
    fn every_change_but_a_fluctuation_of_free_space_needs_a_new_plan() {
        let earlier = PlanInputs {
            brokers: [(1, up(1_600))].into(),
            ..PlanInputs::default()
        };
        let is_like_after = |change: fn(&mut PlanInputs)| {
            let mut inputs = earlier.clone();
            change(&mut inputs);
            inputs.is_like(&earlier)
        };
        assert!(is_like_after(
            |inputs| inputs.brokers = [(1, up(1_500))].into()
        ));
        let changes: [fn(&mut PlanInputs); 8] = [
            |inputs| inputs.brokers = [(1, up(1_499))].into(),
            |inputs| inputs.brokers = [(1, BrokerStatus::Dead)].into(),
            |inputs| inputs.brokers.clear(),
            |inputs| inputs.is_balancing = true,
            |inputs| inputs.versions.0 += 1,
            |inputs| inputs.versions.1 += 1,
            |inputs| inputs.cooldowns = [(RaftGroupId(1), Mobility::ExceptForLoad)].into(),
            |inputs| {
                let wait = ReassignmentWait {
                    broker: 1,
                    reason: WaitReason::Down,
                };
                inputs.waits.insert(RaftGroupId(1), wait);
            },
        ];
        for (index, change) in changes.into_iter().enumerate() {
            assert!(!is_like_after(change), "change {index}");
        }
    }
}
