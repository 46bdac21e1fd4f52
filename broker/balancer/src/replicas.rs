//! Evens out the number of replicas. Each move goes to a broker with at least two fewer, so the sum
//! of the squared counts falls.

use crate::Goal;
use crate::model::Model;
use std::cmp::Reverse;
use std::collections::BTreeSet;

pub fn run(model: &mut Model<'_>) {
    let (lowest, highest) = model.count_bounds(|node| model.nodes[node].partitions.len());
    let entry = |model: &Model<'_>, node: usize| (model.nodes[node].partitions.len(), node);
    let mut targets = BTreeSet::from_iter(
        model
            .balanced_nodes()
            .into_iter()
            .map(|node| entry(model, node)),
    );
    // A source from which nothing can be moved is dropped from this set.
    let mut sources = targets.clone();
    let mut surplus_by_topic = vec![0; model.topic_count];
    while !model.is_plan_full()
        && let Some((count, from)) = sources.pop_last()
    {
        let is_worthwhile =
            |other: usize| other + 2 <= count && (count > highest || other < lowest);
        let mut closed_racks = BTreeSet::new();
        let mut candidates = targets
            .iter()
            .take_while(|(other, _)| is_worthwhile(*other));
        let found = candidates.find_map(|(_, to)| {
            let rack = model.nodes[*to].rack;
            let may_enter = |it: &usize| {
                model.partitions[*it].may_balance() && model.keeps_racks(*it, from, rack)
            };
            if closed_racks.contains(&rack) || !model.nodes[from].partitions.iter().any(may_enter) {
                closed_racks.insert(rack);
                return None;
            }
            Some((best_replica(model, from, *to, &mut surplus_by_topic)?, *to))
        });
        let Some((partition, to)) = found else {
            continue;
        };
        for node in [from, to] {
            targets.remove(&entry(model, node));
            sources.remove(&entry(model, node));
        }
        model.move_replica(partition, from, to, Goal::Replicas);
        for node in [from, to] {
            targets.insert(entry(model, node));
            sources.insert(entry(model, node));
        }
    }
}

/// Takes from the topic that is most concentrated on `from`. Partitions of one topic tend to be
/// alike, so that also evens out the load. `surplus_by_topic` is all zeros before and after.
fn best_replica(
    model: &Model<'_>,
    from: usize,
    to: usize,
    surplus_by_topic: &mut [i32],
) -> Option<usize> {
    let (source, target) = (&model.nodes[from], &model.nodes[to]);
    if target.available_bytes == 0 {
        return None;
    }
    let topic_of = |partition: &usize| model.partitions[*partition].topic_number;
    source
        .partitions
        .iter()
        .for_each(|it| surplus_by_topic[topic_of(it)] += 1);
    target
        .partitions
        .iter()
        .for_each(|it| surplus_by_topic[topic_of(it)] -= 1);
    let wants_leader = source.totals.leaders > target.totals.leaders + 1;
    let movable = source
        .partitions
        .iter()
        .filter(|it| model.partitions[**it].may_balance() && model.can_move(**it, from, to));
    let best = movable.max_by_key(|it| {
        let partition = &model.partitions[**it];
        let is_leader = partition.replicas[0] == from;
        (
            surplus_by_topic[topic_of(it)],
            is_leader == wants_leader,
            Reverse(partition.load.bytes),
        )
    });
    (source.partitions.iter().chain(&target.partitions))
        .for_each(|it| surplus_by_topic[topic_of(it)] = 0);
    best.copied()
}
