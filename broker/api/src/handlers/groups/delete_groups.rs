//! DeleteGroups: deletes empty groups and their committed offsets or delivery state.

use crate::{Reply, RequestContext, text};
use millrace_group::saves::SaveCause;
use millrace_group::state_machine::OffsetChange;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_groups_response::DeletableGroupResult;
use millrace_wire::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};

/// The first version that includes error messages.
const FIRST_VERSION_WITH_ERROR_MESSAGE: i16 = 3;

pub async fn handle(
    ctx: &RequestContext,
    request: DeleteGroupsRequest,
) -> Reply<DeleteGroupsResponse> {
    let mut response = DeleteGroupsResponse::default();
    for id in request.groups_names {
        let mut result = DeletableGroupResult::default();
        if let Err(error) = delete(ctx, &id).await {
            result.error_code = error.code();
            if ctx.version >= FIRST_VERSION_WITH_ERROR_MESSAGE {
                result.error_message = Some(text(error.message()));
            }
        }
        result.group_id = id;
        response.results.push(result);
    }
    Reply::Response(response)
}

async fn delete(ctx: &RequestContext, id: &GroupId) -> Result<(), ErrorCode> {
    ctx.authorize(Operation::Delete, ResourceType::Group, id)?;
    let owner = ctx.state_owner();
    let share_starts = ctx
        .broker
        .groups
        .idle_share_starts(&owner, id, |_| true)
        .await?;

    let change = OffsetChange::new(SaveCause::GroupDeleted, owner.name());
    let has_share_state = ctx
        .change_group(
            id,
            |groups, now, effects| {
                groups.delete_on_request(now, effects, id, owner.name())?;
                groups.save_share_offsets(now, effects, id, change, &share_starts);
                Ok(groups.share_group(id).is_ok())
            },
            |_| "delete".to_owned(),
        )
        .await?;

    if has_share_state {
        ctx.broker.groups.await_share_changes(id, |_| true).await?;
    }
    Ok(())
}
