//! Reconciliation: computes a member's next step from its current assignment toward its target.
//!
//! **Architecture invariant:** a partition is assigned to a member only when no other member owns
//! it. A member that must revoke a partition owns it until a heartbeat reports otherwise.

use super::member::{CurrentAssignment, MemberState};
use super::{EpochsBy, PartitionsBy};
use std::collections::BTreeSet;

/// The inputs for reconciling one member.
pub struct Reconciler<'a, K> {
    pub current: &'a CurrentAssignment<K>,
    pub target_epoch: i32,
    pub target: &'a PartitionsBy<K>,
    /// The partitions that the member reports owning, or `None` if the heartbeat omits them.
    pub owned: Option<&'a PartitionsBy<K>>,
    /// The member's current subscription, which may be newer than the target assignment.
    pub subscribed: &'a BTreeSet<K>,
    /// True if this heartbeat changed the subscription.
    pub subscription_changed: bool,
    /// Returns true if no other member owns the partition.
    pub is_free: &'a dyn Fn(&K, i32) -> bool,
}

impl<K: Clone + Ord> Reconciler<'_, K> {
    /// Returns the member's next assignment, or `None` if it does not change.
    pub fn next(&self) -> Option<CurrentAssignment<K>> {
        match self.current.state {
            MemberState::Stable if self.current.epoch != self.target_epoch => {
                Some(self.advance_to_target())
            }
            MemberState::Stable => self.revoke_unsubscribed(),
            MemberState::Unrevoked if self.owns_any(&self.current.revoking) => {
                self.revoke_unsubscribed()
            }
            MemberState::Unrevoked => Some(self.advance_to_target()),
            MemberState::Unreleased => {
                Some(self.advance_to_target()).filter(|next| !next.is_equivalent(self.current))
            }
        }
    }

    /// Returns true if the member still owns any of these partitions. A member that does not report
    /// its partitions is assumed to own them all.
    fn owns_any(&self, candidates: &EpochsBy<K>) -> bool {
        let Some(owned) = self.owned else {
            return !candidates.is_empty();
        };
        candidates.iter().any(|(topic, partitions)| {
            let owned = owned.get(topic);
            owned.is_some_and(|owned| partitions.keys().any(|partition| owned.contains(partition)))
        })
    }

    fn transition(
        &self,
        state: MemberState,
        epoch: i32,
        assigned: EpochsBy<K>,
        revoking: EpochsBy<K>,
    ) -> CurrentAssignment<K> {
        CurrentAssignment {
            state,
            epoch,
            previous_epoch: self.current.epoch,
            assigned,
            revoking,
        }
    }

    /// Moves toward the target: first revokes partitions, then assigns those that are free.
    fn advance_to_target(&self) -> CurrentAssignment<K> {
        let mut kept = EpochsBy::<K>::new();
        let mut revoking = EpochsBy::<K>::new();
        for (topic, partitions) in &self.current.assigned {
            let target = self
                .target
                .get(topic)
                .filter(|_| self.subscribed.contains(topic));
            for (partition, assigned_epoch) in partitions {
                let stays = target.is_some_and(|target| target.contains(partition));
                let destination = if stays { &mut kept } else { &mut revoking };
                destination
                    .entry(topic.clone())
                    .or_default()
                    .insert(*partition, *assigned_epoch);
            }
        }
        if self.owns_any(&revoking) {
            return self.transition(MemberState::Unrevoked, self.current.epoch, kept, revoking);
        }

        // Nothing is left to revoke, so add the target partitions that are free.
        let mut is_complete = true;
        for (topic, partitions) in self.target {
            if !self.subscribed.contains(topic) {
                continue;
            }
            for partition in partitions {
                if kept
                    .get(topic)
                    .is_some_and(|kept| kept.contains_key(partition))
                {
                    continue;
                }
                if (self.is_free)(topic, *partition) {
                    kept.entry(topic.clone())
                        .or_default()
                        .insert(*partition, self.target_epoch);
                } else {
                    is_complete = false;
                }
            }
        }

        let state = if is_complete {
            MemberState::Stable
        } else {
            MemberState::Unreleased
        };
        self.transition(state, self.target_epoch, kept, EpochsBy::<K>::new())
    }

    /// Revokes the partitions of topics that the member unsubscribed from, without waiting for a
    /// new target assignment.
    fn revoke_unsubscribed(&self) -> Option<CurrentAssignment<K>> {
        if !self.subscription_changed {
            return None;
        }
        let (kept, unsubscribed): (EpochsBy<K>, EpochsBy<K>) = self
            .current
            .assigned
            .clone()
            .into_iter()
            .partition(|(topic, _)| self.subscribed.contains(topic));
        if unsubscribed.is_empty() {
            return None;
        }
        let mut revoking = self.current.revoking.clone();
        for (topic, partitions) in unsubscribed {
            revoking.entry(topic).or_default().extend(partitions);
        }
        Some(if self.owns_any(&revoking) {
            self.transition(MemberState::Unrevoked, self.current.epoch, kept, revoking)
        } else {
            self.transition(
                self.current.state,
                self.current.epoch,
                kept,
                EpochsBy::<K>::new(),
            )
        })
    }
}

impl<K: Clone + Ord> CurrentAssignment<K> {
    /// Compares everything but the previous epoch, to avoid writing a record for a no-op step.
    fn is_equivalent(&self, other: &CurrentAssignment<K>) -> bool {
        (self.state, self.epoch, &self.assigned, &self.revoking)
            == (other.state, other.epoch, &other.assigned, &other.revoking)
    }
}
