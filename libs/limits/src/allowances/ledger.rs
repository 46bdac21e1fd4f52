//! Counts how much of a pool each holder holds.

use super::{AllowanceExceeded, AllowanceRule};
use crate::Holder;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of holders that metrics show for each pool. It bounds the number of series.
const REPORTED_HOLDERS: usize = 5;

/// Amounts by holder name, without a limit. A holder that holds nothing has no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    by_name: BTreeMap<Arc<str>, usize>,
    total: usize,
}

impl Holdings {
    pub fn add(&mut self, name: &Arc<str>, amount: usize) {
        if let Some(held) = self.by_name.get_mut(name) {
            *held += amount;
        } else if amount > 0 {
            self.by_name.insert(name.clone(), amount);
        }
        self.total += amount;
    }

    /// Subtracts `amount`, or all that the holder holds if that is less.
    pub fn subtract(&mut self, name: &str, amount: usize) {
        let Some(held) = self.by_name.get_mut(name) else {
            return;
        };
        let amount = amount.min(*held);
        *held -= amount;
        self.total -= amount;
        if *held == 0 {
            self.by_name.remove(name);
        }
    }

    pub fn held_by(&self, name: &str) -> usize {
        self.by_name.get(name).copied().unwrap_or(0)
    }

    /// Returns the shared copy of a holder's name, if it holds anything.
    pub fn interned(&self, name: &str) -> Option<&Arc<str>> {
        self.by_name.get_key_value(name).map(|(name, _)| name)
    }

    pub fn total(&self) -> usize {
        self.total
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, usize)> {
        self.by_name.iter().map(|(name, held)| (name, *held))
    }

    /// Returns the few holders that metrics show, the largest first.
    pub fn largest(&self) -> Vec<(Arc<str>, usize)> {
        let mut holders = Vec::from_iter(self.iter());
        holders.sort_by_key(|(_, held)| Reverse(*held));
        let largest = holders.into_iter().take(REPORTED_HOLDERS);
        largest.map(|(name, held)| (name.clone(), held)).collect()
    }

    /// Checks that `holder` may hold `requested` more of a pool of `capacity`. A request for nothing
    /// always passes, so a holder above its allowance can keep using what it has.
    pub fn check(
        &self,
        rule: AllowanceRule,
        capacity: usize,
        holder: &Holder,
        requested: usize,
    ) -> Result<(), AllowanceExceeded> {
        let held = self.held_by(holder.name());
        let limit = rule.limit(holder, capacity, self.total - held);
        if requested <= limit.saturating_sub(held) {
            return Ok(());
        }
        Err(AllowanceExceeded {
            held,
            requested,
            limit,
        })
    }
}

impl<'a> Extend<(&'a Arc<str>, usize)> for Holdings {
    fn extend<I: IntoIterator<Item = (&'a Arc<str>, usize)>>(&mut self, amounts: I) {
        for (name, amount) in amounts {
            self.add(name, amount);
        }
    }
}

/// The [`Holdings`] of a pool with a fixed capacity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger {
    capacity: usize,
    rule: AllowanceRule,
    holdings: Holdings,
}

impl Ledger {
    pub fn new(capacity: usize, rule: AllowanceRule) -> Ledger {
        Ledger::with_holdings(capacity, rule, Holdings::default())
    }

    pub fn with_holdings(capacity: usize, rule: AllowanceRule, holdings: Holdings) -> Ledger {
        Ledger {
            capacity,
            rule,
            holdings,
        }
    }

    /// Checks that [`Ledger::try_add`] would succeed.
    pub fn check(&self, holder: &Holder, amount: usize) -> Result<(), AllowanceExceeded> {
        self.holdings
            .check(self.rule, self.capacity, holder, amount)
    }

    /// Adds `amount`, unless the holder would exceed its allowance.
    pub fn try_add(&mut self, holder: &Holder, amount: usize) -> Result<(), AllowanceExceeded> {
        self.check(holder, amount)?;
        self.add(holder.name(), amount);
        Ok(())
    }

    /// Adds `amount` whatever the limit is, for state that already exists, as during a replay.
    pub fn add(&mut self, name: &Arc<str>, amount: usize) {
        self.holdings.add(name, amount);
    }

    pub fn subtract(&mut self, name: &str, amount: usize) {
        self.holdings.subtract(name, amount);
    }

    pub fn capacity(&self) -> usize {
        self.capacity
    }

    pub fn rule(&self) -> AllowanceRule {
        self.rule
    }

    pub fn holdings(&self) -> &Holdings {
        &self.holdings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_tenants_leaves_room_for_administrators() {
        let mut ledger = Ledger::new(800, AllowanceRule::DEFAULT);
        for number in 0..100 {
            let tenant = Holder::tenant(format!("tenant-{number}"));
            while ledger.try_add(&tenant, 1).is_ok() {}
        }
        let largest = ledger.holdings().largest();
        let amounts = Vec::from_iter(largest.iter().map(|(_, held)| *held));
        assert_eq!(amounts, [350, 175, 88, 44, 22]);
        let administrator = Holder::administrator("admin");
        assert_eq!(ledger.try_add(&administrator, 100), Ok(()));
        assert!(ledger.try_add(&administrator, 1).is_err());
    }

    #[test]
    fn replayed_state_may_exceed_the_allowance_but_not_grow() {
        let mut ledger = Ledger::new(8, AllowanceRule::DEFAULT);
        let tenant = Holder::tenant("a");
        ledger.add(tenant.name(), 20);
        assert_eq!(ledger.try_add(&tenant, 0), Ok(()));
        assert!(ledger.try_add(&tenant, 1).is_err());
        ledger.subtract("a", 21);
        assert_eq!(ledger.holdings(), &Holdings::default());
    }
}
