//! Tests of the retries and the version checks of administrative calls, against a fake broker.

use super::{NewPartitions, NewTopic, OffsetSpec, TopicRef};
use crate::consumer::Isolation;
use crate::fake_broker::FakeBroker;
use crate::wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use crate::wire::messages::create_topics_response::CreatableTopicResult;
use crate::wire::messages::delete_topics_response::DeletableTopicResult;
use crate::wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use crate::wire::messages::{
    AlterPartitionReassignmentsRequest, CreatePartitionsRequest, CreatePartitionsResponse,
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
    ListOffsetsRequest, ListOffsetsResponse, TopicName, Uuid,
};
use crate::wire::{ApiKey, ErrorCode};
use crate::{Client, Error, TopicPartition};
use parking_lot::Mutex;
use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Starts a controller that throttles the topic `late` once and the topic `never` always, rejects
/// a change that it has already made, and knows no topic IDs.
async fn controller() -> Arc<FakeBroker> {
    let attempts = Mutex::new(BTreeMap::<(i16, String), u32>::new());
    FakeBroker::start(move |request| {
        let api = request.api;
        let change = |name: &TopicName| {
            let mut attempts = attempts.lock();
            let attempt = attempts.entry((api.into(), name.to_string())).or_default();
            *attempt += 1;
            let error = match (name.as_str(), *attempt) {
                ("never", _) | ("late", 1) => ErrorCode::ThrottlingQuotaExceeded,
                ("late", 2) | (_, 1) => ErrorCode::None,
                _ => ErrorCode::InvalidRequest,
            };
            error.code()
        };
        match api {
            ApiKey::CreateTopics => request.respond(|request: CreateTopicsRequest| {
                let mut response = CreateTopicsResponse::default();
                for topic in request.topics {
                    let mut result = CreatableTopicResult::default();
                    (result.error_code, result.name) = (change(&topic.name), topic.name);
                    response.topics.push(result);
                }
                response
            }),
            ApiKey::CreatePartitions => request.respond(|request: CreatePartitionsRequest| {
                let mut response = CreatePartitionsResponse::default();
                for topic in request.topics {
                    let mut result = CreatePartitionsTopicResult::default();
                    (result.error_code, result.name) = (change(&topic.name), topic.name);
                    response.results.push(result);
                }
                response
            }),
            ApiKey::DeleteTopics => request.respond(|request: DeleteTopicsRequest| {
                let mut response = DeleteTopicsResponse::default();
                for topic in request.topics {
                    let mut result = DeletableTopicResult::default();
                    result.error_code = match &topic.name {
                        Some(name) => change(name),
                        None => ErrorCode::UnknownTopicId.code(),
                    };
                    (result.name, result.topic_id) = (topic.name, topic.topic_id);
                    response.responses.push(result);
                }
                response
            }),
            _ => request.respond(|_: AlterPartitionReassignmentsRequest| Default::default()),
        }
    })
    .await
}

fn client_with_api_timeout(broker: &FakeBroker, api_timeout: Duration) -> Client {
    let mut config = broker.config();
    config.api_timeout = api_timeout;
    Client::new(config)
}

fn new_topic(name: &str) -> NewTopic {
    NewTopic {
        name: name.to_owned(),
        ..NewTopic::default()
    }
}

fn codes<T>(results: Result<Vec<Result<T, Error>>, Error>) -> Vec<Option<ErrorCode>> {
    Vec::from_iter(
        results
            .expect("a result for each topic")
            .into_iter()
            .map(|result| result.err().map(|error| error.code().expect("a code"))),
    )
}

#[tokio::test]
async fn retry_repeats_only_the_topics_with_a_retriable_error() {
    let client = controller().await.client();
    let names = ["late", "prompt"];
    let created = client.create_topics(&names.map(new_topic), false).await;
    assert_eq!(codes(created), [None, None]);
    let growth = names.map(|name| NewPartitions {
        topic: name.to_owned(),
        total: 2,
        assignment: None,
    });
    let grown = client.create_partitions(&growth, false).await;
    assert_eq!(codes(grown), [None, None]);
    let topics = names.map(|name| TopicRef::Name(name.to_owned()));
    assert_eq!(codes(client.delete_topics(&topics).await), [None, None]);
}

#[tokio::test]
async fn timeout_of_one_topic_does_not_hide_the_success_of_another() {
    let client = client_with_api_timeout(&*controller().await, Duration::from_secs(2));
    let topics = ["never", "prompt"].map(new_topic);
    let created = client.create_topics(&topics, false).await;
    let throttled = Some(ErrorCode::ThrottlingQuotaExceeded);
    assert_eq!(codes(created), [throttled, None]);
}

#[tokio::test]
async fn unavailable_partitions_do_not_hide_the_result_of_another() {
    let expected = [
        ("leaderless", Err(Some(ErrorCode::LeaderNotAvailable))),
        ("offline", Err(Some(ErrorCode::KafkaStorageError))),
        ("orders", Ok(7)),
    ];
    let broker = FakeBroker::start(move |request| {
        request.respond(|request: ListOffsetsRequest| {
            let mut response = ListOffsetsResponse::default();
            for requested in request.topics {
                let mut partition = ListOffsetsPartitionResponse::default();
                match BTreeMap::from(expected)[requested.name.as_str()] {
                    Ok(offset) => partition.offset = offset,
                    Err(error) => partition.error_code = error.expect("a code").code(),
                }
                let mut topic = ListOffsetsTopicResponse::default();
                (topic.name, topic.partitions) = (requested.name, vec![partition]);
                response.topics.push(topic);
            }
            response
        })
    })
    .await;
    broker.topics.lock().extend(["leaderless", "offline"]);
    let client = client_with_api_timeout(&broker, Duration::from_secs(2));
    let queries = expected.map(|(topic, _)| (TopicPartition::new(topic, 0), OffsetSpec::Latest));
    let found = client
        .list_offsets(&queries, Isolation::ReadUncommitted)
        .await
        .expect("a result for each partition");
    let found = found.iter().map(|(tp, result)| {
        let offset = result.as_ref().map(|found| found.offset);
        (&*tp.topic, offset.map_err(Error::code))
    });
    assert_eq!(Vec::from_iter(found), expected);
}

#[tokio::test]
async fn unknown_topic_id_is_a_final_result() {
    let client = controller().await.client();
    let topics = [TopicRef::Id(Uuid::from_u128(7))];
    let deleted = client.delete_topics(&topics).await;
    assert_eq!(codes(deleted), [Some(ErrorCode::UnknownTopicId)]);
}

#[tokio::test]
async fn reassignment_fails_if_the_broker_cannot_keep_the_replication_factor() {
    let client = controller().await.client();
    let targets = BTreeMap::from([(TopicPartition::new("orders", 0), Some(vec![0]))]);
    let allowed = client.alter_reassignments(&targets, true).await;
    allowed.expect("version 0 suffices");
    let restricted = client.alter_reassignments(&targets, false).await;
    let error = restricted.expect_err("version 0 has no such option");
    assert_eq!(error.code(), Some(ErrorCode::UnsupportedVersion));
}

#[tokio::test]
async fn api_timeout_ends_an_attempt_in_progress() {
    let broker = controller().await;
    *broker.latency.lock() = Duration::from_secs(3600);
    let api_timeout = Duration::from_millis(100);
    let client = client_with_api_timeout(&broker, api_timeout);
    let error = client.list_topics().await.expect_err("no response");
    assert_matches!(error, Error::TimedOut { after, .. } if after == api_timeout);
}
