//! A connection that sends requests exactly as given, and the state that they operate on.

use super::client::Client;
use bytes::Bytes;
use millrace_wire::frame::decode_response_header;
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{
    FindCoordinatorRequest, GroupId, MetadataRequest, OffsetCommitRequest, StrBytes, TopicName,
};
use millrace_wire::{ApiKey, decode_response, encode_request};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use uuid::Uuid;

/// The name of both the topic and the group that hostile requests refer to.
pub const TARGET: &str = "target";

pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

pub struct Connection(TcpStream);

impl Connection {
    pub async fn open(address: SocketAddr) -> Connection {
        Connection(
            TcpStream::connect(address)
                .await
                .expect("connect to the broker"),
        )
    }

    /// Sends a frame. The broker may close the connection before it has read all of it.
    pub async fn send(&mut self, frame: &[u8]) {
        let _ = self.0.write_all(frame).await;
    }

    /// Returns the next response frame, or `None` if the broker has closed the connection.
    pub async fn receive(&mut self) -> Option<Bytes> {
        let read = async {
            let mut frame = vec![0; self.0.read_u32().await.ok()? as usize];
            self.0.read_exact(&mut frame).await.ok()?;
            Some(frame.into())
        };
        let read = tokio::time::timeout(RESPONSE_TIMEOUT, read).await;
        read.expect("the broker responds or closes the connection")
    }

    pub async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(&frame(version, request)).await;
        let mut frame = self.receive().await.expect("a response");
        let api = ApiKey::try_from(R::KEY).expect("a known API");
        decode_response_header(&mut frame, api, version).expect("a response header");
        decode_response::<R>(&mut frame, version).expect("a valid response")
    }
}

pub fn frame<R: Request>(version: i16, request: &R) -> Bytes {
    encode_request(1, Some("hostile"), version, request)
        .expect("a valid request")
        .freeze()
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Builds a commit of offset 1 for the given partitions of the target topic.
pub fn commit(
    group: &str,
    partitions: impl Iterator<Item = i32>,
    metadata: &str,
) -> OffsetCommitRequest {
    let metadata = text(metadata);
    let partitions = partitions.map(|index| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_offset(1)
            .with_committed_metadata(Some(metadata.clone()))
    });
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text(TARGET)))
        .with_partitions(partitions.collect());
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

/// Creates the target topic with some records, and the target group with an offset that has 4 KiB
/// of metadata. Returns the topic's ID.
pub async fn prepare_target(client: &mut Client, address: SocketAddr) -> Uuid {
    client.create_topic(TARGET).await;
    client.append(TARGET, 100_000, 2).await;
    let mut connection = Connection::open(address).await;
    connection
        .call(3, &FindCoordinatorRequest::default().with_key(text(TARGET)))
        .await;
    let request = commit(TARGET, 0..1, &"m".repeat(4096));
    let deadline = Instant::now() + RESPONSE_TIMEOUT;
    loop {
        let error = connection.call(8, &request).await.topics[0].partitions[0].error_code;
        if error == 0 {
            break;
        }
        assert!(
            Instant::now() < deadline,
            "the commit fails with error {error}"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let topic = MetadataRequestTopic::default().with_name(Some(TopicName(text(TARGET))));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    connection.call(12, &request).await.topics[0].topic_id
}
