//! One member of a classic group.

use crate::Name;
use crate::effects::Ticket;
use bytes::Bytes;

/// The client ID and host of a member, as reported when describing the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientInfo {
    pub id: Name,
    /// In Kafka's format, such as `/127.0.0.1`.
    pub host: Name,
    /// The principal that is charged for the member. Empty if it is unknown.
    pub owner: Name,
}

#[derive(Clone, Debug)]
pub struct Member {
    pub id: Name,
    pub instance_id: Option<Name>,
    pub client: ClientInfo,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    /// The supported protocols and their metadata, in order of preference.
    pub protocols: Vec<(Name, Bytes)>,
    pub assignment: Bytes,
    /// True until the member's first generation starts.
    pub is_new: bool,
    /// The pending JoinGroup request, if any.
    pub awaiting_join: Option<Ticket>,
    /// The pending SyncGroup request, if any.
    pub awaiting_sync: Option<Ticket>,
}

impl Member {
    /// Returns the member's metadata for a protocol.
    pub fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        self.protocols
            .iter()
            .find(|(name, _)| **name == *protocol)
            .map(|(_, metadata)| metadata)
    }

    /// Returns true if a JoinGroup or SyncGroup is pending. Such a member needs no heartbeats.
    pub fn has_pending_request(&self) -> bool {
        self.awaiting_join.is_some() || self.awaiting_sync.is_some()
    }
}
