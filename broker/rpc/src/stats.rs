//! Traffic statistics for one remote broker since this process started.

use std::time::Duration;

use super::BrokerId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStats {
    pub broker: BrokerId,
    pub is_up: bool,
    pub sent_bytes: u64,
    pub sent_frames: u64,
    pub received_bytes: u64,
    pub received_frames: u64,
    /// Bytes queued on the urgent and bulk lanes.
    pub queued_bytes: [usize; 2],
    /// Raft messages dropped because the queue was full or there was no connection.
    pub dropped_messages: u64,
    /// The round-trip time measured by the latest keepalive.
    pub round_trip: Option<Duration>,
}
