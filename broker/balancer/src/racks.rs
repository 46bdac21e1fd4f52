//! Moves replicas that share a rack into racks that their partition does not use yet.

use crate::Goal;
use crate::model::{Model, NodeRole};
use std::collections::BTreeSet;

pub fn run(model: &mut Model<'_>) {
    let targets = model.balanced_nodes();
    let racks = BTreeSet::from_iter(targets.iter().map(|node| model.nodes[*node].rack));
    if racks.len() < 2 {
        return;
    }
    for partition in 0..model.partitions.len() {
        while !model.is_plan_full()
            && let Some((from, to)) = next_move(model, &targets, &racks, partition)
        {
            model.move_replica(partition, from, to, Goal::Racks);
        }
    }
}

fn next_move(
    model: &Model<'_>,
    targets: &[usize],
    racks: &BTreeSet<usize>,
    partition: usize,
) -> Option<(usize, usize)> {
    let subject = &model.partitions[partition];
    let duplicates = subject
        .replicas
        .iter()
        .copied()
        .filter(|_| subject.may_balance())
        .filter(|node| model.nodes[*node].role == NodeRole::Balanced)
        .filter(|node| model.has_rack(partition, *node, model.nodes[*node].rack));
    let from = duplicates.max_by_key(|node| model.nodes[*node].partitions.len())?;
    let is_unused = |rack: usize| !model.has_rack(partition, from, rack);
    racks.iter().find(|rack| is_unused(**rack))?;
    let possible = targets
        .iter()
        .copied()
        .filter(|to| is_unused(model.nodes[*to].rack) && model.can_move(partition, from, *to));
    Some((
        from,
        possible.min_by_key(|to| model.nodes[*to].partitions.len())?,
    ))
}
