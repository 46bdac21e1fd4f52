//! Property tests on random histories: rollback, leader change and snapshot restore neither lose
//! nor invent state.

#![allow(clippy::unwrap_used)]
use super::*;
use proptest::prelude::*;

/// One operation in a random history. Producers track their own sequence numbers, like real
/// clients.
#[derive(Clone, Debug)]
enum HistoryOp {
    Append { producer: usize, records: usize },
    Repeat { producer: usize },
    Gap { producer: usize },
    Transactional { producer: usize, records: usize },
    End { producer: usize, is_commit: bool },
    Plain { records: usize },
    DeleteTo(i64),
    Apply(usize),
    Drop,
}

fn steps() -> impl Strategy<Value = Vec<HistoryOp>> {
    let producer = 0usize..3;
    prop::collection::vec(
        prop_oneof![
            4 => (producer.clone(), 1usize..5)
                .prop_map(|(producer, records)| HistoryOp::Append { producer, records }),
            2 => producer.clone().prop_map(|producer| HistoryOp::Repeat { producer }),
            1 => producer.clone().prop_map(|producer| HistoryOp::Gap { producer }),
            2 => (producer.clone(), 1usize..5)
                .prop_map(|(producer, records)| HistoryOp::Transactional { producer, records }),
            2 => (producer, any::<bool>())
                .prop_map(|(producer, is_commit)| HistoryOp::End { producer, is_commit }),
            1 => (1usize..4).prop_map(|records| HistoryOp::Plain { records }),
            1 => (0i64..60).prop_map(HistoryOp::DeleteTo),
            2 => (0usize..4).prop_map(HistoryOp::Apply),
            1 => Just(HistoryOp::Drop),
        ],
        0..40,
    )
}

#[derive(Clone, Default)]
struct Client {
    next: i32,
    last: Option<(bool, i32, usize, (i64, i64))>,
}

/// Runs `steps` on a leader. Checks that accepted appends get consecutive offsets and that retries
/// get the original offsets.
fn run(replica: &mut Replica, clients: &mut [Client; 3], steps: &[HistoryOp]) {
    let batch = |is_transactional, producer: usize, sequence, records| {
        if is_transactional {
            transactional(producer as i64, 0, sequence, records)
        } else {
            idempotent(producer as i64, 0, sequence, records)
        }
    };
    let mut next = replica.positions().3;
    for step in steps {
        match step {
            HistoryOp::Append { producer, records }
            | HistoryOp::Transactional { producer, records } => {
                let is_transactional = matches!(step, HistoryOp::Transactional { .. });
                let client = &mut clients[*producer];
                let sequence = client.next;
                let sent = batch(is_transactional, *producer, sequence, *records);
                if let Ok(outcome) = replica.submit(append(sent)) {
                    let found = offsets(&outcome);
                    assert_eq!(found, (next, next + *records as i64 - 1));
                    next = found.1 + 1;
                    client.next = producer::sequence_after(sequence, *records as i32);
                    client.last = Some((is_transactional, sequence, *records, found));
                }
            }
            HistoryOp::Repeat { producer } => {
                let Some((kind, sequence, records, original)) = clients[*producer].last else {
                    continue;
                };
                let outcome = replica
                    .submit(append(batch(kind, *producer, sequence, records)))
                    .unwrap();
                assert!(
                    !matches!(outcome, Outcome::At(..)),
                    "a duplicate was appended"
                );
                assert_eq!(offsets(&outcome), original);
            }
            HistoryOp::Gap { producer } => {
                if clients[*producer].last.is_some() {
                    let sequence = producer::sequence_after(clients[*producer].next, 1);
                    let sent = batch(false, *producer, sequence, 1);
                    assert!(replica.submit(append(sent)).is_err());
                }
            }
            HistoryOp::End {
                producer,
                is_commit,
            } => {
                let kind = if *is_commit {
                    ControlType::Commit
                } else {
                    ControlType::Abort
                };
                let outcome = replica
                    .submit(append_marker(marker(*producer as i64, 0, kind)))
                    .unwrap();
                assert_eq!(offsets(&outcome), (next, next));
                next += 1;
            }
            HistoryOp::Plain { records } => {
                let outcome = replica.submit(append(plain(*records))).unwrap();
                assert_eq!(offsets(&outcome).0, next);
                next += *records as i64;
            }
            HistoryOp::DeleteTo(offset) => {
                let is_inside = *offset <= replica.positions().2;
                assert_eq!(replica.submit(delete_to(*offset)).is_ok(), is_inside);
            }
            HistoryOp::Apply(count) => {
                let to = replica.log.len().min(replica.applied + count);
                replica.apply_to(to);
            }
            HistoryOp::Drop => {
                let sent = plain(3);
                replica.propose();
                assert!(
                    replica
                        .partition
                        .prepare(replica.term, append(sent))
                        .is_ok()
                );
            }
        }
        if replica.open_entry.is_none() {
            assert_eq!(replica.positions().3, next);
        }
    }
    replica.propose();
}

