//! The records that wait for the group's dead-letter topic (KIP-1191).
//!
//! Three commits follow each other: the Archiving state, the dead letter, and the Finished state.
//! A failover can therefore repeat a dead letter, but neither lose it nor deliver its record again.

use super::SharePartition;
use super::record::Record;
use crate::progress::{DeadLetterCause, Progress, StoredState, length};
use millrace_common::ids::Offset;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    pub offset: Offset,
    pub delivery_count: i16,
    pub cause: DeadLetterCause,
}

impl SharePartition {
    /// Returns the first dead letters that may be written. They are returned again until they are
    /// passed to [`Self::dead_letters_written`].
    pub fn dead_letters(&self, max_records: usize) -> Vec<DeadLetter> {
        let mut letters = Vec::new();
        for range in self.committed.progress.iter().flat_map(Progress::ranges) {
            let StoredState::Archiving(cause) = range.state else {
                continue;
            };

            let delivery_count = range.delivery_count;
            let unwritten = self
                .window
                .within(range.offsets)
                .filter(|(_, record)| record.is_archiving())
                .flat_map(|(offsets, _)| (offsets.start.0..offsets.end.0).map(Offset))
                .map(|offset| DeadLetter {
                    offset,
                    delivery_count,
                    cause,
                })
                .take(max_records - letters.len());
            letters.extend(unwritten);
        }
        letters
    }

    /// Finishes the records whose dead letters are committed.
    pub fn dead_letters_written(&mut self, offsets: &[Offset]) {
        for &offset in offsets {
            self.counts.dead_lettered += self.finish(offset..offset + 1, Record::is_archiving);
        }
    }

    pub fn waiting_dead_letters(&self) -> i64 {
        let archiving = self.window.select(Record::is_archiving);
        archiving.iter().map(length).sum()
    }
}
