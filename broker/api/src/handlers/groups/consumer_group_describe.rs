//! ConsumerGroupDescribe: reports the members of consumer groups, with their current and target
//! assignments.

use super::helpers::{message, string};
use crate::{Reply, RequestContext, code, text};
use millrace_group::GroupRejection;
use millrace_group::catalog::TopicCatalog;
use millrace_group::consumer::{DescribedConsumer, DescribedConsumerGroup, Partitions};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use millrace_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, TopicName,
};

/// The first version that reports each member's protocol type.
const FIRST_VERSION_WITH_MEMBER_TYPE: i16 = 1;

const MEMBER_TYPE_CLASSIC: i8 = 0;
const MEMBER_TYPE_CONSUMER: i8 = 1;

pub async fn handle(
    ctx: &RequestContext,
    request: ConsumerGroupDescribeRequest,
) -> Reply<ConsumerGroupDescribeResponse> {
    let mut response = ConsumerGroupDescribeResponse::default();
    let catalog = ctx.broker.groups.catalog();
    for id in request.group_ids {
        let described = describe(ctx, &id)
            .await
            .map(|it| entry(it, &catalog, ctx.version));
        let mut group = match described.and_then(|group| authorize_topics(ctx, group)) {
            Ok(group) => group,
            Err(rejection) => {
                let mut group = DescribedGroup::default();
                group.error_code = code(rejection.code);
                group.error_message = message(rejection);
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
    group: &str,
) -> Result<DescribedConsumerGroup, GroupRejection> {
    ctx.broker
        .check_consumer_protocol_enabled()
        .map_err(|api_error| GroupRejection::new(api_error.code, api_error.message))?;
    ctx.authorize(Operation::Describe, ResourceType::Group, group)?;
    if group.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    let coordinator = ctx.broker.groups.coordinator_for(group).await?;
    coordinator
        .read(|state_machine| state_machine.describe_consumer(group))
        .await?
}

/// Denies the whole group if one of its assigned topics is hidden from the caller.
fn authorize_topics(
    ctx: &RequestContext,
    group: DescribedGroup,
) -> Result<DescribedGroup, GroupRejection> {
    let assignments = group
        .members
        .iter()
        .flat_map(|it| [&it.assignment, &it.target_assignment]);
    for topic in assignments.flat_map(|it| &it.topic_partitions) {
        ctx.authorize(Operation::Describe, ResourceType::Topic, &topic.topic_name)?;
    }
    Ok(group)
}

fn entry(
    described: DescribedConsumerGroup,
    catalog: &TopicCatalog,
    version: i16,
) -> DescribedGroup {
    let mut group = DescribedGroup::default();
    group.group_state = text(described.state.name());
    group.group_epoch = described.epoch;
    group.assignment_epoch = described.target_epoch;
    group.assignor_name = text(described.assignor);
    group.members = described
        .members
        .into_iter()
        .map(|consumer| member(consumer, catalog, version))
        .collect();
    group
}

fn member(described: DescribedConsumer, catalog: &TopicCatalog, version: i16) -> Member {
    let mut member = Member::default();
    member.member_id = string(&described.id);
    member.instance_id = described.instance_id.as_ref().map(string);
    member.rack_id = described.rack_id.as_ref().map(string);
    member.member_epoch = described.epoch;
    member.client_id = string(&described.client.id);
    member.client_host = string(&described.client.host);
    member.subscribed_topic_names = described
        .topics
        .iter()
        .map(|name| TopicName(string(name)))
        .collect();
    let pattern = described.pattern.as_ref().map(string);
    member.subscribed_topic_regex = Some(pattern.unwrap_or_default());
    member.assignment = assignment(&described.assignment, catalog);
    member.target_assignment = assignment(&described.target, catalog);
    if version >= FIRST_VERSION_WITH_MEMBER_TYPE {
        member.member_type = if described.is_classic {
            MEMBER_TYPE_CLASSIC
        } else {
            MEMBER_TYPE_CONSUMER
        };
    }
    member
}

/// Converts an assignment for the response. Deleted topics have no name and are skipped.
fn assignment(partitions: &Partitions, catalog: &TopicCatalog) -> Assignment {
    let topics = partitions.iter().filter_map(|(id, partitions)| {
        let topic = catalog.topic_by_id(id)?;
        let mut entry = TopicPartitions::default();
        entry.topic_id = *id;
        entry.topic_name = TopicName(string(&topic.name));
        entry.partitions = partitions.iter().copied().collect();
        Some(entry)
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
