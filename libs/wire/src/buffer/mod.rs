//! Reusable buffers for record batches and for the frames that carry them.
//!
//! The allocator returns the pages of large buffers to the kernel, so each new buffer takes page
//! faults, and safe Rust must also zero it before a file is read into it. A dropped
//! [`PooledBuffer`] instead returns to a pool that the whole process shares.
//!
//! The pool bounds only the idle buffers. Taking a buffer never waits or fails, so the caller must
//! reserve memory as for any other allocation. See docs/design/buffers.md.

mod pool;

use bytes::Bytes;
use parking_lot::Mutex;
use pool::{BufferPool, size_class};
use std::ops::{Deref, DerefMut};

/// The limit in programs that do not call [`set_max_idle_bytes`].
const DEFAULT_MAX_IDLE_BYTES: usize = 2 << 20;

static POOL: Mutex<BufferPool> = Mutex::new(BufferPool::new(DEFAULT_MAX_IDLE_BYTES));

/// Limits the total capacity of the buffers that wait to be reused.
pub fn set_max_idle_bytes(bytes: usize) {
    POOL.lock().max_idle_bytes = bytes;
}

/// A `Vec<u8>` whose memory is reused after it is dropped. It can have any size, but very small and
/// very large buffers bypass the pool.
#[derive(Clone, Default)]
pub struct PooledBuffer(Vec<u8>);

impl PooledBuffer {
    /// Returns an empty buffer with room for `capacity` bytes, and at most a quarter more.
    pub fn with_capacity(capacity: usize) -> PooledBuffer {
        let mut bytes = take_from_pool(capacity).unwrap_or_else(|| Vec::with_capacity(capacity));
        bytes.clear();
        PooledBuffer(bytes)
    }

    /// Returns a buffer of `len` bytes that may still hold **another client's records**. The caller
    /// must expose only the bytes that it has overwritten.
    pub fn for_overwrite(len: usize) -> PooledBuffer {
        let mut bytes = take_from_pool(len).unwrap_or_else(|| vec![0; len]);
        // An idle buffer keeps its length, so only the difference is zeroed.
        bytes.resize(len, 0);
        PooledBuffer(bytes)
    }

    /// Makes room for `capacity` bytes in total. Unlike `reserve`, this uses the pool.
    pub fn grow_to(&mut self, capacity: usize) {
        if self.0.capacity() < capacity {
            let mut larger = PooledBuffer::with_capacity(capacity);
            larger.extend_from_slice(&self.0);
            *self = larger;
        }
    }

    /// Shares the buffer without copying it. It returns to the pool once every clone and slice of
    /// the result has been dropped.
    pub fn freeze(mut self) -> Bytes {
        if self.is_reusable() {
            Bytes::from_owner(self)
        } else {
            Bytes::from(std::mem::take(&mut self.0))
        }
    }

    fn is_reusable(&self) -> bool {
        size_class(self.0.capacity()) == Some(self.0.capacity())
    }
}

/// Returns an idle or a new buffer of the size class for `capacity`, if there is such a class.
fn take_from_pool(capacity: usize) -> Option<Vec<u8>> {
    let class = size_class(capacity)?;
    let idle = POOL.lock().take(class);
    Some(idle.unwrap_or_else(|| Vec::with_capacity(class)))
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        if self.is_reusable() {
            // Freeing can take a system call, so it happens after the lock is released.
            let evicted = POOL.lock().put(std::mem::take(&mut self.0));
            drop(evicted);
        }
    }
}

impl From<&[u8]> for PooledBuffer {
    fn from(bytes: &[u8]) -> PooledBuffer {
        let mut buffer = PooledBuffer::with_capacity(bytes.len());
        buffer.extend_from_slice(bytes);
        buffer
    }
}

impl Deref for PooledBuffer {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.0
    }
}

impl DerefMut for PooledBuffer {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }
}

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl std::fmt::Debug for PooledBuffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PooledBuffer({} bytes)", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_is_not_reused_while_a_slice_refers_to_it() {
        let slice = PooledBuffer::from(&[1; 10_000][..]).freeze().slice(..10);
        PooledBuffer::for_overwrite(10_000).fill(2);
        assert_eq!(slice[..], [1; 10]);
    }

    #[test]
    fn reused_buffer_has_the_requested_length() {
        for len in [0, 100, 20_000, 19_000, 20_001, 5 << 20] {
            assert!(PooledBuffer::with_capacity(len).is_empty());
            drop(PooledBuffer::for_overwrite(len + 1));
            assert_eq!(PooledBuffer::for_overwrite(len).len(), len);
        }
    }

    #[test]
    fn growing_keeps_the_contents() {
        let mut buffer = PooledBuffer::from(&b"records"[..]);
        buffer.grow_to(50_000);
        assert!(buffer.capacity() >= 50_000);
        assert_eq!(buffer.freeze(), "records");
    }
}
