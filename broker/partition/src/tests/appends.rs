//! Tests of what an append writes, and of its atomicity.

#![allow(clippy::unwrap_used)]
use super::*;
use crate::config::TimestampType;
use bytes::BytesMut;
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_wire::Compression;
use millrace_wire::batch::split;
use std::assert_matches;

#[test]
fn batches_get_dense_offsets_and_the_leader_epoch_in_place() {
    let mut replica = Replica::leader();
    replica.lead(7);
    let mut two = BytesMut::from(&plain(3)[..]);
    two.extend_from_slice(&batch_of(
        2,
        BatchSettings {
            compression: Compression::Zstd,
            ..BatchSettings::default()
        },
    ));
    let two = append(two.freeze());
    let Command::Append(Append { batches, .. }) = &two else {
        panic!("not an append");
    };
    let address = batches.as_ptr();
    replica.submit(append(plain(4))).unwrap();
    let outcome = replica.submit(two).unwrap();
    assert_eq!(offsets(&outcome), (4, 8));
    let entry = replica.log.last().unwrap();
    assert_eq!(
        entry.data.as_ptr(),
        address,
        "uniquely owned bytes must not be copied"
    );
    let header = EntryHeader::decode(&entry.context).unwrap().unwrap();
    assert_eq!(header.kind, EntryKind::Batches);
    assert_eq!((header.base_offset, header.offset_count), (Offset(4), 5));
    assert_eq!(header.max_timestamp_ms, NOW_MS);
    let bases: Vec<(i64, i32)> = split(entry.data.clone())
        .map(|batch| {
            let batch = batch.unwrap();
            batch.verify_crc().unwrap();
            (batch.header().base_offset, batch.header().leader_epoch)
        })
        .collect();
    assert_eq!(bases, [(4, 7), (7, 7)]);
}

#[test]
fn shared_bytes_are_not_modified() {
    let mut replica = Replica::leader();
    replica.submit(append(plain(4))).unwrap();
    let shared = plain(1);
    let before = shared.to_vec();
    replica.submit(append(shared.clone())).unwrap();
    assert_eq!(shared, before);
}

#[test]
fn log_append_time_is_written_and_returned_for_duplicates() {
    let mut replica = Replica::new(TopicConfig {
        message_timestamp_type: TimestampType::LogAppendTime,
        ..TopicConfig::default()
    });
    replica.lead(1);
    let time = |outcome: &Outcome| match outcome {
        Outcome::At(_, Output::Appended(a)) | Outcome::After(_, Output::Appended(a)) => {
            a.log_append_time_ms
        }
        other => panic!("not an append: {other:?}"),
    };
    let at = |now_ms| append_of(AppendOrigin::Client, idempotent(1, 0, 0, 2), now_ms);
    assert_eq!(time(&replica.submit(at(77)).unwrap()), Some(77));
    assert_eq!(time(&replica.submit(at(99)).unwrap()), Some(77));
    let batch = split(replica.log[1].data.clone()).next().unwrap().unwrap();
    batch.verify_crc().unwrap();
    assert_eq!(batch.header().max_timestamp_ms, 77);
}

#[test]
fn rejected_batch_rejects_the_whole_append() {
    let mut replica = Replica::leader();
    let mut two = BytesMut::from(&idempotent(1, 0, 0, 2)[..]);
    two.extend_from_slice(&idempotent(1, 0, 3, 2));
    assert_matches!(
        replica.submit(append(two.freeze())),
        Err(PartitionRejection::Producer(_))
    );
    assert_eq!(replica.positions(), (0, 0, 0, 0));
    assert_eq!(
        offsets(&replica.submit(append(idempotent(1, 0, 0, 2))).unwrap()),
        (0, 1)
    );
}

#[test]
fn an_append_of_several_batches_is_a_duplicate_only_as_a_whole() {
    let both = |first: (i32, usize), second: (i32, usize)| {
        let mut two = BytesMut::from(&idempotent(1, 0, first.0, first.1)[..]);
        two.extend_from_slice(&idempotent(1, 0, second.0, second.1));
        append(two.freeze())
    };
    let mut replica = Replica::leader();
    replica.submit(both((0, 2), (2, 3))).unwrap();
    let again = replica.submit(both((0, 2), (2, 3))).unwrap();
    assert_matches!(again, Outcome::After(Index(2), _));
    assert_eq!(offsets(&again), (0, 4));
    assert_matches!(
        replica.submit(both((2, 3), (5, 1))),
        Err(PartitionRejection::Producer(_))
    );
}

