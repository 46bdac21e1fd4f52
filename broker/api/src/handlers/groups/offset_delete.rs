//! OffsetDelete: deletes a group's committed offsets for the given partitions.

use super::helpers::{code, require_group_id, resolve_topic};
use crate::{Reply, RequestContext};
use millrace_group::Name;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use millrace_wire::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use std::collections::{BTreeMap, BTreeSet};

pub async fn handle(
    ctx: &RequestContext,
    request: OffsetDeleteRequest,
) -> Reply<OffsetDeleteResponse> {
    let mut response = OffsetDeleteResponse::default();
    let hosting = ctx.broker.replicas.hosted();
    let mut positions = Vec::new();
    let mut partitions: Vec<(Name, i32)> = Vec::new();

    for topic in &request.topics {
        let found = ctx
            .authorize(Operation::Read, ResourceType::Topic, &topic.name)
            .and_then(|()| resolve_topic(&hosting, &topic.name, &Default::default(), false));
        let mut topic_response = OffsetDeleteResponseTopic::default();
        topic_response.name = topic.name.clone();
        for requested in &topic.partitions {
            let mut entry = OffsetDeleteResponsePartition::default();
            entry.partition_index = requested.partition_index;
            let index = usize::try_from(requested.partition_index);
            match &found {
                Ok((name, topic)) if index.is_ok_and(|index| index < topic.partitions.len()) => {
                    positions.push((response.topics.len(), topic_response.partitions.len()));
                    partitions.push((name.clone(), requested.partition_index));
                }
                Err(error) => entry.error_code = error.code(),
                Ok(_) => entry.error_code = ErrorCode::UnknownTopicOrPartition.code(),
            }
            topic_response.partitions.push(entry);
        }
        response.topics.push(topic_response);
    }

    match delete(ctx, &request, &partitions).await {
        Ok(results) => {
            for ((topic, partition), result) in positions.into_iter().zip(results) {
                response.topics[topic].partitions[partition].error_code = code(result);
            }
        }
        Err(error) => {
            response.topics.clear();
            response.error_code = error.code();
        }
    }
    Reply::Response(response)
}

async fn delete(
    ctx: &RequestContext,
    request: &OffsetDeleteRequest,
    partitions: &[(Name, i32)],
) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
    let group = require_group_id(&request.group_id)?;
    let describe = |errors: Option<&Vec<Option<ErrorCode>>>| {
        let mut deleted: BTreeMap<&Name, BTreeSet<i32>> = BTreeMap::new();
        for (position, (topic, index)) in partitions.iter().enumerate() {
            if errors.is_none_or(|errors| errors[position].is_none()) {
                deleted.entry(topic).or_default().insert(*index);
            }
        }
        format!("delete the offsets of {deleted:?}")
    };
    let owner = ctx.state_owner();
    ctx.change_group(
        group,
        |groups, now, effects| {
            groups.delete_offsets_on_request(now, effects, group, owner.name(), partitions)
        },
        describe,
    )
    .await
}
