//! Checks that a write continues a group's log, before it is staged.

use super::slots::{Slots, next_offset_after};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::invariant;
use millrace_common::invariant::Violation;
use millrace_common::ports::{GroupWrite, Index, Term};

/// The entry that the next one must follow.
struct Predecessor {
    index: Index,
    term: Term,
    next_offset: Offset,
}

/// Checks that `write` replaces no entry up to the commit index `committed`, and that it leaves
/// no gap in the indexes or the offsets.
pub(super) fn check_write(
    slots: &Slots,
    committed: Index,
    write: &GroupWrite,
) -> Result<(), Violation> {
    let mut previous = predecessor(slots, committed, write)?;

    for entry in &write.entries {
        invariant!(
            entry.index == previous.index.next() && entry.term >= previous.term,
            "entry {} of term {} follows entry {} of term {}",
            entry.index,
            entry.term,
            previous.index,
            previous.term
        );
        previous = Predecessor {
            index: Index(entry.index),
            term: Term(entry.term),
            next_offset: next_offset_after(entry, previous.next_offset).map_err(Violation::new)?,
        };
    }

    if let Some(hard_state) = &write.hard_state {
        invariant!(
            hard_state.commit <= previous.index,
            "the commit index {} is beyond the last entry {}",
            hard_state.commit,
            previous.index
        );
    }
    Ok(())
}

/// Returns the end of the log as it is before the write's entries are added: its snapshot, or the
/// last entry that it keeps.
fn predecessor(
    slots: &Slots,
    committed: Index,
    write: &GroupWrite,
) -> Result<Predecessor, Violation> {
    if let Some(snapshot) = &write.snapshot {
        let metadata = snapshot.get_metadata();
        invariant!(
            metadata.index >= committed,
            "a snapshot at index {} would discard entries up to the commit index {committed}",
            metadata.index
        );

        let header = SnapshotHeader::decode(&snapshot.data);
        let next_offset = header.map_or(slots.truncated_next_offset, |header| header.next_offset);
        let committed_end = slots.next_offset_at(committed);
        invariant!(
            next_offset >= committed_end,
            "a snapshot that ends at offset {next_offset} would discard records that are committed \
             up to offset {committed_end}"
        );
        return Ok(Predecessor {
            index: Index(metadata.index),
            term: Term(metadata.term),
            next_offset,
        });
    }

    let mut index = slots.last_index();
    if let Some(first) = write.entries.first()
        && first.index <= index
    {
        let committed = committed.max(slots.truncated_index);
        invariant!(
            first.index > committed,
            "entry {} would be replaced, although the commit index is {committed}",
            first.index
        );
        index = Index(first.index - 1);
    }
    Ok(Predecessor {
        index,
        term: slots.term_of(index).unwrap_or_default(),
        next_offset: slots.next_offset_at(index),
    })
}
