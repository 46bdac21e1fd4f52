//! OffsetFetch: returns the committed offsets of groups.

use super::helpers::resolve_topic;
use crate::{Reply, RequestContext};
use millrace_cluster::reconcile::HostedTopics;
use millrace_group::Name;
use millrace_group::offsets::{CommittedOffset, OffsetsByTopic};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use millrace_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use millrace_wire::messages::{OffsetFetchRequest, OffsetFetchResponse, StrBytes, TopicName, Uuid};
use std::collections::{BTreeSet, HashSet};
use tokio::sync::OnceCell;

/// The first version that fetches several groups per request (KIP-709).
const FIRST_BATCHED_VERSION: i16 = 8;

/// The first version with a group-level error code.
const FIRST_VERSION_WITH_GROUP_ERROR: i16 = 2;

/// The first version that identifies topics by ID.
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 10;

pub async fn handle(
    ctx: &RequestContext,
    request: OffsetFetchRequest,
) -> Reply<OffsetFetchResponse> {
    let mut response = OffsetFetchResponse::default();
    let is_current = OnceCell::new();
    match ctx.version {
        FIRST_BATCHED_VERSION.. => {
            for group in &request.groups {
                let result = fetch(ctx, group, request.require_stable, &is_current).await;
                if let Err(error) = ctx.grow_response(response_bytes(&result), 0).await {
                    return error.into();
                }
                response.groups.push(result);
            }
        }
        version => {
            let group = to_batched_request(&request, version);
            let result = fetch(ctx, &group, request.require_stable, &is_current).await;
            if let Err(error) = ctx.grow_response(response_bytes(&result), 0).await {
                return error.into();
            }
            response.topics = result
                .topics
                .into_iter()
                .map(|topic| to_legacy_topic(topic, &result.error_code, version))
                .collect();
            if version >= FIRST_VERSION_WITH_GROUP_ERROR {
                response.error_code = result.error_code;
            }
        }
    }
    Reply::Response(response)
}

/// Returns the memory for one group's entry, as structs and encoded.
fn response_bytes(group: &OffsetFetchResponseGroup) -> usize {
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    let bytes = |entry: &OffsetFetchResponsePartitions| {
        2 * size_of_val(entry) + entry.metadata.as_deref().map_or(0, str::len)
    };
    size_of_val(group) + size_of_val(&*group.topics) + partitions.map(bytes).sum::<usize>()
}

/// Converts a single-group request to the batched form.
fn to_batched_request(request: &OffsetFetchRequest, version: i16) -> OffsetFetchRequestGroup {
    let topics = request.topics.as_ref().map(|topics| {
        topics
            .iter()
            .map(|topic| {
                OffsetFetchRequestTopics::default()
                    .with_name(topic.name.clone())
                    .with_partition_indexes(topic.partition_indexes.clone())
            })
            .collect::<Vec<_>>()
    });
    let topics = match version {
        // Version 1 cannot request all topics.
        ..FIRST_VERSION_WITH_GROUP_ERROR => Some(topics.unwrap_or_default()),
        _ => topics,
    };
    OffsetFetchRequestGroup::default()
        .with_group_id(request.group_id.clone())
        .with_topics(topics)
}

fn to_legacy_topic(
    topic: OffsetFetchResponseTopics,
    group_error: &i16,
    version: i16,
) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|offset| {
        let error_code = match version {
            ..FIRST_VERSION_WITH_GROUP_ERROR if *group_error != 0 => *group_error,
            _ => offset.error_code,
        };
        OffsetFetchResponsePartition::default()
            .with_partition_index(offset.partition_index)
            .with_committed_offset(offset.committed_offset)
            .with_committed_leader_epoch(offset.committed_leader_epoch)
            .with_metadata(offset.metadata)
            .with_error_code(error_code)
    });
    OffsetFetchResponseTopic::default()
        .with_name(topic.name)
        .with_partitions(partitions.collect())
}

