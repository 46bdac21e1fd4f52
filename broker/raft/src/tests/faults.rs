//! Fault isolation tests: a failure stops the affected replica or worker and nothing else.

use std::assert_matches;
use std::cell::RefCell;
use std::rc::Rc;

use raft::eraftpb::{Entry, Message, MessageType, Snapshot, SnapshotMetadata};

use super::memory::FakeLogStore;
use super::network::{Cluster, FakeTransport, GROUP, TestWorker, append, open, sync_all};
use crate::{Delivery, GroupConfig, OpenError, RaftError, RaftRole, RaftSettings, Worker};
use millrace_common::ports::{Ack, Index, PeerId, RaftGroupId, Term};

const ALL: Ack = Ack::Committed { voters: 1 };

fn broker(groups: u64) -> (TestWorker, FakeLogStore) {
    let disk = FakeLogStore::default();
    let mut worker = Worker::new(
        RaftSettings::default(),
        disk.clone(),
        FakeTransport::default(),
    );
    for group in 1..=groups {
        disk.bootstrap(RaftGroupId(group), &[group], &[]);
        open(&mut worker, &disk, RaftGroupId(group), PeerId(group));
    }
    sync_all(&mut worker, &disk);
    (worker, disk)
}

#[test]
fn failed_batch_takes_all_groups_offline() {
    let (mut worker, disk) = broker(3);
    let responses: Vec<_> = (1..=3)
        .map(|group| append(&mut worker, RaftGroupId(group), "a", ALL))
        .collect();
    while worker.run_ready() {}
    let later = append(&mut worker, RaftGroupId(1), "b", ALL);
    while worker.run_ready() {}
    assert_eq!(disk.pending(), 2);
    let token = disk.sync_one().unwrap();
    worker.persisted(token, Err("input/output error"));
    let text = "log write failed: input/output error";
    for response in responses.iter().chain([&later]) {
        assert_eq!(response.get(), Some(Err(RaftError::Faulty(text.into()))));
    }
    // A later batch that is reported as successful is ignored.
    let token = disk.sync_one().unwrap();
    worker.persisted(token, Ok::<(), String>(()));
    while worker.run_ready() {}
    assert_eq!(worker.machine(RaftGroupId(1)).unwrap().persisted, 2);
    assert!(worker.machine(RaftGroupId(1)).unwrap().applied.is_empty());
    let rejected = append(&mut worker, RaftGroupId(2), "c", ALL);
    assert_eq!(rejected.get(), Some(Err(RaftError::Faulty(text.into()))));
    assert_eq!(
        worker.status(RaftGroupId(3)).unwrap().role,
        RaftRole::Offline(text.into())
    );
    assert_eq!(worker.machine(RaftGroupId(3)).unwrap().leader_term, None);
}

#[test]
fn fault_callback_runs_once_per_offline_replica() {
    let (worker, disk) = broker(3);
    let reported = Rc::new(RefCell::new(Vec::new()));
    let sink = reported.clone();
    let mut worker =
        worker.on_fault(move |group, reason| sink.borrow_mut().push((group.0, reason.to_string())));
    worker.take_offline(RaftGroupId(2), "damaged");
    worker.take_offline(RaftGroupId(2), "damaged again");
    assert_eq!(*reported.borrow(), [(2, "damaged".to_owned())]);
    append(&mut worker, RaftGroupId(1), "a", ALL);
    while worker.run_ready() {}
    let token = disk.sync_one().unwrap();
    worker.persisted(token, Err("gone"));
    let reason = "log write failed: gone".to_owned();
    assert_eq!(reported.borrow()[1..], [(1, reason.clone()), (3, reason)]);
}

#[test]
fn out_of_order_completion_takes_worker_offline() {
    let (mut worker, disk) = broker(1);
    let response = append(&mut worker, RaftGroupId(1), "a", ALL);
    while worker.run_ready() {}
    let token = disk.sync_one().unwrap();
    worker.persisted(token + 1, Ok::<(), String>(()));
    assert_matches!(response.get(), Some(Err(RaftError::Faulty(_))));
    assert!(worker.fault().is_some());
}

