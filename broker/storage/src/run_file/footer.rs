//! The footer, which ends a closed file and locates its metaindex.
//!
//! ```text
//! footer   checksum type 1 | magic 4 | checksum 4 | checksum context 4 | metaindex length 4 |
//!          zeros 24 | format version 4 | magic 8
//! ```

use super::block::{BlockHandle, ChecksumContext, TRAILER_BYTES};
use super::properties::FORMAT_VERSION;
use crc32c::crc32c;

pub const BYTES: usize = 53;

const MAGIC: u64 = 0x88e2_41b7_85f4_cff7;
const EXTENDED_MAGIC: [u8; 4] = [0x3e, 0x00, 0x7a, 0x00];
const CHECKSUM_CRC32C: u8 = 1;

/// Returns the footer for `position`, which directly follows a metaindex of `metaindex_len` bytes.
pub fn encode(metaindex_len: u32, context: ChecksumContext, position: u64) -> [u8; BYTES] {
    let mut footer = [0; BYTES];
    footer[0] = CHECKSUM_CRC32C;
    footer[1..5].copy_from_slice(&EXTENDED_MAGIC);
    footer[9..13].copy_from_slice(&context.0.to_le_bytes());
    footer[13..17].copy_from_slice(&metaindex_len.to_le_bytes());
    footer[41..45].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
    footer[45..].copy_from_slice(&MAGIC.to_le_bytes());

    let checksum = context.checksum(crc32c(&footer), position);
    footer[5..9].copy_from_slice(&checksum);
    footer
}

/// Returns the location of the metaindex, or `None` if the footer at `position` is damaged.
pub fn decode(footer: &[u8], context: ChecksumContext, position: u64) -> Option<BlockHandle> {
    let len = u32::from_le_bytes(*footer.get(13..)?.first_chunk()?);
    if footer != encode(len, context, position) {
        return None;
    }

    let position = position.checked_sub(u64::from(len) + TRAILER_BYTES as u64)?;
    Some(BlockHandle { position, len })
}
