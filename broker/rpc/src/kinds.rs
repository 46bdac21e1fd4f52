//! The numbers that identify inter-broker messages on the wire. Requests and notifications are
//! numbered separately, and a number is never reused.
//!
//! The type of each message is defined next to its handler, in a higher crate, and names its number
//! in [`Request::KIND`](crate::Request::KIND) or [`Notification::KIND`](crate::Notification::KIND).
//! The cluster's dispatcher matches on all of them, so the compiler reports a duplicate as an
//! unreachable pattern.

// Notifications.
pub const TRANSFER_LEADERSHIP: u16 = 2;
pub const REPLICA_FENCED: u16 = 3;
pub const ANNOUNCE_HISTORY: u16 = 5;
pub const SYNCED_POSITIONS: u16 = 6;

// Requests.
pub const BOOTSTRAP_STATUS: u16 = 1;
pub const FORWARD_COMMAND: u16 = 2;
pub const JOIN_QUORUM: u16 = 3;
pub const DESCRIBE_QUORUM: u16 = 4;
pub const SNAPSHOT_TRANSFER: u16 = 5;
pub const CHANGE_VOTERS: u16 = 6;
pub const CHECK_REBUILD: u16 = 7;
pub const RESTART_IMPACT: u16 = 8;
pub const PING: u16 = 9;
pub const RECOVERY: u16 = 10;
pub const METADATA_SNAPSHOT: u16 = 11;
pub const TRANSACTION: u16 = 12;
pub const LOAD_REPORT: u16 = 13;
pub const BALANCER: u16 = 14;
pub const LOG_RANGES: u16 = 15;
pub const LEADER_CHANGES: u16 = 16;
pub const SHUTDOWN_NOTICE: u16 = 17;
pub const SHARE_STATE: u16 = 18;
pub const DEAD_LETTERS: u16 = 19;
pub const NEXT_RECORDS: u16 = 20;
pub const SPACE_REPORT: u16 = 21;
pub const REPAIR_RECORDS: u16 = 22;
pub const VITALS: u16 = 23;
pub const WALL_CLOCK: u16 = 24;
pub const RESTORE_POINT_STEP: u16 = 25;
pub const RESTORE_POINTS: u16 = 26;
