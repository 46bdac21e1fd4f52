//! The output of a state machine step: records to append and responses for waiting requests.

use super::Name;
use bytes::Bytes;
use millrace_wire::ErrorCode;
use millrace_wire::group_records::GroupRecord;

/// Identifies a request that is waiting for its response. Allocated by the state machine's caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

#[derive(Debug, Default)]
pub struct Effects {
    /// Appended together, before any of the responses is sent.
    pub records: Vec<GroupRecord>,
    pub responses: Vec<(Ticket, DeferredResponse)>,
}

/// A response that may be produced by a later step than the one that received the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeferredResponse {
    Join(JoinResult),
    Sync(SyncResult),
}

/// The result of a JoinGroup request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinResult {
    pub error: Option<ErrorCode>,
    /// The generation ID, or -1 if there is none.
    pub generation: i32,
    pub protocol_type: Option<Name>,
    pub protocol: Option<Name>,
    pub leader: Option<Name>,
    pub member_id: Name,
    /// Tells the leader to keep the existing assignment (KIP-814).
    pub skips_assignment: bool,
    /// All members of the group. Empty unless the recipient is the leader.
    pub members: Vec<JoinedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    pub member_id: Name,
    pub instance_id: Option<Name>,
    pub metadata: Bytes,
}

impl JoinResult {
    pub fn failed(error: ErrorCode, member_id: Name) -> JoinResult {
        JoinResult {
            error: Some(error),
            generation: -1,
            member_id,
            ..JoinResult::default()
        }
    }
}

/// The result of a SyncGroup request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncResult {
    pub error: Option<ErrorCode>,
    pub protocol_type: Option<Name>,
    pub protocol: Option<Name>,
    pub assignment: Bytes,
}

impl SyncResult {
    pub fn failed(error: ErrorCode) -> SyncResult {
        SyncResult {
            error: Some(error),
            ..SyncResult::default()
        }
    }
}

impl Effects {
    pub fn respond_to_join(&mut self, ticket: Ticket, response: JoinResult) {
        self.responses
            .push((ticket, DeferredResponse::Join(response)));
    }

    pub fn respond_to_sync(&mut self, ticket: Ticket, response: SyncResult) {
        self.responses
            .push((ticket, DeferredResponse::Sync(response)));
    }

    /// Returns whether the step has saved offsets, because it replaces or deletes them.
    pub fn has_save(&self) -> bool {
        let is_saved = |record| matches!(record, &GroupRecord::SavedOffset(_, Some(_)));
        self.records.iter().any(is_saved)
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty() && self.responses.is_empty()
    }
}
