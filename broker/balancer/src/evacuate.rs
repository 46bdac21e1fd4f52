//! Moves all replicas off draining and dead brokers, or explains why that is not possible.

use crate::model::{Model, Node, NodeRole};
use crate::{BlockedReassignment, Blocker, Mobility, leader_racks};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::BrokerId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub fn run(
    model: &mut Model<'_>,
    reassignments: &BTreeMap<RaftGroupId, BlockedReassignment>,
) -> BTreeMap<BrokerId, Blocker> {
    let mut replicas = Vec::new();
    for (from, node) in model.nodes.iter().enumerate() {
        if let NodeRole::Evacuated(goal) = node.role {
            replicas.extend(
                node.partitions
                    .iter()
                    .map(|partition| (*partition, from, goal)),
            );
        }
    }
    // Place the replicas of live topics before those of deleted ones, and large replicas first,
    // while there is still a choice of brokers with enough space.
    replicas.sort_by_key(|(at, ..)| {
        let partition = &model.partitions[*at];
        (
            partition.topic.is_kept(),
            Reverse(partition.load.bytes),
            *at,
        )
    });

    let targets = model.balanced_nodes();
    let mut blocked: BTreeMap<BrokerId, Blocker> = BTreeMap::new();
    let mut last_cancelled = None;
    for (partition, from, goal) in replicas {
        let id = model.nodes[from].id;
        if should_cancel(model, partition, from) {
            if last_cancelled.replace(partition) != Some(partition) {
                model.cancel_reassignment(partition, goal);
            }
            continue;
        }

        let target = best_target(model, &targets, partition, from);
        let is_offline = model.partitions[partition].mobility == Mobility::Offline;
        if let Some(to) = target.filter(|_| !is_offline) {
            model.move_replica(partition, from, to, goal);
            continue;
        }

        // A kept topic that cannot be moved is removed once it is all that a drain has left.
        let topic = model.partitions[partition].topic;
        if topic.is_kept() && !topic.is_held() {
            continue;
        }

        let blocker = blocked.entry(id).or_default();
        // The replicas of a blocked reassignment are counted below.
        let group = model.partitions[partition].current().group;
        blocker.replicas += usize::from(!reassignments.contains_key(&group));
        if blocker.reason.is_empty() || (target.is_none() && !blocker.lacks_capacity) {
            blocker.lacks_capacity = target.is_none();
            blocker.reason = explain(model, &targets, partition, from);
            if topic.is_held() {
                blocker.reason += "; the topic is deleted, and has been kept since a recovery of the \
                                   metadata, so `millracectl topic delete --purge` also helps";
            }
        }
    }

    report_blocked_reassignments(model, reassignments, &mut blocked);
    blocked
}

/// Reports the replicas that cannot leave because their partition's reassignment is blocked.
/// Cancelling it would discard the progress on a broker that is only restarting.
fn report_blocked_reassignments(
    model: &Model<'_>,
    reassignments: &BTreeMap<RaftGroupId, BlockedReassignment>,
    blocked: &mut BTreeMap<BrokerId, Blocker>,
) {
    let is_evacuated = |node: &&Node| matches!(node.role, NodeRole::Evacuated(_));
    let evacuated =
        BTreeSet::from_iter(model.nodes.iter().filter(is_evacuated).map(|node| node.id));
    for partition in model.partitions.iter().map(|partition| partition.current()) {
        let Some(reassignment) = reassignments.get(&partition.group) else {
            continue;
        };
        for id in partition
            .replicas
            .iter()
            .filter(|id| evacuated.contains(id))
        {
            let blocker = blocked.entry(*id).or_default();
            blocker.replicas += 1;
            if blocker.reason.is_empty() {
                blocker.reason.clone_from(&reassignment.explanation);
            }
        }
    }
}

/// A reassignment that adds a replica on an evacuated broker is cancelled. If that would change the
/// number of replicas and the broker is up, it completes instead, and the replica is moved later.
/// A reassignment that waits for an evacuated broker that is down is cancelled too.
fn should_cancel(model: &Model<'_>, partition: usize, from: usize) -> bool {
    let subject = &model.partitions[partition];
    let node = &model.nodes[from];
    let current = subject.current();
    if current.adding.contains(&node.id) {
        return !node.is_up || current.original_replicas().len() == subject.replicas.len();
    }
    let is_awaited = subject.wait.is_some_and(|wait| wait.broker == node.id);
    is_awaited && !node.is_up && current.is_reassigning() && !current.is_cancelled()
}

/// Prefers a new rack, then keeping a replica in the topic's preferred racks, and then the fewest
/// replicas of a wide topic, replicas, leaders and bytes.
fn best_target(
    model: &Model<'_>,
    targets: &[usize],
    partition: usize,
    from: usize,
) -> Option<usize> {
    let subject = &model.partitions[partition];
    let is_leader = subject.replicas[0] == from;
    let possible = targets
        .iter()
        .copied()
        .filter(|to| model.can_move(partition, from, *to));
    let topic = model.wide_topic(partition);
    possible.min_by_key(|to| {
        let node = &model.nodes[*to];
        let leaders = if is_leader { node.totals.leaders } else { 0 };
        (
            model.has_rack(partition, from, node.rack),
            leader_racks::effect_of_move(model, subject, from, *to),
            topic.map(|it| it.replicas[*to]),
            node.partitions.len(),
            leaders,
            node.totals.bytes,
        )
    })
}

fn explain(model: &Model<'_>, targets: &[usize], partition: usize, from: usize) -> String {
    let subject = &model.partitions[partition];
    let name = format!("{}-{}", subject.topic.name, subject.index);
    let mut candidates = targets.to_vec();
    let mut excludes_all = |is_suitable: &dyn Fn(usize) -> bool| {
        candidates.retain(|node| is_suitable(*node));
        candidates.is_empty()
    };
    if excludes_all(&|node| !subject.replicas.contains(&node)) {
        format!(
            "partition {name} has {} replica(s), and no other broker is up and accepts replicas; add \
             a broker, or lower the topic's replication factor",
            subject.replicas.len()
        )
    } else if excludes_all(&|node| model.keeps_racks(partition, from, model.nodes[node].rack)) {
        format!(
            "partition {name} would be in fewer racks; add a broker in the rack of broker {}",
            model.nodes[from].id
        )
    } else if excludes_all(&|node| model.has_space(node, partition)) {
        format!(
            "no remaining broker has space for partition {name} ({} bytes); add disk space or \
             brokers, delete data, or raise millrace.max.replicas.per.broker",
            subject.load.bytes
        )
    } else {
        format!(
            "partition {name} has no leader to copy it from; start its brokers, or delete the topic"
        )
    }
}
