//! Tests that the checker rejects malformed messages before they reach a decoder.

#![allow(clippy::unwrap_used)]

use bytes::{BufMut, Bytes, BytesMut};
use millrace_wire::check::{self, FieldError, decoded_limit_bytes};
use millrace_wire::messages::traits::{Encodable, Request};
use millrace_wire::messages::{
    ApiVersionsRequest, ConsumerGroupHeartbeatRequest, DescribeTopicPartitionsRequest,
    FetchRequest, HeartbeatRequest, HeartbeatResponse, MetadataRequest, OffsetFetchRequest,
    ProduceRequest,
};
use millrace_wire::{ApiKey, Error, decode_request};

/// Decodes an invalid request and returns the offending field and its error.
fn rejection<R: Request>(version: i16, body: &[u8]) -> (&'static str, FieldError) {
    let error = decode_request::<R>(&mut Bytes::copy_from_slice(body), version).map(drop);
    match error.unwrap_err() {
        Error::Malformed { field, problem, .. } => (field, problem),
        other => panic!("{other}"),
    }
}

fn assert_accepted<R: Request>(version: i16, body: &[u8]) {
    decode_request::<R>(&mut Bytes::copy_from_slice(body), version).unwrap();
}

#[test]
fn five_bytes_do_not_allocate_four_gibibytes() {
    let body = [0xff, 0xff, 0xff, 0xff, 0x0f];
    let count = u32::MAX as usize - 1;
    let remaining = 0;
    let long = |min_bytes| FieldError::LongArray {
        count,
        min_bytes,
        remaining,
    };
    assert_eq!(rejection::<MetadataRequest>(9, &body), ("Topics", long(2)));
    assert_eq!(
        rejection::<MetadataRequest>(13, &body),
        ("Topics", long(18))
    );
}

#[test]
fn array_length_beyond_the_remaining_bytes_is_rejected() {
    let mut body = i32::MAX.to_be_bytes().to_vec();
    body.extend([0; 100]);
    let long = |count, min_bytes, remaining| FieldError::LongArray {
        count,
        min_bytes,
        remaining,
    };
    assert_eq!(
        rejection::<MetadataRequest>(0, &body),
        ("Topics", long(i32::MAX as usize, 2, 100))
    );
    // Each partition index takes four bytes, so two do not fit in 7 bytes.
    let body = b"\x00\x01g\x00\x00\x00\x01\x00\x01t\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00";
    assert_eq!(
        rejection::<OffsetFetchRequest>(1, body),
        ("PartitionIndexes", long(2, 4, 7))
    );
}

#[test]
fn negative_lengths_are_rejected() {
    let body = b"\xff\xff\xff\xfe";
    assert_eq!(
        rejection::<MetadataRequest>(1, body),
        ("Topics", FieldError::NegativeLength(-2))
    );
    let body = b"\x00\x00\x00\x01\x80\x00";
    assert_eq!(
        rejection::<MetadataRequest>(1, body),
        ("Name", FieldError::NegativeLength(-32768))
    );
}

#[test]
fn null_is_rejected_in_non_nullable_versions() {
    // From version 1, a null array requests all topics. Version 0 uses an empty array instead.
    assert_accepted::<MetadataRequest>(1, b"\xff\xff\xff\xff");
    assert_eq!(
        rejection::<MetadataRequest>(0, b"\xff\xff\xff\xff"),
        ("Topics", FieldError::Null)
    );
    assert_eq!(
        rejection::<MetadataRequest>(1, b"\x00\x00\x00\x01\xff\xff"),
        ("Name", FieldError::Null)
    );
    // From version 10, a topic may have an id instead of a name.
    let topic = |name: u8| [&[2][..], &[0; 16], &[name, 0, 0, 0, 0]].concat();
    assert_accepted::<MetadataRequest>(10, &[&topic(0)[..], &[0]].concat());
    assert_eq!(
        rejection::<MetadataRequest>(9, b"\x02\x00\x00\x00\x00\x00\x00"),
        ("Name", FieldError::Null)
    );
}

#[test]
fn strings_are_utf8() {
    assert_accepted::<MetadataRequest>(0, "\0\0\0\u{1}\0\u{2}ü".as_bytes());
    assert_eq!(
        rejection::<MetadataRequest>(0, b"\x00\x00\x00\x01\x00\x02\xc3\x28"),
        ("Name", FieldError::NotUtf8)
    );
}

#[test]
fn a_string_ends_within_the_body() {
    let problem = FieldError::Truncated {
        needed: 5,
        remaining: 2,
    };
    assert_eq!(
        rejection::<MetadataRequest>(0, b"\x00\x00\x00\x01\x00\x05ab"),
        ("Name", problem)
    );
}

