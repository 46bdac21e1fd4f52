//! Group commit: combines the writes of many raft groups into one log write.

use millrace_common::ports::{GroupId, GroupWrite};

/// The next batch to be submitted. Its token is assigned up front, so that a group can record which
/// batch it is waiting for.
pub(super) struct LogBatch {
    pub(super) token: u64,
    writes: Vec<(GroupId, GroupWrite)>,
    pub(super) bytes: usize,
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
        group: GroupId,
        position: &mut Option<(u64, usize)>,
        write: GroupWrite,
    ) {
        self.bytes += entry_bytes(&write);
        let at = match *position {
            Some((token, at)) if token == self.token => at,
            _ => {
                *position = Some((self.token, self.writes.len()));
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
    pub(super) fn discard(&mut self, position: Option<(u64, usize)>) {
        if let Some((token, at)) = position
            && token == self.token
        {
            let (_, write) = &mut self.writes[at];
            self.bytes -= entry_bytes(write);
            *write = GroupWrite::default();
        }
    }

    pub(super) fn into_writes(self) -> Vec<(GroupId, GroupWrite)> {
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
