//! Catching up while sealing overtakes every round.

use super::harness::{BROKERS, ChunkFault, GROUP, Harness};
use millrace_replica::test_util::{append, batch, is_leader, wait_until};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

/// Writes and seals a record whenever a transfer starts. Returns the number of these writes.
fn produce_during_transfers(harness: &Harness, obeys_backpressure: bool) -> Arc<AtomicUsize> {
    let writes = Arc::new(AtomicUsize::new(0));
    let counter = writes.clone();
    let engines: Vec<_> = harness.engines.values().map(Arc::downgrade).collect();
    let produce_and_seal = move || {
        for engine in engines.iter().filter_map(Weak::upgrade) {
            let handle = engine.partition(GROUP).expect("it runs");
            let is_paused = handle.backpressure().resume_at(Instant::now).is_some();
            if is_leader(&handle) && !(obeys_backpressure && is_paused) {
                counter.fetch_add(1, Ordering::Relaxed);
                let _ = append(&handle, batch("k", &["new"]));
                engine.seal_all();
            }
        }
    };
    harness.net.inject(move |chunk| {
        if chunk.at == 0 {
            // `append` starts a runtime, which is not possible on a thread of another runtime.
            std::thread::spawn(produce_and_seal.clone())
                .join()
                .expect("the producer does not panic");
        }
        ChunkFault::None
    });
    writes
}

/// The control case for the next test.
#[test]
fn follower_keeps_needing_snapshots_without_backpressure() {
    let mut harness = Harness::new(&BROKERS);
    let (_, follower) = harness.make_follower_lag();
    let writes = produce_during_transfers(&harness, false);
    harness.restart(follower);
    wait_until("many transfers", || writes.load(Ordering::Relaxed) >= 30);
    let end = |broker| harness.handle(broker).positions().high_watermark;
    assert!(end(follower) < end(harness.leader()));
}

#[test]
fn follower_catches_up_although_every_new_entry_is_sealed_at_once() {
    let mut harness = Harness::new(&BROKERS);
    let (_, follower) = harness.make_follower_lag();
    produce_during_transfers(&harness, true);
    harness.restart(follower);
    let end = |broker| harness.handle(broker).positions().high_watermark;
    wait_until("the follower to catch up", || {
        end(follower) >= end(harness.leader())
    });
    harness.await_contents(follower, &harness.contents_of_leader());
}

#[test]
fn leader_needs_credit_once_the_follower_throttles() {
    let mut harness = Harness::new(&BROKERS);
    let (_, follower) = harness.make_follower_lag();
    harness.net.inject(|_| ChunkFault::Held);
    harness.restart(follower);
    harness.throttle_received(follower, 1 << 20);
    harness.net.release();
    harness.await_contents(follower, &harness.contents_of_leader());
    assert!(harness.net.credited_bytes() > 800_000);
}
