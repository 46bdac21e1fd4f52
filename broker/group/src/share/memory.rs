//! Estimates the memory of a share group. All of it counts against the pool for group members.

use super::{ShareGroup, ShareHeartbeat, ShareMember};
use crate::Name;
use crate::catalog::{TopicCatalog, TopicInfo};
use crate::consumer::JOIN_EPOCH;
use crate::memory::{ASSIGNED_PARTITION_BYTES, MemberGrowth, member_bytes, names_bytes};
use millrace_limits::{Holder, Holdings};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The fixed cost of a tracked topic, including its name and its lag metric.
const TRACKED_TOPIC_BYTES: usize = 768;

/// The cost of a subscribed topic's entries in a member's target and assignment.
const ASSIGNED_TOPIC_BYTES: usize = 256;

fn subscription_bytes(topics: &BTreeSet<Name>, rack_id: Option<&Name>) -> usize {
    names_bytes(topics.iter().chain(rack_id)) + topics.len() * ASSIGNED_TOPIC_BYTES
}

fn topic_bytes(partitions: usize) -> usize {
    TRACKED_TOPIC_BYTES + partitions * ASSIGNED_PARTITION_BYTES
}

impl ShareGroup {
    fn member_bytes(&self, id: &str, member: &ShareMember) -> usize {
        member_bytes(&self.id, id, &None, &member.client)
            + subscription_bytes(&member.topics, member.rack_id.as_ref())
    }

    /// Adds the cost of the members and of the tracked topics to their owners' usage.
    pub(crate) fn measure(&self, usage: &mut Holdings) {
        for (id, member) in &self.members {
            usage.add(&member.client.owner, self.member_bytes(id, member));
        }
        for topic in self.topics.values() {
            usage.add(&topic.owner, topic_bytes(topic.partition_count()));
        }
    }

    /// Returns the owner of each partition's delivery state.
    pub(crate) fn state_owners(&self) -> impl Iterator<Item = &Name> {
        self.topics
            .values()
            .flat_map(|topic| std::iter::repeat_n(&topic.owner, topic.partition_count()))
    }

    pub(crate) fn heartbeat_growth(
        &self,
        holder: &Holder,
        catalog: &TopicCatalog,
        request: &ShareHeartbeat,
    ) -> MemberGrowth {
        let id = &request.member_id;
        let present = self.members.get(id);
        let topics = match (&request.topics, present) {
            (Some(topics), _) if present.is_some() || request.epoch == JOIN_EPOCH => topics,
            (None, Some(member)) => &member.topics,
            _ => return MemberGrowth::default(),
        };

        let mut growth = MemberGrowth::default();
        growth.state_bytes =
            self.tracking_growth(topics.iter().filter_map(|name| catalog.topic_by_name(name)));
        if growth.state_bytes > 0 {
            growth.record_bytes = self.tracked_bytes() + growth.state_bytes;
        }

        if present.is_none_or(|member| request.changes(member)) {
            let rack_id = request
                .rack_id
                .as_ref()
                .or_else(|| present?.rack_id.as_ref());
            let bytes = member_bytes(&self.id, id, &None, &request.client)
                + subscription_bytes(topics, rack_id);
            let paid_bytes = present
                .filter(|member| !holder.pays_to_take_from(&member.client.owner))
                .map_or(0, |member| self.member_bytes(id, member));
            growth.state_bytes += bytes.saturating_sub(paid_bytes);
            growth.record_bytes += bytes;
        }
        growth
    }

    /// Returns the cost of tracking the remaining partitions of these topics.
    pub(crate) fn tracking_growth<'a>(
        &self,
        topics: impl Iterator<Item = &'a Arc<TopicInfo>>,
    ) -> usize {
        topics
            .map(|topic| self.untracked_partitions(topic))
            .filter(|&partitions| partitions > 0)
            .map(topic_bytes)
            .sum()
    }

    /// Returns the cost of the tracked topics, whose record every change of state rewrites.
    pub(crate) fn tracked_bytes(&self) -> usize {
        self.topics
            .values()
            .map(|topic| topic_bytes(topic.partition_count()))
            .sum()
    }
}
