//! Snapshot transfer tests with several engines in one process, connected by direct calls with
//! fault injection. `millrace-cluster` tests a transfer over sockets.

mod compacted;
mod concurrency;
mod harness;
mod incoming;
mod under_load;

use super::protocol::{Announcement, Chunk, Import, TransferId, TransferRequest, TransferResponse};
use harness::{ChunkFault, GROUP, Harness, SnapshotMode, peer_of, readable};
use millrace_common::ports::PeerId;
use millrace_partition::Role;
use millrace_replica::test_util::{add_learner, wait_until};
use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of a chunk that is sent only after the first batch has been imported.
const CHUNK_AFTER_AN_IMPORT: usize = 14;

/// Returns an injector that applies `fault` to `count` chunks, starting with chunk number `first`.
fn from_chunk(
    first: usize,
    count: usize,
    fault: ChunkFault,
) -> impl FnMut(&Chunk) -> ChunkFault + Send {
    let seen = AtomicUsize::new(0);
    move |_| {
        let at = seen.fetch_add(1, Ordering::Relaxed);
        if (first..first + count).contains(&at) {
            fault
        } else {
            ChunkFault::None
        }
    }
}

#[test]
fn lagging_follower_receives_the_records_and_then_the_snapshot() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    // Leave some records unsealed in the log.
    harness.fill(2);
    let expected = harness.contents_of_leader();
    harness.restart(follower);
    harness.await_contents(follower, &expected);
    assert!(
        harness.net.chunks().len() > 8,
        "several transfer batches, each in several chunks"
    );
    assert!(harness.stats(follower).received_bytes > 800_000);
    // From here on, normal log replication takes over.
    harness.fill(1);
    let expected = harness.contents_of_leader();
    harness.await_contents(follower, &expected);
    harness.stop(follower);
    harness.restart(follower);
    harness.await_contents(follower, &expected);
}

#[test]
fn records_produced_during_a_catch_up_are_exempt_from_the_rate_limit() {
    // At this rate, the second round alone would take two minutes.
    let harness = Harness::with_rate_limit(&[0, 1], 8 << 10);
    harness.fill(1);
    harness.net.inject(from_chunk(0, 1, ChunkFault::Held));
    wait_until("the learner to be added", || {
        add_learner(&harness.handle(harness.leader()), peer_of(2))
    });
    wait_until("a held chunk", || harness.net.held() == 1);
    harness.fill(50);
    harness.seal();
    harness.net.release();
    harness.await_contents(2, &harness.contents_of_leader());
    assert!(harness.stats(2).received_bytes > 800_000);
}

#[test]
fn follower_that_cannot_catch_up_is_reported() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    harness.net.inject(|_| ChunkFault::Lost);
    harness.restart(follower);
    let stalled = || harness.stats(harness.leader()).stalled;
    wait_until("a failing catch-up", || stalled() == [1, 0, 0, 0]);
    harness.net.inject(|_| ChunkFault::None);
    harness.await_contents(follower, &harness.contents_of_leader());
    assert_eq!(stalled(), [0; 4]);
}

#[test]
fn empty_learner_receives_all_records() {
    let harness = Harness::new(&[0, 1]);
    harness.fill(40);
    harness.seal();
    let expected = harness.contents_of_leader();
    wait_until("the learner to be added", || {
        add_learner(&harness.handle(harness.leader()), peer_of(2))
    });
    harness.await_contents(2, &expected);
}

#[test]
fn interrupted_transfer_resumes_where_it_stopped() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    let expected = harness.contents_of_leader();
    harness
        .net
        .inject(from_chunk(CHUNK_AFTER_AN_IMPORT, 1, ChunkFault::Lost));
    harness.restart(follower);
    harness.await_contents(follower, &expected);
    let imports = harness.net.imports();
    let transfer = imports[0].0.transfer;
    let arrived = imports
        .iter()
        .filter(|(import, _)| import.transfer == transfer)
        .filter_map(|(_, reply)| match reply {
            TransferResponse::Needs(offset) => Some(*offset),
            _ => None,
        })
        .max()
        .expect("a batch completed before the interruption");
    assert!(arrived > 0);
    let first = imports
        .iter()
        .filter(|(import, _)| import.transfer != transfer)
        .map(|(import, _)| import.base)
        .min();
    assert!(
        first >= Some(arrived),
        "imported records are not sent again"
    );
}

