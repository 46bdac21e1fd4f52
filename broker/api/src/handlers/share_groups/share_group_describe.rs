//! ShareGroupDescribe: reports the members of share groups, with their assignments.

use crate::handlers::groups::helpers::{message, require_group_id, string};
use crate::{Reply, RequestContext, code, text};
use millrace_group::catalog::TopicCatalog;
use millrace_group::share::{ASSIGNOR_NAME, ShareGroup, ShareMember};
use millrace_group::{GroupRejection, Name};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::messages::share_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use millrace_wire::messages::{
    GroupId, ShareGroupDescribeRequest, ShareGroupDescribeResponse, TopicName,
};

pub async fn handle(
    ctx: &RequestContext,
    request: ShareGroupDescribeRequest,
) -> Reply<ShareGroupDescribeResponse> {
    let mut response = ShareGroupDescribeResponse::default();
    for id in request.group_ids {
        let group = match describe(ctx, &id).await {
            Ok(group) if request.include_authorized_operations => {
                group.with_authorized_operations(ctx.operations(ResourceType::Group, &id))
            }
            Ok(group) => group,
            Err(rejection) => DescribedGroup::default()
                .with_error_code(code(rejection.code))
                .with_error_message(message(rejection)),
        };

        let group = group.with_group_id(id);
        if let Err(error) = ctx.count_entry(&group).await {
            return error.into();
        }
        response.groups.push(group);
    }
    Reply::Response(response)
}

async fn describe(ctx: &RequestContext, id: &GroupId) -> Result<DescribedGroup, GroupRejection> {
    ctx.broker
        .check_share_groups_enabled()
        .map_err(|error| error.code)?;
    ctx.authorize(Operation::Describe, ResourceType::Group, id)?;
    let id = require_group_id(id)?;

    let coordinator = ctx.broker.groups.coordinator_for(id).await?;
    let group = coordinator
        .read(|groups| {
            groups
                .share_group(id)
                .map(|group| group_entry(group, groups.catalog()))
        })
        .await??;

    // The whole group is denied if one of its assigned topics is hidden from the caller.
    for member in &group.members {
        for topic in &member.assignment.topic_partitions {
            ctx.authorize(Operation::Describe, ResourceType::Topic, &topic.topic_name)?;
        }
    }
    Ok(group)
}

fn group_entry(group: &ShareGroup, catalog: &TopicCatalog) -> DescribedGroup {
    let members = group
        .members
        .iter()
        .map(|(id, member)| member_entry(id, member, catalog));
    DescribedGroup::default()
        .with_group_state(text(group.state()))
        .with_group_epoch(group.epoch)
        .with_assignment_epoch(group.assignment_epoch)
        .with_assignor_name(text(ASSIGNOR_NAME))
        .with_members(members.collect())
}

fn member_entry(id: &Name, member: &ShareMember, catalog: &TopicCatalog) -> Member {
    // Deleted topics have no name and are skipped.
    let assigned = member.assigned.iter().filter_map(|(topic, indexes)| {
        let entry = TopicPartitions::default()
            .with_topic_id(*topic)
            .with_topic_name(TopicName(string(&catalog.topic_by_id(topic)?.name)))
            .with_partitions(indexes.iter().copied().collect());
        Some(entry)
    });

    Member::default()
        .with_member_id(string(id))
        .with_rack_id(member.rack_id.as_ref().map(string))
        .with_member_epoch(member.epoch)
        .with_client_id(string(&member.client.id))
        .with_client_host(string(&member.client.host))
        .with_subscribed_topic_names(member.topics.iter().map(string).map(TopicName).collect())
        .with_assignment(Assignment::default().with_topic_partitions(assigned.collect()))
}
