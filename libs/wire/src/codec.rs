//! Encodes and decodes requests and responses. Every message is validated by the checker before it
//! is decoded.

use crate::messages::traits::{Decodable, Encodable, Request};
use crate::{ApiKey, Error, check, frame, varint};
use bytes::{BufMut, Bytes, BytesMut};
use std::marker::PhantomData;

/// Decodes a request body whose header was already consumed by [`frame::decode_request_header`].
/// The message's strings, bytes and records share the memory of `body`.
pub fn decode_request<R: Request>(body: &mut Bytes, version: i16) -> Result<R, Error> {
    CheckedRequest::new(std::mem::take(body), version)?.decode()
}

/// A request body that has passed the checker but is not decoded yet, so that a server can reserve
/// memory for it first.
pub struct CheckedRequest<R> {
    body: Bytes,
    version: i16,
    shape: check::MessageShape,
    request: PhantomData<R>,
}

impl<R: Request> CheckedRequest<R> {
    pub fn new(mut body: Bytes, version: i16) -> Result<CheckedRequest<R>, Error> {
        let shape = check::request_shape(api_of::<R>(version)?, version, &body)?;
        body.truncate(shape.length);
        Ok(CheckedRequest {
            body,
            version,
            shape,
            request: PhantomData,
        })
    }

    pub fn shape(&self) -> &check::MessageShape {
        &self.shape
    }

    pub fn decode(mut self) -> Result<R, Error> {
        let name = api_of::<R>(self.version)?.request_name();
        decode(&mut self.body, name, self.version)
    }
}

/// Decodes a response body whose header was already consumed by [`frame::decode_response_header`].
pub fn decode_response<R: Request>(body: &mut Bytes, version: i16) -> Result<R::Response, Error> {
    let api = api_of::<R>(version)?;
    check::response(api, version, body)?;
    decode(body, api.response_name(), version)
}

fn api_of<R: Request>(version: i16) -> Result<ApiKey, Error> {
    let api = ApiKey::try_from(R::KEY)?;
    supported(api, version)
}

fn supported(api: ApiKey, version: i16) -> Result<ApiKey, Error> {
    if api.versions().contains(&version) {
        Ok(api)
    } else {
        Err(Error::UnsupportedVersion { api, version })
    }
}

fn decode<M: Decodable>(body: &mut Bytes, message: &'static str, version: i16) -> Result<M, Error> {
    let decoded = M::decode(body, version).map_err(|error| Error::Unreadable {
        message,
        version,
        reason: error.to_string(),
    })?;
    debug_assert!(
        body.is_empty(),
        "{message} version {version} left undecoded bytes"
    );
    Ok(decoded)
}

/// Encodes a complete request frame: length, header and body.
pub fn encode_request<R: Request>(
    correlation_id: i32,
    client_id: Option<&str>,
    version: i16,
    request: &R,
) -> Result<BytesMut, Error> {
    let api = api_of::<R>(version)?;
    let begin =
        |body_bytes| frame::begin_request(api, version, correlation_id, client_id, body_bytes);
    let (frame, body_start) = encode(api, version, request, begin)?;
    debug_assert_eq!(
        check::request(api, version, &frame[body_start..]),
        Ok(frame.len() - body_start)
    );
    Ok(frame)
}

/// Encodes a complete response frame: length, header and body. `response` must be the response type
/// of `api`.
pub fn encode_response<M: Encodable>(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    response: &M,
) -> Result<BytesMut, Error> {
    supported(api, version)?;
    let begin = |body_bytes| frame::begin_response(api, version, correlation_id, body_bytes);
    let (frame, body_start) = encode(api, version, response, begin)?;
    debug_assert_eq!(schema_violation(api, version, &frame[body_start..]), None);
    Ok(frame)
}

/// Returns the error if a response body does not match its schema. The size limits are exempt,
/// because a client can exceed them with a response that repeats its input.
fn schema_violation(api: ApiKey, version: i16, body: &[u8]) -> Option<Error> {
    match check::response(api, version, body) {
        Err(Error::Malformed {
            problem: check::FieldError::OverLimit { .. } | check::FieldError::Memory { .. },
            ..
        }) => None,
        result => result.err(),
    }
}

/// Encodes a response frame except for its payloads, which the caller sends without copying them.
/// Every bytes or records field of `response` must be empty (not null), and `payload_lengths` gives
/// their real lengths in order. Returns the bytes before each payload that is not empty, and those
/// after the last one.
pub fn encode_response_framing<M: Encodable>(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    response: &M,
    payload_lengths: &[usize],
) -> Result<Vec<Bytes>, Error> {
    let unwritable = |reason: &str| Error::Unwritable {
        api,
        version,
        reason: reason.to_owned(),
    };
    let frame = encode_response(api, version, correlation_id, response)?;
    let body_start = frame::LENGTH_BYTES + frame::response_header_bytes(api, version);
    let positions = check::bytes_field_positions(api, version, &frame[body_start..])?;
    if positions.len() != payload_lengths.len() {
        return Err(unwritable(
            "the number of payloads differs from the number of bytes fields",
        ));
    }

    let is_flexible = api.is_flexible(version);
    let empty_bytes = if is_flexible { 1 } else { 4 };
    // `framing` holds everything except the payloads, including their real length prefixes.
    let mut framing = BytesMut::with_capacity(frame.len() + 4 * payload_lengths.len());
    let mut ends = Vec::with_capacity(payload_lengths.len());
    let mut at = 0;
    for (position, &length) in positions.into_iter().zip(payload_lengths) {
        let position = body_start + position;
        framing.put_slice(&frame[at..position]);
        if is_flexible {
            varint::put_unsigned(&mut framing, length as u64 + 1)
        } else {
            framing.put_i32(length as i32)
        }
        if length > 0 {
            ends.push(framing.len());
        }
        at = position + empty_bytes;
    }
    framing.put_slice(&frame[at..]);

    // The frame's length prefix must include the payloads.
    let payload_bytes: usize = payload_lengths.iter().sum();
    let length = framing.len() - frame::LENGTH_BYTES + payload_bytes;
    let length = i32::try_from(length).map_err(|_| unwritable("the frame is too long"))?;
    framing[..frame::LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());

    let framing = framing.freeze();
    ends.push(framing.len());
    let mut start = 0;
    let up_to = |end| framing.slice(std::mem::replace(&mut start, end)..end);
    Ok(ends.into_iter().map(up_to).collect())
}

/// Computes the message's size, starts a frame with `begin` and encodes the message into it.
/// Returns the frame and the position of the body.
fn encode<M: Encodable>(
    api: ApiKey,
    version: i16,
    message: &M,
    begin: impl FnOnce(usize) -> Option<BytesMut>,
) -> Result<(BytesMut, usize), Error> {
    let unwritable = |reason: String| Error::Unwritable {
        api,
        version,
        reason,
    };
    let body_bytes = message
        .compute_size(version)
        .map_err(|error| unwritable(error.to_string()))?;
    let mut frame = begin(body_bytes).ok_or_else(|| {
        unwritable(format!(
            "a length is too large: the limits are {} bytes for the client id and {} for the frame",
            i16::MAX,
            i32::MAX
        ))
    })?;
    let body_start = frame.len();
    message
        .encode(&mut frame, version)
        .map_err(|error| unwritable(error.to_string()))?;
    let written = frame.len() - body_start;
    // The frame length is already written. If it were wrong, the peer would misread everything that
    // follows on the connection.
    if written != body_bytes {
        let reason = format!("encoded {written} bytes, but the computed size was {body_bytes}");
        return Err(unwritable(reason));
    }
    Ok((frame, body_start))
}
