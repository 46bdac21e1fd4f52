//! The list of a group's runs in memory.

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
    indexed_count: usize,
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
        let mut list = RunList::default();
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
            .take(self.indexed_count)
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
        self.indexed_count += usize::from(run.index_location().is_some());

        let at = self.partition_point(|other| other.base_offset < run.base_offset);
        let runs = Arc::make_mut(&mut self.runs);
        // Most idle partitions have one run, and the default would reserve room for four.
        runs.reserve_exact(usize::from(runs.is_empty()));
        runs.insert(at, run);
    }

    pub fn remove(&mut self, run: &SealedRun) {
        if let Some(at) = self.position_of(run) {
            let removed = Arc::make_mut(&mut self.runs).remove(at);
            self.bytes -= removed.bytes;
            self.open_count -= usize::from(removed.is_open());
            self.indexed_count -= usize::from(removed.index_location().is_some());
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