#[test]
fn trailing_bytes_after_a_request_are_ignored() {
    assert_accepted::<MetadataRequest>(0, b"\x00\x00\x00\x00");
    assert_accepted::<MetadataRequest>(0, b"\x00\x00\x00\x00\x00");
    // A request for all topics as librdkafka sends it, with extra bytes.
    assert_accepted::<MetadataRequest>(13, b"\x00\x01\x00\x00\x00\x00\x00");
}

#[test]
fn trailing_bytes_after_a_response_are_rejected() {
    let version = 0;
    let response = HeartbeatResponse::default();
    let mut body = BytesMut::new();
    response
        .encode(&mut body, version)
        .expect("encode the response");
    let mut whole = body.clone().freeze();
    millrace_wire::decode_response::<HeartbeatRequest>(&mut whole, version)
        .expect("decode the response");
    body.extend_from_slice(b"\x00");
    let result = millrace_wire::decode_response::<HeartbeatRequest>(&mut body.freeze(), version);
    let Err(Error::Malformed { problem, .. }) = result else {
        panic!("expected a trailing-bytes error, got {result:?}");
    };
    assert_eq!(problem, FieldError::Trailing(1));
}

#[test]
fn nullable_struct_needs_a_valid_presence_marker() {
    let body = |presence: &[u8]| [&[1, 0, 0, 0, 1][..], presence, &[0]].concat();
    assert_accepted::<DescribeTopicPartitionsRequest>(0, &body(&[0xff]));
    assert_accepted::<DescribeTopicPartitionsRequest>(0, &body(b"\x01\x02t\x00\x00\x00\x00\x00"));
    // The kafka-protocol decoder would treat this as null and then misread the struct as tagged
    // fields.
    assert_eq!(
        rejection::<DescribeTopicPartitionsRequest>(0, &body(b"\x00\x02t\x00\x00\x00\x00\x00")),
        ("Cursor", FieldError::Presence(0))
    );
}

/// Returns a version 12 Fetch request with no topics and the given tagged fields.
fn fetch(tagged: &[u8]) -> Vec<u8> {
    [
        &[0; 16][..],
        &[0, 0, 0, 0, 0, 0, 0, 0, 0],
        &[1, 1, 1],
        tagged,
    ]
    .concat()
}

#[test]
fn tagged_fields_must_have_their_declared_size() {
    assert_accepted::<FetchRequest>(12, &fetch(b"\x00"));
    assert_accepted::<FetchRequest>(12, &fetch(b"\x01\x00\x03\x03id"));
    // The kafka-protocol decoder would read the field and ignore its declared size.
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(b"\x01\x00\x04\x03id\x00")),
        ("ClusterId", FieldError::TagSize(1))
    );
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(b"\x01\x00\x02\x03id")),
        (
            "ClusterId",
            FieldError::Truncated {
                needed: 2,
                remaining: 1
            }
        )
    );
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(b"\x01\x63\x02a")),
        (
            "the tagged fields",
            FieldError::Truncated {
                needed: 2,
                remaining: 1
            }
        )
    );
}

#[test]
fn tags_must_ascend_and_exist_in_the_version() {
    let order = |tag| ("the tagged fields", FieldError::TagOrder(tag));
    assert_accepted::<FetchRequest>(12, &fetch(b"\x02\x00\x03\x03id\x63\x00"));
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(b"\x02\x63\x00\x00\x03\x03id")),
        order(0)
    );
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(b"\x02\x63\x00\x63\x00")),
        order(99)
    );
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(b"\x01\x01\x00")),
        ("ReplicaState", FieldError::TagVersion(1))
    );
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(b"\x01\x80\x80\x80\x80\x08\x00")),
        ("the tagged fields", FieldError::TagRange(1 << 31))
    );
    assert_accepted::<FetchRequest>(12, &fetch(b"\x01\xff\xff\xff\xff\x07\x00"));
}

#[test]
fn lengths_have_32_bits() {
    for fifth in [0x10, 0x1f, 0x80] {
        let body = [0x80, 0x80, 0x80, 0x80, fifth, 0];
        assert_eq!(
            rejection::<MetadataRequest>(9, &body),
            ("Topics", FieldError::LongVarint)
        );
    }
}

#[test]
fn small_elements_cannot_fill_the_memory() {
    // A million topics with empty names take 2 MB on the wire, but would take 72 MB decoded.
    let mut body = BytesMut::new();
    body.put_i32(1_000_000);
    body.put_bytes(0, 2_000_000);
    let limit = decoded_limit_bytes(body.len());
    assert!(limit < 40_000_000);
    assert_eq!(
        rejection::<MetadataRequest>(0, &body),
        ("Topics", FieldError::Memory { limit })
    );
}

