//! Reads protocol primitives from a slice, with bounds checks and without allocating.

use super::FieldError;
use std::ops::Range;

#[derive(Clone, Debug)]
pub struct Cursor<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl<'a> Cursor<'a> {
    pub fn new(bytes: &'a [u8]) -> Cursor<'a> {
        Cursor { bytes, position: 0 }
    }

    pub fn position(&self) -> usize {
        self.position
    }

    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.position
    }

    pub fn take(&mut self, count: usize) -> Result<&'a [u8], FieldError> {
        let remaining = &self.bytes[self.position..];
        let taken = remaining.get(..count).ok_or(FieldError::Truncated {
            needed: count,
            remaining: remaining.len(),
        })?;
        self.position += count;
        Ok(taken)
    }

    /// Limits the cursor to the next `size` bytes. Pass the returned slice to [`Cursor::widen`] to
    /// lift the limit.
    pub(super) fn narrow(&mut self, size: usize) -> Result<&'a [u8], FieldError> {
        let outer = self.bytes;
        let start = self.position;
        self.take(size)?;
        self.bytes = &outer[..self.position];
        self.position = start;
        Ok(outer)
    }

    pub(super) fn widen(&mut self, outer: &'a [u8]) {
        self.bytes = outer;
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], FieldError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    pub fn u8(&mut self) -> Result<u8, FieldError> {
        Ok(self.array::<1>()?[0])
    }

    pub fn i16(&mut self) -> Result<i16, FieldError> {
        self.array().map(i16::from_be_bytes)
    }

    pub fn i32(&mut self) -> Result<i32, FieldError> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads an unsigned varint: seven bits per byte, low bits first. The fifth byte may use only
    /// four bits.
    pub fn varint(&mut self) -> Result<u32, FieldError> {
        let mut value = 0;
        for shift in [0, 7, 14, 21] {
            let byte = self.u8()?;
            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        match self.u8()? {
            last @ 0..=0x0f => Ok(value | u32::from(last) << 28),
            _ => Err(FieldError::LongVarint),
        }
    }

    /// Reads a nullable string with a two-byte length and returns its byte range.
    pub fn short_string(&mut self) -> Result<Option<Range<usize>>, FieldError> {
        let length = match self.i16()? {
            -1 => return Ok(None),
            length => usize::try_from(length)
                .map_err(|_| FieldError::NegativeLength(i32::from(length)))?,
        };
        let start = self.position;
        self.take(length)?;
        Ok(Some(start..self.position))
    }

    /// Skips all tagged fields, as needed for headers. Each field takes at least two bytes, so the
    /// input size bounds the loop.
    pub fn skip_tagged_fields(&mut self) -> Result<(), FieldError> {
        for _ in 0..self.varint()? {
            self.varint()?;
            let size = self.varint()?;
            self.take(size as usize)?;
        }
        Ok(())
    }
}
