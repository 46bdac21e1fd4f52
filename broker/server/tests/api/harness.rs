//! Test harness: an in-process broker with an ephemeral port and a temporary directory, and a
//! minimal client that sends raw Kafka requests.

use bytes::Bytes;
use millrace_server::server::Server;
use millrace_server::test_util::start_server;
use millrace_wire::frame::decode_response_header;
use millrace_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use millrace_wire::messages::create_topics_response::CreatableTopicResult;
use millrace_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use millrace_wire::messages::fetch_response::PartitionData;
use millrace_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use millrace_wire::messages::list_offsets_response::ListOffsetsPartitionResponse;
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::metadata_response::MetadataResponseTopic;
use millrace_wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use millrace_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_wire::messages::produce_response::PartitionProduceResponse;
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{
    BrokerId, CreateTopicsRequest, FetchRequest, FindCoordinatorRequest, GroupId,
    ListOffsetsRequest, MetadataRequest, OffsetFetchRequest, ProduceRequest, StrBytes, TopicName,
};
use millrace_wire::{
    ApiKey, Batch, BatchBuilder, BatchSettings, ErrorCode, decode_response, encode_request,
};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Maximum time to wait for a response or a condition.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The default record timestamp. It has to be plausible, because the broker validates timestamps
/// against its clock.
pub const TIMESTAMP_MS: i64 = 1_700_000_000_000;

pub struct Broker {
    directory: TempDir,
    overrides: Vec<String>,
    pub server: Server,
}

impl Broker {
    pub async fn start(overrides: &[&str]) -> Broker {
        let directory = tempfile::tempdir().expect("create temporary directory");
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        let server = start_server(directory.path(), &overrides).await;
        Broker {
            directory,
            overrides,
            server,
        }
    }

    pub async fn restart(self) -> Broker {
        let overrides = self.overrides.clone();
        self.restart_as(overrides).await
    }

    /// Restarts the broker with different settings.
    pub async fn restart_with(self, overrides: &[&str]) -> Broker {
        let overrides = overrides.iter().map(|text| (*text).to_owned());
        self.restart_as(overrides.collect()).await
    }

    async fn restart_as(self, overrides: Vec<String>) -> Broker {
        let Broker {
            directory, server, ..
        } = self;
        server.stop().await;
        let server = start_server(directory.path(), &overrides).await;
        Broker {
            directory,
            overrides,
            server,
        }
    }

    pub fn directory(&self) -> &std::path::Path {
        self.directory.path()
    }

    pub async fn connect(&self) -> Client {
        let (_, address) = &self.server.addresses[0];
        let stream = TcpStream::connect(address)
            .await
            .expect("connect to broker");
        Client::over(stream)
    }
}

pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

pub struct Client {
    stream: Box<dyn Stream>,
    /// The correlation ID of the latest request.
    pub correlation_id: i32,
}

impl Client {
    pub fn over(stream: impl Stream + 'static) -> Client {
        Client {
            stream: Box::new(stream),
            correlation_id: 0,
        }
    }

