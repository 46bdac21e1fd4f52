//! The planner's working copy of the cluster, on which it tries out moves. Brokers and partitions are
//! referred to by their positions.

use crate::leader_racks::{self, PreferredRackEffect};
use crate::{
    BrokerStatus, BrokerTotals, Goal, MAX_MOVES, Mobility, Move, PartitionLoad, PlannerInput,
    ReassignmentWait,
};
use millrace_metadata::{BrokerId, BrokerState, Partition, Topic, preferred_leader_racks};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

/// A tenth of a broker's available space is left for its existing partitions to grow.
const HEADROOM_DIVISOR: u64 = 10;
/// A scan of a broker's replicas chooses one move for each this many of them.
const REPLICAS_PER_MOVE: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    /// Gives and takes replicas.
    Balanced,
    /// Cordoned: keeps its replicas and takes none.
    Fixed,
    /// Like `Fixed`, and postpones balancing until it returns or is dead.
    Down,
    Evacuated(Goal),
}

pub struct Node {
    pub id: BrokerId,
    /// Brokers without a rack count as one rack.
    pub rack: usize,
    pub role: NodeRole,
    pub is_up: bool,
    pub partitions: BTreeSet<usize>,
    pub totals: BrokerTotals,
    /// The part of `totals.leaders` that belongs to topics with preferred racks.
    pub leaders_with_preference: usize,
    /// Moves onto the broker lower this. Moves off it do not raise it, since they may come later.
    pub available_bytes: u64,
    /// Its replicas' bytes plus the available space.
    pub capacity_bytes: u64,
    max_replicas: usize,
}

pub struct PartitionModel<'a> {
    pub topic: &'a Topic,
    /// The topic's position among all topics.
    pub topic_number: usize,
    pub index: usize,
    /// Preferred leader first.
    pub replicas: Vec<usize>,
    pub load: PartitionLoad,
    pub mobility: Mobility,
    pub wait: Option<ReassignmentWait>,
}

impl<'a> PartitionModel<'a> {
    pub fn current(&self) -> &'a Partition {
        &self.topic.partitions[self.index]
    }

    pub fn may_balance(&self) -> bool {
        self.mobility >= Mobility::ExceptForLoad
    }
}

/// A topic with at least as many partitions as there are brokers to balance. Its partitions tend to
/// be alike, so it should be spread evenly by itself.
pub struct WideTopic {
    pub partitions: Range<usize>,
    /// For each broker.
    pub leaders: Vec<usize>,
    pub replicas: Vec<usize>,
}

/// Tests count the lookups of partitions, as a measure of the planner's work.
#[cfg(test)]
type PartitionList<'a> = crate::tests::work::CountingVec<PartitionModel<'a>>;
#[cfg(not(test))]
type PartitionList<'a> = Vec<PartitionModel<'a>>;

pub struct Model<'a> {
    pub nodes: Vec<Node>,
    pub partitions: PartitionList<'a>,
    pub topic_count: usize,
    /// By topic number.
    pub wide_topics: BTreeMap<usize, WideTopic>,
    /// The racks that each topic prefers for its leaders, by topic number.
    preferred_racks: Vec<Vec<usize>>,
    pub tolerance_percent: u32,
    /// The partitions that have been moved, each with the first goal that did so.
    moved: BTreeMap<usize, Goal>,
    /// The reassignments in progress that are to be cancelled.
    cancelled: Vec<Move>,
}

impl WideTopic {
    fn count(&mut self, replicas: &[usize], change: isize) {
        let add = |count: &mut usize| *count = count.saturating_add_signed(change);
        add(&mut self.leaders[replicas[0]]);
        replicas
            .iter()
            .for_each(|node| add(&mut self.replicas[*node]));
    }
}

