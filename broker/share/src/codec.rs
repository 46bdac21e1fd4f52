//! The fields that commands and snapshots consist of. Numbers are varints, and every length is
//! checked against the remaining bytes. A reader returns `None` if its field is invalid.

use millrace_common::varint;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("share group state is truncated or invalid near byte {position}")]
pub struct MalformedState {
    pub position: usize,
}

/// Decodes a value that must take all of `bytes`.
pub fn decode_all<T>(
    bytes: &[u8],
    read: impl FnOnce(&mut &[u8]) -> Option<T>,
) -> Result<T, MalformedState> {
    let mut rest = bytes;
    let value = read(&mut rest);
    let position = bytes.len() - rest.len();
    value
        .filter(|_| rest.is_empty())
        .ok_or(MalformedState { position })
}

pub fn put_signed(out: &mut Vec<u8>, value: i64) {
    varint::put(out, varint::zigzag(value));
}

pub fn get_signed(input: &mut &[u8]) -> Option<i64> {
    varint::get(input).map(varint::unzigzag)
}

pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    varint::put(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

pub fn get_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(varint::get(input)?).ok()?;
    let (bytes, rest) = input.split_at_checked(length)?;
    *input = rest;
    Some(bytes)
}

pub fn put_text(out: &mut Vec<u8>, text: &str) {
    put_bytes(out, text.as_bytes());
}

pub fn get_text(input: &mut &[u8]) -> Option<Arc<str>> {
    std::str::from_utf8(get_bytes(input)?).ok().map(Arc::from)
}

pub fn put_optional<T>(out: &mut Vec<u8>, value: Option<T>, put: impl FnOnce(&mut Vec<u8>, T)) {
    out.push(u8::from(value.is_some()));
    if let Some(value) = value {
        put(out, value);
    }
}

pub fn get_optional<T>(
    input: &mut &[u8],
    get: impl FnOnce(&mut &[u8]) -> Option<T>,
) -> Option<Option<T>> {
    match varint::get(input)? {
        0 => Some(None),
        1 => get(input).map(Some),
        _ => None,
    }
}
