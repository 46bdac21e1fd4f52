//! Tests for frames, headers and messages through the crate's public API.

#![allow(clippy::unwrap_used)]

use bytes::{Buf, BufMut, Bytes, BytesMut};
use millrace_wire::check::FieldError;
use millrace_wire::frame::{LENGTH_BYTES, decode_request_header, decode_response_header};
use millrace_wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use millrace_wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, FetchRequest, FetchResponse, MetadataRequest,
    MetadataResponse, StrBytes, TopicName,
};
use millrace_wire::{
    ApiKey, Error, FrameParts, decode_request, decode_response, encode_request, encode_response,
    encode_response_framing,
};
use std::assert_matches;
use std::io::IoSlice;

fn header(api_key: i16, api_version: i16, rest: &[u8]) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(api_key);
    bytes.put_i16(api_version);
    bytes.put_i32(7);
    bytes.put_slice(rest);
    bytes.freeze()
}

/// Strips the length prefix, asserting that it is correct and that the frame was allocated with its
/// exact size.
fn unframed(frame: BytesMut) -> Bytes {
    assert_eq!(frame.len(), frame.capacity(), "sized exactly");
    let mut bytes = frame.freeze();
    let length = bytes.get_i32() as usize;
    assert_eq!(length, bytes.len());
    bytes
}

#[test]
fn request_round_trips() {
    let topic = TopicName(StrBytes::from_static_str("orders"));
    let topic = millrace_wire::messages::metadata_request::MetadataRequestTopic::default()
        .with_name(Some(topic));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    for version in 0..=13 {
        for client_id in [None, Some(""), Some("a client")] {
            let frame = encode_request(42, client_id, version, &request).unwrap();
            let mut bytes = unframed(frame);
            let header = decode_request_header(&mut bytes).unwrap();
            assert_eq!((header.api_key, header.api_version), (3, version));
            assert_eq!(header.correlation_id, 42);
            assert_eq!(header.client_id.as_deref(), client_id);
            let read: MetadataRequest = decode_request(&mut bytes, version).unwrap();
            assert_eq!(read, request);
            assert!(bytes.is_empty());
        }
    }
}

#[test]
fn response_round_trips() {
    for version in 0..=13 {
        let response = MetadataResponse::default();
        let frame = encode_response(ApiKey::Metadata, version, -3, &response).unwrap();
        let mut bytes = unframed(frame);
        let correlation_id = decode_response_header(&mut bytes, ApiKey::Metadata, version).unwrap();
        assert_eq!(correlation_id, -3);
        let read = decode_response::<MetadataRequest>(&mut bytes, version).unwrap();
        assert_eq!(read, response);
    }
}

/// Returns a Fetch response for two topics of two partitions each, and its records, which have the
/// given lengths.
fn fetch_response(lengths: [usize; 4]) -> (FetchResponse, Vec<Bytes>) {
    let records: Vec<Bytes> = (1..)
        .zip(lengths)
        .map(|(fill, length)| Bytes::from(vec![fill; length]))
        .collect();
    let mut response = FetchResponse::default();
    for partitions in records.chunks(2) {
        let mut topic = FetchableTopicResponse::default();
        for (index, records) in (0..).zip(partitions) {
            let mut partition = PartitionData::default();
            partition.partition_index = index;
            partition.aborted_transactions = Some(Vec::new());
            partition.records = Some(records.clone());
            topic.partitions.push(partition);
        }
        response.responses.push(topic);
    }
    (response, records)
}

#[test]
fn framing_and_payloads_make_up_the_same_frame() {
    for version in 4..=18 {
        for lengths in [
            [0, 1, 126, 127],
            [20_000, 0, 0, 3],
            [0, 0, 0, 0],
            [1, 1, 1, 2_000_000],
        ] {
            let (whole, records) = fetch_response(lengths);
            let whole = encode_response(ApiKey::Fetch, version, 5, &whole).unwrap();
            let (mut response, _) = fetch_response(lengths);
            let topics = response.responses.iter_mut();
            for partition in topics.flat_map(|topic| &mut topic.partitions) {
                partition.records = Some(Bytes::new());
            }
            let encode =
                |lengths| encode_response_framing(ApiKey::Fetch, version, 5, &response, lengths);
            assert!(encode(&lengths[..3]).is_err());
            let framing = encode(&lengths).unwrap();
            let payloads = records
                .into_iter()
                .filter(|bytes| !bytes.is_empty())
                .chain([Bytes::new()]);
            let parts = framing.into_iter().zip(payloads);
            let written = Vec::from_iter(parts.flat_map(<[Bytes; 2]>::from)).concat();
            assert!(written == whole, "version {version}, {lengths:?}");
        }
    }
}

