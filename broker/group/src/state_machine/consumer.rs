//! ConsumerGroupHeartbeat and ConsumerGroupDescribe.

use super::share::share_group_rejection;
use super::streams::streams_group_rejection;
use super::{Group, GroupStateMachine, not_found};
use crate::classic::{self, ClassicGroup, ClassicGroupState};
use crate::consumer::{
    ConsumerGroup, DescribedConsumerGroup, HeartbeatParams, HeartbeatResult, JOIN_EPOCH,
    LeaveParams, pattern::PatternQuery,
};
use crate::effects::Effects;
use crate::{GroupRejection, Name, Now};
use millrace_wire::ErrorCode;

impl GroupStateMachine {
    /// Returns the query whose result the heartbeat must carry in [`HeartbeatParams::matches`].
    pub fn pattern_query(&self, group: &str, request: &HeartbeatParams) -> Option<PatternQuery> {
        let group = match self.groups.get(group) {
            Some(Group::Consumer(group)) => Some(group),
            _ => None,
        };
        PatternQuery::for_heartbeat(group, request, &self.catalog)
    }

    pub fn consumer_heartbeat(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        request: &HeartbeatParams,
    ) -> Result<HeartbeatResult, GroupRejection> {
        if let Some(requested) = request.assignor.as_deref() {
            self.check_assignor(requested)?;
        }
        if request.epoch == JOIN_EPOCH {
            self.ensure_consumer_group(now, effects, group, request)?;
        } else if let Some(found @ Group::Classic(_)) = self.groups.get(group)
            && found.is_empty()
        {
            // Offsets that were copied from another cluster form an empty classic group. This error
            // makes a member from there join again, whereas Kafka's GROUP_ID_NOT_FOUND is fatal.
            return Err(ErrorCode::UnknownMemberId.into());
        }
        let id = self.consumer_group_id(group)?;
        let result = match self.group_with_context(now, effects, &id) {
            Some((Group::Consumer(group), mut ctx)) => group.heartbeat(&mut ctx, request),
            _ => Err(not_found(&id)),
        };
        // If the first join failed, do not leave an empty group behind.
        if let Some(Group::Consumer(group)) = self.groups.get(&id)
            && result.is_err()
            && group.is_unused()
        {
            let creator = group.owner.clone();
            self.groups.remove(&id);
            self.keep_group_of_offsets(effects, &id, &creator);
        }
        self.maybe_downgrade(now, effects, &id);
        result
    }

    pub fn consumer_leave(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        leave: &LeaveParams,
    ) -> Result<HeartbeatResult, GroupRejection> {
        let id = self.consumer_group_id(group)?;
        let result = match self.group_with_context(now, effects, &id) {
            Some((Group::Consumer(group), mut ctx)) => group.leave(&mut ctx, leave),
            _ => Err(not_found(&id)),
        };
        self.maybe_downgrade(now, effects, &id);
        result
    }

    pub fn describe_consumer(&self, group: &str) -> Result<DescribedConsumerGroup, GroupRejection> {
        match self.groups.get(group) {
            Some(Group::Consumer(group)) => Ok(group.describe(&self.settings)),
            Some(Group::Classic(_)) => Err(not_consumer_group(group)),
            Some(Group::Share(_)) => Err(share_group_rejection(group)),
            Some(Group::Streams(_)) => Err(streams_group_rejection(group)),
            None => Err(not_found(group)),
        }
    }

    /// Returns the partitions that each member owns, including those pending revocation.
    #[cfg(test)]
    pub fn owned_partitions_by_member(
        &self,
        group: &str,
    ) -> Result<
        std::collections::BTreeMap<Name, std::collections::BTreeSet<(uuid::Uuid, i32)>>,
        GroupRejection,
    > {
        match self.groups.get(group) {
            Some(Group::Consumer(group)) => Ok(group
                .members()
                .map(|member| {
                    (
                        member.id.clone(),
                        member.current.owned_partitions().collect(),
                    )
                })
                .collect()),
            _ => Err(not_found(group)),
        }
    }

    /// Returns the topic catalog.
    pub fn catalog(&self) -> &std::sync::Arc<crate::catalog::TopicCatalog> {
        &self.catalog
    }

