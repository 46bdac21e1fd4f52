//! A layout divides the partitions of a topic class into one contiguous range per subscriber.
//!
//! The ranges, in partition order, are called slots. Members with a previous assignment keep their
//! relative order and stay as close as possible to their old position. New members fill the slots
//! in between. Range lengths differ by at most one, and the longer ranges are placed so that as
//! many ranges as possible stay where they were.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;

/// The non-empty span of partition indexes that a member previously had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    pub start: usize,
    pub end: usize,
}

pub struct Layout {
    /// The range of each subscriber, by subscriber index.
    pub ranges: Vec<Range<usize>>,
}

impl Layout {
    /// Computes a layout. Without spans and racks this is Kafka's layout: ranges follow subscriber
    /// order, and the first subscribers get one extra partition.
    pub fn new(
        len: usize,
        spans: &[Option<Span>],
        racks: &[Option<usize>],
        replicas: &[HashMap<usize, usize>],
    ) -> Layout {
        let mut slots = slots(len, spans);
        let slot_ranges = ranges(len, spans, &slots);
        let mut open: Vec<usize> = (0..slots.len())
            .filter(|index| slots[*index].is_none())
            .collect();
        // A class may have fewer partitions than members. Give the non-empty ranges to the first
        // subscribers.
        open.sort_by_key(|slot| slot_ranges[*slot].is_empty());
        let mut new_members = NewMembers::new(spans, racks);
        open.retain(|slot| {
            let replica_counts = replicas.get(slot_ranges[*slot].clone()).unwrap_or(&[]);
            slots[*slot] = new_members.take_best_rack_match(replica_counts);
            slots[*slot].is_none()
        });
        for (slot, subscriber) in open.into_iter().zip(new_members.remaining()) {
            slots[slot] = Some(subscriber);
        }
        let mut ranges = vec![0..0; spans.len()];
        for (subscriber, range) in slots.into_iter().zip(slot_ranges) {
            if let Some(subscriber) = subscriber {
                ranges[subscriber] = range;
            }
        }
        Layout { ranges }
    }
}

/// Places the members that have a previous span into slots, leaving `None` for new members.
///
/// If a member left, its slot stays free because the others keep their positions. Otherwise a slot
/// opens in the middle, which moves fewer partitions than adding one at either end.
fn slots(len: usize, spans: &[Option<Span>]) -> Vec<Option<usize>> {
    let mut placed: Vec<(Span, usize)> = spans
        .iter()
        .enumerate()
        .filter_map(|(subscriber, span)| span.map(|span| (span, subscriber)))
        .collect();
    placed.sort_unstable();
    let mut slots = vec![None; spans.len()];
    let mut next = 0;
    for (index, (span, subscriber)) in placed.iter().enumerate() {
        let later = placed.len() - index - 1;
        let middle = (span.start + span.end) * slots.len() / (2 * len);
        let slot = middle.clamp(next, slots.len() - 1 - later);
        slots[slot] = Some(*subscriber);
        next = slot + 1;
    }
    slots
}

/// Returns the partition range of each slot.
fn ranges(len: usize, spans: &[Option<Span>], slots: &[Option<usize>]) -> Vec<Range<usize>> {
    let min_len = len / slots.len();
    let mut longer = len % slots.len();
    let ends = ends(len, spans, slots);
    let mut ranges = Vec::with_capacity(slots.len());
    let mut start = 0;
    for (slot, end) in ends.into_iter().enumerate() {
        let must_be_longer = longer == slots.len() - slot;
        let is_longer = longer > 0 && (must_be_longer || end > start + min_len);
        let range = start..start + min_len + usize::from(is_longer);
        longer -= usize::from(is_longer);
        start = range.end;
        ranges.push(range);
    }
    ranges
}

/// Returns the preferred end of each slot, based on the previous spans of its member and the next
/// member. A slot between two new members takes the preference of the slot after it.
fn ends(len: usize, spans: &[Option<Span>], slots: &[Option<usize>]) -> Vec<usize> {
    let span = |slot: usize| slots.get(slot).and_then(|subscriber| spans[(*subscriber)?]);
    let mut ends = vec![len; slots.len()];
    for slot in (0..slots.len().saturating_sub(1)).rev() {
        ends[slot] = match (span(slot), span(slot + 1)) {
            (Some(left), Some(right)) => usize::midpoint(left.end, right.start),
            (Some(left), None) => left.end,
            (None, Some(right)) => right.start,
            (None, None) => ends[slot + 1],
        };
    }
    ends
}

/// The members without a previous assignment that still need a slot, in subscriber order.
struct NewMembers {
    is_waiting: Vec<bool>,
    by_rack: HashMap<usize, VecDeque<usize>>,
}

impl NewMembers {
    fn new(spans: &[Option<Span>], racks: &[Option<usize>]) -> NewMembers {
        let is_waiting: Vec<bool> = spans.iter().map(Option::is_none).collect();
        let mut by_rack: HashMap<usize, VecDeque<usize>> = HashMap::new();
        for (subscriber, rack) in racks
            .iter()
            .enumerate()
            .filter(|(subscriber, _)| is_waiting[*subscriber])
        {
            if let Some(rack) = rack {
                by_rack.entry(*rack).or_default().push_back(subscriber);
            }
        }
        NewMembers {
            is_waiting,
            by_rack,
        }
    }

    /// Takes a member from the rack with the most replicas of a range, if any such member is
    /// waiting.
    fn take_best_rack_match(&mut self, replica_counts: &[HashMap<usize, usize>]) -> Option<usize> {
        let mut counts: HashMap<usize, usize> = HashMap::new();
        for (rack, count) in replica_counts.iter().flatten() {
            *counts.entry(*rack).or_insert(0) += count;
        }
        let waiting = |rack: &usize| self.by_rack.get(rack).map_or(0, VecDeque::len);
        let counts = counts.into_iter().filter(|(rack, _)| waiting(rack) > 0);
        // Ties go to the rack with the most waiting members.
        let best = counts.max_by_key(|(rack, count)| (*count, waiting(rack), usize::MAX - rack));
        let subscriber = self.by_rack.get_mut(&best?.0)?.pop_front()?;
        self.is_waiting[subscriber] = false;
        Some(subscriber)
    }

    fn remaining(&self) -> impl Iterator<Item = usize> {
        self.is_waiting
            .iter()
            .enumerate()
            .filter_map(|(subscriber, is_waiting)| is_waiting.then_some(subscriber))
    }
}
