//! Tests of a single broker, where every group has a sole voter.

use std::time::Instant;

use super::ledger::{Command, Rejected};
use super::memory::FakeLogStore;
use super::network::{
    FakeTransport, GROUP, TestWorker, append, open, reply_pair, submit, sync_all,
};
use crate::{RaftError, RaftRole, RaftSettings, Worker};
use millrace_common::ports::{Ack, Index, PeerId, RaftGroupId, Term};

const ALL: Ack = Ack::Committed { voters: 1 };

fn broker(groups: u64) -> (TestWorker, FakeLogStore) {
    broker_with(RaftSettings::default(), groups)
}

fn broker_with(settings: RaftSettings, groups: u64) -> (TestWorker, FakeLogStore) {
    let disk = FakeLogStore::default();
    let mut worker = Worker::new(settings, disk.clone(), FakeTransport::default());
    for group in 1..=groups {
        disk.bootstrap(RaftGroupId(group), &[group], &[]);
        open(&mut worker, &disk, RaftGroupId(group), PeerId(group));
    }
    sync_all(&mut worker, &disk);
    (worker, disk)
}

#[test]
fn sole_voter_leads_immediately_and_receives_its_empty_entry() {
    let disk = FakeLogStore::default();
    let mut worker = Worker::new(
        RaftSettings::default(),
        disk.clone(),
        FakeTransport::default(),
    );
    disk.bootstrap(GROUP, &[9], &[]);
    open(&mut worker, &disk, GROUP, PeerId(9));
    assert_eq!(worker.status(GROUP).unwrap().role, RaftRole::Leader);
    let ledger = worker.machine(GROUP).unwrap();
    assert_eq!(ledger.leader_term, Some(Term(2)));
    assert_eq!(ledger.unapplied, [(Index(2), 0)]);
}

#[test]
fn nothing_is_acknowledged_before_it_is_persisted_and_applied() {
    let (mut worker, disk) = broker(1);
    let all = append(&mut worker, RaftGroupId(1), "a", ALL);
    let leader = append(&mut worker, RaftGroupId(1), "b", Ack::Persisted);
    let none = append(&mut worker, RaftGroupId(1), "c", Ack::Proposed);
    while worker.run_ready() {}
    assert_eq!(none.get(), Some(Ok("c".to_owned())));
    assert_eq!((all.get(), leader.get()), (None, None));
    assert_eq!(worker.machine(RaftGroupId(1)).unwrap().persisted, 2);

    let token = disk.sync_one().expect("submitted");
    while worker.run_ready() {}
    assert_eq!((all.get(), leader.get()), (None, None));

    worker.persisted(token, Ok::<(), String>(()));
    assert_eq!(worker.machine(RaftGroupId(1)).unwrap().persisted, 5);
    assert_eq!((all.get(), leader.get()), (None, None), "not applied");

    // The acknowledgements need no further sync.
    while worker.run_ready() {}
    assert_eq!(leader.get(), Some(Ok("b".to_owned())));
    assert_eq!(all.get(), Some(Ok("a".to_owned())));
    assert_eq!(
        worker.machine(RaftGroupId(1)).unwrap().commands(),
        ["a", "b", "c"]
    );
}

#[test]
fn remove_idle_requires_no_pending_work() {
    let (mut worker, disk) = broker(1);
    let id = RaftGroupId(1);
    let response = append(&mut worker, id, "a", ALL);
    assert!(worker.remove_idle(id).is_none(), "not proposed yet");
    while worker.run_ready() {}
    assert!(worker.remove_idle(id).is_none(), "not synced yet");
    let token = disk.sync_one().expect("submitted");
    worker.persisted(token, Ok::<(), String>(()));
    assert!(worker.remove_idle(id).is_none(), "not applied yet");
    while worker.run_ready() {}
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
    let (_, ledger, status) = worker.remove_idle(id).expect("the replica is idle");
    assert_eq!(ledger.commands(), ["a"]);
    assert_eq!((status.applied, status.persisted), (Index(3), Index(3)));
    assert!(!worker.contains(id) && worker.remove_idle(id).is_none());
}