    /// Sends a request and waits for its response.
    pub async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, request).await;
        self.receive::<R>(version).await
    }

    pub async fn send<R: Request>(&mut self, version: i16, request: &R) {
        self.correlation_id += 1;
        let frame = encode_request(self.correlation_id, Some("test"), version, request)
            .expect("encode request");
        self.send_frame(&frame).await;
    }

    pub async fn send_frame(&mut self, frame: &[u8]) {
        self.stream.write_all(frame).await.expect("write request");
        self.stream.flush().await.expect("flush request");
    }

    pub async fn receive<R: Request>(&mut self, version: i16) -> R::Response {
        let mut frame = self
            .read_frame()
            .await
            .expect("the broker responds instead of closing the connection");
        let api = ApiKey::try_from(R::KEY).expect("known API key");
        let id = decode_response_header(&mut frame, api, version);
        assert_eq!(id, Ok(self.correlation_id), "responses arrive in order");
        let response = decode_response::<R>(&mut frame, version).expect("decode response");
        assert!(
            frame.is_empty(),
            "{} trailing bytes in the response",
            frame.len()
        );
        response
    }

    /// Reads the next frame, without its length prefix. Returns `None` if the broker closed the
    /// connection.
    pub async fn read_frame(&mut self) -> Option<Bytes> {
        let read = async {
            let length = self.stream.read_i32().await.ok()?;
            let mut frame = vec![0; usize::try_from(length).expect("non-negative frame length")];
            self.stream.read_exact(&mut frame).await.ok()?;
            Some(Bytes::from(frame))
        };
        let read = tokio::time::timeout(TIMEOUT, read).await;
        read.expect("the broker responds in time")
    }

    pub async fn try_create_topic(&mut self, new: CreatableTopic) -> CreatableTopicResult {
        let request = CreateTopicsRequest::default().with_topics(vec![new]);
        let mut response = self.call(7, &request).await;
        response.topics.remove(0)
    }

    /// Creates a topic and waits until all its partitions have leaders.
    pub async fn create_topic(&mut self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        let created = self
            .try_create_topic(new_topic(name, partitions, 1, configs))
            .await;
        assert_eq!(error(created.error_code), ErrorCode::None, "{created:?}");
        self.wait_for_leaders(name).await;
    }

    /// Waits until every partition of the topic has a leader.
    pub async fn wait_for_leaders(&mut self, name: &str) -> MetadataResponseTopic {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            let topic = self.topic_metadata(name).await;
            let has_leaders = topic
                .partitions
                .iter()
                .all(|partition| partition.error_code == 0);
            if topic.error_code == 0 && has_leaders {
                return topic;
            }
            assert!(
                tokio::time::Instant::now() < deadline,
                "timed out waiting for the leaders of {name}: {topic:?}"
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Returns a topic's metadata, without auto-creating the topic.
    pub async fn topic_metadata(&mut self, topic: &str) -> MetadataResponseTopic {
        let mut requested = MetadataRequestTopic::default();
        requested.name = Some(name(topic));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![requested]))
            .with_allow_auto_topic_creation(false);
        self.call(12, &request).await.topics.remove(0)
    }

    pub async fn produce(
        &mut self,
        topic: &str,
        partition: i32,
        batch: Bytes,
    ) -> PartitionProduceResponse {
        let request = produce_request(topic, partition, batch, -1);
        let mut response = self.call(9, &request).await;
        response.responses.remove(0).partition_responses.remove(0)
    }

    /// Produces one-byte records, each in its own batch, and waits for their acknowledgment.
    pub async fn produce_records(&mut self, topic: &str, partition: i32, records: usize) {
        for _ in 0..records {
            let produced = self.produce(topic, partition, batch(&["v"])).await;
            assert_eq!(error(produced.error_code), ErrorCode::None, "{produced:?}");
        }
    }

    /// Fetches from `offset` without a session and without waiting.
    pub async fn fetch(&mut self, topic: &str, partition: i32, offset: i64) -> PartitionData {
        let request = fetch_request(topic, partition, offset);
        let mut response = self.call(11, &request).await;
        response.responses.remove(0).partitions.remove(0)
    }

    /// Fetches from `offset` and returns the record values.
    pub async fn values(&mut self, topic: &str, partition: i32, offset: i64) -> Vec<String> {
        let fetched = self.fetch(topic, partition, offset).await;
        assert_eq!(error(fetched.error_code), ErrorCode::None);
        values(fetched.records.unwrap_or_default())
    }

    pub async fn list_offset(
        &mut self,
        topic: &str,
        partition: i32,
        timestamp: i64,
    ) -> ListOffsetsPartitionResponse {
        let request = list_offsets(topic, partition, timestamp);
        let mut response = self.call(9, &request).await;
        response.topics.remove(0).partitions.remove(0)
    }
}

pub fn error(code: i16) -> ErrorCode {
    ErrorCode::from(code)
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub fn name(name: &str) -> TopicName {
    TopicName(text(name))
}

pub fn new_topic(
    topic: &str,
    partitions: i32,
    replicas: i16,
    configs: &[(&str, &str)],
) -> CreatableTopic {
    let configs = configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(replicas)
        .with_configs(configs.collect())
}

pub fn batch(values: &[&str]) -> Bytes {
    batch_with(BatchSettings::default(), values)
}

pub fn batch_with(settings: BatchSettings, values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new(settings);
    for value in values {
        builder.push(TIMESTAMP_MS, Some(b"key"), Some(value.as_bytes()));
    }
    builder.build().expect("build batch")
}

pub fn values(records: Bytes) -> Vec<String> {
    let mut values = Vec::new();
    for batch in millrace_wire::batch::split(records) {
        let Ok(batch): Result<Batch, _> = batch else {
            break;
        };
        batch.verify_crc().expect("batch CRC matches");
        for record in batch.records(1 << 20).expect("decode records") {
            let value = record
                .expect("decode record")
                .value
                .expect("record has a value");
            values.push(String::from_utf8_lossy(&value).into_owned());
        }
    }
    values
}

pub fn produce_request(topic: &str, partition: i32, batch: Bytes, acks: i16) -> ProduceRequest {
    let data = PartitionProduceData::default()
        .with_index(partition)
        .with_records(Some(batch));
    let topic = TopicProduceData::default()
        .with_name(name(topic))
        .with_partition_data(vec![data]);
    ProduceRequest::default()
        .with_acks(acks)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

/// Builds a sessionless fetch request. Tests that need a session modify it.
pub fn fetch_request(topic: &str, partition: i32, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(name(topic))
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(0)
        .with_min_bytes(1)
        .with_max_bytes(50 << 20)
        .with_session_epoch(-1)
        .with_topics(vec![topic])
}

pub fn list_offsets(topic: &str, partition: i32, timestamp: i64) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(partition)
        .with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(name(topic))
        .with_partitions(vec![partition]);
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_topics(vec![topic])
}

/// Waits until the group's coordinator has been found and has loaded its state.
pub async fn wait_for_coordinator(client: &mut Client, group: &str) {
    let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]);
    let response = client.call(4, &request).await;
    let found = &response.coordinators[0];
    assert_eq!(error(found.error_code), ErrorCode::None, "{found:?}");
    assert_eq!(found.node_id.0, 1);
    assert!(found.port > 0);
    let requested = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(Some(Vec::new()));
    let request = OffsetFetchRequest::default().with_groups(vec![requested]);
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        match error(client.call(8, &request).await.groups[0].error_code) {
            ErrorCode::None => return,
            ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable => {}
            other => panic!("{other:?}"),
        }
        assert!(
            tokio::time::Instant::now() < deadline,
            "timed out waiting for the coordinator to load"
        );
    }
}
