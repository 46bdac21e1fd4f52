//! Splits a byte stream into JSON objects, in linear time however it is divided into chunks.
//!
//! The records of a v3 produce request have no delimiter. The splitter finds the end of each by
//! counting the braces outside strings, and keeps its position between chunks. Trying to parse the
//! buffer after each chunk would take quadratic time.

use crate::error::{ApiError, Result};
use crate::pools::UNRESERVED_BYTES;
use bytes::{Buf as _, Bytes, BytesMut};

/// Buffers the chunks of a stream, and yields each top-level JSON object once it is complete.
#[derive(Default)]
pub struct ObjectSplitter {
    buffer: BytesMut,
    /// The length of the buffer's prefix that the other fields describe.
    scanned: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl ObjectSplitter {
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// The size of the incomplete object, after `next_object` has returned `None`.
    pub fn pending_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns text with balanced braces. It may still be invalid JSON.
    pub fn next_object(&mut self) -> Result<Option<Bytes>> {
        if self.scanned == 0 {
            let spaces = self.buffer.len() - self.buffer.trim_ascii_start().len();
            self.buffer.advance(spaces);
            if self.buffer.first().is_some_and(|byte| *byte != b'{') {
                return Err(ApiError::BadRequest("body: expected a JSON object".into()));
            }
        }
        while let Some(&byte) = self.buffer.get(self.scanned) {
            self.scanned += 1;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'"' => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => self.is_escaped = byte == b'\\',
                b'{' => self.depth += 1,
                b'}' => self.depth -= 1,
                _ => {}
            }
            if self.depth == 0 {
                let length = std::mem::take(&mut self.scanned);
                let object = self.buffer.split_to(length).freeze();
                if length > UNRESERVED_BYTES {
                    // The remainder would keep the object's allocation after its reservation ends.
                    self.buffer = BytesMut::from(&self.buffer[..]);
                }
                return Ok(Some(object));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_do_not_depend_on_chunk_boundaries() -> Result<()> {
        let objects = [r#"{"a":{"b":"}\"{\\"}}"#, "{}", r#"{"c":[{}]}"#];
        let stream = format!(" {}\r\n{}{}\n", objects[0], objects[1], objects[2]);
        for size in 1..=stream.len() {
            let mut splitter = ObjectSplitter::default();
            let mut found = Vec::new();
            for chunk in stream.as_bytes().chunks(size) {
                splitter.push(chunk);
                while let Some(object) = splitter.next_object()? {
                    found.push(object);
                }
            }
            assert_eq!(found, objects);
            assert_eq!(splitter.pending_bytes(), 0);
        }
        Ok(())
    }

    #[test]
    fn buffer_of_a_large_object_is_not_retained() -> Result<()> {
        let mut splitter = ObjectSplitter::default();
        splitter.push(format!("{{{}}}{{", " ".repeat(1 << 20)).as_bytes());
        assert!(
            splitter
                .next_object()?
                .is_some_and(|object| object.is_unique())
        );
        assert_eq!(splitter.pending_bytes(), 1);
        Ok(())
    }

    #[test]
    fn other_values_are_rejected() {
        let mut splitter = ObjectSplitter::default();
        splitter.push(b"}");
        assert!(splitter.next_object().is_err());
    }
}
