//! Writes the state of share groups to a local replica, and keeps the many small entries that
//! result from filling the memory.

use super::handle::{AppendError, PartitionHandle};
use super::log_dir_host::LogDirHost;
use super::sealing::Sealer;
use millrace_partition::Command;
use millrace_share::ShareCommand;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

/// The number of unsealed entries that the partitions with share groups may have in one directory.
pub(super) const MAX_UNSEALED_ENTRIES: u64 = 256 << 10;

impl PartitionHandle {
    /// Completes when the command is committed, and visible in this replica's view. Like a
    /// coordinator's records, it is still accepted for a while on a disk that rejects producers.
    pub async fn submit_share(&self, command: ShareCommand) -> Result<(), AppendError> {
        self.check_room_for_essentials()?;
        self.submit(Command::Share(command)).await?;
        Ok(())
    }
}

/// Seals the longer logs of the partitions with share groups, if these partitions together have
/// more than `max_entries`.
///
/// An acknowledgement takes about as much memory in the log's index as it takes space on disk, so
/// the log's budget in bytes would allow far too many.
pub(super) fn seal_long_logs(host: &LogDirHost, max_entries: u64, urgent: &AtomicBool) {
    let mut lengths = BTreeMap::new();
    for group in host.signals.take_share_writers() {
        let entries = host.log_dir.groups.tail_entries(group);
        if entries > 0 {
            lengths.insert(group, entries);
            host.signals.note_share_writer(group);
        }
    }

    // On a full disk, `reclaim_space` decides what is sealed.
    let total: u64 = lengths.values().sum();
    if total <= max_entries || !host.log_dir.space.has_free_space() {
        return;
    }

    let average = total / lengths.len() as u64;
    lengths.retain(|_, entries| *entries >= average / 2);
    // `seal` logs its errors, and the next check retries.
    let _ = Sealer::seal_early(host, lengths.into_keys().collect(), urgent);
}
