//! Tests of the fake's crash behavior and fault injection.

#![allow(clippy::unwrap_used)]

use super::*;

const RECORDS: ColumnFamily = ColumnFamily::Records(0);
const PACKED: ColumnFamily = ColumnFamily::Packed(0);

fn put(fake: &FakeColumnFamilies, key: u8) -> Result<(), Error> {
    fake.put(&[(vec![key], Some(vec![key]))])
}

fn ingest(fake: &FakeColumnFamilies, family: ColumnFamily, keys: &[u8]) -> Result<u64, Error> {
    let row = |key: &u8| (vec![*key], Bytes::from(vec![*key; 10]));
    fake.ingest(family, &mut keys.iter().map(row))
}

fn keys(fake: &FakeColumnFamilies, family: ColumnFamily) -> Result<Vec<u8>, Error> {
    let mut keys = Vec::new();
    fake.scan(family, &[], &[255], 0, &mut |key, _| {
        keys.push(key[0]);
        true
    })?;
    Ok(keys)
}

#[test]
fn a_crash_keeps_a_prefix_of_the_unflushed_rows() {
    for kept in 0..=4 {
        let fake = FakeColumnFamilies::new();
        put(&fake, 1).unwrap();
        fake.flush().unwrap();
        put(&fake, 2).unwrap();
        fake.drop_range(ColumnFamily::Rows, &[1], &[2]).unwrap();
        put(&fake, 3).unwrap();
        fake.put(&[(vec![4], Some(vec![])), (vec![2], None)])
            .unwrap();
        let after = fake.crash(&mut |choices| kept.min(choices - 1));
        let expected: [&[u8]; 5] = [&[1], &[1, 2], &[2], &[2, 3], &[3, 4]];
        assert_eq!(keys(&after, ColumnFamily::Rows).unwrap(), expected[kept]);
        // The state after a crash is durable.
        let after = after.crash(&mut |_| 0);
        assert_eq!(keys(&after, ColumnFamily::Rows).unwrap(), expected[kept]);
    }
}

#[test]
fn crash_undoes_unflushed_packed_drops() {
    let fake = FakeColumnFamilies::new();
    ingest(&fake, PACKED, &[1, 2, 3, 4, 5]).unwrap();
    ingest(&fake, RECORDS, &[1, 2, 3]).unwrap();
    fake.drop_range(PACKED, &[1], &[2]).unwrap();
    fake.flush().unwrap();
    fake.drop_range(PACKED, &[2], &[3]).unwrap();
    fake.drop_range(PACKED, &[3], &[4]).unwrap();
    fake.drop_range(RECORDS, &[2], &[9]).unwrap();
    assert_eq!(keys(&fake, PACKED).unwrap(), [4, 5]);
    let mut picks = [0, 1, 0].into_iter();
    let after = fake.crash(&mut |_| picks.next().unwrap());
    assert_eq!(keys(&after, PACKED).unwrap(), [3, 4, 5]);
    assert_eq!(keys(&after, RECORDS).unwrap(), [1]);
    // Ingesting into a dropped range makes the drop durable.
    after.drop_range(PACKED, &[3], &[5]).unwrap();
    ingest(&after, PACKED, &[3]).unwrap();
    let after = after.crash(&mut |_| 0);
    assert_eq!(keys(&after, PACKED).unwrap(), [3, 5]);
}

#[test]
fn handles_from_before_a_crash_fail() {
    let fake = FakeColumnFamilies::new();
    let clone = fake.clone();
    put(&clone, 1).unwrap();
    assert_eq!(keys(&fake, ColumnFamily::Rows).unwrap(), [1]);
    let after = fake.crash(&mut |_| 0);
    for old in [&fake, &clone] {
        put(old, 2).unwrap_err();
        keys(old, ColumnFamily::Rows).unwrap_err();
        old.disk_bytes().unwrap_err();
    }
    put(&after, 3).unwrap();
}

#[test]
fn all_operations_fail_after_the_operation_limit() {
    let fake = FakeColumnFamilies::new();
    ingest(&fake, RECORDS, &[1]).unwrap();
    put(&fake, 1).unwrap();
    assert_eq!(fake.ops(), 2);
    fake.fail_after_ops(3);
    fake.flush().unwrap();
    keys(&fake, RECORDS).unwrap();
    ingest(&fake, RECORDS, &[2]).unwrap_err();
    keys(&fake, RECORDS).unwrap_err();
    fake.flush().unwrap_err();
    let after = fake.crash(&mut |_| 0);
    assert_eq!(keys(&after, RECORDS).unwrap(), [1]);
    assert_eq!(keys(&after, ColumnFamily::Rows).unwrap(), [1]);
    ingest(&after, RECORDS, &[2]).unwrap();
}

#[test]
fn full_disk_rejects_ingest_and_flush() {
    let fake = FakeColumnFamilies::new();
    ingest(&fake, RECORDS, &[1]).unwrap();
    fake.set_capacity(Some(fake.disk_bytes().unwrap()));
    ingest(&fake, RECORDS, &[2]).unwrap_err();
    put(&fake, 1).unwrap();
    fake.flush().unwrap_err();
    fake.drop_range(RECORDS, &[1], &[2]).unwrap();
    fake.flush().unwrap();
    let after = fake.crash(&mut |_| 0);
    assert_eq!(keys(&after, ColumnFamily::Rows).unwrap(), [1]);
}

#[test]
fn corrupt_row_fails_reads_until_dropped() {
    let fake = FakeColumnFamilies::new();
    ingest(&fake, RECORDS, &[1, 2, 3]).unwrap();
    fake.corrupt(RECORDS, &[2]);
    let fake = fake.crash(&mut |_| 0);
    let assert_corrupt = |result: Result<(), Error>| {
        let error = result.unwrap_err();
        assert!(matches!(error, Error::Corrupt { .. }), "{error}");
    };
    assert_corrupt(keys(&fake, RECORDS).map(drop));
    assert_corrupt(fake.get(RECORDS, &[2]).map(drop));
    assert_corrupt(fake.last_at_or_before(RECORDS, &[1], &[2]).map(drop));
    assert!(fake.get(RECORDS, &[3]).unwrap().is_some());
    fake.drop_range(RECORDS, &[2], &[3]).unwrap();
    ingest(&fake, RECORDS, &[2]).unwrap();
    assert_eq!(keys(&fake, RECORDS).unwrap(), [1, 2, 3]);
}

#[test]
fn fork_is_independent() {
    let fake = FakeColumnFamilies::new();
    put(&fake, 1).unwrap();
    let fork = fake.fork();
    put(&fake, 2).unwrap();
    assert_eq!(keys(&fork, ColumnFamily::Rows).unwrap(), [1]);
    let fork = fork.crash(&mut |_| 0);
    assert_eq!(keys(&fork, ColumnFamily::Rows).unwrap(), [1]);
    assert_eq!(keys(&fake, ColumnFamily::Rows).unwrap(), [1, 2]);
}
