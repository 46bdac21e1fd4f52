//! A model-based test: RocksDB and the in-memory fake must return the same results for any sequence
//! of operations.
#![allow(clippy::unwrap_used)]

use super::{ColumnFamilies, ColumnFamily, Error};
use crate::contract::{Fake, PACKED, RECORDS, Rocks, Subject};
use bytes::Bytes;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Op {
    /// Ingests `rows` rows with keys that start at `first` and are `step` apart.
    Ingest {
        family: ColumnFamily,
        first: u8,
        rows: u8,
        step: u8,
    },
    Put(Vec<(u8, Option<u8>)>),
    Drop {
        family: ColumnFamily,
        from: u8,
        to: u8,
    },
    Last {
        family: ColumnFamily,
        from: u8,
        at: u8,
    },
    Flush,
    Reopen,
    Crash,
}

fn family() -> impl Strategy<Value = ColumnFamily> {
    prop_oneof![
        4 => Just(RECORDS),
        4 => Just(PACKED),
        2 => Just(ColumnFamily::Rows),
    ]
}

fn op() -> impl Strategy<Value = Op> {
    let change = (0..64u8, any::<Option<u8>>());
    prop_oneof![
        8 => (family(), 0..64u8, 1..9u8, 1..5u8).prop_map(|(family, first, rows, step)| Op::Ingest { family, first, rows, step }),
        4 => prop::collection::vec(change, 0..6).prop_map(Op::Put),
        4 => (family(), 0..64u8, 0..64u8).prop_map(|(family, from, to)| Op::Drop { family, from, to }),
        4 => (family(), 0..64u8, 0..64u8).prop_map(|(family, from, at)| Op::Last { family, from, at }),
        2 => Just(Op::Flush),
        1 => Just(Op::Reopen),
        1 => Just(Op::Crash),
    ]
}

/// The comparable part of a result. Error messages differ between implementations, so they are
/// dropped.
type OpResult = Result<Option<(Vec<u8>, Bytes)>, ()>;

fn apply(subject: &mut dyn Subject, op: &Op, serial: usize) -> OpResult {
    let families = subject.families();
    let to_op_result = |result: Result<(), Error>| result.map(|()| None).map_err(|_| ());
    match op {
        &Op::Ingest {
            family,
            first,
            rows,
            step,
        } => {
            let value = Bytes::from(serial.to_string());
            let mut rows = (0..rows).map(|n| (vec![first + n * step], value.clone()));
            to_op_result(families.ingest(family, &mut rows).map(|_| ()))
        }
        Op::Put(changes) => {
            let changes: Vec<_> = changes
                .iter()
                .map(|(key, value)| (vec![*key], value.map(|v| vec![v])))
                .collect();
            to_op_result(families.put(&changes))
        }
        Op::Drop { family, from, to } => {
            to_op_result(families.drop_range(*family, &[*from], &[*to]))
        }
        Op::Last { family, from, at } => families
            .last_at_or_before(*family, &[*from], &[*at])
            .map_err(|_| ()),
        Op::Flush => to_op_result(families.flush()),
        Op::Reopen => {
            subject.reopen();
            Ok(None)
        }
        Op::Crash => {
            subject.crash();
            Ok(None)
        }
    }
}

fn contents(families: &dyn ColumnFamilies) -> Vec<(ColumnFamily, Vec<u8>, Bytes)> {
    let mut rows = Vec::new();
    for family in [RECORDS, PACKED, ColumnFamily::Rows] {
        families
            .scan(family, &[], &[255], 0, &mut |key, value| {
                rows.push((family, key.to_vec(), Bytes::copy_from_slice(value)));
                true
            })
            .unwrap();
    }
    rows
}

/// Returns false for the two cases in which the implementations may differ. In a crash, RocksDB may
/// lose unflushed drops from a packed column family unless it unlinked whole files. RocksDB also
/// overwrites existing packed rows on ingest, which callers must not do and the fake rejects.
fn is_predictable(fake: &Fake, op: &Op, packed_drops: bool) -> bool {
    match *op {
        Op::Crash => !packed_drops,
        Op::Ingest {
            family: PACKED,
            first,
            rows,
            step,
        } => (0..rows).all(|n| {
            let row = fake.families().get(PACKED, &[first + n * step]);
            row.unwrap().is_none()
        }),
        _ => true,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10))]

    #[test]
    fn rocksdb_and_fake_return_the_same_results(ops in prop::collection::vec(op(), 1..24)) {
        let mut rocks = Rocks::new();
        let mut fake = Fake::new();
        let mut packed_drops = false;
        for (serial, op) in ops.iter().enumerate() {
            if !is_predictable(&fake, op, packed_drops) {
                continue;
            }
            match op {
                Op::Drop { family: PACKED, .. } => packed_drops = true,
                Op::Flush | Op::Reopen => packed_drops = false,
                _ => {}
            }
            let expected = apply(&mut fake, op, serial);
            prop_assert_eq!(apply(&mut rocks, op, serial), expected, "{:?}", op);
            prop_assert_eq!(contents(rocks.families()), contents(fake.families()), "{:?}", op);
        }
    }
}
