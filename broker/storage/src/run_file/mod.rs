//! The file of a run: an SST file that grows by appending, and that RocksDB can ingest once it is
//! closed. RocksDB's own writer cannot continue a file. See docs/design/sealing.md.
//!
//! The files use a subset of the block-based table format, version 6: no compression, no filters,
//! no shared key prefixes, and only values with sequence number 0. Each row holds the record
//! batches of one raft entry.
//!
//! ```text
//! open     (data block | index page | zeros)...
//! closed   open | RocksDB's index block | properties block | zeros | metaindex block | footer
//! ```
//!
//! Index pages are an addition to the format. RocksDB never reads them or the zeros, because its
//! index refers only to the data blocks.
//!
//! - `block.rs`: the encoding and the checksum of a block.
//! - `index.rs`: the tree of index pages, with offsets, timestamps and sizes.
//! - `builder.rs`, `properties.rs`, `footer.rs`: appending to a file, and closing it.
//! - `reader.rs`: reading open and closed files alike.
//!
//! **Invariant:** the bytes below a committed [`RunFile::len`] never change, and the bytes beyond
//! it are never read. A [`RunFile`] therefore stays readable while its file grows or is closed.

mod block;
mod builder;
mod footer;
mod index;
mod properties;
mod reader;

pub use block::{BlockHandle, KEY_SUFFIX};
pub use builder::RunFileBuilder;
pub use index::{IndexEntry, IndexTarget};
pub use reader::{BlockError, RunFileReader};

use crate::column_families::Error;
use crate::keys::RunId;
use bytes::Bytes;

/// The alignment of direct writes, in memory and in the file.
pub const PAGE_BYTES: usize = 4096;

/// The committed state of a run's file, which is stored in the run's row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunFile {
    pub len: u64,
    /// The number of raft entries.
    pub entries: u64,
    /// The encoded index entries that are in no index page yet. Together they cover the file.
    pub index_roots: Bytes,
}

impl RunFile {
    pub(crate) fn roots(&self, id: RunId) -> Result<Vec<IndexEntry>, Error> {
        index::decode(&self.index_roots).ok_or_else(|| Error::Corrupt {
            path: id.to_string(),
            reason: "the index in the run's row is malformed".to_owned(),
        })
    }

    /// Returns the timestamp of the file's first batch, or -1.
    pub fn first_timestamp_ms(&self) -> i64 {
        let roots = index::decode(&self.index_roots).unwrap_or_default();
        roots.first().map_or(-1, |root| root.first_timestamp_ms)
    }
}
