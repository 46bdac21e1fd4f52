//! The rule that divides a pool among its holders.

use crate::Holder;

/// One of this many parts of every pool is for administrators only.
const ADMINISTRATOR_ROOM_DIVISOR: usize = 8;

/// Computes how much of a pool one holder may hold.
///
/// Administrators may use the whole capacity, and an eighth of it is for them only. A tenant may
/// hold a percentage of what the other holders leave of the rest. With 50% and a capacity of 800,
/// the first tenant can take 350, the second 175 and the third 88, so a newcomer finds room although
/// the number of tenants is unknown. Network switches share their buffers in this way (Choudhury
/// and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllowanceRule {
    tenant_percent: usize,
}

/// A holder asked for more than its allowance. The amounts are in the pool's unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the caller holds {held} and needs {requested} more, but its allowance is {limit}")]
pub struct AllowanceExceeded {
    pub held: usize,
    pub requested: usize,
    pub limit: usize,
}

impl Default for AllowanceRule {
    fn default() -> AllowanceRule {
        AllowanceRule::DEFAULT
    }
}

impl AllowanceRule {
    pub const DEFAULT: AllowanceRule = AllowanceRule { tenant_percent: 50 };

    /// The rule for a pool whose size no setting of the server raises. One principal often stands
    /// for a whole fleet of clients, so the first tenant can take 79% and the second 8%.
    pub const FLEET: AllowanceRule = AllowanceRule { tenant_percent: 90 };

    pub fn new(tenant_percent: usize) -> AllowanceRule {
        AllowanceRule {
            tenant_percent: tenant_percent.clamp(1, 100),
        }
    }

    /// Returns the most that `holder` may hold in total.
    pub fn limit(self, holder: &Holder, capacity: usize, held_by_others: usize) -> usize {
        if holder.is_administrator() {
            capacity.saturating_sub(held_by_others)
        } else {
            self.tenant_limit(capacity, held_by_others)
        }
    }

    /// Returns the most that a tenant may hold in total. The result is rounded up, so that tenants
    /// can also use a pool of a few units.
    pub fn tenant_limit(self, capacity: usize, held_by_others: usize) -> usize {
        let for_tenants = capacity - capacity / ADMINISTRATOR_ROOM_DIVISOR;
        let left = for_tenants.saturating_sub(held_by_others);
        left / 100 * self.tenant_percent + (left % 100 * self.tenant_percent).div_ceil(100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_gets_a_percentage_of_what_others_leave() {
        let limit = |others| AllowanceRule::DEFAULT.limit(&Holder::tenant("a"), 800, others);
        assert_eq!(
            [0, 350, 525, 699, 700, 900].map(limit),
            [350, 175, 88, 1, 0, 0]
        );
    }

    #[test]
    fn administrator_gets_all_that_others_leave() {
        let limit = |others| AllowanceRule::DEFAULT.limit(&Holder::administrator("a"), 800, others);
        assert_eq!([0, 700, 900].map(limit), [800, 100, 0]);
    }

    #[test]
    fn no_percentage_reaches_the_room_for_administrators() {
        let limit = AllowanceRule::new(1000).tenant_limit(usize::MAX, 0);
        assert_eq!(limit, usize::MAX - usize::MAX / 8);
    }
}
