//! Catching up while sealing overtakes every round.

use super::harness::{BROKERS, ChunkFault, GROUP, Harness};
use crate::snapshot::protocol::TransferResponse;
use millrace_replica::test_util::{append, batch, is_leader, wait_until};
use std::sync::{Arc, Weak};
use std::time::Instant;

#[test]
fn follower_catches_up_although_every_new_entry_is_sealed_at_once() {
    let mut harness = Harness::new(&BROKERS);
    let (_, follower) = harness.make_follower_lag();
    let engines: Vec<_> = harness.engines.values().map(Arc::downgrade).collect();
    // A producer that obeys backpressure, as the Produce handler does.
    let produce_and_seal = move || {
        for engine in engines.iter().filter_map(Weak::upgrade) {
            let handle = engine.partition(GROUP).expect("it runs");
            if is_leader(&handle) && handle.backpressure().resume_at(Instant::now).is_none() {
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
    harness.restart(follower);
    let end = |broker| harness.handle(broker).positions().high_watermark;
    wait_until("the follower to catch up", || {
        end(follower) >= end(harness.leader())
    });
    harness.await_contents(follower, &harness.contents_of_leader());
}

#[test]
fn follower_reports_the_delay_of_its_throttle() {
    let mut harness = Harness::new(&BROKERS);
    let (_, follower) = harness.make_follower_lag();
    harness.net.inject(|_| ChunkFault::Held);
    harness.restart(follower);
    harness.throttle_received(follower, 1 << 20);
    harness.net.release();
    harness.await_contents(follower, &harness.contents_of_leader());
    let mut responses = harness
        .net
        .chunks()
        .into_iter()
        .map(|(_, response)| response);
    assert!(responses.any(|response| matches!(response, TransferResponse::Throttled { .. })));
}
