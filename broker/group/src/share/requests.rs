//! The requests that a share group's coordinator sends to the leaders of its partitions, and their
//! outcomes.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionId {
    pub topic: Uuid,
    pub index: i32,
}

/// A request about a group's delivery state in one partition. Repeating it is harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateRequest {
    pub partition: PartitionId,
    /// Without a change, the request reads the group's progress.
    pub change: Option<StateChange>,
}

impl StateRequest {
    pub fn read(partition: PartitionId) -> StateRequest {
        StateRequest {
            partition,
            change: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateChange {
    /// The state epoch, by which a partition recognizes late and repeated requests.
    pub epoch: i64,
    pub action: StateAction,
}

/// An action on delivery state. If it has no start offset, the first fetch chooses one by
/// `share.auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateAction {
    /// Creates the state with this start offset, unless the group already has state there.
    Initialize(Option<i64>),
    /// Replaces the state, so that delivery begins again at this start offset.
    Reset(Option<i64>),
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateOutcome {
    /// The change is committed.
    Applied,
    /// The change was rejected, because the partition has seen a higher state epoch.
    Fenced {
        epoch: i64,
    },
    /// The partition has no room for another group of this owner.
    TooManyGroups,
    /// The state exists. It has no progress until its start offset is chosen.
    Found(Option<ShareProgress>),
    /// The partition has no state for the group.
    Missing,
    PartitionDeleted,
}

/// How far a group has consumed one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareProgress {
    pub start_offset: i64,
    pub leader_epoch: i32,
    /// The number of unfinished offsets below the high watermark (KIP-1226).
    pub lag: u64,
    /// The number of unfinished records for which a delivery has failed.
    pub redeliveries: u64,
}
