//! A frame held as a list of buffers, so that records can be sent without copying them.

use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::io::IoSlice;

/// A chain of buffers that reads as one [`Buf`] and supports vectored writes.
#[derive(Clone, Debug, Default)]
pub struct FrameParts {
    /// No part is empty.
    parts: VecDeque<Bytes>,
    remaining: usize,
}

impl FrameParts {
    pub fn push(&mut self, part: Bytes) {
        if !part.is_empty() {
            self.remaining += part.len();
            self.parts.push_back(part);
        }
    }
}

impl Buf for FrameParts {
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
            "cannot advance by {bytes} bytes: only {} remain",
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
