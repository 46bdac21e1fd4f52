//! The sticky task assignor.
//!
//! The members' numbers of active tasks differ by at most one, as do their numbers of stateful
//! ones. Within those limits, a task stays with its member, or else moves to a process that has a
//! standby of it. Standby tasks then even out the total load, and each copy of a task is in a
//! different process.

use super::layout::SubtopologyTasks;
use super::{TaskKey, TaskRole, Tasks};
use crate::Name;
use std::collections::{BTreeMap, BTreeSet};

/// The number of equally loaded processes that are compared for a task, which bounds the work.
const MAX_CANDIDATES: usize = 16;

/// A member as the assignor sees it.
pub(super) struct Assignee<'a> {
    pub process: &'a Name,
    pub previous: Option<&'a Tasks>,
}

/// The placement of one task. Members are identified by their position in the input.
#[derive(Default)]
struct Placement {
    is_stateful: bool,
    previous_active: Option<usize>,
    previous_standbys: Vec<usize>,
    /// The members that get the task. The first one runs it, and the others are standbys.
    holders: Vec<usize>,
}

/// Placements by subtopology and partition.
type Placements<'a> = BTreeMap<(&'a Name, i32), Placement>;

/// Returns the target of each member, in the order of `members`, which must not be empty.
pub(super) fn assign(
    members: &[Assignee<'_>],
    subtopologies: &BTreeMap<Name, SubtopologyTasks>,
    standby_replicas: usize,
) -> Vec<Tasks> {
    let (mut placements, mut stateless): (Placements<'_>, Placements<'_>) =
        previous_placements(members, subtopologies)
            .into_iter()
            .partition(|(_, placement)| placement.is_stateful);
    let mut loads = Loads::new(members);

    // Stateful tasks are placed first, so that they are also balanced among themselves.
    place_active_tasks(&mut placements, &mut loads);
    place_active_tasks(&mut stateless, &mut loads);
    placements.append(&mut stateless);
    place_standby_tasks(&mut placements, &mut loads, standby_replicas);

    let mut targets = vec![Tasks::new(); members.len()];
    for ((subtopology, partition), placement) in placements {
        let roles = std::iter::once(TaskRole::Active).chain(std::iter::repeat(TaskRole::Standby));
        for (member, role) in placement.holders.into_iter().zip(roles) {
            let key = TaskKey {
                role,
                subtopology: subtopology.clone(),
            };
            targets[member].entry(key).or_default().insert(partition);
        }
    }
    targets
}

fn previous_placements<'a>(
    members: &[Assignee<'a>],
    subtopologies: &'a BTreeMap<Name, SubtopologyTasks>,
) -> Placements<'a> {
    let mut placements = Placements::new();
    for (id, tasks) in subtopologies {
        for partition in 0..tasks.count {
            placements.entry((id, partition)).or_default().is_stateful = tasks.is_stateful;
        }
    }

    for (member, assignee) in members.iter().enumerate() {
        for (key, partitions) in assignee.previous.into_iter().flatten() {
            for partition in partitions {
                let Some(placement) = placements.get_mut(&(&key.subtopology, *partition)) else {
                    continue;
                };
                match key.role {
                    TaskRole::Active => placement.previous_active = Some(member),
                    TaskRole::Standby => placement.previous_standbys.push(member),
                }
            }
        }
    }
    placements
}

fn place_active_tasks(placements: &mut Placements<'_>, loads: &mut Loads) {
    // Including the tasks placed earlier, every member gets `quota`, and `spare` get one more.
    let total = placements.len() + loads.by_member.iter().sum::<usize>();
    let quota = total / loads.by_member.len();
    let above_quota = loads.by_member.iter().filter(|load| **load > quota).count();
    let mut spare = (total % loads.by_member.len()).saturating_sub(above_quota);
    let mut offer = |loads: &mut Loads, placement: &mut Placement, member: usize| {
        let load = loads.by_member[member];
        if placement.holders.is_empty() && load < quota + spare.min(1) {
            spare -= usize::from(load == quota);
            loads.add(placement, member);
        }
    };

    // In this order, a member with too many tasks loses some of each subtopology.
    let mut by_partition = Vec::from_iter(placements.iter_mut());
    by_partition.sort_by_key(|((_, partition), _)| *partition);
    for (_, placement) in by_partition {
        if let Some(member) = placement.previous_active {
            offer(loads, placement, member);
        }
    }

    // Any thread of a process can use the state that a standby task has copied.
    for placement in placements.values_mut() {
        for member in placement.previous_standbys.clone() {
            offer(loads, placement, member);
            if let Some(sibling) = loads.least_loaded_in(loads.process_of[member]) {
                offer(loads, placement, sibling);
            }
        }
    }

    for placement in placements.values_mut() {
        loads.fill(placement, 1);
    }
}

