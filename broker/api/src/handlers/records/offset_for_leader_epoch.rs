//! OffsetForLeaderEpoch: returns the end offset of a leader epoch, which consumers use to detect
//! log truncation (KIP-320).

use crate::{Reply, RequestContext, code};
use millrace_cluster::reconcile::HostedTopic;
use millrace_metadata::acls::Operation;
use millrace_serving::topics;
use millrace_wire::ErrorCode;
use millrace_wire::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use millrace_wire::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use millrace_wire::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use std::sync::Arc;

/// The epoch and offset returned for an epoch that is not in the log.
const UNDEFINED: (i32, i64) = (-1, -1);

pub async fn handle(
    ctx: &RequestContext,
    request: OffsetForLeaderEpochRequest,
) -> Reply<OffsetForLeaderEpochResponse> {
    let hosting = ctx.broker.replicas.hosted();
    let mut response = OffsetForLeaderEpochResponse::default();
    for topic in request.topics {
        let found = if ctx.may_on_cluster(Operation::ClusterAction) {
            topics::find(&hosting, &topic.topic, &Default::default(), false)
        } else {
            ctx.find_topic(Operation::Describe, &hosting, &topic.topic)
        };
        let ends = topic
            .partitions
            .iter()
            .map(|requested| epoch_end_offset(found, requested));
        let mut topic_result = OffsetForLeaderTopicResult::default();
        topic_result.partitions = ends.collect();
        topic_result.topic = topic.topic;
        response.topics.push(topic_result);
    }
    Reply::Response(response)
}

fn epoch_end_offset(
    topic: Result<&Arc<HostedTopic>, ErrorCode>,
    requested: &OffsetForLeaderPartition,
) -> EpochEndOffset {
    let mut end = EpochEndOffset::default();
    end.partition = requested.partition;
    (end.leader_epoch, end.end_offset) = UNDEFINED;
    match topic.and_then(|topic| {
        topics::leader_replica(topic, requested.partition, requested.current_leader_epoch)
    }) {
        Ok(leader) => {
            let view = leader.handle.view();
            if let Some((epoch, offset)) = view.end_offset_for_consumer(requested.leader_epoch) {
                (end.leader_epoch, end.end_offset) = (epoch, offset.0);
            }
        }
        Err(error) => end.error_code = code(error),
    }
    end
}
