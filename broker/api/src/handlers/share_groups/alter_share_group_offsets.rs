//! AlterShareGroupOffsets: sets the start offsets of a share group that has no members. The group
//! forgets which later records it had finished.

use crate::handlers::groups::helpers::{
    admission_rejection, admit_member, message, require_group_id,
};
use crate::{Reply, RequestContext};
use millrace_group::GroupRejection;
use millrace_group::saves::SaveCause;
use millrace_group::share::PartitionId;
use millrace_group::state_machine::OffsetChange;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as ResponsePartition,
    AlterShareGroupOffsetsResponseTopic as ResponseTopic,
};
use millrace_wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, StrBytes,
};
use std::collections::{BTreeMap, BTreeSet};

/// The accepted part of a request.
#[derive(Default)]
struct OffsetReset {
    offsets: BTreeMap<PartitionId, i64>,
    /// The same offsets by topic name, for the audit log.
    by_name: BTreeMap<String, BTreeMap<i32, i64>>,
}

pub async fn handle(
    ctx: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
) -> Reply<AlterShareGroupOffsetsResponse> {
    let response = AlterShareGroupOffsetsResponse::default();
    Reply::Response(match alter(ctx, &request).await {
        Ok(topics) => response.with_responses(topics),
        Err(rejection) => response
            .with_error_code(rejection.code.code())
            .with_error_message(message(rejection)),
    })
}

async fn alter(
    ctx: &RequestContext,
    request: &AlterShareGroupOffsetsRequest,
) -> Result<Vec<ResponseTopic>, GroupRejection> {
    ctx.broker
        .check_share_groups_enabled()
        .map_err(|error| error.code)?;
    let group = require_group_id(&request.group_id)?;
    ctx.check_group_id(group)
        .map_err(|error| GroupRejection::new(error.code, error.message))?;
    let (OffsetReset { offsets, by_name }, responses) = resolve(ctx, request);

    // A caller that may read none of the topics does not create the group.
    if !request
        .topics
        .iter()
        .any(|topic| ctx.may(Operation::Read, ResourceType::Topic, &topic.topic_name))
    {
        return Ok(responses);
    }

    let owner = ctx.state_owner();
    let topics = BTreeSet::from_iter(offsets.keys().map(|partition| partition.topic));
    let coordinator = ctx.broker.groups.coordinator_for(group).await?;
    let growth = || coordinator.inspect(|groups| groups.share_reset_growth(&owner, group, &topics));
    admit_member(ctx, &owner, growth)
        .await
        .map_err(admission_rejection)?;

    // Save the start offsets that change, so that a repeated request does not hide its first save.
    let is_reset = |partition: PartitionId| offsets.contains_key(&partition);
    let mut starts = ctx
        .broker
        .groups
        .idle_share_starts(&owner, group, is_reset)
        .await?;
    starts.retain(|partition, start| offsets[partition] != *start);

    let change = OffsetChange::new(SaveCause::Reset, owner.name());
    ctx.change_group(
        group,
        |groups, now, effects| {
            groups.reset_share_offsets(now, effects, group, owner.name(), &offsets)?;
            groups.save_share_offsets(now, effects, group, change, &starts);
            Ok(())
        },
        |_| format!("set the start offsets {by_name:?}"),
    )
    .await?;
    match ctx.broker.groups.await_share_changes(group, is_reset).await {
        Ok(()) => Ok(responses),
        Err(error @ ErrorCode::PolicyViolation) => {
            let reason = "A partition has too many share groups. Its offset will be set once \
                          another group is deleted.";
            Err(GroupRejection::new(error, reason))
        }
        Err(error) => Err(error.into()),
    }
}

/// Authorizes and looks up the partitions. Also returns the response for a successful reset.
fn resolve(
    ctx: &RequestContext,
    request: &AlterShareGroupOffsetsRequest,
) -> (OffsetReset, Vec<ResponseTopic>) {
    let hosting = ctx.broker.replicas.hosted();
    let mut reset = OffsetReset::default();
    let mut responses = Vec::new();
    for requested in &request.topics {
        let found = ctx.find_topic(Operation::Read, &hosting, &requested.topic_name);
        let topic = found.map(|hosted| hosted.topic.id).unwrap_or_default();
        let mut response = ResponseTopic::default()
            .with_topic_name(requested.topic_name.clone())
            .with_topic_id(topic);

        for partition in &requested.partitions {
            let index = partition.partition_index;
            let mut entry = ResponsePartition::default().with_partition_index(index);
            if let Ok(hosted) = found
                && hosted.has_partition(index)
            {
                reset
                    .offsets
                    .insert(PartitionId { topic, index }, partition.start_offset);
                let named = reset.by_name.entry(hosted.topic.name.clone()).or_default();
                named.insert(index, partition.start_offset);
            } else {
                let error = found.err().unwrap_or(ErrorCode::UnknownTopicOrPartition);
                entry.error_code = error.code();
                entry.error_message = Some(StrBytes::from_static_str(error.message()));
            }
            response.partitions.push(entry);
        }
        responses.push(response);
    }
    (reset, responses)
}
