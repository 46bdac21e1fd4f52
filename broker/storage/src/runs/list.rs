//! The list of a group's runs in memory.

use crate::indexed::IndexedTotals;
use crate::rows::SealedRun;
use millrace_common::ids::Offset;
use std::ops::Deref;
use std::sync::Arc;

/// Runs in offset order, which do not overlap. Periodic tasks look at every group, so a clone and
/// the totals cost the same however many runs there are.
#[derive(Clone, Default)]
pub(crate) struct RunList {
    runs: Arc<Vec<SealedRun>>,
    bytes: u64,
    indexed: IndexedTotals,
    oldest_indexed_segment: Option<u64>,
    open_count: usize,
}

impl Deref for RunList {
    type Target = [SealedRun];

    fn deref(&self) -> &[SealedRun] {
        &self.runs
    }
}

impl RunList {
    pub fn new(runs: Vec<SealedRun>) -> RunList {
        let mut list = RunList {
            runs: Arc::new(Vec::with_capacity(runs.len())),
            ..RunList::default()
        };
        runs.into_iter().for_each(|run| list.insert(run));
        list
    }

    /// Returns the size of the records in all runs.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the offset after the last run. Imported runs can extend past the start of the log.
    pub fn end_offset(&self) -> Offset {
        self.last().map_or(Offset(0), |run| run.next_offset)
    }

    /// Returns the runs that are entirely below `offset`.
    pub fn below(&self, offset: Offset) -> &[SealedRun] {
        &self[..self.partition_point(|run| run.next_offset <= offset)]
    }

    /// Returns the run that contains `offset`, if there is one, and all later runs.
    pub fn from(&self, offset: Offset) -> &[SealedRun] {
        &self[self.below(offset).len()..]
    }

    /// Returns the runs that end above `from` and start below `upto`.
    pub fn between(&self, from: Offset, upto: Offset) -> &[SealedRun] {
        let runs = self.from(from);
        &runs[..runs.partition_point(|run| run.base_offset < upto)]
    }

    pub fn indexed(&self) -> impl Iterator<Item = &SealedRun> {
        self.iter()
            .filter(|run| run.index_location().is_some())
            .take(self.indexed.runs)
    }

    pub fn indexed_totals(&self) -> IndexedTotals {
        self.indexed
    }

    /// Returns the oldest segment of the shared log that the indexed runs need.
    pub fn oldest_indexed_segment(&self) -> Option<u64> {
        self.oldest_indexed_segment
    }

    /// Returns the open runs, newest first. There is usually one, at the end of the list.
    pub fn open(&self) -> impl Iterator<Item = &SealedRun> {
        self.iter()
            .rev()
            .filter(|run| run.is_open())
            .take(self.open_count)
    }

    /// Returns the current state of `run`, which may have grown or been closed.
    pub fn current(&self, run: &SealedRun) -> Option<&SealedRun> {
        self.position_of(run).map(|at| &self[at])
    }

    /// Adds a run, or replaces its earlier state.
    pub fn insert(&mut self, run: SealedRun) {
        self.remove(&run);
        self.bytes += run.bytes;
        self.open_count += usize::from(run.is_open());
        if let Some(index) = run.index_location() {
            self.indexed.runs += 1;
            self.indexed.bytes += run.bytes;
            let oldest = self.oldest_indexed_segment.get_or_insert(u64::MAX);
            *oldest = index.first_segment.min(*oldest);
        }

        let at = self.partition_point(|other| other.base_offset < run.base_offset);
        let runs = Arc::make_mut(&mut self.runs);
        // Most idle partitions have one run, and the default would reserve room for four.
        runs.reserve_exact(usize::from(runs.is_empty()));
        runs.insert(at, run);
    }

    pub fn remove(&mut self, run: &SealedRun) {
        let Some(at) = self.position_of(run) else {
            return;
        };
        let removed = Arc::make_mut(&mut self.runs).remove(at);
        self.bytes -= removed.bytes;
        self.open_count -= usize::from(removed.is_open());

        if removed.index_location().is_some() {
            self.indexed.runs -= 1;
            self.indexed.bytes -= removed.bytes;
            // Relocation can put a run's entries after those of later runs.
            let indexes = self.indexed().filter_map(SealedRun::index_location);
            self.oldest_indexed_segment = indexes.map(|index| index.first_segment).min();
        }
    }

    /// Returns whether neither list has changed since one was cloned from the other.
    pub fn is_same(&self, other: &RunList) -> bool {
        Arc::ptr_eq(&self.runs, &other.runs)
    }

    fn position_of(&self, run: &SealedRun) -> Option<usize> {
        let at = self.partition_point(|other| other.base_offset < run.base_offset);
        (self.get(at)?.number == run.number).then_some(at)
    }
}
