//! The state of a classic group and its read-only queries.

use super::Member;
use super::protocols::common_protocols;
use crate::Name;
use crate::timers::Timer;
use bytes::Bytes;
use millrace_wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClassicGroupState {
    /// The group has no members, but may have committed offsets.
    Empty,
    /// The group is waiting for members to join the next generation.
    PreparingRebalance,
    /// The generation has started, and the group is waiting for the leader's assignment.
    CompletingRebalance,
    Stable,
}

impl ClassicGroupState {
    /// Returns the state's name as Kafka's tools print it.
    pub fn name(self) -> &'static str {
        match self {
            ClassicGroupState::Empty => "Empty",
            ClassicGroupState::PreparingRebalance => "PreparingRebalance",
            ClassicGroupState::CompletingRebalance => "CompletingRebalance",
            ClassicGroupState::Stable => "Stable",
        }
    }
}

#[derive(Debug)]
pub struct ClassicGroup {
    pub id: Name,
    /// The principal that created the group. Empty if it is unknown.
    pub(crate) owner: Name,
    /// True once a commit has named the group, which decides the pool that it is charged to.
    pub(crate) has_had_commit: bool,
    pub(super) state: ClassicGroupState,
    /// The wall-clock time of the last state change.
    pub(super) state_changed_ms: i64,
    pub(super) generation: i32,
    pub(super) protocol_type: Option<Name>,
    pub(super) protocol: Option<Name>,
    pub(super) leader: Option<Name>,
    pub(super) members: BTreeMap<Name, Member>,
    /// Maps the instance ID of each static member to its member ID (KIP-345).
    pub(super) instances: BTreeMap<Name, Name>,
    /// Member IDs that were issued to clients that have not yet rejoined with them (KIP-394).
    /// Each maps to its owner.
    pub(super) pending_joins: BTreeMap<Name, Name>,
    /// Members of this generation that have not yet sent SyncGroup.
    pub(super) pending_syncs: BTreeSet<Name>,
    /// Set during the initial rebalance: the remaining time to wait for more members, and whether a
    /// member joined during the current delay.
    pub(super) initial_rebalance: Option<InitialRebalance>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct InitialRebalance {
    pub remaining_ms: u64,
    pub has_new_members: bool,
}

/// The member and generation that a request claims to come from.
#[derive(Clone, Copy, Debug)]
pub struct MemberIdentity<'a> {
    pub member_id: &'a str,
    pub instance_id: Option<&'a str>,
    pub generation: i32,
}

impl ClassicGroup {
    pub fn new(id: Name, owner: Name, wall_ms: i64) -> ClassicGroup {
        ClassicGroup {
            id,
            owner,
            has_had_commit: false,
            state: ClassicGroupState::Empty,
            state_changed_ms: wall_ms,
            generation: 0,
            protocol_type: None,
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            instances: BTreeMap::new(),
            pending_joins: BTreeMap::new(),
            pending_syncs: BTreeSet::new(),
            initial_rebalance: None,
        }
    }

    pub fn state(&self) -> ClassicGroupState {
        self.state
    }

    pub fn generation(&self) -> i32 {
        self.generation
    }

    pub fn protocol_type(&self) -> Option<&Name> {
        self.protocol_type.as_ref()
    }

    /// Returns the time of the last state change, or -1 if unknown.
    pub fn state_changed_ms(&self) -> i64 {
        self.state_changed_ms
    }

    /// Returns true if no issued member ID is waiting for its client to rejoin.
    pub fn has_no_pending_members(&self) -> bool {
        self.pending_joins.is_empty()
    }

    /// Returns the protocol selected for the current generation.
    pub fn protocol(&self) -> Option<&Name> {
        self.protocol.as_ref()
    }

    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    /// Returns a member's metadata for the selected protocol.
    pub fn metadata_of(&self, member: &Member) -> Bytes {
        self.protocol
            .as_ref()
            .and_then(|protocol| member.metadata(protocol))
            .cloned()
            .unwrap_or_default()
    }

    pub(super) fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    /// Returns true if a member with these protocols is compatible with the current members.
    pub(super) fn supports(&self, protocol_type: &str, protocols: &[(Name, Bytes)]) -> bool {
        if self.members.is_empty() {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        let lists = self.members().map(|member| &member.protocols[..]);
        self.protocol_type.as_deref() == Some(protocol_type)
            && !common_protocols(lists.chain([protocols])).is_empty()
    }

    /// Looks up the member that a request identifies, and checks its instance ID.
    pub(super) fn validate_member(
        &self,
        identity: MemberIdentity<'_>,
    ) -> Result<&Member, ErrorCode> {
        if let Some(instance) = identity.instance_id {
            match self.instances.get(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                // The instance has since rejoined under a new member ID.
                Some(id) if **id != *identity.member_id => {
                    return Err(ErrorCode::FencedInstanceId);
                }
                Some(_) => {}
            }
        }
        self.members
            .get(identity.member_id)
            .ok_or(ErrorCode::UnknownMemberId)
    }

    /// Like `validate_member`, but also checks the generation.
    pub(super) fn validate_member_and_generation(
        &self,
        identity: MemberIdentity<'_>,
    ) -> Result<&Member, ErrorCode> {
        let member = self.validate_member(identity)?;
        if identity.generation == self.generation {
            Ok(member)
        } else {
            Err(ErrorCode::IllegalGeneration)
        }
    }

    pub(super) fn transition_to(&mut self, state: ClassicGroupState, wall_ms: i64) {
        self.state = state;
        self.state_changed_ms = wall_ms;
    }

    /// Returns the group's rebalance timeout, which is the largest of its members' timeouts.
    pub(super) fn rebalance_timeout_ms(&self) -> u64 {
        self.members
            .values()
            .map(|member| member.rebalance_timeout_ms)
            .max()
            .map_or(0, |ms| u64::try_from(ms).unwrap_or(0))
    }

    pub(super) fn session_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Session { group, member }
    }

    pub(super) fn pending_timer(&self, member: &Name) -> Timer {
        let group = self.id.clone();
        let member = member.clone();
        Timer::Pending { group, member }
    }

    pub(super) fn join_timer(&self) -> Timer {
        Timer::Join {
            group: self.id.clone(),
        }
    }

    pub(super) fn sync_timer(&self) -> Timer {
        Timer::Sync {
            group: self.id.clone(),
        }
    }
}
