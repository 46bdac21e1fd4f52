//! The uncompressed records section of a batch. Each record is a length followed by that many bytes
//! of fields.

use crate::varint;
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::Range;

/// The minimum size of a record: one byte each for the length, attributes, two deltas, null key,
/// null value and header count.
pub const MIN_RECORD_BYTES: usize = 7;

/// One record. Its fields share the memory of the buffer that it was decoded from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// Unused by Kafka, and preserved unchanged.
    pub attributes: i8,
    /// Relative to the batch's base timestamp, modulo 2^64.
    pub timestamp_delta: i64,
    pub offset_delta: i32,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Headers,
}

/// A record's headers, in order and including duplicates. They stay in wire format, because a
/// 2-byte header would take about 60 bytes if decoded, and log compaction only copies them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers {
    count: u32,
    /// Exactly `count` encoded headers, validated on construction.
    bytes: Bytes,
}

/// A malformed record. `position` is relative to the start of the decompressed records section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {index} at byte {position}: {fault}")]
pub struct Error {
    pub index: u32,
    pub position: usize,
    pub fault: RecordErrorKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordErrorKind {
    #[error(transparent)]
    Varint(#[from] varint::Error),
    #[error("its {field} needs {claimed} bytes, but only {remaining} remain")]
    Truncated {
        field: &'static str,
        claimed: usize,
        remaining: usize,
    },
    #[error("its {field} is negative: {value}")]
    Negative { field: &'static str, value: i32 },
    #[error("it declares {claimed} headers, but only {remaining} bytes remain")]
    TooManyHeaders { claimed: u32, remaining: usize },
    #[error("{bytes} unexpected bytes follow its last field")]
    TrailingBytes { bytes: usize },
    #[error("{bytes} unexpected bytes follow the last record")]
    BytesAfterLastRecord { bytes: usize },
}

impl Record {
    /// Appends the encoded record. The batch builder rejects batches larger than `i32::MAX` bytes,
    /// so no size is checked here.
    pub fn encode(&self, out: &mut BytesMut) {
        let body = self.body_len();
        out.reserve(varint::encoded_len(body as i64) + body);
        varint::put(out, body as i64);
        out.put_i8(self.attributes);
        varint::put(out, self.timestamp_delta);
        varint::put(out, i64::from(self.offset_delta));
        put_optional(out, self.key.as_deref());
        put_optional(out, self.value.as_deref());
        varint::put(out, i64::from(self.headers.count));
        out.put_slice(&self.headers.bytes);
    }

    fn body_len(&self) -> usize {
        1 + varint::encoded_len(self.timestamp_delta)
            + varint::encoded_len(i64::from(self.offset_delta))
            + optional_len(self.key.as_deref())
            + optional_len(self.value.as_deref())
            + varint::encoded_len(i64::from(self.headers.count))
            + self.headers.bytes.len()
    }

    /// Decodes the record that starts at `at`. Also returns the position of the next record.
    fn decode(bytes: &Bytes, at: usize) -> Result<(Record, usize), RecordErrorKind> {
        let mut cursor = Cursor {
            bytes,
            at,
            end: bytes.len(),
        };
        let body = cursor.length("length")?;
        let body = cursor.take("length", body)?;
        cursor = Cursor {
            bytes,
            at: body.start,
            end: body.end,
        };
        let attributes = cursor.take("attributes", 1)?;
        let record = Record {
            attributes: bytes[attributes.start] as i8,
            timestamp_delta: cursor.i64()?,
            offset_delta: cursor.i32()?,
            key: cursor.optional("key")?.map(|range| bytes.slice(range)),
            value: cursor.optional("value")?.map(|range| bytes.slice(range)),
            headers: cursor.headers()?,
        };
        match cursor.end - cursor.at {
            0 => Ok((record, cursor.end)),
            trailing => Err(RecordErrorKind::TrailingBytes { bytes: trailing }),
        }
    }
}

impl Headers {
    pub fn len(&self) -> usize {
        self.count as usize
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the size in wire format, which is at least two bytes for each header.
    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> + '_ {
        let mut cursor = Cursor {
            bytes: &self.bytes,
            at: 0,
            end: self.bytes.len(),
        };
        (0..self.count).map_while(move |_| {
            let (key, value) = cursor.header().ok()?;
            Some((
                self.bytes.slice(key),
                value.map(|range| self.bytes.slice(range)),
            ))
        })
    }
}

impl FromIterator<(Bytes, Option<Bytes>)> for Headers {
    fn from_iter<I: IntoIterator<Item = (Bytes, Option<Bytes>)>>(headers: I) -> Headers {
        let mut out = BytesMut::new();
        let mut count = 0;
        for (key, value) in headers {
            put_optional(&mut out, Some(&key));
            put_optional(&mut out, value.as_deref());
            count += 1;
        }
        Headers {
            count,
            bytes: out.freeze(),
        }
    }
}

/// Iterates over the `count` records of an uncompressed section. Iteration ends after the first
/// error. Bytes after the last record are an error.
#[derive(Clone, Debug)]
pub struct Records {
    bytes: Bytes,
    at: usize,
    index: u32,
    count: u32,
}

impl Records {
    pub fn new(bytes: Bytes, count: u32) -> Records {
        Records {
            bytes,
            at: 0,
            index: 0,
            count,
        }
    }

    /// Returns the size of the whole section, which stays in memory as long as any of its records.
    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    fn fail(&mut self, fault: RecordErrorKind) -> Error {
        let error = Error {
            index: self.index,
            position: self.at,
            fault,
        };
        self.at = self.bytes.len();
        self.index = self.count;
        error
    }
}

impl Iterator for Records {
    type Item = Result<Record, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.index == self.count {
            let trailing = self.bytes.len() - self.at;
            return (trailing > 0).then(|| {
                Err(self.fail(RecordErrorKind::BytesAfterLastRecord { bytes: trailing }))
            });
        }
        Some(match Record::decode(&self.bytes, self.at) {
            Ok((record, next)) => {
                self.at = next;
                self.index += 1;
                Ok(record)
            }
            Err(fault) => Err(self.fail(fault)),
        })
    }
}

/// A read position within `bytes`. Invariant: `at <= end <= bytes.len()`.
struct Cursor<'a> {
    bytes: &'a Bytes,
    at: usize,
    end: usize,
}

impl Cursor<'_> {
    fn i32(&mut self) -> Result<i32, RecordErrorKind> {
        let mut rest = &self.bytes[self.at..self.end];
        let value = varint::get_i32(&mut rest)?;
        self.at = self.end - rest.len();
        Ok(value)
    }

