//! A bounds-checked reader for bytes received from another broker. Every length is validated
//! against the remaining input.

use bytes::{Buf as _, Bytes};
use millrace_common::varint;
use millrace_wire::buffer::PooledBuffer;

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{field}: {problem}")]
pub struct DecodeError {
    pub field: &'static str,
    pub problem: &'static str,
}

pub(super) fn malformed<T>(field: &'static str, problem: &'static str) -> Result<T, DecodeError> {
    Err(DecodeError { field, problem })
}

fn truncated<T>(field: &'static str) -> Result<T, DecodeError> {
    malformed(field, "is truncated")
}

pub(super) struct Cursor<'a> {
    rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Cursor<'a> {
        Cursor { rest: bytes }
    }

    pub(super) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(super) fn rest(self) -> &'a [u8] {
        self.rest
    }

    pub(super) fn take(
        &mut self,
        count: usize,
        field: &'static str,
    ) -> Result<&'a [u8], DecodeError> {
        self.rest.split_off(..count).map_or(truncated(field), Ok)
    }

    pub(super) fn array<const N: usize>(
        &mut self,
        field: &'static str,
    ) -> Result<[u8; N], DecodeError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N, field)?);
        Ok(array)
    }

    pub(super) fn u8(&mut self, field: &'static str) -> Result<u8, DecodeError> {
        self.rest.try_get_u8().or(truncated(field))
    }

    pub(super) fn u16(&mut self, field: &'static str) -> Result<u16, DecodeError> {
        self.rest.try_get_u16().or(truncated(field))
    }

    pub(super) fn u32(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        self.rest.try_get_u32().or(truncated(field))
    }

    pub(super) fn u64(&mut self, field: &'static str) -> Result<u64, DecodeError> {
        self.rest.try_get_u64().or(truncated(field))
    }

    /// Reads an unsigned LEB128 varint.
    pub(super) fn varint(&mut self, field: &'static str) -> Result<u64, DecodeError> {
        match varint::get(&mut self.rest) {
            Some(value) => Ok(value),
            None if self.rest.len() < varint::MAX_LEN => truncated(field),
            None => malformed(field, "is longer than 64 bits"),
        }
    }

    /// Reads a varint count of items that take at least `unit` bytes each, and checks that the
    /// remaining input can hold them.
    pub(super) fn count(&mut self, unit: usize, field: &'static str) -> Result<usize, DecodeError> {
        let count = usize::try_from(self.varint(field)?).unwrap_or(usize::MAX);
        if count > self.rest.len() / unit.max(1) {
            malformed(field, "count exceeds the remaining bytes")
        } else {
            Ok(count)
        }
    }
}

/// Returns a part of a frame for long-term use. It shares the frame's buffer only if it is at least
/// half of it. Otherwise it is copied, so that a few bytes do not invisibly pin a large frame.
pub(super) fn share_or_copy(frame: &Bytes, part: &[u8]) -> Bytes {
    if part.len() >= frame.len() / 2 && !part.is_empty() {
        frame.slice_ref(part)
    } else {
        PooledBuffer::from(part).freeze()
    }
}
