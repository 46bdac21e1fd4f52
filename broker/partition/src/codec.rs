//! Decoding helpers for partition snapshots. Integers are big-endian, and every length is checked
//! against the remaining bytes.

use bytes::Buf;
use millrace_common::varint;

/// An invalid partition snapshot. `position` is a byte offset from the start of the snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("{field} at byte {position} needs {needed} bytes, but {remaining} remain")]
    Truncated {
        field: &'static str,
        position: usize,
        needed: u64,
        remaining: usize,
    },
    #[error("{what} has version {found}, but this broker supports only version {supported}")]
    Version {
        what: &'static str,
        found: u8,
        supported: u8,
    },
    #[error("checksum mismatch: stored {stored:#010x}, computed {computed:#010x}")]
    Checksum { stored: u32, computed: u32 },
    #[error("{field} at byte {position} is {value}: {reason}")]
    Invalid {
        field: &'static str,
        position: usize,
        value: i64,
        reason: &'static str,
    },
    #[error("the row with the base of the producer states is missing or outdated")]
    MissingBase,
    #[error("invalid manifest: {0}")]
    Manifest(#[from] millrace_tiered::FormatError),
    #[error(transparent)]
    Share(#[from] millrace_share::MalformedState),
}

pub(super) struct Reader<'a> {
    bytes: &'a [u8],
    len: usize,
}

macro_rules! fixed {
    ($name:ident, $get:ident, $type:ty) => {
        pub(super) fn $name(&mut self, field: &'static str) -> Result<$type, DecodeError> {
            self.ensure_remaining(field, size_of::<$type>() as u64)?;
            Ok(self.bytes.$get())
        }
    };
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader {
            bytes,
            len: bytes.len(),
        }
    }

    pub(super) fn position(&self) -> usize {
        self.len - self.bytes.len()
    }

    /// Returns the unread bytes.
    pub(super) fn rest(&self) -> &'a [u8] {
        self.bytes
    }

    fn ensure_remaining(&self, field: &'static str, needed: u64) -> Result<(), DecodeError> {
        if (self.bytes.len() as u64) < needed {
            return Err(DecodeError::Truncated {
                field,
                position: self.position(),
                needed,
                remaining: self.bytes.len(),
            });
        }
        Ok(())
    }

    fixed!(u8, get_u8, u8);
    fixed!(i32, get_i32, i32);
    fixed!(u32, get_u32, u32);
    fixed!(i64, get_i64, i64);
    fixed!(u128, get_u128, u128);

    /// Reads a zigzag varint, and adds it to `base`.
    pub(super) fn relative<T: TryFrom<i64>>(
        &mut self,
        field: &'static str,
        base: i64,
    ) -> Result<T, DecodeError> {
        let Some(difference) = varint::get(&mut self.bytes) else {
            return Err(self.invalid(field, 0, "the varint is truncated or too long"));
        };
        let value = base.wrapping_add(varint::unzigzag(difference));
        T::try_from(value).map_err(|_| self.invalid(field, value, "out of range"))
    }

    /// Reads a count of elements that take at least `element_bytes` each. Fails if too few bytes
    /// remain.
    pub(super) fn count(
        &mut self,
        field: &'static str,
        element_bytes: usize,
    ) -> Result<usize, DecodeError> {
        let count = self.u32(field)?;
        self.ensure_remaining(field, u64::from(count) * element_bytes as u64)?;
        Ok(count as usize)
    }

    /// Reads bytes that are preceded by their length.
    pub(super) fn bytes(&mut self, field: &'static str) -> Result<&'a [u8], DecodeError> {
        let length = self.count(field, 1)?;
        let (bytes, rest) = self.bytes.split_at(length);
        self.bytes = rest;
        Ok(bytes)
    }

    pub(super) fn version(&mut self, what: &'static str, supported: u8) -> Result<(), DecodeError> {
        let found = self.u8(what)?;
        if found != supported {
            return Err(DecodeError::Version {
                what,
                found,
                supported,
            });
        }
        Ok(())
    }

    pub(super) fn invalid(
        &self,
        field: &'static str,
        value: i64,
        reason: &'static str,
    ) -> DecodeError {
        DecodeError::Invalid {
            field,
            position: self.position(),
            value,
            reason,
        }
    }

    pub(super) fn expect_end(&self) -> Result<(), DecodeError> {
        if !self.bytes.is_empty() {
            return Err(self.invalid(
                "number of trailing bytes",
                self.bytes.len() as i64,
                "expected none",
            ));
        }
        Ok(())
    }
}

/// Converts a collection length to the count that is written before its elements.
pub(super) fn encoded_count(len: usize) -> u32 {
    u32::try_from(len).expect("a partition holds fewer than 2^32 producers, epochs and aborts")
}