#[test]
fn commands_of_many_groups_become_one_batch() {
    let (mut worker, disk) = broker(50);
    let before = disk.batches();
    let responses: Vec<_> = (1..=50)
        .map(|group| append(&mut worker, RaftGroupId(group), "x", ALL))
        .collect();
    while worker.run_ready() {}
    assert_eq!(disk.batches(), before + 1);
    assert_eq!(disk.last_batch().len(), 50);
    sync_all(&mut worker, &disk);
    assert!(
        responses
            .iter()
            .all(|response| response.get() == Some(Ok("x".to_owned())))
    );
}

fn merging_broker(settings: RaftSettings) -> (TestWorker, FakeLogStore) {
    let (mut worker, disk) = broker_with(settings, 1);
    worker.machine_mut(RaftGroupId(1)).unwrap().merges = true;
    (worker, disk)
}

#[test]
fn queued_commands_are_merged_into_one_entry() {
    let (mut worker, disk) = merging_broker(RaftSettings::default());
    let together = ["a", "b"].map(|text| append(&mut worker, RaftGroupId(1), text, ALL));
    let rejected = submit(&mut worker, RaftGroupId(1), Command::Reject, ALL);
    let separate = submit(&mut worker, RaftGroupId(1), Command::Done, ALL);
    let next = append(&mut worker, RaftGroupId(1), "c", Ack::Proposed);
    assert_eq!(rejected.get(), Some(Err(RaftError::Rejected(Rejected))));
    assert_eq!(separate.get(), Some(Ok("done".to_owned())));
    assert_eq!((together[0].get(), next.get()), (None, None));
    while worker.run_ready() {}
    assert_eq!(next.get(), Some(Ok("c".to_owned())));
    sync_all(&mut worker, &disk);
    assert_eq!(together[0].get(), Some(Ok("a".to_owned())));
    assert_eq!(together[1].get(), Some(Ok("b".to_owned())));
    assert_eq!(
        worker.machine(RaftGroupId(1)).unwrap().commands(),
        ["a,b", "c"]
    );
}

#[test]
fn callers_of_an_unproposed_entry_get_an_error() {
    let (mut worker, _disk) = merging_broker(RaftSettings::default());
    let responses = ["a", "b"].map(|text| append(&mut worker, RaftGroupId(1), text, ALL));
    drop(worker.remove(RaftGroupId(1)));
    assert!(
        responses
            .iter()
            .all(|a| a.get() == Some(Err(RaftError::Stopped)))
    );

    let (mut worker, disk) = merging_broker(RaftSettings::default());
    let responses = ["a", "b"].map(|text| append(&mut worker, RaftGroupId(1), text, ALL));
    disk.break_reads(RaftGroupId(1));
    worker.take_offline(RaftGroupId(1), "broken");
    assert!(
        responses
            .iter()
            .all(|a| matches!(a.get(), Some(Err(RaftError::Faulty(_)))))
    );

    let (mut worker, _disk) = merging_broker(RaftSettings {
        max_waiters: 2,
        ..RaftSettings::default()
    });
    let responses = ["a", "b", "c"].map(|text| append(&mut worker, RaftGroupId(1), text, ALL));
    assert_eq!(
        responses[2].get(),
        Some(Err(RaftError::Overloaded)),
        "callers of the prepared entry count toward the limit"
    );
}

#[test]
fn small_batches_are_submitted_beyond_the_normal_limit() {
    let (mut worker, disk) = broker(3);
    let before = disk.batches();
    let mut append_and_count = |text: &str| {
        append(&mut worker, RaftGroupId(1), text, ALL);
        while worker.run_ready() {}
        disk.batches() - before
    };
    assert_eq!(
        [
            append_and_count("a"),
            append_and_count("b"),
            append_and_count("c")
        ],
        [1, 2, 3]
    );
    assert_eq!(append_and_count(&"x".repeat(1 << 20)), 4);
    assert_eq!(
        append_and_count("d"),
        4,
        "a large batch is in flight, so the next one accumulates"
    );
}

