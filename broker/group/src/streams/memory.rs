//! Estimates the memory of a streams group. All of it counts against the pool for group members.

use super::layout::existing_count;
use super::topology::inputs;
use super::{StreamsGroup, StreamsHeartbeat, TaskRole, Topology};
use crate::Name;
use crate::catalog::TopicCatalog;
use crate::consumer::JOIN_EPOCH;
use crate::membership::MemberMetadata;
use crate::memory::{ASSIGNED_PARTITION_BYTES, MemberGrowth, member_bytes, names_bytes};
use millrace_limits::{Holder, Holdings};

/// The fixed cost of a subtopology, topic, config or copartition group, including its entries in
/// the layout.
const ENTRY_BYTES: usize = 256;

/// The cost of a task, with room for its standbys.
const TASK_BYTES: usize = 4 * ASSIGNED_PARTITION_BYTES;

/// The memory that heartbeats were granted for a group's tasks. It lasts until the group is empty.
#[derive(Debug, Default)]
pub(super) struct TaskCharge {
    bytes: usize,
    /// The principal whose heartbeat last raised the charge.
    owner: Name,
    /// The latest version of the catalog whose tasks the charge is known to cover.
    catalog_version: Option<u64>,
}

impl Topology {
    pub(crate) fn bytes(&self) -> usize {
        // A name is also a key in up to two maps.
        let entry_bytes = |name: &str| ENTRY_BYTES + 3 * name.len();
        let mut bytes = 0;
        for subtopology in &self.subtopologies {
            bytes += entry_bytes(subtopology.subtopology_id.as_str());
            for topic in subtopology
                .source_topics
                .iter()
                .chain(&subtopology.repartition_sink_topics)
            {
                bytes += entry_bytes(topic.as_str());
            }
            for topic in subtopology
                .state_changelog_topics
                .iter()
                .chain(&subtopology.repartition_source_topics)
            {
                bytes += entry_bytes(topic.name.as_str());
                for config in &topic.topic_configs {
                    bytes += ENTRY_BYTES + config.key.len() + config.value.len();
                }
            }
            for group in &subtopology.copartition_groups {
                let indexes = group.source_topics.len() + group.repartition_source_topics.len();
                bytes += ENTRY_BYTES + indexes * size_of::<i16>();
            }
        }
        bytes
    }

    /// Returns the cost of the tasks for the existing topics.
    fn task_bytes(&self, catalog: &TopicCatalog) -> usize {
        self.subtopologies
            .iter()
            .filter_map(|subtopology| {
                inputs(subtopology)
                    .map(|topic| existing_count(catalog, topic))
                    .max()
            })
            .map(|count| count as usize * TASK_BYTES)
            .sum()
    }
}

impl StreamsGroup {
    fn member_bytes(&self, id: &str, metadata: &MemberMetadata) -> usize {
        let process = &metadata.process;
        let names = process
            .tags
            .iter()
            .flat_map(|(key, value)| [key, value])
            .chain([&process.id])
            .chain(process.endpoint.as_ref().map(|endpoint| &endpoint.host))
            .chain(&metadata.rack_id);
        member_bytes(&self.id, id, &metadata.instance_id, &metadata.client) + names_bytes(names)
    }

    /// Adds the cost of the topology, its tasks and the members to their owners' usage.
    pub(crate) fn measure_members(&self, usage: &mut Holdings) {
        usage.add(&self.protocol.topology_owner, self.topology().bytes());
        let charge = &self.protocol.task_charge;
        if charge.bytes > 0 {
            usage.add(&charge.owner, charge.bytes);
        }

        for member in self.members() {
            let bytes = self.member_bytes(&member.id, &member.metadata);
            usage.add(&member.metadata.client.owner, bytes);
        }
    }

    /// Returns the cost of all tasks if it exceeds the current charge.
    fn raised_task_bytes(&self, catalog: &TopicCatalog) -> Option<usize> {
        let charge = &self.protocol.task_charge;
        if charge.catalog_version == Some(catalog.version) {
            return None;
        }
        let bytes = self.topology().task_bytes(catalog);
        (bytes > charge.bytes).then_some(bytes)
    }

    /// Charges the sender of a heartbeat for the tasks that [`Self::heartbeat_growth`] asked for.
    pub(super) fn charge_tasks(&mut self, catalog: &TopicCatalog, sender: &Name) {
        if let Some(bytes) = self.raised_task_bytes(catalog) {
            self.protocol.task_charge.bytes = bytes;
            self.protocol.task_charge.owner = sender.clone();
        }
        self.protocol.task_charge.catalog_version = Some(catalog.version);
    }

    /// Charges the first member for the tasks of the replayed target, as the charge is not stored.
    pub(super) fn restore_task_charge(&mut self) {
        let Some(member) = self.members.values().next() else {
            return;
        };
        let count: usize = self
            .target
            .members
            .values()
            .flatten()
            .filter(|(key, _)| key.role == TaskRole::Active)
            .map(|(_, partitions)| partitions.len())
            .sum();
        self.protocol.task_charge = TaskCharge {
            bytes: count * TASK_BYTES,
            owner: member.metadata.client.owner.clone(),
            catalog_version: None,
        };
    }

    /// Returns the memory that a heartbeat needs for its member and for any new tasks.
    pub(crate) fn heartbeat_growth(
        &self,
        holder: &Holder,
        catalog: &TopicCatalog,
        request: &StreamsHeartbeat,
    ) -> MemberGrowth {
        let mut growth = self.member_growth(holder, request);
        let may_assign = request.epoch == JOIN_EPOCH
            || (request.epoch > JOIN_EPOCH && self.members.contains_key(&request.member_id));
        if may_assign && let Some(bytes) = self.raised_task_bytes(catalog) {
            let charge = &self.protocol.task_charge;
            growth.state_bytes += if holder.pays_to_take_from(&charge.owner) {
                bytes
            } else {
                bytes - charge.bytes
            };
        }
        growth
    }

    fn member_growth(&self, holder: &Holder, request: &StreamsHeartbeat) -> MemberGrowth {
        let present = self.present_member(&request.member_id, request.instance_id.as_ref());
        let previous = present.map(|member| &member.metadata);
        let next = request.metadata(previous);
        let is_update =
            request.epoch > JOIN_EPOCH && previous.is_some_and(|previous| *previous != next);
        if request.epoch != JOIN_EPOCH && !is_update {
            return MemberGrowth::default();
        }

        let bytes = self.member_bytes(&request.member_id, &next);
        let paid_bytes = present
            .filter(|member| !holder.pays_to_take_from(&member.metadata.client.owner))
            .map_or(0, |member| self.member_bytes(&member.id, &member.metadata));
        MemberGrowth {
            state_bytes: bytes.saturating_sub(paid_bytes),
            record_bytes: bytes,
        }
    }
}
