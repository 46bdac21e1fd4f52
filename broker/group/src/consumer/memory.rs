//! Estimates the memory of a consumer group.

use super::{ConsumerGroup, HeartbeatParams, JOIN_EPOCH};
use crate::Name;
use crate::catalog::TopicCatalog;
use crate::classic::JoinParams;
use crate::membership::{Member, MemberMetadata};
use crate::memory::{
    ASSIGNED_PARTITION_BYTES, MemberGrowth, NAME_BYTES, member_bytes, names_bytes, protocols_bytes,
};
use millrace_limits::{Holder, Holdings};
use std::collections::BTreeSet;

impl ConsumerGroup {
    /// Returns the cost of one member without its assignment.
    fn member_bytes(&self, id: &str, metadata: &MemberMetadata) -> usize {
        let names = metadata
            .topics
            .iter()
            .chain(&metadata.rack_id)
            .chain(&metadata.pattern);
        let classic = metadata.classic.as_ref();
        member_bytes(&self.id, id, &metadata.instance_id, &metadata.client)
            + names_bytes(names)
            + classic.map_or(0, |classic| protocols_bytes(&classic.protocols))
    }

    /// Adds the cost of the members to their owners' usage. The topics that match a pattern are
    /// charged to its first subscriber.
    pub(crate) fn measure_members(&self, catalog: &TopicCatalog, usage: &mut Holdings) {
        let mut charged_patterns = BTreeSet::new();
        let mut charged_topics = BTreeSet::new();
        for (id, Member { metadata, .. }) in &self.members {
            let mut assigned: usize = self
                .target
                .members
                .get(id)
                .into_iter()
                .flatten()
                .map(|(_, partitions)| partitions.len())
                .sum();
            let pattern = metadata
                .pattern
                .as_ref()
                .filter(|pattern| charged_patterns.insert(*pattern));
            let resolved = pattern.and_then(|pattern| self.protocol.patterns.get(pattern));
            // A later heartbeat computes the assignment, and cannot be rejected for its size.
            if self.target.epoch < self.epoch {
                let matched = resolved.iter().flat_map(|resolved| &resolved.topics);
                let topics = metadata
                    .topics
                    .iter()
                    .chain(matched)
                    .filter(|topic| charged_topics.insert(*topic));
                assigned += self.unassigned_partitions(catalog, topics);
            }
            let bytes = self.member_bytes(id, metadata)
                + assigned * ASSIGNED_PARTITION_BYTES
                + resolved.map_or(0, |resolved| resolved.topics.len() * NAME_BYTES);
            usage.add(&metadata.client.owner, bytes);
        }
    }

    pub(crate) fn join_growth(&self, holder: &Holder, join: &JoinParams) -> MemberGrowth {
        let present = self.present_member(&join.member_id, join.instance_id.as_ref());
        MemberGrowth {
            state_bytes: join
                .member_bytes(&self.id)
                .saturating_sub(self.paid_bytes(holder, present)),
            record_bytes: 0,
        }
    }

    pub(crate) fn heartbeat_growth(
        &self,
        holder: &Holder,
        catalog: &TopicCatalog,
        request: &HeartbeatParams,
    ) -> MemberGrowth {
        let present = self.present_member(&request.member_id, request.instance_id.as_ref());
        let is_join = request.epoch == JOIN_EPOCH;
        let next = match present {
            Some(member) => request
                .updated_metadata(&member.metadata)
                .or_else(|| is_join.then(|| member.metadata.clone())),
            None => is_join.then(|| request.initial_metadata()),
        };
        let Some(next) = next else {
            return MemberGrowth::default();
        };
        let member_bytes = self.member_bytes(&request.member_id, &next);
        let matches = request.matches.as_ref();
        let new_pattern =
            matches.filter(|matches| !self.protocol.patterns.contains_key(&matches.pattern));
        let is_added =
            |topic: &&Name| present.is_none_or(|member| !member.metadata.topics.contains(*topic));
        let matched = matches.iter().flat_map(|matches| &matches.topics);
        let added_topics = next.topics.iter().filter(is_added).chain(matched);
        let partitions = self.unassigned_partitions(catalog, added_topics);
        MemberGrowth {
            state_bytes: member_bytes.saturating_sub(self.paid_bytes(holder, present))
                + new_pattern.map_or(0, |matches| matches.topics.len() * NAME_BYTES)
                + partitions * ASSIGNED_PARTITION_BYTES,
            record_bytes: member_bytes + matches.map_or(0, |matches| names_bytes(&matches.topics)),
        }
    }

    /// Counts the partitions of those topics that the group does not consume yet.
    fn unassigned_partitions<'a>(
        &self,
        catalog: &TopicCatalog,
        topics: impl Iterator<Item = &'a Name>,
    ) -> usize {
        topics
            .filter_map(|topic| catalog.topic_by_name(topic))
            .filter(|topic| !self.owners.contains_key(&(topic.id, 0)))
            .map(|topic| topic.racks.len())
            .sum()
    }

    /// Returns the part of a member's cost for which `holder` needs no further room.
    fn paid_bytes(&self, holder: &Holder, member: Option<&Member>) -> usize {
        let paid = member.filter(|member| !holder.pays_to_take_from(&member.metadata.client.owner));
        paid.map_or(0, |member| self.member_bytes(&member.id, &member.metadata))
    }
}
