//! Reads the LZ4 frame format, and decompresses its blocks with liblz4.
//!
//! That library's own frame decoder allocates buffers of the frame's maximum block size, which some
//! clients set to 4 MiB even for a single record. This reader sizes its buffer by the input.
//!
//! ```text
//! frame   magic 4 | flags 1 | block size 1 | content size 8? | header checksum 1 | blocks
//!         | zero 4 | content checksum 4?
//! block   length 4 | bytes | checksum 4?
//! ```
//!
//! Integers are little-endian, and checksums are xxHash32. As in the Java clients, the input must
//! be exactly one frame, and its blocks must not refer to each other.
//!
//! Kafka's broker and Java consumers also call liblz4, with a buffer of the maximum block size. A
//! smaller buffer only makes it stricter, so Kafka reads every block that this reader accepts.

use super::decoder::CodecError;
use crate::buffer::PooledBuffer;
use lz4::block::decompress_to_buffer;
use std::hash::Hasher as _;
use twox_hash::XxHash32;

const MAGIC: [u8; 4] = 0x184d_2204_u32.to_le_bytes();
const INDEPENDENT_BLOCKS: u8 = 1 << 5;
const BLOCK_CHECKSUMS: u8 = 1 << 4;
const CONTENT_SIZE: u8 = 1 << 3;
const CONTENT_CHECKSUM: u8 = 1 << 2;
/// The other flags must be these: format version 1, and no dictionary.
const REQUIRED_FLAGS: u8 = 1 << 6;
/// The bit of a block's length that marks the block as stored without compression.
const UNCOMPRESSED: u32 = 1 << 31;

/// An upper bound on the expansion ratio: each further byte of a match's length adds 255 bytes.
const MAX_RATIO: usize = 255;
/// The buffer starts at this multiple of a block's length, and grows by it while it is too small.
const GROWTH_FACTOR: usize = 4;
/// The buffer may exceed the output limit by this much. liblz4 is stricter near the end of its
/// buffer, and a block that has passed validation must also be readable with an exact limit.
const MARGIN_BYTES: usize = 128;

pub(super) struct Reader<'a> {
    rest: &'a [u8],
    flags: u8,
    max_block_bytes: usize,
    declared_bytes: Option<u64>,
    output_bytes: u64,
    hasher: XxHash32,
    has_ended: bool,
    buffer: PooledBuffer,
    /// The part of `buffer` that has not been returned yet.
    unread: std::ops::Range<usize>,
}

fn malformed(reason: &str) -> CodecError {
    CodecError::Malformed(reason.to_owned())
}

fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], CodecError> {
    let (taken, after) = rest
        .split_first_chunk()
        .ok_or_else(|| malformed("the frame is truncated"))?;
    *rest = after;
    Ok(*taken)
}

