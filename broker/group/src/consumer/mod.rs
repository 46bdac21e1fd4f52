//! Consumer groups (KIP-848): the coordinator computes the assignment and reconciles each member
//! toward it incrementally.
//!
//! Members communicate only through heartbeats ([`heartbeat`]). A change in membership or
//! subscriptions bumps the group epoch. An [`assignor`] then computes the target assignment for
//! that epoch ([`target`]). Each member converges independently: it first revokes
//! the partitions it must lose, and then receives the partitions that no other member owns.
//!
//! A member whose session expires, or that does not revoke in time, is removed. Streams groups
//! share that code, which is in [`crate::membership`]. During an online upgrade or downgrade
//! ([`migration`]), some members use the classic protocol ([`classic`]).

pub mod assignor;
mod classic;
mod describe;
mod group;
mod heartbeat;
mod memory;
mod migration;
pub mod pattern;
pub(crate) mod record;
mod target;

pub use crate::membership::{GroupState, LeaveParams};
pub use describe::{DescribedConsumer, DescribedConsumerGroup};
pub use group::{ConsumerGroup, ConsumerProtocol};
pub use heartbeat::{HeartbeatParams, HeartbeatResult};

use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// Partitions by topic ID. Every topic in the map has at least one partition.
pub type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// Partitions by topic ID, each with the epoch in which it was assigned.
pub type PartitionEpochs = BTreeMap<Uuid, BTreeMap<i32, i32>>;

/// The member epoch that a client sends to join the group.
pub const JOIN_EPOCH: i32 = 0;

/// The member epoch that a client sends to leave the group.
pub const LEAVE_EPOCH: i32 = -1;

/// The member epoch that a static member sends to leave temporarily.
pub const STATIC_LEAVE_EPOCH: i32 = -2;