impl<'a> Model<'a> {
    pub fn new(input: &PlannerInput<'a>) -> Model<'a> {
        let image = input.image;
        let topic_count = image.topics.len() + image.topics.kept_count();
        let mut model = Model {
            nodes: Vec::new(),
            partitions: PartitionList::with_capacity(image.usage.partitions()),
            topic_count,
            wide_topics: BTreeMap::new(),
            preferred_racks: Vec::with_capacity(topic_count),
            tolerance_percent: input.tolerance_percent,
            moved: BTreeMap::new(),
            cancelled: Vec::new(),
        };

        let mut racks = HashMap::new();
        let mut positions = HashMap::new();
        for broker in image
            .brokers
            .values()
            .filter(|it| !it.is_dedicated_controller)
        {
            let next_rack = racks.len();
            let rack = *racks.entry(broker.rack.as_deref()).or_insert(next_rack);
            positions.insert(broker.id, model.add_node(input, broker.id, rack));
        }

        for (topic_number, topic) in image.topics.stored().enumerate() {
            let preferred_racks = preferred_leader_racks(&topic.configs)
                .filter_map(|name| racks.get(&Some(name)).copied())
                .collect();
            model.preferred_racks.push(preferred_racks);

            for (index, partition) in topic.partitions.iter().enumerate() {
                // The planner must not panic if a replica's broker is missing from the image.
                let replicas: Vec<usize> = partition
                    .target_members()
                    .map(|(_, id)| {
                        *positions
                            .entry(id)
                            .or_insert_with(|| model.add_node(input, id, 0))
                    })
                    .collect();
                let status = (input.partition)(partition.group);
                if topic.is_kept() && !partition.is_reassigning() && !model.is_leaving(&replicas) {
                    model.credit_kept_partition(topic, &replicas, status.load.bytes);
                    continue;
                }

                let limit = match () {
                    () if !partition.can_be_reassigned() => Mobility::Offline,
                    () if topic.is_pinned || partition.is_reassigning() => Mobility::EvacuationOnly,
                    () if topic.is_kept() => Mobility::EvacuationOnly,
                    () => Mobility::Free,
                };
                model.add_partition(PartitionModel {
                    topic,
                    topic_number,
                    index,
                    replicas,
                    load: status.load,
                    wait: status.wait,
                    mobility: status.mobility.min(limit),
                });
            }
        }

        model.index_by_node();
        model.find_wide_topics();
        for node in &mut model.nodes {
            node.capacity_bytes = node.totals.bytes.saturating_add(node.available_bytes);
            node.available_bytes -= node.available_bytes / HEADROOM_DIVISOR;
        }
        model
    }

    /// Returns whether one of these brokers is being evacuated.
    fn is_leaving(&self, replicas: &[usize]) -> bool {
        let is_evacuated = |node: &usize| matches!(self.nodes[*node].role, NodeRole::Evacuated(_));
        replicas.iter().any(is_evacuated)
    }

    /// Accounts for a kept partition that stays where it is. It is not load, and gives way to the
    /// replicas that are moved to its brokers, so it is left out and its space counts as available.
    fn credit_kept_partition(&mut self, topic: &Topic, replicas: &[usize], bytes: u64) {
        for node in replicas {
            let node = &mut self.nodes[*node];
            node.max_replicas = node.max_replicas.saturating_sub(1);
            if node.is_up && !topic.is_held() {
                node.available_bytes = node.available_bytes.saturating_add(bytes);
            }
        }
    }

    /// Builds each broker's set at once, which is much faster than inserting into it.
    fn index_by_node(&mut self) {
        let by_node = self.group_by_node(0..self.partitions.len());
        for (node, partitions) in self.nodes.iter_mut().zip(by_node) {
            node.partitions = BTreeSet::from_iter(partitions);
        }
    }

    /// Returns, for each broker, those of the partitions that have a replica on it.
    pub fn group_by_node(&self, partitions: impl Iterator<Item = usize>) -> Vec<Vec<usize>> {
        let mut by_node = vec![Vec::new(); self.nodes.len()];
        for partition in partitions {
            for node in &self.partitions[partition].replicas {
                by_node[*node].push(partition);
            }
        }
        by_node
    }

    fn find_wide_topics(&mut self) {
        let min_partitions = self.balanced_nodes().len();
        let mut start = 0;
        for partitions in self
            .partitions
            .chunk_by(|a, b| a.topic_number == b.topic_number)
        {
            let range = start..start + partitions.len();
            start = range.end;
            if partitions.len() >= min_partitions {
                let zeros = vec![0; self.nodes.len()];
                let mut topic = WideTopic {
                    partitions: range,
                    leaders: zeros.clone(),
                    replicas: zeros,
                };
                partitions
                    .iter()
                    .for_each(|partition| topic.count(&partition.replicas, 1));
                self.wide_topics.insert(partitions[0].topic_number, topic);
            }
        }
    }

    pub fn wide_topic(&self, partition: usize) -> Option<&WideTopic> {
        self.wide_topics
            .get(&self.partitions[partition].topic_number)
    }

    /// Returns whether the leaders of the partition's topic stay as even if `to` leads it.
    pub fn keeps_topic_leaders_even(&self, partition: usize, to: usize) -> bool {
        let from = self.partitions[partition].replicas[0];
        self.wide_topic(partition)
            .is_none_or(|topic| topic.leaders[from] > topic.leaders[to])
    }

    /// Returns whether the topic prefers a rack that exists.
    pub fn has_preference(&self, topic_number: usize) -> bool {
        !self.preferred_racks[topic_number].is_empty()
    }

    /// Returns the broker's leaders among the topics with preferred racks, or among the others.
    pub fn leaders(&self, node: usize, has_preference: bool) -> usize {
        let node = &self.nodes[node];
        if has_preference {
            node.leaders_with_preference
        } else {
            node.totals.leaders - node.leaders_with_preference
        }
    }

    pub fn is_in_preferred_rack(&self, topic_number: usize, node: usize) -> bool {
        self.preferred_racks[topic_number].contains(&self.nodes[node].rack)
    }

    fn add_node(&mut self, input: &PlannerInput<'_>, id: BrokerId, rack: usize) -> usize {
        let status = input.brokers.get(&id).copied();
        let role = match (
            status.unwrap_or(BrokerStatus::Down),
            input.image.broker_state(id),
        ) {
            (BrokerStatus::AboutToDrain, _) | (_, BrokerState::Draining) => {
                NodeRole::Evacuated(Goal::Drain)
            }
            (BrokerStatus::Dead, _) => NodeRole::Evacuated(Goal::Rebuild),
            _ if !input.image.brokers.contains_key(&id) => NodeRole::Evacuated(Goal::Rebuild),
            _ if !input.image.accepts_replicas(id) => NodeRole::Fixed,
            (BrokerStatus::Down, _) => NodeRole::Down,
            (BrokerStatus::Up { .. }, _) => NodeRole::Balanced,
        };
        self.nodes.push(Node {
            id,
            rack,
            role,
            is_up: matches!(
                status,
                Some(BrokerStatus::Up { .. } | BrokerStatus::AboutToDrain)
            ),
            partitions: BTreeSet::new(),
            totals: BrokerTotals::default(),
            leaders_with_preference: 0,
            available_bytes: match status {
                Some(BrokerStatus::Up { available_bytes }) => available_bytes,
                _ => 0,
            },
            capacity_bytes: 0,
            // The replicas of kept topics give way to those that are moved here.
            max_replicas: (input.max_replicas)(id)
                .saturating_add(input.image.usage.kept_replicas(id)),
        });
        self.nodes.len() - 1
    }

    fn add_partition(&mut self, partition: PartitionModel<'a>) {
        let at = self.partitions.len();
        for node in &partition.replicas {
            let node = &mut self.nodes[*node];
            // The space of a replica that is being filled is not taken yet.
            if partition.current().adding.contains(&node.id) {
                node.available_bytes = node.available_bytes.saturating_sub(partition.load.bytes);
            }
        }
        self.partitions.push(partition);
        self.count(at, u64::saturating_add);
    }

    /// Adds a partition to the totals of its brokers, or subtracts it.
    fn count(&mut self, partition: usize, apply: fn(u64, u64) -> u64) {
        let PartitionModel {
            replicas,
            load,
            topic_number,
            ..
        } = &self.partitions[partition];
        if self.has_preference(*topic_number) {
            let leaders = &mut self.nodes[replicas[0]].leaders_with_preference;
            *leaders = apply(*leaders as u64, 1) as usize;
        }

        for (position, node) in replicas.iter().enumerate() {
            let totals = &mut self.nodes[*node].totals;
            totals.bytes = apply(totals.bytes, load.bytes);
            totals.write_rate = apply(totals.write_rate, load.write_rate);
            if position == 0 {
                totals.leaders = apply(totals.leaders as u64, 1) as usize;
                totals.leader_rate = apply(
                    totals.leader_rate,
                    load.write_rate.saturating_add(load.read_rate),
                );
            }
        }
    }

    /// Returns whether it makes sense to balance: no broker is expected to return, and no evacuation
    /// is about to change the load.
    pub fn is_stable(&self) -> bool {
        let is_any_down = self.nodes.iter().any(|node| node.role == NodeRole::Down);
        !is_any_down && !self.has_moves()
    }

    pub fn has_moves(&self) -> bool {
        !self.moved.is_empty() || !self.cancelled.is_empty()
    }

    pub fn is_plan_full(&self) -> bool {
        self.moved.len() >= MAX_MOVES
    }

    pub fn balanced_nodes(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|node| self.nodes[*node].role == NodeRole::Balanced)
            .collect()
    }

