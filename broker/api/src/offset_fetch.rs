//! OffsetFetch: how far groups have read.

use super::groups::topic_of;
use super::{Call, Reply};
use millrace_group::Name;
use millrace_group::offsets::{Committed, Topics};
use millrace_cluster::reconcile::Hosting;
use millrace_wire::ErrorCode;
use millrace_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use millrace_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use millrace_wire::messages::{OffsetFetchRequest, OffsetFetchResponse, StrBytes, TopicName, Uuid};

/// From here on a request asks for many groups (KIP-709).
const BATCHED: i16 = 8;

/// From here on a group's error has a place of its own.
const WITH_ERROR: i16 = 2;

/// From here on topics are named by id.
const BY_ID: i16 = 10;

pub async fn handle(call: &Call, request: OffsetFetchRequest) -> Reply<OffsetFetchResponse> {
    let mut response = OffsetFetchResponse::default();
    match call.version {
        BATCHED.. => {
            for group in &request.groups {
                response.groups.push(fetch(call, group).await);
            }
        }
        version => {
            let group = single(&request, version);
            let answer = fetch(call, &group).await;
            response.topics = answer
                .topics
                .into_iter()
                .map(|topic| older(topic, &answer.error_code, version))
                .collect();
            if version >= WITH_ERROR {
                response.error_code = answer.error_code;
            }
        }
    }
    Reply::Answer(response)
}

/// A request of older versions in the form of newer ones.
fn single(request: &OffsetFetchRequest, version: i16) -> OffsetFetchRequestGroup {
    let topics = request.topics.as_ref().map(|topics| {
        let topics = topics.iter().map(|topic| {
            OffsetFetchRequestTopics::default()
                .with_name(topic.name.clone())
                .with_partition_indexes(topic.partition_indexes.clone())
        });
        topics.collect::<Vec<_>>()
    });
    let topics = match version {
        // Version 1 has no way to ask for all.
        ..WITH_ERROR => Some(topics.unwrap_or_default()),
        _ => topics,
    };
    OffsetFetchRequestGroup::default()
        .with_group_id(request.group_id.clone())
        .with_topics(topics)
}

fn older(
    topic: OffsetFetchResponseTopics,
    group_error: &i16,
    version: i16,
) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|one| {
        let error_code = match version {
            ..WITH_ERROR if *group_error != 0 => *group_error,
            _ => one.error_code,
        };
        OffsetFetchResponsePartition::default()
            .with_partition_index(one.partition_index)
            .with_committed_offset(one.committed_offset)
            .with_committed_leader_epoch(one.committed_leader_epoch)
            .with_metadata(one.metadata)
            .with_error_code(error_code)
    });
    OffsetFetchResponseTopic::default()
        .with_name(topic.name)
        .with_partitions(partitions.collect())
}

async fn fetch(call: &Call, request: &OffsetFetchRequestGroup) -> OffsetFetchResponseGroup {
    let by_id = call.version >= BY_ID;
    let hosting = call.broker.replicas.hosting();
    let mut response = OffsetFetchResponseGroup::default().with_group_id(request.group_id.clone());
    let committed = match committed(call, request).await {
        Ok(committed) => committed,
        Err(error) => {
            // Java clients before 4.0 take no other of the two for a reason to look for the coordinator: they give up.
            response.error_code = match error {
                ErrorCode::CoordinatorNotAvailable => ErrorCode::NotCoordinator,
                error => error,
            }
            .code();
            // Older versions say it in each partition.
            Topics::new()
        }
    };
    response.topics = match &request.topics {
        Some(topics) => {
            let topics = topics.iter();
            let mut answers: Vec<_> = topics
                .map(|topic| asked(&hosting, &committed, topic, by_id))
                .collect();
            // As Kafka has them: ids that it does not know come last.
            let is_unknown = |answer: &OffsetFetchResponseTopics| {
                let mut partitions = answer.partitions.iter();
                partitions.any(|one| one.error_code == ErrorCode::UnknownTopicId.code())
            };
            answers.sort_by_key(is_unknown);
            answers
        }
        None => committed
            .iter()
            .filter_map(|(name, partitions)| {
                let mut answer = OffsetFetchResponseTopics::default();
                let there = id_of(&hosting, name);
                match by_id {
                    true => answer.topic_id = there?,
                    false => answer.name = TopicName(StrBytes::from_string(name.to_string())),
                }
                let current = partitions
                    .iter()
                    .filter(|(_, one)| there.is_none_or(|id| one.is_of(&id)));
                answer.partitions = current.map(|(at, one)| entry(*at, Some(one))).collect();
                (!answer.partitions.is_empty()).then_some(answer)
            })
            .collect(),
    };
    if response.error_code != 0 && call.version >= WITH_ERROR {
        response.topics.clear();
    }
    response
}

/// A copy: answers are written without holding anybody up.
async fn committed(call: &Call, request: &OffsetFetchRequestGroup) -> Result<Topics, ErrorCode> {
    let group = request.group_id.as_str();
    let coordinator = call.broker.groups.of(group).await?;
    let fetched = coordinator.read(|machine| {
        let fetched = machine.fetch(group, request.member_id.as_deref(), request.member_epoch);
        fetched.map(|topics| topics.cloned().unwrap_or_default())
    });
    fetched.await?
}

fn asked(
    hosting: &Hosting,
    committed: &Topics,
    topic: &OffsetFetchRequestTopics,
    by_id: bool,
) -> OffsetFetchResponseTopics {
    let mut answer = OffsetFetchResponseTopics::default();
    let found: Result<Name, ErrorCode> = match by_id {
        true => {
            answer.topic_id = topic.topic_id;
            topic_of(hosting, &topic.name, &topic.topic_id, true).map(|(name, _)| name)
        }
        false => {
            answer.name = topic.name.clone();
            Ok(Name::from(topic.name.as_str()))
        }
    };
    for at in &topic.partition_indexes {
        let entry = match &found {
            Ok(name) => {
                let there = id_of(hosting, name);
                let partitions = committed.get(name);
                let one = partitions.and_then(|partitions| partitions.get(at));
                entry(*at, one.filter(|one| there.is_none_or(|id| one.is_of(&id))))
            }
            Err(error) => entry(*at, None).with_error_code(error.code()),
        };
        answer.partitions.push(entry);
    }
    answer
}

fn id_of(hosting: &Hosting, topic: &str) -> Option<Uuid> {
    hosting.topic(topic).map(|topic| topic.topic.id)
}

fn entry(partition: i32, committed: Option<&Committed>) -> OffsetFetchResponsePartitions {
    let entry = OffsetFetchResponsePartitions::default().with_partition_index(partition);
    match committed {
        Some(one) => entry
            .with_committed_offset(one.offset)
            .with_committed_leader_epoch(one.leader_epoch)
            .with_metadata(Some(one.metadata.clone())),
        None => entry
            .with_committed_offset(-1)
            .with_committed_leader_epoch(-1)
            .with_metadata(Some(StrBytes::default())),
    }
}
