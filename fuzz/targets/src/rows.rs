//! Fuzzes metadata rows, entry headers and snapshot headers. Decoding must not panic and must
//! round-trip.

use bytes::Bytes;
use millrace_common::entry::{EntryHeader, EntryKind, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, Term};
use millrace_storage::keys::RunNumber;
use millrace_storage::log::{Position, RecordLocation};
use millrace_storage::rows::{
    Applied, CleanupState, GroupRow, IndexLocation, Placement, SealedRun,
};
use millrace_storage::run_file::RunFile;
use raft::eraftpb::{ConfState, HardState};

/// The row format version, which is the first byte of each row.
const VERSION: u8 = 1;

pub fn run(input: &[u8]) -> bool {
    let raw_accepted = decode_all(input);
    let mut with_checksum = vec![VERSION];
    with_checksum.extend_from_slice(input);
    with_checksum.extend(crc32c::crc32c(&with_checksum).to_be_bytes());
    decode_all(&with_checksum) || raw_accepted
}

/// Returns an entry header, and rows without the version and checksum, which `run` adds.
pub fn seeds() -> Vec<Vec<u8>> {
    let strip_envelope = |row: Vec<u8>| row[1..row.len() - 4].to_vec();
    let position = Position {
        segment: 3,
        offset: 4096,
    };
    let group = GroupRow {
        hard_state: HardState::default(),
        hard_state_from: position,
        truncated_index: Index(7),
        truncated_term: Term(2),
        next_offset: Offset(1_000),
        entries_from: position,
        conf_state: ConfState::default(),
        cleanup: CleanupState::default(),
        applied: Applied::Through(Index(9)),
        state_machine: Bytes::from_static(b"machine"),
        base_end: Some(Offset(900)),
    };
    let run = SealedRun {
        number: RunNumber(1),
        base_offset: Offset(1_000),
        next_offset: Offset(2_000),
        bytes: 1 << 20,
        max_timestamp_ms: 1_700_000_000_000,
        placement: Placement::Open(RunFile::default()),
    };
    let header = EntryHeader {
        kind: EntryKind::Batches,
        base_offset: Offset(1_000),
        offset_count: 10,
        max_timestamp_ms: 1_700_000_000_000,
        append_time_ms: None,
    };

    vec![
        strip_envelope(group.encode()),
        strip_envelope(run.encode()),
        strip_envelope(
            SealedRun {
                placement: Placement::Indexed(IndexLocation {
                    first_segment: 2,
                    record: RecordLocation { position, len: 80 },
                }),
                ..run
            }
            .encode(),
        ),
        header.encode().to_vec(),
    ]
}

fn decode_all(bytes: &[u8]) -> bool {
    let mut accepted = false;
    if let Ok(row) = GroupRow::decode(bytes) {
        assert_eq!(GroupRow::decode(&row.encode()), Ok(row));
        accepted = true;
    }
    if let Ok(run) = SealedRun::decode(bytes) {
        assert_eq!(run.encode(), bytes);
        // This decodes the index in the row.
        let _ = run.file().map(RunFile::first_timestamp_ms);
        accepted = true;
    }
    if let Ok(Some(header)) = EntryHeader::decode(bytes) {
        // Compare values instead of bytes, because a number may have a non-minimal encoding.
        assert_eq!(EntryHeader::decode(&header.encode()), Ok(Some(header)));
        let _ = header.base_offset.0.checked_add(header.offset_count);
        accepted = true;
    }
    if let Some(header) = SnapshotHeader::decode(bytes) {
        assert_eq!(header.encode(), bytes[..SnapshotHeader::LEN]);
    }
    accepted
}
