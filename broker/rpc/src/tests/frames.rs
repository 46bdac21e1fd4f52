//! Tests of frame encoding and decoding.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use std::assert_matches;

use crate::frame::{FrameBody, FrameKind, OutgoingFrame, read_notification, read_request};
use crate::mac::FrameMac;
use crate::reader::{FrameReader, ReadError};

const KEY: [u8; 32] = [9; 32];
const LIMIT: usize = 1 << 20;

fn encode_frames(frames: &[OutgoingFrame]) -> Vec<Vec<u8>> {
    let mut frame_mac = FrameMac::new(KEY);
    frames
        .iter()
        .map(|frame| {
            let mut out = FrameBody::default();
            frame.write(&mut frame_mac, &mut out);
            out.into_parts().concat()
        })
        .collect()
}

fn notifications(lengths: &[usize]) -> Vec<OutgoingFrame> {
    let notification = |(length, number): (&usize, u16)| {
        OutgoingFrame::notification(number, &Bytes::from(vec![number as u8; *length]))
    };
    lengths.iter().zip(1..).map(notification).collect()
}

/// Returns the bodies of all frames read, and how the stream ended.
async fn read_all<S: tokio::io::AsyncRead + Unpin>(
    source: S,
) -> (Vec<Bytes>, Result<(), ReadError>) {
    let mut reader = FrameReader::new(source, FrameMac::new(KEY), LIMIT);
    let mut bodies = Vec::new();
    loop {
        match reader.next(|| {}).await {
            Ok(Some(frame)) => bodies.push(frame.body),
            Ok(None) => return (bodies, Ok(())),
            Err(error) => return (bodies, Err(error)),
        }
    }
}

fn read_now(bytes: &[u8]) -> (Vec<Bytes>, Result<(), ReadError>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .expect("a runtime");
    runtime.block_on(read_all(bytes))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn frames_round_trip_however_the_stream_is_split(
        lengths in vec(prop_oneof![0..200_usize, 10_000..90_000_usize, 250_000..900_000_usize], 1..8),
        pieces in vec(1..70_000_usize, 1..10),
    ) {
        let bytes = encode_frames(&notifications(&lengths)).concat();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .expect("a runtime");
        let (bodies, end) = runtime.block_on(async {
            let (mut to, from) = tokio::io::duplex(100_000);
            let writes = async {
                use tokio::io::AsyncWriteExt as _;
                let mut rest = bytes.as_slice();
                for piece in pieces.iter().cycle() {
                    let (now, later) = rest.split_at(rest.len().min(*piece));
                    to.write_all(now).await.expect("it is read");
                    rest = later;
                    if rest.is_empty() {
                        break;
                    }
                }
                drop(to);
            };
            tokio::join!(read_all(from), writes).0
        });
        prop_assert!(end.is_ok(), "{:?}", end);
        let read: Vec<_> = bodies.iter().map(|body| read_notification(body).expect("a notification")).collect();
        for ((kind, body), (length, number)) in read.iter().zip(lengths.iter().zip(1..)) {
            prop_assert_eq!(*kind, number);
            prop_assert!(body.len() == *length && body.iter().all(|byte| *byte == number as u8));
        }
        prop_assert_eq!(read.len(), lengths.len());
    }

    #[test]
    fn arbitrary_bytes_yield_no_frames(bytes in vec(any::<u8>(), 0..200)) {
        let (bodies, _) = read_now(&bytes);
        prop_assert!(bodies.is_empty(), "random bytes cannot have a valid MAC");
    }
}

#[tokio::test]
async fn frame_that_outgrows_its_first_buffers_is_read() {
    let lengths = [10, 5 << 20, 10];
    let bytes = encode_frames(&notifications(&lengths)).concat();
    let mut reader = FrameReader::new(&bytes[..], FrameMac::new(KEY), bytes.len());
    for length in lengths {
        let frame = reader.next(|| {}).await.expect("a valid MAC");
        let (_, body) = read_notification(&frame.expect("a frame").body).expect("a notification");
        assert_eq!(body.len(), length);
    }
}

#[test]
fn any_modified_byte_is_detected() {
    let frames = encode_frames(&notifications(&[10, 30, 5]));
    let (first, second) = (frames[0].len(), frames[1].len());
    for at in first..first + second {
        for change in [1, 0x80] {
            let mut bytes = frames.concat();
            bytes[at] ^= change;
            let (bodies, end) = read_now(&bytes);
            assert_eq!(bodies.len(), 1, "byte {at}");
            assert!(end.is_err(), "byte {at}");
        }
    }
}

#[test]
fn missing_duplicated_or_reordered_frame_is_detected() {
    let frames = encode_frames(&notifications(&[10, 30, 5]));
    let check = |order: &[usize], good: usize| {
        let bytes: Vec<u8> = order.iter().flat_map(|at| frames[*at].clone()).collect();
        let (bodies, end) = read_now(&bytes);
        assert_eq!(bodies.len(), good, "{order:?}");
        assert_matches!(end, Err(ReadError::InvalidMac), "{order:?}: {end:?}");
    };
    assert_eq!(read_now(&frames.concat()).0.len(), 3);
    check(&[0, 2], 1);
    check(&[1, 2], 0);
    check(&[0, 0, 1], 1);
    check(&[0, 2, 1], 1);
    check(&[0, 1, 2, 2], 3);
}

#[test]
fn truncated_frame_is_detected() {
    let bytes = encode_frames(&notifications(&[40])).concat();
    assert!(read_now(&[]).1.is_ok());
    for end in 1..bytes.len() {
        let (bodies, error) = read_now(&bytes[..end]);
        assert!(bodies.is_empty());
        assert_matches!(error, Err(ReadError::Truncated), "cut at {end}");
    }
}

#[test]
fn invalid_length_is_rejected_before_the_body_arrives() {
    let too_long = (LIMIT as u32 - 3).to_be_bytes();
    assert_matches!(read_now(&too_long).1, Err(ReadError::TooLong { .. }));
    assert_matches!(read_now(&[0xff; 4]).1, Err(ReadError::TooLong { .. }));
    assert_matches!(
        read_now(&16_u32.to_be_bytes()).1,
        Err(ReadError::TooShort(16))
    );
}

#[test]
fn unknown_frame_kind_is_rejected() {
    let head = [0, 0, 0, 17, 99];
    let mac = FrameMac::new(KEY).sign([&head[..]]);
    let (_, error) = read_now(&[&head[..], &mac].concat());
    assert_matches!(error, Err(ReadError::UnknownKind(99)));
}

#[test]
fn request_frame_carries_its_id_and_kind() {
    let bytes =
        encode_frames(&[OutgoingFrame::request(7, 3, &Bytes::from_static(b"why"))]).concat();
    let (bodies, _) = read_now(&bytes);
    assert_eq!(
        read_request(&bodies[0]),
        Ok((7, 3, Bytes::from_static(b"why")))
    );
    assert!(read_request(&Bytes::from_static(b"short")).is_err());
    assert_eq!(FrameKind::from_code(bytes[4]), Some(FrameKind::Request));
}
