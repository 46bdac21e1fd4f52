//! RocksDB against the twin: whatever is asked of both, both answer the same.
#![allow(clippy::unwrap_used)]

use crate::contract::{PACKED, RECORDS, Rocks, Subject, Twin};
use super::{Error, Families, Family};
use bytes::Bytes;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Op {
    /// `rows` rows from key `first` on, each `step` above the one before.
    Ingest {
        family: Family,
        first: u8,
        rows: u8,
        step: u8,
    },
    Put(Vec<(u8, Option<u8>)>),
    Drop {
        family: Family,
        from: u8,
        to: u8,
    },
    Last {
        family: Family,
        from: u8,
        at: u8,
    },
    Flush,
    Reopen,
    Crash,
}

fn family() -> impl Strategy<Value = Family> {
    prop_oneof![
        4 => Just(RECORDS),
        4 => Just(PACKED),
        2 => Just(Family::Rows),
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

/// What a caller sees of an answer: the text of errors is each implementation's own.
type Answer = Result<Option<(Vec<u8>, Bytes)>, ()>;

fn ask(subject: &mut dyn Subject, op: &Op, serial: usize) -> Answer {
    let families = subject.families();
    let quiet = |result: Result<(), Error>| result.map(|()| None).map_err(|_| ());
    match op {
        &Op::Ingest {
            family,
            first,
            rows,
            step,
        } => {
            let value = Bytes::from(serial.to_string());
            let mut rows = (0..rows).map(|n| (vec![first + n * step], value.clone()));
            quiet(families.ingest(family, &mut rows).map(|_| ()))
        }
        Op::Put(changes) => {
            let changes: Vec<_> = changes
                .iter()
                .map(|(key, value)| (vec![*key], value.map(|v| vec![v])))
                .collect();
            quiet(families.put(&changes))
        }
        Op::Drop { family, from, to } => quiet(families.drop_range(*family, &[*from], &[*to])),
        Op::Last { family, from, at } => families
            .last_at_or_before(*family, &[*from], &[*at])
            .map_err(|_| ()),
        Op::Flush => quiet(families.flush()),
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

fn contents(families: &dyn Families) -> Vec<(Family, Vec<u8>, Bytes)> {
    let mut rows = Vec::new();
    for family in [RECORDS, PACKED, Family::Rows] {
        families
            .scan(family, &[], &[255], 0, &mut |key, value| {
                rows.push((family, key.to_vec(), Bytes::copy_from_slice(value)));
                true
            })
            .unwrap();
    }
    rows
}

/// Of what was dropped from a packed family RocksDB may lose in a crash what it did not unlink, so a crash comes after a flush
/// then. And it overwrites packed rows that the twin refuses: nobody may ingest them.
fn is_predictable(twin: &Twin, op: &Op, packed_drops: bool) -> bool {
    match *op {
        Op::Crash => !packed_drops,
        Op::Ingest {
            family: PACKED,
            first,
            rows,
            step,
        } => (0..rows).all(|n| {
            let row = twin.families().get(PACKED, &[first + n * step]);
            row.unwrap().is_none()
        }),
        _ => true,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10))]

    #[test]
    fn rocksdb_and_the_twin_answer_alike(ops in prop::collection::vec(op(), 1..24)) {
        let (mut rocks, mut twin) = (Rocks::new(), Twin::new());
        let mut packed_drops = false;
        for (serial, op) in ops.iter().enumerate() {
            if !is_predictable(&twin, op, packed_drops) {
                continue;
            }
            match op {
                Op::Drop { family: PACKED, .. } => packed_drops = true,
                Op::Flush | Op::Reopen => packed_drops = false,
                _ => {}
            }
            let answer = ask(&mut twin, op, serial);
            prop_assert_eq!(ask(&mut rocks, op, serial), answer, "{:?}", op);
            prop_assert_eq!(contents(rocks.families()), contents(twin.families()), "{:?}", op);
        }
    }
}