fn place_standby_tasks(
    placements: &mut Placements<'_>,
    loads: &mut Loads,
    standby_replicas: usize,
) {
    let standbys = standby_replicas.min(loads.processes.len() - 1);
    let active_count = placements.len();
    let mut stateful = Vec::from_iter(
        placements
            .values_mut()
            .filter(|placement| placement.is_stateful),
    );
    let quota = (active_count + stateful.len() * standbys).div_ceil(loads.by_member.len());

    for placement in &mut stateful {
        let previous_standbys = std::mem::take(&mut placement.previous_standbys);
        for member in placement
            .previous_active
            .into_iter()
            .chain(previous_standbys)
        {
            if placement.holders.len() <= standbys
                && loads.by_member[member] < quota
                && !loads.is_held_in(placement, loads.process_of[member])
            {
                loads.add(placement, member);
            }
        }
    }

    for placement in stateful {
        loads.fill(placement, 1 + standbys);
    }
}

/// The number of tasks that each member and process has so far.
#[derive(Default)]
struct Loads {
    by_member: Vec<usize>,
    /// The position in `processes` of each member's process.
    process_of: Vec<usize>,
    processes: Vec<ProcessLoad>,
    /// The processes, starting with the one that should get the next task.
    queue: BTreeSet<ProcessRank>,
}

