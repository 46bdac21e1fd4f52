//! DeleteShareGroupOffsets: deletes the delivery state of a share group without members in some
//! topics.

use crate::handlers::groups::helpers::require_group_id;
use crate::request::denied::Denied;
use crate::{Reply, RequestContext};
use millrace_group::saves::SaveCause;
use millrace_group::share::PartitionId;
use millrace_group::state_machine::OffsetChange;
use millrace_metadata::acls::Operation;
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as ResponseTopic;
use millrace_wire::messages::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, StrBytes, Uuid,
};
use std::collections::BTreeSet;

pub async fn handle(
    ctx: &RequestContext,
    request: DeleteShareGroupOffsetsRequest,
) -> Reply<DeleteShareGroupOffsetsResponse> {
    Reply::Response(match process(ctx, &request).await {
        Ok(topics) => DeleteShareGroupOffsetsResponse::default().with_responses(topics),
        Err(error) => request.denied(ctx.version, error),
    })
}

async fn process(
    ctx: &RequestContext,
    request: &DeleteShareGroupOffsetsRequest,
) -> Result<Vec<ResponseTopic>, ErrorCode> {
    ctx.broker
        .check_share_groups_enabled()
        .map_err(|error| error.code)?;
    let group = require_group_id(&request.group_id)?;

    let hosting = ctx.broker.replicas.hosted();
    let lookups: Vec<Result<Uuid, ErrorCode>> = request
        .topics
        .iter()
        .map(|topic| ctx.find_topic(Operation::Read, &hosting, &topic.topic_name))
        .map(|found| found.map(|hosted| hosted.topic.id))
        .collect();

    // A request without an authorized topic needs no coordinator, as in Kafka.
    let denial = Err(ErrorCode::TopicAuthorizationFailed);
    let mut deleted = BTreeSet::new();
    if lookups.iter().any(|lookup| *lookup != denial) {
        let topics = lookups.iter().flatten().copied().collect();
        deleted = delete(ctx, group, &topics).await?;
    }

    let entries = request.topics.iter().zip(lookups).map(|(topic, lookup)| {
        let entry = ResponseTopic::default().with_topic_name(topic.topic_name.clone());
        let (error, reason) = match lookup {
            Ok(id) if deleted.contains(&id) => return entry.with_topic_id(id),
            Ok(_) => (
                ErrorCode::UnknownTopicOrPartition,
                "The group has no offsets in this topic.",
            ),
            Err(error) => (error, error.message()),
        };
        entry
            .with_error_code(error.code())
            .with_error_message(Some(StrBytes::from_static_str(reason)))
    });
    Ok(entries.collect())
}

/// Returns the topics in which the group had state, once that is deleted.
async fn delete(
    ctx: &RequestContext,
    group: &str,
    topics: &BTreeSet<Uuid>,
) -> Result<BTreeSet<Uuid>, ErrorCode> {
    let catalog = ctx.broker.groups.catalog();
    let describe = |deleted: Option<&BTreeSet<Uuid>>| {
        let names: Vec<_> = deleted
            .unwrap_or(topics)
            .iter()
            .filter_map(|id| Some(&catalog.topic_by_id(id)?.name))
            .collect();
        format!("delete the offsets of {names:?}")
    };

    let owner = ctx.state_owner();
    let is_selected = |partition: PartitionId| topics.contains(&partition.topic);
    let starts = ctx
        .broker
        .groups
        .idle_share_starts(&owner, group, is_selected)
        .await?;

    let change = OffsetChange::new(SaveCause::OffsetsDeleted, owner.name());
    let deleted = ctx
        .change_group(
            group,
            |groups, now, effects| {
                let deleted = groups.delete_share_offsets(now, effects, group, topics)?;
                groups.save_share_offsets(now, effects, group, change, &starts);
                Ok(deleted)
            },
            describe,
        )
        .await?;

    ctx.broker
        .groups
        .await_share_changes(group, |partition| deleted.contains(&partition.topic))
        .await?;
    Ok(deleted)
}
