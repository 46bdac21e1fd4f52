//! Framing, and request and response headers.
//!
//! A frame is a four-byte length followed by that many bytes. A request frame holds a header
//! (version 1 or 2) and the body. A response frame holds the correlation id, tagged fields if the
//! version is flexible, and the body.

use crate::check::{Cursor, FieldError};
use crate::messages::StrBytes;
use crate::{ApiKey, Error};
use bytes::{BufMut, Bytes, BytesMut};

/// The size of the length prefix of every frame.
pub const LENGTH_BYTES: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    pub api_key: i16,
    /// The version that the client sent, which may be unsupported.
    pub api_version: i16,
    pub correlation_id: i32,
    pub client_id: Option<StrBytes>,
}

/// Consumes the header from the front of a request and leaves the body. The length prefix must
/// already be removed.
///
/// An API key unknown to Kafka 4.4 is an error, because the header format depends on it. An unknown
/// *version* is not an error: the header is decoded as for the nearest known version, so that the
/// broker can respond to ApiVersions with `UNSUPPORTED_VERSION`.
pub fn decode_request_header(request: &mut Bytes) -> Result<RequestHeader, Error> {
    let mut cursor = Cursor::new(request);
    let api_key = cursor.i16().map_err(in_field("the api key"))?;
    let api_version = cursor.i16().map_err(in_field("the api version"))?;
    let api = ApiKey::try_from(api_key)?;
    let correlation_id = cursor.i32().map_err(in_field("the correlation id"))?;
    // The client id keeps its two-byte length even in the flexible header, because KIP-511 requires
    // its encoding to stay the same.
    let client_id = cursor
        .short_string()
        .map_err(in_field("the client id"))?
        .map(|range| request.slice(range));
    if api.request_header_version(api_version) >= 2 {
        cursor
            .skip_tagged_fields()
            .map_err(in_field("the tagged fields"))?;
    }
    let header_bytes = cursor.position();
    let client_id = client_id
        .map(StrBytes::from_utf8)
        .transpose()
        .map_err(|_| in_field("the client id")(FieldError::NotUtf8))?;
    let _ = request.split_to(header_bytes);
    Ok(RequestHeader {
        api_key,
        api_version,
        correlation_id,
        client_id,
    })
}

/// Consumes the header from the front of a response and returns the correlation id. The length
/// prefix must already be removed.
pub fn decode_response_header(
    response: &mut Bytes,
    api: ApiKey,
    version: i16,
) -> Result<i32, Error> {
    let mut cursor = Cursor::new(response);
    let correlation_id = cursor.i32().map_err(in_field("the correlation id"))?;
    if api.response_header_version(version) >= 1 {
        cursor
            .skip_tagged_fields()
            .map_err(in_field("the tagged fields"))?;
    }
    let header_bytes = cursor.position();
    let _ = response.split_to(header_bytes);
    Ok(correlation_id)
}

fn in_field(field: &'static str) -> impl FnOnce(FieldError) -> Error {
    move |problem| Error::Header { field, problem }
}

/// Starts a request frame: writes the length and header, and reserves exactly `body_bytes` more.
/// Returns `None` if a length would overflow.
pub(crate) fn begin_request(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
    body_bytes: usize,
) -> Option<BytesMut> {
    let is_flexible = api.request_header_version(version) >= 2;
    let header_bytes = 10 + client_id.map_or(0, str::len) + usize::from(is_flexible);
    let client_id_bytes = client_id.map_or(Some(-1), |id| i16::try_from(id.len()).ok())?;
    let mut frame = with_length(header_bytes + body_bytes)?;
    frame.put_i16(api as i16);
    frame.put_i16(version);
    frame.put_i32(correlation_id);
    frame.put_i16(client_id_bytes);
    frame.put_slice(client_id.unwrap_or_default().as_bytes());
    if is_flexible {
        frame.put_u8(0);
    }
    Some(frame)
}

/// Starts a response frame: writes the length and header, and reserves exactly `body_bytes` more.
/// Returns `None` if the length would overflow.
pub(crate) fn begin_response(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    body_bytes: usize,
) -> Option<BytesMut> {
    let header_bytes = response_header_bytes(api, version);
    let mut frame = with_length(header_bytes + body_bytes)?;
    frame.put_i32(correlation_id);
    if header_bytes > 4 {
        frame.put_u8(0);
    }
    Some(frame)
}

pub(crate) fn response_header_bytes(api: ApiKey, version: i16) -> usize {
    let is_flexible = api.response_header_version(version) >= 1;
    4 + usize::from(is_flexible)
}

fn with_length(bytes: usize) -> Option<BytesMut> {
    let length = i32::try_from(bytes).ok()?;
    let mut frame = BytesMut::with_capacity(LENGTH_BYTES + bytes);
    frame.put_i32(length);
    Some(frame)
}
