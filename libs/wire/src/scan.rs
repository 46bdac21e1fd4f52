//! Scans the records of a batch without retaining them. Nothing is allocated per record, and
//! compressed input is decompressed one buffer at a time.
//!
//! The scan accepts exactly the same input as [`crate::record::Records`].

use crate::batch::{BatchHeader, RecordsError};
use crate::buffer::PooledBuffer;
use crate::compression::Decoder;
use crate::record::{self, RecordErrorKind};
use crate::varint;

/// The number of bytes decompressed at a time.
const BUFFER_BYTES: usize = 32 << 10;

/// The properties of a record that validation needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordInfo {
    pub index: u32,
    pub offset_delta: i32,
    pub timestamp_ms: i64,
    pub has_key: bool,
}

/// Calls `visit` for each record in order, stopping at the first error. Returns the uncompressed
/// size of the records section.
pub(crate) fn scan_records<S: ByteSource, E: From<RecordsError>>(
    source: &mut S,
    header: &BatchHeader,
    mut visit: impl FnMut(RecordInfo) -> Result<(), E>,
) -> Result<usize, E> {
    for index in 0..header.record_count {
        let position = source.position();
        let info = scan_record(source, header, index)
            .map_err(|scan_error| scan_error.into_records_error(index, position))?;
        visit(info)?;
    }
    let position = source.position();
    let trailing = source
        .remaining_hint()
        .map_err(|scan_error| scan_error.into_records_error(header.record_count, position))?;
    match trailing {
        0 => Ok(position),
        bytes => {
            let fault = ScanError::Fault(RecordErrorKind::BytesAfterLastRecord { bytes });
            Err(fault
                .into_records_error(header.record_count, position)
                .into())
        }
    }
}

fn scan_record<S: ByteSource>(
    source: &mut S,
    header: &BatchHeader,
    index: u32,
) -> Result<RecordInfo, ScanError> {
    let length = varint::read_i32(|| source.byte())?;
    let left = usize::try_from(length).map_err(|_| RecordErrorKind::Negative {
        field: "length",
        value: length,
    })?;
    source.ensure_available(left)?;
    let mut body = RecordReader { source, left };
    body.skip("attributes", 1)?;
    let timestamp_delta = varint::read_i64(|| body.byte())?;
    let offset_delta = varint::read_i32(|| body.byte())?;
    let has_key = body.optional("key")?;
    body.optional("value")?;
    body.headers()?;
    match body.left {
        0 => Ok(RecordInfo {
            index,
            offset_delta,
            timestamp_ms: header.timestamp_of(timestamp_delta),
            has_key,
        }),
        bytes => Err(RecordErrorKind::TrailingBytes { bytes }.into()),
    }
}

/// A reader limited to the remaining bytes of one record.
struct RecordReader<'s, S> {
    source: &'s mut S,
    left: usize,
}

impl<S: ByteSource> RecordReader<'_, S> {
    #[inline]
    fn byte(&mut self) -> Result<u8, ScanError> {
        self.left = self.left.checked_sub(1).ok_or(varint::Error::Truncated)?;
        self.source.byte()
    }

    fn skip(&mut self, field: &'static str, claimed: usize) -> Result<(), ScanError> {
        let remaining = self.left;
        self.left = remaining
            .checked_sub(claimed)
            .ok_or(RecordErrorKind::Truncated {
                field,
                claimed,
                remaining,
            })?;
        self.source.skip(field, claimed)
    }

    fn length(&mut self, field: &'static str) -> Result<usize, ScanError> {
        let value = varint::read_i32(|| self.byte())?;
        usize::try_from(value).map_err(|_| RecordErrorKind::Negative { field, value }.into())
    }

    /// Skips a nullable field and returns whether it is non-null.
    fn optional(&mut self, field: &'static str) -> Result<bool, ScanError> {
        let length = varint::read_i32(|| self.byte())?;
        match usize::try_from(length) {
            Ok(length) => self.skip(field, length).map(|()| true),
            Err(_) => Ok(false),
        }
    }

    fn headers(&mut self) -> Result<(), ScanError> {
        let claimed = self.length("header count")? as u32;
        let remaining = self.left;
        if claimed as usize > remaining / 2 {
            return Err(RecordErrorKind::TooManyHeaders { claimed, remaining }.into());
        }
        for _ in 0..claimed {
            let key = self.length("header key")?;
            self.skip("header key", key)?;
            self.optional("header value")?;
        }
        Ok(())
    }
}

/// An error that ends a scan, before the record's index and position are attached.
pub(crate) enum ScanError {
    Fault(RecordErrorKind),
    Compression(crate::compression::Error),
}