/// Returns clients that start at sequence `first`, which may be close to wrapping.
fn clients(first: i32) -> [Client; 3] {
    [(); 3].map(|()| Client {
        next: first,
        last: None,
    })
}

fn first_sequence() -> impl Strategy<Value = i32> {
    prop_oneof![Just(0), i32::MAX - 12..=i32::MAX]
}

proptest! {
    #[test]
    fn rollback_keeps_only_applied_entries(
        before in steps(),
        after in steps(),
        first in first_sequence(),
        joins: bool,
    ) {
        let mut replica = Replica::leader();
        replica.coalesce = joins;
        run(&mut replica, &mut clients(first), &before);
        replica.follow();
        replica.truncate();
        let mut fresh = Replica::new(TopicConfig::default());
        fresh.log = replica.log.clone();
        fresh.apply_all();
        prop_assert_eq!(replica.snapshot(), fresh.snapshot());
        prop_assert_eq!(replica.positions(), fresh.positions());
        replica.lead(2);
        fresh.lead(2);
        fresh.coalesce = joins;
        // These clients ignore earlier responses. The new leader's state must depend only on the
        // log.
        for step in &after {
            let command = || match step {
                HistoryOp::Append { producer, records } => {
                    append(idempotent(*producer as i64, 1, 0, *records))
                }
                HistoryOp::Transactional { producer, records } => {
                    append(transactional(*producer as i64, 0, first, *records))
                }
                HistoryOp::DeleteTo(offset) => delete_to(*offset),
                _ => append(plain(1)),
            };
            prop_assert_eq!(replica.submit(command()), fresh.submit(command()));
        }
        replica.apply_all();
        fresh.apply_all();
        prop_assert_eq!(replica.snapshot(), fresh.snapshot());
    }

    #[test]
    fn new_leader_inherits_unapplied_entries(
        before in steps(),
        after in steps(),
        first in first_sequence(),
        joins: bool,
    ) {
        let mut replica = Replica::leader();
        replica.coalesce = joins;
        let mut clients = clients(first);
        run(&mut replica, &mut clients, &before);
        let end = replica.positions().3;
        replica.follow();
        replica.lead(2);
        prop_assert_eq!(replica.positions().3, end);
        run(&mut replica, &mut clients, &after);
        replica.apply_all();
        let led: Vec<_> = (0..4).map(|e| replica.partition.view().end_offset_for(e)).collect();
        replica.follow();
        let followed: Vec<_> = (0..4).map(|e| replica.partition.view().end_offset_for(e)).collect();
        prop_assert_eq!(led, followed, "the leader's epochs must match the committed epochs");
        let mut fresh = Replica::new(TopicConfig::default());
        fresh.log = replica.log.clone();
        fresh.apply_all();
        prop_assert_eq!(replica.snapshot(), fresh.snapshot());
    }

    #[test]
    fn restored_partition_behaves_like_the_original(
        before in steps(),
        after in steps(),
        first in first_sequence(),
        joins: bool,
    ) {
        let mut replica = Replica::leader();
        replica.coalesce = joins;
        let mut known = clients(first);
        run(&mut replica, &mut known, &before);
        replica.apply_all();
        let bytes = replica.snapshot();
        let mut copy = Replica {
            partition: restored(&bytes),
            log: replica.log.clone(),
            applied: replica.applied,
            term: replica.term,
            coalesce: replica.coalesce,
            open_entry: None,
        };
        prop_assert_eq!(copy.snapshot(), bytes);
        prop_assert_eq!(copy.positions(), replica.positions());
        let aborted = |r: &Replica| r.partition.view().aborted_in(Offset(0), Offset(i64::MAX));
        prop_assert_eq!(aborted(&copy), aborted(&replica));
        replica.lead(2);
        copy.lead(2);
        let mut also_known = known.clone();
        run(&mut replica, &mut known, &after);
        run(&mut copy, &mut also_known, &after);
        prop_assert_eq!(&replica.log, &copy.log);
        replica.apply_all();
        copy.apply_all();
        prop_assert_eq!(replica.snapshot(), copy.snapshot());
    }

    #[test]
    fn merged_appends_are_equivalent_to_separate_appends(steps in steps(), first in first_sequence()) {
        // Skip these steps: how much is applied, and so how far records may be deleted, depends on
        // entry boundaries.
        let steps: Vec<HistoryOp> = steps
            .into_iter()
            .filter(|step| !matches!(step, HistoryOp::Apply(_) | HistoryOp::DeleteTo(_)))
            .collect();
        let mut apart = Replica::leader();
        let mut together = Replica::leader();
        together.coalesce = true;
        run(&mut apart, &mut clients(first), &steps);
        run(&mut together, &mut clients(first), &steps);
        let records = |replica: &Replica| {
            replica.log.iter().map(|entry| entry.data.clone()).collect::<Vec<_>>().concat()
        };
        prop_assert_eq!(records(&together), records(&apart));
        prop_assert!(together.log.len() <= apart.log.len());
        apart.apply_all();
        together.apply_all();
        prop_assert_eq!(together.snapshot(), apart.snapshot());
        prop_assert_eq!(together.positions(), apart.positions());
    }
}