#[test]
fn log_start_covered_by_an_in_flight_entry_returns_its_result() {
    let mut replica = Replica::leader();
    replica.submit(append(plain(5))).unwrap();
    replica.apply_all();
    let start = |offset| Output::LogStart(Offset(offset));
    assert_eq!(
        replica.submit(delete_to(3)),
        Ok(Outcome::At(Index(3), start(3)))
    );
    assert_eq!(
        replica.submit(delete_to(4)),
        Ok(Outcome::At(Index(4), start(4)))
    );
    // Wait for entry 3, because entry 4 can be lost even if entry 3 is committed.
    assert_eq!(
        replica.submit(delete_to(2)),
        Ok(Outcome::After(Index(3), start(3)))
    );
}

#[test]
fn delete_records_is_recorded_even_if_the_records_have_expired() {
    let mut replica = Replica::leader();
    replica.submit(append(plain(5))).unwrap();
    replica.apply_all();
    replica.submit(delete_to(4)).unwrap();
    replica.apply_all();
    assert_eq!(replica.partition.view().positions().deleted_to, Offset(0));

    let offset = Some(Offset(3));
    replica
        .submit(Command::DeleteRecords(SetLogStart { offset }))
        .unwrap();
    replica.apply_all();

    let positions = replica.partition.view().positions();
    assert_eq!(
        (positions.deleted_to, positions.log_start),
        (Offset(3), Offset(4))
    );
}

#[test]
fn queued_small_appends_share_an_entry() {
    let mut replica = Replica::leader();
    replica.coalesce = true;
    let outcomes: Vec<_> = [
        plain(2),
        idempotent(5, 0, 0, 3),
        idempotent(5, 0, 3, 1),
        transactional(6, 0, 0, 1),
    ]
    .map(|batch| replica.submit(append(batch)).unwrap())
    .to_vec();
    assert_eq!(
        outcomes.iter().map(offsets).collect::<Vec<_>>(),
        [(0, 1), (2, 4), (5, 5), (6, 6)]
    );
    let rejected = replica.submit(append(idempotent(5, 0, 9, 1)));
    assert_matches!(rejected, Err(PartitionRejection::Producer(_)));
    replica.propose();
    assert_eq!(replica.log.len(), 2);
    let entry = replica.log.last().unwrap();
    let header = EntryHeader::decode(&entry.context).unwrap().unwrap();
    assert_eq!((header.base_offset, header.offset_count), (Offset(0), 7));
    assert_eq!(replica.positions().3, 7);
    replica.apply_all();
    assert_eq!(replica.positions(), (0, 6, 7, 7));
}

#[test]
fn duplicate_of_a_pending_batch_waits_for_its_entry() {
    let mut replica = Replica::leader();
    replica.coalesce = true;
    let first = replica.submit(append(idempotent(5, 0, 0, 3))).unwrap();
    replica.submit(append(plain(1))).unwrap();
    let again = replica.submit(append(idempotent(5, 0, 0, 3))).unwrap();
    assert_matches!(again, Outcome::After(Index(2), _));
    assert_eq!(offsets(&again), offsets(&first));
}

fn append_of_size(bytes: usize) -> Command {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    builder.push(NOW_MS, None, Some(&vec![b'v'; bytes]));
    append(builder.build().unwrap())
}

/// Returns the sizes of the entries after the leader's empty entry.
fn sizes(replica: &mut Replica) -> Vec<usize> {
    replica.propose();
    replica.log[1..].iter().map(|e| e.data.len()).collect()
}

#[test]
fn merged_entry_size_is_bounded() {
    let mut replica = Replica::leader();
    replica.coalesce = true;
    for _ in 0..20 {
        replica.submit(append_of_size(7_000)).unwrap();
    }
    replica.submit(append_of_size(9_000)).unwrap();
    replica.submit(append_of_size(100)).unwrap();
    let sizes = sizes(&mut replica);
    assert_eq!(sizes.len(), 3 + 1 + 1, "{sizes:?}");
    assert!(sizes.iter().all(|size| *size <= 64 * 1024), "{sizes:?}");
}

#[test]
fn merged_entry_respects_the_log_entry_limit() {
    let single = {
        let mut replica = Replica::leader();
        replica.submit(append_of_size(1_000)).unwrap();
        sizes(&mut replica)[0]
    };
    for (max_entry_bytes, expected) in [
        (3 * single, vec![3 * single, 3 * single, single]),
        (
            3 * single - 1,
            vec![2 * single, 2 * single, 2 * single, single],
        ),
        (single, vec![single; 7]),
    ] {
        let mut replica = Replica::with_max_entry_bytes(TopicConfig::default(), max_entry_bytes);
        replica.lead(1);
        replica.coalesce = true;
        for _ in 0..7 {
            replica.submit(append_of_size(1_000)).unwrap();
        }
        assert_eq!(sizes(&mut replica), expected);
    }
}
