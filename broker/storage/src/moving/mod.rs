//! Moving a replica from one log directory (the source) to another (the target) on the same broker.
//!
//! A crash is safe after any of these steps:
//!
//! 1. The target writes an *arriving* marker.
//! 2. The sealed runs are copied to the target while the source keeps serving.
//! 3. The group is stopped.
//! 4. The rest of its log is written to the target and synced.
//! 5. The source writes a *leaving* marker.
//! 6. The target replaces the *arriving* marker with the group row, in one durable update.
//! 7. The group resumes in the target.
//! 8. The source deletes the group.
//!
//! Step 6 is the commit point. Both markers hold the same [`MoveId`]. At startup, [`resolve_moves`]
//! uses them to determine the owner, whatever state the directories were left in:
//!
//! - A directory with a group row and no *leaving* marker is the owner. Data of the group elsewhere
//!   is a partial copy or a leftover.
//! - A directory with a group row and a *leaving* marker is the owner if the matching *arriving*
//!   marker still exists, because the move did not commit.
//! - Otherwise the owner is a directory that is not open, and the replica stays offline. It must
//!   not resume, because it may lack acknowledged records.
//!
//! **Invariant:** when a move is abandoned, its *arriving* marker is removed only after its
//! *leaving* marker is known to be absent.

mod incoming;
mod recovery;
mod take_over;

pub(super) use incoming::IncomingCopy;
pub use incoming::{CopyProgress, CopyStep, begin_incoming, copy_runs};
pub use recovery::{DuplicatePolicy, OfflineReplica, resolve_moves};
pub use take_over::{TakeOverError, cancel_leaving, take_over};
