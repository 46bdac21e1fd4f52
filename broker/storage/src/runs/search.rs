//! Searches a run by time or size. The run appears as a tree of [`IndexEntry`] summaries, from
//! index pages over blocks down to batches, and a search reads only the parts that it enters.

use super::RunStore;
use crate::error::Error;
use crate::indexed;
use crate::keys::RunId;
use crate::rows::{Placement, SealedRun};
use crate::run_file::{IndexEntry, IndexTarget};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::headers;

/// The decision of a search about one index entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchStep {
    /// Continues with the entry's parts. A batch has none, so entering it ends the search.
    Enter,
    /// Continues after the entry.
    Skip,
    Stop,
}

/// A run whose index is being searched. An error is real only if the run is still listed.
pub(crate) struct RunSearch<'a> {
    pub store: &'a RunStore,
    pub group: RaftGroupId,
    pub run: &'a SealedRun,
}

impl RunSearch<'_> {
    /// Visits the index entries that end above `from`, in offset order. Returns the entry at which
    /// the search ended, or `None` if it reached the end of the run.
    pub fn find(
        &self,
        from: Offset,
        mut decide: impl FnMut(&IndexEntry) -> SearchStep,
    ) -> Result<Option<IndexEntry>, Error> {
        let mut stack = self.roots()?;
        stack.reverse();

        while let Some(entry) = stack.pop() {
            if entry.next_offset <= from {
                continue;
            }
            match decide(&entry) {
                SearchStep::Skip => {}
                SearchStep::Enter if entry.target != IndexTarget::Batch => {
                    stack.extend(self.parts(&entry)?.into_iter().rev());
                }
                SearchStep::Enter | SearchStep::Stop => return Ok(Some(entry)),
            }
        }
        Ok(None)
    }

    /// Returns the top entries of the index, which cover the run.
    pub fn roots(&self) -> Result<Vec<IndexEntry>, Error> {
        match &self.run.placement {
            Placement::Open(file) | Placement::Closed(file) => Ok(file.roots(self.id())?),
            Placement::Indexed(_) => {
                let summaries = indexed::summaries(self.store.log_reader(), self.group, self.run);
                let offsets = self.run.base_offset..self.run.next_offset;
                summaries.map_err(|error| self.store.classify(self.id(), offsets, error))
            }
            Placement::Empty => Ok(Vec::new()),
        }
    }

    /// Reads the entries of a page, or the batch headers of a block.
    pub fn parts(&self, entry: &IndexEntry) -> Result<Vec<IndexEntry>, Error> {
        if let IndexTarget::Page { .. } = entry.target {
            return self.read(entry, || {
                Ok(self.store.open(self.id())?.read_page(entry.handle)?)
            });
        }

        let batches = self.read_batches(entry)?;
        Ok(headers(&batches)
            .map(|header| IndexEntry::of_batch(&header))
            .collect())
    }

    pub fn read_batches(&self, block: &IndexEntry) -> Result<Bytes, Error> {
        self.read(block, || {
            if self.run.index_location().is_some() {
                let reader = self.store.log_reader();
                return indexed::read_entry(reader, self.group, self.run, block.base_offset);
            }
            Ok(self.store.open(self.id())?.read_batches(block.handle)?)
        })
    }

    /// Runs a read of the page or block that `entry` describes, and records any damage to it.
    fn read<T>(
        &self,
        entry: &IndexEntry,
        read: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let offsets = entry.base_offset..entry.next_offset;
        read().map_err(|error| self.store.classify(self.id(), offsets, error))
    }

    fn id(&self) -> RunId {
        self.run.id(self.group)
    }
}
