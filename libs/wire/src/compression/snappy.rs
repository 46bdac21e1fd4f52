//! Snappy compression. The Java clients use snappy-java's framing: a header followed by blocks,
//! each a big-endian length and raw snappy data. Other clients write a single raw block. The reader
//! accepts both.

use super::decoder::CodecError;
use std::io::{self, Write};

const MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
/// The format version and the minimum compatible version, both 1.
const VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];
const BLOCK_BYTES: usize = 32 << 10;
/// An upper bound on the expansion ratio: a 3-byte snappy element yields at most 64 bytes.
const MAX_RATIO: usize = 32;

/// Decompresses one whole block at a time, because snappy cannot decompress part of a block.
pub(super) struct Reader<'a> {
    all: &'a [u8],
    rest: &'a [u8],
    is_framed: bool,
    decoder: snap::raw::Decoder,
    block: Vec<u8>,
    /// The number of bytes of `block` already returned.
    at: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader {
            all: bytes,
            rest: bytes,
            is_framed: bytes.starts_with(&MAGIC),
            decoder: snap::raw::Decoder::new(),
            block: Vec::new(),
            at: 0,
        }
    }

    /// Returns the decompressed size of the largest block. Stops at the first invalid block.
    pub(super) fn memory_bytes(bytes: &'a [u8]) -> usize {
        let mut reader = Reader::new(bytes);
        let mut largest = 0;
        while let Ok(Some(block)) = reader.next_block() {
            match declared_size(block) {
                Ok(bytes) => largest = largest.max(bytes),
                Err(_) => break,
            }
        }
        largest
    }

    /// Copies from at most one block into the front of `out`. `remaining` is the remaining output
    /// limit.
    pub(super) fn read(&mut self, out: &mut [u8], remaining: usize) -> Result<usize, CodecError> {
        while self.at == self.block.len() {
            let Some(block) = self.next_block()? else {
                return Ok(0);
            };
            let bytes = declared_size(block)?;
            if bytes > remaining {
                return Err(CodecError::TooLarge);
            }
            self.block.resize(bytes, 0);
            self.at = 0;
            self.decoder.decompress(block, &mut self.block)?;
        }
        let copied = out.len().min(self.block.len() - self.at);
        out[..copied].copy_from_slice(&self.block[self.at..self.at + copied]);
        self.at += copied;
        Ok(copied)
    }

    fn next_block(&mut self) -> Result<Option<&'a [u8]>, CodecError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        if !self.is_framed {
            return Ok(Some(std::mem::take(&mut self.rest)));
        }
        // Concatenated streams repeat the header between blocks.
        while let Some(after) = self.rest.strip_prefix(&MAGIC) {
            let after = after.get(VERSIONS.len()..);
            self.rest = after.ok_or_else(|| self.truncated())?;
        }
        if self.rest.is_empty() {
            return Ok(None);
        }
        let (length, after) = self
            .rest
            .split_first_chunk()
            .ok_or_else(|| self.truncated())?;
        let (block, after) = after
            .split_at_checked(u32::from_be_bytes(*length) as usize)
            .ok_or_else(|| self.truncated())?;
        self.rest = after;
        Ok(Some(block))
    }

    fn truncated(&self) -> CodecError {
        let at = self.all.len() - self.rest.len();
        CodecError::Malformed(format!("the input is truncated in the block at byte {at}"))
    }
}

/// Returns the decompressed size that a block declares, or an error if that size is impossible.
fn declared_size(block: &[u8]) -> Result<usize, CodecError> {
    let declared = snap::raw::decompress_len(block)?;
    if declared > block.len().saturating_mul(MAX_RATIO) {
        return Err(CodecError::Malformed(format!(
            "a block of {} bytes declares an impossible decompressed size of {declared} bytes",
            block.len()
        )));
    }
    Ok(declared)
}

/// Writes snappy-java's framing.
pub(super) struct Writer<W> {
    out: W,
    encoder: snap::raw::Encoder,
    /// Buffered input, always less than one block.
    pending: Vec<u8>,
    header_written: bool,
}

impl<W: Write> Writer<W> {
    pub(super) fn new(out: W) -> Writer<W> {
        Writer {
            out,
            encoder: snap::raw::Encoder::new(),
            pending: Vec::with_capacity(BLOCK_BYTES),
            header_written: false,
        }
    }

    fn write_header(&mut self) -> io::Result<()> {
        if !std::mem::replace(&mut self.header_written, true) {
            self.out.write_all(&MAGIC)?;
            self.out.write_all(&VERSIONS)?;
        }
        Ok(())
    }

    fn write_block(&mut self) -> io::Result<()> {
        self.write_header()?;
        let block = self.encoder.compress_vec(&self.pending)?;
        self.pending.clear();
        self.out.write_all(&(block.len() as u32).to_be_bytes())?;
        self.out.write_all(&block)
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.write_header()?;
        if !self.pending.is_empty() {
            self.write_block()?;
        }
        Ok(self.out)
    }
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(BLOCK_BYTES - self.pending.len());
        self.pending.extend_from_slice(&bytes[..taken]);
        if self.pending.len() == BLOCK_BYTES {
            self.write_block()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