#[test]
fn writes_accumulate_in_one_batch_while_the_log_is_busy() {
    let settings = RaftSettings {
        max_small_batches_in_flight: 0,
        ..RaftSettings::default()
    };
    let (mut worker, disk) = broker_with(settings, 3);
    let before = disk.batches();
    let responses: Vec<_> = (0..30)
        .map(|n| {
            let response = append(&mut worker, RaftGroupId(1 + n % 3), &format!("c{n}"), ALL);
            while worker.run_ready() {}
            response
        })
        .collect();
    // Two batches are in flight, and the other 28 commands are in the third.
    assert_eq!(disk.batches(), before + 2);
    let token = disk.sync_one().expect("submitted");
    worker.persisted(token, Ok::<(), String>(()));
    while worker.run_ready() {}
    assert_eq!(disk.batches(), before + 3);
    let entries: usize = disk
        .last_batch()
        .iter()
        .map(|(_, write)| write.entries.len())
        .sum();
    assert_eq!(entries, 28);
    assert_eq!(disk.last_batch().len(), 3);
    sync_all(&mut worker, &disk);
    assert!(
        responses
            .iter()
            .all(|response| matches!(response.get(), Some(Ok(_))))
    );
}

#[test]
fn busy_worker_merges_commands_while_the_previous_entry_is_written() {
    let groups = 200;
    let (mut worker, disk) = broker(groups);
    let to_all = |worker: &mut TestWorker, text: &str| {
        (1..=groups)
            .map(|group| {
                worker.machine_mut(RaftGroupId(group)).unwrap().merges = true;
                append(worker, RaftGroupId(group), text, ALL)
            })
            .collect::<Vec<_>>()
    };
    let before = disk.batches();
    let mut responses = Vec::new();
    for text in ["a", "b", "c"] {
        responses.extend(to_all(&mut worker, text));
        while worker.run_ready() {}
    }
    assert_eq!(
        disk.batches(),
        before + 1,
        "the second batch is deferred although the log could take it"
    );
    // A worker with a single busy group does not defer.
    let (mut alone, alone_disk) = merging_broker(RaftSettings::default());
    let alone_before = alone_disk.batches();
    for text in ["a", "b"] {
        append(&mut alone, RaftGroupId(1), text, ALL);
        while alone.run_ready() {}
    }
    assert_eq!(alone_disk.batches(), alone_before + 2);

    sync_all(&mut worker, &disk);
    assert_eq!(disk.batches(), before + 2);
    assert!(
        responses
            .iter()
            .all(|response| matches!(response.get(), Some(Ok(_))))
    );
    for group in 1..=groups {
        let ledger = worker.machine(RaftGroupId(group)).unwrap();
        assert_eq!(ledger.commands(), ["a", "b,c"]);
    }
}

#[test]
fn large_batch_is_submitted_early_to_an_idle_log() {
    let (mut worker, disk) = broker(100);
    let before = disk.batches();
    let text = "x".repeat(16 << 10);
    let responses: Vec<_> = (1..=100)
        .map(|group| append(&mut worker, RaftGroupId(group), &text, ALL))
        .collect();
    worker.run_ready();
    assert_eq!(disk.batches(), before + 2);
    assert_eq!(disk.last_batch().len(), 64, "1 MiB after the first 512 KiB");
    sync_all(&mut worker, &disk);
    assert!(
        responses
            .iter()
            .all(|response| matches!(response.get(), Some(Ok(_))))
    );
}

#[test]
fn commit_index_change_alone_is_never_written() {
    let (mut worker, disk) = broker(1);
    append(&mut worker, RaftGroupId(1), "a", ALL);
    sync_all(&mut worker, &disk);
    let batches = disk.batches();
    assert_eq!(
        disk.live(RaftGroupId(1)).hard_state.commit,
        3,
        "the commit index is recorded in memory"
    );
    let durable = disk.durable(RaftGroupId(1)).hard_state;

    append(&mut worker, RaftGroupId(1), "b", ALL);
    sync_all(&mut worker, &disk);
    assert_eq!(disk.batches(), batches + 1);
    assert_eq!(
        disk.live(RaftGroupId(1)).hard_state.commit,
        4,
        "the commit index is recorded in memory"
    );
    assert_eq!(disk.durable(RaftGroupId(1)).hard_state, durable);
}