    fn i64(&mut self) -> Result<i64, RecordErrorKind> {
        let mut rest = &self.bytes[self.at..self.end];
        let value = varint::get_i64(&mut rest)?;
        self.at = self.end - rest.len();
        Ok(value)
    }

    fn length(&mut self, field: &'static str) -> Result<usize, RecordErrorKind> {
        let value = self.i32()?;
        usize::try_from(value).map_err(|_| RecordErrorKind::Negative { field, value })
    }

    fn take(
        &mut self,
        field: &'static str,
        claimed: usize,
    ) -> Result<Range<usize>, RecordErrorKind> {
        let remaining = self.end - self.at;
        if claimed > remaining {
            return Err(RecordErrorKind::Truncated {
                field,
                claimed,
                remaining,
            });
        }
        let start = self.at;
        self.at += claimed;
        Ok(start..self.at)
    }

    /// Reads a nullable field. Writers use -1 for null, but like Kafka this accepts any negative
    /// length.
    fn optional(&mut self, field: &'static str) -> Result<Option<Range<usize>>, RecordErrorKind> {
        match usize::try_from(self.i32()?) {
            Ok(length) => Ok(Some(self.take(field, length)?)),
            Err(_) => Ok(None),
        }
    }

    fn header(&mut self) -> Result<(Range<usize>, Option<Range<usize>>), RecordErrorKind> {
        let key = self.length("header key")?;
        let key = self.take("header key", key)?;
        Ok((key, self.optional("header value")?))
    }

    fn headers(&mut self) -> Result<Headers, RecordErrorKind> {
        let claimed = self.length("header count")? as u32;
        let remaining = self.end - self.at;
        if claimed as usize > remaining / 2 {
            return Err(RecordErrorKind::TooManyHeaders { claimed, remaining });
        }
        let start = self.at;
        for _ in 0..claimed {
            self.header()?;
        }
        Ok(Headers {
            count: claimed,
            bytes: self.bytes.slice(start..self.at),
        })
    }
}

fn put_optional(out: &mut BytesMut, field: Option<&[u8]>) {
    match field {
        Some(field) => {
            varint::put(out, field.len() as i64);
            out.put_slice(field);
        }
        None => varint::put(out, -1),
    }
}

fn optional_len(field: Option<&[u8]>) -> usize {
    field.map_or(1, |field| {
        varint::encoded_len(field.len() as i64) + field.len()
    })
}
