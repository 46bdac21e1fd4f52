//! A cluster of one fake broker for unit tests. It responds to ApiVersions, Metadata and
//! FindCoordinator itself, and passes every other request to a function of the test.

use crate::address::Address;
use crate::client::topic_name;
use crate::wire::messages::api_versions_response::ApiVersion;
use crate::wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use crate::wire::messages::traits::Request;
use crate::wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, FindCoordinatorRequest,
    FindCoordinatorResponse, MetadataRequest, MetadataResponse, StrBytes,
};
use crate::wire::{ApiKey, ErrorCode, decode_request, encode_response, frame};
use crate::{Client, ClientConfig};
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const HOST: &str = "127.0.0.1";

/// The APIs of the fake broker, each with its highest version.
const VERSIONS: [(ApiKey, i16); 14] = [
    (ApiKey::AlterPartitionReassignments, 0),
    (ApiKey::CreatePartitions, 3),
    (ApiKey::CreateTopics, 7),
    (ApiKey::DeleteTopics, 6),
    (ApiKey::DescribeCluster, 2),
    (ApiKey::Fetch, 12),
    (ApiKey::FindCoordinator, 3),
    (ApiKey::Heartbeat, 3),
    (ApiKey::JoinGroup, 5),
    (ApiKey::ListOffsets, 5),
    (ApiKey::Metadata, 9),
    (ApiKey::OffsetCommit, 8),
    (ApiKey::Produce, 9),
    (ApiKey::SyncGroup, 3),
];

pub struct ReceivedRequest {
    pub api: ApiKey,
    version: i16,
    correlation_id: i32,
    body: Bytes,
}

impl ReceivedRequest {
    /// Returns the frame of the response that `handle` gives to the decoded request.
    pub fn respond<R: Request>(
        mut self,
        handle: impl FnOnce(R) -> R::Response,
    ) -> Option<BytesMut> {
        let response = handle(decode_request(&mut self.body, self.version).expect("a request"));
        let encoded = encode_response(self.api, self.version, self.correlation_id, &response);
        Some(encoded.expect("a response"))
    }

    /// Returns whether this Metadata request asks for more than the brokers.
    fn asks_for_topics(&self) -> bool {
        let mut body = self.body.clone();
        let request: MetadataRequest = decode_request(&mut body, self.version).expect("a request");
        request.topics.is_none_or(|topics| !topics.is_empty())
    }
}

/// Returns a response's frame, or `None` to close the connection.
type Handler = dyn Fn(ReceivedRequest) -> Option<BytesMut> + Send + Sync;

pub struct FakeBroker {
    /// The topics that exist. Each has one partition.
    pub topics: Mutex<Vec<&'static str>>,
    /// The delay before each response.
    pub latency: Mutex<Duration>,
    /// An API whose requests get no response.
    pub ignored_api: Mutex<Option<ApiKey>>,
    /// Whether a Metadata request for topics closes the connection, as on a stale Millrace broker.
    pub refuses_lookups: Mutex<bool>,
    /// Another broker, which the metadata lists with the ID 1.
    pub second_broker: Mutex<Option<Arc<FakeBroker>>>,
    port: u16,
    handler: Box<Handler>,
}

impl FakeBroker {
    pub async fn start(
        handler: impl Fn(ReceivedRequest) -> Option<BytesMut> + Send + Sync + 'static,
    ) -> Arc<FakeBroker> {
        let listener = TcpListener::bind((HOST, 0)).await.expect("a port");
        let broker = Arc::new(FakeBroker {
            topics: Mutex::new(vec!["orders"]),
            latency: Mutex::default(),
            ignored_api: Mutex::default(),
            refuses_lookups: Mutex::default(),
            second_broker: Mutex::default(),
            port: listener.local_addr().expect("an address").port(),
            handler: Box::new(handler),
        });
        let serving = Arc::clone(&broker);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&serving).serve(stream));
            }
        });
        broker
    }

    pub fn config(&self) -> ClientConfig {
        ClientConfig::new(vec![Address::new(HOST, self.port)])
    }

    pub fn client(&self) -> Client {
        Client::new(self.config())
    }

    async fn serve(self: Arc<Self>, mut stream: TcpStream) -> Option<()> {
        loop {
            let mut body = vec![0; stream.read_u32().await.ok()? as usize];
            stream.read_exact(&mut body).await.ok()?;
            let mut body = Bytes::from(body);
            let header = frame::decode_request_header(&mut body).expect("a header");
            let api = ApiKey::try_from(header.api_key).expect("an API");
            if *self.ignored_api.lock() == Some(api) {
                continue;
            }
            let response = self.handle(ReceivedRequest {
                api,
                version: header.api_version,
                correlation_id: header.correlation_id,
                body,
            })?;
            let latency = *self.latency.lock();
            tokio::time::sleep(latency).await;
            stream.write_all(&response).await.ok()?;
        }
    }

    fn handle(&self, request: ReceivedRequest) -> Option<BytesMut> {
        match request.api {
            ApiKey::ApiVersions => request.respond(|_: ApiVersionsRequest| {
                let mut response = ApiVersionsResponse::default();
                for (key, max) in VERSIONS {
                    let mut range = ApiVersion::default();
                    (range.api_key, range.max_version) = (key.into(), max);
                    response.api_keys.push(range);
                }
                response
            }),
            ApiKey::FindCoordinator => request.respond(|_: FindCoordinatorRequest| {
                let mut response = FindCoordinatorResponse::default();
                response.host = StrBytes::from_static_str(HOST);
                response.port = self.port.into();
                response
            }),
            ApiKey::Metadata if *self.refuses_lookups.lock() && request.asks_for_topics() => None,
            ApiKey::Metadata => request.respond(|request: MetadataRequest| self.metadata(request)),
            _ => (self.handler)(request),
        }
    }

    /// The broker has the ID 0, which is the default of a partition's leader.
    fn metadata(&self, request: MetadataRequest) -> MetadataResponse {
        let mut response = MetadataResponse::default();
        let second_port = self.second_broker.lock().as_ref().map(|second| second.port);
        for (id, port) in (0..).zip([self.port].into_iter().chain(second_port)) {
            let mut broker = MetadataResponseBroker::default();
            broker.node_id = BrokerId(id);
            broker.host = StrBytes::from_static_str(HOST);
            broker.port = port.into();
            response.brokers.push(broker);
        }

        let existing = self.topics.lock();
        let names = match request.topics {
            Some(topics) => Vec::from_iter(topics.into_iter().filter_map(|topic| topic.name)),
            None => Vec::from_iter(existing.iter().map(|name| topic_name(name))),
        };
        for name in names {
            let mut topic = MetadataResponseTopic::default();
            if existing.iter().any(|known| *known == name.as_str()) {
                topic.partitions.push(MetadataResponsePartition::default());
            } else {
                topic.error_code = ErrorCode::UnknownTopicOrPartition.code();
            }
            topic.name = Some(name);
            response.topics.push(topic);
        }
        response
    }
}

/// Waits for an effect of a background task, and panics if it does not occur.
pub async fn wait_until(description: &str, is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !is_done() {
        assert!(Instant::now() < deadline, "timed out before {description}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