#[test]
fn transfer_resumes_after_a_follower_restart() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    let expected = harness.contents_of_leader();
    harness
        .net
        .inject(from_chunk(CHUNK_AFTER_AN_IMPORT, 1, ChunkFault::Held));
    harness.restart(follower);
    wait_until("a held chunk", || harness.net.held() == 1);
    let arrived = harness.net.imports().len();
    harness.stop(follower);
    harness.net.release();
    harness.restart(follower);
    harness.await_contents(follower, &expected);
    let again = &harness.net.imports()[arrived..];
    let first = again.iter().map(|(import, _)| import.base).min();
    assert!(first > Some(0), "durable records are not sent again");
}

#[test]
fn new_leader_completes_an_interrupted_transfer() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    let expected = harness.contents_of_leader();
    harness
        .net
        .inject(from_chunk(CHUNK_AFTER_AN_IMPORT, 1, ChunkFault::Held));
    harness.restart(follower);
    wait_until("a held chunk", || harness.net.held() == 1);
    let leader = harness.net.held_sender();
    let other = 3 - leader - follower;
    wait_until("another leader", || {
        if harness.leader() == leader {
            harness.engines[&leader].transfer_leadership(GROUP, peer_of(other));
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        harness.leader() != leader
    });
    let transfer = harness.net.chunks()[0].0.transfer;
    harness.net.release();
    harness.await_contents(follower, &expected);
    let from_old_leader = harness
        .net
        .imports()
        .iter()
        .filter(|(import, _)| import.transfer == transfer)
        .count();
    assert!(
        from_old_leader <= 6,
        "the old leader sends at most two batches after the held one: {from_old_leader}"
    );
}

#[test]
fn follower_adopts_a_log_start_that_advanced_during_the_transfer() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    harness
        .net
        .inject(from_chunk(CHUNK_AFTER_AN_IMPORT, 1, ChunkFault::Held));
    harness.restart(follower);
    wait_until("a held chunk", || harness.net.held() == 1);
    let leader = harness.net.held_sender();
    let mut start = None;
    // Retry, because the leader may change.
    wait_until("records to be deleted", || {
        let deletion = harness.handle(harness.leader());
        start = harness.runtime.block_on(deletion.delete_records(None)).ok();
        start.is_some()
    });
    wait_until("the sender to drop the deleted records", || {
        // An in-flight entry from an election may have blocked sealing.
        harness.engines[&leader].seal_all();
        harness.engines[&leader].run_retention();
        harness
            .handle(leader)
            .size_bytes()
            .is_ok_and(|bytes| bytes == 0)
    });
    harness.net.release();
    harness.fill(2);
    let expected = harness.contents_of_leader();
    // An append is duplicated if its response was lost in a leader change.
    assert!(
        (2..10).contains(&expected.len()),
        "the older records are deleted"
    );
    harness.await_contents(follower, &expected);
    assert_eq!(Some(harness.handle(follower).positions().log_start), start);
}

#[test]
fn corrupt_chunk_is_rejected_and_resent() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    let expected = harness.contents_of_leader();
    harness.net.inject(from_chunk(5, 1, ChunkFault::Corrupted));
    harness.restart(follower);
    harness.await_contents(follower, &expected);
    let rejections: Vec<String> = harness
        .net
        .chunks()
        .into_iter()
        .filter_map(|(_, reply)| match reply {
            TransferResponse::Rejected(reason) => Some(reason),
            _ => None,
        })
        .collect();
    assert_eq!(rejections, ["the request's checksum does not match"]);
}

/// Demonstrates the data loss that snapshot transfer prevents.
#[test]
fn installing_a_snapshot_without_its_records_loses_them() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (leader, follower) = harness.make_follower_lag();
    harness.net.set_mode(SnapshotMode::Unchecked);
    harness.restart(follower);
    let end = harness.handle(leader).positions().high_watermark;
    wait_until("the snapshot to be installed", || {
        harness.handle(follower).positions().high_watermark == end
    });
    assert!(readable(&harness.handle(leader)) > readable(&harness.handle(follower)));
}

