//! DescribeGroups: reports the members of classic groups and their assignments.

use super::helpers::string;
use crate::{Reply, RequestContext, code, text};
use millrace_group::GroupRejection;
use millrace_group::state_machine::ClassicGroupDescription;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use millrace_wire::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId};

/// The first version that returns an error for an unknown group. Earlier versions report it as
/// dead.
const FIRST_VERSION_WITH_NOT_FOUND: i16 = 6;

/// The state of an unknown group, as Kafka's tools print it.
const DEAD: &str = "Dead";

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeGroupsRequest,
) -> Reply<DescribeGroupsResponse> {
    let mut response = DescribeGroupsResponse::default();
    for id in request.groups {
        let mut group = match describe(ctx, &id).await {
            Ok(described) => group_entry(described),
            Err(rejection) if rejection.code == ErrorCode::GroupIdNotFound => {
                dead_group(rejection, ctx.version)
            }
            Err(rejection) => {
                let mut group = DescribedGroup::default();
                group.error_code = code(rejection.code);
                group
            }
        };
        if request.include_authorized_operations && group.error_code == 0 {
            group.authorized_operations = ctx.operations(ResourceType::Group, &id);
        }
        group.group_id = id;
        if let Err(error) = ctx.count_entry(&group).await {
            return error.into();
        }
        response.groups.push(group);
    }
    Reply::Response(response)
}

async fn describe(
    ctx: &RequestContext,
    id: &GroupId,
) -> Result<ClassicGroupDescription, GroupRejection> {
    ctx.authorize(Operation::Describe, ResourceType::Group, id)?;
    let coordinator = ctx.broker.groups.coordinator_for(id).await?;
    coordinator
        .read(|state_machine| state_machine.describe(id))
        .await?
}

fn dead_group(rejection: GroupRejection, version: i16) -> DescribedGroup {
    let mut group = DescribedGroup::default();
    group.group_state = text(DEAD);
    if version >= FIRST_VERSION_WITH_NOT_FOUND {
        group.error_code = code(rejection.code);
        group.error_message = Some(text(rejection.message));
    }
    group
}

fn group_entry(described: ClassicGroupDescription) -> DescribedGroup {
    let mut group = DescribedGroup::default();
    group.group_state = text(described.state);
    group.protocol_type = string(&described.protocol_type);
    group.protocol_data = string(&described.protocol);
    let members = described.members.into_iter().map(|member| {
        let mut entry = DescribedGroupMember::default();
        entry.member_id = string(&member.id);
        entry.group_instance_id = member.instance_id.as_ref().map(string);
        entry.client_id = string(&member.client_id);
        entry.client_host = string(&member.client_host);
        entry.member_metadata = member.metadata;
        entry.member_assignment = member.assignment;
        entry
    });
    group.members = members.collect();
    group
}