#[test]
fn parts_are_read_as_one_buffer() {
    let mut parts = FrameParts::default();
    for part in ["abc", "", "d", "ef"] {
        parts.push(Bytes::from(part));
    }
    let mut slices = [IoSlice::new(&[]); 2];
    assert_eq!(parts.chunks_vectored(&mut slices), 2);
    assert_eq!((&slices[0][..], &slices[1][..]), (&b"abc"[..], &b"d"[..]));
    let mut read = Vec::new();
    for step in [2, 0, 2, 1] {
        read.extend_from_slice(parts.chunk());
        read.push(b' ');
        parts.advance(step);
    }
    assert_eq!(read, b"abc c c ef ");
    assert_eq!((parts.chunk(), parts.remaining()), (&b"f"[..], 1));
}

#[test]
fn api_versions_response_never_has_a_flexible_header() {
    let response = ApiVersionsResponse::default().with_error_code(35);
    for version in 0..=4 {
        let frame = encode_response(ApiKey::ApiVersions, version, 9, &response).unwrap();
        assert_eq!(frame[LENGTH_BYTES..][..6], [0, 0, 0, 9, 0, 35]);
    }
}

#[test]
fn header_with_an_unknown_api_version_is_decoded() {
    let mut bytes = header(18, 99, b"\x00\x01x\x00body");
    let read = decode_request_header(&mut bytes).unwrap();
    assert_eq!((read.api_key, read.api_version), (18, 99));
    assert_eq!((read.correlation_id, &bytes[..]), (7, &b"body"[..]));
    let error = decode_request::<ApiVersionsRequest>(&mut bytes, 99).unwrap_err();
    let api = ApiKey::ApiVersions;
    assert_eq!(error, Error::UnsupportedVersion { api, version: 99 });
    assert_eq!(
        error.to_string(),
        "ApiVersions version 99 is not supported: supported versions are 0..=5"
    );
}

#[test]
fn unknown_api_key_is_reported() {
    let error = decode_request_header(&mut header(95, 0, b"\xff\xff")).unwrap_err();
    assert_eq!(error, Error::UnknownApiKey(95));
}

#[test]
fn header_tagged_fields_are_skipped() {
    let mut bytes = header(3, 9, b"\xff\xff\x02\x00\x01a\x63\x00rest");
    assert_eq!(decode_request_header(&mut bytes).unwrap().client_id, None);
    assert_eq!(&bytes[..], b"rest");
}

#[test]
fn malformed_header_error_names_the_field() {
    let check = |bytes: Bytes, field: &'static str, problem: FieldError| {
        let error = decode_request_header(&mut bytes.clone()).unwrap_err();
        assert_eq!(error, Error::Header { field, problem });
    };
    let truncated = |needed, remaining| FieldError::Truncated { needed, remaining };
    check(Bytes::new(), "the api key", truncated(2, 0));
    check(
        Bytes::from_static(b"\x00\x03\x00"),
        "the api version",
        truncated(2, 1),
    );
    check(header(3, 0, b""), "the client id", truncated(2, 0));
    check(
        header(3, 0, b"\x7f\xffabc"),
        "the client id",
        truncated(32767, 3),
    );
    check(
        header(3, 0, b"\xff\xfe"),
        "the client id",
        FieldError::NegativeLength(-2),
    );
    check(
        header(3, 0, b"\x00\x01\xff"),
        "the client id",
        FieldError::NotUtf8,
    );
    check(
        header(3, 9, b"\xff\xff\xff\xff\xff\xff\x0f"),
        "the tagged fields",
        truncated(1, 0),
    );
    check(
        header(3, 9, b"\xff\xff\xff\xff\xff\xff\x1f"),
        "the tagged fields",
        FieldError::LongVarint,
    );
}

#[test]
fn unencodable_request_is_an_error() {
    let rack = FetchRequest::default()
        .with_max_wait_ms(1)
        .with_rack_id(StrBytes::from_static_str("a"));
    assert!(encode_request(1, None, 11, &rack).is_ok());
    let topic = millrace_wire::messages::fetch_request::FetchTopic::default();
    let forgotten = FetchRequest::default().with_topics(vec![topic]);
    assert!(encode_request(1, None, 4, &forgotten).is_ok());
    let long = "x".repeat(40_000);
    let error = encode_request(1, Some(&long), 11, &rack).unwrap_err();
    assert_matches!(
        error,
        Error::Unwritable {
            api: ApiKey::Fetch,
            version: 11,
            ..
        }
    );
    let flag = MetadataRequest::default().with_allow_auto_topic_creation(false);
    let error = encode_request(1, None, 3, &flag).unwrap_err();
    assert_matches!(
        error,
        Error::Unwritable {
            api: ApiKey::Metadata,
            version: 3,
            ..
        }
    );
}
