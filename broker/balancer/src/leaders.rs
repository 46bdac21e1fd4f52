//! Evens out the number of preferred leaders by reordering replicas, which copies no data: first
//! within each wide topic, and then over all topics without making any wide topic less even.
//!
//! A broker can pass a leadership only to a follower of the same partition. If no follower has few
//! enough, the search continues through the followers' own partitions. Along such a path, only the
//! first and the last broker's counts change.

use crate::Goal;
use crate::model::{Model, NodeRole};
use std::collections::{BTreeMap, BTreeSet};

/// For each broker that the search has reached: the broker before it, and their partition.
type Predecessors = BTreeMap<usize, (usize, usize)>;

/// The partitions whose leaders are evened out.
enum Scope {
    /// A wide topic, with its partitions on each broker.
    Topic {
        number: usize,
        by_node: Vec<Vec<usize>>,
    },
    Cluster,
}

impl Scope {
    fn leaders(&self, model: &Model<'_>, node: usize) -> usize {
        match self {
            Scope::Topic { number, .. } => model.wide_topics[number].leaders[node],
            Scope::Cluster => model.nodes[node].totals.leaders,
        }
    }

    fn partitions<'a>(&'a self, model: &'a Model<'_>, node: usize) -> &'a [usize] {
        match self {
            Scope::Topic { by_node, .. } => &by_node[node],
            Scope::Cluster => &model.nodes[node].partitions,
        }
    }
}

pub fn run(model: &mut Model<'_>) {
    for number in Vec::from_iter(model.wide_topics.keys().copied()) {
        let mut by_node = vec![Vec::new(); model.nodes.len()];
        for partition in model.wide_topics[&number].partitions.clone() {
            model.partitions[partition]
                .replicas
                .iter()
                .for_each(|node| by_node[*node].push(partition));
        }
        even_out(model, &Scope::Topic { number, by_node });
    }
    even_out(model, &Scope::Cluster);
}

fn even_out(model: &mut Model<'_>, scope: &Scope) {
    let (lowest, highest) = model.count_bounds(|node| scope.leaders(model, node));
    let nodes = model.balanced_nodes();
    let mut sources = BTreeSet::from_iter(nodes.iter().copied());
    while !model.is_plan_full()
        && let Some(from) = sources.iter().copied().max_by_key(|node| {
            (
                scope.leaders(model, *node),
                model.nodes[*node].totals.leaders,
            )
        })
    {
        let count = scope.leaders(model, from);
        let is_target = |node: usize| {
            let other = scope.leaders(model, node);
            other + 2 <= count && (count > highest || other < lowest)
        };
        if !nodes.iter().any(|node| is_target(*node)) {
            return;
        }
        let (predecessors, target) = search(model, scope, from, is_target);
        let Some(mut node) = target else {
            // The brokers that were reached have no more leaders than `from`, and reach no others.
            sources.retain(|node| *node != from && !predecessors.contains_key(node));
            continue;
        };
        while let Some((previous, partition)) = predecessors.get(&node) {
            model.move_leader(*partition, node, Goal::Leaders);
            node = *previous;
        }
    }
}

/// Searches breadth first. Among the nearest targets, returns the one with the fewest leaders.
fn search(
    model: &Model<'_>,
    scope: &Scope,
    from: usize,
    is_target: impl Fn(usize) -> bool,
) -> (Predecessors, Option<usize>) {
    let mut predecessors = Predecessors::new();
    let mut level = vec![from];
    while !level.is_empty() {
        let mut next = Vec::new();
        for leader in level {
            for at in scope.partitions(model, leader) {
                let partition = &model.partitions[*at];
                if partition.replicas[0] != leader || !partition.may_balance() {
                    continue;
                }
                for follower in partition.replicas[1..].iter().copied() {
                    let is_new = follower != from && !predecessors.contains_key(&follower);
                    let is_allowed = || {
                        matches!(scope, Scope::Topic { .. })
                            || model.keeps_topic_leaders_even(*at, follower)
                    };
                    if is_new && model.nodes[follower].role == NodeRole::Balanced && is_allowed() {
                        predecessors.insert(follower, (leader, *at));
                        next.push(follower);
                    }
                }
            }
        }
        let targets = next.iter().copied().filter(|node| is_target(*node));
        if let Some(target) = targets.min_by_key(|node| {
            (
                scope.leaders(model, *node),
                model.nodes[*node].totals.leaders,
            )
        }) {
            return (predecessors, Some(target));
        }
        level = next;
    }
    (predecessors, None)
}
