//! Streaming decompression, so that a caller can scan the output without holding all of it in
//! memory.

use super::{Compression, Error, lz4_frame, snappy};
use flate2::bufread::MultiGzDecoder;
use std::io::{self, Read};
use zstd::zstd_safe;

/// The memory for gzip's window and decoder tables.
const GZIP_BYTES: usize = 64 << 10;
/// The memory for zstd's tables and for its input and output blocks, in addition to the window.
const ZSTD_BYTES: usize = 512 << 10;
/// The window size assumed when a frame has no recognizable header. It is the window of the highest
/// commonly used level.
const ZSTD_WINDOW_BYTES: usize = 8 << 20;
const ZSTD_WINDOW_LOGS: std::ops::RangeInclusive<u32> = 10..=27;

/// A codec failure. [`Decoder`] converts it to an [`Error`] that adds the codec name and sizes.
pub(super) enum CodecError {
    TooLarge,
    Malformed(String),
}

impl From<io::Error> for CodecError {
    fn from(error: io::Error) -> CodecError {
        CodecError::Malformed(error.to_string())
    }
}

impl From<snap::Error> for CodecError {
    fn from(error: snap::Error) -> CodecError {
        CodecError::Malformed(error.to_string())
    }
}

impl CodecError {
    pub(super) fn into_error(
        self,
        codec: Compression,
        compressed_bytes: usize,
        limit_bytes: usize,
    ) -> Error {
        let codec = codec.name();
        match self {
            CodecError::TooLarge => Error::TooLarge {
                codec,
                compressed_bytes,
                limit_bytes,
            },
            CodecError::Malformed(reason) => Error::Malformed {
                codec,
                compressed_bytes,
                reason,
            },
        }
    }
}

/// A streaming decompressor that fails if its total output would exceed `limit_bytes`.
pub struct Decoder<'a> {
    codec: Compression,
    compressed_bytes: usize,
    limit_bytes: usize,
    output_bytes: usize,
    stream: Stream<'a>,
}

