//! DescribeSavedOffsets (a Millrace extension): lists the offsets that a group had before its latest
//! resets and deletions. The group need not exist any more.

use crate::{Reply, RequestContext, text};
use millrace_group::catalog::TopicCatalog;
use millrace_group::saves::{NO_OFFSET, Save};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_saved_offsets_response::{OffsetSave, SavedPartitionOffset};
use millrace_wire::messages::{DescribeSavedOffsetsRequest, DescribeSavedOffsetsResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeSavedOffsetsRequest,
) -> Reply<DescribeSavedOffsetsResponse> {
    let mut response = DescribeSavedOffsetsResponse::default();
    match describe(ctx, &request.group_id).await {
        Ok(saves) => response.saves = saves,
        Err(error) => response.error_code = error.code(),
    }
    Reply::Response(response)
}

async fn describe(ctx: &RequestContext, group: &str) -> Result<Vec<OffsetSave>, ErrorCode> {
    let coordinator = ctx.broker.groups.coordinator_for(group).await?;
    let bytes = coordinator.inspect(|groups| {
        let saves = groups.saves().undoable(group);
        saves.map(|(_, save)| save.bytes(group)).sum()
    });
    if ctx.reserve_response(bytes).await.is_err() {
        return Err(ErrorCode::CoordinatorLoadInProgress);
    }

    let saves = coordinator.read(|groups| {
        let saves = groups.saves().undoable(group);
        Vec::from_iter(saves.map(|(id, save)| (id, save.clone())))
    });
    let saves = saves.await?;

    let catalog = ctx.broker.groups.catalog();
    let described = saves
        .iter()
        .map(|(id, save)| describe_save(ctx, &catalog, *id, save));
    Ok(described.collect())
}

/// Leaves out the topics that are deleted, or that the caller may not see.
fn describe_save(ctx: &RequestContext, catalog: &TopicCatalog, id: i64, save: &Save) -> OffsetSave {
    let mut offsets = Vec::new();
    let mut omitted_partitions = 0;
    for ((topic, partition), saved) in &save.offsets {
        // The user must learn that going back to this save leaves these partitions as they are.
        let had_no_leader = save.header.is_share_group && saved.offset == NO_OFFSET;
        if had_no_leader || catalog.deletion_version(topic).is_some() {
            omitted_partitions += 1;
            continue;
        }

        if let Some(topic) = catalog.topic_by_id(topic)
            && ctx.may(Operation::Describe, ResourceType::Topic, &topic.name)
        {
            let entry = SavedPartitionOffset::default()
                .with_topic(text(topic.name.to_string()))
                .with_partition(*partition)
                .with_offset(saved.offset)
                .with_leader_epoch(saved.leader_epoch)
                .with_metadata(saved.metadata.clone());
            offsets.push(entry);
        }
    }

    // A cluster without access control stores no owners.
    let header = &save.header;
    let principal = if header.principal.is_empty() {
        "User:ANONYMOUS"
    } else {
        &header.principal
    };
    OffsetSave::default()
        .with_save_id(id)
        .with_cause(header.cause as i8)
        .with_principal(text(principal.to_owned()))
        .with_saved_at_ms(header.saved_ms)
        .with_is_share_group(header.is_share_group)
        .with_omitted_partitions(omitted_partitions)
        .with_offsets(offsets)
}
