//! Periodic wake-ups. A worker passes over its groups at a fixed rate and wakes the quiesced ones,
//! so that a missed event costs time and not correctness. More groups make a pass longer, and do
//! not raise the worker's idle cost.

use std::ops::Range;

use super::settings::RaftSettings;

/// The progress of a worker's pass over its slots.
#[derive(Default)]
pub(super) struct WakeUpSchedule {
    /// The slots that the current pass has yet to visit.
    remaining: Range<usize>,
    ticks_since_pass_began: usize,
}

impl WakeUpSchedule {
    /// Advances the time by one tick, and returns the slots whose turn has come.
    pub(super) fn advance(&mut self, slot_count: usize, settings: &RaftSettings) -> Vec<usize> {
        self.ticks_since_pass_began += 1;
        let is_pass_due = self.ticks_since_pass_began >= settings.wake_up_interval_ticks;
        if is_pass_due && self.remaining.is_empty() {
            self.remaining = 0..slot_count;
            self.ticks_since_pass_began = 0;
        }

        self.remaining
            .by_ref()
            .take(settings.wake_ups_per_tick)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns(slot_count: usize) -> [Vec<usize>; 7] {
        let settings = RaftSettings {
            wake_ups_per_tick: 2,
            wake_up_interval_ticks: 3,
            ..RaftSettings::default()
        };
        let mut schedule = WakeUpSchedule::default();
        std::array::from_fn(|_| schedule.advance(slot_count, &settings))
    }

    #[test]
    fn few_groups_wake_once_in_each_interval() {
        let expected: [&[usize]; 7] = [&[], &[], &[0], &[], &[], &[0], &[]];
        assert_eq!(turns(1), expected);
    }

    #[test]
    fn many_groups_all_wake_at_the_fixed_rate() {
        let expected: [&[usize]; 7] = [&[], &[], &[0, 1], &[2, 3], &[4, 5], &[6], &[0, 1]];
        assert_eq!(turns(7), expected);
    }
}