    fn check_assignor(&self, requested: &str) -> Result<(), GroupRejection> {
        let enabled = &self.settings.consumer.assignors;
        if enabled.iter().any(|assignor| assignor.name() == requested) {
            return Ok(());
        }
        let names: Vec<&str> = enabled.iter().map(|assignor| assignor.name()).collect();
        let message = format!(
            "Unknown server-side assignor {requested}; this broker offers {}.",
            names.join(", ")
        );
        Err(GroupRejection::new(ErrorCode::UnsupportedAssignor, message))
    }

    fn consumer_group_id(&self, group: &str) -> Result<Name, GroupRejection> {
        match self.groups.get_key_value(group) {
            Some((id, Group::Consumer(_))) => Ok(id.clone()),
            Some((_, Group::Classic(_))) => Err(not_consumer_group(group)),
            Some((_, Group::Share(_))) => Err(share_group_rejection(group)),
            Some((_, Group::Streams(_))) => Err(streams_group_rejection(group)),
            None => Err(not_found(group)),
        }
    }

    /// Prepares for a join with the consumer protocol: creates the consumer group, replaces an
    /// empty classic group, or upgrades a classic group that has members.
    fn ensure_consumer_group(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        request: &HeartbeatParams,
    ) -> Result<(), GroupRejection> {
        match self.groups.get(group) {
            Some(Group::Consumer(_)) => return Ok(()),
            Some(Group::Share(_)) => return Err(share_group_rejection(group)),
            Some(Group::Streams(_)) => return Err(streams_group_rejection(group)),
            Some(Group::Classic(classic)) => {
                if classic.state() == ClassicGroupState::Empty && classic.has_no_pending_members() {
                    effects.records.push(classic::tombstone(group));
                } else {
                    self.check_upgrade(classic, request)?;
                    return self.upgrade(now, effects, group);
                }
            }
            None => {}
        }
        let id = Name::from(group);
        let owner = self.creator_or(group, &request.client.owner);
        let consumer_group = ConsumerGroup::new(id.clone(), owner);
        self.groups.insert(id, Group::Consumer(consumer_group));
        Ok(())
    }

    fn check_upgrade(
        &self,
        classic: &ClassicGroup,
        request: &HeartbeatParams,
    ) -> Result<(), GroupRejection> {
        let settings = &self.settings.consumer;
        if !settings.migration.may_upgrade() {
            return Err(upgrade_rejected(
                &classic.id,
                "group.consumer.migration.policy does not allow upgrades",
            ));
        }
        if !classic.uses_consumer_protocol() {
            let reason = "its members are not consumers";
            return Err(upgrade_rejected(&classic.id, reason));
        }
        if classic.members().len() > settings.max_size {
            let reason = "it has more members than group.consumer.max.size allows";
            return Err(upgrade_rejected(&classic.id, reason));
        }
        // A rejection after the upgrade would downgrade the group again, which starts a rebalance
        // and can change the generation.
        let is_member = classic.members().any(|member| {
            member.id == request.member_id
                || (member.instance_id.is_some() && member.instance_id == request.instance_id)
        });
        if !is_member {
            ConsumerGroup::check_capacity(classic.members().len(), settings.max_size)?;
        }
        Ok(())
    }

    fn upgrade(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
    ) -> Result<(), GroupRejection> {
        let Some((found, mut ctx)) = self.group_with_context(now, effects, group) else {
            return Err(not_found(group));
        };
        let Group::Classic(classic) = found else {
            return Ok(());
        };
        // Validate before changing any state.
        ConsumerGroup::check_upgrade(classic)
            .map_err(|reason| upgrade_rejected(&classic.id, &reason))?;
        classic.dissolve(&mut ctx);
        let upgraded = ConsumerGroup::upgraded(&mut ctx, classic);
        let upgraded = upgraded.map_err(|error| upgrade_rejected(group, &error.to_string()))?;
        *found = Group::Consumer(upgraded);
        Ok(())
    }
}

fn upgrade_rejected(group: &str, reason: &str) -> GroupRejection {
    let message =
        format!("Classic group {group} cannot switch to the consumer protocol: {reason}.");
    GroupRejection::new(ErrorCode::GroupIdNotFound, message)
}

fn not_consumer_group(group: &str) -> GroupRejection {
    let message =
        format!("Group {group} uses the classic protocol, so it is not a consumer group.");
    GroupRejection::new(ErrorCode::GroupIdNotFound, message)
}
