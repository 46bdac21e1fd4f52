//! Malformed inputs, and the expected outcome for the connection that sends each one.

use bytes::{Bytes, BytesMut};
use millrace_client::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_client::wire::messages::{ProduceRequest, StrBytes, TopicName};
use millrace_client::wire::{ApiKey, encode_request};
pub use millrace_server::test_util::requests::request;
use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Maximum time for the broker to respond or close the connection.
const TIMEOUT: Duration = Duration::from_secs(20);

/// How long the broker must stay silent before the test concludes that it is waiting for more
/// input.
const QUIET_PERIOD: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The broker closed the connection without a response and logged a warning.
    Closed,
    Responded,
    /// The frame is incomplete, so the broker keeps waiting for the rest.
    KeptOpen,
}

pub struct BadInput {
    pub name: &'static str,
    pub bytes: fn() -> Bytes,
    pub expected: Outcome,
}

pub const BAD_INPUTS: &[BadInput] = &[
    BadInput {
        name: "five-byte varint topic count in Metadata",
        bytes: || request(ApiKey::Metadata, 12, &[0xff, 0xff, 0xff, 0xff, 0x0f]),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "i32::MAX topics in an old Metadata",
        bytes: || request(ApiKey::Metadata, 1, &i32::MAX.to_be_bytes()),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "i32::MAX topics in an old Fetch",
        bytes: || {
            let mut body = vec![0; 17];
            body.extend(i32::MAX.to_be_bytes());
            request(ApiKey::Fetch, 4, &body)
        },
        expected: Outcome::Closed,
    },
    BadInput {
        name: "i32::MAX topics in CreateTopics",
        bytes: || request(ApiKey::CreateTopics, 2, &i32::MAX.to_be_bytes()),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "negative string length",
        bytes: || request(ApiKey::Metadata, 1, &[0, 0, 0, 1, 0x80, 0]),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "negative array length",
        bytes: || request(ApiKey::Metadata, 1, &i32::MIN.to_be_bytes()),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "a client id longer than the request",
        bytes: || frame(&[0, 3, 0, 1, 0, 0, 0, 1, 0x7f, 0xff, b'a']),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "unknown API key",
        bytes: || frame(&[0x7f, 0xff, 0, 0, 0, 0, 0, 1, 0xff, 0xff]),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "empty frame",
        bytes: || frame(&[]),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "a frame of 2 GB",
        bytes: || Bytes::from_static(&[0x7f, 0xff, 0xff, 0xff, 0, 3]),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "negative frame length",
        bytes: || Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 0, 3]),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "start of a TLS handshake",
        bytes: || Bytes::from_static(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "HTTP request",
        bytes: || Bytes::from_static(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n"),
        expected: Outcome::Closed,
    },
    BadInput {
        name: "half a frame, then silence",
        bytes: || Bytes::from_static(&[0, 0, 1, 0, 0, 3, 0, 1]),
        expected: Outcome::KeptOpen,
    },
    BadInput {
        name: "start of a 100 MB frame, then silence",
        bytes: || {
            let mut bytes = BytesMut::from(&(100_i32 << 20).to_be_bytes()[..]);
            bytes.resize(300_000, 0);
            bytes.freeze()
        },
        expected: Outcome::KeptOpen,
    },
    BadInput {
        name: "unsupported version of ApiVersions",
        bytes: || request(ApiKey::ApiVersions, 99, &[]),
        expected: Outcome::Responded,
    },
    BadInput {
        name: "small batch that decompresses to 1 GiB",
        bytes: compression_bomb,
        expected: Outcome::Responded,
    },
];

/// Sends the bytes on a new connection and returns how the broker reacts.
pub async fn send(address: SocketAddr, bytes: &[u8]) -> Outcome {
    let mut socket = TcpStream::connect(address)
        .await
        .expect("connect to broker");
    socket.write_all(bytes).await.expect("write input");
    let mut buffer = [0; 4];
    match tokio::time::timeout(QUIET_PERIOD, socket.peek(&mut buffer)).await {
        Err(_) if is_incomplete(bytes) => return Outcome::KeptOpen,
        Err(_) | Ok(_) => {}
    }
    let read = tokio::time::timeout(TIMEOUT, socket.read(&mut buffer)).await;
    match read.expect("the broker responds or closes the connection") {
        Ok(0) | Err(_) => Outcome::Closed,
        Ok(_) => Outcome::Responded,
    }
}

/// Returns whether the bytes are less than a complete frame.
fn is_incomplete(bytes: &[u8]) -> bool {
    let length = bytes
        .first_chunk()
        .map(|length| i32::from_be_bytes(*length));
    length.is_none_or(|length| i64::from(length) > bytes.len() as i64 - 4)
}

fn frame(body: &[u8]) -> Bytes {
    let mut bytes = (body.len() as i32).to_be_bytes().to_vec();
    bytes.extend_from_slice(body);
    bytes.into()
}

/// Builds a Produce request with one record whose value is 1 GiB of zeros, which compresses to a
/// few kilobytes.
fn compression_bomb() -> Bytes {
    const UNCOMPRESSED_BYTES: usize = 1 << 30;
    let mut compressed = zstd::stream::Encoder::new(Vec::new(), 1).expect("create zstd encoder");
    // The record's attributes, timestamp delta, offset delta and null key. The value length, the
    // value and a header count of zero follow.
    let mut record = vec![0, 0, 0, 1];
    put_varint(&mut record, UNCOMPRESSED_BYTES as i64);
    let mut length = Vec::new();
    put_varint(&mut length, (record.len() + UNCOMPRESSED_BYTES + 1) as i64);
    compressed.write_all(&length).expect("compress");
    compressed.write_all(&record).expect("compress");
    let zeros = vec![0; 1 << 20];
    for _ in 0..UNCOMPRESSED_BYTES / zeros.len() {
        compressed.write_all(&zeros).expect("compress");
    }
    compressed.write_all(&[0]).expect("compress");
    let compressed = compressed.finish().expect("compress");
    assert!(compressed.len() < 200_000, "{} bytes", compressed.len());

    const ZSTD: u8 = 4;
    let mut crc_covered = vec![0, ZSTD];
    crc_covered.extend([0; 4]); // last offset delta
    crc_covered.extend([0; 16]); // timestamps
    crc_covered.extend([0xff; 14]); // no producer
    crc_covered.extend(1_i32.to_be_bytes());
    crc_covered.extend(&compressed);
    let mut batch = vec![0; 8];
    batch.extend((crc_covered.len() as i32 + 9).to_be_bytes());
    batch.extend([0, 0, 0, 0, 2]);
    batch.extend(crc32c::crc32c(&crc_covered).to_be_bytes());
    batch.extend(crc_covered);

    let mut data = PartitionProduceData::default();
    data.records = Some(batch.into());
    let mut topic = TopicProduceData::default();
    topic.name = TopicName(StrBytes::from_static_str("bomb"));
    topic.partition_data = vec![data];
    let mut request = ProduceRequest::default();
    request.acks = -1;
    request.timeout_ms = 10_000;
    request.topic_data = vec![topic];
    encode_request(1, None, 9, &request)
        .expect("encode request")
        .freeze()
}

/// Writes a zigzag varint, as used in Kafka records.
fn put_varint(bytes: &mut Vec<u8>, value: i64) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.push(rest as u8);
}