#[test]
fn a_state_machine_that_fails_takes_its_replica_offline_and_no_other() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    let other = RaftGroupId(8);
    let node = cluster.node(PeerId(1));
    node.disk.bootstrap(other, &[1], &[]);
    open(&mut node.worker, &node.disk, other, PeerId(1));
    cluster.settle();

    let (_, mut ledger) = cluster.worker(PeerId(1)).remove(GROUP).unwrap();
    ledger.fails_at = Some("poison".to_owned());
    let image = cluster.node(PeerId(1)).disk.durable(GROUP);
    let config = GroupConfig {
        group: GROUP,
        peer: PeerId(1),
        applied: image.base,
        membership_index: image.membership.0,
        seed: 1,
    };
    let log = cluster.node(PeerId(1)).disk.open(GROUP);
    cluster.worker(PeerId(1)).add(&config, log, ledger).unwrap();
    cluster.settle();
    cluster.tick(40);
    let leader = cluster.leaders()[0];
    if leader != 1 {
        cluster.worker(leader).transfer_leader(GROUP, PeerId(1));
        cluster.settle();
    }
    let poison = cluster.append(PeerId(1), "poison", 2);
    cluster.settle();
    let text = "apply entry";
    assert_matches!(poison.get(), Some(Err(RaftError::Faulty(fault))) if fault.contains(text));
    assert_matches!(cluster.status(PeerId(1)).role, RaftRole::Offline(_));
    let unaffected = append(cluster.worker(PeerId(1)), other, "a", ALL);
    cluster.tick(60);
    assert_eq!(unaffected.get(), Some(Ok("a".to_owned())));
    let leader = cluster.leaders()[0];
    assert_ne!(leader, 1);
    assert_eq!(cluster.ledger(leader).commands(), ["poison"]);
    let mut heartbeat = Message::default();
    heartbeat.set_msg_type(MessageType::MsgHeartbeat);
    (heartbeat.from, heartbeat.to, heartbeat.term) = (2, 1, 99);
    assert_eq!(
        cluster.worker(PeerId(1)).message(GROUP, heartbeat),
        Delivery::Dropped
    );
}

#[test]
fn a_log_that_cannot_be_read_takes_its_replica_offline_instead_of_panicking() {
    let (mut worker, disk) = broker(2);
    let response = append(&mut worker, RaftGroupId(1), "a", ALL);
    while worker.run_ready() {}
    disk.break_reads(RaftGroupId(1));
    sync_all(&mut worker, &disk);
    assert_matches!(response.get(), Some(Err(RaftError::Faulty(fault))) if fault.contains("checksum mismatch"));
    let unaffected = append(&mut worker, RaftGroupId(2), "b", ALL);
    sync_all(&mut worker, &disk);
    assert_eq!(unaffected.get(), Some(Ok("b".to_owned())));
}

#[test]
fn a_candidate_that_cannot_read_its_log_sends_nothing() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 2);
    cluster.settle();
    cluster.append(PeerId(1), "b", 2);
    // Replica 2 learns that the entry is committed but has not applied it, so campaigning would
    // read it.
    let node = cluster.node(PeerId(1));
    sync_all(&mut node.worker, &node.disk);
    cluster.node(PeerId(2)).disk.break_reads(GROUP);
    cluster.settle();
    assert_matches!(cluster.status(PeerId(2)).role, RaftRole::Offline(_));
    cluster.worker(PeerId(2)).campaign(GROUP);
    assert!(cluster.wire.sent.borrow().is_empty());
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn a_replica_that_lost_what_it_acknowledged_goes_offline_instead_of_panicking() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 3);
    cluster.settle();
    let term = cluster.status(PeerId(1)).term;
    let mut heartbeat = Message::default();
    heartbeat.set_msg_type(MessageType::MsgHeartbeat);
    (
        heartbeat.from,
        heartbeat.to,
        heartbeat.term,
        heartbeat.commit,
    ) = (1, 2, term.0, 40);
    cluster.worker(PeerId(2)).message(GROUP, heartbeat);
    assert_matches!(cluster.status(PeerId(2)).role, RaftRole::Offline(_));
}

fn snapshot_message(index: Index, term: Term, to: PeerId) -> Message {
    let mut metadata = SnapshotMetadata {
        index: index.0,
        term: term.0,
        ..SnapshotMetadata::default()
    };
    metadata.set_conf_state((vec![1, 2, 3], vec![]).into());
    let mut snapshot = Snapshot::default();
    snapshot.set_metadata(metadata);
    snapshot.data = format!("{index} state\n").into();
    let mut message = Message::default();
    message.set_msg_type(MessageType::MsgSnapshot);
    (message.from, message.to, message.term) = (1, to.0, term.0);
    message.set_snapshot(snapshot);
    message
}

