//! Tests of a member's commits against a fake coordinator.

use super::*;
use crate::ClientConfig;
use crate::address::Address;
use crate::wire::messages::api_versions_response::ApiVersion;
use crate::wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use crate::wire::messages::{
    ApiVersionsResponse, FindCoordinatorResponse, OffsetCommitResponse, StrBytes,
};
use crate::wire::{ApiKey, encode_response, frame};
use bytes::Bytes;
use std::collections::VecDeque;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The fake coordinator's reaction to one OffsetCommit.
#[derive(Clone, Copy)]
enum CommitFault {
    Disconnect,
    Reject(ErrorCode),
}

async fn serve(mut stream: TcpStream, faults: Arc<Mutex<VecDeque<CommitFault>>>) {
    while let Ok(length) = stream.read_u32().await {
        let mut body = vec![0; length as usize];
        stream.read_exact(&mut body).await.expect("a request");
        let header = frame::decode_request_header(&mut Bytes::from(body)).expect("a header");
        let api = ApiKey::try_from(header.api_key).expect("an API");
        let (version, id) = (header.api_version, header.correlation_id);
        let encoded = match api {
            ApiKey::ApiVersions => {
                let mut response = ApiVersionsResponse::default();
                for (key, max) in [(ApiKey::FindCoordinator, 3), (ApiKey::OffsetCommit, 8)] {
                    let mut range = ApiVersion::default();
                    (range.api_key, range.max_version) = (key.into(), max);
                    response.api_keys.push(range);
                }
                encode_response(api, version, id, &response)
            }
            ApiKey::FindCoordinator => {
                let mut response = FindCoordinatorResponse::default();
                response.host = StrBytes::from_static_str("127.0.0.1");
                response.port = stream.local_addr().expect("an address").port().into();
                encode_response(api, version, id, &response)
            }
            _ => {
                let mut partition = OffsetCommitResponsePartition::default();
                match faults.lock().pop_front() {
                    Some(CommitFault::Disconnect) => return,
                    Some(CommitFault::Reject(error)) => partition.error_code = error.code(),
                    None => {}
                }
                let mut topic = OffsetCommitResponseTopic::default();
                topic.name.0 = StrBytes::from_static_str("orders");
                topic.partitions.push(partition);
                let mut response = OffsetCommitResponse::default();
                response.topics.push(topic);
                encode_response(api, version, id, &response)
            }
        };
        let encoded = encoded.expect("a response");
        stream.write_all(&encoded).await.expect("written");
    }
}

/// Commits to a coordinator that injects `faults` in order, and accepts any later attempt.
async fn commit_with(faults: &[CommitFault]) -> Result<(), Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let faults = Arc::new(Mutex::new(VecDeque::from(faults.to_vec())));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, Arc::clone(&faults)));
        }
    });
    let mut consumer = GroupConsumer::new(
        Client::new(ClientConfig::new(vec![Address::new("127.0.0.1", port)])),
        ConsumerConfig::default(),
        GroupConfig::new("billing"),
        TopicSubscription::Named(vec!["orders".to_owned()]),
    );
    consumer.membership = Some(Membership {
        generation: 1,
        member_id: "member".to_owned(),
        instance_id: None,
    });
    let offsets = [(TopicPartition::new("orders", 0), CommittedOffset::at(7))];
    consumer.commit_offsets(&offsets.into()).await
}

#[tokio::test]
async fn commit_retries_a_failed_connection_once() {
    commit_with(&[CommitFault::Disconnect])
        .await
        .expect("committed");
    let result = commit_with(&[CommitFault::Disconnect; 2]).await;
    assert!(
        matches!(result, Err(Error::Disconnected { .. })),
        "{result:?}"
    );
}

#[tokio::test]
async fn commit_returns_coordinator_errors_without_a_retry() {
    for code in [ErrorCode::NotCoordinator, ErrorCode::RebalanceInProgress] {
        let result = commit_with(&[CommitFault::Reject(code)]).await;
        assert_eq!(result.expect_err("rejected").code(), Some(code));
    }
}
