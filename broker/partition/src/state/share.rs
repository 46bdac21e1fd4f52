//! Turns the commands of share groups into raft entries.

use crate::command::{Output, PartitionRejection};
use crate::tail::{PendingEntry, UncommittedTail};
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ports::PreparedCommand;
use millrace_share::ShareCommand;

/// A command without effect gets an entry too. It then succeeds only after the command that it
/// repeats is committed, and never on a deposed leader.
pub(super) fn prepare_share(
    tail: &UncommittedTail,
    command: ShareCommand,
) -> Result<(PreparedCommand<Output>, Option<PendingEntry>), PartitionRejection> {
    tail.shares.check(&command)?;

    let prepared = PreparedCommand::Entry {
        context: EntryHeader::without_records(EntryKind::Share, tail.log_end).encode(),
        data: command.encode(),
        output: Output::Share,
    };
    Ok((prepared, Some(PendingEntry::Share(command))))
}