    /// Returns the lowest and the highest count that is close enough to the average of `nodes`.
    pub fn count_bounds(&self, nodes: &[usize], count: impl Fn(usize) -> usize) -> (usize, usize) {
        let total: usize = nodes.iter().map(|node| count(*node)).sum();
        let nodes = nodes.len().max(1);
        let tolerance = self.tolerance_percent.min(100) as usize;
        let lowest = (total * (100 - tolerance)).div_ceil(nodes * 100);
        let highest = total * (100 + tolerance) / (nodes * 100);
        (
            lowest.min(total / nodes),
            highest.max(total.div_ceil(nodes)),
        )
    }

    /// Returns how many moves to choose after one scan of `scanned` replicas, between two brokers
    /// whose counts differ by `gap`. The work for each move then has a fixed bound.
    ///
    /// A batch is small enough that the two brokers do not pass the count at which all brokers end,
    /// and that a plan is still spread over many brokers, which can copy at the same time.
    pub fn batch_size(&self, scanned: usize, gap: usize) -> usize {
        (scanned / REPLICAS_PER_MOVE)
            .min(gap / self.nodes.len())
            .max(1)
    }

    /// Returns whether any replica on `from` that may be balanced can move to the rack of `to`.
    pub fn can_enter_rack(&self, from: usize, to: usize) -> bool {
        self.nodes[from].partitions.iter().any(|at| {
            let partition = &self.partitions[*at];
            partition.may_balance()
                && self.keeps_racks(*at, from, self.nodes[to].rack)
                && leader_racks::effect_of_move(self, partition, from, to)
                    != PreferredRackEffect::Leaves
        })
    }

