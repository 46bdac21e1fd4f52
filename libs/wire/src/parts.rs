//! A frame in the parts that it is sent from, so that records are not copied into it.

use bytes::{Buf, Bytes, BytesMut};
use std::collections::VecDeque;
use std::io::IoSlice;

/// Read as one buffer; its parts can be written to a socket together.
#[derive(Clone, Debug, Default)]
pub struct Parts {
    /// None of them is empty.
    parts: VecDeque<Bytes>,
    remaining: usize,
}

impl Parts {
    pub fn push(&mut self, part: Bytes) {
        if !part.is_empty() {
            self.remaining += part.len();
            self.parts.push_back(part);
        }
    }

    pub fn append(&mut self, mut behind: Parts) {
        self.remaining += behind.remaining;
        self.parts.append(&mut behind.parts);
    }
}

impl From<BytesMut> for Parts {
    fn from(bytes: BytesMut) -> Parts {
        let mut parts = Parts::default();
        parts.push(bytes.freeze());
        parts
    }
}

impl Buf for Parts {
    fn remaining(&self) -> usize {
        self.remaining
    }

    fn chunk(&self) -> &[u8] {
        self.parts.front().map_or(&[], |part| part)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let filled = slices.iter_mut().zip(&self.parts);
        filled
            .map(|(slice, part)| *slice = IoSlice::new(part))
            .count()
    }

    fn advance(&mut self, mut bytes: usize) {
        assert!(
            bytes <= self.remaining,
            "{bytes} of {} bytes",
            self.remaining
        );
        self.remaining -= bytes;
        while bytes > 0 {
            let Some(part) = self.parts.front_mut() else {
                return;
            };
            if part.len() > bytes {
                part.advance(bytes);
                return;
            }
            bytes -= part.len();
            self.parts.pop_front();
        }
    }
}
