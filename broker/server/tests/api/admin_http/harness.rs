//! Test harness: an in-process broker on an ephemeral port, minimal Kafka and HTTP clients, and log
//! capture.

use bytes::{Buf, Bytes};
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_process::log_filter::LogFilter;
use millrace_server::server::{Server, StartOptions};
use millrace_wire::frame::decode_response_header;
use millrace_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use millrace_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use millrace_wire::messages::metadata_request::MetadataRequestTopic;
use millrace_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{
    BrokerId, FetchRequest, IncrementalAlterConfigsRequest, MetadataRequest, ProduceRequest,
    StrBytes, TopicName,
};
use millrace_wire::{ApiKey, BatchBuilder, BatchSettings, decode_response, encode_request};
use parking_lot::Mutex;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

const TIMEOUT: Duration = Duration::from_secs(60);
const BROKER_LOGGER: i8 = 8;
const CLIENT_ID: &str = "client-of-the-test";

pub fn config(directory: &TempDir, overrides: &[&str]) -> BrokerConfig {
    let mut all = vec![
        "node.id=1".to_owned(),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        format!("log.dirs={}", directory.path().display()),
    ];
    for name in ["millrace.metrics.listener", "millrace.control.listener"] {
        if !overrides.iter().any(|text| text.starts_with(name)) {
            all.push(format!("{name}=127.0.0.1:0"));
        }
    }
    all.extend(overrides.iter().map(|text| (*text).to_owned()));
    let sources = ConfigSources {
        overrides: all,
        ..ConfigSources::default()
    };
    BrokerConfig::load(&sources).expect("valid settings").config
}

pub async fn start(overrides: &[&str]) -> (Server, TempDir) {
    let filter = log_filter();
    let directory = tempfile::tempdir().expect("create temporary directory");
    let config = config(&directory, overrides);
    let options = StartOptions {
        log_filter: Some(filter),
        ..StartOptions::default()
    };
    let server = Server::start_with(config, options)
        .await
        .expect("start broker");
    (server, directory)
}

