//! Reads frames from a byte stream. A frame is only returned after its MAC is verified. Its length
//! prefix is bounded, and memory is allocated as bytes arrive rather than up front. A reader that
//! is waiting for the next frame holds no buffer.

use std::future::poll_fn;
use std::io;
use std::pin::pin;

use bytes::{BufMut as _, Bytes};
use millrace_wire::buffer::PooledBuffer;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::cursor::DecodeError;
use super::frame::{FrameKind, HEADER_BYTES, OVERHEAD_BYTES};
use super::mac::{FrameMac, MAC_BYTES};

/// Size of the read buffer. Frames up to half of it are read several at a time, and larger frames
/// get their own buffer.
const BUFFER_BYTES: usize = 64 << 10;
const SMALL_FRAME_BYTES: usize = BUFFER_BYTES / 2;
/// The largest initial allocation for a frame. It is doubled whenever it fills up.
const INITIAL_LARGE_FRAME_BYTES: usize = 2 << 20;

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("the connection closed in the middle of a frame")]
    Truncated,
    #[error("frame of {0} bytes is shorter than the minimum of {min}", min = OVERHEAD_BYTES - 4)]
    TooShort(usize),
    #[error("frame of {bytes} bytes exceeds the limit of {limit}")]
    TooLong { bytes: usize, limit: usize },
    #[error("invalid frame MAC: the frame was modified or replayed, or earlier frames are missing")]
    InvalidMac,
    #[error("unknown frame kind {0}")]
    UnknownKind(u8),
    #[error("malformed frame: {0}")]
    Malformed(#[from] DecodeError),
}

/// An authenticated frame.
#[derive(Debug)]
pub struct IncomingFrame {
    pub kind: FrameKind,
    /// Does not share memory with the reader's buffer.
    pub body: Bytes,
}

pub struct FrameReader<R> {
    source: R,
    frame_mac: FrameMac,
    max_frame_bytes: usize,
    buffer: PooledBuffer,
    /// The bytes at the start of `buffer` whose frames have been returned.
    consumed: usize,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(source: R, frame_mac: FrameMac, max_frame_bytes: usize) -> FrameReader<R> {
        FrameReader {
            source,
            frame_mac,
            max_frame_bytes,
            buffer: PooledBuffer::default(),
            consumed: 0,
        }
    }

    /// Returns the next frame, or `None` at the end of the stream. Calls `on_partial_frame`
    /// whenever a part of the frame has arrived and more is needed. Cancel-safe.
    pub async fn next(
        &mut self,
        mut on_partial_frame: impl FnMut(),
    ) -> Result<Option<IncomingFrame>, ReadError> {
        loop {
            let needed = match self.frame_bytes()? {
                Some(bytes) if self.unread().len() >= bytes => return self.take(bytes).map(Some),
                Some(bytes) => bytes,
                None => HEADER_BYTES,
            };

            self.buffer.drain(..self.consumed);
            self.consumed = 0;
            if !self.buffer.is_empty() {
                on_partial_frame();
            }

            let read = poll_fn(|context| {
                let polled = pin!(self.read(needed)).poll(context);
                if polled.is_pending() && self.buffer.is_empty() {
                    self.buffer = PooledBuffer::default();
                }
                polled
            });
            if read.await? == 0 {
                return if self.buffer.is_empty() {
                    Ok(None)
                } else {
                    Err(ReadError::Truncated)
                };
            }
        }
    }

    #[cfg(test)]
    pub(super) fn buffer_capacity(&self) -> usize {
        self.buffer.capacity()
    }

    fn unread(&self) -> &[u8] {
        &self.buffer[self.consumed..]
    }

    /// Returns the total size of the first buffered frame, once its length prefix has arrived.
    fn frame_bytes(&self) -> Result<Option<usize>, ReadError> {
        let Some(length) = self.unread().first_chunk::<4>() else {
            return Ok(None);
        };
        let bytes = (u32::from_be_bytes(*length) as usize).saturating_add(4);
        if bytes < OVERHEAD_BYTES {
            return Err(ReadError::TooShort(bytes - 4));
        }
        if bytes > self.max_frame_bytes {
            Err(ReadError::TooLong {
                bytes,
                limit: self.max_frame_bytes,
            })
        } else {
            Ok(Some(bytes))
        }
    }

    async fn read(&mut self, needed: usize) -> Result<usize, ReadError> {
        let buffered = self.buffer.len();
        let max_capacity = INITIAL_LARGE_FRAME_BYTES.max((buffered + 1).next_power_of_two());
        self.buffer
            .grow_to(needed.clamp(BUFFER_BYTES, max_capacity));
        if needed <= SMALL_FRAME_BYTES {
            return Ok(self.source.read_buf(&mut *self.buffer).await?);
        }

        // Do not read past the end of a large frame, so that it can take over the buffer.
        let mut limited = (&mut *self.buffer).limit(needed - buffered);
        Ok(self.source.read_buf(&mut limited).await?)
    }

    fn take(&mut self, bytes: usize) -> Result<IncomingFrame, ReadError> {
        let frame = &self.buffer[self.consumed..][..bytes];
        let (signed, mac) = frame.split_at(bytes - MAC_BYTES);
        if !self.frame_mac.verify([signed], mac) {
            return Err(ReadError::InvalidMac);
        }
        let code = frame[HEADER_BYTES - 1];
        let kind = FrameKind::from_code(code).ok_or(ReadError::UnknownKind(code))?;
        let body = if bytes > SMALL_FRAME_BYTES && self.buffer.len() == bytes {
            let frame = std::mem::take(&mut self.buffer);
            frame.freeze().slice(HEADER_BYTES..bytes - MAC_BYTES)
        } else {
            self.consumed += bytes;
            PooledBuffer::from(&frame[HEADER_BYTES..bytes - MAC_BYTES]).freeze()
        };
        Ok(IncomingFrame { kind, body })
    }
}
