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
        let ack = Ack::Committed { voters };
        let room = match bytes {
            0 => self.check_room_for_essentials(),
            _ => self.check_room_for_producer(ack),
        };
        if let Err(error) = room {
            return callback(Err(error));
        }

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
