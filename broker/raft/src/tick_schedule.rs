//! Chooses the groups that get each tick.
//!
//! A tick reaches a bounded number of groups, which bounds the heartbeats that a worker sends. If
//! more groups are awake, they take turns. Urgent groups have a queue and a budget of their own, so
//! that neither kind can starve the other.

use std::collections::VecDeque;

/// Whether a group is ticked, and from which queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum TickMode {
    /// A client or a coordinator is waiting for the group.
    Urgent,
    Normal,
    #[default]
    Disabled,
}

/// The modes that have a queue, in the order of `TickSchedule::queues`.
const QUEUED_MODES: [TickMode; 2] = [TickMode::Urgent, TickMode::Normal];

#[derive(Clone, Copy, Default)]
struct SlotState {
    mode: TickMode,
    /// Whether the slot is in each queue. A change of mode, which happens twice for every write,
    /// leaves the slot in its old queue until its turn comes.
    is_queued: [bool; 2],
    /// When the group was last ticked, or when it woke up.
    last_tick: u64,
}

#[derive(Default)]
pub(super) struct TickSchedule {
    now: u64,
    slots: Vec<SlotState>,
    queues: [VecDeque<usize>; 2],
    awake_count: usize,
}

impl TickSchedule {
    /// Returns the number of ticks so far.
    pub(super) fn now(&self) -> u64 {
        self.now
    }

    pub(super) fn awake_count(&self) -> usize {
        self.awake_count
    }

    pub(super) fn is_awake(&self, slot: usize) -> bool {
        let state = self.slots.get(slot);
        state.is_some_and(|state| state.mode != TickMode::Disabled)
    }

    /// Returns the slots of the groups that are being ticked.
    pub(super) fn awake(&self) -> impl Iterator<Item = usize> + '_ {
        self.queues
            .iter()
            .zip(QUEUED_MODES)
            .flat_map(move |(queue, mode)| {
                queue
                    .iter()
                    .copied()
                    .filter(move |slot| self.slots[*slot].mode == mode)
            })
    }

    pub(super) fn set_mode(&mut self, slot: usize, mode: TickMode) {
        if slot >= self.slots.len() {
            self.slots.resize(slot + 1, SlotState::default());
        }
        let state = &mut self.slots[slot];
        if state.mode == mode {
            return;
        }
        if std::mem::replace(&mut state.mode, mode) == TickMode::Disabled {
            state.last_tick = self.now;
            self.awake_count += 1;
        }
        if mode == TickMode::Disabled {
            self.awake_count -= 1;
        } else if !std::mem::replace(&mut state.is_queued[mode as usize], true) {
            self.queues[mode as usize].push_back(slot);
        }
    }

    /// Advances the time by one tick. Returns at most `budget` slots from each queue, each with the
    /// number of ticks since its previous turn.
    pub(super) fn advance(&mut self, budget: usize) -> Vec<(usize, usize)> {
        self.now += 1;
        let mut due = Vec::new();
        for (queue, mode) in self.queues.iter_mut().zip(QUEUED_MODES) {
            let mut unvisited = queue.len();
            let limit = due.len().saturating_add(budget);
            while unvisited > 0
                && due.len() < limit
                && let Some(slot) = queue.pop_front()
            {
                unvisited -= 1;
                let state = &mut self.slots[slot];
                if state.mode == mode {
                    due.push((slot, (self.now - state.last_tick) as usize));
                    state.last_tick = self.now;
                    queue.push_back(slot);
                } else {
                    state.is_queued[mode as usize] = false;
                }
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_beyond_the_budget_take_turns_without_delaying_urgent_groups() {
        let mut schedule = TickSchedule::default();
        (0..3).for_each(|slot| schedule.set_mode(slot, TickMode::Normal));
        schedule.set_mode(9, TickMode::Urgent);
        assert_eq!(schedule.advance(2), [(9, 1), (0, 1), (1, 1)]);
        assert_eq!(schedule.advance(2), [(9, 1), (2, 2), (0, 1)]);
        assert_eq!(schedule.advance(2), [(9, 1), (1, 2), (2, 1)]);
    }

    #[test]
    fn group_that_changes_its_mode_is_ticked_once() {
        let mut schedule = TickSchedule::default();
        for mode in [TickMode::Normal, TickMode::Urgent, TickMode::Normal] {
            schedule.set_mode(0, mode);
        }
        assert_eq!(Vec::from_iter(schedule.awake()), [0]);
        assert_eq!(schedule.advance(9), [(0, 1)]);
        schedule.set_mode(0, TickMode::Disabled);
        assert_eq!((schedule.advance(9), schedule.awake_count()), (vec![], 0));
        schedule.set_mode(0, TickMode::Urgent);
        assert_eq!(schedule.advance(9), [(0, 1)]);
    }
}
