//! Validation of OffsetCommit and OffsetFetch requests against member epochs.

use super::member::Member;
use super::{Protocol, ReconciledGroup};
use crate::classic::MemberIdentity;
use millrace_wire::ErrorCode;

/// The first OffsetCommit version that carries a member epoch.
const MIN_VERSION_WITH_MEMBER_EPOCH: i16 = 9;

/// Decides which partitions of an OffsetCommit request are accepted.
pub enum CommitValidator<'a, K> {
    /// All partitions are accepted.
    AcceptAll,
    /// Only partitions that were assigned to the member at or before this epoch are accepted.
    AssignedBy(&'a Member<K>, i32),
}

impl<P: Protocol> ReconciledGroup<P> {
    pub fn check_commit(
        &self,
        identity: MemberIdentity<'_>,
        version: i16,
        is_transactional: bool,
    ) -> Result<CommitValidator<'_, P::Key>, ErrorCode> {
        // Transactional producers that predate KIP-447 do not identify the member.
        if is_transactional && identity.is_anonymous() {
            return Ok(CommitValidator::AcceptAll);
        }
        // An admin tool or a consumer with manual assignment may commit while the group is empty.
        if identity.generation < 0 && self.members.is_empty() {
            return Ok(CommitValidator::AcceptAll);
        }

        let member = self
            .members
            .get(identity.member_id)
            .ok_or(ErrorCode::UnknownMemberId)?;
        let is_classic = member.metadata.classic.is_some();
        if !is_classic && !is_transactional && version < MIN_VERSION_WITH_MEMBER_EPOCH {
            return Err(ErrorCode::UnsupportedVersion);
        }
        match identity.generation {
            epoch if epoch == member.current.epoch => Ok(CommitValidator::AcceptAll),
            epoch if epoch > member.current.epoch => Err(stale_epoch_error(member)),
            // The member has not yet received its new epoch. It may still commit partitions that it
            // already owned in the epoch it sent (KIP-1251).
            epoch => Ok(CommitValidator::AssignedBy(member, epoch)),
        }
    }

    /// Validates an OffsetFetch. A member must send its current epoch, and a non-member a negative
    /// one.
    pub fn check_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        let Some(id) = member_id else {
            return match epoch {
                ..0 => Ok(()),
                _ => Err(ErrorCode::UnknownMemberId),
            };
        };
        let member = self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?;
        if epoch == member.current.epoch {
            Ok(())
        } else {
            Err(stale_epoch_error(member))
        }
    }
}

impl<K: Clone + Ord> CommitValidator<'_, K> {
    pub fn check(&self, topic: &K, partition: i32) -> Result<(), ErrorCode> {
        match self {
            CommitValidator::AcceptAll => Ok(()),
            CommitValidator::AssignedBy(member, epoch) => {
                match member.current.assignment_epoch(topic, partition) {
                    Some(assigned_epoch) if assigned_epoch <= *epoch => Ok(()),
                    _ => Err(stale_epoch_error(member)),
                }
            }
        }
    }
}

fn stale_epoch_error<K>(member: &Member<K>) -> ErrorCode {
    match member.metadata.classic {
        Some(_) => ErrorCode::IllegalGeneration,
        None => ErrorCode::StaleMemberEpoch,
    }
}