#[test]
fn a_duplicate_waits_for_the_entry_that_it_repeats() {
    let (mut worker, disk) = broker(1);
    let first = append(&mut worker, RaftGroupId(1), "a", ALL);
    let index = worker.machine(RaftGroupId(1)).unwrap().proposed[0].1;
    let second = submit(&mut worker, RaftGroupId(1), Command::After(index), ALL);
    while worker.run_ready() {}
    assert_eq!(second.get(), None);
    sync_all(&mut worker, &disk);
    assert_eq!(first.get(), Some(Ok("a".to_owned())));
    assert_eq!(second.get(), Some(Ok("after 3".to_owned())));
    let late = submit(&mut worker, RaftGroupId(1), Command::After(index), ALL);
    assert_eq!(
        late.get(),
        Some(Ok("after 3".to_owned())),
        "applied already"
    );
}

#[test]
fn command_without_an_entry_completes_immediately() {
    let (mut worker, disk) = broker(1);
    let batches = disk.batches();
    let done = submit(&mut worker, RaftGroupId(1), Command::Done, ALL);
    let rejected = submit(&mut worker, RaftGroupId(1), Command::Reject, ALL);
    assert_eq!(done.get(), Some(Ok("done".to_owned())));
    assert_eq!(rejected.get(), Some(Err(RaftError::Rejected(Rejected))));
    while worker.run_ready() {}
    assert_eq!(disk.batches(), batches);
}

#[test]
fn waiters_fail_when_their_group_or_worker_is_gone() {
    let (mut worker, _disk) = broker(2);
    let removed = append(&mut worker, RaftGroupId(1), "a", ALL);
    let stopped = append(&mut worker, RaftGroupId(2), "b", ALL);
    assert!(worker.remove(RaftGroupId(1)).is_some());
    assert_eq!(removed.get(), Some(Err(RaftError::Stopped)));
    let unknown = append(&mut worker, RaftGroupId(1), "c", ALL);
    assert_eq!(unknown.get(), Some(Err(RaftError::UnknownGroup)));
    drop(worker);
    assert_eq!(stopped.get(), Some(Err(RaftError::Stopped)));
    let (reply, dropped) = reply_pair::<(), Rejected>();
    drop(reply);
    assert_eq!(dropped.get(), Some(Err(RaftError::Stopped)));
}

#[test]
fn a_completion_for_a_removed_group_does_not_reach_its_successor() {
    let (mut worker, disk) = broker(1);
    append(&mut worker, RaftGroupId(1), "a", ALL);
    while worker.run_ready() {}
    worker.remove(RaftGroupId(1));
    let token = disk.sync_one().expect("submitted");
    open(&mut worker, &disk, RaftGroupId(1), PeerId(1));
    while worker.run_ready() {}
    let response = append(&mut worker, RaftGroupId(1), "b", ALL);
    worker.persisted(token, Ok::<(), String>(()));
    while worker.run_ready() {}
    assert_eq!(response.get(), None);
    sync_all(&mut worker, &disk);
    assert_eq!(response.get(), Some(Ok("b".to_owned())));
    assert_eq!(
        worker.machine(RaftGroupId(1)).unwrap().commands(),
        ["a", "b"]
    );
}

