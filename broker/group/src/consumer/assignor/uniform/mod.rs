//! The uniform assignor: balances partition counts as evenly as the subscriptions allow, while
//! moving as few partitions as possible. A member's load is its total partition count.
//!
//! It works in three phases:
//!
//! 1. Decide how *many* partitions of each pool each member gets. [`shares`] starts from the
//!    previous assignment, [`fill`] distributes unassigned partitions, [`shares`] balances each
//!    pool, [`chains`] makes the balance optimal across pools, and [`stickiness`] picks the equally
//!    balanced solution with the fewest moves.
//! 2. Decide *which* partitions each member gets, keeping as many previous ones as its count allows
//!    ([`select`]).
//! 3. Swap partitions between members where that puts them in a rack with a replica
//!    ([`rack_swaps`]).
//!
//! A move pauses consumption once, whereas a cross-rack fetch has a cost for every byte read. A
//! partition therefore moves for rack locality, but only if the number of rack matches increases.
//! Balance is never sacrificed.

mod chains;
mod fill;
mod rack_swaps;
mod select;
mod shares;
mod stickiness;

use super::Subscriber;
use super::subscriptions::Subscriptions;
use crate::catalog::TopicCatalog;
use crate::consumer::Partitions;
use shares::Shares;

/// For each pool and partition, the racks that have both a replica and a member.
type ReplicaRacks = Vec<Vec<Vec<usize>>>;

pub fn assign(members: &[Subscriber<'_>], catalog: &TopicCatalog) -> Vec<Partitions> {
    let subscriptions = Subscriptions::new(members, catalog);
    let replicas: ReplicaRacks = subscriptions
        .pools
        .iter()
        .map(|pool| select::replica_racks(&subscriptions, pool))
        .collect();
    let previous_owners = select::previous_owners(&subscriptions);
    let mut shares = Shares::from_previous(&subscriptions, &previous_owners);
    let previous_counts = shares.counts.clone();
    fill::assign_unowned(&mut shares, &previous_owners, &replicas);
    shares.balance_pools();
    chains::balance(&mut shares);
    stickiness::minimize_moves(&mut shares, &previous_counts);
    let mut owners: Vec<Vec<usize>> = previous_owners
        .iter()
        .enumerate()
        .map(|(pool, previous_owners)| {
            select::pool_owners(
                &subscriptions,
                pool,
                previous_owners,
                &replicas[pool],
                &shares.counts[pool],
            )
        })
        .collect();
    if subscriptions.has_racks() {
        rack_swaps::improve_rack_matches(&mut shares, &mut owners, &replicas);
    }
    subscriptions.in_input_order(select::to_assignments(&subscriptions, &owners))
}
