//! An encoded response. The records of a Fetch response may still have to be read.

use bytes::{Buf as _, Bytes, BytesMut};
use millrace_replica::DeferredRead;
use millrace_wire::FrameParts;
use std::collections::VecDeque;

/// Deferred records are read in chunks of about this size, which fit in the CPU cache.
const CHUNK_BYTES: usize = 256 << 10;

/// A piece of a response.
pub enum FramePart {
    Ready(Bytes),
    Deferred(Box<DeferredRead>),
}

impl FramePart {
    pub fn remaining_bytes(&self) -> usize {
        match self {
            FramePart::Ready(bytes) => bytes.len(),
            FramePart::Deferred(records) => records.remaining_bytes(),
        }
    }
}

impl Default for FramePart {
    fn default() -> FramePart {
        FramePart::Ready(Bytes::new())
    }
}

impl std::fmt::Debug for FramePart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "FramePart({} bytes)", self.remaining_bytes())
    }
}

/// One or more complete response frames.
#[derive(Default)]
pub struct ResponseFrame(VecDeque<FramePart>);

impl ResponseFrame {
    pub fn remaining_bytes(&self) -> usize {
        self.0.iter().map(FramePart::remaining_bytes).sum()
    }

    pub fn append(&mut self, mut other: ResponseFrame) {
        self.0.append(&mut other.0);
    }

    /// Returns whether all parts have been taken.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes the next bytes to send. After an error the frame cannot be completed, so the
    /// connection must be closed.
    pub async fn next_chunk(&mut self) -> Result<FrameParts, String> {
        let mut chunk = FrameParts::default();
        while let Some(part) = self.0.pop_front() {
            let mut records = match part {
                FramePart::Ready(bytes) => {
                    chunk.push(bytes);
                    continue;
                }
                FramePart::Deferred(records) => records,
            };
            while chunk.remaining() < CHUNK_BYTES
                && let Some(bytes) = records.read_cached()
            {
                chunk.push(bytes);
            }
            if records.remaining_bytes() == 0 {
                continue;
            }
            if chunk.remaining() >= CHUNK_BYTES {
                self.0.push_front(FramePart::Deferred(records));
                break;
            }
            let replica = records.replica().clone();
            let reading = tokio::task::spawn_blocking(move || records.read_rest());
            let rest = millrace_serving::unless_disk_hangs(&replica, reading)
                .await
                .map_err(|error| error.message)?
                .map_err(|error| error.to_string())?
                .map_err(|error| format!("cannot finish a Fetch response: {error}"))?;
            rest.into_iter().for_each(|bytes| chunk.push(bytes));
        }
        Ok(chunk)
    }
}

impl From<BytesMut> for ResponseFrame {
    fn from(bytes: BytesMut) -> ResponseFrame {
        ResponseFrame::from_iter([FramePart::Ready(bytes.freeze())])
    }
}

impl FromIterator<FramePart> for ResponseFrame {
    fn from_iter<I: IntoIterator<Item = FramePart>>(parts: I) -> ResponseFrame {
        ResponseFrame(VecDeque::from_iter(parts))
    }
}

impl std::fmt::Debug for ResponseFrame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ResponseFrame({} bytes)", self.remaining_bytes())
    }
}
