//! The properties block of an SST file.

use crate::keys::RunNumber;
use millrace_common::varint;

pub(super) const FORMAT_VERSION: u32 = 6;

/// The column family ID of a file that may be ingested into any column family.
const ANY_COLUMN_FAMILY: u64 = i32::MAX as u64;
const BINARY_SEARCH_INDEX: u32 = 0;
/// The version of external files whose sequence number is assigned when they are ingested.
const EXTERNAL_FILE_VERSION: u32 = 2;

pub(super) struct TableProperties {
    /// RocksDB derives the file's keys in the block cache from it, so it must be unique.
    pub number: RunNumber,
    pub rows: u64,
    pub key_bytes: u64,
    pub value_bytes: u64,
    pub data_blocks: u64,
    pub data_bytes: u64,
    pub index_bytes: u64,
}

impl TableProperties {
    /// Returns the rows of the block, in ascending order.
    pub fn rows(&self) -> Vec<(String, Vec<u8>)> {
        let number = |value| {
            let mut bytes = Vec::new();
            varint::put(&mut bytes, value);
            bytes
        };
        let fixed = |value: u32| value.to_le_bytes().to_vec();
        let rows: [(&str, Vec<u8>); _] = [
            ("block.based.table.index.type", fixed(BINARY_SEARCH_INDEX)),
            ("column.family.id", number(ANY_COLUMN_FAMILY)),
            ("comparator", "leveldb.BytewiseComparator".into()),
            ("compression", "NoCompression".into()),
            ("creating.db.identity", "Millrace".into()),
            ("creating.session.identity", self.session_id().into()),
            ("data.size", number(self.data_bytes)),
            ("external_sst_file.global_seqno", vec![0; 8]),
            ("external_sst_file.version", fixed(EXTERNAL_FILE_VERSION)),
            ("format.version", number(FORMAT_VERSION.into())),
            ("index.key.is.user.key", number(1)),
            ("index.size", number(self.index_bytes)),
            ("key.largest.seqno", number(0)),
            ("key.smallest.seqno", number(0)),
            ("num.data.blocks", number(self.data_blocks)),
            ("num.entries", number(self.rows)),
            ("original.file.number", number(1)),
            ("raw.key.size", number(self.key_bytes)),
            ("raw.value.size", number(self.value_bytes)),
            ("tail.start.offset", number(self.data_bytes)),
        ];
        let prefixed = |(name, value)| (format!("rocksdb.{name}"), value);
        rows.into_iter().map(prefixed).collect()
    }

    /// Returns 20 digits, which RocksDB reads as a number in base 36.
    fn session_id(&self) -> String {
        format!("{:020X}", self.number.0)
    }
}
