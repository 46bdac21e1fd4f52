//! Reads the entire contents of a partition, as a consumer would.

use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_partition::FetchIsolation;
use millrace_replica::{PartitionHandle, ReadError};
use millrace_wire::batch::split;

/// Size limit of one read. It is small so that many reads hit the boundaries of sealed runs.
const MAX_READ_BYTES: u64 = 64 << 10;

#[derive(Debug)]
pub struct ConsumedRecord {
    pub offset: i64,
    pub key: Option<Bytes>,
    pub value: Bytes,
}

/// Returns all records from the log start offset to the high watermark, verifying each batch's CRC.
pub fn contents(handle: &PartitionHandle) -> Result<Vec<ConsumedRecord>, ReadError> {
    let mut records = Vec::new();
    let mut at = handle.positions().log_start;
    loop {
        let read = handle.read(at, FetchIsolation::HighWatermark, MAX_READ_BYTES)?;
        if read.is_empty() {
            return Ok(records);
        }
        for batch in split(read).map(|batch| batch.expect("reads return complete batches")) {
            batch.verify_crc().expect("batch CRC matches");
            assert!(
                batch.header().next_offset() > at.0,
                "batch at offset {} was returned again at offset {at}",
                batch.header().base_offset
            );
            for record in batch.records(1 << 20).expect("decode records") {
                let record = record.expect("decode record");
                records.push(ConsumedRecord {
                    offset: batch.header().base_offset + i64::from(record.offset_delta),
                    key: record.key,
                    value: record.value.unwrap_or_default(),
                });
            }
            at = Offset(batch.header().next_offset());
        }
    }
}
