//! The members, epochs and assignments of a group, and their basic queries.

use super::member::{CurrentAssignment, Member, MemberMetadata};
use super::{PartitionsBy, Protocol};
use crate::consumer::JOIN_EPOCH;
use crate::{GroupRejection, Name};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    Empty,
    /// The target assignment for the group epoch has not been computed yet.
    Assigning,
    /// Some members have not yet converged to the target assignment.
    Reconciling,
    Stable,
}

impl GroupState {
    /// Returns the state's name as Kafka's tools print it.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::Stable => "Stable",
        }
    }
}

/// A group whose members converge to an assignment that the coordinator computes.
#[derive(Debug)]
pub struct ReconciledGroup<P: Protocol> {
    pub id: Name,
    /// The principal that created the group. Empty if it is unknown.
    pub(crate) owner: Name,
    /// True once a commit has named the group, which decides the pool that it is charged to.
    pub(crate) has_had_commit: bool,
    /// The group epoch, bumped by every change that requires a new target assignment.
    pub(crate) epoch: i32,
    /// A hash of the subscribed topics' metadata at the start of the group epoch.
    pub(crate) metadata_hash: i64,
    /// The catalog version that `metadata_hash` was computed from.
    pub(crate) catalog_version: u64,
    pub(crate) members: BTreeMap<Name, Member<P::Key>>,
    /// Maps the instance ID of each static member to its member ID.
    pub(crate) instances: BTreeMap<Name, Name>,
    pub(crate) target: TargetAssignment<P::Key>,
    /// The current owner of each partition. A member owns a partition until it confirms revocation.
    /// A hash map would keep its capacity after the members that were charged for it have left.
    pub(crate) owners: BTreeMap<(P::Key, i32), Name>,
    pub(crate) protocol: P,
}

/// The assignment that all members converge to.
#[derive(Debug)]
pub(crate) struct TargetAssignment<K> {
    /// The assignment epoch: the group epoch that this assignment was computed for.
    pub epoch: i32,
    pub computed_at_ms: i64,
    pub members: BTreeMap<Name, PartitionsBy<K>>,
}

/// The epoch of a group that has never had a member. The first member bumps it.
const FIRST_EPOCH: i32 = 1;

impl<P: Protocol> ReconciledGroup<P> {
    pub fn new(id: Name, owner: Name) -> Self {
        ReconciledGroup {
            id,
            owner,
            has_had_commit: false,
            epoch: FIRST_EPOCH,
            metadata_hash: 0,
            catalog_version: 0,
            members: BTreeMap::new(),
            instances: BTreeMap::new(),
            target: TargetAssignment {
                epoch: 0,
                computed_at_ms: 0,
                members: BTreeMap::new(),
            },
            owners: BTreeMap::new(),
            protocol: P::default(),
        }
    }

    pub fn state(&self) -> GroupState {
        let target = self.target.epoch;
        let is_reconciled = |member: &Member<P::Key>| member.current.is_reconciled_to(target);
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch > target {
            GroupState::Assigning
        } else if self.members.values().all(is_reconciled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    pub fn assignment_epoch(&self) -> i32 {
        self.target.epoch
    }

    /// Returns true if the group has never had a member.
    pub fn is_unused(&self) -> bool {
        self.epoch == FIRST_EPOCH && self.members.is_empty()
    }

    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member<P::Key>> {
        self.members.values()
    }

    pub(crate) fn member(&self, id: &str) -> Result<&Member<P::Key>, GroupRejection> {
        self.members.get(id).ok_or_else(|| {
            let message = format!("Member ID {id} is unknown in group {}.", self.id);
            GroupRejection::new(ErrorCode::UnknownMemberId, message)
        })
    }

    /// Returns the member, creating a placeholder if this is the first of its records.
    pub(crate) fn get_or_create_member(&mut self, id: &Name) -> &mut Member<P::Key> {
        self.members.entry(id.clone()).or_insert_with(|| Member {
            id: id.clone(),
            metadata: MemberMetadata::default(),
            current: CurrentAssignment::default(),
            has_unconfirmed_change: false,
            is_reloaded: false,
        })
    }

    /// Returns the member that a request updates or, for a static member, replaces.
    pub(crate) fn present_member(
        &self,
        id: &Name,
        instance_id: Option<&Name>,
    ) -> Option<&Member<P::Key>> {
        let by_instance = || self.members.get(self.instances.get(instance_id?)?);
        self.members.get(id).or_else(by_instance)
    }

    /// Replaces a member's current assignment and updates the partition owners.
    pub(crate) fn set_current_assignment(&mut self, id: &Name, current: CurrentAssignment<P::Key>) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        for partition in member.current.owned_partitions() {
            if self.owners.get(&partition) == Some(id) {
                self.owners.remove(&partition);
            }
        }
        for partition in current.owned_partitions() {
            self.owners.insert(partition, id.clone());
        }
        member.current = current;
    }

    /// Removes a member from memory and releases its partitions.
    pub(crate) fn remove_member(&mut self, id: &Name) -> Option<Member<P::Key>> {
        self.set_current_assignment(id, CurrentAssignment::default());
        let member = self.members.remove(id)?;
        if let Some(instance) = &member.metadata.instance_id
            && self.instances.get(instance) == Some(id)
        {
            self.instances.remove(instance);
        }
        self.target.members.remove(id);
        Some(member)
    }

    /// Checks the member epoch of a heartbeat, and returns `FENCED_MEMBER_EPOCH` if it is not
    /// acceptable.
    pub(crate) fn check_epoch(
        member: &Member<P::Key>,
        epoch: i32,
        owned: Option<&PartitionsBy<P::Key>>,
    ) -> Result<(), GroupRejection> {
        let current_epoch = member.current.epoch;
        let fenced = |comparison: &str| {
            Err(GroupRejection::new(
                ErrorCode::FencedMemberEpoch,
                format!(
                    "Member epoch {epoch} is {comparison} than the current member epoch \
                     {current_epoch}. Release all partitions and rejoin with epoch 0."
                ),
            ))
        };
        match epoch {
            // A joining member owns no partitions.
            JOIN_EPOCH => Ok(()),
            _ if epoch > current_epoch => fenced("greater"),
            _ if epoch < current_epoch && !member.current.accepts_previous_epoch(epoch, owned) => {
                fenced("smaller")
            }
            _ => Ok(()),
        }
    }
}
