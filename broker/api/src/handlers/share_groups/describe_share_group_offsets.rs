//! DescribeShareGroupOffsets: reports the start offsets and the lag of share groups.
//!
//! As in OffsetFetch, an unknown group, topic or partition is no error, and has the offset -1.

use crate::handlers::groups::helpers::string;
use crate::{Reply, RequestContext, text};
use millrace_group::share::{PartitionId, ShareProgress};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup as RequestGroup,
    DescribeShareGroupOffsetsRequestTopic as RequestTopic,
};
use millrace_wire::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as ResponseGroup,
    DescribeShareGroupOffsetsResponsePartition as ResponsePartition,
    DescribeShareGroupOffsetsResponseTopic as ResponseTopic,
};
use millrace_wire::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, TopicName, Uuid,
};
use millrace_wire::{ErrorCode, redelivery_tag};
use std::collections::BTreeSet;

/// The memory of one partition in the response, with its tagged field or error message.
const PARTITION_BYTES: usize = 640;

/// A topic that the response reports.
struct ListedTopic {
    name: TopicName,
    /// The ID is nil for an unknown topic, and an error for a hidden one.
    id: Result<Uuid, ErrorCode>,
    indexes: Vec<i32>,
}

/// The partitions to report for one group.
struct Listing {
    topics: Vec<ListedTopic>,
    /// The group's partitions, whether or not they are reported. Those with a pending change are
    /// included, so that one without a leader is reported as unknown rather than as unused.
    tracked: BTreeSet<PartitionId>,
}

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> Reply<DescribeShareGroupOffsetsResponse> {
    let mut response = DescribeShareGroupOffsetsResponse::default();
    for requested in request.groups {
        let mut group = ResponseGroup::default().with_group_id(requested.group_id.clone());
        match list(ctx, requested).await {
            Ok(listing) => {
                let partitions: usize =
                    listing.topics.iter().map(|topic| topic.indexes.len()).sum();
                if let Err(error) = ctx.reserve_response(partitions * PARTITION_BYTES).await {
                    return error.into();
                }
                group.topics = describe(ctx, &group.group_id, listing).await;
            }
            Err(error) => {
                group.error_code = error.code();
                group.error_message = Some(text(error.message()));
            }
        }

        if let Err(error) = ctx.count_entry(&group).await {
            return error.into();
        }
        response.groups.push(group);
    }
    Reply::Response(response)
}

async fn list(ctx: &RequestContext, requested: RequestGroup) -> Result<Listing, ErrorCode> {
    let id = requested.group_id.as_str();
    ctx.broker
        .check_share_groups_enabled()
        .map_err(|error| error.code)?;
    ctx.authorize(Operation::Describe, ResourceType::Group, id)?;

    // A request without a visible topic needs no coordinator, as in Kafka.
    let named = requested.topics.map(|topics| named_topics(ctx, topics));
    let needs_state = named
        .as_ref()
        .is_none_or(|topics| topics.iter().any(|topic| topic.id.is_ok()));
    let mut tracked = BTreeSet::new();
    if needs_state {
        let coordinator = ctx.broker.groups.coordinator_for(id).await?;
        tracked = coordinator
            .read(|groups| match groups.share_group(id) {
                Ok(group) => group.tracked_partitions().collect(),
                Err(_) => BTreeSet::new(),
            })
            .await?;
    }

    let topics = named.unwrap_or_else(|| visible_topics(ctx, &tracked));
    Ok(Listing { topics, tracked })
}

fn named_topics(ctx: &RequestContext, topics: Vec<RequestTopic>) -> Vec<ListedTopic> {
    let catalog = ctx.broker.groups.catalog();
    let mut listed = Vec::new();
    for topic in topics {
        let name = topic.topic_name;
        let id = ctx
            .authorize(Operation::Describe, ResourceType::Topic, &name)
            .map(|()| {
                catalog
                    .topic_by_name(&name)
                    .map_or(Uuid::nil(), |found| found.id)
            });
        listed.push(ListedTopic {
            name,
            id,
            indexes: topic.partitions,
        });
    }
    listed
}

/// Groups partitions by topic, and leaves out the topics that are deleted or hidden.
fn visible_topics(ctx: &RequestContext, partitions: &BTreeSet<PartitionId>) -> Vec<ListedTopic> {
    let catalog = ctx.broker.groups.catalog();
    let mut listed = Vec::new();
    for partitions in Vec::from_iter(partitions).chunk_by(|left, right| left.topic == right.topic) {
        if let Some(topic) = catalog.topic_by_id(&partitions[0].topic)
            && ctx.may(Operation::Describe, ResourceType::Topic, &topic.name)
        {
            listed.push(ListedTopic {
                name: TopicName(string(&topic.name)),
                id: Ok(topic.id),
                indexes: partitions.iter().map(|partition| partition.index).collect(),
            });
        }
    }
    listed
}

async fn describe(ctx: &RequestContext, group: &str, listing: Listing) -> Vec<ResponseTopic> {
    let mut wanted = BTreeSet::new();
    for listed in &listing.topics {
        if let Ok(topic) = listed.id {
            let partitions = listed
                .indexes
                .iter()
                .map(|&index| PartitionId { topic, index });
            wanted.extend(partitions.filter(|partition| listing.tracked.contains(partition)));
        }
    }
    let progress = ctx
        .broker
        .groups
        .share_progress(&ctx.holder(), group, wanted)
        .await;

    let mut topics = Vec::new();
    for listed in listing.topics {
        let mut entry = ResponseTopic::default()
            .with_topic_name(listed.name)
            .with_topic_id(listed.id.unwrap_or_default());
        for index in listed.indexes {
            let result = listed.id.and_then(|topic| {
                progress
                    .get(&PartitionId { topic, index })
                    .copied()
                    .transpose()
            });
            entry.partitions.push(partition_entry(index, result));
        }
        topics.push(entry);
    }
    topics
}

fn partition_entry(
    index: i32,
    result: Result<Option<ShareProgress>, ErrorCode>,
) -> ResponsePartition {
    let mut entry = ResponsePartition::default()
        .with_partition_index(index)
        .with_start_offset(-1);
    match result {
        Ok(None) => {}
        Ok(Some(progress)) => {
            entry.start_offset = progress.start_offset;
            entry.leader_epoch = progress.leader_epoch;
            entry.lag = progress.lag.cast_signed();
            redelivery_tag::write(&mut entry.unknown_tagged_fields, progress.redeliveries);
        }
        Err(error) => {
            entry.error_code = error.code();
            entry.error_message = Some(text(error.message()));
        }
    }
    entry
}