#[test]
fn a_second_snapshot_waits_until_the_first_is_restored() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.partitioned.extend([1, 3].map(PeerId));
    let worker = cluster.worker(PeerId(2));
    worker.message(GROUP, snapshot_message(Index(10), Term(5), PeerId(2)));
    while worker.run_ready() {}
    assert_eq!(
        worker.machine(GROUP).unwrap().restored,
        0,
        "not durable yet"
    );
    worker.message(GROUP, snapshot_message(Index(20), Term(5), PeerId(2)));
    // It must not campaign meanwhile either, because raft would read entries that no longer exist.
    for _ in 0..50 {
        worker.tick();
    }
    let mut now = Message::default();
    now.set_msg_type(MessageType::MsgTimeoutNow);
    (now.from, now.to, now.term) = (1, 2, 5);
    assert_eq!(worker.message(GROUP, now), Delivery::Dropped);
    while worker.run_ready() {}
    assert_eq!(cluster.node(PeerId(2)).disk.live(GROUP).base, 10);
    cluster.settle();
    let ledger = cluster.ledger(PeerId(2));
    assert_eq!((ledger.restored, ledger.commands()), (2, vec!["state"]));
    assert_eq!(ledger.applied[0].0, 20);
    assert_eq!(cluster.status(PeerId(2)).applied, 20);
    assert_eq!(cluster.node(PeerId(2)).disk.durable(GROUP).base, 20);
}

#[test]
fn entries_after_snapshot_are_applied_once_it_is_restored() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.partitioned.extend([1, 3].map(PeerId));
    let worker = cluster.worker(PeerId(2));
    worker.message(GROUP, snapshot_message(Index(10), Term(5), PeerId(2)));
    let mut entry = Entry::default();
    (entry.index, entry.term) = (11, 5);
    entry.context = "ledger".into();
    entry.data = "next".into();
    let mut append = Message::default();
    append.set_msg_type(MessageType::MsgAppend);
    (append.from, append.to, append.term) = (1, 2, 5);
    (append.index, append.log_term, append.commit) = (10, 5, 11);
    append.set_entries(vec![entry].into());
    while worker.run_ready() {}
    worker.message(GROUP, append);
    while worker.run_ready() {}
    cluster.settle();
    assert_eq!(cluster.ledger(PeerId(2)).commands(), ["state", "next"]);
}

#[test]
fn a_sole_voter_with_unsynced_entries_does_not_campaign() {
    let (mut worker, disk) = broker(1);
    let lost = append(&mut worker, RaftGroupId(1), "a", ALL);
    while worker.run_ready() {}
    // A stray message with a later term, from a replica removed long ago, deposes the leader.
    let mut stray = Message::default();
    stray.set_msg_type(MessageType::MsgAppend);
    (stray.from, stray.to, stray.term) = (9, 1, 50);
    (stray.index, stray.log_term) = (40, 50);
    worker.message(RaftGroupId(1), stray);
    assert_eq!(
        lost.get(),
        Some(Err(RaftError::NotLeader { leader: PeerId(9) }))
    );
    for _ in 0..50 {
        worker.tick();
        while worker.run_ready() {}
    }
    assert_eq!(
        worker.status(RaftGroupId(1)).unwrap().role,
        RaftRole::Follower
    );
    sync_all(&mut worker, &disk);
    assert_eq!(
        worker.status(RaftGroupId(1)).unwrap().role,
        RaftRole::Leader
    );
    assert_eq!(worker.status(RaftGroupId(1)).unwrap().term, 51);
    assert_eq!(worker.machine(RaftGroupId(1)).unwrap().commands(), ["a"]);
}

#[test]
fn inconsistent_log_and_state_are_not_opened() {
    let disk = FakeLogStore::default();
    let mut worker: TestWorker = Worker::new(
        RaftSettings::default(),
        disk.clone(),
        FakeTransport::default(),
    );
    disk.bootstrap(GROUP, &[1], &[]);
    let mut config = GroupConfig {
        group: GROUP,
        peer: PeerId(1),
        applied: Index::ZERO,
        membership_index: Index(1),
        seed: 0,
    };
    for (peer, applied) in [(1, 0), (1, 2), (0, 1)] {
        (config.peer, config.applied) = (PeerId(peer), Index(applied));
        let opened = worker.add(&config, disk.open(GROUP), Default::default());
        assert_matches!(
            opened,
            Err(OpenError::Gap { .. } | OpenError::InvalidPeerId)
        );
    }
    (config.peer, config.applied) = (PeerId(1), Index(1));
    worker
        .add(&config, disk.open(GROUP), Default::default())
        .unwrap();
    let again = worker.add(&config, disk.open(GROUP), Default::default());
    assert_matches!(again, Err(OpenError::Exists(GROUP)));
}