enum Stream<'a> {
    Plain(&'a [u8]),
    Gzip(Box<MultiGzDecoder<&'a [u8]>>),
    Snappy(Box<snappy::Reader<'a>>),
    Lz4(Box<lz4_frame::Reader<'a>>),
    Zstd(Box<zstd::Decoder<'static, &'a [u8]>>),
}

/// Returns an upper bound on the memory that a [`Decoder`] needs for this input.
pub fn decoder_memory_bytes(codec: Compression, bytes: &[u8]) -> usize {
    match codec {
        Compression::None => 0,
        Compression::Gzip => GZIP_BYTES,
        Compression::Snappy => snappy::Reader::memory_bytes(bytes),
        Compression::Lz4 => lz4_frame::Reader::memory_bytes(bytes),
        Compression::Zstd => zstd_window_bytes(bytes).saturating_add(ZSTD_BYTES),
    }
}

/// Returns the window size of the first frame (RFC 8878, section 3.1.1.1).
fn zstd_window_bytes(bytes: &[u8]) -> usize {
    const MAGIC: [u8; 4] = 0xfd2f_b528_u32.to_le_bytes();
    const SINGLE_SEGMENT: u8 = 1 << 5;
    let content = zstd_safe::get_frame_content_size(bytes)
        .ok()
        .flatten()
        .map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    let window = match bytes.strip_prefix(&MAGIC) {
        Some([flags, ..]) if flags & SINGLE_SEGMENT != 0 => None,
        Some([_, window, ..]) => {
            let base = 1_usize << (10 + (window >> 3));
            Some(base + base / 8 * usize::from(window & 7))
        }
        _ => Some(ZSTD_WINDOW_BYTES),
    };
    match (window, content) {
        (Some(window), Some(content)) => window.min(content),
        (Some(only), None) | (None, Some(only)) => only,
        (None, None) => ZSTD_WINDOW_BYTES,
    }
}

impl<'a> Decoder<'a> {
    pub fn new(
        codec: Compression,
        bytes: &'a [u8],
        limit_bytes: usize,
    ) -> Result<Decoder<'a>, Error> {
        let mut decoder = Decoder {
            codec,
            compressed_bytes: bytes.len(),
            limit_bytes,
            output_bytes: 0,
            stream: Stream::Plain(bytes),
        };
        decoder.stream = match codec {
            Compression::None => Stream::Plain(bytes),
            Compression::Gzip => Stream::Gzip(Box::new(MultiGzDecoder::new(bytes))),
            Compression::Snappy => Stream::Snappy(Box::new(snappy::Reader::new(bytes))),
            Compression::Lz4 => {
                let reader = lz4_frame::Reader::new(bytes).map_err(|cause| decoder.error(cause))?;
                Stream::Lz4(Box::new(reader))
            }
            Compression::Zstd => {
                zstd_stream(bytes, limit_bytes).map_err(|cause| decoder.error(cause))?
            }
        };
        Ok(decoder)
    }

    /// Decompresses into the front of `out` and returns the number of bytes written. If `out` is
    /// not empty, 0 means the end of the stream.
    pub fn fill(&mut self, out: &mut [u8]) -> Result<usize, Error> {
        let remaining = self.limit_bytes - self.output_bytes;
        let written = self
            .stream
            .read(out, remaining)
            .and_then(|written| {
                if written <= remaining {
                    Ok(written)
                } else {
                    Err(CodecError::TooLarge)
                }
            })
            .map_err(|cause| self.error(cause))?;
        self.output_bytes += written;
        Ok(written)
    }

    /// Decompresses all remaining input.
    pub(super) fn read_all(mut self) -> Result<Vec<u8>, Error> {
        const MIN_STEP: usize = 1 << 10;
        const MAX_STEP: usize = 256 << 10;
        let mut out = Vec::new();
        let mut end = 0;
        loop {
            if end == out.len() {
                // The capacity doubles, but only the part that is written becomes resident.
                let step = end.max(self.compressed_bytes.saturating_mul(4));
                out.resize(end + step.clamp(MIN_STEP, MAX_STEP), 0);
            }
            match self.fill(&mut out[end..])? {
                0 => break,
                written => end += written,
            }
        }
        out.truncate(end);
        Ok(out)
    }

    fn error(&self, cause: CodecError) -> Error {
        cause.into_error(self.codec, self.compressed_bytes, self.limit_bytes)
    }
}

impl Stream<'_> {
    fn read(&mut self, out: &mut [u8], remaining: usize) -> Result<usize, CodecError> {
        Ok(match self {
            Stream::Plain(bytes) => bytes.read(out)?,
            Stream::Gzip(stream) => stream.read(out)?,
            Stream::Snappy(stream) => stream.read(out, remaining)?,
            Stream::Lz4(stream) => stream.read(out, remaining)?,
            Stream::Zstd(stream) => stream.read(out)?,
        })
    }
}

/// Creates a zstd stream whose window is limited to the size that the first frame declares, up to
/// the 128 MiB that the highest level uses.
fn zstd_stream(bytes: &[u8], limit_bytes: usize) -> Result<Stream<'_>, CodecError> {
    if let Ok(Some(size)) = zstd_safe::get_frame_content_size(bytes)
        && size > limit_bytes as u64
    {
        return Err(CodecError::TooLarge);
    }
    let mut decoder = zstd::Decoder::with_buffer(bytes)?;
    let log = zstd_window_bytes(bytes).next_power_of_two().ilog2();
    decoder.window_log_max(log.clamp(*ZSTD_WINDOW_LOGS.start(), *ZSTD_WINDOW_LOGS.end()))?;
    Ok(Stream::Zstd(Box::new(decoder)))
}

/// Decompresses in a single call. When the caller needs all of the output, this saves the window
/// that a stream would allocate in addition.
pub(super) fn zstd_decompress(bytes: &[u8], limit_bytes: usize) -> Result<Vec<u8>, CodecError> {
    /// The zstd error for an output buffer that is too small. It is the only error that a larger
    /// buffer can fix.
    const BUFFER_TOO_SMALL: &str = "Destination buffer is too small";
    const INITIAL_CAPACITY: usize = 64 << 10;
    let mut capacity = match zstd_safe::get_frame_content_size(bytes) {
        Ok(Some(size)) => usize::try_from(size).unwrap_or(usize::MAX),
        // A frame written by a streaming encoder does not declare its content size.
        Ok(None) => bytes
            .len()
            .saturating_mul(4)
            .clamp(INITIAL_CAPACITY.min(limit_bytes), limit_bytes),
        Err(error) => return Err(CodecError::Malformed(error.to_string())),
    };
    if capacity > limit_bytes {
        return Err(CodecError::TooLarge);
    }
    let mut context = zstd_safe::DCtx::try_create()
        .ok_or_else(|| CodecError::Malformed("cannot allocate a decompression context".into()))?;
    loop {
        let mut out = Vec::with_capacity(capacity);
        match context
            .decompress(&mut out, bytes)
            .map_err(zstd_safe::get_error_name)
        {
            Ok(_) => return Ok(out),
            Err(BUFFER_TOO_SMALL) if capacity >= limit_bytes => return Err(CodecError::TooLarge),
            Err(BUFFER_TOO_SMALL) => capacity = capacity.saturating_mul(4).clamp(1, limit_bytes),
            Err(reason) => return Err(CodecError::Malformed(reason.into())),
        }
    }
}
