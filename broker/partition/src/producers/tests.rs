#![allow(clippy::unwrap_used)]

use super::idle::IdleProducers;
use super::*;
use crate::codec::Reader;
use bytes::BytesMut;
use proptest::prelude::*;

const ALL: Offset = Offset(i64::MAX);

pub(super) fn batch(producer_id: i64, offset: i64, is_transactional: bool) -> ProducerBatch {
    ProducerBatch {
        producer_id,
        epoch: 0,
        first_sequence: 0,
        base_offset: Offset(offset),
        last_offset: Offset(offset),
        timestamp_ms: 0,
        is_transactional,
    }
}

fn marker(producer_id: i64, offset: i64) -> EndMarker {
    EndMarker {
        producer_id,
        epoch: 0,
        coordinator_epoch: 0,
        is_commit: true,
        offset: Offset(offset),
        timestamp_ms: 0,
    }
}

fn ids(producers: &ProducerStates) -> Vec<i64> {
    producers.iter().map(|(id, _)| id).collect()
}

#[test]
fn the_first_open_transaction_is_unstable_until_it_ends() {
    let mut producers = ProducerStates::default();
    producers.record(&batch(1, 0, false));
    assert_eq!(producers.first_unstable(), None);
    producers.record(&batch(2, 1, true));
    producers.record(&batch(3, 2, true));
    producers.record(&batch(2, 3, true));
    assert_eq!(producers.first_unstable(), Some(Offset(1)));
    assert_eq!(producers.end_transaction(&marker(2, 4)), Some(Offset(1)));
    assert_eq!(producers.first_unstable(), Some(Offset(2)));
    assert_eq!(producers.end_transaction(&marker(3, 5)), Some(Offset(2)));
    assert_eq!(producers.first_unstable(), None);
}

#[test]
fn longest_idle_producer_without_a_transaction_is_forgotten_first() {
    let mut producers = ProducerStates::default();
    producers.record(&batch(1, 0, true));
    producers.record(&batch(2, 1, false));
    producers.record(&batch(3, 2, false));
    producers.record(&batch(2, 3, false));

    producers.forget(ALL, 1);
    assert_eq!(ids(&producers), [1, 2]);
    producers.forget(ALL, 0);
    assert_eq!(ids(&producers), [1]);
}

#[test]
fn idle_producer_expires() {
    let mut producers = ProducerStates::default();
    let mut idle = IdleProducers::default();
    let mut expire = |producers: &mut ProducerStates, now_ms| {
        producers.forget(idle.idle_below(producers, now_ms, 100), 0);
        ids(producers)
    };
    producers.record(&batch(1, 0, false));
    producers.record(&batch(2, 1, false));
    producers.record(&batch(3, 2, true));

    assert_eq!(expire(&mut producers, 1_000), [1, 2, 3]);
    producers.record(&batch(2, 3, false));
    assert_eq!(expire(&mut producers, 1_099), [1, 2, 3]);
    assert_eq!(expire(&mut producers, 1_100), [2, 3]);
    assert_eq!(expire(&mut producers, 9_000), [3]);
}

#[test]
fn merged_observations_let_producers_expire_a_little_late_but_never_early() {
    let mut producers = ProducerStates::default();
    let mut idle = IdleProducers::default();
    for now_ms in 0..5_000 {
        producers.record(&batch(now_ms, now_ms, false));
        producers.forget(idle.idle_below(&producers, now_ms, 2_000), 0);
        assert!(now_ms < 2_000 || (2_000..2_040).contains(&producers.len()));
    }
}

#[derive(Clone, Debug)]
enum Change {
    Batch(ProducerBatch),
    Marker(i64),
    ForgetOldest,
    Clear,
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    let fields = (0i64..8, any::<bool>(), 0..=i32::MAX, any::<i64>());
    let batches = fields.prop_map(|(id, is_transactional, first_sequence, timestamp_ms)| {
        Change::Batch(ProducerBatch {
            first_sequence,
            timestamp_ms,
            ..batch(id, 0, is_transactional)
        })
    });
    let change = prop_oneof![
        20 => batches,
        10 => (0i64..8).prop_map(Change::Marker),
        5 => Just(Change::ForgetOldest),
        1 => Just(Change::Clear),
    ];
    prop::collection::vec(change, 0..60)
}

/// Applies a change at `offset`, and returns the start of the transaction that it ends.
fn apply(producers: &mut ProducerStates, change: &Change, offset: i64) -> Option<Offset> {
    match change {
        Change::Marker(id) => return producers.end_transaction(&marker(*id, offset)),
        Change::Batch(batch) => producers.record(&ProducerBatch {
            base_offset: Offset(offset),
            last_offset: Offset(offset),
            ..*batch
        }),
        Change::ForgetOldest => _ = producers.forget(ALL, producers.closed.len().saturating_sub(1)),
        Change::Clear => producers.clear(),
    }
    None
}

fn round_trip(producers: &ProducerStates, base_end: Option<Offset>) -> ProducerStates {
    let mut bytes = BytesMut::new();
    producers.encode(base_end, &mut bytes);
    let (decoded, decoded_end) = ProducerStates::decode(&mut Reader::new(&bytes)).unwrap();
    assert_eq!(decoded_end, base_end);
    decoded
}

proptest! {
    #[test]
    fn replicas_that_forget_different_producers_agree_on_transactions(changes in changes()) {
        let mut small = ProducerStates::default();
        let mut large = ProducerStates::default();
        for (offset, change) in (0..).zip(&changes) {
            prop_assert_eq!(apply(&mut small, change, offset), apply(&mut large, change, offset));
            small.forget(ALL, 1);
            prop_assert_eq!(&small.open, &large.open);
        }
    }

    #[test]
    fn checkpoint_and_any_earlier_base_restore_the_same_producers(changes in changes()) {
        let mut producers = ProducerStates::default();
        let mut bases = Vec::new();
        for (offset, change) in (0..).zip(&changes) {
            bases.push((Offset(offset), producers.encode_base(Offset(offset))));
            apply(&mut producers, change, offset);
        }

        prop_assert_eq!(&round_trip(&producers, None), &producers);
        for (end, base) in bases {
            let mut restored = round_trip(&producers, Some(end));
            prop_assert!(restored.clone().add_base(&base, end + 1).is_err());
            restored.add_base(&base, end).unwrap();
            prop_assert_eq!(&restored, &producers);
        }
    }

    #[test]
    fn decoding_arbitrary_bytes_never_panics(bytes in prop::collection::vec(0u8..6, 0..200)) {
        let start = [&[2][..], &[0; 19], &[3]].concat();
        let _ = ProducerStates::decode(&mut Reader::new(&[start, bytes].concat()));
    }
}
