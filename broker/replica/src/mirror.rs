//! Submits the commands of a mirror to a local replica.

use super::handle::{AppendError, PartitionHandle};
use millrace_common::ids::Offset;
use millrace_common::ports::Ack;
use millrace_partition::mirror::MirrorCommand;
use millrace_partition::{Command, Output, PartitionRejection};
use millrace_raft::RaftError;

impl PartitionHandle {
    /// Passes the new end of the log to `callback` once the command is committed and `voters`
    /// replicas have it. The callback runs at once or on an engine thread, and must not block.
    pub fn submit_mirror(
        &self,
        command: MirrorCommand,
        voters: usize,
        callback: impl FnOnce(Result<Offset, AppendError>) + Send + 'static,
    ) {
        let bytes = match &command {
            MirrorCommand::Append(append) => append.size_bytes(),
            MirrorCommand::Change { .. } => 0,
        };
        let limit_bytes = self.shared.max_entry_bytes;
        if bytes > limit_bytes {
            let rejection = PartitionRejection::InvalidRecord {
                position: 0,
                reason: format!("{bytes} bytes exceed the log entry limit of {limit_bytes}"),
            };
            return callback(Err(RaftError::Rejected(rejection).into()));
        }

        // A disk that rejects records still accepts a promotion for a while.
        let space = self.shared.with_log_dir(|log_dir| {
            let has_space = match bytes {
                0 => log_dir.space.has_space_for_essential_records(),
                _ => log_dir.space.has_free_space(),
            };
            if has_space {
                return Ok(());
            }
            let min_free_bytes = log_dir.options().min_free_bytes;
            Err(AppendError::DiskFull { min_free_bytes })
        });
        if let Err(error) = space {
            return callback(Err(error));
        }

        let ack = Ack::Committed { voters };
        self.shared
            .command(Command::Mirror(command), ack, move |result| {
                callback(match result {
                    Ok(Output::Mirror(end)) => Ok(end),
                    Ok(_) => unreachable!("a mirror command returns the log end"),
                    Err(failure) => Err(failure.into()),
                });
            });
    }
}
