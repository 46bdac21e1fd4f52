//! Many transfers at once, and many chunks in flight.

use super::from_chunk;
use super::harness::{BROKERS, ChunkFault, Harness, LIMITS, peer_of, spec};
use millrace_common::ports::RaftGroupId;
use millrace_replica::test_util::{add_learner, append, batch, contents, wait_until};

#[test]
fn chunks_overtake_a_delayed_chunk_until_the_reservation_is_full() {
    let mut harness = Harness::new(&BROKERS);
    let (_, follower) = harness.make_follower_lag();
    harness.net.inject(from_chunk(0, 1, ChunkFault::Held));
    harness.restart(follower);

    wait_until("the other chunks of three batches", || {
        harness.net.chunks().len() == 11
    });
    assert!(harness.net.imports().is_empty());
    assert!(harness.stats(harness.net.held_sender()).sent_bytes <= LIMITS.full_reservation_bytes);

    harness.net.release();
    harness.await_contents(follower, &harness.contents_of_leader());
    let (first_import, _) = &harness.net.imports()[0];
    assert_eq!(
        first_import.transfer,
        harness.net.chunks()[0].0.transfer,
        "no retry was needed"
    );
}

#[test]
fn underestimated_transfer_switches_to_full_batches() {
    let harness = Harness::new(&[0]);
    harness.fill(13);
    harness.seal();
    harness.net.underestimate();
    wait_until("the learner to be added", || {
        add_learner(&harness.handle(0), peer_of(2))
    });
    harness.await_contents(2, &harness.contents_of_leader());

    let entries: Vec<_> = harness
        .net
        .imports()
        .iter()
        .map(|(import, _)| import.next - import.base)
        .collect();
    assert_eq!(entries, [1, 3, 3, 3, 3]);
}

#[test]
fn reservation_grows_for_an_entry_that_exceeds_it() {
    let harness = Harness::new(&[0]);
    harness.fill(4);
    let value = "x".repeat(LIMITS.full_reservation_bytes as usize + 1);
    append(&harness.handle(0), batch("k", &[&value])).expect("an acknowledgement");
    harness.fill(4);
    harness.seal();

    wait_until("the learner to be added", || {
        add_learner(&harness.handle(0), peer_of(2))
    });
    harness.await_contents(2, &harness.contents_of_leader());
}

#[test]
fn dozens_of_small_partitions_are_transferred_at_once() {
    let harness = Harness::new(&[0]);
    let groups: Vec<_> = (100..180).map(RaftGroupId).collect();
    for (broker, voters) in [(0, vec![peer_of(0)]), (2, Vec::new())] {
        let engine = &harness.engines[&broker];
        let replicas: Vec<_> = groups
            .iter()
            .map(|group| (*group, voters.clone()))
            .collect();
        engine.create_replicas(&replicas).expect("create");
        let specs = groups.iter().map(|group| (*group, spec(broker))).collect();
        for (_, started) in engine.start(specs) {
            started.expect("it starts");
        }
    }
    let handle = |broker, group| harness.engines[&broker].partition(group).expect("it runs");
    for &group in &groups {
        wait_until("an acknowledgement", || {
            append(&handle(0, group), batch("k", &["v"])).is_ok()
        });
    }
    harness.seal();

    // The initial window has space for 32 tiny chunks.
    harness.net.inject(|_| ChunkFault::Held);
    for &group in &groups {
        wait_until("the learner to be added", || {
            add_learner(&handle(0, group), peer_of(2))
        });
    }
    wait_until("64 transfers and a full window", || {
        harness.stats(0).in_progress == 64 && harness.net.held() == 32
    });

    harness.net.release();
    for &group in &groups {
        wait_until("the follower to catch up", || {
            contents(&handle(2, group)) == contents(&handle(0, group))
        });
    }
    assert_eq!(harness.stats(0).backpressure_events, 0);
}