#[test]
fn snapshot_with_missing_records_is_not_installed() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (leader, follower) = harness.make_follower_lag();
    harness.net.set_mode(SnapshotMode::CheckedByFollower);
    harness.restart(follower);
    wait_until("several snapshot attempts", || {
        harness.net.unchecked_snapshots() >= 3
    });
    let end = harness.handle(leader).positions().high_watermark;
    assert!(harness.handle(follower).positions().high_watermark < end);
    harness.net.set_mode(SnapshotMode::Transfer);
    let expected = harness.contents_of_leader();
    harness.await_contents(follower, &expected);
}

#[test]
fn records_are_accepted_only_from_a_member_and_without_gaps() {
    let mut harness = Harness::new(&[0, 1, 2]);
    let (_, follower) = harness.make_follower_lag();
    // Drop snapshots, so that the only requests are those of this test.
    harness.net.set_mode(SnapshotMode::Dropped);
    harness.restart(follower);
    wait_until("the follower to learn its leader", || {
        matches!(
            harness.handle(follower).positions().role,
            Role::Follower { .. }
        )
    });
    let leader = harness.leader();
    let transfer = TransferId {
        group: GROUP,
        attempt: 7,
    };
    let begin = Announcement {
        transfer,
        from: peer_of(leader),
        to: peer_of(follower),
        next_offset: 1_000,
        log_start: 0,
        purged_to: 0,
        purge_generation: 0,
    };
    let request =
        |to, from, message: &TransferRequest| harness.call(to, from, message.encode(b"data"));
    let begin_request = |announcement: &Announcement, reserved_bytes| TransferRequest::Begin {
        announcement: announcement.clone(),
        reserved_bytes,
    };
    let is_rejected = |reply| matches!(reply, TransferResponse::Rejected(_));
    let other = 3 - leader - follower;
    for (to, from, begin) in [
        (follower, other, begin.clone()),
        (
            follower,
            leader,
            Announcement {
                to: PeerId(9),
                ..begin.clone()
            },
        ),
        (
            follower,
            leader,
            Announcement {
                log_start: -1,
                ..begin.clone()
            },
        ),
        (
            follower,
            leader,
            Announcement {
                next_offset: -1,
                ..begin.clone()
            },
        ),
        (
            follower,
            leader,
            Announcement {
                transfer: TransferId {
                    group: millrace_common::ports::RaftGroupId(5),
                    ..transfer
                },
                ..begin.clone()
            },
        ),
        (
            leader,
            follower,
            Announcement {
                to: peer_of(leader),
                from: peer_of(follower),
                ..begin.clone()
            },
        ),
    ] {
        assert!(
            is_rejected(request(to, from, &begin_request(&begin, 100))),
            "{begin:?}"
        );
    }
    assert!(is_rejected(request(
        follower,
        leader,
        &begin_request(&begin, 1 << 40)
    )));

    // A chunk must belong to the current transfer.
    let restart = || {
        let response = request(follower, leader, &begin_request(&begin, 100));
        assert_matches!(response, TransferResponse::Admitted { .. });
    };
    let send_chunk = |from, transfer| {
        request(
            follower,
            from,
            &TransferRequest::Chunk(Chunk { transfer, at: 0 }),
        )
    };
    restart();
    assert!(is_rejected(send_chunk(other, transfer)));
    assert!(is_rejected(send_chunk(
        leader,
        TransferId {
            attempt: 8,
            ..transfer
        }
    )));

    let import = |base, next, bytes| {
        restart();
        assert!(!is_rejected(send_chunk(leader, transfer)));
        let import = Import {
            transfer,
            at: 0,
            bytes,
            base,
            next,
        };
        request(follower, leader, &TransferRequest::Import(import))
    };
    assert_eq!(import(1, 10, 4), TransferResponse::Needs(0), "a gap");
    assert_eq!(import(0, 0, 4), TransferResponse::Needs(0), "no offsets");
    assert!(is_rejected(import(0, 1_001, 0)), "past the snapshot");
    assert!(is_rejected(import(0, 10, 101)), "beyond the reservation");
    assert!(is_rejected(import(0, 10, 3)), "ends inside a chunk");
    assert!(is_rejected(import(0, 10, 4)), "not a record batch");
    assert!(
        readable(&harness.handle(follower)) <= 1,
        "no records were imported"
    );
}
