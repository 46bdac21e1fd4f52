//! Floods the broker with connections that misbehave in various ways.

use super::client::Client;
use super::input::request;
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use millrace_client::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use millrace_client::wire::messages::{BrokerId, FetchRequest, StrBytes, TopicName};
use millrace_client::wire::{ApiKey, encode_request};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};

/// Timeout for a well-behaved client's round trip. It is generous because a busy machine is slow,
/// while a starved client would never finish.
pub const ROUND_TRIP_TIMEOUT: Duration = Duration::from_secs(90);

const CONNECTIONS: usize = 10_000;

/// File descriptors that the broker and this test need for other purposes.
const RESERVED_FDS: u64 = 500;

/// The broker's accept backlog is short, like Kafka's, so only this many connections are opened at
/// a time.
const MAX_CONCURRENT_CONNECTS: usize = 40;

const TOPIC: &str = "flood";
const RECORD_BYTES: usize = 900_000;
const RECORDS: usize = 8;

/// Raises the open file limit of this process and of the broker it starts. Returns how many
/// connections to open, which is less than 10,000 if the hard limit is too low.
pub fn raise_connection_limit() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    setrlimit(Resource::Nofile, raised).expect("raise RLIMIT_NOFILE to the hard limit");
    // The broker keeps up to a quarter of the limit for other uses.
    let files = (limit.maximum.unwrap_or(u64::MAX) / 4 * 3).saturating_sub(RESERVED_FDS);
    let connections = usize::try_from(files)
        .unwrap_or(usize::MAX)
        .min(CONNECTIONS);
    if connections < CONNECTIONS {
        println!("the open file limit allows only {connections} of {CONNECTIONS} connections");
    }
    connections
}

/// Produces the records that the flood's fetches request.
pub async fn produce_backlog(client: &mut Client) {
    client.create_topic(TOPIC).await;
    client.append(TOPIC, RECORD_BYTES, RECORDS).await;
}

/// Opens the connections and returns them, still open.
pub async fn open(address: SocketAddr, connections: usize) -> Vec<TcpStream> {
    let mut opening = FuturesUnordered::new();
    let mut open = Vec::with_capacity(connections);
    for number in 0..connections {
        opening.push(open_one(address, number));
        if opening.len() == MAX_CONCURRENT_CONNECTS {
            open.extend(opening.next().await.flatten());
        }
    }
    while let Some(socket) = opening.next().await {
        open.extend(socket);
    }
    open
}

async fn open_one(address: SocketAddr, number: usize) -> Option<TcpStream> {
    let socket = TcpSocket::new_v4().ok()?;
    // Keep the receive buffer small, so that unread responses pile up in the broker instead of in
    // the kernel.
    socket.set_recv_buffer_size(16 * 1024).ok()?;
    let stream = socket.connect(address).await.ok()?;
    send(&stream, &payload(number)).await;
    Some(stream)
}

/// Writes as much as the socket accepts within a short time, without waiting for the broker to
/// read.
async fn send(stream: &TcpStream, mut bytes: &[u8]) {
    while !bytes.is_empty() {
        let ready = tokio::time::timeout(Duration::from_millis(100), stream.writable()).await;
        if ready.is_err() {
            return;
        }
        match stream.try_write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
            Err(_) => return,
        }
    }
}

/// Returns the bytes that connection `number` sends. No connection ever reads.
fn payload(number: usize) -> Bytes {
    let partial_frame = |length: i32, sent: usize| {
        let mut bytes = length.to_be_bytes().to_vec();
        bytes.resize(4 + sent, 0);
        Bytes::from(bytes)
    };
    match number % 20 {
        // Idle connections.
        0..5 => Bytes::new(),
        // Only a length prefix, half of a small frame, or the start of a larger frame.
        5..7 => partial_frame(1 << 20, 0),
        7..9 => partial_frame(100, 50),
        9..11 => partial_frame(1 << 20, 1_000),
        11..13 => partial_frame(50_000, 5_000),
        13 => partial_frame(1 << 20, 10_000),
        14 if number % 200 == 14 => partial_frame(100 << 20, 100_000),
        // Requests whose responses are never read. Some connections get more responses than fit in
        // the socket buffers.
        19 if number % 200 == 19 => api_versions(5_000),
        19 if number % 200 == 39 => fetches(20),
        _ => api_versions(20),
    }
}

fn api_versions(count: usize) -> Bytes {
    request(ApiKey::ApiVersions, 0, &[]).repeat(count).into()
}

fn fetches(count: usize) -> Bytes {
    let mut partition = FetchPartition::default();
    partition.partition_max_bytes = 8 << 20;
    let mut topic = FetchTopic::default();
    topic.topic = TopicName(StrBytes::from_static_str(TOPIC));
    topic.partitions = vec![partition];
    let mut request = FetchRequest::default();
    request.replica_id = BrokerId(-1);
    request.max_bytes = 8 << 20;
    request.session_epoch = -1;
    request.topics = vec![topic];
    let frame = encode_request(1, None, 11, &request).expect("encode request");
    frame.repeat(count).into()
}
