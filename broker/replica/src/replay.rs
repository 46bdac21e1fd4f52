//! Reads a replica's state from its storage, without a raft worker. Recoveries need that for strays
//! and stopped brokers, and for entries that no leader has committed.

use millrace_common::ports::{Index, RaftGroupId, StateMachine as _};
use millrace_partition::{Partition, PartitionFault, TopicConfig};
use millrace_storage as storage;
use millrace_storage::log_dir::{GroupStartState, LogDir};
use raft::eraftpb::{Entry, EntryType};
use raft::{GetEntriesContext, Storage as _};

/// The approximate number of log bytes that are read into memory at a time.
const READ_CHUNK_BYTES: u64 = 4 << 20;

#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("entry {0} cannot be read")]
    Unreadable(Index),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error(transparent)]
    Partition(#[from] PartitionFault),
}

/// Returns the entries after the stored checkpoint, up to and including `last`.
pub fn entries(
    start: &GroupStartState,
    last: Index,
) -> impl Iterator<Item = Result<Entry, ReplayError>> {
    let mut next = start.applied + 1;
    let mut chunk = Vec::new().into_iter();
    std::iter::from_fn(move || {
        if next > last {
            return None;
        }
        if chunk.len() == 0 {
            let context = GetEntriesContext::empty(false);
            let read = start
                .log
                .entries(next.0, last.0 + 1, READ_CHUNK_BYTES, context);
            chunk = read.unwrap_or_default().into_iter();
        }

        let entry = chunk.next().ok_or(ReplayError::Unreadable(next));
        next = if entry.is_ok() { next + 1 } else { last + 1 };
        Some(entry)
    })
}

/// Returns a partition's state after the entry `last`, or after its checkpoint if that is later.
pub fn partition(log_dir: &LogDir, id: RaftGroupId, last: Index) -> Result<Partition, ReplayError> {
    // Sealing could otherwise remove entries before they are read.
    let group = log_dir.groups.get(id)?;
    let _runs = group.lock_runs();

    // The settings only affect appends, of which there are none.
    let config = TopicConfig::default();
    let max_entry_bytes = 0;
    let (start, base) = log_dir.start_state_and_base(id)?;
    let mut partition = if start.state_machine.is_empty() {
        Partition::new(config, max_entry_bytes)
    } else {
        Partition::from_checkpoint(config, max_entry_bytes, &start.state_machine, &base)?
    };

    for entry in entries(&start, last) {
        let entry = entry?;
        if entry.get_entry_type() == EntryType::EntryNormal {
            partition.apply(&entry)?;
        }
    }
    Ok(partition)
}
