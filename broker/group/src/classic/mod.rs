//! Classic groups: the members agree on a protocol, the group leader computes the assignment, and
//! the coordinator distributes it as opaque bytes.
//!
//! A generation starts once all live members have joined ([`join`], [`rebalance`]), and becomes
//! stable when the leader submits the assignment ([`sync`]). A member that leaves or whose session
//! expires triggers the next rebalance ([`leave`]).

mod join;
mod leave;
mod member;
mod memory;
mod migration;
mod offsets;
pub(crate) mod protocols;
mod rebalance;
mod record;
mod state;
mod static_members;
mod sync;
mod topics;

pub use join::JoinParams;
pub use leave::{LeaveResult, LeavingMember};
pub use member::{ClientInfo, Member};
pub use record::tombstone;
pub use state::{ClassicGroup, ClassicGroupState, MemberIdentity};
pub(crate) use sync::MAX_GROUP_RECORD_BYTES;
pub use sync::SyncParams;