impl ScanError {
    fn into_records_error(self, index: u32, position: usize) -> RecordsError {
        match self {
            ScanError::Fault(fault) => RecordsError::Record(record::Error {
                index,
                position,
                fault,
            }),
            ScanError::Compression(error) => RecordsError::Compression(error),
        }
    }
}

impl From<RecordErrorKind> for ScanError {
    fn from(fault: RecordErrorKind) -> ScanError {
        ScanError::Fault(fault)
    }
}

impl From<varint::Error> for ScanError {
    fn from(error: varint::Error) -> ScanError {
        ScanError::Fault(error.into())
    }
}

impl From<crate::compression::Error> for ScanError {
    fn from(error: crate::compression::Error) -> ScanError {
        ScanError::Compression(error)
    }
}

/// A forward-only source of the bytes of a records section.
pub(crate) trait ByteSource {
    fn byte(&mut self) -> Result<u8, ScanError>;
    fn skip(&mut self, field: &'static str, bytes: usize) -> Result<(), ScanError>;
    /// Fails if it is known that fewer than `bytes` bytes remain.
    fn ensure_available(&self, bytes: usize) -> Result<(), ScanError>;
    fn position(&self) -> usize;
    /// Returns 0 at the end of the input, and otherwise a lower bound on the remaining bytes.
    fn remaining_hint(&mut self) -> Result<usize, ScanError>;
}

/// An uncompressed records section in memory.
pub(crate) struct SliceSource<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> SliceSource<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> SliceSource<'a> {
        SliceSource { bytes, at: 0 }
    }
}

impl ByteSource for SliceSource<'_> {
    #[inline]
    fn byte(&mut self) -> Result<u8, ScanError> {
        let byte = self.bytes.get(self.at).ok_or(varint::Error::Truncated)?;
        self.at += 1;
        Ok(*byte)
    }

    #[inline]
    fn skip(&mut self, field: &'static str, claimed: usize) -> Result<(), ScanError> {
        let remaining = self.bytes.len() - self.at;
        if claimed > remaining {
            return Err(RecordErrorKind::Truncated {
                field,
                claimed,
                remaining,
            }
            .into());
        }
        self.at += claimed;
        Ok(())
    }

    fn ensure_available(&self, claimed: usize) -> Result<(), ScanError> {
        let remaining = self.bytes.len() - self.at;
        if claimed <= remaining {
            Ok(())
        } else {
            Err(RecordErrorKind::Truncated {
                field: "length",
                claimed,
                remaining,
            }
            .into())
        }
    }

    fn position(&self) -> usize {
        self.at
    }

    fn remaining_hint(&mut self) -> Result<usize, ScanError> {
        Ok(self.bytes.len() - self.at)
    }
}

/// A records section that is decompressed while it is read.
pub(crate) struct DecompressingSource<'a> {
    decoder: Decoder<'a>,
    buffer: PooledBuffer,
    /// Invariant: `at <= end <= buffer.len()`.
    at: usize,
    end: usize,
    /// The total size of all earlier buffers.
    consumed: usize,
}

impl<'a> DecompressingSource<'a> {
    pub(crate) fn new(decoder: Decoder<'a>) -> DecompressingSource<'a> {
        DecompressingSource {
            decoder,
            buffer: PooledBuffer::for_overwrite(BUFFER_BYTES),
            at: 0,
            end: 0,
            consumed: 0,
        }
    }

    /// Refills the exhausted buffer. Returns `false` at the end of the input.
    #[cold]
    fn refill(&mut self) -> Result<bool, ScanError> {
        self.consumed += self.end;
        (self.at, self.end) = (0, 0);
        self.end = self.decoder.fill(&mut self.buffer)?;
        Ok(self.end > 0)
    }
}

impl ByteSource for DecompressingSource<'_> {
    #[inline]
    fn byte(&mut self) -> Result<u8, ScanError> {
        if self.at == self.end && !self.refill()? {
            return Err(varint::Error::Truncated.into());
        }
        self.at += 1;
        Ok(self.buffer[self.at - 1])
    }

    fn skip(&mut self, field: &'static str, claimed: usize) -> Result<(), ScanError> {
        let mut left = claimed;
        loop {
            let step = left.min(self.end - self.at);
            self.at += step;
            left -= step;
            if left == 0 {
                return Ok(());
            }
            if !self.refill()? {
                return Err(RecordErrorKind::Truncated {
                    field,
                    claimed,
                    remaining: claimed - left,
                }
                .into());
            }
        }
    }

    fn ensure_available(&self, _bytes: usize) -> Result<(), ScanError> {
        Ok(())
    }

    fn position(&self) -> usize {
        self.consumed + self.at
    }

    fn remaining_hint(&mut self) -> Result<usize, ScanError> {
        if self.at == self.end {
            self.refill()?;
        }
        Ok(self.end - self.at)
    }
}
