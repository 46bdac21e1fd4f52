//! ListGroups: lists the groups that this broker coordinates.

use super::helpers::string;
use crate::{Reply, RequestContext, code, text};
use millrace_group::state_machine::GroupListing;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::list_groups_response::ListedGroup;
use millrace_wire::messages::{GroupId, ListGroupsRequest, ListGroupsResponse, StrBytes};
use std::collections::HashSet;

pub async fn handle(ctx: &RequestContext, request: ListGroupsRequest) -> Reply<ListGroupsResponse> {
    let mut response = ListGroupsResponse::default();
    match list(ctx).await {
        Ok(listed) => {
            let states = filter(&request.states_filter);
            let types = filter(&request.types_filter);
            let sees_all = ctx.may_on_cluster(Operation::Describe);
            response.groups = listed
                .into_iter()
                .filter(|group| states(group.state) && types(group.kind))
                .filter(|group| {
                    sees_all || ctx.may(Operation::Describe, ResourceType::Group, &group.id)
                })
                .map(entry)
                .collect();
        }
        Err(error) => response.error_code = code(error),
    }
    Reply::Response(response)
}

async fn list(ctx: &RequestContext) -> Result<Vec<GroupListing>, ErrorCode> {
    let mut listed = Vec::new();
    for coordinator in ctx.broker.groups.all().await? {
        listed.extend(
            coordinator
                .step(|state_machine, _, _| state_machine.list())
                .await?,
        );
    }
    Ok(listed)
}

/// Returns a predicate for a state or type filter. Matching ignores case, and an empty filter matches
/// everything.
fn filter(names: &[StrBytes]) -> impl Fn(&str) -> bool {
    let names: HashSet<String> = names.iter().map(|name| name.to_ascii_lowercase()).collect();
    move |name| names.is_empty() || names.contains(&name.to_ascii_lowercase())
}

fn entry(group: GroupListing) -> ListedGroup {
    let mut entry = ListedGroup::default();
    entry.group_id = GroupId(string(&group.id));
    entry.protocol_type = string(&group.protocol_type);
    entry.group_state = text(group.state);
    entry.group_type = text(group.kind);
    entry
}
