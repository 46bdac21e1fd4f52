//! The tenants' allowances of the commands that wait for the partitions' raft workers.
//!
//! A worker has one event queue for all of its partitions. While that queue is full, the worker
//! rejects every client's commands and drops the messages of its peers. A tenant therefore takes a
//! slot for each command. An append frees its slot when it leaves the queue, so that a partition
//! that cannot commit does not block the tenant's other partitions.

use crate::ReplicaAccess;
use millrace_common::metrics::Limit;
use millrace_limits::{Holder, Reservation};
use millrace_partition::PartitionRejection;
use millrace_raft::RaftError;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Half of a worker's event queue. The rest is for transaction markers, for administrators, who
/// need no slots, and for raft's own messages.
pub(crate) const MAX_RAFT_COMMANDS: usize = 8 << 10;

/// Maximum time that one request waits for slots.
pub const RAFT_SLOT_TIMEOUT: Duration = Duration::from_secs(10);

impl ReplicaAccess {
    /// Waits for a slot, which the caller must keep while its command is queued. Returns `None`
    /// for an administrator.
    pub async fn reserve_raft_command(
        &self,
        holder: &Holder,
        deadline: Instant,
    ) -> Result<Option<Reservation>, RaftError<PartitionRejection>> {
        if holder.is_administrator() {
            return Ok(None);
        }
        let Ok(slot) = timeout_at(deadline, self.raft_commands.reserve(holder, 1)).await else {
            let reason = "a request has waited too long for the partitions' raft workers";
            self.refusals.record(Limit::RaftCommands, holder, reason);
            return Err(RaftError::Overloaded);
        };
        Ok(Some(slot))
    }
}
