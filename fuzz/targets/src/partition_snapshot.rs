//! Fuzzes partition snapshots. A partition restored from any accepted snapshot must satisfy its
//! invariants, and its own snapshot must round-trip.

use crc32c::{crc32c, crc32c_append};
use millrace_common::entry::SnapshotHeader;
use millrace_common::ports::StateMachine as _;
use millrace_partition::{Partition, TopicConfig};

const VERSION: u8 = 1;

/// The log's entry size limit. Its value does not matter here.
const MAX_ENTRY_BYTES: usize = 1 << 20;

pub fn run(input: &[u8]) -> bool {
    let raw_accepted = restore(input);
    with_checksum(input).is_some_and(|bytes| restore(&bytes)) || raw_accepted
}

/// Returns the snapshot of an empty partition, without the version and checksum, which `run` adds.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut empty = Partition::new(TopicConfig::default(), MAX_ENTRY_BYTES);
    let row = empty.snapshot().expect("encode snapshot");
    let (header, rest) = row.split_at(SnapshotHeader::LEN);
    vec![[header, &rest[5..]].concat()]
}

/// Treats the input as a header and a body, and inserts the version and a valid checksum.
fn with_checksum(input: &[u8]) -> Option<Vec<u8>> {
    let (header, body) = input.split_at_checked(SnapshotHeader::LEN)?;
    let mut bytes = header.to_vec();
    bytes.push(VERSION);
    bytes.extend(crc32c_append(crc32c(header), body).to_be_bytes());
    bytes.extend_from_slice(body);
    Some(bytes)
}

fn restore(bytes: &[u8]) -> bool {
    let Ok(mut partition) =
        Partition::from_snapshot_row(TopicConfig::default(), MAX_ENTRY_BYTES, bytes)
    else {
        return false;
    };
    let positions = partition.view().positions();
    assert!(positions.log_start <= positions.last_stable);
    assert!(positions.last_stable <= positions.high_watermark);
    assert!(positions.high_watermark <= positions.log_end);
    partition
        .view()
        .aborted_in(positions.log_start, positions.log_end);
    partition.view().end_offset_for(0);
    partition.expire_producers(i64::MAX / 2);
    let written = partition.snapshot().expect("encode snapshot");
    let mut restored =
        Partition::from_snapshot_row(TopicConfig::default(), MAX_ENTRY_BYTES, &written)
            .expect("an encoded snapshot can be restored");
    assert_eq!(restored.snapshot().expect("encode snapshot"), written);
    true
}
