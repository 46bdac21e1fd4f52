//! ListPartitionReassignments: lists the reassignments that are in progress.

use crate::{Reply, RequestContext, text};
use millrace_metadata::{Partition, Topic};
use millrace_wire::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use millrace_wire::messages::{
    BrokerId, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
};
use std::collections::{BTreeMap, BTreeSet};

pub async fn handle(
    ctx: &RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> Reply<ListPartitionReassignmentsResponse> {
    let mut response = ListPartitionReassignmentsResponse::default();
    response.error_message = None;
    let image = ctx.broker.metadata.image();
    let reassignments = match &request.topics {
        None => image
            .topics
            .values()
            .map(|topic| topic_reassignments(topic, |_| true))
            .collect(),
        Some(requested) => {
            let mut indexes: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
            for entry in requested {
                indexes
                    .entry(&entry.name)
                    .or_default()
                    .extend(&entry.partition_indexes);
            }
            indexes
                .iter()
                .filter_map(|(name, indexes)| {
                    Some(topic_reassignments(image.topic(name)?, |index| {
                        indexes.contains(&index)
                    }))
                })
                .collect::<Vec<_>>()
        }
    };
    response.topics = reassignments
        .into_iter()
        .filter(|topic| !topic.partitions.is_empty())
        .collect();
    Reply::Response(response)
}

fn topic_reassignments(
    topic: &Topic,
    is_requested: impl Fn(i32) -> bool,
) -> OngoingTopicReassignment {
    let ongoing = (0..)
        .zip(&topic.partitions)
        .filter(|(index, entry)| entry.is_reassigning() && is_requested(*index));
    let mut response = OngoingTopicReassignment::default();
    response.name = TopicName(text(&*topic.name));
    response.partitions = ongoing
        .map(|(index, entry)| partition_reassignment(index, entry))
        .collect();
    response
}

fn partition_reassignment(index: i32, partition: &Partition) -> OngoingPartitionReassignment {
    let ids = |ids: &[i32]| ids.iter().map(|id| BrokerId(*id)).collect();
    let sorted = |ids: &[i32]| {
        // Sorted by broker ID, as in Kafka.
        let ids: BTreeSet<i32> = ids.iter().copied().collect();
        ids.into_iter().map(BrokerId).collect()
    };
    let mut response = OngoingPartitionReassignment::default();
    response.partition_index = index;
    response.replicas = ids(&partition.replicas);
    response.adding_replicas = sorted(&Vec::from_iter(partition.incoming_replicas()));
    response.removing_replicas = sorted(&partition.removing);
    response
}
