//! Tells members which instance serves each partition, for interactive queries.

use super::topology::inputs;
use super::{StreamsGroup, StreamsHeartbeat, TaskRole};
use crate::Name;
use crate::consumer::JOIN_EPOCH;
use crate::membership::PartitionsBy;
use std::collections::BTreeMap;

/// The address at which an instance answers queries: its `application.server`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    pub host: Name,
    pub port: u16,
}

/// The input partitions of the tasks behind one endpoint, by topic name.
#[derive(Debug, Default)]
pub struct HostedPartitions {
    pub active: PartitionsBy<Name>,
    pub standby: PartitionsBy<Name>,
}

impl StreamsGroup {
    /// Makes every member receive the endpoints again, unless the group never had any.
    pub(super) fn note_endpoint_change(&mut self, adds_endpoint: bool) {
        let epoch = &mut self.protocol.endpoints_epoch;
        if adds_endpoint || *epoch != 0 {
            *epoch = epoch.checked_add(1).unwrap_or(1);
        }
    }

    /// Returns the partitions behind each endpoint, unless the sender knows them already.
    pub(super) fn endpoints_for(
        &self,
        request: &StreamsHeartbeat,
    ) -> Option<BTreeMap<Endpoint, HostedPartitions>> {
        // A joining member may have its epoch from an earlier group with the same ID.
        let epoch = self.protocol.endpoints_epoch;
        if request.endpoints_epoch == epoch && (request.epoch != JOIN_EPOCH || epoch == 0) {
            return None;
        }

        let input_sizes = self.input_sizes();
        let mut endpoints = BTreeMap::<Endpoint, HostedPartitions>::new();
        for member in self.members() {
            let Some(endpoint) = &member.metadata.process.endpoint else {
                continue;
            };
            let hosted = endpoints.entry(endpoint.clone()).or_default();
            for (key, tasks) in &member.current.assigned {
                let topics = match key.role {
                    TaskRole::Active => &mut hosted.active,
                    TaskRole::Standby => &mut hosted.standby,
                };
                // An input can have fewer partitions than its subtopology has tasks.
                for (topic, count) in input_sizes.get(&*key.subtopology).into_iter().flatten() {
                    for (partition, _) in tasks.range(..*count) {
                        topics.entry(topic.clone()).or_default().insert(*partition);
                    }
                }
            }
        }
        Some(endpoints)
    }

    /// Returns the partition count of each input topic, by subtopology.
    fn input_sizes(&self) -> BTreeMap<&str, BTreeMap<Name, i32>> {
        let mut sizes = BTreeMap::new();
        for subtopology in &self.topology().subtopologies {
            let topics = inputs(subtopology)
                .filter_map(|topic| self.layout().partition_counts.get_key_value(topic))
                .map(|(topic, count)| (topic.clone(), *count));
            sizes.insert(
                subtopology.subtopology_id.as_str(),
                BTreeMap::from_iter(topics),
            );
        }
        sizes
    }
}