/// Polls `done` until it returns true. On timeout, panics with `description`.
pub async fn wait_until(description: &str, mut done: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !done().await {
        assert!(
            Instant::now() < deadline,
            "timed out after {TIMEOUT:?} waiting for {description}"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

// ---- HTTP ----

pub async fn get(address: Option<SocketAddr>, path: &str) -> (u16, String) {
    http(address, "GET", path, "host: localhost", "").await
}

pub async fn put(address: Option<SocketAddr>, path: &str, body: &str) -> (u16, String) {
    http(address, "PUT", path, "host: localhost", body).await
}

pub async fn http(
    address: Option<SocketAddr>,
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
) -> (u16, String) {
    let mut socket = TcpStream::connect(address.expect("the port is enabled"))
        .await
        .expect("connect");
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\n{headers}\r\nconnection: close\r\ncontent-length: \
         {length}\r\n\r\n{body}"
    );
    socket
        .write_all(request.as_bytes())
        .await
        .expect("write request");
    let mut response = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, socket.read_to_end(&mut response)).await;
    read.expect("the broker responds in time")
        .expect("read response");
    let response = String::from_utf8(response).expect("response is UTF-8");
    let (head, body) = response
        .split_once("\r\n\r\n")
        .expect("response has headers and a body");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    (status.expect("response has a status code"), body.to_owned())
}

/// Returns the value of one series. `name` includes the labels, exactly as they appear on the page.
pub fn series(page: &str, name: &str) -> Option<f64> {
    let line = page
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    Some(line.parse().expect("numeric sample value"))
}

// ---- Log capture ----

static CAPTURED_LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct CaptureWriter;

impl Write for CaptureWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        CAPTURED_LOG.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Installs the global log subscriber once. All tests in the process share it, and each searches
/// for its own lines.
pub fn log_filter() -> LogFilter {
    static FILTER: OnceLock<LogFilter> = OnceLock::new();
    let init = || {
        let (layer, filter) = LogFilter::new(EnvFilter::new("info"));
        let lines = tracing_subscriber::fmt::layer()
            .with_ansi(false)
            .with_writer(|| CaptureWriter);
        tracing_subscriber::registry()
            .with(layer)
            .with(lines)
            .init();
        filter
    };
    FILTER.get_or_init(init).clone()
}

pub fn captured_log() -> String {
    let lines = CAPTURED_LOG.lock().clone();
    String::from_utf8(lines).expect("log is UTF-8")
}

// ---- Kafka ----

pub struct Client {
    socket: TcpStream,
    correlation_id: i32,
}

impl Client {
    pub async fn connect(server: &Server) -> Client {
        let (_, address) = &server.addresses[0];
        Client {
            socket: TcpStream::connect(address)
                .await
                .expect("connect to broker"),
            correlation_id: 0,
        }
    }

    pub async fn create_topic(&mut self, name: &str) {
        let mut topic = MetadataRequestTopic::default();
        topic.name = Some(topic_name(name));
        let mut request = MetadataRequest::default();
        request.topics = Some(vec![topic]);
        request.allow_auto_topic_creation = true;
        let deadline = Instant::now() + TIMEOUT;
        while self.call(9, &request).await.topics[0].error_code != 0 {
            assert!(
                Instant::now() < deadline,
                "timed out after {TIMEOUT:?} waiting for topic {name}"
            );
        }
    }

    /// Produces one batch of `records` records to partition 0 and returns its size in bytes.
    pub async fn produce(&mut self, topic: &str, records: usize) -> usize {
        assert_eq!(self.produce_to(topic, 0, records).await, 0);
        batch(records).len()
    }

    /// Produces one batch and returns the error code.
    pub async fn produce_to(&mut self, topic: &str, partition: i32, records: usize) -> i16 {
        let mut data = PartitionProduceData::default();
        data.index = partition;
        data.records = Some(batch(records));
        let mut topic_data = TopicProduceData::default();
        topic_data.name = topic_name(topic);
        topic_data.partition_data = vec![data];
        let mut request = ProduceRequest::default();
        request.acks = -1;
        request.timeout_ms = 30_000;
        request.topic_data = vec![topic_data];
        self.call(9, &request).await.responses[0].partition_responses[0].error_code
    }

    /// Fetches partition 0 from offset 0 and returns the size of the records in bytes.
    pub async fn fetch(&mut self, topic: &str, wait: Duration) -> usize {
        self.fetch_in_rack(topic, "", wait).await
    }

    /// Like [`Client::fetch`], as a consumer with a `client.rack`.
    pub async fn fetch_in_rack(&mut self, topic: &str, rack: &str, wait: Duration) -> usize {
        let mut partition = FetchPartition::default();
        partition.partition_max_bytes = 1 << 20;
        let mut fetch_topic = FetchTopic::default();
        fetch_topic.topic = topic_name(topic);
        fetch_topic.partitions = vec![partition];
        let mut request = FetchRequest::default();
        request.replica_id = BrokerId(-1);
        request.max_wait_ms = wait.as_millis() as i32;
        request.min_bytes = 1;
        request.max_bytes = 1 << 20;
        request.session_epoch = -1;
        request.topics = vec![fetch_topic];
        request.rack_id = StrBytes::from_string(rack.to_owned());
        let response = self.call(12, &request).await;
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, 0);
        partition.records.as_ref().map_or(0, Bytes::len)
    }

    /// Sets or unsets a logger's level through IncrementalAlterConfigs and returns the error code.
    pub async fn set_level(&mut self, logger: &str, level: Option<&str>) -> i16 {
        let mut change = AlterableConfig::default();
        change.name = StrBytes::from_string(logger.to_owned());
        change.value = level.map(|level| StrBytes::from_string(level.to_owned()));
        change.config_operation = i8::from(level.is_none());
        let mut resource = AlterConfigsResource::default();
        resource.resource_type = BROKER_LOGGER;
        resource.resource_name = StrBytes::from_static_str("1");
        resource.configs = vec![change];
        let mut request = IncrementalAlterConfigsRequest::default();
        request.resources = vec![resource];
        self.call(1, &request).await.responses[0].error_code
    }

    async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.correlation_id += 1;
        let frame = encode_request(self.correlation_id, Some(CLIENT_ID), version, request)
            .expect("encode request");
        self.socket.write_all(&frame).await.expect("write request");
        let length = self.socket.read_u32().await.expect("read response length");
        let mut body = vec![0; length as usize];
        self.socket
            .read_exact(&mut body)
            .await
            .expect("read response");
        let mut body = Bytes::from(body);
        let api = ApiKey::try_from(R::KEY).expect("known API key");
        let correlation_id = decode_response_header(&mut body, api, version);
        assert_eq!(correlation_id, Ok(self.correlation_id));
        let response = decode_response::<R>(&mut body, version).expect("decode response");
        assert!(!body.has_remaining());
        response
    }
}

fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

fn batch(records: usize) -> Bytes {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    for _ in 0..records {
        batch.push(1_700_000_000_000, None, Some(&[b'v'; 100]));
    }
    batch.build().expect("build batch")
}
