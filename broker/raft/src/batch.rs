//! Group commit: combines the writes of many raft groups into one log write.

use millrace_common::ports::{GroupWrite, RaftGroupId};

/// The next batch to be submitted. Its token is assigned up front, so that a group can record which
/// batch it is waiting for.
pub(super) struct LogBatch {
    pub(super) token: u64,
    writes: Vec<(RaftGroupId, GroupWrite)>,
    pub(super) bytes: usize,
}

/// The location of a group's write: the token of its batch, and its place among the batch's writes.
#[derive(Clone, Copy)]
pub(super) struct BatchPosition {
    token: u64,
    at: usize,
}

impl LogBatch {
    pub(super) fn new(token: u64) -> Self {
        LogBatch {
            token,
            writes: Vec::new(),
            bytes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Adds a group's write. `position` holds the batch token and index of the group's previous
    /// write. If that write is in this batch, the two are merged.
    pub(super) fn add(
        &mut self,
        group: RaftGroupId,
        position: &mut Option<BatchPosition>,
        write: GroupWrite,
    ) {
        self.bytes += entry_bytes(&write);
        let at = match *position {
            Some(BatchPosition { token, at }) if token == self.token => at,
            _ => {
                *position = Some(BatchPosition {
                    token: self.token,
                    at: self.writes.len(),
                });
                return self.writes.push((group, write));
            }
        };
        let (_, merged) = &mut self.writes[at];
        if write.snapshot.is_some() {
            merged.entries.clear();
            merged.snapshot = write.snapshot;
        }
        if let Some(first) = write.entries.first().map(|entry| entry.index) {
            // Entries that the new ones overwrite do not need to be written.
            let keep = merged.entries.partition_point(|entry| entry.index < first);
            merged.entries.truncate(keep);
            merged.entries.extend(write.entries);
        }
        if write.hard_state.is_some() {
            merged.hard_state = write.hard_state;
        }
    }

    /// Discards the write of a removed group, so that it is not attributed to a later group with
    /// the same ID.
    pub(super) fn discard(&mut self, position: Option<BatchPosition>) {
        if let Some(BatchPosition { token, at }) = position
            && token == self.token
        {
            let (_, write) = &mut self.writes[at];
            self.bytes -= entry_bytes(write);
            *write = GroupWrite::default();
        }
    }

    pub(super) fn into_writes(self) -> Vec<(RaftGroupId, GroupWrite)> {
        self.writes
    }
}

fn entry_bytes(write: &GroupWrite) -> usize {
    write
        .entries
        .iter()
        .map(|entry| entry.data.len() + entry.context.len())
        .sum()
}
