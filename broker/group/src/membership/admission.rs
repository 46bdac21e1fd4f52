//! Identifies the sender of a heartbeat: a new member, an existing member or a returning static
//! member.

use super::{PartitionsBy, Protocol, ReconciledGroup};
use crate::consumer::{JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use crate::{GroupRejection, Name, StepContext};
use millrace_wire::ErrorCode;

/// The fields of a heartbeat that identify and fence its sender.
pub(crate) struct HeartbeatSender<'a, K> {
    pub member_id: &'a Name,
    pub instance_id: Option<&'a Name>,
    pub epoch: i32,
    pub owned: Option<&'a PartitionsBy<K>>,
}

pub(crate) enum Admission {
    New,
    Existing,
    /// A static member that replaces the member with this ID.
    Replaces(Name),
}

impl<P: Protocol> ReconciledGroup<P> {
    pub(crate) fn admit(
        &self,
        ctx: &StepContext<'_>,
        request: &HeartbeatSender<'_, P::Key>,
    ) -> Result<Admission, GroupRejection> {
        let admission = match request.instance_id {
            None => self.admit_dynamic(request)?,
            Some(instance) => self.admit_static(request, instance)?,
        };
        if matches!(admission, Admission::New) {
            Self::check_capacity(self.members.len(), P::max_size(ctx.settings))?;
        }
        Ok(admission)
    }

    /// Checks that a group of `size` members can admit another member.
    pub(crate) fn check_capacity(size: usize, max: usize) -> Result<(), GroupRejection> {
        if size >= max {
            return Err(GroupRejection::new(
                ErrorCode::GroupMaxSizeReached,
                format!(
                    "The group is full: {} allows {max} members.",
                    P::MAX_SIZE_SETTING
                ),
            ));
        }
        Ok(())
    }

    fn admit_dynamic(
        &self,
        request: &HeartbeatSender<'_, P::Key>,
    ) -> Result<Admission, GroupRejection> {
        match self.member(request.member_id) {
            Ok(member) => {
                // A classic member switches protocol by joining, and keeps its partitions.
                if member.metadata.classic.is_none() {
                    Self::check_epoch(member, request.epoch, request.owned)?;
                }
                Ok(Admission::Existing)
            }
            Err(_) if request.epoch == JOIN_EPOCH => Ok(Admission::New),
            Err(unknown) => Err(unknown),
        }
    }

    fn admit_static(
        &self,
        request: &HeartbeatSender<'_, P::Key>,
        instance: &Name,
    ) -> Result<Admission, GroupRejection> {
        let owner = self
            .instances
            .get(instance)
            .and_then(|id| self.members.get(id));
        let id = request.member_id;

        match owner {
            // This may also be an existing member that had no instance ID before.
            None if request.epoch == JOIN_EPOCH => self.admit_dynamic(request),
            None => Err(Self::unknown_instance(instance)),
            Some(owner) if owner.id == *id => {
                if owner.metadata.classic.is_none() {
                    Self::check_epoch(owner, request.epoch, request.owned)?;
                }
                Ok(Admission::Existing)
            }
            Some(owner) if request.epoch == JOIN_EPOCH => {
                let has_left =
                    owner.current.epoch == STATIC_LEAVE_EPOCH || owner.metadata.classic.is_some();
                if has_left && self.members.contains_key(id) {
                    // The replacement would overwrite the sender without releasing its partitions.
                    let message = format!(
                        "Member {id} is already in the group. Join with a new member ID to take \
                         over instance ID {instance}."
                    );
                    Err(GroupRejection::new(ErrorCode::InvalidRequest, message))
                } else if has_left {
                    Ok(Admission::Replaces(owner.id.clone()))
                } else {
                    Err(GroupRejection::new(
                        ErrorCode::UnreleasedInstanceId,
                        format!(
                            "Member {id} cannot join with instance ID {instance}: member {} still \
                         uses it and must leave first.",
                            owner.id
                        ),
                    ))
                }
            }
            Some(owner) => Err(self.fenced_instance(id, instance, &owner.id)),
        }
    }

    pub(crate) fn unknown_instance(instance: &str) -> GroupRejection {
        let message = format!("No member of the group has instance ID {instance}.");
        GroupRejection::new(ErrorCode::UnknownMemberId, message)
    }

    pub(crate) fn fenced_instance(&self, id: &str, instance: &str, owner: &str) -> GroupRejection {
        GroupRejection::new(
            ErrorCode::FencedInstanceId,
            format!("Member {id} is fenced: instance ID {instance} now belongs to member {owner}."),
        )
    }
}