/// Encodes `count` unknown tagged fields of three to five bytes each.
fn unknown_tagged_fields(count: usize) -> Vec<u8> {
    let mut tagged = varint(count);
    for tag in 0x4000..0x4000 + count {
        tagged.extend(varint(tag));
        tagged.push(0);
    }
    tagged
}

fn varint(mut value: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

#[test]
fn unknown_tagged_fields_cannot_fill_the_memory() {
    // 100 topics with 5,000 tagged fields each would need over 20 bytes of memory per input byte.
    let tagged = unknown_tagged_fields(5_000);
    let mut body = vec![101];
    for _ in 0..100 {
        body.extend(b"\x02t");
        body.extend(&tagged);
    }
    body.extend([1, 0, 0, 0]);
    let limit = decoded_limit_bytes(body.len());
    assert_eq!(
        rejection::<MetadataRequest>(9, &body),
        ("the tagged fields", FieldError::Memory { limit })
    );
}

#[test]
fn kafka_length_limits_are_enforced() {
    let over = |length, limit| FieldError::OverLimit { length, limit };
    assert_accepted::<FetchRequest>(12, &fetch(&unknown_tagged_fields(10_000)));
    assert_eq!(
        rejection::<FetchRequest>(12, &fetch(&unknown_tagged_fields(10_001))),
        ("the tagged fields", over(10_001, 10_000))
    );
    let partitions = |count: usize| {
        let mut body = BytesMut::new();
        body.put_slice(b"\x00\x01g\x00\x00\x00\x01\x00\x01t");
        body.put_i32(count as i32);
        body.put_bytes(0, 4 * count);
        body
    };
    assert_accepted::<OffsetFetchRequest>(1, &partitions(1_000_000));
    assert_eq!(
        rejection::<OffsetFetchRequest>(1, &partitions(1_000_001)),
        ("PartitionIndexes", over(1_000_001, 1_000_000))
    );
    let topic = |length: usize| {
        [
            &[2][..],
            &varint(length + 1),
            &vec![b't'; length],
            &[0, 1, 0, 0, 0],
        ]
        .concat()
    };
    assert_accepted::<MetadataRequest>(9, &topic(32_767));
    assert_eq!(
        rejection::<MetadataRequest>(9, &topic(32_768)),
        ("Name", over(32_768, 32_767))
    );
}

#[test]
fn memory_limit_grows_with_the_body_up_to_a_cap() {
    assert_eq!(decoded_limit_bytes(0), 4 << 20);
    assert_eq!(decoded_limit_bytes(1 << 20), 20 << 20);
    assert_eq!(decoded_limit_bytes(usize::MAX), 256 << 20);
}

#[test]
fn records_are_neither_inspected_nor_copied() {
    let mut body = BytesMut::new();
    body.put_slice(b"\xff\xff\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x01t\x00\x00\x00\x01\x00\x00\x00\x00");
    body.put_i32(1000);
    body.put_bytes(0xee, 1000);
    let body = body.freeze();
    let request: ProduceRequest = decode_request(&mut body.clone(), 3).unwrap();
    let records = request.topic_data[0].partition_data[0]
        .records
        .clone()
        .unwrap();
    assert_eq!(records, body.slice(body.len() - 1000..));
    assert_eq!(records.as_ptr(), body[body.len() - 1000..].as_ptr());
}

#[test]
fn checker_rejects_unsupported_versions() {
    let api = ApiKey::Produce;
    for version in [i16::MIN, -1, 0, 2, 14, i16::MAX] {
        let error = Error::UnsupportedVersion { api, version };
        assert_eq!(check::request(api, version, &[]), Err(error.clone()));
        assert_eq!(check::response(api, version, &[]), Err(error));
    }
    for &api in &ApiKey::ALL[4..8] {
        assert!(check::request(api, 0, &[]).is_err());
    }
}

#[test]
fn generated_message_is_decoded_in_its_latest_version() {
    let body = b"\x05java\x044.4\x08cluster\x00\x00\x00\x07\x00";
    let mut bytes = Bytes::from_static(body);
    match decode_request::<ApiVersionsRequest>(&mut bytes, 5) {
        Ok(request) => assert_eq!(&request.client_software_name[..], "java"),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn error_names_the_field_position_and_reason() {
    let error =
        decode_request::<ConsumerGroupHeartbeatRequest>(&mut Bytes::from_static(b"\x09gr"), 0);
    assert_eq!(
        error.unwrap_err().to_string(),
        "ConsumerGroupHeartbeatRequest version 0: GroupId needs 8 bytes, but only 2 remain, at \
         byte 1 of the body"
    );
}