#[test]
fn a_restart_replays_what_was_durable_and_leads_again() {
    let (mut worker, disk) = broker(1);
    append(&mut worker, RaftGroupId(1), "a", ALL);
    append(&mut worker, RaftGroupId(1), "b", ALL);
    sync_all(&mut worker, &disk);
    let lost = append(&mut worker, RaftGroupId(1), "lost", ALL);
    while worker.run_ready() {}
    drop(worker);
    assert_eq!(lost.get(), Some(Err(RaftError::Stopped)));
    disk.crash();

    let mut worker = Worker::new(
        RaftSettings::default(),
        disk.clone(),
        FakeTransport::default(),
    );
    open(&mut worker, &disk, RaftGroupId(1), PeerId(1));
    sync_all(&mut worker, &disk);
    let ledger = worker.machine(RaftGroupId(1)).unwrap();
    assert_eq!(ledger.commands(), ["a", "b"]);
    assert_eq!(ledger.leader_term, Some(Term(3)));
    let response = append(&mut worker, RaftGroupId(1), "c", ALL);
    sync_all(&mut worker, &disk);
    assert_eq!(response.get(), Some(Ok("c".to_owned())));
}

#[test]
fn proposal_over_the_uncommitted_limit_is_rejected_without_side_effects() {
    let settings = RaftSettings {
        max_uncommitted_bytes: 100,
        max_append_bytes: 100,
        ..RaftSettings::default()
    };
    let (mut worker, disk) = broker_with(settings, 1);
    let text = "x".repeat(60);
    let first = append(&mut worker, RaftGroupId(1), &text, ALL);
    let second = append(&mut worker, RaftGroupId(1), &text, ALL);
    assert_eq!(second.get(), Some(Err(RaftError::Overloaded)));
    assert_eq!(worker.machine(RaftGroupId(1)).unwrap().proposed.len(), 1);
    sync_all(&mut worker, &disk);
    assert_eq!(first.get(), Some(Ok(text.clone())));
    let third = append(&mut worker, RaftGroupId(1), &text, ALL);
    sync_all(&mut worker, &disk);
    assert_eq!(third.get(), Some(Ok(text)));
}

#[test]
fn unsynced_bytes_and_waiter_limits_cause_overload() {
    let settings = RaftSettings {
        max_unsynced_bytes: 100,
        max_waiters: 3,
        ..RaftSettings::default()
    };
    let (mut worker, disk) = broker_with(settings, 2);
    let text = "x".repeat(100);
    append(&mut worker, RaftGroupId(1), &text, ALL);
    while worker.run_ready() {}
    let full = append(&mut worker, RaftGroupId(2), "y", ALL);
    assert_eq!(full.get(), Some(Err(RaftError::Overloaded)));
    sync_all(&mut worker, &disk);
    let waiting: Vec<_> = (0..4)
        .map(|_| append(&mut worker, RaftGroupId(2), "y", ALL))
        .collect();
    assert_eq!(waiting[3].get(), Some(Err(RaftError::Overloaded)));
    sync_all(&mut worker, &disk);
    assert!(
        waiting[..3]
            .iter()
            .all(|response| matches!(response.get(), Some(Ok(_))))
    );
}

#[test]
fn command_that_bypasses_backpressure_has_higher_limits_in_its_group() {
    let settings = RaftSettings {
        max_uncommitted_bytes: 100,
        max_append_bytes: 100,
        max_waiters: 3,
        ..RaftSettings::default()
    };
    let (mut worker, disk) = broker_with(settings, 1);
    let text = "decision".repeat(10);
    let responses = [(); 5].map(|()| append(&mut worker, RaftGroupId(1), &text, ALL));
    for text in ["y", &text] {
        let response = append(&mut worker, RaftGroupId(1), text, ALL);
        assert_eq!(response.get(), Some(Err(RaftError::Overloaded)));
    }
    sync_all(&mut worker, &disk);
    for response in responses {
        assert_eq!(response.get(), Some(Ok(text.clone())));
    }
}

#[test]
fn ten_thousand_sole_voters_cost_nothing_while_idle() {
    let (mut worker, disk) = broker(10_000);
    let batches = disk.batches();
    let start = Instant::now();
    for _ in 0..100 {
        worker.tick();
        assert!(!worker.run_ready());
    }
    println!("100 ticks of 10,000 idle groups: {:?}", start.elapsed());
    assert_eq!(disk.batches(), batches);
}