/// Returns one group's offsets. `is_current` holds the result of the metadata barrier, for which a
/// request waits at most once.
async fn fetch(
    ctx: &RequestContext,
    request: &OffsetFetchRequestGroup,
    require_stable: bool,
    is_current: &OnceCell<bool>,
) -> OffsetFetchResponseGroup {
    let by_id = ctx.version >= FIRST_VERSION_WITH_TOPIC_IDS;
    let mut response = OffsetFetchResponseGroup::default().with_group_id(request.group_id.clone());
    let (mut committed, pending) = match committed(ctx, request, require_stable, is_current).await {
        Ok(committed) => committed,
        Err(error) => {
            // Java clients before 4.0 rediscover the coordinator only on NOT_COORDINATOR, and treat
            // COORDINATOR_NOT_AVAILABLE as fatal.
            response.error_code = match error {
                ErrorCode::CoordinatorNotAvailable => ErrorCode::NotCoordinator,
                error => error,
            }
            .code();
            // Older versions report the error on each partition.
            Default::default()
        }
    };

    let mut hosting = ctx.broker.replicas.hosted();
    // Offsets outlive their topic if the coordinator missed the deletion. A broker whose metadata
    // lags sees the same for a new topic, and hiding those offsets would reset its consumers.
    if has_unknown_topic(&hosting, &committed) {
        if *is_current.get_or_init(|| ctx.hosted_topics_barrier()).await {
            hosting = ctx.broker.replicas.hosted();
            committed.retain(|name, _| hosting.topic(name).is_some());
        } else {
            // Only the controller can tell the two cases apart, so the client must retry.
            response.error_code = ErrorCode::CoordinatorLoadInProgress.code();
            committed.clear();
        }
    }

    response.topics = match &request.topics {
        Some(topics) => {
            let mut seen = HashSet::new();
            let mut results: Vec<_> = topics
                .iter()
                .map(|topic| {
                    let access = ctx.authorize_topic(
                        Operation::Describe,
                        &topic.name,
                        &topic.topic_id,
                        by_id,
                    );
                    fetch_topic(&hosting, &committed, topic, access, by_id, &mut seen)
                })
                .collect();
            // As in Kafka, denied topics and unknown topic IDs come last.
            let has_failed = |result: &OffsetFetchResponseTopics| {
                result
                    .partitions
                    .iter()
                    .any(|offset| offset.error_code != 0)
            };
            results.sort_by_key(has_failed);
            results
        }
        None => committed
            .iter()
            .filter(|(name, _)| ctx.may(Operation::Describe, ResourceType::Topic, name))
            .filter_map(|(name, partitions)| {
                let mut result = OffsetFetchResponseTopics::default();
                let current_id = current_topic_id(&hosting, name);
                if by_id {
                    result.topic_id = current_id?
                } else {
                    result.name = TopicName(StrBytes::from_string(name.to_string()))
                }
                result.partitions = partitions
                    .iter()
                    .filter(|(_, offset)| current_id.is_none_or(|id| offset.belongs_to(&id)))
                    .map(|(index, offset)| entry(*index, Some(offset)))
                    .collect();
                (!result.partitions.is_empty()).then_some(result)
            })
            .collect(),
    };

    if !pending.is_empty() {
        for topic in &mut response.topics {
            hide_pending(&hosting, topic, &pending, by_id);
        }
    }
    if response.error_code != 0 && ctx.version >= FIRST_VERSION_WITH_GROUP_ERROR {
        response.topics.clear();
    }
    response
}

/// Replaces the offsets that an open transaction may change with an error (KIP-447).
fn hide_pending(
    hosting: &HostedTopics,
    topic: &mut OffsetFetchResponseTopics,
    pending: &BTreeSet<(Name, i32)>,
    by_id: bool,
) {
    let Ok((name, _)) = resolve_topic(hosting, &topic.name, &topic.topic_id, by_id) else {
        return;
    };
    for offset in &mut topic.partitions {
        if offset.error_code == 0 && pending.contains(&(name.clone(), offset.partition_index)) {
            *offset = entry(offset.partition_index, None)
                .with_error_code(ErrorCode::UnstableOffsetCommit.code());
        }
    }
}

