//! The times at which a partition's leader appended batches that have no timestamp.
//!
//! A producer may send timestamp -1, and consumers must receive it unchanged. Kafka ages such
//! records by their segment file's modification time. Here the leader puts its clock into the entry
//! header, and the partition's replicated state remembers it for ranges of offsets.
//!
//! **Invariant:** a range's times enclose the append times of its batches. Merging ranges can
//! therefore delay the removal of a record, but never permits it earlier.

use super::ids::Offset;

/// Appends that are less than this far apart share a range.
pub const RESOLUTION_MS: i64 = 1000;

/// With this many ranges, a year of appends has an error below a fifth of each record's age.
const MAX_RANGES: usize = 256;

/// The oldest and the newest time of some batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeRange {
    pub oldest_ms: i64,
    pub newest_ms: i64,
}

impl TimeRange {
    pub fn at(time_ms: i64) -> TimeRange {
        TimeRange {
            oldest_ms: time_ms,
            newest_ms: time_ms,
        }
    }

    pub fn union(self, other: TimeRange) -> TimeRange {
        TimeRange {
            oldest_ms: self.oldest_ms.min(other.oldest_ms),
            newest_ms: self.newest_ms.max(other.newest_ms),
        }
    }

    fn width_ms(self) -> i64 {
        self.newest_ms.saturating_sub(self.oldest_ms)
    }
}

/// The append times of the batches without a timestamp in `base_offset..next_offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendedRange {
    pub base_offset: Offset,
    pub next_offset: Offset,
    pub times: TimeRange,
}

impl AppendedRange {
    fn extend_over(&mut self, next: AppendedRange) {
        self.next_offset = next.next_offset;
        self.times = self.times.union(next.times);
    }
}

/// Disjoint ranges in offset order. Empty if all batches of the partition have timestamps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppendTimes(Vec<AppendedRange>);

impl AppendTimes {
    /// Returns `None` if the ranges are too many or out of order.
    pub fn from_ranges(ranges: Vec<AppendedRange>) -> Option<AppendTimes> {
        let offsets = ranges
            .iter()
            .flat_map(|range| [range.base_offset, range.next_offset]);
        let is_valid = offsets.is_sorted() && ranges.len() <= MAX_RANGES;
        is_valid.then_some(AppendTimes(ranges))
    }

    pub fn ranges(&self) -> &[AppendedRange] {
        &self.0
    }

    /// Records an append at the end of the log.
    pub fn record(&mut self, base_offset: Offset, next_offset: Offset, time_ms: i64) {
        let times = TimeRange::at(time_ms);
        let range = AppendedRange {
            base_offset,
            next_offset,
            times,
        };
        match self.0.last_mut() {
            Some(last) if last.times.union(times).width_ms() < RESOLUTION_MS => {
                last.extend_over(range)
            }
            _ => self.0.push(range),
        }
        if self.0.len() > MAX_RANGES {
            self.merge_closest(time_ms);
        }
    }

    /// Merges the two neighbors that lose the least precision relative to their age.
    fn merge_closest(&mut self, now_ms: i64) {
        let relative_width = |second: &usize| {
            let times = self.0[*second - 1].times.union(self.0[*second].times);
            let age_ms = i128::from(now_ms.abs_diff(times.newest_ms));
            (i128::from(times.width_ms()) << 32) / (age_ms + 1)
        };
        let closest = (1..self.0.len()).min_by_key(relative_width);
        if let Some(second) = closest {
            let removed = self.0.remove(second);
            self.0[second - 1].extend_over(removed);
        }
    }

    /// Forgets the ranges that are entirely below `log_start`.
    pub fn truncate_from_start(&mut self, log_start: Offset) {
        self.0.retain(|range| range.next_offset > log_start);
    }

    /// Returns the times of the ranges that overlap `from..upto`.
    pub fn between(&self, from: Offset, upto: Offset) -> Option<TimeRange> {
        let first = self.0.partition_point(|range| range.next_offset <= from);
        self.0[first..]
            .iter()
            .take_while(|range| range.base_offset < upto)
            .map(|range| range.times)
            .reduce(TimeRange::union)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_ranges_stay_bounded_and_enclose_every_append_time() {
        let appends = 5000;
        let interval_ms = 60_000;
        let mut append_times = AppendTimes::default();
        for offset in 0..appends {
            append_times.record(Offset(offset), Offset(offset + 1), offset * interval_ms);
        }
        assert_eq!(append_times.ranges().len(), MAX_RANGES);
        for offset in 0..appends {
            let times = append_times
                .between(Offset(offset), Offset(offset + 1))
                .expect("every append is in a range");
            assert!((times.oldest_ms..=times.newest_ms).contains(&(offset * interval_ms)));
            assert!(times.width_ms() <= (appends - offset) * interval_ms / 5);
        }
        append_times.truncate_from_start(Offset(appends));
        assert_eq!(append_times, AppendTimes::default());
    }
}