impl<'a> Reader<'a> {
    /// Reads the frame's header.
    pub(super) fn new(bytes: &'a [u8]) -> Result<Reader<'a>, CodecError> {
        let descriptor = bytes
            .strip_prefix(&MAGIC)
            .ok_or_else(|| malformed("the magic number is wrong"))?;
        let mut rest = descriptor;
        let [flags, block_size] = take(&mut rest)?;
        let options = INDEPENDENT_BLOCKS | BLOCK_CHECKSUMS | CONTENT_SIZE | CONTENT_CHECKSUM;
        if flags & !options != REQUIRED_FLAGS || ![0x40, 0x50, 0x60, 0x70].contains(&block_size) {
            return Err(malformed("the frame descriptor is invalid or unsupported"));
        }
        if flags & INDEPENDENT_BLOCKS == 0 {
            return Err(malformed(
                "the frame has linked blocks, but Kafka's clients read only independent blocks",
            ));
        }
        let declared_bytes = match flags & CONTENT_SIZE {
            0 => None,
            _ => Some(u64::from_le_bytes(take(&mut rest)?)),
        };
        let hash = XxHash32::oneshot(0, &descriptor[..descriptor.len() - rest.len()]);
        if take(&mut rest)? != [(hash >> 8) as u8] {
            return Err(malformed("the header's checksum does not match"));
        }
        Ok(Reader {
            rest,
            flags,
            max_block_bytes: 1 << (2 * (block_size >> 4) + 8),
            declared_bytes,
            output_bytes: 0,
            hasher: XxHash32::with_seed(0),
            has_ended: false,
            buffer: PooledBuffer::default(),
            unread: 0..0,
        })
    }

    /// Returns an upper bound on the size of the buffer.
    pub(super) fn memory_bytes(bytes: &[u8]) -> usize {
        Reader::new(bytes).map_or(0, |reader| {
            reader
                .max_block_bytes
                .min(bytes.len().saturating_mul(MAX_RATIO))
        })
    }

    /// Copies from at most one block into the front of `out`. `remaining` is the remaining output
    /// limit.
    pub(super) fn read(&mut self, out: &mut [u8], remaining: usize) -> Result<usize, CodecError> {
        while self.unread.is_empty() && !self.has_ended {
            match u32::from_le_bytes(take(&mut self.rest)?) {
                0 => self.finish()?,
                length => self.read_block(length, remaining)?,
            }
        }
        let copied = out.len().min(self.unread.len());
        out[..copied].copy_from_slice(&self.buffer[self.unread.start..][..copied]);
        self.unread.start += copied;
        Ok(copied)
    }

    fn read_block(&mut self, length: u32, remaining: usize) -> Result<(), CodecError> {
        let block = self
            .rest
            .split_off(..(length & !UNCOMPRESSED) as usize)
            .ok_or_else(|| malformed("a block is truncated"))?;
        if block.len() > self.max_block_bytes {
            return Err(malformed("a block exceeds the frame's maximum block size"));
        }
        if self.flags & BLOCK_CHECKSUMS != 0
            && take(&mut self.rest)? != XxHash32::oneshot(0, block).to_le_bytes()
        {
            return Err(malformed("a block's checksum does not match"));
        }
        let bytes = if length & UNCOMPRESSED == 0 {
            self.decompress(block, remaining)?
        } else if block.len() > remaining {
            return Err(CodecError::TooLarge);
        } else {
            self.buffer = PooledBuffer::from(block);
            block.len()
        };
        // Java clients take an empty block for the end mark, and would miss the records after it.
        if bytes == 0 {
            return Err(malformed("a block is empty"));
        }
        self.unread = 0..bytes;
        self.output_bytes += bytes as u64;
        if self.flags & CONTENT_CHECKSUM != 0 {
            self.hasher.write(&self.buffer[..bytes]);
        }
        Ok(())
    }

    /// Decompresses a block into the buffer, and returns its size.
    fn decompress(&mut self, block: &[u8], remaining: usize) -> Result<usize, CodecError> {
        let limit_bytes = remaining.saturating_add(MARGIN_BYTES);
        let max_bytes = self
            .max_block_bytes
            .min(limit_bytes)
            .min(block.len() * MAX_RATIO);
        let mut bytes = block.len();
        loop {
            bytes = (bytes * GROWTH_FACTOR)
                .max(self.buffer.len())
                .min(max_bytes);
            if self.buffer.len() < bytes {
                self.buffer = PooledBuffer::for_overwrite(bytes);
            }

            // liblz4 reports a buffer that is too small and a malformed block with the same error.
            match decompress_to_buffer(block, Some(bytes as i32), &mut self.buffer) {
                Ok(written) if written <= remaining => return Ok(written),
                Ok(_) => return Err(CodecError::TooLarge),
                Err(_) if bytes < max_bytes => {}
                Err(_) if bytes == limit_bytes => return Err(CodecError::TooLarge),
                Err(_) => return Err(malformed("a block cannot be decompressed")),
            }
        }
    }

    /// Checks what follows the end mark.
    fn finish(&mut self) -> Result<(), CodecError> {
        if self
            .declared_bytes
            .is_some_and(|bytes| bytes != self.output_bytes)
        {
            return Err(malformed(
                "the content size does not match the frame's header",
            ));
        }
        if self.flags & CONTENT_CHECKSUM != 0
            && take(&mut self.rest)? != self.hasher.finish_32().to_le_bytes()
        {
            return Err(malformed("the content's checksum does not match"));
        }
        if !self.rest.is_empty() {
            return Err(malformed(&format!(
                "{} unexpected bytes follow the frame",
                self.rest.len()
            )));
        }
        self.has_ended = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::compression::{Compression, Error, decompress};
    use bytes::Bytes;
    use lz4_flex::block::DecompressError;
    use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
    use proptest::prelude::*;
    use std::assert_matches;
    use std::io::{Read as _, Write as _};

    /// Encodes each of `parts` as its own blocks.
    fn encode(info: FrameInfo, parts: &[Vec<u8>]) -> Vec<u8> {
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        for part in parts {
            encoder.write_all(part).unwrap();
            encoder.flush().unwrap();
        }
        encoder.finish().unwrap()
    }

    /// Generates frames with every option and with repetitive content, and returns both.
    fn any_frame() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
        let part = (
            prop::collection::vec(any::<u8>(), 1..40),
            prop_oneof![1..4_usize, 1..4000_usize],
        );
        let parts = prop::collection::vec(part.prop_map(|(word, times)| word.repeat(times)), 1..5);
        (any::<[bool; 4]>(), parts).prop_map(|([is_large, size, blocks, whole], parts)| {
            let content = parts.concat();
            let info = FrameInfo::new()
                .block_size(if is_large {
                    BlockSize::Max4MB
                } else {
                    BlockSize::Max64KB
                })
                .content_size(size.then_some(content.len() as u64))
                .block_checksums(blocks)
                .content_checksum(whole);
            (encode(info, &parts), content)
        })
    }

    #[test]
    fn small_frame_with_large_blocks_gets_a_small_buffer() {
        let content = b"abcdefghij".repeat(100);
        let frame = encode(FrameInfo::new().block_size(BlockSize::Max4MB), &[content]);
        let mut reader = Reader::new(&frame).ok().unwrap();
        assert_eq!(reader.read(&mut [0; 2000], usize::MAX).ok(), Some(1000));
        assert!(reader.buffer.capacity() <= 4000);
    }

    #[test]
    fn linked_blocks_are_rejected() {
        let frame = |mode| encode(FrameInfo::new().block_mode(mode), &[b"records".to_vec()]);
        assert!(Reader::new(&frame(BlockMode::Independent)).is_ok());
        assert!(Reader::new(&frame(BlockMode::Linked)).is_err());
    }

    #[test]
    fn empty_block_is_rejected() {
        let frame = encode(FrameInfo::new(), &[b"records".to_vec()]);
        let (header, rest) = frame.split_at(7);
        let read = |block: &[u8]| {
            decompress(
                Compression::Lz4,
                &[header, block, rest].concat().into(),
                100,
            )
        };
        assert!(read(&[]).is_ok());
        assert!(read(&UNCOMPRESSED.to_le_bytes()).is_err());
        assert!(read(&[1, 0, 0, 0, 0]).is_err());
    }

    /// Returns a frame with one compressed block.
    fn frame_of(block: &[u8]) -> Bytes {
        let frame = encode(FrameInfo::new(), &[b"records".to_vec()]);
        let length = (block.len() as u32).to_le_bytes();
        [&frame[..7], &length[..], block, &[0; 4][..]]
            .concat()
            .into()
    }

    /// Decodes a frame with `lz4_flex`, which shares no code with liblz4. Its only tolerated error
    /// is a match offset of zero, which Kafka accepts.
    fn decode_independently(frame: &[u8]) -> Vec<u8> {
        let mut content = Vec::new();
        if let Err(error) = FrameDecoder::new(frame).read_to_end(&mut content) {
            let error = lz4_flex::frame::Error::from(error);
            let lz4_flex::frame::Error::DecompressionError(DecompressError::OffsetZero) = error
            else {
                panic!("lz4_flex rejects the frame: {error}");
            };

            content.clear();
            let mut decoder = lz4::Decoder::new(frame).unwrap();
            decoder.read_to_end(&mut content).unwrap();
        }
        content
    }

    #[test]
    fn match_with_offset_zero_yields_zeros_as_in_kafka() {
        let frame = frame_of(b"\x14a\x00\x00\x50bcdef");
        let read = decompress(Compression::Lz4, &frame, 1 << 20).unwrap();
        assert_eq!(read, "a\0\0\0\0\0\0\0\0bcdef");
        assert_eq!(read, decode_independently(&frame));
    }

    #[test]
    fn short_block_that_ends_with_a_match_is_malformed() {
        let read = decompress(Compression::Lz4, &frame_of(b"\x10a\x01\x00\x00"), 1 << 20);
        assert_matches!(read, Err(Error::Malformed { .. }));
    }

    #[test]
    fn block_with_a_late_match_is_also_read_with_an_exact_limit() {
        let frame = frame_of(b"\x10a\x01\x00\x50bcdef");
        for limit_bytes in [1 << 20, 10] {
            let read = decompress(Compression::Lz4, &frame, limit_bytes);
            assert_eq!(read.unwrap(), "aaaaabcdef");
        }
    }

    #[test]
    fn match_with_offset_zero_does_not_reveal_the_reused_buffer() {
        // Short and long blocks take different loops in liblz4.
        let matches = b"\x14a\x00\x00\x1fa\x00\x00\x40";
        for count in [1, 20] {
            let frame = frame_of(&[&matches.repeat(count)[..], &b"\x50bcdef"[..]].concat());
            let mut reader = Reader::new(&frame).ok().unwrap();
            reader.buffer = PooledBuffer::from(&[b'S'; 4000][..]);

            let mut out = [0; 4000];
            assert!(reader.read(&mut out, usize::MAX).is_ok());
            assert!(!out.contains(&b'S'));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn frames_with_every_option_are_read((frame, content) in any_frame()) {
            let read = decompress(Compression::Lz4, &Bytes::from(frame), content.len());
            prop_assert!(read.unwrap() == content);
        }

        #[test]
        fn damaged_frame_is_accepted_only_if_another_decoder_agrees((mut frame, _) in any_frame(), at: prop::sample::Index, bit in 0..8u8) {
            let at = at.index(frame.len());
            frame[at] ^= 1 << bit;
            if let Ok(read) = decompress(Compression::Lz4, &Bytes::copy_from_slice(&frame), usize::MAX) {
                prop_assert!(read == decode_independently(&frame));
            }
        }
    }
}