/// Returns a copy of the requested topics' offsets, so that building the response does not block
/// the coordinator. With `require_stable`, also returns the partitions that have pending offsets.
async fn committed(
    ctx: &RequestContext,
    request: &OffsetFetchRequestGroup,
    require_stable: bool,
    is_current: &OnceCell<bool>,
) -> Result<(OffsetsByTopic, BTreeSet<(Name, i32)>), ErrorCode> {
    let group = request.group_id.as_str();
    ctx.authorize(Operation::Describe, ResourceType::Group, group)?;
    let mut coordinator = ctx.broker.groups.coordinator_for(group).await?;

    // One of the group's topics may just have been undeleted. A response without its offsets would
    // reset the consumers.
    let has_deleted_topics =
        coordinator.inspect(|groups| groups.saves().deleted_topics(group).next().is_some());
    let is_topic_unknown = names_unknown_topic(ctx, request);
    if has_deleted_topics || is_topic_unknown {
        if *is_current.get_or_init(|| ctx.hosted_topics_barrier()).await {
            coordinator = ctx.broker.groups.coordinator_for(group).await?;
        } else if has_deleted_topics && is_topic_unknown {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
    }

    let hosting = ctx.broker.replicas.hosted();
    let by_id = ctx.version >= FIRST_VERSION_WITH_TOPIC_IDS;
    let requested: Option<HashSet<Name>> = request.topics.as_ref().map(|topics| {
        topics
            .iter()
            .filter_map(|topic| {
                if by_id {
                    Some(
                        resolve_topic(&hosting, &topic.name, &topic.topic_id, true)
                            .ok()?
                            .0,
                    )
                } else {
                    Some(Name::from(topic.name.as_str()))
                }
            })
            .collect()
    });
    let copy = |topics: &OffsetsByTopic| match &requested {
        None => topics.clone(),
        Some(names) => names
            .iter()
            .filter_map(|name| Some((name.clone(), topics.get(name)?.clone())))
            .collect(),
    };

    let fetched = coordinator.read(|state_machine| {
        let fetched =
            state_machine.fetch(group, request.member_id.as_deref(), request.member_epoch);
        let pending = if require_stable {
            state_machine.pending().partitions(group)
        } else {
            BTreeSet::new()
        };
        fetched.map(|topics| (topics.map(copy).unwrap_or_default(), pending))
    });
    fetched.await?
}

fn names_unknown_topic(ctx: &RequestContext, request: &OffsetFetchRequestGroup) -> bool {
    let hosting = ctx.broker.replicas.hosted();
    let by_id = ctx.version >= FIRST_VERSION_WITH_TOPIC_IDS;
    request
        .topics
        .iter()
        .flatten()
        .any(|topic| resolve_topic(&hosting, &topic.name, &topic.topic_id, by_id).is_err())
}

/// Returns the offsets of one topic. `seen` holds the partitions that the response already lists,
/// which are skipped.
fn fetch_topic<'a>(
    hosting: &HostedTopics,
    committed: &OffsetsByTopic,
    topic: &'a OffsetFetchRequestTopics,
    access: Result<(), ErrorCode>,
    by_id: bool,
    seen: &mut HashSet<(&'a str, Uuid, i32)>,
) -> OffsetFetchResponseTopics {
    let mut result = OffsetFetchResponseTopics::default();
    let found: Result<Name, ErrorCode> = if by_id {
        result.topic_id = topic.topic_id;
        resolve_topic(hosting, &topic.name, &topic.topic_id, true).map(|(name, _)| name)
    } else {
        result.name = topic.name.clone();
        Ok(Name::from(topic.name.as_str()))
    };
    let found = access.and(found);

    let current_id = found
        .as_ref()
        .ok()
        .and_then(|name| current_topic_id(hosting, name));
    let partitions = found.as_ref().ok().and_then(|name| committed.get(name));

    // Legal names are shorter than this. A longer one would be slow to hash for every partition.
    let name = &topic.name[..topic.name.floor_char_boundary(256)];
    for index in &topic.partition_indexes {
        if !seen.insert((name, topic.topic_id, *index)) {
            continue;
        }
        let entry = match &found {
            Ok(_) => {
                let offset = partitions.and_then(|partitions| partitions.get(index));
                entry(
                    *index,
                    offset.filter(|offset| current_id.is_none_or(|id| offset.belongs_to(&id))),
                )
            }
            Err(error) => entry(*index, None).with_error_code(error.code()),
        };
        result.partitions.push(entry);
    }
    result
}

/// Returns true if an offset was committed for a topic that is not among the hosted topics.
fn has_unknown_topic(hosting: &HostedTopics, committed: &OffsetsByTopic) -> bool {
    committed.iter().any(|(name, partitions)| {
        current_topic_id(hosting, name)
            .is_none_or(|id| partitions.values().any(|offset| !offset.belongs_to(&id)))
    })
}

fn current_topic_id(hosting: &HostedTopics, topic: &str) -> Option<Uuid> {
    hosting.topic(topic).map(|topic| topic.topic.id)
}

fn entry(partition: i32, committed: Option<&CommittedOffset>) -> OffsetFetchResponsePartitions {
    let entry = OffsetFetchResponsePartitions::default().with_partition_index(partition);
    match committed {
        Some(offset) => entry
            .with_committed_offset(offset.offset)
            .with_committed_leader_epoch(offset.leader_epoch)
            .with_metadata(Some(offset.metadata.clone())),
        None => entry
            .with_committed_offset(-1)
            .with_committed_leader_epoch(-1)
            .with_metadata(Some(StrBytes::default())),
    }
}
