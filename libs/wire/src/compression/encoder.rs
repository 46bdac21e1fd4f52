//! Streaming compression at a configurable level.

use super::{Compression, snappy};
use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use std::io::{self, Write};

/// A compression type and level. Levels are 1 to 9 for gzip, 1 to 17 for lz4, and up to 22 for
/// zstd. `None` selects the codec's default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Codec {
    pub compression: Compression,
    pub level: Option<i32>,
}

impl From<Compression> for Codec {
    fn from(compression: Compression) -> Codec {
        Codec {
            compression,
            level: None,
        }
    }
}

/// At this default level, Kafka uses the fast lz4 compressor instead of the high-compression one.
const LZ4_DEFAULT_LEVEL: i32 = 9;

/// A compressing writer. The output is complete only after [`Encoder::finish`].
pub struct Encoder<W: Write>(Stream<W>);

enum Stream<W: Write> {
    Plain(W),
    Gzip(GzEncoder<W>),
    Snappy(Box<snappy::Writer<W>>),
    Lz4(Box<FrameEncoder<W>>),
    Lz4High(Box<lz4::Encoder<W>>),
    Zstd(zstd::Encoder<'static, W>),
}

impl<W: Write> Encoder<W> {
    /// Creates an encoder for exactly `bytes` bytes of input. Zstd uses that size to limit its
    /// memory and records it in the frame.
    pub fn new(codec: Codec, bytes: usize, out: W) -> io::Result<Encoder<W>> {
        Ok(Encoder(match codec.compression {
            Compression::None => Stream::Plain(out),
            Compression::Gzip => {
                let level = codec
                    .level
                    .map_or_else(flate2::Compression::default, |level| {
                        flate2::Compression::new(level.clamp(1, 9) as u32)
                    });
                Stream::Gzip(GzEncoder::new(out, level))
            }
            Compression::Snappy => Stream::Snappy(Box::new(snappy::Writer::new(out))),
            Compression::Lz4 => match codec.level {
                None | Some(LZ4_DEFAULT_LEVEL) => Stream::Lz4(Box::new(lz4(out))),
                Some(level) => Stream::Lz4High(Box::new(lz4_high(level, out)?)),
            },
            Compression::Zstd => {
                let level = codec.level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL);
                let mut encoder = zstd::Encoder::new(out, level)?;
                encoder.set_pledged_src_size(Some(bytes as u64))?;
                Stream::Zstd(encoder)
            }
        }))
    }

    pub fn finish(self) -> io::Result<W> {
        match self.0 {
            Stream::Plain(out) => Ok(out),
            Stream::Gzip(encoder) => encoder.finish(),
            Stream::Snappy(encoder) => encoder.finish(),
            Stream::Lz4(encoder) => Ok(encoder.finish()?),
            Stream::Lz4High(encoder) => {
                let (out, result) = encoder.finish();
                result.map(|()| out)
            }
            Stream::Zstd(encoder) => encoder.finish(),
        }
    }
}

impl<W: Write> Write for Encoder<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Stream::Plain(out) => out.write(bytes),
            Stream::Gzip(encoder) => encoder.write(bytes),
            Stream::Snappy(encoder) => encoder.write(bytes),
            Stream::Lz4(encoder) => encoder.write(bytes),
            Stream::Lz4High(encoder) => encoder.write(bytes),
            Stream::Zstd(encoder) => encoder.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.0 {
            Stream::Plain(out) => out.flush(),
            Stream::Gzip(encoder) => encoder.flush(),
            Stream::Snappy(encoder) => encoder.flush(),
            Stream::Lz4(encoder) => encoder.flush(),
            Stream::Lz4High(encoder) => encoder.flush(),
            Stream::Zstd(encoder) => encoder.flush(),
        }
    }
}

/// The Java clients can read only independent blocks, and write blocks of 64 KiB.
fn lz4<W: Write>(out: W) -> FrameEncoder<W> {
    let frame = FrameInfo::new()
        .block_mode(BlockMode::Independent)
        .block_size(BlockSize::Max64KB);
    FrameEncoder::with_frame_info(frame, out)
}

fn lz4_high<W: Write>(level: i32, out: W) -> io::Result<lz4::Encoder<W>> {
    lz4::EncoderBuilder::new()
        .block_mode(lz4::BlockMode::Independent)
        .block_size(lz4::BlockSize::Max64KB)
        .block_checksum(lz4::liblz4::BlockChecksum::NoBlockChecksum)
        .checksum(lz4::ContentChecksum::NoChecksum)
        .level(level.clamp(1, 17) as u32)
        .build(out)
}