    /// Returns whether a replica of the partition other than the one on `except` is in `rack`.
    pub fn has_rack(&self, partition: usize, except: usize, rack: usize) -> bool {
        self.partitions[partition]
            .replicas
            .iter()
            .any(|node| *node != except && self.nodes[*node].rack == rack)
    }

    /// Returns whether the partition is in as many racks as before if its replica on `from` moves to
    /// `rack`.
    pub fn keeps_racks(&self, partition: usize, from: usize, rack: usize) -> bool {
        !self.has_rack(partition, from, rack)
            || self.has_rack(partition, from, self.nodes[from].rack)
    }

    pub fn has_space(&self, node: usize, partition: usize) -> bool {
        let node = &self.nodes[node];
        node.partitions.len() < node.max_replicas
            && node.available_bytes > self.partitions[partition].load.bytes
    }

    pub fn can_move(&self, partition: usize, from: usize, to: usize) -> bool {
        self.nodes[to].role == NodeRole::Balanced
            && !self.partitions[partition].replicas.contains(&to)
            && self.keeps_racks(partition, from, self.nodes[to].rack)
            && self.has_space(to, partition)
    }

    pub fn move_replica(&mut self, partition: usize, from: usize, to: usize, goal: Goal) {
        self.change(partition, goal, |replicas| {
            replicas
                .iter_mut()
                .filter(|node| **node == from)
                .for_each(|node| *node = to);
        });
        self.nodes[from].partitions.remove(&partition);
        let target = &mut self.nodes[to];
        target.partitions.insert(partition);
        let bytes = self.partitions[partition].load.bytes;
        target.available_bytes = target.available_bytes.saturating_sub(bytes);
    }

    /// Makes the replica on `to` the preferred leader.
    pub fn move_leader(&mut self, partition: usize, to: usize, goal: Goal) {
        self.change(partition, goal, |replicas| {
            replicas.sort_by_key(|node| *node != to)
        });
    }

    fn change(&mut self, partition: usize, goal: Goal, change: impl FnOnce(&mut Vec<usize>)) {
        self.count(partition, u64::saturating_sub);
        let PartitionModel {
            replicas,
            topic_number,
            ..
        } = &mut self.partitions[partition];
        let mut topic = self.wide_topics.get_mut(topic_number);
        topic.iter_mut().for_each(|topic| topic.count(replicas, -1));
        change(replicas);
        topic.iter_mut().for_each(|topic| topic.count(replicas, 1));
        self.count(partition, u64::saturating_add);
        self.moved.entry(partition).or_insert(goal);
    }

    pub fn cancel_reassignment(&mut self, partition: usize, goal: Goal) {
        let original = self.partitions[partition].current().original_replicas();
        self.cancelled.push(self.to_move(partition, original, goal));
    }

    pub fn into_moves(self) -> Vec<Move> {
        let moved = self.moved.iter().filter_map(|(at, goal)| {
            let partition = &self.partitions[*at];
            let to = partition.replicas.iter().map(|node| self.nodes[*node].id);
            let planned = self.to_move(*at, to.collect(), *goal);
            // The move of a partition that is being reassigned only shows that there will be space.
            (planned.from != planned.to && !partition.current().is_reassigning()).then_some(planned)
        });
        self.cancelled
            .iter()
            .cloned()
            .chain(moved)
            .take(MAX_MOVES)
            .collect()
    }

    fn to_move(&self, partition: usize, to: Vec<BrokerId>, goal: Goal) -> Move {
        let partition = &self.partitions[partition];
        let mut planned = Move {
            topic_id: partition.topic.id,
            partition: partition.index as u32,
            is_pinned: partition.topic.is_pinned,
            from: partition.current().replicas.clone(),
            to,
            bytes: 0,
            goal,
        };
        planned.bytes = partition
            .load
            .bytes
            .saturating_mul(planned.added().count() as u64);
        planned
    }
}