#[derive(Default)]
struct ProcessLoad {
    total: usize,
    /// The load and the position of each member.
    members: BTreeSet<(usize, usize)>,
    /// The number of standbys in this process, by the process that has their active task.
    standbys_for: BTreeMap<usize, usize>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ProcessRank {
    lowest_member_load: usize,
    total: usize,
    process: usize,
}

impl Loads {
    fn new(members: &[Assignee<'_>]) -> Loads {
        let mut loads = Loads::default();
        let mut positions = BTreeMap::new();
        for (member, assignee) in members.iter().enumerate() {
            let process = *positions
                .entry(assignee.process)
                .or_insert(loads.processes.len());
            loads
                .processes
                .resize_with(positions.len(), ProcessLoad::default);
            loads.processes[process].members.insert((0, member));
            loads.process_of.push(process);
            loads.by_member.push(0);
        }
        loads.queue = (0..positions.len())
            .map(|process| loads.rank(process))
            .collect();
        loads
    }

    fn rank(&self, process: usize) -> ProcessRank {
        ProcessRank {
            lowest_member_load: self
                .least_loaded_in(process)
                .map_or(0, |member| self.by_member[member]),
            total: self.processes[process].total,
            process,
        }
    }

    fn least_loaded_in(&self, process: usize) -> Option<usize> {
        self.processes[process]
            .members
            .first()
            .map(|(_, member)| *member)
    }

    fn is_held_in(&self, placement: &Placement, process: usize) -> bool {
        placement
            .holders
            .iter()
            .any(|holder| self.process_of[*holder] == process)
    }

    fn add(&mut self, placement: &mut Placement, member: usize) {
        let process = self.process_of[member];
        if let Some(active) = self.active_process(placement) {
            *self.processes[process]
                .standbys_for
                .entry(active)
                .or_default() += 1;
        }
        placement.holders.push(member);
        let old_rank = self.rank(process);

        let load = self.by_member[member];
        self.by_member[member] = load + 1;
        self.processes[process].total += 1;
        self.processes[process].members.remove(&(load, member));
        self.processes[process].members.insert((load + 1, member));

        let new_rank = self.rank(process);
        self.queue.remove(&old_rank);
        self.queue.insert(new_rank);
    }

    fn active_process(&self, placement: &Placement) -> Option<usize> {
        placement
            .holders
            .first()
            .map(|member| self.process_of[*member])
    }

    /// Returns the least loaded member that may hold a task. Ties spread the standbys of a process,
    /// because its tasks are spread over all other processes when it fails.
    fn next_holder(&self, placement: &Placement) -> Option<usize> {
        let mut candidates = self
            .queue
            .iter()
            .filter(|rank| !self.is_held_in(placement, rank.process))
            .peekable();
        let lowest_load = candidates.peek()?.lowest_member_load;

        let active = self.active_process(placement);
        let best = candidates
            .take(MAX_CANDIDATES)
            .take_while(|rank| rank.lowest_member_load == lowest_load)
            .min_by_key(|rank| {
                let standbys = &self.processes[rank.process].standbys_for;
                active
                    .and_then(|process| standbys.get(&process).copied())
                    .unwrap_or(0)
            })?;
        self.least_loaded_in(best.process)
    }

    /// Gives a task to the least loaded members of other processes, until it has `copies` holders.
    fn fill(&mut self, placement: &mut Placement, copies: usize) {
        for _ in placement.holders.len()..copies {
            if let Some(member) = self.next_holder(placement) {
                self.add(placement, member);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::proptest;

    fn active(tasks: &Tasks) -> BTreeSet<i32> {
        tasks
            .get(&TaskRole::Active.key("0"))
            .cloned()
            .unwrap_or_default()
    }

    /// Assigns 12 stateful and `stateless` other tasks to `size` processes, with one standby.
    fn assign_to(size: usize, stateless: i32, previous: &[Tasks]) -> Vec<Tasks> {
        let tasks = |count, is_stateful| SubtopologyTasks { count, is_stateful };
        let subtopologies = BTreeMap::from([
            (Name::from("0"), tasks(12, true)),
            (Name::from("1"), tasks(stateless, false)),
        ]);
        let processes = Vec::from_iter((0..size).map(|id| Name::from(id.to_string())));
        let members = Vec::from_iter((0..size).map(|member| Assignee {
            process: &processes[member],
            previous: previous.get(member),
        }));
        assign(&members, &subtopologies, 1)
    }

    #[test]
    fn tasks_fail_over_to_their_standbys() {
        for failed in 0..4 {
            let mut previous = assign_to(4, 0, &[]);
            previous.remove(failed);
            for (before, after) in previous.iter().zip(assign_to(3, 0, &previous)) {
                let held = BTreeSet::from_iter(before.values().flatten().copied());
                assert!(active(&after).is_subset(&held));
            }
        }
    }

    #[test]
    fn stateful_tasks_stay_balanced_among_stateless_ones() {
        let mut targets: Vec<Tasks> = Vec::new();
        for size in 1..=6_usize {
            targets = assign_to(size, 12, &targets);
            for target in &targets {
                let stateful = active(target).len();
                let total = stateful + target[&TaskRole::Active.key("1")].len();
                assert!((stateful * size).abs_diff(12) < size);
                assert!((total * size).abs_diff(24) < size);
            }
        }
    }

    proptest! {
        #[test]
        fn growing_group_stays_balanced_and_sticky(
            processes in vec(0..4_u8, 1..8),
            count in 1..20_i32,
            standbys in 0..3_usize,
        ) {
            let processes = Vec::from_iter(processes.iter().map(|id| Name::from(id.to_string())));
            let tasks = SubtopologyTasks { count, is_stateful: true };
            let subtopologies = BTreeMap::from([(Name::from("0"), tasks)]);

            let mut previous: Vec<Tasks> = Vec::new();
            for size in 1..=processes.len() {
                let members = Vec::from_iter((0..size).map(|member| Assignee {
                    process: &processes[member],
                    previous: previous.get(member),
                }));
                let targets = assign(&members, &subtopologies, standbys);

                let quota = count as usize / size;
                let mut copies = BTreeSet::new();
                for (member, target) in members.iter().zip(&targets) {
                    assert!((quota..=quota + 1).contains(&active(target).len()));
                    if let Some(before) = member.previous {
                        assert!(active(target).is_subset(&active(before)));
                    }
                    for partition in target.values().flatten() {
                        assert!(copies.insert((member.process.clone(), *partition)));
                    }
                }

                let process_count = BTreeSet::from_iter(&processes[..size]).len();
                assert_eq!(copies.len(), count as usize * process_count.min(1 + standbys));
                assert_eq!(targets.iter().flat_map(active).count(), count as usize);
                previous = targets;
            }
        }
    }
}
